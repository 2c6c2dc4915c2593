//! Building and verifying certificates for the calls of one model. [`crate::certificate`] has the arguments.

use rustc_hash::FxHashSet;

use super::TimedOp;
use super::lower::{Named, Part};
use super::report::CallsCounterexample;
use crate::call::Calls;
use crate::certificate::sub_history::{Kept, refute};
use crate::certificate::{Certificate, Counted, Linearization, Proof, Refusal};
use crate::counterexample::Weakening;

/// The certificate that `orders` are linearizations of these objects.
pub(super) fn valid(labels: Vec<Option<String>>, orders: &[Vec<u32>]) -> Certificate {
    let pairs = labels.into_iter().zip(orders);
    Certificate::Valid {
        linearizations: pairs
            .map(|(object, order)| Linearization {
                object,
                order: order.clone(),
            })
            .collect(),
    }
}

/// The certificate that the calls of a counterexample have no linearization.
pub(super) fn invalid(calls: &Calls, found: &CallsCounterexample) -> Certificate {
    let counted = |call: &u32| Counted {
        op: *call,
        weakened: found.is_pending(calls, *call).then_some(Weakening::Pending),
    };
    Certificate::Invalid {
        object: found.object.clone(),
        proof: Proof::SubHistory {
            ops: found.calls.iter().map(counted).collect(),
        },
    }
}

/// Whether the calls `ops` prove that `part` is not linearizable.
pub(super) fn verify_part<M: Named>(part: &Part<M>, ops: &[Counted]) -> Result<(), Refusal> {
    let mut kept: Vec<Kept<M::Op>> = Vec::with_capacity(ops.len());
    for counted in ops {
        let place = place(&part.calls, counted.op)?;
        let pending = match counted.weakened {
            None => false,
            Some(Weakening::Pending) => true,
            Some(Weakening::AsWrite | Weakening::AsPendingWrite) => {
                return Err(Refusal::NotForModel("a cas that counts as a write"));
            }
        };
        kept.push(Kept {
            place,
            op: part.ops[place].op.clone(),
            pending,
        });
    }
    if let Some((model, kept)) = without_others(part, &kept) {
        return refute(&model, &part.ops, &kept, &|_| true, &|place| part.calls[place]);
    }
    let groups: FxHashSet<u32> = kept.iter().filter_map(|k| part.model.group(&k.op)).collect();
    let counted = timed(part, &kept);
    let has_stand_ins = |op: &TimedOp<M::Op>| {
        let effects_max = part.model.effects_max(&op.op, &counted);
        let can = |other: &&TimedOp<M::Op>| {
            other.op == op.op && other.end_ns.is_none() && other.start_ns <= op.start_ns
        };
        op.end_ns.is_none() && effects_max.is_some_and(|most| counted.iter().filter(can).count() >= most)
    };
    let may_be_left_out = |op: &TimedOp<M::Op>| {
        let is_omitted = |group: u32| !groups.contains(&group);
        part.model.is_pure(&op.op) || part.model.group(&op.op).is_some_and(is_omitted) || has_stand_ins(op)
    };
    refute(&part.model, &part.ops, &kept, &may_be_left_out, &|place| {
        part.calls[place]
    })
}

/// The `kept` operations, with their weakenings.
fn timed<M: Named>(part: &Part<M>, kept: &[Kept<M::Op>]) -> Vec<TimedOp<M::Op>> {
    let timed = |k: &Kept<M::Op>| TimedOp {
        op: k.op.clone(),
        start_ns: part.ops[k.place].start_ns,
        end_ns: part.ops[k.place].end_ns.filter(|_| !k.pending),
    };
    kept.iter().map(timed).collect()
}

/// Rules 7 and 8 of [`crate::certificate`]: the `kept` operations without the effects of all others that were invoked
/// by their last completion. `None` if the model has no such rule.
fn without_others<M: Named>(part: &Part<M>, kept: &[Kept<M::Op>]) -> Option<(M, Vec<Kept<M::Op>>)> {
    let timed = timed(part, kept);
    let until = timed.iter().filter_map(|op| op.end_ns).max();
    let places: FxHashSet<usize> = kept.iter().map(|k| k.place).collect();
    let others = part.ops.iter().enumerate();
    let others = others.filter(|(place, op)| Some(op.start_ns) <= until && !places.contains(place));
    let (model, ops) = part.model.without(&timed, &mut others.map(|(_, op)| &op.op))?;
    let again = kept.iter().zip(ops).map(|(k, op)| Kept { op: op.op, ..*k });
    Some((model, again.collect()))
}

/// The position of a call among the operations of its part.
pub(super) fn place(calls: &[u32], call: u32) -> Result<usize, Refusal> {
    calls.binary_search(&call).map_err(|_| Refusal::NoSuchOp(call))
}
