//! Systematic crash points (PACE: Alagappan et al., OSDI 2016).
//!
//! A first run takes the cluster through each phase and records its file operations. Later runs provoke a phase again, and crash one
//! node, or all nodes, after one of these operations.

mod phases;
mod survey;

use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use splitbrain_nemesis::events::FileEvent;
use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{EventKind, FaultKind, FileOp, Schedule, ScheduledFault, Trigger};
use splitbrain_reports::assessment::Limit;
use splitbrain_reports::results::FaultRecord;

use self::phases::Phase;
use self::survey::Survey;
use super::field::Field;
use super::loads::{Load, MISSED_WRITES, until_writes};
use super::pacing::Times;
use super::trial::Trial;
use crate::workload::Random;

/// The name of this strategy.
pub(super) const STRATEGY: &str = "crash-points";
const STEADY: &str = "steady";
const ELECTION: &str = "election";
const SNAPSHOT: &str = "snapshot";
/// How often a crash is attempted. An operation need not recur in every run.
const ATTEMPTS_MAX: u32 = 2;
const CRASHES_PER_RUN: usize = 6;
/// Each of these waits for thousands of writes.
const SNAPSHOTS_PER_RUN: usize = 2;
/// How long a crashed node stays down, and the outages that make a follower catch up by its log and by a snapshot.
const DOWN_MS: u64 = 100;
const CATCH_UP_MS: u64 = 1_000;
const SNAPSHOT_MS: u64 = 6_000;

/// A point at which nodes are crashed, in `hunt.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashPoint {
    /// `steady`, `start-up`, `catch-up`, `snapshot`, `election`, or the name of an action.
    pub phase: String,
    /// The operation.
    pub trigger: Trigger,
    /// Whether one node was crashed there.
    pub one: bool,
    /// Whether all nodes were.
    pub all: bool,
}

/// About how long a run takes.
pub(super) fn run_ms(times: Times) -> u64 {
    SNAPSHOT_MS + CRASHES_PER_RUN as u64 * times.phase_ms()
}

/// How much longer it takes if the system is too slow to miss the writes for a snapshot within the usual time.
pub(super) fn outages_ms(field: &Field, times: Times) -> u64 {
    let wait_ms = until_writes(field, MISSED_WRITES, times).map_or(0, |it| it.wait_ms());
    SNAPSHOTS_PER_RUN as u64 * wait_ms.saturating_sub(SNAPSHOT_MS + times.failover_ms)
}

/// The time scale for a run in a hunt with `left_ms` to go. Bootstrapping a cluster can take much longer than restarting a node, so
/// it counts only if there is time for it.
pub(super) fn affordable(times: Times, left_ms: u64) -> Times {
    match 3 * run_ms(times) <= left_ms {
        true => times,
        false => Times {
            start_ms: times.start_ms.min(times.failover_ms),
            ..times
        },
    }
}

/// One crash to inject.
#[derive(Clone, Copy)]
struct Crash {
    point: usize,
    of_all: bool,
    attempts: u32,
}

/// The crash points of a hunt, and which of them remain.
pub(super) struct CrashPoints {
    phases: Vec<Phase>,
    points: Vec<CrashPoint>,
    /// The points that turned out to be background work, which happened in their phase by coincidence.
    coincidences: BTreeSet<usize>,
    survey: Survey,
    waiting: VecDeque<Crash>,
    /// The crashes in progress, each with the seed of its run and the ids of its faults.
    running: Vec<(u64, std::ops::Range<usize>, Crash)>,
    random: Random,
}

/// What the crash points need to know of a finished run.
#[derive(Clone, Copy, Default)]
pub(super) struct Outcome<'a> {
    /// The faults that it injected, if it could be checked.
    pub(super) faults: &'a [FaultRecord],
    pub(super) events: &'a [FileEvent],
    /// Whether it served its clients, recovered, and read its data back. Only then is a crash covered.
    pub(super) is_complete: bool,
}

impl CrashPoints {
    pub(super) fn new(field: &Field, seed: u64) -> Self {
        Self {
            phases: Phase::all(field),
            points: Vec::new(),
            coincidences: BTreeSet::new(),
            survey: Survey::default(),
            waiting: VecDeque::new(),
            running: Vec::new(),
            random: Random::new(seed, "crash points"),
        }
    }

