//! What a run observed around its first anomaly: the affected operations, the faults that preceded it, and unusual log lines.
//!
//! It is derived from the stored files alone, so `report` can produce it again. It lists observations, and draws no conclusion.

mod affected;
mod losses;
mod onset;
pub mod stalls;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Range;

use splitbrain_check::Operations;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::ReadStaleness;
use splitbrain_reports::assessment::{Finding, FindingKind};
use splitbrain_reports::event_log::{Cause, Entry, Excerpt};
use splitbrain_reports::results::{CounterexampleOp, FaultRecord, NemesisEvent, RunResults, RunVerdict};

use crate::check::elections;
use crate::config::plan::Plan;
use crate::logs::excerpt::{self, Focus};
use crate::logs::merge::role_in_term;
use crate::logs::{self, source};
use crate::output::plural;
use crate::store::RunDirectory;
use losses::loss_can_explain;

const SECOND_NS: u64 = 1_000_000_000;
/// How many operations, faults and leader changes are listed.
const LISTED_MAX: usize = 3;
/// For how many nodes the files that lost data are listed.
const DISKS_MAX: usize = 5;
/// The size of the log in a report.
const LOG_BYTES_MAX: usize = 2_500_000;
const PASSING_LOG_BYTES_MAX: usize = 400_000;

/// The time of the first anomaly: a counterexample, or else the earliest other finding.
#[must_use]
pub fn first_anomaly_ns(results: &RunResults, nemesis: &[NemesisEvent]) -> Option<u64> {
    first_anomaly(results, nemesis).map(|entry| entry.time)
}

/// The stored explanation. It is empty if the run has none.
#[must_use]
pub fn stored(run: &RunDirectory) -> Cause {
    let json = std::fs::read_to_string(run.cause()).unwrap_or_default();
    serde_json::from_str(&json).unwrap_or_default()
}

/// The faults that an explanation names for its anomaly.
#[must_use]
pub fn named_faults<'a>(cause: &Cause, results: &'a RunResults) -> Vec<&'a FaultRecord> {
    // The line that counts the omitted faults has the time of the first of them, so the time does not identify a fault.
    let is_listed = |fault: &&FaultRecord| {
        let label = label(fault);
        let mut lines = cause.events.iter().filter(|it| it.source == source::FAULT);
        lines.any(|it| it.text.starts_with(&label))
    };
    results.faults.iter().filter(is_listed).collect()
}

/// When a node that has exited for good went down. If its exit ended the run before a status request noticed it, that is
/// the end of the load.
pub(crate) fn exit_ns(name: &str, load_end_ns: Option<u64>, nemesis: &[NemesisEvent]) -> Option<u64> {
    nemesis.iter().rev().find_map(|event| match event {
        NemesisEvent::Node { time, node, role, .. } if node == name => Some(match role == "down" {
            true => Some(*time),
            false => load_end_ns.map(|end_ns| end_ns.max(*time)),
        }),
        _ => None,
    })?
}

