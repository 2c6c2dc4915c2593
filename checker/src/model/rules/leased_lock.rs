//! Locks with expiring leases, each of which guards a register. Such a lock cannot guarantee mutual exclusion, because
//! a slow client may believe that it still holds it. Three things must hold (Kleppmann, "How to do distributed
//! locking", 2016). Each acquisition returns a greater token than all earlier ones. No lock is granted before the
//! previous lease has expired or been released, which is checked if `acquire` is invoked with the lease in
//! milliseconds. No update is lost: each holder increments the register, so no two write the same value, and no
//! read or write has a smaller value than an earlier one.
//!
//! The first pass finds the least token and value that each part of the history mentions. The second pass can then drop
//! the tokens and values that no later call mentions, so its memory does not grow with a correct history.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;

use super::growing::{Given, Growing};
use super::table::Objects;
use super::{Example, Findings, RuleInput, RuleReport, Source, Stop, UNSORTED};
use crate::call::{Call, Datum, Process};
use crate::history::Outcome;
use crate::model::lower::{BadCall, int, may_have_happened, no_such, ok_result};

/// The number of operations on one lock in a part.
const PART_OPS: usize = if cfg!(test) { 2 } else { 1024 };
/// The memory of an acquisition, a write or a release.
const BYTES_PER_ENTRY: usize = 96;

const LOST: &str = "so an update is lost, given that each write increments the register";
const LEASES_UNCHECKED: &str = "overlapping leases were not checked, because their duration is unknown";

enum Op {
    /// With the token that it returned.
    Acquire(i64),
    Release(i64),
    Write(i64),
    Read(i64),
}

/// `held` is the last token of the call's process, which a release without a token refers to.
fn op(at: u32, call: &Call, held: Option<i64>) -> Result<Option<Op>, BadCall> {
    let op = match (&*call.f, ok_result(call)) {
        ("acquire", Some(token)) => int(call, token).map(|token| Some(Op::Acquire(token))),
        ("write", Some(_)) => int(call, &call.argument).map(|value| Some(Op::Write(value))),
        // A register has no value before its first increment.
        ("read", Some(Datum::Nil)) => Ok(Some(Op::Read(0))),
        ("read", Some(value)) => Ok(value.as_int().map(Op::Read)),
        ("release", _) if may_have_happened(call) => Ok(call.argument.as_int().or(held).map(Op::Release)),
        ("acquire" | "write" | "read" | "release", _) => Ok(None),
        _ => Err(no_such("leased-lock", call, "acquire, read, write and release")),
    };
    op.map_err(|why| BadCall::of(at, call, why))
}

pub(in crate::model) fn check(input: &RuleInput<'_, impl Source>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(
        &["acquired", "written"],
        &["lost-update", "repeated-token", "token-went-back", "held-twice"],
    );
    let (calls, mut locks, mut entries) = (input.calls, Objects::<Lock>::default(), 0);
    let mut has_result = false;
    calls.each(|at, call| {
        let floors = &mut locks.entry(&call.key).floors;
        if let Some(op) = op(at, call, floors.tokens.get(&call.process).copied())? {
            floors.note(&call.process, &op);
        }
        Ok(input.budget.spend(0)?)
    })?;
    for (_, lock) in &mut locks.list {
        lock.floors.finish();
        lock.shift_ns = input.marks.shift_ns();
    }
    calls.each(|at, call| {
        let lock = locks.entry(&call.key);
        if &*call.f == "write" && may_have_happened(call) {
            lock.greatest_write = lock.greatest_write.max(call.argument.as_int().or(Some(i64::MAX)));
            let greatest = lock.greatest_write;
            lock.unwritten
                .take_if(|(value, end_ns)| call.invoked_ns <= *end_ns && Some(*value) <= greatest);
        }
        has_result |= call.outcome == Outcome::Ok && &*call.f != "write";
        entries -= lock.entries();
        let held = lock.last.get(&call.process).map(|(_, token)| *token);
        if &*call.f == "write" && call.outcome == Outcome::Info {
            lock.indeterminate
                .extend(call.argument.as_int().map(|value| (value, held)));
        }
        if let Some(op) = op(at, call, held)? {
            lock.note(calls, (at, call), &op, &mut findings);
        }
        entries += lock.entries();
        Ok(input.budget.spend(entries * BYTES_PER_ENTRY)?)
    })?;
    if !has_result {
        findings.inconclusive(|| {
            "no lock was acquired and nothing was read; record each `acquire` and `read`".to_owned()
        });
    }
    for (key, lock) in &mut locks.list {
        lock.check_holders(calls, key.as_ref(), None, &mut findings);
        if let Some((value, _)) = lock.unwritten {
            findings.inconclusive(|| {
                format!(
                    "a read returned {value}, which no op had written; record every write of the guarded register"
                )
            });
        }
    }
    Ok(findings.report(locks.list.len()))
}

