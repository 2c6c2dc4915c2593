//! Decides the history of a key without a search, if only one op can have written each piece that was read.
//!
//! The gets then fix the order of an *epoch*: a put, or the initial state, with the appends that follow it and the gets between them.
//! Nothing can come within an epoch, and an update that no get saw is an epoch by itself. Epochs are therefore ordered like the
//! zones of a register (Gibbons and Korach, 1997), and the history is linearizable if and only if that order respects real time.

use rustc_hash::FxHashMap;

use super::super::sequence::{EMPTY, Tree};
use super::Op;
use crate::lower::NEVER;
use crate::model::{Shortcut, TimedOp};
use crate::sort::SortByInts;

/// No op, or no node.
const NONE: u32 = u32::MAX;
/// More than one op.
const SEVERAL: u32 = u32::MAX - 1;

/// `None` if the gets do not identify the updates. Each append has at most one element.
pub(super) fn decide(tree: &Tree, ops: &[TimedOp<Op>]) -> Option<Shortcut> {
    let (mut appends, mut puts) = (FxHashMap::default(), FxHashMap::default());
    let mut gets: Vec<Vec<u32>> = vec![Vec::new(); tree.len()];
    for (at, op) in (0..).zip(ops) {
        let known = match &op.op {
            Op::Is(node) => {
                gets[*node as usize].extend(op.end_ns.map(|_| at));
                continue;
            }
            Op::Put(EMPTY) => return None,
            Op::Put(node) => puts.entry(*node),
            Op::Append(piece) => match piece.first() {
                Some(piece) => appends.entry(*piece),
                None if op.end_ns.is_none() => continue,
                None => return None,
            },
        };
        known.and_modify(|op| *op = SEVERAL).or_insert(at);
    }
    // For each node that was read or precedes one, the append that follows it. A child has a greater number than its parent.
    let (mut next, mut firsts) = (vec![(NONE, NONE); tree.len()], vec![(NONE, EMPTY)]);
    let (mut is_used, mut is_refuted) = (vec![false; ops.len()], false);
    for node in (1..tree.len() as u32).rev() {
        if gets[node as usize].is_empty() && next[node as usize].1 == NONE {
            continue;
        }
        let (parent, piece) = tree.last(node)?;
        let append = appends.get(&piece).copied();
        let op = match (append, puts.get(&node).copied()) {
            (Some(SEVERAL), _) | (_, Some(SEVERAL)) | (Some(_), Some(_)) => return None,
            (None, None) => return Some(Shortcut::NotLinearizable(Vec::new())),
            (Some(op), None) | (None, Some(op)) => op,
        };
        // This proves nothing until the nodes before it turn out to be unambiguous too.
        is_refuted |= std::mem::replace(&mut is_used[op as usize], true);
        match append {
            Some(_) => is_refuted |= std::mem::replace(&mut next[parent as usize], (op, node)).1 != NONE,
            None => firsts.push((op, node)),
        }
    }
    let mut epochs: Vec<Vec<u32>> = Vec::new();
    for first in firsts {
        let steps = std::iter::successors(Some(first), |(_, node)| {
            Some(next[*node as usize]).filter(|step| step.1 != NONE)
        });
        let mut epoch = Vec::new();
        for (op, node) in steps {
            gets[node as usize].sort_by_ints(|get| ops[*get as usize].start_ns);
            epoch.extend((op != NONE).then_some(op).iter().chain(&gets[node as usize]));
        }
        epochs.push(epoch);
    }
    let unseen = (0..)
        .zip(ops)
        .filter(|(at, op)| op.end_ns.is_some() && !is_used[*at as usize] && !matches!(op.op, Op::Is(_)));
    epochs.extend(unseen.map(|(at, _)| vec![at]));
    let interval = |op: &u32| {
        (
            ops[*op as usize].start_ns,
            ops[*op as usize].end_ns.unwrap_or(NEVER),
        )
    };
    let mut zones: Vec<(u64, bool, usize)> = Vec::new();
    for (at, epoch) in epochs.iter().enumerate().skip(1) {
        let (start, end) = epoch
            .iter()
            .map(interval)
            .fold((0, NEVER), |all, op| (all.0.max(op.0), all.1.min(op.1)));
        zones.push((start.min(end), end < start, at));
    }
    zones.sort_by_ints(|(time, is_forward, _)| (*time, *is_forward));
    let mut order = std::mem::take(&mut epochs[0]);
    zones.iter().for_each(|(.., at)| order.append(&mut epochs[*at]));
    let mut now = 0;
    for (start, end) in order.iter().map(interval) {
        now = now.max(start);
        is_refuted |= end < now;
    }
    Some(if is_refuted {
        Shortcut::NotLinearizable(Vec::new())
    } else {
        Shortcut::Linearizable(order)
    })
}
