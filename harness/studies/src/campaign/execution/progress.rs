//! What is seen of a campaign while it runs: a bar on a terminal, a line for each finished unit elsewhere.

use std::time::Duration;

use splitbrain_reports::results::RunVerdict;

use crate::campaign::output::formats::title;
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::record::Record;
use crate::executor::status::Status;
use crate::output;

/// Shows how far a campaign is.
pub(crate) struct Progress {
    pub(crate) status: Status,
    units: usize,
    done: usize,
    /// What was told last, for the next line.
    estimate: String,
}

impl Progress {
    /// Of a part of so many units, of which some are done.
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

    /// A unit turned out to be done already.
    pub(crate) fn skipped(&mut self) {
        self.done += 1;
    }

    /// A unit is finished, by this process in so much time.
    pub(crate) fn finished(&mut self, record: &Record, unit: &Unit, wall: Option<Duration>) {
        self.done += 1;
        let time = wall.map_or_else(
            || "ended before".to_owned(),
            |wall| format!("{:.1} s", wall.as_secs_f64()),
        );
        // A planted bug is there to be caught.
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

    /// What is going on now.
    pub(crate) fn tell(&mut self, running: usize, waiting: usize, estimate: &str) {
        let text = format!("{running} running, {waiting} waiting, {estimate}");
        self.status.set_done(self.done);
        self.status.show(text, running > 0 && self.estimate != estimate);
        estimate.clone_into(&mut self.estimate);
    }
}
