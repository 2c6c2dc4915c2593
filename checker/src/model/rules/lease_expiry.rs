//! Leases, one per key. `grant ms` completes with `{:ttl ms :term n}`: the TTL that the server chose, which may
//! differ, and the term of its leader. `renew` and `read` complete with whether the lease is still held. A `renew`
//! that succeeded while clocks were skewed may complete with `:untimed`: it may extend its lease, but need not. A `read`
//! with the argument `:untimed` does not show that a lease expired late. A grant's `:least-ttl` replaces its TTL as the
//! least duration, if a fast clock may have shortened that.
//!
//! A lease begins no earlier than the invocation of its grant or renewal, which gives an exact lower bound for its
//! expiry. There is no such upper bound, because an unavailable system revokes nothing and a new leader restarts every
//! TTL. Only the time during which one leader kept granting other leases therefore counts as lateness. An indeterminate
//! renewal may take effect at any time, but only once and only while its lease is held.

use std::collections::BTreeMap;

use super::table::Objects;
use super::{Example, Findings, RuleInput, RuleReport, Source, Stop, UNSORTED};
use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::lower::{BadCall, no_such, ok_result, wrong_value};

const NS_PER_MS: u64 = 1_000_000;
/// The clock of a server on another machine may be faster than the client's by one part in this many.
const DRIFT_ONE_IN: u64 = 100;
/// A lease is late after this multiple of its TTL and the grace period. etcd extends it by an election timeout, which is
/// shorter than any TTL, polls every 0.5 s, and repeats a dropped revocation after 3 s.
const LATE_TTLS: u64 = 2;
const GRACE_NS: u64 = 5_000 * NS_PER_MS;
/// Of a gap between two grants, only this much counts as availability.
const GAP_MAX_NS: u64 = 500 * NS_PER_MS;
/// An overdue lease that outlives this many grants of one leader, spread over the time allowed for its expiry, makes the
/// verdict unknown. An outage explains each gap between two of them, but so many outages are unlikely.
const SPARSE_GRANTS_MIN: u64 = 4;
/// The memory of a grant or a renewal.
const BYTES_PER_UPDATE: usize = 160;

const EARLY_UNCHECKED: &str = "early expiry was not checked, because the duration of the leases is unknown";
const OVERDUE: &str =
    "a lease was held long after its TTL, but the leader may have been unavailable meanwhile";

pub(in crate::model) fn check(input: &RuleInput<'_, impl Source>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(
        &["granted", "renewed", "expired"],
        &["early-expiry", "revived-lease", "late-expiry", "unexpected-lease"],
    );
    let (calls, mut leases, mut updates) = (input.calls, Leases::default(), 0);
    leases.shift_ns = input.marks.shift_ns();
    calls.each(|at, call| {
        let recorded = leases.record(at, call, &mut findings);
        recorded.map_err(|why| BadCall::of(at, call, why))?;
        updates += usize::from(&*call.f != "read");
        Ok(input.budget.spend(updates * BYTES_PER_UPDATE)?)
    })?;
    let (mut is_any_held, mut is_any_expired) = (false, false);
    calls.each(|at, call| {
        let is_ambiguous = leases.by_key.entry(&call.key).is_ambiguous;
        match is_held(call).ok().flatten().filter(|_| !is_ambiguous) {
            Some(true) => {
                is_any_held |= &*call.f == "read";
                leases.check_held(calls, at, call, &mut findings);
            }
            Some(false) => is_any_expired |= leases.check_absent(calls, at, call, &mut findings),
            None => {}
        }
        Ok(input.budget.spend(0)?)
    })?;
    if !calls.has_times() {
        findings.inconclusive(|| {
            "leases cannot be checked without timestamps; record `:time` in nanoseconds".to_owned()
        });
    } else if !is_any_held || !is_any_expired {
        findings.inconclusive(|| {
            "the history needs a read of a held lease and one of an expired lease; run for longer".to_owned()
        });
    }
    let granted = leases
        .by_key
        .list
        .iter()
        .filter(|(_, lease)| lease.grant.is_some());
    Ok(findings.report(granted.count()))
}

/// The result of a successful `renew` or `read`.
fn is_held(call: &Call) -> Result<Option<bool>, String> {
    match ok_result(call) {
        None => Ok(None),
        Some(Datum::Bool(is_held)) => Ok(Some(*is_held)),
        Some(result) if is_untimed(result) && &*call.f == "renew" => Ok(Some(true)),
        Some(other) => Err(wrong_value(call, "true or false", other)),
    }
}

