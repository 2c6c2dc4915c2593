//! Versions that do not put writes in order. A system of the user's own may give one version to writes that are under way at once, as
//! stores without a leader do: only such a system knows which of them came first.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{Action, History, Key, Op, Outcome, Value, Version, VersionScope};
use splitbrain_reports::results::ClaimVerdict;

/// A history, and how far its versions tell the order of its writes.
pub struct Ordered<'a> {
    /// The history, without versions that tell nothing.
    pub history: Cow<'a, History>,
    /// What its versions count, if they tell an order.
    pub versions: Option<VersionScope>,
}

impl<'a> Ordered<'a> {
    /// `history` as it was recorded, if the system must never give one version to two writes. Else without the versions of keys where
    /// one stands for two values; and where two keys share one, versions are not compared across keys.
    pub fn new(history: &'a History, versions: Option<VersionScope>, must_differ: bool) -> Self {
        let mut ordered = Self {
            history: Cow::Borrowed(history),
            versions,
        };
        if must_differ {
            return ordered;
        }
        let mut values: HashMap<(Key, Version), Option<Value>> = HashMap::new();
        let mut keys: HashMap<Version, Key> = HashMap::new();
        let mut shared = HashSet::new();
        for op in &history.ops {
            let (Some(value), Some(version)) = (value_of(op), op.version.filter(|version| version.0 > 0))
            else {
                continue;
            };
            if *values.entry((op.key, version)).or_insert(value) != value {
                shared.insert(op.key);
            }
            if *keys.entry(version).or_insert(op.key) != op.key && versions == Some(VersionScope::AllKeys) {
                ordered.versions = Some(VersionScope::PerKey);
            }
        }
        if !shared.is_empty() {
            let ops = &mut ordered.history.to_mut().ops;
            for op in ops.iter_mut().filter(|op| shared.contains(&op.key)) {
                op.version = None;
            }
        }
        ordered
    }

    /// The reason of a verdict; of one that misses versions, why they are not known though they were reported.
    pub fn explained(&self, model: Consistency, verdict: ClaimVerdict, reason: String) -> String {
        let is_missed = model != Consistency::Linearizable && verdict == ClaimVerdict::Unknown;
        match self.history {
            Cow::Owned(_) if is_missed => {
                "two writes share a version, so versions define no order; give each write its own, or check \
                 for lost writes with --consistency linearizable"
                    .to_owned()
            }
            _ => reason,
        }
    }
}

/// What was in the register that `op` tells the version of.
fn value_of(op: &Op) -> Option<Option<Value>> {
    match (op.action, op.outcome) {
        (Action::Write { value } | Action::Cas { to: value, .. }, Outcome::Ok) => Some(Some(value)),
        _ => op.observed,
    }
}

/// When each value of a register was written, from the invocation to the answer.
pub struct Writes(HashMap<(Key, Value), (u64, u64)>);

impl Writes {
    /// Of all writes and cas of a history.
    pub fn of(history: &History) -> Self {
        let mut writes = HashMap::new();
        for op in &history.ops {
            if let Action::Write { value } | Action::Cas { to: value, .. } = op.action {
                writes
                    .entry((op.key, value))
                    .or_insert((op.invoked_ns, op.end_ns()));
            }
        }
        Self(writes)
    }

    /// Whether the writes of these two values of `key` may have been under way at once.
    pub fn at_once(&self, key: Key, values: [Option<Value>; 2]) -> bool {
        let times = |value: Option<Value>| self.0.get(&(key, value?));
        let [Some(a), Some(b)] = values.map(times) else {
            return false;
        };
        a.1 >= b.0 && b.1 >= a.0
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::consistency::Models;
    use splitbrain_checker::history::ProcessId;
    use splitbrain_checker::linearizable::Options;

    use super::*;

    fn op(process: u64, key: u64, wrote: Option<i64>, saw: i64, version: u64, times: [u64; 2]) -> Op {
        Op {
            process: ProcessId(process),
            key: Key(key),
            action: wrote.map_or(Action::Read, |value| Action::Write { value: Value(value) }),
            outcome: Outcome::Ok,
            invoked_ns: times[0],
            completed_ns: Some(times[1]),
            observed: wrote.is_none().then_some(Some(Value(saw))),
            version: Some(Version(version)),
            read_mode: None,
            node: None,
            served_by: None,
            term: None,
            error: None,
        }
    }

    /// A store without a leader: two writes at once chose the same version, and one node is the last to hear which of them won.
    fn leaderless() -> History {
        let ops = vec![
            op(0, 0, Some(7), 0, 1, [0, 100]),
            op(1, 0, Some(8), 0, 1, [0, 100]),
            op(2, 0, None, 8, 1, [110, 120]),
            op(3, 0, None, 7, 1, [130, 140]),
            op(2, 0, None, 8, 1, [150, 160]),
        ];
        History {
            ops,
            ..History::default()
        }
    }

    #[test]
    fn writes_at_once_that_share_a_version_accuse_nobody() {
        let history = leaderless();
        let verdict = |must_differ, model| {
            let ordered = Ordered::new(&history, Some(VersionScope::PerKey), must_differ);
            let versions = ordered.versions.unwrap();
            Models::new(&ordered.history, versions, &Options::default()).check(model)
        };
        assert!(verdict(false, Consistency::Sequential).counterexample().is_none());
        assert!(verdict(true, Consistency::Sequential).counterexample().is_some());
        // By its values alone it is not linearizable.
        assert!(
            verdict(false, Consistency::Linearizable)
                .counterexample()
                .is_some()
        );
    }

    #[test]
    fn only_the_versions_that_are_shared_are_left_out() {
        let mut history = leaderless();
        history.ops.push(op(0, 1, Some(9), 0, 2, [200, 210]));
        let scope = Some(VersionScope::AllKeys);
        let ordered = Ordered::new(&history, scope, false);
        let told: Vec<bool> = ordered
            .history
            .ops
            .iter()
            .map(|op| op.version.is_some())
            .collect();
        assert_eq!(told, [false, false, false, false, false, true]);
        assert_eq!(ordered.versions, scope);
        // Another key by a version that was there before.
        history.ops.push(op(0, 2, Some(3), 0, 2, [200, 210]));
        let ordered = Ordered::new(&history, scope, false);
        assert_eq!(ordered.versions, Some(VersionScope::PerKey));
    }

    #[test]
    fn writes_are_at_once_unless_one_was_over_before_the_other_began() {
        let mut history = leaderless();
        let values = [Some(Value(7)), Some(Value(8))];
        assert!(Writes::of(&history).at_once(Key(0), values));
        history.ops[1].invoked_ns = 101;
        assert!(!Writes::of(&history).at_once(Key(0), values));
        // Nobody knows when it ended.
        history.ops[0].outcome = Outcome::Info;
        assert!(Writes::of(&history).at_once(Key(0), values));
        assert!(!Writes::of(&history).at_once(Key(0), [values[0], None]));
    }
}
