//! Refutes ordered sequential consistency without versions.
//!
//! That model orders writes by real time, so a write that returned before another was invoked is the older of the two. A process
//! that has seen the newer value must not read the older one afterwards.

use rustc_hash::FxHashMap;

use super::finding::Known;
use crate::counterexample::{AnomalyClass, Counterexample};
use crate::history::{Key, Outcome, ProcessId};
use crate::ledger::{observed, shown, written};

/// The first read that goes back in time.
pub(super) fn check(known: &Known<'_>) -> Option<Counterexample> {
    let ledger = &known.ledger;
    let only_write = |key, value| Some(ledger.writers(key, value).filter(|it| it.count == 1)?.first);
    let completed = known.ops().filter(|(_, op)| op.outcome != Outcome::Info);
    let mut order: Vec<(u64, u32)> = completed.map(|(at, op)| (op.invoked_ns, at)).collect();
    order.sort_unstable();
    // The latest invocation of a write that each process has seen, and the op that showed its value.
    let mut floors: FxHashMap<(ProcessId, Key), (u64, u32)> = FxHashMap::default();
    for (_, position) in order {
        let op = ledger.op(position);
        if let (Some(seen), Some(&(floor_ns, earlier))) = (observed(op), floors.get(&(op.process, op.key))) {
            let is_older = seen.is_none_or(|value| {
                let write = only_write(op.key, value).map(|write| ledger.op(write));
                write.is_some_and(|write| write.outcome == Outcome::Ok && write.end_ns() < floor_ns)
            });
            if is_older {
                return Some(violation(known, earlier, position));
            }
        }
        if let Some(write) = shown(op).flatten().and_then(|value| only_write(op.key, value)) {
            let new = (ledger.op(write).invoked_ns, position);
            let floor = floors.entry((op.process, op.key)).or_insert(new);
            if new.0 > floor.0 {
                *floor = new;
            }
        }
    }
    None
}

fn violation(known: &Known<'_>, earlier: u32, later: u32) -> Counterexample {
    let teller = known.teller();
    let reason = format!(
        "{}, but before that {}, which is a newer value",
        teller.sentence(later),
        teller.deed(earlier)
    );
    let class = match written(known.ledger.op(earlier)) {
        Some(_) => AnomalyClass::OwnWriteUnseen,
        None => AnomalyClass::NonMonotonicReads,
    };
    known.violation(class, later, &[earlier], reason)
}
