//! Splits the strings that were read into the pieces that were written.
//!
//! If no string can be split in two ways, a history is linearizable exactly if it is with each piece as one element of a list.

use rustc_hash::FxHashMap;

use super::super::sequence::{EMPTY, Tree};
use super::Request;
use crate::model::TimedOp;

/// The attempt ends after this many steps for each element of the strings, since pieces that overlap can take quadratic time.
const STEPS_PER_ELEMENT: usize = 8;

/// Rewrites `ops` to use the numbers of pieces, and returns the text of each. A string that cannot be split becomes a piece that no op
/// writes. Changes nothing and returns `None` if a string is ambiguous.
pub(super) fn split(ops: &mut [TimedOp<Request>]) -> Option<Vec<Vec<u32>>> {
    // The pieces are stored backward, so that those which end at a node of `read` are found by walking toward its root.
    let (mut read, mut written, mut texts) = (Tree::default(), Tree::default(), Vec::new());
    let mut pieces: FxHashMap<u32, u32> = FxHashMap::default();
    let mut of_updates = Vec::new();
    for op in ops.iter() {
        if let Request::Put(text) | Request::Append(text) = &op.op {
            let node = written.insert(EMPTY, &text.iter().rev().copied().collect::<Vec<_>>());
            of_updates.push((node != EMPTY).then(|| {
                *pieces.entry(node).or_insert_with(|| {
                    texts.push(text.clone());
                    texts.len() as u32 - 1
                })
            }));
        }
    }
    let gets = read.insert_all(ops.iter().filter_map(|op| op.op.got()));
    // For each node: in how many ways it can be split, up to two, and the node before its last piece, with that piece.
    let mut splits = vec![(1_u8, EMPTY, 0)];
    let mut steps = STEPS_PER_ELEMENT * (read.len() + written.len());
    for node in 1..read.len() as u32 {
        let (mut split, mut before, mut suffix) = ((0, EMPTY, 0), node, EMPTY);
        while let Some((parent, element)) = read.last(before)
            && let Some(longer) = written.child(suffix, element)
        {
            (before, suffix, steps) = (parent, longer, steps.checked_sub(1)?);
            if let (ways @ 1.., Some(piece)) = (splits[before as usize].0, pieces.get(&suffix)) {
                split = ((split.0 + ways).min(2), before, *piece);
            }
        }
        splits.push(split);
    }
    if gets.iter().any(|node| splits[*node as usize].0 > 1) {
        return None;
    }
    let (mut gets, mut of_updates) = (gets.into_iter(), of_updates.into_iter());
    for op in ops {
        match &mut op.op {
            Request::Put(text) | Request::Append(text) => *text = of_updates.next()?.into_iter().collect(),
            Request::Get(text) => {
                let (mut node, full_text) = (gets.next()?, std::mem::take(text));
                if splits[node as usize].0 == 0 {
                    text.push(texts.len() as u32);
                    texts.push(full_text);
                    continue;
                }
                while node != EMPTY {
                    let (_, before, piece) = splits[node as usize];
                    text.push(piece);
                    node = before;
                }
                text.reverse();
            }
        }
    }
    Some(texts)
}
