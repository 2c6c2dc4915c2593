//! The data model of etcd, as a state machine that any protocol can replicate.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! [`Kv`] is the state machine: keys with all that they held, by revisions that count the transactions of all keys together;
//! transactions that write if what they compare holds; leases that take their keys along when they end; and every change from any
//! revision on, until it is compacted. [`Command`], [`Query`] and [`Response`] travel through a protocol as opaque
//! bytes. [`gateway`] is the JSON that etcd's clients speak, as text.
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
