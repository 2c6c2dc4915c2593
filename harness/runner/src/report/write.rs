//! The results of a run, from what was recorded and judged to the files of its folder.

use std::collections::HashMap;

use splitbrain_check::{OpKind, Operation, Operations};
use splitbrain_checker::history::{NodeName, Outcome};
use splitbrain_checker::versions::Ordered;
use splitbrain_reports::event_log::Cause;
use splitbrain_reports::results::{NemesisEvent, OpCounts, RunResults};
use splitbrain_reports::{RunData, plot_run, render_run};

use super::cause;
use crate::check::RunHistory;
use crate::check::results::stale_reads;
use crate::config::plan::Plan;
use crate::failure::Result;
use crate::logs::operations;
use crate::store::RunDirectory;

/// Adds the ops of a history, or of a part of one, with the rate over the time of load, which ended then. What was asked later, when
/// every key is read at every node, has no part in the rate.
pub fn count_ops(counts: &mut OpCounts, history: &Operations, load_seconds: f64, load_end_ns: u64) {
    let requests = || history.ops.iter().filter(|op| !op.is_local);
    for op in requests() {
        counts.total += 1;
        match op.outcome {
            Outcome::Ok => count_ok(counts, op),
            Outcome::Fail => counts.fail += 1,
            Outcome::Info => counts.info += 1,
        }
    }
    if load_seconds > 0.0 {
        let of_load = |op: &&Operation| op.outcome == Outcome::Ok && op.invoked_ns <= load_end_ns;
        counts.ok_per_second += requests().filter(of_load).count() as f64 / load_seconds;
    }
}

fn count_ok(counts: &mut OpCounts, op: &Operation) {
    counts.ok += 1;
    match op.kind {
        OpKind::Read => counts.ok_reads += 1,
        OpKind::Write => counts.ok_writes += 1,
        OpKind::Cas => counts.ok_cas += 1,
    }
}

/// Writes `results.json`.
///
/// # Errors
/// If it cannot be written.
pub fn store_results(folder: &RunDirectory, results: &RunResults) -> Result<()> {
    let json = serde_json::to_string_pretty(results).expect("results are plain data");
    RunDirectory::write(&folder.results(), format!("{json}\n").as_bytes())
}

/// The history with each operation at the node that responded, if one did. A driver that routes requests does not send them to its
/// client's own node.
fn at_receivers(folder: &RunDirectory, history: &Operations) -> Operations {
    let mut history = history.clone();
    let mut unknown = HashMap::new();
    for op in &mut history.ops {
        op.node = op.served_by;
        if let (None, Some(time), false) = (op.node, op.completed_ns, op.outcome == Outcome::Info) {
            unknown.insert((op.process.0, time), op);
        }
    }
    for completed in operations::completed(folder) {
        if let Some(op) = unknown.get_mut(&(completed.process, completed.time)) {
            let node = history
                .nodes
                .iter()
                .position(|node| Some(node) == completed.served_by.as_ref());
            op.node = node.map(|node| NodeName(node as u16));
        }
    }
    history
}

/// The path from a run to the page of the campaign whose directory contains it.
fn dashboard(run: &RunDirectory) -> Option<String> {
    // The runs that `shrink` keeps for a campaign lie deepest.
    let mut ways = (1..=8).map(|depth| "../".repeat(depth));
    ways.find_map(|way| {
        let link = std::fs::read_to_string(run.path().join(&way).join(crate::store::DASHBOARD_LINK)).ok()?;
        Some(way + link.trim())
    })
}

/// Writes `report.html`, `cause.json` and the plots.
///
/// # Errors
/// If one cannot be written.
pub(crate) fn store_report(
    folder: &RunDirectory,
    plan: &Plan,
    results: &RunResults,
    run: &RunHistory<'_>,
    nemesis: &[NemesisEvent],
) -> Result<()> {
    let configuration = plan.configuration();
    let versions = plan.versions().unwrap_or(None);
    // Staleness is defined only for registers.
    let staleness = run.stale_reads.clone().or_else(|| {
        let ordered = Ordered::new(run.registers()?, versions, plan.has_exact_versions());
        Some(stale_reads(&ordered.history))
    });
    // Only runs of Maelstrom programs have one, until they are compacted.
    let diagram = std::fs::read_to_string(folder.messages())
        .ok()
        .and_then(|json| serde_json::from_str(&json).ok());
    let staleness = staleness.unwrap_or_default();
    let (cause, log) = cause::explain(folder, plan, results, nemesis, (&run.operations, &staleness));
    if cause != Cause::default() {
        let json = serde_json::to_string_pretty(&cause).expect("events are plain data");
        RunDirectory::write(&folder.cause(), format!("{json}\n").as_bytes())?;
    }
    let is_routed = plan
        .system()
        .is_ok_and(|system| system.properties().driver.routes_requests());
    let routed = is_routed.then(|| at_receivers(folder, &run.operations));
    let dashboard = dashboard(folder);
    let report = RunData {
        dashboard: dashboard.as_deref(),
        title: &plan.name,
        started: &plan.started,
        version: &plan.splitbrain,
        texts: &run.texts(),
        nemesis,
        diagram: diagram.as_ref(),
        staleness: &staleness,
        concurrency: plan.load.concurrency as u64,
        configuration: &configuration,
        logs: &folder.node_logs(&plan.all_nodes()),
        ..RunData::new(results, routed.as_ref().unwrap_or(&run.operations))
    };
    let plots = plot_run(&report);
    RunDirectory::write(
        &folder.report(),
        render_run(&report, &plots, &cause, &log).as_bytes(),
    )?;
    for plot in plots {
        RunDirectory::write(
            &folder.plots().join(format!("{}.svg", plot.name)),
            plot.svg.as_bytes(),
        )?;
    }
    Ok(())
}
