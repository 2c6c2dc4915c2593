//! The driver for MySQL and MariaDB.

mod replication;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;

use async_trait::async_trait;
use mysql_async::prelude::Queryable as _;
use mysql_async::{ClientIdentity, Conn, DriverError, Error, OptsBuilder, Params, Row, SslOpts};
use splitbrain_consensus::{NodeId, Role};
use tokio::time::timeout;

use self::replication::{LOG_BIN, READ_ONLY, REPLICATION, Replication};
use super::rows::{self, Table};
use super::transaction::{Session, StatementError, complete};
use super::{ALL_WORKLOADS, Account, CHECK_ACCOUNT, SINGLE_ROW, TABLE, in_table, isolation_level};
use crate::call::{Call, Completion};
use crate::client::RESPONSE_BYTES_MAX;
use crate::connector::{io_errors, rejected};
use crate::driver::{Connection, Driver, Endpoint, ReadMode};
use crate::padding::Padding;
use crate::settings::{SettingError, Settings};
use crate::status::{NodeStatus, StatusError};
use crate::tls::{self, Tls};
use crate::transcript;

const READ: &str = "SELECT held FROM objects WHERE name = ?";
const WRITE: &str = "INSERT INTO objects VALUES (?, ?) ON DUPLICATE KEY UPDATE held = VALUES(held)";
const APPEND: &str =
    "INSERT INTO objects VALUES (?, ?) ON DUPLICATE KEY UPDATE held = CONCAT(held, VALUES(held))";
/// A server that executes this statement is serving clients.
const EXISTS: &str = "SELECT COUNT(*) FROM objects WHERE name = ''";

/// The statements before which a Galera node catches up: reads and the start of a transaction, updates, and inserts.
const EVERYTHING: u8 = 7;

/// The errors of conflicting transactions: the row changed since it was read, a lock wait timed out, or there was a
/// deadlock.
const CONFLICTS: [u16; 3] = [1020, 1205, 1213];

/// The database that the clients use.
pub const DATABASE: &str = "splitbrain";
/// The suffix of a read mode in which a Galera node first catches up with the cluster.
pub const SYNCED: &str = "-synced";
/// The read mode in which each statement is prepared for one use, within its transaction.
pub const PREPARED: &str = "prepared-synced";

/// The server's name for the isolation level of a read mode.
fn level(read_mode: &str) -> &'static str {
    match read_mode {
        "serializable" | "single-row" => "SERIALIZABLE",
        "read-committed" => "READ COMMITTED",
        "read-uncommitted" => "READ UNCOMMITTED",
        _ => "REPEATABLE READ",
    }
}

/// The driver for MySQL and MariaDB.
#[derive(Clone, Debug)]
pub struct MySql {
    account: Account,
    /// Whether the driver creates the database and the table.
    creates_schema: bool,
}

/// The driver with its default settings.
pub static MYSQL: MySql = MySql {
    account: Account::new("root", DATABASE),
    creates_schema: false,
};

