//! The stored run that is to be made smaller, if it can be.

use std::path::{Path, PathBuf};
use std::time::Duration;

use splitbrain_nemesis::schedule::Schedule;
use splitbrain_reports::results::{ClaimVerdict, RunResults, RunVerdict};

use super::bug::is_lost_service;
use super::setup::Setup;
use super::target::Target;
use crate::assess::acceleration::depends_on_time;
use crate::assess::stored;
use crate::calibrate::SLOW_FAILOVER;
use crate::config::Speed;
use crate::config::plan::Plan;
use crate::failure::{Failure, Result};
use crate::schedule_file;
use crate::store::{ComparisonDirectory, RunDirectory};
use crate::time_scale::TimeScale;
use splitbrain_runner::config::registry::Registry;

/// A stored run that broke a claim.
#[derive(Clone, Debug)]
pub(super) struct Stored {
    /// Its folder, from the root.
    pub(super) path: PathBuf,
    pub(super) test: Plan,
    pub(super) results: RunResults,
    /// Its faults with the nodes that they struck, as the run left them.
    pub(super) as_played: Schedule,
}

/// The speed at which `auto` tries a slow system whose run was not accelerated.
const TRIED_SPEED: u32 = 5;

impl Stored {
    /// The speeds at which to try it, until it fails reliably.
    ///
    /// # Errors
    /// [`Failure::Host`] if the wanted speed is impossible here.
    pub(super) fn speeds(&self, wanted: Speed) -> Result<Vec<Speed>> {
        let original = self.test.speed.factor();
        let mut violated = self
            .results
            .claims
            .iter()
            .filter(|claim| claim.verdict == ClaimVerdict::Invalid);
        let needs_real_time = violated.all(|claim| depends_on_time(&self.test, claim));
        let is_slow = TimeScale::of(&self.test)?.failover_time >= Some(SLOW_FAILOVER);
        let gains = original == 1 && is_slow && !needs_real_time;
        let first = wanted.resolve(if gains { TRIED_SPEED } else { original })?;
        let fallback = (wanted == Speed::Auto && first > original).then_some(original);
        Ok([first].into_iter().chain(fallback).map(Speed::Times).collect())
    }

    /// Opens the run in a folder.
    ///
    /// # Errors
    /// [`Failure::Input`], with what to do instead, if there is none, or none whose failure could be made smaller.
    pub(super) fn open(path: &Path, registry: &Registry) -> Result<Self> {
        if ComparisonDirectory::open(path).is_some() {
            return Err(Failure::Input(format!(
                "{0} is a comparison; shrink one of its runs, which are in {0}/runs",
                path.display()
            )));
        }
        let folder = RunDirectory::open(path)?;
        let test = splitbrain_runner::read_plan(&folder, registry)?;
        let results = stored::completed(&folder, registry)?;
        failed(&folder, &results)?;
        let as_played = as_played(&folder, &test)?;
        let path = folder.path().canonicalize();
        let path = path.map_err(|error| Failure::Input(format!("{}: {error}", folder.path().display())))?;
        Ok(Self {
            path,
            test,
            results,
            as_played,
        })
    }

    /// How long a run must wait for a recovery before it can fail like this one, in real time.
    pub(super) fn recovery_wait(&self) -> Duration {
        if !self.results.assessment.confirmed().all(is_lost_service) {
            return Duration::ZERO;
        }
        // The load continues during that wait.
        let load = Duration::try_from_secs_f64(self.results.load_seconds).unwrap_or_default();
        let planned = Setup::new(&self.test, self.test.faults.schedule.clone()).expected();
        self.test.speed.to_real(load).saturating_sub(planned)
    }

    /// The store that it lies in.
    pub(super) fn store(&self) -> PathBuf {
        // store/<name>/<run>
        let store = self.path.parent().and_then(Path::parent);
        store.unwrap_or(&self.path).to_owned()
    }

    /// Whether a bug was planted in a system that otherwise keeps its promises. With other settings than its own it might not.
    pub(super) fn has_planted_bug(&self) -> bool {
        self.test.mutant.is_some() && self.test.settings.is_empty()
    }

    /// Whether the schedule as it was played names nodes that the one of the test leaves open.
    pub(super) fn names_nodes(&self) -> bool {
        self.as_played.events != self.test.faults.schedule.events
    }
}

fn failed(folder: &RunDirectory, results: &RunResults) -> Result<()> {
    let path = folder.path().display();
    let why = match results.verdict {
        _ if !Target::all(results).is_empty() => return Ok(()),
        RunVerdict::Violation => "is a violation, but its results list no violated claim".to_owned(),
        RunVerdict::Pass => "passed".to_owned(),
        RunVerdict::Unknown => format!("has no verdict ({})", results.reason),
        RunVerdict::HarnessError => format!("ended with a harness or host failure ({})", results.reason),
    };
    Err(Failure::Input(format!(
        "{path} {why}; only a run with a confirmed finding can be shrunk"
    )))
}

/// The schedule that the run left.
fn as_played(folder: &RunDirectory, test: &Plan) -> Result<Schedule> {
    if test.faults.schedule.events.is_empty() {
        return Ok(Schedule::default());
    }
    let path = folder.schedule();
    if !path.is_file() {
        return Err(Failure::Input(format!(
            "{} has no schedule.toml, though the run had {} faults; run it again with `splitbrain repro`, \
             and shrink one of those runs",
            folder.path().display(),
            test.faults.schedule.events.len()
        )));
    }
    let read = schedule_file::read(
        &path,
        (test.cluster.nodes.len(), test.first_node()),
        test.load.time_limit,
        test.seed,
        &test.registry().fault_kinds(),
    );
    let schedule = read.map_err(|failure| Failure::Input(failure.to_string()))?;
    if schedule.events.len() != test.faults.schedule.events.len() {
        return Err(Failure::Input(format!(
            "{} has {} faults, but the run had {}; the file was changed after the run",
            path.display(),
            schedule.events.len(),
            test.faults.schedule.events.len()
        )));
    }
    Ok(schedule)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::options::Options;
    use crate::samples;

    #[test]
    fn only_a_loss_of_service_needs_the_wait_for_a_recovery() {
        let test = configure(
            Options::from_command("splitbrain run --time-limit 9s").unwrap(),
            &Registry::default(),
        )
        .unwrap();
        for finding in &samples::findings()[..5] {
            let mut stored = Stored {
                path: PathBuf::new(),
                test: test.clone(),
                results: samples::run(std::slice::from_ref(finding)),
                as_played: Schedule::default(),
            };
            stored.results.load_seconds = 129.0;
            let seconds = if is_lost_service(finding) { 120 } else { 0 };
            assert_eq!(stored.recovery_wait(), Duration::from_secs(seconds));
        }
    }
}
