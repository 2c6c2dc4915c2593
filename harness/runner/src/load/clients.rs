//! The load of a run: its clients, from the first op to the last answer.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use splitbrain_checker::history::VersionScope;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time;

use super::convergence::Convergence;
use super::service::Duties;
use super::{Client, Load, Movement, NodeSession, Pace, SessionSetup};
use crate::cluster::nodes::Cluster;
use crate::cluster::view::View;
use crate::config::catalog;
use crate::config::plan::{JudgedMode, Plan};
use crate::config::profile::Profile;
use crate::failure::{Failure, Result};
use crate::history::Pen;
use crate::workload::{Arrivals, Thread};
use splitbrain_systems::TestedSystem;

/// How long a client with a session stays on a node by default.
const MOVE_INTERVAL: Duration = Duration::from_millis(500);
/// How long, beyond its op timeouts, a client may take to come to its end.
const DRAIN_GRACE: Duration = Duration::from_secs(1);

/// Clients at work.
pub(crate) struct Clients {
    stop: watch::Sender<bool>,
    tasks: JoinSet<io::Result<Client>>,
    op_timeout: Duration,
    load: Arc<Load>,
}

fn name(thread: usize) -> String {
    format!("c{thread}")
}

impl Load {
    /// The state that the clients of a test share. Its pace begins now.
    pub(crate) fn of(plan: &Plan, view: &Arc<View>, pen: Pen) -> Result<Arc<Self>> {
        let pace = match plan.load.rate {
            Some(rate) => Pace::open(Arrivals::new(rate, plan.load.arrivals, plan.seed), pen.clock()),
            None => Pace::Closed {
                reader_interval: plan.load.mix.reader_interval.0,
            },
        };
        let generator = plan.generator()?;
        let (nodes, read_modes) = (plan.all_nodes(), plan.read_modes.len());
        let load = Arc::new(Self::new(
            generator,
            pen,
            pace,
            nodes,
            read_modes,
            plan.load.concurrency,
        ));
        load.view.get_or_init(|| Arc::clone(view));
        load.service.duties.get_or_init(|| Duties {
            voters: plan.layout().voters,
            has_standbys: plan.spec().standbys,
            may_reject: plan.maelstrom().is_some(),
        });
        // Other generators may need the state of the operation to decode its response.
        if plan.ops().is_some() && plan.has_built_in_workload() {
            let _ = load.late_decoder.set(Mutex::new(plan.generator()?));
        }
        if let Some(convergence) = Convergence::of(plan)? {
            load.convergence.get_or_init(|| convergence);
        }
        if plan.ops().is_none() && plan.read_modes.iter().any(JudgedMode::is_linearizable) {
            let is_linearizable = plan.read_modes.iter().map(JudgedMode::is_linearizable).collect();
            load.doubts.get_or_init(|| (is_linearizable, Mutex::default()));
        }
        load.flood_rate.get_or_init(|| plan.options.flood_rate);
        Ok(load)
    }
}

impl Clients {
    /// Starts the client programs, if the driver has any, so that the load begins when they are ready. The driver keeps them
    /// for the load, which reports any error.
    pub(crate) async fn start_programs(plan: &Plan, cluster: &Cluster, limit: Duration) {
        let (mut starts, driver) = (JoinSet::new(), cluster.driver());
        for (thread, place) in plan
            .placements()
            .into_iter()
            .enumerate()
            .filter(|_| driver.starts_programs())
        {
            let to = cluster.addrs()[place.node].endpoint(limit);
            let value = driver.clone();
            starts.spawn(async move { value.connect(to, &name(thread)).await.map(drop) });
        }
        starts.join_all().await;
    }

    /// Starts all clients of `plan`. Must be called within a runtime.
    pub(crate) fn start(plan: &Plan, system: &TestedSystem, cluster: &Cluster, load: &Arc<Load>) -> Self {
        let (stop, stopped) = watch::channel(false);
        let mut tasks = JoinSet::new();
        for (thread, place) in plan.placements().into_iter().enumerate() {
            let asked = plan.layout().nodes_asked(place.read_mode);
            let mode = &plan.read_modes[place.read_mode];
            // Only a client that moves tests its session across servers. Read-only clients stay, to observe an isolated node.
            // If that node must stay idle, all clients stay, because opening a session is a write.
            let moves = mode.claims_sessions()
                && !place.reader
                && !plan.options.writes_avoid_faults.unwrap_or_default();
            let every = (plan.options.move_every.map(|every| every.0)).or(moves.then_some(MOVE_INTERVAL));
            // A client that left the spare node would never return to it.
            let every = every.filter(|_| !plan.is_spare(place.node));
            let session = NodeSession::new(SessionSetup {
                client: name(thread),
                nodes: cluster.addrs().iter().map(|at| (at.id, at.client)).collect(),
                first: place.node,
                movement: every.map(|every| Movement { every, among: asked }),
                read_mode: mode.name.clone(),
                timeout: plan.load.op_timeout.0,
                driver: cluster.driver().clone(),
                has_sessions: system.has_sessions(),
                has_versions: catalog::versions(system) != Some(VersionScope::None),
                greeting: plan.greeting(),
            })
            .per_connection(mode.per_connection)
            .multiplexed(Profile::of(system).multiplexes || plan.maelstrom().is_some());
            let client = Client::new(Thread(thread), place, session, Arc::clone(load));
            tasks.spawn(client.run(stopped.clone()));
        }
        Self {
            stop,
            tasks,
            op_timeout: plan.load.op_timeout.0,
            load: Arc::clone(load),
        }
    }

    /// Fails if a client has ended before it was stopped.
    pub(crate) fn check(&mut self) -> Result<()> {
        match self.tasks.try_join_next() {
            Some(ended) => client(ended).and(Err(Failure::host("a client exited early"))),
            None => Ok(()),
        }
    }

    /// Asks no more, and waits for the answers that are still to come. An op that even then has none stays open:
    /// its outcome is unknown. Returns the clients that have come to their end, which may go on to read, and the failure of
    /// the first that failed.
    pub(crate) async fn drain(mut self) -> (Vec<Client>, Result<()>) {
        self.stop.send_replace(true);
        // A call may have to connect first, and to take its session along: each may take the operation timeout.
        let timeout = self.op_timeout * (2 + self.load.read_timeouts()) + DRAIN_GRACE;
        let (mut clients, mut first) = (Vec::new(), Ok(()));
        let all = async {
            while let Some(ended) = self.tasks.join_next().await {
                match client(ended) {
                    Ok(client) => clients.push(client),
                    Err(failure) => first = std::mem::replace(&mut first, Ok(())).and(Err(failure)),
                }
            }
        };
        let _ = time::timeout(timeout, all).await;
        (clients, first)
    }
}

fn client(ended: std::result::Result<io::Result<Client>, tokio::task::JoinError>) -> Result<Client> {
    match ended {
        Ok(Ok(client)) => Ok(client),
        Ok(Err(error)) => Err(error
            .downcast()
            .unwrap_or_else(|error| Failure::host(format!("the history cannot be written: {error}")))),
        Err(error) => Err(Failure::host(format!("a client failed: {error}"))),
    }
}
