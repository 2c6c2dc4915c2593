//! PostgreSQL: a primary, and standbys that it streams its log to.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use splitbrain_drivers::sql::postgresql::{self, DATABASE, USER};

use super::{CLIENTS, KEEPS_TOTALS, RATE_MAX, WORKLOADS, programs};
use crate::installation::{ForeignOption, Missing, check_option, option, or_fetch, settings};
use crate::released::{Release, Source};
use crate::system::{
    Asked, Clocks, ClusterSize, MembershipChanges, NodeAddrs, NodeSpec, Program, Properties, ReadModeInfo,
    System,
};

/// The real PostgreSQL: a program of its own, whose data, configuration and sockets are those of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct PostgreSql;

/// Where distributions put it that keep it out of the `PATH`, each version in a folder of its own.
const FOLDERS: [&str; 2] = ["/usr/lib/postgresql", "/usr"];

const READ_MODES: &[ReadModeInfo] = &[
    ReadModeInfo {
        name: "serializable",
        claim: "serializable",
        promise: "transactions appear to execute in some serial order",
        how: "SERIALIZABLE: snapshot isolation, and a transaction that could complete a cycle is rolled back",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "repeatable-read",
        claim: "snapshot-isolation",
        promise: "every transaction sees one snapshot, and overwrites nothing newer",
        how: "REPEATABLE READ",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "read-committed",
        claim: "read-committed",
        promise: "each statement sees the data committed before it began",
        how: "READ COMMITTED, the default isolation level",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "standby",
        // Two commits at once can become visible in one order on the primary, and in the other in its log, which standbys follow.
        claim: "parallel-snapshot-isolation",
        promise: "every transaction sees one snapshot, which may be stale and may order two commits differently from the primary",
        how: "REPEATABLE READ on a read-only standby",
        asked: Asked::Observers,
        trusts_clocks: false,
    },
];

/// Whether a commit waits until it is on disk: with 0 a power failure loses some, or all.
const OPTIONS: &[ForeignOption] = &[option("fsync", 1, 0..=1)];

macro_rules! released {
    ($($version:literal)*) => {
        &[$(Release {
            version: $version,
            source: Source::CondaWhole { package: "postgresql", program: "postgres" },
        }),*]
    };
}

const RELEASES: &[Release] = released! {
    "12.2" "12.3" "13.3" "13.23" "14.23" "15.18" "16.14" "17.10" "18.6"
};

/// The server is many processes, each in a group of its own, and has shared memory that outlives them: in namespaces of its own all end
/// with the first.
const APART: [&str; 4] = ["--ipc", "--pid", "--fork", "--kill-child"];

/// Makes the data folder before the first start, and then becomes the server. A folder that is there is whole. For each standby the primary
/// has a slot, for which it keeps what that lacks of the log; one that an earlier attempt has made is taken.
const START: &str = r#"
set -e
programs=$1 data=$2 primary=$3 slot=$4 schema=$5
shift 5
if [ ! -d "$data" ]; then
    rm -rf "$data.new"
    if [ -z "$primary" ]; then
        "$programs/initdb" --pgdata="$data.new" --username=splitbrain --auth=trust --encoding=UTF8 --locale=C \
            --no-sync
        printf 'host all all all trust\nhost replication all all trust\n' >>"$data.new/pg_hba.conf"
        printf '%s\n' "$schema" | "$programs/postgres" --single -F -D "$data.new" postgres
    else
        create=--create-slot
        until "$programs/pg_basebackup" --dbname="$primary" --pgdata="$data.new" --write-recovery-conf \
            --checkpoint=fast --no-sync --slot="$slot" $create; do
            rm -rf "$data.new"
            if [ -z "$create" ]; then create=--create-slot; else create=; fi
            sleep 0.1
        done
    fi
    mv "$data.new" "$data"
fi
exec "$programs/postgres" -D "$data" "$@"
"#;

const SCHEMA: &str = "CREATE TABLE objects (name text PRIMARY KEY, held text NOT NULL)";

/// Folders that may have the server, the newest version first.
fn folders() -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in FOLDERS
        .iter()
        .filter_map(|folder| std::fs::read_dir(folder).ok())
        .flatten()
        .flatten()
    {
        let name = entry.file_name().to_string_lossy().into_owned();
        let version = name.trim_start_matches("pgsql-").parse::<f64>();
        found.extend(version.ok().map(|version| (version, entry.path().join("bin"))));
    }
    found.sort_by(|(one, _), (other, _)| other.total_cmp(one));
    found.into_iter().map(|(_, folder)| folder).collect()
}

