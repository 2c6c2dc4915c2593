//! The cluster of a run: its network and its processes.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread;
use std::time::Duration;

use splitbrain_clock::real;
use splitbrain_consensus::NodeId;
use splitbrain_drivers::Driver;
use splitbrain_drivers::settings::Hosts;
use splitbrain_nemesis::data::DataDirectory;
use splitbrain_nemesis::disk::{Model, Mount};
use splitbrain_nemesis::facility::Facility;
use splitbrain_nemesis::network::{Network, address};
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::{Death, LogFiles, NodeProcess, NodeProcesses, NodeState, Nodes as _};
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_systems::{
    CLIENT_PORT, Clocks, Definition, NodeAddrs, NodePlan, NodeSpec, Phase, Plan, Site, System, SystemFile,
    Task,
};

use super::clocks::{self, CLOCKS};
use super::external::External;
use super::{
    certificates, container, exec, host_names, maelstrom, reach, reconfiguration, restarts, sdk, supervisor,
};
use crate::config::catalog;
use crate::config::minority::corruptible_nodes;
use crate::config::test_file::Test;
use crate::config::upgrade::{check_programs, upgraded};
use crate::failure::{Failure, Result, host};
use crate::fetch;
use crate::store::RunFolder;

/// This very program, also where its file was replaced meanwhile.
const THIS_PROGRAM: &str = "/proc/self/exe";
/// Where disks are mounted that can fail: in the sandbox's own `/run` as well, so that nothing is seen of them outside.
pub(super) const DISKS: &str = "/run/disks";
/// The name of a node's data directory.
const DATA: &str = "data";
/// What nodes log: everything that explains a death, nothing of each request.
const NODE_LOG: &str = "info";

/// The interval of [`Cluster::watch_closely`].
const CLOSELY: Duration = Duration::from_millis(10);

