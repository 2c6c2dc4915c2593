//! The reads that may have seen several versions, and assignments of a version to each.

use std::rc::Rc;

use rustc_hash::FxHashMap;
use splitbrain_checker::call::Datum;

use crate::absent::{Candidates, installed};
use crate::observed::{INITIAL, NOTHING, Observed};
use crate::schedule::OpenRead;
use crate::txns::Txns;

/// A read of a value that was written several times, or a row that a predicate read did not return.
pub(crate) struct Choice {
    /// Its index among the choices.
    pub(crate) index: usize,
    pub(crate) is_absent: bool,
    /// Its index among the reads, or among the absent rows.
    at: usize,
    reader: u32,
    key: u32,
    pub(crate) candidates: Rc<Candidates>,
}

impl Choice {
    /// The writes that it may have seen, or [`INITIAL`], likeliest first.
    pub(crate) fn likeliest(&self) -> impl Iterator<Item = u32> {
        self.candidates.likeliest(self.reader)
    }

    /// The first version that it may have seen.
    pub(crate) fn oldest(&self) -> Option<u32> {
        let mut writes = self.candidates.writes.iter().zip(&*self.candidates.writers);
        let first = writes
            .find(|(_, writer)| **writer != self.reader)
            .map(|(write, _)| *write);
        self.candidates.has_initial.then_some(INITIAL).or(first)
    }

    /// The write of this transaction, or [`INITIAL`].
    pub(crate) fn write_of(&self, writer: Option<u32>) -> u32 {
        let at = writer.and_then(|writer| self.candidates.writers.binary_search(&writer).ok());
        at.map_or(INITIAL, |at| self.candidates.writes[at])
    }

    /// Whether its reader and all its possible writers are among these sorted calls.
    pub(crate) fn is_within(&self, calls: &[u32]) -> bool {
        let mut involved = [&self.reader].into_iter().chain(&*self.candidates.writers);
        involved.all(|call| calls.binary_search(call).is_ok())
    }

    pub(crate) fn open_read(&self) -> OpenRead {
        OpenRead {
            reader: self.reader,
            key: self.key,
            writers: Rc::clone(&self.candidates.writers),
            may_be_initial: self.candidates.has_initial,
        }
    }
}

pub(crate) struct Choices {
    pub(crate) all: Vec<Choice>,
    /// The transactions that the other reads show to have taken effect.
    is_shown: Vec<bool>,
}

impl Choices {
    /// `None` unless the history has only registers without versions, and each ambiguous read has a candidate.
    pub(crate) fn of(txns: &Txns<'_>, observed: &Observed) -> Option<Self> {
        let has_versions = !txns.versions.of_writes.is_empty() || !txns.versions.of_reads.is_empty();
        if txns.is_list.contains(&true) || !txns.members.is_empty() || has_versions {
            return None;
        }
        let mut writes: FxHashMap<(u32, &Datum), Vec<u32>> = FxHashMap::default();
        for (at, write) in installed(txns).filter(|_| !observed.ambiguous.is_empty()) {
            writes.entry((write.key, write.value)).or_default().push(at);
        }
        let mut by_value = FxHashMap::default();
        let reads = observed.ambiguous.iter().map(|at| {
            let read = &txns.reads[*at as usize];
            let candidates = by_value
                .entry((read.key, read.value))
                .or_insert_with_key(|value| {
                    let writes = writes.remove(value).unwrap_or_default();
                    Rc::new(Candidates::new(
                        txns,
                        writes,
                        read.value == txns.initial(read.key),
                    ))
                });
            (false, *at as usize, read.txn, read.key, Rc::clone(candidates))
        });
        let rows = observed
            .absent
            .iter()
            .enumerate()
            .filter(|(_, row)| row.seen == NOTHING);
        let rows = rows.map(|(at, row)| (true, at, row.txn, row.key, Rc::clone(&row.candidates)));
        let choice = |(index, (is_absent, at, reader, key, candidates))| Choice {
            index,
            is_absent,
            at,
            reader,
            key,
            candidates,
        };
        let all = Vec::from_iter(reads.chain(rows).enumerate().map(choice));
        let is_shown = observed.is_shown.clone();
        all.iter()
            .all(|it| it.likeliest().next().is_some())
            .then_some(Self { all, is_shown })
    }

    /// Makes each read see the write that `choose` returns, or leaves it without a version.
    pub(crate) fn assign(
        &self,
        txns: &Txns<'_>,
        observed: &mut Observed,
        choose: impl Fn(&Choice) -> Option<u32>,
    ) {
        observed.is_shown.clone_from(&self.is_shown);
        for choice in &self.all {
            let seen = choose(choice).unwrap_or(NOTHING);
            match choice.is_absent {
                true => observed.absent[choice.at].seen = seen,
                false => observed.seen[choice.at] = seen,
            }
            if let Some(write) = txns.writes.get(seen as usize) {
                observed.is_shown[write.txn as usize] = true;
            }
        }
    }
}
