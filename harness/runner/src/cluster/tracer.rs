//! The tracer that stalls threads, holds those that wait for a slow disk, and records coverage.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use splitbrain_nemesis::network::Namespace;
use splitbrain_nemesis::process::Nodes as _;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_stall::{Coverage, Server, Settings, Tracer};

use super::nodes::Cluster;
use crate::config::plan::Plan;
use crate::failure::{Failure, Result, host};
use crate::recording::Programs;

/// It is in the sandbox's own `/run`, and exists only if the run has a tracer.
const SOCKET: &str = "/run/tracer";

impl Plan {
    /// Whether its stalls come from a schedule or from their name in `--nemesis`, and not from `all`.
    pub(crate) fn requests_stalls(&self) -> bool {
        self.options.schedule.is_some() || FaultKind::Stall.is_named_in(&self.options.nemesis)
    }
}

/// The socket of the tracer, if the run needs one. Call this in the sandbox, before any thread is started.
pub(crate) fn bind(plan: &Plan) -> Result<Option<Server>> {
    // A slow disk also works without one, but then blocks writes during a sync.
    let helps =
        || plan.has_fault(|it| it == FaultKind::SlowDisk) && splitbrain_clock::probe_tracing().is_ok();
    let server = (plan.coverage || plan.has_fault(|it| it == FaultKind::Stall) || helps())
        .then(|| Server::bind(Path::new(SOCKET)));
    server
        .transpose()
        .map_err(|error| host("creating the socket of the tracer", &error))
}

/// Whether the first program of each node is the harness's own, and only starts the others.
pub(super) fn has_supervisor(plan: &Plan) -> bool {
    !plan.spec().processes.is_empty() || plan.maelstrom().is_some()
}

/// The tracer of the node with this namespace, if the run has one.
pub(super) fn register(plan: &Plan, namespace: &Namespace) -> Result<Option<Tracer>> {
    let settings = Settings {
        has_supervisor: has_supervisor(plan),
        has_stalls: plan.has_fault(|it| it == FaultKind::Stall),
        records_coverage: plan.coverage,
    };
    let register = || Tracer::register(Path::new(SOCKET), namespace.number()?, settings);
    Path::new(SOCKET)
        .exists()
        .then(register)
        .transpose()
        .map_err(|error| failed(&error))
}

fn failed(error: &io::Error) -> Failure {
    host("asking the tracer", error)
}

fn tracers(cluster: &Cluster) -> impl Iterator<Item = Tracer> {
    let nodes = cluster.processes();
    nodes.nodes().into_iter().filter_map(|node| nodes.tracer(node))
}

/// Locates the code of the programs that the cluster has started, if the run has stalls.
///
/// # Errors
/// [`Failure::Input`] if the schedule names an unknown site, or `--nemesis` names `stall` and nothing can be stalled.
pub(crate) fn locate(plan: &Plan, cluster: &Cluster) -> Result<Option<Programs>> {
    let faults = &plan.faults.schedule.events;
    if faults.iter().all(|it| it.variant.kind() != FaultKind::Stall) {
        return Ok(None);
    }
    let mut unknown = BTreeSet::from_iter(faults.iter().flat_map(|it| it.stalls.sites.clone()));
    let (sites, mut programs) = (Vec::from_iter(unknown.clone()), Programs::default());
    for tracer in tracers(cluster) {
        let report = tracer.examine(&sites).map_err(|error| failed(&error))?;
        unknown.retain(|site| !report.found.contains(site));
        programs.has_code |= report.has_code;
        programs.unlocated.extend(report.unlocated);
    }
    if !programs.has_code && (!sites.is_empty() || FaultKind::Stall.is_named_in(&plan.options.nemesis)) {
        return Err(Failure::Input(format!(
            "the fault stall is impossible, because {}; {}, or omit the fault",
            programs.problem().unwrap_or_default(),
            Programs::FIX
        )));
    }
    match unknown.first() {
        Some(site) => Err(Failure::Input(format!(
            "no native program of the nodes has the site `{site}`; name a function or a line that has a call. A run with \
             `--nemesis stall` lists such sites in its event log"
        ))),
        None => Ok(Some(programs)),
    }
}

/// The functions that the nodes have reached, if `--coverage` requests them.
pub(crate) fn coverage(plan: &Plan, cluster: &Cluster) -> Result<Option<Coverage>> {
    let tracer = tracers(cluster).next().filter(|_| plan.coverage);
    tracer
        .map(|it| it.coverage())
        .transpose()
        .map_err(|error| failed(&error))
}
