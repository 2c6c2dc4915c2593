//! A cluster that Splitbrain did not start: its addresses, and the commands of its faults.
//!
//! No sandbox removes these faults when the process ends. Each is therefore recorded on disk before it is injected, and
//! stays there until its `inject` command has exited and its healing is confirmed.

mod command;
mod heal;
mod injecting;
mod pending;

use std::collections::BTreeSet;
use std::io;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use splitbrain_consensus::NodeId;
use splitbrain_drivers::Configured;
use splitbrain_drivers::settings::Hosts;
use splitbrain_nemesis::commands::{FaultCommands, Target};
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::UnexpectedExit;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_systems::{Address, FaultTasks, Injection, NodeAddrs, Placement, Site, SystemSpec, Task};

pub use self::heal::heal;
use self::pending::Pending;
use super::command::shown;
use super::deployment::{Deployment, Kind};
use super::nodes::Cluster;
use crate::config::plan::Plan;
use crate::config::rerun;
use crate::failure::{FIX_PREFIX, Failure, Result};
use crate::output;
use crate::store::RunDirectory;
use splitbrain_systems::TestedSystem;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The exit status of `confirm` for a fault that is in effect, but has applied to no packet.
const NO_TRAFFIC: i32 = 10;
/// What `expires` allows for the commands themselves, beyond the time for which the schedule may keep a fault.
const EXPIRY_MARGIN: Duration = Duration::from_secs(60);

pub(super) const EXISTING: Kind = Kind {
    build: External::connect,
    is_sandboxed: false,
    // Each fault is injected, confirmed, healed and confirmed again.
    fault_timeout: Some(command::TIMEOUT.saturating_mul(4)),
    starting: "connecting to",
    driver_advice: |driver| {
        format!("check that `addresses` lists every node of a working cluster, for the driver `{driver}`")
    },
    fault_advice: Some(
        "check `inject` and `confirm` of the [[fault]]; the run's faults.log has their output",
    ),
};

#[derive(Debug)]
struct External {
    spec: SystemSpec,
    hosts: Hosts,
    directory: PathBuf,
    /// The names of the faults in the schedule.
    scheduled: Vec<String>,
    /// How much longer than scheduled a fault may be kept.
    overtime: Duration,
    pending: Mutex<Pending>,
    /// The tokens of the injections for which `confirm` has exited with [`NO_TRAFFIC`].
    without_traffic: Mutex<BTreeSet<String>>,
}

/// The first address of a node that accepts a connection.
fn reach(address: &Address, default_port: u16) -> io::Result<SocketAddr> {
    let mut result = Err(io::Error::other("the name has no address"));
    for addr in (address.host.as_str(), address.port.unwrap_or(default_port)).to_socket_addrs()? {
        result = result.or_else(|_| TcpStream::connect_timeout(&addr, CONNECT_TIMEOUT).map(|_| addr));
    }
    result
}

impl External {
    /// Resolves the addresses, and checks that each accepts a connection.
    fn connect(plan: &Plan, system: &TestedSystem, run: &RunDirectory) -> Result<Cluster> {
        let (port, addresses) = (system.properties().driver.port(), system.spec().addresses());
        let (mut addrs, mut problems) = (Vec::new(), Vec::new());
        for (node, address) in plan.cluster.nodes.iter().zip(addresses) {
            match reach(address, port) {
                Ok(addr) => addrs.push(addr),
                Err(error) => problems.push(format!(
                    "{node} at {}, port {} ({error})",
                    address.host,
                    address.port.unwrap_or(port)
                )),
            }
        }
        if !problems.is_empty() {
            return Err(Failure::Host {
                problem: format!("cannot connect to {}", problems.join(", or to ")),
                fix: Some("start every node, or correct `addresses` in the system file".to_owned()),
            });
        }
        // Drivers find the name for TLS and the `Host` header by the IP address.
        let named = || {
            addrs
                .iter()
                .zip(addresses)
                .map(|(addr, address)| (addr.ip(), &address.host))
        };
        let other_name = |(ip, name)| Some((ip, name, named().find(|it| it.0 == ip && it.1 != name)?.1));
        if let Some((ip, name, other)) = named().find_map(other_name) {
            return Err(Failure::Usage(format!(
                "{name} and {other} both resolve to {ip}, so their nodes cannot be told apart; list one name with several ports, or each node's own address"
            )));
        }
        let at = |(id, &client): (u16, &SocketAddr)| NodeAddrs {
            client,
            ..NodeAddrs::at(NodeId(id), client.ip())
        };
        let nodes = (1..).zip(&addrs).map(at).collect();
        let placement = Placement {
            addrs,
            key_prefix: plan.load.key_prefix.clone(),
        };
        let (external, driver) = Self::new(plan, run.path(), Pending::new(placement))?;
        let driver = driver.into();
        Ok(Cluster::new(
            &EXISTING,
            Box::new(external),
            driver,
            nodes,
            run.path(),
        ))
    }

