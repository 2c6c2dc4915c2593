//! Episodes: chains of faults in which each waits for an event that the previous one causes.
//!
//! The first fault hits a cluster that serves its clients. Each later one waits either for the reaction of the other nodes, such as an
//! election, or for the recovery of the previous target. Counting messages and syncs steps through these phases without knowing the
//! protocol.

use splitbrain_nemesis::node::NodeSet;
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
        while now_ms + TAIL_MS < load_ms {
            let episode = self.episode(now_ms);
            now_ms = episode.iter().map(|fault| fault.stop_ms).max().unwrap_or(load_ms)
                + self.restart_ms
                + self.length();
            faults.extend(episode);
        }
        Schedule::fitted(faults, load_ms, nodes)
    }

    fn episode(&mut self, start_ms: u64) -> Vec<ScheduledFault> {
        let mut opening = Trigger::new(EventKind::Ack, "any");
        opening.count = Some(5 + self.random.below(20));
        opening.within_ms = Some(2 * WITHIN_MS + self.restart_ms);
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
        let fault = ScheduledFault::new(
            variant,
            start_ms,
            start_ms + self.length(),
            self.random.below(u64::MAX),
        );
        ScheduledFault {
            at: Some(Box::new(trigger)),
            ..fault
        }
    }

    fn length(&mut self) -> u64 {
        pick(&LENGTHS_MS, |_| 1, self.random)
    }
}
