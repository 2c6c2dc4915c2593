//! The properties beyond agreement that a primary-backup system requires of its broadcast (ZAB's DSN paper,
//! §III).
//!
//! - *Integrity*: a log contains only transactions that the primary of their epoch broadcast.
//! - *Local primary order*: a primary's transactions appear in broadcast order, without gaps.
//! - *Global primary order*: an earlier primary's transactions precede those of a later primary.

use rustc_hash::FxHashMap;

use super::Violation;
use crate::{EntryView, NodeId, Terminology};

#[derive(Debug)]
pub(super) struct PrimaryOrder {
    terminology: Terminology,
    /// Maps an epoch and a digest to the transaction's zero-based index in its primary's broadcast order.
    broadcasts: FxHashMap<(u64, u64), u64>,
    /// The number of broadcasts in each epoch.
    counts: FxHashMap<u64, u64>,
}

impl PrimaryOrder {
    pub(super) fn new(terminology: Terminology) -> Self {
        Self {
            terminology,
            broadcasts: FxHashMap::default(),
            counts: FxHashMap::default(),
        }
    }

    /// Checks a log from index `changed_from` on. Entries that the node appended in an epoch that it `leads`
    /// count as broadcast.
    pub(super) fn check(
        &mut self,
        node: NodeId,
        log: &[EntryView],
        changed_from: usize,
        leads: impl Fn(u64) -> bool,
    ) -> Result<(), Violation> {
        for (at, entry) in log.iter().enumerate().skip(changed_from) {
            // Entries of epoch 0 were never observed, because a snapshot replaced them.
            if entry.term == 0 {
                continue;
            }
            let key = (entry.term, entry.digest);
            if leads(entry.term) && !self.broadcasts.contains_key(&key) {
                let count = self.counts.entry(entry.term).or_default();
                self.broadcasts.insert(key, *count);
                *count += 1;
            }
            let Some(number) = self.broadcasts.get(&key).copied() else {
                return self.violation(
                    "integrity",
                    node,
                    entry,
                    "which the leader of that epoch never broadcast",
                );
            };
            let before = at
                .checked_sub(1)
                .map(|before| log[before])
                .filter(|before| before.term != 0);
            match before {
                Some(before) if before.term > entry.term => {
                    return self.violation("primary-order", node, entry, "after one from a later epoch");
                }
                Some(before) if before.term == entry.term => {
                    let previous = self.broadcasts.get(&(before.term, before.digest));
                    if previous.map(|previous| previous + 1) != Some(number) {
                        return self.violation(
                            "primary-order",
                            node,
                            entry,
                            "after a different one than its leader broadcast before it",
                        );
                    }
                }
                _ if number != 0 && (before.is_some() || at == 0) => {
                    return self.violation(
                        "primary-order",
                        node,
                        entry,
                        "without what its leader broadcast before",
                    );
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn violation(
        &self,
        invariant: &'static str,
        node: NodeId,
        entry: &EntryView,
        how: &str,
    ) -> Result<(), Violation> {
        let Terminology {
            entry: noun,
            format_position,
            ..
        } = self.terminology;
        let description = format!(
            "{node} holds the {noun} at {}, {how}",
            format_position(entry.version)
        );
        Err(Violation {
            invariant,
            description,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Version;
    use crate::sim::invariants::TERMINOLOGY;

    fn log(entries: &[(u64, u64)]) -> Vec<EntryView> {
        let entry = |(term, digest): &(u64, u64)| EntryView {
            term: *term,
            version: Version(*digest),
            digest: *digest,
        };
        entries.iter().map(entry).collect()
    }

    /// Two epochs: in each, a leader broadcasts two transactions.
    fn two_epochs() -> PrimaryOrder {
        let mut invariant = PrimaryOrder::new(TERMINOLOGY);
        let first = log(&[(1, 10), (1, 11)]);
        let second = log(&[(1, 10), (2, 20), (2, 21)]);
        assert!(invariant.check(NodeId(1), &first, 0, |term| term == 1).is_ok());
        assert!(invariant.check(NodeId(2), &second, 0, |term| term == 2).is_ok());
        invariant
    }

    fn violation(entries: &[(u64, u64)]) -> Option<&'static str> {
        let found = two_epochs().check(NodeId(3), &log(entries), 0, |_| false);
        found.err().map(|violation| violation.invariant)
    }

    #[test]
    fn followers_hold_what_leaders_broadcast_in_their_order() {
        assert_eq!(violation(&[(1, 10), (1, 11), (2, 20), (2, 21)]), None);
        assert_eq!(
            violation(&[(0, 0), (2, 21)]),
            None,
            "a snapshot stands for what came before"
        );
        assert_eq!(violation(&[(1, 10), (2, 22)]), Some("integrity"));
        assert_eq!(
            violation(&[(1, 10), (2, 21)]),
            Some("primary-order"),
            "a gap at the start of an epoch"
        );
        assert_eq!(
            violation(&[(1, 11)]),
            Some("primary-order"),
            "a gap at the start of all"
        );
        assert_eq!(violation(&[(1, 11), (1, 10)]), Some("primary-order"), "swapped");
        assert_eq!(
            violation(&[(1, 10), (2, 20), (1, 11)]),
            Some("primary-order"),
            "epochs swapped"
        );
    }
}
