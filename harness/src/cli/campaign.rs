//! `campaign`: plan, run, status and merge, `nightly`, which does all four, and close.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use splitbrain_runner::config::registry::Registry;

use super::campaign_report::{KnownIssuesFile, Reporting};
use crate::campaign::dashboard::{self, Dashboards};
use crate::campaign::database::Nights;
use crate::campaign::directory::CampaignDirectory;
use crate::campaign::expiry::expire;
use crate::campaign::file::{CampaignFile, names_system};
use crate::campaign::known_issues::KnownIssues;
use crate::campaign::nightly::{self, Nightly};
use crate::campaign::partition::Partition;
use crate::campaign::plan::Plan;
use crate::campaign::report::{Report, Selection};
use crate::campaign::run;
use crate::campaign::setup::create_night;
use crate::campaign::summary::FailOn;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output;
use crate::store::compaction::Keep;
use crate::store::output_file;
use crate::terminal;
use crate::units::Span;
use crate::utc::Utc;

#[derive(Debug, Subcommand)]
pub(super) enum CampaignCommand {
    /// Plan or resume tonight's run, execute it, and report what is new
    Nightly(NightlyArgs),
    /// Expand a campaign file into the plan of one nightly run
    Plan(PlanArgs),
    /// Execute the remaining units of a plan
    Run(RunArgs),
    /// Show the results of a nightly run
    Status(StatusArgs),
    /// Merge campaign directories into a SQLite database and render its report
    Merge(MergeArgs),
    /// Close a bug, or mark it as a duplicate of another
    Close(CloseArgs),
}

pub(super) fn campaign(command: &CampaignCommand, registry: &Registry) -> Result<Exit> {
    match command {
        CampaignCommand::Nightly(args) => nightly(args, registry),
        CampaignCommand::Plan(args) => plan(args, registry),
        CampaignCommand::Run(args) => run(args, registry),
        CampaignCommand::Status(args) => status(args),
        CampaignCommand::Merge(args) => merge(args),
        CampaignCommand::Close(args) => close(args),
    }
}

/// The arguments of `campaign nightly`.
#[derive(Args, Debug)]
pub(super) struct NightlyArgs {
    /// Campaign file; or a system, system file or compose file to hunt in; or several, which are compared first
    #[arg(value_name = "FILE|SYSTEM", required = true)]
    subjects: Vec<PathBuf>,
    /// Directory for the campaign's runs, database and report [default: nights/NAME]
    #[arg(long, short, value_name = "DIR")]
    output: Option<PathBuf>,
    /// Plan another run, even if today has one
    #[arg(long)]
    new: bool,
    /// Run the clocks of all matrices N times as fast (see `run --speed`) [default: their `run.speed`, or 1]
    #[arg(long, value_name = "N|auto", allow_negative_numbers = true)]
    speed: Option<crate::config::Speed>,
    #[command(flatten)]
    execution: Execution,
    #[command(flatten)]
    reporting: Reporting,
    #[command(flatten)]
    expiry: Expiry,
}

fn nightly(args: &NightlyArgs, registry: &Registry) -> Result<Exit> {
    args.reporting.outputs.remove()?;
    let directory = |name: &str| {
        args.output
            .clone()
            .unwrap_or_else(|| Path::new("nights").join(name))
    };
    let file = CampaignFile::open_all(&args.subjects, args.execution.budget, registry);
    let name = file
        .as_ref()
        .map(|file| file.name.clone())
        .ok()
        .or_else(|| CampaignFile::name_in(&args.subjects[0]).filter(|_| args.subjects.len() == 1));
    let Some(path) = name
        .map(|name| directory(&name))
        .or(args.output.clone())
        .filter(|it| file.is_ok() || it.is_dir())
    else {
        return file.map(|_| Exit::Pass);
    };
    dashboard::check_files(&path)?;
    let directory = Nightly::open(&path)?;
    let result =
        file.and_then(|file| execute_nightly(args, &file.with_speed(args.speed), &directory, registry));
    result.inspect_err(|failure| {
        mark_unfinished(
            args,
            &directory,
            &format!("The latest nightly run failed: {failure}."),
        );
    })
}

/// Makes the dashboard say why it shows an earlier run. If that fails too, the first problem is the one to report.
fn mark_unfinished(args: &NightlyArgs, directory: &Nightly, why: &str) {
    let dashboards = Dashboards {
        known_issues: args.reporting.known_issues.read().unwrap_or_default(),
        fail_on: args.reporting.fail_on,
    };
    let database = directory.database();
    if Nights::mark_unfinished(&database, why)
        .and_then(|()| dashboards.write(&database))
        .is_err()
    {
        for (name, kind) in dashboard::FILES {
            let _ = output_file::remove(&database.with_file_name(name), kind);
        }
    }
}

