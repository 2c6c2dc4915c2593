//! A driver with the `[client]` table of a system file. The keys that all drivers have are handled here.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use splitbrain_consensus::{NodeId, Role};

use crate::call::{Call, Completion};
use crate::driver::{Action, Connection, Driver, Endpoint, ReadMode};
use crate::settings::{Host, SettingError, Settings};
use crate::status::{NodeStatus, StatusError};
use crate::status_check::StatusCheck;

/// A driver for one cluster.
pub struct Configured {
    plain: &'static dyn Driver,
    /// The driver with its own settings, if it has any.
    own: Option<Box<dyn Driver>>,
    port: Option<u16>,
    /// The host that the clients of each node connect to.
    hosts: BTreeMap<NodeId, IpAddr>,
    checks: BTreeMap<NodeId, StatusCheck>,
    /// The nodes that cannot be elected. Not every protocol reports that.
    observers: BTreeSet<NodeId>,
    /// Set if clients connect to the leader.
    leaders: Option<Arc<Leaders>>,
}

impl Configured {
    /// Configures `plain`.
    ///
    /// # Errors
    /// If a key is unknown or its value is invalid.
    pub fn new(plain: &'static dyn Driver, settings: &Settings<'_>) -> Result<Self, SettingError> {
        let table = &settings.table;
        let (mut hosts, mut checks) = (BTreeMap::new(), BTreeMap::new());
        for host in settings.hosts.with_clients() {
            let table = table.at(host);
            hosts.insert(host.id, table.ip("host", settings.hosts)?.unwrap_or(host.ip));
            if let Some(status) = table.table("status")? {
                checks.insert(host.id, StatusCheck::read(&status, settings, host)?);
            }
        }
        if table.raw("host").is_some() && checks.is_empty() {
            return Err(table.error(
                "host",
                "that host cannot report the status of each node; add `status`",
            ));
        }
        let is_observer = |host: &&Host| host.variables.evaluate("observer") == Ok(Some(true.into()));
        let mut configured = Self {
            observers: settings
                .hosts
                .with_clients()
                .filter(is_observer)
                .map(|host| host.id)
                .collect(),
            plain,
            own: plain.configure(settings)?,
            port: table.number("port")?,
            hosts,
            checks,
            leaders: None,
        };
        let has_leader = settings.has_leader && configured.reports_leader();
        let to_leader = match table.text("connect-to")?.as_deref() {
            None => has_leader && plain.needs_leader(),
            Some("own-node") => false,
            Some("leader") if has_leader => true,
            Some("leader") => {
                return Err(table.error(
                    "connect-to",
                    "the leader is unknown; add a `status` that has `leader`",
                ));
            }
            Some(_) => {
                return Err(table.error("connect-to", "`connect-to` must be \"own-node\" or \"leader\""));
            }
        };
        configured.leaders = to_leader.then(Arc::default);
        Ok(configured)
    }

    /// The port that the file states.
    #[must_use]
    pub fn stated_port(&self) -> Option<u16> {
        self.port
    }

    fn inner(&self) -> &dyn Driver {
        self.own.as_deref().unwrap_or(self.plain)
    }

    /// Where the clients of `node` connect.
    fn endpoint(&self, node: NodeId, like: Endpoint) -> Endpoint {
        let ip = self.hosts.get(&node).copied().unwrap_or(like.addr.ip());
        Endpoint {
            node,
            addr: SocketAddr::new(ip, like.addr.port()),
            ..like
        }
    }
}

