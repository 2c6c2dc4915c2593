//! The survey: a run that takes the cluster through each phase, and the crash points among its file operations.

use splitbrain_nemesis::events::FileEvent;
use splitbrain_nemesis::schedule::{EventKind, FaultKind, FileOp, ScheduledFault, Trigger};
use splitbrain_reports::assessment::Limit;
use splitbrain_reports::results::FaultRecord;

use super::phases::Phase;
use super::{ATTEMPTS_MAX, CrashPoint, DOWN_MS, SNAPSHOT, STEADY};
use crate::hunt::field::Field;
use crate::hunt::loads::MISSED_WRITES;
use crate::hunt::pacing::Times;
use crate::workload::Random;

/// How many repetitions of an operation in a phase count as points of their own.
const ORDINALS_MAX: u64 = 3;

/// The attempts of a hunt to record its crash points.
#[derive(Default)]
pub(super) struct Survey {
    attempts: u32,
    /// The seed of the run in progress.
    running: Option<u64>,
    /// The phases that the last attempt did not provoke, or whose outage ended too early.
    omitted: Vec<String>,
}

impl Survey {
    pub(super) fn has_attempts_left(&self) -> bool {
        self.attempts < ATTEMPTS_MAX
    }

    /// Assigns the next attempt to the run with this seed. Returns whether one is possible now.
    pub(super) fn start(&mut self, seed: u64) -> bool {
        let is_possible = self.running.is_none() && self.has_attempts_left();
        if is_possible {
            (self.attempts, self.running) = (self.attempts + 1, Some(seed));
        }
        is_possible
    }

    /// The points that a finished run has recorded; `None` if it was not the survey.
    pub(super) fn finish(
        &mut self,
        seed: u64,
        phases: &[Phase],
        faults: &[FaultRecord],
        events: &[FileEvent],
    ) -> Option<Vec<CrashPoint>> {
        self.running.take_if(|running| *running == seed)?;
        let omitted = provoked(phases, faults).filter(|(_, fault)| fault.is_none_or(|it| it.missed_trigger));
        self.omitted = omitted.map(|(phase, _)| phase.name.to_string()).collect();
        Some(points(phases, faults, events))
    }

    /// The limit of a hunt whose survey omitted phases.
    pub(super) fn limit(&self) -> Option<Limit> {
        (!self.omitted.is_empty()).then(|| {
            let detail = format!(
                "the survey of crash points did not complete these phases: {}",
                self.omitted.join(", ")
            );
            let advice = format!(
                "an action must succeed and fit into --budget; `snapshot` needs {MISSED_WRITES} writes during an outage, so lower --jobs"
            );
            Limit::of_run("unsurveyed-phases", detail, Some(advice))
        })
    }
}

/// The faults that provoke the phases in turn, and the duration of their run. Actions that would exceed `left_ms` are omitted.
pub(super) fn schedule(
    phases: &[Phase],
    field: &Field,
    (times, left_ms): (Times, u64),
    random: &mut Random,
) -> (Vec<ScheduledFault>, u64) {
    let (mut faults, mut now_ms) = (Vec::<ScheduledFault>::new(), times.phase_ms());
    for phase in phases {
        // The actions come last, and a system may have many.
        let waits = faults.iter().filter_map(|it| it.until.as_deref());
        let waits_ms: u64 = waits.map(Trigger::wait_ms).sum();
        if phase.variant.kind() == FaultKind::Action && now_ms + waits_ms + times.phase_ms() > left_ms {
            break;
        }
        let trigger = phase.trigger(faults.last(), field, times);
        let fault = phase.provoke(trigger, (now_ms, times.phase_ms()), field, times, random);
        now_ms = fault.stop_ms + phase.target.map_or(DOWN_MS, |_| times.phase_ms());
        faults.push(fault);
    }
    (faults, now_ms)
}

/// Each phase, with the fault that provoked it if that was injected and not rejected.
fn provoked<'a>(
    phases: &'a [Phase],
    faults: &'a [FaultRecord],
) -> impl Iterator<Item = (&'a Phase, Option<&'a FaultRecord>)> {
    let fault = |id| faults.iter().find(|it| it.id == id && it.rejection.is_none());
    (0..).zip(phases).map(move |(id, phase)| (phase, fault(id)))
}

