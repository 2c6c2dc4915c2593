//! Executes replays and repetitions in parallel while CPUs are idle, as a hunt does with its runs.

use std::time::{Duration, Instant};

use splitbrain_runner::config::registry::Registry;

use crate::campaign::planning::plan::Plan;
use crate::exit::Exit;
use crate::failure::Result;
use crate::trials::Trial;
use crate::trials::capacity::Admission;
use crate::trials::{Finished, Priority, Trials};

/// How often the pool checks whether another run can start.
const POLL: Duration = Duration::from_millis(100);
/// How long a cluster is assumed to start, before its load on the CPUs shows.
const START: Duration = Duration::from_millis(1_500);
/// Runs are interrupted this long after the end of the budget.
const OVERTIME: Duration = Duration::from_secs(10);

/// The time that a shard has.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    /// `None` if it is unlimited.
    pub(super) total: Option<Duration>,
    /// What earlier processes have used.
    spent: Duration,
    begun: Instant,
}

impl Budget {
    /// Without a budget, each phase beside the units takes at most this long.
    const PHASE_MAX: Duration = Duration::from_secs(3600);

    pub(super) fn new(total: Option<Duration>, spent: Duration) -> Self {
        let begun = Instant::now();
        Self { total, spent, begun }
    }

    pub(super) fn left(&self) -> Option<Duration> {
        Some(self.total?.saturating_sub(self.spent + self.begun.elapsed()))
    }

    /// What is left of the first `share` of the budget.
    pub(super) fn until(&self, share: f64) -> Duration {
        let until = |total: Duration| {
            total
                .mul_f64(share)
                .saturating_sub(self.spent + self.begun.elapsed())
        };
        self.total.map_or(Self::PHASE_MAX, until)
    }
}

/// The running children of one phase, each with a `T` that identifies it.
pub(super) struct Pool<T> {
    trials: Trials<T>,
    admission: Admission,
}

impl<T: Send + 'static> Pool<T> {
    pub(super) fn new(plan: &Plan, budget: &Budget, registry: &Registry) -> Result<Self> {
        // Runs on an existing cluster would disturb each other.
        let mut files = Vec::from_iter(
            plan.units
                .iter()
                .filter_map(|it| Some(&it.described_by.as_ref()?.path)),
        );
        files.sort();
        files.dedup();
        let systems = files
            .iter()
            .filter_map(|it| registry.system(&it.to_string_lossy()).ok());
        let is_shared = systems.into_iter().any(|it| it.spec().is_external());
        Ok(Self {
            trials: Trials::new(budget.left())?,
            admission: Admission::new(is_shared.then_some(1), false),
        })
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.trials.elapsed()
    }

    pub(super) fn running(&self) -> usize {
        self.trials.running()
    }

    /// The exit code of the first signal, if there was one.
    pub(super) fn interrupted(&self) -> Option<Exit> {
        self.trials.interrupted()
    }

    /// Whether another run may start. It leaves much of the CPU time idle, because a starved run is inconclusive.
    pub(super) fn has_room(&mut self) -> bool {
        self.interrupted().is_none() && self.admission.admits(self.running(), START, true, &[])
    }

    pub(super) fn start(&mut self, tag: T, trial: Trial) -> Result<()> {
        self.trials.start(tag, trial, Priority::Normal).map(drop)
    }

    /// A child that has exited, unless none does so soon.
    pub(super) fn next(&mut self) -> Option<(T, Result<Finished>)> {
        if self.trials.overtime() > OVERTIME {
            self.trials.interrupt();
        }
        self.trials.next(POLL)
    }
}
