//! The rules, on the recordings of real runs. `failover` is a run of Raft that passed with its leader isolated, and `slow-host`
//! one of a server that got too little CPU time.

mod claims;
mod evidence;
mod failures;
mod faults;
mod leaders;

use std::fs;
use std::io::Read as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;

use splitbrain_nemesis::faults::Effects;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::UnexpectedExit;
use splitbrain_reports::assessment::{Assessment, Finding, FindingKind};
use splitbrain_reports::results::{RunResults, RunVerdict};
use tempfile::TempDir;

use super::{assess, stored};
use crate::config::Speed;
use crate::config::registry::Registry;
use crate::history::read_json_lines;
use crate::recording::{Cause, Comparison, Event, Failure, Mismatch, Pending, Repetition, Setting, Unserved};
use crate::store::{RunDirectory, compaction};

/// A copy of a recording.
struct Run(TempDir);

impl Run {
    fn of(name: &str) -> Self {
        let from = Path::new("tests/recordings").join(name);
        let (run, mut history) = (Self(tempfile::tempdir().unwrap()), String::new());
        for name in ["test.json", "record.jsonl", "nemesis.jsonl"] {
            fs::copy(from.join(name), run.0.path().join(name)).unwrap();
        }
        let (mut packed, _) = compaction::compressed(&from.join("history.jsonl")).unwrap();
        packed.read_to_string(&mut history).unwrap();
        fs::write(run.directory().history(), history).unwrap();
        run
    }

    fn directory(&self) -> RunDirectory {
        RunDirectory::open(self.0.path()).unwrap()
    }

    fn edit(self, change: impl FnOnce(&mut Vec<Event>)) -> Self {
        let mut events = read_json_lines(&self.directory().record()).unwrap();
        change(&mut events);
        let lines = events.iter().map(|it| serde_json::to_string(it).unwrap() + "\n");
        fs::write(self.directory().record(), lines.collect::<String>()).unwrap();
        self
    }

    /// The same run with further events before its last.
    fn with(self, more: impl IntoIterator<Item = Event>) -> Self {
        self.edit(|events| _ = events.splice(events.len() - 1..events.len() - 1, more))
    }

    fn truncate(&self, path: &Path, bytes: u64) {
        fs::File::options()
            .write(true)
            .open(self.0.path().join(path))
            .unwrap()
            .set_len(bytes)
            .unwrap();
    }

    fn results(&self) -> RunResults {
        assess(&self.directory(), &Registry::default()).unwrap().results
    }
}

fn gaps(results: &RunResults) -> Vec<&str> {
    results
        .assessment
        .gaps
        .iter()
        .map(|it| it.name.as_str())
        .collect()
}

fn crash() -> UnexpectedExit {
    UnexpectedExit {
        node: Node(2),
        pid: 7,
        program: None,
        status: ExitStatus::from_raw(1 << 8),
        last_lines: vec!["entry 41 is missing".to_owned()],
        had_no_memory: false,
        is_silent: false,
    }
}

/// n2 has rejected writes for 40 s, and the host was overloaded for this share of that time.
fn outage(overload: f64) -> Event {
    let failure = Failure {
        invoked_ns: 39_000_000_000,
        error: "frozen".to_owned(),
        cause: Cause::Rejection,
        ..Failure::default()
    };
    let pending = Pending {
        node: 1,
        operation: "write".to_owned(),
        failures: 40,
        last_failure: failure,
        ..Pending::default()
    };
    Event::Service(Some(Unserved {
        pending: vec![pending],
        corrupted: Vec::new(),
        now_ns: 40_000_000_000,
        recovery_time: Duration::from_secs(30),
        overload: Ok(overload),
        exemption: None,
        caveat: None,
    }))
}

#[test]
fn a_complete_recording_passes() {
    let results = Run::of("failover").results();
    assert_eq!(
        (results.verdict, &results.assessment),
        (RunVerdict::Pass, &Assessment::default())
    );
    assert_eq!((results.ops.total, results.failovers), (463, Some(1)));
}

#[test]
fn no_prefix_of_the_record_passes_or_has_a_finding() {
    let run = Run::of("failover");
    let record = fs::read_to_string(run.directory().record()).unwrap();
    // Each cut leaves an incomplete last line.
    for (end, _) in record.rmatch_indices('\n') {
        run.truncate(&run.directory().record(), end as u64);
        let results = run.results();
        assert_eq!(
            (results.verdict, gaps(&results)),
            (RunVerdict::Unknown, vec!["run-finished"]),
            "{end}"
        );
    }
}

