//! The verdict of a nightly run, and the exit code of each gate.

use splitbrain_reports::results::{RunVerdict, SystemError};

use super::Report;
use crate::campaign::output::summary::FailOn;
use crate::campaign::planning::plan::Unit;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output::plural;
use crate::run;

/// Every gate requires that more than this share of the units ran, and that this share of those has a result, unless the campaign's
/// thresholds allow less.
const TESTED_PERCENT_MIN: u64 = 50;

/// The error for `--fail-on new` without a database.
pub(crate) const NO_HISTORY: &str = "finding new failures requires earlier results: merge the directory with `splitbrain \
    campaign merge DIR -o nights.sqlite`, then run `campaign status` on that database";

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
        let undecided = self.bugs.iter().filter(|bug| bug.is_undecided);
        let undecided = undecided.map(|bug| {
            format!(
                "the open bug {} has too few conclusive replays on this build",
                bug.id
            )
        });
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
            undecided.collect(),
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
        let night = &self.findings.night;
        let bugs = self
            .bugs
            .iter()
            .filter(|bug| bug.acknowledged.is_none() || bug.has_spread);
        let of_bugs = bugs.map(|bug| match fail_on {
            FailOn::New if bug.is_news || bug.has_expired => bug.verdict,
            FailOn::New => RunVerdict::Pass,
            _ if bug.is_present => bug.verdict,
            _ if bug.is_undecided => RunVerdict::Unknown,
            _ => RunVerdict::Pass,
        });
        // What no bug explains is neither known nor acknowledged.
        let unexplained = night
            .clean_records()
            .filter(|(unit, _)| !self.is_explained(&unit.id));
        let unexplained = unexplained
            .map(|(_, record)| record.verdict)
            .filter(|it| *it > RunVerdict::Unknown);
        let is_doubtful = night.unconfirmed() > 0
            || !self.unconfirmed.is_empty()
            || self.unfinished.is_some()
            || self.too_little_tested().is_some()
            || fail_on == FailOn::Unknown
                && (!night.doubts().is_empty() || self.too_many_incomplete().is_some());
        let errors = self.errors.iter().map(|_| RunVerdict::HarnessError);
        let all = of_bugs
            .chain(errors)
            .chain(unexplained)
            .chain(is_doubtful.then_some(RunVerdict::Unknown));
        Ok(run::exit(all.max().unwrap_or(RunVerdict::Pass)))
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

    /// A system for which all units that have a verdict lack evidence.
    fn incomplete_system(&self) -> Option<&str> {
        let records = self.findings.night.clean_records();
        let units = records
            .filter(|(_, it)| it.verdict != RunVerdict::Unknown)
            .map(|(unit, _)| unit);
        let (incomplete, complete): (Vec<&Unit>, Vec<&Unit>) =
            units.partition(|it| self.incomplete_units.contains(&it.id));
        let mut systems = incomplete.into_iter().map(|it| it.system.as_str());
        systems.find(|system| complete.iter().all(|it| it.system != *system))
    }

    /// Why the nightly run tested too little for any gate, if it did.
    pub(crate) fn too_little_tested(&self) -> Option<String> {
        let night = &self.findings.night;
        let (thresholds, clean) = (night.plan.header.thresholds, night.clean());

        if let Some(subject) = night.untested().iter().find(|it| !it.planted) {
            return Some(format!("no run of {} has a verdict", subject.name));
        }
        if let Some(system) = self.incomplete_system() {
            return Some(format!("no run of {system} has enough evidence"));
        }
        let unknown = clean.unknown + self.incomplete_units.len() as u64;
        let (finished, conclusive) = (clean.finished(), clean.finished() - unknown);
        let finished_min = u64::from(thresholds.finished_percent_min);
        let is_allowed = finished * 100 >= clean.units * finished_min;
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
