//! Executes a fault schedule, and heals every fault before it returns.
//!
//! Whether it ends with the schedule, on a stop request or with an error, the conductor first stops all active faults,
//! in reverse order of injection, and then verifies that they are healed.
//!
//! A fault can start late, because another fault was slow or no leader was known. It still runs for half of its
//! scheduled duration, and the rest of the schedule waits, because only the generated order guarantees that each fault
//! has enough targets. A fault that a stop request shortens to less than half is not confirmed.
//!
//! A fault that needs the cluster's agreement, such as a membership change, starts and ends asynchronously
//! (`settle.rs`). The schedule does not wait for it, because another active fault may be what blocks it.

mod clock;
mod hold;
mod selection;
mod settle;
mod stop;
mod triggers;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

pub use clock::Clock;
pub use hold::{Held, Hold, Step};
pub use stop::StopRequest;

use crate::events::{Fired, LogFollower};
use crate::faults::minority_corruption::revert_and_restart;
use crate::faults::{self, Arena, Evidence, Fault, FaultError};
use crate::node::Node;
use crate::process::{NodeState, ProcessError, UnexpectedExit};
use crate::schedule::{FaultKind, FaultSpec, Schedule, ScheduledFault, Trigger};

/// The interval at which nodes are polled between faults.
const WATCH_INTERVAL: Duration = Duration::from_millis(50);
/// The same interval while a fault waits for its moment, which may last only a few milliseconds.
const WATCH_CLOSELY_INTERVAL: Duration = Duration::from_millis(2);

/// An event in the execution of a schedule. Events are reported in order, and times are nanoseconds on the caller's
/// clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A fault has taken effect.
    Started {
        /// The fault's number in the schedule.
        id: u32,
        /// The fault's type and variant.
        variant: Box<FaultSpec>,
        /// The affected nodes.
        nodes: Vec<Node>,
        /// When injection began. No part of the fault was active earlier.
        start_asked_ns: u64,
        /// When the fault was fully in effect.
        start_ns: u64,
        /// The event that triggered the injection, if any, as a clause for use in messages.
        trigger: Option<String>,
    },
    /// A trigger did not fire, or it fired but its fault did not take effect at that event. If the trigger did not
    /// fire, a fault that it was to start is skipped, and a fault that it was to end is healed. After a trigger with
    /// `each`, all remaining faults are skipped.
    Missed {
        /// The fault's number in the schedule.
        id: u32,
        /// A message that names the trigger and the reason why it was missed.
        reason: String,
    },
    /// A fault is healed.
    Stopped {
        /// The fault's number in the schedule.
        id: u32,
        /// When healing began. The fault was fully in effect until then.
        stop_asked_ns: u64,
        /// When healing was complete.
        stop_ns: u64,
        /// Whether the evidence confirms both that the fault took effect and that it was healed.
        proven: bool,
        /// The observations that support or contradict `proven`.
        evidence: Vec<String>,
    },
    /// A node's process exited unexpectedly, and no disk or memory fault explains the exit. The node is not restarted.
    Died {
        /// When the exit was noticed.
        time_ns: u64,
        /// The exit status and last log lines.
        death: UnexpectedExit,
    },
}

/// The outcome of a schedule that was executed without an error.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conducted {
    /// Whether a stop request, or a missed trigger with `each`, ended the schedule early.
    pub interrupted: bool,
    /// The nodes that are still down, because a fault caused damage that cannot be reverted.
    pub kept_down: Vec<Node>,
}

