//! The units that are hunts: their trials, and their results in the form of a run's.

use std::path::Path;
use std::time::Duration;

use serde::Deserialize;
use splitbrain_reports::assessment::{Assessment, Finding, Gap, Limit};
use splitbrain_reports::results::{OpCounts, RunResults, RunVerdict};
use splitbrain_runner::config::registry::Registry;

use super::builds::Target;
use super::tracker::{BUILD_CHANGED, Interruption, Tracker};
use crate::assess::names::INTERRUPTED;
use crate::bugs::Checks;
use crate::campaign::output::formats::title;
use crate::campaign::planning::hunts::HUNT_MIN;
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::event::Event;
use crate::config::draw_seed;
use crate::exit::Exit;
use crate::failure::Result;
use crate::hunt::untested::UNTESTED_FAULTS;
use crate::trials::RunSummary;
use crate::trials::retention::results_in;
use crate::trials::retention::runs_below;
use crate::trials::status::roughly;
use crate::trials::{Batches, Finished, Trial};
use crate::units::Span;
use crate::{hunt, output};

/// After a new bug, a hunt leaves half of its time for the investigation, but not more than this.
const INVESTIGATION_MAX: Duration = Duration::from_secs(30 * 60);

/// An optional hunt that takes less time than this may lack evidence.
const SHORT_HUNT: Duration = Duration::from_mins(5);

/// Whether a unit is a hunt that continues past its findings. A known bug must not end the search for new ones.
pub(super) fn keeps_going(unit: &Unit) -> bool {
    unit.is_search && unit.mutant.is_none()
}

impl Tracker<'_> {
    /// The trial of a hunt. `time` is its budget, unless the plan states one.
    pub(super) fn hunt(&self, unit: &Unit, seed: u64, time: Duration) -> Result<Trial> {
        let mut hunt = hunt::InCampaign {
            seed,
            keep_going: keeps_going(unit),
            build: self.builds.label(),
            store: self.directory.store(unit),
            corpus: self.directory.corpus(unit)?,
            budgets: None,
            known_bugs: Vec::new(),
        };
        if unit.is_open_ended() {
            let budgets = [time, time - INVESTIGATION_MAX.min(time / 2)];
            hunt.budgets = Some(budgets.map(|it| Span::seconds(it.as_secs())));
            hunt.known_bugs = self.ledger()?.measured_bugs(unit.product());
            output::note(&format!("hunting in {} for {}", unit.system, roughly(time)));
        }
        hunt.trial(&unit.arguments)
    }

    /// Records the runs of a hunt, and what those without a finding have checked.
    pub(super) fn add_runs_of_hunt(&self, unit: &Unit, child: &Finished) -> Result<()> {
        #[derive(Default, Deserialize)]
        struct Runs {
            clean_runs: Vec<(Checks, u32)>,
            executed_runs: Vec<RunSummary>,
        }
        let Runs {
            clean_runs,
            mut executed_runs,
        } = child.reply().unwrap_or_default();
        // A hunt moves the runs that it keeps, and gives each run its own seed.
        for run in runs_below(&self.directory.store(unit)) {
            let seed = results_in(&run).map(|it| it.seed);
            if let Some(summary) = executed_runs.iter_mut().find(|it| Some(it.seed) == seed) {
                summary.run = self.relative(&run);
            }
        }
        self.add_runs(unit, executed_runs)?;
        // A hunt that is resumed or continued adds other runs.
        self.add_clean_runs(unit, draw_seed(), clean_runs)
    }

    /// Records a further part of a hunt, whose unit already has its record.
    fn add_continuation(
        &mut self,
        unit: &Unit,
        child: &Finished,
        registry: &Registry,
    ) -> Result<Option<RunResults>> {
        let results = results(unit, child);
        if let Err(failure) = self.builds.verify(&Target::of(unit), self.plan, registry) {
            let store = self.directory.store(unit);
            results
                .iter()
                .try_for_each(|it| self.add_doubtful(BUILD_CHANGED, it, &store))?;
            return Err(failure);
        }
        let errors = match &results {
            None if child.was_interrupted => Vec::new(),
            None => vec![format!("the hunt produced no results: {}", child.failure())],
            Some(it) if it.verdict == RunVerdict::HarnessError && it.assessment.findings.is_empty() => {
                vec![it.reason.clone()]
            }
            Some(it) => it.assessment.errors.clone(),
        };
        for error in errors {
            Event::Error(format!("{}: {error}", title(unit))).store(self.directory)?;
        }
        if let Some(results) = &results {
            self.add_gap(unit, unexplained_gap(results))?;
            self.add_limits(&unit.system, limits_of_continuation(&results.assessment))?;
        }
        self.add_runs_of_hunt(unit, child)?;
        self.add_unfinished_hunt(unit, results.as_ref(), registry)
            .map(|()| results)
    }

    /// Continues a hunt that ended early for an investigation, until the budget is spent.
    pub(super) fn continue_hunt(&mut self, unit: &Unit, registry: &Registry) -> Result<Interruption> {
        while let Some(time) = self.budget.left().filter(|it| *it >= HUNT_MIN) {
            self.directory.check_room()?;
            let (seed, mut trials) = (draw_seed(), Batches::new(None)?);
            let child = trials.run(self.hunt(unit, seed, time)?)?;
            let results = self.add_continuation(unit, &child, registry)?;
            let mut interruption = trials.interrupted();
            drop(trials);
            if interruption.is_none() {
                interruption = self.follow_up(registry)?;
            }
            // A hunt that ends early without a finding has failed, and would do so again.
            if interruption.is_some() || results.is_none_or(|it| it.assessment.confirmed().next().is_none()) {
                return Ok(interruption);
            }
        }
        Ok(None)
    }
}

