//! The precedence relation between transactions, and the check that it is acyclic.

use super::registers::{INITIAL, Registers};
use crate::numbers::NONE;

/// The precedences that reads and sessions give.
pub(super) struct Known<'r> {
    pub(super) registers: &'r Registers,
    /// For each transaction, the previous successful one of its session if sessions matter, or else [`NONE`].
    previous: Vec<u32>,
}

/// The precedences that the level implies, as a linked list of predecessors for each transaction.
pub(super) struct Inferred {
    /// The head of each transaction's list in `links`, or [`NONE`].
    chains: Vec<u32>,
    links: Vec<Link>,
}

#[derive(Clone, Copy)]
struct Link {
    before: u32,
    /// The next link of the list, or [`NONE`].
    next: u32,
}

impl Inferred {
    pub(super) fn of(txns: usize) -> Self {
        Self {
            chains: vec![NONE; txns],
            links: Vec::new(),
        }
    }

    /// Records that `before` wrote before `after`. Returns `None` if `after` is `INITIAL`, which is a contradiction.
    pub(super) fn add(&mut self, before: u32, after: u32) -> Option<()> {
        if after == INITIAL {
            return None;
        }
        let chain = &mut self.chains[after as usize];
        // The same edge is often inferred repeatedly.
        if *chain == NONE || self.links[*chain as usize].before != before {
            let link = u32::try_from(self.links.len())
                .ok()
                .filter(|link| *link != NONE)?;
            let next = std::mem::replace(chain, link);
            self.links.push(Link { before, next });
        }
        Some(())
    }

    /// Its size in bytes.
    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.links[..])
    }

    fn each(&self, txn: u32, mut take: impl FnMut(u32)) {
        let mut at = self.chains[txn as usize];
        while let Some(link) = self.links.get(at as usize) {
            take(link.before);
            at = link.next;
        }
    }
}

impl<'r> Known<'r> {
    pub(super) fn of(registers: &'r Registers, with_sessions: bool) -> Self {
        let mut previous = vec![NONE; registers.len()];
        if with_sessions {
            let mut last: Vec<u32> = Vec::new();
            for txn in 0..registers.len() as u32 {
                let session = registers.session[txn as usize] as usize;
                if session >= last.len() {
                    last.resize(session + 1, NONE);
                }
                previous[txn as usize] = last[session];
                if registers.is_ok(txn) {
                    last[session] = txn;
                }
            }
        }
        Self { registers, previous }
    }

    /// Calls `take` for each direct predecessor of a transaction, possibly more than once.
    pub(super) fn each(&self, txn: u32, mut take: impl FnMut(u32)) {
        for seen in self.registers.seen.of(txn as usize) {
            if seen.writer != INITIAL {
                take(seen.writer);
            }
        }
        let previous = self.previous[txn as usize];
        if previous != NONE {
            take(previous);
        }
    }

    /// A topological order of all transactions, if there is one. It is built from the end (Kahn 1962).
    pub(super) fn sorted(&self, inferred: &Inferred) -> Option<Vec<u32>> {
        let count = self.registers.len();
        // For each transaction, the number of successors that are not yet sorted.
        let mut left = vec![0_u32; count];
        for txn in 0..count as u32 {
            let mut take = |before: u32| left[before as usize] += 1;
            self.each(txn, &mut take);
            inferred.each(txn, take);
        }
        let mut sorted: Vec<u32> = Vec::with_capacity(count);
        sorted.extend((0..count as u32).filter(|txn| left[*txn as usize] == 0));
        let mut next = 0;
        while let Some(txn) = sorted.get(next).copied() {
            next += 1;
            let mut take = |before: u32| {
                left[before as usize] -= 1;
                if left[before as usize] == 0 {
                    sorted.push(before);
                }
            };
            self.each(txn, &mut take);
            inferred.each(txn, take);
        }
        sorted.reverse();
        (sorted.len() == count).then_some(sorted)
    }
}
