//! The systems that are part of Splitbrain.

mod chubby;
mod chubby_mutants;
mod command;
mod commit;
mod commit_mutants;
mod gossip;
mod gossip_mutants;
mod kv;
mod object_mutants;
mod parallel_raft;
mod parallel_raft_mutants;
mod paxos;
mod paxos_mutants;
mod pbft;
mod pbft_mutants;
mod quorum;
mod quorum_mutants;
mod raft;
mod raft_mutants;
mod zab;
mod zab_mutants;
mod znodes;

pub use chubby::Chubby;
pub use commit::{AtomicCommit, THREE_PHASE, TWO_PHASE};
pub use gossip::Gossip;
pub use kv::Kv;
pub use parallel_raft::ParallelRaft;
pub use paxos::Paxos;
pub use pbft::Pbft;
pub use quorum::{Leaderless, QUORUM, WARO};
pub use raft::Raft;
pub use zab::Zab;
pub use znodes::Znodes;