/// All nodes of a run, each in a network namespace of its own.
#[derive(Debug)]
pub(crate) struct Cluster {
    network: Network,
    processes: NodeProcesses,
    /// The nodes that are exempt from faults. They are in none of the other fields.
    exempt: NodeProcesses,
    driver: &'static dyn Driver,
    /// The commands to run when all nodes are ready, if supervisors start them.
    set_up: Option<Vec<Task>>,
    /// How long the timing of health checks may delay the start.
    pub(crate) health_wait: Duration,
    /// The variables of the templates of a system file.
    hosts: Option<Hosts>,
    /// The definition and those variables, and the same for the new version of an upgrade.
    versions: Vec<(&'static Definition, Hosts)>,
    /// The plans of the supervised nodes, and the test commands.
    plans: Vec<NodePlan>,
    tests: Vec<(Phase, Task)>,
    /// How many nodes the driver talks to. The others belong to groups of a system file.
    with_clients: usize,
    /// The disks of the nodes, where faults need them, each with the folder for what is on it in the end.
    disks: Mutex<Vec<(Mount, PathBuf)>>,
    /// The data directory of each node that is subject to faults.
    data: Vec<PathBuf>,
    addrs: Vec<NodeAddrs>,
    /// Who has a vote at first, and who belongs to the cluster without one.
    voters: Vec<NodeId>,
    observers: Vec<NodeId>,
    /// The folder of the run, on the disk that the nodes use where no fault needs another.
    folder: PathBuf,
    /// Set if the nodes run outside the sandbox.
    external: Option<External>,
}

impl Cluster {
    /// Builds the network and prepares the processes; starts nothing. To be called inside of the sandbox.
    ///
    /// # Errors
    /// [`Failure::Host`] if the host refuses something.
    pub(crate) fn build(test: &Test, system: &dyn System, folder: &RunFolder) -> Result<Self> {
        if test.is_external() {
            return Self::connect(test, folder.path());
        }
        // This process runs no other cluster.
        Node::display_from(test.first_node());
        let count = u16::try_from(test.all_nodes().len()).unwrap_or(u16::MAX);
        let file = system.properties().file;
        let network = Network::with_exempt(count, file.map_or(0, |file| file.group_nodes(false)));
        let network = network.map_err(|error| host("creating the network", &error))?;
        let options: Vec<_> = test.options.clone().into_iter().collect();
        let workloads = file.map(|file| {
            file.workload_nodes(count, &options)
                .map_err(|error| Failure::Usage(file.explain(&error)))
        });
        let network =
            network.with_workloads(workloads.transpose()?.into_iter().flatten().map(Node).collect());
        let polled = match test.is_driverless() {
            true => Vec::new(),
            false => Node::range(count - file.map_or(0, |file| file.group_nodes(true))),
        };
        let follow_leader = test.system()?.properties().driver.connects_to_leader();
        let network = network.with_clients(&reach::nodes_with_clients(test, follow_leader), &polled);
        let all = Node::range(count + file.map_or(0, |file| file.group_nodes(false)));
        // A file system of our own costs time: where no fault needs it, the nodes use the host's.
        let needs_disks = test.schedule.needs(Facility::Disks);
        let has_disk = |node: Node| needs_disks && node.0 <= count;
        let data_of = |node: Node| match has_disk(node) {
            true => Path::new(DISKS).join(node.to_string()).join(DATA),
            false if file.is_some_and(SystemFile::has_containers) => {
                Path::new(container::DATA).join(node.to_string())
            }
            false => folder.node(&node.to_string()).join(DATA),
        };
        let (mut driver, mut port, mut set_up) = (system.properties().driver, CLIENT_PORT, None);
        let (mut hosts, mut health_wait) = (None, Duration::ZERO);
        let (mut plans, mut tests, mut versions) = (Vec::new(), Vec::new(), Vec::new());
        if let Some(file) = file.filter(|file| file.has_suite()) {
            tests = plan(file, test, folder, &data_of)?.tests;
            let mut places = all.iter().map(|node| Some(node.0)).chain([None]);
            places
                .try_for_each(|node| sdk::create(&exec::state_of(node)))
                .map_err(|error| host("preparing a node", &error))?;
        }
        if let Some(file) = file.filter(|file| file.client.is_some() || !file.processes.is_empty()) {
            let mut plan = plan(file, test, folder, &data_of)?;
            health_wait = container::prepare(&mut plan.nodes, count.into(), false)?;
            container::connect(&plan.nodes, &network)?;
            host_names::publish(&all, &plan.nodes).map_err(|error| host("mounting /etc/hosts", &error))?;
            for (id, node) in (1..).map(NodeId).zip(&plan.nodes) {
                supervisor::prepare(id, node).map_err(|error| host("preparing a node", &error))?;
            }
            certificates::create(&plan.nodes).map_err(|error| host("creating certificates", &error))?;
            set_up = (!plan.nodes.is_empty()).then_some(plan.after_start);
            plans = plan.nodes;
            port = match set_up {
                Some(_) => plan.driver.port(),
                None => plan.driver.stated_port().unwrap_or(CLIENT_PORT),
            };
            // Clients hold it for as long as the run, which is this process.
            driver = Box::leak(Box::new(plan.driver));
            versions.extend(test.system()?.definition().map(|it| (it, plan.hosts.clone())));
            hosts = Some(plan.hosts);
            let exit_status = system.definition().map_or(0, Definition::member_exit_status);
            for node in Node::range(count)
                .into_iter()
                .filter(|_| test.schedule.spares() > 0)
            {
                reconfiguration::prepare(node, node.index() >= test.nodes.len(), exit_status)
                    .map_err(|error| host("preparing a node", &error))?;
            }
        }
        let upgrade = upgraded(test)?;
        if let Some((new, file)) = upgrade
            .as_ref()
            .and_then(|new| Some((new, new.system().ok()?.properties().file?)))
        {
            let Plan { mut nodes, hosts, .. } = plan(file, new, folder, &data_of)?;
            versions.extend(new.system()?.definition().map(|it| (it, hosts)));
            container::prepare(&mut nodes, count.into(), true)?;
            for (id, node) in (1..).map(NodeId).zip(&nodes) {
                check_programs(node)?;
                supervisor::prepare_later(id, node, 0, true)
                    .map_err(|error| host("preparing a node", &error))?;
            }
        }
        let mut addrs: Vec<NodeAddrs> = (network.nodes().iter())
            .map(|node| NodeAddrs::at(NodeId(node.0), IpAddr::V4(network.address(*node))))
            .collect();
        addrs.iter_mut().for_each(|addrs| addrs.client.set_port(port));
        let ids = |addrs: &[NodeAddrs]| addrs.iter().map(|addrs| addrs.id).collect::<Vec<_>>();
        let (voters, others) = addrs.split_at(test.layout().voters);
        let (voters, observers) = (ids(voters), ids(&others[..test.observers]));
        std::fs::create_dir_all(CLOCKS).map_err(|error| host("creating a directory", &error))?;
        let bends_clocks = test.schedule.kinds().into_iter().any(FaultKind::strikes_clocks);
        let model = match system.is_bundled() {
            true => Model::Strict,
            false => Model::Journaled,
        };
        let corruptible = corruptible_nodes(test)?;
        let mut disks = Vec::new();
        let processes = all.iter().map(|node| {
            let clock = Path::new(CLOCKS).join(node.to_string());
            let folder = folder.node(&node.to_string());
            let (data, mut disk) = (data_of(*node), None);
            if has_disk(*node) {
                let mount = Mount::new(&Path::new(DISKS).join(node.to_string()), model)
                    .map_err(|error| host("mounting a disk", &error))?;
                assert_eq!(mount.disk().data(), data, "templates refer to this directory");
                disk = Some(mount.disk().clone());
                disks.push((mount, folder.join(DATA)));
            }
            let spec = NodeSpec {
                binary: Path::new(THIS_PROGRAM),
                id: NodeId(node.0),
                nodes: &addrs,
                members: &voters,
                observers: &observers,
                data: &data,
                seed: test.seed,
                mutant: test.mutant.as_deref(),
                options: &options,
                log: NODE_LOG,
                clock_control: (system.properties().clocks == Clocks::Orders).then_some(clock.as_path()),
                services: test.maelstrom().map(|_| maelstrom::SERVICES),
                program: test.program(),
            };
            let logs = LogFiles {
                stdout: folder.join("stdout.log"),
                stderr: folder.join("stderr.log"),
            };
            let mut command = system.node_command(&spec);
            sdk::set_variables(&mut command, &exec::state_of(Some(node.0)), "process-0");
            let process = NodeProcess::new(*node, command, logs, network.namespace(*node))
                .map_err(|error| host("preparing a node", &error))?
                .with_disk(disk)
                .with_data(
                    corruptible
                        .contains(node)
                        .then(|| DataDirectory::new(data.clone())),
                )
                .supervising(set_up.is_some())
                .forwarding_termination(
                    plans
                        .get(node.index())
                        .is_some_and(|plan| plan.container.is_some()),
                )
                // The host of a Maelstrom program reports its exit, and watching many nodes would slow them down.
                .watching_descendants(file.is_some() && set_up.is_none() && test.maelstrom().is_none());
            let process = match clocks::prepare(
                test,
                clock.clone(),
                network.namespace(*node),
                bends_clocks && node.0 <= count,
            )? {
                Some(clock) => process.with_clock(clock),
                None => process,
            };
            let Some(new) = &upgrade else { return Ok(process) };
            let options: Vec<_> = new.options.clone().into_iter().collect();
            let mut command = new.system()?.node_command(&NodeSpec {
                options: &options,
                program: new.program(),
                ..spec
            });
            sdk::set_variables(&mut command, &exec::state_of(Some(node.0)), "process-0");
            command.envs(set_up.as_ref().map(|_| (supervisor::UPGRADED, "1")));
            process
                .with_upgrade(command, network.namespace(*node))
                .map_err(|error| host("preparing a node", &error))
        });
        let mut processes: Vec<NodeProcess> = processes.collect::<Result<_>>()?;
        Ok(Self {
            network,
            exempt: NodeProcesses::new(processes.split_off(count.into())),
            // Without a driver, nothing shows that the node that exited was not the server, so faults do not avoid it.
            processes: NodeProcesses::new(processes).with_completion(match test.is_driverless() {
                true => |_| false,
                false => |node| supervisor::has_completed(NodeId(node.0)),
            }),
            driver,
            set_up,
            health_wait,
            hosts,
            versions,
            plans,
            tests,
            with_clients: polled.len(),
            disks: Mutex::new(disks),
            data: Node::range(count).into_iter().map(data_of).collect(),
            addrs,
            voters,
            observers,
            folder: folder.path().to_owned(),
            external: None,
        })
    }