#[test]
fn no_prefix_of_the_history_passes_or_has_a_finding() {
    let run = Run::of("failover");
    let stored = stored::completed(&run.directory(), &Registry::default()).unwrap();
    assert_eq!(
        stored::truncation(&run.directory(), &stored, &Registry::default()).unwrap(),
        None
    );
    let bytes = run.directory().history().metadata().unwrap().len();
    for end in [bytes - 1, bytes / 2, bytes / 7, 20, 0] {
        run.truncate(&run.directory().history(), end);
        let results = run.results();
        assert_eq!(
            (results.verdict, gaps(&results)[0]),
            (RunVerdict::Unknown, "history-complete"),
            "{end}"
        );
        assert!(
            stored::truncation(&run.directory(), &stored, &Registry::default())
                .unwrap()
                .is_some(),
            "{end}"
        );
    }
}

#[test]
fn a_killed_run_has_the_findings_that_it_recorded() {
    let mismatches = vec![Mismatch {
        sentence: "n1 and n2 differ".to_owned(),
        writes: None,
    }];
    for (event, kind) in [
        (Event::Crash(crash()), FindingKind::Crash),
        (
            Event::Replicas(Comparison {
                compared: 1,
                mismatches,
            }),
            FindingKind::Violation,
        ),
        (
            Event::CorruptResponse(Finding::corrupt_response("not JSON")),
            FindingKind::CorruptResponse,
        ),
    ] {
        let run = Run::of("failover").edit(|events| {
            events.truncate(
                events
                    .iter()
                    .position(|it| matches!(it, Event::Healed { .. }))
                    .unwrap(),
            );
            events.push(event);
        });
        let results = run.results();
        assert_eq!(
            Vec::from_iter(results.assessment.confirmed().map(|it| it.kind)),
            [kind]
        );
        assert_eq!(results.verdict, kind.verdict());
    }
}

#[test]
fn lost_service_of_a_killed_run_is_unconfirmed() {
    let run = Run::of("failover").edit(|events| {
        events.truncate(
            events
                .iter()
                .position(|it| matches!(it, Event::Service(_)))
                .unwrap(),
        );
        events.push(outage(0.0));
    });
    let results = run.results();
    assert_eq!(
        (results.verdict, results.assessment.findings[0].kind),
        (RunVerdict::Unknown, FindingKind::Liveness)
    );
}

#[test]
fn the_results_of_an_unfinished_run_are_derived_again() {
    let run = Run::of("failover").edit(|events| _ = events.pop());
    assert_eq!(
        stored::completed(&run.directory(), &Registry::default())
            .unwrap()
            .verdict,
        RunVerdict::Unknown
    );
    let run = run.edit(|events| events.push(Event::Finished));
    assert_eq!(
        stored::results(&run.directory(), &Registry::default())
            .unwrap()
            .verdict,
        RunVerdict::Pass
    );
}

#[test]
fn lost_service_on_a_busy_host_is_a_gap() {
    let results = Run::of("failover").with([outage(0.9)]).results();
    assert_eq!(
        (gaps(&results), results.stalled_on_busy_host),
        (vec!["service-resumed"], true)
    );
    assert_eq!(
        Run::of("failover").with([outage(0.1)]).results().verdict,
        RunVerdict::Violation
    );
}

#[test]
fn lost_service_after_a_disk_error_is_confirmed_only_after_a_restart() {
    let heal = |id, kind: &str, effects| {
        let mut fault = Run::of("failover").results().faults.remove(0);
        (fault.id, fault.kind, fault.nodes) = (id, kind.to_owned(), vec!["n2".to_owned()]);
        Event::Healed { fault, effects }
    };
    let mut effects = Effects::default();
    effects.surviving_nodes.push(Node(2));
    let run = Run::of("failover").with([heal(1, "disk-error", effects), outage(0.0)]);
    assert!(!run.results().assessment.findings[0].confirmed);
    let run = run.with([heal(2, "kill", Effects::default())]);
    assert!(run.results().assessment.findings[0].confirmed);
}

