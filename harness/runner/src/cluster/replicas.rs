//! Checks that replicas with the same applied version hold the same data. Clients rarely observe divergence,
//! because they read keys that are still being written, so a divergent value is overwritten before it is
//! read.
//!
//! A node's status includes a digest of its applied state. All digests of the same version are compared,
//! regardless of the node and the time. If a system reports no digests, the final reads fetch every key from
//! every node (`load/final_reads.rs`).

use std::collections::BTreeMap;

use crate::recording::{Comparison, Mismatch};
use splitbrain_checker::history::{Key, Value};
use splitbrain_consensus::Version;
use splitbrain_service::wire::Digest;

/// How many of the latest versions keep their digests. A node that lags further is compared once it catches
/// up.
const VERSIONS_MAX: usize = 100_000;
/// The digests that the nodes have reported.
#[derive(Debug, Default)]
pub(crate) struct Digests {
    /// The first digest of each version, and the node that reported it.
    by_version: BTreeMap<Version, (String, Digest)>,
    /// How many digests were compared with that of another node.
    pub(super) compared: u64,
    /// A sentence that describes the first mismatch.
    pub(super) difference: Option<String>,
}

impl Digests {
    /// Records the digest of the state of `node` at `version`.
    pub(super) fn note(&mut self, node: &str, version: Version, digest: Digest) {
        let (first, known) = self
            .by_version
            .entry(version)
            .or_insert_with(|| (node.to_owned(), digest));
        self.compared += u64::from(first != node);
        if *known != digest {
            self.difference.get_or_insert_with(|| match first == node {
                true => format!(
                    "{node} held different data at version {} at different times",
                    version.0
                ),
                false => format!(
                    "{first} and {node} had both applied version {}, and held different data",
                    version.0
                ),
            });
        }
        if self.by_version.len() > VERSIONS_MAX {
            self.by_version.pop_first();
        }
    }
}

/// The final read of a register at one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LastRead {
    pub(crate) node: String,
    pub(crate) key: Key,
    pub(crate) value: Option<Value>,
    pub(crate) version: u64,
}

impl LastRead {
    fn describe(&self) -> String {
        let value = self.value.map_or("nil".to_owned(), |value| value.0.to_string());
        format!("{} showed {value} at version {}", self.node, self.version)
    }
}

/// The final reads of all nodes.
#[derive(Clone, Debug)]
pub(crate) struct LastReads {
    pub(crate) reads: Vec<LastRead>,
    /// The applied version of all nodes, if it is known to have been the same before and after these reads.
    pub(crate) at_rest: Option<Version>,
}

impl LastReads {
    /// Compares the reads of each key. If all nodes had applied the same version, any difference counts.
    /// Otherwise a node may be lagging, so only two values with the same version count.
    pub(crate) fn compare(&self) -> Comparison {
        let reads = &self.reads;
        // If a read is newer than the applied version, the status uses another counter, or none.
        let at_rest = self
            .at_rest
            .filter(|applied| reads.iter().all(|read| read.version <= applied.0));
        let mut first: BTreeMap<(Key, Option<u64>), &LastRead> = BTreeMap::new();
        let mut comparison = Comparison::default();
        for read in reads {
            let version = at_rest.is_none().then_some(read.version);
            let known = *first.entry((read.key, version)).or_insert(read);
            if known.node == read.node {
                continue;
            }
            comparison.compared += 1;
            if (known.value, known.version) != (read.value, read.version) {
                let when = at_rest.map_or_else(String::new, |it| {
                    format!(", though both had applied version {}", it.0)
                });
                let (one, other) = (known.describe(), read.describe());
                let values = [known.value, read.value].map(|value| value.map(|it| it.0));
                comparison.mismatches.push(Mismatch {
                    sentence: format!("of key {}, {one} and {other}{when}", read.key.0),
                    writes: at_rest.is_none().then_some((read.key.0, values)),
                });
            }
        }
        comparison
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn noted(reports: &[(&str, u64, u64)]) -> (u64, Option<String>) {
        let mut digests = Digests::default();
        for (node, version, digest) in reports {
            digests.note(node, Version(*version), Digest(*digest));
        }
        (digests.compared, digests.difference)
    }

    #[test]
    fn only_digests_of_one_version_are_compared() {
        assert_eq!(
            noted(&[("n1", 5, 1), ("n2", 6, 2), ("n1", 6, 2), ("n3", 5, 1)]),
            (2, None)
        );
        let (_, difference) = noted(&[("n1", 5, 1), ("n2", 6, 2), ("n3", 5, 3)]);
        assert_eq!(
            difference.as_deref(),
            Some("n1 and n3 had both applied version 5, and held different data")
        );
    }

    #[test]
    fn a_digest_that_changes_after_a_restart_is_a_mismatch() {
        let (compared, difference) = noted(&[("n1", 5, 1), ("n1", 5, 2)]);
        assert_eq!(compared, 0);
        assert!(
            difference
                .unwrap()
                .contains("held different data at version 5 at different times")
        );
    }

    #[test]
    fn digests_of_old_versions_are_forgotten() {
        let mut digests = Digests::default();
        (0..=VERSIONS_MAX as u64).for_each(|version| digests.note("n1", Version(version), Digest(0)));
        assert_eq!(digests.by_version.len(), VERSIONS_MAX);
        assert!(!digests.by_version.contains_key(&Version(0)));
    }

    fn read(node: &str, value: Option<i64>, version: u64) -> LastRead {
        LastRead {
            node: node.to_owned(),
            key: Key(3),
            value: value.map(Value),
            version,
        }
    }

    fn compare(reads: &[LastRead], at_rest: Option<Version>) -> Comparison {
        let reads = reads.to_vec();
        LastReads { reads, at_rest }.compare()
    }

    #[test]
    fn possible_lag_is_not_divergence() {
        let reads = [
            read("n1", Some(7), 9),
            read("n2", Some(5), 4),
            read("n3", None, 0),
        ];
        assert_eq!(compare(&reads, None), Comparison::default());
        let difference = compare(&reads, Some(Version(12)))
            .mismatches
            .into_iter()
            .next()
            .map(|it| it.sentence);
        assert_eq!(
            difference.as_deref(),
            Some(
                "of key 3, n1 showed 7 at version 9 and n2 showed 5 at version 4, though both had applied version 12"
            )
        );
    }

    #[test]
    fn nodes_that_report_no_progress_are_not_assumed_to_be_in_sync() {
        let reads = [read("n1", Some(7), 9), read("n2", Some(5), 4)];
        for applied in [0, 1] {
            assert_eq!(compare(&reads, Some(Version(applied))), Comparison::default());
        }
    }

    #[test]
    fn two_values_of_one_version_always_differ() {
        let reads = [read("n1", Some(7), 9), read("n2", Some(5), 9)];
        let difference = compare(&reads, None)
            .mismatches
            .into_iter()
            .next()
            .map(|it| it.sentence);
        assert_eq!(
            difference.as_deref(),
            Some("of key 3, n1 showed 7 at version 9 and n2 showed 5 at version 9")
        );
        assert_eq!(
            compare(&[reads[0].clone(), read("n2", Some(7), 9)], None).compared,
            1
        );
    }
}
