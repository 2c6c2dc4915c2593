//! Tests of the comparison page.

use splitbrain_reports::comparison::{
    AroundCut, Availability, Cell, Comparison, Contestant, Example, Outcome, Row, Run, Scenario, Setting,
    Slots, Updates, comparison_page,
};
use splitbrain_reports::results::{
    ClaimVerdict, Counterexample, CounterexampleOp, LatencyMs, RunVerdict, StalenessFigures,
};

use crate::browser;

const HOSTILE: &str =
    "</title></script><script>alert(1)</script>\"'&--!><img src=x onerror=alert(2)>\u{2028}";

fn op(index: u64, text: &str, start_ns: u64, end_ns: u64, culprit: bool) -> CounterexampleOp {
    CounterexampleOp {
        index,
        process: index,
        process_name: None,
        text: text.into(),
        outcome: "ok".into(),
        start_ns,
        end_ns: Some(end_ns),
        culprit,
        in_short: None,
        counts_as: None,
    }
}

fn example() -> Example {
    Example {
        seed: 8,
        report: Some("runs/raft-3n/20260131T030012Z-8/report.html".into()),
        ops: Counterexample {
            read_mode: "follower-local".into(),
            model: "linearizable".into(),
            key: 3,
            key_name: None,
            untimed: false,
            reason: "process 2 read 10 from key 3, though 11 was there already".into(),
            ops: vec![
                op(0, "write 10", 1_000_000, 2_000_000, false),
                op(1, "write 11", 3_000_000, 4_000_000, false),
                op(2, "read -> 10", 29_000_000, 30_000_000, true),
            ],
            answered: Vec::new(),
            cycle: Vec::new(),
        },
    }
}

fn slots(served: u64, total: u64) -> Slots {
    Slots { served, total }
}

fn availability(without: u64) -> Availability {
    Availability {
        with_quorum: slots(399, 400),
        without_quorum: slots(without, 200),
        around_cut: (-10..20)
            .map(|slot| AroundCut {
                at_ms: slot * 100,
                with_quorum: slots(if slot == 1 { 2 } else { 4 }, 4),
                without_quorum: slots(if slot < 0 { 2 } else { without / 100 }, 2),
            })
            .collect(),
    }
}

fn row(read_mode: &str, claim: &str, stale: u64) -> Row {
    let curve = |points: &[(f64, f64)]| if stale > 0 { points.to_vec() } else { Vec::new() };
    Row {
        contestant: "raft".into(),
        read_mode: read_mode.into(),
        claim: claim.into(),
        promise: "a prefix of the log, arbitrarily stale".into(),
        verdict: ClaimVerdict::Valid,
        reason: "held in each of 2 runs, over 20000 reads".into(),
        strongest_model: Some(claim.into()),
        staleness: StalenessFigures {
            reads: 20_000,
            stale_reads: stale,
            stale_per_million: stale as f64 * 50.0,
            versions_behind_max: stale / 10,
            versions_behind_p99: stale / 100,
            ms_behind_max: stale as f64 * 2.5,
            ms_behind_p99: stale as f64 / 8.0,
            ..StalenessFigures::default()
        },
        reads: None,
        read_latency_ms: LatencyMs {
            p50: if stale > 0 { 0.3 } else { 2.1 },
            p99: 7.25,
            max: 40.0,
        },
        availability: availability(if stale > 0 { 200 } else { 0 }),
        staleness_ms_ccdf: curve(&[(0.5, 0.05), (20.0, 0.01), (2_500.0, 0.00005)]),
        staleness_versions_ccdf: curve(&[(1.0, 0.05), (100.0, 0.00005)]),
        stale_example: (stale > 0).then(example),
        counterexample: None,
        anomaly: None,
        clients_moved: true,
        trusts_clocks: false,
        overloaded: false,
    }
}

fn run(seed: u64) -> Run {
    Run {
        contestant: "raft".into(),
        voters: 3,
        observers: 0,
        seed,
        verdict: RunVerdict::Pass,
        reason: "both claims held".into(),
        report: Some(format!("runs/raft-3n/20260131T030012Z-{seed}/report.html")),
        command: format!("splitbrain run --system raft --seed {seed}"),
        ok: 40_000,
        faults_scheduled: 3,
        faults_proven: 3,
    }
}

