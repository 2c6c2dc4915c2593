//! Replicas that all take writes. No node leads, and there is no one log: each node answers its clients at once from what it has, and
//! what it is told spreads to the others.
//!
//! Alan Demers and others, *Epidemic algorithms for replicated database maintenance* (PODC 1987); Marc Shapiro and others,
//! *Conflict-free replicated data types* (SSS 2011); Robbert van Renesse and others, *Efficient reconciliation and flow control for
//! anti-entropy protocols* (LADIS 2008).
//!
//! A write becomes an *update*, which has a number among those of its node. It is written to disk first; then it takes effect there, is
//! acknowledged, and travels in two ways:
//!
//! - as a *rumour*: whoever hears of it for the first time tells a few others, drawn at random, and then never again. That is fast, and
//!   may well miss somebody;
//! - by *anti-entropy*: every now and then a node tells another, drawn at random, which updates it knows (a *digest*, a few numbers for
//!   each node), and is sent those that it lacks, and no others. So nobody is missed for long.
//!
//! All nodes hold the same as soon as they know the same updates, in whatever order these came, since the data is of kinds that can be
//! merged: sets that only grow; counters, of which each node keeps what it has added itself; and registers, where the later write wins.
//! Later is what has the greater timestamp of a logical clock (Lamport 1978). A node that hears of a timestamp goes on from there, so that
//! what a client had seen is always older than what it writes next.
//!
//! Rules that the code rests on:
//! - **What a node shows or says to anybody is on its disk.** So no update is taken back by a crash, a restarted node gives no number or
//!   timestamp twice, and what it shows never goes back.
//! - **A digest claims an update only if its effect is there**, or if it was overtaken by another, which is there or is missing by its own
//!   name. Rumours come with gaps, so a digest tells ranges of numbers, not the greatest one.
//! - **What was overtaken is forgotten.** A register costs one update, a counter one for each node, however often they change; and the log on disk is
//!   rewritten when most of it was overtaken.
//!
//! What such a store does not promise: that a read is fresh, or that an acknowledged write of a register is ever seen by anybody, where
//! somebody else wrote to it at the same time. A client sees its own writes only while it stays with its node.
//!
//! What is left out: whatever needs agreement (compare-and-set, queues, locks, transactions) is refused, without an effect. Nothing is ever removed
//! from a set, so there are no death certificates. The members are fixed. Of the third paper's flow control only the bounded messages are here:
//! a node that is asked for much sends it piece by piece, but no node slows its clients down. If a disk is lost for good, so is what only its node had.
//!
//! The layout: `message.rs` has what is sent and written down; `known.rs` the digests; `replica.rs` the data and how it is merged;
//! `requests.rs` the clients; `spread.rs` rumours and anti-entropy; `gossip.rs` the state and its way to the disk; `mutants.rs` the planted bugs.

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
