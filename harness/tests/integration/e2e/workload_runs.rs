//! Runs whose clients ask for more than registers: of the bundled systems, and of programs that were written for Maelstrom.

use std::fs;
use std::path::Path;
use std::thread;

use splitbrain_reports::results::{ClaimVerdict, Results, RunVerdict};

use crate::support::{self, has_python, said};

/// A run of this system, and what it found.
fn run(system: &str, workload: &str, more: &[&str]) -> (Results, String) {
    let store = tempfile::tempdir().unwrap();
    let place = store.path().to_str().unwrap();
    let run = [
        "run",
        system,
        "--workload",
        workload,
        "--nodes",
        "3",
        "--seed",
        "7",
        "--store",
        place,
    ];
    let output = support::output(&[&run[..], more].concat());
    let results = fs::read(store.path().join("latest/results.json"));
    let results = results.unwrap_or_else(|_| panic!("{}", said(&output)));
    let page = fs::read_to_string(store.path().join("latest/report.html")).unwrap();
    assert!(
        !page.contains("Stale per million"),
        "nobody can tell how stale reads of a {workload} are"
    );
    (serde_json::from_slice(&results).unwrap(), said(&output))
}

#[test]
fn the_bundled_systems_keep_their_claims_with_every_workload() {
    let served = [
        ("raft", "set"),
        ("zab", "counter"),
        ("raft", "fifo-queue"),
        ("zab", "log"),
        ("raft", "list-append"),
        ("zab", "rw-register"),
        ("raft", "bank"),
        ("zab", "set"),
        ("raft", "watch"),
        ("zab", "lock"),
    ];
    for (system, workload) in served {
        let (results, said) = run(
            system,
            workload,
            &["--nemesis", "partition,kill", "--time-limit", "8s"],
        );
        let is_kept = results
            .claims
            .iter()
            .all(|claim| claim.verdict == ClaimVerdict::Valid);
        assert!(is_kept && results.ops.ok > 100, "{system} {workload}: {said}");
    }
}

/// A client that is slow believes to hold a lock whose lease has ended. Only what asks for its token is safe from it.
#[test]
fn a_lock_without_its_token_protects_nothing() {
    let (results, said) = run("raft", "unfenced-lock", &["--time-limit", "8s"]);
    assert_eq!(results.verdict, RunVerdict::Violation, "{said}");
    let found = results.counterexample.unwrap();
    let count = |f: &str| found.ops.iter().filter(|op| op.text.starts_with(f)).count();
    assert_eq!((count("acquire"), count("write")), (2, 2), "{said}");
}

/// What is acknowledged before a majority has it is missing from sets and counters in the end.
#[test]
fn a_planted_bug_is_seen_by_what_is_lost_for_good() {
    let faults = [
        "--mutant",
        "answer-before-commit",
        "--nemesis",
        "partition:isolated-leader",
        "--time-limit",
        "10s",
    ];
    let (results, said) = run("raft", "set", &faults);
    assert_eq!(results.verdict, RunVerdict::Violation, "{said}");
    let found = results.counterexample.unwrap();
    assert!(found.ops.iter().any(|op| op.text.starts_with("add ")), "{said}");
}

#[test]
fn programs_for_each_workload_of_maelstrom_run_unchanged_and_are_judged() {
    if !has_python() {
        return;
    }
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/programs/one_store.py");
    let folder = tempfile::tempdir().unwrap();
    fs::copy(program, folder.path().join("one_store.py")).unwrap();
    let judge = |workload: &str, more: &str| {
        let file = folder.path().join(format!("{workload}{more}.toml"));
        let text = format!(
            "name = \"store\"\nsummary = \"n1 has everything\"\nprotocol = \"maelstrom\"\nworkloads = [\"{workload}\"]\n\
             command = [\"python3\", \"{{folder}}/one_store.py\", \"{workload}\", \"{more}\"]\n"
        );
        fs::write(&file, text).unwrap();
        let (results, said) = run(file.to_str().unwrap(), workload, &["--time-limit", "4s"]);
        (results.verdict, said)
    };
    let (verdict, said) = judge("broadcast", "end");
    assert_eq!(verdict, RunVerdict::HarnessError, "{said}");
    assert!(
        said.contains("node crashed") && said.contains("that was all"),
        "{said}"
    );
    let (verdict, said) = judge("broadcast", "hang");
    assert_eq!(verdict, RunVerdict::Unknown, "{said}");
    assert!(said.contains("n3 did not complete the final reads"), "{said}");
    let workloads = [
        "echo",
        "unique-ids",
        "g-set",
        "g-counter",
        "pn-counter",
        "broadcast",
        "kafka",
        "txn-list-append",
        "txn-rw-register",
    ];
    let judge = &judge;
    thread::scope(|scope| {
        // Some of them wait for ten seconds in the end.
        for workloads in workloads.chunks(3) {
            scope.spawn(move || {
                for workload in workloads {
                    let (verdict, said) = judge(workload, "");
                    assert_eq!(verdict, RunVerdict::Pass, "{workload}: {said}");
                    let (verdict, said) = judge(workload, "bug");
                    assert_eq!(verdict, RunVerdict::Violation, "{workload}: {said}");
                }
            });
        }
    });
}

/// A run is judged again by what its read modes claim, and by what else is asked for.
#[test]
fn such_a_run_is_checked_again_by_its_folder() {
    let store = tempfile::tempdir().unwrap();
    let place = store.path().to_str().unwrap();
    let run = [
        "run",
        "raft",
        "--workload",
        "set",
        "--nodes",
        "1",
        "--time-limit",
        "2s",
        "--store",
        place,
    ];
    let output = support::output(&run);
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    let latest = store.path().join("latest");
    let check = |more: &[&str]| {
        let output = support::output(&[&["check", latest.to_str().unwrap()], more].concat());
        (output.status.code(), said(&output))
    };
    for (more, code, told) in [
        (&[][..], 0, "own-claims"),
        (&["--read-mode", "log"], 0, "for reads by log"),
        (&["--read-mode", "lok"], 2, "did you mean `log`"),
        (&["--consistency", "eventual"], 0, "eventual"),
    ] {
        let (found, said) = check(more);
        assert!(found == Some(code) && said.contains(told), "{more:?}: {said}");
    }
}

#[test]
fn a_comparison_refuses_a_workload_that_one_of_its_systems_does_not_serve() {
    let output = support::output(&["compare", "raft", "zookeeper", "--workload", "log"]);
    assert_eq!(output.status.code(), Some(2), "{}", said(&output));
    let said = said(&output);
    assert!(
        said.contains("zookeeper does not support the workload log"),
        "{said}"
    );
}
