//! ZooKeeper's tree of nodes, as a state machine that any protocol can replicate.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! [`Znodes`] is the state machine: persistent, ephemeral and sequential nodes with their versions, atomic multi-step
//! operations, and the sessions that own ephemeral nodes. A protocol carries [`Command`], [`Query`] and [`Response`] as
//! opaque bytes. [`wire`] is ZooKeeper's binary client protocol, and [`Watches`] computes the events for a client's
//! watches.
//!
//! This crate does no I/O and reads no clock. A session expires through a [`Command::Expire`] that a node with a clock
//! proposes, and that has no effect if the session was active meanwhile.

mod changes;
mod mutants;
mod operation;
mod sessions;
mod state;
mod tree;
mod watches;
pub mod wire;

pub use changes::{Change, What};
pub use mutants::{MUTANTS, Mutant};
pub use operation::{ANY_VERSION, Command, Create, Error, Output, Query, Response, Step};
pub use state::Znodes;
pub use tree::Stat;
pub use watches::{Event, Watches};