fn server(program: Option<&Path>) -> Option<PathBuf> {
    programs::find("postgres", program, &folders())
}

impl System for PostgreSql {
    fn name(&self) -> &'static str {
        "postgresql"
    }

    fn summary(&self) -> &'static str {
        "the real PostgreSQL with standbys, installed or by version (postgresql@16.14)"
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        READ_MODES
    }

    fn properties(&self) -> Properties<'_> {
        Properties {
            driver: &postgresql::POSTGRES,
            workloads: Some(WORKLOADS),
            versions: Some("none"),
            era: "timeline",
            // They are its standbys.
            has_observers: true,
            default_size: ClusterSize {
                voters: 1,
                clients: CLIENTS,
            },
            rate_max: RATE_MAX,
            membership: MembershipChanges::Nobody("Splitbrain runs it with a fixed set of standbys"),
            clocks: Clocks::Fixed("its guarantees do not depend on clocks"),
            fallback_claim: |mode| (mode.name != "read-committed").then_some(KEEPS_TOTALS),
            program: self,
            ..Properties::DEFAULT
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        check_option(self.name(), OPTIONS, name, value)
    }

    fn check_cluster(&self, voters: u16, _options: &BTreeMap<String, String>) -> Result<Vec<String>, String> {
        match voters {
            1 => Ok(Vec::new()),
            _ => Err(format!(
                "PostgreSQL has one primary, but {voters} were requested; for standbys, use --nodes 1 --observers {}",
                voters - 1
            )),
        }
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        let at = spec.addrs();
        let is_primary = spec.members.contains(&spec.id);
        let primary = spec.nodes.iter().find(|node| spec.members.contains(&node.id));
        let source = match primary.filter(|_| !is_primary) {
            Some(NodeAddrs { client, .. }) => {
                format!(
                    "host={} port={} user={USER} dbname={DATABASE}",
                    client.ip(),
                    client.port()
                )
            }
            None => String::new(),
        };
        let server = server(spec.program).unwrap_or_else(|| "postgres".into());
        let mut command = programs::as_nobody(&APART);
        command
            .args(["sh", "-c", START, "postgresql"])
            .arg(server.parent().unwrap_or(Path::new("")))
            .arg(spec.data.join("postgresql"))
            .args([source.as_str(), &spec.id.to_string(), SCHEMA]);
        for setting in configuration(spec, at.client) {
            command.args(["-c", &setting]);
        }
        command
    }
}

impl Program for PostgreSql {
    fn missing(&self, program: Option<&Path>) -> Option<Missing> {
        if server(program).is_none() {
            return Some(Missing {
                problem:
                    "PostgreSQL is not installed: postgres is neither in the PATH nor in /usr/lib/postgresql"
                        .to_owned(),
                mend: "sudo apt-get install postgresql".to_owned(),
                or: or_fetch(self.name()),
            });
        }
        programs::find_unshare(self.name())
    }

    fn releases(&self) -> &'static [Release] {
        RELEASES
    }

    fn version_command(&self, program: Option<&Path>) -> Option<Command> {
        let mut command = Command::new(server(program)?);
        command.arg("--version");
        Some(command)
    }

    fn settings(&self, chosen: &[(String, String)]) -> Vec<(&'static str, String)> {
        settings(OPTIONS, chosen)
    }
}

/// What the server is told beside what it finds in its folder.
fn configuration(spec: &NodeSpec<'_>, at: SocketAddr) -> [String; 13] {
    [
        format!("listen_addresses={}", at.ip()),
        format!("port={}", at.port()),
        // Nobody outside of the run's network reaches it.
        "unix_socket_directories=".to_owned(),
        format!("fsync={}", OPTIONS[0].value(spec.options)),
        "max_connections=1000".to_owned(),
        // More than there can be standbys.
        "max_wal_senders=50".to_owned(),
        "max_replication_slots=50".to_owned(),
        // It is gone with the server, whatever ends that.
        "dynamic_shared_memory_type=sysv".to_owned(),
        // Clients that went away in the middle of a transaction give its locks back.
        "idle_in_transaction_session_timeout=2s".to_owned(),
        // Sooner than a client gives up.
        "deadlock_timeout=100ms".to_owned(),
        // Who is cut off is noticed in time.
        "wal_sender_timeout=2s".to_owned(),
        "wal_receiver_timeout=2s".to_owned(),
        "wal_retrieve_retry_interval=200ms".to_owned(),
    ]
}

#[cfg(test)]
mod tests;
