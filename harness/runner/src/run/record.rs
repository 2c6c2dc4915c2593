//! Starts the cluster, runs the load and the faults, and stops everything again.

use std::borrow::Cow;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use splitbrain_consensus::NodeId;
use splitbrain_nemesis::data::CorruptedFile;
use splitbrain_nemesis::events::FileEvent;
use splitbrain_nemesis::network::capture::CapturedSegments;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::{RecordedExit, UnexpectedExit};
use splitbrain_reports::build::Build;

use super::live::{Aftermath, Stage};
use super::progress::Progress;
use super::{capture, interrupt};
use crate::cluster::deployment::Kind;
use crate::cluster::nodes::Cluster;
use crate::cluster::supervisor;
use crate::config::test_file::Test;
use crate::config::time_scale::TimeScale;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::fetch;
use crate::history::{Clock, Encoding, NemesisLog, Recorder, Tally};
use crate::logs::capture::Capture;
use crate::output;
use crate::store::limits::Limits;
use crate::store::{RunDirectory, secrets};
use crate::suite::Suite;
use crate::verdict::corruption;
use crate::verdict::early::Early;

/// What the live part leaves, beside the files.
pub(super) struct Recorded {
    pub(super) after: Aftermath,
    pub(super) tally: Tally,
    pub(super) log: Arc<NemesisLog>,
    pub(super) deaths: Vec<UnexpectedExit>,
    /// The exits that were not crashes.
    pub(super) exits: Vec<RecordedExit>,
    /// The names of the nodes that ran with corrupted files.
    pub(super) corrupted: Vec<String>,
    pub(super) corrupted_files: Vec<(Node, CorruptedFile)>,
    /// The faults that may remain in an existing cluster, and how to heal them.
    pub(super) unhealed: Option<String>,
    /// What the nodes said to each other, if somebody was to listen.
    pub(super) heard: Option<std::io::Result<CapturedSegments>>,
    /// Their file operations, likewise.
    pub(super) file_events: Vec<FileEvent>,
    pub(super) has_abandoned_schedule: bool,
    pub(super) teardown: Duration,
    /// Which version of the system ran, if its program says so.
    pub(super) version: Option<String>,
    pub(super) build: Build,
    pub(super) interrupts: tokio::sync::watch::Receiver<Option<Exit>>,
}

/// Creates the logs and the cluster of a run, without starting anything.
pub(super) fn stage<'a>(test: &'a Test, folder: &RunDirectory) -> Result<(Stage<'a>, Recorder)> {
    let kind = Kind::of(test);
    let interrupted = interrupt::listen_in_run(!kind.is_sandboxed)
        .map_err(|error| crate::failure::host("listening for signals", &error))?;
    let system = test.system()?;
    let cannot_write = |path: &Path, error: std::io::Error| Failure::not_writable(path, &error);
    let encoding = match test.ops() {
        None => Encoding::Native(test.versions()?),
        Some(_) => Encoding::Json,
    };
    let recorder = Recorder::create(&folder.history(), &test.header(), encoding, Clock::start());
    let recorder = recorder.map_err(|error| cannot_write(&folder.history(), error))?;
    let log =
        NemesisLog::create(&folder.nemesis()).map_err(|error| cannot_write(&folder.nemesis(), error))?;
    let (cluster, quiet) = (Arc::new((kind.build)(test, system, folder)?), Arc::default());
    let stage = Stage {
        test: Cow::Borrowed(test),
        system,
        scale: TimeScale::of(test)?,
        suite: Suite::start(test, &cluster, &log, &quiet, recorder.pen().clock())?,
        quiet,
        cluster,
        pen: recorder.pen(),
        early: Early::start(test, recorder.pen())?,
        log,
        interrupted,
        progress: Progress::start(),
        client_errors: None,
        recovering: folder.recovering(),
        end_of_load: None,
    };
    Ok((stage, recorder))
}