/// The points in the file operations of a run that provoked these phases in turn. What is specific to a phase comes first, then
/// what the load causes too, and repetitions last. Within these, syncs and rare operations come first.
fn points(phases: &[Phase], faults: &[FaultRecord], events: &[FileEvent]) -> Vec<CrashPoint> {
    let is_like = |a: &FileEvent, b: &FileEvent| (a.op, &a.path) == (b.op, &b.path);
    // The other nodes only serve the load while a follower is out.
    let is_uninvolved = |event: &FileEvent, fault: &FaultRecord| {
        phases
            .get(fault.id as usize)
            .is_some_and(|phase| phase.outage_ms.is_some())
            && event.fault == Some(fault.id)
            && !event.healed
            && !fault.nodes.contains(&event.node.to_string())
    };
    let is_steady =
        |event: &&FileEvent| event.fault.is_none() || faults.iter().any(|it| is_uninvolved(event, it));
    let mut groups = vec![(STEADY, "any", events.iter().filter(is_steady).collect::<Vec<_>>())];
    for (phase, fault) in provoked(phases, faults) {
        let Some(fault) = fault else {
            continue;
        };
        groups.push((
            &phase.name,
            phase.on(),
            events
                .iter()
                .filter(|event| phase.includes(event, fault))
                .collect(),
        ));
    }
    let mut points = Vec::new();
    for (place, (phase, on, group)) in groups.iter().enumerate() {
        for (index, event) in group.iter().enumerate() {
            let is_in = |others: &[&FileEvent]| others.iter().any(|other| is_like(other, event));
            let is_new = !groups[..place].iter().any(|(_, _, earlier)| is_in(earlier));
            let count: u64 = group
                .iter()
                .filter(|other| is_like(other, event))
                .map(|other| other.count)
                .sum();
            // A node may install a snapshot with the files that it uses for its own.
            let is_shared = *phase == SNAPSHOT
                && [FileOp::Create, FileOp::Rename].contains(&event.op)
                && is_in(&groups[0].2);
            let ordinals = match (*phase, event.op) {
                _ if is_in(&group[..index]) => 0,
                // The first may belong to a snapshot of the log that the restarted node has replayed.
                _ if is_shared => count.min(2),
                // A long outage is a start-up and a catch-up too.
                (SNAPSHOT, _) if !is_new => 0,
                (STEADY, _) => 1,
                (_, FileOp::Write) => u64::from(!is_in(&groups[0].2)),
                _ => count.min(ORDINALS_MAX),
            };
            let total: u64 = events
                .iter()
                .filter(|other| is_like(other, event))
                .map(|other| other.count)
                .sum();
            let is_routine = ![STEADY, SNAPSHOT].contains(phase) && is_in(&groups[0].2);
            for ordinal in 1..=ordinals {
                let trigger = Trigger {
                    count: Some(ordinal),
                    path: Some(event.path.clone()),
                    ..Trigger::new(EventKind::After(event.op), on)
                };
                points.push((
                    (
                        ordinal > 1 && !is_shared,
                        is_routine,
                        if *phase == SNAPSHOT { count } else { total },
                    ),
                    CrashPoint {
                        phase: (*phase).to_owned(),
                        trigger,
                        one: false,
                        all: false,
                    },
                ));
            }
        }
    }
    points.sort_by_key(|((is_repeat, is_routine, total), point)| {
        let is_sync = point.trigger.event == EventKind::After(FileOp::Fsync);
        (*is_repeat, *is_routine, !is_sync, point.trigger.count, *total)
    });
    points.into_iter().map(|(_, point)| point).collect()
}

#[cfg(test)]
mod tests {
    use splitbrain_nemesis::node::NodeSet;
    use splitbrain_nemesis::schedule::Name;

    use super::super::ELECTION;
    use super::super::tests::{event, fault};
    use super::*;

    fn schedule_within(field: &Field, left_ms: u64) -> Vec<ScheduledFault> {
        let mut random = Random::new(1, "survey");
        schedule(&Phase::all(field), field, (Times::FAST, left_ms), &mut random).0
    }

