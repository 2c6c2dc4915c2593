//! Checks histories of concurrent operations for linearizability and weaker consistency models, and explains each
//! violation with a small counterexample.
//!
//! ```
//! use splitbrain_checker::history::read_native;
//! use splitbrain_checker::linearizable::{Options, check_linearizable};
//!
//! let file = r#"{"splitbrain":"history","version":1,"model":"cas-register","nodes":["n1"],"read_modes":[]}
//! {"index":0,"time":0,"type":"invoke","process":1,"f":"write","key":7,"value":4}
//! {"index":1,"time":1000000,"type":"ok","process":1,"f":"write","key":7,"value":4}
//! {"index":2,"time":3000000,"type":"invoke","process":2,"f":"read","key":7}
//! {"index":3,"time":4000000,"type":"ok","process":2,"f":"read","key":7,"value":null}
//! "#;
//! let parsed = read_native(file.as_bytes(), "history.jsonl")?;
//! let report = check_linearizable(&parsed.history, &Options::default());
//! let counterexample = report.verdict.counterexample().expect("the read is stale");
//! assert_eq!(counterexample.class.name(), "stale-read");
//! assert_eq!(counterexample.reason, "process 2 read nil, but write 4 had returned 2.0 ms before the read began");
//! # Ok::<(), splitbrain_checker::history::ReadError>(())
//! ```
//!
//! - [`history`]: register operations, events, and the native file format.
//! - [`call`] and [`codec`]: histories of any data type, and the formats of other tools.
//! - [`model`]: checks such a history against a built-in model or your own.
//! - [`orders`]: linearizations for display, or the longest partial ones if there is none.
//! - [`linearizable`]: checks that each key is a linearizable register. It uses zones in O(n log n) if values are
//!   unique, and otherwise a bounded search. The verdict is `Valid`, `Invalid` with a counterexample, or `Unknown`.
//! - [`counterexample`]: the operations that show a violation, with its class and explanation.
//! - [`certificate`]: proofs of verdicts, and a small validator that is independent of the algorithms.
//! - [`consistency`]: weaker models, checked from the versions that operations report.
//! - [`ongoing`]: checks a history while it is being recorded.
//! - [`staleness`]: how stale each read was, in versions and in time.
//! - [`atomicity`]: the minimum Δ and k, which measure the distance from linearizability.
//!
//! `make bench-table` measures the checks, and `docs/internals/measurements.md` has the results. `make agree` compares
//! the fast algorithms with brute force on millions of random histories.
//!
//! The crate can be used on its own. It starts no processes, has no async code, and reads the clock only to enforce
//! time limits.

pub mod atomicity;
pub mod call;
pub mod certificate;
pub mod codec;
pub mod consistency;
pub mod counterexample;
mod frontier;
mod graph;
pub mod history;
pub mod linearizable;
pub mod lost_writes;
mod lower;
pub mod model;
mod necessary;
pub mod ongoing;
pub mod orders;
mod recent;
mod restored;
pub mod staleness;
pub mod stats;
#[cfg(test)]
mod testing;
mod text;
mod verdict;
pub mod versions;
mod wing_gong;
mod write_index;
mod zones;

use splitbrain_search::budget;
pub use splitbrain_search::text::around_difference;
pub use splitbrain_search::{evidence, sort};
pub use verdict::{ClaimVerdict, Verdict};
