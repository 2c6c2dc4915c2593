//! What a counterexample shows.

use splitbrain_linearizability::{Limits, Model, Operation, Recorder, Verdict, check};

/// A double-ended queue. If it `LOSES`, a request may first drop the element at its back.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Deque<const LOSES: bool>(Vec<u64>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Op {
    Push(u64),
    Pop,
    Front,
    All,
}

impl<const LOSES: bool> Model for Deque<LOSES> {
    type Op = Op;
    type Output = Vec<u64>;

    fn apply(&mut self, op: &Op) -> Vec<u64> {
        match op {
            Op::Push(element) => self.0.push(*element),
            Op::Pop => return Vec::from_iter(self.0.pop()),
            Op::Front => return Vec::from_iter(self.0.first().copied()),
            Op::All => return self.0.clone(),
        }
        Vec::new()
    }

    fn is_read(op: &Op) -> bool {
        !LOSES && matches!(op, Op::Front | Op::All)
    }

    fn step(&self, op: &Op, output: Option<&Vec<u64>>) -> Vec<Self> {
        let shorter = self
            .0
            .split_last()
            .filter(|_| LOSES)
            .map(|(_, rest)| Self(rest.to_vec()));
        let step = |mut state: Self| {
            let result = state.apply(op);
            output.is_none_or(|output| *output == result).then_some(state)
        };
        [self.clone()]
            .into_iter()
            .chain(shorter)
            .filter_map(step)
            .collect()
    }
}

/// Overlapping operations, of which some time out and one takes effect twice. All times differ, in whole microseconds.
fn history(seed: u64, count: u64) -> Vec<Operation<Op, Vec<u64>>> {
    let mut state = seed;
    let mut below = |bound: u64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % bound
    };
    let (mut object, repeated) = (Deque::<false>(vec![9]), below(count));
    let operation = |at: u64| {
        let op = [
            Op::Push(below(3)),
            Op::Push(at),
            Op::Pop,
            Op::Pop,
            Op::Front,
            Op::All,
        ][below(6) as usize];
        let output = object.apply(&op);
        if at == repeated {
            object.apply(&op);
        }
        let reach = if below(6) == 0 { 9 } else { 2 };
        let time_ns = |step: u64| (step * 2 * count + at) * 1000;
        Operation {
            op,
            start_ns: time_ns(20 + 2 * at - below(2 * reach)),
            end: (below(12) > 0).then(|| (time_ns(21 + 2 * at + below(2 * reach)), output)),
        }
    };
    (0..count).map(operation).collect()
}

fn assert_stands_alone<const LOSES: bool>(seeds: u64) {
    let (check, mut violations) = (
        |ops: &[_]| check(Deque::<LOSES>(vec![9]), ops, Limits::default()),
        0,
    );
    for seed in 0..seeds {
        let history = history(seed, 3 + seed % 12);
        let report = check(&history);
        if report.verdict() != Verdict::Invalid {
            continue;
        }
        let text = report.to_string();
        let start_ns = |line: &str| {
            let micros = line.trim_start_matches('✗').split_whitespace().next()?;
            micros.replace('.', "").parse::<u64>().ok()
        };
        let starts = Vec::from_iter(text.lines().filter_map(start_ns));
        // The table counts from its first start.
        let shown_from = |origin: &Operation<_, _>| {
            let find = |start: &u64| {
                let found = history.iter().find(|it| it.start_ns == origin.start_ns + start)?;
                let row = format!("{:.3} ", *start as f64 / 1e3);
                let mut lines = text.lines().filter(|line| line.contains(&format!(" {row}")));
                lines
                    .any(|line| line.contains(&format!("  {:?} -> ", found.op)))
                    .then(|| found.clone())
            };
            starts.iter().map(find).collect::<Option<Vec<_>>>()
        };
        let mut candidates = history.iter().filter_map(shown_from);
        assert!(
            candidates.any(|shown| check(&shown).verdict() == Verdict::Invalid),
            "seed {seed}: {text}"
        );
        violations += 1;
    }
    assert!(violations * 20 > seeds, "{violations} violations");
}

#[test]
fn the_operations_shown_are_invalid_by_themselves() {
    assert_stands_alone::<false>(400);
    assert_stands_alone::<true>(150);
}

#[test]
fn long_results_are_shown_with_their_difference() {
    let recorder = Recorder::new();
    recorder.record(Op::All, || {
        (1000..1200).map(|it| if it == 1100 { 5 } else { it }).collect()
    });
    let text = recorder.check(Deque::<false>((1000..1200).collect())).to_string();
    assert!(
        text.contains("1099, 5, 1101") && text.contains("1099, 1100, 1101"),
        "{text}"
    );
    assert!(text.len() < 700, "{text}");
}

#[test]
fn a_model_with_a_choice_says_so() {
    let recorder = Recorder::new();
    recorder.record(Op::All, || vec![3]);
    let text = recorder.check(Deque::<true>(vec![1, 2])).to_string();
    assert!(
        text.contains("can be [1, 2] or [1], or any other that `step` allows"),
        "{text}"
    );
}
