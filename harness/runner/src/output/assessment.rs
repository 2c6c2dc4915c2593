//! The findings, warnings and limits of a run or of many runs in the terminal.

use std::path::PathBuf;

use splitbrain_reports::assessment::Assessment;

use super::wrap::{paragraph, shortened};

/// The findings, warnings and errors that the text `shown` does not contain yet, and the evidence of all findings.
#[must_use]
pub fn findings(assessment: &Assessment, shown: &str, width: usize) -> String {
    let location = |run: &Option<PathBuf>| {
        let report = run.as_ref().map(|run| run.join("report.html"));
        let report = report
            .map(|path| path.display().to_string())
            .filter(|path| !shown.contains(path));
        report.map_or_else(String::new, |path| format!("  {path}\n"))
    };
    let mut text = String::new();
    for (at, finding) in assessment.findings.iter().enumerate() {
        if !shown.contains(&finding.summary) {
            let glyph = if finding.confirmed { '✗' } else { '?' };
            text += &paragraph(&format!("{glyph} {}", shortened(&finding.sentence())), 0, width);
        }
        text.extend(finding.details().iter().map(|line| paragraph(line, 2, width)));
        if assessment
            .findings
            .get(at + 1)
            .is_none_or(|next| next.run != finding.run)
        {
            text += &location(&finding.run);
        }
    }
    for warning in &assessment.warnings {
        text += &paragraph(&format!("warning: {}", warning.detail), 0, width);
        text += &location(&warning.run);
    }
    let errors = assessment.errors.iter().filter(|error| !shown.contains(*error));
    text.extend(errors.map(|error| paragraph(&format!("error: {error}"), 0, width)));
    text
}

/// A line for each [relevant limit](Assessment::relevant_limits).
#[must_use]
pub fn limits(assessment: &Assessment, width: usize) -> String {
    let limits = assessment.relevant_limits();
    let line = |text: String| paragraph(&format!("limit: {text}"), 0, width);
    limits.map(|limit| line(limit.sentence())).collect()
}
