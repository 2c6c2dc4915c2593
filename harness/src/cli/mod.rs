//! The command line.

mod campaign;
mod campaign_report;
mod check;
mod check_assessment;
mod check_claim;
mod check_modes;
mod check_notes;
mod check_report;
mod complete;
mod compose;
mod doctor;
mod export;
mod export_keys;
mod gc;
mod help;
mod hints;
mod history_file;
mod init;
mod init_campaign;
mod list;
mod logs;
mod maelstrom;
mod manual;
mod packages;
#[cfg(test)]
mod reference;
mod report;
mod serve;
mod trial;
mod unpack;
mod visualise;
mod witness;
mod witness_levels;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, CommandFactory, FromArgMatches as _, Parser, Subcommand};
use clap_complete::Shell;
use splitbrain_node::NodeArgs;
use splitbrain_runner::config::registry::Registry;

use crate::bisect::{self, BisectOptions};
use crate::compare::{self, ComparisonOptions};
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::hunt::{self, HuntOptions};
use crate::known_bugs::{self, KnownBugsOptions};
use crate::mutants::{self, MutantsOptions};
use crate::options::Options;
use crate::output::Console as _;
use crate::repro::{self, ReproOptions};
use crate::shrink::{self, ShrinkOptions};
use crate::simulate::{self, SimulateOptions};
use crate::terminal::{self, print};
use crate::trials;
use crate::{config, output, run};
use check::CheckArgs;

/// Tests replicated systems: starts a cluster on this machine, injects faults, and checks the history of client operations
/// for consistency violations.
#[derive(Debug, Parser)]
#[command(name = "splitbrain", version, max_term_width = 100, after_help = EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

const EXIT_CODES: &str = "\
To get started, run `splitbrain unpack` and read the README.md that it writes.

Exit codes: 0 pass, 1 violation, 2 usage or configuration error, 3 unknown, 4 error of the system, harness or host, 5 `doctor` found \
a problem, 130 and 143 interrupted.";

const RUN_HELP: &str = "\
{about-with-newline}
{usage-heading} {usage}

Examples:
  splitbrain run raft --nemesis partition,kill
  splitbrain run zab --nodes 3 --nemesis partition:isolated-leader --time-limit 20s
  splitbrain run my-system.toml --nemesis kill
  splitbrain run compose.yaml --nemesis partition,kill

{all-args}{after-help}";

const MORE_HELP: &str = "`splitbrain run --help` lists all options.";

/// Keeps `run -h` within one screen.
fn shorten_help(option: clap::Arg) -> clap::Arg {
    let is_common = matches!(option.get_help_heading(), None | Some("Common options"));
    option.hide_short_help(!is_common)
}

const VARIABLES: &str = "\
Options other than --json, --junit and --allow-external can also be set by an environment variable (SPLITBRAIN_TIME_LIMIT=30s) or in the \
--config file (time-limit = \"30s\"). The command line overrides the environment, which overrides the file. The variables \
for --consistency and --coverage are SPLITBRAIN_CLAIM and SPLITBRAIN_SIGHTS.";

const COMPARISON: &str = "\
After the runs under the shared faults, short scenarios try to refute the next stronger model of each read mode. The runs \
are stored in the comparison's directory. The exit code is that of the worst run.";

const HUNTING: &str = "\
Executes short runs with many faults in parallel, and injects them at events such as an election or a disk sync. The search stops at \
the first violation and minimizes that run as `shrink` does.

Exit codes: 0 nothing found, 1 violation or crash, 2 invalid input, 3 too little was tested, 4 runs cannot start on this machine, \
130 and 143 interrupted.";

const SHRINKING: &str = "\
Reruns the test with fewer and shorter faults, less load, and fewer keys, read modes, clients and nodes. The smallest \
configuration that reproduces the failure in confirmation runs is stored as NAME-shrunk, and its shrunk.json lists the \
steps. Ctrl-C keeps the smallest configuration confirmed so far.

Exit codes: 1 the failure reproduced (whether or not the run became smaller), 2 the run has no finding, 3 the failure \
did not reproduce, 4 harness or host failure, 130 and 143 interrupted while measuring the reproduction rate.";

const BISECTING: &str = "\
Runs `git bisect` in a temporary worktree of the current directory's repository, and leaves your checkout unchanged. Each \
commit is built, and repeats the test of RUN as often as the bug's failure rate requires. Only the same bug counts.

