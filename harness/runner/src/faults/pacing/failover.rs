//! The waits that hold a fault until the cluster has failed over.
//!
//! A cluster that has just started may not be ready to fail over, so a run makes two attempts before it stops waiting.

use std::collections::BTreeSet;
use std::time::Duration;

use splitbrain_nemesis::conductor::{Held, Step};
use splitbrain_nemesis::schedule::{FaultKind, ScheduledFault, Wait};

use super::{AFTER_TAKEOVER, Observer, Pacer};
use crate::config::derived::Adaptation;
use crate::config::time_scale::{FAILOVER_WAIT, Failover, LONG_FAULT, TimeScale, half_of};
use crate::faults::failovers::Succession;
use crate::recording::Event;
use crate::units::Span;

/// How many faults are held without a failover before the run gives up.
const ATTEMPTS: u32 = 2;
/// The limit of the first attempt if the failover time is unknown, and a second attempt follows.
const FIRST_WAIT: Duration = Duration::from_secs(25);
/// How long an isolated leader stays isolated after the first failover at most, so that its clients can observe stale data.
const LINGER_MAX: Duration = Duration::from_secs(2);
/// The pause before the second attempt. A leader that was deposed without a successor may have to choose new standbys first.
const SETTLE: Duration = Duration::from_secs(30);

/// The state of these waits.
pub(super) struct FailoverWaits {
    /// How long the latest takeover from an unresponsive node took.
    takeover: Option<Duration>,
    /// The consecutive faults that were healed without a failover.
    timeouts: u32,
    /// Whether the wait `FirstFailover` has seen its failover.
    has_failed_over: bool,
    /// The faults whose wait has ended.
    released: BTreeSet<u32>,
    /// How long the next fault waits in any case.
    pub(super) settle: Duration,
}

impl FailoverWaits {
    pub(super) fn new(scale: &TimeScale) -> Self {
        Self {
            takeover: scale.failover_time,
            timeouts: 0,
            has_failed_over: false,
            released: BTreeSet::new(),
            settle: Duration::ZERO,
        }
    }

    pub(super) fn release(&mut self, step: Step<'_>) {
        if step.is_start && step.is_healed {
            self.settle = Duration::ZERO;
        }
    }
}

fn age(held: Held<'_>, cluster: &impl Observer) -> Duration {
    Duration::from_nanos(cluster.now_ns() - held.start_ns)
}

/// Many systems notice at once that a process has exited, which says nothing about their timeouts.
fn is_silent(fault: &ScheduledFault) -> bool {
    matches!(fault.variant.kind(), FaultKind::Partition | FaultKind::Pause)
}

impl Pacer {
    /// Evaluates the wait of a fault, unless it has ended.
    fn once(&mut self, held: Held<'_>, awaits: impl FnOnce(&mut Self) -> bool) -> bool {
        let waits = !self.failover.released.contains(&held.event.id) && awaits(self);
        if !waits {
            self.failover.released.insert(held.event.id);
        }
        waits
    }

    /// The wait `Takeover`. Also if the node had no special role, the fault outlasts the time that a takeover takes.
    pub(super) fn awaits_takeover(&mut self, held: Held<'_>, cluster: &impl Observer) -> bool {
        // A fault that began during this one has awaited the same takeover.
        if self.failover.released.last() > Some(&held.event.id) {
            return false;
        }
        // A shortened fault still outlasts the default operation timeout.
        let (age, after) = (
            age(held, cluster),
            held.event.duration().clamp(AFTER_TAKEOVER / 2, AFTER_TAKEOVER),
        );
        self.once(held, |this| {
            cluster
                .awaits_group(held, this.limited(FAILOVER_WAIT))
                .unwrap_or_else(|| match cluster.succession(held) {
                    Succession::Complete(at_ns) => {
                        let took = Duration::from_nanos(at_ns.saturating_sub(held.start_ns));
                        if is_silent(held.event) {
                            this.measure(took, cluster);
                        }
                        this.failover.timeouts = 0;
                        age < took + after
                    }
                    Succession::Missed => age < this.failover.takeover.unwrap_or_default() + after,
                    Succession::Pending => {
                        age < this.limited(this.takeover_wait(held)) || this.give_up(held, age)
                    }
                })
        })
    }

    /// The wait `PromisedFailover`.
    pub(super) fn awaits_promised_failover(&self, held: Held<'_>, cluster: &impl Observer) -> bool {
        let longest = self.failover.takeover.max(self.scale.failover_time);
        self.scale.failover == Failover::Expected
            && self.failover.timeouts < ATTEMPTS
            && cluster.succession(held) == Succession::Pending
            && age(held, cluster) < longest.map_or(FIRST_WAIT, |time| LONG_FAULT.max(3 * time))
    }

