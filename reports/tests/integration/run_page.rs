//! Tests of the run page.

use splitbrain_check::Operation;
use splitbrain_checker::history::{
    Action, Key, NodeName, Op, OpIndex, Outcome, ProcessId, ReadModeId, Value, Version,
};
use splitbrain_reports::assessment::Finding;
use splitbrain_reports::plot_run;
use splitbrain_reports::results::{Answered, Claim, ClaimVerdict, EndedNode, RunVerdict};

use crate::sample_run;
use crate::sample_run::run_page;

/// The page without its embedded scripts and styles.
fn without_assets(page: &str) -> String {
    let mut rest = page;
    let mut out = String::new();
    for (open, close) in [("<style>", "</style>"), ("<script>", "</script>")] {
        out.clear();
        while let Some(at) = rest.find(open) {
            out.push_str(&rest[..at]);
            let end = rest[at..].find(close).expect("elements of our own are closed");
            rest = &rest[at + end + close.len()..];
        }
        out.push_str(rest);
        rest = out.clone().leak();
    }
    out
}

#[test]
fn hostile_strings_never_become_markup() {
    let run = sample_run::hostile();
    let page = run_page(&run.report());
    let data = without_assets(&page);
    for markup in ["<script>", "<img", "<!--", "onerror=alert(2)>\""] {
        assert!(!data.contains(markup), "{markup}");
    }
    // One element for the data, and none besides our own scripts.
    let tags = page.to_lowercase().matches("<script").count();
    let honest = run_page(&sample_run::run(3, 2_000).report())
        .to_lowercase()
        .matches("<script")
        .count();
    assert_eq!(tags, honest);
    for plot in plot_run(&run.report()) {
        assert!(
            !plot.svg.contains("<script") && !plot.svg.contains("<img"),
            "{}",
            plot.name
        );
    }
}

#[test]
fn captions_of_a_sampled_run_count_the_whole_run() {
    let mut run = sample_run::run(3, 300);
    run.history.origin = (0..run.history.ops.len() as u32).map(OpIndex).collect();
    run.results.ops.total = 987;
    let page = run_page(&run.report());
    assert!(page.contains("of 987, and") && page.contains("of 987 ops."));
    assert!(!page.contains("sample of the rest") && !page.contains("all indeterminate ops"));
}

#[test]
fn pages_fetch_nothing() {
    for run in [sample_run::run(1, 3_000), sample_run::empty()] {
        let page = run_page(&run.report());
        let lower = page.to_lowercase();
        for reference in [
            "http:",
            "https:",
            "src=",
            "@import",
            "url(//",
            "href=\"//",
            "xlink:",
            "<iframe",
            "<link rel=\"stylesheet",
        ] {
            assert!(!lower.contains(reference), "{reference}");
        }
        assert!(
            lower.matches("href=").count()
                == lower.matches("href=\"#").count() + lower.matches("href=\"data:,\"").count()
        );
    }
}

#[test]
fn policy_admits_only_hashed_scripts_and_styles() {
    let page = run_page(&sample_run::empty().report());
    let policy = page
        .split("Content-Security-Policy\" content=\"")
        .nth(1)
        .and_then(|rest| rest.split('"').next());
    let policy = policy.expect("a policy").replace("&#39;", "'");
    assert!(policy.starts_with("default-src 'none';"), "{policy}");
    assert!(!policy.contains("unsafe"), "{policy}");
    let hashes = policy.matches("'sha256-").count();
    assert_eq!(
        hashes,
        page.matches("<script>").count() + page.matches("<style>").count()
    );
    assert!(
        !page.contains(" style=\""),
        "the policy would drop style attributes"
    );
    assert!(
        !page.contains(" onclick="),
        "the policy would drop handlers in markup"
    );
}

#[test]
fn verdict_comes_first_with_its_glyph_seed_and_command() {
    for (verdict, glyph) in [
        ("violation", "✗"),
        ("pass", "✓"),
        ("unknown", "?"),
        ("harness-error", "⊘"),
    ] {
        let run = sample_run::run(42, 2_000).with_verdict(verdict);
        let page = run_page(&run.report());
        let header = page
            .split("<header")
            .nth(1)
            .and_then(|rest| rest.split("</header>").next())
            .expect("a header");
        assert!(
            header.starts_with(&format!(" class=\"verdict {verdict}\"")),
            "{verdict}"
        );
        assert!(header.contains(&format!(">{glyph}<")), "{verdict}");
        assert!(header.contains("seed <strong>42</strong>") && header.contains("--seed 42"));
        let order = [
            "id=\"findings\"",
            "id=\"claims\"",
            "id=\"timeline\"",
            "id=\"plots\"",
            "id=\"faults\"",
            "id=\"notes\"",
        ];
        let places: Vec<usize> = order
            .iter()
            .map(|id| page.find(id).expect("every section is there"))
            .collect();
        assert!(places.is_sorted(), "{places:?}");
    }
}

