//! Regularity by its definition, pair by pair, and on registers that are regular by the way they are made.

use super::generate::Choices;
use super::weak_models::Literal;
use super::{cases, coverage, show};
use crate::consistency::{Consistency, Models};
use crate::history::{Action, History, Key, Op, Outcome, ProcessId, Value, Version, VersionScope};
use crate::linearizable::{Options, check_linearizable};

impl Literal<'_> {
    /// No read is behind a write that had returned before it began, nor behind its own process's.
    pub(super) fn is_regular(&self) -> bool {
        let misses = |write: &Op, read: &Op| {
            let is_before = write.key == read.key && write.end_ns() < read.invoked_ns;
            is_before && Self::writes(write).is_some() && self.is_newer(write, read)
        };
        self.pairs(|a, b| !misses(a, b)) && self.guarantee(Consistency::ReadYourWrites)
    }

    /// Whether `write` is certainly newer than what `read` saw.
    fn is_newer(&self, write: &Op, read: &Op) -> bool {
        let Some(seen) = Self::sees(read) else {
            return false;
        };
        let by_version =
            matches!((self.version(read), self.version(write)), (Some(old), Some(new)) if old < new);
        let by_time = match seen.map(|value| self.writers(read, value)) {
            None => true,
            Some(writers) => matches!(writers[..], [only] if only.end_ns() < write.invoked_ns),
        };
        by_version || by_time
    }
}

/// One register whose writes take their versions in the order in which they begin. Each read returns the newest write that
/// had returned when it began, or any newer one that has begun by its end.
fn register(choices: &mut Choices, ops: u64) -> History {
    let mut history = History::default();
    // Per write, by version: its value is its version.
    let mut writes: Vec<(u64, u64)> = Vec::new();
    let mut now = 0;
    for at in 0..ops {
        now += 1 + choices.below(4);
        let end = now + 1 + choices.below(12);
        let is_write = choices.percent(40);
        let version = match is_write {
            true => {
                writes.push((now, end));
                writes.len() as u64
            }
            false => {
                let returned = writes.iter().rposition(|(_, returned)| *returned < now);
                let oldest = returned.map_or(0, |place| place as u64 + 1);
                oldest + choices.below(writes.len() as u64 - oldest + 1)
            }
        };
        let value = Value(version.cast_signed());
        history.ops.push(Op {
            process: ProcessId(at),
            key: Key(0),
            action: if is_write {
                Action::Write { value }
            } else {
                Action::Read
            },
            outcome: Outcome::Ok,
            invoked_ns: now,
            completed_ns: Some(end),
            observed: (!is_write).then_some((version > 0).then_some(value)),
            version: Some(Version(version)),
            read_mode: None,
            node: None,
            served_by: None,
            term: None,
            error: None,
        });
    }
    history
}

#[test]
fn a_regular_register_passes_and_a_lossy_one_fails() {
    let (mut beyond_linearizable, mut violated) = (0, 0);
    for seed in 0..cases(4_000) {
        let mut choices = Choices::new(seed + (1 << 49));
        let ops = 3 + choices.below(20);
        let mut history = register(&mut choices, ops);
        let options = Options::default();
        let is_regular = |history: &History| {
            Models::new(history, VersionScope::PerKey, &options).check(Consistency::Regular)
        };
        assert!(is_regular(&history).is_valid(), "seed {seed}: {}", show(&history));
        beyond_linearizable += u32::from(check_linearizable(&history, &options).verdict.is_invalid());
        // The last read returns what the first write left.
        let Some(read) = history.ops.iter().rposition(|op| op.action == Action::Read) else {
            continue;
        };
        let op = &mut history.ops[read];
        (op.observed, op.version) = (Some(None), Some(Version(0)));
        let verdict = is_regular(&history);
        let expected = Literal { ops: &history.ops }.is_regular();
        assert_eq!(verdict.is_valid(), expected, "seed {seed}: {}", show(&history));
        if let Some(found) = verdict.counterexample() {
            assert!(found.ops.len() <= 3, "seed {seed}: {found:#?}");
            violated += 1;
        }
    }
    assert!(
        beyond_linearizable > coverage(200) && violated > coverage(1_000),
        "{beyond_linearizable} {violated}"
    );
}

