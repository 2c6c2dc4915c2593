//! What is known about the transactions that took effect: which versions each wrote and read.

use splitbrain_checker::codec::Interval;
use splitbrain_checker::history::Outcome;
use splitbrain_checker::sort::SortByInts;

use crate::csr::Lists;
use crate::graph::Kind;
use crate::level::Isolation;
use crate::numbers::{NONE, Numbers};
use crate::observed::{INITIAL, NOTHING, Observed};
use crate::steps::{Read, Write};
use crate::txns::Txns;

/// A version of a key. 0 is the initial value, and the others are the positions of their writers in [`Facts::writers`],
/// from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Version {
    pub(crate) key: u32,
    pub(crate) version: u32,
}

/// A read of another transaction's write, or of the initial value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) of: Version,
    /// Whether its transaction also writes the key, and the read includes all of its earlier writes.
    pub(crate) updates: bool,
    /// Whether it is a row that a predicate read did not return, because this version does not match.
    pub(crate) is_absent: bool,
}

impl Seen {
    /// The dependency of its transaction on the writers of later versions.
    pub(crate) fn anti_dependency(self) -> Kind {
        match (self.is_absent, self.updates) {
            (true, _) => Kind::Predicate,
            (false, true) => Kind::Update,
            (false, false) => Kind::ReadWrite,
        }
    }
}

/// The transactions that took effect, in the order of their invocations.
#[derive(Clone, Debug, Default)]
pub(crate) struct Facts {
    /// The indices of their calls.
    pub(crate) call: Vec<u32>,
    /// Whether each completed successfully. Otherwise only reads show that it took effect.
    pub(crate) is_ok: Vec<bool>,
    pub(crate) start: Vec<u64>,
    /// Their completion times, which are infinite if unknown.
    pub(crate) end: Vec<u64>,
    pub(crate) session: Vec<u32>,
    /// Each transaction's external reads, in program order, and then the rows that its predicates did not return.
    pub(crate) seen: Lists<Seen>,
    /// Each transaction's final writes, sorted by key.
    pub(crate) wrote: Lists<Version>,
    /// The writers of each key.
    pub(crate) writers: Lists<u32>,
    /// For each key, the length of the prefix of its writers whose order is known.
    pub(crate) fixed: Vec<u32>,
    /// For each key, whether a read of a version also sees all earlier ones.
    pub(crate) is_list: Vec<bool>,
}

/// The memory per edge, including the construction of the graph.
const BYTES_PER_EDGE: usize = 12;

impl Facts {
    pub(crate) fn of(txns: &Txns<'_>, observed: &Observed) -> Self {
        let mut sessions = Numbers::default();
        let intervals = txns.calls.calls.iter().map(|call| Interval {
            session: sessions.of(&call.process),
            outcome: call.outcome,
            invoked_ns: call.invoked_ns,
            end_ns: call.end_ns(),
        });
        Self::known(intervals, &txns.is_list, &txns.writes, &txns.reads, observed)
    }

    /// Like `of`, for any value type. It takes the intervals of all transactions, and whether each key is a list.
    pub(crate) fn known<V>(
        intervals: impl Iterator<Item = Interval>,
        is_list: &[bool],
        all_writes: &[Write<V>],
        all_reads: &[Read<V>],
        observed: &Observed,
    ) -> Self {
        let mut facts = Self {
            is_list: is_list.to_vec(),
            ..Self::default()
        };
        let mut nodes = vec![NONE; observed.is_shown.len()];
        for (at, interval) in intervals.enumerate() {
            let took_effect = match interval.outcome {
                Outcome::Ok => true,
                Outcome::Info => observed.is_shown[at],
                Outcome::Fail => false,
            };
            if took_effect {
                nodes[at] = facts.call.len() as u32;
                facts.call.push(at as u32);
                facts.is_ok.push(interval.outcome == Outcome::Ok);
                facts.start.push(interval.invoked_ns);
                let end = interval.end_ns.map(|end| end.max(interval.invoked_ns));
                facts.end.push(end.unwrap_or(u64::MAX));
                facts.session.push(interval.session);
            }
        }
        let versions = facts.order(all_writes, observed, &nodes);
        facts.seen = Lists::with_capacity(facts.len(), all_reads.len());
        facts.wrote = Lists::with_capacity(facts.len(), all_writes.len());
        let (mut reads, mut writes) = (0, 0);
        let mut absent = observed
            .absent
            .iter()
            .filter(|row| row.seen != NOTHING)
            .peekable();
        let version = |key: u32, seen: u32| Version {
            key,
            version: if seen == INITIAL {
                0
            } else {
                versions[seen as usize]
            },
        };
        for call in &facts.call {
            while let Some(read) = all_reads.get(reads).filter(|read| read.txn <= *call) {
                let seen = observed.seen[reads];
                // A register read after the transaction's own write is kept only if it missed that write.
                let lacks_own = read.own != NONE
                    && (!is_list[read.key as usize] || observed.without_own.contains(&(reads as u32)));
                reads += 1;
                if read.txn == *call && seen != NOTHING {
                    facts.seen.push(Seen {
                        of: version(read.key, seen),
                        updates: read.last_own != NONE && !lacks_own,
                        is_absent: false,
                    });
                }
            }
            while let Some(row) = absent.next_if(|row| row.txn <= *call) {
                facts.seen.push(Seen {
                    of: version(row.key, row.seen),
                    updates: false,
                    is_absent: true,
                });
            }
            facts.seen.close();
            while let Some(write) = all_writes.get(writes).filter(|write| write.txn <= *call) {
                let version = versions[writes];
                writes += 1;
                if write.txn == *call && write.is_last {
                    facts.wrote.push(Version {
                        key: write.key,
                        version,
                    });
                }
            }
            facts.wrote.open().sort_unstable();
            facts.wrote.close();
        }
        facts
    }

