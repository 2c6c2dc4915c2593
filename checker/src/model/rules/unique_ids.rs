//! Unique IDs: `generate` never returns the same ID twice, to any process. This is the rule of the `unique-ids`
//! workloads of Jepsen and Maelstrom.

use rustc_hash::FxHashMap;

use super::{Example, Findings, RuleReport, Stop, Whole};
use crate::call::{Call, Datum};
use crate::model::lower::{BadCall, answer, no_such};
use crate::model::why::value;

/// The maximum number of calls shown for one duplicate ID.
const SHOWN_MAX: usize = 8;

/// An upper bound on the memory per op: one entry in the table of IDs.
const BYTES_PER_OP: usize = 64;

pub(in crate::model) fn check(whole: &Whole<'_>) -> Result<RuleReport, Stop> {
    let calls = &whole.calls.calls;
    let mut findings = Findings::new(&["generated"], &["duplicated"]);
    // The number of occurrences of each ID.
    let mut times: FxHashMap<&Datum, u32> = FxHashMap::default();
    for (at, call) in (0..).zip(calls) {
        whole.budget.spend(at as usize * BYTES_PER_OP)?;
        if let Some(id) = id(call).map_err(|why| BadCall::of(at, call, why))? {
            *times.entry(id).or_default() += 1;
        }
    }
    findings.count("generated", times.values().map(|times| u64::from(*times)).sum());
    let most = times.values().copied().max().unwrap_or(0);
    if most > 1 {
        let of = |call: &Call| id(call).ok().flatten().map_or(0, |id| times[id]);
        // The first of the most frequent IDs.
        let first = calls
            .iter()
            .find(|call| of(call) == most)
            .and_then(|call| id(call).ok()?);
        let first = first.expect("it came with a call");
        findings.found("duplicated", || {
            let same = (0..)
                .zip(calls)
                .filter(|(_, call)| matches!(id(call), Ok(Some(id)) if id == first));
            let shown: Vec<(u32, &Call)> = same.take(SHOWN_MAX).collect();
            let who: Vec<String> = shown
                .iter()
                .map(|(_, call)| format!("process {}", call.process))
                .collect();
            let more = match most as usize - shown.len() {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            let who = format!("{}{more}", who.join(", "));
            let reason = format!("{} was generated {most} times: for {who}", value(first));
            Example::new(shown.into_iter().map(|(at, _)| at).collect::<Vec<_>>(), reason)
        });
        // Each ID counts once, regardless of how often it occurred.
        for _ in 1..times.values().filter(|times| **times > 1).count() {
            findings.found("duplicated", || unreachable!("there is an example"));
        }
    }
    Ok(findings.report(1))
}

/// The ID that a call returned, if any.
fn id(call: &Call) -> Result<Option<&Datum>, String> {
    if &*call.f != "generate" {
        return Err(no_such("unique-ids", call, "generate"));
    }
    match answer(call) {
        Some(Datum::Nil) => Err("`generate` returned no id".to_owned()),
        answer => Ok(answer),
    }
}
