//! Reads of registers whose value several transactions may have written, as after a delete or a repeated write.
//!
//! A level holds if it holds for some assignment of writes to these reads, and is violated if it is violated for every
//! assignment. The likeliest assignment is tried first, and all others if they are few.

use rustc_hash::FxHashMap;
use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::Datum;
use splitbrain_checker::history::Outcome;

use crate::anomaly::{Anomaly, AnomalyKind};
use crate::level::{Isolation, Level};
use crate::limits::Limits;
use crate::observed::{INITIAL, Observed};
use crate::report::Report;
use crate::txns::Txns;

/// All choices are tried if their number times that of the transactions is at most this.
const WORK_MAX: usize = 1 << 16;

/// Decides, where possible, the levels that `report` left undecided. `check` decides levels for one assignment.
pub(crate) fn resolve(
    txns: &Txns<'_>,
    observed: &mut Observed,
    report: &mut Report,
    limits: &Limits,
    check: &dyn Fn(&Observed, &[Level]) -> Report,
) {
    let mut open = report.levels_with(ClaimVerdict::Unknown);
    open.retain(|level| level.isolation != Isolation::ReadUncommitted);
    if !is_plain(txns) || open.is_empty() || observed.ambiguous.is_empty() {
        return;
    }
    let Some((candidates, is_complete)) = candidates(txns, &observed.ambiguous) else {
        return;
    };
    let is_shown = observed.is_shown.clone();
    let mut choice = vec![0; candidates.len()];
    // For each level, an anomaly of the likeliest choice, as long as every choice so far violates the level.
    let mut violated: Vec<(Level, Anomaly)> = Vec::new();
    let mut is_first = true;
    loop {
        observed.is_shown.clone_from(&is_shown);
        for ((read, writes), chosen) in observed.ambiguous.iter().zip(&candidates).zip(&choice) {
            observed.seen[*read as usize] = writes[*chosen];
            if let Some(write) = txns.writes.get(writes[*chosen] as usize) {
                observed.is_shown[write.txn as usize] = true;
            }
        }
        let found = check(observed, &open);
        if std::mem::take(&mut is_first) {
            let of = |level: &Level| {
                Some((
                    *level,
                    found
                        .anomalies
                        .iter()
                        .find(|anomaly| anomaly.breaks(*level))?
                        .clone(),
                ))
            };
            violated = open.iter().filter_map(of).collect();
        }
        violated.retain(|(level, _)| found.verdict(*level) == Some(ClaimVerdict::Invalid));
        for level in found.levels_with(ClaimVerdict::Valid) {
            decide(report, level, ClaimVerdict::Valid);
            open.retain(|other| *other != level);
        }
        if open.is_empty() || !is_complete || limits.check(0).is_err() {
            return;
        }
        let Some(next) = (0..choice.len()).find(|at| choice[*at] + 1 < candidates[*at].len()) else {
            break;
        };
        choice[..next].fill(0);
        choice[next] += 1;
    }
    let weakest = Level::weakest(&violated.iter().map(|(level, _)| *level).collect::<Vec<_>>());
    for (level, example) in violated {
        decide(report, level, ClaimVerdict::Invalid);
        if weakest.contains(&level) {
            let steps = example.steps.join("; ");
            let sentence = format!(
                "some values were written more than once, and whichever of those writes were read, {level} is violated; for example, {steps}"
            );
            let kind = AnomalyKind::against(level.isolation);
            report.anomalies.push(Anomaly::with_explanation(
                kind,
                level.order,
                &example.calls,
                sentence,
            ));
        }
    }
    report
        .anomalies
        .sort_by_key(|anomaly| (anomaly.order, anomaly.kind));
    report
        .anomalies
        .dedup_by_key(|anomaly| (anomaly.order, anomaly.kind));
}

/// Assigns to each of these reads a write instead of the initial value, where it can. `None` if they cannot be assigned.
pub(crate) fn assume_writes(txns: &Txns<'_>, observed: &mut Observed) -> Option<()> {
    let (candidates, _) = is_plain(txns).then(|| candidates(txns, &observed.ambiguous))??;
    for (read, writes) in observed.ambiguous.iter().zip(&candidates) {
        let chosen = writes.iter().copied().find(|write| *write != INITIAL);
        observed.seen[*read as usize] = chosen.unwrap_or(INITIAL);
        if let Some(write) = chosen {
            observed.is_shown[txns.writes[write as usize].txn as usize] = true;
        }
    }
    Some(())
}

/// Whether the history has only registers without versions.
fn is_plain(txns: &Txns<'_>) -> bool {
    !txns.is_list.contains(&true)
        && txns.members.is_empty()
        && txns.versions.of_writes.is_empty()
        && txns.versions.of_reads.is_empty()
}

fn decide(report: &mut Report, level: Level, verdict: ClaimVerdict) {
    report
        .levels
        .iter_mut()
        .filter(|(other, _)| *other == level)
        .for_each(|(_, known)| *known = verdict);
}

/// For each read, the writes that it may have seen, likeliest first, and whether the lists are complete. `None` if a
/// read has none.
fn candidates(txns: &Txns<'_>, reads: &[u32]) -> Option<(Vec<Vec<u32>>, bool)> {
    let mut by_value: FxHashMap<(u32, &Datum), Vec<u32>> = FxHashMap::default();
    for (at, write) in (0..).zip(&txns.writes) {
        if write.is_last && txns.outcome(write.txn) != Outcome::Fail {
            by_value.entry((write.key, write.value)).or_default().push(at);
        }
    }
    let of = |read: &u32, most: usize| -> Vec<u32> {
        let read = &txns.reads[*read as usize];
        let writes = by_value
            .get(&(read.key, read.value))
            .map_or(&[][..], Vec::as_slice);
        let txn = |write: &u32| txns.writes[*write as usize].txn;
        let (before, after) = writes.split_at(writes.partition_point(|write| txn(write) < read.txn));
        let initial = (read.value == txns.calls.initial.as_ref().unwrap_or(&Datum::Nil)).then_some(&INITIAL);
        let after = after.iter().filter(|write| txn(write) != read.txn);
        before
            .iter()
            .rev()
            .chain(initial)
            .chain(after)
            .copied()
            .take(most)
            .collect()
    };
    let work = |work: usize, read| {
        Some(work * of(read, WORK_MAX).len()).filter(|work| (1..=WORK_MAX).contains(work))
    };
    let is_complete = reads.iter().try_fold(txns.outcomes.len(), work).is_some();
    let all: Vec<Vec<u32>> = reads
        .iter()
        .map(|read| of(read, if is_complete { WORK_MAX } else { 1 }))
        .collect();
    all.iter()
        .all(|writes| !writes.is_empty())
        .then_some((all, is_complete))
}
