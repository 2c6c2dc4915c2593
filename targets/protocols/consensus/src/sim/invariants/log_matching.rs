//! Log matching: if two logs have an entry with the same position and term, they are identical up to that
//! entry (Raft §5.3). This also holds in ZAB, where a log with a transaction of some epoch contains that
//! epoch's history up to the transaction.
//!
//! By induction, it suffices to check that all entries with the same position and term are identical, and
//! that their predecessors have the same term.

use rustc_hash::FxHashMap;

use super::Violation;
use crate::{EntryView, NodeId, Terminology};

#[derive(Debug)]
pub(super) struct LogMatching {
    terminology: Terminology,
    /// Maps a zero-based position and a term to the entry's digest and, if observed, the term of its
    /// predecessor.
    entries: FxHashMap<(usize, u64), (u64, Option<u64>)>,
}

impl LogMatching {
    pub(super) fn new(terminology: Terminology) -> Self {
        Self {
            terminology,
            entries: FxHashMap::default(),
        }
    }

    /// Checks a log from index `changed_from` on. Entries of term 0 were never observed.
    pub(super) fn check(
        &mut self,
        node: NodeId,
        log: &[EntryView],
        changed_from: usize,
    ) -> Result<(), Violation> {
        for (at, entry) in log.iter().enumerate().skip(changed_from) {
            let before = at
                .checked_sub(1)
                .map(|before| log[before].term)
                .filter(|term| *term != 0);
            let known = self
                .entries
                .entry((at, entry.term))
                .or_insert((entry.digest, before));
            let agrees = match (known.1, before) {
                (Some(known), Some(before)) => known == before,
                _ => true,
            };
            known.1 = known.1.or(before);
            if known.0 != entry.digest || !agrees {
                let Terminology {
                    entry: noun,
                    term,
                    format_position,
                    ..
                } = self.terminology;
                let description = format!(
                    "{node} holds at {} an {noun} of {term} {} that differs from another node's, or follows another \
                     {noun}",
                    format_position(entry.version),
                    entry.term
                );
                return Err(Violation {
                    invariant: self.terminology.log_matching,
                    description,
                });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Version;
    use crate::sim::invariants::TERMINOLOGY;

    fn log(entries: &[(u64, u64)]) -> Vec<EntryView> {
        entries
            .iter()
            .map(|(term, digest)| EntryView {
                term: *term,
                version: Version(0),
                digest: *digest,
            })
            .collect()
    }

    #[test]
    fn equal_positions_hold_equal_entries() {
        let mut invariant = LogMatching::new(TERMINOLOGY);
        assert!(invariant.check(NodeId(1), &log(&[(1, 7), (1, 8)]), 0).is_ok());
        assert!(invariant.check(NodeId(2), &log(&[(1, 7), (2, 9)]), 0).is_ok());
        assert!(invariant.check(NodeId(3), &log(&[(1, 7), (1, 9)]), 0).is_err());
    }

    #[test]
    fn equal_entries_follow_equal_logs() {
        let mut invariant = LogMatching::new(TERMINOLOGY);
        assert!(invariant.check(NodeId(1), &log(&[(1, 7), (3, 8)]), 0).is_ok());
        assert!(invariant.check(NodeId(2), &log(&[(2, 7), (3, 8)]), 0).is_err());
    }
}
