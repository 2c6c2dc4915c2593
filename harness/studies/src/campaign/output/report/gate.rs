//! The verdict of a nightly run, and the exit code of each gate.

use splitbrain_reports::results::{RunVerdict, SystemError};

use super::{Entry, Report};
use crate::campaign::output::summary::FailOn;
use crate::campaign::planning::plan::Unit;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output::{plural, shortened};
use crate::run;

/// Every gate requires that more than this share of the units ran, and that this share of those has a result, unless the campaign's
/// thresholds allow less.
const TESTED_PERCENT_MIN: u64 = 50;

/// The error for `--fail-on new` without a database.
const NO_HISTORY: &str = "finding new failures requires earlier results: merge the directory with `splitbrain \
    campaign merge DIR -o nights.sqlite`, then run `campaign status` on that database";

/// How many IDs a sentence lists.
const IDS_MAX: usize = 5;

fn ids(bugs: &[&Entry]) -> String {
    let listed = bugs.iter().take(IDS_MAX).map(|it| it.id.as_str());
    Vec::from_iter(listed.chain((bugs.len() > IDS_MAX).then_some("…"))).join(", ")
}

fn undecided_bugs(bugs: &[&Entry]) -> Option<String> {
    let count = plural(bugs.len() as u64, "open bug");
    (!bugs.is_empty()).then(|| {
        format!(
            "too few clean runs show a fix of {count} that this build has not shown ({})",
            ids(bugs)
        )
    })
}

impl Report {
    /// The verdict, which no gate or known issue changes.
    #[must_use]
    pub fn verdict(&self) -> RunVerdict {
        let present = self
            .bugs
            .iter()
            .filter(|bug| bug.is_present)
            .map(|bug| bug.verdict);
        let doubts = (!self.doubts().is_empty()).then_some(RunVerdict::Unknown);
        present
            .chain(doubts)
            .fold(self.findings.verdict(), RunVerdict::max)
    }

    /// What the system did, if that is the only reason for the verdict of an error.
    pub(crate) fn system_error(&self) -> Option<SystemError> {
        let mut records = self.findings.night.clean_records();
        let is_of_host = !self.errors.is_empty()
            || records
                .any(|(unit, it)| it.verdict == RunVerdict::HarnessError && !self.is_explained(&unit.id));
        let first = self
            .bugs
            .iter()
            .filter(|bug| bug.is_present)
            .find_map(|bug| bug.system_error);
        first.filter(|_| self.verdict() == RunVerdict::HarnessError && !is_of_host)
    }

    /// What prevents a pass apart from the verdicts of the units and the bugs, a sentence each.
    pub(crate) fn doubts(&self) -> Vec<String> {
        let undecided = Vec::from_iter(self.bugs.iter().filter(|bug| bug.is_undecided));
        [
            Vec::from_iter(
                self.too_little_tested()
                    .filter(|_| self.lost_units > 0 || !self.incomplete_units.is_empty()),
            ),
            self.findings.night.doubts(),
            Vec::from_iter(self.too_many_incomplete()),
            Vec::from_iter(self.unfinished.iter().map(|why| {
                format!(
                    "these results are not current: {}",
                    why.lines().next().unwrap_or_default()
                )
            })),
            self.unconfirmed.clone(),
            self.errors.clone(),
            Vec::from_iter(undecided_bugs(&undecided)),
        ]
        .concat()
    }

    /// The exit code.
    ///
    /// # Errors
    /// [`Failure::Usage`] if the gate needs earlier nightly runs, and none are known.
    pub fn exit(&self, fail_on: FailOn) -> Result<Exit> {
        if fail_on == FailOn::New && !self.has_history {
            return Err(Failure::Usage(NO_HISTORY.to_owned()));
        }
        Ok(run::exit(self.gate(fail_on).0))
    }

    /// Whether the gate passes and why, in one sentence.
    #[must_use]
    pub fn gate_sentence(&self, fail_on: FailOn) -> String {
        let (verdict, reason) = self.gate(fail_on);
        let outcome = if verdict == RunVerdict::Pass {
            "passed"
        } else {
            "failed"
        };
        format!("The gate {outcome}: {}.", shortened(reason.trim_end_matches('.')))
    }

