//! A stage for the tests of protocol cores: a cluster in which nothing happens by itself. Clocks, messages and disks move
//! when a test or a golden script tells them to, and what comes of it is told in words.
//!
//! A protocol says in an [`Act`] how it is staged. Its golden scripts lie in `tests/scripts`, each named
//! `subject_condition_outcome`, and [`scripts!`] makes a test of each. To see what a change of the core changes, run them with
//! `UPDATE_GOLDENFILES=1` and read the difference.

mod act;
mod names;
mod options;
mod orders;
mod post;
pub mod simulation;
mod stage;
mod storm;

pub use act::{Act, Event, NoOrder, refusal};
pub use names::{Names, NoMachine, text};
pub use options::assert_options;
pub use orders::{Node, Storyboard, which};
pub use post::{Envelope, Which};
pub use stage::{Answer, Stage, n};
pub use storm::{Calm, Weather, weather};

/// A test for each golden script, and one that none is forgotten: `scripts! { MyAct: first_script second_script }`.
/// `scripts! { fn play: ... }` runs each script with a function of its path instead.
#[macro_export]
macro_rules! scripts {
    (fn $play:path: $($name:ident)*) => {
        fn folder() -> std::path::PathBuf {
            std::path::PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/scripts")
        }

        $(
            #[test]
            fn $name() {
                $play(&folder().join(stringify!($name)));
            }
        )*

        #[test]
        fn every_script_is_run() {
            let files = std::fs::read_dir(folder()).expect("the folder of the scripts");
            let name = |file: std::fs::DirEntry| file.file_name().to_string_lossy().into_owned();
            let mut found: Vec<_> = files.map(|file| name(file.expect("a readable folder"))).collect();
            found.sort_unstable();
            let mut run: Vec<&str> = vec![$(stringify!($name)),*];
            run.sort_unstable();
            assert_eq!(found, run);
        }
    };
    ($act:ty: $($name:ident)*) => {
        $crate::scripts! { fn $crate::Storyboard<$act>::play: $($name)* }
    };
}

/// Asserts that the scenario of each mutant shows its anomaly with the mutant, and not without it.
pub fn assert_mutants_show<M: Copy, S: Fn(Option<M>) -> bool>(
    mutants: &[splitbrain_consensus::Planted<M>],
    scenario: fn(M) -> S,
) {
    for info in mutants {
        let shows = [None, Some(info.mutant)].map(scenario(info.mutant));
        assert_eq!(shows, [false, true], "without and with {}", info.name);
    }
}
