//! Leases, one per key. `grant ms` completes with `{:ttl ms :term n}`: the TTL that the server chose, which may be
//! longer, and the term of its leader. `renew` and `read` complete with whether the lease is still held. A `renew`
//! that succeeded while clocks were skewed may complete with `:untimed`: it may extend its lease, but need not. A `read`
//! with the argument `:untimed` does not show that a lease expired late.
//!
//! A lease begins no earlier than the invocation of its grant or renewal, which gives an exact lower bound for its
//! expiry. There is no such upper bound, because an unavailable system revokes nothing and a new leader restarts every
//! TTL. Only the time during which one leader kept granting other leases therefore counts as lateness.

use std::collections::BTreeMap;

use super::table::Objects;
use super::{Example, Findings, RuleReport, Source, Stop, Whole};
use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::lower::{BadCall, answer, no_such, wrong_value};

const NS_PER_MS: u64 = 1_000_000;
/// The clock of a server on another machine may be faster than the client's by one part in this many.
const DRIFT_ONE_IN: u64 = 100;
/// A lease is late after this multiple of its TTL and the grace period. etcd extends it by an election timeout, which is
/// shorter than any TTL, polls every 0.5 s, and repeats a dropped revocation after 3 s.
const LATE_TTLS: u64 = 2;
const GRACE_NS: u64 = 5_000 * NS_PER_MS;
/// Of a gap between two grants, only this much counts as availability.
const GAP_MAX_NS: u64 = 500 * NS_PER_MS;
/// The memory of a grant or a renewal.
const BYTES_PER_UPDATE: usize = 160;

const EARLY_UNCHECKED: &str = "early expiry was not checked, because the duration of the leases is unknown";

pub(in crate::model) fn check(whole: &Whole<'_, impl Source>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(
        &["granted", "renewed", "expired"],
        &["early-expiry", "revived-lease", "late-expiry"],
    );
    let (calls, mut leases, mut updates) = (whole.calls, Leases::default(), 0);
    calls.each(|at, call| {
        let recorded = leases.record(at, call, &mut findings);
        recorded.map_err(|why| BadCall::of(at, call, why))?;
        updates += usize::from(&*call.f != "read");
        Ok(whole.budget.spend(updates * BYTES_PER_UPDATE)?)
    })?;
    let mut is_any_held = false;
    calls.each(|at, call| {
        if &*call.f == "read" && is_held(call) == Ok(Some(true)) {
            is_any_held = true;
            leases.check_held(calls, at, call, &mut findings);
        }
        Ok(whole.budget.spend(0)?)
    })?;
    let granted = leases.by_key.list.iter();
    let granted: Vec<_> = granted
        .filter_map(|(key, lease)| Some((key, lease.as_ref()?)))
        .collect();
    for (key, lease) in &granted {
        findings.count("expired", lease.expired.is_some().into());
        lease.check_expiry(calls, key.as_ref(), &mut findings);
    }
    if !calls.has_times() {
        findings.doubt(|| {
            "leases cannot be checked without timestamps; record `:time` in nanoseconds".to_owned()
        });
    } else if !is_any_held || granted.iter().all(|(_, lease)| lease.expired.is_none()) {
        findings.doubt(|| {
            "the history needs a read of a held lease and one of an expired lease; run for longer".to_owned()
        });
    }
    Ok(findings.report(granted.len()))
}

/// The result of a successful `renew` or `read`.
fn is_held(call: &Call) -> Result<Option<bool>, String> {
    match answer(call) {
        None => Ok(None),
        Some(Datum::Bool(is_held)) => Ok(Some(*is_held)),
        Some(Datum::Keyword(name)) if &**name == "untimed" && &*call.f == "renew" => Ok(None),
        Some(other) => Err(wrong_value(call, "true or false", other)),
    }
}

fn duration_ns(ms: &Datum) -> Option<u64> {
    Some(u64::try_from(ms.as_int()?).ok()?.saturating_mul(NS_PER_MS))
}

/// An acknowledged lease.
struct Lease {
    /// The position and the end of its grant.
    grant: (u32, u64),
    /// The requested TTL, unless skewed clocks make it meaningless.
    requested_ns: Option<u64>,
    granted_ns: u64,
    /// The position and the start of the last grant or renewal that succeeded.
    started: (u32, u64),
    /// For the grant and each renewal that may have taken effect: its start, and the latest end so far.
    extensions: Vec<(u64, u64)>,
    /// The end and the position of the first response that reported it as expired.
    expired: Option<(u64, u32)>,
}

impl Lease {
    fn check_expiry(&self, calls: &impl Source, key: Option<&Datum>, findings: &mut Findings) {
        let (Some(ttl_ns), true) = (self.requested_ns, calls.has_times()) else {
            return findings.warn(EARLY_UNCHECKED);
        };
        let (started, start_ns) = self.started;
        let due_ns = start_ns.saturating_add(ttl_ns - ttl_ns / DRIFT_ONE_IN);
        if let Some((end_ns, at)) = self.expired.filter(|(end_ns, _)| *end_ns < due_ns) {
            findings.found("early-expiry", || {
                let reason = format!(
                    "{} found the lease expired at least {} ms early: `{}` by {} had succeeded with a TTL of {} ms",
                    calls.who(at),
                    (due_ns - end_ns) / NS_PER_MS,
                    calls.call(started).f,
                    calls.who(started),
                    ttl_ns / NS_PER_MS
                );
                Example::new([self.grant.0, started, at], reason).on(key)
            });
        }
    }
}

