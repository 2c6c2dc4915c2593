//! Whether each fault reached something that the test depends on. The nemesis confirms only that it was injected.

use splitbrain_nemesis::grudge::CutShape;
use splitbrain_nemesis::node::{Node, names};
use splitbrain_nemesis::schedule::{FaultVariant, ScheduledFault};
use splitbrain_reports::results::{Condition, Fault};

use super::evidence::condition;
use crate::cluster::reach::Reach;
use crate::config::test_file::Test;

/// How many faults a condition lists.
const LISTED_MAX: usize = 3;

/// A fault as it was scheduled and injected.
struct Injected<'a> {
    scheduled: &'a ScheduledFault,
    start_ns: u64,
    targets: Vec<Node>,
}

impl Injected<'_> {
    fn title(&self) -> String {
        format!("fault {} ({})", self.scheduled.id, self.scheduled.variant)
    }

    /// Whether it affected a running node, or for a network fault, a link between two.
    fn reached_running(&self, all: &[Node], reach: &Reach) -> bool {
        let has_exited = |node: &Node| {
            reach
                .exits_ns
                .iter()
                .any(|(it, at_ns)| it == node && *at_ns <= self.start_ns)
        };
        let grudge = self.scheduled.grudge(all, &self.targets);
        if !grudge.is_empty() {
            return grudge
                .pairs()
                .any(|(by, from)| !has_exited(&by) && !has_exited(&from));
        }
        let needs_peer = self.scheduled.variant.kind().strikes_the_network()
            && !self.cuts_clients()
            && !reach.has_workloads;
        let running = all.iter().filter(|node| !has_exited(node)).count();
        (self.targets.is_empty() || !self.targets.iter().all(has_exited)) && (!needs_peer || running > 1)
    }

    fn cuts_clients(&self) -> bool {
        self.scheduled.variant == FaultVariant::Cut(CutShape::Clients)
    }
}

/// The conditions that are not met.
pub(crate) fn conditions(test: &Test, reach: &Reach, faults: &[Fault]) -> Vec<Condition> {
    let injected = |fault: &Fault| {
        let events = &test.schedule.events;
        let by_index = events.get(fault.id as usize).filter(|it| it.id == fault.id);
        Some(Injected {
            scheduled: by_index.or_else(|| events.iter().find(|it| it.id == fault.id))?,
            start_ns: fault.felt_ns().start,
            targets: fault.nodes.iter().filter_map(|name| name.parse().ok()).collect(),
        })
    };
    let faults: Vec<Injected<'_>> = faults.iter().filter_map(injected).collect();
    let all = Node::range(test.all_nodes().len() as u16);
    let conditions = [running(&faults, &all, reach), client_links(&faults, reach)];
    conditions
        .into_iter()
        .filter(|condition| !condition.met)
        .collect()
}

fn running(faults: &[Injected<'_>], all: &[Node], reach: &Reach) -> Condition {
    let first_ns = faults
        .iter()
        .map(|fault| fault.start_ns)
        .min()
        .unwrap_or(u64::MAX);
    let (late, early): (Vec<_>, Vec<_>) = reach.exits_ns.iter().partition(|(_, at_ns)| *at_ns > first_ns);
    let exited: Vec<Node> = early.iter().map(|(node, _)| *node).collect();
    // A server that gives up because of a fault may exit with status 0.
    let mut problems: Vec<String> = late
        .iter()
        .map(|(node, _)| format!("{node} exited after the faults began, and did not come back"))
        .collect();
    if late.is_empty() && !exited.is_empty() {
        let idle = faults
            .iter()
            .filter(|fault| !fault.reached_running(all, reach))
            .take(LISTED_MAX);
        problems.extend(idle.map(|fault| {
            format!(
                "{} had no effect, because {} had exited",
                fault.title(),
                names(&exited)
            )
        }));
    }
    condition("targets-running", "", &problems, || {
        "if such a node is meant to exit, exempt it from faults; otherwise see its logs in the run's nodes/ directory".to_owned()
    })
}

fn client_links(faults: &[Injected<'_>], reach: &Reach) -> Condition {
    let is_idle = |fault: &&Injected<'_>| {
        fault.cuts_clients()
            && fault
                .targets
                .iter()
                .all(|node| reach.without_clients.contains(node))
    };
    let problem = |fault: &Injected<'_>| {
        format!(
            "{} had no effect, because no client used {}",
            fault.title(),
            names(&fault.targets)
        )
    };
    let problems: Vec<String> = faults
        .iter()
        .filter(is_idle)
        .take(LISTED_MAX)
        .map(problem)
        .collect();
    condition("client-links-used", "", &problems, || {
        "omit cut:clients, or target a node with clients; the clients in an exempt service count only if `workload-groups` lists it".to_owned()
    })
}
