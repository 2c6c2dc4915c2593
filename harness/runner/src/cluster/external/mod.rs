//! A cluster that Splitbrain did not start: its addresses, and the commands of its faults.
//!
//! No sandbox removes these faults when the process ends. Each is therefore recorded on disk before it is injected, and
//! stays there until its healing is confirmed.

mod command;
mod pending;

use std::io;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use splitbrain_drivers::Configured;
use splitbrain_drivers::secrets::redact;
use splitbrain_drivers::settings::Hosts;
use splitbrain_nemesis::commands::{FaultCommands, Target};
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::{FaultKind, FaultVariant};
use splitbrain_systems::{Address, FaultTasks, Injection, Placement, Site, SystemSpec, Task};

pub(crate) use self::command::TIMEOUT as COMMAND_TIMEOUT;
use self::pending::Pending;
use crate::config::test_file::Test;
use crate::config::{catalog, rerun};
use crate::exit::Exit;
use crate::failure::{Failure, MEND, Result};
use crate::store::{RunFolder, secrets};
use crate::{fetch, output};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// What `expires` allows for the commands themselves, beyond the time for which the schedule may keep a fault.
const EXPIRY_MARGIN: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct External {
    spec: &'static SystemSpec,
    hosts: Hosts,
    directory: PathBuf,
    /// The names of the faults in the schedule.
    scheduled: Vec<&'static str>,
    /// How much longer than scheduled a fault may be kept.
    overtime: Duration,
    pending: Mutex<Pending>,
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
    pub(super) fn connect(test: &Test, directory: &Path) -> Result<(Self, Configured)> {
        let system = test.system()?;
        let (port, addresses) = (
            system.properties().driver.port(),
            system.spec().map_or(&[][..], SystemSpec::addresses),
        );
        let (mut addrs, mut problems) = (Vec::new(), Vec::new());
        for (node, address) in test.nodes.iter().zip(addresses) {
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
                mend: Some("start every node, or correct `addresses` in the system file".to_owned()),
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
        let placement = Placement {
            addrs,
            key_prefix: test.key_prefix.clone(),
        };
        Self::new(test, directory, Pending::new(placement))
    }

    fn new(test: &Test, directory: &Path, pending: Pending) -> Result<(Self, Configured)> {
        let spec = test.spec().filter(|_| test.is_external());
        let spec =
            spec.ok_or_else(|| Failure::Usage("the run did not test an existing cluster".to_owned()))?;
        let options = Vec::from_iter(test.options.clone());
        let prefix = fetch::packages::prefix(spec);
        let site = Site {
            seed: test.seed,
            logs: directory,
            ..Site::sample(spec.addresses().len() as u16, &options, prefix.as_deref())
        };
        let plan = spec.plan_external(catalog::driver(spec)?, &site, &pending.placement);
        let plan = plan.map_err(|error| Failure::Usage(spec.explain(&error)))?;
        let mut scheduled: Vec<&str> = (test.schedule.events.iter())
            .map(|fault| match fault.variant {
                FaultVariant::Action(name) => name,
                variant => variant.kind().name(),
            })
            .collect();
        scheduled.sort_unstable();
        scheduled.dedup();
        let external = Self {
            spec,
            hosts: plan.hosts,
            directory: directory.to_owned(),
            scheduled,
            overtime: Duration::from_millis(test.schedule.failover_wait_ms.unwrap_or(0)) + EXPIRY_MARGIN,
            pending: Mutex::new(pending),
        };
        Ok((external, plan.driver))
    }

    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn addrs(&self) -> Vec<SocketAddr> {
        self.pending().placement.addrs.clone()
    }

    /// Checks the faults of the schedule before any is injected, and says how to heal them after a crash.
    pub(super) fn prepare(&self) -> Result<()> {
        for name in &self.scheduled {
            self.check(name).map_err(Failure::host)?;
        }
        if !self.scheduled.is_empty() {
            output::note(&format!(
                "note: if this run is killed, its faults stay in effect\n  {MEND}{}",
                self.heal_command()
            ));
        }
        Ok(())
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

    /// Checks the same, and that `heal` succeeds while the fault is not in effect.
    pub(crate) fn check_with_heal(&self, name: &str) -> std::result::Result<(), String> {
        self.check(name)?;
        self.run(&self.tasks(&self.sample(name, Node(1)))?.heal, &[0])
            .map(drop)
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
        command::run(task, &self.spec.folder, &self.directory, expected)
    }

    /// Everything that a command depends on, as a shell takes it.
    fn script(&self, task: &Task) -> String {
        let variable =
            |(name, value): &(String, String)| rerun::quoted(&format!("{name}={}", redact(value))) + " ";
        let (directory, env): (_, String) = (
            self.spec.folder.to_string_lossy(),
            task.env.iter().map(variable).collect(),
        );
        format!(
            "cd {} && env {env}{}",
            rerun::quoted(&directory),
            command::line(task)
        )
    }

    fn confirm(&self, injection: &Injection) -> std::result::Result<bool, String> {
        Ok(self.run(&self.tasks(injection)?.confirm, &[0, 1])? == 0)
    }

    fn heal_one(&self, injection: &Injection) -> std::result::Result<(), String> {
        let heal = self.tasks(injection)?.heal;
        self.run(&heal, &[0])?;
        if self.confirm(injection)? {
            return Err(format!(
                "`confirm` still finds it in effect after `{}`",
                command::line(&heal)
            ));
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
    pub(super) fn heal_all(&self) -> Result<()> {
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
            mend: Some(self.heal_command()),
        })
    }
}

impl FaultCommands for External {
    fn inject(&self, target: &Target) -> std::result::Result<(), String> {
        let injection = self.injection(target);
        let tasks = self.tasks(&injection)?;
        self.pending()
            .add(injection, self.script(&tasks.heal), &self.directory)?;
        self.run(&tasks.inject, &[0]).map(drop)
    }

    fn is_in_effect(&self, target: &Target) -> std::result::Result<bool, String> {
        self.confirm(&self.injection(target))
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

/// Heals the faults that a run left in an existing cluster. Without `is_allowed`, it only shows the commands.
///
/// # Errors
/// [`Failure::Usage`] if there are any and `is_allowed` is false, and [`Failure::Host`] if one fails.
pub fn heal(run: &Path, is_allowed: bool) -> Result<Exit> {
    let run = RunFolder::open(run)?;
    let Some(pending) = Pending::read(run.path())? else {
        output::print("the run left no fault to heal\n");
        return Ok(Exit::Pass);
    };
    let injections = pending.injections();
    let (external, _) = External::new(&Test::read(&run.test_json())?, run.path(), pending)?;
    for injection in injections.iter().rev() {
        let tasks = external.tasks(injection).map_err(Failure::Usage)?;
        let commands = [tasks.heal, tasks.confirm]
            .map(|task| external.script(&task))
            .join("\n  ");
        output::print(&format!(
            "the {} of {}:\n  {commands}\n",
            injection.name,
            Node(injection.node)
        ));
    }
    if !is_allowed {
        return Err(Failure::Usage(
            "these commands come from the run's directory; to run them, add --allow-external".to_owned(),
        ));
    }
    let healed = external.heal_all();
    secrets::erase(&run).map_err(|error| crate::failure::host("removing secrets from the logs", &error))?;
    healed?;
    output::print("all faults are healed\n");
    Ok(Exit::Pass)
}
