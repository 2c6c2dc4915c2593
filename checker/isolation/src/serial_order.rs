//! Looks for a serial order of the transactions that respects real time, by executing them.
//!
//! Each read identifies its version, so a version must not be overwritten before all its readers have executed. That
//! leaves few choices among concurrent transactions, and a depth-first search soon detects a wrong one. The result is only
//! a guess, which [`crate::decide`] verifies.

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::facts::{Facts, Version};

/// How many candidates the search may examine without executing more transactions than before, and how many in total for
/// each transaction.
const STALLED_WORK_MAX: usize = 200_000;
const WORK_PER_TXN: usize = 200;

struct Replay<'a> {
    facts: &'a Facts,
    /// The end of each transaction, or that of its first reader if that is earlier.
    deadline: Vec<u64>,
    /// The transactions that have not been executed, by number and by deadline.
    waiting: BTreeSet<u32>,
    due: BTreeSet<(u64, u32)>,
    /// The number of reads of each version that have not been executed.
    readers: FxHashMap<Version, usize>,
    /// The versions of each key so far.
    versions: Vec<Vec<u32>>,
    order: Vec<u32>,
}

/// The rank of each transaction in such an order, if one is found quickly.
pub(crate) fn ranks(facts: &Facts) -> Option<Vec<u32>> {
    let mut replay = Replay::new(facts);
    // The untried choices after each executed transaction, and the sets of candidates that lead nowhere.
    let (mut choices, mut dead) = (Vec::<Vec<u32>>::new(), FxHashSet::default());
    let (mut work, mut furthest, mut progress_at) = (0, 0, 0);
    while !replay.waiting.is_empty() {
        let candidates = replay.candidates();
        work += candidates.len() + 1;
        if replay.order.len() > furthest {
            (furthest, progress_at) = (replay.order.len(), work);
        }
        if work - progress_at > STALLED_WORK_MAX || work > STALLED_WORK_MAX + WORK_PER_TXN * facts.len() {
            return None;
        }
        if choices.len() == replay.order.len() {
            let is_dead = dead.contains(&(replay.order.len(), candidates.clone()));
            choices.push(if is_dead {
                Vec::new()
            } else {
                replay.choices(&candidates)
            });
        }
        if let Some(txn) = choices.last_mut()?.pop() {
            replay.execute(txn);
        } else {
            dead.insert((replay.order.len(), candidates));
            choices.pop();
            replay.undo()?;
        }
    }
    let mut ranks = vec![0; facts.len()];
    (0..)
        .zip(&replay.order)
        .for_each(|(rank, txn)| ranks[*txn as usize] = rank);
    Some(ranks)
}

impl<'a> Replay<'a> {
    fn new(facts: &'a Facts) -> Self {
        let (mut deadline, mut readers) = (facts.end.clone(), FxHashMap::default());
        for txn in 0..facts.len() {
            for seen in facts.seen.of(txn) {
                *readers.entry(seen.of).or_default() += 1;
                if let Some(writer) = facts.writer(seen.of) {
                    deadline[writer as usize] = deadline[writer as usize].min(facts.end[txn]);
                }
            }
        }
        Self {
            facts,
            waiting: (0..facts.len() as u32).collect(),
            due: deadline.iter().copied().zip(0..).collect(),
            deadline,
            readers,
            versions: vec![vec![0]; facts.writers.len()],
            order: Vec::new(),
        }
    }

    /// The waiting transactions that real time allows next.
    fn candidates(&self) -> Vec<u32> {
        let first_ns = self.due.first().map_or(0, |due| due.0);
        let has_begun = |txn: &u32| self.facts.start[*txn as usize] <= first_ns;
        self.waiting.iter().copied().take_while(has_begun).collect()
    }

    fn current(&self, key: u32) -> Version {
        let version = self.versions[key as usize].last().copied().unwrap_or(0);
        Version { key, version }
    }

    fn readers(&self, version: Version) -> usize {
        self.readers.get(&version).copied().unwrap_or(0)
    }

    fn is_enabled(&self, txn: u32) -> bool {
        let seen = self.facts.seen.of(txn as usize);
        let may_write = |new: &Version| {
            let (old, fixed) = (self.current(new.key), self.facts.fixed[new.key as usize]);
            old.version >= fixed.min(new.version.saturating_sub(1))
                && self.readers(old) == seen.iter().filter(|seen| seen.of == old).count()
        };
        seen.iter().all(|seen| self.current(seen.of.key) == seen.of)
            && self.facts.wrote.of(txn as usize).iter().all(may_write)
    }

    /// The candidates to try, the most urgent last.
    fn choices(&self, candidates: &[u32]) -> Vec<u32> {
        let mut enabled = Vec::from_iter(candidates.iter().copied().filter(|txn| self.is_enabled(*txn)));
        // A transaction whose writes nobody reads excludes no later choice.
        let is_unread =
            |txn: &&u32| (self.facts.wrote.of(**txn as usize).iter()).all(|new| self.readers(*new) == 0);
        if let Some(txn) = enabled.iter().find(is_unread) {
            return vec![*txn];
        }
        enabled.sort_unstable_by_key(|txn| std::cmp::Reverse((self.deadline[*txn as usize], *txn)));
        enabled
    }

    fn execute(&mut self, txn: u32) {
        self.waiting.remove(&txn);
        self.due.remove(&(self.deadline[txn as usize], txn));
        for seen in self.facts.seen.of(txn as usize) {
            self.readers.entry(seen.of).and_modify(|count| *count -= 1);
        }
        for new in self.facts.wrote.of(txn as usize) {
            self.versions[new.key as usize].push(new.version);
        }
        self.order.push(txn);
    }

    /// Reverts the last transaction, if there is one.
    fn undo(&mut self) -> Option<()> {
        let txn = self.order.pop()?;
        self.waiting.insert(txn);
        self.due.insert((self.deadline[txn as usize], txn));
        for seen in self.facts.seen.of(txn as usize) {
            self.readers.entry(seen.of).and_modify(|count| *count += 1);
        }
        for new in self.facts.wrote.of(txn as usize) {
            self.versions[new.key as usize].pop();
        }
        Some(())
    }
}