    #[test]
    fn a_survey_omits_and_reports_the_actions_that_exceed_its_time() {
        let field = Field::unrestricted("etcd");
        let phases = Phase::all(&field);
        let omitted_within = |left_ms| {
            let faults = Vec::from_iter(
                (0..)
                    .zip(schedule_within(&field, left_ms))
                    .map(|(id, _)| fault(id)),
            );
            let mut survey = Survey::default();
            assert!(survey.start(1));
            survey.finish(1, &phases, &faults, &[]).unwrap();
            survey.limit().map(|limit| limit.detail)
        };
        assert_eq!(omitted_within(u64::MAX), None);
        assert!(omitted_within(1_000).unwrap().contains("defragment"));
    }

    #[test]
    fn a_survey_waits_until_the_snapshot_is_installed() {
        let faults = schedule_within(&Field::unrestricted("etcd"), u64::MAX);
        let outage = faults.iter().position(|it| it.until.is_some()).unwrap();
        let next = faults[outage + 1].at.as_ref().unwrap();
        assert!(next.awaits_each() && next.target.as_deref() == Some("leader"));
    }

    #[test]
    fn a_phase_is_reported_if_its_fault_was_rejected_too_short_or_never_injected() {
        let phases = Phase::all(&Field::unrestricted("etcd"));
        let omitted_after = |faults: &[FaultRecord]| {
            let mut survey = Survey::default();
            assert!(survey.start(1) && !survey.start(2));
            survey.finish(1, &phases, faults, &[]).unwrap();
            let limit = survey.limit()?;
            Some(limit.detail.split_once(": ").unwrap().1.to_owned())
        };
        let mut faults = Vec::from_iter((0..).zip(&phases).map(|(id, _)| fault(id)));
        assert_eq!(omitted_after(&faults), None);
        assert!(omitted_after(&faults[..3]).unwrap().starts_with(ELECTION));
        faults[4].rejection = Some("not permitted".to_owned());
        assert_eq!(omitted_after(&faults).as_deref(), Some(&*phases[4].name));
        faults[2].missed_trigger = true;
        assert!(omitted_after(&faults).unwrap().starts_with(SNAPSHOT));
    }

    #[test]
    fn points_are_the_distinct_operations_of_each_phase_at_its_nodes() {
        let restart = Phase {
            name: Name::checked("start-up"),
            variant: FaultKind::Power.at(NodeSet::One),
            target: Some("follower"),
            outage_ms: Some(1),
        };
        let events = [
            event(None, 1, FileOp::Write, "wal", 50),
            event(None, 2, FileOp::Write, "wal", 50),
            event(Some(0), 2, FileOp::Write, "wal", 9),
            event(Some(0), 2, FileOp::Rename, "epoch", 2),
            event(Some(0), 1, FileOp::Unlink, "elsewhere", 1),
            event(Some(1), 2, FileOp::Rename, "epoch", 2),
            event(Some(1), 2, FileOp::Fsync, "snapshot.*", 1),
        ];
        let found = points(
            &[
                restart,
                Phase {
                    name: Name::checked(SNAPSHOT),
                    ..restart
                },
            ],
            &[fault(0), fault(1)],
            &events,
        );
        let found: Vec<_> = found
            .iter()
            .map(|it| format!("{} {} {:?}", it.phase, it.trigger, it.trigger.count))
            .collect();
        assert_eq!(
            found,
            [
                "snapshot after-fsync `snapshot.*` on previous Some(1)",
                "start-up after-rename `epoch` on previous Some(1)",
                "steady after-write `wal` on any Some(1)",
                "start-up after-rename `epoch` on previous Some(2)",
            ]
        );
    }

    #[test]
    fn an_installation_is_a_point_even_if_the_node_first_takes_a_snapshot_of_its_own() {
        let phases = Phase::all(&Field::unrestricted("raft"));
        let events = [None, Some(2)].map(|fault| event(fault, 2, FileOp::Create, "snapshot", 9));
        let mut found = points(&phases, &[fault(2)], &events);
        found.retain(|it| it.phase == SNAPSHOT);
        assert_eq!(
            Vec::from_iter(found.iter().map(|it| it.trigger.count)),
            [Some(1), Some(2)]
        );
    }
}
