//! Staleness and the weaker models against the definitions, taken literally, pair by pair.

use std::collections::BTreeMap;

use super::generate::Choices;
use super::replicated::{Faults, history};
use super::{cases, coverage, show};
use crate::consistency::{Consistency, Floors, Models, is_kept_by_versions};
use crate::history::{Action, History, Key, Op, Outcome, Value, VersionScope};
use crate::linearizable::{Options, Verdict, decide_linearizable};
use crate::staleness::{ReadAnomaly, staleness};

/// Ops as their definitions see them, their versions counted over all keys.
pub(super) struct Literal<'a> {
    pub(super) ops: &'a [Op],
}

impl Literal<'_> {
    pub(super) fn writes(op: &Op) -> Option<Value> {
        match op.action {
            Action::Write { value } | Action::Cas { to: value, .. } => {
                (op.outcome != Outcome::Fail).then_some(value)
            }
            Action::Read => None,
        }
    }

    pub(super) fn sees(op: &Op) -> Option<Option<Value>> {
        match (op.action, op.outcome) {
            (Action::Read, Outcome::Ok) | (Action::Cas { .. }, Outcome::Fail) => op.observed,
            _ => None,
        }
    }

    fn shows(op: &Op) -> Option<Option<Value>> {
        Self::writes(op).map(Some).or(Self::sees(op))
    }

    pub(super) fn writers(&self, of: &Op, value: Value) -> Vec<&Op> {
        self.ops
            .iter()
            .filter(|op| op.key == of.key && Self::writes(op) == Some(value))
            .collect()
    }

    pub(super) fn version(&self, op: &Op) -> Option<u64> {
        let Some(value) = Self::shows(op)? else {
            return Some(0);
        };
        if op.version.is_some() || self.writers(op, value).len() != 1 {
            return op.version.map(|v| v.0);
        }
        let same = |o: &&Op| o.key == op.key && Self::shows(o) == Some(Some(value)) && o.version.is_some();
        let own = self
            .ops
            .iter()
            .filter(same)
            .find(|o| Self::writes(o).is_some() && o.outcome == Outcome::Ok);
        let others = || self.ops.iter().filter(same).find(|o| Self::writes(o).is_none());
        own.or_else(others).and_then(|o| o.version).map(|v| v.0)
    }

    fn anomaly(&self, op: &Op, value: Option<Value>) -> Option<ReadAnomaly> {
        let writers = self.writers(op, value?);
        if writers.is_empty() {
            return Some(ReadAnomaly::Phantom);
        }
        writers
            .iter()
            .all(|w| op.end_ns() < w.invoked_ns)
            .then_some(ReadAnomaly::Future)
    }

    fn legal(&self) -> bool {
        self.ops.iter().all(|op| self.op_is_legal(op))
            && self
                .ops
                .iter()
                .all(|a| self.ops.iter().all(|b| self.pair_is_legal(a, b)))
    }

    fn op_is_legal(&self, op: &Op) -> bool {
        let seen = match (op.action, op.outcome) {
            (Action::Cas { from, .. }, Outcome::Ok) => Some(from),
            _ => Self::sees(op).flatten(),
        };
        let Action::Cas { from, .. } = op.action else {
            return self.anomaly(op, seen).is_none();
        };
        if self.anomaly(op, seen).is_some()
            || (op.outcome == Outcome::Fail && op.observed == Some(Some(from)))
        {
            return false;
        }
        let (Outcome::Ok, Some(version)) = (op.outcome, op.version) else {
            return true;
        };
        let before =
            |o: &&Op| o.key == op.key && Self::writes(o).is_some() && self.version(o) < Some(version.0);
        let known = self
            .ops
            .iter()
            .filter(before)
            .filter(|o| self.version(o).is_some());
        let held = known.max_by_key(|o| self.version(o)).and_then(Self::writes);
        let writers = self.writers(op, from);
        held == Some(from) || writers.len() != 1 || self.version(writers[0]).is_none()
    }

    fn pair_is_legal(&self, a: &Op, b: &Op) -> bool {
        let reported = |op: &Op| match (Self::shows(op), op.version) {
            (Some(Some(value)), Some(version)) if op.outcome != Outcome::Info => {
                Some((op.key, value, version))
            }
            _ => None,
        };
        let (Some((key, x, v)), Some((other, y, w))) = (reported(a), reported(b)) else {
            return true;
        };
        let once = self.writers(a, x).len() == 1;
        key != other || ((v != w || x == y) && (x != y || v == w || !once))
    }

    fn writes_in_order(&self) -> bool {
        self.pairs(|a, b| {
            Self::writes(a).is_none()
                || Self::writes(b).is_none()
                || a.end_ns() >= b.invoked_ns
                || match (self.version(a), self.version(b)) {
                    (Some(a), Some(b)) => a < b,
                    _ => true,
                }
        })
    }

    pub(super) fn pairs(&self, holds: impl Fn(&Op, &Op) -> bool) -> bool {
        (0..self.ops.len()).all(|i| (0..self.ops.len()).all(|j| i == j || holds(&self.ops[i], &self.ops[j])))
    }

    /// `b` sees what `a` saw.
    fn no_shorter(&self, a: &Op, b: &Op) -> bool {
        let (Some(floor), Some(version)) = (self.version(a), self.version(b)) else {
            return true;
        };
        let missed = |w: &Op| {
            w.key == b.key
                && Self::writes(w).is_some()
                && self.version(w).is_some_and(|w| version < w && w <= floor)
        };
        !self.ops.iter().any(missed)
    }

    fn sessions_move_forward(&self) -> bool {
        let behind = |a: &Op, b: &Op| Self::writes(b).is_some() && self.version(b) <= self.version(a);
        (0..self.ops.len()).all(|j| {
            (0..j).all(|i| {
                let (a, b) = (&self.ops[i], &self.ops[j]);
                let both_known = self.version(a).is_some() && self.version(b).is_some();
                a.process != b.process || !both_known || (self.no_shorter(a, b) && !behind(a, b))
            })
        })
    }

    /// Of two ops of a session, the earlier on one side and the later on the other, the later is not behind. Reads
    /// show only their own key; a write makes a version of its own.
    fn guarantees(&self, earlier: impl Fn(&Op) -> bool, later: impl Fn(&Op) -> bool) -> bool {
        (0..self.ops.len()).all(|j| {
            (0..j).all(|i| {
                let (a, b) = (&self.ops[i], &self.ops[j]);
                let (Some(v), Some(w)) = (self.version(a), self.version(b)) else {
                    return true;
                };
                let bound = a.process == b.process && earlier(a) && later(b);
                match Self::writes(b).is_some() {
                    _ if !bound => true,
                    true => v < w,
                    false => a.key != b.key || v <= w,
                }
            })
        })
    }

    pub(super) fn guarantee(&self, model: Consistency) -> bool {
        let (read, write) = (
            |op: &Op| Self::sees(op).is_some(),
            |op: &Op| Self::writes(op).is_some(),
        );
        match model {
            Consistency::MonotonicReads => self.guarantees(read, read),
            Consistency::ReadYourWrites => self.guarantees(write, read),
            Consistency::MonotonicWrites => self.guarantees(write, write),
            Consistency::WritesFollowReads => self.guarantees(read, write),
            _ => [
                Consistency::MonotonicReads,
                Consistency::ReadYourWrites,
                Consistency::MonotonicWrites,
                Consistency::WritesFollowReads,
            ]
            .into_iter()
            .all(|one| self.guarantee(one)),
        }
    }

    /// No read has an older version than a write of its key that it depends on.
    fn reads_see_their_past(&self) -> bool {
        let known = Vec::from_iter(self.ops.iter().filter(|op| self.version(op).is_some()));
        let is_source = |a: &Op, b: &Op| {
            let is_same = |op: &&&Op| {
                op.key == b.key && Self::writes(op).is_some() && self.version(op) == self.version(b)
            };
            Self::writes(a).is_some_and(|value| match (Self::writes(b), b.action) {
                _ if a.key != b.key => false,
                (None, _) => self.version(a) == self.version(b) && known.iter().filter(is_same).count() == 1,
                (_, Action::Cas { from, .. }) => {
                    from == value && self.writers(a, value).len() == 1 && self.version(a) < self.version(b)
                }
                _ => false,
            })
        };
        (0..known.len())
            .filter(|read| Self::writes(known[*read]).is_none())
            .all(|read| {
                let mut past = vec![read];
                while let Some(more) = (0..known.len()).find(|a| {
                    let precedes = |b: &usize| {
                        a < b && known[*a].process == known[*b].process || is_source(known[*a], known[*b])
                    };
                    !past.contains(a) && past.iter().any(precedes)
                }) {
                    past.push(more);
                }
                let mut writes = past
                    .iter()
                    .map(|at| known[*at])
                    .filter(|op| Self::writes(op).is_some());
                writes.all(|write| {
                    write.key != known[read].key || self.version(write) <= self.version(known[read])
                })
            })
    }

    fn reads_see_growing_prefixes(&self) -> bool {
        let reads = |op: &&Op| Self::sees(op).is_some();
        let reads: Vec<&Op> = self.ops.iter().filter(reads).collect();
        let both_known = |a: &Op, b: &Op| self.version(a).is_some() && self.version(b).is_some();
        (0..reads.len()).all(|j| {
            (0..j).all(|i| {
                let (a, b) = (reads[i], reads[j]);
                a.process != b.process || !both_known(a, b) || self.no_shorter(a, b)
            })
        })
    }

    fn groups_move_forward<G: PartialEq>(&self, group: impl Fn(&Op) -> Option<G>) -> bool {
        self.pairs(|a, b| {
            group(a).is_none()
                || group(a) != group(b)
                || a.outcome == Outcome::Info
                || b.outcome == Outcome::Info
                || a.end_ns() >= b.invoked_ns
                || self.no_shorter(a, b)
        })
    }

    pub(super) fn holds(&self, model: Consistency) -> bool {
        self.legal()
            && match model {
                Consistency::Regular => self.is_regular(),
                Consistency::OrderedSequential => {
                    self.writes_in_order() && self.holds(Consistency::Sequential)
                }
                Consistency::Sequential => self.sessions_move_forward() && self.guarantee(model),
                Consistency::Prefix => {
                    self.reads_see_growing_prefixes() && self.guarantee(Consistency::MonotonicReads)
                }
                Consistency::Session => self.guarantee(model) && self.reads_see_their_past(),
                Consistency::SessionPerKey
                | Consistency::MonotonicReads
                | Consistency::ReadYourWrites
                | Consistency::MonotonicWrites
                | Consistency::WritesFollowReads => self.guarantee(model),
                Consistency::MonotonicPerNode => self.groups_move_forward(|op| op.served_by),
                Consistency::MonotonicPerLeader => self.groups_move_forward(|op| op.served_by.zip(op.term)),
                Consistency::Linearizable | Consistency::Eventual | Consistency::Legal => true,
            }
    }

    pub(super) fn is_fully_reported(&self, model: Consistency) -> bool {
        let of_nodes = matches!(
            model,
            Consistency::MonotonicPerNode | Consistency::MonotonicPerLeader
        );
        let matters = |op: &Op| match model {
            Consistency::Prefix | Consistency::MonotonicReads => Self::writes(op).is_none(),
            Consistency::MonotonicWrites => Self::writes(op).is_some(),
            _ => true,
        };
        let reported = |op: &Op| {
            !matters(op)
                || self.version(op).is_some()
                    && (!of_nodes || op.served_by.is_some())
                    && (model != Consistency::MonotonicPerLeader || op.term.is_some())
        };
        let is_completed = |op: &&Op| op.outcome != Outcome::Info && Self::shows(op).is_some();
        model == Consistency::Legal || self.ops.iter().filter(is_completed).all(reported)
    }

    /// The staleness in versions and nanoseconds of a read without anomaly, or `None` if it cannot be determined.
    fn staleness(&self, read: &Op) -> Option<(u64, u64)> {
        let key: Vec<&Op> = self.ops.iter().filter(|op| op.key == read.key).collect();
        let witness = |op: &&&Op| {
            op.end_ns() != u64::MAX && Self::sees(op).is_none_or(|v| self.anomaly(op, v).is_none())
        };
        let ok = || {
            key.iter()
                .filter(|op| op.outcome == Outcome::Ok && op.term.and(op.version).is_some())
        };
        let is_rolled_back = ok().filter(|op| op.action != Action::Read).any(|write| {
            let earlier = ok().filter(|op| op.end_ns() < write.invoked_ns);
            let greatest = earlier.max_by_key(|op| (op.version, std::cmp::Reverse(op.term)));
            greatest.is_some_and(|op| op.version >= write.version && op.term < write.term)
        });
        let mut uncounted = 0;
        let ends: Vec<u64> = if key.iter().any(|op| op.version.is_some()) && !is_rolled_back {
            let version = self.version(read)?;
            let mut newer: Vec<u64> = key
                .iter()
                .filter(witness)
                .filter_map(|op| self.version(op))
                .collect();
            newer.retain(|v| *v > version);
            newer.sort_unstable();
            newer.dedup();
            let end = |v: u64| {
                let shown = key
                    .iter()
                    .filter(witness)
                    .filter(|op| self.version(op).is_some_and(|w| w >= v));
                shown.map(|op| op.end_ns()).min()
            };
            let counts = |op: &&Op, v: u64| match Self::shows(op)
                .flatten()
                .map(|value| self.writers(op, value))
                .as_deref()
            {
                Some([write]) => {
                    let same = key
                        .iter()
                        .filter(witness)
                        .filter(|it| Self::shows(it) == Self::shows(op));
                    same.filter_map(|it| self.version(it)).filter(|it| *it > 0).min() == Some(v)
                        && Some(write.invoked_ns) <= end(v)
                }
                _ => true,
            };
            let is_counted = |v: u64| {
                key.iter()
                    .filter(witness)
                    .any(|op| self.version(op) == Some(v) && counts(op, v))
            };
            uncounted = newer
                .iter()
                .filter(|v| end(**v) < Some(read.invoked_ns) && !is_counted(**v))
                .count();
            newer.into_iter().filter_map(end).collect()
        } else {
            let seen = |value: Value| {
                key.iter().filter(witness).filter(move |op| {
                    let from = matches!((op.action, op.outcome), (Action::Cas { from, .. }, Outcome::Ok) if from == value);
                    from || Self::shows(op) == Some(Some(value))
                })
            };
            let first_end = |value: Value| {
                let start = self.writers(read, value)[0].invoked_ns;
                seen(value)
                    .map(|op| op.end_ns())
                    .filter(|end| *end >= start)
                    .min()
            };
            let floor = match Self::sees(read)? {
                Some(value) => first_end(value),
                None => None,
            };
            let newer = key
                .iter()
                .filter(|op| floor.is_none_or(|floor| op.invoked_ns > floor));
            newer
                .filter_map(|op| Self::writes(op))
                .filter_map(first_end)
                .collect()
        };
        let before: Vec<u64> = ends
            .iter()
            .copied()
            .filter(|end| *end < read.invoked_ns)
            .collect();
        Some((
            (before.len() - uncounted).max(before.len().min(1)) as u64,
            before.iter().map(|end| read.invoked_ns - end).max().unwrap_or(0),
        ))
    }
}

