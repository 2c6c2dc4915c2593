//! One run: it records a cluster under load and faults, assesses that recording, and reports the results.
//!
//! ```text
//! preflight ─▶ sandbox ─▶ record ─▶ run directory ─▶ assess ─▶ summary
//! ```
//!
//! Once the directory exists, an error is recorded like any other observation, and becomes part of the verdict.

pub mod diagnosis;
mod final_operations;
pub mod interrupt;
pub mod progress;

pub mod coverage;
mod early;
mod ending;
mod live;
mod monitor;
mod preflight;
mod record;
mod rendered;
mod sampling;
mod service_wait;
mod set_up;
mod shown_logs;
mod sources;
mod start_up;
mod traced;

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use serde::Serialize;
use splitbrain_nemesis::host_feature::HostFeature;
use splitbrain_nemesis::process::find_faketime;
use splitbrain_nemesis::sandbox::{self, Entered, SandboxError, SubordinateIds};
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::{RunResults, RunVerdict};
use splitbrain_systems::{Clocks, Missing};
use tokio::runtime::{self, Runtime};

use crate::assess::acceleration::{Acceleration, FasterRun};
use crate::assess::{self, assess, assess_facts};
use crate::cluster::container;
use crate::cluster::deployment::Kind;
use crate::config::plan::{Plan, node_names};
use crate::config::upgrade::upgraded;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::fetch;
use crate::output;
use crate::output::Print;
use crate::recording::{Event, Journal};
use crate::report::junit::Junit;
use crate::store::limits::Limits;
use crate::store::system_files;
use crate::store::{self, RunDirectory};
use crate::utc::Utc;
use record::Ended;
pub use traced::resume;

/// The variables with which curl, Go, Python and gRPC select a proxy.
const PROXY_VARIABLES: [&str; 6] = [
    "http_proxy",
    "https_proxy",
    "ftp_proxy",
    "grpc_proxy",
    "all_proxy",
    "no_proxy",
];

/// How the results of a run are reported.
#[derive(Clone, Copy)]
pub struct Destination<'a> {
    /// Receives the results.
    pub print: Print<'a>,
    /// Their format.
    pub format: Format,
    /// A file that gets them as JUnit XML too.
    pub junit: Option<&'a Path>,
}

/// The format of a run's results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// A summary for people.
    Text,
    /// One line of JSON.
    Json,
    /// The same for a parent process, which also expects an error as JSON.
    Trial,
}

impl Format {
    /// The format that the flag `--json` selects.
    #[must_use]
    pub fn of_flag(json: bool) -> Self {
        if json { Self::Json } else { Self::Text }
    }
}

/// Executes `plan`, and reports its results. Must be called before the program has started a thread.
///
/// # Errors
/// [`Failure::Host`] if the host does not allow a run.
pub fn run(plan: &Plan, destination: Destination<'_>) -> Result<ExitCode> {
    destination.junit.map_or(Ok(()), Junit::check)?;
    preflight(plan)?;
    let plan = &plan.with_program()?;
    let mut paths = used(plan)?;
    if let Some(upgraded) = upgraded(plan)? {
        preflight(&upgraded)?;
        paths.extend(used(&upgraded)?);
    }
    output::note(&format!("seed {}", plan.seed));
    let junit = destination.junit.map(Junit::open).transpose()?;
    let reporting = Reporting {
        destination,
        is_verbose: plan.options.verbose,
        junit: junit.as_ref(),
        faster_run: None,
    };
    if !Kind::of(plan).is_sandboxed {
        return Ok(inside(plan, &create_directory(plan)?, None, Some(reporting))?.into());
    }
    traced::run(plan, &paths, reporting)
}

/// Where the results of a run go, besides its directory.
#[derive(Clone, Copy)]
struct Reporting<'a> {
    destination: Destination<'a>,
    is_verbose: bool,
    junit: Option<&'a Junit<'a>>,
    faster_run: Option<&'a FasterRun>,
}

