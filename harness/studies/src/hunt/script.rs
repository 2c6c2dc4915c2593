//! Writing a schedule as a sequence of steps: inject at an event, wait, heal.

use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{
    EventKind, FaultKind, FaultSpec, Naming, Schedule, ScheduledFault, Trigger,
};

use super::pacing::Times;
use crate::shrink::REST_MS;

/// The `stop_ms` of a fault that has not been healed yet.
const ACTIVE: u64 = u64::MAX;

/// A missed trigger with `each` ends the run, so it waits this many times as long as others.
pub(super) const RECOVERY_PHASES: u64 = 3;
/// After this many acknowledgements for each node, a run knows which nodes serve updates.
const FIRST_ACKS_PER_NODE: u64 = 4;

/// A fault of a script; `None` for one that the run cannot have.
pub(super) type Handle = Option<usize>;

/// A schedule under construction.
#[derive(Clone)]
pub(super) struct Script {
    faults: Vec<ScheduledFault>,
    now_ms: u64,
    /// How long its triggers will probably wait in total.
    waits_ms: u64,
    /// Whether the next fault is the first after an episode.
    is_at_rest: bool,
    nodes: u16,
    pub(super) times: Times,
}

impl Script {
    pub(super) fn new(times: Times, nodes: u16) -> Self {
        Self {
            faults: Vec::new(),
            now_ms: REST_MS,
            waits_ms: 0,
            is_at_rest: false,
            nodes,
            times,
        }
    }

    /// The selector `previous` or `others` by which the next trigger refers to this fault.
    pub(super) fn selector(&self, word: &str, fault: usize) -> String {
        match self.faults.len() - fault {
            1 => word.to_owned(),
            back => format!("{word}:{back}"),
        }
    }

    pub(super) fn next_id(&self) -> usize {
        self.faults.len()
    }

    /// How long it will probably take.
    pub(super) fn expected_ms(&self) -> u64 {
        self.now_ms + self.waits_ms
    }

    /// Whether such a fault may overlap with those that are active.
    pub(super) fn admits(&self, variant: FaultSpec) -> bool {
        let conflicts =
            |fault: &ScheduledFault| fault.stop_ms == ACTIVE && fault.variant.kind() == variant.kind();
        variant.kind().may_overlap(true) || !self.faults.iter().any(conflicts)
    }

    fn awaited(&mut self, mut trigger: Trigger) -> Box<Trigger> {
        if trigger.event != EventKind::Now {
            // A trigger with a limit of its own takes about half of it.
            self.waits_ms += trigger.within_ms.map_or(self.times.wait_ms, |ms| ms / 2);
            let phases = if trigger.awaits_each() || self.faults.is_empty() {
                RECOVERY_PHASES
            } else {
                1
            };
            trigger.within_ms.get_or_insert(phases * self.times.phase_ms());
        }
        Box::new(trigger)
    }

    /// The trigger of the next fault, adapted if that begins the run or an episode.
    fn adapted(&mut self, mut at: Trigger) -> Trigger {
        if self.faults.is_empty() && at.event == EventKind::Ack {
            at.count = Some(at.count.unwrap_or(1) + FIRST_ACKS_PER_NODE * u64::from(self.nodes));
        }
        // A node that the last episode has put out of service must not be rescued by this one.
        if std::mem::take(&mut self.is_at_rest) && at.event == EventKind::Ack {
            at = Trigger {
                target: at.target,
                ..Trigger::ack_of_each("healthy")
            };
        }
        at
    }

    /// Waits for an event, and injects a fault.
    pub(super) fn inject(&mut self, variant: FaultSpec, at: Trigger, seed: u64) -> Handle {
        let mut at = self.adapted(at);
        at.target
            .take_if(|_| !variant.targets_one() && variant.takes_names() != Naming::Must);
        if variant.stops() == Some(NodeSet::All) {
            self.waits_ms += self.times.start_ms.saturating_sub(self.times.failover_ms);
        }
        // These end only when the change is complete.
        if [FaultKind::Membership, FaultKind::Upgrade].contains(&variant.kind()) {
            self.waits_ms += 2 * self.times.phase_ms();
        }
        let (index, at) = (self.faults.len(), Some(self.awaited(at)));
        self.faults.push(ScheduledFault {
            id: index as u32,
            at,
            ..ScheduledFault::new(variant, self.now_ms, ACTIVE, seed)
        });
        self.wait(1);
        Some(index)
    }

    pub(super) fn wait(&mut self, ms: u64) {
        self.now_ms += ms;
    }

    pub(super) fn heal(&mut self, fault: Handle) {
        if let Some(index) = fault {
            self.faults[index].stop_ms = self.now_ms;
        }
    }

    /// Waits for an event, and heals a fault.
    pub(super) fn heal_at(&mut self, fault: Handle, until: Trigger) {
        if let Some(index) = fault {
            self.heal_at_next(index, until);
            self.wait(1);
        }
    }

    /// The same at the time of the next fault, whose trigger then sees all events of the healed nodes.
    pub(super) fn heal_at_next(&mut self, index: usize, until: Trigger) {
        // Faults that end at the same time are healed in the order of their starts.
        self.wait(1);
        self.faults[index].until = Some(self.awaited(until));
        self.heal(Some(index));
    }

    /// Heals the faults that are still active, and rests.
    pub(super) fn end_episode(&mut self) {
        for fault in &mut self.faults {
            fault.stop_ms = fault.stop_ms.min(self.now_ms);
        }
        self.wait(REST_MS);
        self.is_at_rest = true;
    }

    /// The schedule, and its length without the waits for events.
    pub(super) fn finish(self) -> (Schedule, u64) {
        let schedule = Schedule {
            events: self.faults,
            ..Schedule::default()
        };
        (schedule, self.now_ms)
    }
}
