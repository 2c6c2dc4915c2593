//! The functions that take or return the released [`Results`] and [`Fault`].

use std::path::Path;

use splitbrain_checker::history::History;
use splitbrain_nemesis::actions::REJECTED;
use splitbrain_nemesis::network::ear::Heard;
use splitbrain_nemesis::schedule::Schedule;
use splitbrain_reports::event_log::{Cause, Entry};
use splitbrain_reports::results::{Claim, Fault, FaultRecord, NemesisEvent, Results, RunResults};

use crate::check::RunHistory;
use crate::config::schedule_file;
use crate::config::test_file::Test;
use crate::failure::Result;
use crate::report::coverage::{Observed, Sights};
use crate::report::quorums::Cuts;
use crate::report::scenario::{describe_faults, preceding_fault};
use crate::report::{cause, redraw, write};
use crate::store::RunFolder;
use crate::verdict::evidence;
use crate::{logs, output};

/// How the reason of a claim begins if too few operations were checked.
pub(crate) const TOO_FEW: &str = "too few";

/// Whether a claim is unknown only because too few operations were checked. The released [`Claim`] has no field for that.
#[must_use]
pub fn lacks_operations(claim: &Claim) -> bool {
    claim.reason.starts_with(TOO_FEW)
}

fn full(results: &Results) -> RunResults {
    results.clone().into()
}

fn records(faults: &[Fault]) -> Vec<FaultRecord> {
    faults.iter().cloned().map(FaultRecord::from).collect()
}

/// Derives the effects of a fault from its evidence, for a source that has nothing else: a released custom fault, or
/// `nemesis.jsonl`.
pub(crate) fn with_effects(fault: FaultRecord) -> FaultRecord {
    Fault::from(fault).into()
}

/// See [`output::results_badge`].
pub fn badge(results: &Results) -> String {
    output::results_badge(&full(results))
}

/// See [`output::run_summary`].
pub fn summary(results: &Results, directory: &Path, width: usize) -> String {
    summary_with(results, &Cause::default(), directory, width)
}

/// See [`output::run_summary`].
pub fn summary_with(results: &Results, cause: &Cause, directory: &Path, width: usize) -> String {
    output::run_summary(&full(results), cause, directory, width)
}

/// [`FaultRecord::rejection`], after a colon.
pub fn rejection(fault: &Fault) -> Option<&str> {
    fault.evidence.iter().find_map(|it| it.strip_prefix(REJECTED))
}

/// See [`logs::timeline`].
pub fn events<'a, More: Iterator<Item = Entry> + 'a>(
    run: &RunFolder,
    results: Option<&Results>,
    nemesis: &[NemesisEvent],
    more: More,
) -> impl Iterator<Item = Entry> + use<'a, More> {
    logs::timeline(run, results.map(full).as_ref(), nemesis, more)
}

/// See [`cause::first_anomaly_ns`].
pub fn anomaly_ns(results: &Results, nemesis: &[NemesisEvent]) -> Option<u64> {
    cause::first_anomaly_ns(&full(results), nemesis)
}

/// See [`redraw::read_results`].
pub fn results(run: &RunFolder) -> Result<Results> {
    redraw::read_results(run).map(Results::from)
}

/// See [`describe_faults`].
pub fn scenario(results: &Results, schedule: &Schedule) -> Option<String> {
    describe_faults(&full(results), schedule)
}

/// See [`preceding_fault`].
pub fn last_fault_before_failure(results: &Results) -> Option<&Fault> {
    let found = Fault::from(preceding_fault(&full(results))?.clone());
    results.faults.iter().rfind(|fault| **fault == found)
}

/// See [`write::store_results`].
pub fn write_results(run: &RunFolder, results: &Results) -> Result<()> {
    write::store_results(run, &full(results))
}

/// Writes `report.html`, `cause.json` and the plots.
pub fn write_report(
    run: &RunFolder,
    test: &Test,
    results: &Results,
    history: &RunHistory<'_>,
    nemesis: &[NemesisEvent],
) -> Result<()> {
    write::store_report(run, test, &full(results), history, nemesis)
}

/// See [`schedule_file::to_toml`].
pub fn recorded(schedule: &Schedule, faults: &[Fault], first_node: u16) -> String {
    schedule_file::to_toml(schedule, &records(faults), first_node)
}

/// The numbers of successful operations before the first fault and after the last.
pub fn quiet_ops(history: &History, faults: &[Fault]) -> [u64; 2] {
    evidence::count_quiet_ops(history, &records(faults))
}

/// The note about those numbers, given that of all successful operations.
pub fn note(all: u64, quiet: [u64; 2], faults: &[Fault]) -> String {
    evidence::describe_quiet_ops(all, quiet, &records(faults))
}

impl Cuts {
    /// See [`Cuts::of_faults`].
    pub fn new(count: usize, voters: usize, schedule: &Schedule, faults: &[Fault]) -> Self {
        Self::of_faults(count, voters, schedule, &records(faults))
    }
}

/// The input of coverage.
#[derive(Clone, Copy, Debug)]
pub struct Scene<'a> {
    /// The messages between the nodes.
    pub heard: &'a Heard,
    /// The faults.
    pub faults: &'a [Fault],
    /// The roles of the nodes.
    pub nemesis: &'a [NemesisEvent],
    /// The operations.
    pub history: &'a History,
    /// When the load began and ended, on the history's clock.
    pub load_ns: (u64, u64),
}

impl Sights {
    /// The coverage of a run.
    pub fn of(scene: Scene<'_>) -> Self {
        Self::collect(Observed {
            heard: scene.heard,
            faults: &records(scene.faults),
            nemesis: scene.nemesis,
            history: scene.history,
            load_ns: scene.load_ns,
        })
    }
}
