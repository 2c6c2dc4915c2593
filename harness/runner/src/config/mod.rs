//! The first phase of a run: options, names and files are resolved into a [`test_file::Test`].

mod actions;
pub mod availability;
mod byzantine;
pub mod catalog;
pub mod claims;
pub mod completion;
pub mod compose;
pub mod control;
pub mod defaults;
mod disks;
pub mod external;
mod extra_options;
pub mod fault_weights;
mod faults;
mod levels;
mod membership;
pub(crate) mod minority;
mod node_names;
pub mod options;
mod own_workload;
pub mod registry;
pub mod rerun;
mod resolve;
pub mod schedule_file;
mod speed;
pub(crate) mod suite;
pub mod test_file;
pub mod time_scale;
mod unused;
pub(crate) mod upgrade;

pub use actions::reject_bare_actions;
pub use byzantine::{unpromised, unpromised_by, without_trust_in_nodes};
pub use extra_options::ExtraRunOptions;
pub use faults::{Generated, drawn, generate, has_long_fault};
pub use levels::one_level;
pub use resolve::{
    draw_seed, plain_name, resolve, resolve_with, usual_op_timeout, usual_rate, voids_trust_in_clocks,
};
pub use speed::{Speed, uses_virtual_clocks};
pub use suite::SUITE;
pub use unused::hidden;
