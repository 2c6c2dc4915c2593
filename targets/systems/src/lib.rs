//! Descriptions of systems under test: how to start a node, which driver its clients use, and what each read mode claims.
//!
//! Some systems are part of Splitbrain, such as [`Raft`]. Others are installed servers, such as [`Etcd`]. A [`SystemFile`]
//! describes any other. This crate knows nothing of sandboxes, faults or checkers: a claim is only a name here.

mod bundled;
mod catalog;
pub mod compose;
mod external;
mod file;
pub mod input_file;
mod installation;
mod released;
mod system;

pub use bundled::*;
pub use catalog::{CATALOG, CLIENT_FILES, SCHEMA, STARTERS, catalog_file};
pub use external::*;
pub use file::*;
pub use installation::{Missing, PROGRAM, is_in_path};
pub use released::{Release, Released, Source, newest_carried, released, version_numbers};
pub use system::*;

/// The released name of [`MembershipChanges`].
pub use system::MembershipChanges as ComingAndGoing;

/// The built-in systems, in the order in which they are listed.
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
        &Etcd,
        &ZooKeeper,
        &Nats,
        &PostgreSql,
        &MariaDb,
        &Galera,
    ]
}
