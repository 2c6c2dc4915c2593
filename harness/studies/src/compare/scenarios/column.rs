//! The results of one scenario, over all systems and repetitions.

use splitbrain_reports::assessment::{Assessment, Finding, FindingKind};
use splitbrain_reports::comparison::{Outcome, Run};
use splitbrain_reports::results::{RunResults, RunVerdict};
use splitbrain_runner::config::registry::Registry;
use splitbrain_runner::history::read_nemesis;

use super::Job;
use super::cells::{Finished, Observation};
use super::definition::Scenario;
use super::plan::Group;
use crate::assess::names::TRIGGERS_FIRED;
use crate::check::RunHistory;
use crate::compare::child_run::ChildRun;
use crate::failure::{Failure, Result};
use crate::output;
use crate::store::{ComparisonDirectory, RunDirectory};
use crate::trials::Stored;

/// One column of the matrix.
pub(in crate::compare) struct Column {
    pub(in crate::compare) scenario: Scenario,
    observations: Vec<Observation>,
    pub(super) runs: Vec<Run>,
    /// The runs that count for the verdict. The others were repeated, or show only that the system cannot run the scenario.
    pub(in crate::compare) counted: Vec<Run>,
    /// The runs that lack evidence and have no finding. A repetition that passes closes their gaps.
    with_gaps: Vec<Run>,
    /// Whether a signal kept one of its runs from starting.
    pub(in crate::compare) is_interrupted: bool,
    /// How many of its runs have unreliable timings, because they overloaded the host.
    pub(in crate::compare) overloaded: usize,
}

impl Column {
    pub(super) fn new(scenario: Scenario) -> Self {
        Self {
            scenario,
            observations: Vec::new(),
            runs: Vec::new(),
            counted: Vec::new(),
            with_gaps: Vec::new(),
            is_interrupted: false,
            overloaded: 0,
        }
    }

    /// What it showed about a read mode of the system with this label.
    pub(in crate::compare) fn observation(&self, label: &str, read_mode: &str) -> Option<&Observation> {
        let mut observations = self.observations.iter();
        observations.find(|it| it.cell.contestant == label && it.cell.read_mode == read_mode)
    }

    pub(super) fn skip(&mut self, label: &str, group: &Group, reason: &str) {
        for mode in group {
            self.record(Observation::not_tested(label, &mode.name, reason));
        }
    }

    /// Keeps the stronger evidence of two runs: a violation, then another anomaly, then any test. A complete
    /// measurement is kept from either.
    fn record(&mut self, mut new: Observation) {
        let rank = |it: &Observation| {
            (
                it.cell.outcome == Outcome::Violation,
                it.cell.goes_back(),
                it.cell.refuted.is_some(),
                it.cell.outcome != Outcome::NotTested,
                !it.cell.refused,
            )
        };
        let is_same = |it: &&mut Observation| {
            (&it.cell.contestant, &it.cell.read_mode) == (&new.cell.contestant, &new.cell.read_mode)
        };
        match self.observations.iter_mut().find(is_same) {
            Some(known) => {
                if rank(known) < rank(&new) {
                    std::mem::swap(known, &mut new);
                }
                let has_round_trips = |it: &Observation| {
                    !it.cell.costs.is_empty() && it.cell.costs.iter().all(|it| it.round_trips.is_some())
                };
                let is_better = !new.is_missed || has_round_trips(&new) && !has_round_trips(known);
                if known.is_missed && is_better && new.cell.outcome != Outcome::NotTested {
                    (known.cell.costs, known.cell.isolations) = (new.cell.costs, new.cell.isolations);
                    known.cell.overloaded = new.cell.overloaded;
                    known.cell.only_at_leader = new.cell.only_at_leader;
                }
                known.is_missed &= new.is_missed;
                if let Some((held, also)) = known.held.as_mut().zip(new.held) {
                    held.retain(|model| also.contains(model));
                }
            }
            None => self.observations.push(new),
        }
    }

    /// The read modes of a job that another run may test.
    pub(super) fn missed(&self, job: &Job<'_>) -> Group {
        let label = &job.subject.entrant.label();
        let mut modes = job.group.clone();
        modes.retain(|mode| self.observation(label, &mode.name).is_some_and(|it| it.is_missed));
        modes
    }

