//! What can be wrong with a cluster whatever its read modes promise. Each is a claim of its own that every system makes, and
//! that is told only where it is broken.

use splitbrain_check::counterexample;
use splitbrain_checker::history::{History, Op, OpIndex, VersionScope};
use splitbrain_checker::versions::duplicate_version;
use splitbrain_reports::results::{
    Claim, ClaimVerdict, Counterexample, CounterexampleOp, LatencyMs, StalenessFigures,
};

use crate::output::DURABILITY_SUBJECT;

/// A claim about a whole cluster.
pub struct Rule {
    /// What stands in place of a read mode: `numbering is not unique`.
    pub of: &'static str,
    pub(super) claim: &'static str,
    promise: &'static str,
    anomaly: &'static str,
}

/// Two acknowledged writes never share a version.
pub const NUMBERING: Rule = Rule {
    of: "numbering",
    claim: "unique",
    promise: "every acknowledged write has a unique version",
    anomaly: "shared-version",
};

/// Acknowledged writes of registers survive, whatever the read modes claim.
pub const DURABILITY: Rule = Rule {
    of: DURABILITY_SUBJECT,
    claim: "complete",
    promise: "no acknowledged write is lost",
    anomaly: "lost-write",
};

/// Nodes that are equally far are equal.
pub(crate) const REPLICATION: Rule = Rule {
    of: "replication",
    claim: "consistent",
    promise: "nodes that have applied the same version hold the same data",
    anomaly: "diverged-nodes",
};

/// What was healed works again.
pub(crate) const RECOVERY: Rule = Rule {
    of: "recovery",
    claim: "complete",
    promise: "whenever no fault is active, there is one leader (if the system has a leader), and all other nodes \
         have what it had committed",
    anomaly: "never-recovered",
};

/// After recovery, clients are served wherever they were before.
pub(crate) const SERVICE: Rule = Rule {
    promise: "whenever no fault is active, each operation succeeds wherever it did before",
    anomaly: "lost-service",
    ..RECOVERY
};

/// Enough requests succeed, if the user requires that.
pub(crate) const AVAILABILITY: Rule = Rule {
    of: "availability",
    claim: "sufficient",
    promise: "the fraction of requests given with --availability succeeds",
    anomaly: "unavailable",
};

/// A term has at most one leader, if the system claims that.
pub const ELECTION: Rule = Rule {
    of: "election",
    claim: "safe",
    promise: "each term has at most one leader, and a leader never returns to an earlier term",
    anomaly: "unsafe-election",
};

/// Those that every system claims.
pub const RULES: [Rule; 5] = [NUMBERING, DURABILITY, REPLICATION, RECOVERY, AVAILABILITY];

impl Rule {
    /// Whether a claim is this rule. A read mode may have the same name.
    #[must_use]
    pub fn is_subject_of(&self, claim: &Claim) -> bool {
        claim.read_mode == self.of && claim.claim == self.claim
    }

    /// The claim, broken for this reason.
    pub(crate) fn broken(&self, system: &str, reason: String, shown_by: Vec<CounterexampleOp>) -> Claim {
        Claim {
            system: system.to_owned(),
            read_mode: self.of.to_owned(),
            claim: self.claim.to_owned(),
            claim_overridden: false,
            lacks_operations: false,
            has_undecided_models: false,
            rules: Vec::new(),
            promise: self.promise.to_owned(),
            verdict: ClaimVerdict::Invalid,
            reason,
            anomaly: Some(self.anomaly.to_owned()),
            shape: None,
            shown_by,
            strongest_model: None,
            staleness: StalenessFigures::default(),
            read_latency_ms: LatencyMs::default(),
        }
    }
}

