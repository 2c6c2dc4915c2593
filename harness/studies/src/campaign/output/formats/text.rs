//! The report of a nightly run for a terminal.

use splitbrain_reports::comparison::{Trend, findings};
use splitbrain_reports::results::RunVerdict;

use super::{other_signatures, reproduction, title};
use crate::campaign::output::report::Report;
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::record::Record;
use crate::campaign::storage::results::{Subject, Tally};
use crate::campaign::tracking::signature_history::Sighting;
use crate::compare::matrix_text;
use crate::output::{self, Table, wrap};

/// How many runs without a verdict are listed.
const WITHOUT_VERDICT_MAX: usize = 20;

/// The first titles of the table of mutants.
const MUTANTS: [&str; 4] = ["mutant", "runs", "missed", "caught"];

impl Report {
    /// The report for a terminal with this many columns.
    #[must_use]
    pub fn text(&self, width: usize) -> String {
        let (findings, night) = (&self.findings, &self.findings.night);
        let all = night.tally();
        let unit = match night.plan.units.iter().filter(|it| it.is_search).count() {
            _ if night.plan.units.iter().any(|it| it.compared.is_some()) => "unit",
            0 => "run",
            hunts if hunts == night.plan.units.len() => "hunt",
            _ => "unit",
        };
        let mut text = format!(
            "{}  {}: {} of {} finished\n",
            self.system_error()
                .map_or_else(|| output::run_badge(self.verdict()), output::error_badge),
            self.title(),
            all.finished(),
            output::plural(all.units, unit)
        );
        text.extend(
            self.build_lines()
                .iter()
                .map(|line| output::paragraph(&format!("build of {line}"), 0, width)),
        );
        text += &format!("\n{}", bugs(self, width));
        text.extend(
            self.activity
                .trends()
                .iter()
                .map(|trend| comparison(trend, width)),
        );
        let count = if night.plan.units.iter().all(Unit::is_run) {
            "runs"
        } else {
            "units"
        };
        let (mutants, clean): (Vec<_>, Vec<_>) =
            night.subjects().into_iter().partition(|subject| subject.planted);
        let tables = [
            (clean, ["system", count, "pass", "violation"]),
            (mutants, MUTANTS),
        ];
        let tables = tables.into_iter().filter(|(subjects, _)| !subjects.is_empty());
        let tables: Vec<String> = tables
            .map(|(subjects, titles)| tallies(&subjects, titles).render(width))
            .collect();
        text += &tables.join("\n");
        for doubt in self.doubts() {
            text += &format!(
                "\n{}",
                output::paragraph(&format!("? {doubt}"), 0, width).trim_end()
            );
        }
        for note in self.notes.iter().chain(&self.limits) {
            text += &format!(
                "\n{}",
                output::paragraph(&format!("! {note}"), 0, width).trim_end()
            );
        }
        for (unit, record) in night
            .violations()
            .filter(|(unit, record)| self.needs_listing(unit, record))
        {
            let line = wrap(
                &format!("{}: {}", title(unit), record.reason),
                width.saturating_sub(2),
            );
            text += &format!(
                "\n✗ {}\n  {}",
                line.replace('\n', "\n  "),
                reproduction(findings, record)
            );
        }
        text += &without_verdict(self, width);
        let sightings = other_signatures(self);
        if !sightings.is_empty() {
            text = format!("{}\n\n{}", text.trim_end(), signatures(&sightings, width));
        }
        text.trim_end().to_owned() + "\n"
    }

    /// Whether a run has something to report that the list of bugs does not: all but confirmed findings.
    fn needs_listing(&self, unit: &Unit, record: &Record) -> bool {
        !self.is_explained(&unit.id) || !record.warnings.is_empty() || record.has_unconfirmed()
    }
}

fn bugs(report: &Report, width: usize) -> String {
    let mut text = String::new();
    for bug in report.current_bugs() {
        let glyph = match (bug.is_open(), bug.is_unseen()) {
            (true, true) => "?",
            (true, false) => "✗",
            (false, _) => "✓",
        };
        let headline = format!("{glyph} {} {}: {}", report.label_of(bug), bug.id, bug.headline());
        text += &output::paragraph(&headline, 0, width);
        if bug.is_open() && !bug.is_unseen() {
            text += &output::paragraph(&output::shortened(&bug.summary), 2, width);
        }
        text += &output::paragraph(&bug.details(), 2, width);
        let commands = bug.reproduce.iter().chain(&bug.bisect).filter(|_| bug.is_open());
        text.extend(commands.map(|command| format!("  {command}\n")));
        text.push('\n');
    }
    text
}

/// The accumulated matrix of a comparison, and what has changed.
fn comparison(trend: &Trend, width: usize) -> String {
    let accumulated = trend.accumulated();
    let mut text = output::paragraph(&trend.title(), 0, width) + &matrix_text(&accumulated, width) + "\n";
    text.extend(
        findings(&accumulated)
            .iter()
            .map(|it| output::paragraph(it, 0, width)),
    );
    text += &format!("\n{}", output::paragraph(&trend.headline(), 0, width));
    text.extend(
        trend
            .changes()
            .iter()
            .map(|it| output::paragraph(&format!("- {}", it.sentence), 0, width)),
    );
    text + "\n"
}

