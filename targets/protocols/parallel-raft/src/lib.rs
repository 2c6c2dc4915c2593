//! ParallelRaft: Raft that acknowledges, commits and applies out of order.
//!
//! Wei Cao and others, *PolarFS: An Ultra-low Latency and Failure Resilient Distributed File System for Shared Storage Cloud
//! Database* (VLDB 2018), §5, cited here as PolarFS; and Xiaosong Gu and others, *Raft with Out-of-Order Executions* (2021),
//! with their specification in TLA+, cited as Gu. What is Raft's own is cited as in `splitbrain-raft`.
//!
//! Raft's log has no holes: an entry whose forerunner is late waits for it, however little the two have to do with each
//! other. Here
//! - a follower acknowledges each entry that it has on disk, whatever is missing before it (`follower.rs`);
//! - the leader commits each entry that a majority has, whatever is open before it (`leader.rs`);
//! - a node applies a committed entry although an earlier one is missing, if the two concern different keys. What a missing entry
//!   concerns it knows from the *look-behind buffer*, which comes with later ones (`footprint.rs`, `apply.rs`).
//!
//! A new leader may have holes as well. So an election has a *merge stage*: the votes bring the voters' logs along, and the
//! leader makes one of them, which is committed as a whole before anything new is taken (`election.rs`, `merge.rs`).
//!
//! PolarFS does not say what becomes of an entry that turns up again after later leaders have passed over it. Gu found that
//! such *ghosts* let nodes apply conflicting entries in different orders, and that nothing may overtake entries of earlier
//! terms. Both is heeded here, by remembering where the merged log of each term ended ([`message::Beginning`]).
//!
//! What is promised: the writes of each key are applied in one order everywhere, those of several keys in the order of
//! the log as far as they share any. There is no order across keys: a node may show a later write and lack an earlier one.
//!
//! What is left out: changes of membership, the members being fixed when the cluster begins; leadership transfer; leases;
//! PolarFS's catch-up by copying blocks, for which snapshots stand here; flow control by bytes in flight; the recovery of a
//! damaged disk.
//!
//! Of `splitbrain-raft` nothing is shared: its log, its replication and its elections rest on logs without holes. The outputs
//! of a core and the memory of forwarded requests are those of `splitbrain-consensus`, as in Paxos.
//!
//! `node.rs` has the state and what all parts use, `catch_up.rs` brings nodes what they lack, `reads.rs` has the ways to
//! read, and `mutants.rs` the planted bugs.

mod apply;
mod catch_up;
mod election;
mod follower;
mod footprint;
mod inspect;
mod leader;
mod log;
mod merge;
pub mod message;
mod mutants;
mod node;
mod options;
mod protocol;
mod reads;
mod requests;

pub use footprint::Footprint;
pub use mutants::{MUTANTS, Mutant};
pub use node::ParallelRaft;
pub use options::{Concerns, Options};
pub use reads::ReadMode;
pub use splitbrain_consensus::UnknownReadMode;
pub use splitbrain_consensus::options::OptionError;