impl Reporting<'_> {
    /// Prints the results. Returns the exit code of a failure to write the JUnit report, or of a pass.
    fn report(self, results: &RunResults, directory: &RunDirectory) -> Exit {
        let written = self.junit.map_or(Ok(()), |junit| junit.write(results));
        if self.destination.format != Format::Text {
            let printed = Printed {
                results,
                directory: directory.path(),
                acceleration: Acceleration::stored(directory),
                faster_run: self.faster_run,
            };
            let line = serde_json::to_string(&printed).expect("results are plain data");
            (self.destination.print)(&format!("{line}\n"));
        } else {
            let cause = crate::report::cause::stored(directory);
            let has_statistics = self.is_verbose || results.verdict != RunVerdict::Pass;
            (self.destination.print)(&output::summarize(
                results,
                &cause,
                directory.path(),
                has_statistics,
                output::width(),
            ));
        }
        written
            .inspect_err(|failure| output::note(&format!("error: {failure}")))
            .map_or_else(|failure| failure.exit(), |()| Exit::Pass)
    }
}

/// Only containers get subordinate IDs: other nodes write to the store, whose files must belong to the user.
fn enter_sandbox(plan: &Plan, used: &[PathBuf]) -> std::result::Result<Entered, SandboxError> {
    let ids = Some(plan.spec())
        .filter(|file| file.has_containers())
        .and_then(|_| SubordinateIds::find().ok());
    let entered = sandbox::enter_with_ids(used, ids.as_ref())?;
    if matches!(entered, Entered::Inside) {
        remove_proxy_variables();
    }
    Ok(entered)
}

/// No proxy of the host is reachable from the sandbox, and servers would send their own traffic to it.
fn remove_proxy_variables() {
    let is_proxy = |name: &OsString| PROXY_VARIABLES.iter().any(|it| name.eq_ignore_ascii_case(it));
    for name in Vec::from_iter(env::vars_os().map(|(name, _)| name).filter(is_proxy)) {
        // SAFETY: a process enters the sandbox only while it has a single thread.
        unsafe { env::remove_var(name) };
    }
}

/// What the run uses of the host, wherever it lies: its store, and what options or the file of a user's own system name.
fn used(plan: &Plan) -> Result<Vec<PathBuf>> {
    let mut used = vec![plan.store.clone()];
    used.extend(plan.settings.values().map(PathBuf::from));
    let system = plan.system()?;
    used.extend(
        system
            .properties()
            .release
            .map(|released| released.folder.clone()),
    );
    for own in [system.spec()].into_iter().chain(system.spec().included()) {
        used.extend(own.has_server().then(fetch::cache));
        used.extend(own.has_file().then(|| own.folder.clone()));
        used.extend(
            own.commands()
                .into_iter()
                .flat_map(|(_, words)| words)
                .map(PathBuf::from),
        );
        used.extend(own.package_directory());
    }
    if system.spec().has_containers() {
        used.extend(container::host_paths(plan)?);
    }
    Ok(used)
}

