//! Turns checked claims into findings.

use splitbrain_checker::history::{Action, History, Op, Outcome};
use splitbrain_checker::lost_writes::{Lost, missed};
use splitbrain_reports::assessment::{Finding, FindingKind, MissedWrites};
use splitbrain_reports::results::{Claim, ClaimVerdict, JOINT, ViolatedRule};

use crate::check::invariants::{AVAILABILITY, RECOVERY};
use crate::output;

/// Fewer missed writes may all have been overwritten before anything could observe them again.
const MISSED_WRITES_MIN: u64 = 15;
/// The same for writes that a node missed although it did not lag behind.
const SKIPPED_WRITES_MIN: u64 = 3;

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

/// What became of the writes that the reads of these read modes missed, if the history shows that.
pub(crate) fn missed_writes(history: &History, read_modes: &str) -> Option<MissedWrites> {
    let names: Vec<&str> = read_modes.split(JOINT).collect();
    let modes: Vec<bool> = history
        .read_modes
        .iter()
        .map(|it| names.contains(&it.as_str()))
        .collect();
    let is_checked = |op: &Op| {
        op.read_mode
            .is_some_and(|mode| modes.get(usize::from(mode.0)) == Some(&true))
    };
    let missed = missed(history, is_checked);
    match missed.observed_later {
        0 => (missed.skipped >= SKIPPED_WRITES_MIN || missed.writes >= MISSED_WRITES_MIN)
            .then_some(MissedWrites::Lost),
        _ => Some(MissedWrites::Survived),
    }
}

/// Makes a violation report the lost writes of its run, because the first anomaly that a checker finds is often only a symptom of
/// them. It may also precede the fault that lost them, so the finding is no earlier than the first loss.
pub(crate) fn add_loss(finding: &mut Finding, loss: &Lost) {
    let sentence = match loss.lost {
        0 => return,
        1 => "at least 1 acknowledged write was lost; ".to_owned(),
        count => format!("at least {count} acknowledged writes were lost; "),
    };
    finding.summary.insert_str(0, &sentence);
    finding.missed_writes = Some(MissedWrites::Lost);
    finding.time_ns = finding.time_ns.max(loss.first_ns);
}

/// A sentence if a read returned the value of an indeterminate update that had been seen and then replaced. A retry that
/// applies an update twice looks like a loss of the write in between.
pub(crate) fn possible_repetition(history: &History, read: &Op) -> Option<String> {
    let value = read.observed??;
    let of_key = || history.ops.iter().filter(|op| op.key == read.key);
    let writes_it =
        |op: &&Op| matches!(op.action, Action::Write { value: to } | Action::Cas { to, .. } if to == value);
    let mut updates = of_key().filter(writes_it);
    let update = updates
        .next()
        .filter(|op| op.outcome == Outcome::Info && updates.next().is_none())?;
    let seen_ns = of_key()
        .filter(|op| op.observed == read.observed)
        .map(Op::end_ns)
        .min()?;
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
    fn a_stale_read_before_a_loss_has_the_time_of_the_loss() {
        let mut finding = Finding::new(FindingKind::Violation, "read", "linearizable", "a stale read");
        let mut loss = Lost::default();
        finding.time_ns = Some(10);
        add_loss(&mut finding, &loss);
        assert_eq!((finding.time_ns, finding.missed_writes), (Some(10), None));
        (loss.lost, loss.first_ns) = (2, Some(50));
        add_loss(&mut finding, &loss);
        assert_eq!(
            (finding.time_ns, finding.missed_writes),
            (Some(50), Some(MissedWrites::Lost))
        );
        assert_eq!(
            finding.summary,
            "at least 2 acknowledged writes were lost; a stale read"
        );
    }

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