fn is_untimed(value: &Datum) -> bool {
    matches!(value, Datum::Keyword(name) if &**name == "untimed")
}

fn duration_ns(ms: &Datum) -> Option<u64> {
    Some(u64::try_from(ms.as_int()?).ok()?.saturating_mul(NS_PER_MS))
}

/// A time, and the call that began or ended then.
type Timestamp = (u64, u32);

/// A grant that may have taken effect.
#[derive(Clone, Copy)]
struct Grant {
    start: Timestamp,
    /// The requested TTL, unless skewed clocks make it meaningless.
    requested_ns: Option<u64>,
    /// The TTL that the server chose, if it responded.
    granted_ns: Option<u64>,
    /// The least duration of that TTL on the client's clock.
    least_ns: Option<u64>,
}

/// What is known about one key.
#[derive(Default)]
struct Lease {
    grant: Option<Grant>,
    /// Whether a grant repeats an indeterminate one. That may take effect at any time, so a call may concern either lease.
    is_ambiguous: bool,
    /// The earliest end and the latest start of the calls that show it held.
    first_held: Option<Timestamp>,
    last_held: Option<Timestamp>,
    /// The latest time at which its TTL certainly began or began again.
    started: Option<Timestamp>,
    /// For the grant and each successful renewal: its start, and the latest end so far.
    extensions: Vec<(u64, u64)>,
    /// The start of each indeterminate renewal.
    indeterminate_ns: Vec<u64>,
    /// The latest start of a call that found it absent.
    last_absent_ns: Option<u64>,
    /// The calls that found it absent before its grant took effect, and so delayed the start of its TTL.
    preceding: Vec<u32>,
    is_expired: bool,
}

impl Lease {
    fn note_held(&mut self, start: Timestamp, end_ns: u64) {
        self.first_held = self.first_held.into_iter().chain([(end_ns, start.1)]).min();
        self.last_held = self.last_held.max(Some(start));
    }

    fn extend(&mut self, start_ns: u64, end_ns: u64) {
        let latest_ns = self.extensions.last().map_or(0, |extension| extension.1);
        self.extensions.push((start_ns, latest_ns.max(end_ns)));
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

    /// The least availability in this interval, if each grant may have been placed up to `shift_ns` too late.
    fn available_ns(&self, from_ns: u64, until_ns: u64, shift_ns: u64) -> u64 {
        let grants = &self.grants[self.grants.partition_point(|grant| grant.0 < from_ns)..];
        let count = grants.partition_point(|grant| grant.0 <= until_ns);
        match grants[..count] {
            [first, .., last] => (last.1 - first.1).saturating_sub(shift_ns.saturating_mul(count as u64)),
            _ => 0,
        }
    }

    /// How many grants began in this interval, at least `gap_ns` apart. It counts up to [`SPARSE_GRANTS_MIN`].
    fn sparse_grants(&self, from_ns: u64, until_ns: u64, gap_ns: u64) -> u64 {
        let next = |from_ns: u64| {
            let grant = self
                .grants
                .get(self.grants.partition_point(|grant| grant.0 < from_ns))?;
            (grant.0 <= until_ns).then_some(grant.0)
        };
        let starts = std::iter::successors(next(from_ns), |start_ns| next(start_ns.saturating_add(gap_ns)));
        starts.take(SPARSE_GRANTS_MIN as usize).count() as u64
    }
}

#[derive(Default)]
struct Leases {
    by_key: Objects<Lease>,
    terms: BTreeMap<Option<i64>, Term>,
    /// The least TTL that a server chose below the requested one. An indeterminate grant may have received it too.
    shortened_ns: Option<u64>,
    /// How much later than its timestamp an event may have been placed.
    shift_ns: u64,
}

impl Leases {
    fn record(&mut self, at: u32, call: &Call, findings: &mut Findings) -> Result<(), String> {
        let (start, end_ns) = ((call.invoked_ns, at), call.end_ns().unwrap_or(u64::MAX));
        let is_held = match &*call.f {
            "grant" if call.outcome == Outcome::Fail => return Ok(()),
            "grant" => return self.grant(at, call, end_ns, findings),
            "renew" | "read" => is_held(call)?,
            _ => return Err(no_such("lease-expiry", call, "grant, renew and read")),
        };
        let lease = self.by_key.entry(&call.key);
        match is_held {
            Some(true) => lease.note_held(start, end_ns),
            Some(false) => lease.last_absent_ns = Some(call.invoked_ns),
            None => {}
        }
        if &*call.f == "renew" && call.outcome == Outcome::Info {
            lease.indeterminate_ns.push(call.invoked_ns);
        } else if &*call.f == "renew" && call.outcome == Outcome::Ok {
            lease.extend(call.invoked_ns, end_ns);
            if ok_result(call) == Some(&Datum::Bool(true)) {
                findings.count("renewed", 1);
                lease.started = Some(start);
            }
        }
        Ok(())
    }

