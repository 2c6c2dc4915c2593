//! `results.json`: what a run found, in the format that automation relies on.

use std::ops::Range;

pub use crate::groups::GroupRecord;
use serde::{Deserialize, Serialize};
pub use splitbrain_check::{
    Answered, Counterexample, CounterexampleOp, CycleStep, FaultInForce, ViolatedRule,
};
pub use splitbrain_checker::ClaimVerdict;

use crate::assertions::{Assertion, SATISFIED};
use crate::assessment::Assessment;
use crate::messages::MessageStats;
pub use crate::nemesis_event::NemesisEvent;

/// The verdict of a run, in ascending order of precedence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunVerdict {
    /// Every claim held, and the run had enough evidence to pass.
    Pass,
    /// A limit was exceeded, or too little was tested.
    #[default]
    Unknown,
    /// The harness or the host failed.
    HarnessError,
    /// A claim was violated.
    Violation,
}

/// Counts of ops by action and outcome.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct OpCounts {
    /// All ops invoked.
    pub total: u64,
    /// Definitely happened.
    pub ok: u64,
    /// Definitely did not happen.
    pub fail: u64,
    /// Indeterminate: may or may not have happened.
    pub info: u64,
    /// Reads among `ok`.
    pub ok_reads: u64,
    /// Writes among `ok`.
    pub ok_writes: u64,
    /// Successful cas among `ok`.
    pub ok_cas: u64,
    /// `ok` ops per second over the time of load.
    pub ok_per_second: f64,
}

/// Latencies of ok ops from invocation to completion, in milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LatencyMs {
    /// Median.
    pub p50: f64,
    /// 99th percentile.
    pub p99: f64,
    /// Maximum.
    pub max: f64,
}

/// How long elements of a set took from their first appearance until every read had them, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct StableLatencyMs {
    /// Median.
    pub p50: f64,
    /// 95th percentile.
    pub p95: f64,
    /// 99th percentile.
    pub p99: f64,
    /// Maximum.
    pub max: f64,
}

/// How stale the reads of one read mode were. All are provable lower bounds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct StalenessFigures {
    /// The number of `ok` reads that were checked.
    pub reads: u64,
    /// Reads that were provably stale.
    pub stale_reads: u64,
    /// How many of the checked reads preceded the final reads, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load_reads: Option<u64>,
    /// Stale reads per million reads of the load.
    pub stale_per_million: f64,
    /// Worst staleness, in versions of the key.
    pub versions_behind_max: u64,
    /// 99th percentile over the reads of the load, in versions.
    pub versions_behind_p99: u64,
    /// Worst staleness, in milliseconds.
    pub ms_behind_max: f64,
    /// 99th percentile over the reads of the load, in milliseconds.
    pub ms_behind_p99: f64,
    /// Reads of a value whose write was invoked after they returned.
    pub future_reads: u64,
    /// Reads of a value that was never written.
    pub phantom_reads: u64,
    /// Δ-atomicity: the minimum time, in milliseconds, by which the invocations of reads must be moved back
    /// to make the history linearizable. `None` if no Δ suffices, or it was not measured.
    #[serde(default)]
    pub delta_ms: Option<f64>,
    /// k-atomicity: a lower bound on the k for which every read returned one of the last k values. `None` if
    /// no k suffices, or it was not measured.
    #[serde(default)]
    pub k_at_least: Option<u64>,
    /// An upper bound on that k.
    #[serde(default)]
    pub k_at_most: Option<u64>,
}

/// Separates the names of the read modes in a claim that they violate only together.
pub const JOINT: &str = " + ";

/// The result of checking one read mode against its claim.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Claim {
    /// The system, `raft`.
    pub system: String,
    /// The read mode, `read-index`.
    pub read_mode: String,
    /// The consistency model claimed, `linearizable`.
    pub claim: String,
    /// Whether the user overrode the read mode's default claim.
    pub claim_overridden: bool,
    /// The claim in prose, with its conditions.
    pub promise: String,
    /// The verdict.
    pub verdict: ClaimVerdict,
    /// Why, in a sentence.
    pub reason: String,
    /// Whether the verdict is unknown only because too few operations were checked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_operations: bool,
    /// Whether a model that was not decided within the limits may be stronger than [`Self::strongest_model`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_undecided_models: bool,
    /// The anomaly, if the claim is violated, as `check` names it: `stale-read`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<String>,
    /// The pattern of the ops in [`Self::shown_by`], which groups equivalent violations:
    /// `write a > write b > read a`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shape: Option<String>,
    /// The ops of the smallest violating history. For one claim, they are also the run's counterexample.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shown_by: Vec<CounterexampleOp>,
    /// The strongest model that the sub-history satisfied, if any; of transactions, the strongest isolation levels, with commas
    /// between them.
    pub strongest_model: Option<String>,
    /// Staleness of its reads.
    pub staleness: StalenessFigures,
    /// Latency of its reads.
    pub read_latency_ms: LatencyMs,
    /// The violated rules, if the workload names its rules. Each is a finding.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<ViolatedRule>,
}

