//! The sans-io contract that every bundled protocol implements.
//!
//! A protocol core is a deterministic state machine. It does no I/O, reads no clock and draws no entropy of the
//! operating system: it is told the time, given messages and requests, and asked for its [`Ready`] outputs. The
//! same core therefore runs in an OS process (`splitbrain-node`) and under virtual time (the simulator).

pub mod branches;
mod contract;
mod inspect;
pub mod options;
mod output;
mod planted;
pub mod quorum;
mod read_modes;
pub mod sim;
mod taken_requests;
mod traitor;
mod types;

pub use contract::{Effect, Outgoing, Protocol, Ready, Setup, StateMachine};
pub use inspect::{EntryView, Inspect, Promise, Words};
pub use output::Output;
pub use planted::{Planted, UnknownMutant};
pub use read_modes::UnknownReadMode;
pub use taken_requests::TakenRequests;
pub use traitor::{Lie, Traitor};
pub use types::{CatchUp, Incarnation, Members, NodeId, Refusal, RequestId, Role, Status, Time, Version};
