//! Virtual clocks: acceleration, and clock faults in programs that know nothing of them.

use serde_json::Value;
use splitbrain::results::{Results, SystemError};

use crate::support::{Workspace, assert_contains};

/// Writes `mine.toml`: the bundled Raft as a user's system, with a shell script as a second process of each node.
fn write_system(workspace: &Workspace, script: &str) {
    let file = format!(
        r#"name = "mine"
        failover = true
        [[process]]
        command = [
          "{}", "node", "--protocol=raft", "--id={{{{ id }}}}", "--data=raft", "--members=1,2,3",
          "{{{{ nodes | each('--peer={{id}}={{ip}}:7001') }}}}", "--client-addr={{{{ ip }}}}:7000",
        ]
        [[process]]
        name = "script"
        command = ["sh", "-c", '''{script}''']
        [[read-mode]]
        name = "read-index"
        "#,
        env!("CARGO_BIN_EXE_splitbrain")
    );
    workspace.write("mine.toml", &file);
}

/// A shell expression for how far the wall clock is ahead of the host's, give or take a second.
const SKEW_MS: &str =
    "$(($(date +%s%3N) - $(sed -n 's/^btime //p' /proc/stat)000 - $(cut -d. -f1 /proc/uptime)000))";

/// A schedule in which the clock of n2 jumps ahead by minutes until `stop`, with further faults.
fn jump(stop: &str, others: &str) -> String {
    let jump = format!(
        r#"{{ kind = "clock", variant = "one-ahead", start = "1s", stop = "{stop}", nodes = ["n2"], seed = 2 }}"#
    );
    format!("wait-for-load = true\nfault = [{jump}, {others}]")
}

fn stored_speed(workspace: &Workspace) -> Value {
    serde_json::from_str::<Value>(&workspace.read("store/latest/test.json")).unwrap()["speed"].take()
}