    /// The worst result that the gate selects, and its first reason.
    pub(crate) fn gate(&self, fail_on: FailOn) -> (RunVerdict, String) {
        let night = &self.findings.night;
        let unlisted = self
            .bugs
            .iter()
            .filter(|bug| bug.acknowledged.is_none() || bug.has_spread);
        let (failing, which) = match fail_on {
            FailOn::New => (
                Vec::from_iter(unlisted.clone().filter(|it| it.is_news || it.has_expired)),
                "new or worse",
            ),
            _ => (
                Vec::from_iter(unlisted.clone().filter(|it| it.is_present)),
                "not listed as known",
            ),
        };
        let of_bugs = failing.iter().map(|it| it.verdict).max().map(|verdict| {
            let (count, verb) = (
                plural(failing.len() as u64, "bug"),
                if failing.len() == 1 { "is" } else { "are" },
            );
            (
                verdict,
                format!("this build has {count} that {verb} {which} ({})", ids(&failing)),
            )
        });
        // What no bug explains is neither known nor acknowledged.
        let unexplained = night
            .clean_records()
            .filter(|(unit, it)| it.verdict > RunVerdict::Unknown && !self.is_explained(&unit.id));
        let errors = self
            .errors
            .iter()
            .map(|it| (RunVerdict::HarnessError, it.clone()));

        let mut doubts = Vec::from_iter(
            self.unfinished
                .iter()
                .map(|_| "the latest nightly run did not finish".to_owned()),
        );
        let unconfirmed = night.clean_records().filter(|(_, it)| it.has_unconfirmed());
        let unconfirmed = unconfirmed.map(|(_, it)| &it.reason).chain(&self.unconfirmed);
        doubts.extend(unconfirmed.map(|it| format!("a finding is not confirmed: {it}")));
        let unknown = night
            .clean_records()
            .find(|(unit, it)| it.verdict == RunVerdict::Unknown && unit.compared.is_none());
        let example = unknown.map_or(String::new(), |(_, it)| {
            format!(" ({})", it.reason.trim_end_matches('.'))
        });
        doubts.extend(
            self.too_little_tested()
                .map(|it| format!("too little was tested, because {it}{example}")),
        );
        if fail_on != FailOn::New {
            doubts.extend(undecided_bugs(&Vec::from_iter(
                unlisted.filter(|it| it.is_undecided),
            )));
        }
        if fail_on == FailOn::Unknown {
            doubts.extend(night.doubts().into_iter().chain(self.too_many_incomplete()));
        }
        let all = (of_bugs.into_iter())
            .chain(unexplained.map(|(_, it)| (it.verdict, format!("a run failed: {}", it.reason))))
            .chain(errors)
            .chain(doubts.into_iter().map(|it| (RunVerdict::Unknown, it)));
        let worst = all.reduce(|worst, next| if next.0 > worst.0 { next } else { worst });
        worst.unwrap_or_else(|| {
            let present = self.bugs.iter().filter(|it| it.is_present).count() as u64;
            let reason = match (present, fail_on) {
                (0, _) => "no bug was seen".to_owned(),
                (_, FailOn::New) => format!("this build has {}, but none is new", plural(present, "bug")),
                _ => format!("this build has only {}", plural(present, "known issue")),
            };
            (RunVerdict::Pass, reason)
        })
    }

    /// Whether a unit has shown one of the bugs.
    pub(crate) fn is_explained(&self, unit: &String) -> bool {
        self.bugs.iter().any(|bug| bug.units.contains(unit))
    }

    /// Applies the threshold for runs without a verdict to those whose findings hide that they lack evidence.
    fn too_many_incomplete(&self) -> Option<String> {
        let (night, incomplete) = (&self.findings.night, self.incomplete_units.len() as u64);
        let (clean, percent_max) = (night.clean(), night.plan.header.thresholds.unknown_percent_max);
        let count = clean.unknown + incomplete;
        (incomplete > 0 && count * 100 > clean.finished() * u64::from(percent_max)).then(|| {
            format!(
                "{count} of {} lacked evidence, including {incomplete} with a finding; the limit is {percent_max} %",
                plural(clean.finished(), "finished run")
            )
        })
    }

