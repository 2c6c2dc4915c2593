//! Each read mode over all shapes of the cluster.

use splitbrain_checker::consistency::Consistency;

use super::isolation::{Isolation, Minority};
use super::results::Comparison;
use super::results::{Row, SLOTS_MIN, Slots};
use super::scenarios::{Outcome, Scenario};
use crate::read_cost::Missing;
use crate::read_cost::{ReadCost, Role};
use crate::results::ClaimVerdict;

/// One read mode of one compared system, aggregated over all cluster shapes.
#[derive(Clone, Debug, PartialEq)]
pub struct Mode<'a> {
    /// The label of its system.
    pub contestant: &'a str,
    /// Its name.
    pub read_mode: &'a str,
    /// The model that it claims.
    pub claim: &'a str,
    /// Whether that claim assumes that the drift of the clocks is bounded, or a scenario has shown that it does.
    pub trusts_clocks: bool,
    /// What a read costs in each role.
    pub costs: &'a [ReadCost],
    pub(crate) isolations: &'a [Isolation],
    has_long_partition: bool,
    /// Whether its driver sends all reads to the leader.
    is_only_at_leader: bool,
    /// Whether the host was overloaded during its long partition, and under its random faults.
    is_partition_overloaded: bool,
    pub(super) is_overloaded: bool,
    /// Whether every selected scenario tested it.
    pub(super) is_fully_tested: bool,
    pub(super) promise: &'a str,
    /// The worst of all clusters.
    pub verdict: ClaimVerdict,
    /// The strongest model that held in all of them.
    pub(super) held: Option<String>,
    pub(super) clients_moved: bool,
    pub(super) reads: u64,
    pub(super) stale_reads: u64,
    /// The stale reads per million, which exclude the final reads, times `reads`. This weights the clusters.
    pub(super) stale_millionths: u64,
    /// The maximum staleness, in milliseconds.
    pub(super) oldest_ms: f64,
    /// The minimum and maximum of the median latencies.
    pub(super) median_ms: (f64, f64),
    pub(super) without_quorum: Slots,
}

impl<'a> Mode<'a> {
    fn new(comparison: &'a Comparison, row: &'a Row) -> Self {
        let median = row.read_latency_ms.p50;
        let cells = comparison.scenarios.iter().flat_map(|it| &it.cells);
        let mut cells = cells.filter(|it| it.contestant == row.contestant && it.read_mode == row.read_mode);
        let isolated = cells.clone().find(|it| !it.isolations.is_empty());
        Self {
            trusts_clocks: row.trusts_clocks
                || cells.clone().any(|it| it.outcome == Outcome::AssumptionBroken),
            has_long_partition: comparison
                .scenarios
                .iter()
                .any(|it| it.name == Scenario::LONG_PARTITION),
            is_only_at_leader: cells.clone().any(|it| it.only_at_leader),
            costs: cells.find(|it| !it.costs.is_empty()).map_or(&[], |it| &it.costs),
            isolations: isolated.map_or(&[], |it| &it.isolations),
            is_partition_overloaded: isolated.is_some_and(|it| it.overloaded),
            is_overloaded: row.overloaded,
            is_fully_tested: comparison
                .cells(&row.contestant, &row.read_mode)
                .all(|(_, cell)| cell.outcome != Outcome::NotTested),
            contestant: &row.contestant,
            read_mode: &row.read_mode,
            claim: &row.claim,
            promise: &row.promise,
            clients_moved: row.clients_moved,
            verdict: row.verdict,
            held: row.strongest_model.clone(),
            reads: row.ok_reads(),
            stale_reads: row.staleness.stale_reads,
            stale_millionths: (row.staleness.stale_per_million * row.ok_reads() as f64).round() as u64,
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

    pub(super) fn minority(&self) -> Option<Minority> {
        Minority::of(self.isolations)
    }

    /// For how long an isolated node serves it, in a word; none without a long partition.
    #[must_use]
    pub fn serves_alone(&self) -> Option<String> {
        let partition_ms = self
            .isolations
            .iter()
            .map(|it| it.partition_ms)
            .reduce(f64::min)?;
        let is_unreliable =
            self.is_partition_overloaded || !self.isolations.iter().all(Isolation::is_precise);
        Some(self.minority()?.duration(partition_ms, is_unreliable))
    }

    /// Its availability in a minority: late in the long partition, or without one, under the random faults if they measured enough.
    pub(super) fn availability(&self) -> Option<Slots> {
        let steady = self.isolations.iter().map(|it| it.steady).reduce(|a, b| a + b);
        // The two are not comparable, so all modes get the same.
        match self.has_long_partition {
            true => steady,
            false => Some(self.without_quorum).filter(|it| it.total >= SLOTS_MIN && !self.is_overloaded),
        }
    }

    /// The [figures](ReadCost::figures) of its costs, each as `1–2` for the leader and a follower, or one for both.
    #[must_use]
    pub fn cost(&self) -> Option<[String; 3]> {
        let (first, last) = (self.costs.first()?, self.costs.last()?);
        let follower = match last.role {
            Role::Leader if !self.is_only_at_leader => {
                ReadCost::new(self.read_mode, Role::Follower).figures()
            }
            _ => last.figures(),
        };
        let mut figures = first.figures();
        for (figure, other) in figures.iter_mut().zip(follower).filter(|(a, b)| *a != b) {
            *figure += &format!("–{other}");
        }
        Some(figures)
    }

    fn add(&mut self, other: Self) {
        self.is_overloaded |= other.is_overloaded;
        self.verdict = worse(self.verdict, other.verdict);
        self.held = both(self.held.take(), other.held);
        self.clients_moved |= other.clients_moved;
        self.reads += other.reads;
        self.stale_reads += other.stale_reads;
        self.stale_millionths += other.stale_millionths;
        self.oldest_ms = self.oldest_ms.max(other.oldest_ms);
        self.median_ms.0 = self.median_ms.0.min(other.median_ms.0);
        self.median_ms.1 = self.median_ms.1.max(other.median_ms.1);
        self.without_quorum = self.without_quorum + other.without_quorum;
    }
}

/// The explanation of the `?` in the [costs](Mode::cost) of these modes, if they have any.
#[must_use]
pub fn missing_costs<'a>(modes: impl IntoIterator<Item = &'a Mode<'a>>) -> Option<String> {
    let is_incomplete = |mode: &&Mode<'_>| mode.cost().iter().flatten().any(|it| it.contains('?'));
    let modes = Vec::from_iter(modes.into_iter().filter(is_incomplete));
    let lacks_follower =
        |it: &&Mode<'_>| it.costs.iter().all(|it| it.role == Role::Leader) && !it.is_only_at_leader;
    let reasons = modes
        .iter()
        .flat_map(|it| it.costs)
        .flat_map(|it| it.missing.iter().copied());
    let unserved = modes.iter().any(lacks_follower).then_some(Missing::UnservedRole);
    (!modes.is_empty()).then(|| Missing::legend(reasons.chain(unserved)) + ".")
}

/// The read modes in the order in which they first appear.
#[must_use]
pub fn modes(comparison: &Comparison) -> Vec<Mode<'_>> {
    let mut modes: Vec<Mode<'_>> = Vec::new();
    for setting in &comparison.settings {
        for row in &setting.rows {
            let mode = Mode::new(comparison, row);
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
