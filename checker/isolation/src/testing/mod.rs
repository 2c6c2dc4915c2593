//! For tests: random small histories, and three simple reference checkers.

mod agreement;
mod awdit;
mod brute_force;
pub(crate) mod cases;
mod clauses;
mod elle;
mod execution;
mod flat;
pub(crate) mod generate;
mod limits;
mod names;
mod predicates;
mod registers;
mod relation;
mod repeated;
mod visible;
mod witnesses;

use std::fmt;

use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::history::Outcome;

/// How many cases a test of random cases looks at: `usual`, or that times `SPLITBRAIN_TEST_FACTOR`.
pub(crate) fn cases(usual: u64) -> u64 {
    let factor = std::env::var("SPLITBRAIN_TEST_FACTOR");
    usual * factor.ok().and_then(|factor| factor.parse().ok()).unwrap_or(1)
}

/// A micro-op, on the key of this number.
#[derive(Clone, Debug, PartialEq, Eq)]
enum TestOp {
    Append(usize, i64),
    List(usize, Vec<i64>),
    Write(usize, i64),
    Read(usize, Option<i64>),
}

#[derive(Clone, Debug)]
pub(crate) struct Txn {
    process: i64,
    start: u64,
    end: u64,
    outcome: Outcome,
    ops: Vec<TestOp>,
}

impl TestOp {
    fn key(&self) -> usize {
        match self {
            Self::Append(key, _) | Self::List(key, _) | Self::Write(key, _) | Self::Read(key, _) => *key,
        }
    }

    fn datum(&self) -> Datum {
        let (name, value) = match self {
            Self::Append(_, element) => ("append", Datum::Int(*element)),
            Self::List(_, list) => ("r", Datum::Vector(list.iter().copied().map(Datum::Int).collect())),
            Self::Write(_, value) => ("w", Datum::Int(*value)),
            Self::Read(_, value) => ("r", value.map_or(Datum::Nil, Datum::Int)),
        };
        Datum::Vector(vec![
            Datum::Keyword(name.into()),
            Datum::Int(self.key() as i64),
            value,
        ])
    }
}

/// The history of these transactions, which are in the order of their starts.
pub(crate) fn calls(txns: &[Txn]) -> Calls {
    let call = |txn: &Txn| {
        let value = Datum::Vector(txn.ops.iter().map(TestOp::datum).collect());
        Call {
            process: Datum::Int(txn.process),
            f: "txn".into(),
            key: None,
            argument: value.clone(),
            answer: Some(value),
            outcome: txn.outcome,
            invoked_ns: txn.start,
            completed_ns: Some(txn.end),
            error: None,
            events: (txn.start, Some(txn.end)),
        }
    };
    Calls {
        calls: txns.iter().map(call).collect(),
        has_times: true,
        ..Calls::default()
    }
}

struct Shown<'a>(&'a [Txn]);

impl fmt::Display for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, txn) in self.0.iter().enumerate() {
            let ops: Vec<String> = txn
                .ops
                .iter()
                .map(|micro_op| micro_op.datum().to_string())
                .collect();
            let (start, end, process) = (txn.start, txn.end, txn.process);
            writeln!(
                f,
                "{at}: {start}-{end} p{process} {:?} {}",
                txn.outcome,
                ops.join(" ")
            )?;
        }
        Ok(())
    }
}
