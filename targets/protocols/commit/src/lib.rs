//! Atomic commitment: a transaction over objects that live on several nodes takes effect on all of them, or on none.
//!
//! Jim Gray, *Notes on data base operating systems* (1978), for two phases; Dale Skeen, *Nonblocking commit protocols* (SIGMOD 1981), for
//! three; and Philip Bernstein, Vassos Hadzilacos and Nathan Goodman, *Concurrency control and recovery in database systems* (1987), chapter
//! 7, for both.
//!
//! Nothing is replicated here: every object has one home, by the hash of its name. The node that a client asks *coordinates* the
//! transaction; the homes of its objects are the *participants*.
//!
//! **In two phases** ([`TwoPhase`]) the coordinator asks all participants for their vote. Each locks its objects, writes a redo record, and
//! says yes; from then on it is *in doubt*, and can neither commit nor abort by itself. When all have said yes, the coordinator writes the
//! commit down, and tells the client and the participants. That is atomic whatever fails. But if the coordinator dies between the phases, its
//! participants keep their locks until it is back.
//!
//! **In three phases** ([`ThreePhase`]) the coordinator first lets all participants know that everybody has said yes, and commits then. If it
//! is silent, the others can decide without it, by what they know. That is atomic as long as who is silent is dead. Where messages are lost
//! or late, the two sides may decide differently, and it is not atomic at all.
//!
//! What papers leave open, or where this differs from them:
//! - a transaction is asked for at once, with all its steps, so that the request to vote is also the request to do the work;
//! - locks are strict two-phase locks. What waits in a circle is prevented by ages (`locks.rs`), and who gives way is tried again;
//! - abort is presumed: it is not written down at the coordinator, and nobody acknowledges it;
//! - a transaction that only reads ends with the votes. Over several participants it is written down all the same: whoever restarts must
//!   still hold its locks, or the transaction would see half of another;
//! - nobody is elected to lead the termination of 3PC, see `termination.rs`.
//!
//! What is left out: transactions whose steps depend on what they read, deadlock detection, replicated coordinators or participants (so an
//! object is gone for as long as its home is down), and moving objects when members change.
//!
//! The layout: `part.rs` spreads a transaction over its participants; `coordinator.rs`, `participant.rs` and `termination.rs` are the protocol
//! proper; `locks.rs` and `store.rs` what a participant has; `log.rs` the disk; `commit.rs` the state and what all of them use; `mutants.rs`
//! the planted bugs.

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
