//! The write-ahead log: what a protocol persists, in one append-only segment file.
//!
//! - `format` is the bytes: each record has a marker, a length and a CRC-32 of its own.
//! - [`Segment`] is the file: created and replaced under a temporary name, so that it is complete or absent.
//! - [`Writer`] is the thread that appends: many batches, one `fdatasync`.
//!
//! A crash can damage only the unsynced end of the log, which recovery truncates. A bad record belongs to that torn
//! tail if nothing readable follows it, or if it includes a sector of zeros: the sectors of one write may reach the
//! disk in any order. As in etcd, a synced sector that a faulty disk has zeroed looks the same.
//!
//! Any other bad record was persisted and is now lost, and so is one in the part that was synced before the segment
//! got its name. Continuing without it would break promises made to other nodes, so opening fails.

mod format;
mod segment;
mod writer;

pub(crate) use segment::sync_dir;
pub use segment::{Segment, WalError};
pub use writer::{Batch, Progress, Writer};
