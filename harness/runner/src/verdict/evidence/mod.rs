//! Whether a run could have failed, which a pass requires.
//!
//! Each [`Condition`] is reported in `results.json`. A required one that is not met makes the verdict `unknown`, and its advice names
//! the option that helps. Operations during a fault are not required, because a correct system may be unavailable then.

mod moves;
mod observed;
mod service;

use std::collections::BTreeSet;

use splitbrain_checker::history::{Action, Op, Outcome};
use splitbrain_nemesis::node::names;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::{Condition, FaultRecord};

use super::corruption::corrupts_minority;
use crate::cluster::deployment::Kind;
use crate::config::minority::partial_replicas;
use crate::config::time_scale::{FAILOVER_WAIT, Failover};
use crate::units::Span;
use observed::see_logs;
pub(crate) use observed::{Observed, condition};
pub(crate) use service::{count_quiet_ops, describe_quiet_ops};

/// The name of the condition that a fault at the leader caused a failover.
pub const FAILOVER: &str = "failover";

/// The name of the condition that the end of a hunt did not shorten the run.
pub const LOAD_COMPLETED: &str = "load-completed";

/// The name of the condition that each scope had a fault with an effect.
pub const SCOPES_REACHED: &str = "scopes-reached";

/// The name of the condition that every fault met its trigger.
pub const TRIGGERS_FIRED: &str = "triggers-fired";
/// The name of the condition that a run broke its own cluster, as its control demands.
pub const CONTROL_APPLIED: &str = "control-applied";
/// The name of the condition that the final reads succeeded.
pub const FINAL_READS: &str = "final-reads";
/// The name of the condition that the test suite ran to its end.
pub const SUITE: &str = "suite-completed";
/// The name of the condition that the cluster recovered after the faults.
pub const RECOVERED: &str = "recovered";
const READ_BACK: &str = "writes-read-back";
/// The conditions about the state of the cluster after the load.
pub const AT_THE_END: [&str; 4] = [RECOVERED, FINAL_READS, READ_BACK, SUITE];

pub(super) const TERMS_REPORTED: &str = "terms-reported";
pub(super) const CORRUPTION_READ: &str = "corruption-read";
pub(super) const COMMANDS_DURING_FAULTS: &str = "commands-during-faults";
/// The condition that each injected type of fault affected the system. It is listed only if it is not met.
pub const FAULTS_REACHED_SYSTEM: &str = "faults-reached-system";

/// The condition that an accelerated run was not starved.
pub const SPEED_SUSTAINED: &str = "speed-sustained";

/// The gap of a run that lacked the resources to check its history.
pub const HISTORY_CHECKED: &str = "history-checked";

/// The condition that no node exited for good after the faults began.
pub const TARGETS_RUNNING: &str = "targets-running";
/// The limit of a run in which a node wrote files that disk faults do not affect.
pub const DATA_ELSEWHERE: &str = "data-elsewhere";

/// The gap of a run in which a node still refused requests at the end.
pub const SERVICE_RESUMED: &str = super::service::NAME;

/// The gaps of a run whose clients were not served after its faults.
pub const SERVED_AT_THE_END: &[&str] = &[service::AFTER_FAULTS, SERVICE_RESUMED];

/// The conditions that apply to the run.
pub(crate) fn conditions(run: &Observed<'_>) -> Vec<Condition> {
    let others = [
        run.faults_scheduled(),
        run.triggers_fired(),
        run.faults_took_effect(),
        run.failover(),
    ]
    .into_iter()
    .flatten();
    let last = [run.recovered(), run.final_reads(), run.read_back()];
    // The load ends with a change that never completes, so advice about the operations after it would mislead.
    let is_stuck = |fault: &FaultRecord| fault.kind == FaultKind::Membership.name() && !fault.proven;
    let has_stuck_change = run.faults.iter().any(is_stuck);
    let service = service::conditions(run).into_iter().map(|it| Condition {
        advice: it.advice.filter(|_| !has_stuck_change),
        ..it
    });
    others
        .chain(service)
        .chain(moves::clients_moved(run))
        .chain(last.into_iter().flatten())
        .collect()
}

