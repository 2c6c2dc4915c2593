//! Descriptions of systems under test: how to start a node, which driver its clients use, and what each read mode claims.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! Some systems are bundled with Splitbrain, such as [`Raft`]. A system file ([`SystemSpec`]) describes any other
//! system, including those of the [`CATALOG`]. This crate does not depend on sandboxes, faults or checkers, so a claim
//! is only a name here.
//!
//! ```
//! use splitbrain_systems::systems;
//!
//! let raft = systems().iter().find(|system| system.name() == "raft").unwrap();
//! assert_eq!(raft.read_modes()[0].claim, "linearizable");
//! ```

mod bundled;
mod catalog;
pub mod compose;
mod file;
pub mod input_file;
mod installation;
mod released;
mod system;
mod tested;

pub use bundled::*;
pub use catalog::{CATALOG, CLIENT_FILES, SCHEMA, STARTERS, catalog_spec};
pub use file::*;
pub use installation::{CACHE, Missing, PROGRAM, cache, is_in_path};
pub use released::{Release, Released, Source, newest_carried, version_numbers};
pub use system::*;
pub use tested::{OfferedMode, TestedSystem};

/// The bundled systems, in display order.
#[must_use]
pub fn systems() -> &'static [&'static dyn System] {
    &[
        &Raft,
        &Zab,
        &Paxos,
        &Pbft,
        &ParallelRaft,
        &Chubby,
        &QUORUM,
        &WARO,
        &TWO_PHASE,
        &THREE_PHASE,
        &Gossip,
        &Kv,
        &Znodes,
    ]
}