fn comparison() -> Comparison {
    Comparison {
        verdict: RunVerdict::Pass,
        reason: "every claim held in each of 2 runs, and every fault is verified to have taken effect".into(),
        name: "raft-modes".into(),
        started: "2026-01-31 03:00:12 UTC".into(),
        version: "0.1.0".into(),
        seed: 7,
        command: "splitbrain compare --systems raft --seed 7".into(),
        workload: "register".into(),
        faults_scheduled: 6,
        contestants: vec![Contestant {
            label: "raft".into(),
            system: "raft".into(),
            mutant: None,
            summary: "Raft".into(),
        }],
        settings: vec![Setting {
            voters: 3,
            observers: 0,
            rows: vec![
                row("read-index", "linearizable", 0),
                row("follower-local", "monotonic-per-node", 1_000),
            ],
            updates: vec![Updates {
                contestant: "raft".into(),
                acknowledged: 12_345,
                ok_cas: 1,
                lost: 0,
                lost_reason: None,
                latency_ms: LatencyMs::default(),
                availability: availability(0),
            }],
        }],
        runs: vec![run(7), run(8)],
        configuration: vec![("nemesis".into(), "partition".into())],
        notes: Vec::new(),
        scenarios: Vec::new(),
        assessments: std::collections::BTreeMap::new(),
        systems: std::collections::BTreeMap::new(),
    }
}

/// The page without its scripts, styles, hashes and plot shapes.
fn essence(page: &str) -> String {
    let mut out = page.to_owned();
    for (open, close) in [
        ("<style>", "</style>"),
        ("<script>", "</script>"),
        ("<svg width=", "</svg>"),
        ("<meta http-equiv=", ">"),
    ] {
        while let Some(at) = out.find(open) {
            let end = at + out[at..].find(close).expect("elements are closed") + close.len();
            out.replace_range(at..end, "…");
        }
    }
    out
}

#[test]
fn a_comparison_as_it_is_shown() {
    insta::assert_snapshot!(essence(&comparison_page(&comparison())));
}

#[test]
fn every_plot_is_drawn_where_there_is_something_to_draw() {
    let page = comparison_page(&comparison());
    assert_eq!(page.matches("<svg width=").count(), 2 * 5);
    assert!(!page.contains("NaN") && !page.contains("could not be rendered"));
    assert!(!page.contains("No read was provably stale"));
}

/// Only register workloads measure staleness and lost writes.
#[test]
fn register_metrics_are_omitted_for_other_workloads() {
    let mut sets = comparison();
    sets.workload = "set".into();
    for row in &mut sets.settings[0].rows {
        row.staleness = StalenessFigures::default();
        row.promise.clear();
        (row.reads, row.stale_example) = (Some(500), None);
    }
    let page = comparison_page(&sets);
    assert!(page.contains("workload set") && page.contains("2.1 ms"), "{page}");
    for text in ["stale", "Stale", "Staleness", "Lost", "lost", "cas"] {
        let body = essence(&page);
        assert!(!body.contains(text), "{text}: {body}");
    }
    assert_eq!(
        said(&sets),
        [
            "Claims satisfied: raft (read-index, follower-local). Median read latency: 300 µs to 2.1 ms.",
            "In a minority partition, nodes served reads 0 to 100 % of the time and writes 0 %.",
        ]
    );
}

/// The first release compared only registers, and did not record the workload.
#[test]
fn a_comparison_without_a_workload_is_of_registers() {
    let mut json = serde_json::to_value(comparison()).unwrap();
    json.as_object_mut().unwrap().remove("workload");
    assert_eq!(Comparison::from_json(&json.to_string()).unwrap(), comparison());
}

