//! A run as a JUnit report, which continuous integration shows: a test case for each claim, and one for the run itself.

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};
use splitbrain_reports::assertions::Status;
use splitbrain_reports::results::{Claim, ClaimVerdict, RunResults, RunVerdict};

use crate::failure::{Failure, Result};
use crate::output::printable;
use crate::store::output_file;

/// Where the report goes.
pub(crate) struct Junit<'a> {
    path: &'a Path,
    file: File,
}

impl<'a> Junit<'a> {
    /// Checks that the report would replace no other file.
    pub(crate) fn check(path: &Path) -> Result<()> {
        output_file::check(path, output_file::Kind::Junit)
    }

    /// Opens the file: before the run, which is in vain without it, and outside of the sandbox, which covers folders of the host.
    ///
    /// # Errors
    /// [`Failure::Host`] if it cannot be written.
    pub(crate) fn open(path: &'a Path) -> Result<Self> {
        // What it held stays until there is something new.
        let file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(path);
        let file = file.map_err(|error| Failure::not_writable(path, &error))?;
        Ok(Self { path, file })
    }

    /// Writes the report.
    ///
    /// # Errors
    /// [`Failure::Host`] if it cannot be written.
    pub(crate) fn write(&self, results: &RunResults) -> Result<()> {
        let report = report(results).to_string();
        let report =
            report.map_err(|error| Failure::host(format!("cannot generate the JUnit report: {error}")))?;
        let is_file = self.file.metadata().is_ok_and(|about| about.is_file());
        let emptied = if is_file { self.file.set_len(0) } else { Ok(()) };
        let written = emptied.and_then(|()| (&self.file).write_all(report.as_bytes()));
        written.map_err(|error| Failure::not_writable(self.path, &error))
    }
}

fn report(results: &RunResults) -> Report {
    let subject = match &results.mutant {
        Some(mutant) => format!("{}/{mutant}", results.system),
        None => results.system.clone(),
    };
    let mut suite = TestSuite::new(subject);
    suite.set_time(Duration::from_secs_f64(results.load_seconds.max(0.0)));
    for claim in results.history_claims() {
        suite.add_test_case(TestCase::new(
            format!("{} is {}", claim.read_mode, claim.claim),
            status(claim, results),
        ));
    }
    for assertion in &results.assertions {
        let mut status = match (&assertion.violation, assertion.status) {
            (Some(violation), _) => not_passed(NonSuccessKind::Failure, "violation", &violation.details),
            (None, Status::Passed) => TestCaseStatus::success(),
            (None, _) => TestCaseStatus::skipped(),
        };
        match assertion.violation {
            Some(_) => status.set_description(printable(&format!(
                "{}reproduce: {}",
                assertion.explanation(),
                results.command
            ))),
            None => status.set_message(assertion.outcome()),
        };
        suite.add_test_case(TestCase::new(printable(&assertion.title()), status));
    }
    // Crashes, corrupt responses and the findings of a faster run have no claim.
    for finding in &results.assessment.findings {
        if finding.run.is_some() || !results.claims.iter().any(|claim| finding.is_about(claim)) {
            let status = not_passed(NonSuccessKind::Error, "finding", &finding.sentence());
            suite.add_test_case(TestCase::new(
                printable(&format!("{} is {}", finding.subject, finding.rule)),
                status,
            ));
        }
    }
    let doubt = match results.verdict {
        RunVerdict::Pass => Some(TestCaseStatus::success()),
        RunVerdict::Unknown => Some(not_passed(NonSuccessKind::Error, "unknown", &results.reason)),
        RunVerdict::HarnessError => Some(not_passed(
            NonSuccessKind::Error,
            "harness-error",
            &results.reason,
        )),
        // Nobody asks whether a run that found a violation has tried enough.
        RunVerdict::Violation => None,
    };
    if let Some(status) = doubt {
        suite.add_test_case(TestCase::new("the run has enough evidence to pass", status));
    }
    let mut report = Report::new("splitbrain");
    report.add_test_suite(suite);
    report
}

fn status(claim: &Claim, results: &RunResults) -> TestCaseStatus {
    match claim.verdict {
        ClaimVerdict::Valid => TestCaseStatus::success(),
        ClaimVerdict::Invalid => {
            let mut status = not_passed(NonSuccessKind::Failure, "violation", &claim.reason);
            status.set_description(printable(&format!(
                "{}\nreproduce: {}",
                claim.reason, results.command
            )));
            status
        }
        ClaimVerdict::Unknown => not_passed(NonSuccessKind::Error, "unknown", &claim.reason),
    }
}

fn not_passed(kind: NonSuccessKind, of: &str, message: &str) -> TestCaseStatus {
    let mut status = TestCaseStatus::non_success(kind);
    status.set_type(of).set_message(printable(message));
    status
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_held_looks_passed() {
        let claim = |read_mode: &str, verdict| Claim {
            system: "raft".into(),
            read_mode: read_mode.into(),
            claim: "linearizable".into(),
            claim_overridden: false,
            lacks_operations: false,
            has_undecided_models: false,
            rules: Vec::new(),
            promise: String::new(),
            verdict,
            reason: "process 5 read <3> ]]> \x1b]0;title\x07 \u{fffe}".into(),
            anomaly: None,
            shape: None,
            shown_by: Vec::new(),
            strongest_model: None,
            staleness: Default::default(),
            read_latency_ms: Default::default(),
        };
        let claims = vec![
            claim("log", ClaimVerdict::Valid),
            claim("lease", ClaimVerdict::Invalid),
            claim("leader-local", ClaimVerdict::Unknown),
        ];
        for (verdict, (tests, failures, errors)) in [
            (RunVerdict::Violation, (3, 1, 1)),
            (RunVerdict::Unknown, (4, 1, 2)),
            (RunVerdict::HarnessError, (4, 1, 2)),
            (RunVerdict::Pass, (4, 1, 1)),
        ] {
            let results = RunResults {
                verdict,
                claims: claims.clone(),
                ..RunResults::default()
            };
            let text = report(&results).to_string().unwrap();
            assert!(text.contains(r"\u001b]0;title\u0007 \ufffe"), "{text}");
            assert!(text.is_ascii() && !text.contains('\x1b'), "{text}");
            let parsed = Report::deserialize_from_str(&text).unwrap();
            assert_eq!(
                (parsed.tests, parsed.failures, parsed.errors),
                (tests, failures, errors),
                "{text}"
            );
        }
    }
}
