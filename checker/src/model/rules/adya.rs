//! Adya's G2 with predicates: of two transactions that each insert a row if they find none, only one can succeed. This
//! is Jepsen's `adya` test, whose operations are `insert [key [a-id nil]]` and `insert [key [nil b-id]]`.

use rustc_hash::FxHashMap;

use super::{Example, Findings, RuleInput, RuleReport, Stop};
use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::lower::{BadCall, no_such, reject_false, wrong_value};
use crate::model::why::{describe_call, value};

/// The memory per key.
const BYTES_PER_OP: usize = 48;

pub(in crate::model) fn check(input: &RuleInput<'_>) -> Result<RuleReport, Stop> {
    let calls = &input.calls.calls;
    let mut findings = Findings::new(&["inserted"], &["G2"]);
    // Per key the first insertion that succeeded.
    let mut first: FxHashMap<&Datum, u32> = FxHashMap::default();
    for (at, call) in (0..).zip(calls) {
        input.budget.spend(first.len() * BYTES_PER_OP)?;
        if &*call.f != "insert" {
            return Err(BadCall::of(at, call, no_such("adya-g2", call, "insert")).into());
        }
        let Some(key) = key(call) else {
            let why = wrong_value(call, "[key [a-id nil]] or [key [nil b-id]]", &call.argument);
            return Err(BadCall::of(at, call, why).into());
        };
        if call.outcome != Outcome::Ok {
            continue;
        }
        reject_false(call).map_err(|why| BadCall::of(at, call, why))?;
        findings.count("inserted", 1);
        let one = *first.entry(key).or_insert(at);
        if one != at {
            findings.found("G2", || {
                let reason = format!(
                    "{} and {} both succeeded, though each inserts for {} only if the other's row is absent",
                    describe_call(&calls[one as usize]),
                    describe_call(call),
                    value(key)
                );
                Example::new([one, at], reason)
            });
        }
    }
    Ok(findings.report(first.len()))
}

/// The key for which a call inserts one of two ids.
pub(in crate::model) fn key(call: &Call) -> Option<&Datum> {
    let is_ids = |ids: &Datum| {
        let nils = |ids: &[Datum]| ids.iter().filter(|id| **id == Datum::Nil).count();
        matches!(ids, Datum::Vector(ids) if ids.len() == 2 && nils(ids) == 1)
    };
    match (&call.key, &call.argument) {
        (Some(key), ids) if is_ids(ids) => Some(key),
        (None, Datum::Vector(pair)) => match &pair[..] {
            [key, ids] if is_ids(ids) => Some(key),
            _ => None,
        },
        _ => None,
    }
}
