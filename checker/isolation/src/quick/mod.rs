//! Fast proofs that register transactions satisfy a weak level. If none is found, [`crate::decide`] determines whether
//! the level is violated.
//!
//! The write order that the level implies is inferred as in AWDIT (Møldrup and Pavlogiannis, 2025), and the level holds
//! if it has no contradiction. A transaction's reads also serve as its list of predecessors, so no graph is built.

mod before;
mod causal;
mod reads;
mod registers;

use splitbrain_checker::codec::Transactions;

use crate::graph::TXNS_MAX;
use crate::level::{Isolation, Level, Order};
use crate::limits::Limits;
use before::{Inferred, Known};
use registers::Registers;

/// The memory per transaction and per micro-op, in bytes.
const BYTES_PER_TXN: usize = 40;
const BYTES_PER_MICRO_OP: usize = 16;

/// Whether these transactions provably satisfy `level`. `false` is inconclusive.
pub(crate) fn is_kept(txns: &Transactions, level: Level, limits: &Limits) -> bool {
    let is_for_us = level.isolation.is_quick() && level.order != Order::RealTime && txns.len() <= TXNS_MAX;
    is_for_us && prove(txns, level, limits).is_some()
}

fn prove(txns: &Transactions, level: Level, limits: &Limits) -> Option<()> {
    let bytes = BYTES_PER_TXN * txns.len() + BYTES_PER_MICRO_OP * txns.all_micro_ops().len();
    limits.check(bytes).ok()?;
    let registers = Registers::of(txns)?;
    let known = Known::of(&registers, level.order == Order::Session);
    let mut inferred = Inferred::of(registers.len());
    match level.isolation {
        Isolation::MonotonicAtomicView => reads::compare(&registers, false, &mut inferred)?,
        Isolation::ReadAtomic => {
            reads::compare(&registers, true, &mut inferred)?;
            if level.order == Order::Session {
                reads::compare_with_session(&registers, &mut inferred)?;
            }
        }
        Isolation::Causal => causal::infer(&known, &mut inferred, limits)?,
        // These levels require only acyclic information flow.
        _ => {}
    }
    limits.check(bytes + inferred.bytes()).ok()?;
    known.sorted(&inferred).map(drop)
}
