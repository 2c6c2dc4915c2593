//! Quiet periods, which a test command requests so that it can check liveness: all faults are healed, and the remaining ones are
//! postponed.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use splitbrain_nemesis::conductor::StopRequest;
use splitbrain_nemesis::schedule::Schedule;

use crate::recording::Journal;

const POLL: Duration = Duration::from_millis(20);
/// By how much quiet periods extend the load at most. Commands that request one after the other would never let it end.
const EXTENSION_MAX: Duration = Duration::from_secs(120);

/// What the test commands and the nemesis share.
#[derive(Debug, Default)]
pub(crate) struct Quiet(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The conductor, while it may inject faults.
    conductor: Option<StopRequest>,
    /// Whether a request waits for the faults to be healed.
    is_wanted: bool,
    /// Whether the last schedule was cut short for it.
    was_drained: bool,
    until: Option<Instant>,
    extension: Duration,
}

impl Quiet {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Requests a quiet period. Returns whether it has begun; until then, the request must be repeated.
    pub(crate) fn request(&self, duration: Duration) -> bool {
        let mut state = self.state();
        let Some(conductor) = state.conductor.clone() else {
            (state.is_wanted, state.until) = (false, state.until.max(Instant::now().checked_add(duration)));
            return true;
        };
        if !std::mem::replace(&mut state.is_wanted, true) {
            state.was_drained = true;
            conductor.request_drain();
        }
        false
    }

    /// Waits until faults are allowed, and postpones the schedule so that none is overdue. `now_ms` is the time of the schedule.
    /// Returns by how much the load is extended.
    pub(super) fn wait(
        &self,
        schedule: &mut Schedule,
        now_ms: &dyn Fn() -> u64,
        stop: &StopRequest,
        journal: &Journal,
    ) -> Duration {
        let first_ms = schedule
            .events
            .iter()
            .map(|fault| fault.start_ms)
            .min()
            .unwrap_or(u64::MAX);
        let (held_before, mut delay_ms, mut extension) = (journal.pacing().held, 0, Duration::ZERO);
        loop {
            let mut state = self.state();
            if state.until.is_some() {
                delay_ms = now_ms().saturating_sub(first_ms);
                extension = Duration::from_millis(delay_ms).min(EXTENSION_MAX - state.extension);
                journal.pacing().held = held_before + extension;
            }
            let is_quiet = state.is_wanted || state.until.is_some_and(|until| Instant::now() < until);
            if !is_quiet || stop.wait(Duration::ZERO) {
                state.extension += extension;
                (state.conductor, state.until) = (Some(stop.clone()), None);
                break;
            }
            drop(state);
            let _ = stop.wait(POLL);
        }
        for fault in &mut schedule.events {
            (fault.start_ms, fault.stop_ms) = (fault.start_ms + delay_ms, fault.stop_ms + delay_ms);
        }
        extension
    }

    /// Notes that the conductor has healed everything. Returns the faults that it left out for a quiet period, if there are any.
    pub(super) fn remainder(
        &self,
        schedule: &Schedule,
        stop: &StopRequest,
        journal: &Journal,
    ) -> Option<Schedule> {
        let mut state = self.state();
        state.conductor = None;
        // The conductor may have finished before it saw the request.
        stop.take_drain();
        let mut rest = std::mem::take(&mut state.was_drained).then(|| schedule.clone())?;
        let facts = journal.facts();
        rest.events.retain(|fault| {
            !facts.faults.contains_key(&fault.id) && facts.missed.iter().all(|(id, _)| *id != fault.id)
        });
        (!rest.events.is_empty()).then_some(rest)
    }
}
