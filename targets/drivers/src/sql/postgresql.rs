//! The driver for PostgreSQL.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use splitbrain_consensus::{CatchUp, NodeId, Role, Version};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{FromSql, Type};
use tokio_postgres::{Client, Config, Error, NoTls, SimpleQueryMessage, Statement};

use super::rows::{self, Table};
use super::transaction::{Session, StatementError, complete};
use super::{ALL_WORKLOADS, Account, CHECK_ACCOUNT, SINGLE_ROW, in_table, isolation_level};
use crate::call::{Call, Completion};
use crate::connector::{rejected, rejection};
use crate::driver::{Connection, Driver, Endpoint, ReadMode};
use crate::padding::Padding;
use crate::settings::{SettingError, Settings};
use crate::status::{NodeStatus, StatusError};
use crate::{tls, transcript};

/// The SQLSTATE class of transactions that were rolled back because of a conflict.
const ROLLED_BACK: &str = "40";
/// Queries a server's status: whether it is a standby, its timeline, and its WAL position in bytes.
const STATUS: &str = "SELECT pg_is_in_recovery(), (SELECT timeline_id FROM pg_control_checkpoint()), \
    CASE WHEN pg_is_in_recovery() THEN coalesce(pg_last_wal_replay_lsn(), '0/0') ELSE pg_current_wal_flush_lsn() END - '0/0'";

const SCHEMA: &str = "CREATE TABLE IF NOT EXISTS objects (name text PRIMARY KEY, held text NOT NULL)";

/// The key of the setting in `[client]` that makes clients commit one at a time.
const EXCLUSIVE_COMMITS: &str = "exclusive-commits";

/// The superuser of the catalog's `postgresql`.
pub const USER: &str = "splitbrain";
/// The database that every cluster has.
pub const DATABASE: &str = "postgres";

/// The server's name for the isolation level of a read mode.
fn level(read_mode: &str) -> &'static str {
    match read_mode {
        "serializable" | "single-row" => "SERIALIZABLE",
        "read-committed" => "READ COMMITTED",
        _ => "REPEATABLE READ",
    }
}

/// The driver for PostgreSQL.
#[derive(Clone, Debug)]
pub struct Postgres {
    account: Account,
    /// The role of a standby, which depends on whether it can be promoted.
    standby: Role,
    has_exclusive_commits: bool,
}

/// The driver with its default settings.
pub static POSTGRES: Postgres = Postgres {
    account: Account::new(USER, DATABASE),
    standby: Role::Observer,
    has_exclusive_commits: false,
};

#[async_trait]
impl Driver for Postgres {
    fn name(&self) -> &'static str {
        "postgres"
    }

    fn port(&self) -> u16 {
        5432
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
        const {
            &[
                isolation_level("serializable", "serializable", "SERIALIZABLE"),
                isolation_level("repeatable-read", "snapshot-isolation", "REPEATABLE READ"),
                isolation_level("read-committed", "read-committed", "READ COMMITTED"),
                isolation_level(
                    "standby",
                    "parallel-snapshot-isolation",
                    "REPEATABLE READ, for read-only standbys",
                ),
                SINGLE_ROW,
            ]
        }
    }

    fn configure(&self, settings: &Settings<'_>) -> Result<Option<Box<dyn Driver>>, SettingError> {
        Ok(Some(Box::new(Self {
            account: Account::read(settings, "postgres", DATABASE, &[EXCLUSIVE_COMMITS])?,
            standby: Role::Follower,
            has_exclusive_commits: settings.table.flag(EXCLUSIVE_COMMITS)?.unwrap_or(false),
        })))
    }

    async fn connect(&self, to: Endpoint, _client: &str) -> io::Result<Box<dyn Connection>> {
        Ok(Box::new(PostgreSqlConn::connect(self, to).await?))
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        status(self, of).await
    }

    async fn leaderless_status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        // Compatible servers lack the functions that report the role.
        query(&self.account, of, "SELECT 1").await?;
        Ok(NodeStatus::new(Role::Follower, 1))
    }

    async fn prepare(&self, at: Endpoint) -> Result<(), StatusError> {
        let schema = format!("{SCHEMA}; CREATE TABLE IF NOT EXISTS {}", rows::TABLE);
        query(&self.account, at, &in_table(&self.account.table, &schema))
            .await
            .map(drop)
    }

    fn has_isolation_levels(&self) -> bool {
        true
    }
}

/// The lock that all clients of a server share. An advisory lock of the transaction would not do: the server releases
/// it before it records the commit for conflict detection.
async fn commit_lock(server: SocketAddr) -> Arc<Mutex<()>> {
    static LOCKS: Mutex<BTreeMap<SocketAddr, Arc<Mutex<()>>>> = Mutex::const_new(BTreeMap::new());
    Arc::clone(LOCKS.lock().await.entry(server).or_default())
}