/// Why runs have no verdict. A mutant may prevent its cluster from working, so only its harness errors are listed.
fn without_verdict(report: &Report, width: usize) -> String {
    let mut text = String::new();
    let mut left = 0;
    let mut listed = 0;
    for (unit, record) in report.findings.night.units() {
        let Some(record) = record.filter(|record| report.needs_listing(unit, record)) else {
            continue;
        };
        let glyph = match record.verdict {
            RunVerdict::HarnessError => "⊘",
            RunVerdict::Unknown if unit.mutant.is_none() => "?",
            RunVerdict::Pass if unit.mutant.is_none() && !record.warnings.is_empty() => "!",
            // The table does not show how much a hunt has tested.
            RunVerdict::Pass if unit.mutant.is_none() && !unit.is_run() => "✓",
            _ => continue,
        };
        if listed >= WITHOUT_VERDICT_MAX && record.findings.is_empty() {
            left += 1;
            continue;
        }
        listed += 1;
        let line = format!("{}: {}", title(unit), record.reason);
        let line = wrap(&line, width.saturating_sub(2));
        text += &format!("\n{glyph} {}", line.replace('\n', "\n  "));
    }
    if left > 0 {
        let left = output::plural(left, "more run");
        text += &format!(
            "\n? {left} without a verdict or with a warning; `campaign status --json` lists them all"
        );
    }
    text
}

/// The number of runs with each verdict, by system or mutant.
fn tallies(subjects: &[Subject], titles: [&str; 4]) -> Table {
    let mut table = Table::new().text(titles[0]);
    for title in titles[1..].iter().chain(&["unknown", "error", "not run"]) {
        table = table.number(title);
    }
    for subject in subjects {
        table.row(row(subject.name.clone(), &subject.tally));
    }
    table
}

fn row(name: String, tally: &Tally) -> Vec<String> {
    let counts = [
        tally.units,
        tally.pass,
        tally.violation,
        tally.unknown,
        tally.harness_error,
        tally.not_run,
    ];
    std::iter::once(name)
        .chain(counts.map(|count| count.to_string()))
        .collect()
}

fn signatures(sightings: &[&Sighting], width: usize) -> String {
    let mut table = Table::new()
        .text("signature")
        .text("state")
        .text("first seen")
        .optional()
        .text("last seen")
        .optional()
        .number("runs")
        .number("per 100")
        .optional()
        .text("failure");
    for sighting in sightings {
        let signature = &sighting.signature;
        table.row(vec![
            signature.id.clone(),
            sighting.state.text(),
            sighting.first_seen.clone(),
            sighting.last_seen.clone(),
            sighting.count.to_string(),
            format!("{:.1}", sighting.per_hundred_runs),
            signature.to_string(),
        ]);
    }
    table.render(width)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::output::summary::Findings;
    use crate::campaign::storage::results::Night;
    use crate::campaign::synthetic;

    #[test]
    fn the_longest_names_of_the_nightly_campaign_fit_80_columns() {
        let systems = splitbrain_systems::systems();
        let nightly = systems
            .iter()
            .filter(|system| ["raft", "zab"].contains(&system.name()));
        let mutants = nightly.flat_map(|system| {
            (system.properties().mutants.iter()).map(|mutant| format!("{}/{}", system.name(), mutant.name))
        });
        let tally = Tally {
            units: 1000,
            ..Tally::default()
        };
        let subjects: Vec<Subject> = mutants
            .map(|name| Subject {
                name,
                planted: true,
                tally,
            })
            .collect();
        let text = tallies(&subjects, MUTANTS).render(80);
        assert_eq!(text.lines().count(), subjects.len() + 2, "{text}");
    }

    #[test]
    fn it_says_why_runs_have_no_verdict_and_how_many_it_leaves_out() {
        let plan = synthetic::plan("2026-01-31", 50);
        let records = plan.units.iter().map(|unit| {
            let mut record = synthetic::record(&plan, unit, RunVerdict::Unknown, "a");
            record.reason = match unit.mutant {
                Some(_) => "of a mutant".to_owned(),
                None => format!("too little of seed {}", unit.seed),
            };
            Some(record)
        });
        let records = records.collect();
        let text = Report::from(Findings::of_night(Night { plan, records }, None)).text(200);
        assert_eq!(
            text.matches("too little of seed").count(),
            WITHOUT_VERDICT_MAX,
            "{text}"
        );
        assert!(
            text.contains(
                "? 5 more runs without a verdict or with a warning; `campaign status --json` lists them all"
            ),
            "{text}"
        );
        assert!(!text.contains("of a mutant"), "{text}");
    }
}
