//! Tests the sentence that explains why a history is not linearizable, on small anomalies.

use splitbrain_checker::Verdict;
use splitbrain_checker::codec::{Content, Format, read_from};
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::CallsCounterexample;
use splitbrain_checker::model::{BuiltIn, check_calls, expand_drains};

/// Ops like `0 1-2 add 5` or `1 3-4 read -> #{5}`, separated by `;`: process, start and end in milliseconds, function,
/// argument, result. `1!2` failed, and `1-` is indeterminate.
fn edn(ops: &str) -> String {
    let mut events: Vec<(u64, String)> = Vec::new();
    for op in ops.split(';') {
        let [process, time, call] = op.trim().splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{op}");
        };
        let (call, result) = call
            .split_once(" -> ")
            .map_or((call, None), |(call, result)| (call, Some(result)));
        let (f, argument) = call.split_once(' ').unwrap_or((call, "nil"));
        let (from, to) = time.split_once(['-', '!']).expect("a time");
        let mut event = |kind: &str, time: &str, value: &str| {
            let ms: u64 = time.parse().unwrap();
            let event =
                format!("{{:process {process} :type :{kind} :f :{f} :value {value} :time {ms}000000}}\n");
            events.push((ms, event));
        };
        event("invoke", from, argument);
        match to {
            "" => {}
            to if time.contains('!') => event("fail", to, argument),
            to => event("ok", to, result.unwrap_or(argument)),
        }
    }
    events.sort_by_key(|(ms, _)| *ms);
    events.into_iter().map(|(_, event)| event).collect()
}

fn verdict(model: BuiltIn, ops: &str) -> Verdict<CallsCounterexample> {
    let read = read_from(edn(ops).as_bytes(), Some(Format::JepsenEdn), "history").unwrap();
    let Content::Calls(mut calls) = read.content else {
        panic!("no calls")
    };
    expand_drains(&mut calls).unwrap();
    check_calls(&calls, model, &Options::default()).unwrap().verdict
}

/// The reason, which a second algorithm must confirm.
fn reason(model: BuiltIn, ops: &str) -> String {
    match verdict(model, ops) {
        Verdict::Invalid(found) if found.verified => found.reason,
        verdict => panic!("{ops}: {verdict:?}"),
    }
}

