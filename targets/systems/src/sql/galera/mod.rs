//! MariaDB Galera Cluster: MariaDB servers that all take writes, and certify each transaction at its commit.

mod server;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use splitbrain_drivers::{Driver, sql::mysql};

use super::{CLIENTS, WORKLOADS, mariadb};
use crate::foreign::{Missing, check_option};
use crate::system::{Asked, Clocks, ComingAndGoing, MutantInfo, NodeSpec, ReadModeInfo, System, UsualSize};

/// The real MariaDB with the library of Galera: a cluster of its own, whose data, configuration and sockets are those of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Galera;

const SYNCED: ReadModeInfo = ReadModeInfo {
    name: "repeatable-read-synced",
    claim: "strong-read-atomic",
    promise: "all reads in a transaction see one snapshot, which includes every earlier commit",
    how: "REPEATABLE READ with wsrep_sync_wait: a server first catches up with the others",
    asked: Asked::Voters,
    trusts_clocks: false,
};

const READ_MODES: &[ReadModeInfo] = &[
    SYNCED,
    ReadModeInfo {
        name: "repeatable-read",
        claim: "read-atomic",
        promise: "all reads in a transaction see one snapshot, which may be stale",
        how: "REPEATABLE READ, the default isolation level",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "serializable",
        claim: "read-atomic",
        promise: "serializable among transactions on one node; only REPEATABLE READ across nodes",
        how: "SERIALIZABLE: reads take shared locks, but only on their own node",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "read-committed",
        claim: "read-committed",
        promise: "each statement sees the data committed before it began",
        how: "READ COMMITTED",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "read-uncommitted",
        claim: "read-uncommitted",
        promise: "writes do not interleave",
        how: "READ UNCOMMITTED",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: mysql::PREPARED,
        how: "like repeatable-read-synced, but each statement is prepared within its transaction, as some drivers do",
        ..SYNCED
    },
];

/// Transactions a second that two busy processors can take, when each is carried out at three servers.
const RATE_MAX: f64 = 150.0;

impl System for Galera {
    fn name(&self) -> &'static str {
        "galera"
    }

    fn summary(&self) -> &'static str {
        "the real MariaDB Galera Cluster, if it is installed: every node accepts writes"
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        READ_MODES
    }

    fn mutants(&self) -> &'static [MutantInfo] {
        &[]
    }

    fn versions(&self) -> Option<&str> {
        Some("none")
    }

    fn era(&self) -> &'static str {
        "term"
    }

    fn has_observers(&self) -> bool {
        false
    }

    fn usual_size(&self) -> UsualSize {
        UsualSize {
            voters: 3,
            clients: CLIENTS,
        }
    }

    fn has_sessions(&self) -> bool {
        false
    }

    fn tells_roles(&self) -> bool {
        false
    }

    fn workloads(&self) -> Option<Vec<&str>> {
        Some(WORKLOADS.to_vec())
    }

    fn rate_max(&self) -> f64 {
        RATE_MAX
    }

    fn driver(&self) -> &'static dyn Driver {
        &mysql::MySql
    }

    fn is_bundled(&self) -> bool {
        false
    }

    fn missing(&self, program: Option<&Path>) -> Option<Missing> {
        mariadb::missing(self.name(), program).or_else(server::missing_library)
    }

    fn version_command(&self, program: Option<&Path>) -> Option<Command> {
        mariadb::MariaDb.version_command(program)
    }

    fn coming_and_going(&self) -> ComingAndGoing {
        ComingAndGoing::Nobody("Splitbrain runs it with a fixed set of nodes")
    }

    fn clocks(&self) -> Clocks {
        Clocks::Fixed("its guarantees do not depend on clocks")
    }

    /// Its cache of transactions is such a file.
    fn needs_real_disks(&self) -> Option<&'static str> {
        Some("Splitbrain does not support its memory-mapped write-set cache on a fault-injecting disk")
    }

    fn settings(&self, chosen: &[(String, String)]) -> Vec<(&'static str, String)> {
        mariadb::settings(chosen)
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        check_option(self.name(), mariadb::INNODB_OPTIONS, name, value)
    }

    fn check_cluster(&self, voters: u16, options: &BTreeMap<String, String>) -> Result<Vec<String>, String> {
        mariadb::check_support(options)?;
        let mut notes = Vec::new();
        if voters == 2 {
            notes.push("a two-node cluster loses its quorum when either node is down".to_owned());
        }
        if options
            .get(mariadb::SNAPSHOT_ISOLATION)
            .is_some_and(|value| value == "1")
        {
            notes.push("in a Galera cluster, innodb_snapshot_isolation does not prevent every lost update (MDEV-38977)".to_owned());
        }
        Ok(notes)
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        server::command(spec)
    }
}

#[cfg(test)]
mod tests;
