//! MariaDB Galera Cluster: MariaDB servers that all take writes, and certify each transaction at its commit.

mod server;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use splitbrain_drivers::sql::mysql;

use super::{CLIENTS, WORKLOADS, mariadb};
use crate::installation::{Missing, check_option};
use crate::system::{
    Asked, Clocks, ClusterSize, MembershipChanges, NodeSpec, Program, Properties, ReadModeInfo, System,
};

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

    fn properties(&self) -> Properties<'_> {
        Properties {
            driver: &mysql::MYSQL,
            workloads: Some(WORKLOADS),
            versions: Some("none"),
            has_leader: false,
            default_size: ClusterSize {
                voters: 3,
                clients: CLIENTS,
            },
            rate_max: RATE_MAX,
            membership: MembershipChanges::Nobody("Splitbrain runs it with a fixed set of nodes"),
            clocks: Clocks::Fixed("its guarantees do not depend on clocks"),
            // Its cache of transactions is such a file.
            needs_real_disks: Some(
                "Splitbrain does not support its memory-mapped write-set cache on a fault-injecting disk",
            ),
            unsafe_modes: &[mysql::PREPARED],
            program: self,
            ..Properties::DEFAULT
        }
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

impl Program for Galera {
    fn missing(&self, program: Option<&Path>) -> Option<Missing> {
        mariadb::missing(self.name(), program).or_else(server::missing_library)
    }

    fn version_command(&self, program: Option<&Path>) -> Option<Command> {
        mariadb::MariaDb.properties().program.version_command(program)
    }

    fn settings(&self, chosen: &[(String, String)]) -> Vec<(&'static str, String)> {
        mariadb::settings(chosen)
    }
}

#[cfg(test)]
mod tests;
