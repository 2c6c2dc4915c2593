//! The store: the directory of each run, and the limits on what it keeps.

pub mod compaction;
mod directory;
mod file_events;
pub mod limits;
pub mod output_file;
mod restored_files;
pub mod secrets;
pub mod system_files;

pub use directory::*;

/// The message journal of a Maelstrom program, in the directory of each node.
pub(crate) const JOURNAL: &str = "messages.tsv";
/// The directory of a store for the system files and schedules that commands generate. The store itself may have the user's.
pub const INPUTS: &str = "splitbrain-inputs";
/// The file in the directory of a nightly run that holds the relative path of its dashboard.
pub const DASHBOARD_LINK: &str = "splitbrain-dashboard";