#[test]
fn missing_data_is_explained() {
    let mut empty = comparison();
    empty.faults_scheduled = 0;
    empty.settings[0].rows = vec![Row {
        availability: Availability::default(),
        ..row("read-index", "linearizable", 0)
    }];
    let page = comparison_page(&empty);
    for text in [
        "No faults were injected",
        "No read was provably stale.",
        "No partition placed a node on this side",
        "No data: no client sent a request to a node that was partitioned from the majority.",
        "None: no read was stale, and no read mode violated its claim.",
    ] {
        assert!(page.contains(text), "{text}");
    }
    empty.settings[0].rows.clear();
    empty.runs.clear();
    assert!(comparison_page(&empty).contains("No run produced results to compare."));
}

/// The comparison with one scenario, in which `read-index` has this outcome and `follower-local` goes back in time.
fn with_scenario(outcome: Outcome, title: &str) -> Comparison {
    let comparison = comparison();
    let rows = &comparison.settings[0].rows;
    let cell = |row: &Row, outcome, refuted: &str, anomaly: &str| {
        let mut cell = Cell::not_tested(&row.contestant, &row.read_mode, title);
        cell.outcome = outcome;
        cell.refuted = Some(refuted.into());
        cell.anomaly = Some(anomaly.into());
        cell.example = rows[1].stale_example.clone();
        cell.clients_moved = refuted == "session";
        cell
    };
    let first = match outcome {
        Outcome::NotTested => Cell::not_tested("raft", "read-index", title),
        _ => cell(&rows[0], outcome, "linearizable", "stale-read"),
    };
    let second = cell(&rows[1], Outcome::Allowed, "session", "non-monotonic-reads");
    let scenario = Scenario::new("stalled-clock", title, title, vec![first, second]);
    Comparison {
        scenarios: vec![scenario],
        ..comparison
    }
}

#[test]
fn a_comparison_is_read_as_it_was_stored() {
    let mut stored = with_scenario(Outcome::Violation, "Stalled clock");
    let row = &mut stored.settings[0].rows[1];
    (row.anomaly, row.clients_moved) = (Some("stale-read".into()), false);
    let text = serde_json::to_string(&stored).unwrap();
    assert_eq!(Comparison::from_json(&text).unwrap(), stored);
}

#[test]
fn the_matrix_follows_the_conclusions_and_links_each_anomaly_to_its_counterexample() {
    let comparison = with_scenario(Outcome::AssumptionBroken, "Stalled clock");
    let page = comparison_page(&comparison);
    assert!(page.find("<ul class=\"sentences\">") < page.find("<table class=\"matrix\">"));
    for (row, anomaly) in [(1, "stale read"), (2, "back in time")] {
        assert!(page.contains(&format!("<a href=\"#counterexample-{row}-1\">{anomaly}</a>")));
        assert!(page.contains(&format!("<div id=\"counterexample-{row}-1\"")));
    }
    assert!(page.contains("if drift is bounded"), "the CAP chart");
    assert_eq!(
        sentences(&page)[..2],
        [
            "Linearizable only while clock drift is bounded: raft (read-index).",
            "Stale, and clients went back in time: raft (follower-local).",
        ]
    );
}

#[test]
fn an_overloaded_host_and_an_untested_cell_weaken_the_conclusions() {
    let mut comparison = with_scenario(Outcome::NotTested, "Stalled clock");
    for row in &mut comparison.settings[0].rows[..2] {
        row.overloaded = true;
    }
    let page = comparison_page(&comparison);
    assert_eq!(
        sentences(&page)[0],
        "Linearizable where tested: raft (read-index)."
    );
    assert!(page.contains("The host was overloaded.") && page.contains("Withheld, because"));
    let summary = page
        .split("<table class=\"summary\">")
        .nth(1)
        .unwrap()
        .split("</table>")
        .next()
        .unwrap();
    assert!(
        summary.contains("withheld") && !summary.contains("2.1"),
        "{summary}"
    );
}

#[test]
fn a_scenario_that_did_not_run_is_shown_with_its_reason_as_text() {
    let page = comparison_page(&with_scenario(Outcome::NotTested, HOSTILE));
    assert!(page.contains(">not tested<") && page.contains("<h3>Not tested</h3>"));
    assert!(!page.contains("<script>alert") && !page.contains("<img"));
}

