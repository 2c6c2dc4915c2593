//! A deterministic simulator. It runs a cluster with its network, disks, clocks and clients on one thread, in
//! virtual time. All randomness derives from one seed, so a failing seed reproduces exactly.
//!
//! A run has two phases, as in TigerBeetle's simulator. In the *safety* phase, messages are delayed, dropped,
//! duplicated and reordered, the network is partitioned, clocks drift, and nodes pause, or crash and lose
//! unsynced writes. The [`invariants`] are checked after every step. Then all faults heal, and in the
//! *liveness* phase every client must be served again.
//!
//! A recorded run can be replayed with some of its faults or requests removed ([`replay`]).
//!
//! The caller supplies the [`Clients`], generates their requests and checks their history.

mod audit;
mod clients;
mod clock;
mod config;
mod disk;
mod faults;
mod host;
mod initial;
mod inject;
pub mod invariants;
mod network;
mod node;
mod observations;
mod queue;
mod random;
mod script;
mod serve;
mod trace;
mod world;

pub use audit::{Audit, MachineStep};
pub use clients::{ClientOutcome, ClientRequest, Clients, Next, RESPONSES_AFTER_HEALING};
pub use config::SimConfig;
pub use faults::{FaultKind, FaultRecord, Nemesis, PlannedFault};
pub use initial::features;
pub use network::NetworkConditions;
pub use random::{RandomSource, Tape};
pub use script::{ClockStart, Script, ScriptedFault, TimedFault};
pub use world::{Election, Failure, Outcome, Simulated, Stats, replay, simulate};