    pub(super) fn points(&self) -> Vec<CrashPoint> {
        let real = self
            .points
            .iter()
            .enumerate()
            .filter(|(index, _)| !self.coincidences.contains(index));
        real.map(|(_, point)| point.clone()).collect()
    }

    /// The limit of a hunt whose survey omitted phases.
    pub(super) fn limit(&self) -> Option<Limit> {
        self.survey.limit()
    }

    /// The file operations that only an election causes, such as persisting a vote. A rename completes the step of the
    /// syncs before it.
    pub(super) fn election_steps(&self) -> Vec<Trigger> {
        self.steps(&[FileOp::Rename, FileOp::Fsync], |it| {
            it.phase == ELECTION && it.trigger.count == Some(1) && !self.is_background(it)
        })
    }

    /// The operations that complete the background work of a node: its renames, or else its deletions or new files.
    pub(super) fn compaction_steps(&self) -> Vec<Trigger> {
        self.steps(&[FileOp::Rename, FileOp::Unlink, FileOp::Create], |it| {
            it.phase == STEADY
        })
    }

    /// The triggers of the `wanted` points, for the first of these operations that has any.
    fn steps(&self, ops: &[FileOp], wanted: impl Fn(&CrashPoint) -> bool) -> Vec<Trigger> {
        let of = |op: &FileOp| {
            let triggers = self.points.iter().filter(|it| wanted(it)).map(|it| &it.trigger);
            Vec::from_iter(triggers.filter(|it| it.event == EventKind::After(*op)).cloned())
        };
        ops.iter()
            .map(of)
            .find(|steps| !steps.is_empty())
            .unwrap_or_default()
    }

    /// Whether the load alone causes the operation of a point of another phase.
    fn is_background(&self, point: &CrashPoint) -> bool {
        let is_like = |it: &CrashPoint| {
            (it.trigger.event, &it.trigger.path) == (point.trigger.event, &point.trigger.path)
        };
        point.phase != STEADY && self.points.iter().any(|it| it.phase == STEADY && is_like(it))
    }

    /// Whether points remain to be recorded or tested.
    pub(super) fn has_more(&self) -> bool {
        !self.waiting.is_empty() || self.points.is_empty() && self.survey.has_attempts_left()
    }

    /// The next run, for which there are `left_ms`; `None` if there is none now.
    pub(super) fn next(&mut self, field: &Field, (times, left_ms): (Times, u64)) -> Option<Trial> {
        let seed = self.random.below(u64::from(u32::MAX));
        let (mut faults, now_ms, is_heavy) = if self.points.is_empty() {
            if !field.has_kind(FaultKind::Power) || !self.survey.start(seed) {
                return None;
            }
            let (faults, now_ms) = survey::schedule(&self.phases, field, (times, left_ms), &mut self.random);
            (faults, now_ms, true)
        } else {
            let is_heavy = self.needs_writes(*self.waiting.front()?);
            let (faults, now_ms) = self.schedule(seed, is_heavy, field, (times, left_ms));
            (faults, now_ms, is_heavy)
        };
        (0..).zip(&mut faults).for_each(|(id, fault)| fault.id = id);
        let workload = field.registers_or_any(&mut self.random);

        let load = match is_heavy {
            _ if faults.iter().any(|fault| fault.until.is_some()) => Load::FloodOnDemand,
            true => Load::Durability,
            false => Load::Light,
        };
        let load = load.flags(field, workload, &[FaultKind::Power], 0, &mut self.random);
        let schedule = Schedule {
            events: faults,
            waits_for_load: true,
            ..Schedule::default()
        };
        let mut trial = Trial {
            nodes: field.sizes[0],
            observers: 0,
            load,
            load_ms: now_ms,
            schedule,
            seed,
            strategy: STRATEGY.to_owned(),
            is_paced: true,
            ..Trial::default()
        };
        // All runs need the same options, or the recorded operations would not recur.
        field.varied.choose_first(&mut trial);
        (!trial.schedule.events.is_empty()).then_some(trial)
    }

