//! The runs that cover the groups of a cluster, and the scopes that the user has requested: the episodes of the default
//! schedule, a few in each run.

use std::collections::{BTreeSet, VecDeque};

use splitbrain_nemesis::schedule::{FaultKind, FaultSpec, Schedule, ScheduledFault};
use splitbrain_reports::results::{GroupRecord, RunResults};

use super::field::Field;
use super::generator::DEFAULT_KINDS;
use super::loads::Load;
use super::pacing::Times;
use super::trial::Trial;
use crate::config::fault_names::ChosenFaults;
use crate::config::plan::Plan;
use crate::failure::Result;
use crate::workload::Random;

/// The name of these runs.
const STRATEGY: &str = "groups";
/// No episode begins later in a run.
const RUN_MS: u64 = 25_000;
/// The least time between two episodes of the default schedule, and the time before, between and after them in these runs.
const EPISODE_GAP_MS: u64 = 700;
const REST_MS: u64 = 1_500;
/// Once every episode has had a turn, one run in this many is of this kind.
const TURNS: usize = 3;

pub(super) struct Groups {
    /// The cluster, with the faults that these runs have.
    test: Plan,
    faults: ChosenFaults,
    /// The groups with their peers, once a run has observed them.
    observed: Vec<GroupRecord>,
    /// The remaining episodes of the current pass, and the number of passes that have begun.
    episodes: VecDeque<Schedule>,
    passes: usize,
    turn: usize,
    /// The [requests](request), scopes and groups of the faults that had an effect in a complete run.
    tested: BTreeSet<String>,
}

/// Whether only these runs can inject a variant, because the other strategies choose their own.
pub(super) fn is_exclusive(variant: &FaultSpec) -> bool {
    variant.scope().is_some() || variant.erases_data()
}

/// What a variant tests, in the syntax of `--nemesis`.
fn request(variant: FaultSpec) -> String {
    let wipe = if variant.erases_data() { ":wipe" } else { "" };
    let scope = variant
        .scope()
        .map_or_else(String::new, |scope| format!("@{scope}"));
    format!("{}{wipe}{scope}", variant.kind())
}

impl Groups {
    /// `None` for a cluster of one group without requested scopes. Fails if one of the `variants` is impossible.
    pub(super) fn new(test: Plan, field: &Field, variants: BTreeSet<FaultSpec>) -> Result<Option<Self>> {
        let is_requested = variants.iter().any(is_exclusive);
        let kinds = field.kinds.iter().map(|(kind, _)| *kind);
        let faults = ChosenFaults {
            kinds: kinds
                .filter(|kind| is_requested || DEFAULT_KINDS.contains(kind))
                .collect(),
            variants: if is_requested { variants } else { BTreeSet::new() },
        };
        if faults.kinds.is_empty() || !is_requested && test.fault_groups()?.len() < 2 {
            return Ok(None);
        }
        test.first_pass(&faults, test.seed, &[])?;
        Ok(Some(Self {
            test,
            faults,
            observed: Vec::new(),
            episodes: VecDeque::new(),
            passes: 0,
            turn: 0,
            tested: BTreeSet::new(),
        }))
    }

    /// Whether the user has requested faults that no other run may replace.
    pub(super) fn is_exclusive(&self) -> bool {
        !self.faults.variants.is_empty()
    }

    pub(super) fn learn(&mut self, results: &RunResults, is_complete: bool) {
        if results.groups.iter().any(|group| !group.peers.is_empty()) {
            self.observed.clone_from(&results.groups);
        }
        for fault in results.faults.iter().filter(|it| is_complete && it.took_effect()) {
            let variant = (fault.kind.parse().ok()).and_then(|kind| FaultSpec::named(kind, &fault.variant));
            self.tested.extend(variant.map(request));
            match variant.and_then(FaultSpec::scope) {
                Some(scope) => self.tested.extend([scope.to_string()]),
                None => {
                    let groups = fault.nodes.iter().filter_map(|node| results.group_of(node));
                    self.tested.extend(groups.map(|group| group.name.clone()));
                }
            }
        }
    }

    /// The requested faults with a scope or a wipe that no complete run has tested.
    pub(super) fn untested_requests(&self) -> Vec<String> {
        let variants = self.faults.variants.iter().copied();
        self.untested(variants.filter(is_exclusive).map(request))
    }

    /// The same for the groups and the links of the episodes.
    pub(super) fn untested_scopes(&self) -> Vec<String> {
        let faults = self
            .test
            .first_pass(&self.faults, self.test.seed, &self.observed)
            .unwrap_or_default()
            .events;
        self.untested(
            faults
                .iter()
                .filter_map(|it| Some(it.variant.scope()?.to_string())),
        )
    }

    fn untested(&self, names: impl Iterator<Item = String>) -> Vec<String> {
        BTreeSet::from_iter(names)
            .difference(&self.tested)
            .cloned()
            .collect()
    }