fn first_anomaly(results: &RunResults, nemesis: &[NemesisEvent]) -> Option<Entry> {
    // A cycle of transactions has no culprit, and is complete with its last.
    let ops = results.counterexample.iter().flat_map(|found| &found.ops);
    let culprit = ops.clone().max_by_key(|op| (op.culprit, op.end_ns));
    // Nor is any counterexample complete before all its operations have begun.
    let is_later = |op: &&CounterexampleOp| {
        culprit
            .and_then(|it| it.end_ns)
            .is_some_and(|end_ns| end_ns < op.start_ns)
    };
    let culprit = ops.filter(is_later).max_by_key(|op| op.start_ns).or(culprit);
    let assertions = results.assertions.iter().filter_map(|assertion| {
        let violation = assertion.violation.as_ref()?;
        Some(Entry::new(
            violation.at_ns,
            None,
            source::VIOLATION,
            format!("✗ {} failed, {}", assertion.title(), violation.place),
        ))
    });
    let crashes = results.ended.iter().filter_map(|ended| {
        Some(Entry::new(
            exit_ns(&ended.node, results.load_end_ns, nemesis)?,
            Some(&ended.node),
            source::VIOLATION,
            format!("✗ {}", ended.how.trim_start_matches(&format!("{}: ", ended.node))),
        ))
    });
    let has_no_other_record =
        |it: &&Finding| matches!(it.kind, FindingKind::Liveness | FindingKind::CorruptResponse);
    let findings = results
        .assessment
        .confirmed()
        .filter(has_no_other_record)
        .filter_map(|it| {
            let text = match (it.kind, request(it)) {
                (FindingKind::Liveness, Some(operation)) => format!("✗ served no {operation} from here on"),
                _ => format!("✗ {}", it.summary),
            };
            Some(Entry::new(
                it.time_ns?,
                it.node.as_deref(),
                source::VIOLATION,
                text,
            ))
        });
    let others = || {
        assertions
            .chain(crashes)
            .chain(findings)
            .min_by_key(|entry| entry.time)
    };
    culprit.map(|op| logs::merge::of_op(op, None)).or_else(others)
}

/// Explains a run, and selects the log for its report. `stale` are the stale reads of `history`.
pub(super) fn explain(
    run: &RunDirectory,
    plan: &Plan,
    results: &RunResults,
    nemesis: &[NemesisEvent],
    (history, stale): (&Operations, &[ReadStaleness]),
) -> (Cause, Excerpt) {
    let mut cause = Cause::default();
    let irregular = elections::irregularities(plan, nemesis);
    cause.warnings = irregular.iter().map(|it| it.sentence.clone()).collect();
    let election = irregular.iter().find(|it| it.is_violation);
    let election =
        election.map(|it| Entry::new(it.time_ns, None, source::VIOLATION, format!("✗ {}", it.sentence)));
    let anomaly = first_anomaly(results, nemesis).or(election);
    cause.anomaly_ns = anomaly.as_ref().map(|entry| entry.time);
    let (events, onset) = match &results.counterexample {
        Some(found) => affected::operations(run, plan, found),
        None => (
            last_served(results, cause.anomaly_ns)
                .into_iter()
                .chain(anomaly)
                .collect(),
            None,
        ),
    };
    cause.events = events;
    cause.anomaly_ns = onset.as_ref().map(|it| it.wrong.end_ns).or(cause.anomaly_ns);

    let first_fault_ns = results.faults.iter().map(|fault| fault.felt_ns().start).min();
    let last_ns = results.faults.iter().filter_map(|fault| fault.stop_ns).max();
    let has_passed = results.verdict == RunVerdict::Pass;
    let end_ns = cause
        .anomaly_ns
        .or(last_ns.filter(|_| !has_passed))
        .or(first_fault_ns)
        .unwrap_or(0);
    let first_ns = cause.events.first().map_or(0, |entry| entry.time.min(end_ns));
    let mut start_ns = onset.map_or(first_ns, |it| it.right.start_ns);
    let nodes: BTreeSet<String> = cause
        .events
        .iter()
        .filter_map(|entry| entry.node.clone())
        .collect();
    if cause.anomaly_ns.is_some() {
        let mut faults = preceding(&results.faults, start_ns, end_ns);
        let crashed = results
            .ended
            .iter()
            .find(|it| exit_ns(&it.node, results.load_end_ns, nemesis) == cause.anomaly_ns);
        let own = match crashed {
            Some(crashed) => recent_at(&results.faults, &crashed.node, end_ns),
            None => first_restart(&results.faults, &cause.events, first_ns..start_ns),
        };
        if let Some(own) = own.filter(|own| faults.iter().all(|it| it.id != own.id)) {
            faults.push(own);
            faults.sort_by_key(|fault| fault.start_ns);
        }
        start_ns = faults
            .iter()
            .map(|fault| fault.felt_ns().start)
            .fold(start_ns, u64::min);
        let (listed, omitted) = select(faults);
        if let Some(first) = omitted.first() {
            let count = plural(omitted.len() as u64, "more fault");
            let text = format!("{count} from here on, which the event log lists");
            let entry = Entry::new(first.felt_ns().start, None, source::FAULT, text);
            cause.events.push(entry);
        }
        let explains = |node: &str| loss_can_explain(results, cause.anomaly_ns, &nodes, node);
        let lines = listed
            .iter()
            .flat_map(|fault| describe(results, fault, end_ns, explains));
        cause.events.extend(Vec::from_iter(lines));
        let suspects = stalls::suspects(results, cause.anomaly_ns).into_iter();
        cause
            .events
            .extend(suspects.take(LISTED_MAX).map(logs::merge::of_stall));
        cause
            .events
            .extend(ends(leader_changes(results, nemesis, start_ns, end_ns)));
        cause.events.sort_by_key(|entry| entry.time);
        cause.others = others(results, history, stale);
    }

    let served_ns = ((results.first_ok_ms.unwrap_or(0.0) * 1e6) as u64).min(start_ns);
    let before_anomaly_ns = cause
        .anomaly_ns
        .map(|_| start_ns.saturating_sub(SECOND_NS).max(served_ns));
    let last_status_ns = nemesis.iter().filter_map(|event| match event {
        NemesisEvent::Node { time, .. } | NemesisEvent::Seen { time, .. } => Some(*time),
        _ => None,
    });
    let focus = Focus {
        usual_until_ns: first_fault_ns
            .filter(|at| *at <= end_ns)
            .or(before_anomaly_ns)
            .unwrap_or(u64::MAX),
        teardown_ns: last_status_ns
            .max()
            .map_or(u64::MAX, |at| at.max(end_ns + SECOND_NS / 10)),
        suspect_ns: start_ns..=end_ns,
        nodes: nodes.into_iter().collect(),
        bytes_max: if has_passed {
            PASSING_LOG_BYTES_MAX
        } else {
            LOG_BYTES_MAX
        },
    };
    let usual = if has_passed {
        HashSet::new()
    } else {
        excerpt::passing_patterns(run)
    };
    let (rows, unusual) = excerpt::select(
        logs::timeline(run, Some(results), nemesis, std::iter::empty()),
        &focus,
        usual,
    );
    if results.verdict > RunVerdict::Unknown {
        cause.unusual = unusual;
    }
    (cause, rows)
}