/// For each part of the operations on a lock, the least token and the least value in it. After [`Self::finish`], these
/// include all later parts.
#[derive(Default)]
struct Floors {
    parts: Vec<(i64, i64)>,
    ops: usize,
    /// The last token of each process.
    tokens: FxHashMap<Process, i64>,
}

impl Floors {
    fn note(&mut self, process: &Process, op: &Op) {
        if let Op::Acquire(token) = op {
            self.tokens.insert(process.clone(), *token);
        }
        let part = self.ops / PART_OPS;
        self.ops += 1;
        self.parts.resize(part + 1, (i64::MAX, i64::MAX));
        let (least_token, least_value) = &mut self.parts[part];
        match *op {
            Op::Acquire(token) | Op::Release(token) => *least_token = token.min(*least_token),
            Op::Write(value) => *least_value = value.min(*least_value),
            Op::Read(_) => {}
        }
    }

    fn finish(&mut self) {
        self.tokens = FxHashMap::default();
        let mut later = (i64::MAX, i64::MAX);
        for part in self.parts.iter_mut().rev() {
            later = (part.0.min(later.0), part.1.min(later.1));
            *part = later;
        }
    }
}

#[derive(Default)]
struct Lock {
    floors: Floors,
    /// How much later than its timestamp an event may have been placed.
    shift_ns: u64,
    /// The number of operations so far.
    ops: usize,
    tokens: Growing,
    values: Growing,
    /// The first value that was read, which may be the initial one, and the greatest that may have been written.
    first_read: Option<i64>,
    greatest_write: Option<i64>,
    /// A greater value that was read, with the end of its read, until a write that began in time explains it.
    unwritten: Option<(i64, u64)>,
    /// By token and position, the start and the end of each acquisition, and the earliest time at which its lease can expire.
    grants: BTreeMap<(i64, u32), (u64, u64, u64)>,
    /// By token and position, the start and the end of each release, and whether it returned `false`.
    releases: BTreeMap<(i64, u32), (u64, u64, bool)>,
    /// Until when the acquisitions that have left `grants` certainly hold the lock, and which of them does.
    held: Option<(u64, u32)>,
    /// The same if the releases that returned `false` had no effect.
    possibly_held_ns: u64,
    /// The same as `held` if the adjusted times are exact.
    apparently_held_ns: u64,
    /// The position and the token of the last acquisition of each process.
    last: FxHashMap<Process, (u32, i64)>,
    /// The last write of each value, and the acquisition before it.
    written: BTreeMap<i64, (u32, Option<(u32, i64)>)>,
    /// The value of each indeterminate write, and the token of its process.
    indeterminate: BTreeSet<(i64, Option<i64>)>,
}

impl Lock {
    fn entries(&self) -> usize {
        self.grants.len() + self.releases.len() + self.written.len() + self.indeterminate.len()
    }

