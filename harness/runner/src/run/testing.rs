//! The steps of a run's test suite, as the run waits for them.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::live::{Stage, UNTOLD};
use crate::failure::{Failure, Result};
use crate::suite::{Step, Suite};

const POLL: Duration = Duration::from_millis(20);

impl Stage<'_> {
    /// Has the suite take a step, if there is one. Returns `false` if a node crashed or a signal came first.
    pub(super) async fn suite_step(&mut self, step: Step, what: &str) -> Result<bool> {
        let Some(suite) = &self.suite else {
            return Ok(true);
        };
        suite.order(step);
        let mut untold_until = Some(Instant::now() + UNTOLD);
        while !suite.has_completed(step) {
            if let Some(error) = suite.error() {
                return Err(Failure::host(error));
            }
            if self.interrupted.borrow().is_some() || !self.cluster.deaths()?.is_empty() {
                return Ok(false);
            }
            if untold_until.take_if(|until| Instant::now() >= *until).is_some() {
                self.progress.phase(&format!("waiting for {what}"));
            }
            sleep(POLL).await;
        }
        Ok(true)
    }

    /// Runs the commands that precede the load. Returns whether the load is to begin.
    pub(super) async fn run_first_commands(&mut self) -> Result<bool> {
        let has_run = self.suite_step(Step::First, "the first test commands").await?;
        Ok(has_run && !self.suite.as_ref().is_some_and(Suite::has_violation))
    }

    /// Whether the suite ends the run early.
    pub(super) fn is_ended_by_suite(&self) -> bool {
        let has_ended =
            |suite: &Suite| suite.error().is_some() || self.test.stop_on_violation && suite.has_violation();
        self.suite.as_ref().is_some_and(has_ended)
    }
}