#[async_trait]
impl Driver for MySql {
    fn name(&self) -> &'static str {
        "mysql"
    }

    fn port(&self) -> u16 {
        3306
    }

    fn versions(&self) -> Option<&'static str> {
        Some("none")
    }

    fn workloads(&self) -> &[&'static str] {
        ALL_WORKLOADS
    }

    fn needs_leader(&self) -> bool {
        true
    }

    fn read_modes(&self) -> &'static [ReadMode] {
        // InnoDB's REPEATABLE READ permits lost updates, unless the server is configured otherwise.
        const {
            &[
                isolation_level("serializable", "serializable", "SERIALIZABLE"),
                isolation_level("repeatable-read", "read-committed", "REPEATABLE READ"),
                isolation_level(
                    "repeatable-read-synced",
                    "read-committed",
                    "REPEATABLE READ with wsrep_sync_wait",
                ),
                isolation_level(
                    PREPARED,
                    "read-committed",
                    "the same, preparing each statement in its transaction",
                ),
                isolation_level("read-committed", "read-committed", "READ COMMITTED"),
                isolation_level("read-uncommitted", "read-uncommitted", "READ UNCOMMITTED"),
                SINGLE_ROW,
            ]
        }
    }

    fn configure(&self, settings: &Settings<'_>) -> Result<Option<Box<dyn Driver>>, SettingError> {
        Ok(Some(Box::new(Self {
            account: Account::read(settings, "root", DATABASE, &[])?,
            creates_schema: true,
        })))
    }

    async fn connect(&self, to: Endpoint, _client: &str) -> io::Result<Box<dyn Connection>> {
        Ok(Box::new(MariaDbConn::connect(&self.account, to).await?))
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        let rows = query(&self.account, true, of, &[EXISTS, READ_ONLY, REPLICATION]).await?;
        let is_leader = Replication::of(&rows).is_primary();
        Ok(NodeStatus {
            leader: is_leader.then_some(of.node),
            ..NodeStatus::new(if is_leader { Role::Leader } else { Role::Follower }, 0)
        })
    }

    async fn leaderless_status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        // The built-in systems have no replicas.
        let statements = match self.creates_schema {
            true => &[EXISTS, READ_ONLY, REPLICATION, LOG_BIN][..],
            false => &[EXISTS],
        };
        if Replication::of(&query(&self.account, true, of, statements).await?).is_unlogged_writable_replica()
        {
            return Err(StatusError::Rejected(
                "it is a replica that accepts writes but cannot replicate them; remove `leader = false` from the system file".to_owned(),
            ));
        }
        Ok(NodeStatus::new(Role::Follower, 1))
    }

    async fn prepare(&self, at: Endpoint) -> Result<(), StatusError> {
        if !self.creates_schema {
            return Ok(());
        }
        // An administrator can write to a replica, which would then diverge.
        let rows = query(&self.account, false, at, &[READ_ONLY, REPLICATION]).await?;
        if !Replication::of(&rows).is_primary() {
            return Err(StatusError::NoAnswer(
                "the server is read-only or a replica".to_owned(),
            ));
        }
        let name = self.account.database.replace('`', "``");
        let database = format!("CREATE DATABASE IF NOT EXISTS `{name}`");
        let table = format!(
            "CREATE TABLE IF NOT EXISTS `{name}`.{} (name VARCHAR(64) PRIMARY KEY, held MEDIUMTEXT NOT NULL)",
            self.account.table
        );
        let of_rows = format!(
            "CREATE TABLE IF NOT EXISTS `{name}`.{}",
            in_table(&self.account.table, rows::TABLE)
        );
        // On an existing cluster, the run creates only what has its prefix.
        let statements = match self.account.table == TABLE {
            true => vec![&*database, &table, &of_rows],
            false => vec![&*table, &of_rows],
        };
        query(&self.account, false, at, &statements).await.map(drop)
    }

    fn has_isolation_levels(&self) -> bool {
        true
    }
}

/// A connection to one server.
#[derive(Debug)]
pub(super) struct MariaDbConn {
    conn: Conn,
    /// Each statement for the run's table.
    statements: BTreeMap<&'static str, String>,
    /// The session's isolation level, by the server's name for it.
    level: Option<&'static str>,
    table: String,
    /// Whether its server first catches up with the others of its cluster.
    is_synced: bool,
    /// Whether each statement is prepared for one use, within its transaction.
    prepares_each: bool,
    padding: Padding,
    dest: NodeId,
    usable: bool,
}

/// The handshake is in the middle of the login, so the library performs it, with the settings of the shared connector.
fn ssl_options(tls: &Tls, addr: SocketAddr) -> io::Result<SslOpts> {
    let authorities = tls.authorities()?;
    if tls.verifies && authorities.is_empty() {
        return Err(rejected(
            "the host trusts no certificate authority; set `tls.ca` in [client]",
        ));
    }
    let identity = tls.parsable_identity()?;
    Ok(SslOpts::default()
        .with_root_certs(authorities.iter().map(|der| der.to_vec().into()).collect())
        // The library needs some authority even if it verifies nothing.
        .with_disable_built_in_roots(tls.verifies)
        .with_client_identity(identity.map(|(cert, key)| ClientIdentity::new(cert.into(), key.into())))
        .with_danger_tls_hostname_override(Some(tls.name_of(addr).to_str().into_owned()))
        .with_danger_accept_invalid_certs(!tls.verifies))
}

