//! MariaDB: one server.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use splitbrain_drivers::sql::mysql;

use super::{CLIENTS, KEEPS_TOTALS, RATE_MAX, WORKLOADS, programs};
use crate::installation::{ForeignOption, Missing, PROGRAM, check_option, find_program, option};
use crate::system::{
    Asked, Clocks, ClusterSize, MembershipChanges, NodeSpec, Program, Properties, ReadModeInfo, System,
};

/// The real MariaDB: a program of its own, whose data, configuration and sockets are those of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct MariaDb;

const READ_MODES: &[ReadModeInfo] = &[
    ReadModeInfo {
        name: "serializable",
        claim: "serializable",
        promise: "transactions appear to execute in some serial order",
        how: "SERIALIZABLE: reads take shared locks",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "repeatable-read",
        claim: "read-atomic",
        promise: "all reads in a transaction see the snapshot taken by its first read",
        how: "REPEATABLE READ, the default isolation level",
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
];

/// A statement a line, as the server wants them before it serves anybody. A thousand accounts are there from the start: at SERIALIZABLE,
/// who reads a row that is missing locks the gap, and so many would read that nobody could ever fill it.
pub(super) const SCHEMA: &str = "CREATE DATABASE splitbrain;
CREATE TABLE splitbrain.objects (name VARCHAR(64) PRIMARY KEY, held MEDIUMTEXT NOT NULL) ENGINE = InnoDB;
INSERT INTO splitbrain.objects \
    WITH RECURSIVE accounts (number) AS (SELECT 0 UNION ALL SELECT number + 1 FROM accounts WHERE number < 999) \
    SELECT CONCAT('Account-', number), '0' FROM accounts;";

/// Whether `REPEATABLE READ` refuses to overwrite a row that changed after the snapshot. Only some versions have it, and its default
/// depends on the version (on since 11.6.2), so the server gets it only from the user.
pub(super) const SNAPSHOT_ISOLATION: &str = "innodb_snapshot_isolation";

/// Setting it also enables the binary log. Without that log, InnoDB releases a transaction's locks before it syncs the commit
/// (`trx_t::commit_in_memory`), so clients can read a commit that a power failure then rolls back.
const SYNC_BINLOG: &str = "sync_binlog";

/// With `innodb_flush_log_at_trx_commit=1`, each commit is synced to disk.
const OPTIONS: &[ForeignOption] = &[
    option(SNAPSHOT_ISOLATION, 0, 0..=1),
    option("innodb_flush_log_at_trx_commit", 1, 0..=3),
    option(SYNC_BINLOG, 0, 0..=1_000_000),
];
/// Those that also apply to Galera.
pub(super) const INNODB_OPTIONS: &[ForeignOption] = OPTIONS.split_at(2).0;

/// The settings that the server is started with.
pub(super) fn settings(chosen: &[(String, String)]) -> Vec<(&'static str, String)> {
    let is_chosen = |name: &str| chosen.iter().any(|(chosen, _)| chosen == name);
    let mut settings = crate::installation::settings(OPTIONS, chosen);
    settings.retain(|(name, _)| ![SNAPSHOT_ISOLATION, SYNC_BINLOG].contains(name) || is_chosen(name));
    settings
}

/// Rejects `innodb_snapshot_isolation` if the server's help does not list it. A server that cannot be run is reported later.
pub(super) fn check_support(options: &BTreeMap<String, String>) -> Result<(), String> {
    let program = options.get(PROGRAM).map(Path::new);
    let Some(server) = server(program).filter(|_| options.contains_key(SNAPSHOT_ISOLATION)) else {
        return Ok(());
    };
    let mut help = Command::new(&server);
    help.args(["--no-defaults", "--help", "--verbose"])
        .stdin(Stdio::null());
    let lists_it = |help: &[u8]| String::from_utf8_lossy(help).contains("innodb-snapshot-isolation");
    match help.output() {
        Ok(help) if help.status.success() && !lists_it(&help.stdout) => Err(format!(
            "{} does not support {SNAPSHOT_ISOLATION}; remove the option, or use MariaDB 10.6.18, 10.11.8, 11.4.2 or a later release",
            server.display()
        )),
        _ => Ok(()),
    }
}

/// Makes the data folder before the first start, and then becomes the server. A folder that is there is whole.
const START: &str = r#"
set -e
server=$1 data=$2 schema=$3
shift 3
export TMPDIR="$data.tmp"
mkdir -p "$TMPDIR"
if [ ! -d "$data" ]; then
    rm -rf "$data.new"
    mkdir -p "$data.new"
    printf '%s\n' "$schema" >"$data.sql"
    mariadb-install-db --no-defaults --datadir="$data.new" --auth-root-authentication-method=normal --skip-name-resolve \
        --skip-test-db --extra-file="$data.sql"
    mv "$data.new" "$data"
fi
exec "$server" --no-defaults --datadir="$data" "$@"
"#;

pub(super) fn server(program: Option<&Path>) -> Option<PathBuf> {
    programs::find("mariadbd", program, &["/usr/sbin".into()])
}

/// What this machine lacks of MariaDB, which `system` needs.
pub(super) fn missing(system: &str, program: Option<&Path>) -> Option<Missing> {
    if server(program).is_none() {
        return Some(Missing {
            problem: format!("{system} needs the program mariadbd, which is not in the PATH"),
            mend: "sudo apt-get install mariadb-server-core mariadb-client-core".to_owned(),
            or: None,
        });
    }
    // It comes with the server, but needs a program that comes with the client.
    find_program("mariadb-install-db", system, "mariadb-server-core")
        .or_else(|| find_program("my_print_defaults", system, "mariadb-client-core"))
        .or_else(|| programs::find_unshare(system))
}

impl System for MariaDb {
    fn name(&self) -> &'static str {
        "mariadb"
    }

    fn summary(&self) -> &'static str {
        "the real MariaDB, if it is installed: one server"
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        READ_MODES
    }

    fn properties(&self) -> Properties<'_> {
        Properties {
            driver: &mysql::MYSQL,
            workloads: Some(WORKLOADS),
            versions: Some("none"),
            default_size: ClusterSize {
                voters: 1,
                clients: CLIENTS,
            },
            rate_max: RATE_MAX,
            membership: MembershipChanges::Nobody("it is a single server"),
            clocks: Clocks::Fixed("its guarantees do not depend on clocks"),
            fallback_claim: |mode| (mode.name == "serializable").then_some(KEEPS_TOTALS),
            program: self,
            ..Properties::DEFAULT
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        check_option(self.name(), OPTIONS, name, value)
    }

    fn check_cluster(&self, voters: u16, options: &BTreeMap<String, String>) -> Result<Vec<String>, String> {
        check_support(options)?;
        match voters {
            1 => Ok(Vec::new()),
            _ => Err(format!(
                "mariadb is a single server, but {voters} nodes were requested; use --nodes 1, or test galera"
            )),
        }
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        let data = spec.data.join("mariadb");
        let mut command = programs::as_nobody(&[]);
        command
            .args(["sh", "-c", START, "mariadb"])
            .arg(server(spec.program).unwrap_or_else(|| "mariadbd".into()))
            .arg(&data)
            .arg(SCHEMA)
            .args(configuration(spec, &data));
        command
    }
}

