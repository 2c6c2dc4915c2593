//! The distinct findings of a hunt with `--keep-going`.

use std::path::PathBuf;

use serde::Serialize;

use super::record::{Found, Record};
use crate::bugs::{Faults, Identity};
use crate::output::{paragraph, plural, wrap};

/// The first run that failed in one way.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Finding {
    #[serde(flatten)]
    pub(super) found: Found,
    pub(super) workload: String,
    /// The types of fault that may have caused it.
    pub(super) faults: Vec<String>,
    /// The real time from the start of the hunt.
    pub(super) after_seconds: f64,
    /// How many runs failed in this way.
    pub(super) runs: u64,
    /// The bugs that no earlier run had shown.
    #[serde(skip)]
    pub(super) bugs: Vec<Identity>,
    /// Runs that show these bugs after other faults.
    pub(super) other_runs: Vec<PathBuf>,
    /// How many further such runs were deleted, because enough were kept.
    pub(super) other_runs_deleted: u64,
    /// The suspects of the kept runs.
    #[serde(skip)]
    pub(super) suspects: Vec<Faults>,
}

impl Finding {
    pub(super) fn title(&self) -> String {
        let faults = match self.faults.is_empty() {
            true => "without faults".to_owned(),
            false => format!("with {}", self.faults.join(", ")),
        };
        format!(
            "{} in the workload {}, {faults}: {}, the first after {:.0} s",
            self.found.what,
            self.workload,
            plural(self.runs, "run"),
            self.after_seconds
        )
    }
}

/// The summary of a hunt that has these findings.
pub(super) fn text(record: &Record, findings: &[Finding], width: usize) -> String {
    let count = plural(findings.len() as u64, "finding");
    let mut text = wrap(
        &format!("✗ {}: {count} in {}", record.subject, record.tried()),
        width,
    ) + "\n";
    for finding in findings {
        let Found { reason, again, .. } = &finding.found;
        text += &format!(
            "\n{}\n{}  {again}\n",
            wrap(&finding.title(), width),
            paragraph(reason, 2, width)
        );
        for run in &finding.other_runs {
            text += &format!("  after other faults: {}\n", run.display());
        }
        if finding.other_runs_deleted > 0 {
            let note = format!(
                "{} after other faults exceeded the limit of kept runs",
                plural(finding.other_runs_deleted, "more run")
            );
            text += &paragraph(&note, 2, width);
        }
    }
    let errors = record
        .errors()
        .map(|error| format!("\n{}\n", wrap(&error, width)));
    text + &errors.collect::<String>()
}