fn evidence(results: &Results) -> String {
    results
        .faults
        .iter()
        .flat_map(|fault| fault.evidence.clone())
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
fn a_run_at_speed_one_without_clock_faults_is_not_traced() {
    let workspace = Workspace::new();
    write_system(
        &workspace,
        r"grep -q '^TracerPid:.0$' /proc/self/status && exec sleep 1000",
    );
    workspace.run("mine.toml --time-limit 2s", 0);
    assert_eq!(stored_speed(&workspace), Value::Null);
    for speed in ["0", "2.5", "-1", "fast"] {
        assert_contains(
            &workspace.expect(&format!("run --speed {speed}"), 2),
            &["from 1 to 100, or auto"],
        );
    }
}

/// Writes `mine.toml`: nodes that only run a shell script.
#[cfg(target_arch = "x86_64")]
fn write_script(workspace: &Workspace, script: &str) {
    let file = format!(
        r#"name = "mine"
        process = [{{ command = ["sh", "-c", '''{script}'''] }}]
        test = [{{ command = ["sleep", "0.2"], when = "during" }}]"#
    );
    workspace.write("mine.toml", &file);
}

#[test]
#[cfg(target_arch = "x86_64")]
fn only_a_reading_by_the_program_confirms_a_clock_fault() {
    let (workspace, run) = (
        Workspace::new(),
        "mine.toml --schedule faults.toml --time-limit 5s",
    );
    workspace.write("faults.toml", &jump("4s", ""));
    write_script(&workspace, "exec sleep 1000");
    assert_contains(
        &evidence(&workspace.run(run, 3).0),
        &["no process of n2 read its clock"],
    );
    write_script(&workspace, "while sleep 0.1; do date; done");
    let (_, output) = workspace.run(run, 0);
    assert!(!output.contains("io_uring"), "{output}");
}

#[test]
#[cfg(target_arch = "x86_64")]
fn a_refused_io_uring_is_a_limit() {
    let workspace = Workspace::new();
    workspace.write("faults.toml", &jump("4s", ""));
    workspace.write(
        "ring.c",
        "#include <unistd.h>\nint main(void) { syscall(425, 1, 0); }",
    );
    let mut compiler = std::process::Command::new("cc");
    let compiler = compiler
        .arg(workspace.path("ring.c"))
        .arg("-o")
        .arg(workspace.path("ring"));
    assert!(compiler.status().unwrap().success());
    write_script(&workspace, "{{ dir }}/ring; while sleep 0.1; do date; done");
    let (_, output) = workspace.run("mine.toml --schedule faults.toml --time-limit 5s", 0);
    assert_contains(&output, &["the io_uring code of ring was not tested"]);
}

#[test]
#[cfg(target_arch = "x86_64")]
fn a_node_restarts_on_its_wrong_clock_and_is_healed_later() {
    let (workspace, run) = (
        Workspace::new(),
        "mine.toml --schedule faults.toml --time-limit 10s",
    );
    let kill = |start, stop, jump_stop| {
        let kill = format!(r#"{{ kind = "kill", variant = "all", start = "{start}", stop = "{stop}" }}"#);
        workspace.write("faults.toml", &jump(jump_stop, &kill));
    };
    write_script(
        &workspace,
        &format!("[ {SKEW_MS} -lt 30000 ] || exit 7; while sleep 0.1; do date; done"),
    );
    kill("2s", "2200ms", "9s");
    assert_contains(&workspace.run(run, 4).0.reason, &["n2", "status 7"]);
    // The jump ends while the node is down.
    kill("3s", "6s", "4s");
    workspace.run(run, 0);
}

/// An accelerated run on a busy machine is rightly `unknown`, so these tests run alone.
#[cfg(target_arch = "x86_64")]
mod exclusive {
    use super::*;

    #[test]
    #[ignore = "needs an idle machine; run make test-exhaustive"]
    fn a_correct_system_passes_at_speed_and_a_stale_read_is_found() {
        let workspace = Workspace::new();
        write_system(&workspace, "exec sleep 100000");
        let options = "--speed 4 --rate 60 --time-limit 20s";
        let (results, output) =
            workspace.run(&format!("mine.toml {options} --nemesis partition,kill,pause"), 0);
        assert_contains(
            &output,
            &["speed 4: times and rates are the system's", "--speed 4"],
        );
        assert!(results.load_seconds >= 20.0 && results.faults.len() >= 3);
        assert_eq!(stored_speed(&workspace), 4);

        let stale =
            "raft --read-mode leader-local --consistency linearizable --nemesis partition:isolated-leader";
        let (_, output) = workspace.run(&format!("{stale} {options} --keys 2 --stop-on-violation"), 1);
        assert_contains(&output, &["repeating the run at speed 1"]);
        assert_eq!(stored_speed(&workspace), Value::Null);
    }

    #[test]
    #[ignore = "needs an idle machine; run make test-exhaustive"]
    fn a_crash_is_confirmed_only_if_it_also_happens_at_speed_one() {
        let workspace = Workspace::new();
        // The uptime stays real, so this fails only on an accelerated clock.
        write_system(
            &workspace,
            &format!("while sleep 1; do [ {SKEW_MS} -lt 4000 ] || exit 7; done"),
        );
        let (results, output) = workspace.run("mine.toml --speed 5 --rate 60 --time-limit 8s", 3);
        assert_contains(&output, &["repeating the run at speed 1", "unconfirmed"]);
        assert_contains(
            &results.notes.join("\n"),
            &["this repeats the faster run", "exited with status 7"],
        );
        assert_eq!(stored_speed(&workspace), Value::Null);

        write_system(&workspace, "sleep 2; exit 7");
        let (results, _) = workspace.run("mine.toml --speed 5 --rate 60 --time-limit 4s", 4);
        assert_eq!(
            (results.system_error, stored_speed(&workspace)),
            (Some(SystemError::Crash), Value::Null)
        );
    }

    #[test]
    #[ignore = "needs an idle machine; run make test-exhaustive"]
    fn clock_faults_reach_an_unmodified_program() {
        let workspace = Workspace::with_faults(&["drift one-fast 1s 2s n2", "clock one-ahead 3s 4s n2"]);
        let run = "mine.toml --schedule faults.toml --time-limit 5s";
        write_system(&workspace, "while sleep 0.1; do date; done");
        let (results, _) = workspace.run(run, 0);
        assert_eq!(
            evidence(&results)
                .matches("a process of n2 read the changed clock")
                .count(),
            2
        );

        // This one assumes that the wall clock never jumps.
        workspace.write("faults.toml", &jump("4s", ""));
        write_system(
            &workspace,
            &format!("while sleep 0.1; do [ {SKEW_MS} -lt 30000 ] || exit 7; done"),
        );
        let (results, _) = workspace.run(run, 4);
        assert_contains(&results.reason, &["n2: script exited with status 7"]);
    }

    #[test]
    #[ignore = "needs etcd and /dev/fuse; run make test-systems"]
    fn a_go_server_passes_under_clock_and_disk_faults_at_speed() {
        let options = "etcd --read-mode linearizable --nemesis clock,drift,power --fault-overlap 1 --speed 3 --rate 40 --time-limit 24s";
        let (results, _) = Workspace::new().run(options, 0);
        assert_contains(&evidence(&results), &["read the changed clock"]);
    }
}
