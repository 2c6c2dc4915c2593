//! A server that repeats a secret wherever it can.

use std::fs;
use std::path::Path;

use crate::support::{Workspace, assert_contains, finish};

/// It has digits, and characters that a regular expression escapes.
const TOKEN: &str = "swordfish-42.marlin+7";
/// The words that remain of it if it is truncated, normalized or escaped before it is masked.
const PARTS: [&str; 2] = ["swordfish", "marlin"];

const SYSTEM: &str = r#"
name = "mine"
nodes = 1
failover = false
forbidden-logs = ["denied"]
version-command = ["echo", "1.0", "{{ secret('TOKEN') }}"]
read-mode = [{ name = "read", claim = "linearizable" }]

[[process]]
command = ["python3", "-uS", "{{ dir }}/server.py", "{{ secret('TOKEN') }}"]
ready = { port = 8080 }

[client]
driver = "http"
port = 8080
read = { get = "/{{ key }}?{{ secret('TOKEN') }}", missing = 404 }
write = { put = "/{{ key }}/{{ value }}" }
"#;

/// Each padding places the secret across a limit on the length of a message.
const SERVER: &str = r#"
import http.server, os, sys

token, values, requests = sys.argv[1], {}, 0
print("started as", sys.argv)
with open("data", "w") as data:
    data.write(token)

class Handler(http.server.BaseHTTPRequestHandler):
    def respond(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body.encode())

    def do_GET(self):
        value = values.get(self.path[1:].split("?")[0])
        self.respond(404 if value is None else 200, value or "")

    def do_PUT(self):
        global requests
        requests += 1
        if requests == 30:
            for limit in (4000, 4096):
                print("denied ".ljust(limit - 10, ".") + token)
        if requests == 40:
            print("panic: the server rejected", token, file=sys.stderr)
            os._exit(7)
        if requests in (31, 32):
            return self.respond(500, "bad token ".ljust(290 if requests == 31 else 0, ".") + token)
        key, value = self.path[1:].split("/")
        values[key] = value
        self.respond(200, "")

http.server.HTTPServer(("", 8080), Handler).serve_forever()
"#;

#[track_caller]
fn assert_masked(name: &str, text: &str) {
    let line = text
        .lines()
        .find(|line| PARTS.iter().any(|part| line.contains(part)));
    assert_eq!(line, None, "in {name}");
}

fn assert_files_masked(directory: &Path) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            assert_files_masked(&path);
        } else {
            let bytes = fs::read(&path).unwrap();
            assert_masked(&path.to_string_lossy(), &String::from_utf8_lossy(&bytes));
        }
    }
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn no_part_of_a_secret_is_printed_or_stored() {
    let workspace = Workspace::new();
    workspace.write("system.toml", SYSTEM);
    workspace.write("server.py", SERVER);
    let output_of = |line: &str, code: i32| {
        let output = finish(workspace.command(line).env("TOKEN", TOKEN).spawn().unwrap(), code);
        assert_masked(line, &output);
        output
    };

    let doctor = output_of("doctor system.toml", 0);
    assert_contains(&doctor, &["server.py '[secret]'", "?[secret]"]);

    let run = output_of("run system.toml --seed 1 --rate 50 --time-limit 8s", 1);
    assert_contains(
        &run,
        &["panic: the server rejected [secret]", "expected-exits = "],
    );
    assert_files_masked(&workspace.path("store/latest"));
    let read = |name: &str| workspace.read(&format!("store/latest/{name}"));
    assert_contains(&read("results.json"), &["1.0 [secret]", "...[secret]"]);
    assert_contains(
        &read("nodes/n1/stdout.log"),
        &["started as", &"*".repeat(TOKEN.len())],
    );
    assert_contains(&output_of("logs store/latest", 0), &["bad token [secret]"]);
}
