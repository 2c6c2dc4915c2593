//! `maelstrom test`.

use std::fs;

use crate::support::{Workspace, assert_contains, repository, schedule};

/// A workspace with `relay.py`.
fn workspace() -> Workspace {
    let workspace = Workspace::new();
    fs::copy(
        repository("harness/tests/programs/relay.py"),
        workspace.path("relay.py"),
    )
    .unwrap();
    workspace
}

#[test]
fn invalid_command_lines_name_the_cause_and_the_fix() {
    let workspace = workspace();
    workspace.write("plain.py", "#!/usr/bin/env python3\n");
    for (options, text) in [
        ("--bin absent", "build it first"),
        ("--bin plain.py", "chmod +x plain.py"),
        ("--bin relay.py --nodes a,b", "use --node-count 2"),
        ("--bin relay.py --topology ring", "tree4"),
        ("--bin relay.py --availability 2", "a fraction from 0 to 1"),
        ("--bin relay.py --ssh-private-key k", "not supported: remove it"),
    ] {
        assert_contains(
            &workspace.expect(&format!("maelstrom test {options}"), 2),
            &[text],
        );
    }
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn big_ids_stay_distinct_and_availability_can_be_required() {
    let workspace = workspace();
    let test = "maelstrom test -w unique-ids --bin relay.py --node-count 2 --rate 50 --time-limit 1 --availability total";
    let output = workspace.expect(&format!("{test} --test-count 2 --log-stderr --log-net-recv"), 0);
    assert_contains(
        &output,
        &[
            "run 2 of 2",
            "n0: hello from n0",
            "recv c0 -> n0 {",
            "availability: 100 %",
        ],
    );
    assert!(
        workspace
            .read("store/latest/history.jsonl")
            .contains("\"value\":1267650600228229401496703205376,")
    );
    assert_contains(
        &workspace.expect(&format!("{test} refuses"), 1),
        &["but --availability is total"],
    );
    assert_contains(
        &workspace.expect(&format!("{test} chatty"), 4),
        &["starting up", "log to standard error"],
    );
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn messages_are_delayed_but_not_lost_without_faults() {
    let workspace = workspace();
    workspace.expect(
        "maelstrom test -w broadcast --bin relay.py --node-count 3 --rate 30 --time-limit 2 --latency 50",
        0,
    );
    let results = workspace.results();
    let messages = results.messages.unwrap();
    assert_eq!(results.nodes, ["n0", "n1", "n2"]);
    assert_eq!((messages.all.received, messages.dropped), (messages.all.sent, 0));
    assert!(messages.latency_ms_mean.unwrap() >= 50.0 && results.stable_latency_ms.is_some());
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_short_partition_drops_messages_and_names_nodes_from_n0() {
    let workspace = workspace();
    let system = "name = 'relay'\nprotocol = 'maelstrom'\ncommand = ['./relay.py']\nworkloads = ['broadcast']\nmaelstrom.first-node = 0";
    workspace.write("relay.toml", system);
    workspace.write(
        "faults.toml",
        &schedule(&["partition isolated-leader 500ms 1s n0"]),
    );
    let (results, _) = workspace.run(
        "relay.toml --nodes 3 --rate 200 --time-limit 2s --schedule faults.toml",
        1,
    );
    assert_eq!(results.faults[0].nodes, ["n0"]);
    assert!(workspace.read("store/latest/schedule.toml").contains("[\"n0\"]"));
    assert!(
        workspace
            .read("store/latest/report.html")
            .contains("\"dropped\":\"partition\"")
    );
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn messages_to_n0_in_a_cluster_without_it_are_no_violation() {
    let workspace = workspace();
    let system =
        "name = 'relay'\nprotocol = 'maelstrom'\ncommand = ['./relay.py']\nworkloads = ['broadcast']";
    workspace.write("relay.toml", system);
    let (_, output) = workspace.run("relay.toml --nodes 2 --rate 30 --time-limit 1s", 3);
    assert_contains(&output, &["maelstrom.first-node = 0"]);
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_script_without_an_interpreter_line_runs_in_the_shell() {
    let workspace = workspace();
    workspace.write("wrapper", "exec \"${0%/*}/relay.py\" \"$@\"\n");
    workspace.write("foreign", "MZ\0\0");
    super::deploy::shell(&workspace, "chmod +x wrapper foreign");
    let test =
        "maelstrom test -w unique-ids --node-count 2 --rate 50 --time-limit 1 --availability total --bin";
    workspace.expect(&format!("{test} wrapper"), 0);
    workspace.expect(&format!("{test} wrapper refuses"), 1);
    assert_contains(
        &workspace.expect(&format!("{test} foreign"), 2),
        &["not a Linux program"],
    );
}
