//! The validator of proofs by a sub-history. It checks that the sub-history has no linearization, and that the omitted
//! operations are not the reason. The argument is in [`super`].

use super::Refusal;
use super::search::{Searched, search};
use crate::model::{Model, TimedOp};

/// The memory limit of the search, in bytes.
const BYTES_MAX: usize = 512 << 20;

/// An op that was kept.
pub(crate) struct Kept<O> {
    /// Its position among the operations of its object.
    pub(crate) place: usize,
    /// The operation, after any weakening.
    pub(crate) op: O,
    /// Whether it is treated as indeterminate.
    pub(crate) pending: bool,
}

/// Checks that the `kept` operations, and therefore all `ops`, have no linearization. `may_be_left_out` applies rules
/// 3 to 6 and 9 to an omitted operation. `name` maps a position to its index.
#[inline(never)]
pub(crate) fn refute<M: Model>(
    model: &M,
    ops: &[TimedOp<M::Op>],
    kept: &[Kept<M::Op>],
    may_be_left_out: &dyn Fn(&TimedOp<M::Op>) -> bool,
    name: &dyn Fn(usize) -> u32,
) -> Result<(), Refusal> {
    let mut is_kept = vec![false; ops.len()];
    let mut part: Vec<TimedOp<M::Op>> = Vec::with_capacity(kept.len());
    for one in kept {
        if std::mem::replace(&mut is_kept[one.place], true) {
            let why = format!("op {} appears twice", name(one.place));
            return Err(Refusal::DoesNotFollow(why));
        }
        let recorded = &ops[one.place];
        part.push(TimedOp {
            op: one.op.clone(),
            start_ns: recorded.start_ns,
            end_ns: recorded.end_ns.filter(|_| !one.pending),
        });
    }
    let until = part.iter().filter_map(|op| op.end_ns).max();
    let by_then = |op: &TimedOp<M::Op>| until.is_some_and(|until| op.start_ns <= until);
    for (place, op) in ops.iter().enumerate() {
        if !is_kept[place] && by_then(op) && !may_be_left_out(op) {
            return Err(Refusal::LeftOut(name(place)));
        }
    }
    match search(model, &part, BYTES_MAX) {
        Searched::None => Ok(()),
        Searched::Found => Err(Refusal::Linearizable(part.len())),
        Searched::TooMuch => Err(Refusal::Undecided(format!(
            "the search over the orders of its {} ops reached its limit",
            part.len()
        ))),
    }
}
