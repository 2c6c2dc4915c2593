//! The report of a nightly run as Markdown, also for the step summaries of GitHub.

use splitbrain_reports::results::RunVerdict;

use super::{other_signatures, reproduction, title};
use crate::campaign::output::report::{Entry, Report};
use crate::campaign::output::summary::verdict_name;
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::record::Record;
use crate::campaign::storage::results::{Night, Tally};
use crate::output::{printable, shortened};

/// GitHub's limit for the summary of a step, in bytes. It does not show a longer one.
pub const STEP_SUMMARY_MAX: usize = 1 << 20;
/// Room for the line that counts the omitted rows.
const LEFT_OUT_MAX: usize = 200;

impl Report {
    /// The report in at most `max` bytes. The most important rows come first, and the omitted ones are counted.
    #[must_use]
    pub fn markdown(&self, max: usize) -> String {
        let mut text = head(self);
        let mut left_out = 0;
        for (title, heading, rows) in tables(self) {
            if rows.is_empty() {
                continue;
            }
            let mut section = format!("\n### {title}\n\n{heading}\n");
            let mut fits = true;
            for row in &rows {
                fits = fits && text.len() + section.len() + row.len() + 1 + LEFT_OUT_MAX <= max;
                if fits {
                    section += row;
                    section.push('\n');
                } else {
                    left_out += 1;
                }
            }
            if text.len() + section.len() + LEFT_OUT_MAX <= max {
                text += &section;
            }
        }
        if left_out > 0 {
            text += &format!("\n{left_out} rows are omitted because of the size limit.\n");
        }
        text
    }
}

fn head(report: &Report) -> String {
    let glyph = match report.verdict() {
        RunVerdict::Pass => "✓",
        RunVerdict::Unknown => "?",
        RunVerdict::HarnessError => "⊘",
        RunVerdict::Violation => "✗",
    };
    let title = cell(&report.title());
    let mut text = format!(
        "## {glyph} {}: {title}\n",
        report
            .system_error()
            .map_or(verdict_name(report.verdict()), |it| it.label())
    );
    let lines = [
        ("Build of", report.build_lines()),
        ("?", report.doubts()),
        ("!", report.notes.clone()),
        ("!", Vec::from_iter(report.limits.iter().cloned())),
    ];
    for (prefix, lines) in lines {
        text.extend(lines.iter().map(|line| format!("\n- {prefix} {}\n", cell(line))));
    }
    text
}

fn bugs(report: &Report) -> Rows {
    let row = |bug: &Entry| {
        let commands: Vec<String> = bug
            .reproduce
            .iter()
            .chain(&bug.bisect)
            .map(|it| cell(it))
            .collect();
        let [headline, summary, details] =
            [bug.headline(), shortened(&bug.summary), bug.details()].map(|it| cell(&it));
        let (state, id) = (report.label_of(bug), &bug.id);
        format!(
            "| {state} | {id} | {headline}<br>{summary} | {details} | {} |",
            commands.join("<br>")
        )
    };
    report.current_bugs().map(row).collect()
}

fn changes(report: &Report) -> Rows {
    let changes = report.activity.trends().into_iter().flat_map(|it| it.changes());
    changes
        .map(|it| format!("| {} | {} |", it.kind, cell(&it.sentence)))
        .collect()
}

fn tallies(night: &Night) -> Rows {
    let subjects = night.subjects().into_iter().map(|subject| {
        let suffix = if subject.planted { " (mutant)" } else { "" };
        (format!("{}{suffix}", cell(&subject.name)), subject.tally)
    });
    let row = |(name, tally): (String, Tally)| {
        format!(
            "| {name} | {} | {} | {} | {} | {} | {} |",
            tally.units, tally.pass, tally.violation, tally.unknown, tally.harness_error, tally.not_run
        )
    };
    subjects
        .chain([("all except mutants".to_owned(), night.clean())])
        .map(row)
        .collect()
}

type Rows = Vec<String>;

