//! Drivers for SQL databases, which share how operations become transactions.

pub mod mysql;
pub mod postgresql;
mod rows;
mod transaction;

use std::borrow::Cow;

use crate::connector::Connector;
use crate::driver::ReadMode;
use crate::padding::{Padding, VALUE_BYTES_MAX};
use crate::settings::{SettingError, Settings};

/// The workloads whose transactions span several rows.
pub const WORKLOADS: &[&str] = &["list-append", "rw-register", "bank", "predicate"];

const ALL_WORKLOADS: &[&str] = &[
    "list-append",
    "rw-register",
    "bank",
    "predicate",
    "register",
    "set",
    "counter",
    "pn-counter",
    "log",
    "queue",
    "fifo-queue",
    "unique-ids",
];

/// The read mode for the other workloads. A deposed primary, or any node of a multi-primary cluster, may serve stale reads.
const SINGLE_ROW: ReadMode = ReadMode::new(
    "single-row",
    "eventual",
    "each operation is a SERIALIZABLE transaction",
)
.only(ALL_WORKLOADS.split_at(WORKLOADS.len()).1);

const fn isolation_level(name: &'static str, claim: &'static str, how: &'static str) -> ReadMode {
    ReadMode::new(name, claim, how).only(WORKLOADS)
}

/// The name of the table in the sandbox, and in the text of all statements.
const TABLE: &str = "objects";

/// A statement for the run's own table.
fn in_table(table: &str, statement: &str) -> String {
    statement.replace(TABLE, table)
}

/// The account and the database that clients use.
#[derive(Clone, Debug)]
struct Account {
    connector: Connector,
    user: Cow<'static, str>,
    password: Option<String>,
    database: Cow<'static, str>,
    /// The name of the table.
    table: Cow<'static, str>,
    padding: Padding,
}

impl Account {
    const fn new(user: &'static str, database: &'static str) -> Self {
        Self {
            connector: Connector::PLAIN,
            user: Cow::Borrowed(user),
            password: None,
            database: Cow::Borrowed(database),
            table: Cow::Borrowed(TABLE),
            padding: Padding::NONE,
        }
    }

    /// Reads the account, and rejects all other keys except the driver's `own_keys`.
    fn read(
        settings: &Settings<'_>,
        user: &str,
        database: &str,
        own_keys: &[&str],
    ) -> Result<Self, SettingError> {
        let table = &settings.table;
        table.only(
            &[
                &["user", "password", "database", "tls", VALUE_BYTES_MAX],
                own_keys,
            ]
            .concat(),
        )?;
        Ok(Self {
            connector: Connector::new(settings)?,
            user: table.text_or("user", user)?.into(),
            password: table.text("password")?,
            database: table.text_or("database", database)?.into(),
            table: (settings.hosts.key_prefix() + TABLE).into(),
            padding: Padding::read(settings)?,
        })
    }
}

/// The advice for a server that rejects the account.
const CHECK_ACCOUNT: &str = "check `user`, `password`, `database` and `tls` in [client]";