impl Observed<'_> {
    /// It is listed only if it is not met.
    fn faults_scheduled(&self) -> Option<Condition> {
        let scheduled = self.test.schedule.kinds();
        let omitted = self.test.nemesis.iter().filter(|kind| !scheduled.contains(kind));
        let (problems, advice) = match self.test.omission.is_some() {
            true => (
                vec![
                    "the later faults were omitted, because the cluster did not recover from one".to_owned(),
                ],
                "if it recovers slowly, raise --recovery-time and --failover-time",
            ),
            false => (
                Vec::from_iter(omitted.map(|kind| format!("no {kind} fault was injected"))),
                "omit or raise --time-limit, or select fewer faults",
            ),
        };
        let advice = || advice.to_owned();
        (!problems.is_empty()).then(|| condition("faults-scheduled", "", &problems, advice))
    }

    fn triggers_fired(&self) -> Option<Condition> {
        self.test.schedule.triggers().next()?;
        let problem = |(id, reason): &(u32, String)| {
            let fault = self.test.schedule.events.iter().find(|fault| fault.id == *id)?;
            Some(format!("fault {id} ({}): {reason}", fault.variant))
        };
        let problems: Vec<String> = self.missed.iter().filter_map(problem).collect();
        let advice = || {
            "raise `within-ms`, or correct the trigger, whose patterns have only the wildcards * and ?; sights.json lists the file operations of each node".to_owned()
        };
        Some(condition(
            TRIGGERS_FIRED,
            "every fault met its trigger",
            &problems,
            advice,
        ))
    }

    fn faults_took_effect(&self) -> Option<Condition> {
        let is_skipped = |(id, _): &&(u32, String)| self.faults.iter().all(|fault| fault.id != *id);
        let scheduled = match self.has_stopped_early {
            true => self.faults.len(),
            false => self.test.schedule.events.len() - self.missed.iter().filter(is_skipped).count(),
        };
        let (injected, mut problems) = (self.faults.len(), Vec::new());
        if injected < scheduled {
            problems.push(format!(
                "only {injected} of {scheduled} scheduled faults were injected"
            ));
        }
        let mut reported = BTreeSet::new();
        for fault in self.faults.iter().filter(|fault| !fault.proven) {
            // A wrong file pattern fails in the same way every time.
            if corrupts_minority(fault) && !reported.insert((&fault.variant, fault.evidence.first())) {
                continue;
            }
            let name = format!("fault {} ({} {})", fault.id, fault.kind, fault.variant);
            // Objections come first in a fault's evidence.
            problems.push(match (fault.stop_ns, fault.evidence.first()) {
                (None, _) => format!("{name} was never healed"),
                (_, Some(objection)) => format!("{name} was not verified: {objection}"),
                (_, None) => format!("{name} was not verified"),
            });
        }
        let is_action = |fault: &&FaultRecord| fault.kind == FaultKind::Action.name();
        let overlaps = |a: &FaultRecord, b: &FaultRecord| {
            a.felt_ns().start < b.felt_ns().end && b.felt_ns().start < a.felt_ns().end
        };
        // An action may fail because another fault interrupts it, which is a test too.
        let is_alone = |action| {
            !self
                .faults
                .iter()
                .any(|other| !is_action(&other) && overlaps(action, other))
        };
        let actions = self.faults.iter().filter(is_action);
        let rejections: Option<Vec<&str>> = actions
            .map(|action| action.rejection.as_deref().filter(|_| is_alone(action)))
            .collect();
        let last_rejection = rejections.and_then(|mut reasons| reasons.pop());
        problems.extend(last_rejection.map(|reason| format!("every action was rejected: {reason}")));
        if !self.kept_down.is_empty() {
            problems.push(format!(
                "{} modified a corrupted file, and had to stay down",
                names(self.kept_down)
            ));
        }
        let advice = || {
            let mut unverified = self.faults.iter().filter(|fault| !fault.proven);
            let overlaps = |fault: &FaultRecord| {
                self.faults
                    .iter()
                    .any(|other| other.id != fault.id && overlaps(fault, other))
            };
            if last_rejection.is_some()
                || unverified
                    .clone()
                    .any(|fault| fault.kind == FaultKind::Action.name())
            {
                "correct the action's `command`, `undo` or `on`; the run's actions.log has their output"
                    .to_owned()
            } else if unverified.clone().any(|fault| fault.found_no_change) {
                "give a --fault-time in which the matching files change, or a pattern of files that change more often".to_owned()
            } else if unverified.clone().any(corrupts_minority) {
                "give a pattern of files that the server writes in its data directory, as in corrupt-file:minority-bit-flip:*.log".to_owned()
            } else if unverified
                .clone()
                .any(|fault| fault.kind == FaultKind::CorruptFile.name())
            {
                "these variants of corrupt-file need a node that exits if its largest file is corrupted; otherwise name the files, as in corrupt-file:minority-bit-flip:*.wal".to_owned()
            } else if self.test.spec().is_some()
                && (unverified.clone()).any(|fault| fault.kind == FaultKind::Membership.name())
            {
                "check [membership] against the run's membership.log; if the change was only slow, raise `start-timeout`"
                    .to_owned()
            } else if let Some(advice) = Kind::of(self.test).fault_advice.filter(|_| injected == scheduled) {
                advice.to_owned()
            } else if injected == scheduled
                && self.kept_down.is_empty()
                && (unverified.clone()).all(|fault| {
                    fault
                        .kind
                        .parse::<FaultKind>()
                        .is_ok_and(FaultKind::strikes_clocks)
                })
            {
                "omit a clock fault if the server never reads that clock; otherwise make it last longer, and overlap no other fault".to_owned()
            } else if self.test.schedule_file.is_some() {
                "change the schedule so that these faults overlap no others, and last longer".to_owned()
            } else if injected < scheduled || unverified.any(overlaps) {
                "add --fault-overlap 1, so that faults do not interfere with each other".to_owned()
            } else {
                "give a longer --fault-time, or omit this fault type; the report lists each fault's evidence"
                    .to_owned()
            }
        };
        let met = "every fault took effect and was healed";
        (scheduled > 0).then(|| condition("faults-took-effect", met, &problems, advice))
    }

    fn failover(&self) -> Option<Condition> {
        let test = self.test;
        // A fault that names its nodes need not hit the leader.
        let mut aimed = test.schedule.events.iter().filter(|fault| fault.nodes.is_empty());
        if self.scale.failover == Failover::Never || !aimed.any(|fault| test.removes_client_leader(fault)) {
            return None;
        }
        let problem =
            (self.failovers == 0).then(|| "no failover happened when faults removed the leader".to_owned());
        let advice = || {
            if partial_replicas(test).is_some_and(|replicas| replicas < 3) {
                return "a failover needs three replicas; raise `replicas`, or set `failover = false` and omit `majority` \
                        in the system file, so that the run does not wait for one"
                    .to_owned();
            }
            let wait = test.schedule.failover_wait_ms.map(Span::millis);
            let more_time = match (&test.schedule_file, wait) {
                (Some(_), _) => format!(
                    "set `wait-for-failover = \"{}\"` at the top of the schedule, which holds the fault until a failover",
                    wait.map_or(Span(FAILOVER_WAIT), |wait| Span(FAILOVER_WAIT.max(2 * wait.0)))
                ),
                (None, None) => "omit --fault-time, so that the fault is held until a failover".to_owned(),
                _ if self.scale.adapts() && !test.has_derived_time_limit => {
                    "omit --time-limit, so that the run lasts as long as the system's failovers need"
                        .to_owned()
                }
                (None, Some(wait)) => format!(
                    "if a failover takes more than {wait}, give its duration with --failover-time; otherwise {}",
                    see_logs(test)
                ),
            };
            match test.spec().is_some_and(|spec| !spec.majority) {
                true => more_time + ". If the leader is fixed, set `failover = false` in the system file",
                false => more_time,
            }
        };
        let met = "a new leader acknowledged writes";
        Some(Condition {
            required: self.scale.failover == Failover::Expected,
            ..condition(FAILOVER, met, problem.as_slice(), advice)
        })
    }

    fn recovered(&self) -> Option<Condition> {
        let advice = || {
            format!(
                "if the system is only slow, give --failover-time: recovery may take six times that. Otherwise {}",
                see_logs(self.test)
            )
        };
        Some(condition(
            RECOVERED,
            "the cluster converged at the end",
            self.recovery?,
            advice,
        ))
    }

    fn final_reads(&self) -> Option<Condition> {
        let advice = || {
            let timeout = self.test.op_timeout;
            format!(
                "if the system stopped serving, {}. If it is only slow, raise --op-timeout (now {timeout})",
                see_logs(self.test)
            )
        };
        Some(condition(
            FINAL_READS,
            "the final reads succeeded",
            self.final_reads?,
            advice,
        ))
    }

    fn read_back(&self) -> Option<Condition> {
        // Unless the run was complete and the system served it, there may have been nothing to read.
        self.final_reads.filter(|missing| missing.is_empty())?;
        let ok = || self.history.ops.iter().filter(|op| op.outcome == Outcome::Ok);
        let is_own = self.test.has_own_workload();
        ok().find(|op| op.action != Action::Read || is_own)?;
        let problems: Vec<String> = match self.test.ops() {
            Some(_) => self.unread.cloned().into_iter().collect(),
            None => {
                let values = ok().filter(|op| op.action == Action::Read && op.observed.flatten().is_some());
                let mode = |op: &Op| op.read_mode.map(|mode| usize::from(mode.0));
                let mut has_read = vec![false; self.test.read_modes.len()];
                values.filter_map(mode).for_each(|mode| has_read[mode] = true);
                let blind = self
                    .test
                    .read_modes
                    .iter()
                    .zip(has_read)
                    .filter(|(_, has_read)| !has_read);
                blind
                    .map(|(mode, _)| format!("no {} read returned a written value", mode.name))
                    .collect()
            }
        };
        let advice = || match self.test.has_own_workload() {
            true => "see the client errors in the run's splitbrain.log, and their tracebacks in clients.log"
                .to_owned(),
            false => format!(
                "the system, or its adapter, does not return what it acknowledged: {}",
                see_logs(self.test)
            ),
        };
        Some(condition(
            READ_BACK,
            "acknowledged writes were read back",
            &problems,
            advice,
        ))
    }
}

/// Whether an open loop fell behind its rate: more than a twentieth of its requests were never sent.
pub(crate) fn is_too_slow(unsent: u64, requests: u64) -> bool {
    20 * unsent > requests
}

#[cfg(test)]
mod tests;
