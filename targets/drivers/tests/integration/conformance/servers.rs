//! Starts the server of a row on loopback. It ends with the test.

use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::LazyLock;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::mocks;

/// The interpreter itself. The suite starts it many times, and the wrapper of a version manager takes longer than it does.
pub(super) static PYTHON: LazyLock<String> = LazyLock::new(|| {
    let output = Command::new("python3")
        .args(["-c", "import sys; print(sys.executable, end='')"])
        .output();
    String::from_utf8(output.expect("python3 is installed").stdout).unwrap()
});

pub(super) enum Server {
    AmqpMock,
    HttpMock,
    JsonLinesMock,
    /// A shell script that executes a real server at `$IP` and `$PORT`, in a directory with the test's certificates.
    Script(&'static str),
}

/// A server that runs in the test's process.
pub(super) struct Listener {
    pub(super) addr: SocketAddr,
    _task: JoinSet<()>,
}

impl Listener {
    pub(super) async fn start<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> Self
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        let (listener, mut task) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), JoinSet::new());
        let addr = listener.local_addr().unwrap();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let (socket, _) = listener.accept().await.unwrap();
                socket.set_nodelay(true).unwrap();
                connections.spawn(serve(socket));
            }
        });
        Self { addr, _task: task }
    }
}

pub(super) enum Running {
    Mock(Listener),
    Process(Child, SocketAddr),
}

const LOG: &str = "server.log";

impl Running {
    pub(super) async fn start(server: &Server, dir: &Path) -> Self {
        let script = match server {
            Server::AmqpMock => return Self::Mock(mocks::amqp().await),
            Server::HttpMock => return Self::Mock(mocks::http().await),
            Server::JsonLinesMock => return Self::Mock(mocks::json_lines().await),
            Server::Script(script) => script,
        };
        // Other tests use other addresses, so the port stays free until the server takes it.
        let addr = TcpListener::bind("127.83.2.1:0")
            .await
            .unwrap()
            .local_addr()
            .unwrap();
        let log = File::create(dir.join(LOG)).unwrap();
        // SQL servers refuse to run as root. The IPC namespace frees the shared memory of a killed server.
        let child = Command::new("unshare")
            .args([
                "--user",
                "--map-user=65534",
                "--map-group=65534",
                "--ipc",
                "sh",
                "-ec",
            ])
            .arg(format!("PATH=$PATH:/usr/sbin\n{script}"))
            .envs([("IP", addr.ip().to_string()), ("PORT", addr.port().to_string())])
            .current_dir(dir)
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn();
        Self::Process(child.unwrap(), addr)
    }

    pub(super) fn addr(&self) -> SocketAddr {
        match self {
            Self::Mock(listener) => listener.addr,
            Self::Process(_, addr) => *addr,
        }
    }

    pub(super) fn assert_alive(&mut self, dir: &Path) {
        if let Self::Process(child, _) = self
            && let Some(status) = child.try_wait().unwrap()
        {
            let log = fs::read_to_string(dir.join(LOG)).unwrap();
            panic!("the server exited ({status}); if it is not installed, run make test-smoke\n{log}");
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Self::Process(child, _) = self {
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}
