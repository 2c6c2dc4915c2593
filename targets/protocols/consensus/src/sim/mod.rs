//! A deterministic simulator: a whole cluster with its network, disks, clocks and clients in one thread, under
//! virtual time. All that is random comes from one seed, so a failing seed fails again, byte for byte.
//!
//! A run has two phases (as TigerBeetle's simulator does). In the *safety* phase messages are delayed, lost,
//! repeated and overtaken, nodes crash and forget what was not synced, pause, and run on clocks of their own,
//! and the network is cut; [`invariants`] are checked after every step. Then everything heals, and in the
//! *liveness* phase every client must be served again.
//!
//! What was drawn can be played again with less in it ([`play`]).
//!
//! The clients are the caller's ([`Clients`]): it generates their requests and judges their history.

mod begin;
mod clients;
mod clock;
mod config;
mod disk;
mod faults;
mod host;
pub mod invariants;
mod luck;
mod network;
mod node;
mod queue;
mod script;
mod serve;
mod sights;
mod strike;
mod trace;
mod world;

pub use begin::features;
pub use clients::{ANSWERS_AFTER_HEALING, ClientOutcome, ClientRequest, Clients, Next};
pub use config::SimConfig;
pub use faults::{FaultKind, FaultRecord, Nemesis, PlannedFault};
pub use luck::{Chance, Tape};
pub use network::NetworkConditions;
pub use script::{Blow, ClockStart, Script, Struck};
pub use world::{Failure, Led, Outcome, Simulated, Stats, play, simulate};