Exit codes: 1 the first bad commit was found, 2 invalid input, such as a --good that fails or a --bad that does not, 3 several \
candidates remain or the runs are inconclusive, 4 --good or --bad does not start, or a host failure, 130 and 143 interrupted.";

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a cluster under load and faults, and check its history
    #[command(help_template = RUN_HELP, after_help = MORE_HELP, after_long_help = VARIABLES, mut_args = shorten_help)]
    Run(Box<RunArgs>),
    /// Search for violations with generated fault schedules
    #[command(after_help = HUNTING)]
    Hunt(Box<HuntArgs>),
    /// Compare systems and read modes under the same load and faults
    #[command(after_help = COMPARISON)]
    Compare(Box<ComparisonOptions>),
    /// Test each build in a nightly campaign, and track its bugs
    #[command(subcommand)]
    Campaign(campaign::CampaignCommand),
    /// Test programs that were written for Maelstrom, with its command line
    #[command(subcommand)]
    Maelstrom(maelstrom::MaelstromCommand),
    /// Check recorded histories from Splitbrain, Jepsen, Elle, Knossos or Porcupine
    #[command(after_help = check::MORE)]
    Check(CheckArgs),
    /// Convert a history to another format
    Export(export::ExportArgs),
    /// Repeat a stored run and count how often the failure reproduces
    Repro(ReproOptions),
    /// Minimize a failing run
    #[command(after_help = SHRINKING)]
    Shrink(ShrinkOptions),
    /// Find the commit that introduced the bug of a stored run
    #[command(after_help = BISECTING)]
    Bisect(BisectOptions),
    /// Regenerate the HTML report of stored results, or write a bug report
    Report(report::ReportArgs),
    /// Print the log lines, faults, role changes and client errors of a run in time order
    Logs(logs::LogsArgs),
    /// Browse stored runs in a local web server
    Serve(serve::ServeArgs),
    /// Free disk space by compacting passing runs
    ///
    /// Removes the HTML report, plots, harness log, and node logs and data. Keeps the configuration, results,
    /// schedule, fault log and compressed history, which `check`, `export` and `report` can read. `report RUN`
    /// regenerates the report and plots. Comparison and campaign reports lose their links to compacted runs; the
    /// report of a campaign database does so at the next `report FILE`.
    Gc(gc::GcArgs),
    /// Heal the faults that a killed run left in an existing cluster
    Heal {
        /// Directory of the run
        run: PathBuf,
        /// Run the heal commands instead of showing them
        #[arg(long)]
        allow_external: bool,
    },
    /// Run the bundled protocols in a deterministic simulator
    Simulate(SimulateArgs),
    /// List or reproduce published bugs in released systems
    ///
    /// Downloads an affected and an unaffected version into the cache and runs the same test on both. Nothing is
    /// installed system-wide.
    ///
    /// Exit codes: 0 only the affected version failed, 1 both failed, 3 the bug did not reproduce.
    KnownBugs(KnownBugsOptions),
    /// Measure how reliably Splitbrain detects deliberate bugs in the bundled systems
    Mutants(MutantsOptions),
    /// Write a system file, a campaign file or a workflow to start from
    #[command(after_help = init::EXAMPLES)]
    Init(init::InitArgs),
    /// Print the system file that a compose file stands for
    ///
    /// It need not be saved: every command accepts the compose file itself.
    Compose(compose::ComposeArgs),
    /// Check which faults this machine supports, or whether a system file works
    ///
    /// With a system, starts its cluster, tries each operation once, and shows the requests and responses.
    Doctor(doctor::DoctorArgs),
    /// List systems, drivers, read modes, workloads, faults, consistency models or mutants
    List(list::ListArgs),
    /// Print a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: Shell,
    },
    /// Print the man pages
    Man {
        /// Write one file per page into this directory instead
        #[arg(value_name = "DIR")]
        folder: Option<PathBuf>,
    },
    /// Write the manual and the examples into a directory
    Unpack(unpack::UnpackArgs),
    /// Run one node of a bundled system
    #[command(hide = true)]
    Node(Box<NodeArgs>),
    /// Run the processes of one node of a system file
    #[command(hide = true)]
    Supervise { dir: PathBuf },
    /// Continue a run on its virtual clock
    #[command(hide = true)]
    Resume {
        #[arg(long)]
        trial: bool,
        handover: String,
        dir: PathBuf,
    },
    /// Execute a command for a parent process, with the options on standard input
    #[command(hide = true)]
    Trial { kind: trials::Kind },
}

/// The arguments of `hunt`.
#[derive(Args, Debug)]
struct HuntArgs {
    /// System to test: a name from `list systems`, or a system file [default: raft]
    #[arg(value_name = "SYSTEM", conflicts_with = "system")]
    named: Option<String>,
    #[command(flatten)]
    options: HuntOptions,
}

impl HuntArgs {
    fn options(self) -> HuntOptions {
        let mut options = self.options;
        options.system = self.named.or(options.system);
        options
    }
}