#[test]
fn only_untested_cells_are_named_as_untested() {
    let scenario = |title: &str, mode: &str| {
        Scenario::new(title, title, "", vec![Cell::not_tested("raft", mode, "no read")])
    };
    let scenarios = vec![scenario("A", "log"), scenario("B", "lease"), scenario("C", "log")];
    assert_eq!(
        Comparison {
            scenarios,
            ..comparison()
        }
        .untested(),
        ["raft (log) in a and c: no read.", "raft (lease) in b: no read."]
    );
}

/// The summary sentences, without markup.
fn said(comparison: &Comparison) -> Vec<String> {
    sentences(&comparison_page(comparison))
}

fn sentences(page: &str) -> Vec<String> {
    let list = page.split("<ul class=\"sentences\">").nth(1).unwrap_or_default();
    let list = list.split("</ul>").next().unwrap_or_default();
    let items = list.split("</li>").filter(|item| !item.is_empty());
    items
        .map(|item| {
            item.replace("<li>", "")
                .replace("<strong>", "")
                .replace("</strong>", "")
                .replace('\u{a0}', " ")
        })
        .collect()
}

#[test]
fn a_violated_claim_is_not_shown_as_the_model_that_held() {
    let mut all = comparison();
    let row = &mut all.settings[0].rows[0];
    (row.verdict, row.strongest_model) = (ClaimVerdict::Invalid, Some(row.claim.clone()));
    let expected = format!("</span> not {}</td>", row.claim);
    assert!(comparison_page(&all).contains(&expected));
}

#[test]
fn the_guarantee_is_the_claim_even_if_a_stronger_model_held() {
    let mut all = comparison();
    all.settings[0].rows[1].claim = "monotonic-per-leader".into();
    let expected = "</span> monotonic-per-leader<small>monotonic-per-node held in these runs</small>";
    assert!(comparison_page(&all).contains(expected));
}

#[test]
fn the_summary_states_guarantees_and_costs() {
    let mut all = comparison();
    assert_eq!(
        said(&all),
        [
            "Linearizable in these runs: raft (read-index). Median read latency: 2.1 ms.",
            "Stale reads, allowed by the claim: raft (follower-local). Reads were stale by up to 2.5 s. \
             Median read latency: 300 µs.",
            "In a minority partition, nodes served linearizable reads 0 % of the time, weaker reads 100 % \
             and writes 0 %.",
            "Writes: none of 12,345 acknowledged writes was found to be lost.",
        ]
    );
    // A second cluster, in which less was kept.
    let mut other = all.settings[0].clone();
    other.rows[0].strongest_model = Some("sequential".into());
    other.rows[0].read_latency_ms.p50 = 4.0;
    other.rows[1].verdict = ClaimVerdict::Invalid;
    other.updates[0].lost = 2;
    other.updates[0].availability.without_quorum = slots(1, 19);
    all.settings.push(other);
    assert_eq!(
        said(&all),
        [
            "Claims violated: raft (follower-local). Median read latency: 300 µs.",
            "No stale reads observed: raft (read-index). Median read latency: 2.1 to 4 ms.",
            "In a minority partition, nodes served weaker reads 0 % of the time and writes 0 %.",
            "Lost writes: at least 2 of 24,690 acknowledged writes were lost.",
        ]
    );
    // Without cuts or cas there is nothing to say of them.
    all.settings.truncate(1);
    let setting = &mut all.settings[0];
    setting.rows.truncate(1);
    setting.rows[0].verdict = ClaimVerdict::Unknown;
    setting.rows[0].availability = Availability::default();
    setting.updates[0].availability = Availability::default();
    setting.updates[0].ok_cas = 0;
    assert_eq!(
        said(&all),
        [
            "Undecided: raft (read-index). The tables of the report give the reasons. Median read latency: 2.1 ms."
        ]
    );
}

/// The chart of consistency against availability, with its caption.
fn cap(comparison: &Comparison) -> String {
    let page = comparison_page(comparison);
    let chart = page.split("<section id=\"cap\"").nth(1).unwrap_or_default();
    chart
        .split("</section>")
        .next()
        .unwrap_or_default()
        .replace('\u{a0}', " ")
}