/// The first gap of a hunt that belongs to a run without a finding, such as an unchecked history. That run may hide a bug,
/// whatever the others have found.
pub(super) fn unexplained_gap(hunt: &RunResults) -> Option<&Gap> {
    let has_finding =
        |run: &Path| results_in(run).is_some_and(|it| it.assessment.confirmed().next().is_some());
    let mut gaps = hunt.assessment.gaps.iter();
    gaps.find(|gap| gap.run.as_deref().is_some_and(|run| !has_finding(run)))
}

/// The limits of a further part of a hunt, and the evidence that it lacks as a whole. That is no gap, because the first
/// part decides whether the unit has tested enough. That part may also have tested the faults that this one omits.
fn limits_of_continuation(part: &Assessment) -> impl Iterator<Item = Limit> {
    let gaps = part.gaps.iter().filter(|it| it.run.is_none()).map(|gap| {
        let detail = format!("the continuation of a hunt lacks evidence: {}", gap.detail);
        Limit::of_run(&format!("continued-{}", gap.name), detail, gap.advice.clone())
    });
    let limits = part.limits.iter().filter(|it| it.name != UNTESTED_FAULTS);
    gaps.chain(limits.cloned())
}

/// The results of a run of a hunt, unless a signal may have ended its nodes.
fn uninterrupted(run: &Path) -> Option<RunResults> {
    results_in(run).filter(|it| !it.interrupted)
}

/// Whether the run of a hunt's finding has confirmed it. A hunt does not confirm a failed start, but a campaign
/// tracks it as a bug.
fn is_confirmed_by_run(finding: &Finding) -> bool {
    let run = finding.run.as_deref().and_then(uninterrupted);
    run.is_some_and(|run| run.assessment.confirmed().any(|it| it.covers(finding)))
}

/// The errors of a hunt's runs, except the crashes that are its findings.
fn errors(record: &hunt::Record) -> impl Iterator<Item = String> {
    let is_finding =
        |it: RunResults| it.assessment.errors.is_empty() && it.assessment.confirmed().next().is_some();
    let failed = record
        .failed
        .iter()
        .filter(move |it| !uninterrupted(&it.run).is_some_and(is_finding));
    failed.map(|it| format!("{}: {}", it.run.display(), it.reason))
}

