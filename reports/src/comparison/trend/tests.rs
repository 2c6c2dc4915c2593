use serde_json::json;

use super::*;
use crate::comparison::{Scenario, SystemResult};
use crate::read_cost::{ReadCost, Role};
use crate::results::{LatencyMs, RunVerdict, StalenessFigures};

/// A night of one read mode, whose system has a new release every time.
fn night(day: usize, outcome: Outcome) -> NightlyComparison {
    let label = format!("kv@{day}");
    let mut cell = Cell {
        outcome,
        ..Cell::not_tested(&label, "sync", "")
    };
    if !matches!(outcome, Outcome::Held | Outcome::NotTested) {
        (cell.refuted, cell.anomaly) = (Some("linearizable".to_owned()), Some("stale-read".to_owned()));
    }
    cell.costs = vec![ReadCost {
        round_trips: Some(1.0),
        bytes: Some(600),
        ..ReadCost::new("sync", Role::Leader)
    }];
    let verdict = if outcome == Outcome::Violation {
        ClaimVerdict::Invalid
    } else {
        ClaimVerdict::Valid
    };
    let row = json!({
        "contestant": label, "read_mode": "sync", "claim": "sequential", "promise": "", "verdict": verdict, "reason": "",
        "staleness": StalenessFigures::default(), "read_latency_ms": LatencyMs::default(),
        "availability": crate::comparison::Availability::default(),
        "staleness_ms_ccdf": [], "staleness_versions_ccdf": [], "clients_moved": true,
    });
    let system = SystemResult {
        verdict: RunVerdict::Pass,
        reason: String::new(),
        gap: None,
        failover_ms: Some(300.0),
    };
    let comparison = json!({
        "verdict": "pass", "reason": "", "name": "kv", "started": "", "version": "", "seed": 1, "command": "",
        "workload": "register", "faults_scheduled": 1, "runs": [], "configuration": [], "notes": [],
        "contestants": [{"label": label, "system": label, "summary": ""}],
        "settings": [{"voters": 3, "observers": 0, "rows": [row], "updates": []}],
        "scenarios": [Scenario::new("idle-leader", "Idle leader", "", vec![cell])],
        "systems": {&label: system},
    });
    NightlyComparison {
        night: format!("2026-01-0{day}"),
        comparison: serde_json::from_value(comparison).unwrap(),
        page: Some(format!("{day}/comparison.html").into()),
    }
}

fn trend(outcomes: &[Outcome]) -> Trend {
    Trend((1..).zip(outcomes).map(|(day, it)| night(day, *it)).collect())
}

fn sentences(trend: &Trend) -> Vec<String> {
    trend.changes().into_iter().map(|it| it.sentence).collect()
}

#[test]
fn a_rare_anomaly_stays_in_the_matrix_and_is_a_change_only_once() {
    use Outcome::{Allowed, Held, NotTested};
    assert_eq!(
        sentences(&trend(&[Held, Allowed])),
        ["kv@2 sync: stale read for the first time in 2 nights (idle leader)."]
    );
    for later in [Held, Allowed, NotTested] {
        assert_eq!(sentences(&trend(&[Held, Allowed, later])), [""; 0]);
    }
    let trend = trend(&[Held, Allowed, NotTested, Held]);
    let cell = trend.rows().remove(0).cells.remove(0);
    assert_eq!(
        (&*cell.text, &*cell.detail),
        ("stale read", "1 of 3 nights, last on 2026-01-02")
    );
    assert!(
        cell.counterexample
            .unwrap()
            .ends_with("2/comparison.html#counterexample-1-1")
    );
    assert_eq!(trend.accumulated().scenarios[0].cells[0].outcome, Allowed);
}

#[test]
fn a_cell_that_was_not_tested_does_not_look_unchanged() {
    let trend = trend(&[Outcome::Held, Outcome::NotTested]);
    assert_eq!(
        trend.accumulated().scenarios[0].cells[0].outcome,
        Outcome::NotTested
    );
    assert!(trend.headline().starts_with("Some cells were not tested."));
}

#[test]
fn an_anomaly_has_disappeared_only_if_it_was_steady() {
    use Outcome::{Allowed, Held};
    assert_eq!(sentences(&trend(&[Allowed, Allowed, Held])), [""; 0]);
    assert!(sentences(&trend(&[Allowed, Allowed, Allowed, Held]))[0].contains("no stale read"));
}

#[test]
fn a_violation_counts_only_while_it_persists() {
    use Outcome::{Held, Violation};
    assert_eq!(
        sentences(&trend(&[Held, Violation])),
        ["kv@2 sync: it violates its claim (sequential) in these scenarios: idle leader."]
    );
    let cell = trend(&[Held, Violation, Violation])
        .rows()
        .remove(0)
        .cells
        .remove(0);
    assert_eq!((&*cell.detail, cell.has_changed), ("2 of 3 nights", false));
    let fixed = trend(&[Held, Violation, Held]);
    assert_eq!(
        sentences(&fixed),
        ["kv@3 sync: its claim (sequential) held again."]
    );
    assert_eq!(fixed.rows()[0].cells[0].class, "held");
}

#[test]
fn costs_change_only_beyond_their_noise() {
    let with = |round_trips, bytes, failover_ms| {
        let mut trend = trend(&[Outcome::Held; 4]);
        let latest = &mut trend.0[3].comparison;
        let cost = &mut latest.scenarios[0].cells[0].costs[0];
        (cost.round_trips, cost.bytes) = (round_trips, Some(bytes));
        latest
            .systems
            .values_mut()
            .for_each(|it| it.failover_ms = Some(failover_ms));
        sentences(&trend).len()
    };
    assert_eq!([with(Some(1.0), 660, 550.0), with(None, 600, 300.0)], [0, 0]);
    assert_eq!([with(Some(1.5), 600, 300.0), with(Some(1.0), 900, 900.0)], [1, 2]);
}

#[test]
fn the_latency_is_plotted_unless_the_host_was_always_overloaded() {
    for is_overloaded in [false, true] {
        let mut trend = trend(&[Outcome::Held, Outcome::Held]);
        for night in &mut trend.0 {
            let row = &mut night.comparison.settings[0].rows[0];
            (row.staleness.reads, row.read_latency_ms.p50, row.overloaded) = (100, 2.0, is_overloaded);
        }
        let plots = crate::plots::trend_plots(&trend);
        assert_eq!(plots.iter().any(|it| it.title == "Read latency"), !is_overloaded);
    }
}
