//! The keys `addresses` and `[[fault]]`: a cluster that Splitbrain did not start, and the commands of its faults.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use splitbrain_consensus::NodeId;
use splitbrain_drivers::settings::{Hosts, SettingError};
use splitbrain_drivers::{Action, Driver};

use super::actions::{check_targets, role};
use super::check::require;
use super::plan::{Cluster, node_fields};
use super::system::RATE_DEFAULT;
use super::{ClusterPlan, Protocol, Site, SystemSpec, Task};

/// The faults whose targets are chosen as in the sandbox. Every other one is an action.
const BUILT_IN: [&str; 3] = ["partition", "kill", "pause"];
/// The variables that only these files have.
const VARIABLES: [&str; 6] = ["host", "port", "key_prefix", "others", "token", "expires"];

/// An element of `addresses`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Address {
    /// A host name or an IP address.
    pub host: String,
    /// The port for clients, unless it is that of `[client]`.
    pub port: Option<u16>,
}

impl TryFrom<String> for Address {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let (host, port) = match (
            text.parse::<SocketAddr>(),
            text.parse::<IpAddr>(),
            text.split_once(':'),
        ) {
            (Ok(addr), ..) => (addr.ip().to_string(), Some(addr.port())),
            (_, Err(_), Some((host, port))) => (host.to_owned(), Some(port.parse().unwrap_or(0))),
            _ => (text.clone(), None),
        };
        // Commands take it as an argument, so it must not look like an option.
        let is_name = host.starts_with(|c: char| c.is_ascii_alphanumeric())
            && host
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
        match (is_name || host.parse::<IpAddr>().is_ok()) && port != Some(0) {
            true => Ok(Self { host, port }),
            false => Err(format!(
                "`{text}` is not an address; write HOST or HOST:PORT, without a scheme"
            )),
        }
    }
}

impl From<Address> for String {
    fn from(Address { host, port }: Address) -> Self {
        match port {
            Some(port) if host.contains(':') => format!("[{host}]:{port}"),
            Some(port) => format!("{host}:{port}"),
            None => host,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FileFault {
    name: String,
    /// The role of an action's target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    on: Option<String>,
    inject: Vec<String>,
    confirm: Vec<String>,
    heal: Vec<String>,
}

/// The resolved addresses and the key prefix of a run on an existing cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Placement {
    /// The address that each element of `addresses` resolved to.
    pub addrs: Vec<SocketAddr>,
    /// What the names of the run's keys and tables begin with.
    pub key_prefix: String,
}

/// A fault at one node, with the values of the variables of its commands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Injection {
    /// The name of the `[[fault]]`.
    pub name: String,
    /// The number of the node.
    pub node: u16,
    /// The numbers of the nodes whose packets it drops.
    pub others: Vec<u16>,
    /// A word that identifies it among the injections of all runs.
    pub token: String,
    /// The seconds after which the run no longer needs it.
    pub expires: u64,
}

/// The commands of an [`Injection`].
#[derive(Clone, Debug)]
pub struct FaultTasks {
    /// Injects it.
    pub inject: Task,
    /// Exits with 0 if it is in effect, and with 1 if not.
    pub confirm: Task,
    /// Heals it.
    pub heal: Task,
}

impl SystemSpec {
    /// The nodes of the existing cluster. It is empty if Splitbrain starts the nodes.
    #[must_use]
    pub fn addresses(&self) -> &[Address] {
        &self.addresses
    }

    /// The names of its `[[fault]]` tables.
    pub fn fault_names(&self) -> impl Iterator<Item = &str> {
        self.faults.iter().map(|fault| fault.name.as_str())
    }

    /// Its faults that are actions. Those of the driver are left out, because they affect other data.
    pub(super) fn fault_actions(&self) -> Vec<Action> {
        let own = self
            .faults
            .iter()
            .filter(|fault| !BUILT_IN.contains(&&*fault.name));
        own.map(|fault| Action {
            name: fault.name.clone().into(),
            on: role(fault.on.as_deref()),
        })
        .collect()
    }

