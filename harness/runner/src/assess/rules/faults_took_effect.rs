//! Every scheduled fault must be injected, confirmed and healed.

use std::collections::BTreeSet;

use splitbrain_nemesis::node::names;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::{Condition, FaultRecord};

use super::corruption_read::corrupts_minority;
use crate::assess::Recording;
use crate::assess::outcome::{Outcome, condition, conditions};
use crate::cluster::deployment::Kind;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    conditions(evaluate(run))
}

fn evaluate(run: &Recording) -> Option<Condition> {
    let is_skipped = |(id, _): &&(u32, String)| run.faults.iter().all(|fault| fault.id != *id);
    let scheduled = match run.facts.early_stop.is_some() {
        true => run.faults.len(),
        false => run.plan.faults.schedule.events.len() - run.facts.missed.iter().filter(is_skipped).count(),
    };
    let (injected, mut problems) = (run.faults.len(), Vec::new());
    if injected < scheduled {
        problems.push(format!(
            "only {injected} of {scheduled} scheduled faults were injected"
        ));
    }
    let mut reported = BTreeSet::new();
    for fault in run.faults.iter().filter(|fault| !fault.proven) {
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
        !run.faults
            .iter()
            .any(|other| !is_action(&other) && overlaps(action, other))
    };
    let actions = run.faults.iter().filter(is_action);
    let rejections: Option<Vec<&str>> = actions
        .map(|action| action.rejection.as_deref().filter(|_| is_alone(action)))
        .collect();
    let last_rejection = rejections.and_then(|mut reasons| reasons.pop());
    problems.extend(last_rejection.map(|reason| format!("every action was rejected: {reason}")));
    if !run.facts.kept_down.is_empty() {
        problems.push(format!(
            "{} modified a corrupted file, and had to stay down",
            names(&run.facts.kept_down)
        ));
    }
    let advice = || {
        let mut unverified = run.faults.iter().filter(|fault| !fault.proven);
        let overlaps = |fault: &FaultRecord| {
            run.faults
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
        } else if run.plan.spec().supervises_members()
            && (unverified.clone()).any(|fault| fault.kind == FaultKind::Membership.name())
        {
            "check [membership] against the run's membership.log; if the change was only slow, raise `start-timeout`"
                    .to_owned()
        } else if let Some(advice) = Kind::of(&run.plan).fault_advice.filter(|_| injected == scheduled) {
            advice.to_owned()
        } else if injected == scheduled
            && run.facts.kept_down.is_empty()
            && (unverified.clone()).all(|fault| {
                fault
                    .kind
                    .parse::<FaultKind>()
                    .is_ok_and(FaultKind::strikes_clocks)
            })
        {
            "omit a clock fault if the server never reads that clock; otherwise make it last longer, and overlap no other fault".to_owned()
        } else if run.plan.options.schedule.is_some() {
            "change the schedule so that these faults overlap no others, and last longer".to_owned()
        } else if injected < scheduled || unverified.any(overlaps) {
            "add --fault-overlap 1, so that faults do not interfere with each other".to_owned()
        } else {
            "give a longer --fault-time, or omit this fault type; the report lists each fault's evidence"
                .to_owned()
        }
    };
    let met = match run.faults.iter().all(FaultRecord::took_effect) {
        true => "every fault took effect and was healed",
        false => "every fault was injected and healed",
    };
    (scheduled > 0).then(|| condition("faults-took-effect", met, &problems, advice))
}