    fn note(&mut self, calls: &impl Source, (at, call): (u32, &Call), op: &Op, findings: &mut Findings) {
        if self.ops.is_multiple_of(PART_OPS)
            && let Some(&(token, value)) = self.floors.parts.get(self.ops / PART_OPS)
        {
            self.check_holders(calls, call.key.as_ref(), Some(token), findings);
            self.releases = self.releases.split_off(&(token, 0));
            self.written = self.written.split_off(&value);
            self.indeterminate = self.indeterminate.split_off(&(value, None));
        }
        self.ops += 1;
        match *op {
            Op::Acquire(token) => self.acquire(calls, at, call, token, findings),
            Op::Release(token) => {
                let end_ns = call.end_ns().unwrap_or(u64::MAX);
                let is_refused = ok_result(call) == Some(&Datum::Bool(false));
                self.releases
                    .insert((token, at), (call.invoked_ns, end_ns, is_refused));
            }
            Op::Write(value) => self.write(calls, at, call, value, findings),
            Op::Read(value) => self.read(calls, at, call, value, findings),
        }
    }

    fn acquire(&mut self, calls: &impl Source, at: u32, call: &Call, token: i64, findings: &mut Findings) {
        findings.count("acquired", 1);
        let lease_ms = call.argument.as_int().and_then(|lease| u64::try_from(lease).ok());
        if lease_ms.is_none() {
            findings.warn(LEASES_UNCHECKED);
        }
        // A lease begins no earlier than the invocation of its acquisition.
        let expiry_ns = match lease_ms.unwrap_or(0) {
            // Event numbers measure no duration, so only a release is known to end the lease.
            1.. if !calls.has_times() => u64::MAX,
            lease_ms => call.invoked_ns.saturating_add(lease_ms.saturating_mul(1_000_000)),
        };
        let grant = Given::to(at, call, token);
        self.grants
            .insert((token, at), (call.invoked_ns, grant.end_ns, expiry_ns));
        self.last.insert(call.process.clone(), (at, token));
        // `check_holders` reports equal tokens.
        if let Some((before, old)) = self.tokens.note(&grant).filter(|(_, old)| *old != token) {
            findings.found("token-went-back", || {
                let (later, earlier) = (calls.who(at), calls.who(before));
                let reason = format!(
                    "{later} was given the token {token}, though {earlier} had been given {old} before"
                );
                Example::new([before, at], reason).on(call.key.as_ref())
            });
        }
    }

    fn read(&mut self, calls: &impl Source, at: u32, call: &Call, value: i64, findings: &mut Findings) {
        let read = Given::to(at, call, value);
        if Some(*self.first_read.get_or_insert(value)).max(self.greatest_write) < Some(value) {
            self.unwritten.get_or_insert((value, read.end_ns));
        }
        if let Some((before, old)) = self.values.note(&read).filter(|(_, old)| *old > value) {
            findings.found("lost-update", || {
                let (reader, earlier) = (calls.who(at), describe_access(calls, before, old));
                let reason = format!("{reader} read {value} after {earlier}, {LOST}");
                Example::new([before, at], reason).on(call.key.as_ref())
            });
        }
    }

    fn write(&mut self, calls: &impl Source, at: u32, call: &Call, value: i64, findings: &mut Findings) {
        findings.count("written", 1);
        let earlier = self.values.note(&Given::to(at, call, value));
        let grant = self.last.get(&call.process).copied();
        let Some((first, first_grant)) = self.written.insert(value, (at, grant)) else {
            if let (Some((before, old)), Some((granted, token))) = (earlier, grant)
                && self.is_stale_write(value, token, old)
            {
                findings.found("lost-update", || {
                    let (writer, earlier) = (calls.who(at), describe_access(calls, before, old));
                    let reason = format!("{writer} wrote {value} after {earlier}, {LOST}");
                    Example::new([granted, before, at], reason).on(call.key.as_ref())
                });
            }
            return;
        };
        findings.found("lost-update", || {
            let grants = [first_grant, grant];
            let advice = match grants {
                [Some((_, one)), Some((_, other))] if one != other => {
                    "; checking fencing tokens would have rejected the older one"
                }
                _ => "",
            };
            let (one, other, before) = (calls.who(first), calls.who(at), value.wrapping_sub(1));
            let reason = format!(
                "{one} and {other} both wrote {value} over {before}, so one of the two updates is lost: the lock \
                 did not provide mutual exclusion{advice}"
            );
            let grants = grants.into_iter().flatten().map(|(at, _)| at);
            Example::new(grants.chain([first, at]).collect::<Vec<_>>(), reason).on(call.key.as_ref())
        });
    }

