//! The conditions of the executor: decides for each step of any schedule whether its [waits](Wait) are over.
//!
//! The plan does not change. What the waits did to it is returned as [`Adaptation`]s, which the run records.

mod failover;
mod observer;
mod packet;
mod recovery;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use splitbrain_nemesis::conductor::{Held, Hold, Step};
use splitbrain_nemesis::schedule::Wait;

use self::failover::FailoverWaits;
pub(super) use self::observer::{Observer, Serving};
use self::packet::PacketWait;
use self::recovery::RecoveryWaits;
use crate::config::UNSTRETCHED_MIN_MS;
use crate::config::derived::Adaptation;
use crate::config::plan::Plan;
use crate::config::time_scale::TimeScale;
use crate::recording::Event;
use crate::units::Span;

/// How long a fault continues after the takeover, so that clients use both sides. It exceeds the default operation timeout.
pub(super) const AFTER_TAKEOVER: Duration = Duration::from_secs(1);
/// A refusal or an outdated read postpones a fault while clients see it at least this often.
pub(super) const REPEAT_TIME: Duration = Duration::from_secs(5);
/// What an episode may need beyond its first fault, and the fault-free end of the load.
const RESERVE: Duration = Duration::from_secs(6);

/// Decides how long each step of the schedule is postponed.
pub(super) struct Pacer {
    plan: Plan,
    scale: TimeScale,
    /// When the load began.
    origin_ns: u64,
    /// How long the cluster took to start.
    start_up: Duration,
    packet: PacketWait,
    failover: FailoverWaits,
    recovery: RecoveryWaits,
    /// The factor of [`Wait::Stretch`], and when the load must end once that exceeds 1.
    stretch: Option<(f64, Duration)>,
    /// The time in the plan of the previous step.
    previous_ms: u64,
    /// The total of the waits that have ended.
    delayed: Duration,
    /// The delay by the current wait, which the run may interrupt.
    pending: Option<Adaptation>,
    /// When the faults ended that it does not delay.
    ends_ms: BTreeMap<u32, u64>,
    /// What is yet to be recorded.
    events: Vec<Event>,
}

impl Pacer {
    /// The pacer of a load that began at `origin_ns`, on a cluster that took `start_up` to start.
    pub(super) fn new(plan: Plan, scale: TimeScale, origin_ns: u64, start_up: Duration) -> Self {
        Self {
            packet: PacketWait::new(&plan, &scale),
            failover: FailoverWaits::new(&scale),
            recovery: RecoveryWaits::default(),
            plan,
            scale,
            origin_ns,
            start_up,
            stretch: None,
            previous_ms: 0,
            delayed: Duration::ZERO,
            pending: None,
            ends_ms: BTreeMap::new(),
            events: Vec::new(),
        }
    }

    /// Decides about a step that is due. Returns the decision, and the wait that caused it unless the step is released.
    pub(super) fn decide(&mut self, step: Step<'_>, cluster: &impl Observer) -> (Hold, Option<Wait>) {
        let planned = self
            .plan
            .faults
            .schedule
            .events
            .iter()
            .find(|it| it.id == step.fault.id);
        let planned = planned.unwrap_or(step.fault);
        let time_ms = if step.is_start {
            planned.start_ms
        } else {
            planned.stop_ms
        };
        let unmet = conditions(step).into_iter().find_map(|(wait, held)| {
            let hold = self.evaluate(wait, held, (step, time_ms), cluster);
            (hold != Hold::Release).then_some((hold, Some(wait)))
        });
        let decision = unmet.unwrap_or((Hold::Release, None));
        self.note_ends(step, time_ms);
        // A schedule with fixed times is repeated with its waits, and any other with their durations.
        if !step.waited.is_zero() && (self.plan.faults.is_paced || self.stretch.is_some()) {
            let total_ms = Span(self.delayed + step.waited).as_millis();
            self.pending = Some(Adaptation::Delayed {
                from_ms: time_ms,
                total_ms,
            });
        }
        if decision.0 == Hold::Release {
            self.end_wait();
            (self.previous_ms, self.delayed) = (time_ms, self.delayed + step.waited);
            self.failover.release(step);
            self.recovery.release(step);
        }
        decision
    }

    /// Notes the faults that have ended, although the plan has their ends at or after this time of the step.
    fn note_ends(&mut self, step: Step<'_>, time_ms: u64) {
        let due_ms = time_ms..=time_ms + Span(step.waited).as_millis();
        let now_ms = due_ms.end() + Span(self.delayed).as_millis();
        for fault in &self.plan.faults.schedule.events {
            let is_active = || step.active.iter().any(|held| held.event.id == fault.id);
            if fault.start_ms < time_ms && due_ms.contains(&fault.stop_ms) && !is_active() {
                self.ends_ms.entry(fault.id).or_insert(now_ms);
            }
        }
    }

    /// Records the delay by the current wait, and the ends that it did not delay.
    fn end_wait(&mut self) {
        let ends_ms = std::mem::take(&mut self.ends_ms);
        if let Some(delay) = self.pending.take() {
            let ends = ends_ms
                .into_iter()
                .map(|(fault, stop_ms)| Adaptation::EndedAt { fault, stop_ms });
            self.events.extend(ends.chain([delay]).map(Event::Adapted));
        }
    }

