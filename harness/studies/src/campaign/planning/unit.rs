//! The units of a plan.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use splitbrain_reports::migrate;

use super::comparisons::Compared;
use super::planned_file::PlannedFile;
use crate::output;
use crate::rerun::quoted;
use crate::units::{Span, Timing};

/// Hex digits in a unit ID. With 64 bits, collisions within a campaign are negligible.
const ID_DIGITS: usize = 16;

/// One planned run or hunt, or one system of a comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unit {
    /// The hash of its arguments. It is stable across campaign runs.
    pub id: String,
    /// The hash of its arguments without the seed.
    pub cell: String,
    /// The system.
    pub system: String,
    /// The mutant, without the system's name.
    pub mutant: Option<String>,
    /// The read modes.
    pub read_modes: Vec<String>,
    /// The workload.
    pub workload: String,
    /// The fault types.
    pub nemesis: Vec<String>,
    /// The number of voting nodes.
    pub nodes: u16,
    /// The number of observers.
    pub observers: u16,
    /// When faults are injected.
    pub(crate) timing: Timing,
    /// The duration of the workload.
    pub time_limit: Span,
    /// The seed.
    pub seed: u64,
    /// The arguments of `splitbrain run`, except the store and the name.
    pub arguments: Vec<String>,
    /// The system file, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub described_by: Option<PlannedFile>,
    /// Whether it is a hunt for unknown bugs. If so, the arguments are those of `splitbrain hunt`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_search: bool,
    /// Whether it is a hunt that uses what a comparison of its system leaves of the budget, which may be nothing.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_optional: bool,
    /// Its comparison, if it is a part of one. If so, the arguments only select its system and identify its test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compared: Option<Compared>,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_false(value: &bool) -> bool {
    !value
}

impl Unit {
    /// The ID for these `run` arguments.
    pub(crate) fn id_of(arguments: impl IntoIterator<Item = String>) -> String {
        let mut hash = Sha256::new();
        for argument in arguments {
            // Arguments contain no NUL, so this separator distinguishes ["ab", "c"] from ["a", "bc"].
            hash.update(migrate::hashed_argument(&argument));
            hash.update([0]);
        }
        let mut id = hex::encode(hash.finalize());
        id.truncate(ID_DIGITS);
        id
    }

    /// The system or mutant under test: `raft` or `raft/commit-older-term`.
    #[must_use]
    pub fn subject(&self) -> String {
        match &self.mutant {
            Some(mutant) => format!("{}/{mutant}", self.system),
            None => self.system.clone(),
        }
    }

    /// The system without its release, under which its bugs are tracked.
    pub(crate) fn product(&self) -> &str {
        product_of(&self.system)
    }

    /// Whether it is a single run.
    pub(crate) fn is_run(&self) -> bool {
        !self.is_search && self.compared.is_none()
    }

    /// The subcommand that runs the unit.
    pub(crate) fn verb(&self) -> &'static str {
        match self.is_search {
            true => "hunt",
            false => "run",
        }
    }

    /// The complete command line, quoted for a shell.
    pub(crate) fn command(&self) -> String {
        if let Some(compared) = &self.compared {
            return compared.options.command(self.seed);
        }
        let words: Vec<String> = self.arguments.iter().map(|word| quoted(word)).collect();
        format!("splitbrain {} {}", self.verb(), words.join(" "))
    }

    /// The test conditions on one line: `partition+kill targeted, 5 nodes, register, 30s`. Includes the read modes and
    /// the model if they are not the defaults: `lease as legal`.
    #[must_use]
    pub fn conditions(&self) -> String {
        let mut parts = vec![self.faults(), self.cluster(), self.workload.clone()];
        let modes = self.argument("read-mode").map(|modes| modes.replace(',', "+"));
        match (modes, self.claim()) {
            (None, None) => {}
            (Some(modes), None) => parts.push(modes),
            (None, Some(claim)) => parts.push(format!("as {claim}")),
            (Some(modes), Some(claim)) => parts.push(format!("{modes} as {claim}")),
        }
        parts.extend(self.compared.is_none().then(|| self.time_limit.to_string()));
        parts.join(", ")
    }

    /// The model that all read modes are checked against, if it overrides their own claims.
    #[must_use]
    pub fn claim(&self) -> Option<&str> {
        self.argument("consistency")
    }

    pub(crate) fn argument(&self, name: &str) -> Option<&str> {
        let mut arguments = self.arguments.iter();
        arguments.find_map(|argument| argument.strip_prefix("--")?.strip_prefix(name)?.strip_prefix('='))
    }

    /// Its faults and their timing: `partition+kill targeted`.
    #[must_use]
    pub fn faults(&self) -> String {
        let kinds = self.nemesis.join("+");
        let faults = match (kinds.is_empty(), self.is_search) {
            _ if self.compared.is_some() => "comparison".to_owned(),
            (true, true) => "search".to_owned(),
            (false, true) => format!("search: {kinds}"),
            (true, false) => "no faults".to_owned(),
            (false, false) => kinds,
        };
        match self.timing {
            Timing::Scheduled => faults,
            Timing::Targeted => format!("{faults} targeted"),
        }
    }

    /// Its cluster: `5 nodes and 1 observer`.
    #[must_use]
    pub fn cluster(&self) -> String {
        if self.nodes == 0 {
            return "small clusters".to_owned();
        }
        let voters = output::plural(self.nodes.into(), "node");
        match self.observers {
            0 => voters,
            observers => format!("{voters} and {}", output::plural(observers.into(), "observer")),
        }
    }
}

/// A system's name without its release.
pub(super) fn product_of(system: &str) -> &str {
    system.split_once('@').map_or(system, |(name, _)| name)
}