    /// Whether a write of `value` under `token` loses an update, if the register already held `old`, which is no less. A
    /// holder may retry its own indeterminate write, or store the initial value.
    fn is_stale_write(&self, value: i64, token: i64, old: i64) -> bool {
        let mut same_value = self.indeterminate.range((value, None)..=(value, Some(i64::MAX)));
        !self.indeterminate.contains(&(value, Some(token)))
            && (old > value || (value != 0 && same_value.next().is_some()))
    }

    /// Checks and drops the acquisitions whose tokens are below `floor`, or all of them. It finds repeated tokens, and
    /// acquisitions that completed before an earlier holder's lease could have expired or its release began.
    fn check_holders(
        &mut self,
        calls: &impl Source,
        key: Option<&Datum>,
        floor: Option<i64>,
        findings: &mut Findings,
    ) {
        let later = floor.map_or_else(BTreeMap::new, |floor| self.grants.split_off(&(floor, 0)));
        let mut grants = std::mem::replace(&mut self.grants, later).into_iter().peekable();
        while let Some(((token, at), (start_ns, end_ns, expiry_ns))) = grants.next() {
            if let Some(&((_, next), _)) = grants.peek().filter(|((next, _), _)| *next == token) {
                findings.found("repeated-token", || {
                    let (one, other) = (calls.who(at), calls.who(next));
                    let reason = format!("{one} and {other} were both given the token {token}");
                    Example::new([at, next], reason).on(key)
                });
                continue;
            }
            if let Some((_, holder)) = self.held.filter(|(until_ns, _)| end_ns < *until_ns) {
                let fact = || {
                    format!(
                        "{} was granted the lock while {} held it",
                        calls.who(at),
                        calls.who(holder)
                    )
                };
                match calls.has_times() {
                    true => findings.found("held-twice", || {
                        Example::new([holder, at], fact() + " with an unexpired lease").on(key)
                    }),
                    false => findings.inconclusive(|| {
                        fact() + ", and without timestamps its lease cannot be checked; record `:time` in nanoseconds"
                    }),
                }
            } else if end_ns < self.apparently_held_ns {
                findings.inconclusive(|| UNSORTED.to_owned());
            } else if end_ns < self.possibly_held_ns {
                findings.inconclusive(|| {
                    format!(
                        "{} was granted the lock after a release that returned false; record a release that had no \
                         effect as `:fail`, and any other with its token",
                        calls.who(at)
                    )
                });
            }
            // A release that ended before the grant released nothing.
            let granted_ns = self.held.map_or(start_ns, |(until_ns, _)| {
                until_ns.clamp(start_ns, end_ns.max(start_ns))
            });
            let until_ns = |counts_refused: bool| {
                let mut releases = self
                    .releases
                    .range((token, 0)..=(token, u32::MAX))
                    .map(|(_, it)| *it);
                let release = releases
                    .find(|&(_, end_ns, is_refused)| end_ns >= granted_ns && (counts_refused || !is_refused));
                release.map_or(u64::MAX, |(start_ns, ..)| start_ns).min(expiry_ns)
            };
            self.possibly_held_ns = self.possibly_held_ns.max(until_ns(false));
            self.apparently_held_ns = self.apparently_held_ns.max(until_ns(true));
            // Only the expiry depends on timestamps. The order of the file determines when a release began.
            let certain_ns = until_ns(true).min(expiry_ns.saturating_sub(self.shift_ns));
            self.held = self.held.max(Some((certain_ns, at)));
        }
    }
}

/// "process 1 had read 2".
fn describe_access(calls: &impl Source, at: u32, value: i64) -> String {
    let verb = if &*calls.call(at).f == "read" {
        "read"
    } else {
        "written"
    };
    format!("{} had {verb} {value}", calls.who(at))
}
