//! Ordering writes by the versions that a system reports, such as revisions or log positions.

use rustc_hash::FxHashMap;
use splitbrain_checker::history::Outcome;
use splitbrain_checker::sort::SortByInts;

use crate::anomaly::AnomalyKind;
use crate::csr::Lists;
use crate::messages::shown;
use crate::observed::{NOTHING, Observed};
use crate::txns::Txns;

/// Orders by version the writes that no list read has ordered, after the others. This requires a distinct version for
/// each writer of a key.
pub(crate) fn order(txns: &Txns<'_>, observed: &mut Observed) {
    if txns.versions.of_writes.is_empty() && txns.versions.of_reads.is_empty() {
        return;
    }
    let versions = of_writes(txns, observed);
    let unordered = unordered(txns, observed);
    let by_reads = std::mem::take(&mut observed.order);
    for key in 0..txns.keys.len() {
        let version = |write: &u32| versions.get(write).copied();
        let mut rest = unordered.of(key).to_vec();
        rest.sort_by_ints(version);
        let is_complete = rest.is_sorted_by(|a, b| version(a).is_some() && version(a) < version(b));
        let all = || by_reads.of(key).iter().chain(&rest);
        let reported: Vec<(u32, i64)> = all()
            .filter(|write| txns.writes[**write as usize].is_last)
            .filter_map(|write| Some((*write, version(write)?)))
            .collect();
        if let Some(&[first, second]) = reported.array_windows().find(|[a, b]| a.1 > b.1) {
            let are_both_read = !rest.contains(&second.0);
            note_contradiction(txns, observed, first, second, are_both_read);
        }
        if !is_complete && !reported.is_empty() {
            let key = txns.keys[key];
            observed.unused.get_or_insert_with(|| {
                format!(
                    "the versions of {key} were ignored because a write has none or two writes share one; \
                     give each write a unique version"
                )
            });
        }
        let known = by_reads.of(key).len() + if is_complete { rest.len() } else { 0 };
        all().take(known).for_each(|write| observed.order.push(*write));
        observed.order.close();
    }
}

/// The version of each write that has one: its own, or else that of the first register read that saw it. A read with a
/// different version is ambiguous.
fn of_writes(txns: &Txns<'_>, observed: &mut Observed) -> FxHashMap<u32, i64> {
    let mut versions = txns.versions.of_writes.clone();
    for ((at, read), seen) in (0..).zip(&txns.reads).zip(&observed.seen) {
        if let Some(version) = txns.versions.of_reads.get(&at)
            && *seen < NOTHING
            && !txns.is_list[read.key as usize]
        {
            let known = *versions.entry(*seen).or_insert(*version);
            if known != *version {
                let (value, key) = (shown(read.value), txns.keys[read.key as usize]);
                observed.unclear.get_or_insert_with(|| {
                    format!(
                        "{value} of {key} has version {known} but was read with version {version}; a read \
                         must report the version of the write that it saw"
                    )
                });
            }
        }
    }
    versions
}

/// For each key, the final writes of the transactions that took effect, except those already ordered.
fn unordered(txns: &Txns<'_>, observed: &Observed) -> Lists<u32> {
    let took_effect = |txn: u32| txns.outcome(txn) == Outcome::Ok || observed.is_shown[txn as usize];
    let mut is_open: Vec<bool> = txns
        .writes
        .iter()
        .map(|write| write.is_last && took_effect(write.txn))
        .collect();
    for write in observed.order.all() {
        is_open[*write as usize] = false;
    }
    Lists::group(txns.keys.len(), || {
        let open = (0..).zip(&txns.writes).filter(|(at, _)| is_open[*at as usize]);
        open.map(|(at, write)| (write.key, at))
    })
}

/// Reports two appends of which the earlier in a read has the higher version.
fn note_contradiction(
    txns: &Txns<'_>,
    observed: &mut Observed,
    (first, higher): (u32, i64),
    (second, lower): (u32, i64),
    are_both_read: bool,
) {
    let [first, second] = [first, second].map(|write| txns.writes[write as usize]);
    let mut calls = vec![first.txn, second.txn];
    calls.dedup();
    observed.note(AnomalyKind::CyclicVersions, &calls, || {
        let (key, one, other) = (
            txns.keys[first.key as usize],
            shown(first.value),
            shown(second.value),
        );
        let seen = match are_both_read {
            true => format!("reads of {key} show that {one} was appended before {other}"),
            false => format!("a read of {key} has {one} without {other}"),
        };
        format!("{seen}, but {one} has version {higher} and {other} version {lower}")
    });
}
