//! Practical Byzantine fault tolerance: nodes that agree although some of them lie.
//!
//! Miguel Castro and Barbara Liskov, *Practical Byzantine Fault Tolerance* (OSDI 1999), and *Practical Byzantine Fault Tolerance
//! and Proactive Recovery* (ACM TOCS, 2002); Leslie Lamport, Robert Shostak and Marshall Pease, *The Byzantine Generals Problem*
//! (ACM TOPLAS, 1982), whose algorithm for oral messages is [`generals`].
//!
//! Of 3f + 1 nodes f may do anything: fall silent, or tell each other node something else. A *quorum* is 2f + 1 of them, so that
//! any two share an honest one. The *primary* of a *view* gives each request a sequence number. Then
//! - it says so in a *pre-prepare*, and who accepts that tells all in a *prepare*. With a quorum that agrees, a request is
//!   *prepared*: no other can be at that number in this view (`agreement.rs`);
//! - who knows that tells all in a *commit*. With a quorum of these it is *committed*: it keeps its number in every later view,
//!   and is executed (`execution.rs`);
//! - the node of the client gives it an answer that f + 1 nodes agree on (`client.rs`);
//! - now and then nodes compare their states. A *checkpoint* that a quorum has is stable, and the log before it goes. The
//!   stable one is the low *water mark*; no number is used that is far above it (`checkpoints.rs`);
//! - where a request waits too long, the nodes go on to the next view (`view_change.rs`, `decision.rs`).
//!
//! # What stands for signatures
//!
//! A message comes from whom it says it comes from, and that is all: nobody can prove to a third node what a second one has said.
//! The papers have signatures for that, or the protocol of 2002 without them, which this one follows. One rule takes their place:
//! **what f + 1 nodes say is true, since one of them is honest.** So
//! - a backup accepts a request only if it came from its client's node, or f + 1 nodes vote for it;
//! - a report of a view change counts when f + 1 nodes vouch that it came to them as well;
//! - what one report says was prepared counts when f + 1 say that it was pre-prepared;
//! - a node that lacks something takes it from f + 1 nodes that say the same, or by a digest that they agree on.
//!
//! # The client's end
//!
//! In the papers a client is a machine of its own. Here its end of the protocol lives in the node that it is connected to, and so
//! never lies, even where that node is a [traitor](splitbrain_consensus::Protocol::lie): what is forged is what leaves the node for
//! the others (`lies.rs`).
//!
//! # What is here beyond the papers
//!
//! Nodes restart, and are honest again: what a node has accepted or prepared is on its disk before it says so. A view is left only
//! when f + 1 nodes think that it should be, so that one node with a bad link does not fall out of step.
//!
//! # What is left out
//!
//! Encryption and authentication of links, which the harness's network does not need; clients that lie; changes of membership;
//! executing requests before they are committed; digests in place of whole replies; proactive recovery, so that f nodes may lie
//! over the whole life of a cluster, and not f at a time.
//!
//! `pbft.rs` wires the parts together, and `mutants.rs` has the planted bugs.

mod agreement;
mod checkpoints;
mod client;
mod decision;
mod digest;
mod execution;
pub mod generals;
mod inspect;
mod lies;
mod log;
pub mod message;
mod mutants;
mod options;
mod output;
mod pbft;
mod protocol;
mod reads;
mod repair;
mod requests;
mod size;
mod view_change;

pub use digest::Digest;
pub use mutants::{MUTANTS, Mutant};
pub use options::Options;
pub use pbft::Pbft;
pub use reads::ReadMode;
pub use size::Size;
pub use splitbrain_consensus::UnknownReadMode;
pub use splitbrain_consensus::options::OptionError;
