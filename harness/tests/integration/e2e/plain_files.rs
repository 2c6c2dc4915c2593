//! What a system file can declare like a bundled system. The servers are the bundled ones, started from a file.

use std::fs;

use crate::support::{Workspace, assert_contains, repository, schedule};

/// A workspace whose `system.toml` is the plain Raft file, after `edit`.
fn workspace(edit: impl FnOnce(String) -> String) -> Workspace {
    let text = fs::read_to_string(repository("scripts/plain-raft.toml")).unwrap();
    let program = format!("{:?}", env!("CARGO_BIN_EXE_splitbrain"));
    let workspace = Workspace::new();
    workspace.write("system.toml", &edit(text.replace("\"splitbrain\"", &program)));
    workspace
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_status_request_can_report_the_digest_of_a_replica() {
    for (digest, code) in [("same", 0), ("{{ node }}", 1)] {
        let status = format!(
            r#"command = ["echo", '{{"at": 7, "sum": "{digest}"}}'], version = "/at", digest = "/sum""#
        );
        let keys = format!("leader = false\nclient = {{ driver = 'json-lines', status = {{ {status} }} }}");
        let workspace = workspace(|text| {
            text.replace("majority = true", &keys)
                .replace("election-safety = true", "")
        });
        let (results, _) = workspace.run(
            "system.toml --read-mode log --nemesis none --rate 100 --time-limit 3s",
            code,
        );
        assert_eq!(
            results
                .reason
                .contains("applied version 7, and held different data"),
            code == 1
        );
    }
}

#[test]
fn a_file_can_declare_sessions() {
    let workspace = workspace(|text| {
        let modes = text.find("[[read-mode]]").unwrap();
        let node = text[..modes].replace("protocol=raft", "protocol=zab").replace(
            "\"--option=clock-drift-bound-ppm={{ clock_drift_bound_ppm }}\", ",
            "",
        );
        format!("sessions = true\n{node}[[read-mode]]\nname = 'local'\nclaim = 'ordered-sequential'\n")
    });
    workspace.run(
        "system.toml --nemesis none --move-every 100ms --rate 200 --time-limit 3s",
        0,
    );
    assert_contains(
        &workspace.expect("doctor system.toml --json", 0),
        &[r#"\"type\":\"connect\""#],
    );
}

#[test]
fn a_lease_is_skipped_under_faults_that_exceed_its_drift_bound() {
    let workspace = workspace(|text| text);
    let lease = "run system.toml --read-mode lease --nemesis";
    for faults in ["clock", "drift --option clock-drift-bound-ppm=1000"] {
        assert_contains(
            &workspace.expect(&format!("{lease} {faults}"), 2),
            &["exceed that bound"],
        );
    }
}

#[test]
fn a_swarm_lists_valid_values_of_existing_options() {
    for (keys, expected) in [
        ("swarm.batch = [1]", "there is no such option"),
        ("swarm.mutant = 1", "give a list of values"),
        ("swarm.nodes = [0]", "a cluster has 1 to 100 nodes"),
        ("ranges.mutant = [1, 2]\nswarm.mutant = [3]", "from 1 to 2"),
    ] {
        let workspace = workspace(|text| format!("{keys}\n{text}"));
        assert_contains(&workspace.expect("hunt system.toml", 2), &[expected]);
    }
}

/// n3 is replaced by the spare, and later returns with an empty disk.
const REPLACE: &str = "membership replace 1s 2s n3 n4";
const SMALL_RUN: &str = "system.toml --nodes 3 --schedule faults.toml --rate 100 --time-limit 3s";

#[test]
fn a_node_is_replaced_and_returns_with_an_empty_disk() {
    let marks = "[[file]]\npath = 'generation-{{ generation }}'\ntemplate = ''\n";
    let workspace = workspace(|text| text + marks);
    workspace.write("faults.toml", &schedule(&[REPLACE, "kill all 1500ms 1800ms"]));
    let (results, _) = workspace.run(SMALL_RUN, 0);
    assert_eq!((results.spares, results.faults.len()), (1, 2));
    let has = |node, generation| {
        let path = format!("store/latest/nodes/{node}/data/generation-{generation}");
        workspace.path(&path).exists()
    };
    assert!(has("n1", 0) && has("n3", 1) && !has("n3", 0));
}

#[test]
fn clients_read_from_a_node_that_has_joined() {
    // The spare runs a cluster of its own, and the commands claim that it has joined.
    let membership = "membership = { add = ['touch', '{{ dir }}/joined'], remove = ['rm', '-f', '{{ dir }}/joined'], \
        list = ['sh', '-c', 'echo n1 n2 n3; [ ! -e {{ dir }}/joined ] || echo n4'] }";
    let workspace = workspace(|text| {
        text.replace("membership = {}", membership)
            .replace("election-safety = true", "")
            .replace(
                "versions = \"all-keys\"\nexact-versions = true",
                "versions = \"none\"",
            )
            .replace(
                "(peers if joining else nodes) | each('{id}') | join(',')",
                "id if joining else '1,2,3'",
            )
    });
    workspace.write("faults.toml", &schedule(&["membership join 1s 50s n4"]));
    let run = "system.toml --nodes 3 --schedule faults.toml --rate 100 --keys 2 --read-mode log \
        --time-limit 60s --stop-on-violation";
    let (results, _) = workspace.run(run, 1);
    assert!(results.counterexample.is_some(), "{}", results.reason);
}

#[test]
fn a_new_member_that_serves_wrong_data_is_a_violation() {
    let status =
        r#"command = ["echo", '{"at": 7, "sum": "{{ node == "n4" }}"}'], version = "/at", digest = "/sum""#;
    let keys = format!("leader = false\nclient = {{ driver = 'json-lines', status = {{ {status} }} }}");
    let workspace = workspace(|text| {
        text.replace("majority = true", &keys)
            .replace("election-safety = true", "")
    });
    workspace.write("faults.toml", &schedule(&[REPLACE]));
    let (results, _) = workspace.run(&format!("{SMALL_RUN} --read-mode log"), 1);
    assert_contains(&results.reason, &["n4", "held different data"]);
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_membership_command_that_fails_is_recorded_and_prevents_a_pass() {
    let keys = "start-timeout = '10s'\n\
        membership = { remove = ['sh', '-c', 'echo no such tool; false'], list = ['echo', 'n1 n2 n3'] }";
    let workspace = workspace(|text| text.replace("membership = {}", keys));
    workspace.write("faults.toml", &schedule(&["membership leave 1s 2s n3"]));
    let (results, _) = workspace.run(SMALL_RUN, 3);
    assert_contains(&results.reason, &["removing n3", "no such tool"]);
    let log = fs::read_to_string(workspace.path("store/latest/membership.log")).unwrap();
    assert_contains(&log, &["no such tool"]);
}

#[test]
fn doctor_tries_the_command_that_lists_the_members() {
    let table = "membership = { remove = ['true'], list = ['echo', 'n1 n2'] }";
    let workspace = workspace(|text| text.replace("membership = {}", table));
    let output = workspace.expect("doctor system.toml --json", 5);
    assert_contains(&output, &["n1 lists only n1"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn a_server_that_fills_the_fault_injecting_disk_has_not_crashed() {
    let fills = "[[process]]\ncommand = ['sh', '-c', 'sleep 2; truncate -s 5G big']\n";
    let workspace = workspace(|text| text + fills);
    workspace.write("faults.toml", &schedule(&["power one 1s 1100ms n1"]));
    let (results, _) = workspace.run(SMALL_RUN, 4);
    assert_contains(&results.reason, &["filled its fault-injecting disk"]);
    assert_eq!(results.error_of_system(), None);
}

#[test]
fn an_incomplete_membership_table_is_rejected() {
    for (table, expected) in [
        ("{ list = ['true'] }", "give both `remove` and `list`"),
        (
            "{ list = ['true'], remove = ['{{ membr }}'] }",
            "unknown variable `membr`",
        ),
        ("{}\nclient = { driver = 'resp' }", "cannot change members"),
    ] {
        let workspace = workspace(|text| {
            let node = &text[..text.find("[[read-mode]]").unwrap()];
            node.replace("membership = {}", &format!("membership = {table}"))
                + "[[read-mode]]\nname = 'primary'"
        });
        assert_contains(&workspace.expect("run system.toml", 2), &[expected]);
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn only_the_declared_exit_of_a_joining_server_is_no_crash() {
    let exits_once = "[[process]]\nif = 'joining'\nready.log = 'is up'\n\
        command = ['sh', '-c', '[ -e started ] || { touch started; exit 7; }; echo is up; exec sleep 600']\n";
    for (table, code) in [("{ exit-status = 7 }", 0), ("{}", 4)] {
        let workspace =
            workspace(|text| text.replace("membership = {}", &format!("membership = {table}")) + exits_once);
        workspace.write("faults.toml", &schedule(&["membership join 1s 2s n4"]));
        let output = workspace.expect(&format!("run {SMALL_RUN} --stop-on-violation"), code);
        assert_contains(&output, &["n4", " 7"]);
        assert_eq!(output.contains("hint: `sh` was joining"), code == 4, "{output}");
    }
}
