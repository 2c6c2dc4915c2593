//! The Raft consensus algorithm, as a deterministic state machine that performs no I/O.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! A bare § or figure refers to Diego Ongaro and John Ousterhout, *In Search of an Understandable Consensus
//! Algorithm* (extended version, 2014). "Thesis §" refers to Ongaro's *Consensus: Bridging Theory and
//! Practice* (2014). The host drives a [`Raft`] node through [`splitbrain_consensus::Protocol`], and provides
//! the network, stable storage, the clock and the replicated state machine.
//!
//! # Roles and terms
//!
//! A node is a *follower*, a *candidate* or the *leader*. A *learner* is a follower that receives the log but
//! does not vote. Time is divided into numbered *terms*. Every [`message::Message`] carries a term, and a
//! node that sees a higher term adopts it and reverts to follower (§5.1). The current term, the vote and the
//! log are persisted before any response that depends on them is sent (figure 2).
//!
//! # Leader election
//!
//! A follower whose randomized election timeout elapses first sends `PreVote` (thesis §9.6). If a majority
//! grants it, the node increments its term, votes for itself and sends `RequestVote` (§5.2). A voter grants
//! one vote per term, and only to a candidate whose log is at least as up-to-date as its own (§5.4.1). The
//! candidate that wins a majority becomes leader and appends a no-op entry (§8).
//!
//! # Log replication
//!
//! The leader appends each command to its log and replicates it with `AppendEntries`, which also serves as
//! the heartbeat (§5.3). A follower rejects the request unless its log contains the preceding entry. The
//! leader then backtracks until the logs match, and the follower truncates its conflicting suffix. An entry
//! of the leader's current term is *committed* once a majority has persisted it, which also commits all
//! earlier entries (§5.4.2). Every node applies committed entries in log order.
//!
//! # Safety properties
//!
//! The simulator checks these properties of figure 3 (see [`splitbrain_consensus::sim::invariants`]):
//!
//! - **Election Safety**: no term has two leaders.
//! - **Log Matching**: two logs that agree on the term at an index agree on all entries up to that index.
//! - **Leader Completeness**: the leader of a term has every entry that was committed in an earlier term.
//! - **State Machine Safety**: no two nodes apply different entries at the same index.
//!
//! # Extensions
//!
//! - Pre-vote keeps a partitioned node from raising the term when it rejoins. A node also ignores
//!   `RequestVote` while it is in contact with a leader (thesis §4.2.3).
//! - A leader steps down if it loses contact with a quorum (thesis §6.2). This has its own timeout.
//! - Backtracking skips a term at a time (end of §5.3). Replication is batched and pipelined, and the leader
//!   writes to its own disk in parallel (thesis §10.2).
//! - Log compaction uses snapshots, which `InstallSnapshot` transfers in chunks (§7).
//! - Membership changes use joint consensus. New members first catch up as learners (§6).
//! - Leadership transfer uses `TimeoutNow` (thesis §3.10).
//! - There are six [`ReadMode`]s, including read index and leader leases (§8, thesis §6.4).
//!
//! # Deviations from the paper
//!
//! - There are no client sessions (§8), so a command that a client retries can be applied twice. Duplicates
//!   that the network creates are discarded (see [`message::Message::Forward`]).
//! - There are no adaptive timeouts, no witnesses, and no flow control by bytes in flight.
//! - The leader commits an entry only after persisting it locally, which thesis §10.2.1 does not require.
//! - A restarted node does not vote for one election timeout, because a leader's lease may depend on a
//!   heartbeat that the node acknowledged before the restart.
//! - A restarted node rejects local reads until it has reapplied every entry that it may have applied before,
//!   so that local reads are monotonic.
//!
//! # Modules
//!
//! - `raft`, `role`: node state, shared helpers and role transitions.
//! - `protocol`, `message`: input dispatch, RPCs and persistent records.
//! - `election`, `leader`, `follower`: leader election and the two sides of log replication.
//! - `log`, `durable`: the in-memory log, and how much of it is on stable storage.
//! - `snapshot`, `membership`, `transfer`, `reads`, `forward`: one extension each.
//! - `options`, `inspect`: configuration, and the state that the simulator's invariants examine.
//! - `mutants`, `benchmark`: deliberate bugs that can be enabled at run time.

mod benchmark;
mod durable;
mod election;
mod follower;
mod forward;
mod inspect;
mod leader;
mod log;
mod membership;
pub mod message;
mod mutants;
mod options;
mod protocol;
mod raft;
mod reads;
mod role;
mod snapshot;
mod transfer;

pub use membership::Membership;
pub use mutants::{MUTANTS, Mutant};
pub use options::Options;
pub use raft::Raft;
pub use reads::ReadMode;
pub use splitbrain_consensus::UnknownReadMode;
pub use splitbrain_consensus::options::OptionError;
