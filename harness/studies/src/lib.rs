//! Many runs, each a process of its own or played under virtual time, and what they tell together.
//!
//! | module | what it is |
//! |---|---|
//! | [`compare`] | systems and read modes side by side, under the same load and faults |
//! | [`campaign`] | hundreds of runs a night: planned, carried out, merged, and told from the nights before |
//! | [`simulate`] | the bundled protocols under virtual time, seed by seed |
//! | [`hunt`] | a search for a broken claim that nobody has a recipe for |
//! | [`bug_report`] | a violation as the maintainers of the system want it told |
//! | [`controls`] | negative controls, which show that the test of a system can fail |
//! | [`known_bugs`] | published bugs of released systems, found again |
//! | [`mutants`] | the harness against itself: planted bugs must be caught |
//! | [`repro`] | a stored run once more, and how often it fails again |
//! | [`shrink`] | a failing run, minimised |
//! | [`serve`] | the store in a browser, on this machine only |
//! | [`program`] | this program as a child of itself |

mod adopt;
pub mod bug_report;
mod calibrate;
pub mod campaign;
pub mod compare;
mod compat;
pub mod controls;
pub mod hunt;
pub mod known_bugs;
pub mod mutants;
pub mod program;
pub mod repro;
pub mod serve;
pub mod shrink;

pub use splitbrain_simulator as simulate;

use splitbrain_runner::config::{catalog, claims, options, rerun, schedule_file, test_file, time_scale};
use splitbrain_runner::store::system_files;
use splitbrain_runner::{
    check, config, encoded, exit, failure, fetch, load, names, output, report, run, store, utc, verdict,
};
use splitbrain_workloads as workload;
use splitbrain_workloads::units;
