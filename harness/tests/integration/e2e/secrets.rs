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

/// No template declares its secrets. Its node prints them, writes them into its data, and prints their checksum.
fn with_undeclared_secrets() -> Workspace {
    let workspace = Workspace::new();
    let system = r#"
        name = "mine"
        nodes = 1
        options.api_token = ""
        test = [{ name = "fails", command = ["sh", "-c", "sleep 1; exit 1"] }]

        [[process]]
        command = ["sh", "{{ dir }}/start.sh", "postgres://app:swordfish%401@n1/db", "{{ api_token }}"]
        env = { PGPASSWORD = "postgres" }"#;
    let script = r#"
        . "$(dirname "$0")/prod.env"
        echo "user $PGPASSWORD: $1 $2 $DB_SECRET $HOST_TOKEN" | tee data
        echo "$1 $2 $DB_SECRET" | cksum
        exec sleep 600"#;
    fs::create_dir(workspace.path("app")).unwrap();
    workspace.write("app/system.toml", system);
    workspace.write("app/start.sh", script);
    workspace.write("app/prod.env", "export DB_SECRET=swordfish-2\n");
    workspace
}

#[test]
fn undeclared_secrets_are_masked_and_a_reproduction_gets_them_again() {
    let workspace = with_undeclared_secrets();
    let output_of = |line: &str, supplied: &[(&str, &str)], code: i32| {
        let mut command = workspace.command(line);
        command.env("HOST_TOKEN", "swordfish-4");
        command.envs(
            supplied
                .iter()
                .map(|(name, value)| (format!("SPLITBRAIN_SECRET_{name}"), value)),
        );
        let output = finish(command.spawn().unwrap(), code);
        assert_masked(line, &output);
        output
    };
    let log = |store: &str| workspace.read(&format!("{store}/latest/nodes/n1/stdout.log"));

    output_of(
        "run app/system.toml --option api_token=swordfish-3 --time-limit 1s",
        &[],
        1,
    );
    output_of("report store/latest --bug --include app", &[], 0);
    assert_contains(&log("store"), &["user postgres: postgres://app:****"]);
    let option = [("OPTION_API_TOKEN", "swordfish-3")];
    let error = output_of("repro store/latest", &[], 2);
    assert_contains(&error, &["export SPLITBRAIN_SECRET_OPTION_API_TOKEN=VALUE\n"]);
    output_of("repro store/latest --runs 1 --store here", &option, 1);
    assert_eq!(log("here"), log("store"));
    for store in ["store", "here"] {
        assert_files_masked(&workspace.path(store));
    }

    // As on another machine.
    fs::remove_dir_all(workspace.path("app")).unwrap();
    let names = "DB_SECRET, OPTION_API_TOKEN, PGPASSWORD, URL_PASSWORD\n";
    assert_contains(&output_of("repro store/latest", &[], 2), &[names]);
    let report = workspace.read("store/latest/bug-report.md");
    assert_contains(&report, &["export SPLITBRAIN_SECRET_DB_SECRET=VALUE "]);
    let all = [
        option[0],
        ("DB_SECRET", "swordfish-2"),
        ("PGPASSWORD", "postgres"),
        ("URL_PASSWORD", "swordfish%401"),
    ];
    output_of("repro store/latest --runs 1 --store elsewhere", &all, 1);
    assert_eq!(log("elsewhere"), log("store"));
    assert_files_masked(&workspace.path("elsewhere/latest"));
}
