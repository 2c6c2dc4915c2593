//! One run of a search, as data: the cluster, what clients ask for, and the faults.

use std::path::Path;

use splitbrain_nemesis::schedule::{EventKind, Schedule, ScheduledFault, Trigger};
use splitbrain_reports::results::FaultRecord;

use super::episodes::Planned;
use super::script::RECOVERY_PHASES;
use crate::failure::Failure;
use crate::failure::Result;
use crate::options::Options;
use crate::schedule_file;
use crate::shrink::episode_spans;
use crate::store::RunDirectory;
use crate::units::Span;

/// What a run has that may be varied.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Trial {
    /// How many nodes have a vote.
    pub(super) nodes: u16,
    /// How many have none.
    pub(super) observers: u16,
    /// What clients ask for, and how: flags of `run` with their values.
    pub(super) load: Vec<(String, String)>,
    /// The duration of the load, in milliseconds; 0 if `run` decides it.
    pub(super) load_ms: u64,
    /// The faults.
    pub(super) schedule: Schedule,
    /// What decides the rest.
    pub(super) seed: u64,
    /// How it was generated.
    pub(super) strategy: String,
    /// Whether it needs a low latency, so that other runs must yield the CPU to it.
    pub(super) is_urgent: bool,
    /// Whether its schedule already fits the time scale of the system.
    pub(super) is_paced: bool,
    /// The combinations that its schedule tests.
    pub(super) planned: Vec<Planned>,
}

impl Trial {
    pub(super) fn workload(&self) -> Option<&str> {
        let (_, name) = self.load.iter().find(|(flag, _)| flag == "workload")?;
        Some(name)
    }

    pub(super) fn has_triggers(&self) -> bool {
        self.schedule.triggers().next().is_some()
    }

    /// How long a trigger waited on average, in a run that `injected` these faults. `None` if no trigger waited.
    pub(super) fn mean_wait_ms(&self, injected: &[FaultRecord]) -> Option<u64> {
        let (first, last) = (injected.first()?, injected.last()?);
        let planned = self.schedule.events.get(first.id as usize..=last.id as usize)?;
        let ((end, earlier), start) = (planned.split_last()?, planned.first()?);
        let triggers = earlier.iter().flat_map(ScheduledFault::triggers);
        let waits = triggers.filter(|it| it.event != EventKind::Now).count() as u64;
        let elapsed_ms = last.start_ns.saturating_sub(first.start_ns) / 1_000_000;
        elapsed_ms
            .saturating_sub(end.start_ms.saturating_sub(start.start_ms))
            .checked_div(waits)
    }

    /// Drops the faults that would end after `limit_ms` if each trigger took half of its time, but keeps the first episode.
    /// A prefix keeps the ids of its faults.
    pub(super) fn limit_waits(&mut self, limit_ms: u64) {
        let mut waits_ms = 0;
        let fits = |fault: &&ScheduledFault| {
            let awaited = fault.triggers().filter(|it| it.event != EventKind::Now);
            // At most one with `each` takes all its time.
            let usual_ms = |it: &Trigger| it.wait_ms() / if it.awaits_each() { RECOVERY_PHASES } else { 1 };
            waits_ms += awaited.map(usual_ms).sum::<u64>() / 2;
            waits_ms == 0 || fault.stop_ms + waits_ms <= limit_ms
        };
        let events = &mut self.schedule.events;
        // A composed episode may contain a rest.
        let first = match &self.planned[..] {
            [] => first_episode(events),
            [_] => events.len(),
            [_, second, ..] => second.first,
        };
        events.truncate(events.iter().take_while(fits).count().max(first));
    }

    /// Its options, in addition to those that are `shared` by all runs of the search. Its faults are written to `faults`.
    ///
    /// # Errors
    /// [`Failure::Host`] if the file cannot be written.
    pub(super) fn options(&self, shared: &Options, faults: &Path, first_node: u16) -> Result<Options> {
        let load = Vec::from_iter(self.load.iter().map(|(flag, value)| format!("--{flag}={value}")));
        let load = Options::from_stored(&load)
            .map_err(|error| Failure::Usage(format!("a hunt generated invalid options: {error}")))?;
        let has_faults = !self.schedule.events.is_empty();
        if has_faults {
            RunDirectory::write(
                faults,
                schedule_file::to_toml(&self.schedule, &[], first_node).as_bytes(),
            )?;
        }
        let own = Options {
            nodes: Some(self.nodes),
            observers: (self.observers > 0).then_some(self.observers),
            seed: Some(self.seed),
            time_limit: (self.load_ms > 0).then(|| Span::millis(self.load_ms)),
            schedule: has_faults.then(|| faults.to_owned()),
            option: [&shared.option[..], &load.option].concat(),
            ..shared.clone()
        };
        Ok(own.or(load))
    }
}

/// The number of faults in the first episode.
fn first_episode(faults: &[ScheduledFault]) -> usize {
    let next_ms = episode_spans(faults).get(1).map_or(u64::MAX, |span| span.start);
    faults.iter().take_while(|fault| fault.start_ms < next_ms).count()
}

#[cfg(test)]
mod tests {
    use splitbrain_nemesis::node::NodeSet;
    use splitbrain_nemesis::schedule::FaultKind;

    use super::*;
    use crate::hunt::pacing::Times;
    use crate::hunt::script::Script;

    #[test]
    fn only_triggers_that_wait_count_against_the_time_of_a_run() {
        let kept = |event| {
            let kill = |second: u64| ScheduledFault {
                at: Some(Box::new(Trigger::new(event, "any"))),
                ..ScheduledFault::new(
                    FaultKind::Kill.at(NodeSet::One),
                    second * 1_000,
                    second * 1_000 + 500,
                    0,
                )
            };
            let mut trial = Trial::default();
            trial.schedule.events = (0..10).map(kill).collect();
            trial.limit_waits(20_000);
            trial.schedule.events.len()
        };
        assert_eq!([EventKind::Now, EventKind::Ack].map(kept), [10, 3]);
    }

    #[test]
    fn a_system_that_starts_slowly_keeps_its_first_episode() {
        let times = Times {
            start_ms: 60_000,
            ..Times::FAST
        };
        let mut script = Script::new(times, 3);
        for _ in 0..3 {
            for variant in [
                FaultKind::Kill.at(NodeSet::One),
                FaultKind::Pause.at(NodeSet::One),
            ] {
                script.inject(variant, Trigger::new(EventKind::Ack, "healthy"), 0);
            }
            script.end_episode();
        }
        let mut trial = Trial {
            schedule: script.finish().0,
            ..Trial::default()
        };
        trial.limit_waits(30_000);
        assert_eq!(trial.schedule.events.len(), 2);
    }

    #[test]
    fn the_first_episode_continues_after_a_rest_if_it_refers_back() {
        let kept = |second_on| {
            let kill = |(second, on): (u64, &str)| ScheduledFault {
                at: Some(Box::new(Trigger::new(EventKind::Ack, on))),
                ..ScheduledFault::new(
                    FaultKind::Kill.at(NodeSet::One),
                    second * 1_000,
                    second * 1_000 + 500,
                    0,
                )
            };
            let mut trial = Trial::default();
            trial.schedule.events = [(1, "any"), (2, second_on), (3, "any")].map(kill).into();
            trial.limit_waits(0);
            trial.schedule.events.len()
        };
        assert_eq!([kept("any"), kept("previous")], [1, 2]);
    }
}
