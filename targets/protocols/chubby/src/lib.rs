//! Chubby: a lock service that stores small files and keeps its clients' caches consistent.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! See Mike Burrows, *The Chubby lock service for loosely-coupled distributed systems* (OSDI 2006), to which plain
//! section numbers refer; Tushar Chandra, Robert Griesemer and Joshua Redstone, *Paxos Made Live* (PODC 2007), cited as
//! PML, for the underlying database; and Cary Gray and David Cheriton, *Leases: an efficient fault-tolerant mechanism
//! for distributed file cache consistency* (SOSP 1989).
//!
//! # Roles
//!
//! A *cell* is a small set of replicas that agree on a log through [`splitbrain_paxos`]. Every node has two roles:
//!
//! - It is a *replica* of the cell. One replica is the *master*, which serves reads and writes of files (§2.2).
//! - It runs the *client library* for its own clients, like a proxy (§3.1). They share one *session* with the master
//!   and one cache.
//!
//! Files are the registers and objects of [`splitbrain_service`]. Acquiring a lock returns a *sequencer*, a token that
//! increases with each holder. Locks are advisory.
//!
//! # Leases and safety
//!
//! Cached reads and reads at the master are linearizable as long as clock drift stays within its bound. The holder of a
//! lease shortens it by the maximum drift of its own clock and the grantor's. There are three time-based mechanisms:
//!
//! - **Master lease.** A replica that grants it does not help to elect another master, so the master can serve reads
//!   locally (PML §5.2).
//! - **Session lease.** The master extends it in its responses to *KeepAlives*, and the library uses its cache only
//!   while the lease is valid. A write waits until every session that may cache the file has acknowledged an
//!   *invalidation* or expired (§2.7).
//! - **Lock-delay.** A lock whose holder has failed is not granted again for a fixed period (§2.4).
//!
//! # Failover
//!
//! When the master fails (§2.9), client calls block for up to the *grace period* instead of failing. The new master
//! begins an *epoch*, reads the sessions from the replicated state, and serves no calls until each session has flushed
//! its cache or expired. Proposals of an earlier master that were not chosen before the new epoch are ignored (PML
//! §5.3).
//!
//! # Differences from the paper
//!
//! A lock is held under a lease of its own rather than by a session, because the session belongs to the node, which
//! outlives its clients. These are not implemented:
//!
//! - the hierarchical namespace, handles, access control, ephemeral files and shared locks;
//! - events other than invalidation and failover;
//! - longer KeepAlive intervals under load, changes of the cell's membership, backup and mirroring.
//!
//! # Modules
//!
//! | Module | Contents |
//! |---|---|
//! | `chubby`, `protocol`, [`message`] | Node state, input dispatch, messages |
//! | `cell`, `entry` | The interface to Paxos; log entries and the session table |
//! | `master`, `lease`, `session` | The master, its lease, and its state for each session |
//! | `reads`, `writes`, `locks` | Reads, writes with invalidation, and the lock-delay |
//! | `library`, `cache`, `file` | The client library, its cache, and the unit of invalidation |
//! | `options`, `mutants` | Configuration and deliberate bugs |

mod cache;
mod cell;
mod chubby;
mod entry;
mod file;
mod lease;
mod library;
mod locks;
mod master;
pub mod message;
mod mutants;
mod options;
mod protocol;
mod reads;
mod session;
mod writes;

pub use chubby::Chubby;
pub use file::File;
pub use mutants::{MUTANTS, Mutant};
pub use options::Options;
pub use reads::ReadMode;
pub use splitbrain_consensus::UnknownReadMode;
pub use splitbrain_consensus::options::OptionError;
