//! The data model of etcd, as a state machine that any protocol can replicate.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! [`Kv`] is the state machine: a multi-version store with one revision counter for all keys, conditional
//! transactions, leases whose keys are deleted when they expire, and the changes since any revision that is
//! not compacted. A protocol carries [`Command`], [`Query`] and [`Response`] as opaque bytes. [`gateway`]
//! parses and formats the JSON of etcd's clients.
//!
//! This crate does no I/O and reads no clock. A lease expires through a [`Command::End`] that a node with a clock
//! proposes, and that has no effect if the lease was renewed meanwhile.

pub mod gateway;
mod mutants;
mod operation;
mod state;
mod store;
mod txn;

pub use mutants::{MUTANTS, Mutant};
pub use operation::{
    Command, Compare, Condition, Delete, Field, Found, Op, Order, Output, Put, Query, Range, Refused,
    Response, Txn,
};
pub use state::Kv;
pub use store::{Change, KeyValue};
