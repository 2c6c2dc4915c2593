//! The groups of a running cluster that the harness forms, or whose roles it tracks with their own drivers.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use splitbrain_drivers::Driver;
use splitbrain_nemesis::network::address;
use splitbrain_nemesis::node::Node;
use splitbrain_systems::{FORMED, GroupPlan, NodeAddrs, Task, state_dir};

use crate::config::groups::{driver, node};
use crate::config::plan::Plan;
use crate::failure::Result;
use splitbrain_drivers::SharedDriver;

/// A group without clients.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) name: String,
    /// Its nodes, with the port of its driver.
    pub(crate) addrs: Vec<NodeAddrs>,
    /// See [`GroupPlan`] for these.
    pub(crate) awaited: Vec<Node>,
    pub(crate) set_up: Vec<Task>,
    pub(crate) after_forming: Vec<Task>,
    pub(crate) logs: Vec<(Node, PathBuf)>,
    pub(crate) fails_over: bool,
    pub(crate) driver: Option<SharedDriver>,
    pub(crate) has_leader: bool,
}

impl Group {
    /// `logs` is the directory of the run.
    pub(super) fn new(plan: &Plan, rendered: GroupPlan, logs: &Path) -> Result<Self> {
        let (driver, has_leader) = driver(plan, &rendered, logs)?.unzip();
        // It is in use until this process exits.
        let driver = driver.map(SharedDriver::from);
        let at = |id: &_| {
            let at = NodeAddrs::at(*id, address(node(id)).into());
            NodeAddrs {
                client: SocketAddr::new(
                    at.client.ip(),
                    driver.as_deref().map_or(at.client.port(), Driver::port),
                ),
                ..at
            }
        };
        Ok(Self {
            addrs: rendered.nodes.iter().map(at).collect(),
            awaited: rendered.awaited.iter().map(node).collect(),
            logs: rendered
                .logs
                .iter()
                .map(|(id, path)| (node(id), path.clone()))
                .collect(),
            name: rendered.name,
            set_up: rendered.set_up,
            after_forming: rendered.after_forming,
            fails_over: rendered.fails_over,
            driver,
            has_leader: has_leader.unwrap_or_default(),
        })
    }

    pub(crate) fn contains(&self, member: Node) -> bool {
        self.addrs.iter().any(|at| node(&at.id) == member)
    }

    /// Lets the nodes that depend on it start.
    pub(crate) fn mark_formed(&self) -> io::Result<()> {
        let mark = |at: &NodeAddrs| fs::write(state_dir(at.id).join(FORMED), "");
        self.addrs.iter().try_for_each(mark)
    }
}
