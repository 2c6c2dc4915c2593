//! What a run tells beside its verdict.

use splitbrain_consensus::NodeId;

use super::capture;
use super::examine::Examined;
use super::record::Recorded;
use crate::cluster::container;
use crate::cluster::host_load::CPU_WAIT_MAX;
use crate::cluster::membership::orders;
use crate::config::test_file::Test;
use crate::faults::actions;
use crate::verdict::evidence;
use crate::workload::ops::OWN_RULE;

/// The advice for a history that the checker could not decide.
pub(super) fn undecided() -> String {
    "hint: if the check reached a limit, raise --check-time-limit, or lower --rate or --concurrency"
        .to_owned()
}

/// A likely cause if a container fails, unless the sandbox has subordinate IDs.
pub(super) fn missing_ids(test: &Test) -> Option<String> {
    let lacks_ids = test.spec()?.has_containers() && !container::has_all_ids();
    lacks_ids.then(|| {
        "hint: without subordinate IDs, an entrypoint cannot chown files or switch users; set `user` to the user that it switches to, or \
         see `splitbrain doctor`".to_owned()
    })
}

/// The notes that help to diagnose a node that failed.
pub(super) fn hints(test: &Test, recorded: &Recorded) -> Vec<String> {
    let has_failed = !recorded.deaths.is_empty() || recorded.after.load_start_ns.is_none();
    let mut hints = container::describe(test);
    hints.extend(missing_ids(test).filter(|_| has_failed));
    let mut last_lines = recorded.deaths.iter().flat_map(|death| &death.last_lines);
    if last_lines.any(|line| line.to_ascii_lowercase().contains("address already in use")) {
        hints.push("hint: Splitbrain uses UDP ports 7701-7709 on each node; if the server needs one of them, give it another port".to_owned());
    }
    // A write at a follower takes two round trips.
    let is_slow = 4 * test.delay() >= test.op_timeout.0;
    let latency = test
        .latency
        .filter(|_| is_slow || recorded.after.load_start_ns.is_none());
    hints.extend(latency.map(|it| format!("hint: with --latency {it}, the round trips of a request may exceed --op-timeout (now {}) or the timeouts of the system; lower it, or raise those", test.op_timeout)));
    hints.extend(
        recorded
            .deaths
            .iter()
            .filter_map(|death| orders::hint(NodeId(death.node.0))),
    );
    // A node that never started needs a correction, unless its file expects it to retry.
    let retries = test
        .spec()
        .is_some_and(|file| file.processes.iter().any(|it| it.restart));
    if recorded.after.load_start_ns.is_some() || retries {
        hints.extend(crate::verdict::exits::declaration_hint(test, &recorded.deaths));
    }
    hints
}

/// A warning if an open loop could not keep its rate. A closed loop has no rate to keep, and is meant to saturate the host.
fn overload(unsent: u64, due: u64, cpu_wait: Option<f64>, lower: &str) -> Option<String> {
    let requests =
        evidence::is_too_slow(unsent, due).then(|| format!("{unsent} of {due} requests were never sent"));
    match (requests, cpu_wait.is_some_and(|share| share > CPU_WAIT_MAX)) {
        (requests, true) => Some(format!(
            "warning: the clients waited for a CPU for most of the load{}, so latencies and availability are unreliable; lower {lower}, or stop other programs",
            requests.map_or_else(String::new, |requests| format!(" and {requests}"))
        )),
        (requests, false) => Some(format!(
            "warning: {}, because no client was free; raise --concurrency, or lower {lower}",
            requests?
        )),
    }
}

