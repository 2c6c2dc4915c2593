//! The input of coverage.

use splitbrain_check::Operations;
use splitbrain_nemesis::network::capture::CapturedSegments;
use splitbrain_reports::results::{FaultRecord, NemesisEvent};

/// What is known of a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    /// What the nodes said to each other.
    pub(crate) heard: &'a CapturedSegments,
    /// The faults.
    pub(crate) faults: &'a [FaultRecord],
    /// The roles in which nodes were seen.
    pub(crate) nemesis: &'a [NemesisEvent],
    /// What clients saw.
    pub(crate) history: &'a Operations,
    /// When the load began and ended, on the history's clock.
    pub(crate) load_ns: (u64, u64),
}
