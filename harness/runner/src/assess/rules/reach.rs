//! Whether faults affected the system's own traffic, processes or files. The nemesis confirms a fault with probes, which
//! shows only that it was injected.

use std::collections::BTreeSet;

use splitbrain_check::{Operation, Operations};
use splitbrain_checker::history::{self};
use splitbrain_nemesis::events::FileEvent;
use splitbrain_nemesis::grudge::CutShape;
use splitbrain_nemesis::host_feature::HostFeature;
use splitbrain_nemesis::node::{Node, names};
use splitbrain_nemesis::schedule::{FaultKind, FaultSpec, FileOp, Request, Scope};
use splitbrain_reports::results::{Condition, FaultRecord};
use splitbrain_service::wire::ErrorCode;

use super::corruption_read::corrupts_minority;
use super::service::see_node_logs;
use crate::assess::Recording;
use crate::assess::names::{
    DATA_ELSEWHERE, FAULTS_REACHED_SYSTEM, SCOPES_REACHED, STALL_SITES, TARGETS_RUNNING,
};
use crate::assess::outcome::{Outcome, condition, conditions};
use crate::cluster::container::layer;
use crate::config::plan::Plan;
use crate::config::profile::Profile;
use crate::recording::{Containers, Programs, Reach};

/// How many files a message lists.
const LISTED_MAX: usize = 3;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let Some(reach) = &run.facts.reach else {
        return Vec::new();
    };
    conditions(Observed::of(run, reach).conditions(&run.faults))
}

/// The faults of a run, each with the reason if it had no effect.
pub(in crate::assess) fn with_effects(run: &Recording) -> Vec<FaultRecord> {
    let (mut faults, reach) = (run.faults.clone(), run.facts.reach.clone().unwrap_or_default());
    // The file operations are recorded only at the end.
    if run.facts.is_finished {
        Observed::of(run, &reach).mark_ineffective(&mut faults);
    }
    faults
}

/// What a run observed of its system.
struct Observed<'a> {
    plan: &'a Plan,
    reach: &'a Reach,
    programs: Option<&'a Programs>,
    containers: &'a Containers,
    /// Whether the system is known to use its disk, so that its `files` need not show that.
    uses_its_disk: bool,
    files: &'a [FileEvent],
    history: &'a Operations,
}

fn targets(fault: &FaultRecord) -> Vec<Node> {
    fault.nodes.iter().filter_map(|name| name.parse().ok()).collect()
}

fn is_of(fault: &FaultRecord, matches: impl Fn(FaultKind) -> bool) -> bool {
    fault.kind.parse().is_ok_and(matches)
}

/// Corruption on a minority needs no FUSE disk, and has the condition `corruption-read`.
fn is_of_disks(fault: &FaultRecord) -> bool {
    is_of(fault, |kind| kind.needs().contains(&HostFeature::Disks)) && !corrupts_minority(fault)
}

fn cuts_clients(fault: &FaultRecord) -> bool {
    variant(fault).is_some_and(|it| {
        it.unscoped() == FaultSpec::cut(CutShape::Clients) || matches!(it.scope(), Some(Scope::Clients(_)))
    })
}

fn variant(fault: &FaultRecord) -> Option<FaultSpec> {
    FaultSpec::named(fault.kind.parse().ok()?, &fault.variant)
}

/// The distinct nodes that these faults targeted.
fn all_targets<'a>(faults: impl Iterator<Item = &'a FaultRecord>) -> BTreeSet<Node> {
    faults.flat_map(targets).collect()
}

impl<'a> Observed<'a> {
    fn of(run: &'a Recording, reach: &'a Reach) -> Self {
        Self {
            plan: &run.plan,
            reach,
            programs: run.facts.programs.as_ref(),
            containers: &run.facts.setting.containers,
            uses_its_disk: Profile::of(&run.system).uses_its_disk,
            files: &run.facts.teardown.file_events,
            history: run.operations(),
        }
    }

    /// Completes `no_effect`, which so far has only what the nemesis counted.
    fn mark_ineffective(&self, faults: &mut [FaultRecord]) {
        let missed_by_all = self.missed_data_of(faults, false);
        let (missed_by_application, application) = (self.missed_data_of(faults, true), self.application());
        for fault in faults {
            // The host of a Maelstrom program drops blocked messages before they become packets, and Maelstrom's
            // `unique-ids` test partitions nodes that never communicate.
            if self.plan.maelstrom().is_some() && is_of(fault, FaultKind::strikes_the_network) {
                fault.no_effect = None;
            }
            let is_of_application = targets(fault).iter().any(|it| application.contains(it));
            let missed = missed_by_application.clone().filter(|_| is_of_application);
            fault.no_effect = (missed_by_all.clone().or(missed))
                .filter(|_| is_of_disks(fault))
                .or_else(|| self.idle_targets(fault))
                .or(fault.no_effect.take());
        }
    }

