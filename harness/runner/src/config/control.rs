//! Negative controls: defects that a run causes on purpose, and that its test must notice.

use std::fmt;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{Schedule, ScheduledFault};

use crate::units::Span;
use splitbrain_nemesis::schedule::FaultKind;

/// The load of a control run. Its faults end in time for it.
pub const TIME_LIMIT: Span = Span::seconds(8);

/// How a run breaks its own cluster. Neither way needs knowledge of the system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Control {
    /// Restore the data of every node to an earlier state
    Rollback,
    /// Keep every node down
    Outage,
}

impl Control {
    /// The faults that it uses. For a rollback, the data is copied during the pause, and restored while the nodes are down.
    pub(super) fn schedule(self) -> Schedule {
        let pause = ScheduledFault::new(FaultKind::Pause.at(NodeSet::All), 2_000, 2_100, 0);
        let kill = |id, start_ms| ScheduledFault {
            id,
            ..ScheduledFault::new(FaultKind::Kill.at(NodeSet::All), start_ms, start_ms + 100, 0)
        };
        Schedule {
            events: match self {
                Self::Rollback => vec![pause, kill(1, 7_000)],
                Self::Outage => vec![kill(0, 6_000)],
            },
            waits_for_load: true,
            ..Schedule::default()
        }
    }
}

impl fmt::Display for Control {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Rollback => "rollback",
            Self::Outage => "outage",
        })
    }
}
