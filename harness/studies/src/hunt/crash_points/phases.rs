//! The phases of a cluster: the faults that provoke them, and how long they take.

use splitbrain_nemesis::events::FileEvent;
use splitbrain_nemesis::grudge::PartitionShape;
use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{EventKind, FaultSpec, ScheduledFault, Trigger};
use splitbrain_reports::results::FaultRecord;

use super::{CATCH_UP_MS, DOWN_MS, ELECTION, SNAPSHOT, SNAPSHOT_MS, run_ms};
use crate::hunt::field::Field;
use crate::hunt::loads::{MISSED_WRITES, until_writes};
use crate::hunt::pacing::Times;
use crate::hunt::script::RECOVERY_PHASES;
use crate::workload::Random;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_nemesis::schedule::Name;

/// The acknowledgements before a phase is provoked: they show that the cluster has recovered, and are data to lose.
const ACKS: u64 = 20;

/// A phase, and the fault that provokes it.
#[derive(Clone, Copy)]
pub(super) struct Phase {
    pub(super) name: Name,
    pub(super) variant: FaultSpec,
    pub(super) target: Option<&'static str>,
    /// How long the fault lasts, if the phase begins when it ends.
    pub(super) outage_ms: Option<u64>,
}

impl Phase {
    /// Those that the faults of the hunt can provoke.
    pub(super) fn all(field: &Field) -> Vec<Self> {
        let (power, isolation) = (
            FaultKind::Power.at(NodeSet::One),
            FaultSpec::partition(PartitionShape::One),
        );
        let phase = |name: &str, variant, target, outage_ms| Self {
            name: Name::checked(name),
            variant,
            target,
            outage_ms,
        };
        let mut phases = vec![phase("start-up", power, Some("follower"), Some(DOWN_MS))];
        if field.sizes[0] > 1 {
            phases.push(phase("catch-up", isolation, Some("follower"), Some(CATCH_UP_MS)));
            // If the clients are visible, the outage continues until enough writes were missed.
            let outage_ms = if field.is_driverless() {
                SNAPSHOT_MS
            } else {
                DOWN_MS
            };
            phases.push(phase(SNAPSHOT, power, Some("follower"), Some(outage_ms)));
            phases.extend(field.system.properties().has_leader.then_some(phase(
                ELECTION,
                isolation,
                Some("leader"),
                None,
            )));
        }
        let actions = field.system.properties().actions.iter();
        phases.extend(actions.map(|action| phase(&action.name, FaultSpec::action(&action.name), None, None)));
        for phase in phases.iter_mut().filter(|_| field.sizes[0] == 1) {
            phase.target = phase.target.and(Some("any"));
        }
        phases.retain(|phase| field.has_kind(phase.variant.kind()));
        phases
    }

    /// The nodes that go through it.
    pub(super) fn on(self) -> &'static str {
        match (self.outage_ms, self.target) {
            (Some(_), _) => "previous",
            (None, Some(_)) => "others",
            (None, None) => "any",
        }
    }

    /// The phase that leads up to a crash of one node.
    pub(super) fn for_one_crash(mut self, field: &Field, times: Times) -> Self {
        // A former leader also misses an election. In the survey, that election would look like background work.
        if *self.name == *SNAPSHOT
            && field.system.properties().has_leader
            && times.has_episodes(field, field.sizes[0])
        {
            self.target = Some("leader");
        }
        self
    }

    /// How long its file operations may take to appear.
    pub(super) fn wait_ms(self, times: Times) -> u64 {
        match &*self.name {
            // The node must start and receive the snapshot before it can install it.
            SNAPSHOT => RECOVERY_PHASES * times.phase_ms(),
            _ => times.phase_ms(),
        }
    }

    /// When to provoke it. It must not overlap the phase of the `previous` fault, or their operations would be confused.
    pub(super) fn trigger(self, previous: Option<&ScheduledFault>, field: &Field, times: Times) -> Trigger {
        let follows_snapshot = previous.is_some_and(|it| it.until.is_some());
        let (trigger, within_ms) = if follows_snapshot && times.has_episodes(field, field.sizes[0]) {
            (Trigger::ack_of_each("healthy"), run_ms(times))
        } else {
            let acks = Trigger {
                count: Some(ACKS),
                ..Trigger::new(EventKind::Ack, "any")
            };
            (acks, 3 * times.phase_ms())
        };
        Trigger {
            target: self.target.map(str::to_owned),
            within_ms: Some(within_ms),
            ..trigger
        }
    }

    pub(super) fn provoke(
        self,
        trigger: Trigger,
        (start_ms, length_ms): (u64, u64),
        field: &Field,
        times: Times,
        random: &mut Random,
    ) -> ScheduledFault {
        let stop_ms = start_ms + self.outage_ms.unwrap_or(length_ms);
        ScheduledFault {
            at: Some(Box::new(trigger)),
            until: (*self.name == *SNAPSHOT)
                .then(|| until_writes(field, MISSED_WRITES, times))
                .flatten()
                .map(Box::new),
            ..ScheduledFault::new(self.variant, start_ms, stop_ms, random.below(u64::MAX))
        }
    }

    /// Whether an operation belongs to it, given the fault that provoked it.
    pub(super) fn includes(self, event: &FileEvent, fault: &FaultRecord) -> bool {
        let is_target = fault.nodes.contains(&event.node.to_string());
        event.fault == Some(fault.id)
            && match self.on() {
                "previous" => event.healed && is_target,
                "others" => !event.healed && !is_target,
                _ => true,
            }
    }
}
