//! Observations of the clients that their history lacks.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splitbrain_reports::results::{Claim, Counterexample, LatencyMs};

use super::Demand;

/// The measurements of a load that has ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LoadFigures {
    /// Of all ok operations, and of the reads of each mode, from the arrival of each request.
    pub(crate) latency: LatencyMs,
    pub(crate) read_latencies: Vec<LatencyMs>,
    /// How long the requests of an open loop waited for a free client.
    pub(crate) waits: LatencyMs,
    /// The requests that had waited longer than their timeout for one when the load ended.
    pub(crate) unsent: u64,
    /// The share of the time for which the threads of the harness waited for a CPU, if the kernel reports it.
    pub(crate) cpu_wait: Option<f64>,
    /// The demand for CPUs, if the run is accelerated.
    pub(crate) demand: Option<Demand>,
    /// The longest time for which a transaction in doubt kept its locks, in milliseconds, and its node.
    pub(crate) in_doubt: Option<(u64, String)>,
}

/// The violation that ended the load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EarlyStop {
    /// A clause, such as `log is not linearizable`.
    pub(crate) what: String,
    /// When it was found.
    pub(crate) at_ns: u64,
}

/// The outcome of the final reads.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FinalReads {
    /// What they failed to read, a sentence each.
    pub(crate) problems: Vec<String>,
    /// From when the reads of registers show their final state, if that was awaited.
    pub(crate) final_state_ns: Option<u64>,
    /// The acknowledged updates that the workload never read back.
    pub(crate) unread: Option<String>,
    /// Why the total of a counter could hide a duplicated update.
    pub(crate) blind_spot: Option<String>,
}

/// The errors that clients received.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ClientErrors {
    /// The first message of each type.
    pub(crate) examples: Vec<String>,
    pub(crate) of_updates: UpdateErrors,
    /// The first response that exceeded the size limit.
    pub(crate) oversized: Option<String>,
    /// The first failure of a client program.
    pub(crate) client_failure: Option<String>,
    /// What the driver saw that can make a correct server appear wrong, each with a name.
    pub(crate) caveats: Vec<(String, String)>,
}

/// The errors and late responses of failed updates, each with the processes and invocation times of those updates. A failed read is
/// never part of a counterexample.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
// The keys of a JSON object are not masked.
#[serde(from = "Vec<(String, Updates)>", into = "Vec<(String, Updates)>")]
pub(crate) struct UpdateErrors(BTreeMap<String, Updates>);

type Updates = Vec<(u64, u64)>;

impl UpdateErrors {
    pub(crate) fn insert(&mut self, process: u64, invoked_ns: u64, error: String) {
        self.0.entry(error).or_default().push((process, invoked_ns));
    }

    /// The error of each update. The late response of one that timed out is its only entry.
    pub(crate) fn by_update(&self) -> BTreeMap<(u64, u64), &str> {
        let all = self.0.iter();
        all.flat_map(|(error, updates)| updates.iter().map(|it| (*it, error.as_str())))
            .collect()
    }
}

impl From<Vec<(String, Updates)>> for UpdateErrors {
    fn from(errors: Vec<(String, Updates)>) -> Self {
        // Masking can make two errors equal.
        let mut all = Self::default();
        errors
            .into_iter()
            .for_each(|(error, updates)| all.0.entry(error).or_default().extend(updates));
        all
    }
}

impl From<UpdateErrors> for Vec<(String, Updates)> {
    fn from(errors: UpdateErrors) -> Self {
        errors.0.into_iter().collect()
    }
}

/// What a user's model program decided about the history, or its error. A stored run never starts that program again.
pub(crate) type ModelCheck = Result<(Vec<Claim>, Option<Counterexample>), String>;
