//! Programs for Maelstrom that ask its services.

use std::fs;
use std::path::Path;

use crate::support::{self, has_python, said};

/// Runs a system and expects this exit code, and this text.
fn expect(system: &str, options: &str, (code, told): (i32, &str)) {
    let store = tempfile::tempdir().unwrap();
    let run = [
        "run",
        system,
        "--nodes",
        "3",
        "--time-limit",
        "5s",
        "--store",
        store.path().to_str().unwrap(),
    ];
    let options: Vec<&str> = run.into_iter().chain(options.split(' ')).collect();
    let output = support::output(&options);
    assert_eq!(output.status.code(), Some(code), "{}", said(&output));
    assert!(said(&output).contains(told), "{}", said(&output));
}

/// The total outlives its nodes, since it is in none of them.
#[test]
fn a_counter_in_a_service_comes_to_the_right_total() {
    if has_python() {
        let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/maelstrom/counter.toml");
        expect(example.to_str().unwrap(), "--nemesis kill", (0, "the claim held"));
    }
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
fn who_takes_another_service_for_linearizable_is_caught() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("proxy.py"), PROXY).unwrap();
    let file = folder.path().join("proxy.toml");
    let system = "name = \"proxy\"\nprotocol = \"maelstrom\"\noptions.service = \"lin-kv\"\n\
                  command = [\"python3\", \"{folder}/proxy.py\", \"{service}\"]";
    fs::write(&file, system).unwrap();
    for (options, expected) in [
        ("--nemesis partition,pause", (0, "the claim held")),
        ("--option service=seq-kv", (1, "read is not linearizable")),
        // With this seed one replica had not heard of the cas when the next came to it.
        (
            "--option service=lww-kv --claim legal --seed 2",
            (0, "the claim held"),
        ),
    ] {
        expect(file.to_str().unwrap(), options, expected);
    }
}