async fn open(account: &Account, uses_database: bool, addr: SocketAddr) -> io::Result<Conn> {
    /// Access is denied to the database, the user or the host; the host or the account is blocked; or the password has expired.
    const DENIED: [u16; 9] = [1044, 1045, 1129, 1130, 1698, 1862, 3118, 4150, 4151];
    const INSECURE_TRANSPORT: u16 = 3159;
    let tls = account.connector.tls().map(|tls| ssl_options(tls, addr));
    let resolved = account.connector.resolve(addr).await?;
    let options = OptsBuilder::default()
        .ssl_opts(tls.transpose()?)
        .ip_or_hostname(addr.ip().to_string())
        .resolved_ips(Some(Vec::from_iter(resolved.iter().map(SocketAddr::ip))))
        .tcp_port(addr.port())
        .user(Some(&*account.user))
        .pass(account.password.as_deref())
        .db_name(uses_database.then_some(&*account.database))
        // The library would switch to the server's Unix socket, which bypasses the network faults.
        .prefer_socket(false)
        // Otherwise each login queries these. Only pools use the second.
        .max_allowed_packet(Some(RESPONSE_BYTES_MAX))
        .wait_timeout(Some(0));
    Conn::new(options).await.map_err(|error| match &error {
        Error::Server(denial) if DENIED.contains(&denial.code) => rejected(format!("{denial}; {CHECK_ACCOUNT}")),
        Error::Server(denial) if denial.code == INSECURE_TRANSPORT => rejected(format!("{denial}; {}", tls::ENABLE)),
        Error::Driver(DriverError::NoClientSslFlagFromServer) => {
            rejected(format!("{addr} does not offer TLS; give it a certificate, or {}", tls::DISABLE))
        }
        Error::Driver(DriverError::UnknownAuthPlugin { name }) => rejected(format!(
            "the authentication plugin {name} is not supported; use an account with caching_sha2_password or mysql_native_password"
        )),
        _ => {
            let explained = io_errors(&error).find_map(tls::explain);
            explained.map_or_else(|| io::Error::other(error), rejected)
        }
    })
}

fn classify(error: &Error) -> StatementError {
    match error {
        Error::Server(mysql_async::ServerError { code, message, .. }) => {
            let text = format!("{message} ({code})");
            match code {
                code if CONFLICTS.contains(code) => StatementError::Conflict(text),
                _ => StatementError::Refused(text),
            }
        }
        error => StatementError::NoResponse(format!("the connection failed: {error}")),
    }
}

impl MariaDbConn {
    async fn connect(account: &Account, to: Endpoint) -> io::Result<Self> {
        Ok(Self {
            conn: timeout(to.timeout, open(account, true, to.addr)).await??,
            statements: [READ, WRITE, APPEND, EXISTS]
                .map(|sql| (sql, in_table(&account.table, sql)))
                .into(),
            table: account.table.to_string(),
            level: None,
            is_synced: false,
            prepares_each: false,
            padding: account.padding,
            dest: to.node,
            usable: true,
        })
    }

    async fn execute_statement(&mut self, statement: &str) -> Result<(), StatementError> {
        transcript::sent(|| statement.to_owned());
        let done = self.conn.query_drop(statement).await;
        done.map_err(|error| classify(&error))
    }

    /// Sets whether the server catches up with its cluster before each statement.
    async fn sync(&mut self, is_synced: bool) -> Result<(), StatementError> {
        if self.is_synced != is_synced {
            let before = if is_synced { EVERYTHING } else { 0 };
            self.execute_statement(&format!("SET SESSION wsrep_sync_wait = {before}"))
                .await?;
            self.is_synced = is_synced;
        }
        Ok(())
    }

    /// Whether the server is still in its cluster, which it knows only after catching up.
    async fn has_cluster(&mut self) -> bool {
        self.sync(true).await.is_ok()
            && self
                .execute_statement(&self.statements[EXISTS].clone())
                .await
                .is_ok()
    }

    /// Prepares the remaining statements, before the transaction begins. If Galera rolls back a transaction while a
    /// statement is being prepared, it does not report that, and the `COMMIT` succeeds.
    async fn prepare_all(&mut self) -> Result<(), StatementError> {
        for statement in [READ, WRITE, APPEND] {
            self.conn
                .prep(self.statements[statement].as_str())
                .await
                .map_err(|error| classify(&error))?;
        }
        Ok(())
    }

