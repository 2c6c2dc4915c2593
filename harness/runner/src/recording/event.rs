//! The lines of `record.jsonl`. They are a stored format, so a new field needs a default.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splitbrain_nemesis::faults::Effects;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::UnexpectedExit;
use splitbrain_reports::assessment::{Assessment, Finding};
use splitbrain_reports::build::Build;
use splitbrain_reports::read_cost::ReadCost;
use splitbrain_reports::results::{FaultRecord, SystemError};

use super::{
    Change, ClientErrors, Comparison, Containers, EarlyStop, FinalReads, LoadFigures, ModelCheck, Programs,
    Reach, Recovery, SuiteOutcome, Symptoms, Teardown, Unserved,
};
use crate::config::derived::Adaptation;
use crate::history::Tally;

/// An observation of a run, listed in the usual order. Times are on the history's clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Event {
    Began(Setting),
    Build(Build),
    /// The version that the system's program reports.
    Version(String),
    ClusterStarting {
        time_ns: u64,
    },
    Adapted(Adaptation),
    /// The system is at fault for the next error.
    StartFailed(SystemError),
    Programs(Programs),
    LoadStarted {
        time_ns: u64,
    },
    /// The nodes that run undeclared processes, whose crashes are not seen.
    Unwatched(Vec<Node>),
    /// By how much all faults are late, because the first waited for the load.
    Postponed(Duration),
    Injected(FaultRecord),
    Healed {
        fault: FaultRecord,
        effects: Effects,
    },
    MissedTrigger {
        fault: u32,
        reason: String,
    },
    /// What the control of the run did, or why it failed.
    Control(Result<String, String>),
    Failover(Change),
    Crash(UnexpectedExit),
    /// The first response that cannot be decoded.
    CorruptResponse(Finding),
    /// The comparisons of the replicas so far.
    Replicas(Comparison),
    /// What the test suite has observed so far.
    Suite(SuiteOutcome),
    /// What the nodes do not serve. It replaces an earlier observation.
    Service(Option<Unserved>),
    /// A signal ended the load.
    Interrupted,
    /// The end of a hunt's budget ended the load.
    Shortened,
    StoppedEarly(EarlyStop),
    /// The load ended before any fault, because the host was overloaded and clients were not served for this long.
    HostTooSlow(Duration),
    /// The nodes that a fault could not restart.
    KeptDown(Vec<Node>),
    Recovery(Recovery),
    Reach(Reach),
    /// The role of some node lets it refuse all requests.
    HasStandbys,
    LoadEnded {
        time_ns: u64,
    },
    LoadFigures(LoadFigures),
    ReadCosts(Vec<ReadCost>),
    FinalReads(FinalReads),
    /// The writes that the final reads missed have had time to reappear.
    ReadingAgain {
        time_ns: u64,
    },
    ClientErrors(ClientErrors),
    Symptoms(Vec<Symptoms>),
    HistoryClosed(Tally),
    Teardown(Teardown),
    /// The faults that may remain in an existing cluster, and how to heal them.
    Unhealed(String),
    ModelCheck(ModelCheck),
    /// A failure of the harness, the host or the configuration.
    Error(String),
    Note(String),
    /// Always the last event of a run that was not killed.
    Finished,
}

/// What the rules need to know of the host on which a run began.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Setting {
    /// The absolute paths of the run and of its store, which the messages of nodes may contain.
    pub(crate) directory: String,
    pub(crate) store: String,
    pub(crate) cpus: usize,
    pub(crate) containers: Containers,
    /// The groups whose files promise a failover.
    pub(crate) failover_groups: Vec<String>,
    pub(crate) repetition: Option<Repetition>,
}

/// The accelerated run that a run repeats at a lower speed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Repetition {
    pub(crate) directory: PathBuf,
    pub(crate) reason: String,
    /// Its assessment, or why that cannot be read.
    pub(crate) assessment: Result<Assessment, String>,
}
