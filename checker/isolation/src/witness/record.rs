//! What a history shows independently of any commit order: the writers of each read, and the anomalies of single reads.

use std::collections::BTreeSet;

use splitbrain_checker::call::{Calls, Datum};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::sort::SortByInts;

use super::Refusal;
use super::accesses::{Access, Accesses, Read, Violation, by_object, counts, misused};
use crate::level::Isolation::{self, ReadAtomic, ReadCommitted, ReadUncommitted};
use crate::limits::{LimitExceeded, Limits};
use crate::micro_ops::{MicroOp, MicroOpKind, may_be_list, sequence};

/// A history, by object. Each member of a set is an object of its own: a register that holds its element or nil.
#[derive(Default)]
pub(super) struct Record {
    pub(super) objects: Vec<Object>,
    /// Each transaction's reads of other transactions' writes.
    pub(super) reads: Vec<Vec<Read>>,
    /// The transactions with a write that was read.
    pub(super) seen: BTreeSet<usize>,
    pub(super) violations: Vec<Violation>,
    /// A transaction with a read that does not identify its writer. Such reads are omitted.
    pub(super) unclear: Option<usize>,
    /// Whether reads determine the order of writes, through lists or versions.
    pub(super) reads_determine_order: bool,
    /// Whether a read of the initial value is assumed to have seen a write of that value, if there is one.
    assumes_writes: bool,
}

/// The transactions that wrote an object: those whose order is known, and the rest, which come after them.
pub(super) struct Object {
    pub(super) is_list: bool,
    pub(super) ordered: Vec<usize>,
    pub(super) rest: Vec<usize>,
}

/// A read of a list, the elements of other transactions in it, and the append of each, if known.
type View<'a> = (&'a Access<'a>, &'a [Datum], Vec<Option<usize>>);