    /// Finds the writers of each key, and returns the version of each write.
    fn order<V>(&mut self, writes: &[Write<V>], observed: &Observed, nodes: &[u32]) -> Vec<u32> {
        let keys = self.is_list.len();
        let mut versions = vec![0; writes.len()];
        let by_key = Lists::group(keys, || (0..).zip(writes).map(|(at, write)| (write.key, at)));
        self.writers = Lists::with_capacity(keys, writes.len());
        for key in 0..keys {
            let node = |write: u32| nodes[writes[write as usize].txn as usize];
            for write in observed.order.of(key) {
                let by = node(*write);
                if self.writers.open().last() != Some(&by) {
                    self.writers.push(by);
                }
                versions[*write as usize] = self.writers.open().len() as u32;
            }
            self.fixed.push(self.writers.open().len() as u32);
            for write in by_key.of(key) {
                let is_last = writes[*write as usize].is_last;
                if is_last && versions[*write as usize] == 0 && node(*write) != NONE {
                    self.writers.push(node(*write));
                    versions[*write as usize] = self.writers.open().len() as u32;
                }
            }
            // An intermediate write belongs to the transaction's final version.
            for write in by_key.of(key).iter().rev() {
                let earlier = writes[*write as usize].earlier;
                if earlier != NONE && versions[earlier as usize] == 0 {
                    versions[earlier as usize] = versions[*write as usize];
                }
            }
            self.writers.close();
        }
        versions
    }

    /// The number of transactions.
    pub(crate) fn len(&self) -> usize {
        self.call.len()
    }

    /// The number of a call's transaction, if it is one of them.
    pub(crate) fn txn(&self, call: u32) -> Option<u32> {
        self.call.binary_search(&call).ok().map(|txn| txn as u32)
    }

    /// A transaction's reads, except for the rows that its predicates did not return.
    pub(crate) fn items(&self, txn: u32) -> &[Seen] {
        let seen = self.seen.of(txn as usize);
        &seen[..seen.len() - seen.iter().rev().take_while(|seen| seen.is_absent).count()]
    }

    /// A transaction's reads whose anti-dependencies count under this guarantee.
    pub(crate) fn seen_at(&self, txn: u32, isolation: Isolation) -> impl Iterator<Item = &Seen> {
        self.seen
            .of(txn as usize)
            .iter()
            .filter(move |seen| match isolation {
                Isolation::CursorStability => seen.updates,
                _ => !seen.is_absent || isolation.forbids_phantoms(),
            })
    }

    /// Whether any predicate read depends on a row that it did not return.
    pub(crate) fn has_predicates(&self) -> bool {
        self.seen.all().iter().any(|seen| seen.is_absent)
    }

    /// The estimated size of their graph, in bytes.
    pub(crate) fn graph_bytes(&self) -> usize {
        BYTES_PER_EDGE * (6 * self.len() + 2 * self.seen.all().len() + self.writers.all().len())
    }

    /// Whether the write order of every key is known, except for appends that were never read.
    pub(crate) fn is_ordered(&self) -> bool {
        (0..self.writers.len()).all(|key| self.is_in_order(key))
    }

    fn is_in_order(&self, key: usize) -> bool {
        self.is_list[key] || self.writers.of(key).len() as u32 <= self.fixed[key] + 1
    }

    /// Whether the write order of every key is fully known.
    pub(crate) fn is_total(&self) -> bool {
        (0..self.writers.len()).all(|key| self.writers.of(key).len() as u32 <= self.fixed[key] + 1)
    }

    /// The writer of a version, or `None` for the initial value.
    pub(crate) fn writer(&self, of: Version) -> Option<u32> {
        let at = of.version.checked_sub(1)?;
        Some(self.writers.of(of.key as usize)[at as usize])
    }

