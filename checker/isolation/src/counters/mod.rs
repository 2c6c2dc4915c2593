//! Transactions on counters and bank accounts, alone or together with other objects.
//!
//! Increments commute, so a counter is a set of increments whose reads return only the sum. A level holds if each sum
//! can be explained by a set such that these sets satisfy the level. A short history is checked for every combination
//! (`choices.rs`). In a long one, sums outside their bounds prove a violation (`bounds.rs`), and a serial order that
//! explains all reads proves every level (`serial.rs`). Otherwise the level is undecided.

mod bank;
mod bounds;
mod choices;
mod serial;

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::model::BadCall;

use self::bank::Bank;
use crate::anomaly::Anomaly;
use crate::level::{Isolation, Level};
use crate::limits::Limits;
use crate::messages::shown;
use crate::micro_ops::{MicroOp, MicroOpKind, micro_ops};
use crate::report::{Report, check_traceable};
use crate::txns::bad_call;

const UNCLEAR: &str = "a sum does not identify the increments that it includes; append to a list instead, or write a register \
     with its version";
const UNORDERED: &str = "a bank read does not record the order in which it read the accounts; check for read-committed or \
     read-atomic";

/// Whether the history has an increment or a transfer.
pub(crate) fn are_in(calls: &Calls) -> bool {
    let increments = |call: &Call| {
        let mut found = false;
        // An invalid call is reported later, when it is parsed.
        let _ = micro_ops(call, |op| {
            found |= op.kind == MicroOpKind::Increment;
            Ok(())
        });
        found
    };
    calls
        .calls
        .iter()
        .any(|call| bank::is_transfer(call) || increments(call))
}

/// Checks the `requested` levels.
///
/// # Errors
/// If a call is not a valid transaction, or a counter is used as another type.
pub(crate) fn check(calls: &Calls, requested: &[Level], limits: &Limits) -> Result<Report, BadCall> {
    let bank = Bank::of(calls)?;
    let counted = Counted::of(bank.as_ref().map_or(calls, |bank| &bank.calls), bank.as_ref())?;
    let decide = |levels: &[Level]| match choices::check(&counted, levels, limits)? {
        Some(report) => Ok(report),
        None => counted.check_long(levels, limits),
    };
    // A bank read does not record the order of its accounts, which monotonic atomic view needs. That level is therefore
    // violated if the next weaker one is, and holds if the next stronger one does.
    let needs_order = |level: &Level| bank.is_some() && level.isolation == Isolation::MonotonicAtomicView;
    let checked_as = |isolation: Isolation| -> Vec<Level> {
        let replaced = |level: &Level| match needs_order(level) {
            true => Level { isolation, ..*level },
            false => *level,
        };
        requested.iter().map(replaced).collect()
    };
    let mut report = decide(&checked_as(Isolation::ReadCommitted))?;
    if requested.iter().any(needs_order) {
        let above = decide(&checked_as(Isolation::ReadAtomic))?;
        for ((checked, (_, above)), level) in report.levels.iter_mut().zip(above.levels).zip(requested) {
            checked.0 = *level;
            if needs_order(level) && checked.1 == ClaimVerdict::Valid && above != ClaimVerdict::Valid {
                checked.1 = ClaimVerdict::Unknown;
                report.unclear.get_or_insert_with(|| UNORDERED.to_owned());
            }
        }
    }
    Ok(report)
}

/// An increment by an amount, or a read of a sum.
#[derive(Clone, Copy, Debug)]
struct Step {
    txn: u32,
    /// Its position among the micro-ops of its transaction.
    at: usize,
    value: i128,
}

#[derive(Debug, Default)]
struct Counter {
    /// Its initial value, if it is known.
    initial: Option<i128>,
    increments: Vec<Step>,
    reads: Vec<Step>,
}

/// A history with counters.
struct Counted<'a> {
    calls: &'a Calls,
    /// The micro-ops of each call, without reads that did not complete.
    ops: Vec<Vec<MicroOp<'a>>>,
    counters: BTreeMap<&'a Datum, Counter>,
    /// The initial total of all counters, if it is known.
    total: Option<i128>,
}