    fn grant(&mut self, at: u32, call: &Call, end_ns: u64, findings: &mut Findings) -> Result<(), String> {
        let (lease, start) = (self.by_key.entry(&call.key), (call.invoked_ns, at));
        if lease.grant.is_some_and(|grant| grant.granted_ns.is_some()) {
            return Err("this lease was already granted; give each `grant` its own `:key`".to_owned());
        }
        let granted_ns = ok_result(call).map(|result| {
            duration_ns(result.get("ttl").unwrap_or(result))
                .ok_or_else(|| wrong_value(call, "milliseconds or {:ttl ms :term n}", result))
        });
        let (requested_ns, granted_ns) = (duration_ns(&call.argument), granted_ns.transpose()?);
        if lease.grant.is_some() {
            lease.is_ambiguous = true;
            findings.inconclusive(|| {
                "a lease was granted again after an indeterminate grant; give each `grant` its own `:key`"
                    .to_owned()
            });
        }
        let least_ns = ok_result(call)
            .and_then(|result| duration_ns(result.get("least-ttl")?))
            .or(granted_ns);
        lease.grant = Some(Grant {
            start,
            requested_ns,
            granted_ns,
            least_ns,
        });
        lease.started = lease.started.max(Some(start));
        let Some(result) = ok_result(call) else {
            return Ok(());
        };
        lease.note_held(start, end_ns);
        lease.extend(call.invoked_ns, end_ns);
        let shortened_ns = least_ns.filter(|_| least_ns < requested_ns);
        self.shortened_ns = self.shortened_ns.into_iter().chain(shortened_ns).min();
        findings.count("granted", 1);
        if requested_ns.is_none() {
            findings.warn(EARLY_UNCHECKED);
        }
        let term = self.terms.entry(result.get("term").and_then(Datum::as_int));
        let term = term.or_insert(Term {
            established_ns: end_ns,
            grants: Vec::new(),
        });
        term.record(call.invoked_ns);
        Ok(())
    }

    /// Checks a call that found its lease absent, and returns whether that is the first to show its expiry. The calls
    /// must be passed in invocation order.
    fn check_absent(&mut self, calls: &impl Source, at: u32, call: &Call, findings: &mut Findings) -> bool {
        let (lease, end_ns) = (self.by_key.entry(&call.key), call.end_ns().unwrap_or(u64::MAX));
        let (Some(grant), Some(first_held), Some(last_held), Some((started_ns, started))) =
            (lease.grant, lease.first_held, lease.last_held, lease.started)
        else {
            return false;
        };
        let ttl_ns = grant
            .requested_ns
            .filter(|_| calls.has_times())
            .map(|requested_ns| {
                (grant.least_ns).unwrap_or(requested_ns.min(self.shortened_ns.unwrap_or(u64::MAX)))
            });
        let due_ns = ttl_ns.map_or(0, |ttl_ns| {
            started_ns.saturating_add(ttl_ns - ttl_ns / DRIFT_ONE_IN)
        });
        if call.invoked_ns <= first_held.0 {
            // If it cannot have followed the expiry, it preceded the grant.
            if end_ns < due_ns.max(last_held.0) && lease.started < Some((call.invoked_ns, at)) {
                lease.started = Some((call.invoked_ns, at));
                lease.preceding.push(at);
            }
            return false;
        }
        // A renewal that began after this call revived the lease.
        let is_early = (started_ns..due_ns).contains(&end_ns);
        if is_early && due_ns - end_ns <= self.shift_ns {
            findings.inconclusive(|| UNSORTED.to_owned());
        }
        if is_early && due_ns - end_ns > self.shift_ns {
            findings.found("early-expiry", || {
                let reason = format!(
                    "{} found the lease expired at least {} ms early: its TTL of {} ms began no earlier than `{}` by {}",
                    calls.who(at),
                    (due_ns - end_ns - self.shift_ns) / NS_PER_MS,
                    ttl_ns.unwrap_or_default() / NS_PER_MS,
                    calls.call(started).f,
                    calls.who(started),
                );
                let held = lease.preceding.first().map(|_| last_held.1);
                let earlier = lease.preceding.iter().copied().chain(held);
                Example::new(Vec::from_iter(earlier.chain([grant.start.1, first_held.1, started, at])), reason).on(call.key.as_ref())
            });
        } else if end_ns < last_held.0 {
            findings.found("revived-lease", || {
                let (later, earlier) = (calls.who(last_held.1), calls.who(at));
                let reason = format!("{later} found the lease held after {earlier} had found it expired");
                Example::new([grant.start.1, first_held.1, at, last_held.1], reason).on(call.key.as_ref())
            });
        }
        let is_first = !std::mem::replace(&mut lease.is_expired, true);
        findings.count("expired", is_first.into());
        is_first
    }

