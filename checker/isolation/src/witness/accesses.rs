//! The micro-ops of a history, by the object that they act on.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_checker::call::{Calls, Datum};
use splitbrain_checker::history::Outcome;

use super::Refusal;
use crate::level::Isolation::{self, ReadCommitted, ReadUncommitted};
use crate::limits::Limits;
use crate::micro_ops::{MicroOp, MicroOpKind, micro_ops};

/// A micro-op, with its position in the history.
#[derive(Clone, Copy)]
pub(super) struct Access<'a> {
    pub(super) txn: usize,
    pub(super) step: usize,
    pub(super) op: MicroOp<'a>,
}

/// A read of what other transactions wrote.
pub(super) struct Read {
    /// Its position in its transaction.
    pub(super) step: usize,
    pub(super) object: usize,
    /// The transactions whose writes it shows, in order.
    pub(super) shown: Vec<usize>,
    /// Whether its transaction also writes the object, and the read includes all of its earlier writes.
    pub(super) updates: bool,
}

/// An anomaly that no commit order can explain.
pub(super) struct Violation {
    pub(super) txn: usize,
    /// The weakest level that forbids it.
    pub(super) breaks: Isolation,
    pub(super) what: &'static str,
}

/// All accesses to one object.
#[derive(Default)]
pub(super) struct Accesses<'a> {
    pub(super) writes: Vec<Access<'a>>,
    pub(super) reads: Vec<Access<'a>>,
    /// The indices in `writes` of each value.
    pub(super) by_value: BTreeMap<&'a Datum, Vec<usize>>,
    /// The same by value and version, for the writes that have a version and did not fail.
    pub(super) by_version: BTreeMap<(&'a Datum, i64), Vec<usize>>,
}

impl Accesses<'_> {
    pub(super) fn is_last(&self, write: usize) -> bool {
        self.writes
            .get(write + 1)
            .is_none_or(|next| next.txn != self.writes[write].txn)
    }

    /// What the transaction of a read wrote before it, and whether it writes the object at all.
    pub(super) fn own(&self, read: &Access<'_>) -> (Vec<&Datum>, bool) {
        let place = |txn: usize, step: usize| {
            self.writes
                .partition_point(|write| (write.txn, write.step) < (txn, step))
        };
        let (first, here, end) = (
            place(read.txn, 0),
            place(read.txn, read.step),
            place(read.txn + 1, 0),
        );
        let before = self.writes[first..here].iter().map(|write| write.op.value);
        (before.collect(), first < end)
    }
}

/// The number of occurrences of each element.
pub(super) fn counts<'a>(elements: impl IntoIterator<Item = &'a Datum>) -> BTreeMap<&'a Datum, usize> {
    let mut counts = BTreeMap::new();
    for element in elements {
        *counts.entry(element).or_default() += 1;
    }
    counts
}

/// Groups the accesses by key, and by element for sets. Anomalies of a whole set read go to `violations`.
pub(super) fn by_object<'a>(
    calls: &'a Calls,
    violations: &mut Vec<Violation>,
    limits: &Limits,
) -> Result<Vec<Accesses<'a>>, Refusal> {
    let mut all = Vec::new();
    for (txn, call) in calls.calls.iter().enumerate() {
        let taken = micro_ops(call, |op| {
            all.extend((op.kind != MicroOpKind::Read || call.outcome == Outcome::Ok).then_some((txn, op)));
            Ok(())
        });
        taken.map_err(Refusal::Wrong)?;
    }
    let mut sets: BTreeMap<&Datum, BTreeMap<&Datum, Vec<usize>>> = BTreeMap::new();
    for (txn, op) in all.iter().filter(|(_, op)| op.kind == MicroOpKind::Add) {
        sets.entry(op.key)
            .or_default()
            .entry(op.value)
            .or_default()
            .push(*txn);
    }
    let mut objects: BTreeMap<(&Datum, Option<&Datum>), Accesses<'a>> = BTreeMap::new();
    let mut count = 0;
    for (step, (txn, op)) in all.into_iter().enumerate() {
        limits.check(count * (size_of::<Access<'_>>() + size_of::<Read>()))?;
        let mut note = |element: Option<&'a Datum>, value: &'a Datum| {
            count += 1;
            let version = op.version.filter(|_| element.is_none());
            let object = objects.entry((op.key, element)).or_default();
            let op = MicroOp { value, version, ..op };
            if op.kind == MicroOpKind::Read {
                return object.reads.push(Access { txn, step, op });
            }
            let place = object.writes.len();
            object.by_value.entry(value).or_default().push(place);
            if let Some(version) = version.filter(|_| calls.calls[txn].outcome != Outcome::Fail) {
                object.by_version.entry((value, version)).or_default().push(place);
            }
            object.writes.push(Access { txn, step, op });
        };
        match (op.kind, sets.get(op.key)) {
            (MicroOpKind::Read, Some(adders)) if *op.value == Datum::Nil || op.value.elements().is_some() => {
                let read = counts(op.value.elements().unwrap_or_default());
                violations.extend(set_violation(txn, &read, adders));
                for member in adders.keys() {
                    note(
                        Some(member),
                        if read.contains_key(member) {
                            member
                        } else {
                            &Datum::Nil
                        },
                    );
                }
            }
            (MicroOpKind::Add, _) => note(Some(op.value), op.value),
            (MicroOpKind::Read | MicroOpKind::Write | MicroOpKind::Append, None) => note(None, op.value),
            _ => return Err(misused(&op)),
        }
    }
    Ok(objects.into_values().collect())
}

/// The error for a micro-op that does not match the type of its key.
pub(super) fn misused(op: &MicroOp<'_>) -> Refusal {
    Refusal::Wrong(format!(
        "the key {} is not used consistently as a register, list or set",
        op.key
    ))
}

/// The most severe anomaly of a set read, given the transactions that added each element.
fn set_violation(
    txn: usize,
    read: &BTreeMap<&Datum, usize>,
    adders: &BTreeMap<&Datum, Vec<usize>>,
) -> Option<Violation> {
    let violation = |breaks, what| Violation { txn, breaks, what };
    if read
        .iter()
        .any(|(element, times)| *times > adders.get(element).map_or(0, Vec::len))
    {
        return Some(violation(
            ReadUncommitted,
            "read an element more often than it was added",
        ));
    }
    let missed = adders.iter().filter(|(element, _)| !read.contains_key(*element));
    let missed: BTreeSet<&usize> = missed.flat_map(|(_, by)| by).collect();
    let is_partial = read
        .keys()
        .any(|element| matches!(&adders[element][..], [by] if *by != txn && missed.contains(by)));
    is_partial.then(|| {
        violation(
            ReadCommitted,
            "read only part of what another transaction added to a set",
        )
    })
}
