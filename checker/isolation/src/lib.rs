//! Checks a history of transactions against isolation levels, from read uncommitted to strict serializability, and
//! explains each violation with an anomaly.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! ```
//! use splitbrain_checker::codec::{Content, Format, read_bytes};
//! use splitbrain_isolation::{Options, check_levels};
//!
//! // Each of two transactions reads the list that the other appends to, and neither sees the other: write skew.
//! let file = "{:process 0, :type :invoke, :f :txn, :value [[:r :x nil] [:append :y 1]]}
//! {:process 1, :type :invoke, :f :txn, :value [[:r :y nil] [:append :x 1]]}
//! {:process 0, :type :ok, :f :txn, :value [[:r :x []] [:append :y 1]]}
//! {:process 1, :type :ok, :f :txn, :value [[:r :y []] [:append :x 1]]}";
//! let read = read_bytes(file.as_bytes(), Format::JepsenEdn, "history.edn")?;
//! let Content::Calls(calls) = read.content else { unreachable!() };
//!
//! let report = check_levels(&calls, &Options::default())?;
//! let names = |levels: Vec<_>| levels.iter().map(ToString::to_string).collect::<Vec<String>>();
//! assert_eq!(names(report.strongest_held()), ["strong-snapshot-isolation"]);
//! assert_eq!(names(report.weakest_violated()), ["repeatable-read"]);
//! assert_eq!(report.anomalies[0].to_string(), "G2-item");
//! assert_eq!(report.anomalies[0].steps[0], "T1 read [] from :x before T2 appended 1 to :x");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A transaction is a list of micro-ops, regardless of its function name. These read and write registers, lists, sets
//! and counters, which one history can mix, or select rows by a predicate. `docs/reference/isolation.md` describes the levels, the anomalies, and what
//! a history cannot reveal.

mod absent;
mod ambiguous;
mod anomaly;
mod check;
mod choices;
mod clocks;
mod counters;
mod csr;
mod cycles;
mod decide;
mod describe;
mod details;
mod edges;
mod explain;
mod facts;
mod flat;
mod graph;
mod level;
mod limits;
mod lists;
mod messages;
mod micro_ops;
mod naming;
mod numbers;
mod observe;
mod observed;
mod predicate;
mod quick;
mod report;
mod rows;
mod schedule;
mod set_members;
mod sets;
mod steps;
mod table;
#[cfg(test)]
mod testing;
mod txns;
mod versions;
mod weak;
mod witness;
mod written;

pub use anomaly::{Anomaly, AnomalyKind};
pub use check::{check_level, check_levels};
pub use level::{Isolation, Level, Order, UnknownLevel};
pub use limits::Options;
pub use report::{Report, check_transactions};
pub use witness::{Proof, Refusal, prove};