/// The arguments of `simulate`.
#[derive(Args, Debug)]
struct SimulateArgs {
    /// Same as --system
    #[arg(value_name = "SYSTEM", conflicts_with = "system")]
    named: Option<String>,
    #[command(flatten)]
    options: SimulateOptions,
}

impl SimulateArgs {
    fn options(self) -> SimulateOptions {
        let mut options = self.options;
        options.system = self.named.or(options.system);
        options
    }
}

/// The arguments of `run`.
#[derive(Args, Debug)]
struct RunArgs {
    /// Same as --system
    #[arg(value_name = "SYSTEM")]
    named: Option<String>,
    #[command(flatten)]
    options: Options,
    /// Read options from a TOML file; flags and environment variables take precedence
    #[arg(
        long,
        value_name = "FILE",
        env = "SPLITBRAIN_CONFIG",
        hide_env = true,
        help_heading = "Run"
    )]
    config: Option<PathBuf>,
    /// Print the results as one line of JSON
    #[arg(long, help_heading = "Run")]
    json: bool,
    /// Also write the verdicts to this file as JUnit XML
    #[arg(long, value_name = "FILE", help_heading = "Run")]
    junit: Option<PathBuf>,
}

/// Parses and executes the command line of this process, and returns its exit code.
pub(crate) fn main(registry: &Registry) -> ExitCode {
    complete::respond(registry);
    let cli = match parse_check().map_or_else(parse, Ok) {
        Ok(cli) => cli,
        Err(mut error) => {
            if error.use_stderr() {
                maelstrom::advise_on_unknown_option(&mut error);
                terminal::Stderr.note(error.render().ansi().to_string().trim_end());
                return Exit::Usage.into();
            }
            // If stdout is closed, the error cannot be reported.
            let _ = error.print();
            return Exit::Pass.into();
        }
    };
    let is_trial = matches!(
        cli.command,
        Command::Trial { .. } | Command::Resume { trial: true, .. }
    );
    match dispatch(cli.command, registry) {
        Ok(code) => code,
        Err(mut failure) => {
            if let Failure::Host { fix: Some(fix), .. } = &mut failure
                && let Some(translated) = packages::translate(fix, splitbrain_systems::is_in_path)
            {
                *fix = translated;
            }
            if is_trial {
                print(&trials::failure_line(&failure));
            }
            output::note(&format!("error: {failure}"));
            if let Some(note) = hints::foreign_options(&failure.to_string(), std::env::args_os().skip(1)) {
                output::note(&note);
            }
            failure.exit().into()
        }
    }
}

fn parse() -> std::result::Result<Cli, clap::Error> {
    let program = Cli::command();
    // Each node and each run starts this program with a command, and never shows the list of commands.
    let has_command = std::env::args_os()
        .nth(1)
        .is_some_and(|name| program.find_subcommand(name).is_some());
    let program = if has_command {
        program
    } else {
        help::with_groups(program)
    };
    Cli::from_arg_matches(&program.try_get_matches()?)
}

/// A valid `check` command line. Defining the options of all other commands would take longer than checking a small history.
fn parse_check() -> Option<Cli> {
    std::env::args_os().nth(1).filter(|name| name == "check")?;
    let matches = CheckArgs::augment_args(clap::Command::new("check"))
        .try_get_matches_from(std::env::args_os().skip(1));
    let command = Command::Check(CheckArgs::from_arg_matches(&matches.ok()?).ok()?);
    Some(Cli { command })
}

