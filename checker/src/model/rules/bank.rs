//! Jepsen's `bank` test: transfers preserve the total of all accounts, so every `read` of them must return it. A
//! history records neither the accounts nor their total, but two reads with different totals cannot both be right.
//! `--initial` can supply the initial balances or the total.

use std::cmp::Reverse;

use rustc_hash::{FxHashMap, FxHashSet};

use super::{Example, Findings, RuleReport, Stop, Whole, numbered};
use crate::call::{Call, Datum};
use crate::model::BuiltIn;
use crate::model::lower::{BadCall, answer, no_such, wrong_value};
use crate::model::why::value;

/// Checks with Jepsen's default, that no account may be overdrawn.
pub(in crate::model) fn check(whole: &Whole<'_>) -> Result<RuleReport, Stop> {
    judge(whole, false)
}

/// Checks with overdrafts allowed.
pub(in crate::model) fn check_with_overdrafts(whole: &Whole<'_>) -> Result<RuleReport, Stop> {
    judge(whole, true)
}

/// What a read showed.
struct Shown {
    at: u32,
    total: i128,
    /// Whether all accounts had a balance, so that the total counts.
    is_whole: bool,
    /// An account that is overdrawn, with its balance.
    overdrawn: Option<(Datum, i64)>,
}

const KINDS: [&str; 4] = ["wrong-total", "no-balance", "unknown-account", "overdrawn"];

fn judge(whole: &Whole<'_>, may_overdraw: bool) -> Result<RuleReport, Stop> {
    let calls = &whole.calls.calls;
    let mut findings = Findings::new(&["reads"], &KINDS);
    let initial = whole.calls.initial.as_ref();
    let accounts = initial.filter(|initial| initial.as_int().is_none());
    let accounts: Option<FxHashSet<Datum>> =
        accounts.map(|accounts| entries(accounts).map(|(account, _)| known_by(&account)).collect());
    let mut places: FxHashMap<&Option<Datum>, usize> = FxHashMap::default();
    let mut banks: Vec<Vec<Shown>> = Vec::new();
    for (at, call) in (0..).zip(calls) {
        whole.budget.spend(at as usize * size_of::<Shown>())?;
        let place = *places.entry(&call.key).or_insert(banks.len());
        if place == banks.len() {
            banks.push(Vec::new());
        }
        let shown = read(call).and_then(|balances| {
            balances
                .map(|balances| show(at, call, balances, accounts.as_ref(), &mut findings))
                .transpose()
        });
        banks[place].extend(shown.map_err(|why| BadCall::of(at, call, why))?);
    }
    let held = |accounts: &Datum| {
        entries(accounts)
            .filter_map(|(_, held)| held.as_int())
            .map(i128::from)
            .sum()
    };
    let certain = initial.map(|initial| initial.as_int().map_or_else(|| held(initial), i128::from));
    for reads in &banks {
        findings.count("reads", reads.len() as u64);
        let total = certain.or_else(|| usual_total(reads));
        for shown in reads.iter().filter(|shown| shown.is_whole) {
            if let Some(total) = total.filter(|total| shown.total != *total) {
                findings.found("wrong-total", || {
                    wrong_total(calls, reads, shown, total, certain.is_some())
                });
            } else if let (Some((account, balance)), false) = (&shown.overdrawn, may_overdraw) {
                findings.found("overdrawn", || {
                    let (who, account) = (&calls[shown.at as usize].process, value(account));
                    Example {
                        allowed_by: Some(BuiltIn::OverdraftBank),
                        ..Example::new(
                            [shown.at],
                            format!("process {who} read {balance} in account {account}"),
                        )
                    }
                });
            }
        }
        if certain.is_none() && reads.len() == 1 {
            findings.warn(ONE_READ);
        }
    }
    Ok(findings.report(banks.len()))
}

const ONE_READ: &str = "only one read of some bank completed, so its total cannot be compared with another; specify the \
     initial balances with --initial";

