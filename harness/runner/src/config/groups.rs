//! The groups of a plan's cluster, and the checks of the scopes and triggers that name them.

use std::collections::BTreeSet;

use splitbrain_drivers::settings::SettingError;
use splitbrain_drivers::{Configured, Driver};
use splitbrain_nemesis::groups::NodeGroup;
use splitbrain_nemesis::node::{Node, NodeSet};
use splitbrain_nemesis::schedule::{FaultSpec, Request, Schedule, ScheduledFault, Scope};
use splitbrain_reports::results::{GroupRecord, NemesisEvent};
use splitbrain_systems::{GroupPlan, Site, SystemSpec};

use super::fault_names::ChosenFaults;
use super::plan::Plan;
use super::time_scale::TimeScale;
use crate::failure::{Failure, Result};
use crate::names;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_nemesis::schedule::Name;

/// Pairs of groups, by their positions.
type Links = BTreeSet<(usize, usize)>;

impl Plan {
    /// Each group with its nodes, including the exempt ones. The first has the nodes with clients.
    #[must_use]
    pub fn node_groups(&self) -> Vec<NodeGroup> {
        let all = self.all_nodes().len() as u16;
        let spec = self.spec();
        let groups = spec
            .node_groups(all.saturating_sub(spec.group_nodes(true)))
            .into_iter();
        let group = |(name, ids): (&str, Vec<_>)| {
            // In a scope, that word means the clients themselves.
            let name = if name == "clients" { "clients-group" } else { name };
            NodeGroup::new(name, ids.iter().map(node).collect())
        };
        groups.map(group).collect()
    }

    /// Whether its nodes with clients have no leader and rely on other groups, so that a request has several steps.
    pub(crate) fn is_application(&self) -> bool {
        self.node_groups().len() > 1 && self.system().is_ok_and(|system| !system.properties().has_leader)
    }

    /// Whether a fault removes the leader of its nodes with clients.
    pub(crate) fn removes_client_leader(&self, fault: &ScheduledFault) -> bool {
        let is_of_first = |scope| scope == Scope::group(&self.node_groups()[0].name);
        fault.removes_own_leader() && fault.variant.scope().is_none_or(is_of_first)
    }

    /// Whether a run observes which groups communicate. That needs iptables, which a run without network faults may lack.
    pub(crate) fn counts_packets(&self) -> bool {
        self.faults.kinds.iter().any(|kind| kind.strikes_the_network())
    }

    /// The groups for the results, which list no sole group. `links` are the pairs that exchanged packets.
    pub(crate) fn group_records(&self, links: &[(String, String)]) -> Vec<GroupRecord> {
        let groups = Some(self.node_groups()).filter(|groups| groups.len() > 1);
        let names = |nodes: &[Node]| nodes.iter().map(|node| node.name(self.first_node())).collect();
        let with_nodes = groups
            .into_iter()
            .flatten()
            .filter(|group| !group.nodes.is_empty());
        let record = |group: NodeGroup| {
            let directions = links.iter().flat_map(|(a, b)| [(a, b), (b, a)]);
            let peers = directions
                .filter(|(own, _)| **own == group.name)
                .map(|(_, peer)| peer.clone());
            let mut record = GroupRecord::new(group.name.clone(), names(&group.nodes));
            record.peers = BTreeSet::from_iter(peers).into_iter().collect();
            record
        };
        with_nodes.map(record).collect()
    }

    /// The episodes of the default schedule that have each of these `faults` once, given the groups that an earlier run `observed`.
    ///
    /// # Errors
    /// [`Failure::Usage`] if a fault is impossible in this cluster.
    pub fn first_pass(&self, faults: &ChosenFaults, seed: u64, observed: &[GroupRecord]) -> Result<Schedule> {
        let mut plan = self.clone();
        let parts = plan.draft();
        (parts.faults.kinds, parts.faults.variants, parts.seed) =
            (faults.kinds.clone(), faults.variants.clone(), seed);
        requested_variants(&plan)?;
        let links = observed
            .iter()
            .flat_map(|group| group.peers.iter().map(|peer| (group.name.clone(), peer.clone())));
        let traffic = (!observed.is_empty()).then(|| Traffic {
            links: Some(links.collect()),
            completed: Vec::new(),
        });
        super::sequence::schedule(&plan, &TimeScale::of(self)?, (None, 0), traffic.as_ref())
            .map(Schedule::without_waits)
    }

