//! Runs of systems that somebody else has written and installed. Where one is not installed its test is skipped, and says
//! so.

use std::fs;
use std::path::Path;

use splitbrain_reports::results::{ClaimVerdict, Results};
use splitbrain_systems::systems;

use crate::support::{self, has_python, said, skipped};

/// Whether it can be run here.
fn is_installed(name: &str) -> bool {
    let system = systems().iter().find(|system| system.name() == name).unwrap();
    if let Some(missing) = system.missing(None) {
        skipped(missing.problem);
        return false;
    }
    true
}

/// Plays faults against a system. Its claims must hold, and every fault must be proven: a foreign system may well have bugs,
/// but none that shows in some seconds.
fn keeps_its_claims(system: &str, more: &[&str]) -> Results {
    let store = tempfile::tempdir().unwrap();
    let place = store.path().to_str().unwrap();
    let run = [
        "run", "--system", system, "--nodes", "3", "--seed", "5", "--store", place,
    ];
    let output = support::output(&[&run[..], more].concat());
    let text =
        fs::read(store.path().join("latest/results.json")).unwrap_or_else(|_| panic!("{}", said(&output)));
    let results: Results = serde_json::from_slice(&text).unwrap();
    for claim in &results.claims {
        assert_eq!(claim.verdict, ClaimVerdict::Valid, "{}", said(&output));
    }
    assert!(results.ops.ok > 100, "{}", said(&output));
    assert!(!results.faults.is_empty());
    for fault in &results.faults {
        assert!(fault.proven, "{fault:?}");
    }
    results
}

#[test]
fn etcd_keeps_its_claims_under_faults() {
    if is_installed("etcd") {
        keeps_its_claims("etcd", &["--nemesis", "partition,kill", "--time-limit", "15s"]);
    }
}

/// Far apart, so that none targets a server while it joins a leader: releases before 3.8.5 may lose writes then (ZOOKEEPER-4643).
#[test]
fn zookeeper_keeps_its_claims_under_faults() {
    if is_installed("zookeeper") {
        keeps_its_claims(
            "zookeeper",
            &[
                "--nemesis",
                "partition,kill",
                "--fault-gap",
                "4s-5s",
                "--time-limit",
                "20s",
            ],
        );
    }
}

/// Neither syncs the folders that it makes: where only synced names were left, all data would be gone, and they accused of it.
#[test]
fn a_power_failure_leaves_etcd_what_linux_would() {
    if is_installed("etcd") && support::disks_can_fail() {
        keeps_its_claims("etcd", &["--nemesis", "power", "--time-limit", "15s"]);
    }
}

#[test]
fn clocks_that_cannot_be_bent_are_not_pretended_to_be() {
    let output = support::output(&["run", "--system", "etcd", "--nemesis", "clock"]);
    assert_eq!(output.status.code(), Some(2), "{}", said(&output));
    assert!(
        said(&output).contains("libfaketime has no effect"),
        "{}",
        said(&output)
    );
}

/// What befalls a copy while the primary is down: it starts again, and cannot fetch what it had.
const COPY_STARTS_ALONE: &str = r#"
[[fault]]
kind = "terminate"
variant = "named"
nodes = ["n2"]
start = "3000ms"
stop = "3300ms"
"#;

/// A run of the example of a system that a file describes, under kills of its primary and the faults of `others`.
fn run_example(others: &str, more: &[&str]) -> std::process::Output {
    let store = tempfile::tempdir().unwrap();
    let example = |file| format!("{}/../examples/primary-copy/{file}", env!("CARGO_MANIFEST_DIR"));
    let (system, schedule) = (example("system.toml"), store.path().join("kills.toml"));
    let kills = fs::read_to_string(example("kill-primary.toml")).unwrap();
    fs::write(&schedule, kills + others).unwrap();
    let schedule = schedule.to_str().unwrap();
    let place = store.path().to_str().unwrap();
    let run = [
        "run",
        "--system",
        &system,
        "--schedule",
        schedule,
        "--time-limit",
        "10s",
        "--nodes",
        "3",
        "--store",
        place,
    ];
    support::output(&[&run[..], more].concat())
}

#[test]
fn a_system_that_a_file_describes_is_started_loaded_and_judged() {
    if !has_python() {
        return;
    }
    let loses_writes = run_example("", &[]);
    assert_eq!(loses_writes.status.code(), Some(1), "{}", said(&loses_writes));
    assert!(
        said(&loses_writes).contains("primary-copy, 3 nodes"),
        "{}",
        said(&loses_writes)
    );
    let keeps_them = run_example(COPY_STARTS_ALONE, &["--option", "sync=yes"]);
    assert_eq!(keeps_them.status.code(), Some(0), "{}", said(&keeps_them));
}