    /// The next run, if it is their turn and there is time for `left_ms` of load.
    pub(super) fn next(
        &mut self,
        field: &Field,
        times: Times,
        left_ms: u64,
        random: &mut Random,
    ) -> Option<Trial> {
        self.turn += 1;
        let is_first_pass = self.passes == 0 || self.passes == 1 && !self.episodes.is_empty();
        if !is_first_pass && !self.is_exclusive() && !self.turn.is_multiple_of(TURNS) {
            return None;
        }
        if self.episodes.is_empty() {
            let seed = random.below(u64::from(u32::MAX));
            self.episodes = episodes(&self.test.first_pass(&self.faults, seed, &self.observed).ok()?);
            self.passes += 1;
        }
        let (mut schedule, mut load_ms) = (Schedule::default(), REST_MS);
        let fits = |episode: &Schedule, load_ms| load_ms < RUN_MS && load_ms + episode.end_ms() < left_ms;
        while let Some(episode) = self
            .episodes
            .pop_front_if(|it| load_ms == REST_MS || fits(it, load_ms))
        {
            let restarts = episode
                .events
                .iter()
                .any(|it| it.variant.stops().is_some() && it.variant.kind() != FaultKind::Pause);
            for mut fault in episode.events.iter().cloned() {
                (fault.start_ms, fault.stop_ms) = (load_ms + fault.start_ms, load_ms + fault.stop_ms);
                fault.id = schedule.events.len() as u32;
                schedule.events.push(fault);
            }
            schedule.failover_wait_ms = schedule.failover_wait_ms.or(episode.failover_wait_ms);
            load_ms += episode.end_ms() + REST_MS + if restarts { times.start_ms } else { 0 };
        }
        schedule.waits_for_load = true;
        let workload = match self.passes {
            1 => field.registers_or_any(random),
            _ => field.workload(random),
        };
        Some(Trial {
            nodes: self.test.layout().voters as u16,
            load: Load::Default.flags(field, workload, &schedule.kinds(), 0, random),
            load_ms,
            schedule,
            seed: random.below(u64::from(u32::MAX)),
            strategy: STRATEGY.to_owned(),
            is_paced: true,
            ..Trial::default()
        })
    }
}

/// The episodes of a schedule, each with times from its own start.
fn episodes(schedule: &Schedule) -> VecDeque<Schedule> {
    let (mut episodes, mut start_ms, mut end_ms) = (VecDeque::<Schedule>::new(), 0, 0);
    for fault in &schedule.events {
        if episodes.is_empty() || fault.start_ms >= end_ms + EPISODE_GAP_MS {
            start_ms = fault.start_ms;
            episodes.push_back(Schedule::default());
        }
        end_ms = end_ms.max(fault.stop_ms);
        let episode = episodes.back_mut().expect("one was just added");
        episode.failover_wait_ms = episode
            .failover_wait_ms
            .or(schedule.failover_wait_ms.filter(|_| fault.removes_own_leader()));
        episode.events.push(ScheduledFault {
            start_ms: fault.start_ms - start_ms,
            stop_ms: fault.stop_ms - start_ms,
            ..fault.clone()
        });
    }
    episodes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::Options;
    use splitbrain_runner::config::registry::Registry;

    #[test]
    fn a_request_is_untested_until_its_own_fault_has_an_effect_in_a_complete_run() {
        let field = Field::unrestricted("mongodb-sharded");
        let options = Options::from_command("splitbrain run --system mongodb-sharded").unwrap();
        let test = crate::config::configure(options, &Registry::default()).unwrap();
        let variants = Registry::default()
            .faults(&["kill:wipe@shard-a".to_owned()])
            .unwrap()
            .variants;
        let mut groups = Groups::new(test, &field, variants).unwrap().unwrap();
        for (variant, proven, is_complete, expected) in [
            ("wipe@shard-a", false, true, (true, true)),
            ("wipe@shard-a", true, false, (true, true)),
            ("all@shard-a", true, true, (true, false)),
            ("wipe@shard-a", true, true, (false, false)),
        ] {
            let faults = vec![splitbrain_reports::results::FaultRecord {
                kind: "kill".to_owned(),
                variant: variant.to_owned(),
                proven,
                ..Default::default()
            }];
            groups.learn(
                &RunResults {
                    faults,
                    ..RunResults::default()
                },
                is_complete,
            );
            let has_scope = groups.untested_scopes().contains(&"shard-a".to_owned());
            assert_eq!(
                (groups.untested_requests() == ["kill:wipe@shard-a"], has_scope),
                expected
            );
        }
    }

    #[test]
    fn the_first_runs_cover_each_group_with_valid_schedules() {
        let field = Field::unrestricted("mongodb-sharded");
        let test = crate::config::configure(
            Options::from_command("splitbrain run --system mongodb-sharded").unwrap(),
            &Registry::default(),
        );
        let mut groups = Groups::new(test.unwrap(), &field, BTreeSet::new())
            .unwrap()
            .unwrap();
        let (mut random, mut long) = (Random::new(1, "test"), BTreeSet::new());
        while groups.passes == 0 || !groups.episodes.is_empty() {
            let trial = groups.next(&field, Times::FAST, 60_000, &mut random).unwrap();
            assert_eq!(trial.schedule.validate(11), Ok(()));
            assert!(trial.schedule.end_ms() < trial.load_ms);
            let faults = trial
                .schedule
                .events
                .iter()
                .filter(|it| it.removes_own_leader() && trial.schedule.failover_wait_ms.is_some());
            long.extend(faults.map(|it| it.variant.to_string()));
        }
        for group in ["config", "shard-a", "shard-b"] {
            assert!(
                long.contains(&format!("partition isolated-leader@{group}")),
                "{long:?}"
            );
        }
    }
}