/// A connection to one server.
pub(super) struct PostgreSqlConn {
    client: Client,
    read: Statement,
    write: Statement,
    append: Statement,
    table: String,
    padding: Padding,
    commit_lock: Option<Arc<Mutex<()>>>,
    dest: NodeId,
    usable: bool,
    /// The task that performs the connection's I/O. It ends with the connection.
    _connection_task: JoinSet<()>,
}

impl fmt::Debug for PostgreSqlConn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("PostgreSqlConn");
        fields
            .field("dest", &self.dest)
            .field("usable", &self.usable)
            .finish_non_exhaustive()
    }
}

/// Logs in. Dropping the result closes the connection immediately.
async fn open(account: &Account, addr: SocketAddr) -> io::Result<(Client, JoinSet<()>)> {
    const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
    let mut socket = account.connector.dial(addr).await?;
    if account.connector.tls().is_some() {
        socket.write_all(&SSL_REQUEST).await?;
        match socket.read_u8().await? {
            b'S' => {}
            b'N' => {
                return Err(rejected(format!(
                    "{addr} does not offer TLS; set `ssl = on` there, or {}",
                    tls::DISABLE
                )));
            }
            _ => return Err(io::Error::other("the server did not accept the request for TLS")),
        }
    }
    // The library does not know that the stream may be secure.
    let stream = account.connector.secure(socket, addr).await?;
    let mut config = Config::new();
    config
        .user(&*account.user)
        .dbname(&*account.database)
        .application_name("splitbrain");
    // Without a password, the client library fails before the server can report why it needs one.
    config.password(account.password.as_deref().unwrap_or_default());
    let connected = config.connect_raw(stream, NoTls).await;
    let (client, connection) = connected.map_err(|error| refused(&error))?;
    let mut connection_task = JoinSet::new();
    connection_task.spawn(async move {
        // The pending requests receive the error.
        let _ = connection.await;
    });
    Ok((client, connection_task))
}

fn refused(error: &Error) -> io::Error {
    // Class 28 is an invalid authorization, and 3D an unknown database.
    match error.code().and_then(|code| code.code().get(..2)) {
        Some("28" | "3D") => rejected(format!("{}; {CHECK_ACCOUNT}", describe(error))),
        _ => rejection(error).map_or_else(|| io::Error::other(describe(error)), rejected),
    }
}

/// Describes an error, with the server's message if there is one.
fn describe(error: &Error) -> String {
    match error.as_db_error() {
        Some(error) => format!("{} ({})", error.message(), error.code().code()),
        None => error.to_string(),
    }
}

fn classify(error: &Error) -> StatementError {
    let text = describe(error);
    match error.code() {
        Some(code) if *code == SqlState::T_R_STATEMENT_COMPLETION_UNKNOWN => StatementError::Refused(text),
        Some(code) if code.code().starts_with(ROLLED_BACK) => StatementError::Conflict(text),
        Some(_) => StatementError::Refused(text),
        None => StatementError::NoResponse(format!("the connection failed: {text}")),
    }
}

impl PostgreSqlConn {
    async fn connect(driver: &Postgres, to: Endpoint) -> io::Result<Self> {
        let account = &driver.account;
        let commit_lock = match driver.has_exclusive_commits {
            true => Some(commit_lock(to.addr).await),
            false => None,
        };
        let connected = async {
            let (client, connection_task) = open(account, to.addr).await?;
            let prepare = async |text| {
                let prepared = client.prepare(&in_table(&account.table, text)).await;
                prepared.map_err(|error| refused(&error))
            };
            // Together, they take one round trip.
            let (read, write, append) = tokio::try_join!(
                prepare("SELECT held FROM objects WHERE name = $1"),
                prepare(
                    "INSERT INTO objects VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET held = excluded.held"
                ),
                prepare(
                    "INSERT INTO objects VALUES ($1, $2) \
                     ON CONFLICT (name) DO UPDATE SET held = objects.held || excluded.held"
                ),
            )?;
            Ok::<_, io::Error>(Self {
                read,
                write,
                append,
                table: account.table.to_string(),
                client,
                padding: account.padding,
                commit_lock,
                dest: to.node,
                usable: true,
                _connection_task: connection_task,
            })
        };
        timeout(to.timeout, connected).await?
    }

    async fn execute_statement(&self, statement: &str) -> Result<(), StatementError> {
        transcript::sent(|| statement.to_owned());
        let done = self.client.batch_execute(statement).await;
        done.map_err(|error| classify(&error))
    }

    async fn change(&self, statement: &Statement, name: &str, text: &str) -> Result<(), StatementError> {
        transcript::sent(|| {
            let text = transcript::excerpt(text.as_bytes());
            format!("INSERT '{text}' into the row {name} … ON CONFLICT DO UPDATE")
        });
        let done = self.client.execute(statement, &[&name, &text]).await;
        done.map(drop).map_err(|error| classify(&error))
    }
}

