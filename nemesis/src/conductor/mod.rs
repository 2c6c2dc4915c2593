//! The conductor: carries out a schedule, and leaves everything healed.
//!
//! However a run of it ends, by the schedule's end, a stop request or an error, every fault in force is stopped
//! first, in the reverse order of their starts, and then the heal is verified.
//!
//! A fault that comes late, since another took long or a leader had to be waited for, still gets half of its time, and the
//! rest of the schedule waits for that. Faults leave each other nodes to strike only in the order in which they were drawn.
//! One that does not get its half, because everything was to stop, is not proven: it hardly was what its schedule says.
//!
//! What the cluster itself must agree to, as a change of its members, comes and goes when it does (`settle.rs`): nobody waits
//! for it, since it may be another fault that it waits for.

mod hold;
mod selection;
mod settle;
mod stop;
mod triggers;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

pub use hold::{Held, Hold};
pub use stop::StopRequest;

use crate::events::{Fired, LogFollower};
use crate::faults::{self, Arena, Evidence, Fault, FaultError};
use crate::node::Node;
use crate::process::{Death, NodeState, ProcessError};
use crate::schedule::{FaultKind, FaultVariant, Schedule, ScheduledFault, Trigger};

/// How often nodes are looked after between faults.
const WATCH_INTERVAL: Duration = Duration::from_millis(50);
/// The same while a fault waits for its moment, which may be over in some milliseconds.
const WATCH_CLOSELY_INTERVAL: Duration = Duration::from_millis(2);

/// What happened, in the order in which it did. Times are nanoseconds on the caller's clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A fault is in force.
    Started {
        /// Its number in the schedule.
        id: u32,
        /// What it is.
        variant: FaultVariant,
        /// The nodes struck.
        nodes: Vec<Node>,
        /// When it was asked for: nothing of it was in force before.
        start_asked_ns: u64,
        /// When all of it was in force.
        start_ns: u64,
        /// The event at which it was injected, as a clause.
        trigger: Option<String>,
    },
    /// A trigger did not fire. A fault that was to start at it is skipped, and one that was to end at it is healed.
    Missed {
        /// The fault's number in the schedule.
        id: u32,
        /// Which trigger, and why.
        reason: String,
    },
    /// A fault is healed.
    Stopped {
        /// Its number in the schedule.
        id: u32,
        /// When its healing began: until then all of it was in force.
        stop_asked_ns: u64,
        /// When the last of it was gone.
        stop_ns: u64,
        /// Whether it is proven that it had been in force, and is no longer.
        proven: bool,
        /// What shows it, or speaks against it.
        evidence: Vec<String>,
    },
    /// A node's process ended without being asked to, and no fault of its disk excuses that. It is not started again.
    Died {
        /// When it was noticed.
        time_ns: u64,
        /// What is known of it.
        death: Death,
    },
}

/// How the conducting of a schedule went, where nothing failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conducted {
    /// Whether it ended early, because it was asked to.
    pub interrupted: bool,
    /// The nodes that are still down, since what a fault did to them cannot be undone.
    pub kept_down: Vec<Node>,
}