/// The request that a node no longer served.
fn request(finding: &Finding) -> Option<String> {
    let operation = finding.operation.clone()?;
    Some(match finding.key {
        Some(key) => format!("{operation} of key {key}"),
        None => operation,
    })
}

/// The last success of a node whose loss of service is the anomaly. Any fault since then may be the cause.
fn last_served(results: &RunResults, anomaly_ns: Option<u64>) -> Option<Entry> {
    let finding = results
        .assessment
        .confirmed()
        .find(|it| it.time_ns == anomaly_ns)?;
    let text = format!("served its last {}", request(finding)?);
    let time_ns = finding.last_served_ns.filter(|at| Some(*at) < anomaly_ns)?;
    Some(Entry::new(
        time_ns,
        finding.node.as_deref(),
        source::OPERATION,
        text,
    ))
}

/// The faults in effect between two times, or else the last one before.
fn preceding(faults: &[FaultRecord], start_ns: u64, end_ns: u64) -> Vec<&FaultRecord> {
    let earlier = || faults.iter().filter(|fault| fault.felt_ns().start <= end_ns);
    let mut listed: Vec<&FaultRecord> = earlier()
        .filter(|fault| fault.felt_ns().end >= start_ns)
        .collect();
    if listed.is_empty() {
        listed.extend(earlier().max_by_key(|fault| fault.felt_ns().end));
    }
    listed.sort_by_key(|fault| fault.start_ns);
    listed
}