    /// Assigns waiting crashes to the run with this seed. Returns their faults, and the duration of the run.
    fn schedule(
        &mut self,
        seed: u64,
        is_heavy: bool,
        field: &Field,
        (times, left_ms): (Times, u64),
    ) -> (Vec<ScheduledFault>, u64) {
        let (mut faults, mut now_ms) = (Vec::new(), times.start_ms + CATCH_UP_MS);
        for _ in 0..CRASHES_PER_RUN {
            let place = self
                .waiting
                .iter()
                .position(|it| self.needs_writes(*it) == is_heavy);
            let Some(crash) = place.and_then(|place| self.waiting.remove(place)) else {
                break;
            };
            let first = faults.len();
            faults.extend(self.crash(crash, field, now_ms, times));
            self.running.push((seed, first..faults.len(), crash));
            now_ms = faults.last().map_or(now_ms, |it| it.stop_ms) + times.start_ms + 3 * DOWN_MS;
            // Each crash in background work may wait for as long as a whole run. So may the next, besides the run itself.
            let is_long = |at: &Trigger| at.wait_ms() >= run_ms(times);
            let long_waits = faults
                .iter()
                .filter(|it| it.at.as_deref().is_some_and(is_long))
                .count() as u64;
            if long_waits > 0 && (long_waits + 2) * run_ms(times) > left_ms
                || faults.iter().filter(|fault| fault.until.is_some()).count() == SNAPSHOTS_PER_RUN
            {
                break;
            }
        }
        (faults, now_ms)
    }

    /// Whether the operation of a crash may happen only after many writes.
    fn needs_writes(&self, crash: Crash) -> bool {
        crash.attempts > 0 || [STEADY, SNAPSHOT].contains(&self.points[crash.point].phase.as_str())
    }

    /// The faults of one crash.
    fn crash(&mut self, crash: Crash, field: &Field, now_ms: u64, times: Times) -> Vec<ScheduledFault> {
        let CrashPoint { phase, trigger, .. } = &self.points[crash.point];
        let phase = self.phases.iter().copied().find(|known| *known.name == **phase);
        let phase = phase.map(|it| {
            if crash.of_all {
                it
            } else {
                it.for_one_crash(field, times)
            }
        });
        let mut faults = Vec::from_iter(phase.map(|phase| {
            let trigger = phase.trigger(None, field, times);
            phase.provoke(trigger, (now_ms, DOWN_MS), field, times, &mut self.random)
        }));
        let start_ms = now_ms + phase.and_then(|phase| phase.outage_ms).unwrap_or(0);
        // A power failure would discard any other operation, and so repeat the point of the last sync.
        let variant = match (crash.of_all, trigger.event) {
            (true, _) => FaultKind::Power.at(NodeSet::All),
            (false, EventKind::After(op)) if op != FileOp::Fsync && field.has_kind(FaultKind::Kill) => {
                FaultKind::Kill.at(NodeSet::One)
            }
            (false, _) => FaultKind::Power.at(NodeSet::One),
        };
        let at = Some(Box::new(Trigger {
            // Background work, such as switching to a new log file, is rare.
            within_ms: Some(phase.map_or(run_ms(times), |it| it.wait_ms(times))),
            ..trigger.clone()
        }));
        faults.push(ScheduledFault {
            at,
            ..ScheduledFault::new(variant, start_ms, start_ms + DOWN_MS, self.random.below(u64::MAX))
        });
        faults
    }

    /// Takes a finished run into account. Returns whether it was one of these.
    pub(super) fn learn(&mut self, seed: u64, run: Outcome<'_>) -> bool {
        let Outcome {
            faults,
            events,
            is_complete,
        } = run;
        if let Some(points) = self.survey.finish(seed, &self.phases, faults, events) {
            self.points = points;
            let crashes = |point| {
                [false, true].map(|of_all| Crash {
                    point,
                    of_all,
                    attempts: 0,
                })
            };
            self.waiting = (0..self.points.len()).flat_map(crashes).collect();
            return true;
        }
        let finished: Vec<_> = self.running.extract_if(.., |(of, ..)| *of == seed).collect();
        for (_, ids, crash) in &finished {
            let record = |id| faults.iter().find(|it| it.id as usize == id);
            let is_injected = |id| record(id).is_some_and(|it| it.proven && it.trigger.is_some());
            let is_doubtful = record(ids.start).is_some_and(|it| it.missed_trigger || it.rejection.is_some());
            let has_missed = is_injected(ids.start) && !is_doubtful && record(ids.end - 1).is_none();
            let point = &self.points[crash.point];
            let is_background = self.is_background(point);
            // A node may install a snapshot with the operations of its background work.
            let may_be_coincidence = point.phase != SNAPSHOT && is_background;
            if has_missed && !point.one && !point.all && may_be_coincidence {
                self.coincidences.insert(crash.point);
                self.waiting.retain(|other| other.point != crash.point);
                continue;
            }
            let point = &mut self.points[crash.point];
            // An action that was rejected may have been interrupted by the crash. Like a short outage, it leaves the phase in
            // doubt only if the background work performs the same operation.
            let is_misplaced =
                record(ids.end - 1).is_some_and(|it| it.missed_trigger) || is_background && is_doubtful;
            if is_complete && !is_misplaced && ids.clone().all(is_injected) {
                self.coincidences.remove(&crash.point);
                *(if crash.of_all {
                    &mut point.all
                } else {
                    &mut point.one
                }) = true;
            } else if crash.attempts + 1 < ATTEMPTS_MAX {
                self.waiting.push_back(Crash {
                    attempts: crash.attempts + 1,
                    ..*crash
                });
            }
        }
        !finished.is_empty()
    }
}

