//! Multi-Paxos, as a deterministic state machine that performs no I/O.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! A bare § refers to Leslie Lamport, *Paxos Made Simple* (2001). The other sources are Lamport, *The
//! Part-Time Parliament* (1998); Robbert van Renesse and Deniz Altinbuken, *Paxos Made Moderately Complex*
//! (2015); and Tushar Chandra, Robert Griesemer and Joshua Redstone, *Paxos Made Live* (2007). The host
//! drives a [`Paxos`] node through [`splitbrain_consensus::Protocol`].
//!
//! # Roles and phases
//!
//! The log is a sequence of *slots*, each an independent instance of Paxos. A value is *chosen* once a
//! majority has accepted it in the same [`Ballot`] (the paper's proposal number). Every node is a *proposer*,
//! an *acceptor* and a *learner*.
//!
//! 1. **Phase 1.** A proposer sends `Prepare` with a new ballot. Each acceptor responds with a `Promise` to
//!    reject lower ballots, and reports the values that it has accepted. Phase 1 covers all slots at once, so
//!    a leader runs it only once (§3).
//! 2. **Phase 2.** With promises from a majority, the proposer becomes the leader and sends `Accept`. It
//!    proposes the highest-ballot reported value in each slot that has one, a no-op in each gap, and client
//!    requests in new slots. Acceptors persist the value and respond with `Accepted`.
//! 3. **Learning.** The leader announces the chosen prefix of the log. Slots can be chosen in any order, but
//!    learners apply them in slot order.
//!
//! # Safety and liveness
//!
//! At most one value is chosen in a slot, however many proposers compete. The simulator checks this, and also
//! that each ballot has one leader, that a new leader has every chosen value, and that slots are applied in
//! order (see [`splitbrain_consensus::sim::invariants`]).
//!
//! Progress requires a distinguished proposer, because dueling proposers can preempt each other forever
//! (§2.4). A node therefore starts a ballot only if a majority suspects the leader (`Suspect`, `Concur`), and
//! the other nodes forward requests to it. With `leader=none`, every node proposes its own clients' requests,
//! which can livelock.
//!
//! # Extensions and omissions
//!
//! - A request takes effect at most once, even if the network duplicates it or a competing proposer proposes
//!   it again.
//! - A lagging learner requests chosen values from another node (`Learn`), and receives a snapshot if they
//!   have been compacted. If it needs a slot that has no proposal, the leader proposes a no-op (§2.3).
//! - Local reads are monotonic at each node, even across restarts ([`ReadMode::Local`]).
//! - Membership is fixed. There are no master leases, so a linearizable read uses a slot like a write. There
//!   is no flow control by bytes in flight, and no recovery from disk corruption.
//!
//! # Modules
//!
//! - `paxos`, `protocol`, `message`, `ballot`: node state, input dispatch, messages and ballot numbers.
//! - `acceptor`, `candidate`, `leader`, `learner`: the acceptor, the proposer in phases 1 and 2, and the
//!   learner.
//! - `suspicion`: failure detection and leader election.
//! - `log`, `snapshot`: accepted values, compaction and state transfer.
//! - `requests`, `reads`: client requests and read modes.
//! - `options`, `inspect`, `mutants`: configuration, the state that invariants examine, and deliberate bugs.

mod acceptor;
mod ballot;
mod candidate;
mod inspect;
mod leader;
mod learner;
mod log;
pub mod message;
mod mutants;
mod options;
mod paxos;
mod protocol;
mod reads;
mod requests;
mod snapshot;
mod suspicion;

pub use ballot::Ballot;
pub use mutants::{MUTANTS, Mutant};
pub use options::{Leadership, Options};
pub use paxos::Paxos;
pub use reads::ReadMode;
pub use splitbrain_consensus::UnknownReadMode;
pub use splitbrain_consensus::options::OptionError;