impl Program for MariaDb {
    fn missing(&self, program: Option<&Path>) -> Option<Missing> {
        missing(self.name(), program)
    }

    fn version_command(&self, program: Option<&Path>) -> Option<Command> {
        let mut command = Command::new(server(program)?);
        command.arg("--version");
        Some(command)
    }

    fn settings(&self, chosen: &[(String, String)]) -> Vec<(&'static str, String)> {
        settings(chosen)
    }
}

/// What the server is told.
pub(super) fn configuration(spec: &NodeSpec<'_>, data: &Path) -> Vec<String> {
    let at = spec.addrs().client;
    let mut told = vec![
        format!("--bind-address={}", at.ip()),
        format!("--port={}", at.port()),
        // The path of a socket may not be long, and this one is the run's own.
        format!("--socket=/run/{}.sock", spec.id),
        format!("--pid-file={}", data.join("pid").display()),
        // Nobody outside of the run's network reaches it.
        "--skip-grant-tables".to_owned(),
        "--skip-name-resolve".to_owned(),
        "--max-connections=1000".to_owned(),
        // Clients that went away in the middle of a transaction give its locks back.
        "--idle-transaction-timeout=2".to_owned(),
        "--innodb-lock-wait-timeout=1".to_owned(),
    ];
    if spec.options.iter().any(|(name, _)| name == SYNC_BINLOG) {
        told.push("--log-bin=binlog".to_owned());
    }
    // Without `--loose-`, a server that lacks a setting refuses to start instead of ignoring it.
    let settings = settings(spec.options).into_iter();
    told.extend(settings.map(|(name, value)| format!("--{name}={value}")));
    told
}

#[cfg(test)]
mod tests;
