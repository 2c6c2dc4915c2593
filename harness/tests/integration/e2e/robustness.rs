//! Systems and files that strain the harness: awkward names, hostile output, huge logs and oversized input.

use std::fs;
use std::process::Output;

use crate::support::{self, Store, said};
use serde_json::Value;

/// An id service that always returns the same id, which contains markup and a terminal escape. It first writes 3 MiB to its
/// log and to its data directory.
const NODE: &str = r#"
import json, os, socketserver, sys
address, data = sys.argv[1:]
os.makedirs(data, exist_ok=True)
open(data + "/table", "wb").write(b"\0\1" * (3 << 19))
print("first line\n" + "noise\n" * (1 << 19) + "last line", flush=True)
class Client(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            request = json.loads(line)["body"]
            body = {"type": "error", "code": 10, "text": "not supported"}
            if request["type"] == "generate":
                body = {"type": "generate_ok", "id": "<b>`\x1b]0;title\x07\ufffe"}
            body["in_reply_to"] = request["msg_id"]
            self.wfile.write(json.dumps({"src": "n1", "dest": "c1", "body": body}).encode() + b"\n")
host, port = address.split(":")
socketserver.ThreadingTCPServer((host, int(port)), Client).serve_forever()
"#;

/// It has the name of a bundled system.
const SYSTEM: &str = r#"
name = "gossip"
command = ["python3", "{dir}/node.py", "{client}", "{data}"]
version-command = ["echo", "ids 4.5.6"]
leader = false
versions = "none"
workloads = ["unique-ids", "broadcast"]

[[read-mode]]
name = "mine"
"#;

struct Workspace(Store);

impl Workspace {
    fn new() -> Self {
        let workspace = Self(Store::new());
        workspace.write("node.py", NODE);
        workspace.write("mine.toml", SYSTEM);
        workspace
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    fn run(&self, line: &str, code: i32) -> Output {
        let output = support::splitbrain(&line.split(' ').collect::<Vec<_>>())
            .current_dir(&self.0)
            .env("CLICOLOR_FORCE", "1")
            .env("SPLITBRAIN_MAX_LOG_MIB", "1")
            .env("SPLITBRAIN_MAX_DATA_MIB", "1")
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {}", said(&output));
        output
    }
}

const RUN: &str = "run mine.toml --nodes 1 --rate 50 --time-limit 1s";

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_run_caps_logs_and_data_and_says_so() {
    let workspace = Workspace::new();
    let summary = said(&workspace.run(RUN, 1));
    for note in [
        "n1/stdout.log",
        "SPLITBRAIN_MAX_LOG_MIB",
        "SPLITBRAIN_MAX_DATA_MIB",
    ] {
        assert!(summary.contains(note), "{summary}");
    }
    let log = workspace.read("store/latest/nodes/n1/stdout.log");
    assert!(log.starts_with("first line\n") && log.ends_with("last line\n"));
    assert!(log.len() < (1 << 20) + 100);
    let dropped = workspace.read("store/latest/nodes/n1/dropped.txt");
    assert!(dropped.starts_with("removed data/table"), "{dropped}");
    let report = workspace.read("store/latest/report.html");
    assert!(report.contains("<a href=\"nodes/n1/stdout.log\">"));
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_bug_report_is_complete_and_values_stay_text_everywhere() {
    let workspace = Workspace::new();
    let terminal = said(&workspace.run(&format!("{RUN} --junit junit.xml"), 1));
    workspace.run("repro store/latest --runs 1 --store elsewhere", 1);
    workspace.write("node.py", "fixed since");
    workspace.run("report --bug store/latest --include node.py", 0);
    let report = workspace.read("store/latest/bug-report.md");
    for part in [
        "# gossip 4.5.6: \"\\<b\\>\\`",
        "no id is",
        "reproduced in 1 of 1 run",
        "### `system.toml`\n\n```toml\nname = \"gossip\"",
        "### `node.py`\n\n```py\n\nimport json",
    ] {
        assert!(report.contains(part), "{part} is not in\n{report}");
    }
    assert!(!report.contains(workspace.0.path().to_str().unwrap()), "{report}");
    for text in [terminal, report, workspace.read("junit.xml")] {
        assert!(
            text.contains("\\u0007\\") && !text.contains(['\x07', '\u{fffe}']),
            "{text}"
        );
    }
}

#[test]
fn a_campaign_plans_both_a_file_and_its_bundled_namesake() {
    for (systems, expected) in [
        ("'mine.toml', 'gossip'", &["gossip.toml", "gossip"][..]),
        ("'gossip', 'mine.toml'", &["gossip", "gossip.toml"]),
        // Its failure signatures do not change.
        ("'mine.toml'", &["gossip"]),
    ] {
        let workspace = Workspace::new();
        let campaign = format!("name = 'c'\n[[matrix]]\nsystems = [{systems}]\nworkloads = ['broadcast']");
        workspace.write("c.toml", &campaign);
        workspace.run("campaign plan c.toml -o out", 0);
        let plan = workspace.read("out/plan.jsonl");
        let units: Vec<Value> = plan.lines().skip(1).map(|line| line.parse().unwrap()).collect();
        assert_eq!(
            units.iter().map(|unit| &unit["system"]).collect::<Vec<_>>(),
            expected
        );
        let of_file = units
            .iter()
            .filter(|unit| unit["arguments"].to_string().contains("mine.toml"));
        assert_eq!(of_file.count(), 1, "{plan}");
    }
}

#[test]
fn oversized_files_are_refused_with_the_limit() {
    let workspace = Workspace::new();
    // A sparse file that no reader could hold in memory.
    let huge = fs::File::create(workspace.0.path().join("huge.toml")).unwrap();
    huge.set_len(1 << 40).unwrap();
    let list = format!("[{}]", "3,".repeat(5000));
    let product = format!("name = 'c'\n[[matrix]]\nsystems = ['raft']\nnodes = {list}\nobservers = {list}");
    workspace.write("product.toml", &product);
    workspace.write("deep.toml", &format!("{}a = 1", "a.".repeat(50_000)));
    for (line, expected) in [
        ("run huge.toml", "limit of 1 MiB"),
        ("run --config huge.toml", "limit of 1 MiB"),
        ("run --schedule huge.toml", "limit of 16 MiB"),
        ("campaign plan huge.toml -o out", "limit of 1 MiB"),
        ("campaign plan product.toml -o out", "25000000 units"),
        ("run deep.toml", "deep.toml"),
        ("run --schedule deep.toml", "deep.toml"),
        ("campaign plan deep.toml -o out", "deep.toml"),
    ] {
        let error = said(&workspace.run(line, 2));
        assert!(error.contains(expected), "{line}: {error:.500}");
    }
}
