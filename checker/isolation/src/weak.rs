//! Monotonic atomic view and read atomic, which constrain the reads of each transaction separately.

use splitbrain_checker::sort::SortByInts;

use crate::clocks::{Inferred, Which, infer};
use crate::edges::{Reads, graph};
use crate::facts::{Facts, Version};
use crate::graph::{Kind, Kinds};
use crate::level::{Isolation, Level, Order};
use crate::limits::{LimitExceeded, Limits};
use crate::numbers::NONE;

/// The number of transactions between two checks of the time limit.
const TXNS_PER_CHECK: u32 = 1 << 10;

/// Infers the version order from each transaction's direct reads, and from session order and real time if the level
/// requires them.
///
/// # Errors
/// If a limit is reached.
pub(crate) fn direct(facts: &Facts, level: Level, limits: &Limits) -> Result<Inferred, LimitExceeded> {
    let is_atomic = level.isolation == Isolation::ReadAtomic;
    let mut inferred = match level.order {
        Order::RealTime if is_atomic => {
            let kinds = Kinds::of(&[Kind::Session, Kind::RealTime]);
            let graph = graph(facts, &[], kinds, Reads::Last);
            infer(facts, &graph, kinds, Which::Items, false, limits)?
        }
        _ => Inferred::default(),
    };
    if is_atomic && level.order == Order::Session {
        by_session(facts, &mut inferred);
    }
    let mut readers = Reader {
        facts,
        is_atomic,
        wrote_one: (0..facts.len())
            .map(|txn| facts.wrote.of(txn).len() == 1)
            .collect(),
        noted: vec![NONE; facts.len()],
        reads: Vec::new(),
    };
    for txn in 0..facts.len() as u32 {
        if txn % TXNS_PER_CHECK == 0 {
            limits.check(0)?;
        }
        readers.look(txn, &mut inferred);
    }
    Ok(inferred)
}

/// Each session sees what it wrote last.
fn by_session(facts: &Facts, inferred: &mut Inferred) {
    let mut by_session: Vec<u32> = (0..facts.len() as u32).collect();
    by_session.sort_by_ints(|txn| facts.session[*txn as usize]);
    let mut last = vec![(NONE, 0); facts.writers.len()];
    for txn in by_session {
        let session = facts.session[txn as usize];
        for seen in facts.items(txn) {
            let (by, version) = last[seen.of.key as usize];
            if by == session {
                inferred.add(facts, txn, seen.of, Version { version, ..seen.of });
            }
        }
        if facts.is_ok[txn as usize] {
            for wrote in facts.wrote.of(txn as usize) {
                last[wrote.key as usize] = (session, wrote.version);
            }
        }
    }
}

struct Reader<'f> {
    facts: &'f Facts,
    is_atomic: bool,
    /// Whether each transaction wrote a single key, so that a read of it sees all of its effects.
    wrote_one: Vec<bool>,
    /// For each writer, the last reader that was compared with it.
    noted: Vec<u32>,
    /// The current transaction's reads, sorted by key, each with its position.
    reads: Vec<(Version, usize)>,
}

impl Reader<'_> {
    fn look(&mut self, txn: u32, inferred: &mut Inferred) {
        let seen = self.facts.items(txn);
        if seen.len() < 2 {
            return;
        }
        self.reads.clear();
        self.reads.extend(seen.iter().map(|seen| seen.of).zip(0..));
        self.reads.sort_unstable();
        let reads_again = self.reads.array_windows().any(|[a, b]| a.0.key == b.0.key);
        for (at, seen) in seen.iter().enumerate() {
            let writers = self.facts.writers.of(seen.of.key as usize);
            let is_in_order = seen.of.version <= self.facts.fixed[seen.of.key as usize];
            // A read of a list sees all of its appenders.
            let first = match self.facts.is_list[seen.of.key as usize] && is_in_order {
                true => 0,
                false => (seen.of.version as usize).saturating_sub(1),
            };
            for writer in &writers[first..seen.of.version as usize] {
                if self.wrote_one[*writer as usize] && !reads_again {
                    continue;
                }
                if *writer != txn && self.noted[*writer as usize] != txn {
                    self.noted[*writer as usize] = txn;
                    self.compare(txn, *writer, at, inferred);
                }
            }
        }
    }

    /// Compares the reads of `txn` with the writes of `writer`, which it saw in its read number `at`.
    fn compare(&self, txn: u32, writer: u32, at: usize, inferred: &mut Inferred) {
        let mut meet = |(read, place): (Version, usize), left: Version| {
            if self.is_atomic || place > at {
                inferred.add(self.facts, txn, read, left);
            }
        };
        let wrote = self.facts.wrote.of(writer as usize);
        if wrote.len() > self.reads.len() {
            for read in &self.reads {
                if let Some(left) = self.facts.left(writer, read.0.key) {
                    meet(*read, left);
                }
            }
            return;
        }
        // Both are sorted by key, and short.
        let mut reads = &self.reads[..];
        for left in wrote {
            while let [(read, _), rest @ ..] = reads
                && read.key < left.key
            {
                reads = rest;
            }
            let same = reads.iter().take_while(|(read, _)| read.key == left.key);
            same.for_each(|read| meet(*read, *left));
        }
    }
}