#[test]
fn reasons_describe_the_violation() {
    use BuiltIn::*;
    let returned = [
        (
            Set,
            "0 0-1 add 1; 0 2-3 add 2; 1 4-5 read -> #{1}",
            "process 1's read lacks 2, but process 0's add 2 had returned 1.0 ms before the read began, and no op removed it since",
        ),
        (
            Set,
            "0 0-1 add 1; 0 2- add 2; 1 4-5 read -> #{1 2}; 1 6-7 read -> #{1}",
            "process 1's read lacks 2, but process 1 had found it 1.0 ms before the read began, and no op removed it since",
        ),
        (
            Set,
            "0 0-1 add 1; 1 2!3 add 2; 1 4-5 read -> #{1 2}",
            "process 1's read has 2, but process 1's add 2 failed",
        ),
        (
            Set,
            "0 0-1 add 1; 1 4-5 read -> #{1 2}; 2 8-9 add 2",
            "process 1's read has 2, but process 2's add 2 began only 3.0 ms after the read had returned",
        ),
        (
            Set,
            "0 0-1 add 1; 1 4-5 read -> #{1 2}",
            "process 1's read has 2, but no op ever added it",
        ),
        (
            Set,
            "0 0-1 add 1; 0 2-3 remove 1; 0 4-5 add 2; 1 6-7 read -> #{1 2}",
            "process 1's read has 1, but process 0's remove 1 had returned 3.0 ms before the read began, and no op added it since",
        ),
        (
            Set,
            "0 0-1 add 1; 1 6-7 contains 1 -> false",
            "process 1 did not find 1 in the set, but process 0's add 1 had returned 5.0 ms before the contains began, and no op removed it since",
        ),
        (
            Set,
            "0 0-9 add 1; 1 0-9 add 2; 2 1-7 read -> #{1}; 3 1-8 read -> #{2}",
            "process 3's read has 2 and lacks 1, process 2's has 1 and lacks 2, and neither was removed",
        ),
        (
            ListAppend,
            "1 2-3 txn [[:append :x 2] [:append :y 3] [:append :y 4] [:append :y 5] [:append :y 6]]; 2 4-5 txn [[:r :x nil]] -> [[:r :x []]]",
            "process 2's read of :x lacks 2, but process 1's transaction, which appended it, had returned 1.0 ms before the transaction began",
        ),
        (
            ListAppend,
            "0 0-9 txn [[:append :x 1] [:append :x 2]]; 1 1-8 txn [[:r :x nil]] -> [[:r :x [1]]]",
            "process 1 saw only part of what process 0's txn [[:append :x 1] [:append :x 2]] appended to :x",
        ),
        (
            MultiRegister,
            "0 0-1 txn [[:w :x 1] [:w :x 2]]; 1 2-3 txn [[:r :x nil]] -> [[:r :x 1]]",
            "process 1 read 1 from :x, which process 0's txn [[:w :x 1] [:w :x 2]] had overwritten itself \
             before it completed",
        ),
        (
            MultiRegister,
            "1 2-3 txn [[:r :x nil] [:w :x 5]] -> [[:r :x 5] [:w :x 5]]",
            "process 1 read 5 from :x before it wrote that value itself, and no other op left it there",
        ),
        (
            Queue,
            "0 0-1 enqueue 5; 0 2-3 enqueue 5; 1 4-5 dequeue -> 5; 2 6-7 dequeue -> 5; 3 8-9 dequeue -> 5",
            "process 3 dequeued 5, and others had 2 times, though it had been enqueued only 2 times by then",
        ),
        (
            ListAppend,
            "0 0-1 txn [[:append :x 1]]; 1 2-3 txn [[:append :x 2]]; 2 4-5 txn [[:r :x nil]] -> [[:r :x [1]]]",
            "process 2's read of :x lacks 2, but process 1's txn [[:append :x 2]] had returned 1.0 ms before the transaction began",
        ),
        (
            ListAppend,
            "0 0-9 txn [[:append :x 1]]; 1 0-9 txn [[:append :x 2]]; 2 1-3 txn [[:r :x nil]] -> [[:r :x [1 2]]]; 2 4-5 txn [[:r :x nil]] -> [[:r :x [2 1]]]",
            "process 2's read of :x has 2 at position 1, where another read, of process 2, has 1, though a \
             list only grows at its end",
        ),
        (
            ListAppend,
            "0 0!1 txn [[:append :x 1]]; 2 4-5 txn [[:r :x nil]] -> [[:r :x [1]]]",
            "process 2's read of :x has 1, but process 0's txn [[:append :x 1]] failed",
        ),
        (
            ListAppend,
            "0 0-1 txn [[:append :x 1]]; 0 2-3 txn [[:append :x 2]]; 2 4-5 txn [[:r :x nil]] -> [[:r :x [2 1]]]",
            "process 2's read of :x has 2 before 1, though process 0's txn [[:append :x 1]] had returned before process 0's txn [[:append :x 2]] began",
        ),
        (
            ListAppend,
            "0 0-1 txn [[:append :x 1]]; 2 4-5 txn [[:r :x nil]] -> [[:r :x [1 1]]]",
            "process 2's read of :x has 1 twice, though it was appended only once",
        ),
        (
            ListAppend,
            "0 0-5 txn [[:append :x 1] [:append :y 1]]; 2 1-4 txn [[:r :x nil] [:r :y nil]] -> [[:r :x [1]] [:r :y nil]]",
            "process 2 saw what process 0's txn [[:append :x 1] [:append :y 1]] appended to :x, but not \
             what it appended to :y",
        ),
        (
            Queue,
            "0 0-1 enqueue 1; 1 2-4 dequeue -> 1; 2 3-5 dequeue -> 1",
            "process 2 dequeued 1, and so did process 1, though it had been enqueued only once by then",
        ),
        (
            Queue,
            "0 0-1 enqueue 1; 1 2-4 dequeue -> 7",
            "process 1 dequeued 7, but no op ever enqueued it",
        ),
        (
            Queue,
            "0 0-1 enqueue 1; 1 2-4 dequeue",
            "process 1 found nothing to dequeue, but process 0's enqueue 1 had returned 1.0 ms before the \
             dequeue began, and no op had begun to remove it",
        ),
        (
            FifoQueue,
            "0 0-1 enqueue 1; 0 2-3 enqueue 2; 1 4-5 dequeue -> 2; 1 6-7 dequeue -> 1",
            "process 1 dequeued 2 while 1 was still there, though process 0's enqueue 1 had returned before process 0's enqueue 2 began",
        ),
        (
            FifoQueue,
            "0 0-1 enqueue 1; 1 2-4 dequeue -> 1; 2 3-5 dequeue -> 1",
            "process 2 dequeued 1, and so did process 1, though it had been enqueued only once by then",
        ),
        (
            Stack,
            "0 0-1 push 1; 0 2-3 push 2; 1 4-5 pop -> 1; 1 6-7 pop -> 2",
            "process 1 popped 1 while 2 was still there, though process 0's push 1 had returned before process 0's push 2 began",
        ),
        (
            Lock,
            "0 0-1 acquire; 1 2-3 acquire; 0 4-5 release",
            "process 1 acquired the lock, but process 0's acquire had returned 1.0 ms before the acquire began, and no op released it since",
        ),
        (
            Lock,
            "0 0-1 acquire; 0 2-3 release; 0 4-7 acquire; 1 5-6 acquire",
            "process 0 acquired the lock, and process 1's acquire succeeded at the same time, though no op \
             released it in between",
        ),
        (
            Lock,
            "0 0-1 acquire; 0 2-3 release; 1 5-6 release",
            "process 1 released the lock, but process 0's release had returned 2.0 ms before the release began, and no op acquired it since",
        ),
        (
            Lock,
            "0 0-1 release",
            "process 0 released the lock, but no op ever acquired it",
        ),
        (
            FencedLock,
            "0 0-1 acquire -> 5; 0 2-3 release 5; 1 4-5 acquire -> 4",
            "process 1 got the token 4, which is not greater than all earlier tokens: process 0's acquire \
             -> 5 had returned 3.0 ms before the acquire began",
        ),
        (
            FencedLock,
            "0 0-1 acquire -> 5; 0 2-3 release 4",
            "process 0 released the lock with the token 4, but no op ever got that token",
        ),
        (
            FencedLock,
            "0 0-1 acquire -> 5; 1 2-3 acquire -> 6",
            "process 1 acquired the lock, but process 0's acquire -> 5 had returned 1.0 ms before the acquire began, and no op released it since",
        ),
        (
            Counter,
            "0 0-1 add 5; 1 2- add 2; 2 3-4 read -> 4",
            "process 2 read 4, but the increments up to then sum to at least 5",
        ),
        (
            Counter,
            "0 0-1 add 5; 1 2- add 2; 2 3-4 read -> 8",
            "process 2 read 8, but the increments up to then sum to at most 7",
        ),
        (
            Counter,
            "0 0- add 5; 1 2-3 read -> 5; 2 4-5 read -> 0",
            "process 2 read 0, but it was at least 5: process 1's read -> 5 had returned 1.0 ms before the read began",
        ),
        (
            Kv,
            "0 0-1 put [:x \"a\"]; 1 2-3 append [:x \"b\"]; 2 4-5 get [:x nil] -> [:x \"a\"]",
            "process 2 got \"a\", but process 1's append :x \"b\" had returned 1.0 ms before the get began, and no op wrote that since",
        ),
        (
            Kv,
            "0 0-1 append [:x \"a\"]; 1 2-3 append [:x \"b\"]; 2 2-3 append [:x \"c\"]; 2 4-5 get [:x nil] -> [:x \"ac\"]",
            "process 2 got \"ac\", but process 1's append :x \"b\" had returned 1.0 ms before the get \
             began, and no op replaced it since",
        ),
        (
            Kv,
            "0 0-1 put [:x \"a\"]; 1 2-3 put [:x \"b\"]; 2 4-5 get [:x nil] -> [:x \"a\"]",
            "process 2 got \"a\", but process 1's put :x \"b\" had returned 1.0 ms before the get began, and no op wrote that since",
        ),
        (
            Kv,
            "0 0-1 put [:x \"a\"]; 2 4-5 get [:x nil] -> [:x \"z\"]",
            "process 2 got \"z\", but no op ever wrote that",
        ),
        (
            Register,
            "0 0-1 write :a; 1 2-3 write :b; 2 4-5 read -> :a",
            "process 2 read :a, but process 1's write :b had returned 1.0 ms before the read began, and no op wrote :a since",
        ),
        (
            CasRegister,
            "0 0-1 write :a; 1 2-4 cas [:a :b]; 2 3-5 cas [:a :c]",
            "process 2's cas [:a :c] succeeded, and process 1's cas [:a :b] succeeded at the same time, \
             though no op wrote :a in between",
        ),
        (
            CasRegister,
            "0 0-1 write :a; 1 2-4 cas [:z :b]",
            "process 1's cas [:z :b] succeeded, but no op ever wrote :z",
        ),
        (
            MultiRegister,
            "0 0-1 txn [[:w :x 1] [:w :y 1]]; 1 2-3 txn [[:r :x nil] [:r :y nil]] -> [[:r :x 1] [:r :y nil]]",
            "process 1 read nil from :y, but process 0's txn [[:w :x 1] [:w :y 1]] had returned 1.0 ms before the transaction began, and no op wrote nil to :y since",
        ),
        (
            MultiRegister,
            "0 0-5 txn [[:w :x 1] [:w :y 1]]; 1 2-3 txn [[:r :x nil] [:r :y nil]] -> [[:r :x 1] [:r :y nil]]",
            "process 1 saw what process 0's txn [[:w :x 1] [:w :y 1]] wrote to :x, but saw the earlier \
             value of :y",
        ),
    ];
    let mut wrong = Vec::new();
    for (model, ops, expected) in returned {
        let found = reason(model, ops);
        if found != expected {
            wrong.push(format!("{model}: {ops}\n    {found}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_drain_that_failed_hides_nothing() {
    let lost = "0 0-1 enqueue 1; 0 2-3 enqueue 2; 1 4-5 drain -> [2]; 2 4!6 drain";
    assert!(matches!(verdict(BuiltIn::Queue, lost), Verdict::Invalid(_)));
}

#[test]
fn a_drain_removes_elements_until_there_are_none() {
    let before = "0 0-1 enqueue 1; 0 2-3 enqueue 2; 0 4- enqueue 3; ";
    for (is_valid, drains) in [
        (true, "1 5-9 drain -> [1 2]"),
        // Some of it came out elsewhere, while it was drained.
        (true, "1 5-9 drain -> [2]; 2 5-8 drain -> [1]"),
        (true, "1 5-9 drain -> [3]; 2 5-8 drain -> [1 2]"),
        (true, "1 5-7 drain -> [2]; 2 8-9 dequeue -> 1"),
        (false, "1 5-9 drain -> [2]"),
        (false, "1 5-9 drain -> [1 2 1]"),
        (false, "1 5-9 drain -> [1 2 7]"),
    ] {
        for model in [BuiltIn::Queue, BuiltIn::FifoQueue] {
            let found = verdict(model, &format!("{before}{drains}"));
            let is_fifo = model == BuiltIn::FifoQueue && drains == "1 5-7 drain -> [2]; 2 8-9 dequeue -> 1";
            assert_eq!(
                matches!(found, Verdict::Valid),
                is_valid && !is_fifo,
                "{model}: {drains}: {found:?}"
            );
        }
    }
    assert_eq!(
        reason(BuiltIn::Queue, &format!("{before}1 5-9 drain -> [2]")),
        "process 1 found nothing to dequeue, but process 0's enqueue 1 had returned 4.0 ms before the \
         dequeue began, and no op had begun to remove it"
    );
    let crashed = read_from(edn("0 0- drain").as_bytes(), Some(Format::JepsenEdn), "history").unwrap();
    let Content::Calls(mut calls) = crashed.content else {
        panic!("no calls")
    };
    assert!(expand_drains(&mut calls).is_err());
}

#[test]
fn a_drain_keeps_its_order_unless_other_ops_overlap_it() {
    use BuiltIn::{FifoQueue, Queue, Stack};
    let before = "0 0-1 enqueue 1; 0 2-3 enqueue 2; 3 4- enqueue 3; ";
    for (drains, valid) in [
        ("1 5-9 drain -> [1 2 3]", &[Queue, FifoQueue][..]),
        ("1 5-9 drain -> [2 3 1]", &[Queue, Stack]),
        ("1 5-9 drain -> [1 3 2]", &[Queue]),
        ("1 5-9 drain -> #{1 2}", &[Queue, FifoQueue, Stack]),
        (
            "1 5-9 drain -> [1 2 4]; 0 7-8 enqueue 4",
            &[Queue, FifoQueue, Stack],
        ),
    ] {
        for model in [Queue, FifoQueue, Stack] {
            let found = verdict(model, &format!("{before}{drains}"));
            assert_eq!(
                matches!(found, Verdict::Valid),
                valid.contains(&model),
                "{model}: {drains}"
            );
        }
    }
}

#[test]
fn drains_without_timestamps_keep_their_order() {
    let op = |f: &str, invoked: &str, result: &str| {
        format!(
            "{{:process 0 :type :invoke :f :{f} :value {invoked}}} {{:process 0 :type :ok :f :{f} :value {result}}}\n"
        )
    };
    let round = |[a, b]: [&str; 2], drained| {
        op("enqueue", a, a) + &op("enqueue", b, b) + &op("drain", "nil", drained)
    };
    for (last, is_valid) in [("[3 4]", true), ("[4 3]", false)] {
        let text = round(["1", "2"], "[1 2]") + &round(["3", "4"], last);
        let read = read_from(text.as_bytes(), None, "history").unwrap();
        let Content::Calls(mut calls) = read.content else {
            panic!("no calls")
        };
        expand_drains(&mut calls).unwrap();
        assert!(
            calls
                .calls
                .windows(2)
                .all(|pair| pair[0].completed_ns < Some(pair[1].invoked_ns))
        );
        let found = check_calls(&calls, BuiltIn::FifoQueue, &Options::default())
            .unwrap()
            .verdict;
        assert_eq!(matches!(found, Verdict::Valid), is_valid, "{last}");
        assert!(read.notes.is_empty());
    }
    let overlapped = edn("1 5-9 drain -> [1 2]; 0 7-8 enqueue 2");
    assert_eq!(
        read_from(overlapped.as_bytes(), None, "history")
            .unwrap()
            .notes
            .len(),
        1
    );
}
