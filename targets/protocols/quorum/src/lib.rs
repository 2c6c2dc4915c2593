//! Replicated registers without a leader: every node takes reads and writes, and asks as many replicas as it takes.
//!
//! - David Gifford, *Weighted voting for replicated data* (SOSP 1979): a read asks R of the N replicas of a key, a write
//!   is stored at W of them, and where R + W > N each read meets the latest write.
//! - Hagit Attiya, Amotz Bar-Noy and Danny Dolev, *Sharing memory robustly in message-passing systems* (J. ACM 1995),
//!   cited here as ABD: that is not enough for a linearizable register. A reader must write back what it has read before
//!   it returns it.
//! - Leslie Lamport, *On interprocess communication* (Distributed Computing 1986): what it is enough for is a *regular*
//!   register. Two reads beside a slow write may see the new value, then the old one.
//! - Giuseppe DeCandia and others, *Dynamo: Amazon's highly available key-value store* (SOSP 2007): keys on a ring of
//!   nodes, read repair, and hinted hand-off.
//!
//! Whoever is asked coordinates. For a write it asks R replicas for their versions, takes a greater one
//! ([`Stamp`]), and stores value and version at the replicas until W of them have both on disk. For a read it asks
//! R replicas and takes the latest answer; how much more it does is the client's choice ([`ReadMode`]).
//!
//! [`Waro`], *write all, read one*, is the same core with W = N and R = 1.
//!
//! Where the papers leave a choice, this is what is done here:
//! - any node may write any key, so a version is a counter with the writer's name (Nancy Lynch and Alexander Shvartsman,
//!   *Robust emulation of shared memory using dynamic quorum-acknowledged broadcasts*, FTCS 1997). A node that restarts is
//!   another writer: it does not know which counters it had used;
//! - a replica shows a value only when it is on disk, so that what a node answers alone never goes back, not even when it
//!   restarts;
//! - a node that holds the key itself acknowledges a write when its own disk has it too, so that its own copy is never
//!   behind what it has acknowledged;
//! - all replicas of a key are asked, and the first answers count. Those that do not answer are asked again until the
//!   request is given up;
//! - a handed-off write counts towards W, as Dynamo's *sloppy quorums* have it. R + W > N then promises nothing any more.
//!
//! What is left out: transactions, compare-and-set (two values cannot be compared and set by asking quorums alone:
//! that takes consensus) and deletion; several versions side by side, as Dynamo's vector clocks keep them: here the greater
//! version wins; the comparison of whole replicas in the background, so that a replica that missed a write gets it by
//! a read's repair, a hint or the next write; changes of members; votes of unlike weight.
//!
//! The layout: `coordinator.rs` has the requests of clients; `replica.rs` what a node holds for others, and its disk;
//! `hand_off.rs` what it holds for replicas that cannot be reached; `store.rs` the state and what all of them use;
//! `mutants.rs` the planted bugs.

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
pub use ring::{Misfit, Quorums};
pub use splitbrain_consensus::UnknownReadMode;
pub use stamp::Stamp;
pub use store::Quorum;
pub use waro::Waro;
