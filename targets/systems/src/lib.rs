//! What the harness knows of a system under test: how to start a node of it, how to talk to one, and what each of
//! its read modes claims.
//!
//! A [`System`] is a description and nothing more: it starts no process and holds no connection. The harness
//! starts what [`System::node_command`] returns, wherever it likes, and talks to it through its driver.
//!
//! Some systems are a part of the program, as [`Raft`], [`QUORUM`] and [`Gossip`]; others are programs that somebody else has installed:
//! [`Etcd`], [`ZooKeeper`], [`Nats`], [`PostgreSql`], [`MariaDb`] and [`Galera`]. Any other is described by a file ([`OwnSystem`]).
//!
//! What this does not know: sandboxes, faults, histories, checkers. A claim is a name here; the checker decides
//! whether it was kept.

mod after_start;
mod chubby;
mod chubby_mutants;
mod commit;
mod commit_mutants;
mod etcd;
mod foreign;
mod gossip;
mod gossip_mutants;
pub mod input_file;
mod kv;
mod nats;
mod object_mutants;
mod own;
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
mod registry;
mod released;
mod sql;
mod system;
mod zab;
mod zab_mutants;
mod znodes;
mod zookeeper;

pub use chubby::Chubby;
pub use commit::{AtomicCommit, THREE_PHASE, TWO_PHASE};
pub use etcd::Etcd;
pub use foreign::{Missing, PROGRAM, is_in_path};
pub use gossip::Gossip;
pub use kv::Kv;
pub use nats::Nats;
pub use own::{OwnReadMode, OwnSystem, OwnSystemError, PLACEHOLDERS, Protocol, register};
pub use parallel_raft::ParallelRaft;
pub use paxos::Paxos;
pub use pbft::Pbft;
pub use quorum::{Leaderless, QUORUM, WARO};
pub use raft::Raft;
pub use registry::systems;
pub use released::{Release, Released, Source, newest_carried, released, version_numbers};
pub use sql::{Galera, MariaDb, PostgreSql};
pub use system::{
    Asked, CLIENT_PORT, Clocks, ComingAndGoing, Enough, MutantInfo, NodeAddrs, NodeSpec, PEER_PORT, REGISTER,
    ReadModeInfo, SERVICES_PORT, System, UsualSize, Venue,
};
pub use zab::Zab;
pub use znodes::Znodes;
pub use zookeeper::ZooKeeper;
