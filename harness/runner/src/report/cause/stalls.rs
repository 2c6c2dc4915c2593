//! The stalls that may have caused an anomaly. One run cannot prove which did, but `shrink` can.
//!
//! A race needs one thread that is stopped in its window, and another that passes it. The likely causes are therefore the
//! stalls that delayed an operation of the counterexample, and those during which one began and ended.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use splitbrain_reports::results::RunResults;
use splitbrain_reports::stall::Stall;

/// The time between a client and the thread that serves it.
const SLACK_NS: u64 = 4_000_000;
/// A crash is noticed some time after the stall that caused it.
const BEFORE_CRASH_NS: u64 = 1_000_000_000;

/// The stalls around the first anomaly, which is at `anomaly_ns`. The most likely cause is first, and each place occurs once
/// for each node.
#[must_use]
pub fn suspects(results: &RunResults, anomaly_ns: Option<u64>) -> Vec<&Stall> {
    let ops = results.counterexample.iter().flat_map(|it| &it.ops);
    let mut intervals = Vec::from_iter(ops.map(|op| op.start_ns..op.end_ns.unwrap_or(op.start_ns)));
    intervals.sort_by_key(|it| it.start);
    if intervals.is_empty() {
        intervals.extend(anomaly_ns.map(|at| at.saturating_sub(BEFORE_CRASH_NS)..at));
    } else if intervals.len() > 2 && intervals[0].end < intervals[1].start {
        // The first operation only wrote the state in which the others began.
        intervals.remove(0);
    }
    let answered = results.counterexample.iter().flat_map(|it| &it.answered);
    let nodes = BTreeSet::from_iter(answered.map(|it| it.node.as_str()));
    rank(
        results.faults.iter().flat_map(|fault| &fault.stalls),
        &intervals,
        &nodes,
    )
}

/// Orders the stalls between the first and the last of these operations, to which `nodes` responded.
fn rank<'a>(
    stalls: impl Iterator<Item = &'a Stall>,
    ops: &[Range<u64>],
    nodes: &BTreeSet<&str>,
) -> Vec<&'a Stall> {
    let (Some(first), Some(end_ns)) = (ops.first(), ops.iter().map(|op| op.end).max()) else {
        return Vec::new();
    };
    let mut ranked = Vec::from_iter(
        stalls.filter(|it| it.stop_ns + SLACK_NS > first.start && it.start_ns < end_ns + SLACK_NS),
    );
    ranked.sort_by_key(|stall| {
        // The last operation often only observes the damage, so the others count twice.
        let of_op = |op: &Range<u64>| weight(&stall.interval_ns(), op) * (1 + u32::from(op.end < end_ns));
        let weight: u32 = ops.iter().map(of_op).sum();
        (
            Reverse((weight, nodes.contains(stall.node.as_str()))),
            stall.start_ns,
        )
    });
    let mut places = BTreeSet::new();
    ranked.retain(|it| places.insert((&it.node, &it.function, &it.line, &it.thread)));
    ranked
}

fn weight(stall: &Range<u64>, op: &Range<u64>) -> u32 {
    let is_near = |a: u64, b: u64| a.abs_diff(b) <= SLACK_NS;
    let is_passed = stall.start <= op.start && op.end <= stall.end;
    let is_within = op.start <= stall.start && stall.end <= op.end;
    let has_delayed = is_within && (is_near(op.start, stall.start) || is_near(op.end, stall.end));
    // A stall may also begin just after the response that it should have preceded, or end just before the request.
    let overlaps = stall.start < op.end + SLACK_NS && op.start < stall.end + SLACK_NS;
    u32::from(overlaps) + 2 * u32::from(is_passed) + 3 * u32::from(has_delayed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_that_delayed_one_operation_while_another_passed_is_first() {
        let ns = |ms: Range<u64>| ms.start * 1_000_000..ms.end * 1_000_000;
        let stall = |(function, ms): (&str, Range<u64>)| Stall {
            function: Some(function.to_owned()),
            start_ns: ns(ms.clone()).start,
            stop_ns: ns(ms).end,
            ..Stall::default()
        };
        let stalls = [
            ("earlier", 0..50),
            ("overlapping", 60..120),
            ("window", 101..201),
            ("between", 220..230),
            ("window", 240..250),
            ("later", 400..500),
        ]
        .map(stall);
        let ranked = rank(
            stalls.iter(),
            &[100..202, 150..152, 300..301].map(ns),
            &BTreeSet::new(),
        );
        let names = Vec::from_iter(ranked.iter().filter_map(|it| it.function.as_deref()));
        assert_eq!(names, ["window", "overlapping", "between"]);
    }

    #[test]
    fn a_place_is_listed_for_each_node_and_first_for_one_that_responded() {
        let stall = |node: &str| Stall {
            node: node.to_owned(),
            stop_ns: 100,
            ..Stall::default()
        };
        let stalls = ["n3", "n3", "n1"].map(stall);
        let ranked = rank(stalls.iter(), &[102..104, 105..107], &["n1"].into());
        assert_eq!(Vec::from_iter(ranked.iter().map(|it| &it.node)), ["n1", "n3"]);
    }
}
