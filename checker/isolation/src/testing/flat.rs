//! Histories that are read into flat arrays, against the same read as calls.

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::codec::{Content, Format, read_bytes, read_transactions};
use splitbrain_checker::history::Outcome;

use super::generate::{Objects, garble, history};
use super::{TestOp, Txn, cases};
use crate::{Level, Options, check_level, check_transactions};

/// The events of a history, as Jepsen writes them.
fn text(txns: &[Txn]) -> String {
    let value = |txn: &Txn, is_result: bool| {
        let step = |micro_op: &TestOp| match micro_op {
            TestOp::List(key, _) | TestOp::Read(key, _) if !is_result => format!("[:r {key} nil]"),
            micro_op => micro_op.datum().to_string(),
        };
        txn.ops.iter().map(step).collect::<Vec<_>>().join(" ")
    };
    let event = |txn: &Txn, kind: &str, time: u64| {
        let value = value(txn, kind == "ok");
        let process = txn.process;
        format!("{{:type :{kind}, :f :txn, :value [{value}], :time {time}, :process {process}}}\n")
    };
    let mut events: Vec<(u64, String)> = Vec::new();
    for txn in txns {
        let kind = match txn.outcome {
            Outcome::Ok => "ok",
            Outcome::Fail => "fail",
            Outcome::Info => "info",
        };
        events.push((txn.start, event(txn, "invoke", txn.start)));
        events.push((txn.end, event(txn, kind, txn.end)));
    }
    events.sort();
    events.into_iter().map(|(_, event)| event).collect()
}

#[test]
fn flat_histories_get_the_same_verdicts_as_calls() {
    let (mut flat, mut violated) = (0, 0);
    let all: Vec<Level> = Level::all().collect();
    for seed in 0..cases(600) {
        for objects in [Objects::Lists, Objects::Registers, Objects::Both] {
            let mut history = history(seed, objects, 6);
            if seed % 2 == 0 {
                garble(seed, &mut history);
            }
            let text = text(&history);
            let read = read_bytes(text.as_bytes(), Format::JepsenEdn, "test").expect("it is a history");
            let Content::Calls(calls) = read.content else {
                panic!("{text}");
            };
            let Some(txns) = read_transactions(text.as_bytes()) else {
                continue;
            };
            let level = all[seed as usize % all.len()];
            let expected = check_level(&calls, level, &Options::default()).expect("they are transactions");
            let Some(found) = check_transactions(&txns, level, &Options::default()) else {
                continue;
            };
            assert_eq!(found.levels, expected.levels, "{level}\n{text}");
            assert_eq!(found.groups, expected.groups, "{text}");
            let is_reported = found.anomalies.iter().any(|anomaly| anomaly.breaks(level));
            assert_eq!(
                found.verdict(level) == Some(ClaimVerdict::Invalid),
                is_reported,
                "{level}\n{text}"
            );
            flat += 1;
            violated += u64::from(!found.anomalies.is_empty());
        }
    }
    // Else the test would say little.
    assert!(
        flat > cases(600) && violated > cases(600) / 10,
        "{flat} flat, {violated} broken"
    );
}