fn execute_nightly(
    args: &NightlyArgs,
    file: &CampaignFile,
    directory: &Nightly,
    registry: &Registry,
) -> Result<Exit> {
    let dashboards = Dashboards {
        known_issues: args.reporting.known_issues.read()?,
        fail_on: args.reporting.fail_on,
    };
    let (tonight, plan) = directory.for_build(file, args.execution.build.as_deref(), args.new, registry)?;
    let label = &plan.header.night;
    if nightly::is_merged(&tonight) && !args.execution.retry_harness_errors {
        output::note(&format!("the run {label} has finished; --new starts another"));
    } else {
        let units = output::plural(plan.units.len() as u64, "unit");
        output::note(&format!(
            "nightly run {label}: {units} in {}",
            tonight.path().display()
        ));
        // Before it begins, because a killed process cannot do this.
        mark_unfinished(
            args,
            directory,
            &format!("The nightly run {label} has not finished."),
        );
        if let Some(interrupted) = args.execution.run(&tonight, &plan, Partition::WHOLE, registry)? {
            let report = Report::of_directory(&tonight, Partition::WHOLE, &dashboards.known_issues)?;
            if report.exit(args.reporting.fail_on)? != Exit::Violation {
                return Ok(interrupted);
            }
            terminal::print(&match args.reporting.outputs.json {
                true => report.json(),
                false => report.text(output::width()),
            });
            return Ok(Exit::Violation);
        }
    }
    directory.merge(&tonight)?;
    let database = directory.database();
    let mut selection = Selection::default();
    (selection.campaign, selection.night) = (Some(file.name.as_str()), Some(label.as_str()));
    let mut exit = args.reporting.report(&Report::of_database(
        &database,
        selection,
        &dashboards.known_issues,
    )?)?;
    match args
        .expiry
        .keep_days
        .map_or(Ok(()), |days| directory.expire(days))
        .and_then(|()| dashboards.write(&database))
    {
        Ok(_) if args.reporting.outputs.json => {}
        Ok(pages) => pages
            .iter()
            .for_each(|page| terminal::print(&format!("\nreport: {}\n", page.display()))),
        Err(failure) => {
            output::note(&format!("error: {failure}"));
            exit = exit.worst(failure.exit());
        }
    }
    Ok(exit)
}

/// The arguments of `campaign plan`.
#[derive(Args, Debug)]
pub(super) struct PlanArgs {
    /// Campaign file; or a system, system file or compose file to hunt in; or several, which are compared first
    #[arg(value_name = "FILE|SYSTEM", required = true)]
    subjects: Vec<PathBuf>,
    /// Campaign directory to write the plan to; created if missing
    #[arg(long, short, value_name = "DIR")]
    output: PathBuf,
    /// Date that identifies this nightly run: YYYY-MM-DD, or YYYY-MM-DD.2 or YYYY-MM-DD.HHMM for several on one
    /// day [default: today, in UTC]
    #[arg(long, value_name = "DATE")]
    night: Option<String>,
    /// Override the first seed of each matrix
    #[arg(long, value_name = "N")]
    first_seed: Option<u64>,
    /// Draw the first seed at random, so that every night tests other schedules
    #[arg(long, conflicts_with = "first_seed")]
    fresh_seeds: bool,
    /// Time for each shard of a campaign that plans itself [default: 30m]
    #[arg(long, value_name = "TIME")]
    budget: Option<Span>,
    /// Number of machines. Each gets its own copy of the hunts that have no budget
    #[arg(long, value_name = "N", default_value_t = NonZeroUsize::MIN)]
    shards: NonZeroUsize,
    /// Campaign database whose bugs the run replays; created if missing
    #[arg(long, value_name = "FILE")]
    database: Option<PathBuf>,
    /// Run the clocks of all matrices N times as fast (see `run --speed`) [default: their `run.speed`, or 1]
    #[arg(long, value_name = "N|auto", allow_negative_numbers = true)]
    speed: Option<crate::config::Speed>,
}

fn plan(args: &PlanArgs, registry: &Registry) -> Result<Exit> {
    let file = CampaignFile::open_all(&args.subjects, args.budget, registry)?.with_speed(args.speed);
    let night = args.night.clone().unwrap_or_else(|| Utc::now().date());
    let first_seed = args
        .first_seed
        .or_else(|| args.fresh_seeds.then(crate::config::draw_seed));
    if args.budget.is_some() && args.subjects.len() == 1 && !names_system(&args.subjects[0]) {
        return Err(Failure::Usage(
            "--budget applies only to a system; set `budget` in the campaign file".to_owned(),
        ));
    }
    let plan = Plan::make(&file, &night, first_seed, registry)?.for_shards(args.shards.get())?;
    dashboard::check_files(&args.output)?;
    let directory = create_night(&args.output, &file, &plan, args.database.as_deref(), registry)?;
    terminal::print(&format!(
        "{}\n{} of {}, nightly run {night}; plan {}\n",
        directory.plan_file().display(),
        output::plural(plan.units.len() as u64, "unit"),
        plan.header.campaign,
        &plan.header.hash[..16],
    ));
    Ok(Exit::Pass)
}

