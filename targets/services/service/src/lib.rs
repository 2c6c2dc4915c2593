//! The replicated state machine that the bundled systems serve, and the protocol that its clients speak.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! [`Registers`] is the state machine. It has integer keys with integer values, each with the version of its write, and
//! the [objects] of other workloads, whose requests have other [forms]. A protocol core carries [`Command`], [`Query`]
//! and [`Response`] as opaque bytes. [`wire`] is the newline-delimited JSON protocol between clients and nodes, and
//! both ends use it.
//!
//! Nothing here does I/O, and nothing knows which protocol orders the commands.

pub mod forms;
mod keys;
mod leases;
mod mutants;
pub mod objects;
mod operation;
mod registers;
pub mod wire;

pub use keys::{command_keys, query_keys};
pub use leases::Leases;
pub use mutants::{MUTANTS, Mutant};
pub use operation::{Command, DecodeError, Query, Response};
pub use registers::Registers;
