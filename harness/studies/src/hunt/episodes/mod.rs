//! Episodes: short sequences of faults that wait for events.
//!
//! Each begins with a cluster that serves its clients. Counting messages and syncs then steps through the phases of an election or a
//! recovery without knowing the protocol. Targets are relative to events and roles, so an episode means the same in every run.

mod composed;
mod shapes;

pub(super) use composed::Planned;
use splitbrain_nemesis::grudge::PartitionShape;
use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{EventKind, FaultKind, FaultSpec, FileOp, HoldVariant, Schedule, Trigger};

use super::field::Field;
use super::pacing::Times;
use super::script::{Handle, Script};
use crate::workload::Random;

const ISOLATE: FaultSpec = FaultSpec::hold(HoldVariant::One);
const HOLD_OUTGOING: FaultSpec = FaultSpec::hold(HoldVariant::FromOne);
const HOLD_INCOMING: FaultSpec = FaultSpec::hold(HoldVariant::ToOne);
const HOLD_CONNECTION: FaultSpec = FaultSpec::hold(HoldVariant::Connection);
const PARTITION: FaultSpec = FaultSpec::partition(PartitionShape::One);
const PAUSE: FaultSpec = FaultKind::Pause.at(NodeSet::One);
const KILL: FaultSpec = FaultKind::Kill.at(NodeSet::One);
const POWER: FaultSpec = FaultKind::Power.at(NodeSet::One);
const SLOW_DISK: FaultSpec = FaultKind::SlowDisk.at(NodeSet::One);
/// The faults that take one node out of the cluster, in the order in which they replace each other.
const OUTAGES: [FaultSpec; 5] = [ISOLATE, PARTITION, KILL, PAUSE, POWER];

const BEFORE_SYNC: EventKind = EventKind::Before(FileOp::Fsync);
const AFTER_SYNC: EventKind = EventKind::After(FileOp::Fsync);

/// Long enough for a response to arrive.
const RESPONSE_MS: u64 = 15;
/// Long enough for the traffic of the last step to end, and shorter than any election timeout.
const SETTLE_MS: u64 = 70;
/// How many episodes in a row may need faults that the run cannot have.
const IMPOSSIBLE_MAX: u32 = 12;

/// The types of episode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Rotation,
    ShortTerms,
    ContestedElection,
    DeposedLeader,
    LeaseRace,
    ForgottenLease,
    LateMessage,
    InterruptedChange,
}

/// Generates the episodes of one run.
pub(super) struct Episodes<'a> {
    field: &'a Field,
    /// The types of fault that the run may have.
    kinds: &'a [FaultKind],
    nodes: u16,
    /// How many of them the current episode has removed from the membership.
    leaving: u16,
    /// Whether any composed episode may change the membership.
    may_change_members: bool,
    /// Whether two nodes are a minority.
    removes_pairs: bool,
    script: Script,
    random: &'a mut Random,
}

/// Which matching event to wait for. The first few are the steps of a protocol's phase, and later ones come after it.
fn count(event: EventKind, random: &mut Random) -> u64 {
    let most = if event.is_message() {
        [6, 12, 12, 30]
    } else {
        [3, 4, 5, 10]
    };
    let most = random.choose(&most);
    1 + random.below(most)
}

fn now(target: &str) -> Trigger {
    Trigger {
        on: None,
        ..aimed(Trigger::new(EventKind::Now, ""), target)
    }
}

fn aimed(trigger: Trigger, target: &str) -> Trigger {
    Trigger {
        target: Some(target.to_owned()),
        ..trigger
    }
}

/// The `count`th event at the nodes `on`. Messages count only if their other end is healthy.
fn nth(count: u64, event: EventKind, on: &str) -> Trigger {
    Trigger {
        count: Some(count),
        peer: event.is_message().then(|| "healthy".to_owned()),
        ..Trigger::new(event, on)
    }
}

impl<'a> Episodes<'a> {
    pub(super) fn new(
        field: &'a Field,
        kinds: &'a [FaultKind],
        (nodes, observers): (u16, u16),
        times: Times,
        random: &'a mut Random,
    ) -> Self {
        Self {
            field,
            kinds,
            nodes,
            leaving: 0,
            may_change_members: false,
            removes_pairs: nodes >= 5 || observers > 0,
            script: Script::new(times, nodes),
            random,
        }
    }

