//! State machine safety: no two nodes commit or apply different entries at the same position (Raft §5.4.3).
//! ZAB calls this agreement and total order.

use std::ops::RangeInclusive;

use rustc_hash::FxHashMap;

use super::{Committed, CommittedEntry, Violation, is_same};
use crate::{EntryView, NodeId, Terminology, Version};

#[derive(Debug)]
pub(super) struct StateMachineSafety {
    terminology: Terminology,
    applied: FxHashMap<Version, u64>,
    /// A digest of the entire state at each version.
    states: FxHashMap<Version, u64>,
}

impl StateMachineSafety {
    pub(super) fn new(terminology: Terminology) -> Self {
        Self {
            terminology,
            applied: FxHashMap::default(),
            states: FxHashMap::default(),
        }
    }

    /// Checks the positions `newly_committed`, which a node in `term` has just learned are committed. The first node to
    /// learn of a commit is the leader that made it, so its term is recorded as the commit's.
    pub(super) fn committed(
        &self,
        node: NodeId,
        term: u64,
        newly_committed: RangeInclusive<u64>,
        log: &[EntryView],
        committed: &mut Committed,
    ) -> Result<(), Violation> {
        for position in newly_committed {
            let held = usize::try_from(position - 1).ok().and_then(|at| log.get(at));
            // Entries that arrived in a snapshot were never observed in this log.
            let Some(view) = held.copied().filter(|view| view.term != 0) else {
                continue;
            };
            match committed.get(position) {
                None if position == committed.last() + 1 => {
                    committed.entries.push(CommittedEntry { view, in_term: term });
                }
                None => {}
                Some(known) if is_same(known.view, view, self.terminology) => {}
                Some(_) if !self.terminology.has_log_matching => {
                    let (noun, position) = (
                        self.terminology.entry,
                        (self.terminology.format_position)(view.version),
                    );
                    return self.violation(format!(
                        "{node} committed a different {noun} at {position} than was committed there before"
                    ));
                }
                Some(known) => {
                    let Terminology {
                        entry: noun,
                        term: of,
                        format_position,
                        ..
                    } = self.terminology;
                    return self.violation(format!(
                        "{node} committed an {noun} of {of} {} at {}, where one of {of} {} at {} was committed before",
                        view.term,
                        format_position(view.version),
                        known.view.term,
                        format_position(known.view.version)
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks a snapshot that a node took or restored at `version`.
    pub(super) fn state_at(&mut self, node: NodeId, version: Version, digest: u64) -> Result<(), Violation> {
        if *self.states.entry(version).or_insert(digest) == digest {
            return Ok(());
        }
        let position = (self.terminology.format_position)(version);
        self.violation(format!(
            "{node} has a snapshot at {position} that differs from another at the same position"
        ))
    }

    pub(super) fn applied(&mut self, node: NodeId, version: Version, digest: u64) -> Result<(), Violation> {
        if *self.applied.entry(version).or_insert(digest) == digest {
            return Ok(());
        }
        let position = (self.terminology.format_position)(version);
        self.violation(format!(
            "{node} applied a different command at {position} than was applied there before"
        ))
    }

    fn violation(&self, description: String) -> Result<(), Violation> {
        Err(Violation {
            invariant: self.terminology.agreement,
            description,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::invariants::TERMINOLOGY;

    #[test]
    fn what_is_committed_once_is_committed_for_all() {
        let view = |digest| EntryView {
            term: 1,
            version: Version(digest),
            digest,
        };
        let (invariant, mut committed) = (StateMachineSafety::new(TERMINOLOGY), Committed::default());
        let mut commit = |node, log: &[EntryView], up_to| {
            invariant.committed(NodeId(node), 1, 1..=up_to, log, &mut committed)
        };
        assert!(commit(1, &[view(7), view(8)], 2).is_ok());
        assert!(commit(2, &[view(7), view(9)], 1).is_ok());
        assert!(commit(2, &[view(7), view(9)], 2).is_err());
    }

    #[test]
    fn independent_slots_may_hold_one_value_under_different_terms() {
        let terminology = Terminology {
            has_log_matching: false,
            ..TERMINOLOGY
        };
        let held = |term, digest| EntryView {
            term,
            version: Version(1),
            digest,
        };
        let (invariant, mut committed) = (StateMachineSafety::new(terminology), Committed::default());
        let mut commit =
            |node, view: EntryView| invariant.committed(NodeId(node), 9, 1..=1, &[view], &mut committed);
        assert!(commit(1, held(1, 7)).is_ok());
        assert!(commit(2, held(2, 7)).is_ok());
        assert!(commit(3, held(2, 8)).is_err());
    }

    #[test]
    fn what_is_applied_once_is_applied_by_all() {
        let mut invariant = StateMachineSafety::new(TERMINOLOGY);
        assert!(invariant.applied(NodeId(1), Version(3), 7).is_ok());
        assert!(invariant.applied(NodeId(2), Version(3), 7).is_ok());
        assert!(invariant.applied(NodeId(2), Version(3), 8).is_err());
    }
}
