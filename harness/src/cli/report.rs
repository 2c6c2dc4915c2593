//! `report`: renders the report of stored results again, and the plots of a run.

use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use clap::Args;
use splitbrain_runner::config::registry::Registry;

use crate::assess::stored;
use crate::bug_report;
use crate::campaign::dashboard;
use crate::campaign::directory::CampaignDirectory;
use crate::compare;
use crate::exit::Exit;
use crate::failure::Result;
use crate::output;
use crate::store::{ComparisonDirectory, RunDirectory};
use crate::terminal;

/// The arguments of `report`.
#[derive(Args, Debug)]
pub(super) struct ReportArgs {
    /// Directory of a run (such as store/latest), a comparison or a campaign, or a campaign database
    run: PathBuf,
    /// Write bug-report.md for the system's maintainers instead, and bug-report.tar.gz, which reproduces the finding
    #[arg(long)]
    bug: bool,
    /// Add this file of the system, or those in this directory, to the bug report [default: only the system file]
    #[arg(long, value_name = "FILE", requires = "bug")]
    include: Vec<PathBuf>,
}

/// Renders `report.html` and the plots from the run's directory. A run without results is assessed first.
pub(super) fn report(args: &ReportArgs, registry: &Registry) -> Result<Exit> {
    if args.bug {
        let run = RunDirectory::open(&args.run)?;
        let report = bug_report::write(&run, &args.include, registry)?;
        terminal::print(&format!("{}\n", report.path.display()));
        // Scripts read the standard output as one path.
        output::note(&format!("note: attach {}", report.archive(&run)?.display()));
        return Ok(Exit::Pass);
    }
    if let Some(directory) = ComparisonDirectory::open(&args.run) {
        compare::redraw(&directory)?;
        terminal::print(&format!("{}\n", directory.page().display()));
        return Ok(Exit::Pass);
    }
    if is_sqlite_database(&args.run) {
        for page in dashboard::Dashboards::default().write(&args.run)? {
            terminal::print(&format!("{}\n", page.display()));
        }
        return Ok(Exit::Pass);
    }
    if let Ok(directory) = CampaignDirectory::open(&args.run) {
        let page = dashboard::draw_again(&directory)?;
        terminal::print(&format!("{}\n", page.display()));
        return Ok(Exit::Pass);
    }
    let directory = RunDirectory::open(&args.run)?;
    stored::report(&directory, registry)?;
    terminal::print(&format!("{}\n", directory.report().display()));
    Ok(Exit::Pass)
}

/// Whether the file is a SQLite database. Its content is validated when it is opened.
fn is_sqlite_database(path: &Path) -> bool {
    const MAGIC: &[u8] = b"SQLite format 3\0";
    let mut start = Vec::new();
    let read = fs::File::open(path).and_then(|file| file.take(MAGIC.len() as u64).read_to_end(&mut start));
    path.is_file() && read.is_ok() && start == MAGIC
}
