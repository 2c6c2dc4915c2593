//! The scenarios in `comparison.json`: what each read mode did under each targeted fault.

use serde::{Deserialize, Serialize};

use super::isolation::Isolation;
use super::results::Comparison;
use super::results::{Example, Run};
use super::summary::list;
use crate::read_cost::ReadCost;

/// One column of the matrix.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Scenario {
    /// Its name on the command line, such as `idle-leader`, or [`Scenario::RANDOM`].
    pub name: String,
    /// Its heading: `Idle deposed leader`.
    pub title: String,
    /// What it does, in a sentence.
    pub description: String,
    /// One for each system and read mode.
    pub cells: Vec<Cell>,
    /// Its runs. They count for the verdict, but not for latency or availability.
    pub runs: Vec<Run>,
}

impl Scenario {
    /// The name of the column that summarizes the runs under the shared random faults. It has no runs of its own.
    pub const RANDOM: &str = "random";
    /// The name of the scenario whose cells have [`Cell::isolations`].
    pub const LONG_PARTITION: &str = "long-partition";
    /// The name of the scenario that only measures the cost of reads. It is no column of the matrix.
    pub const READ_COST: &str = "read-cost";

    /// Why the long partition has no measurement.
    pub const NO_ISOLATIONS: &str = "late in the partition, the other nodes acknowledged no write, or the isolated node received \
                                     too few reads; if you set a low --rate, raise it; if no failover happened, raise --failover-time";
    /// Why the round trips of a read are unknown, if no node was measured.
    pub const NO_ROUND_TRIPS: &str = "no client was served by a node with a known role";

    /// A scenario without runs.
    #[must_use]
    pub fn new(name: &str, title: &str, description: &str, cells: Vec<Cell>) -> Self {
        Self {
            name: name.to_owned(),
            title: title.to_owned(),
            description: description.to_owned(),
            cells,
            runs: Vec::new(),
        }
    }
}

impl Comparison {
    /// The scenarios that inject faults.
    pub fn columns(&self) -> impl Iterator<Item = &Scenario> {
        self.scenarios.iter().filter(|it| it.name != Scenario::READ_COST)
    }

    /// The cell of a read mode in each of the [columns](Self::columns).
    pub fn cells<'a, 'b>(
        &'a self,
        contestant: &'b str,
        read_mode: &'b str,
    ) -> impl Iterator<Item = (&'a Scenario, &'a Cell)> {
        self.columns().filter_map(move |scenario| {
            let is_of_mode = |cell: &&Cell| cell.contestant == contestant && cell.read_mode == read_mode;
            Some((scenario, scenario.cells.iter().find(is_of_mode)?))
        })
    }

    /// The cells that were not tested or lack the measurement of their scenario, each with the reason.
    pub fn gaps(&self) -> impl Iterator<Item = (&Scenario, &Cell, &str)> {
        let cells = self
            .scenarios
            .iter()
            .flat_map(|scenario| scenario.cells.iter().map(move |cell| (scenario, cell)));
        cells.filter_map(|(scenario, cell)| {
            let unmeasured = match scenario.name.as_str() {
                Scenario::LONG_PARTITION => cell.isolations.is_empty().then_some(Scenario::NO_ISOLATIONS),
                Scenario::READ_COST => cell.why_no_round_trips(),
                _ => None,
            };
            let reason = match cell.outcome {
                Outcome::NotTested => Some(cell.reason.as_str()),
                _ => unmeasured,
            };
            Some((scenario, cell, reason?))
        })
    }

    /// What was not tested and why, one sentence for each system, reason and set of read modes.
    #[must_use]
    pub fn untested(&self) -> Vec<String> {
        self.untested_of(|_| true)
    }

