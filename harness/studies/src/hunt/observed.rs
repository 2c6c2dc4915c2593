//! Everything that the runs of a hunt have observed, whether or not it ends the hunt.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::assessment::{Assessment, Gap, Limit, Warning};
use splitbrain_reports::results::{ClaimVerdict, RunResults, RunVerdict};

use super::record::Record;
use crate::check::claims::lacks_operations;
use crate::executor::stalls::{has_worked, is_stalled};
use crate::exit::Exit;
use crate::output;
use crate::shrink::is_lost_service;
use crate::verdict::evidence::{
    HISTORY_CHECKED, IDLE_MEMORY_FAULT, LATE_EXIT, RECOVERED, SERVED_AT_THE_END, TARGETS_RUNNING,
    lasting_identity,
};

/// The most runs that are kept for one observation.
const KEPT_MAX: usize = 5;

/// The union of the findings and warnings of all runs, and the gaps that are still open.
#[derive(Default)]
pub(super) struct Observed {
    all: Assessment,
    /// By seed, the runs whose cluster was not seen to recover. Only their repetition closes such a gap.
    stalled: BTreeMap<u64, (PathBuf, String)>,
    /// The first run in which a node exited after the faults began, and its gap. No other run closes it.
    late_exit: Option<(PathBuf, Gap)>,
    /// By the name of their warning or gap, the runs that may contain a violation although they have no finding.
    suspects: BTreeMap<String, Vec<PathBuf>>,
    /// The first run whose history was not checked, and the cause.
    unchecked: Option<(PathBuf, String)>,
    interrupted_runs: u64,
    /// The runs that abandoned their schedule, but then recovered.
    slow_recoveries: u64,
    /// The limit of the runs whose memory faults had no visible effect. One run with an effect removes it.
    idle_memory: Option<Limit>,
    has_failed_allocation: bool,
}

fn has_recovered(results: &RunResults) -> bool {
    let unmet = results.evidence.iter().filter(|it| !it.met).map(|it| &it.name);
    let mut open = unmet.chain(results.assessment.gaps.iter().map(|it| &it.name));
    results.evidence.iter().any(|it| it.name == RECOVERED && it.met)
        && !open.any(|name| SERVED_AT_THE_END.contains(&name.as_str()))
}

impl Observed {
    /// Adds the run in `directory`. Adding it again changes nothing.
    pub(super) fn add(&mut self, results: &RunResults, directory: &Path) {
        let mut assessment = results.assessment.clone();
        let is_error = |verdict| verdict == RunVerdict::HarnessError && !has_worked(results);
        for finding in assessment.findings.iter_mut().filter(|it| is_error(it.verdict())) {
            finding.mark_unconfirmed("no client had been served, so the system may be misconfigured");
        }
        self.all.absorb(&assessment, directory);
        if let Some(gap) = assessment.gaps.iter().find(|it| it.name == HISTORY_CHECKED) {
            // The rest of the sentence is advice for `run`.
            self.add_unchecked(directory, gap.detail.split(';').next().unwrap_or_default());
        }
        for limit in &assessment.limits {
            let identity = lasting_identity(limit);
            if identity.is_some() && self.all.limits.iter().all(|it| lasting_identity(it) != identity) {
                self.all.limits.push(limit.clone());
            }
        }
        let has_memory_fault = results
            .faults
            .iter()
            .any(|it| it.kind == FaultKind::Memory.name() && it.proven);
        match assessment
            .limits
            .into_iter()
            .find(|it| it.name == IDLE_MEMORY_FAULT)
        {
            Some(limit) => self.idle_memory = Some(limit),
            None => self.has_failed_allocation |= has_memory_fault && !results.interrupted,
        }
    }

