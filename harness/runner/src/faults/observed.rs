//! The state of the cluster on which the steps of a schedule wait.

use std::cell::Cell;
use std::time::Duration;

use splitbrain_nemesis::conductor::{Held, Hold, Step};
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::Schedule;

use super::failovers::Succession;
use super::group_holds::GroupHolds;
use super::nemesis::Context;
use super::pacing::{self, Observer, REPEAT_TIME, Serving};
use crate::cluster::recovery::recovery_time;
use crate::config::sequence::has_own_timing;
use crate::config::time_scale::{FAILOVER_WAIT, Failover};
use crate::history::restarts;
use crate::recording::Pending;

/// The cluster of a nemesis, as its clients and status requests show it.
pub(super) struct Observed<'a> {
    context: &'a Context,
    /// Without a known leader: the fault that interrupted the updates, and when they resumed.
    outage: Cell<Option<(u32, Option<u64>)>>,
    groups: GroupHolds<'a>,
}

impl Observer for Observed<'_> {
    fn now_ns(&self) -> u64 {
        self.context.clock().now_ns()
    }

    fn succession(&self, held: Held<'_>) -> Succession {
        let Context {
            scale,
            view,
            failovers,
            ..
        } = self.context;
        if scale.failover != Failover::Never {
            return failovers.succession(held.nodes, held.start_ns);
        }
        let acknowledged = failovers.others_acknowledged(held.nodes, held.start_ns);
        let outage = self.outage.get().filter(|(id, _)| *id == held.event.id);
        match (acknowledged.filter(|_| !view.has_leader), outage) {
            (None, _) | (Some(true), None) => Succession::Missed,
            (Some(true), Some((id, resumed_ns))) => {
                let resumed_ns = resumed_ns.unwrap_or_else(|| self.now_ns());
                self.outage.set(Some((id, Some(resumed_ns))));
                Succession::Complete(resumed_ns)
            }
            (Some(false), _) => {
                self.outage.set(Some((held.event.id, None)));
                Succession::Pending
            }
        }
    }

    fn awaits_group(&self, held: Held<'_>) -> Option<bool> {
        self.groups.awaits_successor(held, self.now_ns(), FAILOVER_WAIT)
    }

    fn are_groups_settled(&self) -> bool {
        let Context { cluster, view, .. } = self.context;
        let groups = cluster.network().groups();
        groups.len() < 2 || view.are_groups_settled(groups[0].nodes.len())
    }

    fn serving(&self, cutoff_ns: u64) -> Serving {
        let Context {
            load,
            test,
            cluster,
            view,
            ..
        } = self.context;
        // A node that has survived a disk error may need the restart that a later fault brings.
        if self
            .context
            .journal
            .facts()
            .effects
            .iter()
            .any(|it| !it.surviving_nodes.is_empty())
        {
            return Serving::Untested;
        }
        // The workload may not repeat a request that failed.
        let (now_ns, timeout) = (self.now_ns(), test.op_timeout.0);
        let state =
            |it: &Pending| match it.failures > 0 && it.last_failure.is_recent(now_ns, REPEAT_TIME, timeout) {
                true => Serving::Refused,
                false => Serving::Untested,
            };
        let (_, pending) = load.unserved(cluster, view, cutoff_ns);
        let states = pending.iter().filter(|it| !it.has_moved).map(state);
        states.max().unwrap_or(Serving::All)
    }

    fn is_doubtful(&self) -> bool {
        self.context.load.service.is_doubtful()
    }

    fn lagging_reads(&self) -> u64 {
        self.context.load.generator().lagging_reads()
    }
}

impl<'a> Observed<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        Self {
            context,
            outage: Cell::new(None),
            groups: GroupHolds::new(&context.view, &context.failovers),
        }
    }

    /// What the progress line says after the faults are healed.
    pub(super) fn awaited_service(&self, waited: Duration) -> String {
        let Context {
            load,
            cluster,
            view,
            test,
            ..
        } = self.context;
        let unserved = || load.unserved(cluster, view, self.now_ns()).1;
        let pending = (waited > REPEAT_TIME).then(unserved).unwrap_or_default();
        let Some(failing) = pending.iter().find(|it| it.failures > 0 && !it.has_moved) else {
            return "awaiting recovery".to_owned();
        };
        let key = failing
            .key
            .map_or_else(String::new, |key| format!(" of key {key}"));
        let node = Node(failing.node as u16 + 1).name(test.first_node());
        format!("awaiting {}{key} at {node}", failing.operation)
    }

    /// The longest wait for service. Its loss is recorded by then, and remains a finding after a restart.
    fn service_wait(&self) -> Duration {
        let context = self.context;
        recovery_time(context.administrator.system, &context.scale, context.start_up) + REPEAT_TIME
    }

    /// See [`GroupHolds`]. The pacer of the default schedule awaits the failovers of groups itself.
    pub(super) fn decide_groups(&self, step: Step<'_>, schedule: &Schedule) -> Option<Hold> {
        let test = &self.context.test;
        let is_served = || match pacing::serving(step.waited, self) {
            Serving::Untested => step.waited >= test.op_timeout.0 + REPEAT_TIME,
            serving => serving == Serving::All,
        };
        self.groups
            .decide_wipe(step, is_served, || self.service_wait())
            .or_else(|| {
                let wait = Duration::from_millis(schedule.failover_wait_ms.filter(|_| !test.is_paced)?);
                self.groups.decide_failover(step.healed()?, self.now_ns(), wait)
            })
    }

    /// In a generated schedule with fixed times, a node of a user's system gets the recovery time before a fault restarts it.
    /// If it does not recover, the remaining faults are omitted, as in the default schedule.
    pub(super) fn decide_restart(&self, step: Step<'_>, schedule: &Schedule) -> Hold {
        let episode = step.fault.start_ms..=step.fault.stop_ms;
        let mut faults = schedule.events.iter().filter(|it| episode.contains(&it.start_ms));
        let applies = step.is_start
            && step.is_healed
            && faults.any(|it| restarts(it.variant.kind()))
            && !self.context.scale.is_base
            && !has_own_timing(&self.context.test);
        match applies && pacing::serving(step.waited, self) == Serving::Refused {
            true if step.waited < self.service_wait() => Hold::Keep,
            true => Hold::Abandon,
            false => Hold::Release,
        }
    }
}
