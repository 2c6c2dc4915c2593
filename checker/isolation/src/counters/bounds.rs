//! Finding sums that no combination of increments can explain.

use std::collections::BTreeMap;

use splitbrain_checker::call::Datum;
use splitbrain_checker::history::Outcome;

use super::{Counted, Counter, Step};
use crate::anomaly::{Anomaly, AnomalyKind};
use crate::level::Order;

/// The first anomaly of each type for each counter.
pub(super) fn anomalies(counted: &Counted<'_>) -> Vec<Anomaly> {
    let mut found: Vec<Anomaly> = wrong_total(counted).into_iter().collect();
    for (key, counter) in &counted.counters {
        let Some(initial) = counter.initial else { continue };
        let mut check_bounds =
            |kind: AnomalyKind, order: Order, why: &str, range: &dyn Fn(&Step) -> Range| {
                found.extend(counter.reads.iter().find_map(|read| {
                    let Range(least, most) = range(read).plus(Range(initial, initial));
                    let bound = read.value.clamp(least, most);
                    let side = if read.value < least { "least" } else { "most" };
                    let sentence = || {
                        format!(
                            "T1 read {} from {key}, which is at {side} {bound} {why}",
                            read.value
                        )
                    };
                    (bound != read.value)
                        .then(|| Anomaly::with_explanation(kind, order, &[read.txn], sentence()))
                }));
            };
        let outcome = |step: &Step| counted.call(step.txn).outcome;
        let all = Range::of_any(counter.increments.iter());
        check_bounds(
            AnomalyKind::GarbageRead,
            Order::Free,
            "whichever increments took effect",
            &|_| all,
        );
        let possible = Range::of_any(
            counter
                .increments
                .iter()
                .filter(|step| outcome(step) != Outcome::Fail),
        );
        check_bounds(
            AnomalyKind::G1a,
            Order::Free,
            "excluding the increments that failed",
            &|_| possible,
        );
        let sessions = sessions(counted, counter);
        check_bounds(
            AnomalyKind::FracturedRead,
            Order::Session,
            "after the increments of its own process",
            &|read| {
                let own = sessions.get(&counted.call(read.txn).process);
                possible.plus(own.map_or(Range(0, 0), |own| own.before((read.txn, read.at))))
            },
        );
        let returned = counter
            .increments
            .iter()
            .filter(|step| outcome(step) == Outcome::Ok);
        let returned = Running::of(
            returned
                .map(|step| (end_ns(counted, step), Range::making_certain(step)))
                .collect(),
        );
        let begun = counter
            .increments
            .iter()
            .filter(|step| outcome(step) != Outcome::Fail);
        let begun = Running::of(
            begun
                .map(|step| (counted.call(step.txn).invoked_ns, Range::of_any([step])))
                .collect(),
        );
        let why = "including the increments that completed before T1 began, and excluding those that began after \
             it";
        check_bounds(AnomalyKind::FracturedRead, Order::RealTime, why, &|read| {
            let possible = begun.before(end_ns(counted, read).saturating_add(1));
            possible.plus(returned.before(counted.call(read.txn).invoked_ns))
        });
    }
    found
}

fn end_ns(counted: &Counted<'_>, step: &Step) -> u64 {
    let call = counted.call(step.txn);
    call.end_ns().map_or(u64::MAX, |end| end.max(call.invoked_ns))
}

/// The successful increments of each process.
fn sessions<'a>(counted: &Counted<'a>, counter: &Counter) -> BTreeMap<&'a Datum, Running<(u32, usize)>> {
    let mut sessions: BTreeMap<&Datum, Vec<_>> = BTreeMap::new();
    for step in &counter.increments {
        let call = counted.call(step.txn);
        if call.outcome == Outcome::Ok {
            sessions
                .entry(&call.process)
                .or_default()
                .push(((step.txn, step.at), Range::making_certain(step)));
        }
    }
    sessions
        .into_iter()
        .map(|(process, steps)| (process, Running::of(steps)))
        .collect()
}

/// The minimum and maximum of a sum of increments.
#[derive(Clone, Copy)]
struct Range(i128, i128);

impl Range {
    /// The range if each of these increments may or may not be included.
    fn of_any<'a>(increments: impl IntoIterator<Item = &'a Step>) -> Self {
        let each = increments
            .into_iter()
            .map(|step| Self(step.value.min(0), step.value.max(0)));
        each.fold(Self(0, 0), Self::plus)
    }

    /// The adjustment that makes an optional increment of a range mandatory.
    fn making_certain(increment: &Step) -> Self {
        Self(increment.value.max(0), increment.value.min(0))
    }

    fn plus(self, other: Self) -> Self {
        Self(self.0 + other.0, self.1 + other.1)
    }
}

/// Prefix sums of ranges, in time order.
struct Running<T>(Vec<(T, Range)>);

impl<T: Copy + Ord> Running<T> {
    fn of(mut ranges: Vec<(T, Range)>) -> Self {
        ranges.sort_by_key(|(time, _)| *time);
        for at in 1..ranges.len() {
            ranges[at].1 = ranges[at].1.plus(ranges[at - 1].1);
        }
        Self(ranges)
    }

    fn before(&self, time: T) -> Range {
        let earlier = &self.0[..self.0.partition_point(|(at, _)| *at < time)];
        earlier.last().map_or(Range(0, 0), |(_, sum)| *sum)
    }
}

/// If every transaction preserves the total, a read of all counters with another total has seen part of a transaction.
fn wrong_total(counted: &Counted<'_>) -> Option<Anomaly> {
    let mut added: BTreeMap<u32, i128> = BTreeMap::new();
    // For each transaction, the number of counters that it read, and their total.
    let mut read: BTreeMap<u32, (usize, i128)> = BTreeMap::new();
    for counter in counted.counters.values() {
        for step in &counter.increments {
            *added.entry(step.txn).or_default() += step.value;
        }
        for reads in counter.reads.chunk_by(|a, b| a.txn == b.txn) {
            let (count, total) = read.entry(reads[0].txn).or_default();
            (*count, *total) = (*count + 1, *total + reads[0].value);
        }
    }
    if added.values().any(|sum| *sum != 0) {
        return None;
    }
    read.retain(|txn, (count, _)| *count == counted.counters.len() && !added.contains_key(txn));
    let (first, (_, of_first)) = read.first_key_value()?;
    let expected = counted.total.unwrap_or(*of_first);
    let (txn, (_, total)) = read.iter().find(|(_, (_, total))| *total != expected)?;
    let (calls, other) = match counted.total {
        Some(_) => (vec![*txn], "the initial total was"),
        None => (vec![*txn, *first], "T2 read"),
    };
    let sentence = format!(
        "T1 read a total of {total} and {other} {expected}, though no complete transaction changes the total"
    );
    Some(Anomaly::with_explanation(
        AnomalyKind::FracturedRead,
        Order::Free,
        &calls,
        sentence,
    ))
}
