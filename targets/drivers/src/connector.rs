//! Opens the connections of all network drivers, with or without TLS.
//!
//! A server usually just closes a connection that has the wrong one of the two. Until a port has responded for the first time, the
//! connector therefore looks for that mistake. Afterwards, such a failure is the effect of a fault.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::settings::{Host, SettingError, Settings, Table};
use crate::stream::Stream;
use crate::tls::{self, Tls};

/// The time limit of a handshake with a port that has never responded. It is below that of the status request which explains a
/// failed start.
const FIRST_HANDSHAKE: Duration = Duration::from_millis(900);
/// After this many plain connections without a response, the connector tries a handshake.
const SILENT_MAX: u32 = 3;

/// An error that only another configuration can correct. The server executed no request.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Rejection(String);

/// The error for credentials or TLS settings that do not fit the server. `text` has the cause and the fix.
pub(crate) fn rejected(text: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, Rejection(text.into()))
}

/// The I/O errors among an error and its causes.
pub(crate) fn io_errors<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a io::Error> {
    std::iter::successors(Some(error), |error| (*error).source()).filter_map(|error| error.downcast_ref())
}

/// The text of the [`rejected`] error that caused this one, if any did.
pub(crate) fn rejection(error: &(dyn Error + 'static)) -> Option<String> {
    io_errors(error).find_map(|error| Some(error.get_ref()?.downcast_ref::<Rejection>()?.0.clone()))
}

/// The value for the node at `addr`. Nodes may share an IP address, so an entry with the same port takes precedence.
pub(crate) fn of_node_at<T>(entries: &[(SocketAddr, T)], addr: SocketAddr) -> Option<&T> {
    let at_ip = entries.iter().filter(|(node, _)| node.ip() == addr.ip());
    at_ip
        .max_by_key(|(node, _)| node.port() == addr.port())
        .map(|(_, value)| value)
}

/// What is known about a port number, at all nodes together.
#[derive(Debug, Default)]
pub(crate) struct Port {
    pub(crate) has_responded: AtomicBool,
    /// The connections that sent a request and ended without a response.
    pub(crate) silent: AtomicU32,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Connector {
    tls: Option<Arc<Tls>>,
    /// `None` if the driver has no settings that could be wrong.
    ports: Option<Arc<Ports>>,
    /// The host names of nodes outside the sandbox. The address that a name had at the start of the run identifies its node.
    hosts: Vec<(SocketAddr, String)>,
}

type Ports = Mutex<BTreeMap<u16, Arc<Port>>>;

impl Connector {
    pub(crate) const PLAIN: Self = Self {
        tls: None,
        ports: None,
        hosts: Vec::new(),
    };

    /// The connector for the `[client]` table.
    pub(crate) fn new(settings: &Settings<'_>) -> Result<Self, SettingError> {
        Self::read(&settings.table, settings)
    }

    /// The connector for another table that may have the key `tls`.
    pub(crate) fn read(table: &Table<'_>, settings: &Settings<'_>) -> Result<Self, SettingError> {
        let named = |host: &Host| {
            let name = host.external()?.host;
            name.parse::<IpAddr>().is_err().then_some((host.addr(0), name))
        };
        Ok(Self {
            tls: Tls::read(table, settings)?.map(Arc::new),
            ports: Some(Arc::default()),
            hosts: settings.hosts.0.iter().filter_map(named).collect(),
        })
    }

    /// Stops it from trying a handshake with a plain port, which a small program would take for a malformed request.
    pub(crate) fn without_probes(mut self) -> Self {
        self.ports.take_if(|_| self.tls.is_none());
        self
    }

    /// The `Host` header for a server. A load balancer may route by it, and expects no default port.
    pub(crate) fn authority(&self, addr: SocketAddr) -> String {
        let default_port = if self.tls.is_some() { 443 } else { 80 };
        match of_node_at(&self.hosts, addr) {
            Some(name) if addr.port() == default_port => name.clone(),
            Some(name) => format!("{name}:{}", addr.port()),
            None => addr.to_string(),
        }
    }

    pub(crate) fn tls(&self) -> Option<&Tls> {
        self.tls.as_deref()
    }

    /// The current addresses of a node, in the order in which to try them. A node that restarts, as a pod does, may get another.
    pub(crate) async fn resolve(&self, addr: SocketAddr) -> io::Result<Vec<SocketAddr>> {
        let Some(name) = of_node_at(&self.hosts, addr) else {
            return Ok(vec![addr]);
        };
        // The former address is no fallback, because it may belong to another server by now.
        let found = lookup_host((name.as_str(), addr.port())).await;
        let found = found.map_err(|error| io::Error::other(format!("cannot resolve {name}: {error}")))?;
        let mut found: Vec<SocketAddr> = found.collect();
        // The first address and its family are known to be reachable.
        found.sort_by_key(|other| (*other != addr, other.is_ipv4() != addr.is_ipv4()));
        Ok(found)
    }

    /// Opens a TCP connection.
    pub(crate) async fn dial(&self, addr: SocketAddr) -> io::Result<TcpStream> {
        let socket = TcpStream::connect(&*self.resolve(addr).await?).await?;
        socket.set_nodelay(true)?;
        Ok(socket)
    }

    /// Connects, for a protocol that begins with the TLS handshake if there is one.
    pub(crate) async fn connect(&self, addr: SocketAddr) -> io::Result<Stream> {
        if self.tls.is_some() {
            return self.secure(self.dial(addr).await?, addr).await;
        }
        let port = self.new_port(addr);
        if let Some(port) = &port
            && port.silent.load(Ordering::Relaxed) >= SILENT_MAX
        {
            if self.speaks_tls(addr).await {
                return Err(rejected(format!("{addr} accepts only TLS; {}", tls::ENABLE)));
            }
            port.silent.store(0, Ordering::Relaxed);
        }
        Ok(Stream::plain(self.dial(addr).await?, port))
    }

    /// Performs the handshake on an open connection to the node at `addr`, unless TLS is off.
    pub(crate) async fn secure(&self, socket: TcpStream, addr: SocketAddr) -> io::Result<Stream> {
        let Some(tls) = &self.tls else {
            return Ok(Stream::plain(socket, None));
        };
        let handshake = TlsConnector::from(tls.config()?).connect(tls.name_of(addr), socket);
        let port = self.new_port(addr);
        let secured = match port {
            Some(_) => timeout(FIRST_HANDSHAKE, handshake)
                .await
                .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())),
            None => handshake.await,
        };
        match secured {
            Ok(stream) => {
                port.inspect(|port| port.has_responded.store(true, Ordering::Relaxed));
                Ok(Stream::secure(stream))
            }
            Err(error) => Err(match (tls::explain(&error), port) {
                (Some(text), _) => rejected(text),
                // A plain server that waits for the end of a request looks like one that is still starting.
                (None, Some(_)) if error.kind() == io::ErrorKind::TimedOut => rejected(format!(
                    "{addr} does not speak TLS, or is still starting; {}, or give its process a `ready` check",
                    tls::DISABLE
                )),
                (None, Some(_)) if error.kind() == io::ErrorKind::UnexpectedEof => rejected(format!(
                    "{addr} closed the connection during the TLS handshake; check the server's TLS settings. If it does not speak TLS, {}",
                    tls::DISABLE
                )),
                (None, Some(_)) => rejected(format!("{addr} does not speak TLS ({error}); {}", tls::DISABLE)),
                (None, None) => error,
            }),
        }
    }

    /// The port of this address, if it has never responded.
    fn new_port(&self, addr: SocketAddr) -> Option<Arc<Port>> {
        let mut ports = self
            .ports
            .as_ref()?
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let port = ports.entry(addr.port()).or_default();
        (!port.has_responded.load(Ordering::Relaxed)).then(|| Arc::clone(port))
    }

    async fn speaks_tls(&self, addr: SocketAddr) -> bool {
        let connector = TlsConnector::from(Arc::clone(&tls::UNVERIFIED));
        let handshake = async { connector.connect(addr.ip().into(), self.dial(addr).await?).await };
        let result = timeout(FIRST_HANDSHAKE, handshake).await;
        result.is_ok_and(|result| result.err().is_none_or(|error| tls::explain(&error).is_some()))
    }
}
