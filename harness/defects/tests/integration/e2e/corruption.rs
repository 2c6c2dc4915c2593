//! File corruption on a minority. n1 is the server and the other nodes are relays. Each node checks its file `state` when it
//! starts, and each test chooses its reaction to a corrupted one.

use splitbrain::results::{RunResults, RunVerdict, SystemError};

use crate::support::{SERVER, Workspace};

const FLIP: &str = "minority-bit-flip:state";
const TRUNCATE: &str = "minority-truncated:state";
const UNREAD: &str = "minority-bit-flip:unread";

fn run(variant: &str, node: &str, reaction: &str) -> RunResults {
    run_with(variant, node, reaction, "true", "")
}

/// `on_restart` is a shell command that runs before the check, and `keys` are further keys of the fault.
fn run_with(variant: &str, node: &str, reaction: &str, on_restart: &str, keys: &str) -> RunResults {
    let workspace = Workspace::new();
    let system = format!(
        r#"name = 'corruptible'
        nodes = 3
        leader = false
        versions = 'none'
        workloads = ['set']
        read-mode = [{{ name = 'read', claim = 'linearizable' }}]
        [[process]]
        ready = {{ port = 7000 }}
        command = ['sh', '-c', '''
            mkdir -p {{{{ data }}}} && cd {{{{ data }}}} && echo $$ > pid
            [ -e unread ] && {{ {on_restart}; }}; echo 'never read' > unread
            [ -e state ] || printf 'the intact state' > state
            [ "$(cat state)" = 'the intact state' ] || {{ echo 'bad checksum' >&2; {reaction}; }}
            [ {{{{ node }}}} = n1 ] && exec {SERVER} tcp correct . {{{{ ip }}}}:7000
            exec {SERVER} relay {{{{ ip }}}}:7000 n1:7000''']"#
    );
    workspace.write("system.toml", &system);
    let schedule = format!(
        "wait-for-load = true
        fault = [{{ kind = 'corrupt-file', variant = '{variant}', nodes = ['{node}'], start = '1s', stop = '2s'{keys} }}]"
    );
    workspace.write("faults.toml", &schedule);
    // The default temporary directory may be mounted with `noatime`.
    let store = tempfile::tempdir_in("/dev/shm").unwrap();
    let line = "run system.toml --json --time-limit 3s --rate 60 --seed 1 --schedule faults.toml --store";
    serde_json::from_str(&workspace.execute(&format!("{line} {}", store.path().display())).1).unwrap()
}

#[track_caller]
fn assert_result(results: &RunResults, verdict: RunVerdict, text: &str) {
    let all = format!("{}\n{}", results.reason, results.notes.join("\n"));
    assert_eq!(results.verdict, verdict, "{all}");
    assert!(all.contains(text), "{all}");
}

#[test]
fn a_node_that_refuses_to_start_gets_its_file_back() {
    // Only an exit during the fault reverts the file, and a restart takes long on a busy host.
    let until = ", until = { event = 'ack', on = 'n1', count = 10, within-ms = 60000 }";
    for (variant, reaction) in [(FLIP, "exit 1"), (TRUNCATE, "exit 0")] {
        let results = run_with(variant, "n1", reaction, "true", until);
        assert_result(
            &results,
            RunVerdict::Pass,
            "bad checksum (expected, because its output names the injected error)",
        );
    }
}

#[test]
fn a_node_that_repairs_itself_passes() {
    let results = run(FLIP, "n1", "rm state");
    assert_result(&results, RunVerdict::Pass, "the fault is verified");
    assert_result(&results, RunVerdict::Pass, "corrupted and read: `state` on n1");
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn the_others_are_checked_without_a_node_that_stays_down() {
    for reaction in ["echo >> state; kill -ABRT $$", "exec sleep 600"] {
        let results = run(FLIP, "n2", reaction);
        assert_result(&results, RunVerdict::Pass, "the final reads omit it");
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_cluster_that_depends_on_that_node_is_unknown() {
    let results = run(FLIP, "n1", "echo >> state; exit 1");
    assert_result(&results, RunVerdict::Unknown, "the system may depend on it");
}

#[test]
fn serving_wrong_data_is_a_violation_that_needed_corruption() {
    for variant in [FLIP, TRUNCATE, "minority-rollback:journal"] {
        let results = run(variant, "n1", "rm journal");
        assert_result(&results, RunVerdict::Violation, "needed file corruption on n1");
    }
}

#[test]
fn the_exit_of_another_node_is_a_crash_that_needed_corruption() {
    let results = run(FLIP, "n2", "kill $(cat ../../n3/data/pid)");
    assert_eq!(results.system_error, Some(SystemError::Crash));
    assert_result(&results, RunVerdict::HarnessError, "needed file corruption on n2");
}

#[test]
fn a_file_that_was_never_read_does_not_excuse_a_crash() {
    let results = run_with(UNREAD, "n2", "true", "kill -SEGV $$", "");
    assert_eq!(
        results.system_error,
        Some(SystemError::Crash),
        "{}",
        results.reason
    );
    assert!(
        !results.reason.contains("needed file corruption"),
        "{}",
        results.reason
    );
}

#[test]
fn a_corruption_without_effect_is_named() {
    for (variant, cause) in [
        ("minority-bit-flip:*.wal", "the pattern `*.wal` matches no file"),
        ("minority-rollback:state", "nothing to roll back"),
        (
            UNREAD,
            "no node was seen to read a file that minority-bit-flip:unread had corrupted: `unread` on n1",
        ),
    ] {
        assert_result(&run(variant, "n1", "exit 1"), RunVerdict::Unknown, cause);
    }
}
