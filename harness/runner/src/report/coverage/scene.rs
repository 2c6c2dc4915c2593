//! The input of coverage.

use splitbrain_checker::history::History;
use splitbrain_nemesis::network::ear::Heard;
use splitbrain_reports::results::{Fault, NemesisEvent};

/// What is known of a run.
#[derive(Clone, Copy, Debug)]
pub struct Scene<'a> {
    /// What the nodes said to each other.
    pub heard: &'a Heard,
    /// The faults.
    pub faults: &'a [Fault],
    /// The roles in which nodes were seen.
    pub nemesis: &'a [NemesisEvent],
    /// What clients saw.
    pub history: &'a History,
    /// When the load began and ended, on the history's clock.
    pub load_ns: (u64, u64),
}
