//! `comparison.json`: the results of a comparison, in the format that automation relies on.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Add;

use serde::{Deserialize, Serialize};

use super::scenarios::Scenario;
use crate::assessment::{Assessment, FindingKind, MissedWrites};
use crate::counterexample::selection;
use crate::format::plural;
use crate::migrate;
use crate::page::href_at;
use crate::results::{ClaimVerdict, Counterexample, JOINT, LatencyMs, RunVerdict, StalenessFigures};

/// The length of a slot of availability, milliseconds. Far longer than an op takes, far shorter than a fault.
pub const SLOT_MS: u64 = 100;
/// The minimum number of slots for a meaningful availability: two seconds at one node. A single election can
/// last that long.
pub const SLOTS_MIN: u64 = 20;

/// `comparison.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    /// The worst verdict of all runs.
    pub verdict: RunVerdict,
    /// Why, in a sentence or two.
    pub reason: String,
    /// Its name in the store.
    pub name: String,
    /// The wall-clock start time, formatted for display.
    pub started: String,
    /// The version of Splitbrain that made it.
    pub version: String,
    /// The seed of the first repeat; later ones count up.
    pub seed: u64,
    /// The command that repeats the comparison.
    pub command: String,
    /// The workload.
    pub workload: String,
    /// Faults in the schedules of all runs.
    pub faults_scheduled: u64,
    /// The compared systems, in the order given.
    pub contestants: Vec<Contestant>,
    /// The figures, by the shape of the cluster.
    pub settings: Vec<Setting>,
    /// Every run under the shared faults.
    pub runs: Vec<Run>,
    /// The configuration, name and value, in the order to be shown.
    pub configuration: Vec<(String, String)>,
    /// Additional notes.
    pub notes: Vec<String>,
    /// The matrix of read modes by scenarios, column by column. It is empty if no scenario was selected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scenarios: Vec<Scenario>,
    /// By system, what its runs observed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub assessments: BTreeMap<String, Assessment>,
    /// By system, the result of its runs alone.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub systems: BTreeMap<String, SystemResult>,
}

/// The result of one compared system.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SystemResult {
    /// The worst verdict of its runs.
    pub verdict: RunVerdict,
    /// Why, in a sentence.
    pub reason: String,
    /// Why one of its runs has no verdict, if that is so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap: Option<String>,
    /// Its median failover time under the shared faults, unless the host was overloaded.
    pub failover_ms: Option<f64>,
}

impl Comparison {
    /// Whether a violation may have a lost write as its cause. A count of 0 lost writes then means nothing.
    #[must_use]
    pub fn may_have_lost_writes(&self) -> bool {
        let mut findings = self.assessments.values().flat_map(|it| &it.findings);
        match self.assessments.is_empty() {
            true => self.verdict == RunVerdict::Violation,
            false => findings.any(|it| {
                it.kind == FindingKind::Violation && it.missed_writes != Some(MissedWrites::Survived)
            }),
        }
    }

    /// Parses `comparison.json`.
    ///
    /// # Errors
    /// If the text is not such a file.
    pub fn from_json(text: &str) -> serde_json::Result<Self> {
        let mut json = serde_json::from_str(text)?;
        migrate::comparison(&mut json);
        serde_json::from_value(json)
    }

    /// The violations that no row shows, such as those of `replication`: each system with the subject of the finding.
    #[must_use]
    pub fn violated_invariants(&self) -> BTreeSet<(&str, &str)> {
        let mut violated = BTreeSet::new();
        for (system, assessment) in &self.assessments {
            for finding in &assessment.findings {
                // A joint claim names several read modes.
                let is_subject = |row: &Row| {
                    row.contestant == *system
                        && finding.subject.split(JOINT).any(|mode| mode == row.read_mode)
                };
                let has_row = self.settings.iter().flat_map(|it| &it.rows).any(is_subject);
                if finding.verdict() == RunVerdict::Violation && !has_row {
                    violated.insert((system.as_str(), finding.subject.as_str()));
                }
            }
        }
        violated
    }

    /// Whether staleness is reported, which is possible only for registers.
    #[must_use]
    pub fn tells_staleness(&self) -> bool {
        self.settings.iter().all(Setting::tells_staleness)
    }
}

/// A compared system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contestant {
    /// Its label: the name of the system, followed by a letter if the system appears twice.
    pub label: String,
    /// The system, `raft`.
    pub system: String,
    /// Its mutant, if any.
    pub mutant: Option<String>,
    /// What it is, in a line.
    pub summary: String,
}

/// One shape of the cluster, with the figures of all repeats pooled.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Setting {
    /// Voting nodes.
    pub voters: u64,
    /// Non-voting nodes.
    pub observers: u64,
    /// A row for each system and read mode.
    pub rows: Vec<Row>,
    /// The results of updates for each system.
    pub updates: Vec<Updates>,
}

impl Setting {
    /// The shape in words: `3 nodes`, `3 nodes and 1 observer`.
    #[must_use]
    pub fn describe(&self) -> String {
        shape(self.voters, self.observers)
    }

    /// Whether the staleness of its reads is reported.
    #[must_use]
    pub fn tells_staleness(&self) -> bool {
        self.rows.iter().all(|row| row.reads.is_none())
    }
}

impl Row {
    /// How many ok reads there were.
    #[must_use]
    pub fn ok_reads(&self) -> u64 {
        self.reads.unwrap_or(self.staleness.reads)
    }
}

