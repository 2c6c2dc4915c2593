//! The view-change decision procedure (TOCS 2002, §4.5 and its figure of the procedure). It is a pure function of the
//! view-change messages, so every backup can verify the new primary's choice.
//!
//! Messages are not signed, so a view-change message is only its sender's claim. A value that is claimed as prepared is
//! selected only if a quorum of messages does not contradict it, and f + 1 replicas, at least one of them correct,
//! pre-prepared it in that view or a later one.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::NodeId;

use crate::digest::Digest;
use crate::message::{Seq, Value, View, ViewChange};
use crate::size::Size;

/// The initial state of a new view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Decision {
    /// The starting checkpoint.
    pub(crate) checkpoint: (Seq, Digest),
    /// The values for the consecutive sequence numbers after the checkpoint.
    pub(crate) values: Vec<Value>,
}

/// A view-change message, with its sets P and Q indexed by sequence number.
struct Report<'a> {
    stable: Seq,
    checkpoints: &'a [(Seq, Digest)],
    prepared: BTreeMap<Seq, (View, Digest, &'a Value)>,
    pre_prepared: BTreeMap<(Seq, Digest), View>,
}

impl<'a> Report<'a> {
    fn of(change: &'a ViewChange) -> Self {
        let prepared = change.prepared.iter();
        Self {
            stable: change.stable,
            checkpoints: &change.checkpoints,
            prepared: prepared
                .map(|(seq, view, value)| (*seq, (*view, Digest::of(value), value)))
                .collect(),
            pre_prepared: change
                .pre_prepared
                .iter()
                .map(|(seq, view, digest)| ((*seq, *digest), *view))
                .collect(),
        }
    }

    /// Whether this message covers `seq` and shows no conflicting value prepared there in `view` or later.
    fn allows(&self, seq: Seq, view: View, digest: Digest) -> bool {
        let allows =
            |(last, held, _): &(View, Digest, &Value)| *last < view || *last == view && *held == digest;
        self.stable < seq && self.prepared.get(&seq).is_none_or(allows)
    }
}

/// Runs the decision procedure. Returns `None` if it needs more view-change messages. `window` is the distance between
/// the water marks.
pub(crate) fn decide(changes: &[(NodeId, ViewChange)], size: &Size, window: u64) -> Option<Decision> {
    if changes.len() < size.quorum() {
        return None;
    }
    let reports: Vec<_> = changes.iter().map(|(_, change)| Report::of(change)).collect();
    let checkpoint = latest_checkpoint(&reports, size)?;
    let prepared = reports.iter().flat_map(|report| report.prepared.keys());
    let within = |seq: &&Seq| **seq > checkpoint.0 && **seq <= checkpoint.0.plus(window);
    let last = prepared.filter(within).max().copied().unwrap_or(checkpoint.0);
    let numbers = (checkpoint.0.0 + 1..=last.0).map(Seq);
    let mut choices: Vec<Choice> = numbers
        .map(|seq| value_at(seq, &reports, size))
        .collect::<Option<_>>()?;
    // A faulty replica could claim the highest sequence number, so do not fill trailing gaps with null requests.
    while choices.last() == Some(&Choice::Null) {
        choices.pop();
    }
    let value = |choice| match choice {
        Choice::Value(value) => value,
        Choice::Null => Value::Null,
    };
    let values = choices.into_iter().map(value).collect();
    Some(Decision { checkpoint, values })
}

/// The decision for one sequence number.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Choice {
    /// This value may have committed, so the new view keeps it.
    Value(Value),
    /// No value can have committed.
    Null,
}

