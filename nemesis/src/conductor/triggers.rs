//! Waiting for triggers. The schedule is paused meanwhile, so later times count from the event.

use std::time::Duration;

use splitbrain_clock::real;

use super::{ConductError, Conductor, Event, PartState, WATCH_INTERVAL};
use crate::events::{Fired, LogFollower};
use crate::faults;
use crate::schedule::{EventKind, ScheduledFault, Trigger};

/// How often logs are read, and whether a leader is known, while a trigger depends on that.
const POLL: Duration = Duration::from_millis(1);

/// How the wait for a trigger ended.
enum Awaited {
    /// With the event, unless the trigger is `now`.
    Fired(Option<Fired>),
    /// The event did not happen. The string gives the reason.
    Missed(String),
    Interrupted,
}

impl<'a> Conductor<'a> {
    /// Arms a trigger unless that has been done, or its nodes are not known yet.
    pub(super) fn arm_trigger(&mut self, trigger: &Trigger) -> Result<(), ConductError> {
        if self.armed.is_some() || trigger.event == EventKind::Now {
            return Ok(());
        }
        let selection = self.selection();
        let [Some(nodes), Some(peers)] =
            [trigger.selectors(), trigger.peer.as_deref()].map(|text| selection.select(text))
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
        if trigger.event == EventKind::Now {
            return Ok(Awaited::Fired(None));
        }
        let events = self.arena.network.events();
        let deadline_ns = self.deadline_ns(trigger);
        let awaited = loop {
            self.arm_trigger(trigger)?;
            if trigger.awaits_each() {
                events.await_only(&self.arena.members());
            }
            self.wants_roles = trigger.event == EventKind::Role || self.armed.is_none();
            for follower in self.armed.iter_mut().flatten() {
                follower.poll(events).map_err(ConductError::Log)?;
            }
            let left = Duration::from_nanos(deadline_ns.saturating_sub(self.clock.now_ns()));
            let polls = self.wants_roles || trigger.event == EventKind::Log;
            if let Some(fired) = events.wait(left.min(if polls { real(POLL) } else { WATCH_INTERVAL })) {
                break Awaited::Fired(Some(fired));
            }
            if self.wait_until(0)? {
                break Awaited::Interrupted;
            }
            if left.is_zero() {
                break events.disarm().map_or_else(
                    |seen| Awaited::Missed(self.missed(trigger, seen)),
                    |fired| Awaited::Fired(Some(fired)),
                );
            }
        };
        (self.armed, self.wants_roles) = (None, false);
        if let (Awaited::Fired(_), Some(ms)) = (&awaited, trigger.hold_ms)
            && self.clock.wait(Duration::from_millis(ms), self.stop)
        {
            return Ok(Awaited::Interrupted);
        }
        Ok(awaited)
    }

    fn missed(&self, trigger: &Trigger, seen: u64) -> String {
        let cause = match (&self.armed, seen) {
            (None, _) => "no leader was known".to_owned(),
            (_, seen) if trigger.awaits_each() => format!("only {seen} of the nodes acknowledged an update"),
            (_, 0) => "there was no such event".to_owned(),
            (_, seen) => format!("there were {seen} of {} such events", trigger.count.unwrap_or(1)),
        };
        let consequence = if trigger.awaits_each() {
            "; the remaining faults were skipped"
        } else {
            ""
        };
        format!(
            "its trigger ({trigger}) did not fire within {} ms, because {cause}{consequence}",
            trigger.wait_ms()
        )
    }

    /// Waits until the leader is known on which the target depends, because a new leader serves clients before a poll shows its role.
    /// A held event cannot wait. Returns whether a stop was requested.
    fn await_target(
        &mut self,
        index: usize,
        trigger: &Trigger,
        deadline_ns: u64,
    ) -> Result<bool, ConductError> {
        loop {
            self.wants_roles = !trigger.event.is_held()
                && self
                    .selection()
                    .select_target(self.parts[index].event, trigger, &[])
                    .is_none()
                && self.clock.now_ns() < deadline_ns;
            if !self.wants_roles {
                return Ok(false);
            }
            if self.wait_until(self.clock.now_ns() + POLL.as_nanos() as u64)? {
                return Ok(true);
            }
        }
    }

    /// The deadline of a trigger that is due now.
    fn deadline_ns(&self, trigger: &Trigger) -> u64 {
        self.clock
            .now_ns()
            .saturating_add(trigger.wait_ms().saturating_mul(1_000_000))
    }

    /// Injects a fault at its trigger, or skips it if that does not fire. Returns whether the schedule must end.
    pub(super) fn start_at(&mut self, index: usize, trigger: &'a Trigger) -> Result<bool, ConductError> {
        let ScheduledFault { id, start_ms, .. } = *self.parts[index].event;
        let deadline_ns = self.deadline_ns(trigger);
        let missed = match self.await_trigger(trigger)? {
            Awaited::Interrupted => return Ok(true),
            Awaited::Missed(reason) if trigger.awaits_each() => return Ok(self.give_up(id, reason)),
            Awaited::Missed(reason) => {
                self.parts[index].state = PartState::Healed;
                Some(reason)
            }
            Awaited::Fired(_) if self.await_target(index, trigger, deadline_ns)? => return Ok(true),
            Awaited::Fired(fired) => self
                .start_fired(index, trigger, fired)?
                .map(|cause| format!("its trigger ({trigger}) fired, but {cause}")),
        };
        self.previous
            .take_if(|_| self.parts[index].state == PartState::Healed);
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
        fired: Option<Fired>,
    ) -> Result<Option<&'static str>, ConductError> {
        let (scheduled, events) = (self.parts[index].event, self.arena.network.events());
        let Some(nodes) = self.selection().targets(scheduled, trigger, fired.as_ref()) else {
            events.release();
            self.parts[index].state = PartState::Healed;
            return Ok(Some("its `target` selected no node"));
        };
        let part = &mut self.parts[index];
        part.fault = faults::build(&ScheduledFault {
            nodes,
            ..scheduled.clone()
        });
        part.fired = fired;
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

    /// Waits for the trigger that ends a fault. Returns whether the schedule must end.
    pub(super) fn await_end(&mut self, index: usize, trigger: &'a Trigger) -> Result<bool, ConductError> {
        let ScheduledFault { id, stop_ms, .. } = *self.parts[index].event;
        self.healed_by_ms = stop_ms.saturating_sub(1);
        match self.await_trigger(trigger)? {
            Awaited::Interrupted => return Ok(true),
            Awaited::Missed(reason) if trigger.awaits_each() => return Ok(self.give_up(id, reason)),
            Awaited::Missed(reason) => (self.sink)(Event::Missed { id, reason }),
            Awaited::Fired(fired) => {
                self.arena.network.events().release();
                let part = &mut self.parts[index];
                part.healed_at = fired.map(|fired| format!("healed {}", fired.clause(&part.nodes)));
            }
        }
        self.healed_by_ms = stop_ms;
        self.resume_at(stop_ms);
        Ok(false)
    }

    /// Ends the schedule as a stop request does. A later fault might restore the service, and so hide that it was lost.
    fn give_up(&mut self, id: u32, reason: String) -> bool {
        self.arena.network.events().abandon_schedule();
        (self.sink)(Event::Missed { id, reason });
        true
    }

    /// Makes this the current time of the schedule.
    fn resume_at(&mut self, time_ms: u64) {
        self.origin_ns += self.clock.now_ns().saturating_sub(self.time_ns(time_ms));
    }
}
