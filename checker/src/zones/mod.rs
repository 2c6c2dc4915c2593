//! The zone algorithm: checks linearizability of a register with unique values in O(n log n).
//!
//! This follows Gibbons and Korach, "Testing shared memories" (SIAM J. Comput. 1997), section 3, extended with
//! cas. If every value is written once, a linearization holds each value for a single interval, so the *cluster*
//! of a value (its write and all ops that observe it) is contiguous. A successful cas from `a` to `b` ends the
//! interval of `a` and begins that of `b`, so the cluster of `b` directly follows that of `a`. A maximal chain of
//! such clusters is a *block*. Its internal order is fixed and is checked in one pass ([`blocks`]).
//!
//! Block A must precede block B iff some op of A precedes some op of B, that is, iff `f_A < s_B`, where `f` is
//! the earliest finish and `s` the latest start of a block. Any cycle of such constraints contains a two-cycle:
//! if `f_i < s_{i+1}` and there is no two-cycle, so `s_i <= f_{i+1}`, then `f_i < s_{i+1} <= f_{i+2}`, and
//! repeating this around the cycle gives `f_i < f_i`. It is therefore enough to check pairs, which is done with
//! intervals ([`order`]). A block is a *forward zone* `[f, s]` if `f < s`, and otherwise a *backward zone*
//! `[s, f]`. There is a two-cycle iff two forward zones overlap or a backward zone lies inside a forward one.
//!
//! Nil is treated as a value that was written before all ops. An indeterminate op counts iff its value was
//! observed, directly or through further cas. It must then have taken effect, but its end is unbounded. If its
//! value was not observed, the op is omitted, because only a write could follow it.

mod blocks;
mod clusters;
mod linearization;
mod order;
mod witness;

use blocks::Blocks;
use clusters::Clusters;
pub(crate) use linearization::linearize;

use crate::lower::KeyOps;

/// The maximum number of violations per key for which evidence is collected. The smallest is reported.
const MAX_WITNESSES: usize = 16;

/// The result of the zone algorithm for a key.
#[derive(Clone, Debug)]
pub(crate) enum ZoneResult {
    /// A value was written twice, or a failed cas requires that the register did not hold some value.
    NotApplicable,
    /// There is a linearization.
    Linearizable,
    /// There is no linearization. Contains at least one set of ops that proves it.
    Violations(Vec<Witness>),
}

/// Ops that have no linearization, regardless of the other ops. They are identified by their positions in the
/// key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Witness {
    /// In ascending order.
    pub(crate) ops: Vec<u32>,
    /// The cas among them that count as plain writes, so that their expected values are ignored.
    pub(crate) as_writes: Vec<u32>,
}

/// A contradiction, with the positions of the ops involved.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Violation {
    /// No register can return this response.
    Never(u32),
    /// The op observes a value that was never written.
    NoWriter(u32),
    /// Two successful cas from one value.
    TwoCas(u32, u32),
    /// A member of a chain of cas that has no root.
    Cycle(u32),
    /// `later` comes after `earlier` in the chain of their block, but returned before that was invoked.
    Inner { earlier: u32, later: u32 },
    /// `first.0` precedes `second.1`, and `second.0` precedes `first.1`, in two blocks.
    Cross { first: (u32, u32), second: (u32, u32) },
}

/// Checks the ops of a key.
pub(crate) fn check(key: &KeyOps) -> ZoneResult {
    let Some(clusters) = Clusters::new(key) else {
        return ZoneResult::NotApplicable;
    };
    let mut violations = clusters.violations();
    // Blocks are only defined if the chains are consistent.
    let blocks = if violations.is_empty() {
        let blocks = Blocks::new(key, &clusters, &mut violations);
        order::check(&blocks, &mut violations);
        Some(blocks)
    } else {
        None
    };
    if violations.is_empty() {
        return ZoneResult::Linearizable;
    }
    violations.truncate(MAX_WITNESSES);
    let witnesses = violations
        .iter()
        .map(|v| witness::collect(key, &clusters, blocks.as_ref(), v));
    ZoneResult::Violations(witnesses.collect())
}