/// The last fault of a node, unless it ended long before `end_ns`. A restart can fail after the next fault has begun.
fn recent_at<'a>(faults: &'a [FaultRecord], node: &str, end_ns: u64) -> Option<&'a FaultRecord> {
    const RESTART_MAX_NS: u64 = 10 * SECOND_NS;
    let of_node = faults
        .iter()
        .filter(|it| it.felt_ns().start <= end_ns && it.nodes.iter().any(|name| name == node));
    let last = of_node.max_by_key(|it| it.felt_ns().end)?;
    (last.felt_ns().end.saturating_add(RESTART_MAX_NS) >= end_ns).then_some(last)
}

/// Whether the fault ends processes and starts them again.
#[must_use]
pub fn is_restart(fault: &FaultRecord) -> bool {
    use FaultKind::{CrashLoop, Kill, Power, Terminate, TornWrite};
    matches!(
        fault.kind.parse(),
        Ok(CrashLoop | Kill | Power | Terminate | TornWrite)
    )
}

/// The first restart of a node of `events` in an interval. A later fault may only have exposed what that restart damaged.
fn first_restart<'a>(
    faults: &'a [FaultRecord],
    events: &[Entry],
    interval_ns: Range<u64>,
) -> Option<&'a FaultRecord> {
    let is_affected = |node: &String| events.iter().any(|it| it.node.as_ref() == Some(node));
    faults
        .iter()
        .filter(|it| is_restart(it) && interval_ns.contains(&it.start_ns) && it.nodes.iter().any(is_affected))
        .min_by_key(|it| it.start_ns)
}

/// The faults to list and those to count. Faults that only slow a system down are the first to be omitted.
fn select(faults: Vec<&FaultRecord>) -> (Vec<&FaultRecord>, Vec<&FaultRecord>) {
    use FaultKind::{Delay, Slow, SlowCpu, SlowDisk};
    let only_slows = |it: &&FaultRecord| matches!(it.kind.parse(), Ok(Delay | Slow | SlowCpu | SlowDisk));
    let (slow, others): (Vec<_>, Vec<_>) = faults.iter().copied().partition(only_slows);
    let listed = ends(others).into_iter().chain(slow).take(LISTED_MAX);
    let listed = Vec::from_iter(listed.map(|it| it.id));
    faults.into_iter().partition(|it| listed.contains(&it.id))
}

/// The first and the last few.
fn ends<T>(mut all: Vec<T>) -> Vec<T> {
    if all.len() > LISTED_MAX {
        all.drain(LISTED_MAX.div_ceil(2)..all.len() - LISTED_MAX / 2);
    }
    all
}

/// The beginning of the line that describes a fault.
fn label(fault: &FaultRecord) -> String {
    format!("fault {}:", fault.id)
}

/// A fault, and the data that it destroyed before `anomaly_ns` at the nodes whose loss `explains` the anomaly.
fn describe(
    results: &RunResults,
    fault: &FaultRecord,
    anomaly_ns: u64,
    explains: impl Fn(&str) -> bool,
) -> Vec<Entry> {
    let until = fault
        .stop_ns
        .map_or("the end".to_owned(), |at| format!("{:.3} s", at as f64 / 1e9));
    let trigger = fault
        .trigger
        .as_ref()
        .map_or(String::new(), |trigger| format!(", {trigger}"));
    let what = match results.groups.is_empty() && !fault.variant.contains('@') {
        true => format!("{} {} of {}", fault.kind, fault.variant, fault.nodes.join(", ")),
        false => super::scenario::what(results, fault),
    };
    let injection = fault.injection().map_or(",".to_owned(), |it| format!(", {it}"));
    let summary = format!("{} {what}{trigger}{injection} until {until}", label(fault));
    let mut all = fault.data_losses.clone();
    all.retain(|(node, _)| fault.start_ns <= anomaly_ns && explains(node));
    let of_nodes = all.chunk_by(|a, b| a.0 == b.0);
    let listed = of_nodes
        .take(DISKS_MAX)
        .flat_map(|of_node| of_node.iter().take(LISTED_MAX));
    let mut disks: Vec<String> = listed.map(|(_, text)| text.clone()).collect();
    let omitted = (all.len() - disks.len()) as u64;
    disks.extend((omitted > 0).then(|| format!("the event log lists {}", plural(omitted, "more file"))));
    // A node can acknowledge writes until the injection is complete.
    let losses = disks.into_iter().map(|text| (fault.start_ns, text));
    [(fault.felt_ns().start, summary)]
        .into_iter()
        .chain(losses)
        .map(|(time, text)| Entry::new(time, None, source::FAULT, text))
        .collect()
}

