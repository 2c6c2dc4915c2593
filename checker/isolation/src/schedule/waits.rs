//! A partial execution, and the events that a pending one must wait for.

use super::nogoods::{Choice, Nogoods, Reasons};
use super::{OpenRead, Schedule};
use crate::csr::Lists;
use crate::facts::{Facts, Version};
use crate::graph::{Graph, Kinds};
use crate::level::{Level, Order};
use crate::numbers::NONE;

/// Lists of events, in which a pending one is searched.
struct Awaited {
    lists: Lists<u32>,
    /// Where the last search in each list ended. The next one begins there, so that a long list is not scanned repeatedly.
    hints: Vec<u32>,
}

impl Awaited {
    fn new(lists: Lists<u32>) -> Self {
        let hints = vec![0; lists.len()];
        Self { lists, hints }
    }

    fn find(&mut self, list: usize, work: &mut usize, is_pending: impl Fn(u32) -> bool) -> Option<u32> {
        let (nodes, hint) = (self.lists.of(list), self.hints[list] as usize);
        let mut places = (hint..nodes.len()).chain(0..hint).inspect(|_| *work += 1);
        let at = places.find(|at| is_pending(nodes[*at]))?;
        self.hints[list] = at as u32;
        Some(nodes[at])
    }
}

pub(super) struct State<'a> {
    facts: &'a Facts,
    graph: &'a Graph,
    predecessors: Awaited,
    /// The snapshots that read each version, by its index among all writers.
    readers: Awaited,
    open: &'a [OpenRead],
    /// The indices of each transaction's open reads, and the writer that each saw when it was last executed.
    open_of: Lists<u32>,
    open_seen: Vec<Option<u32>>,
    /// Whether each open read ever had to wait.
    has_waited: Vec<bool>,
    is_real_time: bool,
    /// The executed events, and the position of each among them or [`NONE`].
    order: Vec<u32>,
    position: Vec<u32>,
    /// The current version of each key, and the one that each version has overwritten.
    current: Vec<u32>,
    overwritten: Vec<u32>,
    /// For each key, the writer that is between its snapshot and its commit, or [`NONE`].
    writing: Vec<u32>,
    pub(super) work: usize,
}

impl<'a> State<'a> {
    pub(super) fn new(
        facts: &'a Facts,
        graph: &'a Graph,
        kinds: Kinds,
        open: &'a [OpenRead],
        level: Level,
    ) -> Self {
        let edges = |node: u32| {
            let edges = graph.out(node).iter().filter(move |edge| edge.is_of(kinds));
            edges.map(move |edge| (edge.to(), node))
        };
        let reads = |txn: u32| {
            let seen = facts
                .seen_at(txn, level.isolation)
                .filter(|seen| seen.of.version > 0);
            seen.map(move |seen| (index(facts, seen.of) as u32, graph.reads_at(txn)))
        };
        let open_reads = || {
            (0..)
                .zip(open)
                .filter_map(|(at, read)| Some((facts.txn(read.reader)?, at)))
        };
        let (keys, versions) = (facts.writers.len(), facts.writers.all().len());
        Self {
            facts,
            graph,
            predecessors: Awaited::new(Lists::group(graph.len(), || {
                (0..graph.len() as u32).flat_map(edges)
            })),
            readers: Awaited::new(Lists::group(versions, || (0..facts.len() as u32).flat_map(reads))),
            open,
            open_of: Lists::group(facts.len(), open_reads),
            open_seen: vec![None; open.len()],
            has_waited: vec![false; open.len()],
            is_real_time: level.order == Order::RealTime,
            order: Vec::with_capacity(graph.len()),
            position: vec![NONE; graph.len()],
            current: vec![0; keys],
            overwritten: vec![0; versions],
            writing: vec![NONE; keys],
            work: 0,
        }
    }

    /// The number of executed events.
    pub(super) fn len(&self) -> usize {
        self.order.len()
    }

    pub(super) fn position(&self, node: u32) -> usize {
        self.position[node as usize] as usize
    }

    pub(super) fn is_pending(&self, node: u32) -> bool {
        self.position[node as usize] == NONE
    }

