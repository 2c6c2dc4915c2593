//! Finding the episode that caused a failure in a run with triggers.
//!
//! Such a failure often depends on a race, so the whole run seldom fails again. Its last episode does when it is repeated.

use std::num::NonZeroU32;
use std::ops::Range;

use splitbrain_nemesis::schedule::{Schedule, ScheduledFault};

use super::setup::Setup;
use super::stored::Stored;
use super::timeline::Quiet;
use crate::report::scenario::preceding_fault;

/// The time without faults that separates two episodes. `hunt` leaves it before each one.
pub(crate) const REST_MS: u64 = 250;

/// What to try, in order: which episodes, counted backward from the failure, and how many repetitions. Clients may notice a failure
/// only during the next episode.
const CANDIDATES: [(Range<usize>, u32); 4] = [(0..1, 3), (0..1, 12), (1..2, 12), (0..2, 12)];

/// The repeated episodes to try instead of the whole run, each with a description.
pub(super) fn candidates(stored: &Stored) -> Vec<(String, Setup)> {
    let schedule = &stored.test.faults.schedule;
    let is_eligible = schedule.triggers().next().is_some() && schedule.repeat.is_none();
    let Some(last) = preceding_fault(&stored.results).filter(|_| is_eligible) else {
        return Vec::new();
    };
    let whole = Setup::new(&stored.test, schedule.clone());
    let Some(last) = schedule.events.iter().find(|fault| fault.id == last.id) else {
        return Vec::new();
    };
    let candidate = |(episodes, times): (Range<usize>, u32)| {
        let places = last_episodes(schedule, last.start_ms, episodes);
        let description = match (places.first()?, places.last()?) {
            (first, last) if first == last => format!("fault {first}, repeated {times} times"),
            (first, last) => format!("faults {first} to {last}, repeated {times} times"),
        };
        let timeline = whole.timeline().only(&places);
        let timeline = timeline.closed_up(Quiet {
            tail_ms: REST_MS,
            ..timeline.quiet()
        });
        let setup = whole.with_timeline(timeline).repeated(NonZeroU32::new(times)?);
        Some((description, setup))
    };
    let mut candidates: Vec<_> = CANDIDATES.into_iter().filter_map(candidate).collect();
    candidates.dedup();
    candidates
}

/// Whether a fault selects its nodes by those of an earlier one.
fn refers_back(fault: &ScheduledFault) -> bool {
    let selectors = fault.at.iter().flat_map(|at| [&at.on, &at.peer, &at.target]);
    selectors
        .flatten()
        .any(|text| text.contains("previous") || text.contains("others"))
}

/// The times of each episode, in milliseconds and in order.
pub(crate) fn episode_spans(faults: &[ScheduledFault]) -> Vec<Range<u64>> {
    let mut faults = Vec::from_iter(faults);
    faults.sort_by_key(|fault| (fault.start_ms, fault.stop_ms));
    let mut spans: Vec<Range<u64>> = Vec::new();
    for fault in faults {
        match spans.last_mut() {
            Some(span) if refers_back(fault) || fault.start_ms < span.end + REST_MS => {
                span.end = span.end.max(fault.stop_ms);
            }
            _ => spans.push(fault.start_ms..fault.stop_ms),
        }
    }
    spans
}

/// The positions of the faults in the `wanted` episodes, where 0 is the last that begins by `at_ms`.
fn last_episodes(schedule: &Schedule, at_ms: u64, wanted: Range<usize>) -> Vec<usize> {
    let mut episodes = episode_spans(&schedule.events);
    episodes.retain(|span| span.start <= at_ms);
    let is_kept = |place: &usize| {
        let mut kept = episodes.iter().rev().take(wanted.end).skip(wanted.start);
        kept.any(|span| span.contains(&schedule.events[*place].start_ms))
    };
    (0..schedule.events.len()).filter(is_kept).collect()
}

#[cfg(test)]
mod tests {
    use splitbrain_nemesis::schedule::{EventKind, FaultSpec, HoldVariant, Trigger};

    use super::*;

    #[test]
    fn an_episode_is_kept_whole_and_later_ones_are_dropped() {
        let times = [
            (250, 300),
            (550, 2_000),
            (560, 570),
            (2_100, 2_200),
            (2_450, 2_500),
        ];
        let hold = |(start, stop)| ScheduledFault::new(FaultSpec::hold(HoldVariant::One), start, stop, 0);
        let mut schedule = Schedule {
            events: times.map(hold).into(),
            ..Schedule::default()
        };
        assert_eq!(last_episodes(&schedule, 560, 0..1), [1, 2, 3]);
        assert_eq!(last_episodes(&schedule, 560, 1..2), [0]);
        assert_eq!(last_episodes(&schedule, 250, 0..2), [0]);
        schedule.events[4].at = Some(Box::new(Trigger::new(EventKind::Ack, "previous")));
        assert_eq!(last_episodes(&schedule, 2_450, 0..1), [1, 2, 3, 4]);
    }
}
