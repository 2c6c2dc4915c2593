//! What the hosts of Maelstrom programs need from the runner: their settings, the blocked links, and Maelstrom's services. The services
//! run in this process, so no fault of a node affects them.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde_json::Value;
use splitbrain_nemesis::network::HARNESS_ADDRESS;
use splitbrain_node::maelstrom::serve_services;
use splitbrain_node::maelstrom::settings::{
    BLOCKED_FILE, Latency, SETTINGS_FILE, SHARED_DIR, Settings, monotonic_ns,
};
use splitbrain_systems::{LatencyDistribution, Maelstrom, SERVICES_PORT};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::nodes::Cluster;
use crate::config::plan::Plan;
use crate::failure::{Result, host};
use crate::history::Clock;

/// The address of the services.
pub(crate) const SERVICES: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(HARNESS_ADDRESS), SERVICES_PORT);

/// The message journal of a node, in the directory of its `run`.
pub(crate) fn journal(run: &Path, node: &str) -> PathBuf {
    run.join("nodes").join(node).join(crate::store::JOURNAL)
}

/// Prepares the start of the hosts, if the system is a Maelstrom program. The services become one of `tasks`.
///
/// # Errors
/// [`Failure::Host`](crate::failure::Failure::Host) if a file cannot be written, or the services cannot listen.
pub(crate) async fn prepare(
    plan: &Plan,
    cluster: &Cluster,
    clock: Clock,
    tasks: &mut JoinSet<()>,
) -> Result<()> {
    let Some(table) = plan.maelstrom() else {
        return Ok(());
    };
    let (shared, settings) = (
        Path::new(SHARED_DIR),
        settings(plan, table, cluster.directory(), clock),
    );
    fs::create_dir_all(shared)
        .and_then(|()| fs::write(shared.join(SETTINGS_FILE), serde_json::to_vec(&settings)?))
        .and_then(|()| {
            cluster
                .network()
                .publish_blocked_links(&shared.join(BLOCKED_FILE))
        })
        .map_err(|error| host("preparing the hosts of the program", &error))?;
    let listener = TcpListener::bind(SERVICES).await;
    let (listener, seed) = (
        listener.map_err(|error| host("serving Maelstrom's services", &error))?,
        plan.seed,
    );
    tasks.spawn(async move { match serve_services(listener, seed).await {} });
    Ok(())
}

fn settings(plan: &Plan, table: Maelstrom, run: &Path, clock: Clock) -> Settings {
    let names = plan.all_nodes();
    let mut greeting = plan.ops().and_then(|ops| (ops.greeting)(&names));
    if let Some(topology) = greeting
        .as_mut()
        .and_then(|greeting| greeting.get_mut("topology"))
    {
        let neighbors = |node| -> Value {
            let neighbors = table.topology.neighbors(node, names.len());
            neighbors.into_iter().map(|other| names[other].clone()).collect()
        };
        *topology = (0..names.len())
            .map(|node| (names[node].clone(), neighbors(node)))
            .collect();
    }
    Settings {
        journals: names.iter().map(|node| journal(run, node)).collect(),
        origin_ns: monotonic_ns() - clock.now_ns(),
        seed: plan.seed,
        latency: match table.latency_dist {
            LatencyDistribution::Constant => Latency::Constant(table.latency_ms),
            LatencyDistribution::Uniform => Latency::Uniform(table.latency_ms),
            LatencyDistribution::Exponential => Latency::Exponential(table.latency_ms),
        },
        greeting,
        repeats_bodies: plan.options.shown_logs.received,
        names,
    }
}
