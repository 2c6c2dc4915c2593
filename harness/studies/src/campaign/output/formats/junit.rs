//! Formats a campaign run as a JUnit report.
//!
//! A violation is a JUnit failure. A run without a verdict and a host failure are errors. A unit that was not run is
//! skipped. None of these appears as a pass. A single test case covers the campaign's thresholds and the required
//! mutant detection rates.

use std::collections::BTreeMap;
use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};
use splitbrain_reports::results::RunVerdict;

use super::{reproduction, title};
use crate::campaign::output::report::{self, Entry};
use crate::campaign::output::summary::{Findings, verdict_name};
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::record::Record;
use crate::campaign::tracking::TargetNames;
use crate::failure::{Failure, Result};
use crate::output::printable;

impl report::Report {
    /// The report as JUnit XML.
    ///
    /// # Errors
    /// [`Failure::Host`] if the XML cannot be generated.
    pub fn junit(&self) -> Result<String> {
        let (findings, night) = (&self.findings, &self.findings.night);
        let header = &night.plan.header;
        let mut report = Report::new(format!("{} {}", header.campaign, header.night));
        let names = TargetNames::of_plans(&[&night.plan]).remove(0);
        for subject in night.subjects().iter().filter(|subject| !subject.planted) {
            let mut suite = TestSuite::new(subject.name.clone());
            // Seeds and unit IDs change with every campaign run, so the runs of a test are numbered instead.
            let mut numbers: BTreeMap<String, u64> = BTreeMap::new();
            for (unit, record) in night.units().filter(|(unit, _)| unit.subject() == subject.name) {
                let test = printable(&format!("{}: {}", names.of(unit), unit.conditions()));
                let number = numbers.entry(test.clone()).or_default();
                *number += 1;
                let name = format!("{test}, run {number}");
                suite.add_test_case(case(findings, name, unit, record));
            }
            report.add_test_suite(suite);
        }
        let mut thresholds = TestSuite::new("campaign");
        let doubts = self.doubts();
        let status = if doubts.is_empty() {
            TestCaseStatus::success()
        } else {
            not_passed(NonSuccessKind::Error, "unknown", &doubts.join("; "))
        };
        thresholds.add_test_case(TestCase::new("thresholds are met and mutants are caught", status));
        thresholds.add_test_cases(self.bugs.iter().map(bug_case));
        report.add_test_suite(thresholds);
        report
            .to_string()
            .map_err(|error| Failure::host(format!("cannot generate the JUnit report: {error}")))
    }
}

fn bug_case(bug: &Entry) -> TestCase {
    let text = format!("{}. {}", bug.headline(), bug.details());
    let status = match (bug.is_open(), &bug.acknowledged) {
        (false, _) => TestCaseStatus::success(),
        (true, None) => not_passed(NonSuccessKind::Failure, "bug", &text),
        (true, Some(_)) => {
            let mut status = TestCaseStatus::skipped();
            status.set_type("known-issue").set_message(printable(&text));
            status
        }
    };
    let mut case = TestCase::new(format!("bug {}", bug.id), status);
    case.set_classname(bug.system.clone());
    case
}

fn case(findings: &Findings, name: String, unit: &Unit, record: Option<&Record>) -> TestCase {
    let status = match record.map(|record| (record.verdict, record)) {
        None => {
            let mut status = TestCaseStatus::skipped();
            status.set_type("not-run").set_message("not run");
            status
        }
        Some((RunVerdict::Pass, _)) => TestCaseStatus::success(),
        Some((RunVerdict::Violation, record)) => {
            let mut status = not_passed(NonSuccessKind::Failure, "violation", &record.reason);
            status.set_description(printable(&format!(
                "{}\n{}",
                record.reason,
                reproduction(findings, record)
            )));
            status
        }
        Some((verdict, record)) => not_passed(NonSuccessKind::Error, verdict_name(verdict), &record.reason),
    };
    let mut case = TestCase::new(name, status);
    case.set_system_out(printable(&format!("{} [{}]", title(unit), unit.id)));
    case.set_classname(unit.subject());
    if let Some(wall) = record.and_then(|record| record.wall_ms) {
        case.set_time(Duration::from_millis(wall));
    }
    case
}

fn not_passed(kind: NonSuccessKind, type_name: &str, message: &str) -> TestCaseStatus {
    let mut status = TestCaseStatus::non_success(kind);
    status.set_type(type_name).set_message(printable(message));
    status
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::storage::results::Night;
    use crate::campaign::synthetic;

    #[test]
    fn only_a_pass_is_reported_as_success() {
        let plan = synthetic::plan("2026-01-31", 10);
        let mut verdicts = [
            Some(RunVerdict::Pass),
            Some(RunVerdict::Violation),
            Some(RunVerdict::Unknown),
            Some(RunVerdict::HarnessError),
            None,
        ]
        .into_iter();
        let records = plan.units.iter().map(|unit| {
            if unit.mutant.is_some() {
                return Some(synthetic::record(&plan, unit, RunVerdict::Violation, "a"));
            }
            let mut record = synthetic::record(&plan, unit, verdicts.next().flatten()?, "a");
            record.reason = "</failure> \u{1b}[31m \u{fffe} & \"so\"".to_owned();
            Some(record)
        });
        let records = records.collect();
        let report = report::Report::from(Findings::of_night(Night { plan, records }, None))
            .junit()
            .unwrap();
        let parsed = Report::deserialize_from_str(&report).unwrap();
        assert_eq!(
            (parsed.tests, parsed.failures, parsed.errors),
            (6, 1, 3),
            "{report}"
        );
        assert_eq!(report.matches("<skipped").count(), 1);
        assert!(!report.contains("</failure> ") && !report.contains(['\u{1b}', '\u{fffe}']));
    }
}
