//! A deterministic test cluster for protocol cores. Clocks, messages and disks advance only when a test or a golden
//! script says so, and the resulting events are recorded in a text trace.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! A protocol implements [`TestAdapter`] to run in a [`TestCluster`], which hosts its cores. Unless a mutant is
//! enabled, every step checks that each term has at most one leader and that all nodes apply the same command at each
//! position.
//!
//! Golden scripts are in each protocol's `tests/scripts`, named `subject_condition_outcome`, and [`scripts!`] generates
//! a test for each. To see the effect of a change to a core, run them with `UPDATE_GOLDENFILES=1` and read the diff.
//!
//! | Module | Contents |
//! |---|---|
//! | `stage`, `network` | The cluster, with each node's clock, disk and state machine; the network |
//! | `act` | The adapter that each protocol implements |
//! | `script` | Golden script commands and their runner |
//! | `faults` | Random faults and a recovery check, for property tests |
//! | `names`, `options` | State machines for tests; assertions about options |
//! | [`simulation`] | Clients and assertions for tests in the simulator |

mod act;
mod faults;
mod names;
mod network;
mod options;
mod script;
pub mod simulation;
mod stage;

pub use act::{Event, NoScriptCommand, TestAdapter, refusal};
pub use faults::{RandomStep, RecoveryLimits, random_step};
pub use names::{NoMachine, TextStore, text};
pub use network::{Envelope, MessageFilter};
pub use options::assert_options;
pub use script::{Node, ScriptRunner, message_filter};
pub use stage::{Response, TestCluster, n};

/// Generates a test for each golden script, and one that checks that all are listed:
/// `scripts! { MyAdapter: first_script second_script }`. `scripts! { fn run_script: ... }` instead calls a function
/// with each script's path.
#[macro_export]
macro_rules! scripts {
    (fn $run_script:path: $($name:ident)*) => {
        fn scripts_directory() -> std::path::PathBuf {
            std::path::PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/scripts")
        }

        $(
            #[test]
            fn $name() {
                $run_script(&scripts_directory().join(stringify!($name)));
            }
        )*

        #[test]
        fn every_script_is_run() {
            let files = std::fs::read_dir(scripts_directory()).expect("the scripts directory");
            let name = |file: std::fs::DirEntry| file.file_name().to_string_lossy().into_owned();
            let mut found: Vec<_> = files.map(|file| name(file.expect("a readable directory"))).collect();
            found.sort_unstable();
            let mut run: Vec<&str> = vec![$(stringify!($name)),*];
            run.sort_unstable();
            assert_eq!(found, run);
        }
    };
    ($act:ty: $($name:ident)*) => {
        $crate::scripts! { fn $crate::ScriptRunner<$act>::run_script: $($name)* }
    };
}

/// Asserts that the scenario of each mutant shows its anomaly with the mutant, and not without it.
pub fn assert_scenarios_expose_mutants<M: Copy, S: Fn(Option<M>) -> bool>(
    mutants: &[splitbrain_consensus::MutantDescription<M>],
    scenario: fn(M) -> S,
) {
    for info in mutants {
        let shows = [None, Some(info.mutant)].map(scenario(info.mutant));
        assert_eq!(shows, [false, true], "without and with {}", info.name);
    }
}
