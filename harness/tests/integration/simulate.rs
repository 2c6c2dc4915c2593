//! Simulated campaigns: clean seeds, planted bugs, and replays.

use std::process::Output;

use splitbrain_studies::simulate::{Campaign, Finding, Watcher, hunt, named};
use splitbrain_systems::systems;
use splitbrain_workloads::WORKLOADS;

use crate::support::{self, output as splitbrain};

struct Unwatched;

impl Watcher for Unwatched {
    fn seeds_done(&self, _done: u64, _failed: u64) {}
}

fn hunt_in(system: &str, mutant: Option<&'static str>, seeds: std::ops::Range<u64>) -> Finding {
    let campaign = Campaign::new(named(system).unwrap(), mutant);
    hunt(&campaign, seeds, &Unwatched)
}

#[test]
fn clean_seeds_break_nothing() {
    for system in ["raft", "zab", "paxos"] {
        let finding = hunt_in(system, None, 0..10);
        assert!(finding.caught.is_none(), "{system}: {:#?}", finding.caught);
        assert_eq!(finding.without_verdict, None);
        assert_eq!(finding.seeds, 10);
        assert!(finding.responses > 3_000 && finding.faults > 100, "{finding:?}");
    }
}

/// The bugs whose windows are wide under virtual time. For the others a thousand seeds and more may be needed: see
/// `splitbrain mutants`.
#[test]
#[ignore = "slow; run make test-exhaustive"]
fn planted_bugs_are_caught() {
    const WIDE: [(&str, &[&str]); 3] = [
        (
            "raft",
            &[
                "term-not-persisted",
                "vote-without-log-check",
                "conflict-not-truncated",
                "majority-as-half",
                "answer-before-commit",
                "apply-before-commit",
                "follower-read-without-wait",
                "snapshot-forgets-last",
                "local-read-after-restart",
            ],
        ),
        (
            "zab",
            &[
                "current-epoch-not-persisted",
                "accepted-epoch-not-persisted",
                "trunc-ignored",
                "serves-before-synchronized",
                "votes-by-myid",
                "commit-without-quorum",
                "commits-out-of-order",
                "ack-before-sync",
                "observers-counted",
                "diff-skips-one",
                "snap-loses-proposals",
                "session-without-zxid-check",
                "answer-before-commit",
            ],
        ),
        (
            "paxos",
            &[
                "acceptance-forgotten",
                "accepted-before-sync",
                "ballots-shared",
                "accepted-ignored",
                "majority-as-half",
                "answer-before-chosen",
                "any-ballot-chosen",
                "applied-out-of-order",
                "snapshot-forgets-last",
                "local-read-after-restart",
            ],
        ),
    ];
    for (name, mutants) in WIDE {
        let system = systems().iter().find(|system| system.name() == name).unwrap();
        let planted: Vec<_> = system
            .properties()
            .mutants
            .iter()
            .map(|mutant| mutant.name)
            .collect();
        for mutant in mutants {
            assert!(planted.contains(mutant), "{name}/{mutant} is no mutant any more");
            let finding = hunt_in(name, Some(*mutant), 0..300);
            assert!(finding.caught.is_some(), "{name}/{mutant} escaped");
        }
    }
}

/// These mutants are in the state machine, which Raft and ZAB share.
#[test]
#[ignore = "slow; run make test-exhaustive"]
fn every_workload_detects_its_mutant() {
    let raft = systems().iter().find(|system| system.name() == "raft").unwrap();
    let mut count = 0;
    for mutant in raft.properties().mutants {
        if mutant.args.iter().any(|arg| arg.starts_with("--workload")) {
            simulate(
                &format!(
                    "--mutant raft/{} {} --seeds 0..40 --jobs 1",
                    mutant.name,
                    mutant.args.join(" ")
                ),
                1,
            );
            count += 1;
        }
    }
    assert_eq!(count, 11);
}

/// One of its checks needs several seconds of CPU time, and their time limit is in real time.
mod exclusive {
    use super::{WORKLOADS, simulate};

