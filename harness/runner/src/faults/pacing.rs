//! Pacing the default schedule by what the cluster does, so that it needs no time scale.
//!
//! A fault that takes a node away lasts until the others have taken over. The next episode waits until the cluster serves again,
//! and its replicas have converged. If they do not, no further fault is injected, because a restart could repair the evidence.

use std::collections::BTreeMap;
use std::time::Duration;

use splitbrain_nemesis::conductor::{Held, Hold, Step};
use splitbrain_nemesis::grudge::PartitionShape;
use splitbrain_nemesis::schedule::{FaultKind, FaultSpec};
use splitbrain_systems::System;

use super::failovers::Succession;
use super::holding::{ATTEMPTS, FIRST_WAIT, SETTLE_AFTER_TIMEOUT};
use crate::cluster::recovery::recovery_time;
use crate::config::sequence::Omission;
use crate::config::test_file::Test;
use crate::config::time_scale::{Failover, LONG_FAULT, TimeScale};
use crate::units::Span;
use crate::workload::ops::EVENTUAL;

/// How long a fault continues after the takeover, so that clients use both sides. It exceeds the default operation timeout.
pub(super) const AFTER_TAKEOVER: Duration = Duration::from_secs(1);
/// How long a cluster that recovered late serves before the next fault.
const AFTER_RECOVERY: Duration = Duration::from_millis(500);
/// How long doubtful service is observed. Clients need a few retries to find a key that a node no longer serves.
const DOUBT_WAIT: Duration = Duration::from_secs(4);
/// A refusal or an outdated read postpones a fault while clients see it at least this often.
pub(super) const REPEAT_TIME: Duration = Duration::from_secs(5);
/// What an episode may need beyond its first fault, and the fault-free end of the load.
const RESERVE: Duration = Duration::from_secs(6);

/// Whether the nodes serve again what they served before the last fault. The worst case comes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Serving {
    All,
    /// The requests that would show it have not completed.
    Untested,
    Refused,
}

/// What the clients and the status requests show.
pub(super) trait Observer {
    /// The time on the history's clock.
    fn now_ns(&self) -> u64;
    /// Whether the other nodes have taken over since the fault began.
    fn succession(&self, held: Held<'_>) -> Succession;
    /// Whether a fault at the leader of a group without clients must stay active; `None` for any other fault.
    fn awaits_group(&self, _held: Held<'_>) -> Option<bool> {
        None
    }
    /// Whether the groups without clients are ready again. The clients are often served before that.
    fn are_groups_settled(&self) -> bool {
        true
    }
    /// The state of the operations that were pending at `cutoff_ns`.
    fn serving(&self, cutoff_ns: u64) -> Serving;
    /// See [`Service::is_doubtful`](crate::load::service::Service::is_doubtful).
    fn is_doubtful(&self) -> bool;
    /// See [`OpGenerator::lagging_reads`](crate::workload::OpGenerator::lagging_reads).
    fn lagging_reads(&self) -> u64;
}

/// Decides how long each step of the schedule is postponed.
pub(super) struct Pacer {
    test: Test,
    system: &'static dyn System,
    scale: TimeScale,
    /// When the load began.
    origin_ns: u64,
    /// How long the cluster took to start.
    start_up: Duration,
    /// How long the latest takeover from an unresponsive node took.
    takeover: Option<Duration>,
    /// The consecutive faults that were healed without a takeover.
    timeouts: u32,
    /// How long the next fault waits in any case.
    settle: Duration,
    /// The last fault whose wait has ended.
    released: Option<u32>,
    /// When the last of the started faults ends, in the schedule.
    scheduled_end_ms: u64,
    /// Since when the cluster has served, during the current wait.
    served_after: Option<Duration>,
    /// The number of lagging reads in the current wait, and when it last changed.
    lag: (u64, Duration),
    /// Times of the schedule, each with the total delay from then on, in milliseconds.
    delays: BTreeMap<u64, u64>,
    /// The total of the waits that have ended.
    delayed: Duration,
    notes: Vec<String>,
}

impl Pacer {
    /// The pacer of a load that began at `origin_ns`, on a cluster that took `start_up` to start.
    pub(super) fn new(
        test: Test,
        system: &'static dyn System,
        scale: TimeScale,
        origin_ns: u64,
        start_up: Duration,
    ) -> Self {
        Self {
            test,
            system,
            scale,
            origin_ns,
            start_up,
            takeover: scale.failover_time,
            timeouts: 0,
            settle: Duration::ZERO,
            released: None,
            scheduled_end_ms: 0,
            served_after: None,
            lag: (0, Duration::ZERO),
            delays: BTreeMap::new(),
            delayed: Duration::ZERO,
            notes: Vec::new(),
        }
    }

