//! Records the operations of threads or tasks in a test, and checks that they are linearizable: that each could have taken
//! effect at one instant between its start and its end, as if on a single-threaded [`Model`].
//!
//! ```
//! use std::sync::atomic::{AtomicU32, Ordering};
//!
//! use splitbrain_linearizability::{Model, Recorder};
//!
//! #[derive(Clone, Debug, PartialEq, Eq, Hash)]
//! struct Counter(u32);
//!
//! impl Model for Counter {
//!     type Op = u32;
//!     type Output = u32;
//!
//!     fn apply(&mut self, amount: &u32) -> u32 {
//!         self.0 += amount;
//!         self.0
//!     }
//! }
//!
//! let (counter, recorder) = (AtomicU32::new(0), Recorder::new());
//! std::thread::scope(|scope| {
//!     for _ in 0..4 {
//!         scope.spawn(|| recorder.record(5, || counter.fetch_add(5, Ordering::SeqCst) + 5));
//!     }
//! });
//! recorder.check(Counter(0)).assert_valid();
//! ```
//!
//! - [`Recorder`] collects the history, and [`check`] takes one from elsewhere.
//! - [`Model`] specifies the object, and can split it into independent parts.
//! - [`Report`] has the [`Verdict`], and shows a counterexample as text or HTML.
//!
//! The crate starts no process, and works with any async runtime.

mod check;
mod content;
mod counterexample;
mod evidence;
mod html;
mod model;
mod recorder;
mod report;

pub use check::{Limits, check};
pub use model::Model;
pub use recorder::{Operation, Pending, Recorder};
pub use report::{Report, Verdict};
