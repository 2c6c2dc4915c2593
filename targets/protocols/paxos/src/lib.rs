//! Multi-Paxos: consensus on one value after the other, each on its own.
//!
//! Leslie Lamport, *The Part-Time Parliament* (1998) and *Paxos Made Simple* (2001), the latter cited here as §; Robbert
//! van Renesse and Deniz Altinbuken, *Paxos Made Moderately Complex* (2015), cited as PMMC; Tushar Chandra, Robert
//! Griesemer and Joshua Redstone, *Paxos Made Live* (2007).
//!
//! A log is a row of *slots*, and in each the members choose one value. A value is *chosen* once a majority has accepted it
//! in one *ballot*. Every node plays three parts:
//! - the *acceptor* (`acceptor.rs`) promises to heed no earlier ballot than one that it was asked about, and accepts values;
//! - the *proposer* runs a ballot. In phase 1 (`candidate.rs`) it collects the promises of a majority, and with them what
//!   was accepted before; in phase 2 (`leader.rs`) it proposes: in a slot where something was accepted the value of the
//!   highest ballot, in a gap a no-op, in new slots what clients ask for. Phase 1 is for all slots at once, so that a leader
//!   goes through it only once (§3);
//! - the *learner* (`learner.rs`) finds out what was chosen, in whatever order, and applies it in the order of the slots.
//!
//! Safety does not rest on there being one leader, but progress does: two proposers can outbid each other for ever (§2.4).
//! So a node proposes only when it and a majority miss their leader (`suspicion.rs`), and all others pass requests on to
//! it. The setting `leader=none` takes that away: then whoever is asked proposes itself, and rivals starve each other.
//!
//! What is here beyond the basic protocol:
//! - a request takes effect at most once, though the network may repeat it and rivals may propose it again (`requests.rs`);
//! - a node that lacks chosen values asks another for them, and gets a snapshot where they are gone; a learner that needs a
//!   slot in which nobody has proposed has a no-op proposed there (§2.3);
//! - reads of local state never go back at one node, also across its restarts ([`ReadMode::Local`]).
//!
//! What is left out: changes of membership, the members being fixed when the cluster begins; master leases, so that a
//! linearizable read takes a slot like a write; flow control by bytes in flight; the recovery of a damaged disk.
//!
//! `paxos.rs` wires the parts together, and `mutants.rs` has the planted bugs.

mod acceptor;
mod ballot;
mod candidate;
mod inspect;
mod leader;
mod learner;
mod log;
pub mod message;
mod mutants;
mod options;
mod paxos;
mod protocol;
mod reads;
mod requests;
mod snapshot;
mod suspicion;

pub use ballot::Ballot;
pub use mutants::{MUTANTS, Mutant};
pub use options::{Leadership, Options};
pub use paxos::Paxos;
pub use reads::ReadMode;
pub use splitbrain_consensus::UnknownReadMode;
pub use splitbrain_consensus::options::OptionError;