    /// The same for the systems with some labels.
    #[must_use]
    pub fn untested_of(&self, is_selected: impl Fn(&str) -> bool) -> Vec<String> {
        let gaps = self.gaps().filter(|(_, cell, _)| is_selected(&cell.contestant));
        let of_cells = gaps.map(|(scenario, cell, reason)| {
            (
                (cell.contestant.as_str(), reason, scenario.title.as_str()),
                cell.read_mode.clone(),
            )
        });
        // Scenarios share a sentence only if it names the same read modes.
        let of_scenarios = grouped(of_cells)
            .into_iter()
            .map(|((contestant, reason, title), modes)| {
                ((contestant, reason, modes.join(", ")), title.to_lowercase())
            });
        grouped(of_scenarios)
            .into_iter()
            .map(|((contestant, reason, modes), titles)| {
                format!("{contestant} ({modes}) in {}: {reason}.", list(&titles))
            })
            .collect()
    }
}

/// The values of each key, in the order of first appearance.
fn grouped<K: PartialEq>(pairs: impl Iterator<Item = (K, String)>) -> Vec<(K, Vec<String>)> {
    let mut groups: Vec<(K, Vec<String>)> = Vec::new();
    for (key, value) in pairs {
        match groups.iter_mut().find(|(known, _)| *known == key) {
            Some((_, values)) => values.push(value),
            None => groups.push((key, vec![value])),
        }
    }
    groups
}

/// The result of one read mode in one scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cell {
    /// [`Contestant::label`](super::Contestant::label).
    pub contestant: String,
    /// The read mode.
    pub read_mode: String,
    /// How the result relates to the claim.
    pub outcome: Outcome,
    /// The strongest model that held, if one is known.
    pub model: Option<String>,
    /// Whether a client read at another node than before. If not, a session model held only per connection.
    pub clients_moved: bool,
    /// Whether a mode that may be stale had no anomaly only because it refused the reads that the scenario targets.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refused: bool,
    /// The model that was refuted, if there is an anomaly.
    pub refuted: Option<String>,
    /// The name of the anomaly, such as `stale-read`.
    pub anomaly: Option<String>,
    /// The anomaly in a sentence, or why the read mode was not tested.
    pub reason: String,
    /// The counterexample to the refuted model.
    pub example: Option<Example>,
    /// In the long partition, what each isolated node served.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub isolations: Vec<Isolation>,
    /// In the scenario that measures it, the cost of a read in each role.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub costs: Vec<ReadCost>,
    /// Whether its run overloaded the host, so that its times are unreliable.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overloaded: bool,
    /// Whether the driver sends all reads to the leader, so that there is nothing to measure at a follower.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_at_leader: bool,
}

impl Cell {
    /// Why round trips are missing from its costs, if they are.
    #[must_use]
    pub fn why_no_round_trips(&self) -> Option<&'static str> {
        let Some(cost) = self.costs.iter().find(|it| it.round_trips.is_none()) else {
            return self.costs.is_empty().then_some(Scenario::NO_ROUND_TRIPS);
        };
        Some(
            cost.missing
                .first()
                .map_or("the round trips were not measured", |it| it.text()),
        )
    }

    /// The cell of a read mode that the scenario did not test, for this reason.
    #[must_use]
    pub fn not_tested(contestant: &str, read_mode: &str, reason: &str) -> Self {
        Self {
            contestant: contestant.to_owned(),
            read_mode: read_mode.to_owned(),
            outcome: Outcome::NotTested,
            model: None,
            clients_moved: false,
            refused: false,
            refuted: None,
            anomaly: None,
            reason: reason.to_owned(),
            example: None,
            isolations: Vec::new(),
            costs: Vec::new(),
            overloaded: false,
            only_at_leader: false,
        }
    }
}

/// How the result of a scenario relates to the claim of a read mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// No anomaly was found.
    Held,
    /// There is an anomaly that the claim allows.
    Allowed,
    /// There is an anomaly, but the scenario breaks a stated assumption of the claim.
    AssumptionBroken,
    /// The claim is violated.
    Violation,
    /// The system cannot run the scenario, or the run was inconclusive.
    NotTested,
}