fn dispatch(command: Command, registry: &Registry) -> Result<ExitCode> {
    match command {
        Command::Run(args) => run_command(*args, registry),
        Command::Hunt(args) => hunt::hunt(&args.options(), registry, &print).map(ExitCode::from),
        Command::Compare(args) => compare::run_comparison(&args, registry, &print).map(ExitCode::from),
        Command::Campaign(command) => campaign::campaign(&command, registry).map(ExitCode::from),
        Command::Check(args) => check::check(&args, registry).map(ExitCode::from),
        Command::Export(args) => export::export(&args).map(ExitCode::from),
        Command::Repro(options) => repro::repro(&options, registry, &print).map(ExitCode::from),
        Command::Shrink(options) => shrink::shrink(&options, registry, &print).map(ExitCode::from),
        Command::Bisect(options) => bisect::bisect(&options, registry, &print).map(ExitCode::from),
        Command::Report(args) => report::report(&args, registry).map(ExitCode::from),
        Command::Logs(args) => logs::logs(&args, registry).map(ExitCode::from),
        Command::Serve(args) => serve::serve(&args).map(ExitCode::from),
        Command::Gc(args) => gc::gc(&args).map(ExitCode::from),
        Command::Heal { run, allow_external } => {
            splitbrain_runner::heal(&run, allow_external, registry, &print).map(ExitCode::from)
        }
        Command::Simulate(args) => simulate::simulate(&args.options(), registry, &print).map(ExitCode::from),
        Command::KnownBugs(options) => known_bugs::known_bugs(&options, registry, &print).map(ExitCode::from),
        Command::Mutants(options) => mutants::mutants(&options, registry, &print).map(ExitCode::from),
        Command::Init(args) => init::init(&args, registry).map(ExitCode::from),
        Command::Compose(args) => compose::show(&args).map(ExitCode::from),
        Command::Doctor(args) => doctor::doctor(args, registry),
        Command::Supervise { dir } => Ok(splitbrain_runner::supervise(&dir)),
        Command::Trial { kind } => trial::execute(kind, registry),
        Command::Resume { handover, dir, .. } => run::resume(&handover, &dir, registry).map(ExitCode::from),
        Command::List(args) => {
            list::list(&args, registry);
            Ok(Exit::Pass.into())
        }
        Command::Completions { shell } => {
            print(&complete::script(shell)?);
            Ok(Exit::Pass.into())
        }
        Command::Man { folder: None } => manual().map(ExitCode::from),
        Command::Man { folder: Some(folder) } => {
            let entries = std::fs::read_dir(&folder).into_iter().flatten().flatten();
            for path in entries
                .map(|it| it.path())
                .filter(|it| it.extension().is_some_and(|it| it == "1"))
            {
                if path
                    .file_name()
                    .is_some_and(|it| it.as_encoded_bytes().starts_with(b"splitbrain"))
                {
                    crate::store::output_file::check(&path, crate::store::output_file::Kind::ManPage)?;
                }
            }
            let written = std::fs::create_dir_all(&folder)
                .and_then(|()| clap_mangen::generate_to(Cli::command(), &folder));
            written
                .map_err(|error| Failure::host(format!("cannot write to {}: {error}", folder.display())))?;
            Ok(Exit::Pass.into())
        }
        Command::Unpack(args) => unpack::unpack(&args).map(ExitCode::from),
        Command::Node(args) => Ok(splitbrain_node::main(&args)),
        Command::Maelstrom(command) => maelstrom::maelstrom(&command, registry),
    }
}

fn run_command(args: RunArgs, registry: &Registry) -> Result<ExitCode> {
    let mut options = args.options.with_literal_commas();
    if let Some(system) = args.named {
        let of_variable = std::env::var("SPLITBRAIN_SYSTEM").ok();
        if let Some(other) = options
            .system
            .filter(|other| Some(other) != of_variable.as_ref() && *other != system)
        {
            let text = format!(
                "contradiction: the system is given as both {system} and --system {other}; give one of them"
            );
            return Err(Failure::Usage(text));
        }
        options.system = Some(system);
    }

    if let Some(path) = &args.config {
        options = options.or(Options::from_file(path)?);
    }
    let test = config::configure(options, registry)?;
    let destination = run::Destination {
        print: &print,
        format: run::Format::of_flag(args.json),
        junit: args.junit.as_deref(),
    };
    run::run(&test, destination)
}

/// Prints the man pages of the program and of each of its commands.
fn manual() -> Result<Exit> {
    let mut program = Cli::command();
    program.build();
    let commands = program
        .get_subcommands()
        .filter(|command| !command.is_hide_set())
        .cloned();
    let mut text = Vec::new();
    for command in [program.clone()].into_iter().chain(commands) {
        let rendered = clap_mangen::Man::new(command).render(&mut text);
        rendered.map_err(|error| Failure::host(format!("cannot generate the man pages: {error}")))?;
    }
    print(&String::from_utf8_lossy(&text));
    Ok(Exit::Pass)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_definitions_are_consistent() {
        Cli::command().debug_assert();
        let mut run = Cli::command()
            .find_subcommand("run")
            .unwrap()
            .clone()
            .term_width(80);
        let (short, long) = (run.render_help().to_string(), run.render_long_help().to_string());
        assert!(
            short.lines().count() <= 40 && short.contains("--nemesis <") && !short.contains("--op-timeout"),
            "{short}"
        );
        assert!(
            long.contains("--op-timeout") && long.contains("SPLITBRAIN_TIME_LIMIT"),
            "{long}"
        );
    }

    #[test]
    fn an_alias_selects_the_same_option() {
        for (command, name, alias) in [
            ("hunt", "--budget=1m", "--time-limit=1m"),
            (
                "compare",
                "--system=a --read-mode=b",
                "--systems=a --read-modes=b",
            ),
            ("shrink r", "--budget=1m", "--time-limit=1m"),
        ] {
            let parse = |options: &str| {
                let line = format!("splitbrain {command} {options}");
                format!("{:?}", Cli::try_parse_from(line.split(' ')).unwrap())
            };
            assert_eq!(parse(name), parse(alias));
        }
    }
}
