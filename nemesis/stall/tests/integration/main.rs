//! Stalls of small C programs, with and without a virtual clock.
#![cfg(target_arch = "x86_64")]

use std::fs;
use std::path::Path;
use std::process::Command;

use serde::de::DeserializeOwned;
use splitbrain_stall::{Coverage, Location, Place, Report, Stall};
use tempfile::TempDir;

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs");
/// No virtual clock, and one at the host's speed.
const SPEEDS: [&str; 2] = ["0", "1"];

/// A directory in which these shell commands have built `program`.
fn built(commands: &str) -> TempDir {
    let (directory, mut shell) = (TempDir::new().unwrap(), Command::new("sh"));
    shell.args(["-ec", commands]).env("SOURCES", PROGRAMS);
    assert!(
        shell.current_dir(&directory).status().unwrap().success(),
        "{commands}"
    );
    directory
}

/// The results of a program that must succeed.
struct Run(TempDir);

impl Run {
    fn new(program: &Path, speed: &str, micros: u32, sites: &str) -> Self {
        let (results, mut command) = (
            TempDir::new().unwrap(),
            Command::new(env!("CARGO_BIN_EXE_stall-exec")),
        );
        command
            .arg(results.path())
            .args([speed, &micros.to_string(), sites]);
        let output = command.arg(program.join("program")).output().unwrap();
        assert!(output.status.success(), "{command:?}: {output:?}");
        Self(results)
    }

    fn read<T: DeserializeOwned>(&self, name: &str) -> T {
        serde_json::from_slice(&fs::read(self.0.path().join(name)).unwrap()).unwrap()
    }

    fn places(&self) -> Vec<Place> {
        let place = |stall: Stall| match stall.at {
            Location::Site(place) => place,
            Location::Thread(name) => panic!("{name} is not in native code"),
        };
        self.read::<Vec<Stall>>("stalls.json")
            .into_iter()
            .map(place)
            .collect()
    }
}

mod e2e {
    use super::*;

    #[test]
    fn a_stall_at_a_named_site_opens_the_window_of_a_race() {
        let program = built("cc -O2 -g -pthread $SOURCES/race.c -o program");
        for (speed, site) in SPEEDS.into_iter().zip(["publish", "race.c:10"]) {
            let run = Run::new(program.path(), speed, 500_000, &format!("{site},missing"));
            assert_eq!(run.read::<Report>("report.json").found, [site]);
            let places = run.places();
            assert!(
                !places.is_empty() && places.iter().all(|it| it.function == "publish"),
                "{places:?}"
            );
        }
    }

    #[test]
    fn coverage_lists_the_functions_that_were_not_reached() {
        let program = built("cc -pthread $SOURCES/race.c -o program");
        let coverage: Coverage = Run::new(program.path(), "0", 500_000, "publish").read("coverage.json");
        let functions =
            ["main", "publish", "observe", "never_called"].map(|name| coverage.0["program"][name]);
        assert_eq!(functions, [true, true, true, false]);
    }

    #[test]
    fn a_correct_program_forks_executes_and_is_paused_and_killed_unharmed() {
        let sources = "-O2 -pthread $SOURCES/workers.c $SOURCES/main.c -o program";
        let library = "cc -O2 -pthread -shared -fPIC $SOURCES/workers.c -o libwork.so
            cc $SOURCES/main.c -L. -lwork -Wl,-rpath,$PWD -o program";
        for (build, function) in [
            (&format!("cc -fPIE -pie {sources}")[..], "count"),
            (&format!("cc -fno-pie -no-pie -s {sources}"), "program+0x"),
            (library, "count"),
        ] {
            let program = built(build);
            for speed in SPEEDS {
                let places = Run::new(program.path(), speed, 1_000, "").places();
                assert!(
                    places.iter().any(|it| it.function.starts_with(function)),
                    "{build}: {places:?}"
                );
            }
        }
    }

    #[test]
    fn a_breakpoint_that_a_fork_has_reached_is_not_inherited_again() {
        let program = built("cc $SOURCES/forks.c -o program");
        assert!(
            Run::new(program.path(), "0", 1_000, "missing")
                .places()
                .is_empty()
        );
    }

    #[test]
    fn an_executable_can_be_overwritten_between_its_runs() {
        let program = built(
            r#"cc -O2 -pthread $SOURCES/workers.c $SOURCES/main.c -o first
            echo 'int main(void) { return 0; }' | cc -x c - -o second
            printf '#!/bin/sh -e\ncd %s; for it in first second first; do cp $it server; ./server once; done' $PWD >program
            chmod +x program"#,
        );
        let run = Run::new(program.path(), "0", 1_000, "count");
        assert_eq!(run.read::<Report>("report.json").found, ["count"]);
    }
}
