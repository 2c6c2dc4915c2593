//! A campaign run: its plan, its results and its verdict.

use serde::Serialize;
use splitbrain_reports::results::RunVerdict;

use crate::campaign::planning::partition::Partition;
use crate::campaign::planning::plan::{Plan, Unit};
use crate::campaign::storage::directory::CampaignDirectory;
use crate::campaign::storage::record::Record;
use crate::exit::Exit;
use crate::failure::Result;
use crate::output::plural;

/// A plan and its results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Night {
    /// The plan.
    pub plan: Plan,
    /// The result of each unit, in plan order. `None` for a unit that was not run.
    pub records: Vec<Option<Record>>,
}

/// The number of units with each outcome. The counts add up to the units planned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Tally {
    /// Units planned.
    pub units: u64,
    /// Every claim held.
    pub pass: u64,
    /// A claim was violated.
    pub violation: u64,
    /// No verdict.
    pub unknown: u64,
    /// The harness or the host failed.
    pub harness_error: u64,
    /// No result.
    pub not_run: u64,
}

/// The units of one system or mutant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Subject {
    /// The system, `raft`, or the mutant, `raft/commit-older-term`.
    pub name: String,
    /// Whether it is a mutant, whose violations are expected.
    pub planted: bool,
    /// The outcomes of its units.
    pub tally: Tally,
}

impl Tally {
    /// Units that have a result.
    #[must_use]
    pub fn finished(&self) -> u64 {
        self.units - self.not_run
    }

    fn count(&mut self, record: Option<&Record>) {
        self.units += 1;
        match record.map(|record| record.verdict) {
            Some(RunVerdict::Pass) => self.pass += 1,
            Some(RunVerdict::Violation) => self.violation += 1,
            Some(RunVerdict::Unknown) => self.unknown += 1,
            Some(RunVerdict::HarnessError) => self.harness_error += 1,
            None => self.not_run += 1,
        }
    }
}

impl Night {
    /// Reads a campaign run from its directory.
    ///
    /// # Errors
    /// If the plan or a result cannot be used.
    pub fn of_folder(directory: &CampaignDirectory) -> Result<Self> {
        let plan = Plan::read(&directory.plan_file())?;
        let records = directory.records(&plan)?;
        Ok(Self { plan, records })
    }

    /// The shard that one machine runs, as a separate campaign run.
    #[must_use]
    pub fn part(mut self, partition: Partition) -> Self {
        let kept = Vec::from_iter((0..self.records.len()).map(|at| self.plan.is_in_shard(at, partition)));
        let mut keep = kept.iter();
        self.plan.units.retain(|_| *keep.next().unwrap_or(&false));
        let mut keep = kept.iter();
        self.records.retain(|_| *keep.next().unwrap_or(&false));
        self
    }

    /// Each unit and its result.
    pub fn units(&self) -> impl Iterator<Item = (&Unit, Option<&Record>)> {
        self.plan
            .units
            .iter()
            .zip(self.records.iter().map(Option::as_ref))
    }

    /// The same without the optional hunts for which no time was left.
    fn counted(&self) -> impl Iterator<Item = (&Unit, Option<&Record>)> {
        self.units()
            .filter(|(unit, record)| !unit.is_optional || record.is_some())
    }

    /// The outcomes of all units.
    #[must_use]
    pub fn tally(&self) -> Tally {
        let mut tally = Tally::default();
        self.counted().for_each(|(_, record)| tally.count(record));
        tally
    }

    /// The outcomes of the units without a mutant. A mutant may crash its node or stall the cluster; all that matters
    /// is whether it is caught.
    #[must_use]
    pub fn clean(&self) -> Tally {
        let mut tally = Tally::default();
        let clean = self.counted().filter(|(unit, _)| unit.mutant.is_none());
        clean.for_each(|(_, record)| tally.count(record));
        tally
    }

    /// The outcomes for each system and mutant, in plan order.
    #[must_use]
    pub fn subjects(&self) -> Vec<Subject> {
        let mut subjects: Vec<Subject> = Vec::new();
        for (unit, record) in self.counted() {
            let name = unit.subject();
            let at = subjects
                .iter()
                .position(|subject| subject.name == name)
                .unwrap_or_else(|| {
                    subjects.push(Subject {
                        name,
                        planted: unit.mutant.is_some(),
                        tally: Tally::default(),
                    });
                    subjects.len() - 1
                });
            subjects[at].tally.count(record);
        }
        subjects
    }