    /// The groups that are subject to faults, with their roles and processes.
    ///
    /// # Errors
    /// [`Failure::Usage`] if the system file is invalid.
    pub fn fault_groups(&self) -> Result<Vec<NodeGroup>> {
        let (mut groups, count) = (self.node_groups(), self.all_nodes().len());
        groups.retain(|group| group.nodes.first().is_some_and(|node| node.index() < count));
        groups[0].has_leader = self.system()?.properties().has_leader;
        for rendered in self.sample_groups()? {
            let Some(group) = groups.iter_mut().find(|group| group.name == rendered.name) else {
                continue;
            };
            group.has_leader |=
                driver(self, &rendered, "/".as_ref())?.is_some_and(|(_, has_leader)| has_leader);
            group.processes = rendered.processes;
        }
        Ok(groups)
    }

    /// The names of the groups that no fault affects. This omits a suite's workloads, whose links have faults, and init
    /// jobs, which exit before the load.
    #[must_use]
    pub fn exempt_groups(&self) -> Vec<String> {
        let spec = self.spec();
        let (count, options) = (self.all_nodes().len(), Vec::from_iter(self.settings.clone()));
        // Starting the cluster reports an invalid list of workloads.
        let workloads = spec.workload_nodes(count as u16, &options).unwrap_or_default();
        let is_exempt = |node: &Node| node.index() >= count && !workloads.contains(&node.0);
        let is_job = |name: &str| {
            let processes = spec
                .processes
                .iter()
                .filter(|it| it.group.as_deref() == Some(name));
            processes.map(|it| it.oneshot).min() == Some(true)
        };
        let mut groups = self.node_groups();
        groups.retain(|group| group.nodes.iter().any(is_exempt) && !is_job(&group.name));
        groups.into_iter().map(|group| group.name.to_string()).collect()
    }

    /// The events without the roles in the groups that have no clients, whose terms are unrelated to those of the first.
    pub(crate) fn without_other_groups(&self, events: &[NemesisEvent]) -> Vec<NemesisEvent> {
        let others = self
            .node_groups()
            .into_iter()
            .skip(1)
            .flat_map(|group| group.nodes);
        let others = Vec::from_iter(others.map(|node| node.name(self.first_node())));
        let is_other = |event: &&NemesisEvent| matches!(event, NemesisEvent::Node { node, .. } | NemesisEvent::Seen { node, .. } if others.contains(node));
        events.iter().filter(|event| !is_other(event)).cloned().collect()
    }

    /// The plans of its groups for a cluster that never starts.
    pub(crate) fn sample_groups(&self) -> Result<Vec<GroupPlan>> {
        let spec = self.spec();
        if spec.processes.is_empty() {
            return Ok(Vec::new());
        }
        let (options, prefix) = (Vec::from_iter(self.settings.clone()), spec.package_directory());
        let site = Site::sample(self.layout().voters as u16, &options, prefix.as_deref());
        let plans = spec.group_plans(&site, false);
        plans.map_err(|error| Failure::Usage(spec.explain(&error)))
    }

