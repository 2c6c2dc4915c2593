//! A lock is granted with a greater token once its holder has released it, or the holder's lease has expired. The lease
//! begins no earlier than the request for the lock.

use super::*;

const LEASE_MS: u64 = 12;

/// The last token, and the time from which the lock is free.
type Lock = (i64, u64);

fn perform(choices: &mut Choices, (token, free): &mut Lock, now: u64) -> Performed {
    if now >= *free {
        (*token, *free) = (*token + 1 + choices.below(2) as i64, now + LEASE_MS);
        return ("acquire", Datum::Int(LEASE_MS as i64), Datum::Int(*token));
    }
    let released = *token - i64::from(choices.percent(30));
    *free = if released == *token { 0 } else { *free };
    ("release", Datum::Int(released), Datum::Nil)
}

/// The state is the lock, and the earliest time at which the last operation can have taken effect.
fn step(&((token, free_ns), now_ns): &(Lock, u64), call: &Call) -> Vec<(Lock, u64)> {
    let now_ns = now_ns.max(call.invoked_ns);
    let next = match (&*call.f, &call.answer) {
        ("release", _) if int(&call.argument) == token => ((token, 0), now_ns),
        ("release", _) => ((token, free_ns), now_ns),
        (_, Some(new)) if int(new) > token => (
            (int(new), call.invoked_ns + LEASE_MS * NS_PER_MS),
            now_ns.max(free_ns),
        ),
        _ => return Vec::new(),
    };
    Vec::from_iter(
        call.end_ns()
            .is_none_or(|end_ns| next.1 <= end_ns)
            .then_some(next),
    )
}

#[test]
fn the_rule_agrees_with_a_lock_service() {
    compare(
        |choices| generate(choices, (0, 0), perform),
        |choices, _, token| *token = Datum::Int(1 + choices.below(6) as i64),
        |calls| has_order(calls, &((0, 0), 0), &step),
        |calls| has_no_violation(calls, BuiltIn::LeasedLock),
    );
}
