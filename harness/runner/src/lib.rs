//! One run: it starts a cluster, applies load and faults, records the history, and checks it.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! Each phase is a module, and imports only the modules above it:
//!
//! | module | responsibility |
//! |---|---|
//! | [`exit`], [`failure`], [`host`], `masking`, [`names`], [`output`], [`utc`] | errors, terminal output and other support |
//! | [`fetch`] | downloads released versions of systems, and unpacks images |
//! | [`config`] | resolves options, names and files |
//! | [`store`] | the directory of a run |
//! | [`history`] | records operations |
//! | `recording` | records all other observations |
//! | [`logs`] | copies log lines with their times, and merges them with other events |
//! | `cluster` | starts and observes the nodes |
//! | [`build`] | identifies the tested code |
//! | [`load`] | the clients |
//! | `faults` | the nemesis |
//! | `suite` | test commands, assertions and forbidden log patterns |
//! | [`check`] | checks a history against claims |
//! | [`report`] | writes and explains the results |
//! | [`assess`] | derives the results from the directory of a run |
//! | [`run`] | executes the phases in order |
//!
//! Nodes are reached only through their processes, sockets and files. Nothing here knows of other runs.

pub mod assess;
pub mod build;
pub mod check;
mod cluster;
pub mod config;
pub mod exit;
pub mod failure;
mod faults;
pub mod fetch;
pub mod history;
pub mod host;
pub mod load;
pub mod logs;
mod masking;
pub mod names;
pub mod output;
mod recording;
pub mod report;
pub mod run;
pub mod store;
mod subprocess;
mod suite;
mod user_workload;
pub mod utc;

use splitbrain_workloads as workload;
use splitbrain_workloads::units;

pub use cluster::external::heal;
pub use cluster::supervisor::supervise;
pub use recording::read_plan;