/// The tables, the more important before the others.
fn tables(report: &Report) -> Vec<(&'static str, &'static str, Rows)> {
    let (findings, night) = (&report.findings, &report.findings.night);
    let violations = night.violations().map(|(unit, record)| {
        let signatures = Vec::from_iter(record.signatures(unit).into_iter().map(|it| it.id));
        format!(
            "| {} | {} | {} | {} |",
            cell(&title(unit)),
            cell(&record.reason),
            signatures.join(" "),
            cell(&reproduction(findings, record))
        )
    });
    let without = night.units().filter_map(|(unit, record)| Some((unit, record?)));
    let without = without
        .filter(|(_, record)| matches!(record.verdict, RunVerdict::Unknown | RunVerdict::HarnessError));
    let row = |(unit, record): (&Unit, &Record)| {
        format!(
            "| {} | {} | {} |",
            cell(&title(unit)),
            record
                .system_error()
                .map_or(verdict_name(record.verdict), |it| it.label()),
            cell(&record.reason)
        )
    };
    let warned = night.clean_records();
    let warned =
        warned.filter(|(_, record)| record.verdict == RunVerdict::Pass && !record.warnings.is_empty());
    let signatures = other_signatures(report).into_iter().map(|sighting| {
        let signature = &sighting.signature;
        format!(
            "| {} | {} | {} | {} | {} | {} | {:.1} |",
            signature.id,
            sighting.state.text(),
            cell(&signature.to_string()),
            sighting.first_seen,
            sighting.last_seen,
            sighting.count,
            sighting.per_hundred_runs
        )
    });
    vec![
        (
            "Bugs",
            "| state | ID | bug | evidence | commands |\n|---|---|---|---|---|",
            bugs(report),
        ),
        ("Changes", "| of | change |\n|---|---|", changes(report)),
        (
            "Runs",
            "| system | units | pass | violation | unknown | error | not run |\n|---|--:|--:|--:|--:|--:|--:|",
            tallies(night),
        ),
        (
            "Violations",
            "| unit | violation | signatures | reproduce |\n|---|---|---|---|",
            violations.collect(),
        ),
        (
            "Signatures",
            "| signature | state | failure | first seen | last seen | runs | per 100 |\n|---|---|---|---|---|--:|--:|",
            signatures.collect(),
        ),
        (
            "Without a verdict",
            "| unit | verdict | reason |\n|---|---|---|",
            without.map(row).collect(),
        ),
        (
            "Warnings",
            "| unit | verdict | reason |\n|---|---|---|",
            warned.map(row).collect(),
        ),
    ]
}

/// Escapes all markup in the text of a cell.
fn cell(text: &str) -> String {
    let mut safe = String::new();
    for c in printable(text).chars() {
        match c {
            '\n' | '\t' => safe.push(' '),
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '|' | '\\' | '`' | '*' | '_' | '[' | ']' | '!' | '#' | '~' | '@' | '(' | ')' => {
                safe.push_str(&format!("&#{};", u32::from(c)));
            }
            c => safe.push(c),
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::output::summary::Findings;
    use crate::campaign::storage::results::Night;
    use crate::campaign::synthetic;

    fn findings(units: u64, reason: &str) -> Report {
        let plan = synthetic::plan("2026-01-31", units);
        let records = plan.units.iter().map(|unit| {
            let mut record = synthetic::record(&plan, unit, RunVerdict::Violation, "a");
            reason.clone_into(&mut record.reason);
            Some(record)
        });
        let records = records.collect();
        Findings::among(&[Night { plan, records }], None, None)
            .unwrap()
            .into()
    }

    #[test]
    fn a_summary_keeps_within_its_limit_and_counts_the_omitted_rows() {
        let findings = findings(400, &"long ".repeat(300));
        let whole = findings.markdown(usize::MAX);
        assert!(whole.matches("\n| raft: ").count() == 200 && !whole.contains("left out"));
        for max in [2_000, 20_000, 100_000] {
            let cut = findings.markdown(max);
            assert!(cut.len() <= max, "{} of {max}", cut.len());
            let shown = cut.matches("\n| raft: ").count();
            let omitted: usize = cut
                .lines()
                .last()
                .unwrap()
                .split(' ')
                .next()
                .unwrap()
                .parse()
                .unwrap();
            assert!(omitted >= 200 - shown, "{omitted} and {shown}");
            assert!(cut.contains("| all except mutants | 200 |"));
        }
    }

    #[test]
    fn the_output_of_a_run_is_not_markup() {
        let hostile = "<script>alert(1)</script> | x | [a](javascript:b) `c`\n# d @everyone";
        let text = findings(2, hostile).markdown(usize::MAX);
        for markup in ["<script", "](", "`c`", "\n# d", "@everyone", "| x |"] {
            assert!(!text.contains(markup), "{markup}: {text}");
        }
    }
}