#[test]
fn the_cap_chart_shows_valid_violated_and_unknown_claims() {
    let mut all = comparison();
    let chart = cap(&all);
    assert!(
        !chart.contains("class=\"broken\"") && !chart.contains("Omitted"),
        "{chart}"
    );
    let rows = &mut all.settings[0].rows;
    rows[0].verdict = ClaimVerdict::Invalid;
    rows[0].strongest_model = Some("session".into());
    let few = Availability {
        without_quorum: slots(19, 19),
        ..Availability::default()
    };
    rows.push(Row {
        availability: few.clone(),
        ..row("lease", "linearizable", 0)
    });
    let chart = cap(&all);
    for text in [
        "class=\"broken\"",
        "claimed linearizable, 2.1 ms",
        "300 µs, 5 % stale",
        "neither session nor monotonic-per-node is stronger than the other",
        "Omitted because their nodes received too few requests while partitioned, or the host was overloaded: raft (lease).",
    ] {
        assert!(chart.contains(text), "{text}: {chart}");
    }
    for row in &mut all.settings[0].rows {
        row.availability = few.clone();
    }
    let chart = cap(&all);
    assert!(
        chart.contains("received requests for less than 2 s.") && !chart.contains("<svg"),
        "{chart}"
    );
}

/// Finds the texts and marks of the visible chart that overflow it or overlap.
const COLLISIONS: &str = "(() => {
    const chart = [...document.querySelectorAll('svg.cap')].find(svg => svg.getBoundingClientRect().width > 0);
    const shapes = [...chart.querySelectorAll('text, circle, path')].map(shape => [shape.textContent, shape.getBBox()]);
    const ends = box => [box.x + box.width, box.y + box.height];
    return shapes.flatMap(([name, a], at) => {
        const [right, bottom] = ends(a);
        const touches = ([, b]) => a.x < ends(b)[0] && b.x < right && a.y < ends(b)[1] && b.y < bottom;
        const under = shapes.slice(at + 1).filter(touches).map(([other]) => `${name} lies on ${other}`);
        return a.x < 0 || Math.floor(right) > chart.viewBox.baseVal.width ? [`${name} sticks out`, ...under] : under;
    });
})()";

#[test]
#[ignore = "needs Chromium; run make test-systems"]
fn forty_ways_to_read_do_not_collide_in_the_cap_chart() {
    let mut many = comparison();
    let models = ["linearizable", "ordered-sequential", "session", "legal"];
    let rows = (0..40u64).map(|at| Row {
        contestant: format!("system {}", at % 7),
        read_mode: format!("follower-read-{at}"),
        availability: availability(at * 37 % 201),
        verdict: [ClaimVerdict::Valid, ClaimVerdict::Unknown, ClaimVerdict::Invalid][at as usize % 3],
        ..row("", models[at as usize / 10], at / 10 * 123)
    });
    many.settings[0].rows = rows.collect();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("comparison.html");
    std::fs::write(&path, comparison_page(&many)).unwrap();
    for (width, height) in [(1280, 720), (390, 844)] {
        let mut browser = browser::start(width, height);
        browser.open_file(&path, "document.querySelector('svg.cap')");
        assert_eq!(browser.eval(COLLISIONS), serde_json::json!([]), "{width}");
    }
}