    /// Opens or closes the gap of a run that has ended.
    pub(super) fn track_stall(&mut self, results: &RunResults, directory: &Path) {
        if is_stalled(results) {
            self.stalled
                .insert(results.seed, (directory.to_owned(), results.reason.clone()));
        } else if has_worked(results) && !results.interrupted && results.assessment.errors.is_empty() {
            let stalled = self.stalled.remove(&results.seed);
            let is_confirmed = results.assessment.findings.iter().any(is_lost_service);
            let Some((run, reason)) = stalled.filter(|_| !is_confirmed) else {
                return;
            };
            // The cause may be a race instead of the busy host.
            let detail = format!("a stall did not recur when its run was repeated alone; at first, {reason}");
            self.warn(Warning::new("stalled", detail), &run);
        }
    }

    /// Warns if a complete run has an undecided claim. Violations are often the histories that take a checker longest.
    pub(super) fn add_complete(&mut self, results: &RunResults, directory: &Path) {
        let undecided = results
            .claims
            .iter()
            .find(|it| it.verdict == ClaimVerdict::Unknown && !lacks_operations(it));
        let is_reported = !results.assessment.findings.is_empty()
            || results
                .assessment
                .gaps
                .iter()
                .any(|it| it.name == HISTORY_CHECKED);
        if let Some(claim) = undecided.filter(|_| !is_reported) {
            let detail = format!("{} was not decided in a run: {}", claim.read_mode, claim.reason);
            self.warn(Warning::new("undecided", detail), directory);
        }
    }

    fn warn(&mut self, warning: Warning, directory: &Path) {
        self.add_suspect(&warning.name, directory);
        let mut observation = Assessment::default();
        observation.warnings.push(warning);
        self.all.absorb(&observation, directory);
    }

    /// Counts a run that ended early. It opens a gap if its cluster was slow to serve again, and was not seen to recover.
    pub(super) fn add_ending(&mut self, results: &RunResults, directory: &Path, is_overdue: bool) {
        self.interrupted_runs += u64::from(results.interrupted);
        let mut unmet = results.evidence.iter().filter(|it| !it.met);
        if let Some(exit) = unmet.find(|it| it.name == TARGETS_RUNNING && it.detail.contains(LATE_EXIT))
            && self.late_exit.is_none()
            && results.assessment.findings.is_empty()
        {
            let advice = exit
                .advice
                .as_ref()
                .map_or_else(String::new, |it| format!("; {it}"));
            let detail = format!("In the run {}, {}{advice}.", directory.display(), exit.detail);
            self.late_exit = Some((
                directory.to_owned(),
                Gap::new(TARGETS_RUNNING, detail, exit.advice.clone()),
            ));
        }
        if has_recovered(results) {
            self.slow_recoveries += u64::from(results.abandoned_schedule);
        } else if (is_overdue || results.abandoned_schedule) && results.assessment.findings.is_empty() {
            let reason = "A cluster was slow to serve again, and its run ended before it had recovered; repeat it with `splitbrain repro`";
            self.stalled
                .entry(results.seed)
                .or_insert((directory.to_owned(), reason.to_owned()));
        }
    }

    /// Opens a gap for a run whose history was never checked.
    pub(super) fn add_unchecked(&mut self, directory: &Path, cause: &str) {
        self.unchecked
            .get_or_insert_with(|| (directory.to_owned(), cause.to_owned()));
        self.add_suspect(HISTORY_CHECKED, directory);
    }

    fn add_suspect(&mut self, name: &str, directory: &Path) {
        let runs = self.suspects.entry(name.to_owned()).or_default();
        if runs.iter().all(|run| run != directory) {
            runs.push(directory.to_owned());
        }
    }

    /// The warnings and gaps name only their first run, so these limits count all.
    fn further_suspects(&self) -> impl Iterator<Item = Limit> {
        let repeated = self.suspects.iter().filter(|(_, runs)| runs.len() > 1);
        repeated.map(|(name, runs)| {
            let kept = Vec::from_iter(runs.iter().take(KEPT_MAX).map(|run| run.display().to_string()));
            let detail = format!(
                "`{name}` was reported for {} runs, of which these are kept: {}",
                runs.len(),
                kept.join(", ")
            );
            Limit::of_run("further-runs", detail, None)
        })
    }

