//! Episodes: short sequences of faults that wait for events.
//!
//! The first fault hits a cluster that serves its clients. Counting messages and syncs then steps through the phases of an election or
//! a recovery without knowing the protocol.

use splitbrain_nemesis::grudge::PartitionShape;
use splitbrain_nemesis::node::{Node, NodeSet};
use splitbrain_nemesis::schedule::{
    EventKind, FaultKind, FaultVariant, Feature, FileOp, HoldVariant, Schedule, ScheduledFault, Trigger,
};

use super::field::Field;
use super::worth::Worth;
use crate::workload::Random;

/// The quiet time before the first episode, and what `Schedule::fitted` leaves after the last.
const HEAD_MS: u64 = 500;
const TAIL_MS: u64 = 700;
const STEPS_MAX: u64 = 6;
/// How long a fault lasts after the last event that it waits for.
const LENGTHS_MS: [u64; 5] = [10, 30, 100, 300, 600];
/// How long a trigger waits: about one election of a fast system.
const WITHIN_MS: u64 = 900;
/// The silence that sets the messages of a new phase apart from steady traffic.
const IDLE_MS: u64 = 120;
/// A larger message carries entries or a snapshot.
const SMALL_BYTES_MAX: u64 = 200;

/// How long a rotation has two nodes down, and how long it leaves the cluster alone afterwards.
const OVERLAP_MS: u64 = 12;
const REST_MS: u64 = 600;
/// How long a leader is down if it is to be replaced.
const OUTAGES_MS: [u64; 3] = [100, 500, 900];

/// Draws episodes for one run.
pub(super) struct Episodes<'a> {
    variants: Vec<FaultVariant>,
    events: Vec<EventKind>,
    has_leader: bool,
    /// How much longer than usual a node takes to start.
    restart_ms: u64,
    worth: &'a Worth,
    random: &'a mut Random,
}

fn pick<T: Copy>(items: &[T], weight: impl Fn(T) -> u64, random: &mut Random) -> T {
    let mut point = random.below(items.iter().map(|item| weight(*item)).sum());
    let found = items.iter().find(|item| {
        point
            .checked_sub(weight(**item))
            .map(|rest| point = rest)
            .is_none()
    });
    *found.expect("the point is below the sum of the weights")
}

/// Whether it takes one node out of the cluster.
fn is_outage(variant: FaultVariant) -> bool {
    matches!(
        variant,
        FaultVariant::Hold(HoldVariant::One)
            | FaultVariant::Partition(PartitionShape::One)
            | FaultVariant::Kill(NodeSet::One)
            | FaultVariant::Pause(NodeSet::One)
    )
}

/// Which matching event to wait for. The first few are the steps of a protocol's phase, and later ones come after it.
pub(super) fn count(event: EventKind, random: &mut Random) -> u64 {
    let most = match (event.is_message(), random.below(4)) {
        (true, 0) => 60,
        (true, _) => 12,
        (false, 0) => 8,
        (false, _) => 3,
    };
    1 + random.below(most)
}

impl<'a> Episodes<'a> {
    /// `None` if these kinds have no fault that an event can aim, or this machine can observe no event.
    pub(super) fn new(
        field: &Field,
        (kinds, nodes): (&[FaultKind], usize),
        restart_ms: u64,
        worth: &'a Worth,
        random: &'a mut Random,
    ) -> Option<Self> {
        let suits = |variant: &FaultVariant| match variant {
            FaultVariant::Power(NodeSet::All) | FaultVariant::Action(_) | FaultVariant::Membership(_) => true,
            _ => variant.targets_one() && !variant.is_strict(),
        };
        let variants: Vec<_> = kinds
            .iter()
            .flat_map(|kind| kind.variants(nodes))
            .filter(suits)
            .collect();
        let mut events = Vec::new();
        if field.sees_messages && nodes > 1 {
            events.extend([EventKind::Send, EventKind::Receive]);
        }
        // A FUSE disk slows the nodes down, so it is not mounted only for triggers.
        if field.sees_files
            && (events.is_empty()
                || kinds.contains(&FaultKind::Power)
                || kinds.contains(&FaultKind::TornWrite))
        {
            events.extend([EventKind::Before(FileOp::Fsync), EventKind::After(FileOp::Fsync)]);
        }
        let has_leader = field.system.properties().has_leader;
        (!variants.is_empty() && !events.is_empty()).then_some(Self {
            variants,
            events,
            has_leader,
            restart_ms,
            worth,
            random,
        })
    }