fn leader_changes(results: &RunResults, nemesis: &[NemesisEvent], start_ns: u64, end_ns: u64) -> Vec<Entry> {
    let mut leaders = BTreeMap::new();
    let change = |event| match event {
        &NemesisEvent::Node {
            time,
            ref node,
            ref role,
            term,
        } if role == "leader" => {
            let group = results.group_of(node).map(|group| &group.name);
            let is_change = leaders.insert(group, (node, term)) != Some((node, term));
            let role = group.map_or_else(|| role.clone(), |group| format!("{role} of {group}"));
            let text = role_in_term(&role, &results.era, term);
            (is_change && (start_ns..=end_ns).contains(&time))
                .then(|| Entry::new(time, Some(node), source::ROLE, text))
        }
        _ => None,
    };
    nemesis.iter().filter_map(change).collect()
}

/// The number and the time span of the stale reads of the violated read mode.
fn others(results: &RunResults, history: &Operations, stale: &[ReadStaleness]) -> Option<String> {
    let found = results.counterexample.as_ref()?;
    let claim = results
        .claims
        .iter()
        .find(|claim| claim.read_mode == found.read_mode)?;
    let mode = history
        .read_modes
        .iter()
        .position(|mode| *mode == found.read_mode)?;
    let ops = stale
        .iter()
        .filter_map(|read| history.ops.get(history.position(read.op_index.0.into())?));
    let times: Vec<u64> = ops
        .filter(|op| op.read_mode.is_some_and(|it| usize::from(it.0) == mode))
        .map(|op| op.end_ns())
        .collect();
    let (first, last, count) = (
        times.iter().min()?,
        times.iter().max()?,
        claim.staleness.stale_reads,
    );
    let about = if (times.len() as u64) < count {
        "at least "
    } else {
        ""
    };
    (count > 1).then(|| {
        let (first, last) = (*first as f64 / 1e9, *last as f64 / 1e9);
        format!(
            "Read mode {} had {} in all, {about}from {first:.3} s to {last:.3} s",
            found.read_mode,
            plural(count, "stale read")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_that_is_only_counted_is_not_named() {
        let fault = |id: u32| FaultRecord {
            id,
            start_ns: id.into(),
            ..FaultRecord::default()
        };
        let results = RunResults {
            faults: [1, 10].map(fault).into(),
            ..RunResults::default()
        };
        let mut cause = Cause::default();
        (cause.anomaly_ns, cause.events) = (Some(20), describe(&results, &results.faults[1], 20, |_| true));
        let counted = Entry::new(1, None, source::FAULT, "1 more fault".to_owned());
        cause.events.push(counted);
        let named = named_faults(&cause, &results);
        assert_eq!(Vec::from_iter(named.iter().map(|it| it.id)), [10]);
    }

    #[test]
    fn a_crash_that_no_status_request_noticed_is_at_the_end_of_the_load() {
        let exit = |role: &str| {
            let (node, role) = ("n1".to_owned(), role.to_owned());
            exit_ns(
                "n1",
                Some(9),
                &[NemesisEvent::Node {
                    time: 5,
                    node,
                    role,
                    term: 0,
                }],
            )
        };
        assert_eq!([exit("down"), exit("unknown")], [Some(5), Some(9)]);
    }

    /// One fault of each type and node, a second apart.
    fn faults(all: &[(&str, &str)]) -> Vec<FaultRecord> {
        let fault = |(id, (kind, node)): (u32, &(&str, &str))| FaultRecord {
            id,
            kind: (*kind).to_owned(),
            nodes: vec![(*node).to_owned()],
            start_ns: u64::from(id) * SECOND_NS,
            ..FaultRecord::default()
        };
        (0..).zip(all).map(fault).collect()
    }

    #[test]
    fn the_first_restart_of_an_affected_node_after_the_write_is_named() {
        let faults = faults(&[
            ("kill", "n1"),
            ("pause", "n1"),
            ("kill", "n2"),
            ("power", "n1"),
            ("kill", "n1"),
        ]);
        let write = [Entry::new(1, Some("n1"), source::OPERATION, String::new())];
        let id = |seconds: u64| first_restart(&faults, &write, 1..seconds * SECOND_NS).map(|it| it.id);
        assert_eq!([id(3), id(9)], [None, Some(3)]);
    }

    #[test]
    fn a_delay_is_listed_only_if_it_displaces_no_other_fault() {
        let listed = |kinds: &[&str]| {
            let faults = faults(&Vec::from_iter(kinds.iter().map(|kind| (*kind, "n1"))));
            Vec::from_iter(select(faults.iter().collect()).0.iter().map(|it| it.id))
        };
        assert_eq!(listed(&["delay", "partition", "kill"]), [0, 1, 2]);
        assert_eq!(listed(&["delay", "partition", "kill", "pause"]), [1, 2, 3]);
        assert_eq!(listed(&["kill", "delay", "hold", "hold", "pause"]), [0, 2, 4]);
    }

    #[test]
    fn only_faults_before_the_anomaly_are_listed() {
        let fault = |id, start_ns, stop_ns| FaultRecord {
            id,
            start_ns,
            stop_ns: Some(stop_ns),
            ..FaultRecord::default()
        };
        let faults = [fault(0, 1, 2), fault(1, 3, 6), fault(2, 7, 8), fault(3, 30, 40)];
        let ids = |start_ns, end_ns| {
            preceding(&faults, start_ns, end_ns)
                .iter()
                .map(|fault| fault.id)
                .collect::<Vec<_>>()
        };
        assert_eq!(
            [ids(5, 10), ids(20, 25), ids(0, 0)],
            [vec![1, 2], vec![2], vec![]]
        );
    }

    #[test]
    fn the_last_fault_of_a_crashed_node_is_named_although_another_is_active() {
        let faults = [(0, "n1"), (1, "n2")].map(|(id, node)| FaultRecord {
            id,
            nodes: vec![node.to_owned()],
            start_ns: u64::from(id) * SECOND_NS,
            stop_ns: Some(u64::from(id + 1) * SECOND_NS),
            ..FaultRecord::default()
        });
        let id = |node, seconds: u64| recent_at(&faults, node, seconds * SECOND_NS).map(|it| it.id);
        assert_eq!([id("n1", 2), id("n1", 60), id("n3", 2)], [Some(0), None, None]);
    }

    #[test]
    fn the_cause_and_the_event_log_begin_a_fault_with_its_injection() {
        let fault = FaultRecord {
            start_asked_ns: Some(SECOND_NS),
            start_ns: 2 * SECOND_NS,
            data_losses: vec![("n1".to_owned(), "n1 lost a file".to_owned())],
            ..faults(&[("partition", "n1")]).remove(0)
        };
        let start = NemesisEvent::Start {
            time: fault.start_ns,
            fault: fault.id,
            kind: fault.kind.clone(),
            variant: String::new(),
            nodes: Vec::new(),
        };
        let results = RunResults {
            faults: vec![fault],
            ..RunResults::default()
        };
        let [cause, loss] = &describe(&results, &results.faults[0], u64::MAX, |_| true)[..] else {
            panic!("it has two lines")
        };
        assert_eq!(loss.time, 2 * SECOND_NS);
        assert!(
            cause.text.ends_with("in full effect from 2.000 s until the end"),
            "{cause:?}"
        );
        let log = logs::merge::of_harness(Some(&results), &[start]);
        assert_eq!(
            [cause.time, log[0].time, log[1].time],
            [SECOND_NS, SECOND_NS, 2 * SECOND_NS]
        );
    }
}