/// The availability of one leader.
struct Term {
    /// The end of its first grant. A grant that started earlier may have waited for the election.
    established_ns: u64,
    /// The start of each later grant, and the total availability up to it.
    grants: Vec<(u64, u64)>,
}

impl Term {
    fn record(&mut self, start_ns: u64) {
        if start_ns > self.established_ns {
            let (last_ns, total_ns) = self.grants.last().copied().unwrap_or((start_ns, 0));
            let gap_ns = start_ns.saturating_sub(last_ns).min(GAP_MAX_NS);
            self.grants.push((start_ns, total_ns + gap_ns));
        }
    }

    fn available_ns(&self, from_ns: u64, until_ns: u64) -> u64 {
        let grants = &self.grants[self.grants.partition_point(|grant| grant.0 < from_ns)..];
        match grants[..grants.partition_point(|grant| grant.0 <= until_ns)] {
            [first, .., last] => last.1 - first.1,
            _ => 0,
        }
    }
}

#[derive(Default)]
struct Leases {
    by_key: Objects<Option<Lease>>,
    terms: BTreeMap<Option<i64>, Term>,
}

impl Leases {
    fn record(&mut self, at: u32, call: &Call, findings: &mut Findings) -> Result<(), String> {
        let end_ns = call.end_ns().unwrap_or(u64::MAX);
        let is_held = match &*call.f {
            "grant" => return self.grant(at, call, end_ns, findings),
            "renew" | "read" => is_held(call)?,
            _ => return Err(no_such("lease-expiry", call, "grant, renew and read")),
        };
        let Some(lease) = self.by_key.entry(&call.key) else {
            return Ok(());
        };
        if &*call.f == "renew" && call.outcome != Outcome::Fail {
            let latest_ns = lease.extensions.last().map_or(0, |extension| extension.1);
            lease.extensions.push((call.invoked_ns, latest_ns.max(end_ns)));
            if is_held == Some(true) {
                findings.count("renewed", 1);
                lease.started = (at, call.invoked_ns);
            }
        }
        // A call that overlaps the grant may have come before it.
        if is_held == Some(false) && call.invoked_ns > lease.grant.1 {
            lease.expired = lease.expired.into_iter().chain([(end_ns, at)]).min();
        }
        Ok(())
    }

    fn grant(&mut self, at: u32, call: &Call, end_ns: u64, findings: &mut Findings) -> Result<(), String> {
        let lease = self.by_key.entry(&call.key);
        if lease.is_some() && call.outcome != Outcome::Fail {
            return Err("this lease was already granted; give each `grant` its own `:key`".to_owned());
        }
        let Some(answer) = answer(call) else {
            return Ok(());
        };
        let granted_ns = duration_ns(answer.get("ttl").unwrap_or(answer));
        *lease = Some(Lease {
            grant: (at, end_ns),
            requested_ns: duration_ns(&call.argument),
            granted_ns: granted_ns
                .ok_or_else(|| wrong_value(call, "milliseconds or {:ttl ms :term n}", answer))?,
            started: (at, call.invoked_ns),
            extensions: vec![(call.invoked_ns, end_ns)],
            expired: None,
        });
        findings.count("granted", 1);
        let term = self.terms.entry(answer.get("term").and_then(Datum::as_int));
        let term = term.or_insert(Term {
            established_ns: end_ns,
            grants: Vec::new(),
        });
        term.record(call.invoked_ns);
        Ok(())
    }

    /// Checks a read that found its lease held.
    fn check_held(&mut self, calls: &impl Source, at: u32, call: &Call, findings: &mut Findings) {
        let Some(lease) = &*self.by_key.entry(&call.key) else {
            return;
        };
        if let Some((_, expired)) = lease.expired.filter(|(end_ns, _)| *end_ns < call.invoked_ns) {
            findings.found("revived-lease", || {
                let (later, earlier) = (calls.who(at), calls.who(expired));
                let reason = format!("{later} found the lease held after {earlier} had found it expired");
                Example::new([lease.grant.0, expired, at], reason).on(call.key.as_ref())
            });
        }
        let end_ns = call.end_ns().unwrap_or(u64::MAX);
        let started = lease
            .extensions
            .partition_point(|extension| extension.0 <= end_ns);
        let Some(&(_, extended_ns)) = lease.extensions[..started].last() else {
            return;
        };
        let limit_ns = lease
            .granted_ns
            .saturating_mul(LATE_TTLS)
            .saturating_add(GRACE_NS);
        let age_ns = call.invoked_ns.saturating_sub(extended_ns);
        let is_late = |term: &Term| term.available_ns(extended_ns, call.invoked_ns) > limit_ns;
        let is_timed = !matches!(&call.argument, Datum::Keyword(name) if &**name == "untimed");
        if is_timed && age_ns > limit_ns && self.terms.values().any(is_late) {
            findings.found("late-expiry", || {
                let reason = format!(
                    "{} found a lease of {} ms still held {} ms after it was last extended, although one leader \
                     was available for more than {} ms of that time",
                    calls.who(at),
                    lease.granted_ns / NS_PER_MS,
                    age_ns / NS_PER_MS,
                    limit_ns / NS_PER_MS
                );
                Example::new([lease.grant.0, at], reason).on(call.key.as_ref())
            });
        }
    }
}
