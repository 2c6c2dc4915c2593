//! Writes the page and plots of a synthetic run, as a preview during development.
//!
//! `cargo run -p splitbrain-reports --example sample_page -- OUT_DIR [violation|pass|unknown|harness-error|empty|hostile|wide] [OPS]`

#[path = "../tests/integration/sample_run/mod.rs"]
mod sample_run;

use std::error::Error;
use std::path::PathBuf;
use std::{env, fs};

use sample_run::run_page;
use splitbrain_reports::plot_run;

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = env::args().skip(1);
    let directory = PathBuf::from(arguments.next().ok_or("name the folder to write to")?);
    let kind = arguments.next().unwrap_or_else(|| "violation".into());
    let ops = arguments.next().map_or(Ok(20_000), |text| text.parse())?;
    let run = match kind.as_str() {
        "empty" => sample_run::empty(),
        "hostile" => sample_run::hostile(),
        // Each process on a lane of its own, as in a history of unknown concurrency.
        "wide" => sample_run::SyntheticRun {
            concurrency: 0,
            ..sample_run::run(7, ops)
        },
        _ => sample_run::run(7, ops).with_verdict(&kind),
    };
    fs::create_dir_all(directory.join("plots"))?;
    fs::write(directory.join("report.html"), run_page(&run.report()))?;
    for plot in plot_run(&run.report()) {
        fs::write(
            directory.join("plots").join(format!("{}.svg", plot.name)),
            plot.svg,
        )?;
    }
    Ok(())
}