    /// Connects to a cluster that Splitbrain did not start.
    fn connect(test: &Test, directory: &Path) -> Result<Self> {
        let (external, driver) = External::connect(test, directory)?;
        let at = |(id, client): (u16, SocketAddr)| NodeAddrs {
            client,
            ..NodeAddrs::at(NodeId(id), client.ip())
        };
        let addrs: Vec<NodeAddrs> = (1..).zip(external.addrs()).map(at).collect();
        Ok(Self {
            network: Network::external(addrs.len() as u16),
            processes: NodeProcesses::external(addrs.len() as u16),
            exempt: NodeProcesses::new(Vec::new()),
            driver: Box::leak(Box::new(driver)),
            set_up: Some(Vec::new()),
            health_wait: Duration::ZERO,
            hosts: None,
            versions: Vec::new(),
            plans: Vec::new(),
            tests: Vec::new(),
            with_clients: addrs.len(),
            disks: Mutex::default(),
            data: Vec::new(),
            voters: addrs.iter().map(|at| at.id).collect(),
            observers: Vec::new(),
            addrs,
            folder: directory.to_owned(),
            external: Some(external),
        })
    }

    pub(crate) fn external(&self) -> Option<&External> {
        self.external.as_ref()
    }

    /// Lets what the nodes of a foreign system wrote at their first start be as durable as on machines where that is long ago:
    /// ZooKeeper does not sync its first snapshot, and does not start without one.
    ///
    /// # Errors
    /// [`Failure::Host`] if a disk does not.
    pub(crate) fn settle(&self, system: &dyn System, start_time: Duration) -> Result<()> {
        let disks = self.disks.lock().unwrap_or_else(PoisonError::into_inner);
        for (plan, at) in self.plans.iter().zip(&self.addrs).take(disks.len()) {
            if plan.container.is_some() {
                container::layer::watch(at.id, start_time)
                    .map_err(|error| host("watching a container", &error))?;
            }
        }
        let mut disks = disks.iter().filter(|_| !system.is_bundled());
        disks
            .try_for_each(|(mount, _)| mount.disk().settle())
            .map_err(|error| host("syncing a disk", &error))
    }