    /// Each violation in a unit without a mutant.
    pub fn violations(&self) -> impl Iterator<Item = (&Unit, &Record)> {
        self.clean_records()
            .filter(|(_, record)| record.verdict == RunVerdict::Violation)
    }

    /// The results of the units without a mutant.
    pub(crate) fn clean_records(&self) -> impl Iterator<Item = (&Unit, &Record)> {
        let found = self.units().filter_map(|(unit, record)| Some((unit, record?)));
        found.filter(|(unit, _)| unit.mutant.is_none())
    }

    /// The number of units without a mutant that have an unconfirmed finding. No threshold or gate permits one.
    pub(crate) fn unconfirmed(&self) -> u64 {
        let has_one = |(_, record): &(&Unit, &Record)| record.has_unconfirmed();
        self.clean_records().filter(has_one).count() as u64
    }

    /// The reasons why the campaign run cannot pass, other than violations and host failures. One sentence each.
    #[must_use]
    pub(crate) fn doubts(&self) -> Vec<String> {
        let (tally, thresholds) = (self.tally(), self.plan.header.thresholds);
        let mut doubts = Vec::new();
        if self.plan.units.is_empty() {
            // For example, the plan has more shards than units.
            doubts.push("this shard contains no units of the plan, so nothing was run".to_owned());
        }
        if tally.finished() * 100 < tally.units * u64::from(thresholds.finished_percent_min) {
            doubts.push(format!(
                "{} of {} not run; at most {} % may be skipped",
                tally.not_run,
                plural(tally.units, "unit"),
                100_u8.saturating_sub(thresholds.finished_percent_min)
            ));
        }
        // A subject without any verdict was not tested, regardless of the thresholds.
        doubts.extend(self.untested().iter().map(|subject| {
            format!(
                "no result for {}: none of its {} has a verdict",
                subject.name,
                plural(subject.tally.units, "unit")
            )
        }));
        if let count @ 1.. = self.unconfirmed() {
            doubts.push(format!("{} had an unconfirmed finding", plural(count, "run")));
        }
        let clean = self.clean();
        if clean.unknown * 100 > clean.finished() * u64::from(thresholds.unknown_percent_max) {
            doubts.push(format!(
                "{} of {} without a verdict; the limit is {} %",
                clean.unknown,
                plural(clean.finished(), "finished run"),
                thresholds.unknown_percent_max
            ));
        }
        doubts.extend(
            self.subjects()
                .iter()
                .filter_map(|subject| self.not_caught(subject)),
        );
        doubts
    }

    /// The systems and mutants for which no unit has a verdict.
    #[must_use]
    pub fn untested(&self) -> Vec<Subject> {
        let has_crashed = |name: &str| {
            let mut records = self.clean_records().filter(|(unit, _)| unit.system == name);
            records.any(|(_, record)| record.findings.iter().any(|it| it.confirmed))
        };
        let is_untested = |it: &Subject| it.tally.pass + it.tally.violation == 0 && !has_crashed(&it.name);
        self.subjects().into_iter().filter(is_untested).collect()
    }

    /// A message if the mutant was not caught often enough.
    fn not_caught(&self, subject: &Subject) -> Option<String> {
        let (caught, runs) = (subject.tally.violation, subject.tally.finished());
        if !subject.planted || runs == 0 {
            return None;
        }
        let is_enough = match self.plan.header.thresholds.caught_percent_min {
            Some(percent) => caught * 100 >= runs * u64::from(percent),
            None => caught > 0,
        };
        let needed = self.plan.header.thresholds.caught_percent_min;
        let needed = needed.map_or_else(
            || "at least once".to_owned(),
            |percent| format!("in at least {percent} %"),
        );
        (!is_enough).then(|| {
            format!(
                "the mutant {} was caught in {caught} of {}; it must be caught {needed}",
                subject.name,
                plural(runs, "run")
            )
        })
    }

    /// The exit code. In order of precedence: a violation, a host failure, an unknown result.
    #[must_use]
    pub fn exit(&self) -> Exit {
        if self.violations().next().is_some() {
            Exit::Violation
        } else if self.clean().harness_error > 0 {
            Exit::Host
        } else if self.doubts().is_empty() {
            Exit::Pass
        } else {
            Exit::Unknown
        }
    }

