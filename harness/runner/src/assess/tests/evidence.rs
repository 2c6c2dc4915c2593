//! The conditions of a pass, on a recording in memory.

use splitbrain_checker::history::{
    Action, History, Key, NodeName, Op, Outcome, ProcessId, ReadModeId, Value,
};
use splitbrain_nemesis::node::Node;
use splitbrain_reports::results::{Condition, FaultRecord};

use crate::assess::history::Examined;
use crate::assess::names::FAILOVER;
use crate::assess::{Recording, evaluate};
use crate::check::RunHistory;
use crate::config::configure;
use crate::config::defaults::OK_OPS_MIN;
use crate::config::options::Options;
use crate::config::plan::Plan;
use crate::config::registry::Registry;
use crate::recording::{Change, Event, Facts, FinalReads, Recovery};

/// Ten ok ops of every kind at each of the given times.
fn history(times: &[u64]) -> History {
    let op = |(action, mode): (Action, u8), at_ns: u64| Op {
        process: ProcessId(0),
        key: Key(0),
        action,
        outcome: Outcome::Ok,
        invoked_ns: at_ns,
        completed_ns: Some(at_ns + 1),
        observed: (action == Action::Read).then_some(Some(Value(1))),
        version: None,
        read_mode: Some(ReadModeId(mode)),
        node: None,
        served_by: None,
        term: None,
        error: None,
    };
    let (value, to) = (Value(1), Value(2));
    let kinds = [
        (Action::Read, 0),
        (Action::Read, 1),
        (Action::Write { value }, 0),
        (Action::Cas { from: value, to }, 0),
    ];
    let at = |time: u64| (0..OK_OPS_MIN).flat_map(move |n| kinds.map(|kind| op(kind, time + n)));
    History {
        ops: times.iter().flat_map(|time| at(*time)).collect(),
        ..History::default()
    }
}

/// A run with one fault at the leader, from 1,000 to 2,000 ns, that meets every condition.
struct Run {
    plan: Plan,
    history: History,
    faults: Vec<FaultRecord>,
    failovers: usize,
    final_reads: Vec<String>,
}

impl Run {
    fn new(options: &str) -> Self {
        let line = format!("splitbrain run --nemesis kill --seed 1 {options}");
        let mut plan = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
        plan.edit().faults.schedule.events.truncate(1);
        plan.edit().read_modes.truncate(2);
        let fault = FaultRecord {
            id: 0,
            kind: "kill".into(),
            variant: "primaries".into(),
            nodes: vec!["n1".into()],
            start_ns: 1_000,
            stop_ns: Some(2_000),
            proven: true,
            evidence: vec!["n1 did not stay down".into()],
            ..FaultRecord::default()
        };
        Self {
            plan,
            history: history(&[0, 3_000]),
            faults: vec![fault],
            failovers: 1,
            final_reads: Vec::new(),
        }
    }

    fn unmet(&self) -> Vec<Condition> {
        let change = Change {
            from: Node(1),
            to: Node(2),
            from_ns: 0,
            elected_ns: 1_500,
            at_ns: 1_600,
        };
        let reads = FinalReads {
            problems: self.final_reads.clone(),
            ..FinalReads::default()
        };
        let events = self.faults.iter().cloned().map(Event::Injected);
        let events = events.chain(vec![Event::Failover(change); self.failovers]);
        let mut facts = Facts::default();
        for event in events.chain([
            Event::Recovery(Recovery::default()),
            Event::FinalReads(reads),
            Event::Finished,
        ]) {
            facts.apply(event);
        }
        let mut examined = Examined::default();
        examined.run = RunHistory::of_registers(self.history.clone());
        let mut all = evaluate(Recording::new(self.plan.clone(), facts, examined).unwrap())
            .results
            .evidence;
        all.retain(|condition| !condition.met);
        all
    }

    /// Asserts that only the condition `name` is unmet, and that its detail and advice contain these texts.
    #[track_caller]
    fn misses(&self, name: &str, detail: &str, advice: &str) {
        let unmet = self.unmet();
        let [only] = &unmet[..] else { panic!("{unmet:?}") };
        assert!(
            only.name == name && only.required && only.detail.contains(detail),
            "{only:?}"
        );
        assert!(only.advice.as_ref().unwrap().contains(advice), "{only:?}");
    }
}

#[test]
fn a_system_that_serves_nothing_during_the_faults_passes() {
    assert_eq!(Run::new("").unmet(), []);
}