/// The keys that are linearizable; that these are found is tested elsewhere.
pub(super) fn linearizable_keys(history: &History) -> Vec<Key> {
    let keys = decide_linearizable(history, &Options::default());
    let held = keys.iter().filter(|key| key.linearizable == Ok(true));
    held.map(|key| key.key).collect()
}

pub(super) fn is_linearizable(history: &History) -> bool {
    linearizable_keys(history).len() == decide_linearizable(history, &Options::default()).len()
}

fn sample(seed: u64) -> History {
    let mut choices = Choices::new(seed);
    let faults = Faults::any(&mut choices);
    let (ops, threads) = (1 + choices.below(24) as usize, 1 + choices.below(5) as usize);
    history(&mut choices, faults, ops, threads)
}

/// The models that a history can violate, except linearizability.
pub(super) fn weaker_models() -> impl Iterator<Item = Consistency> {
    Consistency::all()
        .skip(1)
        .filter(|model| *model != Consistency::Eventual)
}

#[test]
fn weaker_models_agree_with_their_definitions() {
    let models = &Vec::from_iter(weaker_models());
    let mut counts: BTreeMap<(Consistency, &str), u64> = BTreeMap::new();
    for seed in 0..cases(20_000) {
        let history = sample(seed);
        let literal = Literal { ops: &history.ops };
        let mut held = Vec::new();
        let is_linearizable = is_linearizable(&history);
        let found = Models::new(&history, VersionScope::AllKeys, &Options::default());
        for model in models.iter().copied() {
            let verdict = found.check(model);
            let name = match &verdict {
                Verdict::Valid => "valid",
                Verdict::Invalid(_) => "invalid",
                Verdict::Unknown(_) => "unknown",
            };
            let expected = match (literal.holds(model), literal.is_fully_reported(model)) {
                _ if is_linearizable => "valid",
                (false, _) => "invalid",
                // `regular.rs` compares this case with a search for an order of the writes.
                (true, false) if Consistency::Regular.implies(model) && verdict.is_valid() => "valid",
                (true, false) => "unknown",
                (true, true) => "valid",
            };
            assert_eq!(
                name,
                expected,
                "{model}, seed {seed}: {verdict:?}{}",
                show(&history)
            );
            let verdict_is_valid = verdict.is_valid();
            if let Verdict::Invalid(counterexample) = verdict {
                let part = counterexample.history(&history);
                let part_holds = Literal { ops: &part.ops }.holds(model);
                assert!(
                    !part_holds,
                    "{model}, seed {seed}: {counterexample:#?}{}",
                    show(&history)
                );
                assert!(
                    counterexample.ops.len() <= 8,
                    "{model}, seed {seed}: {counterexample:#?}"
                );
            }
            if verdict_is_valid {
                held.push(model);
            }
            *counts.entry((model, name)).or_default() += 1;
        }
        assert_lattice(&history, &held, seed);
    }
    let count = |model, name| counts.get(&(model, name)).copied().unwrap_or(0);
    for model in models.iter().copied() {
        assert!(
            count(model, "valid") > coverage(2_000) && count(model, "invalid") > coverage(1_000),
            "{counts:?}"
        );
        let beyond_legality = count(model, "invalid") - count(Consistency::Legal, "invalid");
        let is_legality = model == Consistency::Legal;
        // Real time usually shows that a read missed a completed write, even without versions.
        let unknown_min = if model == Consistency::Regular { 20 } else { 800 };
        assert!(
            is_legality
                || (beyond_legality > coverage(30) && count(model, "unknown") > coverage(unknown_min)),
            "{model}: {counts:?}"
        );
    }
}

