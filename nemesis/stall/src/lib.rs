//! Stops single threads of unmodified programs in the middle of their work, and reports which functions they reach.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! ```text
//! harness                          tracer process
//! Tracer ── a Unix socket ─▶ server ─▶ Node ◀─ Tree, a thread for each process tree ─▶ ptrace(2)
//! ```
//!
//! A *site* is an instruction next to a call or an atomic operation (`image`). A tree arms a few sites with one-shot
//! breakpoints whenever it has room for a stall (`rotation`), and holds the thread that reaches one (`pace`). A site stays
//! armed until it is reached, and then waits for its next turn (`cycle`). Rare code therefore gets its stalls beside hot
//! code, and other code runs at full speed. DataCollider (Erickson et al., OSDI 2010) samples code in a similar way.
//!
//! The tracer is that of [`splitbrain_clock`], with or without virtual clocks. It follows each node from its first
//! instruction until it exits, so it recognizes every breakpoint, also in a fork.
//!
//! # Unsafe code
//!
//! `server.rs` forks, and `client.rs` runs code between fork and exec.

mod client;
mod coverage;
mod cycle;
mod image;
mod node;
mod pace;
mod place;
mod process;
mod program;
mod protocol;
mod rotation;
mod rotations;
mod server;
mod tree;

use std::hash::{DefaultHasher, Hash, Hasher as _};

pub use client::{Hold, Tracer};
pub use coverage::Coverage;
pub use place::Place;
pub use program::SHELLS;
pub use protocol::{Location, Order, Report, Settings, Stall};
pub use server::Server;

/// A pseudo-random number that depends only on this value.
fn mix(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