#[async_trait]
impl Connection for PostgreSqlConn {
    async fn call(&mut self, call: &Call<'_>) -> Completion {
        self.usable = false;
        let node = self.dest;
        let (completion, usable) = complete(self, call, node).await;
        self.usable = usable;
        completion
    }

    fn is_usable(&self) -> bool {
        self.usable && !self.client.is_closed()
    }
}

/// A text column that may be damaged. Invalid UTF-8 must be reported as a value, not as a failed statement.
struct LossyText(String);

impl FromSql<'_> for LossyText {
    fn from_sql(_: &Type, bytes: &[u8]) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        Ok(Self(String::from_utf8_lossy(bytes).into_owned()))
    }

    fn accepts(column: &Type) -> bool {
        <&str>::accepts(column)
    }
}

impl Session for PostgreSqlConn {
    fn padding(&self) -> Padding {
        self.padding
    }

    fn commit_lock(&self) -> Option<Arc<Mutex<()>>> {
        self.commit_lock.clone()
    }

    async fn begin(&mut self, read_mode: &str, is_read_only: bool) -> Result<(), StatementError> {
        // At SERIALIZABLE, the server applies other rules to a transaction that is declared so, and aborts fewer writers.
        let access = if is_read_only { " READ ONLY" } else { "" };
        self.execute_statement(&format!("BEGIN ISOLATION LEVEL {}{access}", level(read_mode)))
            .await
    }

    async fn read(&mut self, name: &str) -> Result<Option<String>, StatementError> {
        transcript::sent(|| format!("SELECT the row {name}"));
        let row = self.client.query_opt(&self.read, &[&name]).await;
        let held = row.and_then(|row| row.map(|row| row.try_get(0)).transpose());
        held.map(|held| held.map(|LossyText(text)| text))
            .map_err(|error| classify(&error))
    }

    async fn write(&mut self, name: &str, text: &str) -> Result<(), StatementError> {
        self.change(&self.write, name, text).await
    }

    async fn append(&mut self, name: &str, text: &str) -> Result<(), StatementError> {
        self.change(&self.append, name, text).await
    }

    async fn query(&mut self, sql: &str) -> Result<Table, StatementError> {
        let (sql, mut table) = (in_table(&self.table, sql), Table::default());
        transcript::sent(|| sql.clone());
        for message in self
            .client
            .simple_query(&sql)
            .await
            .map_err(|error| classify(&error))?
        {
            match message {
                SimpleQueryMessage::CommandComplete(count) => table.0 = count,
                SimpleQueryMessage::Row(row) => {
                    let column = |at: usize| row.try_get(at).ok().flatten().map(str::to_owned);
                    table.1.push((0..row.len()).map(column).collect());
                }
                _ => {}
            }
        }
        Ok(table)
    }

    async fn commit(&mut self) -> Result<(), StatementError> {
        self.execute_statement("COMMIT").await
    }

    async fn roll_back(&mut self) -> Result<(), StatementError> {
        self.execute_statement("ROLLBACK").await
    }
}

/// Runs one statement on a new connection.
async fn query(account: &Account, at: Endpoint, sql: &str) -> Result<Vec<SimpleQueryMessage>, StatusError> {
    let opened = timeout(at.timeout, open(account, at.addr))
        .await
        .map_err(|_| StatusError::login_timed_out())?;
    let (client, _connection_task) = opened?;
    let response = timeout(at.timeout, client.simple_query(sql)).await;
    let response = response.map_err(|_| StatusError::NoAnswer("the request timed out".to_owned()))?;
    response.map_err(|error| StatusError::NoAnswer(describe(&error)))
}

/// Asks a server for its role. The one that accepts writes is the leader.
async fn status(driver: &Postgres, of: Endpoint) -> Result<NodeStatus, StatusError> {
    let (node, messages) = (of.node, query(&driver.account, of, STATUS).await?);
    let row = messages.iter().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => Some([row.get(0)?, row.get(1)?, row.get(2)?]),
        _ => None,
    });
    let parsed = row.and_then(|[follows, timeline, position]| {
        Some((
            follows == "t",
            timeline.parse().ok()?,
            Version(position.parse().ok()?),
        ))
    });
    let Some((follows, timeline, position)) = parsed else {
        return Err(StatusError::NoAnswer(format!(
            "unexpected response to the status query: {row:?}"
        )));
    };
    Ok(NodeStatus {
        role: if follows { driver.standby } else { Role::Leader },
        term: timeline,
        leader: (!follows).then_some(node),
        committed: position,
        applied: position,
        last: position,
        catch_up: CatchUp::None,
        incarnation: None,
        digest: None,
        in_doubt_ms: None,
    })
}
