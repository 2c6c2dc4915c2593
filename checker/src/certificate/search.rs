//! The validator's own exhaustive search (Wing and Gong, "Testing and verifying concurrent objects", JPDC 1993),
//! memoized on the set of linearized operations and the state.

use std::collections::HashSet;

use crate::model::{Model, TimedOp};

/// The memory of an entry, excluding its state and operations.
const ENTRY_BYTES: usize = 64;

/// What a search found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Searched {
    /// There is a linearization.
    Found,
    /// There is none.
    None,
    /// The bound was reached.
    TooMuch,
}

/// Searches for a linearization of `ops`, until the visited states take more than `bytes_max`.
pub(crate) fn search<M: Model>(model: &M, ops: &[TimedOp<M::Op>], bytes_max: usize) -> Searched {
    let none_done = vec![0_u64; ops.len().div_ceil(64)];
    let mut seen: HashSet<(M::State, Vec<u64>)> = HashSet::new();
    let mut to_do = vec![(model.initial(), none_done)];
    let mut bytes = 0;
    while let Some((state, done)) = to_do.pop() {
        if bytes > bytes_max {
            return Searched::TooMuch;
        }
        let is_open = |at: usize| done[at / 64] & (1 << (at % 64)) == 0;
        // The earliest completion among the remaining operations. Anything invoked later cannot precede that
        // one.
        let open_ends = (0..ops.len())
            .filter(|at| is_open(*at))
            .filter_map(|at| ops[at].end_ns);
        let Some(first_return) = open_ends.min() else {
            return Searched::Found;
        };
        let may_come = |at: &usize| is_open(*at) && ops[*at].start_ns <= first_return;
        for at in (0..ops.len()).filter(may_come) {
            // Equal ops of unknown outcome that have been invoked can swap places, so one of them is enough.
            let is_alike = |other: usize| ops[other].end_ns.is_none() && ops[other].op == ops[at].op;
            if ops[at].end_ns.is_none() && (0..at).filter(may_come).any(is_alike) {
                continue;
            }
            for after in model.step(&state, &ops[at].op) {
                let mut done = done.clone();
                done[at / 64] |= 1 << (at % 64);
                let size = ENTRY_BYTES + 2 * (8 * done.len() + model.state_bytes(&after));
                if seen.insert((after.clone(), done.clone())) {
                    bytes += size;
                    to_do.push((after, done));
                }
            }
        }
    }
    Searched::None
}

#[cfg(test)]
mod tests {
    use super::{Searched, search};
    use crate::model::{Model, TimedOp};

    /// A counter with additions of any amount, and reads.
    struct Sum;

    #[derive(Clone, PartialEq, Eq, Hash)]
    enum Op {
        Add(u32),
        Read(u32),
    }

    impl Model for Sum {
        type State = u32;
        type Op = Op;

        fn initial(&self) -> u32 {
            0
        }

        fn step(&self, sum: &u32, op: &Op) -> Vec<u32> {
            match op {
                Op::Add(more) => vec![sum + more],
                Op::Read(seen) => (seen == sum).then_some(*sum).into_iter().collect(),
            }
        }
    }

    #[test]
    fn a_search_ends_with_a_result_or_at_its_limit() {
        let op = |op, start_ns, end_ns| TimedOp { op, start_ns, end_ns };
        // Sixteen indeterminate ops allow 2^16 sums, none of which is the observed one.
        let adds = (0..16).map(|bit| op(Op::Add(2 << bit), 0, None));
        let mut ops: Vec<TimedOp<Op>> = adds.collect();
        ops.push(op(Op::Read(1), 5, Some(9)));
        assert_eq!(search(&Sum, &ops, 1 << 16), Searched::TooMuch);
        assert_eq!(search(&Sum, &ops, usize::MAX), Searched::None);
        ops[16].op = Op::Read(6);
        assert_eq!(search(&Sum, &ops, usize::MAX), Searched::Found);
        // A read cannot observe an addition that began after it returned.
        ops[0].start_ns = 10;
        assert_eq!(search(&Sum, &ops, usize::MAX), Searched::None);
    }
}