    /// Executes a statement, and returns the first column of its first row. The library caches prepared statements.
    async fn execute(&mut self, sql: &'static str, values: Params) -> Result<Option<String>, StatementError> {
        let sql = self.statements[sql].as_str();
        transcript::sent(|| format!("{sql} with {values:?}"));
        let done = async {
            let statement = self.conn.prep(sql).await?;
            let row: Option<Row> = self.conn.exec_first(&statement, values).await?;
            if self.prepares_each {
                self.conn.close(statement).await?;
            }
            Ok(row.and_then(|row| texts(&row).into_iter().next().flatten()))
        };
        done.await.map_err(|error| classify(&error))
    }
}

#[async_trait]
impl Connection for MariaDbConn {
    async fn call(&mut self, call: &Call<'_>) -> Completion {
        self.usable = false;
        let node = self.dest;
        let (completion, usable) = complete(self, call, node).await;
        self.usable = usable;
        completion
    }

    fn is_usable(&self) -> bool {
        self.usable
    }
}

impl Session for MariaDbConn {
    fn padding(&self) -> Padding {
        self.padding
    }

    async fn begin(&mut self, read_mode: &str, _is_read_only: bool) -> Result<(), StatementError> {
        let level = level(read_mode);
        if self.level != Some(level) {
            self.execute_statement(&format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}"))
                .await?;
            self.level = Some(level);
        }
        self.sync(read_mode.ends_with(SYNCED)).await?;
        self.prepares_each = read_mode == PREPARED;
        if !self.prepares_each {
            self.prepare_all().await?;
        }
        self.execute_statement("START TRANSACTION").await
    }

    async fn read(&mut self, name: &str) -> Result<Option<String>, StatementError> {
        self.execute(READ, (name,).into()).await
    }

    async fn write(&mut self, name: &str, text: &str) -> Result<(), StatementError> {
        self.execute(WRITE, (name, text).into()).await.map(drop)
    }

    async fn append(&mut self, name: &str, text: &str) -> Result<(), StatementError> {
        self.execute(APPEND, (name, text).into()).await.map(drop)
    }

    async fn query(&mut self, sql: &str) -> Result<Table, StatementError> {
        let sql = in_table(&self.table, sql);
        transcript::sent(|| sql.clone());
        let rows: Vec<Row> = self.conn.query(sql).await.map_err(|error| classify(&error))?;
        Ok((self.conn.affected_rows(), rows.iter().map(texts).collect()))
    }

    /// A server that loses its cluster during the commit may report a conflict, although the other nodes have
    /// committed.
    async fn commit(&mut self) -> Result<(), StatementError> {
        match self.execute_statement("COMMIT").await {
            Err(StatementError::Conflict(text)) if !self.has_cluster().await => {
                Err(StatementError::NoResponse(text))
            }
            done => done,
        }
    }

    async fn roll_back(&mut self) -> Result<(), StatementError> {
        self.execute_statement("ROLLBACK").await
    }
}

/// Runs statements on a new connection, and returns the rows of all.
async fn query(
    account: &Account,
    uses_database: bool,
    at: Endpoint,
    statements: &[&str],
) -> Result<Vec<Vec<Option<String>>>, StatusError> {
    let opened = timeout(at.timeout, open(account, uses_database, at.addr))
        .await
        .map_err(|_| StatusError::login_timed_out())?;
    let (mut client, mut rows) = (opened?, Vec::new());
    for sql in statements {
        let text = match *sql {
            EXISTS => in_table(&account.table, sql),
            _ => (*sql).to_owned(),
        };
        let response = timeout(at.timeout, client.query::<Row, _>(text)).await;
        let response = response.map_err(|_| StatusError::NoAnswer("the request timed out".to_owned()))?;
        match response {
            Ok(response) => rows.extend(response.iter().map(texts)),
            // A compatible server need not implement these.
            Err(Error::Server(_)) if [LOG_BIN, REPLICATION].contains(sql) => {}
            Err(error) => return Err(StatusError::NoAnswer(error.to_string())),
        }
    }
    Ok(rows)
}

/// The columns of a row as text. `NULL` is `None`.
fn texts(row: &Row) -> Vec<Option<String>> {
    let bytes = (0..row.len()).map(|column| row.get_opt::<Vec<u8>, _>(column)?.ok());
    bytes
        .map(|bytes| Some(String::from_utf8_lossy(&bytes?).into_owned()))
        .collect()
}

#[cfg(test)]
mod tests;