#[test]
fn a_slow_host_is_the_only_cause_and_suggests_a_lighter_command() {
    let results = Run::of("slow-host").results();
    assert_eq!(results.verdict, RunVerdict::Unknown);
    assert!(
        results.reason.starts_with("the host is too slow") && !results.reason.contains(';'),
        "{}",
        results.reason
    );
    let summary = crate::output::summarize(
        &results,
        &splitbrain_reports::event_log::Cause::default(),
        Path::new("run"),
        true,
        80,
    );
    assert_eq!(
        (
            summary.matches("hint:").count(),
            summary.matches("warning:").count()
        ),
        (1, 0),
        "{summary}"
    );
    let command = summary
        .lines()
        .find(|it| it.starts_with("  splitbrain run"))
        .unwrap();
    assert!(
        command.contains("--rate 25 ") && command.contains("--op-timeout 5s "),
        "{command}"
    );
}

#[test]
fn an_unknown_run_names_the_earliest_of_its_gaps() {
    let is_omitted = |it: &Event| matches!(it, Event::Failover(_) | Event::Healed { .. });
    let results = Run::of("failover")
        .edit(|events| events.retain(|it| !is_omitted(it)))
        .results();
    assert_eq!(
        gaps(&results),
        ["faults-took-effect", "failover", "served-after-faults"]
    );
    assert_eq!(
        results.reason,
        "fault 0 (partition isolated-leader) was never healed"
    );
}

#[test]
fn a_repetition_without_a_cluster_keeps_the_finding_of_the_faster_run() {
    let mut faster = Assessment::default();
    faster.findings.push(Finding::crash("n1", None, "n1 panicked"));
    let repetition = Some(Repetition {
        directory: "faster".into(),
        reason: String::new(),
        assessment: Ok(faster),
    });
    let began = Event::Began(Setting {
        repetition,
        ..Setting::default()
    });
    let run = Run::of("failover")
        .edit(|events| *events = vec![began, Event::Error("no network".to_owned()), Event::Finished]);
    fs::remove_file(run.directory().history()).unwrap();
    let mut plan = crate::read_plan(&run.directory(), &Registry::default()).unwrap();
    plan.edit().speed = Speed::Times(4);
    fs::write(run.directory().test_json(), plan.to_json()).unwrap();
    let assessment = run.results().assessment;
    assert_eq!(Vec::from_iter(assessment.runs()), [Path::new("faster")]);
    assert_eq!(assessment.errors, ["no network"]);
}

impl Run {
    /// The same run with a change to its `test.json`.
    fn edit_plan(self, change: impl FnOnce(&mut serde_json::Value)) -> Self {
        let path = self.directory().test_json();
        let mut plan = fs::read_to_string(&path).unwrap().parse().unwrap();
        change(&mut plan);
        fs::write(path, plan.to_string()).unwrap();
        self
    }

    fn edit_fault(self, id: u32, change: impl Fn(&mut splitbrain_reports::results::FaultRecord)) -> Self {
        self.edit(|events| {
            for event in events {
                if let Event::Injected(fault) | Event::Healed { fault, .. } = event
                    && fault.id == id
                {
                    change(fault);
                }
            }
        })
    }

    /// The same run as if this fault had not been scheduled.
    fn without_fault(self, id: u32) -> Self {
        let is_of_fault = |event: &Event| matches!(event, Event::Injected(fault) | Event::Healed { fault, .. } if fault.id == id);
        let run = self.edit(|events| events.retain(|it| !is_of_fault(it)));
        run.edit_plan(|plan| {
            let faults = plan["schedule"]["events"].as_array_mut().unwrap();
            faults.retain(|it| it["id"] != id);
            plan["nemesis"] = faults.iter().map(|it| it["kind"].clone()).collect();
        })
    }

    /// Asserts the verdict, and that the summary which `run` prints has these texts.
    #[track_caller]
    fn expect(&self, verdict: RunVerdict, texts: &[&str]) -> RunResults {
        let (results, cause) = (self.results(), splitbrain_reports::event_log::Cause::default());
        let summary = crate::output::summarize(&results, &cause, Path::new("run"), true, 1_000);
        assert_eq!(results.verdict, verdict, "{summary}");
        for text in texts {
            assert!(summary.contains(text), "`{text}` is not in:\n{summary}");
        }
        results
    }
}

/// The names of the unmet conditions, including those that a pass does not require.
fn unmet(results: &RunResults) -> Vec<&str> {
    let unmet = results.evidence.iter().filter(|it| !it.met);
    unmet.map(|it| it.name.as_str()).collect()
}