/// Whatever a model that held implies has held, and the strongest are those that none of the others implies.
fn assert_lattice(history: &History, held: &[Consistency], seed: u64) {
    for model in held {
        for weaker in &Consistency::ALL[1..] {
            assert!(
                !model.implies(*weaker) || held.contains(weaker),
                "{model} holds without {weaker}, seed {seed}: {}",
                show(history)
            );
        }
    }
    let strongest = Models::new(history, VersionScope::AllKeys, &Options::default()).strongest();
    if strongest == [Consistency::Linearizable] {
        return;
    }
    let held = Vec::from_iter(
        held.iter()
            .copied()
            .filter(|model| Consistency::ALL.contains(model)),
    );
    let is_top = |model: &&Consistency| !held.iter().any(|other| other != *model && other.implies(**model));
    let expected: Vec<Consistency> = held.iter().filter(is_top).copied().collect();
    assert_eq!(strongest, expected, "seed {seed}: {}", show(history));
}

#[test]
fn staleness_agrees_with_its_definition() {
    let (mut stale, mut fresh, mut anomalies) = (0, 0, 0);
    for seed in 0..cases(40_000) {
        let history = sample(seed + (1 << 40));
        let literal = Literal { ops: &history.ops };
        let found = staleness(&history);
        let linearizable = linearizable_keys(&history);
        let mut expected = Vec::new();
        let reads = history
            .ops
            .iter()
            .zip(0..)
            .filter(|(op, _)| op.action == Action::Read && op.observed.is_some());
        for (read, position) in reads {
            let anomaly = literal.anomaly(read, read.observed.flatten());
            let checked = if anomaly.is_some() {
                Some((0, 0))
            } else {
                let is_fresh = linearizable.contains(&read.key);
                literal
                    .staleness(read)
                    .map(|found| if is_fresh { (0, 0) } else { found })
            };
            expected.extend(checked.map(|(versions, ns)| (position, versions, ns, anomaly)));
        }
        let reads = found
            .reads
            .iter()
            .map(|r| (r.op.0, r.versions_behind, r.behind_ns, r.anomaly));
        assert_eq!(
            reads.collect::<Vec<_>>(),
            expected,
            "seed {seed}: {}",
            show(&history)
        );
        let summary = found.summary();
        assert_eq!(summary.reads, expected.len() as u64);
        assert_eq!(
            summary.stale_reads,
            expected.iter().filter(|e| e.2 > 0).count() as u64
        );
        assert_eq!(
            summary.versions_behind_max,
            expected.iter().map(|e| e.1).max().unwrap_or(0)
        );
        stale += summary.stale_reads;
        anomalies += summary.future_reads + summary.phantom_reads;
        fresh += summary.reads - summary.stale_reads;
    }
    assert!(
        stale > coverage(10_000) && fresh > coverage(10_000) && anomalies > coverage(1_000),
        "{stale} {fresh} {anomalies}"
    );
}