    /// Episodes that fill `load_ms` of the schedule. The run lasts longer by the waits for their events.
    pub(super) fn draw(mut self, load_ms: u64, nodes: usize) -> Schedule {
        let (mut faults, mut now_ms) = (Vec::new(), HEAD_MS);
        let shape = self.random.below(4);
        while now_ms + TAIL_MS < load_ms {
            let episode = match shape {
                0 | 1 if nodes == 3 => self.rotation(now_ms),
                2 if self.has_leader => self.late_message(now_ms),
                _ => None,
            };
            let rest_ms = if episode.is_some() { REST_MS } else { self.length() };
            let episode = episode.unwrap_or_else(|| self.chain(now_ms));
            now_ms = episode.iter().map(|fault| fault.stop_ms).max().unwrap_or(load_ms)
                + self.restart_ms
                + rest_ms;
            faults.extend(episode);
        }
        Schedule::fitted(faults, load_ms, nodes)
    }

    /// Fires once the cluster has served clients for a while.
    fn acknowledgements(&mut self) -> Trigger {
        Trigger {
            count: Some(5 + self.random.below(20)),
            within_ms: Some(2 * WITHIN_MS + self.restart_ms),
            ..Trigger::new(EventKind::Ack, "any")
        }
    }

    /// One of these variants, if the run may have any.
    fn any_of(&mut self, wanted: impl Fn(FaultVariant) -> bool) -> Option<FaultVariant> {
        let variants: Vec<_> = self.variants.iter().copied().filter(|it| wanted(*it)).collect();
        (!variants.is_empty()).then(|| pick(&variants, |_| 1, self.random))
    }

    fn scheduled(
        &mut self,
        variant: FaultVariant,
        (start_ms, length_ms): (u64, u64),
        at: Option<Trigger>,
    ) -> ScheduledFault {
        let seed = self.random.below(u64::MAX);
        ScheduledFault {
            at: at.map(Box::new),
            ..ScheduledFault::new(variant, start_ms, start_ms + length_ms, seed)
        }
    }

    /// Keeps one of three nodes down, and changes which. Successive quorums then share a single node, so all depends on what that node
    /// has received and persisted at the moment of the change.
    fn rotation(&mut self, mut now_ms: u64) -> Option<Vec<ScheduledFault>> {
        let mut faults: Vec<ScheduledFault> = Vec::new();
        let (mut node, mut last) = (self.random.below(3), None::<usize>);
        for step in 0..3 + self.random.below(STEPS_MAX) {
            let active = last.map(|last| faults[last].variant.kind());
            let variant =
                self.any_of(|it| is_outage(it) && (Some(it.kind()) != active || it.kind().may_overlap()))?;
            let mut at = Some(match step > 1 && self.random.below(5) < 3 {
                true => self.trigger("others"),
                false => self.acknowledgements(),
            });
            if let Some(power) = self.any_of(|it| it == FaultVariant::Power(NodeSet::One))
                && let Some(sync) = at.take_if(|at| at.event.is_file())
            {
                faults.push(self.scheduled(power, (now_ms, OVERLAP_MS - 1), Some(sync)));
            }
            node = (node + 1 + self.random.below(2)) % 3;
            let start_ms = now_ms + u64::from(at.is_none());
            let fault = self.scheduled(variant, (start_ms, OUTAGES_MS[2] + self.restart_ms), at);
            now_ms += OVERLAP_MS;
            if let Some(last) = last.replace(faults.len()) {
                faults[last].stop_ms = now_ms;
            }
            faults.push(ScheduledFault {
                nodes: vec![Node(node as u16 + 1)],
                ..fault
            });
        }
        Some(faults)
    }

    /// Holds a message to the leader while leadership changes. The leader is then often cut off, so that only this message supports it.
    fn late_message(&mut self, start_ms: u64) -> Option<Vec<ScheduledFault>> {
        let hold = self.any_of(|it| {
            matches!(
                it,
                FaultVariant::Hold(HoldVariant::Connection | HoldVariant::Link | HoldVariant::ToOne)
            )
        })?;
        let at = Trigger {
            count: Some(count(EventKind::Receive, self.random)),
            within_ms: Some(2 * WITHIN_MS + self.restart_ms),
            ..Trigger::new(EventKind::Receive, "leader")
        };
        let mut faults = vec![self.scheduled(hold, (start_ms, 0), Some(at))];
        let mut now_ms = start_ms + 1;
        let changes = 1 + self.random.below(3);
        for change in 1..=changes {
            let is_last = change == changes;
            let variant = self.any_of(|it| is_outage(it) || !is_last && it.kind() == FaultKind::Action)?;
            let variant = match (variant, is_last) {
                // The held message must still reach it, but no news of a successor.
                (FaultVariant::Hold(_), _) | (_, true) => FaultVariant::Hold(HoldVariant::FromLeader),
                (FaultVariant::Kill(_), _) => FaultVariant::Kill(NodeSet::Primaries),
                (FaultVariant::Pause(_), _) => FaultVariant::Pause(NodeSet::Primaries),
                (FaultVariant::Partition(_), _) => FaultVariant::Partition(PartitionShape::IsolatedLeader),
                _ => variant,
            };
            let outage_ms = pick(&OUTAGES_MS[usize::from(is_last)..], |_| 1, self.random);
            faults[0].stop_ms = now_ms
                + if self.random.below(2) == 0 {
                    OVERLAP_MS
                } else {
                    outage_ms
                };
            faults.push(self.scheduled(variant, (now_ms, outage_ms + OUTAGES_MS[0]), None));
            now_ms += outage_ms + self.restart_ms + REST_MS / 2;
        }
        Some(faults)
    }

