//! What is seen while runs are tried: a live line on a terminal, a line for each smaller run elsewhere.

use std::time::Duration;

use super::record::Step;
use crate::output;
use crate::trials::status::{Status, roughly};

/// It has no status in tests.
pub(super) struct Progress(Option<Status>);

impl Progress {
    pub(super) fn start() -> Self {
        Self(Some(Status::start(None)))
    }

    #[cfg(test)]
    pub(super) fn silent() -> Self {
        Self(None)
    }

    /// What is tried now: up to so many runs, each of about so long. How many other things will be tried nobody knows: it
    /// depends on what fails. What is left of the budget is the most that all may take.
    pub(super) fn trying(&self, change: &str, runs: u32, each: Duration, left: Duration) {
        let text = format!(
            "trying {change}: up to {} of about {}; at most {} left in total",
            output::plural(runs.into(), "run"),
            roughly(each),
            roughly(left)
        );
        if let Some(status) = &self.0 {
            status.show(text, true);
        }
    }

    /// What became of a smaller run.
    pub(super) fn tried(&self, step: &Step, is_decided: bool, runs: u32) {
        let what = match (is_decided, step.taken) {
            (false, _) => "; not completed",
            (true, true) => "; accepted",
            (true, false) => "; rejected",
        };
        self.say(&(line(step, runs) + what));
    }

    /// What was counted.
    pub(super) fn counted(&self, step: &Step, runs: u32) {
        if step.tally.of > 0 {
            self.say(&line(step, runs));
        }
    }

    /// Any other line.
    pub(super) fn say(&self, line: &str) {
        self.0.iter().for_each(|status| status.print(line));
    }

    pub(super) fn finish(&self) {
        self.0.iter().for_each(Status::finish);
    }
}

fn line(step: &Step, runs: u32) -> String {
    let mut more = String::new();
    if step.otherwise > 0 {
        more += &format!(", {} with another failure", step.otherwise);
    }
    if step.without_verdict > 0 {
        more += &format!(", {} without a verdict", step.without_verdict);
    }
    format!("[{runs}] {}: failed {}{more}", step.change, step.tally)
}
