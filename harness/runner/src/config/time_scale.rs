//! The time scale of a system: how long it takes to fail over, and the fault durations and timeouts that follow from that.
//!
//! Schedules with fixed times are generated for `BASE_FAILOVER` and stretched for slower systems. The failover time is stated by `--failover-time`
//! or the system file, or else measured during the first fault that removes the leader.

use std::time::Duration;

use splitbrain_nemesis::schedule::Schedule;

use super::plan::Plan;
use crate::failure::Result;
use crate::units::Span;
use splitbrain_systems::TestedSystem;

/// The failover time for which the default fault durations and gaps are chosen.
const BASE_FAILOVER: Duration = Duration::from_millis(800);
/// A schedule suits failovers up to this many times slower than it assumes.
const TOLERANCE: f64 = 2.0;
/// How long a fault is held for a failover of unknown duration. Stock settings of common systems need up to 40 s.
pub const FAILOVER_WAIT: Duration = Duration::from_secs(60);
/// How long the long faults of the default schedule last if no failover shows the system's timeouts. Common client libraries default to
/// sessions of 10 s.
pub(crate) const LONG_FAULT: Duration = Duration::from_secs(12);
/// The least of every timeout here, and all that a bundled system with default options gets.
const TIMEOUT_MIN: Duration = Duration::from_secs(10);
/// The start-up timeout of a system of unknown speed.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// The least time for which a fault is held for a failover, however short the run.
const FAILOVER_WAIT_MIN: Duration = Duration::from_secs(3);

/// Whether another node takes over when the leader fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failover {
    /// There is no leader, it is fixed, or the other nodes are no quorum.
    Never,
    /// The system file does not say.
    Unstated,
    /// One does, so a run that removes the leader must see it.
    Expected,
}

/// What is known about the speed of the system in a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeScale {
    /// Whether it fails over.
    pub failover: Failover,
    /// How long that takes, if it was stated or has been measured.
    pub failover_time: Option<Duration>,
    /// Whether it is a bundled system with default options, for which the base timing is made.
    pub is_base: bool,
    start_timeout: Option<Duration>,
    /// How long a healed cluster may refuse its clients, if the user has stated it.
    pub(crate) recovery_time: Option<Duration>,
}

impl TimeScale {
    /// The time scale of `plan`.
    ///
    /// # Errors
    /// [`Failure::Usage`](crate::failure::Failure::Usage) if the system is unknown, or its file states an invalid time.
    pub fn of(plan: &Plan) -> Result<Self> {
        let system = plan.system()?;
        let own = system.spec();
        let time = |key: &str, text: Option<&String>| {
            let parsed = text.map(|text| match text.parse::<Span>() {
                Ok(span) if span.0.is_zero() => Err("it must be more than 0".to_owned()),
                parsed => parsed.map(|span| span.0),
            });
            parsed.transpose().map_err(|problem| {
                super::catalog::invalid(own, &[key], &format!("invalid `{key}`: {problem}"))
            })
        };
        let in_file = time("failover-time", own.failover_time.as_ref())?;
        let stated = plan.options.failover_time.map(|span| span.0).or(in_file);
        let failover = match (!own.majority).then_some(own.failover) {
            _ if !system.properties().has_leader || plan.cluster.nodes.len() < 2 => Failover::Never,
            Some(Some(false)) => Failover::Never,
            // A user's system may promote a standby without a majority.
            Some(Some(true)) => Failover::Expected,
            Some(None) if in_file.is_some() => Failover::Expected,
            Some(None) => Failover::Unstated,
            None if others_are_a_quorum(system, plan) => Failover::Expected,
            None => Failover::Never,
        };
        let recovery_time = time("recovery-time", own.recovery_time.as_ref())?;
        Ok(Self {
            failover,
            failover_time: plan.faults.measured_failover_time.map(|span| span.0).or(stated),
            is_base: system.is_bundled() && plan.settings.is_empty() && stated.is_none(),
            start_timeout: time("start-timeout", own.start_timeout.as_ref())?,
            recovery_time: plan.options.recovery_time.map(|span| span.0).or(recovery_time),
        })
    }

    /// Whether a run measures the failover time, and adapts a generated schedule to it.
    #[must_use]
    pub fn adapts(&self) -> bool {
        self.failover != Failover::Never && !self.is_base
    }

    /// The factor by which fault durations and gaps are stretched.
    #[must_use]
    pub fn stretch(&self) -> f64 {
        stretch_for(self.failover_time)
    }

    /// Whether a failover of this duration is too slow for a schedule of this time scale.
    #[must_use]
    pub fn is_exceeded_by(&self, failover_time: Duration) -> bool {
        failover_time > BASE_FAILOVER.mul_f64(self.stretch() * TOLERANCE)
    }

    /// Whether a schedule has a fault that is held for a failover, of the nodes with clients or in its scope.
    pub(crate) fn awaits_failover(&self, schedule: &Schedule) -> bool {
        let mut removing = schedule.events.iter().filter(|it| it.removes_own_leader());
        removing.any(|it| self.failover != Failover::Never || it.variant.scope().is_some())
    }