#[test]
fn the_counterexample_names_the_responding_nodes_in_text_and_drawing() {
    let mut run = sample_run::run(42, 2_000);
    let found = run
        .results
        .counterexample
        .as_mut()
        .expect("the made-up run has one");
    let culprit = found.ops.iter().find(|op| op.culprit).expect("it has a culprit");
    let text = "n2, cut off and still leading term 1, answered 2".to_owned();
    found.answered = vec![Answered {
        op: culprit.index,
        node: "n2".into(),
        role: Some("leader".into()),
        term: Some(1),
        faults: Vec::new(),
        text: text.clone(),
    }];
    let drawn = format!("✗ {} (n2)</text>", culprit.text.replace('>', "&#62;"));
    let page = run_page(&run.report());
    assert!(page.contains(&format!("{text}.")));
    assert!(page.contains(&drawn), "{drawn}");
}

#[test]
fn a_system_that_exited_shows_its_last_log_lines_and_no_empty_tables() {
    let mut run = sample_run::empty();
    let node = EndedNode {
        node: "n1".into(),
        how: "n1 exited by itself with status 1".into(),
        last_lines: vec!["NameError: <port>".into()],
    };
    run.results.ended = vec![node];
    run.results.system_error = Some(splitbrain_reports::results::SystemError::Crash);
    let page = run_page(&run.report());
    assert!(page.contains("<h1>Node crashed</h1>") && page.contains("n1 exited by itself with status 1."));
    assert!(page.contains("NameError: &#60;port&#62;"));
    assert!(!page.contains("id=\"claims\"") && !page.contains("Harness error"));
    // Where clients were served before, what they saw is told as ever.
    let mut served = sample_run::run(42, 2_000).with_verdict("harness-error");
    (served.results.ended, served.results.system_error) = (run.results.ended, run.results.system_error);
    let page = run_page(&served.report());
    assert!(page.contains("<h1>Node crashed</h1>") && page.contains("id=\"claims\""));
}

#[test]
fn unknown_and_unproven_never_look_like_a_pass() {
    let mut run = sample_run::run(5, 2_000).with_verdict("unknown");
    assert_eq!(run.results.verdict, RunVerdict::Unknown);
    let page = run_page(&run.report());
    assert!(page.contains("Only 4 of 5 scheduled faults were verified to have taken effect"));
    assert!(page.contains("4 of 5 scheduled faults verified to have taken effect"));
    run.results.claims.clear();
    assert!(run_page(&run.report()).contains("No claim was checked."));
}

#[test]
fn each_finding_is_stated_once_and_its_link_selects_its_counterexample() {
    let mut run = sample_run::run(5, 2_000);
    let results = &mut run.results;
    let main = results.counterexample.clone().unwrap();
    let first = results
        .claims
        .iter()
        .position(|it| it.read_mode == main.read_mode)
        .unwrap();
    results.claims[first].reason.clone_from(&main.reason);
    let mut other = results.claims[first].clone();
    (other.read_mode, other.reason) = ("other".to_owned(), "a second explanation".to_owned());
    other.shown_by = main.ops[..1].to_vec();
    results.claims.push(other);
    let violated = results
        .claims
        .iter()
        .filter(|it| it.verdict == ClaimVerdict::Invalid);
    let finding =
        |claim: &Claim| Finding::of_claim(claim, format!("{} is wrong: {}", claim.read_mode, claim.reason));
    results.assessment.findings = violated.map(finding).collect();
    results.reason = results.assessment.reason();
    let anchor = results
        .anchor_of("Found: other is wrong: a second explanation.")
        .unwrap();
    let page = run_page(&run.report());
    for sentence in [
        main.reason.split(['\'', '>']).next().unwrap(),
        "a second explanation",
    ] {
        assert_eq!(page.matches(sentence).count(), 1, "{sentence}");
    }
    let block = page.split_once(&format!("id=\"{anchor}\"")).unwrap().1;
    let (start, _) = block.split_once("a second explanation").unwrap();
    assert!(
        start.contains(&format!("op={}", main.ops[0].index)) && !start.contains("<div"),
        "{start}"
    );
}