/// The arguments of `campaign run`.
#[derive(Args, Debug)]
pub(super) struct RunArgs {
    /// Campaign directory that contains the plan
    dir: PathBuf,
    /// Run one shard of the plan; slice:2/5 is the second of five [default: set by the job scheduler, else all]
    #[arg(long, value_name = "slice:I/N")]
    partition: Option<Partition>,
    #[command(flatten)]
    execution: Execution,
}

/// How the units of a plan are executed.
#[derive(Args, Debug)]
struct Execution {
    /// Number of planned runs to execute in parallel. Hunts and replays use all idle CPUs regardless
    #[arg(long, value_name = "N", default_value_t = NonZeroUsize::MIN)]
    jobs: NonZeroUsize,
    /// Total time for all runs; overrides the plan's budget [default for a system: 30m]
    #[arg(long, value_name = "TIME")]
    budget: Option<Span>,
    /// Runs to keep in full: failures, all, or the failures and the newest N passing runs. The others are compacted
    /// as by `gc`
    #[arg(long, value_name = "failures|all|N", default_value = "all")]
    keep: Keep,
    /// Rerun the units that ended with a harness error and without a finding
    #[arg(long)]
    retry_harness_errors: bool,
    /// Label of the tested build in the results, such as a commit ID
    #[arg(long, value_name = "LABEL")]
    build: Option<String>,
}

impl Execution {
    /// Executes the remaining units. Returns the exit code of the signal that interrupted them, if one did.
    fn run(
        &self,
        directory: &CampaignDirectory,
        plan: &Plan,
        partition: Partition,
        registry: &Registry,
    ) -> Result<Option<Exit>> {
        let mut options = run::Execution::default();
        (options.partition, options.jobs, options.keep) = (partition, self.jobs.get(), self.keep);
        options.budget = self.budget.map(|budget| budget.0);
        options.retries_harness_errors = self.retry_harness_errors;
        options.build.clone_from(&self.build);
        let interrupted = run::execute(directory, plan, &options, registry)?;
        if interrupted.is_some() {
            output::note("interrupted; rerun the same command to continue");
        }
        Ok(interrupted)
    }
}

fn run(args: &RunArgs, registry: &Registry) -> Result<Exit> {
    let directory = CampaignDirectory::open(&args.dir)?;
    let plan = Plan::read(&directory.plan_file())?;
    let partition = match args.partition {
        Some(partition) => partition,
        None => match Partition::of_environment(|name| std::env::var(name).ok())? {
            Some((partition, scheduler)) => {
                output::note(&format!("{partition}, set by {scheduler}"));
                partition
            }
            None => Partition::WHOLE,
        },
    };
    let interrupted = args.execution.run(&directory, &plan, partition, registry)?;
    let report = Report::of_directory(&directory, partition, &KnownIssues::default())?;
    let exit = report
        .exit(FailOn::Unknown)?
        .worst(interrupted.unwrap_or(Exit::Pass));
    terminal::print(&report.text(output::width()));
    // A failure to render the dashboard does not change the results.
    match dashboard::of_folder(&directory, partition) {
        Ok(page) => {
            terminal::print(&format!("\npage: {}\n", page.display()));
            Ok(exit)
        }
        Err(failure) => {
            output::note(&format!("error: {failure}"));
            Ok(exit.worst(failure.exit()))
        }
    }
}

/// The arguments of `campaign status`.
#[derive(Args, Debug)]
pub(super) struct StatusArgs {
    /// Campaign directory, or the database that `campaign merge` writes
    from: PathBuf,
    /// Campaign to show, if the database has several
    #[arg(long, value_name = "NAME")]
    campaign: Option<String>,
    /// Date of the nightly run to show [default: the latest]
    #[arg(long, value_name = "DATE")]
    night: Option<String>,
    /// Report a failure as new if it did not occur on this date [default: on any earlier date]
    #[arg(long, value_name = "DATE")]
    baseline: Option<String>,
    #[command(flatten)]
    reporting: Reporting,
}

#[derive(Args, Debug)]
struct Expiry {
    /// Remove the runs of nights older than N days, except one example of each open bug [default: keep all]
    #[arg(long, value_name = "N")]
    keep_days: Option<u32>,
}

