//! Searches for a linearization of a history under any sequential model.
//!
//! This crate is internal to Splitbrain: its API can change in any release. `splitbrain-checker` adds the built-in models and the
//! file formats, and `splitbrain-linearizability` a small interface for tests, which needs few dependencies this way.

pub mod budget;
pub mod evidence;
pub mod frontier;
pub mod model;
mod options;
pub mod sort;
pub mod text;
pub mod time;

pub use options::Options;