/// Whether the `rest` of the writes can follow those in `order`, such that the order agrees with real time, and no read is
/// older than a write that completed before it began.
fn has_order<'a>(reads: &[&Op], order: &mut Vec<&'a Op>, rest: &[&'a Op]) -> bool {
    let is_regular = |read: &&Op| {
        let source = order
            .iter()
            .position(|write| Some(Literal::writes(write)) == read.observed);
        let newer = &order[source.map_or(0, |at| at + 1)..];
        source.is_none_or(|at| order[at].invoked_ns <= read.end_ns())
            && newer.iter().all(|write| write.end_ns() >= read.invoked_ns)
    };
    if rest.is_empty() {
        return reads.iter().all(is_regular);
    }
    (0..rest.len()).any(|at| {
        let others = [&rest[..at], &rest[at + 1..]].concat();
        order.push(rest[at]);
        let is_next = others.iter().all(|write| write.end_ns() >= rest[at].invoked_ns);
        let is_found = is_next && has_order(reads, order, &others);
        order.pop();
        is_found
    })
}

#[test]
fn without_versions_a_history_is_regular_if_some_order_of_its_writes_is() {
    let (mut beyond_linearizable, mut irregular) = (0, 0);
    for seed in 0..cases(8_000) {
        let mut choices = Choices::new(seed + (1 << 50));
        let ops = 3 + choices.below(9);
        let mut history = register(&mut choices, ops);
        let writes = history.ops.iter().filter(|op| op.action != Action::Read).count() as u64;
        for op in &mut history.ops {
            op.version = None;
            if op.action != Action::Read && choices.percent(15) {
                op.outcome = Outcome::Info;
            } else if op.action == Action::Read && choices.percent(15) {
                let value = choices.below(writes + 1);
                op.observed = Some((value > 0).then_some(Value(value.cast_signed())));
            }
        }
        let (reads, writes): (Vec<&Op>, Vec<&Op>) =
            history.ops.iter().partition(|op| op.action == Action::Read);
        let expected = has_order(&reads, &mut Vec::new(), &writes);
        let models = Models::new(&history, VersionScope::None, &Options::default());
        let is_valid = models.check(Consistency::Regular).is_valid();
        assert_eq!(is_valid, expected, "seed {seed}: {}", show(&history));
        beyond_linearizable += u32::from(is_valid && models.holds(Consistency::Linearizable) == Some(false));
        irregular += u32::from(!is_valid);
    }
    assert!(
        beyond_linearizable > coverage(200) && irregular > coverage(500),
        "{beyond_linearizable} {irregular}"
    );
}

/// Without versions, the order of two concurrent writes is unknown.
#[test]
fn without_versions_only_real_time_shows_a_stale_read() {
    let op = |process, written: Option<i64>, seen: Option<i64>, times: (u64, u64)| Op {
        process: ProcessId(process),
        key: Key(0),
        action: written.map_or(Action::Read, |value| Action::Write { value: Value(value) }),
        outcome: Outcome::Ok,
        invoked_ns: times.0,
        completed_ns: Some(times.1),
        observed: seen.map(|value| Some(Value(value))),
        version: None,
        read_mode: None,
        node: None,
        served_by: None,
        term: None,
        error: None,
    };
    let verdict = |second_write: (u64, u64)| {
        let ops = vec![
            op(0, Some(1), None, (0, 10)),
            op(1, Some(2), None, second_write),
            op(2, None, Some(2), (40, 50)),
            op(3, None, Some(1), (60, 70)),
        ];
        let history = History {
            ops,
            ..History::default()
        };
        Models::new(&history, VersionScope::None, &Options::default()).check(Consistency::Regular)
    };
    let together = verdict((5, 30));
    assert!(!together.is_valid() && !together.is_invalid(), "{together:?}");
    let found = verdict((20, 30));
    let reason = &found.counterexample().expect("1 was overwritten").reason;
    assert_eq!(
        reason,
        "process 3 read 1, but the newer write 2 had returned just before the read began"
    );
}
