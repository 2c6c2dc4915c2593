//! Judging the read modes that claim linearizability together. They show one register, so there must be one order
//! of ops that explains the reads of all of them; orders that each explain those of one mode need not agree.

use splitbrain_checker::consistency::{Consistency, Models};
use splitbrain_checker::history::{Action, History, ReadModeId, VersionScope};
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::staleness::staleness;
use splitbrain_reports::results::{Claim, ClaimVerdict, Counterexample, LatencyMs};

use super::anomaly_names::Naming;
use super::results;

/// All updates, and the reads of the modes that `wanted` picks.
#[must_use]
pub fn part(history: &History, wanted: impl Fn(ReadModeId) -> bool) -> History {
    history.filter(|op| op.action != Action::Read || op.read_mode.is_some_and(&wanted))
}

/// What judging several modes together found.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Joint {
    /// How many modes were judged together; 0 if fewer than two claims of linearizability held one by one.
    pub(crate) modes: usize,
    /// The claim that they make together, where it did not hold.
    pub(crate) claim: Option<Claim>,
    /// Its counterexample.
    pub(crate) counterexample: Option<Counterexample>,
}

/// Judges together the modes whose claims of linearizability held one by one; `claims` are in the order of the
/// history's read modes. Where that does not hold none of them is to blame alone, so it is a claim of its own.
pub(crate) fn judge_together(
    history: &History,
    naming: &Naming<'_>,
    claims: &[Claim],
    versions: VersionScope,
    options: &Options,
) -> Joint {
    let held: Vec<usize> = (0..claims.len())
        .filter(|at| claims[*at].verdict == ClaimVerdict::Valid)
        .filter(|at| claims[*at].claim == Consistency::Linearizable.name())
        .collect();
    if held.len() < 2 {
        return Joint::default();
    }
    let part = part(history, |mode| held.contains(&usize::from(mode.0)));
    let models = Models::new(&part, versions, options);
    let verdict = naming.name(models.check(Consistency::Linearizable));
    let mut joint = Joint {
        modes: held.len(),
        ..Joint::default()
    };
    if verdict.is_valid() {
        return joint;
    }
    let names: Vec<&str> = held.iter().map(|at| claims[*at].read_mode.as_str()).collect();
    let names = names.join(" + ");
    let strongest = results::strongest(&models, Consistency::Linearizable, &verdict);
    let found = verdict.counterexample();
    joint.counterexample =
        found.map(|found| results::counterexample(found, &names, Consistency::Linearizable));
    let shown_by = joint.counterexample.iter();
    let shown_by = shown_by.flat_map(|found| found.ops.clone()).collect();
    joint.claim = Some(Claim {
        system: claims[held[0]].system.clone(),
        read_mode: names,
        claim: Consistency::Linearizable.name().to_owned(),
        claim_overridden: held.iter().any(|at| claims[*at].claim_overridden),
        promise:
            "these read modes expose one register: one order of all ops explains the reads of all of them"
                .into(),
        verdict: results::claim_verdict(&verdict),
        reason: format!("together: {}", results::reason(&verdict, &part)),
        anomaly: results::anomaly(&verdict),
        shape: found.map(|found| found.shape()),
        shown_by,
        strongest_model: strongest.map(|model| model.name().to_owned()),
        staleness: results::figures(&staleness(&part)),
        read_latency_ms: LatencyMs::default(),
    });
    joint
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::{Key, Op, Outcome, ProcessId, Value};
    use splitbrain_checker::linearizable::check_linearizable;
    use splitbrain_reports::results::StalenessFigures;

    use super::*;

    fn claim(read_mode: &str, model: &str) -> Claim {
        Claim {
            system: "raft".into(),
            read_mode: read_mode.into(),
            claim: model.into(),
            claim_overridden: false,
            promise: String::new(),
            verdict: ClaimVerdict::Valid,
            reason: "held".into(),
            anomaly: None,
            shape: None,
            shown_by: Vec::new(),
            strongest_model: Some(model.into()),
            staleness: StalenessFigures::default(),
            read_latency_ms: LatencyMs::default(),
        }
    }

    /// A write of 1 that takes long: `log` reads the 1 already, `lease` later still nil.
    fn history() -> History {
        let op = |process, action, mode, interval: (u64, u64), observed| Op {
            process: ProcessId(process),
            key: Key(0),
            action,
            outcome: Outcome::Ok,
            invoked_ns: interval.0,
            completed_ns: Some(interval.1),
            observed,
            version: None,
            read_mode: Some(ReadModeId(mode)),
            node: None,
            served_by: None,
            term: None,
            error: None,
        };
        let value = Value(1);
        History {
            ops: vec![
                op(0, Action::Write { value }, 0, (0, 100), None),
                op(1, Action::Read, 0, (10, 20), Some(Some(value))),
                op(2, Action::Read, 1, (30, 40), Some(None)),
            ],
            read_modes: vec!["log".into(), "lease".into()],
            nodes: Vec::new(),
            ..History::default()
        }
    }

    fn together(history: &History, claims: &[Claim]) -> Joint {
        let versions = VersionScope::AllKeys;
        let naming = Naming::new(history, Some(versions), &[]);
        judge_together(history, &naming, claims, versions, &Options::default())
    }

    #[test]
    fn modes_that_hold_one_by_one_can_break_the_claim_together() {
        let history = history();
        for mode in [0, 1] {
            let alone = history.for_read_mode(ReadModeId(mode));
            assert!(check_linearizable(&alone, &Options::default()).verdict.is_valid());
        }
        let claims = [claim("log", "linearizable"), claim("lease", "linearizable")];
        let joint = together(&history, &claims);
        let (broken, found) = (joint.claim.unwrap(), joint.counterexample.unwrap());
        assert_eq!((found.read_mode.as_str(), found.ops.len()), ("log + lease", 3));
        assert_eq!(
            (broken.read_mode.as_str(), broken.verdict),
            ("log + lease", ClaimVerdict::Invalid)
        );
        assert!(broken.reason.starts_with("together: "));
        assert_ne!(broken.strongest_model.as_deref(), Some("linearizable"));
    }

    #[test]
    fn a_mode_that_claims_less_is_not_held_to_the_order_of_the_others() {
        let claims = [claim("log", "linearizable"), claim("leader-local", "legal")];
        assert_eq!(together(&history(), &claims), Joint::default());
    }
}
