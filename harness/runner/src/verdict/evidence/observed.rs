//! What the conditions of a pass are evaluated on.

use splitbrain_checker::history::History;
use splitbrain_nemesis::node::Node;
use splitbrain_reports::results::{Condition, FaultRecord};

use crate::config::test_file::Test;
use crate::config::time_scale::TimeScale;
use crate::workload::Weights;

/// Where to look for the cause of failed operations.
pub(super) fn see_logs(test: &Test) -> &'static str {
    match test.is_external() {
        true => "see the client errors in splitbrain.log and the servers' own logs",
        false => "see the client errors in splitbrain.log and the logs in the run's nodes/ directory",
    }
}

/// What a run observed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) test: &'a Test,
    pub(crate) scale: TimeScale,
    /// The mix that was really used.
    pub(crate) weights: Weights,
    pub(crate) history: &'a History,
    pub(crate) faults: &'a [FaultRecord],
    /// The faults whose triggers did not fire, each with the reason.
    pub(crate) missed: &'a [(u32, String)],
    /// Whether a violation ended the load, so that the remaining faults were cancelled.
    pub(crate) has_stopped_early: bool,
    /// How many requests were due, but never sent because no client was free.
    pub(crate) unsent: u64,
    /// Nodes that a fault had to keep down.
    pub(crate) kept_down: &'a [Node],
    /// The number of failovers that a fault at the leader caused.
    pub(crate) failovers: usize,
    /// Why the cluster did not recover in time; none if it was not awaited.
    pub(crate) recovery: Option<&'a [String]>,
    /// What the final reads failed to read; none if they were not tried.
    pub(crate) final_reads: Option<&'a [String]>,
    /// Acknowledged writes that a workload other than registers never read back.
    pub(crate) unread: Option<&'a String>,
}

/// A required condition that is met if there are no `problems`.
pub(crate) fn condition(
    name: &str,
    met: &str,
    problems: &[String],
    advice: impl FnOnce() -> String,
) -> Condition {
    Condition {
        name: name.to_owned(),
        met: problems.is_empty(),
        required: true,
        detail: match problems.is_empty() {
            true => met.to_owned(),
            false => problems.join("; "),
        },
        advice: (!problems.is_empty()).then(advice),
    }
}
