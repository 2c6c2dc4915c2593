//! Systems that are described by a system file.

use std::fs;

use crate::support::{Workspace, assert_contains, repository, schedule};

/// A workspace with a copy of a directory of `examples`.
fn example(name: &str) -> Workspace {
    let workspace = Workspace::new();
    for file in ["system.toml", "node.py"] {
        fs::copy(repository("examples").join(name).join(file), workspace.path(file)).unwrap();
    }
    workspace
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn the_primary_copy_example_loses_writes_unless_it_syncs() {
    let workspace = example("primary-copy");
    let kills = fs::read_to_string(repository("examples/primary-copy/kill-primary.toml")).unwrap();
    workspace.write("faults.toml", &kills);
    let options = "system.toml --schedule faults.toml --time-limit 10s";
    assert_contains(&workspace.run(options, 1).1, &["primary-copy, 3 nodes"]);
    // A replica also restarts while the primary is down, so it cannot fetch its state.
    workspace.write(
        "faults.toml",
        &(schedule(&["terminate named 3s 3300ms n2"]) + &kills),
    );
    workspace.run(&format!("{options} --option sync=yes"), 0);
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_run_is_reproduced_after_its_program_was_deleted() {
    let workspace = example("primary-copy");
    let kills = fs::read_to_string(repository("examples/primary-copy/kill-primary.toml")).unwrap();
    workspace.write("faults.toml", &kills);
    workspace.run("system.toml --schedule faults.toml --time-limit 10s", 1);
    for file in ["system.toml", "node.py", "faults.toml"] {
        fs::remove_file(workspace.path(file)).unwrap();
    }
    assert_contains(
        &workspace.expect("repro store/latest --runs 1", 1),
        &["`command` executes:", "1 of 1 run reproduced a violation"],
    );
}

/// Its versions are per key, and replicas apply writes to different keys in different orders.
#[test]
#[ignore = "needs Python; run make test-systems"]
fn the_quorum_example_passes_with_and_without_versions() {
    let workspace = example("quorum");
    let options = "system.toml --nemesis partition --time-limit 8s --rate 100";
    workspace.run(options, 0);
    let program = workspace
        .read("node.py")
        .replace("\"version\": version", "\"version\": 0");
    let program = program.replace("\"version\": new[0]", "\"version\": 0");
    workspace.write("node.py", &program.replace("version=version", "version=0"));
    workspace.write(
        "system.toml",
        &workspace.read("system.toml").replace("per-key", "none"),
    );
    workspace.run(&format!("{options} --read-mode atomic"), 0);
}

#[test]
fn a_node_that_exits_at_startup_is_reported_with_its_output() {
    let workspace = Workspace::new();
    let command = "['sh', '-c', 'echo no configuration >&2; exit 1']";
    workspace.write(
        "mine.toml",
        &format!("name = 'mine'\ncommand = {command}\n[[read-mode]]\nname = 'any'"),
    );
    let (results, output) = workspace.run("mine.toml", 4);
    assert_contains(
        &output,
        &[
            "⊘ node crashed  mine, 3 nodes",
            "exited with status 1: no configuration",
        ],
    );
    assert!(
        !output.contains("read mode") && !output.contains("harness error"),
        "{output}"
    );
    assert_eq!(results.ended[0].last_lines, ["no configuration"]);
    assert_contains(
        &workspace.read("store/latest/report.html"),
        &["<h1>Node crashed</h1>"],
    );
}

#[test]
fn invalid_files_and_duplicate_names_are_refused() {
    let workspace = Workspace::new();
    let system = "name = 'mine'\ncommand = ['serve']\n[[read-mode]]\nname = 'any'\n";
    workspace.write("mine.toml", &format!("{system}claim = 'strong'"));
    assert_contains(
        &workspace.expect("run mine.toml", 2),
        &["mine.toml: line 5: unknown"],
    );
    workspace.write("old.toml", system);
    workspace.write("new.toml", system);
    let error = workspace.expect("compare --systems old.toml,new.toml", 2);
    assert_contains(&error, &["give one of them another name"]);
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn protocol_errors_are_reported_before_the_load() {
    let node = r#"
import json, socketserver, sys
class Client(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            request = json.loads(line)
            answer = {
                "status": {"type": "status_ok", "role": sys.argv[2], "term": 1, "committed": 0, "applied": 0, "last": 0},
                "read": {"type": "error", "code": 20},
                "write": {"type": "write_ok"},
            }[request["body"]["type"]]
            answer["in_reply_to"] = request["body"]["msg_id"]
            self.wfile.write(json.dumps({"src": "n1", "dest": "c1", "body": answer}).encode() + b"\n")
host, port = sys.argv[1].split(":")
socketserver.ThreadingTCPServer((host, int(port)), Client).serve_forever()
"#;
    let workspace = Workspace::new();
    workspace.write("node.py", node);
    let system = "name = 'mine'\ncommand = ['python3', '{folder}/node.py', '{client}', '{role}']\n\
                  start-timeout = '5s'\noptions.role = 'leader'\n[[read-mode]]\nname = 'any'";
    workspace.write("mine.toml", system);
    let (_, output) = workspace.run("mine.toml --nodes 1", 4);
    assert_contains(&output, &["a write returned", "lacks the field `version`"]);
    let (_, output) = workspace.run("mine.toml --nodes 1 --option role=follower", 4);
    assert_contains(&output, &["n1 reports the role follower"]);
}

/// A node that knows reads and writes, and ends if it is asked anything before its cluster was formed.
const NODE: &str = r#"
import json, os, socketserver, sys
address, formed = sys.argv[1:]
registers = {}
class Client(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            if not os.path.exists(formed):
                print("asked too early", file=sys.stderr, flush=True)
                os._exit(9)
            body = json.loads(line)["body"]
            answer = {"type": "error", "code": 10, "text": "not known"}
            if body["type"] == "write":
                registers[body["key"]] = body["value"]
                answer = {"type": "write_ok", "version": 0}
            if body["type"] == "read":
                answer = {"type": "read_ok", "value": registers.get(body["key"]), "version": 0}
            answer["in_reply_to"] = body["msg_id"]
            self.wfile.write(json.dumps({"src": "n1", "dest": "c1", "body": answer}).encode() + b"\n")
host, port = address.split(":")
socketserver.ThreadingTCPServer((host, int(port)), Client).serve_forever()
"#;

const SYSTEM: &str = r#"
name = "mine"
command = ["python3", "{folder}/node.py", "{client}", "{folder}/formed"]
after-start = ["sh", "{folder}/join.sh", "{clients}", "{folder}/formed"]
leader = false
versions = "none"

[[read-mode]]
name = "any"
claim = "linearizable"
"#;

#[test]
#[ignore = "needs Python; run make test-systems"]
fn after_start_runs_before_any_request_and_missing_operations_are_left_out() {
    let workspace = Workspace::new();
    workspace.write("node.py", NODE);
    workspace.write("system.toml", SYSTEM);
    let run = |join: &str, options: &str, code| {
        workspace.write("join.sh", join);
        workspace
            .run(&format!("system.toml --nodes 1 --time-limit 2s {options}"), code)
            .1
    };
    let output = run("echo \"$1\"; sleep 0.3; touch \"$2\"", "", 0);
    assert_eq!(
        workspace.read("store/latest/after-start.log"),
        "n1=10.77.0.1:7000\n"
    );
    assert!(
        output.contains("the system has no cas") && !output.contains("leader"),
        "{output}"
    );
    // Without cas, only reads would be left.
    assert_contains(
        &run("true", "--mix read=1,cas=1", 4),
        &["where cas_ok is expected"],
    );
    let output = run("echo no quorum >&2; exit 3", "", 4);
    assert_contains(&output, &["exit status: 3", "no quorum", "after-start.log"]);
}