    /// The nodes of an application. Its data is in the other groups, so its own files do not decide whether their faults count.
    fn application(&self) -> Vec<Node> {
        let first = self
            .plan
            .node_groups()
            .into_iter()
            .next()
            .filter(|_| self.plan.is_application());
        first.map_or_else(Vec::new, |group| group.nodes)
    }

    /// Why the disk faults miss the data of a target in the application, or of one outside it.
    fn missed_data_of(&self, faults: &[FaultRecord], is_of_application: bool) -> Option<String> {
        let (mut nodes, application) = (
            all_targets(faults.iter().filter(|it| is_of_disks(it))),
            self.application(),
        );
        nodes.retain(|node| application.contains(node) == is_of_application);
        nodes.into_iter().find_map(|node| self.missed_data(node))
    }

    /// Why none of the targets had anything that the fault could affect.
    fn idle_targets(&self, fault: &FaultRecord) -> Option<String> {
        let targets = Some(targets(fault)).filter(|it| !it.is_empty())?;
        let has_exited = |node: &Node| {
            let mut exits = self.reach.exits_ns.iter();
            exits.any(|(it, at_ns)| it == node && *at_ns <= fault.felt_ns().start)
        };
        let has_files = |node: &Node| self.uses_its_disk || self.files_of(*node).next().is_some();
        let stops = |kind| matches!(kind, FaultKind::Kill | FaultKind::Pause);
        let who = names(&targets);
        if targets.iter().all(has_exited) {
            Some(format!("{who} had exited"))
        } else if cuts_clients(fault) && targets.iter().all(|it| self.reach.without_clients.contains(it)) {
            Some(format!("no client used {who}"))
        } else if is_of_disks(fault) && !targets.iter().any(has_files) {
            Some(format!("{who} wrote nothing to the disk"))
        } else if self.plan.is_external() && is_of(fault, stops) && self.kept_serving(fault) {
            Some(format!("{who} kept serving every request"))
        } else {
            None
        }
    }

    /// Whether the targets served all requests of the first half of a fault before it ended. The processes of an existing
    /// cluster are not visible, and its commands may stop the wrong ones.
    fn kept_serving(&self, fault: &FaultRecord) -> bool {
        let period = fault.in_force_ns();
        let first_half = period.start..period.start.midpoint(period.end);
        let is_routed = self
            .plan
            .system()
            .is_ok_and(|it| it.properties().driver.routes_requests());
        let is_at_target = |op: &&Operation| {
            let node = op.served_by.or(op.node.filter(|_| !is_routed));
            let name = node.and_then(|node| self.history.nodes.get(usize::from(node.0)));
            first_half.contains(&op.invoked_ns) && name.is_some_and(|name| fault.nodes.contains(name))
        };
        // A failed comparison and a conflict are responses of a running server.
        let results = [
            ErrorCode::PRECONDITION_FAILED,
            ErrorCode::KEY_DOES_NOT_EXIST,
            ErrorCode::TXN_CONFLICT,
            ErrorCode::ABORT,
        ];
        let has_result = |op: &Operation| {
            op.observed().is_some() || op.error.is_some_and(|code| results.contains(&ErrorCode(code)))
        };
        let was_served = |op: &Operation| {
            (op.outcome == history::Outcome::Ok || has_result(op)) && op.end_ns() < period.end
        };
        let mut ops = self.history.ops.iter().filter(is_at_target).peekable();
        ops.peek().is_some() && ops.all(was_served)
    }

    /// Why disk faults miss the data of this node, which then survives them whatever the server does.
    fn missed_data(&self, node: Node) -> Option<String> {
        if self.uses_its_disk {
            return None;
        }
        let has_containers = self.plan.spec().has_containers();
        let (paths, has_synced) = (self.data_off_disk(node), self.has_synced(node));
        let has_files = self.files_of(node).next().is_some();
        if has_containers && self.containers.has_no_volume {
            Some("no container has a volume of its own".to_owned())
        } else if !paths.is_empty() && has_containers {
            Some(format!("{node} wrote {paths} outside its volumes"))
        } else if !paths.is_empty() && !has_synced {
            Some(format!(
                "{node} synced nothing in its data directory and wrote {paths}"
            ))
        } else if has_files
            && !has_synced
            && !has_containers
            && self.files_of(node).all(|it| layer::is_log(&it.path))
        {
            Some(format!(
                "{node} synced nothing and wrote only logs in its data directory"
            ))
        } else if has_files && !has_synced && self.containers.with_shared_volumes.contains(&node) {
            Some(format!(
                "{node} synced nothing on its own volumes, so its data may be on a shared one"
            ))
        } else {
            None
        }
    }