/// A failure of the harness or the host. Everything that could be healed has been.
#[derive(Debug, thiserror::Error)]
pub enum ConductError {
    /// A fault could not be set up, started, observed or stopped.
    #[error("{step} fault {id} ({variant}) failed")]
    Fault {
        /// What was tried.
        step: &'static str,
        /// The fault's number in the schedule.
        id: u32,
        /// What it is.
        variant: FaultVariant,
        /// How it failed.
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
    /// The heal could not be verified.
    #[error("verifying the heal failed")]
    Verify(#[source] FaultError),
    /// Something is still broken after the heal.
    #[error("not everything was healed: {}", .0.join("; "))]
    NotHealed(Vec<String>),
}

/// Carries out `schedule`, whose times count from `origin_ns` on `clock` (nanoseconds, monotonic). Blocks until the
/// last fault is healed, or until shortly after `stop` is requested. Events go to `sink` as they happen.
///
/// # Errors
/// If a fault fails, as opposed to not being proven; or if something is not healed at the end.
pub fn conduct(
    schedule: &Schedule,
    arena: Arena<'_>,
    clock: &dyn Fn() -> u64,
    origin_ns: u64,
    stop: &StopRequest,
    sink: &mut dyn FnMut(Event),
) -> Result<Conducted, ConductError> {
    conduct_holding(schedule, arena, clock, origin_ns, stop, sink, &mut |_| {
        Hold::Release
    })
}

/// Like [`conduct`], but `hold` is asked before a fault that removes the leader is healed, and again until it releases the fault.
///
/// # Errors
/// As [`conduct`].
pub fn conduct_holding(
    schedule: &Schedule,
    arena: Arena<'_>,
    clock: &dyn Fn() -> u64,
    origin_ns: u64,
    stop: &StopRequest,
    sink: &mut dyn FnMut(Event),
    hold: &mut dyn FnMut(Held<'_>) -> Hold,
) -> Result<Conducted, ConductError> {
    let part = |event| Part {
        event,
        fault: faults::build(event),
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
        watched: None,
        previous: Some(Vec::new()),
        healed_by_ms: 0,
        upcoming: None,
        armed: None,
        wants_roles: false,
    };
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
    // In this order where both are due: a fault may follow another of its kind at once.
    Stop,
    Start,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PartState {
    Waiting,
    /// It waits for its moment until `deadline_ns`.
    Armed {
        since: Instant,
        deadline_ns: u64,
    },
    /// It waits for an earlier one of its kind to be over.
    Due,
    /// Its start failed: some of it may be in force.
    Broken,
    /// It was started, and is not wholly in force yet.
    Coming {
        start_asked_ns: u64,
    },
    InForce {
        start_ns: u64,
    },
    /// It was stopped, and is not wholly over yet.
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
    /// What it is about the moment at which it struck, where it waited for one.
    moment: Option<String>,
    /// The event at which it was injected, and a sentence about the one at which it was healed.
    fired: Option<Fired>,
    healed_at: Option<String>,
    /// Whom it strikes, once it was started.
    nodes: Vec<Node>,
    /// Whether it is to stop as soon as it has had half of its time.
    overdue: bool,
    /// What was seen of it before it was stopped.
    during: Option<Result<Evidence, FaultError>>,
}

struct Conductor<'a> {
    arena: Arena<'a>,
    clock: &'a dyn Fn() -> u64,
    origin_ns: u64,
    stop: &'a StopRequest,
    sink: &'a mut dyn FnMut(Event),
    parts: Vec<Part<'a>>,
    deaths: Vec<Death>,
    /// When the nodes were last looked after.
    watched: Option<Instant>,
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
        for node in self.arena.nodes.nodes() {
            self.arena
                .nodes
                .disk(node)
                .inspect(|disk| disk.report_to(self.arena.network.events(), node));
        }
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
    fn play(&mut self, hold: &mut dyn FnMut(Held<'_>) -> Hold) -> Result<bool, ConductError> {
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
            match action {
                Action::Start if event.at.is_some() => {}
                Action::Start if self.parts[index].event.when.is_some() => self.arm(index),
                Action::Start => self.start_fault(index)?,
                Action::Stop => {
                    if let PartState::Armed { .. } = self.parts[index].state {
                        // What came before it took so long that it was armed too late.
                        self.start_fault(index)?;
                    }
                    match self.hold(index, hold)? {
                        Hold::Keep => return Ok(true),
                        Hold::Release => {}
                        Hold::Abandon => return self.abandon(),
                    }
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

    /// Until when a fault that came late holds up the rest of the schedule, so as to have half of its time.
    fn holds_up_until(&self, index: usize) -> Option<u64> {
        let Part { event, state, .. } = self.parts[index];
        let PartState::InForce { start_ns } = state else {
            return None;
        };
        let half_ns = start_ns.saturating_add(least_ns(event));
        (event.variant.kind() != FaultKind::Membership && (self.clock)() < half_ns).then_some(half_ns)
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
            if self.watched.is_none_or(|at| at.elapsed() >= WATCH_INTERVAL) {
                self.watched = Some(Instant::now());
                self.note_deaths()?;
                self.keep_up()?;
                self.settle()?;
            }
            let interval = match self.strike_where_armed()? {
                true => WATCH_CLOSELY_INTERVAL,
                false => WATCH_INTERVAL,
            };
            let left = Duration::from_nanos(deadline_ns.saturating_sub((self.clock)()));
            if self.stop.wait(left.min(interval)) {
                return Ok(true);
            }
            if left <= interval {
                return Ok(false);
            }
        }
    }

    /// Lets a fault wait for its moment, but no longer than it leaves half of its time.
    fn arm(&mut self, index: usize) {
        let now_ns = (self.clock)();
        let Part { event, state, .. } = &mut self.parts[index];
        *state = PartState::Armed {
            since: Instant::now(),
            deadline_ns: now_ns.saturating_add(least_ns(event)),
        };
        self.arena.moments.look_closely(true);
    }

    /// Starts the faults whose moment has come, or whose patience has ended. Returns whether others still wait.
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
                None if (self.clock)() < deadline_ns => {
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

    /// Lets the faults in force do what they do again and again.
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
            if let NodeState::Died(death) = self.arena.nodes.state(node).map_err(ConductError::Watch)?
                && !self.deaths.contains(&death)
                && !faults::is_excused(self.arena, &death)
            {
                self.deaths.push(death.clone());
                (self.sink)(Event::Died {
                    time_ns: (self.clock)(),
                    death,
                });
            }
        }
        Ok(())
    }

    /// Stops what is in force, the last first, and waits until it is over. Tries everything; returns the first failure.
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
                    // What is seen of it says that it never came.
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
        if any(FaultKind::strikes_the_network) {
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
        variant,
        source,
    }
}

/// For how long a fault must be in force at least to count as what was scheduled, in nanoseconds.
fn least_ns(event: &ScheduledFault) -> u64 {
    u64::try_from(event.duration().as_nanos() / 2).unwrap_or(u64::MAX)
}

/// Objects to a fault that was in force for too short a time.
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
