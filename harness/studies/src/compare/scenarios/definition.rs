//! The scenarios: short schedules that target the known weaknesses of read modes. They wait for events instead of times, so they
//! need no knowledge of the system.

use clap::ValueEnum;
use splitbrain_nemesis::facility::Facility;
use splitbrain_nemesis::grudge::{CutShape, PartitionShape};
use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{
    ClockVariant, EventKind, FaultVariant, Schedule, ScheduledFault, Trigger,
};

const ISOLATE: FaultVariant = FaultVariant::Partition(PartitionShape::One);
const LEADER: &str = "leader";
/// When the first fault is due, and how long a fault lasts before its end waits for an event.
const STEP_MS: u64 = 100;

/// A scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum Scenario {
    /// Clients move to a lagging node
    LaggingNode,
    /// A deposed leader without pending writes
    IdleLeader,
    /// A leader that resumes after a failover
    PausedLeader,
    /// An isolated leader whose clock stalls
    StalledClock,
    /// A node that restarts behind the others
    Restart,
}

/// What the schedule of a scenario depends on.
pub(super) struct Script {
    /// The selector of a node that has clients and need not be the leader.
    pub(super) replica: String,
    /// Whether the leader has clients, and another node can take over.
    pub(super) has_failover: bool,
    /// How often to depose the leader. Whether it then serves a stale read depends on a race.
    pub(super) failovers: usize,
    /// How many writes the other nodes must acknowledge before a fault ends.
    pub(super) acks: u64,
    /// How long to wait for an event.
    pub(super) within_ms: u64,
    /// The time between episodes, in which the cluster recovers.
    pub(super) gap_ms: u64,
}

impl Scenario {
    pub(crate) const ALL: [Self; 5] = [
        Self::LaggingNode,
        Self::IdleLeader,
        Self::PausedLeader,
        Self::StalledClock,
        Self::Restart,
    ];

    /// Its name, its heading and its description.
    fn texts(self) -> [&'static str; 3] {
        match self {
            Self::LaggingNode => [
                "lagging-node",
                "Lagging node",
                "A follower is isolated while the others accept writes. If the system fails over, the leader is isolated next. \
                 Clients keep changing nodes.",
            ],
            Self::IdleLeader => [
                "idle-leader",
                "Idle deposed leader",
                "The followers' connections to the leader are reset, and it receives nothing. They elect a successor before \
                 it notices. It has no pending write, and serves one read mode at a time.",
            ],
            Self::PausedLeader => [
                "paused-leader",
                "Paused leader",
                "The leader is paused until its successor has acknowledged writes, and resumes with reads waiting.",
            ],
            Self::StalledClock => [
                "stalled-clock",
                "Stalled clock",
                "The leader's clock stalls for 0.5 s, and the leader is isolated. This exceeds any bound on clock drift.",
            ],
            Self::Restart => [
                "restart",
                "Restart",
                "A follower is killed, and restarts after the others have accepted writes. If the system fails over, the leader \
                 is restarted next.",
            ],
        }
    }

    pub(crate) fn name(self) -> &'static str {
        self.texts()[0]
    }

    pub(crate) fn title(self) -> &'static str {
        self.texts()[1]
    }

    pub(crate) fn description(self) -> &'static str {
        self.texts()[2]
    }

    /// Whether it is meaningless without a failover.
    pub(super) fn needs_failover(self) -> bool {
        !matches!(self, Self::LaggingNode | Self::Restart)
    }

    /// Whether its target cannot respond during the fault, so that the reads after the fault are the test.
    pub(super) fn stops_node(self) -> bool {
        matches!(self, Self::PausedLeader | Self::Restart)
    }

    /// What it needs of the host.
    pub(super) fn needs(self) -> &'static [Facility] {
        match self {
            Self::LaggingNode | Self::StalledClock => &[Facility::Cuts],
            Self::IdleLeader => &[Facility::Cuts, Facility::Resets],
            Self::PausedLeader | Self::Restart => &[],
        }
    }

    /// The faults of one episode. All have the same target, and are injected in this order.
    fn faults(self) -> &'static [FaultVariant] {
        match self {
            Self::LaggingNode => &[ISOLATE],
            // The partition drops the resets that would reach the leader. With a plain partition, a leader that has the same
            // timeout as its followers steps down before they can elect a successor.
            Self::IdleLeader => &[
                FaultVariant::Partition(PartitionShape::OneWay),
                FaultVariant::Cut(CutShape::Reset),
            ],
            Self::PausedLeader => &[FaultVariant::Pause(NodeSet::One)],
            // The clock stalls first, so that the lease cannot expire while the partition is being injected.
            Self::StalledClock => &[FaultVariant::Clock(ClockVariant::LeaderBack), ISOLATE],
            Self::Restart => &[FaultVariant::Kill(NodeSet::One)],
        }
    }

    /// The selector of the target of each episode.
    fn targets(self, script: &Script) -> Vec<&str> {
        match self.needs_failover() {
            true => vec![LEADER; script.failovers],
            false if script.has_failover => vec![&script.replica, LEADER],
            false => vec![&script.replica],
        }
    }

    /// Its schedule. Each episode begins at an acknowledged write, and ends when the other nodes have acknowledged more.
    pub(super) fn schedule(self, script: &Script) -> Schedule {
        let ack = |on| Trigger {
            within_ms: Some(script.within_ms),
            ..Trigger::new(EventKind::Ack, on)
        };
        let (mut events, mut start_ms) = (Vec::new(), STEP_MS);
        for target in self.targets(script) {
            for (position, variant) in (0..).zip(self.faults()) {
                let id = events.len() as u32;
                let mut fault = ScheduledFault::new(
                    *variant,
                    start_ms + position,
                    start_ms + STEP_MS + position,
                    id.into(),
                );
                fault.id = id;
                fault.at = Some(Box::new(match position {
                    0 => Trigger {
                        target: (!variant.aims_at_leader()).then(|| target.to_owned()),
                        ..ack("any")
                    },
                    _ => Trigger {
                        on: None,
                        target: Some("previous".to_owned()),
                        ..Trigger::new(EventKind::Now, "any")
                    },
                }));
                fault.until = (position == 0).then(|| {
                    Box::new(Trigger {
                        count: Some(script.acks),
                        ..ack("others")
                    })
                });
                events.push(fault);
            }
            start_ms += STEP_MS + script.gap_ms;
        }
        Schedule {
            events,
            waits_for_load: true,
            ..Schedule::default()
        }
    }
}