    #[test]
    #[ignore = "slow; run make test-exhaustive"]
    fn every_workload_is_kept_by_clean_systems() {
        // What a lock without tokens guards is lost, whoever serves the lock.
        let names = WORKLOADS.iter().map(|workload| workload.name);
        let names = names.filter(|name| *name != "unfenced-lock");
        let systems = ["raft", "zab", "paxos", "2pc"];
        for (workload, system) in names.flat_map(|name| systems.map(|system| (name, system))) {
            simulate(
                &format!("{system} --workload {workload} --seeds 1 --safety-time 3s --rate 100"),
                0,
            );
        }
    }
}

#[test]
fn registers_in_kv_and_znodes_are_simulated_and_their_other_workloads_refused() {
    let code = |line: &str| {
        let run = splitbrain(&line.split(' ').collect::<Vec<_>>());
        (run.status.code(), String::from_utf8(run.stderr).unwrap())
    };
    for system in ["kv", "znodes"] {
        assert_eq!(code(&format!("simulate {system} --seeds 0..5")).0, Some(0));
        let (refused, said) = code(&format!("simulate {system} --workload lock"));
        assert!(refused == Some(2) && said.contains("splitbrain run"), "{said}");
    }
    for broken in [
        "simulate --mutant kv/compare-older",
        "simulate kv --read-mode serializable --consistency linearizable",
        "simulate znodes --read-mode local --consistency linearizable",
    ] {
        assert_eq!(code(broken).0, Some(1), "{broken}");
    }
}