/// Starts the cluster, executes the run, and stops the cluster. A run that `is_repetition` of a faster one is never
/// shortened, because it must confirm that one's finding.
pub(super) async fn record(test: &Test, folder: &RunDirectory, is_repetition: bool) -> Result<Recorded> {
    let (mut stage, recorder) = stage(test, folder)?;
    stage.end_of_load = (!is_repetition).then(|| RunDirectory::end_of_load(&test.store));
    let (system, clock) = (stage.system, stage.pen.clock());
    let (cluster, log, interrupts) = (
        Arc::clone(&stage.cluster),
        Arc::clone(&stage.log),
        stage.interrupted.clone(),
    );
    let version_output = fetch::version_output(system, test.program())?;
    let version = fetch::checked_version(system, version_output.as_deref())?;
    let build = crate::build::current(test, version_output.as_deref())?;
    let logs = capture_logs(folder, &cluster, clock)?;
    stage.client_errors = Some(logs.errors.clone());
    let ear = capture::begin(test, clock);
    let watcher = system
        .spec()
        .filter(|file| !file.command.is_empty() && test.maelstrom().is_none())
        .map(|_| cluster.watch_closely())
        .transpose()?;
    let mut after = stage.execute().await;
    drop(watcher);
    after.notes.extend(
        cluster
            .all_nodes()
            .iter()
            .flat_map(|node| supervisor::notes(NodeId(node.0))),
    );
    after.notes.extend(cluster.deployment.note());
    after.notes.extend(cluster.driver().program_failures());
    // The teardown may read these files too.
    let corrupted_files = cluster.corrupted_files();
    after.notes.extend(corruption::file_notes(&corrupted_files));
    let heard = ear.map(capture::end);
    let tally = recorder_tally(recorder, &mut after);
    // From here on, times and limits are real.
    splitbrain_clock::decelerate();
    let teardown = Instant::now();
    let (deaths, killed) = cluster.deployment.stop(&cluster);
    let teardown = teardown.elapsed();
    if let Err(error) = logs.finish() {
        after.notes.push(format!(
            "the event log is incomplete: {error}; the output of the nodes is in nodes/"
        ));
    }
    if let Some(node) = cluster.out_of_space() {
        after.is_out_of_space = true;

        after.troubles.push(format!(
            "{node} filled its fault-injecting disk of 4 GiB or a million files, on which the holes of sparse files count; write less, or make the server preallocate or map less"
        ));
    }
    let unhealed = match killed.and_then(|()| cluster.keep_data()) {
        Err(failure) if !cluster.kind.is_sandboxed => {
            output::note(&format!("error: {failure}"));
            // The other errors usually repeat this one, and would bury its command.
            after.notes.append(&mut after.troubles);
            after.troubles = vec![failure.to_string().replace("\n  ", "; ")];
            after.troubles.first().cloned()
        }
        ended => {
            after
                .troubles
                .extend(ended.err().map(|failure| failure.to_string()));
            None
        }
    };
    if let Err(error) = secrets::erase(folder) {
        after.troubles.push(format!(
            "secrets cannot be removed from the run's files: {error}; delete the run"
        ));
    }
    after.troubles.extend(
        log.failure()
            .map(|error| format!("nemesis.jsonl cannot be written: {error}")),
    );
    let mut corrupted = cluster.all_nodes();
    corrupted.retain(|node| cluster.is_corrupted(*node));
    Ok(Recorded {
        corrupted: corrupted.iter().map(ToString::to_string).collect(),
        corrupted_files,
        after,
        tally,
        log,
        deaths,
        exits: cluster.exits(),
        unhealed,
        heard,
        file_events: cluster.network().events().recorded_files(),
        has_abandoned_schedule: cluster.network().events().has_abandoned_schedule(),
        teardown,
        version,
        build,
        interrupts,
    })
}

fn capture_logs(folder: &RunDirectory, cluster: &Cluster, clock: Clock) -> Result<Capture> {
    let nodes: Vec<String> = cluster.all_nodes().iter().map(ToString::to_string).collect();
    let mut files = Vec::new();
    for node in cluster.all_nodes() {
        files.extend(
            cluster
                .log_paths(node)?
                .into_iter()
                .map(|path| (node.to_string(), path)),
        );
    }
    Capture::start(folder, &nodes, &files, clock, Limits::from_environment()?.log)
        .map_err(|error| crate::failure::host("starting to capture the logs", &error))
}

fn recorder_tally(recorder: Recorder, after: &mut Aftermath) -> Tally {
    let pen = recorder.pen();
    recorder.finish().unwrap_or_else(|error| {
        after
            .troubles
            .push(format!("the history cannot be written: {error}"));
        pen.tally()
    })
}
