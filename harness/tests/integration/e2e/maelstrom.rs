//! Programs that were written for Maelstrom.

use std::fs;

use crate::support::{Workspace, assert_contains, repository};

/// A workspace with a copy of these files of `examples/maelstrom`.
fn example(files: [&str; 2]) -> Workspace {
    let workspace = Workspace::new();
    for file in files {
        fs::copy(repository("examples/maelstrom").join(file), workspace.path(file)).unwrap();
    }
    workspace
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn the_register_example_passes_until_it_reads_locally() {
    let workspace = example(["system.toml", "lin_kv.py"]);
    let run = |options: &str, code, text| {
        let (_, output) = workspace.run(&format!("system.toml {options}"), code);
        assert_contains(&output, &[text]);
        // Maelstrom's protocol has no roles.
        let roles = ["leading", "following", "a follower"];
        assert!(!roles.iter().any(|role| output.contains(role)), "{output}");
    };
    run("--nemesis partition,pause --time-limit 8s", 0, "the claim held");
    let program = workspace.read("lin_kv.py");
    let local = "elif me == \"n1\" or body[\"type\"] == \"read\":";
    workspace.write("lin_kv.py", &program.replace("elif me == \"n1\":", local));
    run("--keys 5 --time-limit 2s", 1, "the history is not linearizable");
    // The program's last output is reported, not that of the process which hosts it.
    workspace.write("lin_kv.py", "raise SystemExit('no configuration')");
    let (results, output) = workspace.run("system.toml", 4);
    assert_eq!(results.ended[0].last_lines, ["no configuration"], "{output}");
}

/// The total is in a service, so it survives the nodes.
#[test]
#[ignore = "needs Python; run make test-systems"]
fn the_counter_example_passes_under_kills() {
    example(["counter.toml", "counter.py"]).run("counter.toml --nemesis kill --time-limit 5s", 0);
}

/// Every node passes on what it is asked.
const PROXY: &str = r#"
import json, sys
asked = []
def send(src, dest, body):
    print(json.dumps({"src": src, "dest": dest, "body": body}), flush=True)
for line in sys.stdin:
    message = json.loads(line)
    src, me, body = message["src"], message["dest"], message["body"]
    if body["type"] == "init":
        send(me, src, {"type": "init_ok", "in_reply_to": body["msg_id"]})
    elif "in_reply_to" in body:
        client, number = asked[body["in_reply_to"]]
        send(me, client, body | {"in_reply_to": number})
    else:
        asked.append((src, body["msg_id"]))
        send(me, sys.argv[1], body | {"msg_id": len(asked) - 1})
"#;

#[test]
#[ignore = "needs Python; run make test-systems"]
fn only_lin_kv_is_linearizable() {
    let workspace = Workspace::new();
    workspace.write("proxy.py", PROXY);
    let system = "name = 'proxy'\nprotocol = 'maelstrom'\noptions.service = 'lin-kv'\n\
                  command = ['python3', '{folder}/proxy.py', '{service}']";
    workspace.write("proxy.toml", system);
    for (options, code, text) in [
        ("--nemesis partition,pause --time-limit 5s", 0, "the claim held"),
        (
            "--option service=seq-kv --keys 5 --time-limit 3s",
            1,
            "the history is not linearizable",
        ),
    ] {
        assert_contains(&workspace.run(&format!("proxy.toml {options}"), code).1, &[text]);
    }
    // Whether a last-write-wins store also loses a write depends on timing, so only its reads have a fixed verdict.
    let mut run = workspace.run_command(
        "proxy.toml --option service=lww-kv --consistency legal --time-limit 3s --recovery-time 3s",
    );
    run.output().unwrap();
    let reads = &workspace.results().claims[0];
    assert_eq!(
        (reads.claim.as_str(), reads.verdict),
        ("legal", splitbrain::results::ClaimVerdict::Valid)
    );
}

/// Runs `programs/one_store.py` with a flaw, and returns the output.
fn run_store(workload: &str, flaw: &str, code: i32) -> String {
    let workspace = Workspace::new();
    workspace.write("store.py", include_str!("../../programs/one_store.py"));
    let system = format!(
        "name = 'store'\nprotocol = 'maelstrom'\nworkloads = ['{workload}']\n\
         command = ['python3', '{{folder}}/store.py', '{workload}', '{flaw}']"
    );
    workspace.write("store.toml", &system);
    workspace.run("store.toml --time-limit 3s", code).1
}

fn bugs_are_detected(workloads: &[&str]) {
    for workload in workloads {
        run_store(workload, "none", 0);
        run_store(workload, "bug", 1);
    }
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn linearizable_workloads_detect_bugs() {
    bugs_are_detected(&[
        "echo",
        "unique-ids",
        "kafka",
        "txn-list-append",
        "txn-rw-register",
    ]);
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn set_workloads_detect_bugs() {
    bugs_are_detected(&["g-set", "broadcast"]);
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn counter_workloads_detect_bugs() {
    bugs_are_detected(&["g-counter", "pn-counter"]);
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_program_that_exits_or_hangs_does_not_pass() {
    assert_contains(
        &run_store("broadcast", "end", 4),
        &["node crashed", "that was all"],
    );
    assert_contains(
        &run_store("broadcast", "hang", 3),
        &["n3 did not complete the final reads"],
    );
}
