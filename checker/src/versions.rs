//! Writes that share a version. A leaderless store may give one version to concurrent writes, and their order is then
//! unknown.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use crate::history::{Action, History, Key, Op, OpIndex, Outcome, Value, Version, VersionScope};

/// A history with only those versions that order its writes.
#[non_exhaustive]
pub struct Ordered<'a> {
    /// The history. It is owned if versions were removed.
    pub history: Cow<'a, History>,
    /// The scope within which its versions can be compared.
    pub versions: Option<VersionScope>,
}

impl<'a> Ordered<'a> {
    /// If versions `must_differ`, the history is unchanged. Otherwise a key loses its versions if two of its values share
    /// one, and versions are compared only per key if two keys share one.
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
}

/// The value to which the version of `op` refers.
fn value_of(op: &Op) -> Option<Option<Value>> {
    match (op.action, op.outcome) {
        (Action::Write { value } | Action::Cas { to: value, .. }, Outcome::Ok) => Some(Some(value)),
        _ => op.observed,
    }
}

/// The invocation and completion times of the write of each value.
pub struct Writes(HashMap<(Key, Value), (u64, u64)>);

impl Writes {
    /// Collects all writes and cas of a history.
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

    /// Whether the writes of these two values of `key` may have been concurrent.
    pub fn are_concurrent(&self, key: Key, values: [Option<Value>; 2]) -> bool {
        let times = |value: Option<Value>| self.0.get(&(key, value?));
        let [Some(a), Some(b)] = values.map(times) else {
            return false;
        };
        a.1 >= b.0 && b.1 >= a.0
    }
}

/// The two acknowledged writes with the lowest shared version, in the order of their completion. `allows_concurrent`
/// exempts writes that overlap in time.
#[must_use]
pub fn duplicate_version(
    history: &History,
    versions: VersionScope,
    allows_concurrent: bool,
) -> Option<(OpIndex, OpIndex)> {
    let numbered = (0..).map(OpIndex).zip(&history.ops).filter_map(|(index, op)| {
        let is_update = op.outcome == Outcome::Ok && op.action != Action::Read;
        // Version 0 precedes every write, so it means that the system has no versions.
        let version = op.version.filter(|version| is_update && *version > Version(0))?;
        let key = match versions {
            VersionScope::AllKeys => 0,
            VersionScope::PerKey => op.key.0,
            _ => return None,
        };
        Some((key, version, index))
    });
    let mut numbered: Vec<_> = numbered.collect();
    numbered.sort_unstable();
    // The same holds for a system that always reports one version.
    let has_versions = numbered.array_windows().any(|[a, b]| a.0 == b.0 && a.1 != b.1);
    if !has_versions {
        return None;
    }
    let op = |numbered: &(u64, Version, OpIndex)| &history.ops[numbered.2.0 as usize];
    let mut sharing = numbered.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1));
    sharing.find_map(|writes| {
        let first = writes.iter().min_by_key(|write| op(write).end_ns())?;
        let shares = |write: &&(u64, Version, OpIndex)| match allows_concurrent {
            true => op(write).invoked_ns > op(first).end_ns(),
            false => write.2 != first.2,
        };
        Some((first.2, writes.iter().find(shares)?.2))
    })
}

#[cfg(test)]
mod tests {
    use crate::consistency::{Consistency, Models};
    use crate::history::ProcessId;
    use crate::linearizable::Options;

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

    /// Two concurrent writes chose the same version, and one node learns late which of them won.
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
    fn concurrent_writes_may_share_a_version() {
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
    fn only_the_versions_that_are_shared_are_removed() {
        let mut history = leaderless();
        history.ops.push(op(0, 1, Some(9), 0, 2, [200, 210]));
        let scope = Some(VersionScope::AllKeys);
        let ordered = Ordered::new(&history, scope, false);
        let has_version: Vec<bool> = ordered
            .history
            .ops
            .iter()
            .map(|op| op.version.is_some())
            .collect();
        assert_eq!(has_version, [false, false, false, false, false, true]);
        assert_eq!(ordered.versions, scope);
        // Another key reuses a version.
        history.ops.push(op(0, 2, Some(3), 0, 2, [200, 210]));
        let ordered = Ordered::new(&history, scope, false);
        assert_eq!(ordered.versions, Some(VersionScope::PerKey));
    }

    #[test]
    fn writes_are_concurrent_unless_one_completed_before_the_other_began() {
        let mut history = leaderless();
        let values = [Some(Value(7)), Some(Value(8))];
        assert!(Writes::of(&history).are_concurrent(Key(0), values));
        history.ops[1].invoked_ns = 101;
        assert!(!Writes::of(&history).are_concurrent(Key(0), values));
        // Its completion time is unknown.
        history.ops[0].outcome = Outcome::Info;
        assert!(Writes::of(&history).are_concurrent(Key(0), values));
        assert!(!Writes::of(&history).are_concurrent(Key(0), [values[0], None]));
    }
}
