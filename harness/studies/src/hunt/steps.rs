//! The strategy `steps`: runs whose episodes are drawn from all combinations, and what each of them has shown.

use splitbrain_reports::results::FaultRecord;

use super::combinations::{Combination, Counts, NODES_MIN, State};
use super::episodes::{Episodes, Planned};
use super::field::Field;
use super::loads::Load;
use super::pacing::Times;
use super::strategy::Focus;
use super::trial::Trial;
use crate::workload::Random;

pub(super) struct Steps {
    pub(super) all: Vec<Combination>,
    /// The counts of this hunt. The corpus has those of all hunts.
    pub(super) counts: Counts,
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
            _ if field.has_leases() && random.below(5) == 0 => Load::QuietLeases,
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

    /// Counts the episodes of a run that has injected these faults.
    pub(super) fn learn(&mut self, trial: &Trial, faults: &[FaultRecord], known: &mut Counts) {
        let record = |id: usize| faults.iter().find(|it| it.id as usize == id);
        for &Planned {
            combination,
            disturbance,
        } in &trial.planned
        {
            // The budget has cut this episode off.
            if disturbance + 1 >= trial.schedule.events.len() {
                known.remove_attempt(combination);
                continue;
            }
            self.counts.add_attempt(combination);
            let has_effect = record(disturbance)
                .is_some_and(|it| it.proven && it.trigger.is_some() && it.rejection.is_none());
            if has_effect && record(disturbance + 1).is_some() {
                self.counts.add_test(combination);
                known.add_test(combination);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_episode_counts_only_with_its_probe() {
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
            disturbance,
        } = trial.planned[0];
        let mut learn = |last: usize| {
            let record = |id| FaultRecord {
                id: id as u32,
                proven: true,
                trigger: Some(String::new()),
                ..FaultRecord::default()
            };
            steps.learn(&trial, &Vec::from_iter((0..=last).map(record)), &mut known);
            known.get(combination).tests
        };
        assert_eq!([learn(disturbance), learn(disturbance + 1)], [0, 1]);
        let mut cut = trial.clone();
        cut.schedule.events.clear();
        steps.learn(&cut, &[], &mut known);
        assert_eq!(known.get(combination).attempts, 0);
    }
}
