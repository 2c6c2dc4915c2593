//! ZAB, ZooKeeper's atomic broadcast protocol, as a deterministic state machine that performs no I/O.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! "The DSN paper" is Flavio Junqueira, Benjamin Reed and Marco Serafini, *Zab: High-performance broadcast
//! for primary-backup systems* (DSN 2011). "Medeiros 2012" is André Medeiros, *ZooKeeper's atomic broadcast
//! protocol: theory and practice*, which describes ZooKeeper's implementation. Packets have ZooKeeper's
//! names. The host drives a [`Zab`] server through [`splitbrain_consensus::Protocol`].
//!
//! # Roles and epochs
//!
//! A server is *looking*, *leading*, *following* or *observing*. Followers and observers are both *learners*,
//! but observers do not vote. A leader serves one *epoch*, and identifies each transaction by a *zxid*: the
//! epoch and a counter. Every server persists its transaction log (its *history*), its *accepted epoch* (the
//! latest that it has acknowledged) and its *current epoch* (that of the last leader whose history it
//! adopted).
//!
//! # Phases
//!
//! 0. **Fast leader election.** Looking servers exchange `Notification`s until a quorum agrees on the server
//!    with the highest current epoch, last zxid and server ID, compared in that order. Safety does not depend
//!    on the result.
//! 1. **Discovery.** Learners send their accepted epochs to the prospective leader (`FollowerInfo`). It
//!    proposes an epoch above those of a quorum (`LeaderInfo`). Once a quorum has acknowledged it
//!    (`AckEpoch`), no earlier leader can reach a quorum.
//! 2. **Synchronization.** The leader sends each learner its history (`Diff`, `Trunc` or `Snap`), followed by
//!    `NewLeader`. When a quorum has acknowledged that, the leader is *established*, its history is
//!    committed, and `UpToDate` lets learners serve clients.
//! 3. **Broadcast.** The leader assigns each transaction a zxid, sends a `Proposal`, and sends `Commit` once
//!    a quorum has logged it (`Ack`). Observers receive only committed transactions (`Inform`). Learners
//!    forward writes to the leader and serve reads locally (see [`ReadMode`]).
//!
//! A learner that loses its leader, or a leader that loses its quorum, returns to leader election.
//!
//! # Safety properties
//!
//! The simulator checks these properties (DSN paper, §III; see [`splitbrain_consensus::sim::invariants`]):
//!
//! - **Integrity**: a log contains only transactions that a leader broadcast.
//! - **Agreement** and **total order**: servers deliver the same transactions, in zxid order.
//! - **Local primary order**: the transactions of an epoch appear in broadcast order, without gaps.
//! - **Global primary order**: the transactions of an earlier epoch precede those of a later one.
//! - Each epoch has at most one established leader, whose history contains every committed transaction.
//!
//! The host submits a session's requests one at a time, in order, so each client reads its own writes. Its
//! reads are also monotonic, because the state that a server exposes never regresses, even across restarts.
//!
//! # Deviations from ZooKeeper and the papers
//!
//! - A learner buffers the leader's history and persists it atomically with the current epoch, as in the DSN
//!   paper. ZooKeeper logs transactions as they arrive.
//! - `Ack` and `Commit` are cumulative, so one disk sync covers many proposals.
//! - The leader's log counts toward the quorum, and must contain a transaction before it commits. A server
//!   applies only transactions that are locally durable.
//! - A restarted server applies its log only once it is synchronized with a leader. ZooKeeper loads the
//!   entire log at startup, which is safe because it also serves no clients until then.
//! - A leader steps down if a learner reports an accepted epoch above its own, because that learner could
//!   never join.
//! - FIFO channels are built on a network that drops, duplicates and reorders messages, instead of on TCP. A
//!   connection ends with a `Reset` or a timeout.
//! - Learners have their own timeout for a silent leader ([`Options::learner_limit_ticks`]).
//! - `Snap` sends the most recent snapshot, not the current state.
//!
//! Not implemented: reconfiguration of voters (observers can be added and removed), hierarchical and weighted
//! quorums, authentication, throttling, `Diff`s from the on-disk log, session timeouts and ephemeral state. A
//! session consists only of a client's request order and last seen zxid (see
//! [`splitbrain_consensus::Protocol::admits`]).
//!
//! # Modules
//!
//! - `zab`, `state`: server state, shared helpers and state transitions.
//! - `protocol`, `message`, `channel`: input dispatch, packets and persistent records, and FIFO channels.
//! - `election`, `leader`, `synchronization`, `learner`: the four phases.
//! - `log`, `durable`, `snapshot`: the in-memory log, how much of it is on stable storage, and compaction.
//! - `requests`, `reads`, `membership`: client requests, read modes and reconfiguration of observers.
//! - `options`, `inspect`: configuration, and the state that the simulator's invariants examine.
//! - `mutants`, `benchmark`: deliberate bugs that can be enabled at run time.

mod benchmark;
pub mod channel;
mod durable;
mod election;
mod inspect;
mod leader;
mod learner;
mod log;
mod membership;
pub mod message;
mod mutants;
mod options;
mod protocol;
mod reads;
mod requests;
mod snapshot;
mod state;
mod synchronization;
mod zab;

pub use mutants::{MUTANTS, Mutant};
pub use options::Options;
pub use reads::ReadMode;
pub use splitbrain_consensus::UnknownReadMode;
pub use splitbrain_consensus::options::OptionError;
pub use zab::Zab;
