//! Each printed cycle has the shape of its name, by a classification that reads only the drawing.

use super::generate::{Objects, history};
use super::{Shown, calls, cases};
use crate::{Anomaly, Level, Options, check_level, check_levels};
use splitbrain_checker::ClaimVerdict;

/// Adya's names for a cycle of these dependencies, with Elle's suffix.
fn names(edges: &[&str]) -> Vec<String> {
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
    let order = ["realtime", "process"]
        .into_iter()
        .find(|order| edges.contains(order));
    let suffix = order.map_or(String::new(), |order| format!("-{order}"));
    names.iter().map(|name| format!("{name}{suffix}")).collect()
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
            let is_right = edges.is_empty() || names(&edges).contains(&anomaly.to_string());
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
