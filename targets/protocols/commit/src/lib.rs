//! Atomic commitment with two-phase commit (2PC) and three-phase commit (3PC): a transaction that spans several nodes
//! takes effect on all of them or on none.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! See Jim Gray, *Notes on data base operating systems* (1978) for 2PC; Dale Skeen, *Nonblocking commit protocols*
//! (SIGMOD 1981) for 3PC; and Philip Bernstein, Vassos Hadzilacos and Nathan Goodman, *Concurrency control and recovery
//! in database systems* (1987), chapter 7, for both.
//!
//! # Roles
//!
//! Objects are partitioned by the hash of their name, and are not replicated. The node that stores an object is its
//! *home*. The node that receives a client's request is the transaction's *coordinator*, and the homes of its objects
//! are the *participants*.
//!
//! # Two-phase commit ([`TwoPhase`])
//!
//! 1. **Voting.** The coordinator sends `Prepare` to each participant, which locks its objects, forces a redo record to
//!    disk and votes. After a yes vote it is *in doubt* (uncertain), and cannot commit or abort unilaterally.
//! 2. **Decision.** If all vote yes, the coordinator forces a commit record to disk, then responds to the client and
//!    sends `Commit`. Otherwise it sends `Abort`.
//!
//! 2PC is atomic under any crash or network failure, but it is *blocking*: if the coordinator fails between the phases,
//! the participants hold their locks until it recovers.
//!
//! # Three-phase commit ([`ThreePhase`])
//!
//! Before it commits, the coordinator sends `PreCommit` to tell the participants that all voted yes. If the coordinator
//! then fails, they can decide without it, through the *termination protocol*. 3PC is atomic only if every unresponsive
//! node has really crashed. With lost or delayed messages, as in a network partition, the two sides may decide
//! differently.
//!
//! # Design choices
//!
//! - Transactions are one-shot: a client submits all steps at once, so `Prepare` also carries the work.
//! - Concurrency control is strict two-phase locking. Wait-die prevents deadlocks, and its victims are retried.
//! - Abort is presumed: the coordinator does not log it, and participants do not acknowledge it.
//! - A read-only transaction ends with the votes. If it has several participants they still log it, because one that
//!   restarts must keep its locks, or the transaction could observe part of another.
//! - 3PC termination elects no new coordinator; see `termination.rs`.
//!
//! These are not implemented: interactive transactions, deadlock detection, rebalancing on membership changes, and
//! replication of coordinators or participants, so an object is unavailable while its home is down.
//!
//! # Modules
//!
//! | Module | Contents |
//! |---|---|
//! | `commit`, `protocol`, [`message`] | Node state, input dispatch, messages and log records |
//! | `coordinator`, `participant`, `termination` | The two roles and the termination protocols |
//! | `part`, `reads` | Splitting a transaction among its participants; read modes |
//! | `locks`, `store`, `log` | The lock manager, committed state, and logging and recovery |
//! | `options`, `mutants` | Configuration and deliberate bugs |

mod commit;
mod coordinator;
mod locks;
mod log;
pub mod message;
mod mutants;
mod options;
mod part;
mod participant;
mod protocol;
mod reads;
mod store;
mod termination;

pub use commit::AtomicCommit;
pub use mutants::{MUTANTS, Mutant};
pub use options::Options;
pub use part::Part;
pub use reads::ReadMode;
pub use splitbrain_consensus::UnknownReadMode;
pub use splitbrain_consensus::options::OptionError;

/// Two-phase commit.
pub type TwoPhase = AtomicCommit<2>;
/// Three-phase commit.
pub type ThreePhase = AtomicCommit<3>;
