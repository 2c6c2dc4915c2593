//! The sentences that accompany the verdict of a run.

use std::collections::BTreeSet;

use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::assessment::FindingKind;
use splitbrain_reports::read_cost::Missing;
use splitbrain_reports::results::{RunResults, RunVerdict, SystemError};
use splitbrain_systems::Clocks;

use super::acceleration::Acceleration;
use super::names::UNDECIDED;
use super::rules::{corruption_read, served};
use super::{Recording, actions, exits};
use crate::cluster::container::MISSING_IDS;
use crate::cluster::host_load::CPU_WAIT_MAX;
use crate::config::plan::Plan;
use crate::history::seconds_between;
use crate::recording::Symptoms;
use crate::report::messages::Summary;
use crate::report::scenario::describe_faults;
use crate::workload::ops::OWN_RULE;

/// A shorter wait for a free client gets no warning, however fast the system is.
const WAIT_MS_MIN: f64 = 100.0;

/// Sets what was not tested, the hints, the statistics, and the notes, which include the last two.
pub(super) fn add(run: &Recording, results: &mut RunResults, acceleration: Option<&Acceleration>) {
    let (plan, facts) = (&run.plan, &run.facts);
    results.hints = hints(run)
        .into_iter()
        .chain(faketime_hint(plan, results))
        .collect();
    results.load_warning = load_warning(run);
    results.untested = untested(plan, results);
    results.statistics = statistics(run);
    let mut all = results.statistics.clone();
    all.extend(notes(run, &results.hints));
    all.extend(exits::notes(&facts.teardown.exits));
    all.extend(acceleration.map(|it| it.note(results.load_seconds)));
    all.extend(describe_faults(results, &plan.faults.schedule).map(|it| format!("events: {it}")));
    if results.verdict == RunVerdict::Unknown && !results.interrupted {
        all.extend(facts.symptoms.iter().filter_map(Symptoms::exit));
        if results
            .assessment
            .gaps
            .first()
            .is_some_and(|gap| gap.name == UNDECIDED)
        {
            all.push("hint: if the check reached a limit, raise --check-time-limit, or lower --rate or --concurrency".to_owned());
        }
    }
    all.extend(run.messages.iter().flat_map(Summary::notes));
    all.extend(facts.setting.repetition.iter().map(|it| {
        format!(
            "this repeats the faster run {}, whose result was: {}",
            it.directory.display(),
            it.reason
        )
    }));
    results.notes = all;
}

/// The read modes and the faults that a run did not use.
fn untested(plan: &Plan, results: &RunResults) -> Vec<String> {
    let modes = plan
        .system()
        .map(|system| system.read_modes())
        .unwrap_or_default();
    let skipped = modes
        .iter()
        .filter(|mode| plan.read_modes.iter().all(|it| it.name != mode.name));
    let skipped = Vec::from_iter(skipped.map(|mode| mode.name.as_str()));
    let injected = results.faults.iter().filter(|it| it.took_effect());
    let faults = match Vec::from_iter(BTreeSet::from_iter(injected.map(|it| it.kind.as_str()))) {
        kinds if kinds.is_empty() => match results.faults.iter().find_map(|it| it.no_effect.as_ref()) {
            Some(reason) => format!("Faults: none counts as tested, because {reason}"),
            None => "Faults of any type".to_owned(),
        },
        kinds => format!("Faults other than {}", kinds.join(", ")),
    };
    let modes = (!skipped.is_empty() && !plan.is_driverless())
        .then(|| format!("Other read modes: {}", skipped.join(", ")));
    modes.into_iter().chain([faults]).collect()
}

/// A likely cause if a node with libfaketime failed before any fault. The library breaks `time.sleep` of Python 3.11, for example.
fn faketime_hint(plan: &Plan, results: &RunResults) -> Option<String> {
    let is_preloaded = plan.system().ok()?.properties().clocks == Clocks::Preload
        && plan
            .faults
            .schedule
            .kinds()
            .into_iter()
            .any(FaultKind::strikes_clocks)
        && !plan.skews_virtual_clocks();
    let hint = "hint: a node failed before the first fault, and libfaketime breaks some programs; remove `libfaketime` \
                from the system file, or omit the clock faults";
    (is_preloaded && has_failed_before_faults(results)).then(|| hint.to_owned())
}