    /// Whether any transaction is known to have read a write of this one.
    pub(super) fn is_read(&self, txn: u32) -> bool {
        let mut wrote = self.facts.wrote.of(txn as usize).iter();
        wrote.any(|version| !self.readers.lists.of(index(self.facts, *version)).is_empty())
    }

    /// Whether `node` cannot be executed yet. If so, the choices that are added to `reasons` imply that one of the events that are
    /// added to `awaited` precedes it.
    pub(super) fn waits(
        &mut self,
        node: u32,
        nogoods: &Nogoods,
        awaited: &mut Vec<u32>,
        reasons: &mut Reasons,
    ) -> bool {
        reasons.nodes.push(node);
        let is_pending = |other: u32| self.position[other as usize] == NONE;
        if let Some(other) = self.predecessors.find(node as usize, &mut self.work, is_pending) {
            awaited.push(other);
            return true;
        }
        let Some(txn) = self.graph.txn(node) else {
            return false;
        };
        let (is_snapshot, is_commit) = (
            node == self.graph.reads_at(txn),
            node == self.graph.writes_at(txn),
        );
        self.completes_nogood(node, nogoods, awaited, reasons)
            || (is_commit && self.overwrites_too_early(txn, awaited, reasons))
            || (!is_commit && self.overlaps_writer(txn, awaited, reasons))
            || (is_snapshot && self.misses_open_read(txn, awaited, reasons))
    }

    fn completes_nogood(
        &mut self,
        node: u32,
        nogoods: &Nogoods,
        awaited: &mut Vec<u32>,
        reasons: &mut Reasons,
    ) -> bool {
        let would_hold = |choice: &Choice| match choice.first == node {
            true => self.position[choice.second as usize] == NONE,
            false => self.position[choice.first as usize] < self.position[choice.second as usize],
        };
        let mut candidates = nogoods.of(node).inspect(|_| self.work += 1);
        let Some((number, choices)) = candidates.find(|(_, choices)| choices.iter().all(would_hold)) else {
            return false;
        };
        self.work += choices.len();
        reasons.nogoods.push(number);
        for choice in choices {
            match choice.first == node {
                true => awaited.push(choice.second),
                false => reasons.choices.push(*choice),
            }
        }
        true
    }

    /// Whether a version that `txn` would overwrite has a pending reader.
    fn overwrites_too_early(&mut self, txn: u32, awaited: &mut Vec<u32>, reasons: &mut Reasons) -> bool {
        let commit = self.graph.writes_at(txn);
        for new in self.facts.wrote.of(txn as usize) {
            let old = self.current(new.key);
            let Some(writer) = self.facts.writer(old) else {
                continue;
            };
            let is_pending = |reader: u32| reader != commit && self.position[reader as usize] == NONE;
            if let Some(reader) = self
                .readers
                .find(index(self.facts, old), &mut self.work, is_pending)
            {
                awaited.push(reader);
                self.note_write_order(writer, txn, reasons);
                return true;
            }
        }
        false
    }

    /// Whether another writer of one of its keys has a snapshot, but has not committed.
    fn overlaps_writer(&self, txn: u32, awaited: &mut Vec<u32>, reasons: &mut Reasons) -> bool {
        let wrote = self.facts.wrote.of(txn as usize).iter();
        let Some(other) = wrote
            .map(|it| self.writing[it.key as usize])
            .find(|it| *it != NONE)
        else {
            return false;
        };
        awaited.push(self.graph.writes_at(other));
        self.note_write_order(other, txn, reasons);
        true
    }