impl Record {
    pub(super) fn of(calls: &Calls, assumes_writes: bool, limits: &Limits) -> Result<Self, Refusal> {
        let mut record = Self {
            assumes_writes,
            ..Self::default()
        };
        record.reads.resize_with(calls.calls.len(), Vec::new);
        let mut objects = by_object(calls, &mut record.violations, limits)?;
        let mut orders = Vec::new();
        for (number, object) in objects.iter_mut().enumerate() {
            let is_list = match object.writes.first() {
                Some(write) => write.op.kind == MicroOpKind::Append,
                None => object
                    .reads
                    .iter()
                    .any(|read| may_be_list(read.op.value) && Some(read.op.value) != calls.initial.as_ref()),
            };
            let suits = |op: &MicroOp<'_>| match op.kind {
                MicroOpKind::Read => !is_list || *op.value == Datum::Nil || may_be_list(op.value),
                deed => (deed == MicroOpKind::Append) == is_list,
            };
            if let Some(other) = object
                .writes
                .iter()
                .chain(&object.reads)
                .find(|access| !suits(&access.op))
            {
                return Err(misused(&other.op));
            }
            orders.push(match is_list {
                true => Some(record.read_list(calls, number, object, limits)?),
                false => record
                    .read_register(calls, number, object, limits)
                    .map(|()| None)?,
            });
        }
        // Only now is it known which transactions took effect.
        for (object, order) in objects.iter().zip(orders) {
            record.order(calls, object, order);
        }
        Ok(record)
    }

    fn violation(&mut self, at: &Access<'_>, breaks: Isolation, what: &'static str) {
        self.violations.push(Violation {
            txn: at.txn,
            breaks,
            what,
        });
    }

    /// The write of a value that was read, if exactly one is possible.
    fn source(
        &mut self,
        calls: &Calls,
        object: &Accesses<'_>,
        read: &Access<'_>,
        value: &Datum,
        may_be_initial: bool,
    ) -> Option<usize> {
        let version = read.op.version.filter(|_| value == read.op.value);
        let numbered = version.and_then(|version| object.by_version.get(&(value, version)));
        let numbered = numbered.filter(|writes| writes.iter().any(|write| object.is_last(*write)));
        let mut writes = numbered
            .or(object.by_value.get(value))
            .cloned()
            .unwrap_or_default();
        if writes.is_empty() {
            self.violation(read, ReadUncommitted, "read a value that was never written");
        }
        writes.retain(|write| calls.calls[object.writes[*write].txn].outcome != Outcome::Fail);
        let Some(first) = writes.first() else {
            self.violation(read, ReadCommitted, "read an uncommitted value");
            return None;
        };
        if object.writes[*first].op.kind != MicroOpKind::Append {
            writes.reverse();
            writes.dedup_by_key(|write| object.writes[*write].txn);
            if may_be_initial || writes.len() > 1 {
                let is_meant = |write: usize| {
                    read.op.version.is_some() && object.writes[write].op.version == read.op.version
                };
                writes.retain(|write| object.is_last(*write) && is_meant(*write));
            }
        }
        let [write] = writes[..] else {
            self.unclear = Some(read.txn);
            return None;
        };
        self.seen.insert(object.writes[write].txn);
        Some(write)
    }

    /// Records that a read shows these writes.
    fn show(
        &mut self,
        number: usize,
        object: &Accesses<'_>,
        read: &Access<'_>,
        writes: &[usize],
        updates: bool,
    ) {
        let writer = |write: &usize| &object.writes[*write];
        if writes
            .iter()
            .map(writer)
            .any(|write| write.txn == read.txn && write.step > read.step)
        {
            self.violation(read, ReadCommitted, "read a value that it wrote only later");
        }
        if writes
            .last()
            .is_some_and(|last| writer(last).txn != read.txn && !object.is_last(*last))
        {
            self.violation(
                read,
                ReadCommitted,
                "read an intermediate value of another transaction",
            );
        }
        let shown = writes
            .iter()
            .map(|write| writer(write).txn)
            .filter(|txn| *txn != read.txn)
            .collect();
        self.reads[read.txn].push(Read {
            step: read.step,
            object: number,
            shown,
            updates,
        });
    }

    fn read_register(
        &mut self,
        calls: &Calls,
        number: usize,
        object: &mut Accesses<'_>,
        limits: &Limits,
    ) -> Result<(), LimitExceeded> {
        let is_member = object
            .writes
            .first()
            .is_some_and(|write| write.op.kind == MicroOpKind::Add);
        let initial = calls
            .initial
            .as_ref()
            .filter(|_| !is_member)
            .unwrap_or(&Datum::Nil);
        let may_write_initial =
            |write: &Access<'_>| write.op.value == initial && calls.calls[write.txn].outcome != Outcome::Fail;
        let is_rewritten = object.writes.iter().any(may_write_initial);
        let mut versions = Vec::new();
        for (at, read) in object.reads.iter().enumerate() {
            limits.check(0)?;
            let (value, (own, is_writer)) = (read.op.value, object.own(read));
            let updates = is_writer && own.is_empty();
            let earlier = object.reads[..at]
                .last()
                .filter(|earlier| earlier.txn == read.txn);
            let expected = own.last().copied().or(earlier.map(|earlier| earlier.op.value));
            if expected.is_some_and(|expected| expected != value) {
                self.violation(read, ReadAtomic, "contradicts what it read or wrote before");
            }
            if own.contains(&value) {
                continue;
            }
            let may_be_initial = value == initial && !self.assumes_writes;
            if value == initial && !is_rewritten {
                self.show(number, object, read, &[], updates);
            } else if let Some(write) = self.source(calls, object, read, value, may_be_initial) {
                self.show(number, object, read, &[write], updates);
                versions.extend(read.op.version.map(|version| (read.txn, write, version)));
            }
        }
        for (txn, write, version) in versions {
            if *object.writes[write].op.version.get_or_insert(version) != version {
                self.unclear = Some(txn);
            }
        }
        Ok(())
    }

    /// Returns the appends on whose order all reads agree.
    fn read_list(
        &mut self,
        calls: &Calls,
        number: usize,
        object: &Accesses<'_>,
        limits: &Limits,
    ) -> Result<Vec<usize>, LimitExceeded> {
        let mut views: Vec<View<'_>> = Vec::new();
        for read in &object.reads {
            limits.check(0)?;
            let (full_list, (own, is_writer)) =
                (sequence(read.op.value).unwrap_or_default(), object.own(read));
            let (others, end) = full_list.split_at(full_list.len().saturating_sub(own.len()));
            let has_own = end.iter().eq(own);
            let list = if has_own { others } else { full_list };
            if !has_own
                || views
                    .last()
                    .is_some_and(|(earlier, seen, _)| earlier.txn == read.txn && *seen != list)
            {
                self.violation(read, ReadAtomic, "contradicts what it read or appended before");
            }
            let writes: Vec<Option<usize>> = list
                .iter()
                .map(|element| self.source(calls, object, read, element, false))
                .collect();
            let (mut before, is_clear) = (BTreeSet::new(), writes.iter().all(Option::is_some));
            for write in writes.iter().flatten() {
                if is_clear && *write > 0 && !object.is_last(write - 1) && !before.contains(&(write - 1)) {
                    self.violation(read, ReadCommitted, "read an append without the one before it");
                }
                before.insert(*write);
            }
            let may_have = |write: &&usize| calls.calls[object.writes[**write].txn].outcome != Outcome::Fail;
            let appends = |element: &Datum| {
                object
                    .by_value
                    .get(element)
                    .into_iter()
                    .flatten()
                    .filter(may_have)
                    .count()
            };
            if counts(full_list)
                .iter()
                .any(|(element, times)| *times > appends(element).max(1))
            {
                self.violation(
                    read,
                    ReadUncommitted,
                    "read an element more often than it was appended",
                );
            }
            if let Some(writes) = writes.iter().copied().collect::<Option<Vec<usize>>>() {
                self.show(number, object, read, &writes, is_writer && has_own);
            }
            views.push((read, list, writes));
        }
        let Some((_, longest, writes)) = views.iter().rev().max_by_key(|(_, list, _)| list.len()) else {
            return Ok(Vec::new());
        };
        let is_repeated = |at: &usize| {
            writes[*at].is_none()
                && object
                    .by_value
                    .get(&longest[*at])
                    .is_some_and(|all| all.len() > 1)
        };
        let mut agreed = (0..longest.len()).find(is_repeated).unwrap_or(longest.len());
        for (read, list, _) in &views {
            if let Some(differs) = list.iter().zip(*longest).position(|(one, other)| one != other) {
                self.violation(
                    read,
                    ReadCommitted,
                    "read a list in a different order than other transactions",
                );
                agreed = agreed.min(differs);
            }
        }
        Ok(writes[..agreed].iter().flatten().copied().collect())
    }

    /// Adds an object, with its writers in the order that reads of a list show, and then in that of their versions.
    fn order(&mut self, calls: &Calls, object: &Accesses<'_>, of_list: Option<Vec<usize>>) {
        let is_list = of_list.is_some();
        self.reads_determine_order |= is_list || object.reads.iter().any(|read| read.op.version.is_some());
        let mut ordered = of_list.unwrap_or_default();
        let (txn, version) = (
            |write: &usize| object.writes[*write].txn,
            |write: &usize| object.writes[*write].op.version,
        );
        let placed: BTreeSet<usize> = ordered.iter().copied().collect();
        let took_effect = |txn: usize| calls.calls[txn].outcome == Outcome::Ok || self.seen.contains(&txn);
        let is_open =
            |write: &usize| object.is_last(*write) && took_effect(txn(write)) && !placed.contains(write);
        let mut rest: Vec<usize> = (0..object.writes.len()).filter(is_open).collect();
        rest.sort_by_ints(version);
        let mut highest = None;
        for write in ordered
            .iter()
            .chain(&rest)
            .filter(|write| object.is_last(**write) && version(write).is_some())
        {
            if version(write) < highest {
                self.violation(
                    &object.writes[*write],
                    ReadUncommitted,
                    "has a lower version than an earlier append",
                );
            }
            highest = highest.max(version(write));
        }
        if rest.is_sorted_by(|a, b| version(a).is_some() && version(a) < version(b)) {
            ordered.append(&mut rest);
        }
        self.objects.push(Object {
            is_list,
            ordered: ordered.iter().map(txn).collect(),
            rest: rest.iter().map(txn).collect(),
        });
    }
}
