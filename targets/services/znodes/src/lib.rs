//! ZooKeeper's tree of nodes, as a state machine that any protocol can replicate.
//!
//! [`Znodes`] is the state machine: persistent, ephemeral and sequential nodes with their versions, several steps that happen together or
//! not at all, and the sessions that ephemeral nodes end with. [`Command`], [`Query`] and [`Answer`] travel through a protocol as opaque
//! bytes. [`wire`] is the binary protocol of ZooKeeper's clients, and [`Watches`] tells what a client that watches nodes is told of.
//!
//! Nothing here does I/O or reads a clock. A session ends by a [`Command::Expire`] that somebody with a clock proposes, and that does nothing
//! where the session was heard of meanwhile.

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
pub use operation::{ANY_VERSION, Answer, Command, Create, Error, Query, Step, Told};
pub use state::Znodes;
pub use tree::Stat;
pub use watches::{Event, Watches};