    /// The groups that the default schedule covers, and the pairs of them that communicate. Until a run has observed that,
    /// each group is assumed to communicate with itself and with the first.
    pub(super) fn covered_groups(&self, traffic: Option<&Traffic>) -> Result<(Vec<NodeGroup>, Links)> {
        let mut groups = self.fault_groups()?;
        groups.retain(|group| traffic.is_none_or(|it| !it.completed.contains(&group.name)));
        let Some(links) = traffic.and_then(|it| it.links.as_ref()) else {
            let has_links =
                |(first, second): &(usize, usize)| first != second || groups[*first].nodes.len() > 1;
            let links = (0..groups.len()).flat_map(|index| [(0, index), (index, index)]);
            let links = links.filter(has_links).collect();
            return Ok((groups, links));
        };
        let index = |name: &String| groups.iter().position(|group| group.name == *name);
        let links = links
            .iter()
            .filter_map(|(first, second)| index(first).zip(index(second)));
        let links = links
            .map(|(first, second)| (first.min(second), first.max(second)))
            .collect();
        Ok((groups, links))
    }
}

/// What a run observed of its groups before the first fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Traffic {
    /// The pairs of groups that exchanged packets, if the run counts them.
    pub(crate) links: Option<Vec<(String, String)>>,
    /// The groups without clients in which a node had exited for good.
    pub(crate) completed: Vec<String>,
}

pub(crate) fn node(id: &splitbrain_consensus::NodeId) -> Node {
    Node(id.0)
}

/// The driver of a group, if it has its own, and whether it reports a leader.
pub(crate) fn driver(
    plan: &Plan,
    group: &GroupPlan,
    logs: &std::path::Path,
) -> Result<Option<(Configured, bool)>> {
    let (Some(name), spec) = (group.driver(), plan.spec()) else {
        return Ok(None);
    };
    let invalid = |error: &dyn std::fmt::Display| invalid_group(spec, &group.name, error);
    let plain = names::find("driver", name, plan.registry().drivers(), |driver| driver.name());
    let plain: &'static dyn Driver = *plain.map_err(|error| invalid(&error))?;
    group
        .configure(plain, logs)
        .map(Some)
        .map_err(|error| invalid(&error))
}

fn invalid_group(spec: &SystemSpec, name: &str, error: &dyn std::fmt::Display) -> Failure {
    let message = format!("in the `client` of the group {name}: {error}");
    Failure::Usage(spec.explain(&SettingError::at(&["group"], message)))
}

/// The scoped and other variants that a plan requests by name, each with its scope.
///
/// # Errors
/// [`Failure::Usage`] if one is impossible in its scope.
pub(super) fn requested_variants(plan: &Plan) -> Result<Vec<FaultSpec>> {
    let (groups, mut variants) = (plan.fault_groups()?, Vec::new());
    for request in Request::split(&plan.faults.kinds, &plan.faults.variants) {
        if request.scope.is_some() && plan.is_external() {
            return Err(Failure::Usage(NO_SCOPES.to_owned()));
        }
        // Without a scope, the leader is that of the first group. In a system without any leader, it is a random node.
        let has_leader = groups.iter().any(|group| group.has_leader);
        let unscoped = request
            .variants
            .iter()
            .filter(|it| request.scope.is_none() && it.aims_at_leader());
        for variant in unscoped.filter(|it| !groups[0].has_leader && (has_leader || it.erases_data())) {
            let checked = variant.within(Scope::group(&groups[0].name)).check_scope(&groups);
            let name = format!("{}:{}", variant.kind(), variant.name());
            checked.map_err(|problem| Failure::Usage(format!("{name} is impossible: {problem}")))?;
        }
        for kind in &request.kinds {
            variants.extend(request.scoped(*kind, &groups).map_err(Failure::Usage)?);
        }
    }
    Ok(variants)
}

const NO_SCOPES: &str = "an existing cluster has only the faults of its file; omit the scope or the variant";

