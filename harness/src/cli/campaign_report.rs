//! The options with which the `campaign` commands report a nightly run.

use std::io::Write as _;
use std::path::PathBuf;

use clap::Args;

use crate::campaign::formats::STEP_SUMMARY_MAX;
use crate::campaign::known_issues::KnownIssues;
use crate::campaign::report::Report;
use crate::campaign::summary::FailOn;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output;
use crate::store::output_file::{self, Kind};
use crate::terminal;

/// How findings are reported.
#[derive(Args, Debug)]
pub(super) struct Reporting {
    /// Results that cause a nonzero exit code. A host failure always does
    #[arg(long, value_name = "WHAT", value_enum, default_value_t)]
    pub(super) fail_on: FailOn,
    #[command(flatten)]
    pub(super) known_issues: KnownIssuesFile,
    #[command(flatten)]
    pub(super) outputs: Outputs,
}

#[derive(Args, Debug)]
pub(super) struct KnownIssuesFile {
    /// File of acknowledged bugs, which do not cause a nonzero exit code
    #[arg(long, value_name = "FILE")]
    known_issues: Option<PathBuf>,
}

impl KnownIssuesFile {
    pub(super) fn read(&self) -> Result<KnownIssues> {
        self.known_issues
            .as_deref()
            .map_or_else(|| Ok(KnownIssues::default()), KnownIssues::read)
    }
}

/// The files and formats of the report.
#[derive(Args, Debug)]
pub(super) struct Outputs {
    /// Print the results as one line of JSON
    #[arg(long)]
    pub(super) json: bool,
    /// Write a JUnit XML report
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Write a Markdown summary
    #[arg(long, value_name = "FILE")]
    markdown: Option<PathBuf>,
    /// Append a Markdown summary within GitHub's size limit, typically to $GITHUB_STEP_SUMMARY
    #[arg(long, value_name = "FILE")]
    step_summary: Option<PathBuf>,
    /// Write metrics in the Prometheus text format
    #[arg(long, value_name = "FILE")]
    prometheus: Option<PathBuf>,
}

impl Outputs {
    /// Checks the paths, and removes the files of an earlier command, so that they do not look current if this one fails.
    pub(super) fn remove(&self) -> Result<()> {
        let replaced = [
            (&self.junit, Kind::Junit),
            (&self.markdown, Kind::Markdown),
            (&self.prometheus, Kind::Metrics),
        ];
        let mut all = replaced
            .iter()
            .copied()
            .chain([(&self.step_summary, Kind::StepSummary)]);
        all.try_for_each(|(path, kind)| path.iter().try_for_each(|path| output_file::check(path, kind)))?;
        replaced
            .into_iter()
            .try_for_each(|(path, kind)| path.iter().try_for_each(|path| output_file::remove(path, kind)))
    }
}

impl Reporting {
    /// Prints and writes the findings, and returns their exit code.
    pub(super) fn report(&self, report: &Report) -> Result<Exit> {
        let exit = report.exit(self.fail_on)?;
        write(report, &self.outputs)?;
        if self.outputs.json {
            terminal::print(&report.json());
        } else {
            terminal::print(&report.text(output::width()));
        }
        let sentence = output::paragraph(&report.gate_sentence(self.fail_on), 0, output::width());
        match self.outputs.json {
            // Otherwise, the verdict and the exit code would contradict each other.
            true if exit != crate::run::exit(report.verdict()) => output::note(sentence.trim_end()),
            true => {}
            false => terminal::print(&format!("\n{sentence}")),
        }
        Ok(exit)
    }
}

fn write(report: &Report, outputs: &Outputs) -> Result<()> {
    if let Some(path) = &outputs.junit {
        output_file::write(path, Kind::Junit, report.junit()?.as_bytes())?;
    }
    if let Some(path) = &outputs.markdown {
        output_file::write(path, Kind::Markdown, report.markdown(usize::MAX).as_bytes())?;
    }
    if let Some(path) = &outputs.prometheus {
        output_file::write(path, Kind::Metrics, report.prometheus().as_bytes())?;
    }
    if let Some(path) = &outputs.step_summary {
        // The limit is that of the whole file, to which earlier commands of the step may have written.
        let fail = |error: &std::io::Error| Failure::not_writable(path, error);
        let there = std::fs::metadata(path).map_or(0, |file| file.len());
        let left = STEP_SUMMARY_MAX.saturating_sub(usize::try_from(there).unwrap_or(usize::MAX));
        let file = std::fs::OpenOptions::new().create(true).append(true).open(path);
        let mut file = file.map_err(|error| fail(&error))?;
        let text = report.markdown(left);
        if text.len() > left {
            output::note(&format!(
                "note: {} is too large to append a summary",
                path.display()
            ));
        } else {
            file.write_all(text.as_bytes()).map_err(|error| fail(&error))?;
        }
    }
    Ok(())
}
