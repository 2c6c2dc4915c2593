//! Whether each fault reached something that the test depends on. The nemesis confirms only that it was injected.

use splitbrain_nemesis::events::FileEvent;
use splitbrain_nemesis::facility::Facility;
use splitbrain_nemesis::grudge::CutShape;
use splitbrain_nemesis::node::{Node, names};
use splitbrain_nemesis::schedule::{FaultKind, FaultVariant, FileOp, ScheduledFault};
use splitbrain_reports::results::{Condition, FaultRecord};

use super::evidence::{DATA_ELSEWHERE, DATA_ON_DISK, LATE_EXIT, TARGETS_RUNNING, condition};
use super::service::see_node_logs;
use crate::cluster::container::{self, layer};
use crate::cluster::reach::Reach;
use crate::config::test_file::Test;

/// How many faults or files a condition lists.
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
pub(crate) fn conditions(
    test: &Test,
    reach: &Reach,
    faults: &[FaultRecord],
    files: &[FileEvent],
) -> Vec<Condition> {
    let injected = |fault: &FaultRecord| {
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
    let conditions = [
        running(test, &faults, &all, reach),
        client_links(&faults, reach),
        disks(test, &faults, reach, files),
        possibly_elsewhere(test, &faults, reach, files),
    ];
    conditions
        .into_iter()
        .filter(|condition| !condition.met)
        .collect()
}

fn running(test: &Test, faults: &[Injected<'_>], all: &[Node], reach: &Reach) -> Condition {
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
        .map(|(node, _)| format!("{node} {LATE_EXIT}, and did not come back"))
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
    condition(TARGETS_RUNNING, "", &problems, || {
        format!(
            "if such a node is meant to exit, exempt it from faults; otherwise {}",
            see_node_logs(test)
        )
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

/// Built-in systems are known to use their data directories.
fn disks(test: &Test, faults: &[Injected<'_>], reach: &Reach, files: &[FileEvent]) -> Condition {
    let is_of_disks = |fault: &&Injected<'_>| fault.scheduled.variant.needs().contains(&Facility::Disks);
    let faults: Vec<&Injected<'_>> = faults.iter().filter(is_of_disks).collect();
    let has_containers = test.spec().is_some_and(|file| file.has_containers());
    let problems = match test.spec().is_some() && !faults.is_empty() {
        true => disk_problems(test, &faults, reach, files, has_containers),
        false => Vec::new(),
    };
    condition(DATA_ON_DISK, "", &problems, || {
        match has_containers {
        true => "give each service a volume of its own at every directory with data, and a tmpfs for temporary files".to_owned(),
        false => "make the server keep its files in its data directory, or omit the disk faults".to_owned(),
    }
    })
}

fn disk_problems(
    test: &Test,
    faults: &[&Injected<'_>],
    reach: &Reach,
    files: &[FileEvent],
    has_containers: bool,
) -> Vec<String> {
    if has_containers && container::without_volumes(test).1 {
        return vec![
            "no container has a volume of its own, so disk faults cannot affect its data".to_owned(),
        ];
    }
    if !files
        .iter()
        .any(|event| event.node.index() < test.layout().voters)
    {
        let what = if has_containers {
            "no container wrote to its volumes"
        } else {
            "no node wrote to its data directory"
        };
        return vec![format!("{what}, so the disk faults affected no data")];
    }
    let has_written = |node: &Node| files.iter().any(|event| event.node == *node);
    let mut problems = Vec::new();
    for kind in test.schedule.kinds() {
        let mut of_kind = faults
            .iter()
            .filter(|fault| fault.scheduled.variant.kind() == kind)
            .peekable();
        if of_kind.peek().is_some() && !of_kind.any(|fault| fault.targets.iter().any(has_written)) {
            problems.push(format!("no {kind} fault targeted a node that wrote to its disk"));
        }
    }
    for node in Node::range(test.all_nodes().len() as u16) {
        if !faults.iter().any(|fault| fault.targets.contains(&node)) {
            continue;
        }
        let (paths, has_synced) = (data_off_disk(reach, node), has_synced(files, node));
        if !paths.is_empty() && has_containers {
            problems.push(format!(
                "{node} wrote {paths} outside its volumes, where disk faults have no effect"
            ));
        } else if !paths.is_empty() && !has_synced {
            problems.push(format!("{node} synced nothing in its data directory and wrote {paths}, where disk faults have no effect"));
        } else if has_written(&node) && !has_synced && container::shares_volumes(test, node.index()) {
            problems.push(format!("{node} synced nothing on its own volumes, so its data may be on a shared one, where disk faults have no effect"));
        }
    }
    problems
}

fn has_synced(files: &[FileEvent], node: Node) -> bool {
    files
        .iter()
        .any(|event| event.node == node && event.op == FileOp::Fsync)
}

/// A list of the first files that a node wrote outside its disk, and that may hold data.
fn data_off_disk(reach: &Reach, node: Node) -> String {
    let data = reach
        .off_disk
        .iter()
        .filter(|(of, path, file)| *of == node && !layer::is_diagnostic(path, file));
    let paths = data
        .take(LISTED_MAX)
        .map(|(_, path, _)| path.display().to_string());
    paths.collect::<Vec<_>>().join(", ")
}

/// A node without a container can write anywhere, so weaker signs of data outside its disk are a limit.
fn possibly_elsewhere(test: &Test, faults: &[Injected<'_>], reach: &Reach, files: &[FileEvent]) -> Condition {
    let lost_power = |node: &Node| {
        faults.iter().any(|fault| {
            matches!(
                fault.scheduled.variant.kind(),
                FaultKind::Power | FaultKind::TornWrite
            ) && fault.targets.contains(node)
        })
    };
    let problem = |node: Node| {
        let paths = data_off_disk(reach, node);
        let mut written = files.iter().filter(|event| event.node == node).peekable();
        let has_only_logs = written.peek().is_some() && written.all(|event| layer::is_log(&event.path));
        match (has_synced(files, node), paths.is_empty()) {
            (true, false) => Some(format!(
                "{node} also wrote {paths}, where disk faults have no effect"
            )),
            (false, true) if has_only_logs => Some(format!(
                "{node} synced nothing and wrote only logs in its data directory, so its data may be where disk faults have no effect"
            )),
            _ => None,
        }
    };
    let applies = test.spec().is_some_and(|file| !file.has_containers());
    let nodes = Node::range(test.all_nodes().len() as u16).into_iter();
    let nodes = nodes.filter(|node| applies && lost_power(node));
    let problems: Vec<String> = nodes.filter_map(problem).take(1).collect();
    let advice = || "make the server keep its files in its data directory".to_owned();
    Condition {
        required: false,
        ..condition(DATA_ELSEWHERE, "", &problems, advice)
    }
}
