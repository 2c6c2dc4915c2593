//! The state of the cluster on which the steps of a schedule wait.

use std::cell::Cell;
use std::time::Duration;

use splitbrain_nemesis::conductor::Held;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::Wait;

use super::failovers::Succession;
use super::group_holds::GroupHolds;
use super::nemesis::Context;
use super::pacing::{Observer, REPEAT_TIME, Serving};
use crate::config::time_scale::Failover;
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

    fn awaits_group(&self, held: Held<'_>, limit: Duration) -> Option<bool> {
        self.groups.awaits_successor(held, self.now_ns(), limit)
    }

    fn awaits_first_in_group(&self, held: Held<'_>, limit: Duration) -> bool {
        self.groups.awaits_first(held, self.now_ns(), limit)
    }

    fn has_all_roles(&self) -> bool {
        self.context.view.are_groups_settled(0)
    }

    fn has_crash(&self) -> bool {
        self.context.journal.has_crash()
    }

    fn are_groups_settled(&self) -> bool {
        let Context { cluster, view, .. } = self.context;
        let groups = cluster.network().groups();
        groups.len() < 2 || view.are_groups_settled(groups[0].nodes.len())
    }

    fn serving(&self, cutoff_ns: u64) -> Serving {
        let Context {
            load,
            plan,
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
        let (now_ns, timeout) = (self.now_ns(), plan.load.op_timeout.0);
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

    /// What the progress line says during a wait.
    pub(super) fn awaited(&self, wait: Wait, waited: Duration) -> Option<String> {
        match wait {
            Wait::Packet => Some("awaiting a packet".to_owned()),
            Wait::Restored | Wait::Service | Wait::Recovery => Some(self.awaited_service(waited)),
            Wait::Takeover | Wait::PromisedFailover | Wait::FirstFailover => {
                Some("awaiting failover".to_owned())
            }
            Wait::Stretch => None,
        }
    }

    fn awaited_service(&self, waited: Duration) -> String {
        let Context {
            load,
            cluster,
            view,
            plan,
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
        let node = Node(failing.node as u16 + 1).name(plan.first_node());
        format!("awaiting {}{key} at {node}", failing.operation)
    }
}
