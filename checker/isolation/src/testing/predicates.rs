//! Predicate reads, compared with executing the transactions in every order.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::Calls;
use splitbrain_checker::codec::{Content, Format, read_bytes};
use splitbrain_checker::history::Outcome;

use super::cases;
use super::execution::permutations;
use crate::{Isolation, Level, Options, Order, Report, check_level, check_levels};

type Table = BTreeMap<u32, i64>;

#[derive(Clone, Debug)]
enum Step {
    Write(u32, Option<i64>),
    Read(u32, Option<i64>),
    /// The rows whose value has this remainder modulo 2, or all.
    Select(Option<i64>, Table),
}

#[derive(Clone, Debug)]
struct Txn {
    process: u32,
    start: u32,
    end: u32,
    outcome: Outcome,
    steps: Vec<Step>,
}

impl Txn {
    fn writes(&self) -> impl Iterator<Item = (u32, Option<i64>)> {
        self.steps.iter().filter_map(|step| match step {
            Step::Write(key, value) => Some((*key, *value)),
            _ => None,
        })
    }
}

fn apply(table: &mut Table, (key, value): (u32, Option<i64>)) {
    match value {
        Some(value) => table.insert(key, value),
        None => table.remove(&key),
    };
}

fn select(table: &Table, remainder: Option<i64>) -> Table {
    let mut rows = table.clone();
    rows.retain(|_, value| remainder.is_none_or(|it| *value % 2 == it));
    rows
}

/// Transactions that commit in turn, each with an arbitrary snapshot. Some steps use another.
fn generate(random: &mut ChaCha8Rng) -> Vec<Txn> {
    let mut below = |bound: usize| random.next_u32() % bound as u32;
    let (mut tables, mut txns, mut serial) = (vec![Table::new()], Vec::<Txn>::new(), 0);
    let repeats = below(4) == 0;
    for at in 0..3 + below(3) {
        let mut snapshot = tables.len() - 1 - below(tables.len().min(3)) as usize;
        let outcome = [Outcome::Info, Outcome::Fail]
            .get(below(14) as usize)
            .copied()
            .unwrap_or(Outcome::Ok);
        let (start, end) = (
            100 + 20 * at - 20 * below(3) + at,
            110 + 20 * at + 20 * below(2) + at,
        );
        let last = |process: &u32| txns.iter().rfind(|it| it.process == *process);
        let is_free =
            |process: &u32| last(process).is_none_or(|it| it.end < start && it.outcome != Outcome::Info);
        let process = (below(2)..).find(is_free).unwrap();
        let mut txn = Txn {
            process,
            start,
            end,
            outcome,
            steps: Vec::new(),
        };
        for _ in 0..=below(3) {
            if below(3) == 0 {
                snapshot = below(tables.len()) as usize;
            }
            let mut table = tables[snapshot].clone();
            txn.writes().for_each(|write| apply(&mut table, write));
            let (key, remainder) = (below(3), [None, Some(0), Some(1)][below(3) as usize]);
            serial += 1;
            txn.steps.push(match below(8) {
                0..3 => Step::Write(
                    key,
                    Some(if repeats { 0 } else { 2 * serial } + i64::from(below(2))),
                ),
                3 if below(2) == 0 => Step::Write(key, None),
                3 | 4 => Step::Read(key, table.get(&key).copied()),
                _ => Step::Select(remainder, select(&table, remainder)),
            });
        }
        if outcome == Outcome::Ok || (outcome == Outcome::Info && below(2) == 0) {
            let mut table = tables[tables.len() - 1].clone();
            txn.writes().for_each(|write| apply(&mut table, write));
            tables.push(table);
        }
        txns.push(txn);
    }
    txns
}