/// Checks the scopes of a schedule, and the variants that erase data.
pub(super) fn check_schedule(plan: &Plan, schedule: &Schedule) -> Result<()> {
    let (groups, early_wipes) = (plan.fault_groups()?, early_wipes(schedule));
    for (index, fault) in schedule.events.iter().enumerate() {
        let variant = fault.variant;
        let invalid = |problem: &str| {
            Failure::Usage(format!("fault {} ({variant}) is impossible: {problem}", fault.id))
        };
        if plan.is_external() && (variant.scope().is_some() || variant.erases_data()) {
            return Err(invalid(NO_SCOPES));
        }
        variant
            .check_scope(&groups)
            .map_err(|problem| invalid(&problem))?;
        if variant.erases_data() && fault.nodes.len() > 1 {
            return Err(invalid("it erases one node at a time; write a fault for each"));
        }
        if early_wipes.contains(&index) {
            return Err(invalid(
                "the node of the previous wipe cannot recover before it; leave a time without faults between them",
            ));
        }
        let is_in_scope = |node: &&Node| {
            let has_node = |name: Name| {
                groups
                    .iter()
                    .any(|it| *it.name == *name && it.nodes.contains(node))
            };
            match variant.scope() {
                Some(Scope::Group(name) | Scope::Process(name, _) | Scope::Clients(Some(name))) => {
                    has_node(name)
                }
                Some(Scope::Links(first, second)) => has_node(first) || has_node(second),
                Some(_) => groups[0].nodes.contains(node),
                None => true,
            }
        };
        if let Some(node) = fault.nodes.iter().find(|node| !is_in_scope(node)) {
            return Err(invalid(&format!(
                "{node} is outside its scope; name other nodes, or omit the scope"
            )));
        }
    }
    Ok(())
}

/// The positions of the wipes that follow another one without a time between them at which no fault is active. Only then does a
/// run wait for the data to be restored.
fn early_wipes(schedule: &Schedule) -> Vec<usize> {
    let (mut end_ms, mut has_wipe, mut early) = (0, false, Vec::new());
    let mut faults = Vec::from_iter(schedule.events.iter().enumerate());
    faults.sort_by_key(|(_, fault)| fault.start_ms);
    for (index, fault) in faults {
        has_wipe &= fault.start_ms <= end_ms;
        if fault.variant.erases_data() && std::mem::replace(&mut has_wipe, true) {
            early.push(index);
        }
        end_ms = end_ms.max(fault.stop_ms);
    }
    early
}

/// Gives the faults of a schedule with fixed times the requested variants in turn, if any of their type has a scope or erases data.
/// Such a schedule is generated for the types alone.
pub(super) fn assign_variants(plan: &Plan, schedule: &mut Schedule) -> Result<()> {
    let (requested, requests) = (
        requested_variants(plan)?,
        Request::split(&plan.faults.kinds, &plan.faults.variants),
    );
    for kind in plan.faults.kinds.iter().filter(|kind| is_assigned(plan, **kind)) {
        let is_whole = |it: &Request| {
            it.scope.is_none() && it.kinds.contains(kind) && it.variants.iter().all(|it| it.kind() != *kind)
        };
        let named = requested
            .iter()
            .filter(|it| it.kind() == *kind)
            .copied()
            .map(Some);
        let mut turns = Vec::from_iter(named.chain(requests.iter().any(is_whole).then_some(None)));
        // A short run has few faults, so each seed begins with another variant.
        let first = (plan.seed % turns.len() as u64) as usize;
        turns.rotate_left(first);
        let faults = schedule.events.iter_mut().filter(|it| it.variant.kind() == *kind);
        for (fault, variant) in faults.zip(turns.iter().cycle()) {
            if let Some(variant) = variant {
                (fault.variant, fault.alone) = (*variant, false);
                fault.nodes.clear();
            }
        }
    }
    for index in early_wipes(schedule) {
        let (variant, kill) = (
            &mut schedule.events[index].variant,
            FaultKind::Kill.at(NodeSet::One),
        );
        *variant = variant.scope().map_or(kill, |scope| kill.within(scope));
    }
    Ok(())
}

/// Whether [`assign_variants`] determines the variants of this type.
pub(super) fn is_assigned(plan: &Plan, kind: FaultKind) -> bool {
    let mut variants = plan.faults.variants.iter().filter(|it| it.kind() == kind);
    variants.any(|it| it.scope().is_some() || it.erases_data())
}
