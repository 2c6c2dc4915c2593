//! The operations of Jepsen's bank test as transactions: a transfer increments two counters, and a read reads
//! all.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::model::BadCall;

use super::transaction;
use crate::messages::shown;
use crate::micro_ops::{MicroOp, MicroOpKind, sequence};
use crate::txns::bad_call;

type Balances = BTreeMap<Datum, i64>;

/// A bank's history.
pub(super) struct Bank {
    pub(super) calls: Calls,
    /// The initial balance of each account, or their total, if the user gave it.
    initial: Option<Balances>,
    pub(super) total: Option<i64>,
}

pub(super) fn is_transfer(call: &Call) -> bool {
    &*call.f == "transfer" && sequence(&call.argument).is_none()
}

impl Bank {
    /// Returns `None` if the history has no transfers.
    pub(super) fn of(calls: &Calls) -> Result<Option<Self>, BadCall> {
        if !calls.calls.iter().any(is_transfer) {
            return Ok(None);
        }
        let of_call = |(at, call): (u32, &Call)| amounts(call).map_err(|why| bad_call(calls, at, why));
        let amounts: Vec<Option<Balances>> =
            (0..).zip(&calls.calls).map(of_call).collect::<Result<_, _>>()?;
        let initial = calls.initial.as_ref().and_then(balances);
        let accounts: BTreeSet<&Datum> = amounts
            .iter()
            .flatten()
            .chain(&initial)
            .flat_map(Balances::keys)
            .collect();
        let call = |(call, amounts): (&Call, &Option<Balances>)| {
            let op = |kind: MicroOpKind, account: &Datum, amount: i64| {
                MicroOp::new(kind, account, &Datum::Int(amount)).datum()
            };
            let ops = match amounts {
                None => Vec::new(),
                Some(moved) if is_transfer(call) => moved
                    .iter()
                    .map(|(account, by)| op(MicroOpKind::Increment, account, *by))
                    .collect(),
                // Some tests delete an account that is empty.
                Some(read) => accounts
                    .iter()
                    .map(|account| {
                        op(
                            MicroOpKind::Read,
                            account,
                            read.get(account).copied().unwrap_or(0),
                        )
                    })
                    .collect(),
            };
            transaction(call, ops)
        };
        Ok(Some(Self {
            total: calls.initial.as_ref().and_then(Datum::as_int),
            calls: Calls {
                calls: calls.calls.iter().zip(&amounts).map(call).collect(),
                ..Calls::default()
            },
            initial,
        }))
    }

    /// The initial balance of an account, if it is known.
    pub(super) fn initial(&self, account: &Datum) -> Option<i64> {
        Some(self.initial.as_ref()?.get(account).copied().unwrap_or(0))
    }
}

/// The amount that a transfer adds to each account, or the balances that a successful read returned.
fn amounts(call: &Call) -> Result<Option<Balances>, String> {
    let result = call
        .answer
        .as_ref()
        .filter(|result| call.outcome == Outcome::Ok && **result != Datum::Nil);
    let (amounts, expected, found) = match (&*call.f, result) {
        _ if call.key.is_some() => {
            return Err(
                "isolation levels can be checked for only one bank at a time; omit --consistency".to_owned(),
            );
        }
        ("transfer", Some(Datum::Bool(false))) => {
            return Err(
                "`transfer` completed with false; record an op that had no effect as `:fail`".to_owned(),
            );
        }
        ("transfer", _) => (
            moved(&call.argument),
            "a transfer must be {:from account, :to account, :amount integer}",
            &call.argument,
        ),
        ("read", Some(result)) => (
            balances(result),
            "a bank read must have an integer for each account",
            result,
        ),
        ("read", None) => return Ok(None),
        (other, _) => {
            return Err(format!(
                "a bank has no `{}`, only transfer and read",
                shown(other)
            ));
        }
    };
    amounts.map(Some).ok_or_else(|| {
        format!(
            "{expected}, but found {}; without --consistency only the total is checked",
            shown(found)
        )
    })
}

fn moved(transfer: &Datum) -> Option<Balances> {
    let amount = transfer.get("amount")?.as_int()?;
    let mut moved = Balances::from([(account(transfer.get("from")?), amount.checked_neg()?)]);
    *moved.entry(account(transfer.get("to")?)).or_default() += amount;
    Some(moved)
}

/// Parses a map of balances, or a sequence of them in account order.
pub(super) fn balances(all: &Datum) -> Option<Balances> {
    match all {
        Datum::Map(named) => named
            .iter()
            .map(|(name, held)| Some((account(name), held.as_int()?)))
            .collect(),
        _ => (0..)
            .zip(sequence(all)?)
            .map(|(number, held)| Some((Datum::Int(number), held.as_int()?)))
            .collect(),
    }
}

/// Normalizes an account name, because JSON has only strings as map keys.
pub(super) fn account(name: &Datum) -> Datum {
    match name.as_name() {
        Some(text) => text.parse().map_or_else(|_| Datum::string(text), Datum::Int),
        None => name.clone(),
    }
}
