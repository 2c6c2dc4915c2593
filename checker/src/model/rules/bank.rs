//! Jepsen's `bank` test: transfers preserve the total of all accounts, so every `read` of them must return it. A
//! history records neither the accounts nor their total, but two reads with different totals cannot both be right.
//! `--initial` can supply the initial balances or the total.

use std::cmp::Reverse;

use rustc_hash::{FxHashMap, FxHashSet};

use super::table::Objects;
use super::{Example, Findings, RuleInput, RuleReport, Source, Stop, numbered};
use crate::call::{Call, Datum};
use crate::model::BuiltIn;
use crate::model::lower::{BadCall, no_such, ok_result, wrong_value};
use crate::model::why::value;

/// Checks with Jepsen's default, that no account may be overdrawn.
pub(in crate::model) fn check(input: &RuleInput<'_, impl Source>) -> Result<RuleReport, Stop> {
    check_banks(input, false)
}

/// Checks with overdrafts allowed.
pub(in crate::model) fn check_with_overdrafts(
    input: &RuleInput<'_, impl Source>,
) -> Result<RuleReport, Stop> {
    check_banks(input, true)
}

/// What a read showed.
struct Shown {
    total: i128,
    /// Whether all accounts had a balance, so that the total counts.
    is_complete: bool,
    /// An account that is overdrawn, with its balance.
    overdrawn: Option<(Datum, i64)>,
}

/// The reads of one bank that have the same total.
#[derive(Default)]
struct Reads {
    count: u64,
    first: u32,
    /// The read before the first, which has another total.
    previous: Option<u32>,
    /// How many show an overdraft, and the first of these with the account and its balance.
    overdrafts: u64,
    overdrawn: Option<(u32, Datum, i64)>,
}

#[derive(Default)]
struct Bank {
    reads: u64,
    /// Whether any read returned an account.
    has_accounts: bool,
    by_total: FxHashMap<i128, Reads>,
    /// The last read with a total.
    last: Option<u32>,
    /// The total and the end of the first such read, and the start of the first transfer.
    first: Option<(i128, u64)>,
    transferred_ns: Option<u64>,
}

const KINDS: [&str; 4] = ["wrong-total", "no-balance", "unknown-account", "overdrawn"];

fn check_banks(input: &RuleInput<'_, impl Source>, may_overdraw: bool) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(&["reads"], &KINDS);
    let initial = input.calls.initial();
    let accounts = initial.filter(|initial| initial.as_int().is_none());
    let accounts: Option<FxHashSet<Datum>> =
        accounts.map(|accounts| entries(accounts).map(|(account, _)| known_by(&account)).collect());
    let mut banks = Objects::<Bank>::default();
    input.calls.each(|at, call| {
        let (bank, bad) = (banks.entry(&call.key), |why| BadCall::of(at, call, why));
        if let Some(balances) = read(call).map_err(bad)? {
            bank.has_accounts |= entries(balances).next().is_some();
            bank.note(
                (at, call.end_ns().unwrap_or(u64::MAX)),
                show(at, call, balances, accounts.as_ref(), &mut findings).map_err(bad)?,
            );
        } else if &*call.f == "transfer" {
            bank.transferred_ns.get_or_insert(call.invoked_ns);
        }
        Ok(input.budget.spend(2 * bank.by_total.len() * size_of::<Reads>())?)
    })?;
    let held = |accounts: &Datum| {
        entries(accounts)
            .filter_map(|(_, held)| held.as_int())
            .map(i128::from)
            .sum()
    };
    let certain = initial.map(|initial| initial.as_int().map_or_else(|| held(initial), i128::from));
    for (_, bank) in &banks.list {
        findings.count("reads", bank.reads);
        if certain.is_none() && bank.reads == 1 {
            findings.warn(ONE_READ);
        }
        if !bank.has_accounts {
            findings.inconclusive(|| {
                "no read of some bank returned an account, so its total was not checked".to_owned()
            });
        }
        let Some(total) = certain.or_else(|| bank.usual_total()) else {
            continue;
        };
        bank.report_wrong_totals(input.calls, total, certain.is_some(), &mut findings);
        if let Some(reads) = bank.by_total.get(&total).filter(|_| !may_overdraw)
            && let Some((at, account, balance)) = &reads.overdrawn
        {
            findings.found_many("overdrawn", reads.overdrafts, || {
                let (who, account) = (input.calls.who(*at), value(account));
                Example {
                    allowed_by: Some(BuiltIn::OverdraftBank),
                    ..Example::new([*at], format!("{who} read {balance} in account {account}"))
                }
            });
        }
    }
    Ok(findings.report(banks.list.len()))
}

impl Bank {
    fn note(&mut self, (at, end_ns): (u32, u64), shown: Shown) {
        self.reads += 1;
        if !shown.is_complete {
            return;
        }
        let previous = self.last.replace(at);
        self.first.get_or_insert((shown.total, end_ns));
        let reads = self.by_total.entry(shown.total).or_insert_with(|| Reads {
            first: at,
            previous,
            ..Reads::default()
        });
        reads.count += 1;
        if let Some((account, balance)) = shown.overdrawn {
            reads.overdrafts += 1;
            reads.overdrawn.get_or_insert((at, account, balance));
        }
    }

    /// The total before the first transfer, or else the most frequent one. Ties go to the one that was read first.
    fn usual_total(&self) -> Option<i128> {
        if let Some((total, _)) = self
            .first
            .filter(|(_, end_ns)| Some(*end_ns) < self.transferred_ns)
        {
            return Some(total);
        }
        let usual = (self.by_total.iter()).max_by_key(|(_, reads)| (reads.count, Reverse(reads.first)));
        usual.map(|(total, _)| *total)
    }

    fn report_wrong_totals(
        &self,
        calls: &impl Source,
        total: i128,
        is_certain: bool,
        findings: &mut Findings,
    ) {
        let wrong = || self.by_total.iter().filter(|(sum, _)| **sum != total);
        let Some((sum, reads)) = wrong().min_by_key(|(_, reads)| reads.first) else {
            return;
        };
        findings.found_many("wrong-total", wrong().map(|(_, reads)| reads.count).sum(), || {
            let fact = format!("{}'s read sums to {sum}, not {total}", calls.who(reads.first));
            if is_certain {
                return Example::new([reads.first], fact + " as the accounts did initially");
            }
            let usual = &self.by_total[&total];
            let as_others = match usual.count {
                1 => "another read does".to_owned(),
                count => format!("{count} other reads do"),
            };
            let reason = format!("{fact} as {as_others}, and transfers never change the total");
            // An earlier read makes a clearer explanation.
            Example::new([reads.previous.unwrap_or(usual.first), reads.first], reason)
        });
    }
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
        total: 0,
        is_complete: true,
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
                shown.is_complete = false;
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

/// The balances that a call returned, if it did.
fn read(call: &Call) -> Result<Option<&Datum>, String> {
    match (&*call.f, ok_result(call)) {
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