/// Finds out what is missing before anything is set up.
fn preflight(plan: &Plan) -> Result<()> {
    Limits::from_environment()?;
    store::check_writable(&plan.store)?;
    let system = plan.system()?;
    crate::config::external::check_consent(system, plan.options.allow_external)?;
    plan.registry().provide(system, plan.program())?;
    container::provide(plan)?;
    if let Some(Missing { problem, fix, or }) = system.properties().program.missing(plan.program()) {
        let fix = match or {
            Some(or) => format!("{fix}\n  {or}"),
            None => fix,
        };
        return Err(Failure::Host {
            problem,
            fix: Some(fix),
        });
    }
    if system.has_election_safety() && !system.properties().driver.reports_election_terms() {
        let fix = "add a `status` with `term` to [client], or remove `election-safety`";
        return Err(Failure::Usage(format!(
            "the driver of {} reports no election terms; {fix}",
            plan.system
        )));
    }
    let bends_clocks = plan.faults.kinds.iter().any(|kind| kind.strikes_clocks());
    if system.properties().clocks == Clocks::Preload
        && bends_clocks
        && !plan.skews_virtual_clocks()
        && find_faketime().is_none()
    {
        return Err(crate::cluster::clocks::no_faketime());
    }
    if plan.skews_virtual_clocks() {
        splitbrain_clock::probe().map_err(|error| Failure::Host {
            problem: format!("clock faults need virtual clocks, which are unavailable: {error}"),
            fix: Some("set `libfaketime = true` in the system file, or omit the clock faults".to_owned()),
        })?;
    }
    let of_faults = plan.faults.kinds.iter().flat_map(|kind| {
        plan.needs_of(*kind)
            .iter()
            .map(move |facility| (format!("fault {kind}"), *facility))
    });
    let of_triggers = plan
        .faults
        .schedule
        .trigger_needs()
        .into_iter()
        .map(|(event, facility)| (format!("trigger {event}"), facility));
    let of_coverage = plan
        .coverage
        .then(|| ("option --coverage".to_owned(), HostFeature::Tracing));
    let needs: Vec<(String, HostFeature)> = of_faults
        .chain(of_triggers)
        .chain(plan.latency_needs())
        .chain(of_coverage)
        .collect();
    if needs.is_empty() || !Kind::of(plan).is_sandboxed {
        return Ok(());
    }
    let facilities: Vec<HostFeature> = needs.iter().map(|(_, facility)| *facility).collect();
    let probe = sandbox::probe_only(&facilities).map_err(|error| no_sandbox(&error))?;
    if let Err(error) = &probe.sandbox {
        return Err(no_sandbox(error));
    }
    for (what, facility) in needs {
        if let Some(error) = probe.unavailable(facility) {
            return Err(Failure::Host {
                problem: format!("the {what} is impossible here: {error}"),
                fix: error.fix().map(str::to_owned),
            });
        }
    }
    Ok(())
}

fn no_sandbox(error: &SandboxError) -> Failure {
    let fix = error.fix().map(str::to_owned);
    Failure::Host {
        problem: format!("no sandbox: {error}"),
        fix,
    }
}

/// Creates the directory of a run, with its configuration.
fn create_directory(plan: &Plan) -> Result<RunDirectory> {
    let directory = RunDirectory::create(
        &plan.store,
        &plan.name,
        &Utc::now().compact(),
        plan.seed,
        &plan.all_nodes(),
    )?;
    RunDirectory::write(&directory.test_json(), plan.to_json().as_bytes())?;
    system_files::store(plan, &directory)?;
    if plan.spec().has_file() {
        RunDirectory::write(&directory.path().join(store::secrets::UNMASKED), &[])?;
    }
    Ok(directory)
}

/// The number of threads for the clients. More than two would not help them, and the nodes need the CPUs. Under a light load,
/// two mostly wake each other.
fn worker_threads(plan: &Plan) -> usize {
    /// In requests per second of real time. One thread is then idle nine tenths of the time.
    const LIGHT_RATE_MAX: f64 = 500.0;
    let is_light = |rate: f64| rate * f64::from(splitbrain_clock::speed()) <= LIGHT_RATE_MAX;
    // A workload program, a membership change and the command of an action can block a thread.
    let may_block = !plan.has_built_in_workload()
        || plan.faults.schedule.spares() > 0
        || plan.faults.schedule.kinds().contains(&FaultKind::Action);
    match plan.load.rate.is_some_and(is_light)
        && plan.options.flood_rate.map(f64::from).is_none_or(is_light)
        && !may_block
    {
        true => 1,
        false => 2,
    }
}