    fn evaluate(
        &mut self,
        wait: Wait,
        held: Option<Held<'_>>,
        (step, time_ms): (Step<'_>, u64),
        cluster: &impl Observer,
    ) -> Hold {
        let left = self.time_left(cluster.now_ns());
        let reserve = self
            .plan
            .options
            .time_limit
            .map_or(RESERVE, |limit| RESERVE.min(limit.0 / 5));
        let is_late =
            step.fault.is_optional && !self.delayed.is_zero() && left < step.fault.duration() + reserve;
        let may_drop = wait == Wait::Recovery || wait == Wait::Stretch && self.stretch.is_some();
        if step.is_start && is_late && may_drop {
            return self.drop_from(step, None);
        }
        let waits = match (wait, held) {
            (Wait::Recovery, _) if let Some(reason) = self.lack_of_recovery(step.waited, cluster) => {
                return self.drop_from(step, Some(reason));
            }
            _ if cluster.has_crash() => false,
            (Wait::Restored, _) => return self.await_restoration(step, cluster),
            (Wait::Service, _) => return self.await_service(step, cluster),
            (Wait::Recovery, _) => self.awaits_recovery(step, cluster),
            (Wait::Stretch, _) if step.waited < self.stretched(time_ms) => return Hold::Pause,
            (Wait::Stretch, _) => self.is_settling(step),
            (_, None) => false,
            (Wait::Packet, Some(held)) => self.packet.awaits(held, step.is_idle, cluster.now_ns()),
            (Wait::Takeover | Wait::PromisedFailover, Some(held))
                if held.event.is_optional && left < reserve =>
            {
                false
            }
            (Wait::Takeover, Some(held)) => self.awaits_takeover(held, cluster),
            (Wait::PromisedFailover, Some(held)) => self.awaits_promised_failover(held, cluster),
            (Wait::FirstFailover, Some(held)) => self.awaits_first_failover(held, cluster),
        };
        if waits { Hold::Keep } else { Hold::Release }
    }

    /// Ends the schedule before the fault of this step.
    fn drop_from(&mut self, step: Step<'_>, reason: Option<crate::config::sequence::Omission>) -> Hold {
        self.events.push(Event::Adapted(Adaptation::Dropped {
            fault: step.fault.id,
            reason,
        }));
        Hold::Abandon
    }

    fn elapsed(&self, now_ns: u64) -> Duration {
        Duration::from_nanos(now_ns - self.origin_ns)
    }

    /// The rest of the time limit, if waits do not extend it.
    fn time_left(&self, now_ns: u64) -> Duration {
        let limit = self
            .plan
            .options
            .time_limit
            .map(|it| it.0)
            .or(self.stretch.map(|(_, end)| end));
        limit.map_or(Duration::MAX, |limit| limit.saturating_sub(self.elapsed(now_ns)))
    }

    /// Stretches the remaining fixed times for a failover that was slower than planned, as far as a time limit allows.
    fn stretch_by(&mut self, factor: f64, now_ns: u64) {
        // In this time, each type gets a turn.
        let round = Duration::from_millis(UNSTRETCHED_MIN_MS);
        let factor = factor.min(self.time_left(now_ns).div_duration_f64(round));
        let end = self.elapsed(now_ns) + self.plan.load.time_limit.0.max(round.mul_f64(factor));
        let is_stretched = self
            .plan
            .faults
            .schedule
            .events
            .iter()
            .any(|it| it.heal_after.contains(&Wait::Stretch));
        if is_stretched && factor > 1.0 {
            self.stretch = Some((factor, end));
            self.events.push(Event::Note(format!(
                "later faults were stretched {factor:.1} times, for the measured failover time"
            )));
        }
    }

    /// How long the step at this time of the plan waits for the stretch. The faults of an existing cluster expire after the limit.
    fn stretched(&self, time_ms: u64) -> Duration {
        let interval = Duration::from_millis(time_ms.saturating_sub(self.previous_ms));
        let limit = Duration::from_millis(self.plan.faults.schedule.failover_wait_ms.unwrap_or(0));
        self.stretch.map_or(Duration::ZERO, |(factor, _)| {
            interval.mul_f64(factor - 1.0).min(limit)
        })
    }

    /// Takes what is yet to be recorded.
    pub(super) fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    /// The same at the end of the schedule, which may have interrupted a wait.
    pub(super) fn finish(mut self) -> Vec<Event> {
        self.end_wait();
        self.events
    }
}

/// The waits of a step in order, each with the active fault that it is about.
fn conditions(step: Step<'_>) -> Vec<(Wait, Option<Held<'_>>)> {
    let fault = step.fault;
    if !step.is_start {
        return fault
            .heal_after
            .iter()
            .map(|wait| (*wait, step.healed()))
            .collect();
    }
    // A fault that begins near the end of another one is meant to follow what that one awaits, and could prevent it.
    let precedes = |wait: Wait, held: &Held<'_>| match wait {
        Wait::Packet => held.event.stop_ms < fault.stop_ms && step.active.len() == 1,
        Wait::Takeover => fault.start_ms >= held.event.start_ms.midpoint(held.event.stop_ms),
        _ => false,
    };
    let of_active = step.active.iter().flat_map(|held| {
        let waits = held
            .event
            .heal_after
            .iter()
            .filter(move |wait| precedes(**wait, held));
        waits.map(|wait| (*wait, Some(*held)))
    });
    of_active
        .chain(fault.inject_after.iter().map(|wait| (*wait, None)))
        .collect()
}
