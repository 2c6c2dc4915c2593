//! The library as a test uses it.

mod counterexamples;

use std::collections::BTreeMap;
use std::hash::Hash;
use std::panic::catch_unwind;
use std::sync::{Barrier, Mutex};
use std::thread;

use splitbrain_linearizability::{Limits, Model, Operation, Recorder, Verdict, check};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Op {
    Put(&'static str, u32),
    Get(&'static str),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Map(BTreeMap<&'static str, u32>);

impl Model for Map {
    type Op = Op;
    type Output = Option<u32>;

    fn apply(&mut self, op: &Op) -> Option<u32> {
        match op {
            Op::Put(key, value) => self.0.insert(key, *value),
            Op::Get("panic") => panic!("a bug in the model"),
            Op::Get("impure") => self.0.insert("impure", 1),
            Op::Get(key) => self.0.get(key).copied(),
        }
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Op::Get(_))
    }

    fn partition((Op::Put(key, _) | Op::Get(key)): &Op) -> impl Eq + Hash {
        key
    }
}

fn message(panic: Box<dyn std::any::Any + Send>) -> String {
    panic.downcast::<String>().map_or_else(
        |other| other.downcast_ref::<&str>().unwrap().to_string(),
        |text| *text,
    )
}

#[test]
fn a_map_under_a_lock_is_linearizable() {
    let (map, recorder) = (Mutex::new(Map::default()), Recorder::new());
    let client = || {
        for round in 0..200 {
            let key = ["a", "b", "c"][round as usize % 3];
            for op in [Op::Put(key, round), Op::Get(key)] {
                recorder.record(op.clone(), || map.lock().unwrap().apply(&op));
            }
        }
    };
    thread::scope(|scope| (0..4).for_each(|_| _ = scope.spawn(client)));
    assert_eq!(
        recorder.check(Map::default()).to_string(),
        "linearizable: 1600 operations on 3 objects"
    );
}

#[test]
fn a_failed_assertion_prints_the_counterexample() {
    let (map, both_have_read, recorder) = (Mutex::new(Map::default()), Barrier::new(2), Recorder::new());
    let racy_put = || {
        let before = map.lock().unwrap().apply(&Op::Get("a"));
        both_have_read.wait();
        map.lock().unwrap().apply(&Op::Put("a", 1));
        before
    };
    thread::scope(|scope| {
        (0..2).for_each(|_| _ = scope.spawn(|| recorder.record(Op::Put("a", 1), racy_put)));
    });
    let report = recorder.check(Map::default());
    let text = message(catch_unwind(|| report.assert_valid()).unwrap_err());
    let reason = "not linearizable: no linearization explains Put(\"a\", 1) -> None. The model's initial state is Map({}). \
        The operations shown lead to Map({\"a\": 1}), in which `apply` returns Some(1)\n";
    assert!(text.starts_with(reason) && text.contains("\n✗ "), "{text}");
}

#[test]
fn a_dropped_operation_may_take_effect_and_a_failed_one_may_not() {
    for (has_failed, read, expected) in [
        (false, Some(1), Verdict::Valid),
        (false, None, Verdict::Valid),
        (true, Some(1), Verdict::Invalid),
    ] {
        let recorder = Recorder::new();
        recorder.record(Op::Put("b", 2), || None);
        recorder.record(Op::Get("b"), || Some(2));
        let put = recorder.begin(Op::Put("a", 1));
        if has_failed {
            put.fail();
        } else {
            drop(put);
        }
        recorder.record(Op::Get("a"), || None);
        recorder.record(Op::Get("a"), || read);
        assert_eq!(recorder.check(Map::default()).verdict(), expected);
    }
}

#[test]
fn a_history_without_results_does_not_pass() {
    let recorder = Recorder::new();
    drop(recorder.begin(Op::Put("a", 1)));
    let report = recorder.check(Map::default());
    assert_eq!(report.verdict(), Verdict::Unknown);
    assert!(catch_unwind(|| report.assert_valid()).is_err());
}

#[test]
fn each_variant_must_take_effect_and_a_result_must_depend_on_an_update() {
    let check = |record: fn(&Recorder<Op, Option<u32>>)| {
        let recorder = Recorder::new();
        record(&recorder);
        recorder.check(Map::default()).to_string()
    };
    let failed_reads = check(|recorder| {
        recorder.record(Op::Put("a", 1), || None);
        recorder.record(Op::Put("a", 2), || Some(1));
        recorder.begin(Op::Get("a")).fail();
    });
    assert!(
        failed_reads.starts_with("unknown: no operation such as Get(\"a\") succeeded"),
        "{failed_reads}"
    );
    let unread = check(|recorder| {
        recorder.record(Op::Put("a", 1), || None);
        recorder.record(Op::Get("b"), || None);
    });
    assert!(
        unread.starts_with("unknown: no result depends on an update"),
        "{unread}"
    );
    let seen = check(|recorder| {
        drop(recorder.begin(Op::Put("a", 1)));
        recorder.record(Op::Get("a"), || Some(1));
    });
    assert!(seen.starts_with("linearizable"), "{seen}");
}

#[test]
fn a_faulty_model_gives_no_verdict() {
    for (key, expected) in [
        ("panic", "a bug in the model"),
        ("impure", "`is_read` must return false"),
    ] {
        let recorder = Recorder::new();
        for key in ["a", key, "b"] {
            recorder.record(Op::Get(key), || None);
        }
        let text = message(catch_unwind(|| recorder.check(Map::default())).unwrap_err());
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn the_page_shows_values_as_text() {
    let recorder = Recorder::new();
    recorder.record(Op::Get("<b>"), || Some(1));
    let path = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("counterexample.html");
    recorder.check(Map::default()).write_html(&path).unwrap();
    let page = std::fs::read_to_string(path).unwrap();
    assert!(
        page.contains("class=\"culprit\"><td>Get(\"&lt;b&gt;\") -&gt; Some(1)") && !page.contains("<b>"),
        "{page}"
    );
}

/// A bag, from which `take` may return any element.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Bag(Vec<u32>);

impl Model for Bag {
    type Op = ();
    type Output = Option<u32>;

    fn apply(&mut self, (): &()) -> Option<u32> {
        self.0.pop()
    }

    fn step(&self, (): &(), output: Option<&Option<u32>>) -> Vec<Self> {
        let taken = self
            .0
            .iter()
            .filter(|it| output.is_none_or(|output| *output == Some(**it)));
        taken
            .map(|taken| Self(self.0.iter().copied().filter(|it| it != taken).collect()))
            .collect()
    }
}

fn takes(results: impl IntoIterator<Item = Option<u32>>) -> Vec<Operation<(), Option<u32>>> {
    let take = |(result, time): (Option<u32>, u64)| Operation {
        op: (),
        start_ns: 2 * time,
        end: result.map(|it| (2 * time + 1, Some(it))),
    };
    results.into_iter().zip(0..).map(take).collect()
}

#[test]
fn a_model_can_allow_several_results() {
    let verdict = |results| check(Bag(vec![1, 2, 3]), &takes(results), Limits::default()).verdict();
    assert_eq!(verdict([Some(2), None, Some(1)]), Verdict::Valid);
    assert_eq!(verdict([Some(2), None, Some(2)]), Verdict::Invalid);
}

#[test]
fn the_memory_limit_counts_what_a_state_owns() {
    let limits = Limits {
        memory_bytes: 1 << 20,
        ..Limits::default()
    };
    let report = check(Bag((0..10_000).collect()), &takes((0..100).map(Some)), limits);
    assert!(
        report
            .to_string()
            .starts_with("unknown: the memory limit was reached"),
        "{report}"
    );
}

/// A list, of which `None` reads all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Log(Vec<u32>);

impl Model for Log {
    type Op = Option<u32>;
    type Output = Vec<u32>;

    fn apply(&mut self, op: &Option<u32>) -> Vec<u32> {
        self.0.extend(op);
        if op.is_none() { self.0.clone() } else { Vec::new() }
    }

    fn is_read(op: &Option<u32>) -> bool {
        op.is_none()
    }
}

#[test]
fn a_read_guides_the_search_through_many_concurrent_appends() {
    let mut history = Vec::from_iter((0..30).map(|element| Operation {
        op: Some(element),
        start_ns: 0,
        end: Some((1, Vec::new())),
    }));
    let shuffled = (0..30).map(|at| at * 7 % 30).collect();
    history.push(Operation {
        op: None,
        start_ns: 2,
        end: Some((3, shuffled)),
    });
    let limits = Limits {
        memory_bytes: 4 << 20,
        ..Limits::default()
    };
    check(Log::default(), &history, limits).assert_valid();
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Queue(Vec<u8>);
impl Model for Queue {
    type Op = Option<u8>;
    type Output = Option<u8>;
    fn apply(&mut self, pushed: &Option<u8>) -> Option<u8> {
        self.0.extend(pushed);
        (pushed.is_none() && !self.0.is_empty()).then(|| self.0.remove(0))
    }
}

#[test]
fn a_counterexample_has_the_update_whose_value_was_returned() {
    let recorder = Recorder::new();
    for (op, result) in [(Some(0), None), (Some(1), None), (Some(2), None), (None, Some(1))] {
        recorder.record(op, || result);
    }
    let text = recorder.check(Queue::default()).to_string();
    assert!(
        text.contains("lead to Queue([0, 1]), in which `apply` returns Some(0). One operation among them"),
        "{text}"
    );
}

#[test]
fn the_counterexample_of_a_long_operation_is_where_it_was_last_possible() {
    let recorder = Recorder::new();
    recorder.record(Some(255), || None);
    recorder.record(None, || {
        recorder.record(None, || Some(255));
        for element in 0..200 {
            recorder.record(Some(element), || None);
            recorder.record(None, || Some(element));
        }
        Some(255)
    });
    let text = recorder.check(Queue::default()).to_string();
    assert!(
        text.contains("state can be Queue([255]). The operations shown lead to Queue([])"),
        "{text}"
    );
    assert_eq!(text.matches("  None -> Some(255)").count(), 2, "{text}");
}

#[test]
fn a_history_with_an_operation_that_panicked_does_not_pass() {
    let recorder = Recorder::new();
    recorder.record(Some(0), || None);
    recorder.record(None, || Some(0));
    drop(recorder.begin(Some(1)));
    recorder.check(Queue::default()).assert_valid();
    catch_unwind(|| recorder.record(Some(2), || panic!("a bug in the queue"))).unwrap_err();
    let report = recorder.check(Queue::default());
    assert!(
        report.to_string().starts_with("unknown: Some(2) panicked"),
        "{report}"
    );
    recorder.record(None, || Some(3));
    assert_eq!(recorder.check(Queue::default()).verdict(), Verdict::Invalid);
}
