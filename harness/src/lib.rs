//! The `splitbrain` program: its command line and its exit codes.
//!
//! What a command does is found in the crates below: `splitbrain-workloads` says what clients ask for, `splitbrain-runner`
//! carries out one run and judges it, and `splitbrain-studies` makes something of many.

pub mod cli;

use splitbrain_runner::check::shared_versions;
use splitbrain_runner::config::{catalog, options, rerun, test_file};
use splitbrain_runner::{check, config, exit, failure, names, output, report, run, store, utc};
use splitbrain_studies::{
    bug_report, campaign, compare, hunt, known_bugs, mutants, repro, serve, shrink, simulate,
};
use splitbrain_workloads as workload;
use splitbrain_workloads::units;

/// Compiles the examples for those who add something.
#[cfg(doctest)]
#[doc = include_str!("../../docs/internals/adding.md")]
struct Adding;