    /// Stores how `node` starts when it joins these members for the `generation`th time.
    pub(super) fn prepare_join(&self, node: Node, members: &[Node], generation: u32) -> std::io::Result<()> {
        let (id, members) = (
            NodeId(node.0),
            Vec::from_iter(members.iter().map(|it| NodeId(it.0))),
        );
        for ((definition, hosts), is_upgraded) in self.versions.iter().zip([false, true]) {
            let plan = definition.join_plan(hosts, id, &members, generation);
            let plan = plan.map_err(|error| std::io::Error::other(definition.file.explain(&error)))?;
            supervisor::prepare_later(id, &plan, generation, is_upgraded)?;
        }
        Ok(())
    }

    /// Starts every node.
    ///
    /// # Errors
    /// [`Failure::Host`] if one cannot be started.
    pub(crate) fn start(&self) -> Result<()> {
        if let Some(external) = &self.external {
            return external.prepare();
        }
        (self.exempt.start_all())
            .and_then(|()| self.processes.start_all())
            .map_err(|error| host("starting the nodes", &error))
    }

    /// Kills every node that runs. Returns those that had died by themselves before; and, apart from them,
    /// [`Failure::Host`] if one cannot be killed.
    /// An existing cluster is healed instead.
    pub(crate) fn kill(&self) -> (Vec<Death>, Result<()>) {
        if let Some(external) = &self.external {
            return (Vec::new(), external.heal_all());
        }
        let ((deaths, killed), (of_exempt, also_killed)) =
            (self.processes.kill_all(), self.exempt.kill_all());
        (
            [deaths, of_exempt].concat(),
            killed
                .and(also_killed)
                .map_err(|error| host("killing the nodes", &error)),
        )
    }

    /// Kills the nodes that are subject to faults.
    ///
    /// # Errors
    /// [`Failure::Host`] if one cannot be killed.
    pub(crate) fn kill_members(&self) -> Result<()> {
        let killed = self.processes.kill_all().1;
        killed.map_err(|error| host("killing the nodes", &error))
    }

    pub(crate) fn data_directories(&self) -> &[PathBuf] {
        &self.data
    }

    /// Copies what the nodes had on disks of the run's own to the run's folder, and unmounts these. To be called when the
    /// nodes are dead.
    ///
    /// # Errors
    /// [`Failure::Host`] if something cannot be copied.
    pub(crate) fn keep_data(&self) -> Result<()> {
        let mut disks = self.disks.lock().unwrap_or_else(PoisonError::into_inner);
        let kept = disks.drain(..).map(|(mount, to)| mount.end(&to));
        // All are tried; the first failure is told.
        let kept: Vec<_> = kept.collect();
        kept.into_iter()
            .collect::<std::result::Result<(), _>>()
            .map_err(|error| host("saving the data of the nodes", &error))?;
        container::save(&self.folder).map_err(|error| host("saving the volumes", &error))
    }

