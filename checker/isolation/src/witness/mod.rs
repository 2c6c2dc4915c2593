//! Proofs that a level held or was violated, and a validator that is independent of the algorithms that found them.
//!
//! The validator consists of `accesses.rs` and `record.rs`, which parse the history again, and `replay.rs`, which
//! commits the transactions in order and checks that no read missed a write that it had to see (Cerone, Bernardi and
//! Gotsman, "A framework for transactional consistency models with atomic visibility", 2015). An order that is valid
//! for all transactions is valid for any subset, so a subset without a valid order proves a violation.

mod accesses;
mod find;
mod record;
mod replay;

pub use find::prove;
use serde::{Deserialize, Serialize};
use splitbrain_checker::call::Calls;
use splitbrain_checker::history::Outcome;

use self::record::Record;
use self::replay::Replay;
use crate::level::{Isolation, Level};
use crate::limits::{LimitExceeded, Limits, Options};

/// A witness of a verdict. Transactions are identified by the indices of their calls.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "lowercase", deny_unknown_fields)]
pub enum Proof {
    /// The level held.
    Valid {
        /// All transactions that took effect, in a commit order that explains every read.
        commits: Vec<u32>,
    },
    /// The level is violated.
    Invalid {
        /// Transactions that have no such order, regardless of the others.
        transactions: Vec<u32>,
    },
}

/// Why a proof is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It does not prove its verdict.
    #[error("{0}")]
    Wrong(String),
    /// A limit was reached first.
    #[error("{0}")]
    Undecided(String),
}

impl From<LimitExceeded> for Refusal {
    fn from(exceeded: LimitExceeded) -> Self {
        Self::Undecided(exceeded.to_string())
    }
}

/// The maximum number of transactions that the validator searches for an order.
const SEARCHED_MAX: usize = 2_000;

impl Proof {
    /// Validates the proof against the history.
    ///
    /// # Errors
    /// If it does not prove its verdict for `level`, or a limit is reached.
    pub fn validate(&self, calls: &Calls, level: Level, options: &Options) -> Result<(), Refusal> {
        self.validate_within(calls, level, &Limits::new(options))
    }

    fn validate_within(&self, calls: &Calls, level: Level, limits: &Limits) -> Result<(), Refusal> {
        let result = self.validate_record(calls, &Record::of(calls, false, limits)?, level, limits);
        let is_rejected = matches!((self, &result), (Self::Valid { .. }, Err(Refusal::Wrong(_))));
        if !is_rejected || calls.initial.is_none() {
            return result;
        }
        // A level holds if it holds for any assignment of writes to the reads. A violation would need all assignments.
        match self.validate_record(calls, &Record::of(calls, true, limits)?, level, limits) {
            Err(Refusal::Wrong(_)) => result,
            other => other,
        }
    }

    fn validate_record(
        &self,
        calls: &Calls,
        record: &Record,
        level: Level,
        limits: &Limits,
    ) -> Result<(), Refusal> {
        let wrong = |why: String| Err(Refusal::Wrong(why));
        let checks_reads = level.isolation != Isolation::ReadUncommitted;
        // If dirty reads are allowed, being read does not prove that a transaction committed.
        let committed = |txn: &usize| {
            calls.calls[*txn].outcome == Outcome::Ok || (checks_reads && record.seen.contains(txn))
        };
        let mut violations = record
            .violations
            .iter()
            .filter(|violation| level.isolation.implies(violation.breaks));
        let (Self::Valid { commits: named } | Self::Invalid { transactions: named }) = self;
        let mut sorted: Vec<usize> = named.iter().map(|txn| *txn as usize).collect();
        sorted.sort_unstable();
        if !sorted.is_sorted_by(|a, b| a < b) || sorted.last().is_some_and(|last| *last >= calls.calls.len())
        {
            return wrong("it lists an op twice, or an op that is not in the history".to_owned());
        }
        if let Self::Invalid { .. } = self {
            if violations.any(|violation| sorted.binary_search(&violation.txn).is_ok()) {
                return Ok(());
            }
            sorted.retain(committed);
            if sorted.len() > SEARCHED_MAX {
                return Err(LimitExceeded::Work.into());
            }
            return match Replay::new(calls, record, level, &sorted, limits).has_order()? {
                true => wrong(format!("its transactions have an order that satisfies {level}")),
                false => Ok(()),
            };
        }
        if let Some(violation) = violations.next() {
            return wrong(format!("op {} {}", violation.txn, violation.what));
        }
        if let Some(txn) = record
            .unclear
            .filter(|_| checks_reads || record.reads_determine_order)
        {
            return wrong(format!(
                "op {txn} has a read that does not identify the write that it saw"
            ));
        }
        if !(0..calls.calls.len())
            .filter(committed)
            .eq(sorted.iter().copied())
        {
            return wrong("it does not list exactly the transactions that took effect".to_owned());
        }
        let mut replay = Replay::new(calls, record, level, &sorted, limits);
        for txn in named {
            if !replay.commit(*txn as usize)? {
                return wrong(format!("op {txn} cannot commit at its position in the order"));
            }
        }
        Ok(())
    }
}