impl<'a> Counted<'a> {
    fn of(calls: &'a Calls, bank: Option<&Bank>) -> Result<Self, BadCall> {
        let mut ops = Vec::new();
        for (txn, call) in (0..).zip(&calls.calls) {
            let mut own = Vec::new();
            let taken = micro_ops(call, |op| {
                own.extend((op.kind != MicroOpKind::Read || call.outcome == Outcome::Ok).then_some(op));
                Ok(())
            });
            taken.map_err(|why| bad_call(calls, txn, why))?;
            ops.push(own);
        }
        let all = || ops.iter().flatten();
        let written: BTreeSet<&Datum> = all()
            .filter(|op| op.kind != MicroOpKind::Read)
            .map(|op| op.key)
            .collect();
        let each = match &calls.initial {
            None | Some(Datum::Int(_)) => None,
            Some(initial) => {
                let each = bank::balances(initial).filter(|_| matches!(initial, Datum::Map(_)));
                let why = || {
                    format!(
                        "the initial value of counters must be an integer, or a map with one for each \
                         counter, not {}",
                        shown(initial)
                    )
                };
                Some(each.ok_or_else(|| bad_call(calls, 0, why()))?)
            }
        };
        let is_named = |key: &Datum| {
            each.as_ref()
                .is_some_and(|each| each.contains_key(&bank::account(key)))
        };
        // The type of a key that is never written follows from its reads.
        let counts = |op: &&MicroOp<'_>| {
            op.kind == MicroOpKind::Increment
                || is_named(op.key)
                || (op.value.as_int().is_some() && !written.contains(op.key))
        };
        let usual = |key: &Datum| match &each {
            Some(each) => each.get(&bank::account(key)).copied(),
            None => calls.initial.as_ref().and_then(Datum::as_int),
        };
        let counter = |key: &Datum| Counter {
            initial: bank
                .map_or(Some(usual(key).unwrap_or(0)), |bank| bank.initial(key))
                .map(i128::from),
            ..Counter::default()
        };
        let mut counters: BTreeMap<&Datum, Counter> =
            all().filter(counts).map(|op| (op.key, counter(op.key))).collect();
        for (txn, own) in (0..).zip(&ops) {
            for (at, op) in own.iter().enumerate() {
                let Some(counter) = counters.get_mut(op.key) else {
                    continue;
                };
                let step = |value: i64| Step {
                    txn,
                    at,
                    value: value.into(),
                };
                match (op.kind, op.value) {
                    (MicroOpKind::Increment, Datum::Int(amount)) => counter.increments.push(step(*amount)),
                    (MicroOpKind::Read, Datum::Int(sum)) => counter.reads.push(step(*sum)),
                    (MicroOpKind::Read, Datum::Nil) => counter.reads.push(step(0)),
                    _ => {
                        let why = format!(
                            "the key {} is a counter, so its increments and reads must be integers; found {}",
                            op.key,
                            shown(&op.datum())
                        );
                        return Err(bad_call(calls, txn, why));
                    }
                }
            }
        }
        let total: Option<i128> = counters.values().map(|counter| counter.initial).sum();
        let total = total.or(bank.and_then(|bank| bank.total).map(i128::from));
        Ok(Self {
            calls,
            ops,
            counters,
            total,
        })
    }

    /// The initial value of registers. A map applies only to counters.
    fn initial_of_registers(&self) -> Option<&'a Datum> {
        self.calls
            .initial
            .as_ref()
            .filter(|initial| !matches!(initial, Datum::Map(_)))
    }

    fn call(&self, txn: u32) -> &'a Call {
        &self.calls.calls[txn as usize]
    }

    /// The same history with the micro-ops on counters replaced by `others`, which is indexed by call and position.
    /// Those without a replacement are removed.
    fn with(&self, others: &BTreeMap<(u32, usize), Datum>) -> Calls {
        let call = |(txn, ops): (u32, &Vec<MicroOp<'_>>)| {
            let op = |(at, op): (usize, &MicroOp<'_>)| match self.counters.contains_key(op.key) {
                true => others.get(&(txn, at)).cloned(),
                false => Some(op.datum()),
            };
            transaction(self.call(txn), ops.iter().enumerate().filter_map(op).collect())
        };
        Calls {
            calls: (0..).zip(&self.ops).map(call).collect(),
            initial: self.initial_of_registers().cloned(),
            ..Calls::default()
        }
    }

    /// Decides what can be decided without knowing which increments a read saw.
    fn check_long(&self, requested: &[Level], limits: &Limits) -> Result<Report, BadCall> {
        // A violation by the other objects is final, but a level that they satisfy may still be violated by the
        // counters.
        let mut report = check_traceable(&self.with(&BTreeMap::new()), requested, limits)?;
        let mut found = bounds::anomalies(self);
        let is_violated =
            |level: &Level, found: &[Anomaly]| found.iter().any(|anomaly| anomaly.breaks(*level));
        let mut is_serial = false;
        if found.is_empty() && report.anomalies.is_empty() {
            match serial::search(self, limits) {
                // The order that was found may contradict the versions.
                Ok(None) => is_serial = self.ops.iter().flatten().all(|op| op.version.is_none()),
                Ok(Some(anomaly)) => found.push(anomaly),
                Err(limit) => report.limit = Some(limit),
            }
        }
        for (level, verdict) in &mut report.levels {
            if is_violated(level, &found) {
                *verdict = ClaimVerdict::Invalid;
            } else if is_serial {
                *verdict = ClaimVerdict::Valid;
            } else if *verdict == ClaimVerdict::Valid {
                *verdict = ClaimVerdict::Unknown;
                report.unclear.get_or_insert_with(|| match found.first() {
                    Some(anomaly) => format!(
                        "it is not strictly serializable ({}), and {UNCLEAR}",
                        anomaly.steps.concat()
                    ),
                    None => UNCLEAR.to_owned(),
                });
            }
        }
        found.retain(|anomaly| requested.iter().any(|level| anomaly.breaks(*level)));
        report.anomalies.extend(found);
        report
            .anomalies
            .sort_by_key(|anomaly| (anomaly.order, anomaly.kind));
        report
            .anomalies
            .dedup_by_key(|anomaly| (anomaly.order, anomaly.kind));
        report.groups += self.counters.len();
        Ok(report)
    }
}

/// The same call as a transaction of these micro-ops.
fn transaction(call: &Call, ops: Vec<Datum>) -> Call {
    let value = Datum::Vector(ops);
    Call {
        key: None,
        argument: value.clone(),
        answer: Some(value),
        ..call.clone()
    }
}

#[cfg(test)]
mod tests;