fn edn(txns: &[Txn]) -> String {
    let value = |value: &Option<i64>| value.map_or("nil".to_owned(), |it| it.to_string());
    let step = |step: &Step| match step {
        Step::Write(key, None) => format!("[:delete {key}]"),
        Step::Write(key, written) => format!("[:w {key} {}]", value(written)),
        Step::Read(key, read) => format!("[:r {key} {}]", value(read)),
        Step::Select(remainder, rows) => {
            let predicate = remainder.map_or(":true".to_owned(), |it| format!("[:mod 2 {it}]"));
            format!("[:rp {predicate} {}]", format!("{rows:?}").replace(':', ""))
        }
    };
    let mut events = Vec::new();
    for txn in txns {
        let steps = Vec::from_iter(txn.steps.iter().map(step)).join(" ");
        for (time, kind) in [
            (txn.start, "invoke".to_owned()),
            (txn.end, format!("{:?}", txn.outcome).to_lowercase()),
        ] {
            events.push((
                time,
                format!(
                    "{{:time {time}, :process {}, :type :{kind}, :f :txn, :value [{steps}]}}\n",
                    txn.process
                ),
            ));
        }
    }
    events.sort();
    events.into_iter().map(|(_, line)| line).collect()
}

fn parse(text: &str, format: Format) -> Calls {
    match read_bytes(text.as_bytes(), format, "history").unwrap().content {
        Content::Calls(calls) => calls,
        _ => unreachable!(),
    }
}

/// Whether each read of a transaction returns its result on this snapshot. With `allows_phantoms`, a predicate may omit the rows
/// that the transaction has not written.
fn is_explained(txn: &Txn, mut table: Table, allows_phantoms: bool) -> bool {
    let mut own = Vec::new();
    txn.steps.iter().all(|step| match step {
        Step::Write(key, value) => {
            apply(&mut table, (*key, *value));
            own.push(*key);
            true
        }
        Step::Read(key, value) => table.get(key) == value.as_ref(),
        Step::Select(remainder, rows) => {
            let mut expected = select(&table, *remainder);
            expected.retain(|key, _| !allows_phantoms || own.contains(key) || rows.contains_key(key));
            expected == *rows
        }
    })
}

/// Whether the transactions can commit in some order, each with a snapshot that the level allows.
fn holds(txns: &[Txn], level: Level) -> bool {
    let precedes = |one: &Txn, other: &Txn| {
        let is_ordered =
            level.order == Order::RealTime || (level.order == Order::Session && one.process == other.process);
        is_ordered && one.outcome == Outcome::Ok && one.end < other.start
    };
    // An indeterminate transaction that did not commit is equivalent to one that commits last.
    let committed = Vec::from_iter((0..txns.len()).filter(|at| txns[*at].outcome != Outcome::Fail));
    permutations(&committed).iter().any(|order| {
        let mut tables = vec![Table::new()];
        order.iter().enumerate().all(|(place, txn)| {
            let txn = &txns[*txn];
            let must_see = |other: &Txn| {
                level.isolation != Isolation::SnapshotIsolation
                    || precedes(other, txn)
                    || other
                        .writes()
                        .any(|(key, _)| txn.writes().any(|(own, _)| own == key))
            };
            let oldest = order[..place]
                .iter()
                .rposition(|other| must_see(&txns[*other]))
                .map_or(0, |at| at + 1);
            let allows_phantoms = level.isolation == Isolation::RepeatableRead;
            let has_snapshot = txn.outcome == Outcome::Info
                || tables[oldest..]
                    .iter()
                    .any(|it| is_explained(txn, it.clone(), allows_phantoms));
            let mut table = tables[place].clone();
            txn.writes().for_each(|write| apply(&mut table, write));
            tables.push(table);
            has_snapshot && !order[place..].iter().any(|later| precedes(&txns[*later], txn))
        })
    })
}

#[test]
fn the_strong_levels_agree_with_executing_every_order() {
    let mut verdicts = BTreeMap::<_, u32>::new();
    for seed in 0..cases(1_500) {
        let txns = generate(&mut ChaCha8Rng::seed_from_u64(seed));
        let (text, options) = (edn(&txns), Options::default());
        let calls = parse(&text, Format::JepsenEdn);
        let all = check_levels(&calls, &options).unwrap();
        for level in Level::all()
            .filter(|it| it.isolation.has_schedule() && it.isolation != Isolation::CursorStability)
        {
            let is_held = holds(&txns, level);
            let expected = Some(if is_held {
                ClaimVerdict::Valid
            } else {
                ClaimVerdict::Invalid
            });
            for report in [&all, &check_level(&calls, level, &options).unwrap()] {
                assert_eq!(
                    report.verdict(level),
                    expected,
                    "seed {seed}, {level}\n{text}{report:#?}"
                );
                let is_named = report.anomalies.iter().any(|it| it.breaks(level));
                assert_eq!(is_named, !is_held, "seed {seed}, {level}\n{text}{report:#?}");
            }
            *verdicts.entry((level.isolation, is_held)).or_default() += 1;
        }
    }
    assert!(
        verdicts.len() == 6 && verdicts.values().all(|it| *it > 100),
        "{verdicts:?}"
    );
}