    fn new(plan: &Plan, directory: &Path, pending: Pending) -> Result<(Self, Configured)> {
        let spec = plan.is_external().then(|| plan.spec());
        let spec =
            spec.ok_or_else(|| Failure::Usage("the run did not test an existing cluster".to_owned()))?;
        let (driver, logs) = (plan.system()?.plain_driver(), directory);
        let rendered = plan
            .at_sample_site(|site| spec.plan_external(driver, &Site { logs, ..site }, &pending.placement));
        let rendered = rendered.map_err(|error| Failure::Usage(spec.explain(&error)))?;
        let mut scheduled: Vec<String> = (plan.faults.schedule.events.iter())
            .map(|fault| fault.variant.command_name().to_owned())
            .collect();
        scheduled.sort_unstable();
        scheduled.dedup();
        let external = Self {
            spec: spec.clone(),
            hosts: rendered.hosts,
            directory: directory.to_owned(),
            scheduled,
            overtime: Duration::from_millis(plan.faults.schedule.failover_wait_ms.unwrap_or(0))
                + EXPIRY_MARGIN,
            pending: Mutex::new(pending),
            without_traffic: Mutex::default(),
        };
        Ok((external, rendered.driver))
    }

    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn without_traffic(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.without_traffic
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// A fault that is never injected.
    fn sample(&self, name: &str, node: Node) -> Injection {
        let others = (1..=self.hosts.0.len() as u16)
            .filter(|other| *other != node.0 && name == FaultKind::Partition.name());
        Injection {
            name: name.to_owned(),
            node: node.0,
            others: others.collect(),
            token: self.token("check", node),
            expires: 0,
        }
    }

    /// Checks that the `confirm` command of a fault works for every node, and does not find the fault yet.
    fn check(&self, name: &str) -> std::result::Result<(), String> {
        for node in Node::range(self.hosts.0.len() as u16) {
            if self.confirm(&self.sample(name, node))? {
                return Err(format!(
                    "`confirm` finds the {name} of {node} in effect before it was injected; run `splitbrain heal` on the run that left it, or make the command exit with 1 then"
                ));
            }
        }
        Ok(())
    }

    /// It fits into the name of an iptables chain, which has at most 28 characters.
    fn token(&self, fault: &str, node: Node) -> String {
        let prefix = self.pending().placement.key_prefix.clone();
        format!(
            "sb-{}-{fault}-{}",
            prefix.trim_start_matches("splitbrain").trim_matches('_'),
            node.0
        )
    }

    fn injection(&self, target: &Target) -> Injection {
        Injection {
            name: target.name.to_owned(),
            node: target.node.0,
            others: target.others.iter().map(|node| node.0).collect(),
            token: self.token(&target.fault.to_string(), target.node),
            expires: (target.duration + self.overtime).as_secs(),
        }
    }

    fn tasks(&self, injection: &Injection) -> std::result::Result<FaultTasks, String> {
        let tasks = self.spec.fault_tasks(&self.hosts, injection);
        tasks.map_err(|error| self.spec.explain(&error))
    }

    /// Runs a command, and returns its exit code if that is among the `expected` ones.
    fn run(&self, task: &Task, expected: &[i32]) -> std::result::Result<i32, String> {
        command::run(task, task.command(), &self.spec.folder, &self.directory, expected)
    }

    /// Everything that a command depends on, quoted for a shell.
    fn script(&self, task: &Task) -> String {
        let env = task.env.iter().map(|(name, value)| format!("{name}={value}"));
        let words = Vec::from_iter(env.chain(task.words.iter().cloned()));
        let directory = rerun::quoted(&self.spec.folder.to_string_lossy());
        format!("cd {directory} && env {}", shown(&words))
    }

    fn confirm(&self, injection: &Injection) -> std::result::Result<bool, String> {
        let status = self.run(&self.tasks(injection)?.confirm, &[0, 1, NO_TRAFFIC])?;
        if status == NO_TRAFFIC {
            self.without_traffic().insert(injection.token.clone());
        }
        Ok(status != 1)
    }

    fn heal_one(&self, injection: &Injection) -> std::result::Result<(), String> {
        let heal = self.tasks(injection)?.heal;
        // Even if `inject` does not exit, whatever it has done so far must be healed.
        let has_exited = injecting::await_exit(&self.directory, injection);
        self.run(&heal, &[0])?;
        if self.confirm(injection)? {
            return Err(format!(
                "`confirm` still finds it in effect after `{}`",
                shown(&heal.words)
            ));
        }
        has_exited?;
        if self.pending().timed_out.contains(injection) {
            return Err("`inject` timed out, and what it started may take effect later".to_owned());
        }
        self.pending().remove(injection, &self.directory)
    }

    fn heal_command(&self) -> String {
        format!(
            "{} heal {} --allow-external",
            rerun::program(),
            rerun::quoted(&self.directory.to_string_lossy())
        )
    }

    /// Heals every fault that may still be in effect, the latest first. It continues after a failure.
    fn heal_all(&self) -> Result<()> {
        let injections = self.pending().injections();
        let failure = |injection: &Injection| {
            let error = self.heal_one(injection).err()?;
            Some(format!(
                "the {} of {} may still be in effect: {error}",
                injection.name,
                Node(injection.node)
            ))
        };
        let failures: Vec<String> = injections.iter().rev().filter_map(failure).collect();
        if failures.is_empty() {
            return Ok(());
        }
        Err(Failure::Host {
            problem: failures.join("; "),
            fix: Some(self.heal_command()),
        })
    }
}

impl Deployment for External {
    /// Checks the faults of the schedule before any is injected, and says how to heal them after a crash.
    fn start(&self, _cluster: &Cluster) -> Result<()> {
        for name in &self.scheduled {
            self.check(name).map_err(Failure::host)?;
        }
        if !self.scheduled.is_empty() {
            output::note(&format!(
                "note: if this run is killed, its faults stay in effect\n  {FIX_PREFIX}{}",
                self.heal_command()
            ));
        }
        Ok(())
    }

