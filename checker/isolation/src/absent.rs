//! What a predicate read shows about the rows that it did not return.
//!
//! As in Adya's model, it saw some version of every row, and returned those that match. A row that never matches puts no
//! constraint on it. Any other row that is absent from its result was in one of the versions that do not match.

use std::rc::Rc;

use rustc_hash::FxHashMap;
use splitbrain_checker::call::Datum;
use splitbrain_checker::history::Outcome;

use crate::anomaly::AnomalyKind;
use crate::csr::Lists;
use crate::limits::{LimitExceeded, Limits};
use crate::messages::shown;
use crate::observed::{INITIAL, NOTHING, Observed};
use crate::predicate::Predicate;
use crate::rows::Selection;
use crate::txns::Txns;

/// The memory for an absent row, with its edges in a graph.
const BYTES_PER_ROW: usize = 120;

/// A row that a predicate read did not return.
#[derive(Clone, Debug)]
pub(crate) struct Absent {
    pub(crate) txn: u32,
    pub(crate) key: u32,
    /// The write that it saw, or [`INITIAL`], or [`NOTHING`] if it may have seen several.
    pub(crate) seen: u32,
    pub(crate) candidates: Rc<Candidates>,
}

/// The versions of a key that a read may have seen.
#[derive(Debug)]
pub(crate) struct Candidates {
    /// Their writes in ascending order, and the transaction of each.
    pub(crate) writes: Vec<u32>,
    pub(crate) writers: Rc<[u32]>,
    pub(crate) has_initial: bool,
}

impl Candidates {
    pub(crate) fn new(txns: &Txns<'_>, writes: Vec<u32>, has_initial: bool) -> Self {
        let writers = writes
            .iter()
            .map(|write| txns.writes[*write as usize].txn)
            .collect();
        Self {
            writes,
            writers,
            has_initial,
        }
    }

    /// The writes that `reader` may have seen, or [`INITIAL`], likeliest first.
    pub(crate) fn likeliest(&self, reader: u32) -> impl Iterator<Item = u32> {
        let before = &self.writes[..self.writers.partition_point(|txn| *txn < reader)];
        let after = &self.writes[self.writers.partition_point(|txn| *txn <= reader)..];
        let before = before.iter().rev().copied();
        before
            .chain(self.has_initial.then_some(INITIAL))
            .chain(after.iter().copied())
    }
}

/// The writes that install a version if their transactions commit, with their indices.
pub(crate) fn installed<'t, 'a>(
    txns: &'t Txns<'a>,
) -> impl Iterator<Item = (u32, &'t crate::txns::Write<'a>)> {
    (0..)
        .zip(&txns.writes)
        .filter(|(_, write)| write.is_last && txns.outcome(write.txn) != Outcome::Fail)
}

/// Adds the absent rows of all predicate reads to `observed`, and reports the anomalies of single reads.
pub(crate) fn observe(
    txns: &Txns<'_>,
    observed: &mut Observed,
    limits: &Limits,
) -> Result<(), LimitExceeded> {
    if txns.selections.is_empty() {
        return Ok(());
    }
    let mut index = Index::new(txns);
    for selection in txns.selections {
        check_result(txns, selection, observed);
        let own = &txns.writes_of(selection.txn)[..selection.writes_before];
        for (key, candidates) in index.rows(&selection.predicate) {
            let name = txns.keys[*key as usize];
            if selection.rows.contains_key(name) || own.iter().any(|write| write.key == *key) {
                continue;
            }
            let (txn, mut versions) = (selection.txn, candidates.likeliest(selection.txn));
            let seen = match (versions.next(), versions.next()) {
                (Some(only), None) => only,
                (Some(_), Some(_)) => NOTHING,
                (None, _) => {
                    note_miss(txns, selection, *key, observed);
                    continue;
                }
            };
            if let Some(write) = txns.writes.get(seen as usize) {
                observed.is_shown[write.txn as usize] = true;
            } else if seen == NOTHING {
                observed.unclear.get_or_insert_with(|| {
                    format!("{name} has several versions that {} does not match, so a read does not identify the one that it saw", shown(&selection.text))
                });
            }
            observed.absent.push(Absent {
                txn,
                key: *key,
                seen,
                candidates: Rc::clone(candidates),
            });
        }
        limits.check(BYTES_PER_ROW * (observed.absent.len() + index.size))?;
    }
    Ok(())
}