fn has_failed_before_faults(results: &RunResults) -> bool {
    let first_ns = results.faults.iter().map(|it| it.start_ns).min();
    let is_early =
        |time_ns: Option<u64>| first_ns.is_none_or(|first_ns| time_ns.is_some_and(|ns| ns < first_ns));
    let mut findings = results.assessment.findings.iter();
    results.system_error == Some(SystemError::NoStart)
        || findings.any(|it| it.kind == FindingKind::Crash && is_early(it.time_ns))
}

/// The notes that help to diagnose a node that failed.
fn hints(run: &Recording) -> Vec<String> {
    let (plan, facts) = (&run.plan, &run.facts);
    let has_failed = !facts.crashes.is_empty() || facts.load_start_ns.is_none();
    let mut hints = facts.setting.containers.description.clone();
    hints.extend((has_failed && facts.setting.containers.lacks_ids).then(|| MISSING_IDS.to_owned()));
    let mut last_lines = facts.crashes.iter().flat_map(|death| &death.last_lines);
    if last_lines.any(|line| line.to_ascii_lowercase().contains("address already in use")) {
        hints.push("hint: Splitbrain uses UDP ports 7701-7709 on each node; if the server needs one of them, give it another port".to_owned());
    }
    // A write at a follower takes two round trips.
    let is_slow = 4 * plan.delay() >= plan.load.op_timeout.0;
    let latency = plan
        .options
        .latency
        .filter(|_| is_slow || facts.load_start_ns.is_none());
    hints.extend(latency.map(|it| format!("hint: with --latency {it}, the round trips of a request may exceed --op-timeout (now {}) or the timeouts of the system; lower it, or raise those", plan.load.op_timeout)));
    hints.extend_from_slice(&facts.teardown.hints);
    let is_file = plan.system().is_ok_and(|it| !it.is_bundled());
    if is_file && facts.load_start_ns.is_none() && !facts.crashes.is_empty() {
        hints.push(
            "hint: the cluster did not start; `splitbrain doctor` shows the command of each node".to_owned(),
        );
    }
    // A node that never started needs a correction, unless its file expects it to retry.
    let retries = plan.spec().processes.iter().any(|it| it.restart);
    if facts.load_start_ns.is_some() || retries {
        hints.extend(exits::declaration_hint(plan, &facts.crashes));
    }
    hints
}

/// A warning if an open loop could not keep its rate. A closed loop has no rate to keep, and is meant to saturate the host.
fn load_warning(run: &Recording) -> Option<String> {
    let (plan, load) = (&run.plan, &run.facts.load);
    let lower = match plan.speed.factor() {
        1 => "--rate",
        _ => "--speed or --rate",
    };
    let due = run.examined.served.due() as u64;
    let requests = match served::is_too_slow(load.unsent, due) {
        true => Some(format!("{} of {due} requests were never sent", load.unsent)),
        false => (load.waits.p50 > load.latency.p99.max(WAIT_MS_MIN)).then(|| {
            format!(
                "half of the requests waited for over {:.0} ms before they were sent",
                load.waits.p50
            )
        }),
    };
    overload(requests, load.cpu_wait, lower)
        .filter(|_| plan.load.rate.is_some() && run.facts.host_too_slow.is_none())
}

fn overload(requests: Option<String>, cpu_wait: Option<f64>, lower: &str) -> Option<String> {
    match (requests, cpu_wait.is_some_and(|share| share > CPU_WAIT_MAX)) {
        (requests, true) => Some(format!(
            "the clients waited for a CPU for most of the load{}, so latencies and availability are unreliable; lower {lower}, or stop other programs",
            requests.map_or_else(String::new, |requests| format!(" and {requests}"))
        )),
        (requests, false) => Some(format!(
            "{}, because no client was free; raise --concurrency, or lower {lower}",
            requests?
        )),
    }
}

/// The notes that only describe the load and its timing.
fn statistics(run: &Recording) -> Vec<String> {
    let (plan, facts, examined, mut notes) = (&run.plan, &run.facts, &run.examined, Vec::new());
    let (nodes_compared, postponed) = (facts.replicas.compared, facts.postponed);
    if examined.covers_clients(plan) {
        notes.push(served::describe_quiet_ops(
            examined.counts.ok,
            examined.quiet_ops,
            &run.faults,
        ));
    }
    if examined.shortage.is_none() && !examined.run.operations.origin.is_empty() {
        notes.push(match plan.ops() {
            None => "all ops were checked, a few keys at a time; the timeline and the plots show a sample of them",
            Some(_) => "all ops were checked; the timeline and the plots show a sample of them",
        }.to_owned());
    }
    if nodes_compared > 0 {
        notes.push(format!(
            "the data of two nodes was compared {nodes_compared} times at equal versions"
        ));
    }
    if !postponed.is_zero() && !run.faults.is_empty() {
        notes.push(format!(
            "all faults started {} ms later than scheduled: the first waited until clients had been served",
            postponed.as_millis()
        ));
    }
    if plan.load.rate.is_some() && facts.load_end_ns.is_some() {
        let waits = &facts.load.waits;
        notes.push(format!(
            "open loop: before their invocation, requests waited {:.1} ms (p50), {:.1} ms (p99), {:.0} ms (max) for a \
             free client, and {} were never sent",
            waits.p50, waits.p99, waits.max, facts.load.unsent
        ));
    }
    notes
}