    /// Episodes that take about `load_ms`, and the length of their schedule. `None` if the run lacks the faults for this shape.
    pub(super) fn generate(mut self, shape: Shape, load_ms: u64) -> Option<(Schedule, u64)> {
        if !self.script.times.has_episodes(self.field, self.nodes) {
            return None;
        }
        loop {
            match shape {
                Shape::Rotation => self.rotation(),
                Shape::ShortTerms => self.short_terms(),
                Shape::ContestedElection => self.contested_election(),
                Shape::DeposedLeader => self.deposed_leader(),
                Shape::LeaseRace => self.lease_race(),
                Shape::ForgottenLease => self.forgotten_lease(),
                Shape::LateMessage => self.late_message(),
                Shape::InterruptedChange => self.interrupted_change(),
            }?;
            self.script.end_episode();
            if self.script.expected_ms() >= load_ms {
                return Some(self.script.finish());
            }
        }
    }

    /// Lets the node that is `out` rejoin. A restart afterwards shows whether it has persisted what it learned.
    fn conclude(&mut self, out: usize) -> Option<()> {
        self.heal_when_served(out);
        if self.one_in(4) {
            self.script.wait(2 * SETTLE_MS);
            let at = nth(8, self.served().event, "healthy");
            self.restart(NodeSet::All, at);
        }
        Some(())
    }

    fn heal_when_served(&mut self, fault: usize) {
        // Traffic does not show that a failover has completed.
        self.script.wait(if self.field.is_driverless() {
            self.script.times.phase_ms()
        } else {
            SETTLE_MS
        });
        let until = self.served();
        self.script.heal_at(Some(fault), until);
    }

    /// Keeps a former leader cut off for some reads after the first writes of its successor.
    fn heal_after_reads(&mut self, out: usize) {
        self.script.wait(SETTLE_MS);
        let until = nth(25, self.served().event, "healthy");
        self.script.heal_at(Some(out), until);
    }

    /// Takes a node out of the cluster, or two if they are a minority. After `HOLD_OUTGOING` it still receives the responses in flight.
    fn remove(&mut self, outage: FaultSpec, at: Trigger) -> Handle {
        let can_hold = self.kinds.contains(&FaultKind::Hold);
        if self.removes_pairs && can_hold && at.event != EventKind::Now {
            return self.inject(&[ISOLATE], aimed(at, "pair"));
        }
        if outage != HOLD_OUTGOING || !can_hold {
            return self.inject(&[&[outage], &OUTAGES[..]].concat(), at);
        }
        let outgoing = self.inject(&[outage], at);
        self.script.wait(RESPONSE_MS);
        let isolation = self.inject(&[ISOLATE], now("previous"));
        self.script.heal(outgoing);
        isolation
    }

    fn remove_and_restart_other(&mut self, outage: FaultSpec, at: Trigger) -> Handle {
        let out = self.remove(outage, at);
        self.restart(NodeSet::One, now("healthy"));
        out
    }

    /// Crashes a node in a stalled file operation, and removes the node that may already rely on that operation.
    fn crash_and_remove_peer(&mut self, at: Trigger) -> Handle {
        // A power failure would undo a rename.
        let crashes = match at.event {
            EventKind::After(FileOp::Rename) => [KILL, POWER],
            _ => [POWER, KILL],
        };
        let crash = self.inject(
            &crashes,
            Trigger {
                target: None,
                hold_ms: Some(2 * RESPONSE_MS),
                ..at
            },
        );
        let out = self.remove(HOLD_OUTGOING, now("healthy"));
        self.script.heal(crash);
        out
    }

    /// Kills a node before a sync, so that it recovers data that is not durable, and crashes it again before it syncs anything new.
    fn crash_twice_and_remove_peer(&mut self, at: Trigger) -> Handle {
        let kill = self.inject(&[KILL, POWER], Trigger { target: None, ..at });
        self.script.heal(kill);
        let count = 1 + self.random.below(4);
        self.crash_and_remove_peer(nth(count, BEFORE_SYNC, "previous"))
    }

    fn restart(&mut self, nodes: NodeSet, at: Trigger) -> Handle {
        let mut crashes = [
            FaultKind::Power.at(nodes),
            FaultKind::Kill.at(nodes),
            FaultKind::TornWrite.at(nodes),
        ];
        crashes.rotate_left(self.random.choose(&[0, 0, 0, 1, 2]));
        let crash = self.inject(&crashes, at);
        self.script.heal(crash);
        crash
    }