/// A failure of the harness or the host. Every fault that could be healed has been healed.
#[derive(Debug, thiserror::Error)]
pub enum ConductError {
    /// A fault could not be set up, started, observed or stopped.
    #[error("{step} fault {id} ({variant}) failed")]
    Fault {
        /// The step that failed.
        step: &'static str,
        /// The fault's number in the schedule.
        id: u32,
        /// The fault's type and variant.
        variant: Box<FaultSpec>,
        /// The cause.
        #[source]
        source: FaultError,
    },
    /// The nodes' processes could not be watched.
    #[error("watching the nodes failed")]
    Watch(#[source] ProcessError),
    /// A log could not be read for a trigger.
    #[error("reading the log of a node failed")]
    Log(#[source] std::io::Error),
    /// The packets between nodes could not be passed through the harness.
    #[error("watching the messages between nodes failed")]
    Messages(#[source] FaultError),
    /// The healing could not be verified.
    #[error("verifying the heal failed")]
    Verify(#[source] FaultError),
    /// A fault is still in effect after healing.
    #[error("not everything was healed: {}", .0.join("; "))]
    NotHealed(Vec<String>),
}

/// Executes `schedule`, whose times count from `origin_ns` on `clock` (nanoseconds, monotonic). Blocks until the last
/// fault is healed, or until shortly after `stop` is requested. Events go to `sink` as they happen.
///
/// It calls `hold` before it starts or heals a fault, and again for as long as that postpones the step.
///
/// # Errors
/// If a step of a fault fails, or if a fault is not healed at the end. An unconfirmed fault is not an error.
pub fn conduct(
    schedule: &Schedule,
    arena: Arena<'_>,
    clock: &dyn Clock,
    origin_ns: u64,
    stop: &StopRequest,
    sink: &mut dyn FnMut(Event),
    hold: &mut dyn FnMut(Step<'_>) -> Hold,
) -> Result<Conducted, ConductError> {
    let part = |event| Part {
        event,
        fault: match arena.commands() {
            Some(_) => Box::new(faults::Commanded::new(event)),
            None => faults::build(event),
        },
        state: PartState::Waiting,
        moment: None,
        fired: None,
        healed_at: None,
        nodes: Vec::new(),
        overdue: false,
        during: None,
    };
    let parts = schedule.events.iter().map(part).collect();
    let mut conductor = Conductor {
        arena,
        clock,
        origin_ns,
        stop,
        sink,
        parts,
        deaths: Vec::new(),
        watched_ns: None,
        previous: Some(Vec::new()),
        healed_by_ms: 0,
        upcoming: None,
        armed: None,
        wants_roles: false,
    };
    if schedule.triggers().any(Trigger::awaits_each) {
        arena.network.events().collect_servers(arena.members());
    }
    let is_hold = |fault: &ScheduledFault| fault.variant.kind() == FaultKind::Hold;
    let needs_messages =
        schedule.events.iter().any(is_hold) || schedule.triggers().any(|it| it.event.is_message());
    let watch_messages = |is_watched| match needs_messages {
        true => faults::watch_messages(arena, is_watched).map_err(ConductError::Messages),
        false => Ok(()),
    };
    let played = watch_messages(true)
        .and_then(|()| conductor.set_up())
        .and_then(|()| conductor.play(hold))
        .and_then(|stopped| match stopped && stop.take_drain() {
            true => conductor.abandon(),
            false => Ok(stopped),
        });
    let healed = conductor.heal().and(watch_messages(false));
    let verified = conductor.verify();
    // The first failure is the cause: the later ones may be its consequences.
    let interrupted = played.and_then(|interrupted| healed.and(verified).map(|()| interrupted))?;
    Ok(Conducted {
        interrupted,
        kept_down: conductor.kept_down(),
    })
}

#[derive(Clone, Copy)]
enum Action {
    // Stops come first if both are due, so that a fault can immediately follow another of its type.
    Stop,
    Start,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PartState {
    Waiting,
    /// Waiting for its moment, until `deadline_ns`.
    Armed {
        since: Instant,
        deadline_ns: u64,
    },
    /// Waiting for an earlier fault of its type to end.
    Due,
    /// Its injection failed, so it may be partly in effect.
    Broken,
    /// Started, but not yet fully in effect.
    Coming {
        start_asked_ns: u64,
    },
    InForce {
        start_ns: u64,
    },
    /// Stopped, but not yet fully healed.
    Going {
        start_ns: u64,
        stop_asked_ns: u64,
    },
    Healed,
}

struct Part<'a> {
    event: &'a ScheduledFault,
    fault: Box<dyn Fault>,
    state: PartState,
    /// A description of the moment at which it was injected, if it waited for one.
    moment: Option<String>,
    /// The event at which it was injected, and a sentence about the one at which it was healed.
    fired: Option<Fired>,
    healed_at: Option<String>,
    /// The affected nodes, once it has started.
    nodes: Vec<Node>,
    /// Whether to stop it as soon as it has had half of its duration.
    overdue: bool,
    /// The evidence collected before it was stopped.
    during: Option<Result<Evidence, FaultError>>,
}

struct Conductor<'a> {
    arena: Arena<'a>,
    clock: &'a dyn Clock,
    origin_ns: u64,
    stop: &'a StopRequest,
    sink: &'a mut dyn FnMut(Event),
    parts: Vec<Part<'a>>,
    deaths: Vec<UnexpectedExit>,
    /// When the nodes were last polled.
    watched_ns: Option<u64>,
    /// The nodes of the fault that was due last; `None` if it was skipped.
    previous: Option<Vec<Node>>,
    /// Selectors take the faults that stop by this time of the schedule as healed.
    healed_by_ms: u64,
    /// The trigger to arm just before the next fault is healed, because both are due at the same time.
    upcoming: Option<&'a Trigger>,
    /// Set while a trigger is armed, with the logs that it reads.
    armed: Option<Vec<LogFollower>>,
    /// Whether a trigger needs the roles of the nodes promptly.
    wants_roles: bool,
}

impl<'a> Conductor<'a> {
    fn set_up(&mut self) -> Result<(), ConductError> {
        self.arena.observe_disks();
        // Faults of one variant have the same prerequisites, and a long run has many thousands of them.
        let mut checked = BTreeSet::new();
        for Part { event, fault, .. } in &mut self.parts {
            if checked.insert(event.variant) {
                fault.set_up(self.arena).map_err(failed("setting up", event))?;
            }
        }
        Ok(())
    }

    /// Returns whether it was interrupted.
    fn play(&mut self, hold: &mut dyn FnMut(Step<'_>) -> Hold) -> Result<bool, ConductError> {
        let agenda = self.agenda();
        for (place, &(time_ms, action, index)) in agenda.iter().enumerate() {
            // Nothing may come between a fault and a trigger that waits for its effects.
            let is_simultaneous = place > 0 && agenda[place - 1].0 == time_ms;
            if !is_simultaneous && self.wait_until(self.time_ns(time_ms))? {
                return Ok(true);
            }
            let Part { event, state, .. } = self.parts[index];
            self.healed_by_ms = time_ms;
            let is_interrupted = match (action, &event.at, &event.until) {
                (Action::Start, Some(trigger), _) => self.start_at(index, trigger)?,
                (Action::Stop, _, Some(trigger)) if state != PartState::Healed => {
                    self.await_end(index, trigger)?
                }
                _ => false,
            };
            if is_interrupted {
                return Ok(true);
            }
            if let (Action::Stop, PartState::Armed { .. }) = (action, self.parts[index].state) {
                // Earlier faults took so long that this one was armed too late.
                self.start_fault(index)?;
            }
            // A trigger has already started its fault.
            if matches!(action, Action::Stop) || event.at.is_none() {
                match self.hold((action, index), hold)? {
                    Hold::Keep | Hold::Pause => return Ok(true),
                    Hold::Release => {}
                    Hold::Abandon => return self.abandon(),
                }
            }
            match action {
                Action::Start if event.at.is_some() => {}
                Action::Start if self.parts[index].event.when.is_some() => self.arm(index),
                Action::Start => self.start_fault(index)?,
                Action::Stop => {
                    self.parts[index].overdue = true;
                    if let Some(half_ns) = self.holds_up_until(index)
                        && self.wait_until(half_ns)?
                    {
                        return Ok(true);
                    }
                    self.upcoming = self.trigger_after(&agenda[place..]);
                    self.stop_where_overdue(index)?;
                    self.upcoming = None;
                }
            }
        }
        self.wait_until_settled()
    }

    /// The trigger of the next fault, if only the healing of other faults comes before it, and all that at the same time.
    fn trigger_after(&self, agenda: &[(u64, Action, usize)]) -> Option<&'a Trigger> {
        let simultaneous = agenda
            .iter()
            .skip(1)
            .take_while(|(time_ms, ..)| *time_ms == agenda[0].0);
        let mut faults = simultaneous.map(|(_, action, index)| (action, self.parts[*index].event));
        match faults.find(|(action, fault)| matches!(action, Action::Start) || fault.until.is_some())? {
            (Action::Start, fault) => fault.at.as_deref(),
            (Action::Stop, _) => None,
        }
    }

    /// A time of the schedule on the caller's clock.
    fn time_ns(&self, time_ms: u64) -> u64 {
        self.origin_ns.saturating_add(time_ms.saturating_mul(1_000_000))
    }

    /// The time until which a late fault delays the schedule, so that it gets half of its duration.
    fn holds_up_until(&self, index: usize) -> Option<u64> {
        let Part { event, state, .. } = self.parts[index];
        let PartState::InForce { start_ns } = state else {
            return None;
        };
        let half_ns = start_ns.saturating_add(least_ns(event));
        (event.variant.kind() != FaultKind::Membership && self.clock.now_ns() < half_ns).then_some(half_ns)
    }

    fn agenda(&self) -> Vec<(u64, Action, usize)> {
        let mut agenda: Vec<(u64, Action, usize)> = Vec::new();
        for (index, Part { event, .. }) in self.parts.iter().enumerate() {
            agenda.push((event.start_ms, Action::Start, index));
            agenda.push((event.stop_ms, Action::Stop, index));
        }
        agenda.sort_by_key(|(time_ms, action, index)| (*time_ms, *action as u8, *index));
        agenda
    }

    /// Watches the nodes meanwhile. Returns whether a stop was requested.
    fn wait_until(&mut self, deadline_ns: u64) -> Result<bool, ConductError> {
        loop {
            let now_ns = self.clock.now_ns();
            if self
                .watched_ns
                .is_none_or(|at_ns| Duration::from_nanos(now_ns - at_ns) >= WATCH_INTERVAL)
            {
                self.watched_ns = Some(now_ns);
                self.note_deaths()?;
                self.keep_up()?;
                self.settle()?;
            }
            let interval = match self.strike_where_armed()? {
                true => WATCH_CLOSELY_INTERVAL,
                false => WATCH_INTERVAL,
            };
            let left = Duration::from_nanos(deadline_ns.saturating_sub(self.clock.now_ns()));
            if self.clock.wait(left.min(interval), self.stop) {
                return Ok(true);
            }
            if left <= interval {
                return Ok(false);
            }
        }
    }

    /// Makes a fault wait for its moment, for at most half of its duration.
    fn arm(&mut self, index: usize) {
        let now_ns = self.clock.now_ns();
        let Part { event, state, .. } = &mut self.parts[index];
        *state = PartState::Armed {
            since: Instant::now(),
            deadline_ns: now_ns.saturating_add(least_ns(event)),
        };
        self.arena.moments.look_closely(true);
    }

    /// Starts the armed faults whose moment or deadline has arrived. Returns whether others are still waiting.
    fn strike_where_armed(&mut self) -> Result<bool, ConductError> {
        let mut waits = false;
        for index in 0..self.parts.len() {
            let Part {
                event, state, moment, ..
            } = &mut self.parts[index];
            let (PartState::Armed { since, deadline_ns }, Some(when)) = (*state, event.when) else {
                continue;
            };
            match self.arena.moments.seen(when, since) {
                Some(seen) => *moment = Some(format!("injected when {seen}")),
                None if self.clock.now_ns() < deadline_ns => {
                    waits = true;
                    continue;
                }
                None => {
                    let ms = since.elapsed().as_millis();
                    *moment = Some(format!("it waited for {ms} ms, but {}", when.missed()));
                }
            }
            self.start_fault(index)?;
        }
        self.arena.moments.look_closely(waits || self.wants_roles);
        Ok(waits)
    }

    /// Runs the periodic work of the active faults.
    fn keep_up(&mut self) -> Result<(), ConductError> {
        for Part {
            event, fault, state, ..
        } in &mut self.parts
        {
            if matches!(state, PartState::InForce { .. }) {
                fault.keep_up(self.arena).map_err(failed("maintaining", event))?;
            }
        }
        Ok(())
    }

    fn note_deaths(&mut self) -> Result<(), ConductError> {
        for node in self.arena.nodes.nodes() {
            let NodeState::Died(death) = self.arena.nodes.state(node).map_err(ConductError::Watch)? else {
                continue;
            };
            if self.arena.nodes.is_exit_explained(&death) {
                // On a FUSE disk, an armed trigger would take the revert for an operation of the node.
                if self.armed.is_none() || self.arena.nodes.disk(node).is_none() {
                    revert_and_restart(self.arena, node).map_err(ConductError::Watch)?;
                }
            } else if !self.deaths.contains(&death) {
                self.deaths.push(death.clone());
                (self.sink)(Event::Died {
                    time_ns: self.clock.now_ns(),
                    death,
                });
            }
        }
        Ok(())
    }

    /// Stops the active faults in reverse order, and waits until they are healed. Continues after a failure, and
    /// returns the first one.
    fn heal(&mut self) -> Result<(), ConductError> {
        // A trigger may still be armed, or hold an operation.
        let _ = self.arena.network.events().disarm();
        self.arena.network.events().release();
        self.upcoming = None;
        let mut first_error = Ok(());
        for index in (0..self.parts.len()).rev() {
            let Part {
                event, fault, state, ..
            } = &mut self.parts[index];
            let stopped = match state {
                PartState::Waiting | PartState::Armed { .. } | PartState::Due | PartState::Healed => Ok(()),
                PartState::Broken => fault.stop(self.arena).map_err(failed("stopping", event)),
                PartState::Coming { start_asked_ns } => {
                    // Its evidence will show that it never took effect.
                    let start_asked_ns = *start_asked_ns;
                    self.tell_start(index, start_asked_ns);
                    self.stop_fault(index)
                }
                PartState::InForce { .. } => self.stop_fault(index),
                PartState::Going { .. } => Ok(()),
            };
            first_error = first_error.and(stopped);
        }
        first_error.and(self.wait_until_over())
    }

    fn kept_down(&self) -> Vec<Node> {
        self.parts
            .iter()
            .flat_map(|part| part.fault.keeps_down())
            .collect()
    }

    fn verify(&mut self) -> Result<(), ConductError> {
        self.note_deaths()?;
        let kept_down = self.kept_down();
        let mut objections = Vec::new();
        for node in self.arena.nodes.nodes() {
            match self.arena.nodes.state(node).map_err(ConductError::Watch)? {
                NodeState::Running { .. } | NodeState::Died(_) => {}
                NodeState::Down if kept_down.contains(&node) => {}
                NodeState::Paused { .. } => objections.push(format!("{node} is still paused")),
                NodeState::Down => objections.push(format!("{node} is still down")),
            }
        }
        let any = |is: fn(FaultKind) -> bool| self.parts.iter().any(|part| is(part.event.variant.kind()));
        if any(FaultKind::strikes_the_network) && self.arena.commands().is_none() {
            let network = faults::check_network_is_whole(self.arena).map_err(ConductError::Verify)?;
            objections.extend(network);
        }
        if any(FaultKind::strikes_clocks) {
            let clocks = faults::check_clocks_are_right(self.arena).map_err(ConductError::Verify)?;
            objections.extend(clocks);
        }
        if any(|kind| kind == FaultKind::Traitor) {
            objections.extend(faults::check_nobody_lies(self.arena).map_err(ConductError::Verify)?);
        }
        if objections.is_empty() {
            Ok(())
        } else {
            Err(ConductError::NotHealed(objections))
        }
    }
}

fn failed(step: &'static str, event: &ScheduledFault) -> impl FnOnce(FaultError) -> ConductError {
    let ScheduledFault { id, variant, .. } = *event;
    move |source| ConductError::Fault {
        step,
        id,
        variant: variant.into(),
        source,
    }
}

/// The minimum time for which a fault must be active to be confirmed, in nanoseconds.
fn least_ns(event: &ScheduledFault) -> u64 {
    u64::try_from(event.duration().as_nanos() / 2).unwrap_or(u64::MAX)
}

/// Adds negative evidence if a fault was active for too short a time.
fn weigh_duration(in_force_ns: u64, event: &ScheduledFault, evidence: &mut Evidence) {
    if in_force_ns < least_ns(event) {
        evidence.add(
            false,
            format!(
                "it was active for only {} ms of the {} ms scheduled",
                in_force_ns / 1_000_000,
                event.duration().as_millis()
            ),
        );
    }
}