    /// The final version that a transaction wrote to a key, if any.
    pub(crate) fn left(&self, txn: u32, key: u32) -> Option<Version> {
        let wrote = self.wrote.of(txn as usize);
        let at = wrote.binary_search_by_key(&key, |left| left.key).ok()?;
        Some(wrote[at])
    }

    /// Whether `version` is known to come after `of` by the order of appends alone.
    pub(crate) fn is_after(&self, version: Version, of: Version) -> bool {
        of.version <= self.fixed[of.key as usize] && version.version > of.version
    }

    /// For each transaction, whether it is in `txns` or wrote a register that one of them read.
    fn with_writers(&self, txns: &[u32]) -> Vec<bool> {
        let seen = txns.iter().flat_map(|txn| self.seen.of(*txn as usize));
        let of_registers = seen.filter(|seen| !self.is_list[seen.of.key as usize]);
        let mut is_among = vec![false; self.len()];
        for txn in of_registers
            .filter_map(|seen| self.writer(seen.of))
            .chain(txns.iter().copied())
        {
            is_among[txn as usize] = true;
        }
        is_among
    }

    /// The facts restricted to these transactions and the writers of the registers that they read.
    pub(crate) fn around(&self, txns: &[u32]) -> Self {
        let is_kept = self.with_writers(txns);
        self.only(|txn| is_kept[txn as usize])
    }

    /// The facts restricted to the transactions for which `is_kept` holds. A register read is removed with its writer.
    pub(crate) fn only(&self, is_kept: impl Fn(u32) -> bool) -> Self {
        let mut numbers = vec![NONE; self.len()];
        let kept: Vec<u32> = (0..self.len() as u32).filter(|txn| is_kept(*txn)).collect();
        for (number, txn) in (0..).zip(&kept) {
            numbers[*txn as usize] = number;
        }
        let mut part = Self {
            is_list: self.is_list.clone(),
            ..Self::default()
        };
        // For each version of each key, the number of retained versions up to it.
        let mut left: Lists<u32> = Lists::default();
        for key in 0..self.writers.len() {
            let (mut count, mut fixed) = (0, 0);
            left.push(0);
            for (at, txn) in (0..).zip(self.writers.of(key)) {
                if numbers[*txn as usize] != NONE {
                    part.writers.push(numbers[*txn as usize]);
                    count += 1;
                    fixed += u32::from(at < self.fixed[key]);
                }
                left.push(count);
            }
            left.close();
            part.writers.close();
            part.fixed.push(fixed);
        }
        for txn in kept.iter().map(|txn| *txn as usize) {
            part.call.push(self.call[txn]);
            part.is_ok.push(self.is_ok[txn]);
            part.start.push(self.start[txn]);
            part.end.push(self.end[txn]);
            part.session.push(self.session[txn]);
            let version = |of: Version| Version {
                version: left.of(of.key as usize)[of.version as usize],
                ..of
            };
            let is_left = |seen: &&Seen| {
                self.is_list[seen.of.key as usize] || self.writer(seen.of).is_none_or(&is_kept)
            };
            for seen in self.seen.of(txn).iter().filter(is_left) {
                part.seen.push(Seen {
                    of: version(seen.of),
                    ..*seen
                });
            }
            part.seen.close();
            for wrote in self.wrote.of(txn) {
                part.wrote.push(version(*wrote));
            }
            part.wrote.close();
        }
        part
    }

    /// The facts with each key's unordered writers sorted by `ranks`.
    pub(crate) fn ranked(&self, ranks: &[u32]) -> Self {
        let mut facts = Self {
            writers: Lists::with_capacity(self.writers.len(), self.writers.all().len()),
            ..self.clone()
        };
        let mut versions: Lists<u32> = Lists::default();
        let mut order: Vec<u32> = Vec::new();
        for key in 0..self.writers.len() {
            let writers = self.writers.of(key);
            order.clear();
            order.extend(0..writers.len() as u32);
            order[self.fixed[key] as usize..].sort_by_ints(|at| ranks[writers[*at as usize] as usize]);
            for _ in 0..=writers.len() {
                versions.push(0);
            }
            for (version, at) in (1..).zip(&order) {
                facts.writers.push(writers[*at as usize]);
                versions.open()[*at as usize + 1] = version;
            }
            versions.close();
            facts.writers.close();
            facts.fixed[key] = writers.len() as u32;
        }
        let move_to = |of: &mut Version| of.version = versions.of(of.key as usize)[of.version as usize];
        facts
            .seen
            .all_mut()
            .iter_mut()
            .for_each(|seen| move_to(&mut seen.of));
        facts.wrote.all_mut().iter_mut().for_each(move_to);
        facts
    }
}