/// By what clients saw, which no invariant of the protocol shows.
#[test]
fn planted_bugs_are_seen_by_other_workloads_than_registers() {
    for (mutant, workload, anomaly) in [
        (
            "raft/follower-read-without-wait",
            "list-append",
            "not linearizable",
        ),
        ("zab/offset-after-message", "log", "workload invariant violated"),
    ] {
        let system = mutant.split('/').next().unwrap();
        let options = ["--system", system, "--mutant", mutant, "--workload", workload];
        let run = splitbrain(&[&["simulate"], &options[..]].concat());
        let text = String::from_utf8(run.stdout).unwrap();
        assert!(run.status.code() == Some(1) && text.contains(anomaly), "{text}");
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_run_of_another_workload_comes_down_to_a_few_ops_as_well() {
    let store = tempfile::tempdir().unwrap();
    let more = [
        "--workload",
        "set",
        "--nemesis",
        "partition",
        "--safety-time",
        "3s",
        "--rate",
        "100",
    ];
    let (text, file) = shrunk("raft/follower-read-without-wait", &more, store.path());
    assert!(sizes(&text, "ops").1 <= 4, "{text}");
    let again = splitbrain(&["simulate", "--replay", file.to_str().unwrap()]);
    assert_eq!(again.status.code(), Some(1));
    let story = String::from_utf8(again.stdout).unwrap();
    assert!(text.starts_with(&story), "{story}\n{text}");
}

/// Runs `simulate`, asserts its exit code and returns its JSON output.
#[track_caller]
fn simulate(options: &str, code: i32) -> serde_json::Value {
    let line = format!("simulate {options} --json");
    let output = splitbrain(&line.split_whitespace().collect::<Vec<_>>());
    assert_eq!(
        output.status.code(),
        Some(code),
        "{line}: {}",
        support::said(&output)
    );
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Asserts that some seed shows the read mode `weak` not to be linearizable, and that `strong` passes with that seed.
fn only_one_is_linearizable(options: &str, weak: &str, strong: &str) {
    let options = format!("{options} --consistency linearizable --read-mode");
    let caught = simulate(&format!("{options} {weak} --seeds 0..300"), 1)["caught"].take();
    assert_eq!(caught["anomaly"], "not linearizable", "{caught}");
    simulate(&format!("{options} {strong} --seeds {}", caught["seed"]), 0);
}

/// ZooKeeper's leader responds to a sync without contacting a quorum. The rate is low because an isolated leader with an
/// outstanding write responds to no sync.
#[test]
fn a_sync_at_an_isolated_leader_is_stale_and_a_quorum_read_is_not() {
    let options = "zab --nemesis partition --rate 40 --nodes 5 --observers 0";
    only_one_is_linearizable(options, "sync-local", "quorum");
}

/// Intersecting quorums give a regular register. Linearizability also requires readers to write back.
#[test]
fn the_latest_of_a_quorum_is_not_linearizable_unless_it_is_written_back() {
    only_one_is_linearizable("quorum", "quorum", "atomic");
}

#[test]
fn a_seed_is_replayed_byte_for_byte() {
    let args = ["simulate", "--seeds", "7", "--safety-time", "2s", "--trace"];
    let (first, second) = (splitbrain(&args), splitbrain(&args));
    // The last lines tell how long it took in real time.
    let trace = |output: &Output| {
        let text = String::from_utf8(output.stdout.clone()).unwrap();
        text.lines()
            .take_while(|line| !line.starts_with("raft: "))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    assert!(
        trace(&first).len() > 1_000,
        "{}",
        String::from_utf8_lossy(&first.stderr)
    );
    assert_eq!(trace(&first), trace(&second));
}

#[test]
fn a_failing_seed_tells_its_faults_and_how_to_replay_it() {
    let failing = splitbrain(&[
        "simulate",
        "--mutant",
        "raft/term-not-persisted",
        "--seeds",
        "0..50",
    ]);
    assert_eq!(failing.status.code(), Some(1));
    let text = String::from_utf8(failing.stdout).unwrap();
    let replay = text
        .lines()
        .find_map(|line| line.strip_prefix("to replay it: splitbrain "))
        .expect(&text);
    assert!(text.contains("Faults up to that point:"), "{text}");
    assert!(!text.contains("ppm"), "{text}");
    let args: Vec<_> = replay.split(' ').filter(|arg| *arg != "--trace").collect();
    let again = splitbrain(&args);
    assert_eq!(again.status.code(), Some(1), "{replay}");
    let what = |text: &str| {
        text.lines()
            .find(|line| line.starts_with("seed "))
            .map(str::to_owned)
    };
    let again = String::from_utf8(again.stdout).unwrap();
    assert_eq!(what(&again), what(&text));
    assert!(!again.contains("3 or 5 nodes"), "one seed has one size: {again}");
}

#[test]
fn bad_options_are_refused() {
    let cases: [(&[&str], &str); 12] = [
        (&["--workload", "sett"], "did you mean `set`"),
        (
            &["--workload", "set", "--read-mode", "leader-local"],
            "cannot check",
        ),
        (
            &["--workload", "log", "--consistency", "linearizable"],
            "own-rule",
        ),
        (&["--observers", "1"], "does not support observers"),
        (
            &["--system", "zab", "--read-mode", "observer-local"],
            "reads from observers",
        ),
        (&["--consistency", "perfect"], "unknown consistency model"),
        (&["--system", "roft"], "known: raft"),
        (&["--mutant", "raft/none"], "unknown mutant"),
        (&["--seeds", "5..1"], "contains no seed"),
        (&["--nodes", "0"], "between 1 and"),
        (&["--seeds", "0..2", "--trace"], "single seed"),
        (&["--nemesis", "earthquake"], "known: partition, kill"),
    ];
    for (args, expected) in cases {
        let output = splitbrain(&[&["simulate"], args].concat());
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{args:?}: {said}");
        assert!(said.contains(expected), "{args:?}: {said}");
    }
}

/// What `--shrink` says of the first seed that fails, and the file that it keeps.
fn shrunk(mutant: &str, more: &[&str], store: &std::path::Path) -> (String, std::path::PathBuf) {
    let store = store.to_str().unwrap();
    let system = format!("--system={}", mutant.split('/').next().unwrap());
    let words = [
        "simulate", &system, "--mutant", mutant, "--shrink", "--store", store,
    ];
    let run = splitbrain(&[&words[..], more].concat());
    let text = String::from_utf8(run.stdout).unwrap();
    assert_eq!(run.status.code(), Some(1), "{mutant}: {text}");
    let file = text
        .lines()
        .find_map(|line| line.strip_prefix("again   splitbrain simulate --replay "));
    let file = file.expect(&text).into();
    (text, file)
}

/// The number of faults or ops, as it was and as it is.
fn sizes(text: &str, of: &str) -> (usize, usize) {
    let row = text.lines().find(|line| line.starts_with(of)).expect(text);
    let mut numbers = row
        .split_whitespace()
        .filter_map(|word| word.parse::<usize>().ok());
    (numbers.next().unwrap(), numbers.next().unwrap())
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn the_run_of_a_failing_seed_comes_down_to_a_few_faults_and_ops() {
    let store = tempfile::tempdir().unwrap();
    for mutant in ["raft/term-not-persisted", "zab/commit-without-quorum"] {
        let (text, file) = shrunk(mutant, &[], store.path());
        let kept = std::fs::read(&file).unwrap();
        let ((_, faults), (ops_before, ops)) = (sizes(&text, "faults"), sizes(&text, "ops"));
        assert!(faults <= 6 && ops <= 12 && ops * 20 <= ops_before, "{text}");
        assert!(text.lines().count() < 60, "{text}");
        // Once more it is the same, byte for byte, and so is the run that the file plays.
        assert_eq!(shrunk(mutant, &[], store.path()).0, text);
        assert_eq!(std::fs::read(&file).unwrap(), kept);
        let replay = ["simulate", "--replay", file.to_str().unwrap()];
        let again = splitbrain(&replay);
        assert_eq!(again.status.code(), Some(1));
        let story = String::from_utf8(again.stdout).unwrap();
        assert!(text.starts_with(&story), "{story}\n{text}");
        let json = String::from_utf8(splitbrain(&[&replay[..], &["--json"]].concat()).stdout).unwrap();
        assert!(json.contains("\"verdict\":\"violation\""), "{json}");
        let trace = String::from_utf8(splitbrain(&[&replay[..], &["--trace"]].concat()).stdout).unwrap();
        assert!(trace.ends_with(&story) && trace.lines().count() > story.lines().count());
    }
}

#[test]
fn a_failing_seed_is_told_where_its_small_run_cannot_be_kept() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let run = splitbrain(&[
        "simulate",
        "--mutant=raft/term-not-persisted",
        "--shrink",
        "--store",
        file.path().to_str().unwrap(),
    ]);
    let [text, said] = [run.stdout, run.stderr].map(|text| String::from_utf8(text).unwrap());
    assert_eq!(run.status.code(), Some(1), "{said}");
    assert!(
        text.contains("to replay it: ") && said.contains("error: "),
        "{text}{said}"
    );
}

#[test]
fn a_kept_run_that_somebody_has_spoilt_is_refused() {
    let store = tempfile::tempdir().unwrap();
    let (_, file) = shrunk("raft/term-not-persisted", &[], store.path());
    let text = std::fs::read_to_string(&file).unwrap();
    let spoilt = [
        (text.replacen("nodes = ", "nodes = 9", 1), "the seed has"),
        (text.replacen("--system raft", "--system roft", 1), "known: raft"),
        (text.replacen("persists", "persist", 1), "persist"),
        (text[..text.len() / 2].to_owned() + "=", "toml"),
    ];
    for (text, expected) in spoilt {
        std::fs::write(&file, text).unwrap();
        let output = splitbrain(&["simulate", "--replay", file.to_str().unwrap()]);
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{said}");
        assert!(said.contains(expected) && !said.contains("panicked"), "{said}");
    }
}

/// Slow clients leave a cluster fewer chances to show that it has recovered.
#[test]
fn correct_protocols_pass_guided_seeds_at_the_low_rate_of_a_search() {
    for system in ["raft", "zab", "paxos"] {
        let line = format!("simulate --system {system} --guided --rate 50 --jobs 1 --seeds 0..15");
        let output = splitbrain(&line.split(' ').collect::<Vec<_>>());
        let said = support::said(&output);
        assert!(
            output.status.success() && said.contains("15 guided seeds"),
            "{said}"
        );
    }
}

#[test]
fn a_seed_that_guidance_found_fails_again_without_it() {
    let caught = simulate(
        "--mutant raft/term-not-persisted --rate 50 --guided --jobs 1 --seeds 0..100",
        1,
    )["caught"]
        .take();
    let replay = caught["replay"].as_str().unwrap();
    let options = replay
        .trim_start_matches("splitbrain simulate")
        .trim_end_matches("--trace");
    assert_eq!(simulate(options, 1)["caught"], caught);
}