    pub(super) fn add(
        &mut self,
        job: &Job<'_>,
        child: &ChildRun,
        directory: &ComparisonDirectory,
        assessment: &mut Assessment,
        registry: &Registry,
    ) {
        let (subject, planned, group) = (job.subject, &job.run, &job.group);
        let label = subject.entrant.label();
        let mut run = child.summary(&label, &planned.test, directory);
        let stored = child.stored.as_ref().zip(run.report.as_deref());
        match stored.map(|(stored, report)| self.observe(job, stored, report, registry)) {
            Some(Ok(observations)) => {
                for Observation { cell, .. } in observations.iter().filter(|it| it.is_unexcused) {
                    run.verdict = RunVerdict::Violation;
                    run.reason = format!(
                        "the stalled clock does not explain this {} read: {}; the run itself checks only `legal`, so show it with \
                         `splitbrain check RUN --consistency linearizable`",
                        cell.read_mode, cell.reason
                    );
                    let mut finding = Finding::new(
                        FindingKind::Violation,
                        &cell.read_mode,
                        "linearizable",
                        &run.reason,
                    );
                    finding.anomaly.clone_from(&cell.anomaly);
                    finding.run = child.stored.as_ref().map(|it| it.directory.clone());
                    assessment.findings.push(finding);
                }
                for observation in observations {
                    self.record(observation);
                }
            }
            Some(Err(failure)) if run.verdict < RunVerdict::HarnessError => {
                (run.verdict, run.reason) = (RunVerdict::HarnessError, failure.to_string());
                self.skip(&label, group, &run.reason);
            }
            _ => self.skip(&label, group, &run.reason),
        }
        run.reason
            .insert_str(0, &format!("scenario {}: ", self.scenario.name()));
        if run.verdict != RunVerdict::Pass {
            output::note(&format!("  {}", run.reason));
        }
        let results = child.stored.as_ref().map(|it| &it.results);
        // The other scenarios report no times, and check their own conditions.
        self.overloaded +=
            usize::from(self.scenario == Scenario::LongPartition && results.is_some_and(|it| it.overloaded));
        let has_only_gaps =
            run.verdict == RunVerdict::Unknown && results.is_some_and(|it| it.assessment.findings.is_empty());
        if run.verdict == RunVerdict::Pass {
            self.counted
                .retain(|it| !self.with_gaps.contains(it) || it.command != run.command);
        }
        if !(has_only_gaps && results.is_some_and(is_unavailable)) {
            self.counted.push(run.clone());
        }
        self.with_gaps.extend(has_only_gaps.then(|| run.clone()));
        self.runs.push(run);
    }

    fn observe(
        &self,
        job: &Job<'_>,
        stored: &Stored,
        report: &str,
        registry: &Registry,
    ) -> Result<Vec<Observation>> {
        let (subject, planned, group) = (job.subject, &job.run, &job.group);
        let directory = RunDirectory::open(&stored.directory)?;
        let run = RunHistory::read(&planned.test, &directory.history());
        let run = run.map_err(|error| Failure::host(error.to_string()))?;
        let driver = subject.entrant.system.properties().driver;
        let finished = Finished {
            scenario: self.scenario,
            label: &subject.entrant.label(),
            test: &planned.test,
            results: &stored.results,
            run: &run,
            history: run.registers().expect("a scenario has the register workload"),
            is_routed: driver.routes_requests(),
            connects_to_leader: driver.connects_to_leader(),
            has_client_programs: driver.starts_programs(),
            events: &read_nemesis(&directory.nemesis())?,
            directory: &stored.directory,
            report,
        };
        finished.observations(subject, group, registry)
    }
}

/// Whether a run lacks only the writes that were to end a fault. A correct system may be unavailable during one, but on an
/// overloaded host the cause is unknown.
fn is_unavailable(results: &RunResults) -> bool {
    let gaps = &results.assessment.gaps;
    let is_complete = results.faults.len() == results.faults_scheduled && !results.overloaded;
    is_complete && !gaps.is_empty() && gaps.iter().all(|it| it.name == TRIGGERS_FIRED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repetition_supplies_the_scope_of_its_measurement() {
        let mut column = Column::new(Scenario::LongPartition);
        for is_repetition in [false, true] {
            let mut observation = Observation::not_tested("kv", "local", "");
            observation.cell.outcome = Outcome::Allowed;
            (observation.is_missed, observation.cell.only_at_leader) = (!is_repetition, is_repetition);
            column.record(observation);
        }
        let kept = column.observation("kv", "local").unwrap();
        assert!(kept.cell.only_at_leader && !kept.is_missed);
    }
}