#[test]
fn a_pass_lists_what_was_not_tested_before_its_claims() {
    let mut run = sample_run::run(5, 2_000).with_verdict("pass");
    run.results.untested = vec!["Other read modes: lease".to_owned()];
    let page = run_page(&run.report());
    assert!(page.find(&run.results.untested[0]).unwrap() < page.find("id=\"claims\"").unwrap());
}

#[test]
fn the_rate_of_stale_reads_names_its_reads() {
    let mut run = sample_run::run(5, 2_000);
    let figures = &mut run.results.claims[0].staleness;
    (figures.reads, figures.load_reads, figures.stale_per_million) = (2_293, Some(1_905), 219e6 / 1_905.0);
    figures.stale_reads = 219;
    assert!(run_page(&run.report()).contains("219 of 1,905 before the final reads"));
    run.results
        .claims
        .iter_mut()
        .for_each(|claim| claim.staleness.reads = 0);
    let page = run_page(&run.report());
    assert!(page.contains("Staleness was not measured") && !page.contains("No read was provably stale"));
}

#[test]
fn empty_run_gives_a_page_and_plots() {
    let run = sample_run::empty();
    assert!(run_page(&run.report()).contains("No node ever answered."));
    for plot in plot_run(&run.report()) {
        assert!(plot.empty && plot.svg.starts_with("<svg"), "{}", plot.name);
    }
}

#[test]
fn plots_label_every_fault_in_both_widths() {
    let run = sample_run::run(1, 5_000);
    for plot in plot_run(&run.report()) {
        assert!(plot.narrow_svg.starts_with("<svg width=\"380\""), "{}", plot.name);
        for svg in [&plot.svg, &plot.narrow_svg] {
            // Each has a bar and a shade.
            assert_eq!(
                svg.matches("\"#6F5B8C\"").count(),
                2 * run.results.faults.len(),
                "{}",
                plot.name
            );
            for fault in &run.results.faults {
                assert!(
                    svg.contains(&format!("\n{}\n", fault.kind)),
                    "{} in {}",
                    fault.kind,
                    plot.name
                );
            }
        }
    }
}

#[test]
fn page_of_100_000_ops_stays_below_5_mb_and_carries_all() {
    let mut run = sample_run::run(1, 120_000);
    assert!(run.history.ops.len() >= 100_000);
    run.history.ops.truncate(100_000);
    let page = run_page(&run.report());
    assert!(page.len() < 5_000_000, "{} bytes", page.len());
    assert!(!page.contains("Some ops are omitted:"));
}

#[test]
fn page_of_a_longer_history_says_that_it_is_thinned() {
    let run = sample_run::run(1, 250_000);
    let page = run_page(&run.report());
    assert!(page.len() < 5_000_000, "{} bytes", page.len());
    assert!(page.contains("this page has 100,000 of"));
    let stale = run.staleness.len();
    assert!(
        page.contains(&format!("stale reads: {stale} of {stale}")),
        "all stale reads are kept"
    );
}

/// An op with every number as wide as its type.
fn widest() -> Op {
    Op {
        process: ProcessId(u64::MAX),
        key: Key(u64::MAX),
        action: Action::Cas {
            from: Value(i64::MIN),
            to: Value(i64::MAX),
        },
        outcome: Outcome::Fail,
        invoked_ns: u64::MAX - 1,
        completed_ns: Some(0),
        observed: Some(Some(Value(i64::MIN))),
        version: Some(Version(u64::MAX)),
        read_mode: Some(ReadModeId(255)),
        node: Some(NodeName(u16::MAX)),
        served_by: Some(NodeName(u16::MAX)),
        term: Some(u64::MAX),
        error: Some(u16::MAX),
    }
}

#[test]
fn absurd_histories_do_not_panic() {
    let mut run = sample_run::empty();
    let ops = [
        widest(),
        Op {
            invoked_ns: 0,
            completed_ns: None,
            ..widest()
        },
        widest(),
    ];
    run.history.ops = ops.iter().map(Operation::from).collect();
    run.results.latency_ms.p50 = f64::NAN;
    run.results.load_seconds = f64::INFINITY;
    let page = run_page(&run.report());
    assert!(
        page.contains(&u64::MAX.to_string()),
        "wide numbers travel as text"
    );
    assert_eq!(plot_run(&run.report()).len(), 6);
}

#[test]
fn stale_reads_with_invalid_indexes_are_ignored() {
    let mut run = sample_run::run(1, 1_000);
    for read in &mut run.staleness {
        read.op_index.0 = u32::MAX;
    }
    let page = run_page(&run.report());
    assert!(page.contains("\"stale\":[]"));
}