    /// The verdict that corresponds to the exit code.
    #[must_use]
    pub fn verdict(&self) -> RunVerdict {
        match self.exit() {
            Exit::Pass => RunVerdict::Pass,
            Exit::Violation => RunVerdict::Violation,
            Exit::Host => RunVerdict::HarnessError,
            _ => RunVerdict::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::synthetic;
    use RunVerdict::{HarnessError, Pass, Unknown, Violation};

    /// A campaign run whose clean and mutant units have these verdicts, in order. `None` means not run.
    fn night(clean: &[Option<RunVerdict>], mutants: &[Option<RunVerdict>]) -> Night {
        let plan = synthetic::plan("2026-01-31", 2 * clean.len().max(mutants.len()) as u64);
        let (mut clean, mut mutants) = (clean.iter(), mutants.iter());
        let mut records = Vec::new();
        for unit in &plan.units {
            let verdicts = if unit.mutant.is_some() {
                &mut mutants
            } else {
                &mut clean
            };
            let verdict = verdicts.next().copied().flatten();
            records.push(verdict.map(|verdict| synthetic::record(&plan, unit, verdict, "a")));
        }
        Night { plan, records }
    }

    #[test]
    fn exit_code_precedence_is_violation_then_host_failure_then_unknown() {
        let caught = [Some(Violation); 3];
        let cases = [
            ([Some(Pass), Some(Pass), Some(Pass)], Exit::Pass),
            ([Some(Pass), Some(Unknown), Some(Pass)], Exit::Unknown),
            ([Some(Pass), None, Some(Pass)], Exit::Unknown),
            ([Some(Unknown), Some(HarnessError), None], Exit::Host),
            (
                [Some(Unknown), Some(HarnessError), Some(Violation)],
                Exit::Violation,
            ),
        ];
        for (clean, exit) in cases {
            assert_eq!(night(&clean, &caught).exit(), exit, "{clean:?}");
        }
    }

    #[test]
    fn a_mutant_must_be_caught_and_its_violation_is_expected() {
        let clean = [Some(Pass); 3];
        let once = night(&clean, &[Some(Pass), Some(Violation), Some(Pass)]);
        assert_eq!(once.exit(), Exit::Pass);
        let mut stricter = once.clone();
        stricter.plan.header.thresholds.caught_percent_min = Some(50);
        assert_eq!(stricter.exit(), Exit::Unknown);
        assert!(stricter.doubts()[0].contains("caught in 1 of 3 runs; it must be caught in at least 50 %"));
        assert_eq!(night(&clean, &[Some(Pass); 3]).exit(), Exit::Unknown);
        // Other outcomes of a mutant do not matter as long as it is caught.
        let crashing = night(&clean, &[Some(HarnessError), Some(Violation), Some(Unknown)]);
        assert_eq!(crashing.exit(), Exit::Pass);
        let crashing = night(&clean, &[Some(HarnessError); 3]);
        assert_eq!(crashing.exit(), Exit::Unknown);
    }

    #[test]
    fn thresholds_relax_requirements_only_up_to_their_limit() {
        let mut night = night(&[Some(Pass), Some(Unknown), None], &[Some(Violation); 3]);
        night.plan.header.thresholds.unknown_percent_max = 50;
        night.plan.header.thresholds.finished_percent_min = 80;
        assert_eq!(night.exit(), Exit::Pass, "{:?}", night.doubts());
        night.plan.header.thresholds.unknown_percent_max = 49;
        assert_eq!(night.exit(), Exit::Unknown);
    }

    #[test]
    fn an_empty_shard_does_not_pass() {
        let complete = night(&[Some(Pass)], &[Some(Violation)]);
        assert_eq!(complete.exit(), Exit::Pass);
        let part = complete.part("slice:5/5".parse().unwrap());
        assert_eq!(part.exit(), Exit::Unknown);
        assert!(
            part.doubts()[0].contains("nothing was run"),
            "{:?}",
            part.doubts()
        );
    }

    #[test]
    fn a_subject_without_verdicts_does_not_pass_under_any_threshold() {
        for (clean, mutants) in [
            ([None; 2], [Some(Violation); 2]),
            ([Some(Unknown); 2], [Some(Violation); 2]),
            ([Some(Pass); 2], [None; 2]),
        ] {
            let mut night = night(&clean, &mutants);
            night.plan.header.thresholds.unknown_percent_max = 100;
            night.plan.header.thresholds.finished_percent_min = 0;
            assert_eq!(night.exit(), Exit::Unknown, "{clean:?} {mutants:?}");
            assert!(
                night.doubts()[0].contains("no result for"),
                "{:?}",
                night.doubts()
            );
        }
    }
}