    /// Checks a file with `addresses`, and fills in what follows from them.
    pub(super) fn validate_external(&mut self) -> Result<(), SettingError> {
        for (key, is_set) in [
            ("command", !self.command.is_empty()),
            ("after-start", !self.after_start.is_empty()),
            ("process", !self.processes.is_empty()),
            ("file", !self.files.is_empty()),
            ("setup", !self.setup.is_empty()),
            ("group", !self.groups.is_empty()),
            ("action", !self.actions.is_empty()),
            ("image", self.has_containers()),
            ("test", self.has_suite()),
            ("protocol", self.protocol != Protocol::Lines),
            ("libfaketime", self.libfaketime),
            ("unprivileged", self.unprivileged),
            ("logs", !self.logs.is_empty()),
            ("observers", self.observers),
            ("membership", self.membership.is_some()),
            ("server", self.server.is_some()),
            ("requires", !self.requires.is_empty()),
            ("precondition", !self.preconditions.is_empty()),
        ] {
            let message =
                format!("`{key}` is for nodes that Splitbrain starts; remove it, or remove `addresses`");
            require(!is_set, &[key], &message)?;
        }
        require(
            self.client.is_some(),
            &["addresses"],
            "an existing cluster needs a driver; add [client]",
        )?;
        let count = u16::try_from(self.addresses.len()).unwrap_or(u16::MAX);
        let message = "`addresses` determines the number of nodes; remove `nodes`";
        require(self.nodes.is_none_or(|nodes| nodes == count), &["nodes"], message)?;
        (self.nodes, self.fixed_size) = (Some(count), true);
        self.rate.get_or_insert(RATE_DEFAULT);
        for name in self.options.keys() {
            let message = format!("an option cannot be called {name}, which is a variable; rename it");
            require(
                !VARIABLES.contains(&&*name.replace('-', "_")),
                &["options", name],
                &message,
            )?;
        }
        for (index, fault) in self.faults.iter().enumerate() {
            let message = "the variant of this fault chooses its nodes, as in kill:primaries; remove `on`";
            require(
                fault.on.is_none() || !BUILT_IN.contains(&&*fault.name),
                &["fault", &index.to_string(), "on"],
                message,
            )?;
        }
        let keys = self.faults.iter().map(|it| (&*it.name, it.on.as_deref()));
        // A fault may select a role without a `status`.
        check_targets("fault", keys, true)?;
        self.check_common()
    }

    /// Renders the templates for an existing cluster.
    ///
    /// # Errors
    /// As [`plan`](Self::plan).
    pub fn plan_external(
        &self,
        driver: &'static dyn Driver,
        site: &Site<'_>,
        placement: &Placement,
    ) -> Result<ClusterPlan, SettingError> {
        let message = "the run was made with other addresses; use the run's own test.json";
        require(
            placement.addrs.len() == self.addresses().len(),
            &["addresses"],
            message,
        )?;
        let cluster = Cluster {
            spares: 0,
            observers: 0,
            ip: &|id| placement.addrs[usize::from(id.0) - 1].ip(),
            needs_secrets: true,
            placement: Some(placement),
        };
        self.render(driver, site, cluster)
    }

    /// Renders the commands of every fault once, so that a mistake shows before the run.
    pub(super) fn check_faults(&self, hosts: &Hosts) -> Result<(), SettingError> {
        self.fault_names().try_for_each(|name| {
            let injection = Injection {
                name: name.to_owned(),
                node: 1,
                others: vec![1],
                token: "token".to_owned(),
                expires: 1,
            };
            self.fault_tasks(hosts, &injection).map(drop)
        })
    }

    /// Renders the commands of a fault at one node.
    ///
    /// # Errors
    /// If the file has no such fault or node, or a template is invalid.
    pub fn fault_tasks(&self, hosts: &Hosts, injection: &Injection) -> Result<FaultTasks, SettingError> {
        let is_node = |node: &u16| (1..=hosts.0.len()).contains(&usize::from(*node));
        let has_nodes = is_node(&injection.node) && injection.others.iter().all(is_node);
        let index = self
            .fault_names()
            .position(|name| name == injection.name)
            .filter(|_| has_nodes);
        let index = index.ok_or_else(|| {
            SettingError::at(
                &["fault"],
                format!("the file has no fault {} for n{}", injection.name, injection.node),
            )
        })?;
        let mut host = hosts.get(NodeId(injection.node)).clone();
        let others = injection
            .others
            .iter()
            .map(|node| node_fields(hosts.get(NodeId(*node)), &["host", "port"]));
        host.variables.set("others", &others.collect::<Value>());
        host.variables.set("token", &json!(injection.token));
        host.variables.set("expires", &json!(injection.expires));
        let (fault, renderer) = (
            &self.faults[index],
            self.renderer(&host, "fault", index).placed(false),
        );
        Ok(FaultTasks {
            inject: renderer.task("inject", &fault.inject, false)?,
            confirm: renderer.task("confirm", &fault.confirm, false)?,
            heal: renderer.task("heal", &fault.heal, false)?,
        })
    }
}

impl<'a> Cluster<'a> {
    /// The host, the port and the key prefix of a node of an existing cluster. A sample has placeholders for the last two.
    pub(super) fn external(self, addresses: &'a [Address], id: NodeId) -> Option<(&'a str, u16, &'a str)> {
        let index = usize::from(id.0) - 1;
        let address = addresses.get(index)?;
        Some(match self.placement {
            Some(placement) => (
                &address.host,
                placement.addrs[index].port(),
                &placement.key_prefix,
            ),
            None => (&address.host, address.port.unwrap_or(1), "splitbrain_"),
        })
    }
}
