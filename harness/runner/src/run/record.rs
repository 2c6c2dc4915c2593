//! Starts the cluster, runs the load and the faults, and stops everything again. All that the rules need is recorded.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use splitbrain_consensus::NodeId;
use splitbrain_drivers::secrets::{is_plain, known};
use splitbrain_nemesis::node::Node;
use tokio::sync::watch;

use super::early::Early;
use super::live::Stage;
use super::progress::Progress;
use super::{coverage, interrupt};
use crate::assess::acceleration::FasterRun;
use crate::cluster::deployment::Kind;
use crate::cluster::membership::orders;
use crate::cluster::nodes::Cluster;
use crate::cluster::{clocks, container, supervisor};
use crate::config::plan::Plan;
use crate::config::time_scale::TimeScale;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::history::{Clock, Encoding, Recorder};
use crate::logs::capture::Capture;
use crate::logs::search::Search;
use crate::recording::{self, CorruptedFile, Event, Journal, Setting, Teardown};
use crate::store::limits::Limits;
use crate::store::{RunDirectory, system_files};
use crate::suite::Suite;
use crate::{fetch, output};

/// What the live step returns besides its record. No rule sees it.
pub(super) struct Ended {
    /// The plan as it was adapted to the system, with the program of its workload.
    pub(super) plan: Plan,
    pub(super) interrupts: watch::Receiver<Option<Exit>>,
}

/// What the rules need to know of this host. `faster_run` is the run that this one repeats.
pub(super) fn setting(plan: &Plan, directory: &RunDirectory, faster_run: Option<&FasterRun>) -> Setting {
    let text = |path: io::Result<PathBuf>| path.unwrap_or_default().display().to_string();
    // Building the cluster reports an invalid group.
    let groups = plan.sample_groups().unwrap_or_default().into_iter();
    Setting {
        directory: text(std::path::absolute(directory.path())),
        store: text(plan.store.canonicalize()),
        cpus: std::thread::available_parallelism().map_or(1, usize::from),
        containers: container::observe(plan),
        failover_groups: groups.filter(|it| it.fails_over).map(|it| it.name).collect(),
        repetition: faster_run.map(FasterRun::repetition),
    }
}

/// Creates the history and the cluster of a run, without starting anything.
pub(super) fn stage(
    plan: &Plan,
    directory: &RunDirectory,
    journal: Arc<Journal>,
) -> Result<(Stage, Recorder)> {
    let kind = Kind::of(plan);
    let interrupted = interrupt::listen_in_run(!kind.is_sandboxed)
        .map_err(|error| crate::failure::host("listening for signals", &error))?;
    let system = plan.system()?;
    let cannot_write = |path: &Path, error: io::Error| Failure::not_writable(path, &error);
    let encoding = match plan.ops() {
        None => Encoding::Native(plan.versions()?),
        Some(_) => Encoding::Json,
    };
    let recorder = Recorder::create(&directory.history(), &plan.header(), encoding, Clock::start());
    let recorder = recorder.map_err(|error| cannot_write(&directory.history(), error))?;
    let (cluster, quiet) = (Arc::new((kind.build)(plan, system, directory)?), Arc::default());
    let stage = Stage {
        plan: plan.clone(),
        system: system.clone(),
        scale: TimeScale::of(plan)?,
        suite: Suite::start(plan, &cluster, &journal, &quiet, recorder.pen().clock())?,
        quiet,
        cluster,
        pen: recorder.pen(),
        early: Early::start(plan, recorder.pen())?,
        journal,
        interrupted,
        progress: Progress::start(),
        logs: None,
        recovering: directory.recovering(),
        end_of_load: None,
    };
    Ok((stage, recorder))
}

/// Starts the cluster, executes the run, and stops the cluster. A run that `is_repetition` of a faster one is never
/// shortened, because it must confirm that one's finding.
pub(super) async fn record(
    plan: &Plan,
    directory: &RunDirectory,
    journal: &Arc<Journal>,
    is_repetition: bool,
) -> Result<Ended> {
    let staged = stage(plan, directory, Arc::clone(journal));
    // Campaigns need the build also if its cluster cannot be built.
    let identified = record_build(plan, journal);
    let (mut stage, recorder) = staged?;
    identified?;
    stage.end_of_load = (!is_repetition).then(|| RunDirectory::end_of_load(&plan.store));
    let (cluster, clock, interrupts) = (
        Arc::clone(&stage.cluster),
        stage.pen.clock(),
        stage.interrupted.clone(),
    );
    let search = stage.suite.as_ref().map(|it| it.search.clone());
    stage.logs = Some(capture_logs(
        directory,
        &cluster,
        clock,
        &search.unwrap_or_default(),
    )?);
    let has_wrapper = plan.spec().may_have_wrapper();
    let watcher = has_wrapper.then(|| cluster.watch_closely()).transpose()?;
    let (plan, rejection) = stage.execute().await;
    drop(watcher);
    if let Err(failure) = record_coverage(&plan, &cluster, directory, journal) {
        journal.record_error(failure);
    }
    let notes = cluster
        .all_nodes()
        .into_iter()
        .flat_map(|node| supervisor::notes(NodeId(node.0)));
    let notes = notes
        .chain(cluster.deployment.note())
        .chain(cluster.driver().program_failures());
    journal.record_all(notes.map(Event::Note));
    match recorder.finish() {
        Ok(tally) => journal.record(Event::HistoryClosed(tally)),
        Err(error) => journal.record_error(format!("the history cannot be written: {error}")),
    }
    tear_down(&plan, &cluster, journal);
    rejection.map_or(Ok(Ended { plan, interrupts }), Err)
}

