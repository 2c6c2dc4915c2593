//! Chubby: a lock service with small files, whose clients cache what they read and still never see an old value.
//!
//! Mike Burrows, *The Chubby lock service for loosely-coupled distributed systems* (OSDI 2006), cited here as §; Tushar
//! Chandra, Robert Griesemer and Joshua Redstone, *Paxos Made Live* (PODC 2007), cited as PML, on the database below it; Cary
//! Gray and David Cheriton, *Leases: an efficient fault-tolerant mechanism for distributed file cache consistency* (SOSP 1989).
//!
//! A *cell* is a few replicas that agree by the bundled Paxos ([`splitbrain_paxos`]). Every node of a cluster is two things:
//! - a *replica* of the cell. One replica is the *master*, which alone reads and changes the files for clients (§2.2);
//! - the *library* of its own clients, and so a proxy (§3.1): it has one *session* with the master, and one cache for them all.
//!
//! Three promises with a time limit hold this together. Each is measured on two clocks, and the one who relies on it takes it to be
//! shorter by as much as both clocks may drift:
//! - the *master lease* (`lease.rs`): a replica that lends it helps to elect nobody else. So a master knows that there is no other,
//!   and reads without asking anybody (PML §5.2);
//! - the *session lease* (`tenant.rs`, `library.rs`): the master extends it by its answers to KeepAlives. While it lasts, the library
//!   answers from its cache. A write waits until every library that may hold the file has dropped it, or its lease has run out (§2.7);
//! - the *lock-delay* (`locks.rs`): a lock whose holder has failed is given to nobody for a while (§2.4).
//!
//! When a master fails (§2.9), clients wait out the *grace period* instead of failing. The next master begins an *epoch*, learns from the
//! replicated state who has a session, and changes nothing until each of these has emptied its cache or run out of time. What an earlier
//! master had proposed and was not chosen by then is void (PML §5.3).
//!
//! Files are the registers and objects of [`splitbrain_service`]. Its locks are given out with a token that grows with every holder: the
//! *sequencer*. A lock protects only what asks for it.
//!
//! What is left out:
//! - the tree of names, handles, access control, ephemeral files, and events other than invalidations and fail-overs;
//! - shared locks. A client's hold on a lock is a lease of its own, not a part of its node's session: the node outlives its clients;
//! - KeepAlives that are held back for longer when the master is busy; changes of the cell; backup and mirroring.
//!
//! The layout: `chubby.rs` has the state, `protocol.rs` the contract, `cell.rs` what the replica wants done, `entry.rs` what it agrees on;
//! `office.rs` is the master at work, with `writes.rs` and `reads.rs`; `mutants.rs` has the planted bugs.

mod cache;
mod cell;
mod chubby;
mod entry;
mod file;
mod lease;
mod library;
mod locks;
pub mod message;
mod mutants;
mod office;
mod options;
mod protocol;
mod reads;
mod tenant;
mod writes;

pub use chubby::Chubby;
pub use file::File;
pub use mutants::{MUTANTS, Mutant};
pub use options::Options;
pub use reads::ReadMode;
pub use splitbrain_consensus::UnknownReadMode;
pub use splitbrain_consensus::options::OptionError;
