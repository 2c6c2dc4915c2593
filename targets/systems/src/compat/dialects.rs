//! The API of release 3574462, in terms of drivers and [`Properties`](crate::Properties).
#![expect(deprecated, reason = "these items refer to each other")]

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{fmt, io};

use splitbrain_consensus::NodeId;
#[doc(no_inline)]
pub use splitbrain_drivers::json_lines::{ClientConn, change_members, members};
#[doc(no_inline)]
pub use splitbrain_drivers::{Call, Completion, NodeStatus, StatusError};
use splitbrain_drivers::{Driver, Endpoint, etcd, json_lines, nats, sql, zookeeper};

use crate::{Missing, NodeAddrs, Release, System};

/// The former name of [`ClusterSize`](crate::ClusterSize).
#[deprecated = "use `ClusterSize`"]
pub type UsualSize = crate::ClusterSize;

/// The former name of [`SystemFile`](crate::SystemFile).
#[deprecated = "use `SystemFile`"]
pub type OwnSystem = crate::SystemFile;

/// The former name of [`SystemFileError`](crate::SystemFileError).
#[deprecated = "use `SystemFileError`"]
pub type OwnSystemError = crate::SystemFileError;

/// The former name of [`FileReadMode`](crate::FileReadMode).
#[deprecated = "use `FileReadMode`"]
pub type OwnReadMode = crate::FileReadMode;

/// How many connected nodes a system needs to serve its clients.
#[deprecated = "use `Properties::write_quorum`"]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Enough {
    /// For a read. This is the write quorum, which is an upper bound.
    pub reads: usize,
    /// For a write.
    pub writes: usize,
}

/// The wire protocol of a built-in system.
#[deprecated = "use `splitbrain_drivers::Driver`"]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// The JSON client protocol.
    Lines,
    /// The JSON gateway of etcd's v3 API.
    Etcd,
    /// ZooKeeper's protocol.
    ZooKeeper,
    /// NATS's protocol.
    Nats,
    /// PostgreSQL's protocol.
    PostgreSql,
    /// MariaDB's protocol.
    MariaDb,
}

impl Dialect {
    /// Whether a read mode is the isolation level of whole transactions.
    #[must_use]
    pub fn has_levels(self) -> bool {
        matches!(self, Self::PostgreSql | Self::MariaDb)
    }

    /// The driver that replaces it.
    #[must_use]
    pub fn driver(self) -> &'static dyn Driver {
        match self {
            Self::Lines => &json_lines::JsonLines,
            Self::Etcd => &etcd::Etcd,
            Self::ZooKeeper => &zookeeper::ZooKeeper,
            Self::Nats => &nats::NATS,
            Self::PostgreSql => &sql::postgresql::POSTGRES,
            Self::MariaDb => &sql::mysql::MYSQL,
        }
    }

    pub(crate) fn of(driver: &dyn Driver) -> Self {
        [
            Self::Etcd,
            Self::ZooKeeper,
            Self::Nats,
            Self::PostgreSql,
            Self::MariaDb,
        ]
        .into_iter()
        .find(|dialect| dialect.driver().name() == driver.name())
        .unwrap_or(Self::Lines)
    }
}

/// A connection to one node.
#[deprecated = "use `splitbrain_drivers::Connection`"]
pub struct Connection(Box<dyn splitbrain_drivers::Connection>);

impl Connection {
    /// See [`Driver::connect`].
    ///
    /// # Errors
    /// If there is no connection in time.
    pub async fn connect(
        dialect: Dialect,
        addr: SocketAddr,
        dest: NodeId,
        src: &str,
        within: Duration,
    ) -> io::Result<Self> {
        dialect
            .driver()
            .connect(endpoint(addr, dest, within), src)
            .await
            .map(Self)
    }

    /// Whether another call may be made.
    #[must_use]
    pub fn is_usable(&self) -> bool {
        self.0.is_usable()
    }

