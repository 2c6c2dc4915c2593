//! `bisect`: finds the commit that introduced the bug of a stored run.
//!
//! `git bisect` chooses the commits, in a temporary worktree (`git.rs`). Each is built and runs the stored test (`tester.rs`),
//! whose paths lead into that worktree (`relocate.rs`), as often as the bug's failure rate requires (`search.rs`).

mod bug;
mod git;
mod relocate;
mod report;
mod search;
mod tester;

use std::path::PathBuf;

use clap::Args;
use splitbrain_runner::config::registry::Registry;

use self::bug::Bug;
use self::git::{Repository, Worktree};
use self::report::Report;
use self::search::Search;
use self::tester::{Observed, Tester};
use crate::assess::stored;
use crate::bugs::choose_bug;
use crate::config::plan::Plan;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output::Print;
use crate::store::{RunDirectory, new_entry};
use crate::trials::Batches;
use crate::trials::status::Status;
use crate::units::Span;
use crate::utc::Utc;
use crate::{output, repro};

/// The name of a bisection and of its runs in a store.
const NAME: &str = "bisect";
/// The results, in the bisection's directory.
const RECORD: &str = "bisect.json";

/// The options of `bisect`.
#[derive(Args, Debug)]
pub struct BisectOptions {
    /// Directory of a run that shows the bug, such as store/latest
    run: PathBuf,
    /// A commit without the bug
    #[arg(long, value_name = "REV")]
    good: String,
    /// A later commit with the bug
    #[arg(long, value_name = "REV")]
    bad: String,
    /// Shell command that builds the system, in the root of a temporary worktree. A commit is skipped if it fails
    #[arg(long, value_name = "COMMAND")]
    build: String,
    /// Choose among the run's bugs by a part of the description [default: the first]
    #[arg(long, value_name = "TEXT")]
    bug: Option<String>,
    /// Number of runs within which --bad must fail
    #[arg(long, value_name = "N", default_value_t = 30)]
    runs: u32,
    /// Time after which to stop and report the remaining candidates [default: none]
    #[arg(long, value_name = "TIME")]
    budget: Option<Span>,
    /// Directory in which the results, build logs and failing runs are stored, under bisect/ [default: RUN]
    #[arg(long, value_name = "DIR")]
    store: Option<PathBuf>,
    /// Print the results (bisect.json) as one line of JSON
    #[arg(long)]
    json: bool,
}

/// Finds the first commit with the bug of a run, in the repository of the current directory.
///
/// # Errors
/// If the run has no bug, a revision is unknown, or no worktree can be created. Later failures are part of the report.
pub fn bisect(options: &BisectOptions, registry: &Registry, print: Print<'_>) -> Result<Exit> {
    if options.runs == 0 || options.budget.is_some_and(|budget| budget.0.is_zero()) {
        return Err(Failure::Usage(
            "--runs and --budget must be more than 0".to_owned(),
        ));
    }
    let run = RunDirectory::open(&options.run)?;
    let found = choose_bug(&stored::completed(&run, registry)?, options.bug.as_deref())?;
    let bug = Bug::new(&found);
    let stored = splitbrain_runner::read_plan(&run, registry)?;
    check_system(&stored)?;
    stored.secret_values("")?;
    let repository = Repository::find()?;
    let [good, bad] = repository.resolve(&options.good, &options.bad)?;
    let store = options.store.as_deref().unwrap_or(run.path());
    let directory = new_entry(store, NAME, &Utc::now().compact(), stored.seed)?;
    let (test, mut again) = repro::replay(&run, &directory, registry)?;
    (again.store, again.name) = (Some(directory.join(tester::RUNS)), Some(NAME.to_owned()));

    let trials = Batches::new(options.budget.map(|budget| budget.0))?;
    let worktree = Worktree::create(&repository, &bad)?;
    relocate::relocate(&test, &mut again, &repository, &bad, &worktree.path)?;
    let width = output::width_to_read();
    output::note(output::paragraph(&format!("bisecting: {}", bug.title()), 0, width).trim_end());
    let mut tester = Tester {
        trials,
        worktree,
        repository: &repository,
        directory: &directory,
        build_command: &options.build,
        options: again,
        bug,
        good: &good,
        bad: &bad,
        status: Status::start(None),
        built: None,
        observed: Observed::default(),
    };
    let mut search = Search::default();
    let end = search.run(&mut tester, [&good, &bad], options.runs);
    tester.status.finish();
    let observed = std::mem::take(&mut tester.observed);
    drop(tester);

    let report = Report::new(end, search, observed, &found.symptom, [good, bad], &directory);
    let json = serde_json::to_string_pretty(&report).expect("a report is plain data") + "\n";
    if let Err(failure) = RunDirectory::write(&directory.join(RECORD), json.as_bytes()) {
        output::note(&format!("error: {failure}"));
    }
    print(&match options.json {
        true => serde_json::to_string(&report).expect("a report is plain data") + "\n",
        false => report.text(&repository, width),
    });
    Ok(report.exit)
}

/// Rejects the systems that a build command cannot replace.
fn check_system(test: &Plan) -> Result<()> {
    let problem = match test.spec() {
        spec if spec.is_external() => "is an existing cluster; give a run whose nodes Splitbrain starts",
        _ if test.system()?.is_bundled() => {
            "is a part of this program, which --build does not replace; use `git bisect run` with `repro` instead"
        }
        _ => return Ok(()),
    };
    Err(Failure::Usage(format!(
        "cannot bisect {}: it {problem}",
        test.system
    )))
}