/// Checks transactions that all overlap, after an optional `:init` operation.
fn concurrent(init: &str, txns: &[(&str, &str)]) -> Report {
    let event = |process: usize, kind: &str, f: &str, value: &str| {
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    let mut text = String::from_iter(
        ["invoke", "ok"]
            .iter()
            .filter(|_| !init.is_empty())
            .map(|kind| event(9, kind, "init", init)),
    );
    text.extend(
        txns.iter()
            .enumerate()
            .map(|(process, (_, steps))| event(process, "invoke", "txn", steps)),
    );
    text.extend(
        txns.iter()
            .enumerate()
            .map(|(process, (kind, steps))| event(process, kind, "txn", steps)),
    );
    check_levels(&parse(&text, Format::JepsenEdn), &Options::default()).unwrap()
}

fn weakest_violated(report: &Report) -> Vec<&'static str> {
    report.weakest_violated().into_iter().map(Level::name).collect()
}

#[test]
fn write_skew_through_a_predicate_violates_only_serializability() {
    let report = concurrent(
        "",
        &[
            ("ok", "[[:rp [:= 7] {}] [:insert :x 7]]"),
            ("ok", "[[:rp [:between 5 9] {}] [:insert :y 7]]"),
        ],
    );
    assert_eq!(weakest_violated(&report), ["serializable"]);
    let [anomaly] = &report.anomalies[..] else {
        panic!("{report:?}")
    };
    assert_eq!(anomaly.known_as(), Some("write skew through a predicate"));
    let expected = [
        "T1 did not find row :y by [:= 7] before T2 wrote 7 to :y",
        "T2 did not find row :x by [:between 5 9] before T1 wrote 7 to :x",
    ];
    assert_eq!(anomaly.steps, expected);
}

#[test]
fn a_phantom_is_allowed_by_repeatable_read() {
    let report = concurrent(
        "",
        &[
            ("ok", "[[:rp :true {}] [:rp :true {:x 1}]]"),
            ("ok", "[[:insert :x 1]]"),
        ],
    );
    assert_eq!(
        weakest_violated(&report),
        ["parallel-snapshot-isolation", "causal"]
    );
    assert!(
        report
            .strongest_held()
            .contains(&"strong-repeatable-read".parse().unwrap())
    );
    assert!(
        report.anomalies.iter().any(|it| it.known_as() == Some("phantom")),
        "{report:?}"
    );
}

#[test]
fn every_transaction_sees_the_initial_rows() {
    let report = concurrent("{:x 1}", &[("ok", "[[:rp [:< 2] {}]]")]);
    assert_eq!(report.anomalies[0].to_string(), "predicate-read-miss");
    assert_eq!(report.anomalies[0].calls, [1]);
    let each_sees_the_other = [
        ("ok", "[[:rp [:= 1] {}] [:w :y 4]]"),
        ("ok", "[[:rp [:= 2] {}] [:delete :x]]"),
    ];
    assert_eq!(
        weakest_violated(&concurrent("{:x 1, :y 2}", &each_sees_the_other)),
        ["read-committed"]
    );
}

#[test]
fn an_update_of_an_indeterminate_transaction_may_have_matched_no_row() {
    let reader = ("ok", "[[:r :x 1] [:r :y nil]]");
    assert_eq!(
        concurrent("", &[("info", "[[:insert :x 1] [:update :y 2]]"), reader]).strongest_held(),
        [Level::STRICT]
    );
    let report = concurrent("", &[("ok", "[[:insert :x 1] [:update :y 2]]"), reader]);
    assert_eq!(weakest_violated(&report), ["monotonic-atomic-view"]);
}

