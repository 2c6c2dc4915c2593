//! The waits that postpone a fault until the cluster has recovered from the earlier ones.
//!
//! If it does not recover, no further fault is injected, because a restart could repair the evidence.

use std::time::Duration;

use splitbrain_nemesis::conductor::{Hold, Step};

use super::observer::{observation, serving};
use super::{Observer, Pacer, REPEAT_TIME, Serving};
use crate::cluster::recovery::recovery_time;
use crate::config::sequence::Omission;
use crate::workload::ops::EVENTUAL;

/// How long a cluster that recovered late serves before the next fault.
const AFTER_RECOVERY: Duration = Duration::from_millis(500);

/// The state of these waits.
#[derive(Default)]
pub(super) struct RecoveryWaits {
    /// Since when the cluster has served, during the current wait.
    served_after: Option<Duration>,
    /// The number of lagging reads in the current wait, and when it last changed.
    lag: (u64, Duration),
    /// Whether a node has lost its data, and has not been seen to recover.
    is_rebuilding: bool,
}

impl RecoveryWaits {
    pub(super) fn release(&mut self, step: Step<'_>) {
        (self.served_after, self.lag) = (None, (0, Duration::ZERO));
        self.is_rebuilding |= !step.is_start && step.fault.variant.erases_data();
    }
}

impl Pacer {
    fn recovery_time(&self) -> Duration {
        let system = self.plan.system().expect("the run has started its system");
        recovery_time(system, &self.scale, self.start_up)
    }

    /// How long the replicas may take to converge. Only eventual consistency allows the whole recovery time.
    fn convergence_wait(&self) -> Duration {
        match self.plan.read_modes.iter().any(|mode| mode.claim == EVENTUAL) {
            true => self.recovery_time(),
            false => self.scale.recovery_timeout(self.start_up),
        }
    }

    /// Whether a fault waits for the pause before the second attempt at a failover.
    pub(super) fn is_settling(&self, step: Step<'_>) -> bool {
        step.is_start && step.is_healed && step.waited < self.failover.settle
    }

    /// What is still wrong at the end of the wait `Recovery`: requests are refused, or reads lack acknowledged updates. Reads of a
    /// large set are too rare to show that.
    pub(super) fn lack_of_recovery(&mut self, waited: Duration, cluster: &impl Observer) -> Option<Omission> {
        let (reads, wait) = (cluster.lagging_reads(), self.convergence_wait());
        if reads != self.recovery.lag.0 {
            self.recovery.lag = (reads, waited);
        }
        if reads > 0 && waited >= wait && self.recovery.lag.1 >= wait / 2 {
            return Some(Omission::Diverged);
        }
        let is_over = waited >= observation(cluster) + self.recovery_time();
        (is_over && serving(waited, cluster) == Serving::Refused).then_some(Omission::Unserved)
    }

    /// The wait `Recovery`.
    pub(super) fn awaits_recovery(&mut self, step: Step<'_>, cluster: &impl Observer) -> bool {
        if self.is_settling(step) {
            return true;
        }
        let (waited, (lagging_reads, changed)) = (step.waited, self.recovery.lag);
        let is_pending = match serving(waited, cluster) {
            Serving::All => false,
            Serving::Untested => waited < self.plan.load.op_timeout.0 + AFTER_RECOVERY,
            Serving::Refused => true,
        };
        let is_healed = step.is_healed && cluster.are_groups_settled();
        let is_healing = !is_healed && waited < self.scale.recovery_timeout(self.start_up);
        // A node that returned an outdated read may have become a standby since.
        let is_lagging = lagging_reads > 0 && waited < self.convergence_wait().min(changed + REPEAT_TIME);
        if !(is_pending || is_healing || is_lagging) {
            self.recovery.served_after.get_or_insert(waited);
        }
        self.recovery
            .served_after
            .is_none_or(|after| !after.is_zero() && waited < after + AFTER_RECOVERY)
    }

    /// The wait `Service`.
    pub(super) fn await_service(&self, step: Step<'_>, cluster: &impl Observer) -> Hold {
        match step.is_healed && serving(step.waited, cluster) == Serving::Refused {
            true => self.keep_waiting(step),
            false => Hold::Release,
        }
    }

    /// The wait `Restored`. Until then, the data has fewer copies than the system needs to survive another fault.
    pub(super) fn await_restoration(&mut self, step: Step<'_>, cluster: &impl Observer) -> Hold {
        if !self.recovery.is_rebuilding || !step.active.is_empty() {
            return Hold::Release;
        }
        let is_served = || match serving(step.waited, cluster) {
            Serving::Untested => step.waited >= self.plan.load.op_timeout.0 + REPEAT_TIME,
            serving => serving == Serving::All,
        };
        self.recovery.is_rebuilding = !(step.is_healed && cluster.has_all_roles() && is_served());
        if self.recovery.is_rebuilding {
            self.keep_waiting(step)
        } else {
            Hold::Release
        }
    }

    /// Ends the schedule after the longest wait for service. Its loss is recorded by then, and remains a finding after a restart.
    fn keep_waiting(&self, step: Step<'_>) -> Hold {
        if step.waited < self.recovery_time() + REPEAT_TIME {
            Hold::Keep
        } else {
            Hold::Abandon
        }
    }
}
