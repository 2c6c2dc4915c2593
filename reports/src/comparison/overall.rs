//! Each read mode over all shapes of the cluster.

use splitbrain_checker::consistency::Consistency;

use super::detailed::DetailedComparison;
use super::results::{Row, Slots};
use crate::results::ClaimVerdict;

/// One read mode of one contestant, whatever the cluster.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Mode<'a> {
    pub(super) contestant: &'a str,
    pub(super) read_mode: &'a str,
    pub(super) claim: &'a str,
    pub(super) promise: &'a str,
    /// The worst of all clusters.
    pub(super) verdict: ClaimVerdict,
    /// The strongest model that held in all of them.
    pub(super) held: Option<String>,
    pub(super) clients_moved: bool,
    pub(super) reads: u64,
    pub(super) stale_reads: u64,
    /// How old a value was at most.
    pub(super) oldest_ms: f64,
    /// The least and the greatest median latency.
    pub(super) median_ms: (f64, f64),
    pub(super) without_quorum: Slots,
}

impl<'a> Mode<'a> {
    fn new(row: &'a Row, clients_moved: bool) -> Self {
        let median = row.read_latency_ms.p50;
        Self {
            contestant: &row.contestant,
            read_mode: &row.read_mode,
            claim: &row.claim,
            promise: &row.promise,
            clients_moved,
            verdict: row.verdict,
            held: row.strongest_model.clone(),
            reads: row.ok_reads(),
            stale_reads: row.staleness.stale_reads,
            oldest_ms: row.staleness.ms_behind_max,
            median_ms: match row.ok_reads() {
                0 => (f64::INFINITY, 0.0),
                _ => (median, median),
            },
            without_quorum: row.availability.without_quorum,
        }
    }

    /// Whether every read in all clusters is shown to have returned the newest value.
    pub(super) fn is_linearizable(&self) -> bool {
        self.held.as_deref() == Some(Consistency::Linearizable.name())
    }

    fn add(&mut self, other: Self) {
        self.verdict = worse(self.verdict, other.verdict);
        self.held = both(self.held.take(), other.held);
        self.clients_moved |= other.clients_moved;
        self.reads += other.reads;
        self.stale_reads += other.stale_reads;
        self.oldest_ms = self.oldest_ms.max(other.oldest_ms);
        self.median_ms.0 = self.median_ms.0.min(other.median_ms.0);
        self.median_ms.1 = self.median_ms.1.max(other.median_ms.1);
        self.without_quorum = self.without_quorum + other.without_quorum;
    }
}

/// The read modes in the order in which they first appear.
pub(super) fn modes(comparison: &DetailedComparison) -> Vec<Mode<'_>> {
    let mut modes: Vec<Mode<'_>> = Vec::new();
    for setting in &comparison.settings {
        for row in &setting.rows {
            let mode = Mode::new(row, comparison.details(setting, row).clients_moved);
            let is_same = |known: &&mut Mode<'_>| {
                (known.contestant, known.read_mode) == (mode.contestant, mode.read_mode)
            };
            match modes.iter_mut().find(is_same) {
                Some(known) => known.add(mode),
                None => modes.push(mode),
            }
        }
    }
    modes
}

fn worse(a: ClaimVerdict, b: ClaimVerdict) -> ClaimVerdict {
    for verdict in [ClaimVerdict::Invalid, ClaimVerdict::Unknown] {
        if a == verdict || b == verdict {
            return verdict;
        }
    }
    ClaimVerdict::Valid
}

/// The strongest model that two imply, each of which held on one side.
fn both(a: Option<String>, b: Option<String>) -> Option<String> {
    if a == b {
        return a;
    }
    let (a, b): (Consistency, Consistency) = (a?.parse().ok()?, b?.parse().ok()?);
    let common = |model: &Consistency| a.implies(*model) && b.implies(*model);
    Some(Consistency::ALL.into_iter().find(common)?.name().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_held_in_two_clusters_is_implied_by_both() {
        let both = |a: &str, b: &str| both(Some(a.into()), Some(b.into()));
        for (a, b, common) in [
            ("linearizable", "linearizable", "linearizable"),
            ("linearizable", "sequential", "sequential"),
            ("monotonic-per-node", "ordered-sequential", "legal"),
            ("read-your-writes", "monotonic-reads", "legal"),
        ] {
            assert_eq!(both(a, b).as_deref(), Some(common), "{a}, {b}");
            assert_eq!(both(b, a).as_deref(), Some(common), "{b}, {a}");
        }
        assert_eq!(both("linearizable", "of another version"), None);
        assert_eq!(super::both(Some("legal".into()), None), None);
    }

    #[test]
    fn the_worst_verdict_counts() {
        use ClaimVerdict::{Invalid, Unknown, Valid};
        assert_eq!(worse(Valid, Unknown), Unknown);
        assert_eq!(worse(Invalid, Unknown), Invalid);
        assert_eq!(worse(Valid, Valid), Valid);
    }
}
