//! Leaderless, eventually consistent replication by gossip. Every node serves reads and writes from its local replica,
//! and updates spread epidemically.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! See Alan Demers et al., *Epidemic algorithms for replicated database maintenance* (PODC 1987); Marc Shapiro et al.,
//! *Conflict-free replicated data types* (SSS 2011); and Robbert van Renesse et al., *Efficient reconciliation and flow
//! control for anti-entropy protocols* (LADIS 2008).
//!
//! # Protocol
//!
//! A write creates an *update*, identified by a *dot*: its origin node and a sequence number. The origin persists the
//! update, then applies and acknowledges it. It spreads in two ways:
//!
//! - **Rumor mongering.** A node that receives an update for the first time forwards it once to a few random peers.
//!   This is fast but may miss some nodes.
//! - **Anti-entropy.** Each node periodically sends a random peer a *digest* of the updates that it knows, and receives
//!   exactly those that it lacks. So every update eventually reaches every node.
//!
//! The data types are CRDTs: grow-only sets, counters with one total per node, and last-writer-wins registers.
//! Registers use Lamport timestamps (Lamport 1978), so a write is ordered after everything that its node has seen.
//!
//! # Guarantees
//!
//! Nodes that know the same updates have the same state, regardless of delivery order. The code maintains these
//! invariants:
//!
//! - **A node exposes or sends only durable updates.** So a crash never revokes an update, a restarted node never
//!   reuses a sequence number or timestamp, and reads at a node are monotonic.
//! - **A digest lists an update only if it is applied or superseded.** The superseding update is either applied too, or
//!   missing from the digest. Rumors leave gaps, so a digest lists ranges rather than the highest sequence number.
//! - **Superseded updates are discarded.** A register retains one update, and a counter one per node. The log is
//!   compacted when most of it is superseded.
//!
//! Reads may be stale. An acknowledged register write may never be observed if there was a concurrent one. A client
//! reads its own writes only while it stays on one node. If a disk is lost, so are the updates that only its node had.
//!
//! # Differences from the papers
//!
//! - Operations that need consensus (compare-and-set, queues, locks and transactions) are refused and have no effect.
//! - Set elements cannot be removed, so there are no death certificates.
//! - Membership is static.
//! - The only flow control from van Renesse et al. is the bound on message size. A large difference is sent in chunks,
//!   but clients are never throttled.
//!
//! # Modules
//!
//! | Module | Contents |
//! |---|---|
//! | `gossip`, `protocol`, `requests` | Node state and the write path, input dispatch, client requests |
//! | [`message`], [`known`] | Messages and log records; digests |
//! | `replica` | The CRDTs |
//! | `spread` | Rumor mongering and anti-entropy |
//! | `options`, `mutants`, `inspect` | Configuration, deliberate bugs, and state for invariant checks |

mod gossip;
mod inspect;
pub mod known;
pub mod message;
mod mutants;
mod options;
mod protocol;
mod replica;
mod requests;
mod spread;

pub use gossip::Gossip;
pub use mutants::{MUTANTS, Mutant};
pub use options::Options;
pub use protocol::ReadMode;
pub use replica::Replica;
pub use splitbrain_consensus::options::OptionError;