/// Summarizes a read, and reports the findings that do not depend on the total.
fn show(
    at: u32,
    call: &Call,
    balances: &Datum,
    accounts: Option<&FxHashSet<Datum>>,
    findings: &mut Findings,
) -> Result<Shown, String> {
    let who = &call.process;
    let mut shown = Shown {
        at,
        total: 0,
        is_whole: true,
        overdrawn: None,
    };
    for (account, balance) in entries(balances) {
        if accounts.is_some_and(|accounts| !accounts.contains(&known_by(&account))) {
            findings.found("unknown-account", || {
                let account = value(&account);
                Example::new(
                    [at],
                    format!("process {who} read account {account}, which never existed"),
                )
            });
        }
        match balance {
            Datum::Nil => {
                shown.is_whole = false;
                findings.found("no-balance", || {
                    let account = value(&account);
                    Example::new(
                        [at],
                        format!("process {who} read no balance for account {account}"),
                    )
                });
            }
            Datum::Int(balance) => {
                shown.total += i128::from(*balance);
                if *balance < 0 && shown.overdrawn.is_none() {
                    shown.overdrawn = Some((account, *balance));
                }
            }
            other => return Err(wrong_value(call, "the balance of each account", other)),
        }
    }
    Ok(shown)
}

/// The most frequent total. Ties go to the one that was read first.
fn usual_total(reads: &[Shown]) -> Option<i128> {
    let mut times: FxHashMap<i128, (usize, Reverse<u32>)> = FxHashMap::default();
    for shown in reads.iter().filter(|shown| shown.is_whole) {
        let known = times.entry(shown.total).or_insert((0, Reverse(shown.at)));
        known.0 += 1;
    }
    times
        .into_iter()
        .max_by_key(|(_, times)| *times)
        .map(|(total, _)| total)
}

fn wrong_total(calls: &[Call], reads: &[Shown], shown: &Shown, total: i128, is_certain: bool) -> Example {
    let who = |shown: &Shown| format!("process {}", calls[shown.at as usize].process);
    let sum = format!("{}'s read sums to {}, not {total}", who(shown), shown.total);
    if is_certain {
        return Example::new([shown.at], sum + " as the accounts did initially");
    }
    let others = reads
        .iter()
        .filter(|other| other.is_whole && other.total == total);
    // An earlier read makes a clearer explanation.
    let other = others.clone().rfind(|other| other.at < shown.at);
    let other = other
        .or_else(|| others.clone().next())
        .expect("some read has the usual total");
    let as_others = match others.count() {
        1 => "another read does".to_owned(),
        count => format!("{count} other reads do"),
    };
    let reason = format!("{sum} as {as_others}, and transfers never change the total");
    Example::new([other.at, shown.at], reason)
}

/// The balances that a call returned, if it did.
fn read(call: &Call) -> Result<Option<&Datum>, String> {
    match (&*call.f, answer(call)) {
        ("transfer", _) | ("read", None) => Ok(None),
        ("read", Some(balances)) if is_accounts(balances) => Ok(Some(balances)),
        ("read", Some(other)) => Err(wrong_value(call, "a map of accounts to balances", other)),
        _ => Err(no_such("bank", call, "transfer and read")),
    }
}

/// Whether these are accounts with their balances: a map, or the balances alone, in the order of the accounts.
pub(in crate::model) fn is_accounts(value: &Datum) -> bool {
    matches!(value, Datum::Map(_) | Datum::Vector(_) | Datum::List(_))
}

/// Normalizes an account name, because `--initial` is EDN and the history may be JSON.
fn known_by(account: &Datum) -> Datum {
    match account.as_name().map(Datum::string) {
        Some(name) => numbered(&name).unwrap_or(name),
        None => account.clone(),
    }
}

fn entries(accounts: &Datum) -> impl Iterator<Item = (Datum, &Datum)> {
    let named = match accounts {
        Datum::Map(entries) => &entries[..],
        _ => &[],
    };
    let listed = match accounts {
        Datum::Vector(balances) | Datum::List(balances) => &balances[..],
        _ => &[],
    };
    let named = named.iter().map(|(account, balance)| (account.clone(), balance));
    named.chain(
        (0..)
            .zip(listed)
            .map(|(number, balance)| (Datum::Int(number), balance)),
    )
}
