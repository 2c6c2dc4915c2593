//! Builds the linearization of a key that the zone algorithm has found linearizable.
//!
//! Sorting blocks by the lower end of their zones, `min(f, s)`, with forward zones last among ties, gives a topological
//! order of all constraints. Proof: suppose that A must precede B, so `f_A < s_B`, and B need not precede A, so
//! `s_A <= f_B`. If the lower end of B is `s_B`, the lower end of A is smaller, because `f_A` is. Otherwise it is
//! `f_B < s_B`, and B is forward. The lower end of A is then at most `s_A <= f_B`. If the two are equal, then
//! `s_A <= f_A`, so A is not forward.

use super::blocks::Blocks;
use super::clusters::{Clusters, NONE};
use crate::lower::KeyOps;

/// An order of the positions of `key`'s ops that is a linearization if one exists. Returns `None` if the zone algorithm
/// does not apply. Indeterminate ops whose effect was not observed are omitted. Takes O(n log n).
pub(crate) fn linearize(key: &KeyOps) -> Option<Vec<u32>> {
    let clusters = Clusters::new(key)?;
    let blocks = Blocks::new(key, &clusters, &mut Vec::new());
    let mut order: Vec<u32> = (0..key.ops.len() as u32)
        .filter(|op| block_of(key, &clusters, &blocks, *op).is_some())
        .collect();
    order.sort_by_cached_key(|op| {
        let block = block_of(key, &clusters, &blocks, *op).unwrap_or(NONE);
        let zone = &blocks.blocks[block as usize];
        let effect = key.ops[*op as usize].effect;
        // Within a block, order by value. The op that writes a value comes first, then the others by start time.
        let value = effect.writes().or(effect.observes()).unwrap_or(NONE);
        (
            zone.finish.min(zone.start),
            zone.finish < zone.start,
            block,
            blocks.place[value as usize],
            effect.writes().is_none(),
            *op,
        )
    });
    Some(order)
}

/// The block of an op, or `None` if the op need not have taken effect.
fn block_of(key: &KeyOps, clusters: &Clusters, blocks: &Blocks, op: u32) -> Option<u32> {
    let effect = key.ops[op as usize].effect;
    let value = effect.writes().or(effect.observes())? as usize;
    Some(blocks.block_of[value]).filter(|block| clusters.needed[value] && *block != NONE)
}