fn shape(voters: u64, observers: u64) -> String {
    let nodes = plural(voters, "node", "nodes");
    match observers {
        0 => nodes,
        n => format!("{nodes} and {}", plural(n, "observer", "observers")),
    }
}

/// One read mode of one compared system.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// [`Contestant::label`].
    pub contestant: String,
    /// The read mode, `read-index`.
    pub read_mode: String,
    /// The consistency model claimed, `linearizable`.
    pub claim: String,
    /// The claim in prose, with its conditions.
    pub promise: String,
    /// The verdict on the claim: invalid if a run violated it, unknown if a run was inconclusive.
    pub verdict: ClaimVerdict,
    /// Why, in a sentence.
    pub reason: String,
    /// The strongest model that held in every run, including the scenarios, if any.
    pub strongest_model: Option<String>,
    /// Staleness of its reads.
    pub staleness: StalenessFigures,
    /// The number of `ok` reads, if the workload does not measure staleness.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads: Option<u64>,
    /// Latency of its `ok` reads, from request to response.
    pub read_latency_ms: LatencyMs,
    /// Read availability during network partitions.
    pub availability: Availability,
    /// The complementary CDF of staleness in milliseconds: each value with the fraction of reads that were at
    /// least that stale. Empty if no read was stale.
    pub staleness_ms_ccdf: Vec<(f64, f64)>,
    /// The same in versions.
    pub staleness_versions_ccdf: Vec<(f64, f64)>,
    /// An example of the stalest reads, if any read was stale.
    pub stale_example: Option<Example>,
    /// The counterexample, if the claim is violated.
    pub counterexample: Option<Example>,
    /// The name of the anomaly, if the claim is violated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<String>,
    /// Whether a client read at another node than before. If not, a session model held only per connection.
    pub clients_moved: bool,
    /// Whether the claim assumes that the drift of the clocks is bounded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trusts_clocks: bool,
    /// Whether one of its runs overloaded the host, so that its latencies and its availability are unreliable.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overloaded: bool,
}

/// The results of the updates of one compared system.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Updates {
    /// [`Contestant::label`].
    pub contestant: String,
    /// Updates that were acknowledged.
    pub acknowledged: u64,
    /// How many of them were cas.
    #[serde(default)]
    pub ok_cas: u64,
    /// How many of them are proved to be lost. It is 0 for workloads without registers, where a loss violates a claim
    /// instead.
    pub lost: u64,
    /// The evidence for the first lost update, in a sentence.
    pub lost_reason: Option<String>,
    /// Latency of the acknowledged ones.
    pub latency_ms: LatencyMs,
    /// Update availability during network partitions.
    pub availability: Availability,
}

/// Availability during network partitions, by whether the client's node could reach a quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Availability {
    /// Clients of nodes that reached a quorum of voters.
    pub with_quorum: Slots,
    /// Clients of nodes that did not.
    pub without_quorum: Slots,
    /// Availability by time since the start of the partition.
    pub around_cut: Vec<AroundCut>,
}

/// Counts of the [`SLOT_MS`] intervals, per node, in which there was a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slots {
    /// Those in which a request got a result, or was pending and got one promptly.
    pub served: u64,
    /// All of them.
    pub total: u64,
}

impl Slots {
    /// The fraction that was served, or `None` if there were no requests.
    #[must_use]
    pub fn share(self) -> Option<f64> {
        (self.total > 0).then(|| self.served as f64 / self.total as f64)
    }
}

impl Add for Slots {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            served: self.served + other.served,
            total: self.total + other.total,
        }
    }
}

/// Availability at one offset from the start of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AroundCut {
    /// The start of the slot, in milliseconds since the partition began. Negative before it.
    pub at_ms: i64,
    /// Nodes on the side of the partition that has a quorum.
    pub with_quorum: Slots,
    /// Nodes on a side without a quorum.
    pub without_quorum: Slots,
}

/// A worked example of an anomaly.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Example {
    /// The seed of the run that it is from.
    pub seed: u64,
    /// That run's page, relative to the comparison's directory, or `None` if it was removed.
    pub report: Option<String>,
    /// The ops.
    pub ops: Counterexample,
}

impl Example {
    /// The link that selects its operations in the report of its run.
    pub(super) fn href(&self) -> Option<String> {
        Some(href_at(self.report.as_deref()?, Some(&selection(&self.ops))))
    }
}

/// One run of the comparison.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Run {
    /// [`Contestant::label`].
    pub contestant: String,
    /// Voting nodes.
    pub voters: u64,
    /// Non-voting nodes.
    pub observers: u64,
    /// The seed.
    pub seed: u64,
    /// The verdict.
    pub verdict: RunVerdict,
    /// The reason for the verdict.
    pub reason: String,
    /// Its page, relative to the comparison's directory. `None` if the run has no results or the page was
    /// removed.
    pub report: Option<String>,
    /// The command that repeats the run.
    pub command: String,
    /// Ops that were ok.
    pub ok: u64,
    /// Faults of its schedule.
    pub faults_scheduled: u64,
    /// Those of them that are proven to have taken effect.
    pub faults_proven: u64,
}

impl Run {
    /// The shape of its cluster in words.
    #[must_use]
    pub fn describe_shape(&self) -> String {
        shape(self.voters, self.observers)
    }
}