/// Two acknowledged writes that have one version: the claim that this breaks, and the two as its counterexample. Where nobody
/// says what a system counts, its versions need not be unique. A system of the user's `own` is only asked for greater ones of
/// later writes: it may give one to all that it commits at once.
pub(crate) fn judge_numbering(
    system: &str,
    own: bool,
    history: &History,
    versions: Option<VersionScope>,
) -> Option<(Claim, Counterexample)> {
    let (first, second) = duplicate_version(history, versions?, own)?;
    let ops = [first, second].map(|index| &history.ops[index.0 as usize]);
    let version = ops[0].version.map_or(0, |version| version.0);
    let described = ops.map(|op| format!("{} of key {}", op.describe(), op.key.0));
    let reason = format!(
        "{} and {} were both acknowledged with version {version}",
        described[0], described[1]
    );
    let shown = |(index, op): (OpIndex, &Op)| {
        let text = format!("key {}: {} (version {version})", op.key.0, op.describe());
        counterexample::shown(index, op, text, index == second)
    };
    let shown: Vec<_> = [first, second].into_iter().zip(ops).map(shown).collect();
    let counterexample = Counterexample {
        read_mode: NUMBERING.of.to_owned(),
        model: NUMBERING.claim.to_owned(),
        key: ops[1].key.0,
        key_name: None,
        untimed: false,
        reason: reason.clone(),
        ops: shown.clone(),
        answered: Vec::new(),
        cycle: Vec::new(),
    };
    Some((NUMBERING.broken(system, reason, shown), counterexample))
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::{Action, Key, Outcome, ProcessId, Value, Version};
    use splitbrain_checker::linearizable::{Options, check_linearizable};

    use super::*;

    /// Writes one after the other, of these keys and with these versions.
    fn history(writes: &[(u64, u64)]) -> History {
        let op = |(at, (key, version)): (u64, &(u64, u64))| Op {
            process: ProcessId(0),
            key: Key(*key),
            action: Action::Write {
                value: Value(at as i64 + 1),
            },
            outcome: Outcome::Ok,
            invoked_ns: 10 * at,
            completed_ns: Some(10 * at + 5),
            observed: None,
            version: Some(Version(*version)),
            read_mode: None,
            node: None,
            served_by: None,
            term: None,
            error: None,
        };
        History {
            ops: (0..).zip(writes).map(op).collect(),
            ..History::default()
        }
    }

    /// The planted bug that nothing else shows: each register by itself is as it should be.
    #[test]
    fn two_writes_of_one_version_are_found_where_every_model_holds() {
        let history = history(&[(1, 7), (2, 8), (3, 8), (1, 9)]);
        assert!(
            check_linearizable(&history, &Options::default())
                .verdict
                .is_valid()
        );
        let (claim, counterexample) =
            judge_numbering("raft", false, &history, Some(VersionScope::AllKeys)).unwrap();
        assert_eq!(
            claim.reason,
            "write 2 of key 2 and write 3 of key 3 were both acknowledged with version 8"
        );
        assert_eq!(
            counterexample.ops.iter().map(|op| op.index).collect::<Vec<_>>(),
            [1, 2]
        );
    }

    #[test]
    fn counts_for_each_key_may_be_alike() {
        let both = history(&[(1, 1), (2, 1), (1, 2), (2, 2)]);
        assert!(judge_numbering("mine", true, &both, Some(VersionScope::PerKey)).is_none());
        let again = history(&[(1, 1), (1, 2), (1, 2)]);
        assert!(judge_numbering("mine", true, &again, Some(VersionScope::PerKey)).is_some());
        // Unless nobody says what is counted: two writes at once may share a number then, as in a quorum store.
        assert!(judge_numbering("mine", true, &again, None).is_none());
    }

    #[test]
    fn writes_that_are_committed_at_once_may_share_a_version_in_a_system_of_ones_own() {
        let mut history = history(&[(1, 1), (2, 2), (3, 2)]);
        assert!(judge_numbering("mine", true, &history, Some(VersionScope::AllKeys)).is_some());
        history.ops[1].completed_ns = Some(22);
        assert!(judge_numbering("mine", true, &history, Some(VersionScope::AllKeys)).is_none());
        assert!(judge_numbering("raft", false, &history, Some(VersionScope::AllKeys)).is_some());
    }

    #[test]
    fn a_system_that_does_not_count_is_not_accused() {
        for never in [0, 1] {
            let history = history(&[(1, never), (1, never), (2, never)]);
            assert!(judge_numbering("mine", true, &history, Some(VersionScope::PerKey)).is_none());
            assert!(judge_numbering("mine", true, &history, Some(VersionScope::AllKeys)).is_none());
        }
    }

    #[test]
    fn a_write_that_was_not_acknowledged_has_no_version_to_share() {
        let mut history = history(&[(1, 1), (1, 2), (2, 2)]);
        history.ops[1].outcome = Outcome::Info;
        assert!(judge_numbering("raft", false, &history, Some(VersionScope::AllKeys)).is_none());
    }
}
