//! The sans-I/O interface that every bundled protocol implements, and a deterministic simulator for it.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! A protocol *core* is a deterministic state machine. It performs no I/O, reads no clock and uses no
//! operating system entropy. Its *host* passes it the time, messages and client requests through
//! [`Protocol`], and executes the [`Ready`] output that it returns: messages to send, records for the
//! write-ahead log, and [`Effect`]s on the replicated [`StateMachine`]. The same core therefore runs in an OS
//! process (`splitbrain-node`) and in virtual time ([`sim`]).
//!
//! Each start of a node is a new [`Incarnation`], which recovers from the records that earlier ones
//! persisted. A [`Version`] is a position in the protocol's total order, such as a Raft index, a zxid or a
//! Paxos slot.
//!
//! # Modules
//!
//! - `contract`, `types`: the traits, the host's obligations and the shared types.
//! - [`quorum`], `output`, `deduplicator`: majority and joint quorums, output buffering, and deduplication
//!   of forwarded requests.
//! - [`options`], `read_modes`, `mutant_description`: options, read modes and mutants, selected by name.
//! - `traitor`: Byzantine behavior, applied to a node's outgoing messages.
//! - `branches`: coverage of rare protocol branches.
//! - [`sim`], `inspect`: the simulator, and the state that its invariants examine.

pub mod branches;
mod contract;
mod deduplicator;
mod inspect;
mod mutant_description;
pub mod options;
mod output;
pub mod quorum;
mod read_modes;
pub mod sim;
mod traitor;
mod types;

pub use contract::{Effect, Outgoing, Protocol, Ready, Setup, StateMachine};
pub use deduplicator::RequestDeduplicator;
pub use inspect::{EntryView, Inspect, Promise, Terminology};
pub use mutant_description::{MutantDescription, UnknownMutant};
pub use output::Output;
pub use read_modes::UnknownReadMode;
pub use traitor::{Forgery, Traitor};
pub use types::{CatchUp, Incarnation, Members, NodeId, Refusal, RequestId, Role, Status, Time, Version};