/// How many points were covered, in a sentence.
pub(super) fn summary(points: &[CrashPoint]) -> String {
    let share = |phase: Option<&str>| {
        let of_phase = || {
            points
                .iter()
                .filter(move |point| phase.is_none_or(|phase| point.phase == phase))
        };
        format!(
            "{} of {}",
            of_phase().filter(|point| point.one && point.all).count(),
            of_phase().count()
        )
    };
    let mut phases: Vec<&str> = points.iter().map(|point| point.phase.as_str()).collect();
    phases.sort_unstable();
    phases.dedup();
    let phases: Vec<String> = phases
        .into_iter()
        .map(|phase| format!("{phase} {}", share(Some(phase))))
        .collect();
    format!(
        "Crash points covered with one node and with all nodes: {} ({}).",
        share(None),
        phases.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use splitbrain_nemesis::node::Node;

    use super::*;

    pub(super) fn fault(id: u32) -> FaultRecord {
        let json = serde_json::json!({
            "id": id, "kind": "power", "variant": "one", "nodes": ["n2"], "start_ns": 0, "stop_ns": 1, "proven": true, "evidence": [],
            "trigger": "after n2 wrote to `wal`",
        });
        serde_json::from_value(json).unwrap()
    }

    pub(super) fn event(fault: Option<u32>, node: u16, op: FileOp, path: &str, count: u64) -> FileEvent {
        FileEvent {
            fault,
            healed: fault.is_some(),
            node: Node(node),
            op,
            path: path.to_owned(),
            count,
        }
    }

    fn complete<'a>(faults: &'a [FaultRecord], events: &'a [FileEvent]) -> Outcome<'a> {
        Outcome {
            faults,
            events,
            is_complete: true,
        }
    }

    #[test]
    fn a_slow_bootstrap_does_not_use_up_a_short_budget() {
        let times = Times {
            start_ms: 30_000,
            failover_ms: 8_000,
            ..Times::FAST
        };
        assert!(run_ms(affordable(times, 240_000)) < 120_000);
        assert_eq!(run_ms(affordable(times, 3_600_000)), run_ms(times));
    }

    #[test]
    fn a_crash_is_covered_only_at_its_event_and_by_a_complete_run() {
        let (field, times) = (Field::unrestricted("raft"), Times::FAST);
        for (is_complete, missed_trigger) in [(false, false), (true, true), (true, false)] {
            let mut crashes = CrashPoints::new(&field, 1);
            let survey = crashes.next(&field, (times, u64::MAX)).unwrap();
            crashes.learn(
                survey.seed,
                complete(&[], &[event(None, 2, FileOp::Write, "wal", 1)]),
            );
            let trial = crashes.next(&field, (times, u64::MAX)).unwrap();
            let faults = [0, 1].map(|id| FaultRecord {
                missed_trigger,
                ..fault(id)
            });
            crashes.learn(
                trial.seed,
                Outcome {
                    is_complete,
                    ..complete(&faults, &[])
                },
            );
            assert_eq!(
                [crashes.points[0].one, crashes.points[0].all],
                [is_complete && !missed_trigger; 2]
            );
        }
    }

    #[test]
    fn a_run_has_only_as_many_crashes_in_background_work_as_fit_into_its_time() {
        let (field, times) = (Field::unrestricted("raft"), Times::FAST);
        let crashes_within = |runs: u64| {
            let mut crashes = CrashPoints::new(&field, 1);
            let survey = crashes.next(&field, (times, u64::MAX)).unwrap();
            let events = ["a", "b", "c"].map(|path| event(None, 1, FileOp::Rename, path, 1));
            crashes.learn(survey.seed, complete(&[], &events));
            let trial = crashes.next(&field, (times, runs * run_ms(times)));
            trial.unwrap().schedule.events.len()
        };
        assert_eq!([1, 3, 100].map(crashes_within), [1, 2, CRASHES_PER_RUN]);
    }

    #[test]
    fn background_work_is_a_steady_point_and_not_one_of_the_phase_that_it_overlapped() {
        let (field, times) = (Field::unrestricted("raft"), (Times::FAST, u64::MAX));
        let switch = |node, healed| FileEvent {
            healed,
            ..event(Some(0), node, FileOp::Rename, "wal", 1)
        };
        let phases = |crashes: &CrashPoints| Vec::from_iter(crashes.points().into_iter().map(|it| it.phase));
        // The restarts are injected, but the crashes 1 and 3 after them are not.
        let after_missed_crashes = |rejection: Option<&str>| {
            let mut crashes = CrashPoints::new(&field, 1);
            let survey = crashes.next(&field, times).unwrap();
            crashes.learn(
                survey.seed,
                complete(&[fault(0)], &[switch(1, false), switch(2, true)]),
            );
            assert_eq!(phases(&crashes), [STEADY, "start-up"]);
            crashes.waiting.rotate_left(2);
            let light = crashes.next(&field, times).unwrap();
            let restarts = [0, 2].map(|id| FaultRecord {
                rejection: rejection.map(str::to_owned),
                ..fault(id)
            });
            crashes.learn(light.seed, complete(&restarts, &[]));
            crashes
        };
        assert_eq!(phases(&after_missed_crashes(Some("busy"))), [STEADY, "start-up"]);
        let mut crashes = after_missed_crashes(None);
        let heavy = crashes.next(&field, times).unwrap();
        crashes.learn(heavy.seed, complete(&[0, 1].map(fault), &[]));
        assert_eq!(phases(&crashes), [STEADY]);
        assert!(!crashes.has_more());
    }

    #[test]
    fn a_missed_step_of_an_installation_stays_a_point() {
        let (field, times) = (Field::unrestricted("raft"), (Times::FAST, u64::MAX));
        let mut crashes = CrashPoints::new(&field, 1);
        let survey = crashes.next(&field, times).unwrap();
        let events = [None, Some(2)].map(|fault| event(fault, 2, FileOp::Create, "snapshot", 1));
        crashes.learn(survey.seed, complete(&[fault(2)], &events));
        crashes
            .waiting
            .retain(|it| crashes.points[it.point].phase == SNAPSHOT);
        // The outages are injected, but the crashes 1 and 3 after them are not.
        let trial = crashes.next(&field, times).unwrap();
        crashes.learn(trial.seed, complete(&[0, 2].map(fault), &[]));
        assert!(crashes.has_more() && crashes.points().iter().any(|it| it.phase == SNAPSHOT));
    }

    #[test]
    fn a_crash_in_a_doubtful_phase_is_covered_only_if_background_work_cannot_explain_it() {
        let (field, times) = (Field::unrestricted("raft"), (Times::FAST, u64::MAX));
        let is_covered_after = |provocation: &FaultRecord, steady_path| {
            let mut crashes = CrashPoints::new(&field, 1);
            let survey = crashes.next(&field, times).unwrap();
            let events = [(None, steady_path), (Some(2), "snapshot")]
                .map(|(fault, path)| event(fault, 2, FileOp::Create, path, 1));
            crashes.learn(survey.seed, complete(&[fault(2)], &events));
            crashes
                .waiting
                .retain(|it| crashes.points[it.point].phase == SNAPSHOT);
            let trial = crashes.next(&field, times).unwrap();
            crashes.learn(trial.seed, complete(&[provocation.clone(), fault(1)], &[]));
            crashes.points.iter().any(|it| it.one)
        };
        assert!(is_covered_after(&fault(0), "snapshot"));
        let too_short = FaultRecord {
            missed_trigger: true,
            ..fault(0)
        };
        let rejected = FaultRecord {
            rejection: Some("connection reset".to_owned()),
            ..fault(0)
        };
        for provocation in [too_short, rejected] {
            assert!(!is_covered_after(&provocation, "snapshot") && is_covered_after(&provocation, "wal"));
        }
    }
}