#[test]
fn the_writes_of_an_indeterminate_transaction_that_were_read_are_atomic() {
    let report = |last| {
        let (write, first) = ("[[:insert :x 1] [:update :y 2]]", "[[:rp :true {:x 1}]]");
        concurrent("", &[("info", write), ("ok", first), ("ok", last)])
    };
    assert_eq!(report("[[:r :x 1]]").strongest_held(), [Level::STRICT]);
    let strict = report("[[:rp :true {:x 1, :y 2}]]").verdict(Level::STRICT);
    assert_eq!(strict, Some(ClaimVerdict::Invalid));
}

#[test]
fn a_returned_row_must_match() {
    let report = concurrent("{:x 1}", &[("ok", "[[:rp [:> 1] {:x 1}]]")]);
    assert_eq!(
        report.anomalies[0].steps,
        ["T1 found row :x with the value 1 by [:> 1], which does not match it"]
    );
}

#[test]
fn json_may_quote_the_keys_of_rows() {
    for rows in [r#"{"3": 7}"#, "[[3, 7]]"] {
        let events = [
            r#"[["insert", 3, 7]]"#.to_owned(),
            format!(r#"[["rp", true, {rows}]]"#),
        ]
        .map(|steps| {
            String::from_iter(["invoke", "ok"].map(|kind| {
                format!(r#"{{"process": 0, "type": "{kind}", "f": "txn", "value": {steps}}}"#) + "\n"
            }))
        });
        let report = check_levels(&parse(&events.concat(), Format::ElleJson), &Options::default()).unwrap();
        assert_eq!(report.strongest_held(), [Level::STRICT]);
    }
}

#[test]
fn an_unsupported_predicate_is_rejected_with_the_supported_ones() {
    for (steps, expected) in [
        ("[[:rp [:like \"a%\"] {}]]", "[:between low high]"),
        ("[[:rp [:< 2] {}] [:insert 1 1.5]]", "compares integers"),
    ] {
        let text = String::from_iter(
            ["invoke", "ok"].map(|kind| format!("{{:process 0, :type :{kind}, :f :txn, :value {steps}}}\n")),
        );
        let bad = check_levels(&parse(&text, Format::JepsenEdn), &Options::default()).unwrap_err();
        assert!(bad.why.contains(expected), "{bad:?}");
    }
}

#[test]
fn a_completion_may_omit_the_writes_that_matched_no_row() {
    for step in ["[:insert 1 5]", "[:update 1 5]", "[:delete 1]"] {
        let text = format!(
            "{{:process 0, :type :invoke, :f :txn, :value [[:w 1 4] {step} [:r 1 nil]]}}
             {{:process 0, :type :ok, :f :txn, :value [[:w 1 4] [:r 1 4]]}}"
        );
        let report = check_levels(&parse(&text, Format::JepsenEdn), &Options::default()).unwrap();
        assert_eq!(report.strongest_held(), [Level::STRICT], "{step}");
    }
}

#[test]
fn a_row_that_is_returned_twice_is_an_anomaly() {
    let report = concurrent("{:x 1}", &[("ok", "[[:rp :true [[:x 1] [:x 1]]]]")]);
    assert_eq!(report.anomalies[0].steps, ["T1 found row :x twice by :true"]);
}

#[test]
fn a_dirty_predicate_read_is_shown_with_its_writer() {
    let report = concurrent(
        "{:x 4}",
        &[("ok", "[[:rp [:mod 2 0] {}]]"), ("fail", "[[:w :x 5]]")],
    );
    assert_eq!(report.anomalies[0].calls, [1, 2]);
    assert!(report.anomalies[0].steps[0].ends_with("T2 wrote 5, which does not, but aborted"));
}

#[test]
fn an_ambiguous_phantom_is_named_after_the_weakest_level_that_it_violates() {
    let mut text = String::new();
    for (process, steps) in ["[:w 1 1]", "[:rp [:< 10] {}]", "[:w 1 12]"].iter().enumerate() {
        for kind in ["invoke", "ok"] {
            text += &format!("{{:process {process}, :type :{kind}, :f :txn, :value [{steps}]}}\n");
        }
    }
    let report = check_level(
        &parse(&text, Format::JepsenEdn),
        Level::STRICT,
        &Options::default(),
    )
    .unwrap();
    assert_eq!(
        report.anomalies[0].to_string(),
        "G-single-predicate-realtime",
        "{report:#?}"
    );
}