impl Stage {
    /// Ends both while the nodes still run: what a node logs about the teardown of its peers is not part of the test.
    pub(super) fn end_suite_and_logs(&mut self) {
        let mut finish_capture = || {
            if let Some(Err(error)) = self.logs.take().map(Capture::finish) {
                self.journal.record(Event::Note(format!(
                    "the event log is incomplete: {error}; the output of the nodes is in nodes/"
                )));
            }
        };
        match self.suite.take() {
            Some(suite) => self.journal.record(Event::Suite(suite.end(finish_capture))),
            None => finish_capture(),
        }
    }
}

fn record_coverage(
    plan: &Plan,
    cluster: &Cluster,
    directory: &RunDirectory,
    journal: &Journal,
) -> Result<()> {
    if let Some(reached) = crate::cluster::tracer::coverage(plan, cluster)? {
        coverage::write(&reached, directory.path())?;
        journal.record(Event::Note(coverage::summary(&reached)));
    }
    Ok(())
}

fn record_build(plan: &Plan, journal: &Journal) -> Result<()> {
    let system = plan.system()?;
    let output = fetch::version_output(system, plan.program())?;
    journal.record(Event::Build(crate::build::current(plan, output.as_deref())?));
    journal.record_all(fetch::checked_version(system, output.as_deref())?.map(Event::Version));
    Ok(())
}

fn tear_down(plan: &Plan, cluster: &Cluster, journal: &Journal) {
    // The teardown may read these files too.
    let corrupted_files = cluster.corrupted_files();
    // From here on, times and limits are real.
    splitbrain_clock::decelerate();
    let began = Instant::now();
    let (crashes, killed) = cluster.deployment.stop(cluster);
    let duration = began.elapsed();
    let (ended, has_started) = (
        recording::ended(&crashes),
        journal.facts().load_start_ns.is_some(),
    );
    let corrupted = cluster
        .all_nodes()
        .into_iter()
        .filter(|node| cluster.is_corrupted(*node));
    let corrupted_file = |(node, file): (Node, splitbrain_nemesis::data::CorruptedFile)| CorruptedFile {
        node,
        path: file.path.display().to_string(),
        variant: file.variant.to_owned().to_string(),
        was_read: file.was_read,
    };
    journal.record(Event::Teardown(Teardown {
        duration: Some(duration),
        exits: cluster.exits(),
        hints: crashes
            .iter()
            .filter_map(|it| orders::hint(NodeId(it.node.0)))
            .collect(),
        crashes,
        missing_files: (!has_started)
            .then(|| system_files::start_error(plan, &Vec::from_iter(&ended)))
            .flatten(),
        corrupted: corrupted.map(|node| node.to_string()).collect(),
        corrupted_files: corrupted_files.into_iter().map(corrupted_file).collect(),
        file_events: cluster.network().events().recorded_files(),
        out_of_space: cluster.out_of_space(),
        has_abandoned_schedule: cluster.network().events().has_abandoned_schedule(),
        clock_bypass: clocks::bypassed(),
        without_io_uring: clocks::without_io_uring(),
        has_plain_secret: known().iter().any(|it| is_plain(it)),
    }));
    match killed.and_then(|()| cluster.keep_data()) {
        Ok(()) => {}
        Err(failure) if cluster.kind.is_sandboxed => journal.record_error(failure),
        Err(failure) => {
            output::note(&format!("error: {failure}"));
            journal.record(Event::Unhealed(failure.to_string().replace("\n  ", "; ")));
        }
    }
}

fn capture_logs(
    directory: &RunDirectory,
    cluster: &Cluster,
    clock: Clock,
    search: &Search,
) -> Result<Capture> {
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
    Capture::start(
        directory,
        &nodes,
        &files,
        clock,
        Limits::from_environment()?.log,
        search,
    )
    .map_err(|error| crate::failure::host("starting to capture the logs", &error))
}
