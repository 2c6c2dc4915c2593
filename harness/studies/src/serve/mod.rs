//! `serve`: an HTTP server for browsing the store, bound to the loopback interface.
//!
//! Stored files are untrusted: nodes write their own logs, and a history can come from anywhere. Any page
//! open in a browser can also send requests to a loopback server. Therefore `request` validates each request
//! before a file is opened, `files` opens nothing outside the store, and `response` sets a Content Security
//! Policy that allows only the scripts of Splitbrain's own reports.

mod entry;
mod files;
mod index;
mod list;
mod pages;
mod request;
mod response;
mod tree;

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Semaphore;

use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output;
use crate::output::Print;
use files::Store;
use index::Index;
use response::Body;

/// The maximum number of concurrent connections, more than a browser opens. Further clients wait.
const CONNECTIONS_MAX: usize = 64;
/// The timeout for reading the request headers.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum size of a request, in bytes.
const REQUEST_MAX: usize = 16 << 10;

/// The state shared by all connections.
struct Server {
    store: Store,
    index: Index,
    port: u16,
}

/// Serves the store until SIGINT or SIGTERM.
///
/// # Errors
/// [`Failure::Input`] if the store does not exist; [`Failure::Host`] if the port cannot be bound.
pub fn serve(store: PathBuf, port: u16, print: Print<'_>) -> Result<Exit> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::host(format!("starting the runtime: {error}")))?;
    let exit = runtime.block_on(listen(store, port, print));
    // Do not wait for pending file reads: their connections are closed.
    runtime.shutdown_background();
    exit
}

async fn listen(path: PathBuf, port: u16, print: Print<'_>) -> Result<Exit> {
    let fail = |what: &str, error: std::io::Error| Failure::host(format!("{what}: {error}"));
    let store = Store::open(&path)?;
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let listener = TcpListener::bind(address).await.map_err(|error| Failure::Host {
        problem: format!("cannot listen on {address}: {error}"),
        fix: Some("choose another port with --port N, or any free one with --port 0".to_owned()),
    })?;
    let port = listener
        .local_addr()
        .map_err(|error| fail("listening", error))?
        .port();
    let server = Arc::new(Server {
        store,
        index: Index::default(),
        port,
    });
    let mut interrupt =
        signal(SignalKind::interrupt()).map_err(|error| fail("listening for signals", error))?;
    let mut terminate =
        signal(SignalKind::terminate()).map_err(|error| fail("listening for signals", error))?;
    print(&format!("http://127.0.0.1:{port}/\n"));
    output::note(&format!(
        "serving {} on this machine only; press Ctrl-C to stop",
        path.display()
    ));
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let permit = Arc::clone(&permits).acquire_owned();
        let accepted = tokio::select! {
            accepted = async { (permit.await, listener.accept().await) } => accepted,
            // A signal is the normal way to stop the server, and there is no state to save.
            _ = interrupt.recv() => return Ok(Exit::Pass),
            _ = terminate.recv() => return Ok(Exit::Pass),
        };
        match accepted {
            (Ok(permit), Ok((stream, _))) => {
                let server = Arc::clone(&server);
                tokio::spawn(async move {
                    server.connection(stream).await;
                    drop(permit);
                });
            }
            // The client disconnected early, or file descriptors ran out. Retry after a pause.
            _ => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

impl Server {
    async fn connection(self: Arc<Self>, stream: TcpStream) {
        let service = service_fn(move |request| {
            let server = Arc::clone(&self);
            async move { Ok::<_, Infallible>(server.respond(request).await) }
        });
        let served = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEADER_TIMEOUT)
            .max_buf_size(REQUEST_MAX)
            .serve_connection(TokioIo::new(stream), service);
        // A disconnect or a malformed request ends only this connection.
        let _ = served.await;
    }

    /// Handles the request on a blocking thread, because it reads files and directories.
    async fn respond(self: Arc<Self>, request: Request<Incoming>) -> Response<Body> {
        let is_head = request.method() == hyper::Method::HEAD;
        let (head, _) = request.into_parts();
        let server = Arc::clone(&self);
        let task = tokio::task::spawn_blocking(move || match request::check(&head, server.port) {
            Ok(route) => pages::respond(&server.store, &server.index, &route),
            Err(refused) => response::rejection(&refused),
        });
        let response = task.await.unwrap_or_else(|_| response::internal_error());
        if is_head {
            response::without_body(response)
        } else {
            response
        }
    }
}
