//! The phases of a cluster: the faults that provoke them, and the crash points among their file operations.

use splitbrain_nemesis::events::FileEvent;
use splitbrain_nemesis::grudge::PartitionShape;
use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{EventKind, FaultVariant, FileOp, ScheduledFault, Trigger};
use splitbrain_reports::results::FaultRecord;

use super::{CATCH_UP_MS, CrashPoint, DOWN_MS, ELECTION, SNAPSHOT, SNAPSHOT_MS, STEADY};
use crate::hunt::field::Field;
use crate::hunt::loads::{MISSED_WRITES, until_writes};
use crate::hunt::pacing::Times;
use crate::workload::Random;

/// How many repetitions of an operation in a phase count as points of their own.
const ORDINALS_MAX: u64 = 3;
/// The acknowledgements before a phase is provoked: they show that the cluster has recovered, and are data to lose.
const ACKS: u64 = 20;

/// A phase, and the fault that provokes it.
#[derive(Clone, Copy)]
pub(super) struct Phase {
    pub(super) name: &'static str,
    pub(super) variant: FaultVariant,
    pub(super) target: Option<&'static str>,
    /// How long the fault lasts, if the phase begins when it ends.
    pub(super) outage_ms: Option<u64>,
}

impl Phase {
    /// Those that the faults of the hunt can provoke.
    pub(super) fn all(field: &Field) -> Vec<Self> {
        let (power, isolation) = (
            FaultVariant::Power(NodeSet::One),
            FaultVariant::Partition(PartitionShape::One),
        );
        let phase = |name, variant, target, outage_ms| Self {
            name,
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
        phases
            .extend(actions.map(|action| phase(action.name, FaultVariant::Action(action.name), None, None)));
        for phase in phases.iter_mut().filter(|_| field.sizes[0] == 1) {
            phase.target = phase.target.and(Some("any"));
        }
        phases.retain(|phase| field.has_kind(phase.variant.kind()));
        phases
    }

    /// The nodes that go through it.
    fn on(self) -> &'static str {
        match (self.outage_ms, self.target) {
            (Some(_), _) => "previous",
            (None, Some(_)) => "others",
            (None, None) => "any",
        }
    }

    pub(super) fn provoke(
        self,
        (start_ms, length_ms): (u64, u64),
        field: &Field,
        times: Times,
        random: &mut Random,
    ) -> ScheduledFault {
        let mut trigger = Trigger::new(EventKind::Ack, "any");
        (trigger.count, trigger.within_ms) = (Some(ACKS), Some(3 * times.phase_ms()));
        trigger.target = self.target.map(str::to_owned);
        let stop_ms = start_ms + self.outage_ms.unwrap_or(length_ms);
        ScheduledFault {
            at: Some(Box::new(trigger)),
            until: (self.name == SNAPSHOT)
                .then(|| until_writes(field, MISSED_WRITES, times))
                .flatten()
                .map(Box::new),
            ..ScheduledFault::new(self.variant, start_ms, stop_ms, random.below(u64::MAX))
        }
    }

    /// Whether an operation belongs to it, given the fault that provoked it.
    fn includes(self, event: &FileEvent, fault: &FaultRecord) -> bool {
        let is_target = fault.nodes.contains(&event.node.to_string());
        event.fault == Some(fault.id)
            && match self.on() {
                "previous" => event.healed && is_target,
                "others" => !event.healed && !is_target,
                _ => true,
            }
    }
}

/// The points in the file operations of a run that provoked these phases in turn. What is specific to a phase comes first, then
/// what the load causes too, and repetitions last. Within these, syncs and rare operations come first.
pub(super) fn points(phases: &[Phase], faults: &[FaultRecord], events: &[FileEvent]) -> Vec<CrashPoint> {
    let is_like = |a: &FileEvent, b: &FileEvent| (a.op, &a.path) == (b.op, &b.path);
    // The other nodes only serve the load while a follower is out.
    let is_uninvolved = |event: &FileEvent, fault: &FaultRecord| {
        phases
            .get(fault.id as usize)
            .is_some_and(|phase| phase.outage_ms.is_some())
            && event.fault == Some(fault.id)
            && !event.healed
            && !fault.nodes.contains(&event.node.to_string())
    };
    let is_steady =
        |event: &&FileEvent| event.fault.is_none() || faults.iter().any(|it| is_uninvolved(event, it));
    let mut groups = vec![(STEADY, "any", events.iter().filter(is_steady).collect::<Vec<_>>())];
    for (id, phase) in (0..).zip(phases) {
        let Some(fault) = faults
            .iter()
            .find(|fault| fault.id == id && fault.rejection.is_none())
        else {
            continue;
        };
        groups.push((
            phase.name,
            phase.on(),
            events
                .iter()
                .filter(|event| phase.includes(event, fault))
                .collect(),
        ));
    }
    let mut points = Vec::new();
    for (place, (phase, on, group)) in groups.iter().enumerate() {
        for (index, event) in group.iter().enumerate() {
            let is_in = |others: &[&FileEvent]| others.iter().any(|other| is_like(other, event));
            let is_new = !groups[..place].iter().any(|(_, _, earlier)| is_in(earlier));
            let count: u64 = group
                .iter()
                .filter(|other| is_like(other, event))
                .map(|other| other.count)
                .sum();
            // A node may install a snapshot with the files that it uses for its own.
            let is_shared = *phase == SNAPSHOT
                && [FileOp::Create, FileOp::Rename].contains(&event.op)
                && is_in(&groups[0].2);
            let ordinals = match (*phase, event.op) {
                _ if is_in(&group[..index]) => 0,
                // The first may belong to a snapshot of the log that the restarted node has replayed.
                _ if is_shared => count.min(2),
                // A long outage is a start-up and a catch-up too.
                (SNAPSHOT, _) if !is_new => 0,
                (STEADY, _) => 1,
                (_, FileOp::Write) => u64::from(!is_in(&groups[0].2)),
                _ => count.min(ORDINALS_MAX),
            };
            let total: u64 = events
                .iter()
                .filter(|other| is_like(other, event))
                .map(|other| other.count)
                .sum();
            let is_routine = ![STEADY, SNAPSHOT].contains(phase) && is_in(&groups[0].2);
            for ordinal in 1..=ordinals {
                let trigger = Trigger {
                    count: Some(ordinal),
                    path: Some(event.path.clone()),
                    ..Trigger::new(EventKind::After(event.op), on)
                };
                points.push((
                    (
                        ordinal > 1 && !is_shared,
                        is_routine,
                        if *phase == SNAPSHOT { count } else { total },
                    ),
                    CrashPoint {
                        phase: (*phase).to_owned(),
                        trigger,
                        one: false,
                        all: false,
                    },
                ));
            }
        }
    }
    points.sort_by_key(|((is_repeat, is_routine, total), point)| {
        let is_sync = point.trigger.event == EventKind::After(FileOp::Fsync);
        (*is_repeat, *is_routine, !is_sync, point.trigger.count, *total)
    });
    points.into_iter().map(|(_, point)| point).collect()
}