fn status(args: &StatusArgs) -> Result<Exit> {
    args.reporting.outputs.remove()?;
    let known = args.reporting.known_issues.read()?;
    // The directory of `campaign nightly` has a database, and no plan.
    let has_plan = CampaignDirectory::open(&args.from).is_ok();
    let from = Some(args.from.join("nights.sqlite"))
        .filter(|it| it.is_file() && !has_plan)
        .unwrap_or(args.from.clone());
    let report = if from.is_dir() {
        if args.campaign.is_some() || args.night.is_some() || args.baseline.is_some() {
            return Err(Failure::Usage(
                "--campaign, --night and --baseline require the database that `splitbrain campaign merge` writes"
                    .to_owned(),
            ));
        }
        Report::of_directory(&CampaignDirectory::open(&from)?, Partition::WHOLE, &known)?
    } else {
        let mut selection = Selection::default();
        [selection.campaign, selection.night, selection.baseline] =
            [&args.campaign, &args.night, &args.baseline].map(Option::as_deref);
        Report::of_database(&from, selection, &known)?
    };
    args.reporting.report(&report)
}

/// The arguments of `campaign merge`.
#[derive(Args, Debug)]
pub(super) struct MergeArgs {
    /// Campaign directories; those with the same date are merged as shards of one run
    #[arg(required = true)]
    dirs: Vec<PathBuf>,
    /// Campaign database; created if missing
    #[arg(long, short, value_name = "FILE")]
    output: PathBuf,
    #[command(flatten)]
    gate: ShownGate,
    #[command(flatten)]
    expiry: Expiry,
}

/// The gate of a command that only writes the dashboard.
#[derive(Args, Debug)]
struct ShownGate {
    #[command(flatten)]
    known_issues: KnownIssuesFile,
    /// The gate whose result the dashboard shows
    #[arg(long, value_name = "WHAT", value_enum, default_value_t)]
    fail_on: FailOn,
}

impl ShownGate {
    fn dashboards(&self) -> Result<Dashboards> {
        let mut dashboards = Dashboards::default();
        (dashboards.known_issues, dashboards.fail_on) = (self.known_issues.read()?, self.fail_on);
        Ok(dashboards)
    }
}

fn merge(args: &MergeArgs) -> Result<Exit> {
    let dashboards = args.gate.dashboards()?;
    // `nights/*` also matches the saved state of the searches.
    let several = args.dirs.len() > 1;
    let dirs = args
        .dirs
        .iter()
        .filter(|dir| !several || !CampaignDirectory::is_memory(dir));
    let directories = dirs.map(|dir| CampaignDirectory::open(dir));
    let directories = directories.collect::<Result<Vec<CampaignDirectory>>>()?;
    args.output.parent().map_or(Ok(()), dashboard::check_files)?;
    // If the merge fails, the empty database stays, because another merge may be using it.
    Nights::create(&args.output)?.merge(&directories)?;
    terminal::print(&format!("{}\n", args.output.display()));
    if let Some(days) = args.expiry.keep_days {
        expire(&args.output, days)?;
    }
    for page in dashboards.write(&args.output)? {
        terminal::print(&format!("{}\n", page.display()));
    }
    Ok(Exit::Pass)
}

/// The arguments of `campaign close`.
#[derive(Args, Debug)]
pub(super) struct CloseArgs {
    /// Campaign database, or the directory of `campaign nightly` that contains it
    database: PathBuf,
    /// ID of the bug
    id: String,
    /// Make it a part of this bug, instead of closing it
    #[arg(long, value_name = "ID")]
    duplicate_of: Option<String>,
    /// Campaign of the bug, if the database has several
    #[arg(long, value_name = "NAME")]
    campaign: Option<String>,
    #[command(flatten)]
    gate: ShownGate,
}

fn close(args: &CloseArgs) -> Result<Exit> {
    let dashboards = args.gate.dashboards()?;
    let database = match args.database.is_dir() {
        true => args.database.join("nights.sqlite"),
        false => args.database.clone(),
    };
    if !database.is_file() {
        return Err(Failure::Usage(format!(
            "{} does not exist; give a campaign database, or its directory, such as nights/NAME",
            database.display()
        )));
    }
    let (campaign, original) = (args.campaign.as_deref(), args.duplicate_of.as_deref());
    let sentence = crate::campaign::close(&database, campaign, &args.id, original)?;
    terminal::print(&output::paragraph(&sentence, 0, output::width()));
    for page in dashboards.write(&database)? {
        terminal::print(&format!("report: {}\n", page.display()));
    }
    Ok(Exit::Pass)
}
