//! ParallelRaft: a variant of Raft that acknowledges, commits and applies log entries out of order.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! See Wei Cao et al., *PolarFS: An Ultra-low Latency and Failure Resilient Distributed File System for Shared Storage
//! Cloud Database* (VLDB 2018), §5, cited as PolarFS, and Xiaosong Gu et al., *Raft with Out-of-Order Executions*
//! (2021) with its TLA+ specification, cited as Gu. Raft is cited as in `splitbrain-raft`.
//!
//! # Protocol
//!
//! As in Raft, a node is a follower, a candidate or the leader of a term. A Raft log has no holes, so one delayed entry
//! blocks all later ones, even unrelated ones. ParallelRaft allows holes:
//!
//! - **Out-of-order acknowledgment.** A follower acknowledges each durable entry, even if earlier ones are missing.
//! - **Out-of-order commit.** The leader commits each entry once a majority has it, even if earlier ones are
//!   uncommitted.
//! - **Out-of-order apply.** A node applies a committed entry ahead of a missing one if the two do not conflict. Each
//!   `Append` carries a *look-behind buffer* with the keys of the preceding entries, so a node knows the keys of an
//!   entry that it has not received.
//!
//! A new leader's log may have holes too, so an election ends with a *merge stage*. Votes carry the voters' logs. The
//! leader merges them, and commits the merged log as a unit before it appends new entries.
//!
//! # Safety
//!
//! All nodes apply conflicting entries in log order, so they apply the writes to each key in the same order. Writes
//! that share no key are unordered: a node may expose a later write while it lacks an earlier one. [`ReadMode`] gives
//! the guarantee of each kind of read.
//!
//! # Differences from PolarFS
//!
//! PolarFS does not specify what happens to an entry that reappears after later leaders have skipped it. Gu showed that
//! such *ghost entries* let nodes apply conflicting entries in different orders, and that no entry may be applied ahead
//! of entries of earlier terms. This implementation addresses both by recording where each term's merged log ends
//! ([`message::Beginning`]).
//!
//! Snapshots replace PolarFS's catch-up by copying blocks. Membership changes, leadership transfer, leases, flow
//! control by bytes in flight, and recovery from disk corruption are not implemented.
//!
//! The crate shares no code with `splitbrain-raft`, whose log, replication and elections assume a log without holes.
//! Like Paxos, it uses the output buffer and the deduplication of forwarded requests in `splitbrain-consensus`.
//!
//! # Modules
//!
//! | Module | Contents |
//! |---|---|
//! | `node`, `protocol` | Node state and recovery; input dispatch |
//! | [`message`], `log` | Messages and log records; the log with holes |
//! | `election`, `merge` | Leader election and the merge stage |
//! | `leader`, `follower`, `catch_up` | Replication, commit, and catch-up of lagging nodes |
//! | `footprint`, `apply` | Conflict detection, out-of-order apply and snapshots |
//! | `requests`, `reads` | Client requests and read modes |
//! | `options`, `mutants`, `inspect` | Configuration, deliberate bugs, and state for invariant checks |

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
pub use options::{KeysOf, Options};
pub use reads::ReadMode;
pub use splitbrain_consensus::UnknownReadMode;
pub use splitbrain_consensus::options::OptionError;
