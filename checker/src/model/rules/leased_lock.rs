//! Locks with expiring leases, each of which guards a register. Such a lock cannot guarantee mutual exclusion, because
//! a slow client may believe that it still holds it. Three things must hold (Kleppmann, "How to do distributed
//! locking", 2016). Each acquisition returns a greater token than all earlier ones. No lock is granted before the
//! previous lease has expired or been released, which is checked if `acquire` is invoked with the lease in
//! milliseconds. No update is lost: each holder increments the register, so no two write the same value.

use rustc_hash::FxHashMap;

use super::growing::{Given, went_back};
use super::{Example, Findings, RuleReport, Stop, Whole};
use crate::call::{Call, Calls, Datum, Process};
use crate::model::lower::{BadCall, answer, int, no_such};
use crate::sort::SortByInts;

/// The maximum memory per operation: entries in three tables, and a token.
const BYTES_PER_OP: usize = 256;

const LEASES_UNCHECKED: &str = "overlapping leases were not checked, because their duration is unknown";

/// What is known of a lock.
#[derive(Default)]
struct Lock<'a> {
    /// The first call that was given each token, and the first that wrote each value.
    holders: FxHashMap<i64, u32>,
    written: FxHashMap<i64, u32>,
    tokens: Vec<Given>,
    /// When each token was first released.
    released: FxHashMap<i64, u64>,
    /// How each process got the lock last, and by which acquisition each value was written.
    last: FxHashMap<&'a Process, u32>,
    by: FxHashMap<u32, u32>,
}

pub(in crate::model) fn check(whole: &Whole<'_>) -> Result<RuleReport, Stop> {
    let calls = &whole.calls.calls;
    let mut findings = Findings::new(
        &["acquired", "written"],
        &["lost-update", "repeated-token", "token-went-back", "held-twice"],
    );
    let mut places: FxHashMap<&Option<Datum>, usize> = FxHashMap::default();
    let mut locks: Vec<Lock<'_>> = Vec::new();
    for (at, call) in (0..).zip(calls) {
        whole.budget.spend(at as usize * BYTES_PER_OP)?;
        let place = *places.entry(&call.key).or_insert(locks.len());
        if place == locks.len() {
            locks.push(Lock::default());
        }
        note(&mut locks[place], calls, at, &mut findings).map_err(|why| BadCall::of(at, call, why))?;
    }
    for lock in &locks {
        lock.find_second_holders(whole.calls, &mut findings);
        for (before, at) in went_back(&lock.tokens, &whole.budget)? {
            let token = |at: u32| answer(&calls[at as usize]).and_then(Datum::as_int);
            // The same one was found above.
            if token(before) == token(at) {
                continue;
            }
            findings.found("token-went-back", || {
                let [old, new] = [before, at].map(|at| token(at).unwrap_or_default());
                let (later, earlier) = (who(calls, at), who(calls, before));
                let reason = format!(
                    "{later} was given the token {new}, though {earlier} had been given {old} before"
                );
                example(calls, vec![before, at], reason)
            });
        }
    }
    Ok(findings.report(locks.len()))
}

impl Lock<'_> {
    /// Finds acquisitions that completed before an earlier holder's lease could have expired or its release began. A
    /// lease begins no earlier than the invocation of its acquisition.
    fn find_second_holders(&self, history: &Calls, findings: &mut Findings) {
        let calls = &history.calls;
        let mut held: Vec<(i64, u32)> = self.holders.iter().map(|(token, at)| (*token, *at)).collect();
        held.sort_by_ints(|holder| *holder);
        let mut last: Option<(u64, u32)> = None;
        for (token, at) in held {
            let call = &calls[at as usize];
            if let (Some((until, before)), Some(end)) = (last, call.end_ns())
                && end < until
            {
                let granted = || {
                    format!(
                        "{} was granted the lock while {} held it",
                        who(calls, at),
                        who(calls, before)
                    )
                };
                match history.has_times {
                    true => findings.found("held-twice", || {
                        example(calls, vec![before, at], format!("{} with an unexpired lease", granted()))
                    }),
                    false => findings.doubt(|| {
                        format!("{}, and without timestamps its lease cannot be checked; record `:time` in nanoseconds", granted())
                    }),
                }
            }
            let lease_ms = call.argument.as_int().and_then(|lease| u64::try_from(lease).ok());
            if lease_ms.is_none() {
                findings.warn(LEASES_UNCHECKED);
            }
            let over = match lease_ms.unwrap_or(0) {
                // Event numbers measure no duration, so only a release is known to end the lease.
                1.. if !history.has_times => u64::MAX,
                lease_ms => call.invoked_ns.saturating_add(lease_ms.saturating_mul(1_000_000)),
            };
            let until = over.min(self.released.get(&token).copied().unwrap_or(u64::MAX));
            last = last.max(Some((until, at)));
        }
    }
}

fn who(calls: &[Call], at: u32) -> String {
    format!("process {}", calls[at as usize].process)
}

fn example(calls: &[Call], shown: Vec<u32>, reason: String) -> Example {
    let key = shown.last().and_then(|at| calls[*at as usize].key.as_ref());
    Example {
        object: key.map(ToString::to_string),
        ..Example::new(shown, reason)
    }
}

/// Adds a call to what is known of its lock.
fn note<'a>(lock: &mut Lock<'a>, calls: &'a [Call], at: u32, findings: &mut Findings) -> Result<(), String> {
    let call = &calls[at as usize];
    match (&*call.f, answer(call)) {
        ("acquire", Some(token)) => {
            let token = int(call, token)?;
            findings.count("acquired", 1);
            if let Some(first) = lock.holders.insert(token, at) {
                findings.found("repeated-token", || {
                    let (one, other) = (who(calls, first), who(calls, at));
                    let reason = format!("{one} and {other} were both given the token {token}");
                    example(calls, vec![first, at], reason)
                });
            }
            lock.tokens.push(Given::to(at, call, token));
            lock.last.insert(&call.process, at);
        }
        ("write", Some(_)) => {
            let value = int(call, &call.argument)?;
            findings.count("written", 1);
            lock.by
                .extend(lock.last.get(&call.process).map(|acquired| (at, *acquired)));
            if let Some(first) = lock.written.insert(value, at) {
                findings.found("lost-update", || {
                    let (one, other) = (who(calls, first), who(calls, at));
                    let tokens =
                        [first, at].map(|write| answer(&calls[*lock.by.get(&write)? as usize])?.as_int());
                    let advice = match tokens {
                        [Some(one), Some(other)] if one != other => {
                            "; checking fencing tokens would have rejected the older one"
                        }
                        _ => "",
                    };
                    let before = value.wrapping_sub(1);
                    let reason = format!(
                        "{one} and {other} both wrote {value} over {before}, so one of the two updates is \
                         lost: the lock did not provide mutual exclusion{advice}"
                    );
                    let acquired = [first, at]
                        .into_iter()
                        .filter_map(|write| lock.by.get(&write).copied());
                    example(calls, acquired.chain([first, at]).collect(), reason)
                });
            }
        }
        ("release", _) => {
            if let Some(token) = call.argument.as_int() {
                let first = lock.released.entry(token).or_insert(call.invoked_ns);
                *first = (*first).min(call.invoked_ns);
            }
        }
        ("acquire" | "write" | "read", _) => {}
        _ => return Err(no_such("leased-lock", call, "acquire, read, write and release")),
    }
    Ok(())
}
