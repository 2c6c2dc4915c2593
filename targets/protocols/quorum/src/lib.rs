//! Leaderless quorum replication of registers. Each key has N replicas, a read queries R of them, and a write is stored
//! at W of them.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! # Protocol
//!
//! Any node accepts a request and acts as its *coordinator*. A request has up to two phases:
//!
//! 1. **Query.** The coordinator collects the values and versions of R replicas, and takes the latest.
//! 2. **Update.** It sends a value and version to the replicas, and waits until W of them have made it durable.
//!
//! A write runs both phases, with a new version ([`Stamp`]) greater than any that it saw. A read runs the query phase,
//! and its [`ReadMode`] determines whether it also writes the value back. [`Waro`] (*write all, read one*) is the same
//! core with W = N and R = 1.
//!
//! # Guarantees and sources
//!
//! - If R + W > N, every read quorum intersects the quorum of the latest write: David Gifford, *Weighted voting for
//!   replicated data* (SOSP 1979).
//! - That gives only a *regular* register. Two reads concurrent with a slow write may return the new value and then the
//!   old one: Leslie Lamport, *On interprocess communication* (Distributed Computing 1986).
//! - For an *atomic* (linearizable) register, a reader must write back the value before returning it: Hagit Attiya,
//!   Amotz Bar-Noy and Danny Dolev, *Sharing memory robustly in message-passing systems* (J. ACM 1995), cited as ABD.
//! - Key placement on a ring, read repair and hinted handoff follow Giuseppe DeCandia et al., *Dynamo: Amazon's highly
//!   available key-value store* (SOSP 2007).
//!
//! # Design choices
//!
//! - Any node may write any key, so a version is a counter paired with the writer's ID (Nancy Lynch and Alexander
//!   Shvartsman, *Robust emulation of shared memory using dynamic quorum-acknowledged broadcasts*, FTCS 1997). A
//!   restarted node is a new writer, because it does not know which counters it has used.
//! - A replica exposes a value only once it is durable, so its reads are monotonic, even across restarts.
//! - A coordinator that is a replica of the key also waits for its own disk before it acknowledges a write, so its copy
//!   never lags its acknowledgments.
//! - The coordinator contacts all replicas and uses the first responses. It retransmits to the others until the request
//!   times out.
//! - A hinted write counts toward W, as in Dynamo's *sloppy quorums*. R + W > N then no longer guarantees intersection.
//!
//! These are not implemented: transactions; compare-and-set, which requires consensus; deletion; sibling versions with
//! vector clocks (the greater version wins); membership changes; weighted votes; and anti-entropy, so a replica gets a
//! missed write only from read repair, a hint or the next write.
//!
//! # Modules
//!
//! | Module | Contents |
//! |---|---|
//! | `store`, `protocol`, `waro` | Node state, input dispatch, and the write-all-read-one variant |
//! | `coordinator`, `reads` | The two phases of a request; read modes |
//! | `replica`, `hand_off` | Replica storage and its log; hinted handoff |
//! | `ring`, `stamp`, [`message`] | Key placement and quorum sizes, versions, messages |
//! | `options`, `mutants` | Configuration and deliberate bugs |

mod coordinator;
mod hand_off;
pub mod message;
mod mutants;
mod options;
mod protocol;
mod reads;
mod replica;
mod ring;
mod stamp;
mod store;
mod waro;

pub use mutants::{MUTANTS, Mutant};
pub use options::{Kind, OptionError, Options};
pub use reads::ReadMode;
pub use ring::{QuorumError, Quorums};
pub use splitbrain_consensus::UnknownReadMode;
pub use stamp::Stamp;
pub use store::Quorum;
pub use waro::Waro;
