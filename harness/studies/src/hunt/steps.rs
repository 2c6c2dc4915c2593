//! The strategy `steps`: runs whose episodes are drawn from all combinations, and what each of them has shown.

use std::collections::VecDeque;

use splitbrain_nemesis::schedule::Schedule;
use splitbrain_reports::results::FaultRecord;

use super::combinations::{Combination, Counts, NODES_MIN, State};
use super::episodes::{Episodes, Planned};
use super::field::Field;
use super::loads::Load;
use super::pacing::Times;
use super::strategy::Focus;
use super::trial::Trial;
use crate::shrink::REST_MS;
use crate::workload::Random;

pub(super) struct Steps {
    pub(super) all: Vec<Combination>,
    /// The counts of this hunt. The corpus has those of all hunts.
    pub(super) counts: Counts,
    /// The episodes whose probe was not served, each as a run of its own.
    unserved: VecDeque<Trial>,
    /// The combinations that have had such a run.
    repeated: Vec<Combination>,
}

impl Steps {
    pub(super) fn new(field: &Field) -> Self {
        Self {
            all: if field.sizes[0] < NODES_MIN {
                Vec::new()
            } else {
                Combination::all(field)
            },
            counts: Counts::default(),
            unserved: VecDeque::new(),
            repeated: Vec::new(),
        }
    }

    /// A run of about `load_ms`. The state of its first episode decides the load and the cluster.
    pub(super) fn next(
        &mut self,
        (field, times): (&Field, Times),
        focus: Focus,
        known: &mut Counts,
        load_ms: u64,
        random: &mut Random,
    ) -> Option<Trial> {
        if !times.has_episodes(field, field.sizes[0]) || field.is_driverless() && !field.sees_messages {
            return None;
        }
        let included = Vec::from_iter(self.all.iter().copied().filter(|it| (focus.includes)(it.state)));
        let first = known.draw(field, &included, random)?;
        let state = first.state;
        let kinds = Vec::from_iter(field.kinds.iter().map(|(kind, _)| *kind));
        let cluster = match state.changes_members() {
            true => (field.sizes[0], field.cluster(&kinds, random).1),
            false => (random.choose(&field.sizes).max(field.sizes[0]), 0),
        };
        // Each episode leaves its traces in the logs and snapshots of the next, so their states vary. Only some runs pay for
        // a flood of writes or a spare node.
        let fits = |it: &Combination| match it.state {
            State::Snapshot => state == State::Snapshot,
            other => !other.changes_members() || state.changes_members(),
        };
        let mixed = Vec::from_iter(included.iter().copied().filter(fits));
        let same = Vec::from_iter(included.iter().copied().filter(|it| it.state == state));
        let (mut first, is_costly) = (Some(first), state == State::Snapshot || state.changes_members());
        let draw = |random: &mut Random| {
            let among = if is_costly && random.below(3) > 0 {
                &same
            } else {
                &mixed
            };
            let drawn = first.take().or_else(|| known.draw(field, among, random));
            drawn.inspect(|it| known.add_attempt(*it))
        };
        let (schedule, load_ms, planned) =
            Episodes::new(field, &kinds, cluster, times, random).compose(draw, load_ms)?;
        let load = match state {
            State::Snapshot => Load::Flood,
            _ if field.has_leases() && random.below(5) == 0 => Load::IdleLeases,
            _ => random.choose(&[Load::Light, Load::Light, Load::HotKeys]),
        };
        let workload = field.registers_or_any(random);
        let flags = load.episode_flags((field, times), workload, &schedule.kinds(), cluster.1, random);
        Some(Trial {
            nodes: cluster.0,
            observers: cluster.1,
            load: flags,
            load_ms,
            schedule,
            planned,
            ..Trial::default()
        })
    }

    /// A run that repeats one episode whose probe was not served. The later faults of its first run may have restored the
    /// service, but here the check of the recovery follows at once.
    pub(super) fn repetition(&mut self) -> Option<Trial> {
        self.unserved.pop_front()
    }

    /// How many repetitions have not begun.
    pub(super) fn waiting(&self) -> usize {
        self.unserved.len()
    }

    /// Counts the episodes of a run that has injected these faults.
    pub(super) fn learn(&mut self, trial: &Trial, faults: &[FaultRecord], known: &mut Counts) {
        let record = |id: usize| faults.iter().find(|it| it.id as usize == id);
        let scheduled = &trial.schedule.events;
        for planned in trial.planned.iter().filter(|it| it.faults.end <= scheduled.len()) {
            let Planned {
                combination,
                disturbance,
                ..
            } = *planned;
            self.counts.add_attempt(combination);
            let has_effect = record(disturbance)
                .is_some_and(|it| it.proven && it.trigger.is_some() && it.rejection.is_none());
            if !has_effect || record(disturbance + 1).is_none() {
                continue;
            }
            self.counts.add_test(combination);
            known.add_test(combination);
            let probe = disturbance + 1..planned.faults.end;
            let wait_ms = scheduled[probe.clone()]
                .iter()
                .find_map(|it| Some(it.until.as_ref()?.wait_ms()));
            let lasted_ms = probe
                .filter_map(record)
                .map(|it| it.in_force_ns())
                .map(|it| it.end.saturating_sub(it.start) / 1_000_000);
            if lasted_ms.max() >= wait_ms
                && planned.faults.end < scheduled.len()
                && !self.repeated.contains(&combination)
            {
                self.repeated.push(combination);
                self.unserved.push_back(single_episode(trial, planned));
            }
        }
    }
}

/// The run with only this episode.
fn single_episode(trial: &Trial, planned: &Planned) -> Trial {
    let mut events = trial.schedule.events[planned.faults.clone()].to_vec();
    let shift_ms = events[0].start_ms.saturating_sub(REST_MS);
    for (id, fault) in (0..).zip(&mut events) {
        (fault.id, fault.start_ms, fault.stop_ms) = (id, fault.start_ms - shift_ms, fault.stop_ms - shift_ms);
    }
    Trial {
        load_ms: events.iter().map(|it| it.stop_ms).max().unwrap_or(0) + REST_MS,
        schedule: Schedule {
            events,
            ..Schedule::default()
        },
        planned: Vec::new(),
        ..trial.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_episode_counts_only_with_its_probe_and_is_repeated_alone_if_that_was_not_served() {
        let field = Field::unrestricted("raft");
        let (mut steps, mut known) = (Steps::new(&field), Counts::default());
        let trial = steps
            .next(
                (&field, Times::FAST),
                Focus::ALL,
                &mut known,
                30_000,
                &mut Random::new(1, "steps"),
            )
            .unwrap();
        let Planned {
            combination,
            ref faults,
            disturbance,
        } = trial.planned[0];
        let mut learn = |last: usize, lasted_ms: u64| {
            let record = |id| FaultRecord {
                id: id as u32,
                proven: true,
                trigger: Some(String::new()),
                stop_ns: Some(lasted_ms * 1_000_000),
                ..FaultRecord::default()
            };
            steps.learn(&trial, &Vec::from_iter((0..=last).map(record)), &mut known);
            (
                known.get(combination).tests,
                steps.repetition().map(|it| it.schedule.events.len()),
            )
        };
        assert_eq!(learn(disturbance, 10), (0, None));
        assert_eq!(learn(disturbance + 1, 10), (1, None));
        assert_eq!(learn(disturbance + 1, 60_000), (2, Some(faults.len())));
        assert_eq!(learn(disturbance + 1, 60_000), (3, None));
    }
}
