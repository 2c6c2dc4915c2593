//! Decides whether a run shows the bug that is being bisected.

use splitbrain_reports::build::Build;
use splitbrain_reports::results::RunResults;

use crate::bugs::{Faults, Identity, Occurrence, Replay, Symptom};

/// The bug of the stored run.
pub(super) struct Bug {
    identity: Identity,
    /// The faults that must take effect in a clean run.
    suspects: Faults,
    /// The other lines of its forbidden pattern on `--good` and `--bad`. Any further one may be an earlier wording.
    unrelated_lines: Vec<Symptom>,
}

impl Bug {
    pub(super) fn new(found: &Occurrence) -> Self {
        Self {
            identity: Identity::in_other_checkout(found),
            suspects: found.suspects.clone(),
            unrelated_lines: Vec::new(),
        }
    }

    pub(super) fn title(&self) -> String {
        self.identity.title()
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

    pub(super) fn is(&self, found: &Occurrence) -> bool {
        self.identity.is(found, &Build::default())
    }

    /// What a run says about the bug.
    pub(super) fn replayed(&self, results: &RunResults) -> Replay {
        match self.identity.replayed(results, &self.suspects, &Build::default()) {
            Replay::Clean if !self.unknown_lines(results).is_empty() => Replay::Inconclusive,
            outcome => outcome,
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
    fn the_symptom_counts_after_any_fault_and_another_crash_may_hide_it() {
        let bug = Bug::new(&Occurrence::all(&run("a", 15))[0]);
        assert_eq!(
            [5, 15, 35].map(|at| bug.replayed(&run("a", at))),
            [Replay::Failed; 3]
        );
        assert_eq!(bug.replayed(&run("b", 15)), Replay::Inconclusive);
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
