//! Maelstrom's services, for a system of programs that were written for it. They are in the harness's own process, so no fault that
//! strikes nodes takes them along.

use std::net::SocketAddr;

use splitbrain_nemesis::network::HARNESS_ADDRESS;
use splitbrain_node::serve_maelstroms_services;
use splitbrain_systems::{Protocol, SERVICES_PORT, System};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::failure::Result;
use crate::failure::host;

/// Where they are, if the system may ask for them.
pub(crate) fn address(system: &dyn System) -> Option<SocketAddr> {
    let asks = system
        .properties()
        .file
        .is_some_and(|own| own.protocol == Protocol::Maelstrom);
    asks.then(|| SocketAddr::from((HARNESS_ADDRESS, SERVICES_PORT)))
}

/// Serves them as one of `tasks`.
///
/// # Errors
/// [`Failure::Host`](crate::failure::Failure::Host) if nobody can listen there.
pub(crate) async fn start(system: &dyn System, seed: u64, tasks: &mut JoinSet<()>) -> Result<()> {
    let Some(at) = address(system) else {
        return Ok(());
    };
    let listener = TcpListener::bind(at).await;
    let listener = listener.map_err(|error| host("serving Maelstrom's services", &error))?;
    tasks.spawn(async move { match serve_maelstroms_services(listener, seed).await {} });
    Ok(())
}