/// A scheduled fault and the evidence that it took effect.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct FaultRecord {
    /// Its number in the schedule, from 0.
    pub id: u32,
    /// `partition`, `kill`, `pause`.
    pub kind: String,
    /// The variant: `isolated-leader`, `majority`.
    pub variant: String,
    /// The target nodes.
    pub nodes: Vec<String>,
    /// When injection began, in nanoseconds on the history's clock. The fault had no effect before then.
    #[serde(default)]
    pub start_asked_ns: Option<u64>,
    /// When injection completed.
    pub start_ns: u64,
    /// When healing began. The fault was fully active until then.
    #[serde(default)]
    pub stop_asked_ns: Option<u64>,
    /// When healing completed.
    pub stop_ns: Option<u64>,
    /// Whether its injection and its healing were confirmed.
    pub proven: bool,
    /// Why it affected none of the system's own traffic, processes or files, if it did not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_effect: Option<String>,
    /// The evidence, a sentence each: "n1 dropped 131 packets from n2".
    pub evidence: Vec<String>,
    /// The event at which it was injected, as a clause: "after it synced `wal`".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger: Option<String>,
    /// Whether it was injected after that event had passed, or healed although its `until` trigger had not fired.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub missed_trigger: bool,
    /// Why the system rejected an action.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejection: Option<String>,
    /// Whether a rollback found the files of a node unchanged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub found_no_change: bool,
    /// The nodes that had synced no file before a power failure.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unsynced_nodes: Vec<String>,
    /// What a power failure did to the disks, as nodes and sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data_losses: Vec<(String, String)>,
    /// The threads that a stall stopped, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stalls: Vec<crate::stall::Stall>,
}

impl Claim {
    /// The strongest model that held, in words.
    #[must_use]
    pub fn strongest_held(&self) -> String {
        match (&self.strongest_model, self.verdict) {
            (Some(model), _) if self.has_undecided_models => format!("at least {model}"),
            (Some(model), _) => model.clone(),
            (None, ClaimVerdict::Unknown) => "not known".to_owned(),
            (None, _) => "none known".to_owned(),
        }
    }
}

impl FaultRecord {
    /// Whether it was confirmed, and affected the system.
    #[must_use]
    pub fn took_effect(&self) -> bool {
        self.proven && self.no_effect.is_none()
    }

    /// The interval in which the fault was certainly fully active, on the history's clock. It is unbounded if
    /// the fault was never healed.
    #[must_use]
    pub fn in_force_ns(&self) -> Range<u64> {
        let stop_ns = self.stop_asked_ns.or(self.stop_ns);
        self.start_ns..stop_ns.unwrap_or(u64::MAX)
    }

    /// When its injection was complete, as a phrase, unless that took less than a millisecond.
    #[must_use]
    pub fn injection(&self) -> Option<String> {
        (self.start_ns.saturating_sub(self.felt_ns().start) >= 1_000_000)
            .then(|| format!("in full effect from {:.3} s", self.start_ns as f64 / 1e9))
    }

    /// The interval in which the fault may have been at least partly active. Every view shows this one.
    #[must_use]
    pub fn felt_ns(&self) -> Range<u64> {
        self.start_asked_ns.unwrap_or(self.start_ns)..self.stop_ns.unwrap_or(u64::MAX)
    }
}