/// The results of a hunt as those of a unit. With a finding, they are based on the run that showed it.
pub(crate) fn results(unit: &Unit, child: &Finished) -> Option<RunResults> {
    #[derive(Deserialize)]
    struct Observed {
        #[serde(default)]
        assessment: Assessment,
        #[serde(default)]
        interrupted: bool,
    }
    let record: hunt::Record = child.reply()?;
    let Observed {
        mut assessment,
        interrupted,
    } = child.reply()?;
    for finding in assessment
        .findings
        .iter_mut()
        .filter(|it| !it.confirmed && is_confirmed_by_run(it))
    {
        (finding.confirmed, finding.caveat) = (true, None);
    }
    let signals = [Exit::Interrupted, Exit::Terminated].map(|exit| Some(i32::from(exit.code())));
    // The exit code of a finding takes precedence over that of a signal.
    let was_interrupted = interrupted || signals.contains(&child.output.status.code());
    let found = record
        .found
        .as_ref()
        .and_then(|found| results_in(found.run.as_deref()?));
    if let Some(mut results) = found {
        // Only the hunt of a mutant is complete with a finding.
        results.interrupted = was_interrupted && (results.interrupted || unit.mutant.is_none());
        // Every finding of a hunt names its run.
        results.assessment.absorb(&assessment, Path::new(""));
        results.assessment.limits = assessment.limits;
        // A finding hides that the hunt lacks evidence, and one run's gaps are not those of the hunt.
        results.assessment.gaps = Vec::from_iter(record.evidence_gap().into_iter().chain(assessment.gaps));
        results.assessment.errors.extend(errors(&record));
        return Some(results);
    }

    let (tried, mut missing) = (record.tried(), record.missing_evidence());
    // The comparison tests the system, so a short hunt need not cover everything. The gaps of single runs remain.
    let has_only_incomplete_runs = record.complete_runs == 0 && record.incomplete_runs > 0;
    if unit.is_optional && child.duration < SHORT_HUNT && !has_only_incomplete_runs {
        let gaps = assessment.gaps.extract_if(.., |it| it.run.is_none());
        let details = Vec::from_iter(missing.take().into_iter().chain(gaps.map(|it| it.detail)));
        let detail = format!("its short hunt lacks evidence: {}", details.join(" "));
        assessment
            .limits
            .extend((!details.is_empty()).then(|| Limit::of_run("short-hunt", detail, None)));
    }
    let (verdict, reason) = match (&record.found, record.failed.first()) {
        (Some(found), _) => (RunVerdict::Violation, found.reason.clone()),
        _ if was_interrupted && assessment.findings.is_empty() => {
            (RunVerdict::Unknown, INTERRUPTED.to_owned())
        }
        _ if !assessment.findings.is_empty() => {
            assessment.errors.extend(errors(&record));
            (assessment.verdict(), assessment.reason())
        }
        // The harness or the host failed in a run.
        (None, Some(failed)) => {
            let run = failed.run.display();
            let reason = format!("{run}: {}; besides {tried}", failed.reason);
            (RunVerdict::HarnessError, reason)
        }
        _ if missing.is_some() => (RunVerdict::Unknown, missing.unwrap_or_default()),
        _ if !assessment.gaps.is_empty() => (RunVerdict::Unknown, assessment.reason()),
        _ => {
            let reason = format!("no violation in {tried}");
            (RunVerdict::Pass, reason)
        }
    };
    Some(RunResults {
        verdict,
        reason,
        assessment,
        command: unit.command(),
        interrupted: was_interrupted,
        ops: OpCounts {
            ok: record.ops,
            ..OpCounts::default()
        },
        load_seconds: record.load_seconds,
        ..RunResults::default()
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::process::{ExitStatus, Output};

    use super::*;
    use crate::campaign::planning::hunts::tests::plan;

    #[test]
    fn a_hunt_that_found_nothing_passes_only_if_something_was_tested() {
        let unit = plan("systems = [\"raft\"]", "2026-01-31")
            .unwrap()
            .units
            .remove(2);
        let verdict = |runs, failed: bool, code: i32| {
            let record = hunt::Record {
                runs,
                failed: failed
                    .then(|| hunt::Failed {
                        reason: "n1 exited by itself".to_owned(),
                        times: 1,
                        run: "x".into(),
                    })
                    .into_iter()
                    .collect(),
                ..hunt::Record::default()
            };
            let output = Output {
                status: ExitStatus::from_raw(code << 8),
                stdout: serde_json::to_vec(&record).unwrap(),
                stderr: Vec::new(),
            };
            results(&unit, &finished(output)).unwrap().verdict
        };
        assert_eq!(verdict(3, false, 0), RunVerdict::Pass);
        assert_eq!(verdict(0, false, 3), RunVerdict::Unknown);
        assert_eq!(verdict(3, false, 143), RunVerdict::Unknown);
        assert_eq!(verdict(3, true, 0), RunVerdict::HarnessError);
    }

    #[test]
    fn an_optional_hunt_may_lack_evidence_only_if_it_was_short() {
        let mut unit = plan("systems = [\"raft\"]", "2026-01-31")
            .unwrap()
            .units
            .remove(2);
        unit.is_optional = true;
        let mut json = serde_json::to_value(hunt::Record {
            runs: 3,
            ..hunt::Record::default()
        })
        .unwrap();
        json["assessment"] = serde_json::json!(Assessment::default());
        json["assessment"]["gaps"] = serde_json::json!([Gap::new("faults", "no effect", None)]);
        let output = Output {
            status: ExitStatus::from_raw(3 << 8),
            stdout: json.to_string().into_bytes(),
            stderr: Vec::new(),
        };
        let [short, long] = [SHORT_HUNT / 2, SHORT_HUNT].map(|duration| {
            results(
                &unit,
                &Finished {
                    duration,
                    ..finished(output.clone())
                },
            )
            .unwrap()
        });
        assert_eq!(
            (short.verdict, long.verdict),
            (RunVerdict::Pass, RunVerdict::Unknown)
        );
        assert!(short.assessment.limits[0].detail.ends_with("no effect"));
    }

    #[test]
    fn a_hunt_with_a_finding_keeps_its_lack_of_evidence() {
        let plan = plan("systems = [\"raft\"]", "2026-01-31").unwrap();
        let run = stored(&crate::samples::run(&[]));
        for (runs, gaps) in [(0, 1), (3, 0)] {
            let found = serde_json::json!({"what": "", "reason": "", "again": "", "run": run.path()});
            let record = hunt::Record {
                runs,
                found: Some(serde_json::from_value(found).unwrap()),
                ..hunt::Record::default()
            };
            let output = Output {
                status: ExitStatus::from_raw(1 << 8),
                stdout: serde_json::to_vec(&record).unwrap(),
                stderr: Vec::new(),
            };
            assert_eq!(
                results(&plan.units[2], &finished(output))
                    .unwrap()
                    .assessment
                    .gaps
                    .len(),
                gaps
            );
        }
    }

    /// A directory with the results of a run.
    fn stored(results: &RunResults) -> tempfile::TempDir {
        let run = tempfile::tempdir().unwrap();
        std::fs::write(
            run.path().join("results.json"),
            serde_json::to_string(results).unwrap(),
        )
        .unwrap();
        std::fs::write(run.path().join("test.json"), "{}").unwrap();
        run
    }

    #[test]
    fn a_failed_start_is_a_confirmed_crash_that_hides_no_error() {
        let plan = plan("systems = [\"raft\"]", "2026-01-31").unwrap();
        let mut crash = Finding::crash("n1", None, "n1 exited");
        let run = stored(&crate::samples::run(std::slice::from_ref(&crash)));
        crash.mark_unconfirmed("no client had been served");
        crash.run = Some(run.path().to_owned());
        let failed = [
            (run.path(), "n1 exited"),
            (Path::new("other"), "the disk is full"),
        ];
        let failed =
            failed.map(|(run, reason)| serde_json::json!({"run": run, "reason": reason, "times": 1}));
        let mut json = serde_json::to_value(hunt::Record::default()).unwrap();
        json["failed"] = failed.to_vec().into();
        json["assessment"] = serde_json::to_value(crate::samples::run(&[crash]).assessment).unwrap();
        let output = Output {
            status: ExitStatus::from_raw(3 << 8),
            stdout: json.to_string().into_bytes(),
            stderr: Vec::new(),
        };
        let results = results(&plan.units[2], &finished(output)).unwrap();
        assert!(results.assessment.findings[0].confirmed);
        assert_eq!(results.assessment.errors, ["other: the disk is full"]);
        assert!(!results.reason.contains("unconfirmed"), "{}", results.reason);
    }

    #[test]
    fn a_finding_explains_only_the_gaps_of_its_own_run() {
        let mut hunt = crate::samples::run(&crate::samples::findings()[..1]);
        let [failed, clean] = [&hunt, &crate::samples::run(&[])].map(stored);
        for (name, run) in [
            ("evidence", None),
            ("own", Some(&failed)),
            ("stalled", Some(&clean)),
        ] {
            assert_eq!(unexplained_gap(&hunt), None);
            let mut gap = Gap::new(name, "", None);
            gap.run = run.map(|it| it.path().to_owned());
            hunt.assessment.gaps.push(gap);
        }
        assert_eq!(unexplained_gap(&hunt).unwrap().name, "stalled");
        let limits = Vec::from_iter(limits_of_continuation(&hunt.assessment).map(|it| it.name));
        assert_eq!(limits, ["continued-evidence"]);
    }

    #[test]
    fn a_hunt_with_the_exit_code_of_a_finding_may_have_been_interrupted() {
        let plan = plan("systems = [\"raft\"]", "2026-01-31").unwrap();
        for interrupted in [false, true] {
            let mut json = serde_json::to_value(hunt::Record::default()).unwrap();
            json["interrupted"] = interrupted.into();
            let output = Output {
                status: ExitStatus::from_raw(1 << 8),
                stdout: json.to_string().into_bytes(),
                stderr: Vec::new(),
            };
            assert_eq!(
                results(&plan.units[2], &finished(output)).unwrap().interrupted,
                interrupted
            );
        }
    }

    fn finished(output: Output) -> Finished {
        Finished {
            output,
            duration: Duration::ZERO,
            was_interrupted: false,
        }
    }
}