/// All read modes of two systems fit on a laptop screen, and nothing overflows on a phone.
#[test]
#[ignore = "needs Chromium; run make test-systems"]
fn the_summary_fits_one_screen() {
    let mut all = comparison();
    all.reason =
        "every claim held in each of 12 runs, and every fault is verified to have taken effect".into();
    let modes = [
        "log",
        "read-index",
        "follower-read-index",
        "lease",
        "leader-local",
        "follower-local",
    ];
    let (newest, old) = (
        row("read-index", "linearizable", 0),
        row("follower-local", "monotonic-per-leader", 1_000),
    );
    let rows = |system: &str, modes: &[&str]| -> Vec<Row> {
        let row = |(at, mode): (usize, &&str)| Row {
            contestant: system.into(),
            read_mode: (*mode).into(),
            ..if at < 4 { newest.clone() } else { old.clone() }
        };
        modes.iter().enumerate().map(row).collect()
    };
    all.settings[0].rows = rows("raft", &modes);
    let observed = ["quorum", "sync-local", "local", "observer-local"];
    all.settings[0].rows.extend(rows("zab", &observed));
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("comparison.html");
    std::fs::write(&path, comparison_page(&all)).unwrap();
    for (width, height) in [(1280, 720), (390, 844)] {
        let mut browser = browser::start(width, height);
        browser.open_file(&path, "document.querySelector('.summary')");
        let bottom = browser.eval("document.getElementById('summary').getBoundingClientRect().bottom");
        assert!(
            width < 1280 || bottom.as_f64().unwrap() <= f64::from(height),
            "{bottom}"
        );
        assert_eq!(
            browser.eval("document.querySelector('.summary').getBoundingClientRect().right <= innerWidth"),
            true,
            "{width}"
        );
        assert!(browser.complaints.is_empty(), "{:?}", browser.complaints);
    }
}

#[test]
fn hostile_strings_never_become_markup() {
    let honest = comparison_page(&comparison());
    let mut hostile = comparison();
    hostile.reason = HOSTILE.into();
    hostile.command = HOSTILE.into();
    hostile.notes = vec![HOSTILE.into()];
    hostile.configuration = vec![(HOSTILE.into(), HOSTILE.into())];
    hostile.contestants[0].label = HOSTILE.into();
    hostile.runs[0].report = Some(HOSTILE.into());
    hostile.runs[0].reason = HOSTILE.into();
    for row in &mut hostile.settings[0].rows {
        row.contestant = HOSTILE.into();
        row.read_mode = HOSTILE.into();
        row.promise = HOSTILE.into();
        row.reason = HOSTILE.into();
        if let Some(example) = &mut row.stale_example {
            example.report = Some(HOSTILE.into());
            example.ops.reason = HOSTILE.into();
            example.ops.ops[0].text = HOSTILE.into();
        }
    }
    hostile.settings[0].updates[0].lost_reason = Some(HOSTILE.into());
    let page = comparison_page(&hostile);
    let tags = |page: &str| page.to_lowercase().matches("<script").count();
    assert_eq!(tags(&page), tags(&honest));
    assert!(!page.contains("<img") && !page.contains("alert(1)</script>"));
}

#[test]
fn pages_fetch_nothing_and_have_only_relative_links() {
    let page = comparison_page(&comparison());
    let lower = page.to_lowercase();
    for reference in [
        "http:",
        "https:",
        "src=",
        "@import",
        "url(//",
        "xlink:",
        "<iframe",
        "<link rel=\"stylesheet",
    ] {
        assert!(!lower.contains(reference), "{reference}");
    }
    let all = lower.matches("href=").count();
    let known = ["href=\"#", "href=\"data:,\"", "href=\"./runs/"];
    assert_eq!(
        all,
        known
            .iter()
            .map(|start| lower.matches(start).count())
            .sum::<usize>()
    );
    assert!(!page.contains(" style=\"") && !page.contains(" onclick="));
    let hashes = page.matches("&#39;sha256-").count() + page.matches("'sha256-").count();
    let own = page.matches("<script>").count() + page.matches("<style>").count();
    assert_eq!(hashes, own);
}

#[test]
fn a_violated_claim_and_a_lost_write_are_highlighted() {
    let mut broken = comparison();
    broken.verdict = RunVerdict::Violation;
    broken.settings[0].rows[0].verdict = ClaimVerdict::Invalid;
    broken.settings[0].rows[0].counterexample = Some(example());
    broken.settings[0].updates[0].lost = 3;
    let page = comparison_page(&broken);
    assert!(page.contains("<header class=\"verdict violation\">"));
    assert!(page.contains("Counterexample: raft, read-index"));
    assert!(page.contains("lost-cell\">✗ ≥ 3<"));
}

#[test]
fn a_comparison_round_trips_through_json() {
    let json = serde_json::to_string(&comparison()).unwrap();
    assert_eq!(serde_json::from_str::<Comparison>(&json).unwrap(), comparison());
}
