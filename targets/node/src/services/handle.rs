//! The handle through which client connections reach the core, and the loop that accepts them.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use splitbrain_consensus::{NodeId, Version};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::sleep;

use super::{CoreReply, Requester};
use crate::clients::ClientRequest;
use crate::host::Input;

/// The maximum number of client connections. Further ones are closed.
const MAX_CONNECTIONS: usize = 4096;
/// The delay after a failed accept, for example when no file descriptor is left.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// A handle to a node's core.
#[derive(Clone)]
pub(crate) struct NodeHandle {
    /// The node.
    pub(crate) me: NodeId,
    /// The core's input queue.
    pub(crate) inputs: mpsc::Sender<Input>,
    applied: watch::Receiver<Version>,
}

impl NodeHandle {
    pub(crate) fn new(me: NodeId, inputs: mpsc::Sender<Input>, applied: watch::Receiver<Version>) -> Self {
        Self { me, inputs, applied }
    }

    /// Submits a request and awaits the reply. Returns `None` if the node is stopping.
    pub(crate) async fn submit(&self, request: ClientRequest) -> Option<CoreReply> {
        let (task, receiver) = oneshot::channel();
        let requester = Requester::Task(task);
        self.inputs
            .send(Input::Client { requester, request })
            .await
            .ok()?;
        receiver.await.ok()
    }

    /// A receiver that is notified of everything applied from now on. Query first, then wait for a change.
    pub(crate) fn applied(&self) -> watch::Receiver<Version> {
        let mut applied = self.applied.clone();
        applied.mark_unchanged();
        applied
    }
}

/// Accepts clients forever, and serves each in its own task.
pub(crate) async fn accept<F>(listener: TcpListener, serve: impl Fn(TcpStream) -> F)
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let places = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    loop {
        let Ok((stream, addr)) = listener.accept().await else {
            sleep(ACCEPT_RETRY).await;
            continue;
        };
        let Ok(place) = Arc::clone(&places).try_acquire_owned() else {
            tracing::warn!(%addr, "closed a connection: {MAX_CONNECTIONS} clients are connected");
            continue;
        };
        let served = serve(stream);
        tokio::spawn(async move {
            if let Err(error) = served.await {
                tracing::debug!(%addr, "lost a client connection: {error}");
            }
            drop(place);
        });
    }
}
