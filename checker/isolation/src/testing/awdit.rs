//! The small histories with which AWDIT (Møldrup and Pavlogiannis, <https://github.com/lassemoldrup/AWDIT>) tests
//! itself, rewritten, with the verdicts that it expects.

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::history::Outcome;

use crate::{Level, Options, check_levels};

/// Its levels by their names here, the weakest first.
const LEVELS: [&str; 3] = [
    "strong-session-monotonic-atomic-view",
    "strong-session-read-atomic",
    "causal",
];

/// One session per line. Its transactions, such as `r0=1 w2=5`, are separated by bars.
fn calls(sessions: &[&str]) -> Calls {
    let mut calls = Vec::new();
    for (session, txns) in (0..).zip(sessions) {
        for txn in txns.split('|') {
            let step = |op: &str| {
                let (key, value) = op[1..].split_once('=').expect("a key and a value");
                let int = |text: &str| Datum::Int(text.parse().expect("a number"));
                Datum::Vector(vec![Datum::Keyword(op[..1].into()), int(key), int(value)])
            };
            let at = calls.len() as u64;
            calls.push(Call {
                process: Datum::Int(session),
                f: "txn".into(),
                key: None,
                argument: Datum::Nil,
                answer: Some(Datum::Vector(txn.split_whitespace().map(step).collect())),
                outcome: Outcome::Ok,
                invoked_ns: at,
                completed_ns: Some(1_000 + at),
                error: None,
                events: (at, None),
            });
        }
    }
    Calls {
        calls,
        ..Calls::default()
    }
}

#[test]
fn verdicts_are_those_of_awdit() {
    // By how many of the levels hold.
    let cases: [(&str, usize, &[&str]); 9] = [
        ("one after the other", 3, &["w0=0 w1=1", "w0=2", "r0=2 | r1=1"]),
        (
            "long fork",
            3,
            &["w0=0 w1=0", "w0=1 | r0=1 r1=0", "w1=1 | r1=1 r0=0"],
        ),
        ("lost update", 3, &["w0=0", "r0=0 w0=1", "r0=0 w0=2"]),
        (
            "an effect without its cause",
            2,
            &["w0=1 | w0=2", "r0=2 w1=1", "r0=1 r1=1"],
        ),
        (
            "the same over four sessions",
            2,
            &[
                "w0=0 w1=0 w2=0 w3=0 w4=0",
                "r0=0",
                "r2=2 r4=0",
                "r3=0 w2=1 | r1=0 | w2=2",
                "r2=1 | r2=0 | r2=0",
            ],
        ),
        (
            "a part of a transaction",
            1,
            &["w0=1 w1=1", "w0=2 w1=2", "w2=2", "r0=1 r1=2 r2=2"],
        ),
        ("two reads of one key", 1, &["w0=0", "w0=1", "r0=0 r0=1"]),
        (
            "two reads of one key among others",
            1,
            &[
                "w0=0 w1=0 w2=0 w3=0 w4=0",
                "r0=0",
                "r2=1 r2=2",
                "w2=1 | r1=0 | w2=2",
                "r2=1 | r2=0 r2=1",
            ],
        ),
        ("a circle of reads", 0, &["r1=1 | w0=0", "r0=0 | w1=1"]),
    ];
    for (name, held, sessions) in cases {
        let report = check_levels(&calls(sessions), &Options::default()).expect("they are transactions");
        for (at, level) in LEVELS.iter().enumerate() {
            let level: Level = level.parse().expect("a level");
            let expected = if at < held {
                ClaimVerdict::Valid
            } else {
                ClaimVerdict::Invalid
            };
            assert_eq!(report.verdict(level), Some(expected), "{name}: {level}");
        }
    }
}

/// AWDIT takes what was there at first for the writes of one more transaction, which may come after others, and calls this causal. Here
/// nothing comes before it.
#[test]
fn rereading_the_initial_value_is_a_violation() {
    let mut calls = calls(&["w0=1", "r0=1 | r0=0"]);
    calls.initial = Some(Datum::Int(0));
    let report = check_levels(&calls, &Options::default()).expect("they are transactions");
    for (level, expected) in
        LEVELS
            .iter()
            .zip([ClaimVerdict::Valid, ClaimVerdict::Valid, ClaimVerdict::Invalid])
    {
        let level: Level = level.parse().expect("a level");
        assert_eq!(report.verdict(level), Some(expected), "{level}");
    }
}