    /// Injects the first of these faults that is possible now.
    fn inject(&mut self, variants: &[FaultSpec], at: Trigger) -> Handle {
        let is_possible = |it: &&FaultSpec| self.kinds.contains(&it.kind()) && self.script.admits(**it);
        let variant = *variants.iter().find(is_possible)?;
        let at = match [BEFORE_SYNC, AFTER_SYNC].contains(&at.event) && self.field.syncs == Some(false) {
            true => Trigger {
                event: self.event_or_message(at.event),
                hold_ms: None,
                path: None,
                ..at
            },
            false => at,
        };
        self.script
            .inject(variant, at, self.random.below(u64::from(u32::MAX)))
    }

    /// Performs a random administrative action, if the run may have one.
    fn inject_action(&mut self) -> Handle {
        let actions = self.field.system.properties().actions;
        let action = actions.get(self.random.below(actions.len().max(1) as u64) as usize)?;
        self.inject(&[FaultSpec::action(&action.name)], now("any"))
    }

    /// Fires once the healthy nodes serve clients. The clients of a test suite are not visible, so traffic replaces them.
    fn served(&mut self) -> Trigger {
        let event = if self.field.is_driverless() {
            EventKind::Send
        } else {
            EventKind::Ack
        };
        nth(2 + self.random.below(4), event, "healthy")
    }

    fn served_by(&mut self, at_leader: bool) -> Trigger {
        let target = if at_leader {
            self.leader()
        } else {
            "healthy follower"
        };
        aimed(self.served(), target)
    }

    fn leader(&self) -> &'static str {
        if self.field.system.properties().has_leader {
            "healthy leader"
        } else {
            "healthy"
        }
    }

    fn any(&mut self, event: EventKind, on: &str) -> Trigger {
        nth(count(event, self.random), event, on)
    }

    /// The position of a sync in an election is similar in most protocols, unlike that of a message. If the system has files
    /// that only an election changes, every other trigger waits for one of those operations instead.
    fn mostly_nth_sync(&mut self, count: u64, event: EventKind, on: &str) -> Trigger {
        let steps = &self.field.election_steps;
        if event.is_file() && !steps.is_empty() && self.one_in(2) {
            let step = &steps[self.random.below(steps.len() as u64) as usize];
            // The caller decides on which side of a sync the fault falls.
            let event = if step.event == AFTER_SYNC {
                event
            } else {
                step.event
            };
            return Trigger {
                path: step.path.clone(),
                ..nth(1 + self.random.below(2), event, on)
            };
        }
        match event.is_file() && !self.one_in(5) {
            true => nth(count, event, on),
            false => self.any(event, on),
        }
    }

    /// A type of event that marks the steps of a protocol.
    fn protocol_event(&mut self) -> EventKind {
        let events = [
            BEFORE_SYNC,
            BEFORE_SYNC,
            AFTER_SYNC,
            AFTER_SYNC,
            EventKind::Send,
            EventKind::Receive,
        ];
        let event = self.random.choose(&events);
        self.event_or_message(event)
    }

    /// This event if the run can observe it, or else the closest one. A FUSE disk is not mounted only for triggers.
    fn event_or_message(&self, event: EventKind) -> EventKind {
        let sees_files = self.kinds.contains(&FaultKind::Power) && self.field.syncs != Some(false);
        let sees_messages = self.field.sees_messages && self.nodes > 1;
        let is_visible =
            |it: &EventKind| (sees_files || !it.is_file()) && (sees_messages || !it.is_message());
        [event, EventKind::Send, AFTER_SYNC]
            .into_iter()
            .find(is_visible)
            .unwrap_or(EventKind::Ack)
    }

    fn outage(&mut self) -> FaultSpec {
        match self.one_in(2) {
            true => HOLD_OUTGOING,
            false => self.random.choose(&[ISOLATE, ISOLATE, KILL, POWER, PAUSE]),
        }
    }

    fn wait_one_of(&mut self, times_ms: &[u64]) {
        self.script.wait(self.random.choose(times_ms));
    }

    fn one_in(&mut self, cases: u64) -> bool {
        self.random.below(cases) == 0
    }
}
