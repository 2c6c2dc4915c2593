//! Postponing the next step of a schedule, until the cluster has failed over or serves again, or a fault has met a packet.
//!
//! No fault starts meanwhile. While the end of a fault is postponed, those at other nodes stop on schedule, because they may be
//! what prevents an election. One that awaits its first packet has prevented nothing, so it continues.

use std::time::Duration;

use super::{Action, ConductError, Conductor, Part, PartState};
use crate::node::Node;
use crate::schedule::{ScheduledFault, Wait};

const POLL_NS: u64 = 20_000_000;

/// A fault that is in effect.
#[derive(Clone, Copy, Debug)]
pub struct Held<'a> {
    /// The fault.
    pub event: &'a ScheduledFault,
    /// The nodes that it affects.
    pub nodes: &'a [Node],
    /// When it took effect, in nanoseconds on the caller's clock.
    pub start_ns: u64,
}

/// The start or the end of a fault, which is due.
#[derive(Clone, Copy)]
pub struct Step<'a> {
    /// The fault.
    pub fault: &'a ScheduledFault,
    /// Whether it is due to start.
    pub is_start: bool,
    /// The faults that are in effect.
    pub active: &'a [Held<'a>],
    /// Whether no fault is in effect, or in transition.
    pub is_healed: bool,
    /// How long this step has been postponed.
    pub waited: Duration,
    /// Whether the active fault with this number has yet to apply to a packet. Reading the counters takes milliseconds.
    pub is_idle: &'a dyn Fn(u32) -> bool,
}

impl<'a> Step<'a> {
    /// The fault that this step heals, if it is in effect.
    #[must_use]
    pub fn healed(&self) -> Option<Held<'a>> {
        let is_own = |held: &&Held<'a>| !self.is_start && std::ptr::eq(held.event, self.fault);
        self.active.iter().find(is_own).copied()
    }
}

/// What to do about a step that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// Postpone it.
    Keep,
    /// Postpone it, and the ends of all other faults too.
    Pause,
    /// Take it, and postpone the rest of the schedule by as much.
    Release,
    /// Heal the active faults, and drop those that have not started.
    Abandon,
}

impl Conductor<'_> {
    /// Waits while `decide` postpones the step, and returns the last decision: [`Hold::Keep`] only if a stop was requested.
    pub(super) fn hold(
        &mut self,
        (action, index): (Action, usize),
        decide: &mut dyn FnMut(Step<'_>) -> Hold,
    ) -> Result<Hold, ConductError> {
        let (is_start, began_ns) = (matches!(action, Action::Start), self.clock.now_ns());
        let mut now_ns = began_ns;
        loop {
            let waited = Duration::from_nanos(now_ns - began_ns);
            let active = self.parts.iter().filter_map(|part| match part.state {
                PartState::InForce { start_ns } => Some(Held {
                    event: part.event,
                    nodes: &part.nodes,
                    start_ns,
                }),
                _ => None,
            });
            let mut states = self.parts.iter().map(|part| part.state);
            let decision = decide(Step {
                fault: self.parts[index].event,
                is_start,
                active: &Vec::from_iter(active),
                is_healed: states.all(|state| matches!(state, PartState::Waiting | PartState::Healed)),
                waited,
                is_idle: &|id| {
                    let part = self.parts.iter().find(|part| part.event.id == id);
                    part.is_some_and(|part| self.is_idle(part))
                },
            });
            if matches!(decision, Hold::Release | Hold::Abandon) {
                self.origin_ns += now_ns - began_ns;
                return Ok(decision);
            }
            for other in
                (0..self.parts.len()).filter(|other| decision == Hold::Keep && !is_start && *other != index)
            {
                let part = &self.parts[other];
                let is_due = part.state != PartState::Waiting
                    && self.time_ns(part.event.stop_ms) <= now_ns
                    && part.nodes != self.parts[index].nodes;
                let awaits_packet = || part.event.heal_after.contains(&Wait::Packet) && self.is_idle(part);
                self.parts[other].overdue = part.overdue || is_due && !awaits_packet();
            }
            if self.wait_until(now_ns + POLL_NS)? {
                return Ok(Hold::Keep);
            }
            now_ns = self.clock.now_ns();
        }
    }

    fn is_idle(&self, part: &Part<'_>) -> bool {
        // An error recurs, and is reported, when the evidence is collected.
        matches!(part.state, PartState::InForce { .. }) && part.fault.is_idle(self.arena).unwrap_or(false)
    }

    /// Drops the faults that have not started, and ends the others. Returns whether a stop was requested.
    pub(super) fn abandon(&mut self) -> Result<bool, ConductError> {
        self.parts.retain(|part| part.state != PartState::Waiting);
        for part in &mut self.parts {
            part.overdue = true;
        }
        self.wait_until_settled()
    }
}