/// The content of `results.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunResults {
    /// The verdict.
    pub verdict: RunVerdict,
    /// Why, in a sentence or two.
    pub reason: String,
    /// The observations from which the verdict is derived.
    #[serde(flatten)]
    pub assessment: Assessment,
    /// The seed of the run.
    pub seed: u64,
    /// The command that repeats the run.
    pub command: String,
    /// The system, `raft`.
    pub system: String,
    /// The version that an external system reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_version: Option<String>,
    /// The build that was tested, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<crate::build::Build>,
    /// The system's name for a period of leadership: `term` or `epoch`.
    #[serde(default = "term")]
    pub era: String,
    /// The mutant, if any.
    pub mutant: Option<String>,
    /// The nodes' names: the voters', then the observers'.
    pub nodes: Vec<String>,
    /// How many of the nodes, the last ones, are observers.
    #[serde(default)]
    pub observers: usize,
    /// The groups of the cluster, if it has several. `observers` counts the nodes of all but the first that are among `nodes`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<GroupRecord>,
    /// The number of spare nodes, which join the cluster only through a membership fault.
    #[serde(default, skip_serializing_if = "is_none")]
    pub spares: usize,
    /// The time from the start of the first node to the first ok op, milliseconds.
    pub first_ok_ms: Option<f64>,
    /// The time to stop all nodes, in milliseconds.
    #[serde(default)]
    pub teardown_ms: Option<f64>,
    /// How long load ran, seconds.
    pub load_seconds: f64,
    /// When the load ended, on the history's clock. Later operations, such as the final reads, count for no rate or percentile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load_end_ns: Option<u64>,
    /// Ops by outcome.
    pub ops: OpCounts,
    /// Latency of all ok ops.
    pub latency_ms: LatencyMs,
    /// The result for each read mode.
    pub claims: Vec<Claim>,
    /// The number of scheduled faults. If a violation ended the run, only those that had begun by then.
    #[serde(default)]
    pub faults_scheduled: usize,
    /// The faults that were injected, with their evidence.
    pub faults: Vec<FaultRecord>,
    /// How often another node became leader and a write was then acknowledged. Absent if the system has no leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failovers: Option<u64>,
    /// The median time from the start of a fault at the leader to that write, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover_ms: Option<f64>,
    /// What `--read-cost` measured.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_costs: Vec<crate::read_cost::ReadCost>,
    /// Whether the clients waited for a CPU most of the time, so that the timings describe the host and not the system.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overloaded: bool,
    /// Why the timings may describe the host or the clients, and not the system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load_warning: Option<String>,
    /// What the system offers, but the run did not use, a phrase each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub untested: Vec<String>,
    /// The fraction of the requests of the load that succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub availability: Option<f64>,
    /// The numbers of messages, for a Maelstrom program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages: Option<MessageStats>,
    /// The stable latencies, for sets and broadcasts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stable_latency_ms: Option<StableLatencyMs>,
    /// The assertions, test commands and forbidden log patterns, with the failed ones first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<Assertion>,
    /// The conditions that a pass depends on, besides the claims.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evidence: Vec<Condition>,
    /// Set if the verdict is [`RunVerdict::HarnessError`] because of the tested system, not the harness or the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_error: Option<SystemError>,
    /// The counterexample of the first violated claim.
    pub counterexample: Option<Counterexample>,
    /// The nodes that crashed, or did not start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ended: Vec<EndedNode>,
    /// Additional notes, such as unexpected node exits and op counts before, during and after faults.
    pub notes: Vec<String>,
    /// How long checking took, milliseconds.
    pub check_ms: f64,
    /// The notes that help to diagnose a cluster that did not start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hints: Vec<String>,
    /// The notes that are only statistics, which the summary of a pass omits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub statistics: Vec<String>,
    /// Whether a signal ended the run early.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub interrupted: bool,
    /// Whether the cluster did not recover while the host may have been overloaded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stalled_on_busy_host: bool,
    /// Whether the remaining faults were skipped, because a node did not serve again in time for a trigger with `each`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub abandoned_schedule: bool,
    /// The [revision](Self::REVISION) of the file.
    #[serde(default)]
    pub revision: u32,
}

/// A condition for a pass: a run that does not meet it could not have found the violations that it was meant to find.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// Its name, such as `failover`.
    pub name: String,
    /// Whether the run met it.
    pub met: bool,
    /// Whether the verdict is `unknown` if the run did not.
    pub required: bool,
    /// What was observed.
    pub detail: String,
    /// How to meet it in another run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
}

impl Condition {
    /// Whether the run cannot pass because of it.
    #[must_use]
    pub fn prevents_pass(&self) -> bool {
        self.required && !self.met
    }
}

