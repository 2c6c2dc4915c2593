//! Unique IDs: `generate` never returns the same ID twice, to any process. This is the rule of the `unique-ids`
//! workloads of Jepsen and Maelstrom.
//!
//! The first pass keeps only a hash of each ID. A second pass compares the IDs whose hashes are equal.

use std::cmp::Reverse;
use std::hash::BuildHasher;

use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use super::{Example, Findings, RuleInput, RuleReport, Source, Stop};
use crate::call::{Call, Datum};
use crate::model::lower::{BadCall, no_such, ok_result};
use crate::model::why::value;

/// The maximum number of calls shown for one duplicate ID.
const SHOWN_MAX: usize = 8;

/// The memory of an ID whose hash is not unique.
const BYTES_PER_CANDIDATE: usize = 192;

pub(in crate::model) fn check(input: &RuleInput<'_, impl Source>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(&["generated"], &["duplicated"]);
    let mut hashes: Vec<u64> = Vec::new();
    input.calls.each(|at, call| {
        hashes.extend(id(at, call)?.map(|id| FxBuildHasher.hash_one(id)));
        Ok(input.budget.spend(size_of_val(&hashes[..]))?)
    })?;
    findings.count("generated", hashes.len() as u64);
    hashes.sort_unstable();
    let repeated = hashes.array_windows().filter(|[a, b]| a == b);
    let repeated: FxHashSet<u64> = repeated.map(|&[hash, _]| hash).collect();
    drop(hashes);
    // The number of occurrences of each candidate, and its first calls.
    let mut candidates: FxHashMap<Datum, (usize, Vec<u32>)> = FxHashMap::default();
    if !repeated.is_empty() {
        input.calls.each(|at, call| {
            if let Some(id) = id(at, call)?.filter(|id| repeated.contains(&FxBuildHasher.hash_one(id))) {
                let (times, shown) = candidates.entry(id.clone()).or_default();
                *times += 1;
                shown.extend((*times <= SHOWN_MAX).then_some(at));
            }
            Ok(input.budget.spend(candidates.len() * BYTES_PER_CANDIDATE)?)
        })?;
    }
    candidates.retain(|_, (times, _)| *times > 1);
    let most_frequent = (candidates.iter()).max_by_key(|(_, (times, shown))| (*times, Reverse(shown[0])));
    if let Some((id, (times, shown))) = most_frequent {
        // Each ID counts once, regardless of how often it occurred.
        findings.found_many("duplicated", candidates.len() as u64, || {
            let who = |at: &u32| {
                let call = input.calls.call(*at);
                let key = call.key.as_ref().map(|key| format!(" on key {}", value(key)));
                format!("process {}{}", call.process, key.unwrap_or_default())
            };
            let who: Vec<String> = shown.iter().map(who).collect();
            let more = match times - shown.len() {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            let (id, who) = (value(id), who.join(", "));
            Example::new(
                &shown[..],
                format!("{id} was generated {times} times: for {who}{more}"),
            )
        });
    }
    Ok(findings.report(1))
}

/// The ID that a call returned, if any.
fn id(at: u32, call: &Call) -> Result<Option<&Datum>, BadCall> {
    let why = match (&*call.f, ok_result(call)) {
        ("generate", Some(Datum::Nil)) => "`generate` returned no id".to_owned(),
        ("generate", id) => return Ok(id),
        _ => no_such("unique-ids", call, "generate"),
    };
    Err(BadCall::of(at, call, why))
}
