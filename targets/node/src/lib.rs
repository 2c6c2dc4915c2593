//! The shell that hosts any sans-io [`Protocol`](splitbrain_consensus::Protocol) as one OS process.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! ```text
//!  clients ──lines──▶ clients ─┐                        ┌─▶ peers::Outbound ──frames──▶ other nodes
//!                              ├─▶ host: clock, core, ──┤
//!  other nodes ─▶ peers::Inbound   state machine        └─▶ wal::Writer (a thread) ──▶ disk
//!                              ▲                               │
//!                              └──────── persisted ────────────┘
//! ```
//!
//! One task owns the core and the state machine, so neither needs a lock. All other tasks send it inputs and take its
//! outputs. The host's obligations are listed at the top of the contract (`splitbrain_consensus`), and `host` documents
//! where each is met.
//!
//! The shell is independent of protocols: `protocols` only maps a name to a type. The host is also independent of the
//! replicated state and the client protocol, which `services` defines, and of the harness, namespaces and faults. It
//! assumes that only the configured nodes are on its network: there is no authentication and no encryption.

mod args;
mod byzantine;
mod clients;
mod clock;
mod clock_control;
mod data_dir;
mod host;
pub mod maelstrom;
mod peers;
mod pending;
mod protocols;
mod serve;
mod services;
pub mod wal;

pub use args::NodeArgs;
pub use clock::{ClockRate, ShellClock};
pub use data_dir::{DataDir, DataDirError};
pub use protocols::{ForProtocol, Hosted, Pick, run_named, with_protocol};
pub use serve::{Config, NodeError, Sockets, main, run, serve};