    /// A unit of a system for which all units that have a verdict lack evidence.
    fn unit_of_incomplete_system(&self) -> Option<&Unit> {
        let records = self.findings.night.clean_records();
        let units = records
            .filter(|(_, it)| it.verdict != RunVerdict::Unknown)
            .map(|(unit, _)| unit);
        let (incomplete, complete): (Vec<&Unit>, Vec<&Unit>) =
            units.partition(|it| self.incomplete_units.contains_key(&it.id));
        incomplete
            .into_iter()
            .find(|unit| complete.iter().all(|it| it.system != unit.system))
    }

    /// Why the nightly run tested too little for any gate, if it did.
    pub(crate) fn too_little_tested(&self) -> Option<String> {
        let night = &self.findings.night;
        let (thresholds, clean) = (night.plan.header.thresholds, night.clean());

        if let Some(subject) = night.untested().iter().find(|it| !it.planted) {
            return Some(format!("no run of {} has a verdict", subject.name));
        }
        // The hunt beside a comparison may be too short to stand in for it.
        for (unit, record) in night.clean_records().filter(|(it, _)| it.compared.is_some()) {
            let unknown = (record.verdict == RunVerdict::Unknown).then_some(&record.reason);
            if let Some(gap) = unknown.or(self.incomplete_units.get(&unit.id)) {
                return Some(format!(
                    "the comparison of {} lacks evidence: {}",
                    unit.system,
                    gap.trim_end_matches('.')
                ));
            }
        }
        if let Some(unit) = self.unit_of_incomplete_system() {
            let gap = self.incomplete_units[&unit.id].trim_end_matches('.');
            return Some(format!("the test of {} lacks evidence: {gap}", unit.system));
        }
        let unknown = clean.unknown + self.incomplete_units.len() as u64;
        let (finished, conclusive) = (clean.finished(), clean.finished() - unknown);
        let finished_min = u64::from(thresholds.finished_percent_min);
        let is_allowed = finished * 100 >= (clean.units + self.lost_optional_units) * finished_min;
        if self.lost_units > 0 && !is_allowed {
            let units = plural(self.lost_units, "planned run");
            return Some(format!(
                "{units} did not run although the budget did not prevent it, as when a shard is lost"
            ));
        }
        let has_run = is_allowed || finished * 100 > clean.units * TESTED_PERCENT_MIN;
        let unknown_max = (100 - TESTED_PERCENT_MIN).max(thresholds.unknown_percent_max.into());
        let is_enough = has_run && unknown * 100 <= finished * unknown_max;
        (!is_enough || night.plan.units.is_empty()).then(|| {
            format!(
                "only {conclusive} of {} have a result",
                plural(clean.units, "planned run")
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_runner::config::registry::Registry;

    use super::*;
    use crate::campaign::output::summary::Findings;
    use crate::campaign::planning::file::CampaignFile;
    use crate::campaign::planning::plan::Plan;
    use crate::campaign::storage::results::Night;
    use crate::campaign::synthetic;

    #[test]
    fn a_hunt_does_not_stand_in_for_a_comparison_without_a_verdict() {
        let (systems, registry) = (["raft".into(), "zab".into()], Registry::default());
        let file = CampaignFile::open_all(&systems, None, &registry).unwrap();
        let plan = Plan::make(&file, "2026-01-01", None, &registry).unwrap();
        for (first, exit) in [
            (RunVerdict::Pass, Exit::Pass),
            (RunVerdict::Unknown, Exit::Unknown),
        ] {
            let verdicts = std::iter::once(first).chain([RunVerdict::Pass; 3]);
            let records = plan
                .units
                .iter()
                .zip(verdicts)
                .map(|(unit, it)| Some(synthetic::record(&plan, unit, it, "")));
            let night = Night {
                plan: plan.clone(),
                records: records.collect(),
            };
            let report = Report::from(Findings::among(&[night], None, None).unwrap());
            assert_eq!(report.exit(FailOn::Violation).unwrap(), exit);
        }
    }
}
