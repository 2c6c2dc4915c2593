//! What nightly runs store. Nothing is changed once it is written, so shards can be merged in any order.

pub mod database;
pub mod directory;
pub(super) mod event;
pub mod expiry;
pub mod record;
pub mod results;
pub mod setup;
