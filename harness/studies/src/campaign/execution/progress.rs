//! The progress of a campaign: a bar on a terminal, and a line for each finished unit.

use std::time::Duration;

use splitbrain_reports::results::RunVerdict;

use crate::campaign::output::formats::title;
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::record::Record;
use crate::output;
use crate::trials::status::Status;

/// Shows the progress of a shard.
pub(crate) struct Progress {
    pub(crate) status: Status,
    units: usize,
    done: usize,
    /// The last estimate that was shown.
    estimate: String,
}

impl Progress {
    /// For a shard with so many units, of which some are `done`.
    pub(crate) fn start(units: usize, done: usize) -> Self {
        if done > 0 {
            output::note(&format!(
                "{} of {} finished before",
                done,
                output::plural(units as u64, "unit")
            ));
        }
        Self {
            status: Status::start(Some(units)),
            units,
            done,
            estimate: String::new(),
        }
    }

    /// Counts a unit that another process has finished.
    pub(crate) fn skipped(&mut self) {
        self.done += 1;
    }

    /// Reports a finished unit, and its duration if this process ran it.
    pub(crate) fn finished(&mut self, record: &Record, unit: &Unit, wall: Option<Duration>) {
        self.done += 1;
        let time = wall.map_or_else(
            || "ended before".to_owned(),
            |wall| format!("{:.1} s", wall.as_secs_f64()),
        );
        let badge = match (&unit.mutant, record.verdict) {
            (Some(_), RunVerdict::Violation) => "✓ caught".to_owned(),
            (Some(_), RunVerdict::Pass) => "– not caught".to_owned(),
            (_, verdict) => record
                .system_error()
                .map_or_else(|| output::run_badge(verdict), output::error_badge),
        };
        let line = format!("[{}/{}] {badge} {}, {time}", self.done, self.units, title(unit));
        self.status.print(&line);
    }

    /// Shows the current state.
    pub(crate) fn show(&mut self, running: usize, waiting: usize, estimate: &str) {
        let text = format!("{running} running, {waiting} waiting, {estimate}");
        self.status.set_done(self.done);
        self.status.show(text, running > 0 && self.estimate != estimate);
        estimate.clone_into(&mut self.estimate);
    }
}