    /// Checks a call that found its lease held.
    fn check_held(&mut self, calls: &impl Source, at: u32, call: &Call, findings: &mut Findings) {
        let (lease, end_ns) = (&*self.by_key.entry(&call.key), call.end_ns().unwrap_or(u64::MAX));
        let Some(grant) = lease.grant.filter(|grant| grant.start.0 <= end_ns) else {
            return findings.found("unexpected-lease", || {
                let reason = format!(
                    "{} found a lease held that no op could have granted by then",
                    calls.who(at)
                );
                Example::new([at], reason).on(call.key.as_ref())
            });
        };
        let (Some(ttl_ns), Some((first_held_ns, _))) =
            (grant.granted_ns.or(grant.requested_ns), lease.first_held)
        else {
            return;
        };
        let extensions = &lease.extensions[..lease.extensions.partition_point(|it| it.0 <= end_ns)];
        let extended_ns = extensions.last().map_or(0, |it| it.1).max(first_held_ns);
        let once_ns = ttl_ns.saturating_mul(LATE_TTLS).saturating_add(GRACE_NS);
        // Each indeterminate renewal may start that time again, in the middle of a gap between two grants.
        let renewals = lease
            .indeterminate_ns
            .partition_point(|start_ns| *start_ns <= end_ns) as u64;
        let limit_ns = (once_ns.saturating_add(GAP_MAX_NS).saturating_mul(renewals)).saturating_add(once_ns);
        let age_ns = call.invoked_ns.saturating_sub(extended_ns);
        if age_ns <= limit_ns || is_untimed(&call.argument) {
            return;
        }
        let fact = || {
            let (who, ttl_ms, age_ms) = (calls.who(at), ttl_ns / NS_PER_MS, age_ns / NS_PER_MS);
            format!("{who} found a lease of {ttl_ms} ms still held {age_ms} ms after it was last extended")
        };
        // Without a response, the TTL may be longer than the requested one.
        let is_late = |shift_ns: u64| {
            let is_available =
                |term: &Term| term.available_ns(extended_ns, call.invoked_ns, shift_ns) > limit_ns;
            grant.granted_ns.is_some() && self.terms.values().any(is_available)
        };
        if is_late(0) {
            if !is_late(self.shift_ns) {
                return findings.inconclusive(|| UNSORTED.to_owned());
            }
            return findings.found("late-expiry", || {
                let limit_ms = limit_ns / NS_PER_MS;
                let reason = format!(
                    "{}, although one leader was available for more than {limit_ms} ms of that time",
                    fact()
                );
                Example::new([grant.start.1, at], reason).on(call.key.as_ref())
            });
        }
        let (due_ns, gap_ns) = (
            extended_ns.saturating_add(ttl_ns),
            limit_ns / (SPARSE_GRANTS_MIN - 1),
        );
        let is_outlived =
            |term: &Term| term.sparse_grants(due_ns, call.invoked_ns, gap_ns) == SPARSE_GRANTS_MIN;
        let is_in_one_term = self.terms.values().all(|term| term.established_ns <= extended_ns);
        let never_expired = is_in_one_term && lease.last_absent_ns < Some(call.invoked_ns);
        match never_expired || self.terms.values().any(is_outlived) {
            true => findings.inconclusive(|| {
                format!("{}, but too few grants show that one leader was available; grant leases more often, and read each until it expires", fact())
            }),
            false => findings.warn(OVERDUE),
        }
    }
}
