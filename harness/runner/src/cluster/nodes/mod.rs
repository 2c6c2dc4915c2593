//! The cluster of a run: its network and its processes.

mod managed;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread;
use std::time::Duration;

use splitbrain_clock::real;
use splitbrain_consensus::NodeId;
use splitbrain_drivers::settings::Hosts;
use splitbrain_nemesis::disk::Mount;
use splitbrain_nemesis::network::Network;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::{NodeProcesses, NodeState, Nodes as _, RecordedExit, UnexpectedExit};
use splitbrain_systems::{NodeAddrs, NodePlan, Phase, SystemSpec, Task};

use super::deployment::{Deployment, Kind};
use super::groups::Group;
use super::{container, restarts, supervisor};
use crate::config::profile::Profile;
use crate::failure::{Failure, Result, host};
pub(super) use managed::{MANAGED, render};
use procfs::Current as _;
use splitbrain_drivers::SharedDriver;
use splitbrain_systems::TestedSystem;

/// Where fault-injecting disks are mounted. It is in the sandbox's own `/run`, so the host does not see them.
pub(super) const DISKS: &str = "/run/disks";
/// The interval of [`Cluster::watch_closely`].
const CLOSELY: Duration = Duration::from_millis(10);

/// All nodes of a run.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) kind: &'static Kind,
    pub(crate) deployment: Box<dyn Deployment>,
    network: Network,
    processes: NodeProcesses,
    /// The nodes that are exempt from faults. They are in none of the other fields.
    exempt: NodeProcesses,
    driver: SharedDriver,
    /// The commands to run when all nodes are ready, if supervisors start them.
    set_up: Option<Vec<Task>>,
    /// How long the timing of health checks may delay the start.
    pub(crate) health_wait: Duration,
    /// The system file with the variables of its templates, and the same for the new version of an upgrade.
    versions: Vec<(SystemSpec, Hosts)>,
    /// The plans of the supervised nodes, and the test commands.
    plans: Vec<NodePlan>,
    tests: Vec<(Phase, Task)>,
    /// The groups without clients.
    groups: Vec<Group>,
    /// How many nodes the driver talks to. The others belong to groups of a system file.
    with_clients: usize,
    /// The FUSE disks, each with the directory to which its contents are copied at the end.
    disks: Mutex<Vec<(Mount, PathBuf)>>,
    /// The data directory of each node that is subject to faults.
    data: Vec<PathBuf>,
    addrs: Vec<NodeAddrs>,
    /// The initial voters and observers.
    voters: Vec<NodeId>,
    observers: Vec<NodeId>,
    /// The run's directory.
    directory: PathBuf,
}

impl Cluster {
    /// A cluster of voters at these addresses. It has no processes, disks or plans yet.
    pub(super) fn new(
        kind: &'static Kind,
        deployment: Box<dyn Deployment>,
        driver: SharedDriver,
        addrs: Vec<NodeAddrs>,
        directory: &Path,
    ) -> Self {
        Self {
            kind,
            deployment,
            network: Network::external(addrs.len() as u16),
            processes: NodeProcesses::external(addrs.len() as u16),
            exempt: NodeProcesses::new(Vec::new()),
            driver,
            set_up: Some(Vec::new()),
            health_wait: Duration::ZERO,
            versions: Vec::new(),
            plans: Vec::new(),
            tests: Vec::new(),
            groups: Vec::new(),
            with_clients: addrs.len(),
            disks: Mutex::default(),
            data: Vec::new(),
            voters: addrs.iter().map(|at| at.id).collect(),
            observers: Vec::new(),
            addrs,
            directory: directory.to_owned(),
        }
    }

    /// Makes what an external system wrote at its first start durable, as it would be on a machine that was set up long ago.
    /// ZooKeeper does not sync its first snapshot, and does not start without one.
    ///
    /// # Errors
    /// [`Failure::Host`](crate::failure::Failure::Host) if a disk cannot be synced.
    pub(crate) fn settle(&self, system: &TestedSystem, start_time: Duration) -> Result<()> {
        let disks = self.disks.lock().unwrap_or_else(PoisonError::into_inner);
        for at in self.addrs.iter().take(disks.len().min(self.plans.len())) {
            container::layer::watch(at.id, start_time)
                .map_err(|error| host("watching the files of a node", &error))?;
        }
        for (node, ((mount, _), plan)) in (1..).map(Node).zip(disks.iter().zip(&self.plans)) {
            let rewritten = plan.files.iter().filter(|(.., once)| !once);
            let paths = rewritten
                .map(|(path, ..)| path.clone())
                .chain(self.log_paths(node)?);
            let paths = paths.filter_map(|path| Some(path.strip_prefix(&plan.data).ok()?.to_owned()));
            mount.disk().omit_from_losses(paths.collect());
        }
        let mut disks = disks.iter().filter(|_| !Profile::of(system).syncs_first_start);
        disks
            .try_for_each(|(mount, _)| mount.disk().settle())
            .map_err(|error| host("syncing a disk", &error))
    }