/// Each of its registers has a count of its own, and the order of writes to two of them differs from node to node: neither is
/// held against it. Nor is it where its numbers mean nothing, and it says so.
#[test]
fn a_correct_store_without_one_count_of_its_writes_is_not_accused() {
    if !has_python() {
        return;
    }
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/quorum");
    let folder = tempfile::tempdir().unwrap();
    let read = |file: &str| fs::read_to_string(example.join(file)).unwrap();
    let write = |file: &str, text: String| fs::write(folder.path().join(file), text).unwrap();
    let run = |more: &[&str]| {
        let file = folder.path().join("system.toml");
        let store = folder.path().join("store");
        let run = "run --nodes 3 --nemesis partition --time-limit 10s --seed 3";
        let mut args: Vec<&str> = run.split(' ').collect();
        args.extend([
            "--system",
            file.to_str().unwrap(),
            "--store",
            store.to_str().unwrap(),
        ]);
        let found = support::output(&[&args[..], more].concat());
        assert_eq!(found.status.code(), Some(0), "{}", said(&found));
    };
    write("node.py", read("node.py"));
    write("system.toml", read("system.toml"));
    run(&[]);
    let silent = read("node.py").replace("\"version\": version", "\"version\": 0");
    let silent = silent.replace("\"version\": new[0]", "\"version\": 0");
    write("node.py", silent.replace("version=version", "version=0"));
    write("system.toml", read("system.toml").replace("per-key", "none"));
    run(&["--read-mode", "atomic"]);
}

/// A run of an example, `primary-copy/node.py`, whose program begins with these lines.
fn run_ending(example: &str, lines: &str) -> (std::process::Output, Results) {
    let example = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../examples")
        .join(example);
    let folder = tempfile::tempdir().unwrap();
    let program = fs::read_to_string(&example).unwrap();
    let name = example.file_name().unwrap();
    fs::write(folder.path().join(name), format!("{lines}\n{program}")).unwrap();
    fs::copy(
        example.with_file_name("system.toml"),
        folder.path().join("system.toml"),
    )
    .unwrap();
    let (file, store) = (folder.path().join("system.toml"), folder.path().join("store"));
    let run = "run --nodes 3 --time-limit 4s --system";
    let mut args: Vec<&str> = run.split(' ').collect();
    args.extend([file.to_str().unwrap(), "--store", store.to_str().unwrap()]);
    let output = support::output(&args);
    let text = fs::read(store.join("latest/results.json")).unwrap();
    let page = fs::read_to_string(store.join("latest/report.html")).unwrap();
    assert!(page.contains("<h1>Node crashed</h1>"), "{}", said(&output));
    (output, serde_json::from_slice(&text).unwrap())
}

#[test]
fn a_system_that_ends_by_itself_is_told_so_with_its_last_words() {
    if !has_python() {
        return;
    }
    let at_once = "raise SystemExit('no configuration')";
    let (output, results) = run_ending("primary-copy/node.py", at_once);
    assert_eq!(output.status.code(), Some(4), "{}", said(&output));
    let text = said(&output);
    assert!(text.contains("⊘ node crashed  primary-copy, 3 nodes"), "{text}");
    assert!(text.contains("exited with status 1: no configuration"), "{text}");
    assert!(
        !text.contains("read mode") && !text.contains("harness error"),
        "{text}"
    );
    assert_eq!(results.ended[0].last_lines, ["no configuration"]);
    // One that ends under load has been judged until then.
    let later = "import os, sys, threading\n\
                 def end():\n    print('out of ids', file=sys.stderr, flush=True)\n    os._exit(7)\n\
                 if sys.argv[1] == 'n2': threading.Timer(2.5, end).start()";
    let (output, results) = run_ending("primary-copy/node.py", later);
    assert_eq!(output.status.code(), Some(4), "{}", said(&output));
    assert_eq!(results.ended.len(), 1, "{}", said(&output));
    assert_eq!(results.reason, "n2: python3 exited with status 7: out of ids");
    assert!(
        results.ops.ok > 100 && said(&output).contains("read mode"),
        "{}",
        said(&output)
    );
}