    fn limits(&self) -> impl Iterator<Item = Limit> {
        let runs = |count: u64| (count > 0).then(|| output::plural(count, "run"));
        let interrupted = runs(self.interrupted_runs).map(|runs| {
            let detail = format!("the end of the budget interrupted {runs} before the final reads");
            Limit::of_run("interrupted-runs", detail, None)
        });
        let slow = runs(self.slow_recoveries).map(|runs| {
            let detail = format!("{runs} skipped episodes, because a node was slow to serve again");
            Limit::of_run("slow-recoveries", detail, None)
        });
        let idle_memory = self.idle_memory.clone().filter(|_| !self.has_failed_allocation);
        interrupted.into_iter().chain(slow).chain(idle_memory)
    }

    /// Records that a run has moved.
    pub(super) fn relocate(&mut self, from: &Path, to: &Path) {
        self.all.relocate(from, to);
        let stalled = self.stalled.values_mut().map(|(run, _)| run);
        for run in stalled
            .chain(self.unchecked.iter_mut().map(|(run, _)| run))
            .chain(self.suspects.values_mut().flatten())
            .filter(|run| *run == from)
        {
            to.clone_into(run);
        }
    }

    /// Prints the findings and warnings of a hunt that ends with an error, and therefore has no summary.
    pub(super) fn note(&self) {
        output::findings(&self.all, "", output::width())
            .lines()
            .for_each(output::note);
    }

    /// The runs that hold evidence, and must therefore be kept.
    pub(super) fn runs(&self) -> impl Iterator<Item = &Path> {
        let suspects = self.suspects.values().flat_map(|runs| runs.iter().take(KEPT_MAX));
        self.all
            .runs()
            .chain(self.stalled.values().map(|(run, _)| run.as_path()))
            .chain(self.late_exit.iter().map(|(run, _)| run.as_path()))
            .chain(suspects.map(PathBuf::as_path))
    }