/// Reports a row that a predicate read omitted, although each of its versions matches.
fn note_miss(txns: &Txns<'_>, selection: &Selection, key: u32, observed: &mut Observed) {
    let is_known = observed
        .anomalies
        .0
        .iter()
        .any(|it| it.kind == AnomalyKind::PredicateReadMiss);
    let explains = |write: &&crate::txns::Write<'_>| {
        write.key == key && write.txn != selection.txn && !selection.predicate.matches(write.value)
    };
    let dirty = (!is_known).then(|| txns.writes.iter().find(explains)).flatten();
    let calls = Vec::from_iter([selection.txn].into_iter().chain(dirty.map(|write| write.txn)));
    observed.note(AnomalyKind::PredicateReadMiss, &calls, || {
        let (name, text) = (txns.keys[key as usize], shown(&selection.text));
        let dirty = dirty.map(|write| {
            let why = if txns.outcome(write.txn) == Outcome::Fail {
                "aborted"
            } else {
                "overwrote it"
            };
            format!("; T2 wrote {}, which does not, but {why}", shown(write.value))
        });
        format!(
            "T1 did not find row {name} by {text}, although every committed version of it matches{}",
            dirty.unwrap_or_default()
        )
    });
}

/// Compares the result of a predicate read with its predicate, and with the earlier writes of its transaction.
fn check_result(txns: &Txns<'_>, selection: &Selection, observed: &mut Observed) {
    let Selection {
        txn,
        predicate,
        text,
        rows,
        repeated,
        writes_before,
    } = selection;
    if let Some(key) = repeated {
        observed.note(AnomalyKind::Internal, &[*txn], || {
            format!("T1 found row {key} twice by {}", shown(text))
        });
    }
    for (key, value) in rows.iter().filter(|(_, value)| !predicate.matches(value)) {
        observed.note(AnomalyKind::GarbageRead, &[*txn], || {
            format!(
                "T1 found row {key} with the value {} by {}, which does not match it",
                shown(value),
                shown(text)
            )
        });
    }
    let own = &txns.writes_of(*txn)[..*writes_before];
    for (at, write) in own.iter().enumerate() {
        let key = txns.keys[write.key as usize];
        if predicate.matches(write.value)
            && !txns.is_list[write.key as usize]
            && !txns.members.contains_key(&write.key)
            && !rows.contains_key(key)
            && own[at + 1..].iter().all(|it| it.key != write.key)
        {
            observed.suspect(AnomalyKind::Internal, &[*txn], &|| {
                format!(
                    "T1 did not find row {key} by {}, though it had written {} to it itself",
                    shown(text),
                    shown(write.value)
                )
            });
        }
    }
}

/// Finds the rows that a predicate may match.
struct Index<'t, 'a> {
    txns: &'t Txns<'a>,
    /// Each value of each key, sorted.
    values: Vec<(&'a Datum, u32)>,
    /// The installed writes of each key.
    writes: Lists<u32>,
    known: FxHashMap<&'t Predicate, Vec<(u32, Rc<Candidates>)>>,
    /// The number of rows and writes in `known`.
    size: usize,
}

impl<'t, 'a> Index<'t, 'a> {
    fn new(txns: &'t Txns<'a>) -> Self {
        let initial = (0..txns.keys.len() as u32).map(|key| (txns.initial(key), key));
        let mut values = Vec::from_iter(
            installed(txns)
                .map(|(_, write)| (write.value, write.key))
                .chain(initial),
        );
        values.retain(|(_, key)| !txns.is_list[*key as usize] && !txns.members.contains_key(key));
        values.sort_unstable();
        Self {
            txns,
            values,
            writes: Lists::group(txns.keys.len(), || {
                installed(txns).map(|(at, write)| (write.key, at))
            }),
            known: FxHashMap::default(),
            size: 0,
        }
    }

    /// The keys with a version that matches, each with the versions that do not.
    fn rows(&mut self, predicate: &'t Predicate) -> &[(u32, Rc<Candidates>)] {
        self.known.entry(predicate).or_insert_with(|| {
            let mut values = &self.values[..];
            if let Some([low, high]) = predicate.bounds() {
                values = &values[values.partition_point(|(value, _)| **value < low)..];
                values = &values[..values.partition_point(|(value, _)| **value <= high)];
            }
            let matching = values.iter().filter(|(value, _)| predicate.matches(value));
            let mut keys = Vec::from_iter(matching.map(|(_, key)| *key));
            keys.sort_unstable();
            keys.dedup();
            let row = |key: u32| {
                let mut writes = self.writes.of(key as usize).to_vec();
                writes.retain(|write| !predicate.matches(self.txns.writes[*write as usize].value));
                self.size += 1 + writes.len();
                (
                    key,
                    Rc::new(Candidates::new(
                        self.txns,
                        writes,
                        !predicate.matches(self.txns.initial(key)),
                    )),
                )
            };
            keys.into_iter().map(row).collect()
        })
    }
}
