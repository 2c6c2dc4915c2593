//! The scenarios: short schedules that target the known weaknesses of read modes. They wait for events instead of times, so they
//! need no knowledge of the system.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use splitbrain_nemesis::grudge::{CutShape, PartitionShape};
use splitbrain_nemesis::host_feature::HostFeature;
use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_nemesis::schedule::{EventKind, FaultSpec, Schedule, ScheduledFault, Trigger};

const ISOLATE: FaultSpec = FaultSpec::partition(PartitionShape::One);
const LEADER: &str = "leader";
/// When the first fault is due, and how long a fault lasts before its end waits for an event.
const STEP_MS: u64 = 100;
/// How long a lagging node stays isolated at least, so that each client changes nodes ten times. On a busy host, the writes
/// that end the fault can complete in one burst.
const MOVES_MS: u64 = 500;
/// How long a leader that has resumed stays isolated.
const RESUMED_MS: u64 = 500;

/// A scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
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
    /// A partition that outlasts all timeouts
    LongPartition,
    /// No fault; measures round trips, bytes and syncs
    ReadCost,
}

/// What the schedule of a scenario depends on.
pub(super) struct Script {
    /// The selector of a node that has clients and need not be the leader.
    pub(super) replica: String,
    /// Whether the leader has clients, and another node can take over.
    pub(super) has_failover: bool,
    /// Whether the leader has clients.
    pub(super) has_leader: bool,
    /// Whether no other node has clients.
    pub(super) connects_to_leader: bool,
    /// How often to depose the leader. Whether it then serves a stale read depends on a race.
    pub(super) failovers: usize,
    /// How many writes the other nodes must acknowledge before a fault ends.
    pub(super) acks: u64,
    /// How long to wait for an event.
    pub(super) within_ms: u64,
    /// The time between episodes, in which the cluster recovers.
    pub(super) gap_ms: u64,
    /// How long a node that has restarted stays isolated.
    pub(super) restart_ms: u64,
    /// How long the long partition lasts.
    pub(super) partition_ms: u64,
}

impl Scenario {
    pub(crate) const ALL: [Self; 7] = [
        Self::LaggingNode,
        Self::IdleLeader,
        Self::PausedLeader,
        Self::StalledClock,
        Self::Restart,
        Self::LongPartition,
        Self::ReadCost,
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
                "The leader is paused until its successor has acknowledged writes, and resumes with reads waiting. The messages \
                 of the other nodes reach it only later.",
            ],
            Self::StalledClock => [
                "stalled-clock",
                "Stalled clock",
                "The leader's clock runs at 1% of its rate, and the leader is isolated. This exceeds any bound on clock drift.",
            ],
            Self::Restart => [
                "restart",
                "Restart",
                "A follower is killed, and restarts in isolation after the others have accepted writes. If the system fails over, \
                 the leader is restarted next.",
            ],
            Self::LongPartition => [
                splitbrain_reports::comparison::Scenario::LONG_PARTITION,
                "Long partition",
                "A follower is isolated for several failover times, and then the leader.",
            ],
            Self::ReadCost => [
                splitbrain_reports::comparison::Scenario::READ_COST,
                "Read cost",
                "Single reads in an idle cluster, whose messages are delivered in rounds and counted.",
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
        matches!(self, Self::IdleLeader | Self::PausedLeader | Self::StalledClock)
    }

    pub(super) fn is_measurement(self) -> bool {
        matches!(self, Self::LongPartition | Self::ReadCost)
    }

    /// What it needs of the host.
    pub(super) fn needs(self) -> &'static [HostFeature] {
        match self {
            Self::IdleLeader => &[HostFeature::Cuts, HostFeature::Resets],
            Self::ReadCost => &[HostFeature::Queues],
            _ => &[HostFeature::Cuts],
        }
    }

    /// The faults of one episode. All have the same target, and are injected in this order.
    pub(super) fn faults(self) -> Vec<FaultSpec> {
        match self {
            Self::ReadCost => Vec::new(),
            Self::LaggingNode | Self::LongPartition => vec![ISOLATE],
            // The partition drops the resets that would reach the leader. With a plain partition, a leader that has the same
            // timeout as its followers steps down before they can elect a successor.
            Self::IdleLeader => vec![
                FaultSpec::partition(PartitionShape::OneWay),
                FaultSpec::cut(CutShape::Reset),
            ],
            // Without the partition, a node that resumes or restarts would usually catch up before its first read.
            Self::PausedLeader => vec![FaultKind::Pause.at(NodeSet::One), ISOLATE],
            Self::Restart => vec![FaultKind::Kill.at(NodeSet::One), ISOLATE],
            // The clock stalls first, so that the lease cannot expire while the partition is being injected.
            Self::StalledClock => vec![FaultSpec::LEADER_STALLS, ISOLATE],
        }
    }

    /// The selector of the target of each episode.
    fn targets(self, script: &Script) -> Vec<&str> {
        match self.needs_failover() {
            true => vec![LEADER; script.failovers],
            false if script.connects_to_leader && self == Self::LongPartition => vec![LEADER],
            false if script.has_failover || script.has_leader && self == Self::LongPartition => {
                vec![&script.replica, LEADER]
            }
            false => vec![&script.replica],
        }
    }

    /// How long the fault at this position of an episode lasts, apart from the wait for writes.
    fn duration_ms(self, position: u64, script: &Script) -> u64 {
        STEP_MS
            + match (self, position) {
                (Self::LaggingNode, _) => MOVES_MS,
                (Self::LongPartition, _) => script.partition_ms,
                (Self::PausedLeader, 1) => RESUMED_MS,
                (Self::Restart, 1) => script.restart_ms,
                _ => 0,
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
                    variant,
                    start_ms + position,
                    start_ms + position + self.duration_ms(position, script),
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
                fault.until = (position == 0 && self != Self::LongPartition).then(|| {
                    Box::new(Trigger {
                        count: Some(script.acks),
                        ..ack("others")
                    })
                });
                events.push(fault);
            }
            start_ms += self.duration_ms(1, script) + script.gap_ms;
        }
        Schedule {
            events,
            waits_for_load: true,
            ..Schedule::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_long_partition_isolates_only_nodes_that_have_clients() {
        let script = |connects_to_leader| Script {
            replica: "follower".to_owned(),
            has_failover: true,
            has_leader: true,
            connects_to_leader,
            failovers: 1,
            acks: 1,
            within_ms: 1,
            gap_ms: 1,
            restart_ms: 1,
            partition_ms: 1,
        };
        assert_eq!(
            Scenario::LongPartition.targets(&script(false)),
            ["follower", LEADER]
        );
        assert_eq!(Scenario::LongPartition.targets(&script(true)), [LEADER]);
    }
}
