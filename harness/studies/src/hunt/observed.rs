//! What the runs of a hunt have observed.

use std::collections::BTreeSet;
use std::path::Path;

use splitbrain_reports::assessment::{Assessment, ClosedBy, Gap, Limit};
use splitbrain_reports::results::{ClaimVerdict, RunResults, RunVerdict};

use super::record::Record;
use crate::assess::names::{HISTORY_CHECKED, RECOVERED, SERVED_AT_THE_END};
use crate::exit::Exit;
use crate::merged::Merged;
use crate::output;
use crate::trials::stalls::has_worked;

#[derive(Default)]
pub(super) struct Observed {
    pub(super) all: Merged,
    /// The runs that abandoned their schedule, but then recovered.
    slow_recoveries: u64,
    /// The strategies of the runs that the end of the budget shortened.
    pub(super) shortened: BTreeSet<String>,
}

fn has_recovered(results: &RunResults) -> bool {
    let unmet = results.evidence.iter().filter(|it| !it.met).map(|it| &it.name);
    let mut open = unmet.chain(results.assessment.gaps.iter().map(|it| &it.name));
    results.evidence.iter().any(|it| it.name == RECOVERED && it.met)
        && !open.any(|name| SERVED_AT_THE_END.contains(&name.as_str()))
}

/// A hunt chooses options itself, so a crash is not confirmed before the system has served a client.
fn qualified(results: &RunResults) -> RunResults {
    let mut qualified = results.clone();
    let is_error = |verdict| verdict == RunVerdict::HarnessError && !has_worked(results);
    for finding in qualified
        .assessment
        .findings
        .iter_mut()
        .filter(|it| is_error(it.verdict()))
    {
        finding.mark_unconfirmed("no client had been served, so the system may be misconfigured");
    }
    qualified
}

impl Observed {
    /// Adds a run that has ended.
    pub(super) fn add(&mut self, results: &RunResults, directory: &Path) {
        self.all.add(&qualified(results), directory);
        if has_recovered(results) {
            self.slow_recoveries += u64::from(results.abandoned_schedule);
        } else if results.abandoned_schedule && results.assessment.findings.is_empty() {
            let reason = "the cluster was slow to serve again, and had not recovered when the run ended";
            self.all.add_stall(results.seed, reason, directory);
        }
    }

    /// Adds a run that was cancelled, or that was added before.
    pub(super) fn add_cancelled(&mut self, results: &RunResults, directory: &Path) {
        self.all.add_lasting(&qualified(results).assessment, directory);
    }

    /// Opens a gap for a run that ended without results.
    pub(super) fn add_unchecked(&mut self, directory: &Path) {
        let advice = "check it with `splitbrain check`, or hunt again with more memory, fewer --jobs or a lower `rate` in the system file";
        let detail = "the history was not checked, because the run ended without results";
        let mut run = Assessment::default();
        run.gaps
            .push(Gap::new(HISTORY_CHECKED, detail, Some(advice.to_owned())));
        self.all.add_lasting(&run, directory);
    }

    /// Opens a gap if a complete run has an undecided claim. Violations are often the histories that take a checker longest.
    pub(super) fn add_complete(&mut self, results: &RunResults, directory: &Path) {
        let run = &results.assessment;
        let mut claims = results.claims.iter();
        let undecided = claims.find(|it| it.verdict == ClaimVerdict::Unknown && !it.lacks_operations);
        let is_reported = !run.findings.is_empty() || run.gaps.iter().any(|it| it.name == HISTORY_CHECKED);
        if let Some(claim) = undecided.filter(|_| !is_reported) {
            let detail = format!("{} was not decided: {}", claim.read_mode, claim.reason);
            let mut undecided = Assessment::default();
            let advice = "check that run with `splitbrain check --check-time-limit 10m`, or lower `rate` in the system file";
            undecided
                .gaps
                .push(Gap::new("undecided", detail, Some(advice.to_owned())));
            self.all.add_lasting(&undecided, directory);
        }
    }

    fn limits(&self) -> impl Iterator<Item = Limit> {
        let runs = output::plural(self.slow_recoveries, "run");
        let detail = format!("{runs} skipped episodes, because a node was slow to serve again");
        let slow = (self.slow_recoveries > 0).then(|| Limit::of_run("slow-recoveries", detail, None));
        let names = Vec::from_iter(self.shortened.iter().map(String::as_str)).join(", ");
        let detail = format!("the end of the budget shortened a run of {names}");
        let shortened = (!names.is_empty()).then(|| Limit::of_run("interrupted-runs", detail, None));
        slow.into_iter().chain(shortened)
    }

    /// Prints the findings and warnings of a hunt that ends with an error, and therefore has no summary.
    pub(super) fn note(&self) {
        output::findings(&self.all.lasting, "", output::width())
            .lines()
            .for_each(output::note);
    }

