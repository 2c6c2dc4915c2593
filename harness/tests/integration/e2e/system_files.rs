//! Systems of one's own that have less than others, or need more before they start.

use std::fs;
use std::process::Output;

use crate::support::{self, has_python, said};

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

/// A run of that node, whose cluster is formed by this script; and what the script has printed.
fn run(join: &str, more: &[&str]) -> (Output, String) {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    fs::write(path("node.py"), NODE).unwrap();
    fs::write(path("join.sh"), join).unwrap();
    fs::write(path("system.toml"), SYSTEM).unwrap();
    let (system, store) = (path("system.toml"), path("store"));
    let run = [
        "run",
        system.to_str().unwrap(),
        "--store",
        store.to_str().unwrap(),
    ];
    let options = ["--nodes", "1", "--time-limit", "2s"];
    let output = support::output(&[&run[..], &options, more].concat());
    let printed = fs::read_to_string(store.join("latest/after-start.log")).unwrap_or_default();
    (output, printed)
}

#[test]
fn a_cluster_is_formed_before_it_is_asked_and_not_for_what_it_lacks() {
    if !has_python() {
        return;
    }
    let (output, printed) = run("echo \"$1\"; sleep 0.3; touch \"$2\"", &[]);
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    assert_eq!(printed, "n1=10.77.0.1:7000\n");
    assert!(
        said(&output).contains("the system has no cas"),
        "{}",
        said(&output)
    );
    assert!(!said(&output).contains("leader"), "{}", said(&output));
    // Nothing would be left to ask for but reads.
    let (output, _) = run("touch \"$2\"", &["--mix", "read=1,cas=1"]);
    assert_eq!(output.status.code(), Some(4), "{}", said(&output));
    assert!(
        said(&output).contains("where cas_ok is expected"),
        "{}",
        said(&output)
    );
}

#[test]
fn a_cluster_that_cannot_be_formed_ends_the_run_with_the_reason() {
    if !has_python() {
        return;
    }
    let (output, _) = run("echo no quorum >&2; exit 3", &[]);
    assert_eq!(output.status.code(), Some(4), "{}", said(&output));
    for told in ["exit status: 3", "no quorum", "after-start.log"] {
        assert!(said(&output).contains(told), "{}", said(&output));
    }
}
