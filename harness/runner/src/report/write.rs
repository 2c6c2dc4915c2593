//! The results of a run, from what was recorded and judged to the files of its folder.

use splitbrain_checker::history::{Action, History, Op, Outcome};
use splitbrain_reports::results::{NemesisEvent, OpCounts, Results};
use splitbrain_reports::{RunReport, plots, run_page};

use crate::check::RunHistory;
use crate::check::results::stale_reads;
use crate::check::shared_versions::Ordered;
use crate::config::test_file::Test;
use crate::failure::Result;
use crate::store::RunFolder;

/// Adds the ops of a history, or of a part of one, with the rate over the time of load, which ended then. What was asked later, when
/// every key is read at every node, has no part in the rate.
pub fn count_ops(counts: &mut OpCounts, history: &History, load_seconds: f64, load_end_ns: u64) {
    counts.total += history.ops.len() as u64;
    for op in &history.ops {
        match op.outcome {
            Outcome::Ok => count_ok(counts, op),
            Outcome::Fail => counts.fail += 1,
            Outcome::Info => counts.info += 1,
        }
    }
    if load_seconds > 0.0 {
        let of_load = |op: &&Op| op.outcome == Outcome::Ok && op.invoked_ns <= load_end_ns;
        counts.ok_per_second += history.ops.iter().filter(of_load).count() as f64 / load_seconds;
    }
}

fn count_ok(counts: &mut OpCounts, op: &Op) {
    counts.ok += 1;
    match op.action {
        Action::Read => counts.ok_reads += 1,
        Action::Write { .. } => counts.ok_writes += 1,
        Action::Cas { .. } => counts.ok_cas += 1,
    }
}

/// Writes `results.json`.
///
/// # Errors
/// If it cannot be written.
pub fn write_results(folder: &RunFolder, results: &Results) -> Result<()> {
    let json = serde_json::to_string_pretty(results).expect("results are plain data");
    RunFolder::write(&folder.results(), format!("{json}\n").as_bytes())
}

/// Writes `report.html` and the plots.
///
/// # Errors
/// If one cannot be written.
pub fn write_report(
    folder: &RunFolder,
    test: &Test,
    results: &Results,
    run: &RunHistory<'_>,
    nemesis: &[NemesisEvent],
) -> Result<()> {
    let configuration = test.configuration();
    let ordered = Ordered::new(
        &run.history,
        test.versions().unwrap_or(None),
        test.has_exact_versions(),
    );
    // Staleness is defined only for registers.
    let staleness = run
        .stale_reads
        .clone()
        .or_else(|| test.ops().is_none().then(|| stale_reads(&ordered.history)));
    // Only runs of Maelstrom programs have one, until they are compacted.
    let diagram = std::fs::read(folder.messages())
        .ok()
        .and_then(|json| serde_json::from_slice(&json).ok());
    let report = RunReport {
        title: &test.name,
        started: &test.started,
        version: &test.splitbrain,
        results,
        history: &run.history,
        texts: &run.texts(),
        nemesis,
        diagram: diagram.as_ref(),
        staleness: &staleness.unwrap_or_default(),
        concurrency: test.concurrency as u64,
        configuration: &configuration,
        logs: &folder.node_logs(&test.all_nodes()),
    };
    RunFolder::write(&folder.report(), run_page(&report).as_bytes())?;
    for plot in plots(&report) {
        RunFolder::write(
            &folder.plots().join(format!("{}.svg", plot.name)),
            plot.svg.as_bytes(),
        )?;
    }
    Ok(())
}