    /// Decides about a step that is due. Nothing is awaited once the cluster `is_broken`.
    pub(super) fn decide(&mut self, step: Step<'_>, is_broken: bool, cluster: &impl Observer) -> Hold {
        let left = self.time_left(cluster.now_ns());
        let begins_episode = step.is_start && step.fault.start_ms > self.scheduled_end_ms;
        let is_awaited =
            |held: &Held<'_>| held.event.awaits_takeover() && Some(held.event.id) > self.released;
        // A fault that begins near the end of another one is meant to follow the takeover.
        let is_ending =
            |held: &Held<'_>| step.fault.start_ms > held.event.start_ms.midpoint(held.event.stop_ms);
        let awaited = match step.is_start {
            true => step.active.iter().copied().filter(is_ending).find(is_awaited),
            false => step.healed().filter(is_awaited),
        };
        if begins_episode
            && (left < step.fault.duration() + RESERVE || self.has_not_recovered(step.waited, cluster))
        {
            self.test.schedule.events.truncate(step.fault.id as usize);
            return Hold::Abandon;
        }
        let waits = match awaited {
            _ if is_broken || left < RESERVE => false,
            Some(held) => (cluster.awaits_group(held)).unwrap_or_else(|| self.awaits_takeover(held, cluster)),
            None if let Some(held) = step.healed() => self.awaits_one_way_failover(held, cluster),
            None if step.is_start && step.is_healed && step.waited < self.settle => true,
            None => begins_episode && self.awaits_service(step.is_healed, step.waited, cluster),
        };
        self.record_delay(step);
        if waits {
            return Hold::Keep;
        }
        self.released = self.released.max(awaited.map(|held| held.event.id));
        (self.served_after, self.lag) = (None, (0, Duration::ZERO));
        if step.is_start {
            self.scheduled_end_ms = self.scheduled_end_ms.max(step.fault.stop_ms);
            self.settle = if step.is_healed {
                Duration::ZERO
            } else {
                self.settle
            };
        }
        self.delayed += step.waited;
        Hold::Release
    }

    /// The rest of a time limit that the user gave.
    fn time_left(&self, now_ns: u64) -> Duration {
        match self.test.has_derived_time_limit {
            true => Duration::MAX,
            false => (self.test.time_limit.0).saturating_sub(Duration::from_nanos(now_ns - self.origin_ns)),
        }
    }

    /// Whether the fault must stay active. Also if its node had no special role, it outlasts the time that a takeover takes.
    fn awaits_takeover(&mut self, held: Held<'_>, cluster: &impl Observer) -> bool {
        let age = Duration::from_nanos(cluster.now_ns() - held.start_ns);
        match cluster.succession(held) {
            Succession::Complete(at_ns) => {
                let took = Duration::from_nanos(at_ns.saturating_sub(held.start_ns));
                // Many systems notice at once that a process has exited, which says nothing about their timeouts.
                if matches!(held.event.variant.kind(), FaultKind::Partition | FaultKind::Pause) {
                    self.measure(took);
                }
                self.timeouts = 0;
                age < took + AFTER_TAKEOVER
            }
            Succession::Missed => age < self.takeover.unwrap_or_default() + AFTER_TAKEOVER,
            Succession::Pending if age < self.takeover_wait() => true,
            Succession::Pending => {
                self.give_up(held, age);
                false
            }
        }
    }

    /// Whether a fault must stay active because it is a one-way partition of the leader, and the promised failover is pending.
    fn awaits_one_way_failover(&self, held: Held<'_>, cluster: &impl Observer) -> bool {
        let age = Duration::from_nanos(cluster.now_ns() - held.start_ns);
        let longest = self.takeover.max(self.scale.failover_time);
        self.scale.failover == Failover::Expected
            && self.timeouts < ATTEMPTS
            && held.event.variant == FaultSpec::partition(PartitionShape::OneWayLeader)
            && cluster.succession(held) == Succession::Pending
            && age < longest.map_or(FIRST_WAIT, |time| LONG_FAULT.max(3 * time))
    }

    fn measure(&mut self, took: Duration) {
        self.takeover = Some(took);
        if self.scale.adapts() && self.scale.is_exceeded_by(took) {
            let measured = Span::millis(Span(took).as_millis().next_multiple_of(100));
            (self.test.measured_failover_time, self.scale.failover_time) = (Some(measured), Some(measured.0));
        }
    }

    /// The longest wait for a takeover. A system that need not fail over gets only one attempt.
    fn takeover_wait(&self) -> Duration {
        let known = self.takeover.map(|time| LONG_FAULT.max(3 * time));
        match (self.scale.failover, self.timeouts) {
            (Failover::Never, 0) => known.unwrap_or(LONG_FAULT),
            (Failover::Never, _) | (_, ATTEMPTS..) => Duration::ZERO,
            (_, 0) => known.unwrap_or(FIRST_WAIT.min(self.scale.failover_wait())),
            _ => known.unwrap_or(self.scale.failover_wait()),
        }
    }

