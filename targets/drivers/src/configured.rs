//! A driver with the `[client]` table of a system file. The keys that all drivers have are handled here.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use splitbrain_consensus::{NodeId, Role};

use crate::call::{Call, Completion};
use crate::command::ClientProgram;
use crate::driver::{Action, Connection, Driver, Endpoint, LateResponse, ReadMode};
use crate::membership::Membership;
use crate::settings::{Host, Program, SettingError, Settings};
use crate::status::{NodeStatus, StatusError};
use crate::status_check::StatusCheck;

/// The words of a command, and the additions to its environment.
type Invocation = (Vec<String>, Vec<(String, String)>);

/// A driver for one cluster.
pub struct Configured {
    plain: &'static dyn Driver,
    /// The driver with its own settings, if it has any.
    own: Option<Box<dyn Driver>>,
    /// The clients of a file's own workload. The driver then only forms the cluster and reports its status.
    workload: Option<ClientProgram>,
    port: Option<u16>,
    /// The host that the clients of each node connect to.
    hosts: BTreeMap<NodeId, IpAddr>,
    /// The port of that host, on an existing cluster.
    ports: BTreeMap<NodeId, u16>,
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
        Self::wrap(plain, plain.configure(settings)?, settings)
    }

    /// Configures `plain` for a file with its own workload. `programs` has the words and the environment of that
    /// workload's command for each node with clients.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn with_workload(
        plain: &'static dyn Driver,
        settings: &Settings<'_>,
        programs: Vec<Invocation>,
    ) -> Result<Self, SettingError> {
        let client = |(mut words, env): Invocation| {
            words.push("client".to_owned());
            Program {
                words,
                env,
                dir: settings.dir.to_owned(),
            }
        };
        let programs = programs.into_iter().map(client).collect();
        let workload = ClientProgram::running(programs, settings, true);
        let own: Option<Box<dyn Driver>> =
            match plain.name() == workload.name() && settings.table.raw("command").is_none() {
                true => settings
                    .table
                    .only(&[])
                    .map(|()| Some(Box::new(workload.clone()) as _))?,
                false => plain.configure(settings)?,
            };
        Ok(Self {
            workload: Some(workload),
            ..Self::wrap(plain, own, settings)?
        })
    }

    fn wrap(
        plain: &'static dyn Driver,
        own: Option<Box<dyn Driver>>,
        settings: &Settings<'_>,
    ) -> Result<Self, SettingError> {
        let table = &settings.table;
        let (mut hosts, mut ports, mut checks) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        for host in settings.hosts.with_clients() {
            let table = table.at(host);
            let server = table.host("host", settings.hosts, host)?;
            hosts.insert(host.id, server.ip);
            ports.extend(server.external().map(|external| (host.id, external.port)));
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
            own,
            workload: None,
            port: table.number("port")?,
            hosts,
            ports,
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

    /// The driver that performs the operations.
    fn clients(&self) -> &dyn Driver {
        self.workload.as_ref().map_or(self.inner(), |workload| workload)
    }

    /// The driver whose read modes and guarantees apply to the operations.
    fn protocol(&self) -> &dyn Driver {
        self.workload.as_ref().map_or(self.plain, |workload| workload)
    }

    /// Where the clients of `node` connect.
    fn endpoint(&self, node: NodeId, like: Endpoint) -> Endpoint {
        let ip = self.hosts.get(&node).copied().unwrap_or(like.addr.ip());
        Endpoint {
            node,
            addr: SocketAddr::new(ip, self.ports.get(&node).copied().unwrap_or(like.addr.port())),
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
            return self.clients().connect(self.endpoint(to.node, to), client).await;
        };
        let leader = leaders
            .of(to.node)
            .ok_or_else(|| io::Error::other("no node is the leader"))?;
        Ok(Box::new(ToLeader {
            connection: self.clients().connect(self.endpoint(leader, to), client).await?,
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
            Some(check) => check.run(of).await.map(|status| NodeStatus {
                role: Role::Follower,
                term: 1,
                ..status
            }),
            None => self.inner().leaderless_status(self.endpoint(of.node, of)).await,
        }
    }

    async fn prepare(&self, at: Endpoint) -> Result<(), StatusError> {
        let at = self.endpoint(at.node, at);
        self.inner().prepare(at).await?;
        match &self.workload {
            Some(workload) => workload.set_up(at).await,
            None => Ok(()),
        }
    }

    fn actions(&self) -> &'static [Action] {
        match self.inner().actions() {
            [] => self.plain.actions(),
            own => own,
        }
    }

    async fn act(&self, name: &str, at: Endpoint, leader: Endpoint) -> Result<String, StatusError> {
        self.inner().act(name, at, leader).await
    }

    fn membership(&self) -> Option<&dyn Membership> {
        self.inner().membership()
    }

    fn port(&self) -> u16 {
        self.port.unwrap_or(self.plain.port())
    }

    fn workloads(&self) -> &[&'static str] {
        self.clients().workloads()
    }

    fn opt_in_workloads(&self) -> &[&'static str] {
        self.plain.opt_in_workloads()
    }

    fn omits(&self, request_type: &str) -> bool {
        self.clients().omits(request_type)
    }

    fn read_modes(&self) -> &'static [ReadMode] {
        self.protocol().read_modes()
    }

    fn versions(&self) -> Option<&'static str> {
        self.protocol().versions()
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

    fn leader_scope(&self) -> Option<&'static str> {
        self.plain.leader_scope().filter(|_| self.checks.is_empty())
    }

    fn replicas(&self) -> Option<usize> {
        self.inner().replicas()
    }

    fn routes_requests(&self) -> bool {
        self.leaders.is_some() || self.protocol().routes_requests()
    }

    fn starts_programs(&self) -> bool {
        self.clients().starts_programs()
    }

    fn is_program_failing(&self) -> bool {
        self.inner().is_program_failing() || self.clients().is_program_failing()
    }

    fn program_failures(&self) -> Option<String> {
        self.inner()
            .program_failures()
            .or_else(|| self.clients().program_failures())
    }

    fn connects_to_leader(&self) -> bool {
        self.leaders.is_some()
    }

    fn has_sessions(&self) -> bool {
        self.protocol().has_sessions()
    }

    fn has_isolation_levels(&self) -> bool {
        self.protocol().has_isolation_levels()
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

    fn late_response(&mut self) -> Option<LateResponse> {
        self.connection.late_response()
    }

    fn close(self: Box<Self>) {
        self.connection.close();
    }
}
