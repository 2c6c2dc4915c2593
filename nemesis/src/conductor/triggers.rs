//! Waiting for triggers. The schedule is paused meanwhile, so later times count from the event.

use std::time::Duration;

use super::{ConductError, Conductor, Event, PartState, WATCH_INTERVAL};
use crate::events::{Fired, LogFollower};
use crate::faults;
use crate::node::Node;
use crate::rng;
use crate::schedule::{EventKind, Naming, ScheduledFault, Selector, Trigger};

/// How often logs are read, and whether a leader is known, while a trigger depends on that.
const POLL: Duration = Duration::from_millis(1);

/// How the wait for a trigger ended.
enum Awaited {
    Fired(Fired),
    /// The event did not happen, as this sentence says.
    Missed(String),
    Interrupted,
}

fn selector(text: Option<&String>) -> Option<Selector> {
    Selector::parse(text.map(String::as_str), |name| name.parse().ok())
}

impl<'a> Conductor<'a> {
    /// The nodes that a selector means now; `None` while that depends on a leader and none is known.
    fn select(&self, selector: Selector) -> Option<Vec<Node>> {
        let leader = || (self.arena.primaries)().last().copied();
        let all_but = |some: &[Node]| {
            self.arena
                .members()
                .into_iter()
                .filter(|node| !some.contains(node))
                .collect()
        };
        Some(match selector {
            Selector::Follower if self.arena.has_leader => all_but(&[leader()?]),
            Selector::Any | Selector::Follower => self.arena.nodes.nodes(),
            Selector::Leader => vec![leader()?],
            Selector::Previous => self.previous.clone(),
            Selector::Others => all_but(&self.previous),
            Selector::Named(node) => vec![node],
        })
    }

    /// Arms a trigger unless that has been done, or its nodes are not known yet.
    pub(super) fn arm_trigger(&mut self, trigger: &Trigger) -> Result<(), ConductError> {
        let select = |text: &Option<String>| self.select(selector(text.as_ref())?);
        let (None, Some(nodes), Some(peers)) = (&self.armed, select(&trigger.on), select(&trigger.peer))
        else {
            return Ok(());
        };
        let mut followers = Vec::new();
        for node in nodes.iter().filter(|_| trigger.event == EventKind::Log) {
            for path in self
                .arena
                .nodes
                .logs(*node)
                .into_iter()
                .flat_map(|logs| [logs.stdout, logs.stderr])
            {
                followers.push(LogFollower::open(*node, &path).map_err(ConductError::Log)?);
            }
        }
        self.arena.network.events().arm(trigger, nodes, peers);
        self.armed = Some(followers);
        Ok(())
    }

    /// Waits for the event of a trigger, and disarms it.
    fn await_trigger(&mut self, trigger: &Trigger) -> Result<Awaited, ConductError> {
        let events = self.arena.network.events();
        let deadline_ns = (self.clock)().saturating_add(trigger.wait_ms().saturating_mul(1_000_000));
        let awaited = loop {
            self.arm_trigger(trigger)?;
            self.wants_roles = trigger.event == EventKind::Role || self.armed.is_none();
            for follower in self.armed.iter_mut().flatten() {
                follower.poll(events).map_err(ConductError::Log)?;
            }
            let left = Duration::from_nanos(deadline_ns.saturating_sub((self.clock)()));
            let polls = self.wants_roles || trigger.event == EventKind::Log;
            if let Some(fired) = events.wait(left.min(if polls { POLL } else { WATCH_INTERVAL })) {
                break Awaited::Fired(fired);
            }
            if self.wait_until(0)? {
                break Awaited::Interrupted;
            }
            if left.is_zero() {
                break events
                    .disarm()
                    .map_or_else(|seen| Awaited::Missed(self.missed(trigger, seen)), Awaited::Fired);
            }
        };
        (self.armed, self.wants_roles) = (None, false);
        Ok(awaited)
    }

