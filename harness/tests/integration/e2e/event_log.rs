//! The event log of a run, and the explanation of its first anomaly.

use std::fs;

use splitbrain_reports::event_log::{Cause, Entry};

use crate::support::{Workspace, assert_contains};

/// The bundled Raft as a plain system file, with a script before it.
fn raft_after(workspace: &Workspace, keys: &str, script: &str) {
    let node = format!(
        "exec {} node --protocol raft --id {{{{ id }}}} --members 1,2,3 --data raft --client-addr {{{{ ip }}}}:7000 \
         {{{{ nodes | each('--peer={{id}}={{ip}}:7001') | join(' ') }}}}",
        env!("CARGO_BIN_EXE_splitbrain")
    );
    let process = format!("[[process]]\ncommand = ['sh', '-c', '''{script}\n{node}''']");
    let client = "client = { driver = 'json-lines', port = 7000 }\nread-mode = [{ name = 'read-index', claim = 'linearizable' }]";
    workspace.write(
        "mine.toml",
        &format!("name = 'mine'\n{keys}\n{client}\n{process}"),
    );
}

fn entries(workspace: &Workspace, options: &str) -> Vec<Entry> {
    let output = workspace.expect(&format!("logs --json {options}"), 0);
    output
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[test]
fn a_stale_read_is_explained_by_the_fault_before_it() {
    let workspace = Workspace::with_faults(&["partition isolated-leader 1s 4s", "pause one 5s 5500ms"]);
    let options =
        "--read-mode leader-local --consistency linearizable --option leader-quorum-timeout-ms=2500 --keys 2";
    let (results, output) = workspace.run(&format!("{options} --schedule faults.toml --time-limit 6s"), 1);
    let cause: Cause = serde_json::from_str(&workspace.read("store/latest/cause.json")).unwrap();
    let with = |source| {
        cause
            .events
            .iter()
            .filter(|entry| entry.source == source)
            .collect::<Vec<_>>()
    };
    let (faults, violation) = (with("fault"), with("violation")[0]);
    assert!(
        faults.len() == 1 && faults[0].text.contains("partition isolated-leader"),
        "{output}"
    );
    let stored: splitbrain::results::RunResults =
        serde_json::from_str(&workspace.read("store/latest/results.json")).unwrap();
    // The successor of the isolated leader may be stale first, before it has applied the last write.
    assert_eq!(
        Some(violation.place()),
        stored.assessment.findings[0].node.as_deref(),
        "{output}"
    );
    assert_contains(&output, &["What happened", "logs --around violation"]);

    let responses = &results.counterexample.as_ref().unwrap().answered;
    assert!(responses.iter().any(|it| it.term.is_some()), "{responses:?}");

    let all = entries(&workspace, "");
    assert!(all.is_sorted_by_key(|entry| entry.time));
    for source in ["stderr", "fault", "role", "client", "violation"] {
        assert!(all.iter().any(|entry| entry.source == source), "{source}");
    }
    let around = entries(&workspace, "--around violation --node n2");
    assert!(
        around
            .iter()
            .all(|entry| entry.time <= violation.time + 1_000_000_000 && ["", "n2"].contains(&entry.place()))
    );
    assert_eq!(entries(&workspace, "--grep ^fault.0.*began").len(), 1);
    let of_key = entries(
        &workspace,
        &format!("--key {}", results.counterexample.unwrap().key),
    );
    assert!(
        of_key.iter().any(|entry| entry.source == "op")
            && of_key.iter().all(|entry| entry.source != "stderr")
    );
    assert_contains(&workspace.expect("logs --node n9", 2), &["n1, n2, n3"]);

    workspace.expect("report --bug store/latest", 0);
    assert_contains(
        &workspace.read("store/latest/bug-report.md"),
        &["## Sequence of events", "## Log before the violation"],
    );
    fs::remove_dir_all(workspace.path("store/latest/logs")).unwrap();
    assert_contains(
        &workspace.expect("logs", 0),
        &["earlier release", "fault 0", "– n1  stderr"],
    );
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn log_files_and_floods_are_captured_as_limited_text() {
    let workspace = Workspace::new();
    let script = r"printf '\033[31m<b>red\377\nis {{ index == 0 }}' >server.log; yes flood | head -c 6000000";
    raft_after(&workspace, "logs = ['*.log']\nelection-safety = true", script);
    let mut run = workspace.run_command("mine.toml --time-limit 2s --nemesis none");
    crate::support::finish(run.env("SPLITBRAIN_MAX_LOG_MIB", "1").spawn().unwrap(), 0);
    let lines: Vec<String> = entries(&workspace, "--node n1 --grep red|True$")
        .into_iter()
        .filter(|it| it.source == "*.log")
        .map(|it| it.text)
        .collect();
    assert_eq!(lines, ["<b>red\u{fffd}", "is True"]);
    let copy = fs::metadata(workspace.path("store/latest/logs/n1/stdout.jsonl")).unwrap();
    assert!(copy.len() < (1 << 20) + 100);
    assert!(!entries(&workspace, "--node n1 --grep splitbrain.dropped").is_empty());
    assert_contains(
        &workspace.expect("doctor mine.toml", 0),
        &["n1 process", "renders a boolean as `True`"],
    );
}

/// n3 reports no term, as if `term` were misspelled.
#[test]
fn the_terms_of_a_status_command_are_recorded() {
    let workspace = Workspace::new();
    raft_after(&workspace, "election-safety = true\nstart-timeout = '5s'", "");
    let status = r#"status = { command = ['echo', '{"role": "leader", "{{ "term" if index < 2 else "other" }}": 7}'], role = '/role', leader = 'leader', term = '/term' }"#;
    workspace.write(
        "mine.toml",
        &workspace
            .read("mine.toml")
            .replace("port = 7000", &format!("port = 7000, {status}")),
    );
    let (_, output) = workspace.run("mine.toml --time-limit 2s --nemesis none", 1);
    assert_contains(&output, &["both reported that they lead term 7"]);
    assert_contains(
        &workspace.read("store/latest/nemesis.jsonl"),
        &[r#""node":"n3","role":"leader","term":0"#],
    );
}