    /// The assessment of the hunt that has this record. The detail of each gap is a paragraph of its summary.
    pub(super) fn assessment(&self, record: &Record) -> Assessment {
        let mut assessment = self.all.assessment();
        // `Effort`, `Untested` and the record decide whether the schedules have tested enough.
        for gap in assessment
            .gaps
            .extract_if(.., |it| it.closed_by() == ClosedBy::AnySchedule)
        {
            let detail = format!("no complete run met `{}`; in the first, {}", gap.name, gap.detail);
            assessment.limits.push(Limit::of_run(&gap.name, detail, None));
        }
        for gap in &mut assessment.gaps {
            let advice = gap
                .advice
                .as_ref()
                .map_or_else(String::new, |it| format!("; {it}"));
            let Gap { name, detail, .. } = &gap;
            gap.detail = match &gap.run {
                Some(run) => format!("In a run, {detail}{advice}. See {}", run.display()),
                None => format!("No complete run closed the gap `{name}`. In the first, {detail}{advice}."),
            };
        }
        if record.found.is_none() {
            assessment.gaps.splice(0..0, record.evidence_gap());
            assessment.limits.extend(self.limits());
        }
        assessment
    }
}

/// The exit code of a hunt. Unlike a run, it exits as for a violation after a crash.
pub(super) fn exit(assessment: &Assessment) -> Exit {
    match assessment.verdict() {
        RunVerdict::Pass => Exit::Pass,
        RunVerdict::Unknown => Exit::Unknown,
        RunVerdict::HarnessError | RunVerdict::Violation => Exit::Violation,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::samples;

    fn assessment(observed: &Observed) -> Assessment {
        observed.assessment(&Record {
            runs: 1,
            ..Record::default()
        })
    }

    #[test]
    fn a_finding_is_confirmed_only_if_a_crashed_system_had_served() {
        for finding in samples::findings() {
            for ok in [0, 100] {
                let (mut observed, mut results) =
                    (Observed::default(), samples::run(std::slice::from_ref(&finding)));
                results.ops.ok = ok;
                observed.add(&results, Path::new("run"));
                let is_confirmed =
                    finding.confirmed && (ok > 0 || finding.verdict() == RunVerdict::Violation);
                let expected = if is_confirmed {
                    Exit::Violation
                } else {
                    Exit::Unknown
                };
                assert_eq!(exit(&assessment(&observed)), expected);
            }
        }
    }

    #[test]
    fn an_abandoned_schedule_is_a_limit_if_the_cluster_recovered_and_otherwise_a_gap() {
        let outcome = |met| {
            let recovered = json!({"name": RECOVERED, "met": met, "required": true, "detail": ""});
            let evidence = vec![serde_json::from_value(recovered).unwrap()];
            let results = RunResults {
                abandoned_schedule: true,
                evidence,
                ..samples::run(&[])
            };
            let mut observed = Observed::default();
            observed.add(&results, Path::new("run"));
            let assessment = assessment(&observed);
            (exit(&assessment), assessment.limits.len())
        };
        assert_eq!(outcome(true), (Exit::Pass, 1));
        assert_eq!(outcome(false), (Exit::Unknown, 0));
    }

    #[test]
    fn a_gap_of_every_run_is_a_limit_only_if_the_schedules_cause_it() {
        for (name, expected) in [
            ("failover", (Exit::Pass, 1)),
            ("claim-decided", (Exit::Unknown, 0)),
        ] {
            let (mut observed, mut results) = (Observed::default(), samples::run(&[]));
            results.assessment.gaps.push(Gap::new(name, "", None));
            observed.add(&results, Path::new("run"));
            let assessment = assessment(&observed);
            assert_eq!((exit(&assessment), assessment.limits.len()), expected);
        }
    }

    #[test]
    fn an_unchecked_history_prevents_a_pass_and_is_kept() {
        let mut observed = Observed::default();
        observed.add_unchecked(Path::new("died"));
        observed.add(&samples::run(&[]), Path::new("clean"));
        let assessment = assessment(&observed);
        assert_eq!(exit(&assessment), Exit::Unknown);
        let detail = &assessment.gaps[0].detail;
        assert!(detail.starts_with("In a run, the history") && detail.ends_with("See died"));
        assert_eq!(observed.all.runs().last(), Some(Path::new("died")));
    }

    #[test]
    fn a_complete_run_with_an_undecided_claim_is_kept() {
        for (verdict, reason, is_kept) in [
            (ClaimVerdict::Valid, "decided", false),
            (ClaimVerdict::Unknown, "too few reads", false),
            (ClaimVerdict::Unknown, "undecided", true),
        ] {
            let (mut observed, mut results) = (Observed::default(), samples::run(&samples::findings()[..1]));
            results.assessment.findings.clear();
            (results.claims[0].verdict, results.claims[0].reason) = (verdict, reason.to_owned());
            results.claims[0].lacks_operations = reason == "too few reads";
            observed.add_complete(&results, Path::new("run"));
            assert_eq!(observed.all.runs().next().is_some(), is_kept, "{reason}");
        }
    }
}
