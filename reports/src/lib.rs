//! Run reports: self-contained pages and SVG plots.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! This crate reads results and draws them; it decides nothing. A [`RunData`] borrows what a run left behind, and
//! [`render_run`] turns it into one HTML file that needs no network and admits no script but its own, while [`plot_run`]
//! draws the same figures as files of their own. [`check_page`] does the same for a history that was only checked,
//! [`comparison::comparison_page`] for a comparison and [`campaign::Dashboard::page`] for all nights of a campaign.
//!
//! Whatever comes from a node, a history or a file is data here, never markup: the templates escape, the timeline's
//! data travel as JSON and as base64, and the scripts write text nodes only.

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
pub mod store;
mod timeline;

pub use check::check_page;
pub use page::render_run;
pub use plots::{Plot, plot_run};
pub use report::{ReadStaleness, RunData, sample_step};
