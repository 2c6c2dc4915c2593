//! Run reports: self-contained pages and SVG plots.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! This crate renders results and does not compute verdicts. A [`RunData`] borrows the output of a run, and
//! [`render_run`] turns it into one HTML file that needs no network and allows only its own scripts.
//! [`plot_run`] renders the same plots as separate files. [`check_page`] renders a checked history,
//! [`comparison::comparison_page`] a comparison, and [`campaign::Dashboard::page`] the nightly runs of a
//! campaign.
//!
//! Text from a node, a history or a file is never treated as markup: the templates escape it, timeline data
//! is embedded as JSON and base64, and the scripts create only text nodes.

pub mod assertions;
pub mod assessment;
mod assets;
pub mod build;
pub mod campaign;
pub mod check;
pub mod comparison;
mod counterexample;
pub mod event_log;
mod faults;
mod findings;
mod format;
mod groups;
pub mod hunt;
pub mod messages;
pub mod migrate;
mod nemesis_event;
mod page;
mod plots;
pub mod read_cost;
mod report;
pub mod results;
pub mod stall;
pub mod store;
mod timeline;

pub use check::check_page;
pub use page::render_run;
pub use plots::{Plot, plot_run};
pub use report::{ReadStaleness, ReportLink, RunData, sample_step};
