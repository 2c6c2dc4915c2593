//! The reads after the end of the load.

use std::collections::{BTreeMap, BTreeSet};

use super::Circumstances;
use super::updates::{Updates, found};
use crate::history::{Action, Key, NodeName, Op};

/// The error code with which a node rejects a request that it has not executed.
const TEMPORARILY_UNAVAILABLE: u16 = 11;

pub(super) struct FinalReads<'a> {
    /// The nodes that may hold data. The standbys of many systems reject every read, so they do not count.
    pub(super) nodes: BTreeSet<NodeName>,
    /// The successful reads of each key, with their positions.
    pub(super) by_key: BTreeMap<Key, Vec<(u32, &'a Op)>>,
}

impl<'a> FinalReads<'a> {
    pub(super) fn of(updates: &Updates<'a>, run: &Circumstances) -> Self {
        let mut nodes = BTreeSet::from_iter(updates.ops().filter_map(|(_, op)| op.node));
        let (mut rejects, mut by_key) = (BTreeMap::new(), BTreeMap::<Key, Vec<_>>::new());
        for (at, op) in updates
            .ops()
            .filter(|(_, op)| op.action == Action::Read && run.is_final(op))
        {
            *rejects.entry(op.node).or_insert(true) &= op.error == Some(TEMPORARILY_UNAVAILABLE);
            by_key
                .entry(op.key)
                .or_default()
                .extend(found(op).map(|_| (at, op)));
        }
        nodes.retain(|node| rejects.get(&Some(*node)) != Some(&true));
        Self { nodes, by_key }
    }
}