/// The latest checkpoint that f + 1 replicas have and that is at or above the low water marks of a quorum.
fn latest_checkpoint(reports: &[Report<'_>], size: &Size) -> Option<(Seq, Digest)> {
    let known: BTreeSet<_> = reports.iter().flat_map(|report| report.checkpoints).collect();
    let holds = |checkpoint: &&&(Seq, Digest)| {
        let has = |report: &&Report<'_>| report.checkpoints.contains(checkpoint);
        let is_below = |report: &&Report<'_>| report.stable <= checkpoint.0;
        reports.iter().filter(has).count() >= size.weak()
            && reports.iter().filter(is_below).count() >= size.quorum()
    };
    known.iter().rev().find(holds).map(|checkpoint| **checkpoint)
}

/// The decision for `seq`, if these messages determine one.
fn value_at(seq: Seq, reports: &[Report<'_>], size: &Size) -> Option<Choice> {
    let mut candidates: Vec<_> = reports
        .iter()
        .filter_map(|report| report.prepared.get(&seq))
        .collect();
    candidates.sort_by_key(|(view, digest, _)| (*view, *digest));
    let verifies = |(view, digest, _): &&&(View, Digest, &Value)| {
        let allows = |report: &&Report<'_>| report.allows(seq, *view, *digest);
        let has_pre_prepared = |report: &&Report<'_>| {
            let last = report.pre_prepared.get(&(seq, *digest));
            last.is_some_and(|last| last >= view)
        };
        reports.iter().filter(allows).count() >= size.quorum()
            && reports.iter().filter(has_pre_prepared).count() >= size.weak()
    };
    if let Some((_, _, value)) = candidates.iter().rev().find(verifies) {
        return Some(Choice::Value((*value).clone()));
    }
    let is_free = |report: &&Report<'_>| report.stable < seq && !report.prepared.contains_key(&seq);
    (reports.iter().filter(is_free).count() >= size.quorum()).then_some(Choice::Null)
}

#[cfg(test)]
mod tests {
    use splitbrain_consensus::{Incarnation, RequestId};

    use super::*;
    use crate::message::{Op, Request};

    fn value(number: u64) -> Value {
        Value::Request(Request {
            id: RequestId {
                node: NodeId(1),
                incarnation: Incarnation(1),
                seq: number,
            },
            op: Op::Write(vec![1]),
        })
    }

    const INITIAL_CHECKPOINT: (Seq, Digest) = (Seq(0), Digest::NOTHING);

    /// A view-change message from `(sequence number, view, value)` tuples. Prepared values also count as pre-prepared.
    fn report(prepared: &[(u64, u64, u64)], pre_prepared: &[(u64, u64, u64)]) -> ViewChange {
        let all = prepared.iter().chain(pre_prepared);
        ViewChange {
            view: View(9),
            stable: Seq(0),
            checkpoints: vec![INITIAL_CHECKPOINT],
            prepared: prepared
                .iter()
                .map(|(seq, view, number)| (Seq(*seq), View(*view), value(*number)))
                .collect(),
            pre_prepared: all
                .map(|(seq, view, number)| (Seq(*seq), View(*view), Digest::of(&value(*number))))
                .collect(),
        }
    }

    fn decided(reports: &[ViewChange]) -> Option<Vec<Value>> {
        let changes: Vec<_> = (1..).map(NodeId).zip(reports.iter().cloned()).collect();
        let size = Size::new((1..=4).map(NodeId).collect());
        decide(&changes, &size, 100).map(|decision| decision.values)
    }

    #[test]
    fn a_value_prepared_by_a_quorum_survives_one_faulty_message() {
        let honest = report(&[(1, 1, 7)], &[]);
        let kept = Some(vec![value(7)]);
        for faulty in [
            report(&[], &[]),
            report(&[(1, 1, 8)], &[]),
            report(&[(1, 8, 8)], &[]),
        ] {
            let three = [honest.clone(), honest.clone(), faulty];
            assert!([None, kept.clone()].contains(&decided(&three)));
            let all = [&three[..], std::slice::from_ref(&honest)].concat();
            assert_eq!(decided(&all), kept);
        }
    }

    #[test]
    fn a_value_claimed_by_one_replica_is_not_selected() {
        let (claim, others) = (report(&[(1, 3, 7)], &[]), report(&[], &[]));
        assert_eq!(decided(&[claim.clone(), others.clone(), others.clone()]), None);
        let all = [claim, others.clone(), others.clone(), others];
        assert_eq!(decided(&all), Some(vec![]), "the rest is a quorum");
    }

    #[test]
    fn the_value_of_the_latest_view_wins_and_gaps_are_filled() {
        let reports = [
            report(&[(1, 1, 7), (3, 2, 9)], &[]),
            report(&[(1, 2, 8), (3, 2, 9)], &[]),
            report(&[], &[(1, 2, 8), (3, 2, 9)]),
        ];
        let values = decided(&reports).expect("all is known");
        assert_eq!(values, [value(8), Value::Null, value(9)]);
    }

    #[test]
    fn the_starting_checkpoint_needs_a_weak_certificate() {
        let with = |states: &[(u64, &[u8])], stable| {
            let states = states
                .iter()
                .map(|(seq, state)| (Seq(*seq), Digest::of_bytes(state)));
            ViewChange {
                stable: Seq(stable),
                checkpoints: states.collect(),
                ..report(&[], &[])
            }
        };
        let changes: Vec<_> = [
            with(&[(10, b"a"), (20, b"b")], 10),
            with(&[(10, b"a")], 10),
            with(&[(10, b"a"), (30, b"invented")], 10),
        ]
        .into_iter()
        .enumerate()
        .map(|(at, change)| (NodeId(at as u16 + 1), change))
        .collect();
        let size = Size::new((1..=4).map(NodeId).collect());
        let decision = decide(&changes, &size, 100).expect("all have the first");
        assert_eq!(decision.checkpoint, (Seq(10), Digest::of_bytes(b"a")));
    }
}