    /// The conditions that are not met by these [marked](Self::mark_ineffective) faults.
    fn conditions(&self, faults: &[FaultRecord]) -> impl Iterator<Item = Condition> {
        let all = [
            self.reached(faults),
            self.scopes(faults),
            self.running(faults),
            self.syncs(faults),
            self.stall_sites(),
            self.possibly_elsewhere(faults),
        ];
        all.into_iter().filter(|condition| !condition.met)
    }

    /// Whether this fault slowed the disks of a server that writes its files but never syncs them, as NATS does for minutes.
    fn has_no_sync_to_delay(&self, fault: &FaultRecord) -> bool {
        let targets = targets(fault);
        fault.kind == FaultKind::SlowDisk.name()
            && targets.iter().any(|node| self.files_of(*node).next().is_some())
            && targets.iter().all(|node| self.missed_data(*node).is_none())
            && self.files.iter().all(|event| event.op != FileOp::Fsync)
    }

    /// No other run could delay a sync either, so this is a limit.
    fn syncs(&self, faults: &[FaultRecord]) -> Condition {
        let problem = faults.iter().any(|it| self.has_no_sync_to_delay(it));
        let problem = problem
            .then(|| "slow-disk is untested, because no node synced a file during the load".to_owned());
        Condition {
            required: false,
            ..condition("disk-syncs", "", problem.as_slice(), || {
                "omit the fault".to_owned()
            })
        }
    }

    /// If the user has requested stalls, and some program has code, they must have an effect.
    fn has_no_code_to_stall(&self, fault: &FaultRecord) -> bool {
        let excuses =
            |it: &Programs| !it.has_code || !it.unlocated.is_empty() && !self.plan.requests_stalls();
        fault.kind == FaultKind::Stall.name() && self.programs.is_some_and(excuses)
    }

    /// No other run could stall such a program either, so this is a limit, unless stalls are requested and none is possible.
    fn stall_sites(&self) -> Condition {
        let has_code = self.programs.is_none_or(|it| it.has_code);
        let extent = if has_code { "partly untested" } else { "untested" };
        let problem = self.programs.and_then(Programs::problem);
        let problem = problem.map(|it| format!("stall is {extent}, because {it}"));
        Condition {
            required: self.plan.requests_stalls() && !has_code,
            ..condition(STALL_SITES, "", problem.as_slice(), || Programs::FIX.to_owned())
        }
    }

    /// Each injected type needs one fault with an effect.
    fn reached(&self, faults: &[FaultRecord]) -> Condition {
        // The links of the clients, and each command of an existing cluster, are tested by no other variant.
        // So is a scope that the user requested, and the loss of a node's data.
        let requests = Request::split(&self.plan.faults.kinds, &self.plan.faults.variants);
        let is_requested = |scope: &Scope| requests.iter().any(|it| it.scope == Some(*scope));
        let type_of = |fault: &FaultRecord| {
            let is_action = self.plan.is_external() && fault.kind == FaultKind::Action.name();
            let scope = variant(fault).and_then(FaultSpec::scope);
            let erases_data = variant(fault).is_some_and(FaultSpec::erases_data);
            let distinction = (cuts_clients(fault), erases_data, scope.filter(is_requested));
            (
                fault.kind.clone(),
                is_action.then(|| fault.variant.clone()),
                distinction,
            )
        };
        let effective = faults.iter().filter(|it| {
            it.no_effect.is_none() || self.has_no_sync_to_delay(it) || self.has_no_code_to_stall(it)
        });
        let mut seen = BTreeSet::from_iter(effective.map(type_of));
        let idle = Vec::from_iter(faults.iter().filter(|it| seen.insert(type_of(it))));
        let problem = |fault: &&FaultRecord| {
            let scope = variant(fault).and_then(FaultSpec::scope);
            Some(format!(
                "{}{} had no effect, because {}",
                fault.kind,
                scope.map_or_else(String::new, |scope| format!("@{scope}")),
                fault.no_effect.as_ref()?
            ))
        };
        let problems = Vec::from_iter(idle.iter().filter_map(problem));
        condition(FAULTS_REACHED_SYSTEM, "", &problems, || {
            let fixes = BTreeSet::from_iter(idle.iter().map(|it| self.fix(it)));
            format!("{}; or omit the fault", Vec::from_iter(fixes).join("; "))
        })
    }

