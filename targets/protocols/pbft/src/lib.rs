//! Practical Byzantine Fault Tolerance (PBFT): state machine replication that tolerates f Byzantine replicas out of
//! 3f + 1.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! See Miguel Castro and Barbara Liskov, *Practical Byzantine Fault Tolerance* (OSDI 1999) and *Practical Byzantine
//! Fault Tolerance and Proactive Recovery* (ACM TOCS, 2002). [`generals`] implements the oral message algorithm from
//! Leslie Lamport, Robert Shostak and Marshall Pease, *The Byzantine Generals Problem* (ACM TOPLAS, 1982).
//!
//! # Protocol
//!
//! Replicas move through numbered *views*. In each view one replica is the *primary* and the others are *backups*. A
//! faulty replica may do anything, such as stay silent or equivocate. A *quorum* is 2f + 1 replicas, so any two quorums
//! intersect in a correct replica.
//!
//! 1. **Pre-prepare.** The primary assigns a sequence number to a request and broadcasts the assignment.
//! 2. **Prepare.** Each backup that accepts it broadcasts a prepare. With a quorum of matching votes, counting the
//!    pre-prepare, the request is *prepared*.
//! 3. **Commit.** Each replica that has prepared it broadcasts a commit. With a quorum of commits the request is
//!    *committed*, and replicas execute it in sequence number order.
//! 4. **Reply.** The client accepts a result once it has f + 1 matching replies.
//!
//! Replicas take periodic *checkpoints*. A checkpoint that a quorum has is *stable*: the log up to it is discarded, and
//! it becomes the *low water mark*. Sequence numbers above the *high water mark*, two checkpoint intervals later, are
//! not used. If a request waits too long, a *view change* replaces the primary.
//!
//! # Safety
//!
//! With at most f faulty replicas, no two requests are prepared with the same view and sequence number, and a committed
//! request keeps its sequence number in all later views. Correct replicas therefore execute the same requests in the
//! same order. [`ReadMode`] gives the guarantee of each kind of read.
//!
//! # Differences from the papers
//!
//! **No signatures.** A receiver knows the sender of a message but cannot prove it to a third replica. Like the 2002
//! protocol, this one relies on *weak certificates* instead: f + 1 matching messages include one from a correct
//! replica.
//!
//! - A backup accepts a request only if it came from the client's node, or f + 1 replicas voted for it.
//! - A forwarded view-change message is valid if f + 1 replicas acknowledge that they received it too.
//! - A claim that a request was prepared is valid if f + 1 replicas pre-prepared that request.
//! - A lagging replica accepts data only from f + 1 matching messages, or by a digest on which they agree.
//!
//! **Clients run inside nodes.** The client side of the protocol runs in the node that the client is connected to. It
//! is always correct, even in a [traitor](splitbrain_consensus::Protocol::forge), which forges only its messages to other
//! nodes.
//!
//! **Crash recovery.** A replica persists what it pre-prepares or prepares before it sends its vote, so it is still
//! correct after a restart.
//!
//! **Suspicion precedes a view change.** A backup's timeout starts a view change only when f + 1 replicas suspect the
//! primary, so one replica with a bad link does not leave the view alone.
//!
//! **Not implemented:** encryption and authentication of links, which the harness's network does not need; Byzantine
//! clients; membership changes; tentative execution; digest replies; and proactive recovery, so the limit of f faulty
//! replicas applies to the whole lifetime of a cluster.
//!
//! # Modules
//!
//! | Module | Contents |
//! |---|---|
//! | `pbft`, `protocol`, `output` | Replica state and recovery, input dispatch, output batching |
//! | [`message`], `log`, `digest`, `size` | Messages and log records, the message log, digests, quorum sizes |
//! | `agreement`, `execution` | The three phases; execution and replies |
//! | `client`, `requests`, `reads` | The client side, request deduplication, read modes |
//! | `checkpoints`, `repair` | Checkpoints and state transfer; status messages and retransmission |
//! | `view_change`, `decision` | View changes and the decision procedure |
//! | `byzantine`, `mutants` | Byzantine behavior and deliberate bugs, for testing |
//! | `options`, `inspect` | Configuration; state for the simulator's invariant checks |

mod agreement;
mod byzantine;
mod checkpoints;
mod client;
mod decision;
mod digest;
mod execution;
pub mod generals;
mod inspect;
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
