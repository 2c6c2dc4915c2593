//! From a finding to a report: known bugs and the archive.

use std::fs;
use std::process::Command;

use crate::support::{Workspace, assert_contains};

const LOAD: &str = "system.toml --nodes 1 --schedule faults.toml --time-limit 6s --rate 100";

/// One node that restarts empty. Only the second of its faults loses data.
fn forgetful(keys: &str) -> Workspace {
    let workspace = Workspace::with_faults(&[
        "pause one 1s 1100ms",
        "kill one 2500ms 2600ms",
        "pause one 5s 5100ms",
    ]);
    let program = env!("CARGO_BIN_EXE_splitbrain");
    let node = format!(
        "exec {program} node --protocol raft --id 1 --members 1 --data raft --client-addr $1:7000 --peer=1=$1:7001"
    );
    workspace.write("node.sh", &format!("rm -rf raft\n{node}\n"));
    let system = "name = 'forgetful'\nnodes = 1\nrecovery-time = '5s'\nversion-command = ['echo', '1.2.3']\n\
        client = { driver = 'json-lines', port = 7000 }\nread-mode = [{ name = 'log', claim = 'linearizable' }]\n\
        process = [{ command = ['sh', '{{ dir }}/node.sh', '{{ ip }}'] }]";
    workspace.write("system.toml", &format!("{system}\n{keys}"));
    workspace
}

#[test]
fn an_archive_reproduces_a_known_bug_after_the_original_is_deleted() {
    let bug = |name: &str, versions: &str| {
        format!(
            "{{ text = '{name}', url = 'https://example.com/{name}', versions = ['{versions}'], anomalies = ['violation'] }}"
        )
    };
    let original = forgetful(&format!(
        "known-bug = [{}, {}]",
        bug("open", "1.2.."),
        bug("fixed", "..1.2.3")
    ));
    let (_, output) = original.run(LOAD, 1);
    assert!(
        output.contains("example.com/open") && !output.contains("example.com/fixed"),
        "{output}"
    );
    assert_contains(
        &original.expect("report --bug store/latest --include node.sh", 0),
        &["observed once", "bug-report.tar.gz"],
    );

    let elsewhere = Workspace::new();
    let mut tar = Command::new("tar");
    tar.arg("-xf")
        .arg(original.path("store/latest/bug-report.tar.gz"));
    assert!(tar.current_dir(elsewhere.path("")).status().unwrap().success());
    drop(original);
    assert_contains(
        &elsewhere.expect("repro bug-report --runs 1", 1),
        &["1 of 1 run reproduced a violation"],
    );
    assert_contains(
        &elsewhere.expect("report --bug bug-report", 0),
        &["reproduced in 1 of 1 run"],
    );
}

#[test]
fn incomplete_stored_files_are_no_crash() {
    let workspace = forgetful("");
    // Hidden files are not stored.
    workspace.write(".settings", "");
    let script = workspace.read("node.sh");
    let check = "test -f ${0%/*}/.settings || { echo no settings >&2; exit 1; }";
    workspace.write("node.sh", &format!("{check}\n{script}"));
    workspace.run(LOAD, 1);
    fs::remove_file(workspace.path("node.sh")).unwrap();
    let output = workspace.expect("repro store/latest --runs 1", 4);
    assert_contains(&output, &["0 of 1 run reproduced", "1 run without a verdict"]);
    let results = workspace.read("store/latest/repro/latest/results.json");
    assert_contains(&results, &["probably incomplete", "no settings"]);
}

#[test]
fn a_missing_script_is_no_crash() {
    let workspace = forgetful("");
    fs::remove_file(workspace.path("node.sh")).unwrap();
    let (_, output) = workspace.run(LOAD, 4);
    assert!(
        output.contains("does not exist") && !output.contains("crashed"),
        "{output}"
    );
}