    /// Each scope of a schedule file needs a fault with an effect. The default schedule may select links that are
    /// only rarely in use, which is a limit.
    fn scopes(&self, faults: &[FaultRecord]) -> Condition {
        let scope = |fault: &FaultRecord| variant(fault)?.scope();
        let mut seen = BTreeSet::from_iter(
            faults
                .iter()
                .filter(|it| it.no_effect.is_none())
                .filter_map(scope),
        );
        seen.extend(self.plan.faults.variants.iter().filter_map(|it| it.scope()));
        let problem = |fault: &FaultRecord| {
            let scope = scope(fault).filter(|it| seen.insert(*it))?;
            Some(format!(
                "no fault of the scope {scope} had an effect, because {}",
                fault.no_effect.as_ref()?
            ))
        };
        let problems = Vec::from_iter(faults.iter().filter_map(problem));
        Condition {
            required: self.plan.options.schedule.is_some(),
            ..condition(SCOPES_REACHED, "", &problems, || {
                "use a scope with traffic, or longer faults".to_owned()
            })
        }
    }

    fn fix(&self, fault: &FaultRecord) -> &'static str {
        match is_of_disks(fault) {
            _ if self.plan.is_external() => {
                "make the [[fault]] act on the server's processes, and on the addresses that the nodes use for each other"
            }
            true if self.plan.spec().has_containers() => {
                "give each service a volume of its own at every directory with data, and a tmpfs for temporary files"
            }
            true => "make the server write and sync its files in its data directory, during the fault",
            _ if cuts_clients(fault) => {
                "target a node with clients; those in an exempt service count only if `workload-groups` lists it"
            }
            _ => "target nodes that are in use, with longer faults or a higher --rate",
        }
    }

    /// A server that gives up because of a fault may exit with status 0.
    fn running(&self, faults: &[FaultRecord]) -> Condition {
        let first_ns = faults.iter().map(|fault| fault.felt_ns().start).min();
        let exits = self.reach.exits_ns.iter();
        let late = exits.filter(|(_, at_ns)| first_ns.is_some_and(|first_ns| *at_ns > first_ns));
        let problems =
            late.map(|(node, _)| format!("{node} exited after the faults began, and did not come back"));
        condition(TARGETS_RUNNING, "", &Vec::from_iter(problems), || {
            format!(
                "if such a node is meant to exit, exempt it from faults; otherwise {}",
                see_node_logs(self.plan)
            )
        })
    }

    /// A node without a container can write anywhere. If it syncs its data directory, its other files are probably temporary.
    fn possibly_elsewhere(&self, faults: &[FaultRecord]) -> Condition {
        let problem = |node: Node| {
            let paths = self.data_off_disk(node);
            (self.has_synced(node) && !paths.is_empty())
                .then(|| format!("{node} also wrote {paths}, where disk faults have no effect"))
        };
        let applies = !self.uses_its_disk && !self.plan.spec().has_containers();
        let loses_power = |kind| applies && matches!(kind, FaultKind::Power | FaultKind::TornWrite);
        let nodes = all_targets(faults.iter().filter(|it| is_of(it, loses_power)));
        let advice = || "make the server keep its files in its data directory".to_owned();
        Condition {
            required: false,
            ..condition(
                DATA_ELSEWHERE,
                "",
                nodes
                    .into_iter()
                    .find_map(problem)
                    .or_else(|| self.missed_data_of(faults, true))
                    .as_slice(),
                advice,
            )
        }
    }

    fn files_of(&self, node: Node) -> impl Iterator<Item = &FileEvent> {
        self.files.iter().filter(move |event| event.node == node)
    }

    fn has_synced(&self, node: Node) -> bool {
        self.files_of(node).any(|event| event.op == FileOp::Fsync)
    }

    /// A list of the first files that a node wrote outside its disk, and that may hold data.
    fn data_off_disk(&self, node: Node) -> String {
        let data = self.reach.off_disk.iter().filter(|(of, _)| *of == node);
        let paths = data.take(LISTED_MAX).map(|(_, path)| path.as_str());
        Vec::from_iter(paths).join(", ")
    }
}
