//! The report of a nightly run, its gate, and its formats.

#[cfg(test)]
mod accumulation;
pub mod dashboard;
pub mod formats;
pub mod report;
pub mod summary;