    /// The nodes that have died by themselves.
    ///
    /// # Errors
    /// [`Failure::Host`] if the operating system does not say.
    pub(crate) fn deaths(&self) -> Result<Vec<Death>> {
        (self.processes.deaths())
            .and_then(|deaths| Ok([deaths, self.exempt.deaths()?].concat()))
            .map_err(|error| host("watching the nodes", &error))
    }

    /// Checks the nodes' processes frequently until the returned value is dropped. A server behind a wrapper script may fail within
    /// milliseconds of its start, and its exit status is lost unless it was seen before the script collects it.
    ///
    /// # Errors
    /// [`Failure::Host`] if no thread can be started.
    pub(crate) fn watch_closely(self: &Arc<Self>) -> Result<mpsc::Sender<()>> {
        let ((stop, stopped), cluster) = (mpsc::channel(), Arc::clone(self));
        let watcher = thread::Builder::new()
            .name("processes".to_owned())
            .spawn(move || {
                while stopped.recv_timeout(real(CLOSELY)) == Err(mpsc::RecvTimeoutError::Timeout) {
                    // The run asks again, and reports an error then.
                    let _ = cluster.deaths();
                }
            });
        watcher
            .map(|_| stop)
            .map_err(|error| host("watching the nodes", &error))
    }

    /// The driver, with the settings of the system's file.
    pub(crate) fn driver(&self) -> &'static dyn Driver {
        self.driver
    }

    /// The commands to run when all nodes are ready, if supervisors start them.
    pub(crate) fn set_up(&self) -> Option<&[Task]> {
        self.set_up.as_deref()
    }

    /// The variables of the templates of a system file.
    pub(crate) fn hosts(&self) -> Option<&Hosts> {
        self.hosts.as_ref()
    }

    /// The supervised nodes that are not ready, and what each waits for.
    pub(crate) fn pending(&self) -> Vec<(Node, String)> {
        (self.all_nodes().into_iter())
            .filter(|node| self.external.is_none() && !self.is_corrupted(*node))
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

    /// The name of a node, with its host name if that differs.
    pub(crate) fn label(&self, node: Node) -> String {
        match self
            .plans
            .get(node.index())
            .filter(|plan| plan.hostname() != plan.name)
        {
            Some(plan) => format!("{node} ({})", plan.hostname()),
            None => node.to_string(),
        }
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

    /// The folder of the run.
    #[must_use]
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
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

    /// The nodes that have a vote at first.
    #[must_use]
    pub(crate) fn voters(&self) -> &[NodeId] {
        &self.voters
    }

    /// The nodes that belong to the cluster without a vote at first.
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

/// Renders the templates of a system file for this run.
fn plan(
    file: &SystemFile,
    test: &Test,
    folder: &RunFolder,
    data_of: &dyn Fn(Node) -> PathBuf,
) -> Result<Plan> {
    let options: Vec<_> = test.options.clone().into_iter().collect();
    let prefix = fetch::packages::prefix(file);
    let site = Site {
        nodes: 0,
        options: &options,
        seed: test.seed,
        ip: |id| address(Node(id.0)).into(),
        data: &|id| data_of(Node(id.0)),
        logs: folder.path(),
        prefix: prefix.as_deref(),
    };
    render(file, test, site)
}

/// Renders them at a site, for the number of nodes of the test.
pub(super) fn render(file: &SystemFile, test: &Test, site: Site<'_>) -> Result<Plan> {
    let count = |nodes: usize| u16::try_from(nodes).unwrap_or(u16::MAX);
    let observers = count(test.requested_observers());
    let nodes = count(test.layout().voters).saturating_add(observers);
    let spares = count(test.schedule.spares());
    Definition::new(file.clone(), test.system_extensions.clone())
        .plan_with_spares(
            catalog::driver_of(file)?,
            &Site { nodes, ..site },
            observers,
            spares,
        )
        .map_err(|error| Failure::Usage(file.explain(&error)))
}

/// The node's place among the run's nodes.
pub(crate) fn node_of(addrs: &NodeAddrs) -> Node {
    Node(addrs.id.0)
}