/// The run itself, inside the sandbox unless the cluster exists already. `faster_run` is the run that it repeats.
fn inside(
    plan: &Plan,
    directory: &RunDirectory,
    faster_run: Option<&FasterRun>,
    reporting: Option<Reporting<'_>>,
) -> Result<Exit> {
    log_to(&directory.log())?;
    warn_of_gaps(plan);
    // The runtime also listens for signals during the check.
    let runtime = runtime::Builder::new_multi_thread()
        .worker_threads(worker_threads(plan))
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| crate::failure::host("starting the runtime", &error))?;
    let journal = Journal::create(directory)?;
    let ended = shown_logs::show_during(plan, directory, || {
        record_run(plan, directory, &journal, faster_run, &runtime)
    });
    let mut errors = Vec::from_iter(journal.finish());
    let mut assessed = match errors.is_empty() {
        true => assess(directory, plan.registry())?,
        // A full disk must not hide a finding.
        false => assess_facts(directory, journal.facts().clone(), plan.registry())?,
    };
    let file_events = assessed.run.facts.teardown.file_events.clone();
    errors.extend(
        directory
            .write_file_events(file_events)
            .err()
            .map(|it| it.to_string()),
    );
    let (errors, results) = (assessed.store(directory, errors), &assessed.results);
    // Without a cluster, the error says everything, unless the results carry the finding of a faster run.
    let ended = ended.inspect_err(|_| match reporting {
        Some(reporting) if faster_run.is_some() => _ = reporting.report(results, directory),
        Some(reporting) => _ = reporting.junit.map(|junit| junit.write(results)),
        None => {}
    })?;
    let exit = exit(results.verdict).worst(reporting.map_or(Exit::Pass, |it| it.report(results, directory)));
    for error in &errors {
        output::note(&format!("error: {error}"));
    }
    // A signal may have come during the check. A violation outranks it.
    let signal = *ended.interrupts.borrow();
    Ok(exit.worst(signal.unwrap_or(Exit::Pass)))
}

/// Executes the run. Its error is recorded too.
fn record_run(
    plan: &Plan,
    directory: &RunDirectory,
    journal: &Arc<Journal>,
    faster_run: Option<&FasterRun>,
    runtime: &Runtime,
) -> Result<Ended> {
    journal.record(Event::Began(record::setting(plan, directory, faster_run)));
    let exempt = plan.spec().group_nodes(false);
    let logged = node_names(plan.all_nodes().len() + usize::from(exempt), plan.first_node());
    let limits = Limits::from_environment().and_then(|limits| limits.enforce(directory, &logged));
    let limits = limits.inspect_err(|failure| journal.record_error(failure))?;
    let ended = runtime.block_on(record::record(plan, directory, journal, faster_run.is_some()));
    let ended = ended.inspect_err(|failure| journal.record_error(failure));
    if let Err(error) = store::secrets::erase(directory) {
        journal.record_error(format!(
            "secrets cannot be removed from the run's files: {error}; delete the run"
        ));
    }
    journal.record_all(limits.finish().into_iter().map(Event::Note));
    let ended = ended?;
    if !plan.is_driverless() {
        output::note("checking the history");
    }
    if plan.has_own_workload() {
        let check = assess::check_with_program(&ended.plan, directory, &journal.facts());
        journal.record_all(check.map(Event::ModelCheck));
    }
    Ok(ended)
}

/// What `--json` prints: the results, and where all else of the run is.
#[derive(Serialize)]
struct Printed<'a> {
    #[serde(flatten)]
    results: &'a RunResults,
    #[serde(rename = "folder")]
    directory: &'a Path,
    #[serde(skip_serializing_if = "Option::is_none")]
    acceleration: Option<Acceleration>,
    #[serde(skip_serializing_if = "Option::is_none")]
    faster_run: Option<&'a FasterRun>,
}

/// The exit code of a verdict.
pub fn exit(verdict: RunVerdict) -> Exit {
    match verdict {
        RunVerdict::Pass => Exit::Pass,
        RunVerdict::Unknown => Exit::Unknown,
        RunVerdict::HarnessError => Exit::Host,
        RunVerdict::Violation => Exit::Violation,
    }
}

/// Says which nodes have no client of some read mode.
fn warn_of_gaps(plan: &Plan) {
    let layout = plan.layout();
    let gaps = layout.uncovered(&plan.placements());
    if gaps == 0 {
        return;
    }
    output::note(&format!(
        "note: {} client threads leave {} of node and read mode without a client; {} would cover all",
        plan.load.concurrency,
        output::plural(gaps as u64, "pair"),
        layout.pairs()
    ));
}

fn log_to(path: &Path) -> Result<()> {
    let file = std::fs::File::create(path).map_err(|error| Failure::not_writable(path, &error))?;
    let log = tracing_subscriber::fmt()
        .with_ansi(false)
        .with_writer(std::sync::Mutex::new(file));
    // There may be a subscriber already, in a test; the log is then its business.
    let _ = log.try_init();
    Ok(())
}