    /// How often the nodes have synced their FUSE disks since [`Self::settle`].
    pub(crate) fn syncs(&self) -> u64 {
        let disks = self.disks.lock().unwrap_or_else(PoisonError::into_inner);
        disks.iter().map(|(mount, _)| mount.disk().syncs()).sum()
    }

    /// Stores how `node` starts when it joins these members for the `generation`th time.
    pub(super) fn prepare_join(&self, node: Node, members: &[Node], generation: u32) -> std::io::Result<()> {
        let (id, members) = (
            NodeId(node.0),
            Vec::from_iter(members.iter().map(|it| NodeId(it.0))),
        );
        for ((spec, hosts), is_upgraded) in self.versions.iter().zip([false, true]) {
            let plan = spec.join_plan(hosts, id, &members, generation);
            let plan = plan.map_err(|error| std::io::Error::other(spec.explain(&error)))?;
            supervisor::prepare_later(id, &plan, generation, is_upgraded)?;
        }
        Ok(())
    }

    /// Kills the nodes that are subject to faults.
    ///
    /// # Errors
    /// [`Failure::Host`](crate::failure::Failure::Host) if one cannot be killed.
    pub(crate) fn kill_members(&self) -> Result<()> {
        let killed = self.processes.kill_all().1;
        killed.map_err(|error| host("killing the nodes", &error))
    }

    /// A node that has reached the limits of its FUSE disk.
    pub(crate) fn out_of_space(&self) -> Option<Node> {
        let has_overflowed = |node: &Node| {
            self.processes
                .disk(*node)
                .is_some_and(|disk| disk.has_overflowed())
        };
        self.processes.nodes().into_iter().find(has_overflowed)
    }

    pub(crate) fn data_directories(&self) -> &[PathBuf] {
        &self.data
    }

    /// Copies the contents of the FUSE disks to the run's directory, and unmounts them. The nodes must have been killed.
    ///
    /// # Errors
    /// [`Failure::Host`](crate::failure::Failure::Host) if something cannot be copied.
    pub(crate) fn keep_data(&self) -> Result<()> {
        let mut disks = self.disks.lock().unwrap_or_else(PoisonError::into_inner);
        let kept = disks.drain(..).map(|(mount, to)| mount.end(&to));
        // Try all, and report the first failure.
        let kept: Vec<_> = kept.collect();
        kept.into_iter()
            .collect::<std::result::Result<(), _>>()
            .map_err(|error| host("saving the data of the nodes", &error))?;
        container::save(&self.directory).map_err(|error| host("saving the volumes", &error))
    }

    /// The nodes that have crashed.
    ///
    /// # Errors
    /// [`Failure::Host`](crate::failure::Failure::Host) if their state cannot be read.
    pub(crate) fn deaths(&self) -> Result<Vec<UnexpectedExit>> {
        (self.processes.unexpected_exits())
            .and_then(|deaths| Ok([deaths, self.exempt.unexpected_exits()?].concat()))
            .map_err(|error| host("watching the nodes", &error))
    }

    /// The exits that were not crashes.
    pub(crate) fn exits(&self) -> Vec<RecordedExit> {
        [self.processes.exits(), self.exempt.exits()].concat()
    }

    /// Checks the nodes' processes frequently until the returned value is dropped. A server behind a wrapper script may fail within
    /// milliseconds of its start, and its exit status is lost unless it was seen before the script collects it.
    ///
    /// # Errors
    /// [`Failure::Host`](crate::failure::Failure::Host) if no thread can be started.
    pub(crate) fn watch_closely(self: &Arc<Self>) -> Result<mpsc::Sender<()>> {
        let ((stop, stopped), cluster) = (mpsc::channel(), Arc::clone(self));
        let watcher = thread::Builder::new()
            .name("processes".to_owned())
            .spawn(move || {
                let mut earlier = [None; 2];
                while stopped.recv_timeout(real(CLOSELY)) == Err(mpsc::RecvTimeoutError::Timeout) {
                    // Only new processes are urgent, because the kernel keeps the status of those that were seen. They are
                    // inspected twice, because a fork may not have executed its program yet.
                    let newest = procfs::LoadAverage::current().ok().map(|it| it.latest_pid);
                    if newest.is_none() || newest != earlier[0] {
                        // The run repeats this check, and reports any error then.
                        let _ = cluster.deaths();
                    }
                    earlier = [earlier[1], newest];
                }
            });
        watcher
            .map(|_| stop)
            .map_err(|error| host("watching the nodes", &error))
    }

    /// The driver, with the settings of the system's file.
    pub(crate) fn driver(&self) -> &SharedDriver {
        &self.driver
    }

    /// The commands to run when all nodes are ready, if supervisors start them.
    pub(crate) fn set_up(&self) -> Option<&[Task]> {
        self.set_up.as_deref()
    }