#[test]
fn floors_find_exactly_the_violations_that_need_several_keys() {
    let (options, mut across) = (Options::default(), 0);
    let holds = |history: &History, model| Models::new(history, VersionScope::AllKeys, &options).holds(model);
    for seed in 0..cases(1000) {
        let mut choices = Choices::new(seed);
        let faults = Faults {
            mute: 0,
            ..Faults::any(&mut choices)
        };
        let history = history(&mut choices, faults, 24, 3);
        let mut by_completion: Vec<usize> = (0..history.ops.len()).collect();
        by_completion.sort_by_key(|at| history.ops[*at].completed_ns.unwrap_or(u64::MAX));
        for (model, mut floors) in Consistency::all().filter_map(|model| Some((model, Floors::new(model)?))) {
            let mut all = vec![[None; 2]; history.ops.len()];
            for (turn, at) in by_completion.iter().enumerate() {
                let horizon_ns = by_completion[turn..]
                    .iter()
                    .map(|at| history.ops[*at].invoked_ns)
                    .min();
                all[*at] = floors.push(&history.ops[*at], horizon_ns.unwrap_or(0));
            }
            let suspects = floors.suspects(&history, &all);
            // Whatever is linearizable counts as valid, so this asks the versions alone.
            let is_clean =
                |keys: &[Key]| is_kept_by_versions(&history.filter(|op| keys.contains(&op.key)), model);
            if floors.is_complete() && history.ops.iter().all(|op| is_clean(&[op.key])) {
                assert!(
                    suspects.is_some() || holds(&history, model) != Some(false),
                    "{model}, seed {seed}: {}",
                    show(&history)
                );
                assert!(
                    model == Consistency::Session || suspects.is_none_or(|keys| !is_clean(&keys)),
                    "{model}, seed {seed}: {}",
                    show(&history)
                );
                across += u32::from(suspects.is_some());
            }
        }
    }
    assert!(
        across > coverage(100),
        "only {across} violations needed several keys"
    );
}
