//! Each printed cycle has the shape of its name, by a classification that reads only the drawing.

use super::generate::{Objects, history};
use super::{Shown, TestOp, calls, cases};
use crate::{Anomaly, Level, Options, check_level, check_levels};
use splitbrain_checker::ClaimVerdict;

/// Adya's names for a cycle of these dependencies, with Elle's suffix. The evidence for an order of writes can add one.
fn names(edges: &[&str], has_evidence: bool) -> Vec<String> {
    let is_rw = |at: usize| edges[at % edges.len()] == "rw";
    let names: &[&str] = match (0..edges.len()).filter(|at| is_rw(*at)).count() {
        0 if edges.contains(&"wr") => &["G1c"],
        // Among transactions of unknown outcome, only read committed forbids it.
        0 => &["G0", "G1c"],
        1 if edges.len() == 2 && edges.contains(&"ww") => &["G-single", "lost-update"],
        1 => &["G-single"],
        _ if (0..edges.len()).any(|at| is_rw(at) && is_rw(at + 1)) => &["G2-item"],
        _ => &["G-nonadjacent"],
    };
    let suffixes = ["", "-process", "-realtime"];
    let drawn = suffixes
        .iter()
        .rposition(|it| edges.contains(&it.trim_start_matches('-')))
        .unwrap_or(0);
    let suffixes = &suffixes[drawn..if has_evidence { suffixes.len() } else { drawn + 1 }];
    names
        .iter()
        .flat_map(|name| suffixes.iter().map(move |suffix| format!("{name}{suffix}")))
        .collect()
}

#[test]
fn every_printed_cycle_is_of_the_named_kind() {
    let strong: Vec<Level> = Level::all().filter(|level| !level.isolation.is_quick()).collect();
    let (mut printed, mut unprinted) = (0, 0);
    for seed in 0..cases(6000) {
        let objects = [Objects::Lists, Objects::Registers, Objects::Both][seed as usize % 3];
        let txns = history(seed, objects, 8);
        let (calls, level) = (calls(&txns), strong[seed as usize / 3 % strong.len()]);
        let report = check_level(&calls, level, &Options::default()).expect("they are transactions");
        if report.anomalies.is_empty() {
            continue;
        }
        let all = check_levels(&calls, &Options::default()).expect("they are transactions");
        let is_cycle =
            |anomaly: &&Anomaly| anomaly.steps.len() > 1 && anomaly.to_string().starts_with(['G', 'l']);
        for anomaly in report.anomalies.iter().chain(&all.anomalies).filter(is_cycle) {
            let edges: Vec<&str> = anomaly.dependencies().map(|(_, edge)| edge).collect();
            let has_evidence = anomaly.steps.iter().any(|step| step.contains("because"));
            let is_right = edges.is_empty() || names(&edges, has_evidence).contains(&anomaly.to_string());
            let is_true = all
                .levels
                .iter()
                .all(|(level, verdict)| !anomaly.breaks(*level) || *verdict == ClaimVerdict::Invalid);
            assert!(
                is_right && is_true,
                "{level}, seed {seed}: {anomaly:#?}\n{}",
                Shown(&txns)
            );
            *(if edges.is_empty() {
                &mut unprinted
            } else {
                &mut printed
            }) += 1;
        }
    }
    assert!(
        printed > 1000 && unprinted * 12 < printed,
        "{printed} cycles were drawn, and {unprinted} were not"
    );
}

#[test]
fn a_missed_write_is_named_after_real_time_only_if_it_depends_on_it() {
    let level: Level = "strong-causal".parse().expect("it is a level");
    for (txns, name) in [
        ("p1 [[:w :k 4]]\np1 [[:r :k nil]]", "causality-violation-process"),
        (
            "p1 0-1 [[:w :k 4]]\np2 2-3 [[:r :k nil]]",
            "causality-violation-realtime",
        ),
    ] {
        let calls = cases::calls(txns);
        let report = check_level(&calls, level, &Options::default()).expect("they are transactions");
        let names = Vec::from_iter(report.anomalies.iter().map(ToString::to_string));
        assert_eq!(names, [name]);
    }
}

/// The counterexample is complete, and no sentence lacks its reason.
#[test]
fn the_transactions_of_a_cycle_violate_the_level_by_themselves() {
    let levels = Vec::from_iter(Level::all());
    let mut checked = 0;
    for seed in 0..cases(6000) {
        let txns = history(seed, Objects::Registers, 8);
        let level = levels[seed as usize % levels.len()];
        let report = check_level(&calls(&txns), level, &Options::default()).expect("they are transactions");
        for anomaly in report.anomalies.iter().filter(|it| it.steps.len() > 1) {
            let is_shown = |at: &usize| anomaly.calls.contains(&(*at as u32));
            let mut part = Vec::from_iter((0..txns.len()).filter(is_shown).map(|at| txns[at].clone()));
            let ops = Vec::from_iter(part.iter().flat_map(|txn| txn.ops.clone()));
            // A read of a transaction that is not shown is no evidence.
            let is_evidence = |op: &TestOp| !matches!(op, TestOp::Read(key, Some(value)) if !ops.contains(&TestOp::Write(*key, *value)));
            part.iter_mut().for_each(|txn| txn.ops.retain(is_evidence));
            let alone =
                check_level(&calls(&part), level, &Options::default()).expect("they are transactions");
            let is_explained = anomaly.steps.iter().all(|step| !step.contains("precedes"));
            assert!(
                is_explained && alone.verdict(level) == Some(ClaimVerdict::Invalid),
                "{level}, seed {seed}: {anomaly:#?}\n{}",
                Shown(&txns)
            );
            checked += 1;
        }
    }
    assert!(checked > 300, "{checked}");
}

#[test]
fn write_skew_names_the_real_time_order_that_it_relies_on() {
    let txns = "p1 0-1 [[:w :a 1]]\np2 2-5 [[:r :a 1] [:w :b 1]]\np3 3-6 [[:r :b nil] [:w :a 2]]";
    let report =
        check_level(&cases::calls(txns), Level::STRICT, &Options::default()).expect("they are transactions");
    let [anomaly] = &report.anomalies[..] else {
        panic!("{report:?}")
    };
    assert_eq!(
        (&*anomaly.to_string(), anomaly.known_as()),
        ("G2-item-realtime", Some("write skew"))
    );
    assert_eq!(anomaly.calls, [1, 2, 0]);
    assert_eq!(
        anomaly.steps[0],
        "T1 read 1 from :a before T2 wrote 2 to :a, because T3 wrote 1 to :a, and T3 had returned before T2 began"
    );
}

#[test]
fn an_order_of_appends_names_the_read_that_shows_it() {
    let txns = "p1 [[:append :x 1] [:append :y 2]]\np2 [[:append :x 2] [:append :y 1]]\np3 [[:r :x [1 2]]]\np4 [[:r :y [1 2]]]";
    let level = "read-committed".parse().expect("it is a level");
    let report = check_level(&cases::calls(txns), level, &Options::default()).expect("they are transactions");
    let anomaly = &report.anomalies[0];
    assert_eq!(anomaly.calls.len(), 4);
    assert!(
        anomaly
            .steps
            .iter()
            .all(|step| step.contains(", because T") && step.contains("read [1 2]")),
        "{anomaly:?}"
    );
}
