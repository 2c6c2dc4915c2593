//! Decides whether a run shows the bug that is being bisected.

use std::collections::BTreeSet;

use splitbrain_reports::build::Build;
use splitbrain_reports::results::RunResults;

use crate::bugs::{Faults, Identity, Occurrence, Replay, Symptom};

/// The symptom of the stored run, and the faults after which it has occurred.
pub(super) struct Bug {
    identity: Identity,
    /// The suspects of each occurrence in the stored run and on `--bad`. Those of one run may be a coincidence.
    suspects: BTreeSet<Faults>,
    /// The other lines of its forbidden pattern on `--good` and `--bad`. Any further one may be an earlier wording.
    unrelated_lines: Vec<Symptom>,
}

impl Bug {
    pub(super) fn new(found: &Occurrence) -> Self {
        Self {
            // No commit is known to be the build of the stored run.
            identity: Identity::new(found, &Build::default()).in_other_checkout(),
            suspects: BTreeSet::from([found.suspects.clone()]),
            unrelated_lines: Vec::new(),
        }
    }

    pub(super) fn title(&self) -> String {
        self.identity.title()
    }

    pub(super) fn has_symptom(&self, found: &Occurrence) -> bool {
        self.identity.has_symptom(found, &Build::default())
    }

    /// Adds a run of `--bad`, on which every occurrence of the symptom counts.
    pub(super) fn add_bad_run(&mut self, results: &RunResults) {
        for found in Occurrence::all(results) {
            if self.has_symptom(&found) {
                self.suspects.insert(found.suspects);
            }
        }
    }

    /// Adds the lines that a run of `--good` or `--bad` has logged.
    pub(super) fn add_unrelated_lines(&mut self, results: &RunResults) {
        let lines = self.unknown_lines(results);
        self.unrelated_lines.extend(lines);
    }

    fn unknown_lines(&self, results: &RunResults) -> Vec<Symptom> {
        let mut lines = Symptom::all(results);
        lines.retain(|it| self.identity.symptom.is_other_line(it) && !self.unrelated_lines.contains(it));
        lines
    }

    /// Whether an occurrence is this bug. One that has occurred before any fault can occur after all of them.
    pub(super) fn explains(&self, found: &Occurrence) -> bool {
        let is_cause = |faults: &Faults| {
            faults.is_empty() || faults.is_subset(&found.preceding) && !faults.is_disjoint(&found.suspects)
        };
        self.has_symptom(found) && self.suspects.iter().any(is_cause)
    }

    /// What a run says about the bug.
    pub(super) fn replayed(&self, results: &RunResults) -> Replay {
        match Occurrence::all(results).iter().any(|it| self.explains(it)) {
            true => Replay::Failed,
            false if !self.unknown_lines(results).is_empty() => Replay::Inconclusive,
            false => self.identity.replayed(results, &Build::default()),
        }
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::assertions::Assertion;
    use splitbrain_reports::assessment::Finding;
    use splitbrain_reports::results::FaultRecord;

    use super::*;
    use crate::samples;

    /// A run with a delay from 10 to 20, a pause from 30 to 40, and a crash at this time.
    fn run(message: &str, time_ns: u64) -> RunResults {
        let mut crash = Finding::crash("n1", Some(message.to_owned()), "");
        crash.time_ns = Some(time_ns);
        let mut results = samples::run(&[crash]);
        for (kind, start_ns) in [("delay", 10), ("pause", 30)] {
            results.faults.push(FaultRecord {
                kind: kind.to_owned(),
                start_ns,
                stop_ns: Some(start_ns + 10),
                ..FaultRecord::default()
            });
        }
        results
    }

    #[test]
    fn the_runs_of_the_bad_commit_extend_the_faults_of_the_bug() {
        let fails = |bug: &Bug| [5, 15, 35].map(|at| bug.replayed(&run("a", at)) == Replay::Failed);
        let mut bug = Bug::new(&Occurrence::all(&run("a", 15))[0]);
        bug.add_bad_run(&run("b", 35));
        assert_eq!(fails(&bug), [false, true, false]);
        assert_eq!(bug.replayed(&run("a", 35)), Replay::Inconclusive);
        bug.add_bad_run(&run("a", 35));
        assert_eq!(fails(&bug), [false, true, true]);

        let without_faults = Bug::new(&Occurrence::all(&run("a", 5))[0]);
        assert_eq!(fails(&without_faults), [true; 3]);
        assert_eq!(without_faults.replayed(&run("b", 5)), Replay::Inconclusive);
    }

    #[test]
    fn a_line_that_neither_end_logs_may_be_an_earlier_wording() {
        let logging = |text: &str| {
            let mut finding = samples::findings().remove(1);
            finding.message = Some(text.to_owned());
            let mut results = samples::run(&[finding]);
            results.assertions.push(Assertion {
                kind: "always".to_owned(),
                name: "sorted".to_owned(),
                ..Assertion::default()
            });
            results
        };
        let mut bug = Bug::new(&Occurrence::all(&logging("bad page N"))[0]);
        bug.add_unrelated_lines(&logging("slow disk"));
        assert_eq!(
            ["bad page N", "slow disk", "bad page"].map(|text| bug.replayed(&logging(text))),
            [Replay::Failed, Replay::Clean, Replay::Inconclusive]
        );
    }
}