    /// The wait `FirstFailover`. After a failover from an exit, the first partition or pause of the leader is held too.
    pub(super) fn awaits_first_failover(&mut self, held: Held<'_>, cluster: &impl Observer) -> bool {
        let (plan, age) = (self.plan.clone(), age(held, cluster));
        let limit = Duration::from_millis(plan.faults.schedule.failover_wait_ms.unwrap_or(0));
        if cluster.awaits_first_in_group(held, limit) {
            return true;
        }
        let is_over = self.failover.has_failed_over || self.failover.timeouts >= ATTEMPTS;
        if is_over || !plan.removes_client_leader(held.event) || plan.is_application() {
            return false;
        }
        let mut removals = plan
            .faults
            .schedule
            .events
            .iter()
            .filter(|it| plan.removes_client_leader(it));
        self.once(held, |this| match cluster.succession(held) {
            Succession::Missed => false,
            Succession::Complete(at_ns) => {
                let took = Duration::from_nanos(at_ns - held.start_ns);
                if held.event.variant.kind() == FaultKind::Partition && age < took + LINGER_MAX.min(took / 2)
                {
                    return true;
                }
                this.failover.has_failed_over =
                    is_silent(held.event) || !this.scale.adapts() || !removals.any(is_silent);
                this.measure(took, cluster);
                false
            }
            Succession::Pending => {
                age < this.attempt_limit(held, Wait::FirstFailover, limit) || this.give_up(held, age)
            }
        })
    }

    fn measure(&mut self, took: Duration, cluster: &impl Observer) {
        // Each poll until the fault ends reports the same takeover.
        let is_new = self.failover.takeover.replace(took) != Some(took);
        if is_new && self.scale.adapts() && self.scale.is_exceeded_by(took) {
            let measured = Span::millis(Span(took).as_millis().next_multiple_of(100));
            let planned = TimeScale::of(&self.plan).map_or(1.0, |scale| scale.stretch());
            self.scale.failover_time = Some(measured.0);
            self.events
                .push(Event::Adapted(Adaptation::SlowFailover(measured)));
            self.stretch = None;
            self.stretch_by(self.scale.stretch() / planned, cluster.now_ns());
        }
    }

    /// The longest wait for a takeover. A system that need not fail over gets only one attempt.
    fn takeover_wait(&self, held: Held<'_>) -> Duration {
        let known = self.failover.takeover.map(|time| LONG_FAULT.max(3 * time));
        match (self.scale.failover, self.failover.timeouts) {
            (Failover::Never, 0) => known.unwrap_or(LONG_FAULT),
            (Failover::Never, _) | (_, ATTEMPTS..) => Duration::ZERO,
            _ => {
                known.unwrap_or_else(|| self.attempt_limit(held, Wait::Takeover, self.scale.failover_wait()))
            }
        }
    }

    /// How much of `limit` this attempt gets. The first is cut short only if a later fault has the same wait for a new leader.
    fn attempt_limit(&self, held: Held<'_>, wait: Wait, limit: Duration) -> Duration {
        let is_first = self.failover.timeouts == 0 && self.scale.failover_time.is_none();
        let is_retry = |it: &ScheduledFault| {
            it.id > held.event.id && it.heal_after.contains(&wait) && self.plan.removes_client_leader(it)
        };
        match is_first && self.plan.faults.schedule.events.iter().any(is_retry) {
            true => limit.min(FIRST_WAIT),
            false => limit,
        }
    }

    /// A time limit leaves half of the load to the other faults.
    fn limited(&self, wait: Duration) -> Duration {
        let limit = self.plan.options.time_limit.filter(|_| !self.scale.is_base);
        limit.map_or(wait, |limit| wait.min(half_of(limit)))
    }

    /// Ends a wait without a failover. Returns `false`, because the fault no longer waits.
    fn give_up(&mut self, held: Held<'_>, age: Duration) -> bool {
        let state = &mut self.failover;
        if self.scale.failover != Failover::Never && state.timeouts < ATTEMPTS {
            let (id, variant, seconds) = (held.event.id, held.event.variant, age.as_secs());
            self.events.push(Event::Note(format!(
                "fault {id} ({variant}) was healed after {seconds} s, before any failover"
            )));
            if state.timeouts == 0 && state.takeover.is_none() && self.scale.adapts() {
                state.settle = self
                    .plan
                    .options
                    .time_limit
                    .map_or(SETTLE, |limit| SETTLE.min(limit.0 / 5));
            }
        }
        state.timeouts += 1;
        false
    }
}