/// An error of the tested system that violates no consistency claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SystemError {
    /// A process exited, and no fault excuses that.
    Crash,
    /// The cluster did not become ready.
    NoStart,
    /// A response does not follow the client protocol.
    MalformedResponse,
}

impl SystemError {
    /// Its label in summaries and reports.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Crash => "node crashed",
            Self::NoStart => "system did not start",
            Self::MalformedResponse => "malformed response",
        }
    }
}

/// A node that crashed, or did not start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedNode {
    /// The node.
    pub node: String,
    /// How it exited, without a final period: `n1 exited with status 1`.
    pub how: String,
    /// The last lines that it wrote to stderr, or to stdout where stderr is empty.
    pub last_lines: Vec<String>,
}

impl RunResults {
    /// The revision that this release writes. A revision only adds fields.
    pub const REVISION: u32 = 2;

    /// Parses `results.json`.
    ///
    /// # Errors
    /// If the text is not such a file.
    pub fn from_json(text: &str) -> serde_json::Result<Self> {
        serde_json::from_str(text).map(crate::migrate::results)
    }

    /// The claims about the history and the cluster: all but those that stand for [`assertions`](Self::assertions).
    pub fn history_claims(&self) -> impl Iterator<Item = &Claim> {
        self.claims.iter().filter(|claim| claim.claim != SATISFIED)
    }

    /// Whether the run had assertions, but no clients.
    #[must_use]
    pub fn is_only_suite(&self) -> bool {
        self.ops.total == 0 && !self.assertions.is_empty() && self.history_claims().next().is_none()
    }

    /// The system and its version, for display: `etcd 3.4.23`.
    #[must_use]
    pub fn system_with_version(&self) -> String {
        let name = self.system.split('@').next().unwrap_or_default();
        match &self.system_version {
            Some(version) => format!("{name} {version}"),
            None => self.system.clone(),
        }
    }

    /// The error of the tested system that prevented a verdict.
    #[must_use]
    pub fn error_of_system(&self) -> Option<SystemError> {
        self.system_error
            .filter(|_| self.verdict == RunVerdict::HarnessError)
    }

    /// Whether there is no verdict because of an error of the tested system, not of the harness or the host.
    #[must_use]
    pub fn is_of_ended_system(&self) -> bool {
        self.error_of_system().is_some()
    }

    /// An earlier node among [`Self::ended`] that has the same last lines as this one.
    #[must_use]
    pub fn first_with_lines_of(&self, node: &EndedNode) -> Option<&str> {
        let first = self.ended.iter().find(|it| it.last_lines == node.last_lines)?;
        (!std::ptr::eq(first, node) && !node.last_lines.is_empty()).then_some(&first.node)
    }

    /// The number of failovers and their duration, in a line; `None` if the system has no leader.
    #[must_use]
    pub fn failovers_in_words(&self) -> Option<String> {
        Some(match (self.failovers?, self.failover_ms) {
            (0, _) => "failovers: 0 (no failover happened)".to_owned(),
            (count, None) => format!("failovers: {count}"),
            (count, Some(ms)) => format!(
                "failovers: {count}, median {:.1} s until a write was acknowledged",
                ms / 1e3
            ),
        })
    }

    /// The figures that Maelstrom also reports, a line each.
    #[must_use]
    pub fn maelstrom_figures(&self) -> Vec<String> {
        // Rounding must not make it look total.
        let availability =
            |fraction: f64| format!("availability: {} %", (fraction * 1e4 + 1e-9).floor() / 1e2);
        let stable = |StableLatencyMs { p50, p95, p99, max }| {
            format!("stable latency: p50 {p50:.0} ms, p95 {p95:.0} ms, p99 {p99:.0} ms, max {max:.0} ms")
        };
        let messages = self.messages.as_ref().map(MessageStats::to_string);
        let lines = [
            self.availability.map(availability),
            messages,
            self.stable_latency_ms.map(stable),
        ];
        lines.into_iter().flatten().collect()
    }

    /// Whether staleness was measured, which is possible only for registers.
    #[must_use]
    pub fn has_staleness(&self) -> bool {
        self.claims.iter().any(|claim| claim.staleness.reads > 0)
    }
}

fn is_none(number: &usize) -> bool {
    *number == 0
}

/// The default for results that do not record the name.
fn term() -> String {
    "term".to_owned()
}
