//! Monotonic atomic view and read atomic, which constrain what a transaction sees of the writers that it reads from.

use super::before::Inferred;
use super::registers::{INITIAL, Registers, Seen};
use crate::numbers::NONE;

/// A value that is valid only for the transaction or session `of`.
#[derive(Clone, Copy)]
struct Noted {
    of: u32,
    what: u32,
}

const NOTHING: Noted = Noted { of: NONE, what: 0 };

impl Noted {
    fn new(of: u32, what: u32) -> Self {
        Self { of, what }
    }
}

/// If a transaction saw one effect of a writer, and a different writer's version of another key, infers that the first
/// wrote that key earlier. With `is_atomic`, the order of the reads does not matter. Returns `None` on a contradiction.
pub(super) fn compare(registers: &Registers, is_atomic: bool, inferred: &mut Inferred) -> Option<()> {
    let mut reads = Reads {
        registers,
        is_atomic,
        first: vec![NOTHING; registers.len()],
        writers: vec![NOTHING; registers.keys],
    };
    // A comparison needs at least two reads.
    let mut txns = (0..registers.len() as u32).filter(|txn| registers.seen.of(*txn as usize).len() > 1);
    txns.try_for_each(|txn| {
        reads.note(txn)?;
        reads.infer(txn, inferred)
    })
}

struct Reads<'r> {
    registers: &'r Registers,
    is_atomic: bool,
    /// For each writer, the current transaction's first read that saw it.
    first: Vec<Noted>,
    /// For each key, the writer that the current transaction saw.
    writers: Vec<Noted>,
}

impl Reads<'_> {
    fn note(&mut self, txn: u32) -> Option<()> {
        for (at, Seen { key, writer }) in (0..).zip(self.registers.seen.of(txn as usize).iter().copied()) {
            if writer != INITIAL && self.first[writer as usize].of != txn {
                self.first[writer as usize] = Noted::new(txn, at);
            }
            if self.is_atomic {
                let before = std::mem::replace(&mut self.writers[key as usize], Noted::new(txn, writer));
                if before.of == txn && before.what != writer {
                    return None;
                }
            }
        }
        Some(())
    }

    /// Iterates from the last read to the first, so that the entry of a key is its next read, unless all reads are
    /// already recorded.
    fn infer(&mut self, txn: u32, inferred: &mut Inferred) -> Option<()> {
        let seen = self.registers.seen.of(txn as usize);
        for (at, Seen { key, writer }) in seen.iter().copied().enumerate().rev() {
            let mut meet = |key: u32| {
                let other = self.writers[key as usize];
                match other.of == txn && other.what != writer {
                    true => inferred.add(writer, other.what),
                    false => Some(()),
                }
            };
            if writer == INITIAL {
                // No write precedes the initial value.
            } else if self.first[writer as usize].what != at as u32 {
                // Other keys are compared with the first read of this writer.
                meet(key)?;
            } else {
                let wrote = self.registers.wrote.of(writer as usize);
                let others = if self.is_atomic { seen } else { &seen[at + 1..] };
                if wrote.len() <= others.len() {
                    wrote.iter().try_for_each(|key| meet(*key))?;
                } else {
                    let mut keys = others.iter().map(|other| other.key);
                    keys.try_for_each(|key| wrote.binary_search(&key).map_or(Some(()), |_| meet(key)))?;
                }
            }
            self.writers[key as usize] = Noted::new(txn, writer);
        }
        Some(())
    }
}

/// Infers that each version that was read follows the session's earlier writes of that key. Returns `None` on a
/// contradiction.
pub(super) fn compare_with_session(registers: &Registers, inferred: &mut Inferred) -> Option<()> {
    // For each key, the session and the transaction that wrote it last.
    let mut last = vec![NOTHING; registers.keys];
    let by_session = registers.by_session();
    for session in 0..by_session.len() as u32 {
        for txn in by_session.of(session as usize).iter().copied() {
            for seen in registers.seen.of(txn as usize) {
                let last = last[seen.key as usize];
                if last.of == session && last.what != seen.writer {
                    inferred.add(last.what, seen.writer)?;
                }
            }
            if registers.is_ok(txn) {
                for key in registers.wrote.of(txn as usize) {
                    last[*key as usize] = Noted::new(session, txn);
                }
            }
        }
    }
    Some(())
}
