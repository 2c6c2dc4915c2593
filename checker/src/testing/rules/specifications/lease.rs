//! A lease is held from its grant until it expires, which is at least its TTL after the grant and after each renewal.

use super::*;

/// The client requests less than the server grants.
const REQUESTED_MS: u64 = 6;
const GRANTED_MS: u64 = 9;
const NEVER: u64 = 70;

/// The state is the time of the expiry, once the lease is granted.
fn perform(choices: &mut Choices, (is_requested, expiry): &mut (bool, u64), now: u64) -> Performed {
    if !*is_requested && choices.percent(70) {
        (*is_requested, *expiry) = (true, now + GRANTED_MS + choices.below(3));
        return (
            "grant",
            Datum::Int(REQUESTED_MS as i64),
            Datum::Int(GRANTED_MS as i64),
        );
    }
    let (f, is_held) = (if choices.percent(25) { "renew" } else { "read" }, now < *expiry);
    if f == "renew" && is_held {
        *expiry = (*expiry).max(now + GRANTED_MS);
    }
    (f, Datum::Nil, Datum::Bool(is_held))
}

fn is_allowed(calls: &[&Call]) -> bool {
    let grant = calls
        .iter()
        .find(|call| &*call.f == "grant" && call.outcome != Outcome::Fail);
    let ttl = if grant.is_some_and(|call| call.outcome == Outcome::Ok) {
        GRANTED_MS
    } else {
        REQUESTED_MS
    };
    let times =
        |call: &Call| call.invoked_ns / NS_PER_MS..=call.end_ns().map_or(NEVER, |end| end / NS_PER_MS);
    let explains = |granted: u64, expired: u64| {
        calls.iter().all(|call| match (&*call.f, &call.answer) {
            ("read", Some(Datum::Bool(true))) => times(call).any(|now| granted <= now && now <= expired),
            ("renew", Some(Datum::Bool(true))) => {
                times(call).any(|now| granted <= now && now + ttl <= expired)
            }
            (_, Some(Datum::Bool(false))) => times(call).any(|now| now <= granted || expired <= now),
            _ => true,
        })
    };
    let mut grant_times = grant.map_or(NEVER..=NEVER, |call| times(call));
    grant_times.any(|granted| (granted + ttl..=NEVER + ttl).any(|expired| explains(granted, expired)))
}

#[test]
fn the_rule_agrees_with_some_time_of_expiry() {
    let history = |choices: &mut Choices| loop {
        let calls = generate(choices, (false, 0), perform);
        let possible = |call: &&Call| &*call.f == "grant" && call.outcome != Outcome::Fail;
        if calls.iter().filter(possible).count() == 1 {
            return calls;
        }
    };
    compare(
        history,
        |_, _, result| {
            if let Datum::Bool(is_held) = result {
                *is_held ^= true;
            }
        },
        is_allowed,
        |calls| has_no_violation(calls, BuiltIn::LeaseExpiry),
    );
}