    /// Each fault waits for the reaction of the other nodes to the previous one, or for the recovery of its target.
    fn chain(&mut self, start_ms: u64) -> Vec<ScheduledFault> {
        let mut opening = self.acknowledgements();
        opening.target = Some(
            if self.has_leader && self.random.below(4) > 0 {
                "leader"
            } else {
                "follower"
            }
            .to_owned(),
        );
        let mut faults = vec![self.fault(start_ms, opening, None)];
        for _ in 0..=self.random.below(STEPS_MAX - 1) {
            let last = faults.len() - 1;
            let fault = if self.random.below(5) < 3 {
                let (trigger, start_ms) = (self.trigger("others"), faults[last].start_ms + 1);
                self.fault(start_ms, trigger, Some(faults[last].variant.kind()))
            } else {
                let trigger = self.trigger("previous");
                self.fault(faults[last].stop_ms, trigger, None)
            };
            faults.push(fault);
        }
        faults
    }

    fn trigger(&mut self, on: &str) -> Trigger {
        let event = pick(
            &self.events,
            |event| self.worth.weight(Feature::Event(event)).into(),
            self.random,
        );
        let mut trigger = Trigger::new(event, on);
        trigger.count = Some(count(event, self.random));
        trigger.within_ms = Some(WITHIN_MS + self.restart_ms);
        if event.is_message() {
            trigger.peer = (on == "others").then(|| on.to_owned());
            match self.random.below(8) {
                0 => (trigger.idle_ms, trigger.count) = (Some(IDLE_MS), None),
                1 => (trigger.min_bytes, trigger.count) = (Some(SMALL_BYTES_MAX), None),
                _ => {}
            }
        }
        trigger
    }

    /// A fault at a trigger. It is of another kind than the one that is `active`, if possible and necessary.
    fn fault(&mut self, start_ms: u64, mut trigger: Trigger, active: Option<FaultKind>) -> ScheduledFault {
        let weight = |variant: FaultVariant| {
            let usual = match variant {
                _ if active == Some(variant.kind()) && !variant.kind().may_overlap() => return 1,
                FaultVariant::Hold(HoldVariant::One | HoldVariant::FromOne)
                | FaultVariant::Power(NodeSet::One) => 4,
                FaultVariant::Kill(_)
                | FaultVariant::Partition(_)
                | FaultVariant::Pause(_)
                | FaultVariant::Action(_) => 3,
                _ => 1,
            };
            usual * u64::from(self.worth.weight(Feature::Aim(variant)))
        };
        let variant = pick(&self.variants, weight, self.random);
        trigger.target.take_if(|_| !variant.targets_one());
        let length_ms = self.length();
        self.scheduled(variant, (start_ms, length_ms), Some(trigger))
    }

    fn length(&mut self) -> u64 {
        pick(&LENGTHS_MS, |_| 1, self.random)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog;

    #[test]
    fn episodes_of_every_shape_are_valid_schedules() {
        let kinds = [
            FaultKind::Hold,
            FaultKind::Power,
            FaultKind::Kill,
            FaultKind::Pause,
            FaultKind::Partition,
        ];
        let field = Field {
            sees_messages: true,
            sees_files: true,
            system: catalog::system("raft").unwrap(),
            kinds: Vec::new(),
            workloads: Vec::new(),
            sizes: vec![3],
        };
        let (mut rotations, mut late_messages) = (0, 0);
        for seed in 0..200 {
            let (worth, mut random) = (Worth::default(), Random::new(seed, "episodes"));
            let kinds = &kinds[..=seed as usize % kinds.len()];
            let schedule = Episodes::new(&field, (kinds, 3), 0, &worth, &mut random)
                .unwrap()
                .draw(6_000, 3);
            schedule.validate(3).unwrap();
            schedule
                .triggers()
                .for_each(|trigger| trigger.check(3, 1).unwrap());
            let first = &schedule.events[0];
            rotations += usize::from(!first.nodes.is_empty());
            late_messages += usize::from(first.at.as_ref().unwrap().event == EventKind::Receive);
        }
        assert!(
            rotations > 50 && late_messages > 20,
            "{rotations}, {late_messages}"
        );
    }
}