    /// How long a fault is held for a failover.
    #[must_use]
    pub fn failover_wait(&self) -> Duration {
        match (self.failover_time, self.is_base) {
            (Some(time), _) => TIMEOUT_MIN.max(3 * time),
            (None, true) => TIMEOUT_MIN,
            (None, false) => FAILOVER_WAIT,
        }
    }

    /// The same in milliseconds, in a run with this time limit. Half of that is left to the other faults.
    pub(crate) fn failover_wait_ms(&self, time_limit: Option<Span>) -> u64 {
        let most = time_limit.filter(|_| self.adapts()).map(half_of);
        Span(self.failover_wait().min(most.unwrap_or(Duration::MAX))).as_millis()
    }

    /// How long each step of the start-up may take.
    #[must_use]
    pub fn start_timeout(&self) -> Duration {
        let derived = match self.is_base {
            true => 2 * TIMEOUT_MIN,
            false => START_TIMEOUT.max(6 * self.failover_time.unwrap_or_default()),
        };
        // A start is mostly work, which acceleration does not shorten.
        splitbrain_clock::real(self.start_timeout.unwrap_or(derived))
    }

    /// How long a healed cluster that took `start_up` to start may take to recover.
    #[must_use]
    pub fn recovery_timeout(&self, start_up: Duration) -> Duration {
        let timeout = (6 * self.failover_time.unwrap_or_default()).max(4 * start_up);
        TIMEOUT_MIN.max(Duration::from_secs(timeout.as_secs()))
    }
}

/// The longest wait for a failover under a time limit.
pub(crate) fn half_of(time_limit: Span) -> Duration {
    FAILOVER_WAIT_MIN.max(time_limit.0 / 2)
}

/// The factor by which a schedule is stretched for this failover time.
#[must_use]
pub fn stretch_for(failover_time: Option<Duration>) -> f64 {
    let ratio = failover_time.unwrap_or_default().div_duration_f64(BASE_FAILOVER);
    if ratio > TOLERANCE { ratio } else { 1.0 }
}

/// Multiplies a time by `factor`.
#[must_use]
pub fn stretched_ms(ms: u64, factor: f64) -> u64 {
    (ms as f64 * factor) as u64
}

/// Multiplies all times of `schedule` by `factor`, which is at least 1.
pub fn stretch(schedule: &mut Schedule, factor: f64) {
    for fault in &mut schedule.events {
        fault.start_ms = stretched_ms(fault.start_ms, factor);
        fault.stop_ms = stretched_ms(fault.stop_ms, factor);
        for trigger in fault.at.iter_mut().chain(&mut fault.until) {
            trigger.within_ms = Some(stretched_ms(trigger.wait_ms(), factor));
        }
    }
}

fn others_are_a_quorum(system: &TestedSystem, plan: &Plan) -> bool {
    let voters = plan.layout().voters;
    let spans_objects = plan.ops().is_some_and(|ops| ops.model.spans_objects());
    let quorum = (system.properties().write_quorum)(
        u16::try_from(voters).unwrap_or(u16::MAX),
        spans_objects,
        &plan.settings,
    );
    quorum.unwrap_or(voters / 2 + 1) < voters
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::config::options::Options;
    use crate::config::registry::Registry;

    fn scale(options: &str) -> TimeScale {
        let options = Options::from_command(&format!("splitbrain run {options}")).unwrap();
        TimeScale::of(&configure(options, &Registry::default()).unwrap()).unwrap()
    }

    #[test]
    fn a_failover_is_expected_only_if_the_other_nodes_can_elect_a_leader() {
        for (options, expected) in [
            ("--nodes 3", Failover::Expected),
            ("--system etcd --nodes 3", Failover::Expected),
            ("--nodes 2", Failover::Never),
            ("--system gossip", Failover::Never),
            ("--system postgresql --observers 2", Failover::Never),
        ] {
            assert_eq!(scale(options).failover, expected, "{options}");
        }
    }

    #[test]
    fn only_a_bundled_system_with_default_options_is_known_to_be_fast() {
        assert!(!scale("").adapts());
        assert!(scale("--option election-timeout-ms=6000").adapts());
        assert!(scale("--system etcd").adapts());
    }

    #[test]
    fn timeouts_grow_with_the_failover_and_start_up_times() {
        let seconds = Duration::from_secs;
        let (fast, slow) = (scale(""), scale("--failover-time 40s"));
        assert_eq!((fast.stretch(), slow.stretch()), (1.0, 50.0));
        assert_eq!(
            (fast.failover_wait(), slow.failover_wait()),
            (seconds(10), seconds(120))
        );
        assert_eq!(
            (fast.start_timeout(), slow.start_timeout()),
            (seconds(20), seconds(240))
        );
        assert_eq!(fast.recovery_timeout(seconds(1)), seconds(10));
        assert_eq!(fast.recovery_timeout(seconds(9)), seconds(36));
        assert_eq!(slow.recovery_timeout(seconds(9)), seconds(240));
    }
}