    /// Sends one request and waits for the response.
    pub async fn call(&mut self, call: &Call<'_>) -> Completion {
        self.0.call(call).await
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").finish_non_exhaustive()
    }
}

fn endpoint(client: SocketAddr, id: NodeId, timeout: Duration) -> Endpoint {
    NodeAddrs {
        client,
        ..NodeAddrs::at(id, client.ip())
    }
    .endpoint(timeout)
}

/// See [`Driver::status`].
///
/// # Errors
/// If there is no response in time.
#[deprecated = "use `Driver::status`"]
pub async fn status(
    dialect: Dialect,
    addr: SocketAddr,
    node: NodeId,
    within: Duration,
) -> Result<NodeStatus, StatusError> {
    dialect.driver().status(endpoint(addr, node, within)).await
}

/// See [`Driver::leaderless_status`].
///
/// # Errors
/// If there is no response in time.
#[deprecated = "use `Driver::leaderless_status`"]
pub async fn presence(
    dialect: Dialect,
    addr: SocketAddr,
    node: NodeId,
    within: Duration,
) -> Result<NodeStatus, StatusError> {
    dialect
        .driver()
        .leaderless_status(endpoint(addr, node, within))
        .await
}

/// See [`Driver::prepare`].
///
/// # Errors
/// If the node is not ready yet.
#[deprecated = "use `Driver::prepare`"]
pub async fn prepare(
    dialect: Dialect,
    addr: SocketAddr,
    node: NodeId,
    within: Duration,
) -> Result<(), StatusError> {
    dialect.driver().prepare(endpoint(addr, node, within)).await
}

/// The methods that moved to [`Program`](crate::Program). As methods of the trait, they would make calls ambiguous for
/// the types that implement both traits.
impl dyn System + '_ {
    /// See [`Program::missing`](crate::Program::missing).
    #[deprecated = "use `properties().program`"]
    pub fn missing(&self, program: Option<&Path>) -> Option<Missing> {
        self.properties().program.missing(program)
    }

    /// See [`Program::version_command`](crate::Program::version_command).
    #[deprecated = "use `properties().program`"]
    pub fn version_command(&self, program: Option<&Path>) -> Option<Command> {
        self.properties().program.version_command(program)
    }

    /// See [`Program::releases`](crate::Program::releases).
    #[deprecated = "use `properties().program`"]
    pub fn releases(&self) -> &'static [Release] {
        self.properties().program.releases()
    }

    /// See [`Program::settings`](crate::Program::settings).
    #[deprecated = "use `properties().program`"]
    pub fn settings(&self, chosen: &[(String, String)]) -> Vec<(&'static str, String)> {
        self.properties().program.settings(chosen)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::{Etcd, Galera, Pbft, Raft, systems};

    #[test]
    fn each_dialect_is_that_of_its_system() {
        let expected = [
            ("raft", Dialect::Lines),
            ("etcd", Dialect::Etcd),
            ("zookeeper", Dialect::ZooKeeper),
            ("nats", Dialect::Nats),
            ("postgresql", Dialect::PostgreSql),
            ("mariadb", Dialect::MariaDb),
        ];
        for (name, dialect) in expected {
            let system = systems().iter().find(|system| system.name() == name).unwrap();
            assert_eq!(system.dialect(), dialect);
        }
        assert_eq!(Galera.dialect(), Dialect::MariaDb);
    }

    #[test]
    fn the_former_methods_return_the_properties() {
        assert_eq!(
            Raft.usual_size(),
            UsualSize {
                voters: 5,
                clients: 2
            }
        );
        assert_eq!((Raft.traitors_borne(4), Pbft.traitors_borne(4)), (0, 1));
        assert_eq!(
            Pbft.enough(4, false, &BTreeMap::new()),
            Some(Enough { reads: 3, writes: 3 })
        );
        assert!(Pbft.read_modes().iter().any(|mode| Pbft.is_for_registers(mode)));
        assert!(!(&Etcd as &dyn System).releases().is_empty());
    }
}
