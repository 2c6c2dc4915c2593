//! Drivers for SQL databases.

pub mod mysql;
pub mod postgresql;
mod transaction;

pub use transaction::WORKLOADS;