    /// The assessment of the hunt that has this record.
    pub(super) fn assessment(&self, record: &Record) -> Assessment {
        let mut assessment = self.all.clone();
        let stalled = self.stalled.values().map(|(run, reason)| {
            let detail = format!("{reason}; the run is {}", run.display());
            Gap::new(
                "stalled",
                detail,
                Some("hunt again with --jobs 1 on an idle host".to_owned()),
            )
        });
        let unchecked = self.unchecked.iter().map(|(run, cause)| {
            let advice = "check it with `splitbrain check` if it is below 2 GiB, or hunt again with more memory, fewer --jobs or a lower `rate` in the system file";
            let detail = format!(
                "The history of the run {} was not checked ({cause}); {advice}.",
                run.display()
            );
            Gap::new(HISTORY_CHECKED, detail, Some(advice.to_owned()))
        });
        let missing = record.evidence_gap().filter(|_| record.found.is_none());
        assessment.gaps.extend(
            missing
                .into_iter()
                .chain(stalled)
                .chain(unchecked)
                .chain(self.late_exit.iter().map(|(_, gap)| gap.clone())),
        );
        assessment.limits.extend(
            self.limits()
                .filter(|_| record.found.is_none())
                .chain(self.further_suspects()),
        );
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
    use crate::verdict::evidence::LASTING_LIMITS;

    fn kept(observed: &Observed) -> Vec<PathBuf> {
        let mut runs = Vec::from_iter(observed.runs().map(Path::to_owned));
        runs.dedup();
        runs
    }

    fn exit_after(runs: &[RunResults]) -> (Exit, Vec<PathBuf>) {
        let mut observed = Observed::default();
        for (number, results) in runs.iter().enumerate() {
            let directory = PathBuf::from(number.to_string());
            observed.add(results, &directory);
            observed.track_stall(results, &directory);
        }
        let record = Record {
            runs: 1,
            ..Record::default()
        };
        (exit(&observed.assessment(&record)), kept(&observed))
    }

    #[test]
    fn every_kind_of_finding_outlasts_passing_runs_and_keeps_its_run() {
        for finding in samples::findings() {
            let exit = if finding.confirmed {
                Exit::Violation
            } else {
                Exit::Unknown
            };
            let runs = [samples::run(&[]), samples::run(&[finding]), samples::run(&[])];
            assert_eq!(exit_after(&runs), (exit, vec!["1".into()]));
        }
    }

    #[test]
    fn an_abandoned_schedule_is_a_limit_if_the_cluster_recovered_and_otherwise_a_gap() {
        let outcome = |abandoned_schedule, interrupted, met| {
            let recovered = json!({"name": RECOVERED, "met": met, "required": true, "detail": ""});
            let evidence = vec![serde_json::from_value(recovered).unwrap()];
            let results = RunResults {
                abandoned_schedule,
                interrupted,
                evidence,
                ..samples::run(&[])
            };
            let mut observed = Observed::default();
            observed.add_ending(&results, Path::new("run"), false);
            let assessment = observed.assessment(&Record {
                runs: 1,
                ..Record::default()
            });
            (exit(&assessment), assessment.limits.len())
        };
        assert_eq!(outcome(true, false, true), (Exit::Pass, 1));
        assert_eq!(outcome(true, true, true), (Exit::Pass, 2));
        assert_eq!(outcome(false, true, false), (Exit::Pass, 1));
        assert_eq!(outcome(true, true, false), (Exit::Unknown, 1));
        assert_eq!(outcome(true, false, false), (Exit::Unknown, 0));
    }

    #[test]
    fn a_run_that_did_not_recover_prevents_a_pass_until_its_repetition_does() {
        let run = |seed, met| {
            let recovered = json!({"name": RECOVERED, "met": met, "required": true, "detail": ""});
            let mut results = samples::run(&[]);
            (results.seed, results.ops.ok) = (seed, 100);
            results.evidence = vec![serde_json::from_value(recovered).unwrap()];
            results
        };
        let exit_after_unrecovered = |next| exit_after(&[run(1, false), next]).0;
        assert_eq!(exit_after_unrecovered(run(2, true)), Exit::Unknown);
        assert_eq!(exit_after_unrecovered(run(1, false)), Exit::Unknown);
        assert_eq!(exit_after_unrecovered(run(1, true)), Exit::Pass);
        let mut unserved = run(1, false);
        unserved.ops.ok = 0;
        assert_eq!(exit_after_unrecovered(unserved), Exit::Unknown);
        let mut refusing = run(1, true);
        refusing
            .assessment
            .gaps
            .push(Gap::new(SERVED_AT_THE_END[1], String::new(), None));
        assert_eq!(exit_after(&[refusing]).0, Exit::Unknown);
    }

    #[test]
    fn a_warning_keeps_its_run_and_passes() {
        assert_eq!(exit_after(&[samples::warned()]), (Exit::Pass, vec!["0".into()]));
    }

    #[test]
    fn only_the_repetition_of_a_stalled_run_closes_its_gap() {
        let run = |seed, stalled_on_busy_host| RunResults {
            seed,
            stalled_on_busy_host,
            ..samples::run(&[])
        };
        assert_eq!(
            exit_after(&[run(1, true), run(2, false)]),
            (Exit::Unknown, vec!["0".into()])
        );
        assert_eq!(
            exit_after(&[run(1, true), run(1, false)]),
            (Exit::Pass, vec!["0".into()])
        );
    }

    #[test]
    fn a_node_that_exits_after_the_faults_began_prevents_a_pass_and_keeps_its_run() {
        let outcome = |detail: &str| {
            let unmet = json!({"name": TARGETS_RUNNING, "met": false, "required": true, "detail": detail});
            let mut results = samples::run(&[]);
            results.evidence = vec![serde_json::from_value(unmet).unwrap()];
            let mut observed = Observed::default();
            observed.add_ending(&results, Path::new("run"), false);
            let record = Record {
                runs: 1,
                ..Record::default()
            };
            (exit(&observed.assessment(&record)), observed.runs().count())
        };
        assert_eq!(
            outcome("n2 exited after the faults began, and did not come back"),
            (Exit::Unknown, 1)
        );
        assert_eq!(
            outcome("kill had no effect, because n2 had exited"),
            (Exit::Pass, 0)
        );
    }

    #[test]
    fn a_lasting_limit_is_reported_once() {
        let mut observed = Observed::default();
        for detail in ["n1 also wrote /a", "n2 also wrote /a"] {
            let mut results = samples::run(&[]);
            results.assessment.limits = LASTING_LIMITS
                .map(|name| Limit::of_run(name, detail, None))
                .into();
            observed.add(&results, Path::new("run"));
        }
        assert_eq!(
            observed.assessment(&Record::default()).limits.len(),
            LASTING_LIMITS.len()
        );
    }

    #[test]
    fn memory_faults_are_a_limit_until_one_has_an_effect() {
        let mut observed = Observed::default();
        let mut limits_after = |kind: FaultKind, is_idle: bool| {
            let mut results = samples::run(&[]);
            results.faults.push(splitbrain_reports::results::FaultRecord {
                kind: kind.name().to_owned(),
                proven: true,
                ..Default::default()
            });
            let limit = is_idle.then(|| Limit::of_run(IDLE_MEMORY_FAULT, "", None));
            results.assessment.limits.extend(limit);
            observed.add(&results, Path::new("run"));
            observed.assessment(&Record::default()).limits.len()
        };
        assert_eq!(limits_after(FaultKind::Memory, true), 1);
        assert_eq!(limits_after(FaultKind::Kill, false), 1);
        assert_eq!(limits_after(FaultKind::Memory, false), 0);
        assert_eq!(limits_after(FaultKind::Memory, true), 0);
    }

    #[test]
    fn an_unchecked_history_prevents_a_pass_and_is_kept() {
        let mut observed = Observed::default();
        let mut results = samples::run(&[]);
        results
            .assessment
            .gaps
            .push(Gap::new(HISTORY_CHECKED, String::new(), None));
        observed.add(&results, Path::new("run"));
        let record = Record {
            runs: 1,
            ..Record::default()
        };
        assert_eq!(exit(&observed.assessment(&record)), Exit::Unknown);
        assert_eq!(Vec::from_iter(observed.runs()), [Path::new("run")]);
    }

    #[test]
    fn a_complete_run_with_an_undecided_claim_is_kept() {
        let mut observed = Observed::default();
        for (verdict, run) in [
            (ClaimVerdict::Valid, "decided"),
            (ClaimVerdict::Unknown, "too few reads"),
            (ClaimVerdict::Unknown, "undecided"),
        ] {
            let mut results = samples::run(&samples::findings()[..1]);
            results.assessment.findings.clear();
            (results.claims[0].verdict, results.claims[0].reason) = (verdict, run.to_owned());
            observed.add_complete(&results, Path::new(run));
        }
        assert_eq!(kept(&observed), [Path::new("undecided")]);
    }

    #[test]
    fn every_unchecked_run_is_counted_and_a_moved_one_is_named_at_its_new_path() {
        let mut observed = Observed::default();
        for run in ["a", "a", "b", "c", "d", "e", "f"] {
            observed.add_unchecked(Path::new(run), run);
        }
        observed.relocate(Path::new("a"), Path::new("moved"));
        assert_eq!(kept(&observed), ["moved", "b", "c", "d", "e"].map(Path::new));
        let assessment = observed.assessment(&Record {
            runs: 1,
            ..Record::default()
        });
        assert!(
            assessment.gaps[0]
                .detail
                .contains("the run moved was not checked (a)")
        );
        assert!(
            assessment.limits[0]
                .detail
                .ends_with("6 runs, of which these are kept: moved, b, c, d, e")
        );
    }

    #[test]
    fn only_a_loss_of_service_in_its_repetition_explains_a_stall() {
        for finding in samples::findings() {
            let mut stalled = samples::run(&[]);
            stalled.stalled_on_busy_host = true;
            let is_explained = is_lost_service(&finding);
            let (_, runs) = exit_after(&[stalled, samples::run(&[finding])]);
            assert_eq!(runs.contains(&"0".into()), !is_explained);
        }
    }
}
