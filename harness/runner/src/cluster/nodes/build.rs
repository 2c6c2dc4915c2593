//! Creating the cluster of a test: its network, disks and processes.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use splitbrain_consensus::NodeId;
use splitbrain_drivers::Driver as _;
use splitbrain_nemesis::data::DataDirectory;
use splitbrain_nemesis::disk::{Model, Mount};
use splitbrain_nemesis::facility::Facility;
use splitbrain_nemesis::network::{Network, address};
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::{LogFiles, NodeProcess, NodeProcesses};
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_systems::{CLIENT_PORT, Clocks, NodeAddrs, NodeSpec, Plan, Site, System, SystemSpec};

use super::{Cluster, DISKS};
use crate::cluster::clocks::{self, CLOCKS};
use crate::cluster::external::External;
use crate::cluster::{
    certificates, container, exec, host_names, maelstrom, membership, reach, sdk, supervisor,
};
use crate::config::catalog;
use crate::config::minority::corruptible_nodes;
use crate::config::test_file::Test;
use crate::config::upgrade::{check_programs, upgraded};
use crate::failure::{Failure, Result, host};
use crate::fetch;
use crate::store::RunFolder;

/// The running program, even if its file has been replaced.
const THIS_PROGRAM: &str = "/proc/self/exe";
/// The name of a node's data directory.
const DATA: &str = "data";
/// The log level of bundled nodes. It explains a crash, and omits single requests.
const NODE_LOG: &str = "info";

impl Cluster {
    /// Creates the network and prepares the processes, without starting them. It must be called inside the sandbox.
    ///
    /// # Errors
    /// [`Failure::Host`] if a system call fails.
    pub(crate) fn build(test: &Test, system: &dyn System, run: &RunFolder) -> Result<Self> {
        if test.is_external() {
            return Self::connect(test, run.path());
        }
        // This process runs no other cluster.
        Node::display_from(test.first_node());
        let count = u16::try_from(test.all_nodes().len()).unwrap_or(u16::MAX);
        let file = system.spec();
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
        // A FUSE disk is slow, so the nodes use the host's file system unless a fault needs one.
        let needs_disks = test.schedule.needs(Facility::Disks);
        let has_disk = |node: Node| needs_disks && node.0 <= count;
        let data_of = |node: Node| match has_disk(node) {
            true => Path::new(DISKS).join(node.to_string()).join(DATA),
            false if file.is_some_and(SystemSpec::has_containers) => {
                Path::new(container::DATA).join(node.to_string())
            }
            false => run.node(&node.to_string()).join(DATA),
        };
        let (mut driver, mut port, mut set_up) = (system.properties().driver, CLIENT_PORT, None);
        let (mut hosts, mut health_wait) = (None, Duration::ZERO);
        let (mut plans, mut tests, mut versions) = (Vec::new(), Vec::new(), Vec::new());
        if let Some(file) = file.filter(|file| file.has_suite()) {
            tests = plan(file, test, run, &data_of)?.tests;
            let mut places = all.iter().map(|node| Some(node.0)).chain([None]);
            places
                .try_for_each(|node| sdk::create(&exec::state_of(node)))
                .map_err(|error| host("preparing a node", &error))?;
        }
        if let Some(file) = file.filter(|file| file.client.is_some() || !file.processes.is_empty()) {
            let mut plan = plan(file, test, run, &data_of)?;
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
            // Clients use it until this process exits.
            driver = Box::leak(Box::new(plan.driver));
            versions.extend(test.system()?.spec().map(|it| (it, plan.hosts.clone())));
            hosts = Some(plan.hosts);
            let exit_status = system.spec().map_or(0, SystemSpec::member_exit_status);
            for node in Node::range(count)
                .into_iter()
                .filter(|_| test.schedule.spares() > 0)
            {
                membership::prepare(node, test.is_spare(node.index()), exit_status)
                    .map_err(|error| host("preparing a node", &error))?;
            }
        }
        let upgrade = upgraded(test)?;
        if let Some((new, file)) = upgrade
            .as_ref()
            .and_then(|new| Some((new, new.system().ok()?.spec()?)))
        {
            let Plan { mut nodes, hosts, .. } = plan(file, new, run, &data_of)?;
            versions.extend(new.system()?.spec().map(|it| (it, hosts)));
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
        let skews_clocks = test.schedule.kinds().into_iter().any(FaultKind::strikes_clocks);
        let model = match system.is_bundled() {
            true => Model::Strict,
            false => Model::Journaled,
        };
        let corruptible = corruptible_nodes(test)?;
        let mut disks = Vec::new();
        let processes = all.iter().map(|node| {
            let clock = Path::new(CLOCKS).join(node.to_string());
            let directory = run.node(&node.to_string());
            let (data, mut disk) = (data_of(*node), None);
            if has_disk(*node) {
                let mount = Mount::new(&Path::new(DISKS).join(node.to_string()), model)
                    .map_err(|error| host("mounting a disk", &error))?;
                assert_eq!(mount.disk().data(), data, "templates refer to this directory");
                disk = Some(mount.disk().clone());
                disks.push((mount, directory.join(DATA)));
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
                stdout: directory.join("stdout.log"),
                stderr: directory.join("stderr.log"),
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
                skews_clocks && node.0 <= count,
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
            directory: run.path().to_owned(),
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
            directory: directory.to_owned(),
            external: Some(external),
        })
    }
}

/// Renders the templates of a system file for this run.
fn plan(file: &SystemSpec, test: &Test, run: &RunFolder, data_of: &dyn Fn(Node) -> PathBuf) -> Result<Plan> {
    let options: Vec<_> = test.options.clone().into_iter().collect();
    let prefix = fetch::packages::prefix(file);
    let site = Site {
        nodes: 0,
        options: &options,
        seed: test.seed,
        ip: |id| address(Node(id.0)).into(),
        data: &|id| data_of(Node(id.0)),
        logs: run.path(),
        prefix: prefix.as_deref(),
    };
    render(file, test, site)
}

/// Renders them at a site, for the number of nodes of the test.
pub(in crate::cluster) fn render(file: &SystemSpec, test: &Test, site: Site<'_>) -> Result<Plan> {
    let count = |nodes: usize| u16::try_from(nodes).unwrap_or(u16::MAX);
    let observers = count(test.requested_observers());
    let nodes = count(test.layout().voters).saturating_add(observers);
    let spares = count(test.schedule.spares());
    file.plan(catalog::driver(file)?, &Site { nodes, ..site }, observers, spares)
        .map_err(|error| Failure::Usage(file.explain(&error)))
}