    /// The variables of the templates of a system file.
    pub(crate) fn hosts(&self) -> Option<&Hosts> {
        self.versions.first().map(|(_, hosts)| hosts)
    }

    /// The supervised nodes that are not ready, and what each waits for.
    pub(crate) fn pending(&self) -> Vec<(Node, String)> {
        (self.all_nodes().into_iter())
            .filter(|node| self.kind.is_sandboxed && !self.is_corrupted(*node))
            .filter_map(|node| Some((node, supervisor::pending(NodeId(node.0))?)))
            .collect()
    }

    /// Why nodes that are subject to faults have not recovered from a restart, a sentence each.
    pub(crate) fn restarting(&self) -> Vec<String> {
        let problem = |at: &NodeAddrs| {
            Some(format!(
                "on {}, {}",
                self.label(node_of(at)),
                restarts::problem(at.id).filter(|_| !self.is_corrupted(node_of(at)))?
            ))
        };
        self.set_up
            .iter()
            .flat_map(|_| self.addrs.iter().filter_map(problem))
            .collect()
    }

    /// All nodes, including those that are exempt from faults.
    pub(crate) fn all_nodes(&self) -> Vec<Node> {
        [self.processes.nodes(), self.exempt.nodes()].concat()
    }

    pub(crate) fn has_faults(&self, node: Node) -> bool {
        node.index() < self.addrs.len()
    }

    /// The first process of a node, if it is running or paused.
    pub(crate) fn pid(&self, node: Node) -> Option<u32> {
        match if self.has_faults(node) {
            &self.processes
        } else {
            &self.exempt
        }
        .state(node)
        {
            Ok(NodeState::Running { pid } | NodeState::Paused { pid }) => Some(pid),
            _ => None,
        }
    }

    /// The name of a node, with its host name if that differs, or else with its group if it has no clients.
    pub(crate) fn label(&self, node: Node) -> String {
        let plan = self
            .plans
            .get(node.index())
            .filter(|plan| plan.hostname() != plan.name);
        let group = || self.groups.iter().find(|group| group.contains(node));
        match plan.map(NodePlan::hostname).or_else(|| Some(&group()?.name)) {
            Some(name) => format!("{node} ({name})"),
            None => node.to_string(),
        }
    }

    /// The groups without clients.
    pub(crate) fn groups(&self) -> &[Group] {
        &self.groups
    }

    /// The files that `logs` names for a node.
    ///
    /// # Errors
    /// [`Failure::Usage`] if a template is invalid.
    pub(crate) fn log_paths(&self, node: Node) -> Result<Vec<PathBuf>> {
        let own = self
            .versions
            .first()
            .and_then(|(spec, hosts)| Some(spec.log_paths(hosts.0.get(node.index())?)));
        let own = own.transpose().map_err(|error| Failure::Usage(error.message))?;
        let included = self.groups.iter().flat_map(|group| &group.logs);
        let included = included
            .filter(|(owner, _)| *owner == node)
            .map(|(_, path)| path.clone());
        Ok(own.into_iter().flatten().chain(included).collect())
    }

    /// Makes the nodes that get no status requests repeat their readiness checks, which alone show whether they have recovered.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub(crate) fn recheck_readiness(&self) -> std::io::Result<()> {
        let unpolled = self.groups.iter().filter(|group| group.driver.is_none());
        let mut nodes = unpolled
            .flat_map(|group| &group.addrs)
            .filter(|at| self.has_faults(node_of(at)));
        nodes.try_for_each(|at| supervisor::recheck(at.id))
    }

    /// What the supervisor of each node executes.
    pub(crate) fn plans(&self) -> &[NodePlan] {
        &self.plans
    }

    /// The test commands of the system's file.
    pub(crate) fn tests(&self) -> &[(Phase, Task)] {
        &self.tests
    }

    /// The nodes that the driver talks to.
    pub(crate) fn with_clients(&self) -> &[NodeAddrs] {
        &self.addrs[..self.with_clients]
    }

    /// The same without spare nodes.
    pub(crate) fn initial_members(&self) -> &[NodeAddrs] {
        &self.addrs[..self.with_clients.min(self.voters.len() + self.observers.len())]
    }

    /// The run's directory.
    #[must_use]
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// The network.
    #[must_use]
    pub(crate) fn network(&self) -> &Network {
        &self.network
    }

    /// The processes.
    #[must_use]
    pub(crate) fn processes(&self) -> &NodeProcesses {
        &self.processes
    }

    /// The initial voters.
    #[must_use]
    pub(crate) fn voters(&self) -> &[NodeId] {
        &self.voters
    }

    /// The initial observers.
    #[must_use]
    pub(crate) fn observers(&self) -> &[NodeId] {
        &self.observers
    }

    /// Where the nodes listen, in their order.
    #[must_use]
    pub(crate) fn addrs(&self) -> &[NodeAddrs] {
        &self.addrs
    }
}

/// The node that has these addresses.
pub(crate) fn node_of(addrs: &NodeAddrs) -> Node {
    Node(addrs.id.0)
}