/// Not its host, which could only say that it ended.
#[test]
fn a_program_written_for_maelstrom_has_the_last_word() {
    if !has_python() {
        return;
    }
    let (output, results) = run_ending("maelstrom/lin_kv.py", "raise SystemExit('no configuration')");
    assert_eq!(output.status.code(), Some(4), "{}", said(&output));
    let last = results.ended.iter().map(|node| node.last_lines.join(" "));
    assert!(
        last.eq(results.ended.iter().map(|_| "no configuration")),
        "{}",
        said(&output)
    );
}

#[test]
fn a_file_that_describes_no_system_is_refused_by_its_name() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("mine.toml");
    fs::write(
        &file,
        "name = \"mine\"\ncommand = [\"serve\"]\n[[read-mode]]\nname = \"any\"\nclaim = \"strong\"",
    )
    .unwrap();
    let output = support::output(&["run", "--system", file.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(2), "{}", said(&output));
    assert!(said(&output).contains("mine.toml: unknown"), "{}", said(&output));
}

/// The one that counted would have been tested under both names.
#[test]
fn two_files_that_describe_systems_of_one_name_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let text =
        "name = \"mine\"\ncommand = [\"serve\"]\n[[read-mode]]\nname = \"any\"\nclaim = \"linearizable\"";
    let files = ["old.toml", "new.toml"].map(|name| folder.path().join(name));
    files.iter().for_each(|file| fs::write(file, text).unwrap());
    let both = files.map(|file| file.display().to_string()).join(",");
    let output = support::output(&["compare", "--systems", &both]);
    assert_eq!(output.status.code(), Some(2), "{}", said(&output));
    assert!(
        said(&output).contains("give one of them another name"),
        "{}",
        said(&output)
    );
}

/// What an adapter answers wrongly is told before the load, by a node in a few lines of Python.
#[test]
fn a_node_that_answers_wrongly_is_told_what_does_not_fit() {
    if !has_python() {
        return;
    }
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
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("node.py"), node).unwrap();
    let file = folder.path().join("mine.toml");
    let text = "name = \"mine\"\ncommand = [\"python3\", \"{folder}/node.py\", \"{client}\", \"{role}\"]\n\
                options.role = \"leader\"\n[[read-mode]]\nname = \"any\"\nclaim = \"linearizable\"";
    fs::write(&file, text).unwrap();
    let store = folder.path().join("store");
    let run = |more: &[&str]| {
        let run = [
            "run",
            "--system",
            file.to_str().unwrap(),
            "--nodes",
            "1",
            "--store",
            store.to_str().unwrap(),
        ];
        said(&support::output(&[&run[..], more].concat()))
    };
    let misfit = run(&[]);
    assert!(
        misfit.contains("a write returned") && misfit.contains("lacks the field `version`"),
        "{misfit}"
    );
    let leaderless = run(&["--option", "role=follower"]);
    assert!(
        leaderless.contains("n1 reports the role follower"),
        "{leaderless}"
    );
}

/// Where n1 alone has the registers and all ask it, every answer is the newest. Where each answers reads by what it has heard, it is
/// not.
#[test]
fn a_program_written_for_maelstrom_runs_unchanged_and_is_judged() {
    if !has_python() {
        return;
    }
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/maelstrom");
    let folder = tempfile::tempdir().unwrap();
    let program = fs::read_to_string(examples.join("lin_kv.py")).unwrap();
    // Then the others answer reads by what they have themselves, which is nothing.
    let stale = program.replace(
        "elif me == \"n1\":",
        "elif me == \"n1\" or body[\"type\"] == \"read\":",
    );
    assert_ne!(stale, program);
    fs::copy(examples.join("system.toml"), folder.path().join("system.toml")).unwrap();
    for (program, code, told) in [
        (program, 0, "the claim held"),
        (stale, 1, "read is not linearizable"),
    ] {
        fs::write(folder.path().join("lin_kv.py"), program).unwrap();
        let (system, store) = (folder.path().join("system.toml"), folder.path().join("store"));
        let output = support::output(&[
            "run",
            system.to_str().unwrap(),
            "--nodes",
            "3",
            "--nemesis",
            "partition,pause",
            "--time-limit",
            "10s",
            "--store",
            store.to_str().unwrap(),
        ]);
        assert_eq!(output.status.code(), Some(code), "{}", said(&output));
        assert!(said(&output).contains(told), "{}", said(&output));
        // Nobody knows who leads.
        let has_roles = ["leading", "following", "a follower"].map(|role| said(&output).contains(role));
        assert_eq!(has_roles, [false; 3], "{}", said(&output));
    }
}
