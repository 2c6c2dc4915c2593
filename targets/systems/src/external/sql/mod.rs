//! SQL databases.

mod galera;
mod mariadb;
mod postgresql;
mod programs;

use splitbrain_drivers::sql::WORKLOADS;

pub use galera::Galera;
pub use mariadb::MariaDb;
pub use postgresql::PostgreSql;

/// So many clients for each node: transactions must overlap to show their level.
const CLIENTS: usize = 10;
/// Transactions a second that two busy processors can take, each of several statements.
const RATE_MAX: f64 = 300.0;
/// The claim that no money is made or lost. Whoever sees one snapshot and overwrites nobody's update keeps it.
const KEEPS_TOTALS: &str = "own-rule";