/// The notes that only describe the load and its timing.
pub(super) fn statistics(
    test: &Test,
    recorded: &Recorded,
    examined: &Examined,
    nodes_compared: u64,
) -> Vec<String> {
    let (after, log, mut notes) = (&recorded.after, &recorded.log, Vec::new());
    if examined.covers_clients(test) {
        notes.push(evidence::describe_quiet_ops(
            examined.counts.ok,
            examined.quiet_ops,
            &log.faults(),
        ));
    }
    if examined.shortage.is_none() && !examined.run.history.origin.is_empty() {
        notes.push(match test.ops() {
            None => "all ops were checked, a few keys at a time; the timeline and the plots show a sample of them",
            Some(_) => "all ops were checked; the timeline and the plots show a sample of them",
        }.to_owned());
    }
    if nodes_compared > 0 {
        notes.push(format!(
            "the data of two nodes was compared {nodes_compared} times at equal versions"
        ));
    }
    let postponed = log.postponed();
    if !postponed.is_zero() && !test.schedule.events.is_empty() {
        notes.push(format!(
            "all faults started {} ms later than scheduled: the first waited until clients had been served",
            postponed.as_millis()
        ));
    }
    if test.rate.is_some() {
        let waits = after.latencies.waits();
        notes.push(format!(
            "open loop: latencies are measured from the arrival of a request; requests waited {:.1} ms \
             (p50), {:.1} ms (p99), {:.0} ms (max) for a free client, and {} were never sent",
            waits.p50, waits.p99, waits.max, after.unsent
        ));
    }
    notes
}

/// The other notes, which every summary prints.
pub(super) fn notes(test: &Test, recorded: &Recorded, examined: &Examined, hints: &[String]) -> Vec<String> {
    let Recorded {
        after,
        tally,
        log,
        deaths,
        ..
    } = recorded;
    let mut notes = Vec::new();
    notes.extend(actions::rejections(&log.faults()));
    notes.extend_from_slice(hints);
    notes.extend(after.notes.iter().chain(&after.suite.notes).cloned());
    let broken = after.broken.as_ref().zip(after.load_start_ns);
    notes.extend(broken.map(|(broken, start_ns)| broken.told(start_ns)));
    if test.stops_when_decided && broken.is_some() {
        notes.push("that is the default here; --stop-on-violation=false injects all faults".to_owned());
    }
    let has_rule = test.read_modes.iter().any(|mode| mode.claim == OWN_RULE);
    let rule = test.ops().and_then(|ops| ops.model.rule()).filter(|_| has_rule);
    notes.extend(rule.map(|rule| {
        format!(
            "{OWN_RULE}, the invariant of the workload `{}`: {rule}",
            test.workload
        )
    }));
    notes.extend(after.in_doubt.as_ref().map(|(ms, node)| {
        format!("an in-doubt transaction was observed to hold its locks for up to {ms} ms, on {node}")
    }));
    notes.extend(after.read_costs.iter().map(|cost| format!("read cost of {cost}")));
    if after
        .read_costs
        .iter()
        .any(|it| it.round_trips.is_none() || it.bytes.is_none())
    {
        notes.push("? is a cost that could not be measured: the host was overloaded, a read failed or waited for a timer, or the leader changed".to_owned());
    }
    if test.counts_syncs()
        && after
            .read_costs
            .iter()
            .any(|it| it.syncs.is_none() && it.round_trips.is_some())
    {
        notes.push(
            "the syncs of a read are unknown, because no node ever synced its data directory, or the measurements disagreed".to_owned(),
        );
    }
    if test.read_cost.is_some() && after.read_costs.is_empty() {
        notes.push("the cost of reads was not measured, because that needs a cluster that has recovered and kept its claims".to_owned());
    }
    notes.extend(capture::note(recorded.heard.as_ref()));
    if test.rate.is_some() {
        let lower = match test.speed.factor() {
            1 => "--rate",
            _ => "--speed or --rate",
        };
        notes.extend(overload(
            after.unsent,
            examined.served.due() as u64,
            after.cpu_wait,
            lower,
        ));
    }
    if tally.open() > 0 {
        notes.push(format!(
            "{} ops had no response at the end and count as indeterminate",
            tally.open()
        ));
    }
    notes.extend(deaths.iter().map(|death| format!("{} crashed", death.node)));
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
    use super::overload;

    #[test]
    fn an_open_loop_that_falls_behind_is_reported_with_its_cause() {
        assert_eq!(overload(5, 100, Some(0.1), "--rate"), None);
        assert!(
            overload(6, 100, None, "--rate")
                .unwrap()
                .contains("6 of 100 requests were never sent, because no client")
        );
        assert!(
            overload(0, 100, Some(0.9), "--rate")
                .unwrap()
                .contains("waited for a CPU for most of the load, so")
        );
    }
}
