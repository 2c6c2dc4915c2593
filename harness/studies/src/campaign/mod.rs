//! Campaigns: nightly runs that test a system, and track each bug until it is fixed.
//!
//! | module | responsibility |
//! |---|---|
//! | `planning` | turns a campaign file or a system file into an immutable plan of units |
//! | `execution` | spends the budget of one shard on replays, units, hunts and shrinking |
//! | `storage` | the directory of a nightly run, and the database of all of them |
//! | `tracking` | derives the state of each bug from the stored events |
//! | `output` | the gate, the dashboard, and the formats for terminals and CI |
//!
//! A unit is finished when its record is stored. A planned unit without a record always counts as not run.

mod execution;
mod output;
mod planning;
mod storage;
#[cfg(test)]
mod synthetic;
mod tracking;

pub use self::execution::{nightly, run};
pub use self::output::{dashboard, formats, report, summary};
pub use self::planning::{file, partition, plan, planned_file};
pub use self::storage::{database, directory, expiry, record, results, setup};
pub use self::tracking::{close, known_issues, signature, signature_history};
pub use crate::trials::status::roughly;