    fn give_up(&mut self, held: Held<'_>, age: Duration) {
        if self.scale.failover != Failover::Never && self.timeouts < ATTEMPTS {
            let (id, variant, seconds) = (held.event.id, held.event.variant, age.as_secs());
            self.notes.push(format!(
                "fault {id} ({variant}) was healed after {seconds} s, before any failover"
            ));
            if self.timeouts == 0 && self.takeover.is_none() && self.scale.adapts() {
                self.settle = SETTLE_AFTER_TIMEOUT;
            }
        }
        self.timeouts += 1;
    }

    fn recovery_time(&self) -> Duration {
        recovery_time(self.system, &self.scale, self.start_up)
    }

    /// How long the replicas may take to converge. Only eventual consistency allows the whole recovery time.
    fn convergence_wait(&self) -> Duration {
        match self.test.read_modes.iter().any(|mode| mode.claim == EVENTUAL) {
            true => self.recovery_time(),
            false => self.scale.recovery_timeout(self.start_up),
        }
    }

    /// Whether requests are still refused, or reads still lack acknowledged updates, at the end of the wait. Reads of a large
    /// set are too rare to show that.
    fn has_not_recovered(&mut self, waited: Duration, cluster: &impl Observer) -> bool {
        let (reads, wait) = (cluster.lagging_reads(), self.convergence_wait());
        if reads != self.lag.0 {
            self.lag = (reads, waited);
        }
        if reads > 0 && waited >= wait && self.lag.1 >= wait / 2 {
            self.test.omission = Some(Omission::Diverged);
        } else if waited >= observation(cluster) + self.recovery_time()
            && serving(waited, cluster) == Serving::Refused
        {
            self.test.omission = Some(Omission::Unserved);
        }
        self.test.omission.is_some()
    }

    fn awaits_service(&mut self, is_healed: bool, waited: Duration, cluster: &impl Observer) -> bool {
        let is_pending = match serving(waited, cluster) {
            Serving::All => false,
            Serving::Untested => waited < self.test.op_timeout.0 + AFTER_RECOVERY,
            Serving::Refused => true,
        };
        let is_healed = is_healed && cluster.are_groups_settled();
        let is_healing = !is_healed && waited < self.scale.recovery_timeout(self.start_up);
        // A node that returned an outdated read may have become a standby since.
        let is_lagging = self.lag.0 > 0 && waited < self.convergence_wait().min(self.lag.1 + REPEAT_TIME);
        if !(is_pending || is_healing || is_lagging) {
            self.served_after.get_or_insert(waited);
        }
        match self.served_after {
            Some(Duration::ZERO) => false,
            Some(after) => waited < after + AFTER_RECOVERY,
            None => true,
        }
    }

    /// Records the wait so far, because the run may stop before it ends.
    fn record_delay(&mut self, step: Step<'_>) {
        if let Some(fault) = self.test.schedule.events.get(step.fault.id as usize) {
            let at_ms = if step.is_start {
                fault.start_ms
            } else {
                fault.stop_ms
            };
            self.delays
                .insert(at_ms, Span(self.delayed + step.waited).as_millis());
        }
    }

    /// The test with the times at which its faults occurred, so that its schedule can be replayed, and notes about the waits.
    pub(super) fn finish(mut self) -> (Test, Vec<String>) {
        let delayed = |ms: u64| {
            ms + self
                .delays
                .range(..=ms)
                .next_back()
                .map_or(0, |(_, total_ms)| *total_ms)
        };
        for fault in &mut self.test.schedule.events {
            (fault.start_ms, fault.stop_ms) = (delayed(fault.start_ms), delayed(fault.stop_ms));
        }
        let end_ms = match self.test.has_derived_time_limit {
            true => delayed(self.test.time_limit.as_millis()),
            false => self.test.schedule.end_ms(),
        };
        self.test.time_limit = self.test.time_limit.max(Span::seconds(end_ms.div_ceil(1_000)));
        (self.test, self.notes)
    }
}

/// The state of the operations that were pending when a step became due, `waited` ago, or during the observation.
pub(super) fn serving(waited: Duration, cluster: &impl Observer) -> Serving {
    match waited.checked_sub(observation(cluster)) {
        Some(age) => cluster.serving(cluster.now_ns().saturating_sub(age.as_nanos() as u64)),
        None => Serving::Refused,
    }
}

/// How long after a step became due new refusals still postpone it.
fn observation(cluster: &impl Observer) -> Duration {
    match cluster.is_doubtful() {
        true => DOUBT_WAIT,
        false => Duration::ZERO,
    }
}

#[cfg(test)]
mod tests;