#[test]
fn every_fault_must_be_injected_verified_and_healed() {
    let mut run = Run::new("");
    run.faults[0].proven = false;
    run.misses(
        "faults-took-effect",
        "was not verified: n1 did not stay down",
        "--fault-time",
    );
    run.faults[0].stop_ns = None;
    assert!(run.unmet()[0].detail.ends_with("was never healed"));
    run.faults.clear();
    assert!(run.unmet()[0].detail.contains("only 0 of 1 scheduled"));
}

#[test]
fn the_advice_for_a_missing_failover_names_the_option_that_prevented_it() {
    for (options, advice) in [
        ("--fault-time 1s", "omit --fault-time"),
        ("--system etcd --time-limit 10s", "omit --time-limit"),
        (
            "--system etcd",
            "more than 1m, give its duration with --failover-time",
        ),
    ] {
        let mut run = Run::new(options);
        run.failovers = 0;
        run.misses(FAILOVER, "no failover happened", advice);
    }
}

#[test]
fn no_failover_is_required_if_none_is_possible() {
    for options in ["--nodes 2", "--system ../../examples/primary-copy/system.toml"] {
        let mut run = Run::new(options);
        run.failovers = 0;
        assert_eq!(run.unmet(), [], "{options}");
    }
}

#[test]
fn each_operation_type_and_read_mode_is_needed_before_and_after_the_faults() {
    let mut run = Run::new("--rate 5");
    run.history = history(&[1_100, 3_000]);
    run.misses(
        "served-before-faults",
        "only 0 ok writes, 0 ok cas, ",
        "raise --rate",
    );
    run.history = history(&[0, 3_000]);
    let late = run.history.ops.iter_mut().filter(|op| op.invoked_ns > 2_000);
    late.filter(|op| op.action == Action::Read)
        .for_each(|op| (op.outcome, op.observed) = (Outcome::Fail, None));
    run.misses("served-after-faults", "0 ok log reads", "--op-timeout");
}

#[test]
fn a_few_operations_that_all_failed_are_not_blamed_on_the_rate() {
    let mut run = Run::new("--rate 5");
    let mut is_first = true;
    run.history.ops.retain_mut(|op| {
        let is_cas = matches!(op.action, Action::Cas { .. });
        op.outcome = if is_cas { Outcome::Fail } else { op.outcome };
        !is_cas || std::mem::take(&mut is_first)
    });
    let advice = run.unmet().remove(0).advice.unwrap();
    assert!(advice.contains("before the faults failed"), "{advice}");
}

#[test]
fn what_the_mix_omits_is_not_missed_but_reads_always_are() {
    let mut run = Run::new("--mix write=1");
    run.history
        .ops
        .retain(|op| !matches!(op.action, Action::Cas { .. }));
    assert_eq!(run.unmet(), []);
    run.history.ops.retain(|op| op.action != Action::Read);
    assert_eq!(run.unmet()[0].name, "served-before-faults");
}

#[test]
fn the_final_reads_must_succeed() {
    let mut run = Run::new("");
    run.final_reads = vec!["no final read succeeded".to_owned()];
    run.misses("final-reads", "no final read", "stopped serving");
}

#[test]
fn every_read_mode_must_return_a_written_value() {
    let mut run = Run::new("");
    let of_mode = run
        .history
        .ops
        .iter_mut()
        .filter(|op| op.read_mode == Some(ReadModeId(1)));
    of_mode.for_each(|op| op.observed = Some(None));
    let expected = format!("no {} read returned", run.plan.read_modes[1].name);
    run.misses("writes-read-back", &expected, "does not return");
}

#[test]
fn an_unverified_clock_fault_suggests_that_the_clock_is_not_read() {
    let mut run = Run::new("");
    (run.faults[0].kind, run.faults[0].proven) = ("clock".into(), false);
    run.misses("faults-took-effect", "was not verified", "never reads that clock");
}

#[test]
fn clients_must_move_if_several_nodes_serve_a_session_claim() {
    let mut run = Run::new("--system zab --read-mode local,sync-local");
    let is_required = |run: &Run| {
        let unmet = run.unmet();
        unmet
            .iter()
            .find(|it| it.name == "clients-moved")
            .unwrap()
            .required
    };
    assert!(!is_required(&run));
    for (index, op) in run.history.ops.iter_mut().enumerate() {
        let node = (index / 4 % 2) as u16;
        (op.process, op.node) = (ProcessId(node.into()), Some(NodeName(node)));
    }
    assert!(is_required(&run));
}