    fn missed(&self, trigger: &Trigger, seen: u64) -> String {
        let cause = match (&self.armed, seen) {
            (None, _) => "no leader was known".to_owned(),
            (_, 0) => "there was no such event".to_owned(),
            (_, seen) => format!("there were {seen} of {} such events", trigger.count.unwrap_or(1)),
        };
        format!(
            "its trigger ({trigger}) did not fire within {} ms, because {cause}",
            trigger.wait_ms()
        )
    }

    /// The nodes of a fault whose trigger has fired at `node`; empty if its variant chooses them, `None` if its target selects none.
    fn targets(&self, fault: &ScheduledFault, trigger: &Trigger, node: Node) -> Option<Vec<Node>> {
        match trigger.target.as_ref().and_then(|text| selector(Some(text))) {
            _ if !fault.nodes.is_empty() => Some(fault.nodes.clone()),
            Some(selector) => {
                let mut nodes = self.select(selector).filter(|nodes| !nodes.is_empty())?;
                if matches!(selector, Selector::Any | Selector::Follower)
                    || fault.variant.takes_names() != Naming::Must
                {
                    rng::shuffle(&mut nodes, &mut rng::from_seed(fault.seed));
                    nodes.truncate(1);
                }
                Some(nodes)
            }
            None => Some(Vec::from_iter(fault.variant.targets_one().then_some(node))),
        }
    }

    /// Injects a fault at its trigger, or skips it if that does not fire. Returns whether a stop was requested.
    pub(super) fn start_at(&mut self, index: usize, trigger: &'a Trigger) -> Result<bool, ConductError> {
        let ScheduledFault { id, start_ms, .. } = *self.parts[index].event;
        let missed = match self.await_trigger(trigger)? {
            Awaited::Interrupted => return Ok(true),
            Awaited::Missed(reason) => {
                self.parts[index].state = PartState::Healed;
                Some(reason)
            }
            Awaited::Fired(fired) => self
                .start_fired(index, trigger, fired)?
                .map(|cause| format!("its trigger ({trigger}) fired, but {cause}")),
        };
        if let Some(reason) = missed {
            (self.sink)(Event::Missed { id, reason });
        }
        self.resume_at(start_ms);
        Ok(false)
    }

    /// Injects a fault while its event is held. Returns the cause if it missed that event.
    fn start_fired(
        &mut self,
        index: usize,
        trigger: &Trigger,
        fired: Fired,
    ) -> Result<Option<&'static str>, ConductError> {
        let (scheduled, events) = (self.parts[index].event, self.arena.network.events());
        let Some(nodes) = self.targets(scheduled, trigger, fired.node) else {
            events.release();
            self.parts[index].state = PartState::Healed;
            return Ok(Some("its `target` selected no node"));
        };
        let part = &mut self.parts[index];
        part.fault = faults::build(&ScheduledFault {
            nodes,
            ..scheduled.clone()
        });
        part.fired = Some(fired);
        let started = self.start_fault(index);
        let was_held = events.release();
        started?;
        let part = &mut self.parts[index];
        let cause = match part.state {
            PartState::Due => "an earlier fault of the same type had not ended",
            _ if !was_held => "the operation continued before the fault took effect",
            _ => return Ok(None),
        };
        part.fired = None;
        Ok(Some(cause))
    }

    /// Waits for the trigger that ends a fault. Returns whether a stop was requested.
    pub(super) fn await_end(&mut self, index: usize, trigger: &'a Trigger) -> Result<bool, ConductError> {
        let ScheduledFault { id, stop_ms, .. } = *self.parts[index].event;
        match self.await_trigger(trigger)? {
            Awaited::Interrupted => return Ok(true),
            Awaited::Missed(reason) => (self.sink)(Event::Missed { id, reason }),
            Awaited::Fired(fired) => {
                self.arena.network.events().release();
                let part = &mut self.parts[index];
                part.healed_at = Some(format!("healed {}", fired.clause(&part.nodes)));
            }
        }
        self.resume_at(stop_ms);
        Ok(false)
    }

    /// Makes this the current time of the schedule.
    fn resume_at(&mut self, time_ms: u64) {
        self.origin_ns += (self.clock)().saturating_sub(self.time_ns(time_ms));
    }
}