#[async_trait]
impl Driver for Configured {
    fn name(&self) -> &'static str {
        self.plain.name()
    }

    async fn connect(&self, to: Endpoint, client: &str) -> io::Result<Box<dyn Connection>> {
        let Some(leaders) = &self.leaders else {
            return self.inner().connect(self.endpoint(to.node, to), client).await;
        };
        let leader = leaders
            .of(to.node)
            .ok_or_else(|| io::Error::other("no node is the leader"))?;
        Ok(Box::new(ToLeader {
            connection: self.inner().connect(self.endpoint(leader, to), client).await?,
            leaders: Arc::clone(leaders),
            node: to.node,
            leader,
        }))
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        let mut status = match self.checks.get(&of.node) {
            Some(check) => check.run(of).await,
            None => self.inner().status(self.endpoint(of.node, of)).await,
        };
        if let Ok(status) = &mut status
            && status.role == Role::Follower
            && self.observers.contains(&of.node)
        {
            status.role = Role::Observer;
        }
        if let Some(leaders) = &self.leaders {
            leaders.note(of.node, status.as_ref().ok());
        }
        status
    }

    async fn leaderless_status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        match self.checks.get(&of.node) {
            Some(check) => check.run(of).await.map(|_| NodeStatus::new(Role::Follower, 1)),
            None => self.inner().leaderless_status(self.endpoint(of.node, of)).await,
        }
    }

    async fn prepare(&self, at: Endpoint) -> Result<(), StatusError> {
        self.inner().prepare(self.endpoint(at.node, at)).await
    }

    fn actions(&self) -> &'static [Action] {
        self.plain.actions()
    }

    async fn act(&self, name: &str, at: Endpoint, leader: Endpoint) -> Result<String, StatusError> {
        self.inner().act(name, at, leader).await
    }

    fn port(&self) -> u16 {
        self.port.unwrap_or(self.plain.port())
    }

    fn workloads(&self) -> &[&'static str] {
        self.inner().workloads()
    }

    fn read_modes(&self) -> &'static [ReadMode] {
        self.plain.read_modes()
    }

    fn versions(&self) -> Option<&'static str> {
        self.plain.versions()
    }

    fn has_cas(&self) -> bool {
        self.inner().has_cas()
    }

    fn reports_leader(&self) -> bool {
        self.checks
            .values()
            .next()
            .map_or(self.plain.reports_leader(), StatusCheck::reports_leader)
    }

    fn reports_election_terms(&self) -> bool {
        self.checks
            .values()
            .next()
            .map_or(self.plain.reports_election_terms(), StatusCheck::reports_term)
    }

    fn routes_requests(&self) -> bool {
        self.leaders.is_some() || self.plain.routes_requests()
    }

    fn connects_to_leader(&self) -> bool {
        self.leaders.is_some()
    }

    fn has_sessions(&self) -> bool {
        self.plain.has_sessions()
    }

    fn has_isolation_levels(&self) -> bool {
        self.plain.has_isolation_levels()
    }
}

/// The nodes whose last status said that they lead: whether they still respond, and their term.
#[derive(Default)]
struct Leaders(Mutex<BTreeMap<NodeId, (bool, u64)>>);

impl Leaders {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, (bool, u64)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note(&self, node: NodeId, status: Option<&NodeStatus>) {
        let mut leaders = self.lock();
        match status {
            Some(status) if status.role == Role::Leader => drop(leaders.insert(node, (true, status.term))),
            Some(_) => drop(leaders.remove(&node)),
            None => drop(leaders.entry(node).and_modify(|(responds, _)| *responds = false)),
        }
    }

    /// The leader for the clients of `node`. They stay with their own node until it steps down, which exposes a deposed leader.
    fn of(&self, node: NodeId) -> Option<NodeId> {
        let leaders = self.lock();
        let latest = || {
            leaders
                .iter()
                .max_by_key(|(_, rank)| **rank)
                .map(|(leader, _)| *leader)
        };
        leaders.contains_key(&node).then_some(node).or_else(latest)
    }
}

/// A connection that ends when the leader changes.
struct ToLeader {
    connection: Box<dyn Connection>,
    leaders: Arc<Leaders>,
    node: NodeId,
    leader: NodeId,
}

#[async_trait]
impl Connection for ToLeader {
    async fn call(&mut self, call: &Call<'_>) -> Completion {
        let mut completion = self.connection.call(call).await;
        if let Some(reply) = &mut completion.reply {
            reply.served.node.get_or_insert(self.leader);
        }
        completion
    }

    fn is_usable(&self) -> bool {
        self.connection.is_usable() && self.leaders.of(self.node) == Some(self.leader)
    }
}
