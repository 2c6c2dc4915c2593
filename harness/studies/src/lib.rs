//! The commands that execute many runs, or that present stored ones.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! | module | responsibility |
//! |---|---|
//! | [`compare`] | compares systems and read modes under the same load and faults |
//! | [`campaign`] | plans, executes and merges nightly runs, and reports what changed |
//! | [`hunt`] | generates fault schedules until a claim is violated |
//! | [`shrink`] | minimizes a failing run |
//! | [`repro`] | repeats a stored run, and measures its failure rate |
//! | [`bisect`] | finds the commit that introduced the bug of a stored run |
//! | [`controls`] | runs negative controls, which show that a test can fail |
//! | [`known_bugs`] | reproduces published bugs of released systems |
//! | [`mutants`] | checks that the mutants of the bundled systems are detected |
//! | [`simulate`] | runs the bundled protocols in virtual time |
//! | [`bug_report`] | describes a violation for the maintainers of the system |
//! | [`serve`] | serves the store to a local browser |
//!
//! All of them start their runs through [`trials`], and combine their results in `merged`. `campaign` imports `hunt`, which imports `shrink`.

pub mod bisect;
mod blame;
pub mod bug_report;
mod bugs;
mod calibrate;
pub mod campaign;
pub mod compare;
pub mod controls;
pub mod hunt;
pub mod known_bugs;
mod merged;
pub mod mutants;
pub mod repro;
#[cfg(test)]
mod samples;
pub mod serve;
pub mod shrink;
pub mod trials;

pub use splitbrain_simulator as simulate;

use splitbrain_runner::config::{catalog, claims, options, rerun, schedule_file, time_scale};
use splitbrain_runner::store::system_files;
use splitbrain_runner::{
    assess, check, config, exit, failure, fetch, load, names, output, report, run, store, utc,
};
use splitbrain_workloads as workload;
use splitbrain_workloads::units;
