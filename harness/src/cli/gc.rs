//! `gc`: compacts stored runs that passed.

use std::path::{Path, PathBuf};

use clap::Args;

use crate::campaign::dashboard;
use crate::campaign::directory::CampaignDirectory;
use crate::compare;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output;
use crate::rerun::quoted;
use crate::store::ComparisonDirectory;
use crate::store::compaction::{self, Keep};
use crate::terminal;
use crate::units::Span;

/// The arguments of `gc`.
#[derive(Args, Debug)]
pub(super) struct GcArgs {
    /// Store or campaign directory
    #[arg(value_name = "DIR", default_value = "store")]
    folder: PathBuf,
    /// Runs to keep in full: failures, all, or the failures and the newest N passing runs
    #[arg(long, value_name = "failures|all|N", default_value = "failures")]
    keep: Keep,
    /// Remove unpacked container images from the cache instead: all that no run is using, or those unused for this long
    #[arg(long, value_name = "TIME", num_args = 0..=1, default_missing_value = "0s", conflicts_with_all = ["folder", "keep"])]
    images: Option<Span>,
}

/// Compacts the runs that need not be kept in full.
pub(super) fn gc(args: &GcArgs) -> Result<Exit> {
    if let Some(age) = args.images {
        let (count, bytes) = splitbrain_runner::fetch::image::collect(age.0)?;
        terminal::print(&format!(
            "{} removed, {:.1} MB freed\n",
            output::plural(count, "image"),
            bytes as f64 / 1e6
        ));
        return Ok(Exit::Pass);
    }
    if !args.folder.is_dir() {
        return Err(Failure::Input(format!(
            "{} is not a directory; give a store or a campaign directory",
            args.folder.display()
        )));
    }
    let shrunk = compaction::collect(&args.folder, args.keep)?;
    let mut around: Vec<&Path> = shrunk
        .runs
        .iter()
        .flat_map(|run| run.ancestors().skip(1))
        .collect();
    around.sort_unstable();
    around.dedup();
    let mut exit = Exit::Pass;
    for folder in around {
        // The runs are already compacted, so the next `gc` would not retry this. The user must render the
        // report.
        if let Err(failure) = render_again(folder) {
            let folder = quoted(&folder.display().to_string());
            output::note(&format!(
                "error: a report may still link to compacted runs: {failure}; fix that, then regenerate it with \
                 `splitbrain report {folder}`"
            ));
            exit = exit.worst(failure.exit());
        }
    }
    terminal::print(&format!(
        "{} compacted, {:.1} MB freed; `splitbrain report RUN` regenerates a run's report\n",
        output::plural(shrunk.runs.len() as u64, "run"),
        shrunk.bytes as f64 / 1e6
    ));
    Ok(exit)
}

/// Renders the report of a comparison or a campaign again, because its links to compacted runs are broken.
fn render_again(folder: &Path) -> Result<()> {
    if let Some(comparison) = ComparisonDirectory::open(folder) {
        compare::redraw(&comparison)?;
    } else if folder.join("campaign.html").is_file()
        && let Ok(campaign) = CampaignDirectory::open(folder)
    {
        dashboard::draw_again(&campaign)?;
    }
    Ok(())
}