    /// Whether an open read of `txn` would see a version that it cannot have seen.
    fn misses_open_read(&mut self, txn: u32, awaited: &mut Vec<u32>, reasons: &mut Reasons) -> bool {
        let last_writer = |read: &OpenRead| self.facts.writer(self.current(read.key));
        let is_possible = |read: &OpenRead| match last_writer(read) {
            Some(writer) => read
                .writers
                .binary_search(&self.facts.call[writer as usize])
                .is_ok(),
            None => read.may_be_initial,
        };
        let mut reads = self.open_of.of(txn as usize).iter().map(|at| *at as usize);
        let Some(at) = reads.find(|at| !is_possible(&self.open[*at])) else {
            return false;
        };
        let read = &self.open[at];
        let last = last_writer(read);
        if let Some(last) = last {
            let (first, second) = (self.graph.writes_at(last), self.graph.reads_at(txn));
            reasons.choices.push(Choice { first, second });
            reasons.nodes.push(first);
        }
        // Real time alone may put a writer after the reader, or before the last one.
        let (start, end) = (&self.facts.start, &self.facts.end);
        let precedes = |one: u32, other: u32| self.is_real_time && end[one as usize] < start[other as usize];
        let may_be_seen = |writer: &u32| {
            *writer != txn && !precedes(txn, *writer) && !last.is_some_and(|last| precedes(*writer, last))
        };
        let writers = read.writers.iter().rev().filter_map(|call| self.facts.txn(*call));
        for writer in writers.filter(may_be_seen) {
            match last.filter(|_| !self.is_pending(self.graph.writes_at(writer))) {
                Some(last) => self.note_write_order(writer, last, reasons),
                None => awaited.push(self.graph.writes_at(writer)),
            }
        }
        self.work += read.writers.len();
        self.has_waited[at] = true;
        true
    }

    /// The possible writers of those open reads of `txn` that had to wait.
    pub(super) fn awaited_writers(&self, txn: u32) -> impl Iterator<Item = u32> {
        let reads = self
            .open_of
            .of(txn as usize)
            .iter()
            .filter(|at| self.has_waited[**at as usize]);
        reads
            .flat_map(|at| self.open[*at as usize].writers.iter())
            .filter_map(|call| self.facts.txn(*call))
    }

    /// Two writers of a key never overlap, so the order of their snapshots stands for that of their commits too.
    fn note_write_order(&self, earlier: u32, later: u32, reasons: &mut Reasons) {
        let [first, second] = [earlier, later].map(|txn| self.graph.reads_at(txn));
        reasons.choices.push(Choice { first, second });
        reasons.nodes.push(first);
    }

    fn current(&self, key: u32) -> Version {
        let version = self.current[key as usize];
        Version { key, version }
    }

    pub(super) fn execute(&mut self, node: u32) {
        self.position[node as usize] = self.order.len() as u32;
        self.order.push(node);
        let Some(txn) = self.graph.txn(node) else { return };
        if node == self.graph.reads_at(txn) {
            for at in self.open_of.of(txn as usize) {
                let writer = self.facts.writer(self.current(self.open[*at as usize].key));
                self.open_seen[*at as usize] = writer.map(|writer| self.facts.call[writer as usize]);
            }
        }
        let is_commit = node == self.graph.writes_at(txn);
        for new in self.facts.wrote.of(txn as usize) {
            self.writing[new.key as usize] = if is_commit { NONE } else { txn };
            if is_commit {
                self.overwritten[index(self.facts, *new)] =
                    std::mem::replace(&mut self.current[new.key as usize], new.version);
            }
        }
    }

    /// Reverts the events from this position on.
    pub(super) fn undo_from(&mut self, position: usize) {
        for node in self.order.drain(position..).rev() {
            self.position[node as usize] = NONE;
            let Some(txn) = self.graph.txn(node) else { continue };
            let is_snapshot = node == self.graph.reads_at(txn);
            for new in self.facts.wrote.of(txn as usize) {
                self.writing[new.key as usize] = if is_snapshot { NONE } else { txn };
                if node == self.graph.writes_at(txn) {
                    self.current[new.key as usize] = self.overwritten[index(self.facts, *new)];
                }
            }
        }
    }

    pub(super) fn finish(self) -> Schedule {
        let rank = |txn: u32| self.position[self.graph.writes_at(txn) as usize];
        Schedule::Found {
            ranks: (0..self.facts.len() as u32).map(rank).collect(),
            seen: self.open_seen,
        }
    }
}

/// The index of a written version among those of all keys.
fn index(facts: &Facts, version: Version) -> usize {
    facts.writers.start(version.key as usize) + version.version as usize - 1
}