/// The other notes, which every summary prints.
fn notes(run: &Recording, hints: &[String]) -> Vec<String> {
    let (plan, facts, examined) = (&run.plan, &run.facts, &run.examined);
    let mut notes = Vec::new();
    notes.extend(actions::rejections(&run.faults));
    notes.extend_from_slice(hints);
    notes.extend(facts.notes.iter().chain(&facts.suite.notes).cloned());
    notes.extend(corruption_read::file_notes(&facts.teardown.corrupted_files));
    let stop = facts.early_stop.as_ref().zip(facts.load_start_ns);
    notes.extend(stop.map(|(stop, start_ns)| {
        format!(
            "--stop-on-violation stopped the load after {:.1} s, because {}",
            seconds_between(start_ns, stop.at_ns),
            stop.what
        )
    }));
    if plan.stops_when_decided && stop.is_some() {
        notes.push("that is the default here; --stop-on-violation=false injects all faults".to_owned());
    }
    let has_rule = plan.read_modes.iter().any(|mode| mode.claim == OWN_RULE);
    let rule = plan.ops().and_then(|ops| ops.model.rule()).filter(|_| has_rule);
    notes.extend(rule.map(|rule| {
        format!(
            "{OWN_RULE}, the invariant of the workload `{}`: {rule}",
            plan.load.workload
        )
    }));
    notes.extend(facts.load.in_doubt.as_ref().map(|(ms, node)| {
        format!("an in-doubt transaction was observed to hold its locks for up to {ms} ms, on {node}")
    }));
    notes.extend(facts.read_costs.iter().map(|cost| format!("read cost of {cost}")));
    let missing = facts.read_costs.iter().flat_map(|it| it.missing.iter().copied());
    let missing = Vec::from_iter(missing.filter(|it| *it != Missing::UnobservedDisks));
    notes.extend((!missing.is_empty()).then(|| Missing::legend(missing)));
    if plan.options.read_cost.is_some() && facts.read_costs.is_empty() {
        notes.push("the cost of reads was not measured, because that needs a cluster that has recovered and kept its claims".to_owned());
    }
    if let Some(open @ 1..) = facts.tally.map(|it| it.open()) {
        notes.push(format!(
            "{open} ops had no response at the end and count as indeterminate"
        ));
    }
    notes.extend(
        facts
            .crashes
            .iter()
            .map(|death| format!("{} crashed", death.node)),
    );
    notes.extend(
        examined
            .run
            .warnings
            .iter()
            .map(|warning| format!("history.jsonl: {warning}")),
    );
    notes
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::assessment::Finding;
    use splitbrain_reports::results::FaultRecord;

    use super::*;

    #[test]
    fn an_open_loop_that_falls_behind_is_reported_with_its_cause() {
        assert_eq!(overload(None, Some(0.1), "--rate"), None);
        assert!(
            overload(
                Some("6 of 100 requests were never sent".to_owned()),
                None,
                "--rate"
            )
            .unwrap()
            .contains("6 of 100 requests were never sent, because no client")
        );
        assert!(
            overload(None, Some(0.9), "--rate")
                .unwrap()
                .contains("waited for a CPU for most of the load, so")
        );
    }

    #[test]
    fn a_crash_after_a_fault_is_not_attributed_to_libfaketime() {
        let is_early = |time_ns: u64| {
            let mut crash = Finding::crash("n1", None, "");
            crash.time_ns = Some(time_ns);
            let mut results = RunResults {
                faults: vec![FaultRecord {
                    start_ns: 10,
                    ..FaultRecord::default()
                }],
                ..RunResults::default()
            };
            results.assessment.findings.push(crash);
            has_failed_before_faults(&results)
        };
        assert_eq!([9, 11].map(is_early), [true, false]);
    }
}
