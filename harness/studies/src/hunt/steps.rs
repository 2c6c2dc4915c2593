//! The strategy `steps`: runs whose episodes are drawn from all combinations, and what each of them has shown.

use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::FaultRecord;

use super::combinations::{Combination, Counts, NODES_MIN, State};
use super::episodes::{Episodes, Planned};
use super::field::Field;
use super::loads::Load;
use super::pacing::Times;
use super::trial::Trial;
use crate::workload::Random;

pub(super) struct Steps {
    pub(super) all: Vec<Combination>,
    /// The counts of this hunt. The corpus has those of all hunts.
    pub(super) counts: Counts,
    /// How often this hunt has drawn each, even if the episode was impossible or never began.
    drawn: Counts,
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
            drawn: Counts::default(),
        }
    }

    /// A run of about `load_ms`. The state of its first episode decides the load and the cluster.
    pub(super) fn next(
        &mut self,
        (field, times): (&Field, Times),
        includes: fn(Combination) -> bool,
        known: &Counts,
        load_ms: u64,
        random: &mut Random,
    ) -> Option<Trial> {
        if !times.has_episodes(field, field.sizes[0]) || field.is_driverless() && !field.sees_messages {
            return None;
        }
        let is_known = |state| state != State::Compaction || !field.compaction_steps.is_empty();
        let included = self
            .all
            .iter()
            .copied()
            .filter(|it| includes(*it) && is_known(it.state));
        let mut included = Vec::from_iter(included);
        let first = known.draw(&self.drawn, field, &included, random)?;
        let state = first.state;
        let kinds = Vec::from_iter(field.kinds.iter().map(|(kind, _)| *kind));
        let floods = state.needs_flood();
        // With a flood and a spare node, snapshots carry membership changes.
        let changes_members = state.changes_members()
            || floods && field.has_kind(FaultKind::Membership) && random.below(3) == 0;
        let cluster = match changes_members {
            true => (field.sizes[0], field.cluster(&kinds, random).1),
            false => (random.choose(&field.sizes).max(field.sizes[0]), 0),
        };
        // A run pays for a flood or a spare node only if its episodes need it. A compaction fixes the options of the run.
        let needs = |it: State| (it.needs_flood(), it.changes_members(), it == State::Compaction);
        included.retain(|it| needs(it.state) == needs(state));
        let mut first = Some(first);
        let draw = |random: &mut Random| {
            let drawn = first
                .take()
                .or_else(|| known.draw(&self.drawn, field, &included, random));
            drawn.inspect(|it| self.drawn.add_attempt(*it))
        };
        let (schedule, load_ms, planned) =
            Episodes::new(field, &kinds, cluster, times, random).compose(draw, load_ms, changes_members)?;
        let load = match state {
            _ if floods => Load::FloodOnDemand,
            _ if field.has_leases() && random.below(5) == 0 => Load::QuietLeases,
            _ => random.choose(&[Load::Light, Load::Light, Load::HotKeys]),
        };
        let workload = field.registers_or_any(random);
        let mut flags = load.episode_flags((field, times), workload, &schedule.kinds(), cluster.1, random);
        let latency = load.latency(field, times).filter(|_| random.below(2) == 0);
        flags.extend(latency.map(|it| ("latency".to_owned(), it.to_string())));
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

    /// Counts the episodes of a run that has injected these faults. They count as tested only if it `is_test`: it served its
    /// clients and was complete. A lost write may show only in the final reads.
    pub(super) fn learn(&mut self, trial: &Trial, faults: &[FaultRecord], is_test: bool, known: &mut Counts) {
        let record = |id: usize| faults.iter().find(|it| it.id as usize == id);
        let reached = trial
            .planned
            .iter()
            .filter(|it| faults.iter().any(|fault| fault.id as usize >= it.first));
        for &Planned {
            combination,
            first,
            disturbance,
            probe,
        } in reached
        {
            self.counts.add_attempt(combination);
            known.add_attempt(combination);
            let is_injected = |id| record(id).is_some_and(|it| it.rejection.is_none());
            let has_effect =
                record(disturbance).is_some_and(|it| it.proven && it.trigger.is_some() && !it.missed_trigger);
            // The outages that provoke a state often hide each other, so only a membership change must be confirmed.
            let is_planned = |it: &FaultRecord| {
                !it.missed_trigger && (it.proven || it.kind != FaultKind::Membership.name())
            };
            let has_state = (first..disturbance).all(|id| record(id).is_some_and(is_planned));
            if is_test && has_state && has_effect && (first..=probe).all(is_injected) {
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
    fn some_runs_have_a_latency_if_the_machine_can_delay_messages() {
        let with_latency = |sees_messages| {
            let field = Field {
                sees_messages,
                ..Field::unrestricted("raft")
            };
            let (mut steps, mut random) = (Steps::new(&field), Random::new(1, "steps"));
            let trials = (0..20).filter_map(|_| {
                steps.next(
                    (&field, Times::FAST),
                    |_| true,
                    &Counts::default(),
                    1,
                    &mut random,
                )
            });
            trials
                .filter(|it| it.load.iter().any(|(flag, _)| flag == "latency"))
                .count()
        };
        assert!((1..20).contains(&with_latency(true)));
        assert_eq!(with_latency(false), 0);
    }

    #[test]
    fn the_restart_before_a_probe_is_not_part_of_it() {
        let (field, mut random) = (Field::unrestricted("raft"), Random::new(1, "steps"));
        let (mut steps, known) = (Steps::new(&field), Counts::default());
        let trials =
            (0..100).filter_map(|_| steps.next((&field, Times::FAST), |_| true, &known, 1, &mut random));
        let gaps = Vec::from_iter(trials.map(|it| it.planned[0].probe - it.planned[0].disturbance));
        assert!(gaps.contains(&1) && gaps.contains(&2), "{gaps:?}");
    }

    #[test]
    fn some_runs_have_both_snapshots_and_membership_changes() {
        let (field, mut random) = (Field::unrestricted("raft"), Random::new(1, "steps"));
        let (mut steps, known) = (Steps::new(&field), Counts::default());
        let mut trials =
            (0..100).filter_map(|_| steps.next((&field, Times::FAST), |_| true, &known, 30_000, &mut random));
        assert!(trials.any(|trial| {
            let has_snapshot = trial
                .planned
                .iter()
                .any(|it| it.combination.state == State::Snapshot);
            has_snapshot && trial.schedule.kinds().contains(&FaultKind::Membership)
        }));
    }

    #[test]
    fn an_episode_is_an_attempt_once_it_begins_and_a_test_with_its_state_and_its_probe() {
        let (field, mut random) = (Field::unrestricted("raft"), Random::new(1, "steps"));
        let mut steps = Steps::new(&field);
        let trial = steps
            .next(
                (&field, Times::FAST),
                |it| it.state.changes_members(),
                &Counts::default(),
                1,
                &mut random,
            )
            .unwrap();
        let Planned {
            combination, probe, ..
        } = trial.planned[0];
        let mut learn = |ids: std::ops::Range<usize>, missed_trigger, is_complete| {
            let record = |id| FaultRecord {
                id: id as u32,
                proven: true,
                trigger: Some(String::new()),
                missed_trigger,
                ..FaultRecord::default()
            };
            let mut known = Counts::default();
            steps.learn(&trial, &Vec::from_iter(ids.map(record)), is_complete, &mut known);
            (known.get(combination).attempts, known.get(combination).tests)
        };
        assert_eq!(learn(0..0, false, true), (0, 0));
        assert_eq!(learn(0..probe, false, true), (1, 0));
        assert_eq!(learn(1..probe + 1, false, true), (1, 0));
        assert_eq!(learn(0..probe + 1, true, true), (1, 0));
        assert_eq!(learn(0..probe + 1, false, false), (1, 0));
        assert_eq!(learn(0..probe + 1, false, true), (1, 1));
    }
}
