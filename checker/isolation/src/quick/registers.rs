//! Which transaction each read of a register saw.

use splitbrain_checker::codec::{MicroOp, MicroOpKind, Transactions};
use splitbrain_checker::history::Outcome;

use crate::csr::Lists;
use crate::numbers::NONE;
use crate::table::Table;

/// The writer of the initial value.
pub(super) const INITIAL: u32 = NONE;
/// In the table of writes, marks a value that others must not see, because its transaction overwrote it or failed.
const HIDDEN: u32 = NONE - 1;
/// The encoding of nil, which no value uses.
const NIL: i64 = i64::MIN;

/// A read of another transaction's write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seen {
    pub(super) key: u32,
    /// The transaction, or [`INITIAL`].
    pub(super) writer: u32,
}

/// Transactions on registers, by their numbers.
pub(super) struct Registers {
    /// The external reads of each, in program order.
    pub(super) seen: Lists<Seen>,
    /// The keys that each wrote, in order.
    pub(super) wrote: Lists<u32>,
    pub(super) session: Vec<u32>,
    outcomes: Vec<Outcome>,
    /// Whether a read saw an indeterminate transaction.
    is_shown: Vec<bool>,
    pub(super) keys: usize,
}

/// A transaction's last write of a key.
#[derive(Clone, Copy)]
struct Own {
    txn: u32,
    value: i64,
}

const UNOWNED: Own = Own { txn: NONE, value: 0 };

impl Registers {
    /// Returns `None` if there are lists, or if a read is anomalous in itself or does not identify its writer.
    pub(super) fn of(txns: &Transactions) -> Option<Self> {
        let is_other = |op: &MicroOp| {
            matches!(op.kind, MicroOpKind::Append | MicroOpKind::ReadList)
                || (op.kind != MicroOpKind::ReadNil && op.value == NIL)
        };
        if txns.all_micro_ops().iter().any(is_other) {
            return None;
        }
        let mut registers = Self {
            seen: Lists::with_capacity(txns.len(), txns.all_micro_ops().len()),
            wrote: Lists::with_capacity(txns.len(), txns.len()),
            session: txns.intervals().map(|txn| txn.session).collect(),
            outcomes: txns.intervals().map(|txn| txn.outcome).collect(),
            is_shown: vec![false; txns.len()],
            keys: txns.keys().len(),
        };
        let written = registers.write(txns)?;
        registers.read(txns, &written)?;
        Some(registers)
    }

    /// The writer of each value, if each was written to its key only once.
    fn write(&mut self, txns: &Transactions) -> Option<Table> {
        let writes = txns
            .all_micro_ops()
            .iter()
            .filter(|op| op.kind == MicroOpKind::Write);
        let mut written = Table::of(self.keys, writes.map(|op| (op.key, op.value)));
        let mut own = vec![UNOWNED; self.keys];
        for txn in 0..self.len() as u32 {
            let by = match self.outcomes[txn as usize] {
                Outcome::Fail => HIDDEN,
                _ => txn,
            };
            for op in txns
                .micro_ops(txn)
                .iter()
                .filter(|op| op.kind == MicroOpKind::Write)
            {
                if std::mem::replace(written.slot(op.key, op.value), by) != NONE {
                    return None;
                }
                let value = op.value;
                let before = std::mem::replace(&mut own[op.key as usize], Own { txn, value });
                if before.txn == txn {
                    *written.slot(op.key, before.value) = HIDDEN;
                } else {
                    self.wrote.push(op.key);
                }
            }
            self.wrote.open().sort_unstable();
            self.wrote.close();
        }
        Some(written)
    }

    fn read(&mut self, txns: &Transactions, written: &Table) -> Option<()> {
        let initial = txns.initial().unwrap_or(NIL);
        let mut own = vec![UNOWNED; self.keys];
        for txn in 0..self.len() as u32 {
            // The reads of the others are unknown.
            let micro_ops = match self.is_ok(txn) {
                true => txns.micro_ops(txn),
                false => &[],
            };
            for op in micro_ops {
                let (key, own) = (op.key, &mut own[op.key as usize]);
                let value = match op.kind {
                    MicroOpKind::Write => {
                        *own = Own { txn, value: op.value };
                        continue;
                    }
                    MicroOpKind::ReadNil => NIL,
                    _ => op.value,
                };
                if own.txn == txn {
                    if own.value != value {
                        return None;
                    }
                    continue;
                }
                let writer = written.find(key, value);
                if value == initial {
                    // The read is ambiguous if that value was also written.
                    if writer != NONE {
                        return None;
                    }
                } else if writer == NONE || writer == HIDDEN || writer == txn {
                    return None;
                } else if !self.is_ok(writer) {
                    self.is_shown[writer as usize] = true;
                }
                self.seen.push(Seen { key, writer });
            }
            self.seen.close();
        }
        Some(())
    }

    pub(super) fn len(&self) -> usize {
        self.outcomes.len()
    }

    /// Whether a transaction completed successfully.
    pub(super) fn is_ok(&self, txn: u32) -> bool {
        self.outcomes[txn as usize] == Outcome::Ok
    }

    /// Whether it is known to have taken effect.
    pub(super) fn took_effect(&self, txn: u32) -> bool {
        self.is_ok(txn) || self.is_shown[txn as usize]
    }

    pub(super) fn sessions(&self) -> usize {
        self.session.iter().max().map_or(0, |last| *last as usize + 1)
    }

    /// The transactions of each session, in order.
    pub(super) fn by_session(&self) -> Lists<u32> {
        Lists::group(self.sessions(), || self.session.iter().copied().zip(0..))
    }
}
