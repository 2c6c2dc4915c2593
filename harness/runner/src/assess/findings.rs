//! Turns checked claims into findings.

use splitbrain_checker::counterexample::AnomalyClass;
use splitbrain_checker::history::{Action, History, Op, Outcome};
use splitbrain_reports::assessment::{Finding, FindingKind, MissedWrites};
use splitbrain_reports::results::{Claim, ClaimVerdict, ViolatedRule};

use crate::check::invariants::{AVAILABILITY, RECOVERY};
use crate::output;

/// The finding for a violated claim.
pub(crate) fn of_claim(claim: &Claim) -> Finding {
    let what = match RECOVERY.is_subject_of(claim) {
        true => "the cluster did not recover".to_owned(),
        false => output::breaks(&claim.read_mode, &claim.claim),
    };
    let mut finding = Finding::of_claim(claim, format!("{what}: {}", claim.reason));
    if RECOVERY.is_subject_of(claim) || AVAILABILITY.is_subject_of(claim) {
        finding.kind = FindingKind::Liveness;
    }
    let is_loss = claim.anomaly.as_deref() == Some(AnomalyClass::LostWrite.name());
    finding.missed_writes = is_loss.then_some(MissedWrites::Lost);
    finding
}

/// Divides the finding of a claim into one for each rule that it names. The counterexample is that of the first.
pub(crate) fn by_rule(claim: &Claim, finding: Finding) -> Vec<Finding> {
    if claim.rules.is_empty() {
        return vec![finding];
    }
    let of_rule = |(at, rule): (usize, &ViolatedRule)| {
        let mut own = finding.clone();
        if at > 0 {
            own = Finding::of_claim(claim, "");
            own.evidence.clone_from(&rule.operations);
        }
        own.of_rule(
            rule,
            &format!("{}: ", output::breaks(&claim.read_mode, &claim.claim)),
        )
    };
    claim.rules.iter().enumerate().map(of_rule).collect()
}

/// The findings of the violated claims.
pub(crate) fn of_claims(claims: &[Claim]) -> Vec<Finding> {
    let violated = claims.iter().filter(|it| it.verdict == ClaimVerdict::Invalid);
    violated
        .flat_map(|claim| by_rule(claim, of_claim(claim)))
        .collect()
}

/// A sentence if a read returned the value of an indeterminate update that had been seen and then replaced. A retry that
/// applies an update twice looks like a loss of the write in between. The second application would have another version.
pub(crate) fn possible_repetition(history: &History, read: &Op) -> Option<String> {
    let value = read.observed??;
    let of_key = || history.ops.iter().filter(|op| op.key == read.key);
    let writes_it =
        |op: &&Op| matches!(op.action, Action::Write { value: to } | Action::Cas { to, .. } if to == value);
    let mut updates = of_key().filter(writes_it);
    let update = updates
        .next()
        .filter(|op| op.outcome == Outcome::Info && updates.next().is_none())?;
    let first = of_key()
        .filter(|op| op.observed == read.observed)
        .min_by_key(|op| op.end_ns())?;
    let seen_ns = first
        .version
        .filter(|it| it.0 > 0)
        .is_none_or(|it| Some(it) < read.version)
        .then(|| first.end_ns())?;
    let replaces_it =
        |op: &Op| op.action != Action::Read && op.outcome == Outcome::Ok && op.invoked_ns > seen_ns;
    of_key().find(|op| replaces_it(op) && op.end_ns() < read.invoked_ns)?;
    let node = update
        .node
        .and_then(|node| history.nodes.get(usize::from(node.0)));
    let place = node.map_or_else(String::new, |node| format!(" at {node}"));
    Some(format!(
        "the outcome of the update to {value}{place} is unknown, and it had been read before it was replaced, so a retry may have applied it twice"
    ))
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::{Key, ProcessId, Value};

    use super::*;

    #[test]
    fn only_an_indeterminate_update_that_returns_suggests_a_repetition() {
        let op = |at: u64, action, outcome, observed: Option<i64>| Op {
            process: ProcessId(at),
            key: Key(0),
            action,
            outcome,
            invoked_ns: 10 * at,
            completed_ns: Some(10 * at + 1),
            observed: observed.map(|value| Some(Value(value))),
            term: None,
            version: None,
            node: None,
            served_by: None,
            read_mode: None,
            error: None,
        };
        let write = |value| Action::Write { value: Value(value) };
        for (outcome, first_read, expected) in [
            (Outcome::Info, 1, true),
            (Outcome::Ok, 1, false),
            (Outcome::Info, 7, false),
        ] {
            let ops = vec![
                op(0, write(1), outcome, None),
                op(1, Action::Read, Outcome::Ok, Some(first_read)),
                op(2, write(2), Outcome::Ok, None),
                op(3, Action::Read, Outcome::Ok, Some(1)),
            ];
            let history = History {
                ops,
                ..History::default()
            };
            assert_eq!(possible_repetition(&history, &history.ops[3]).is_some(), expected);
        }
    }
}
