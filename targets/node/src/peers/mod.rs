//! The connections between nodes. Each node opens one to every other and only sends on it, so each pair has two,
//! and a one-way partition breaks exactly one direction.
//!
//! Messages may be lost. One that has waited too long for a connection is dropped, because the protocols
//! retransmit what is still needed, and a burst of outdated messages would only delay recovery.
//!
//! The connections carry encoded frames, so they do not depend on the protocol.

mod frame;
mod inbound;
mod outbound;

pub(crate) use frame::Frame;
pub(crate) use inbound::accept_peers;
pub(crate) use outbound::Outbound;