    fn stop(&self, _cluster: &Cluster) -> (Vec<UnexpectedExit>, Result<()>) {
        (Vec::new(), self.heal_all())
    }

    fn fault_commands(&self) -> Option<&dyn FaultCommands> {
        Some(self)
    }

    fn note(&self) -> Option<String> {
        let prefix = &self.pending().placement.key_prefix;
        Some(format!(
            "the run's data remains in the cluster, under names that begin with {prefix}"
        ))
    }

    /// Checks `confirm`, and that `heal` succeeds while its fault is not in effect.
    fn diagnose(&self) -> Vec<(String, std::result::Result<String, String>)> {
        let check = |name| {
            self.check(name)?;
            self.run(&self.tasks(&self.sample(name, Node(1)))?.heal, &[0])?;
            Ok("`confirm` and `heal` succeed without the fault; only a run injects and heals it".to_owned())
        };
        let mut checks = vec![(
            "key prefix".to_owned(),
            Ok(self.pending().placement.key_prefix.clone()),
        )];
        checks.extend(
            self.spec
                .fault_names()
                .map(|name| (format!("fault {name}"), check(name))),
        );
        checks
    }
}

impl FaultCommands for External {
    fn inject(&self, target: &Target) -> std::result::Result<(), String> {
        let injection = self.injection(target);
        let tasks = self.tasks(&injection)?;
        self.pending()
            .add(injection.clone(), self.script(&tasks.heal), &self.directory)?;
        let mut command = tasks.inject.command();
        injecting::record(&mut command, &self.directory, &injection)?;
        let began = Instant::now();
        let result = command::run(&tasks.inject, command, &self.spec.folder, &self.directory, &[0]);
        if result.is_err() && began.elapsed() >= command::TIMEOUT {
            self.pending().timed_out.push(injection);
        }
        result.map(drop)
    }

    fn is_in_effect(&self, target: &Target) -> std::result::Result<bool, String> {
        self.confirm(&self.injection(target))
    }

    fn found_no_traffic(&self, target: &Target) -> bool {
        self.without_traffic().contains(&self.injection(target).token)
    }

    fn heal(&self, target: &Target) -> std::result::Result<(), String> {
        let injection = self.injection(target);
        let is_pending = self.pending().injections().contains(&injection);
        if is_pending {
            self.heal_one(&injection)
        } else {
            Ok(())
        }
    }

    fn is_stopped(&self, node: Node) -> bool {
        let stops = [FaultKind::Kill, FaultKind::Pause].map(FaultKind::name);
        let injections = self.pending().injections();
        injections
            .iter()
            .any(|it| it.node == node.0 && stops.contains(&&*it.name))
    }
}
