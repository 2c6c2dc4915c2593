//! Virtual clocks: acceleration, and clock faults in programs that know nothing of them.

use serde_json::Value;
use splitbrain::results::{RunResults, SystemError};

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

/// The keys of a fault in which the clock of n2 jumps ahead by minutes, without `stop`.
const JUMP: &str = "kind = 'clock', variant = 'one-ahead', nodes = ['n2'], seed = 2, start = '1s'";

fn stored_speed(workspace: &Workspace) -> Value {
    serde_json::from_str::<Value>(&workspace.read("store/latest/test.json")).unwrap()["speed"].take()
}

fn evidence(results: &RunResults) -> String {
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

/// Each traced call waits for the tracer, so on a busy host a node may need many seconds to start a program. These tests
/// therefore wait for the output of the nodes, instead of giving them a fixed time.
#[cfg(target_arch = "x86_64")]
mod faults {
    use super::*;

    const DATES: &str = "while sleep 0.1; do date; done";

    /// A trigger at the second line with this text, which the node has produced entirely after the trigger was armed.
    fn logged(node: &str, text: &str) -> String {
        format!("{{ event = 'log', on = '{node}', text = '{text}', count = 2, within-ms = 120000 }}")
    }

    /// Runs nodes that only execute a shell script, and are ready at its first line of output.
    fn run(workspace: &Workspace, script: &str, faults: &[String], code: i32) -> (RunResults, String) {
        let file = format!(
            r#"name = "mine"
            process = [{{ command = ["sh", "-c", """{script}"""], ready.log = " " }}]
            test = [{{ command = ["sleep", "0.2"], when = "during" }}]"#
        );
        workspace.write("mine.toml", &file);
        let schedule = format!("wait-for-load = true\nfault = [{{ {} }}]", faults.join(" }, { "));
        workspace.write("faults.toml", &schedule);
        workspace.run("mine.toml --schedule faults.toml --time-limit 5s", code)
    }

    fn jump_until_logged() -> String {
        format!("{JUMP}, stop = '2s', until = {}", logged("n2", " "))
    }

    /// Compiles the body of a C function `main` into the program `name`.
    fn compile(workspace: &Workspace, name: &str, body: &str) {
        let source = format!("#include <time.h>\n#include <unistd.h>\nint main(void) {{ {body} }}");
        workspace.write("main.c", &source);
        let mut compiler = std::process::Command::new("cc");
        compiler.current_dir(&workspace.0).args(["main.c", "-o", name]);
        assert!(compiler.status().unwrap().success());
    }

    #[test]
    fn only_a_reading_by_the_program_confirms_a_clock_fault() {
        let (workspace, jump) = (Workspace::new(), format!("{JUMP}, stop = '2s'"));
        let (results, _) = run(&workspace, "echo is up; exec sleep 1000", &[jump], 3);
        assert_contains(&evidence(&results), &["no process of n2 read its wall clock"]);
        let (_, output) = run(&workspace, DATES, &[jump_until_logged()], 0);
        assert!(!output.contains("io_uring"), "{output}");
    }

    #[test]
    fn a_monotonic_reading_confirms_a_drift_but_no_jump() {
        let workspace = Workspace::new();
        let body = r#"for (struct timespec now;; usleep(50000)) clock_gettime(CLOCK_MONOTONIC, &now), write(1, "has read\n", 9);"#;
        compile(&workspace, "monotonic", body);
        let fault = |kind, variant, node, start: u32| {
            let (times, until) = (
                format!("start = '{start}s', stop = '{start}900ms'"),
                logged(node, "has read"),
            );
            format!("kind = '{kind}', variant = '{variant}', nodes = ['{node}'], {times}, until = {until}")
        };
        let faults = [
            fault("drift", "one-fast", "n1", 1),
            fault("clock", "one-ahead", "n2", 2),
            fault("clock", "one-strobes", "n3", 3),
        ];
        let (results, _) = run(&workspace, "exec {{ dir }}/monotonic", &faults, 3);
        let parts = [
            "a process of n1 read the changed clock",
            "no process of n2 read its wall clock",
            "no process of n3 read its wall clock",
        ];
        assert_contains(&evidence(&results), &parts);
    }

    #[test]
    fn a_refused_io_uring_is_a_limit() {
        let (workspace, script) = (Workspace::new(), format!("{{{{ dir }}}}/ring; {DATES}"));
        compile(&workspace, "ring", "syscall(425, 1, 0);");
        let (_, output) = run(&workspace, &script, &[jump_until_logged()], 0);
        assert_contains(&output, &["the io_uring code of ring was not tested"]);
    }

    /// The run passes only if both triggers fire.
    #[test]
    fn a_node_restarts_on_its_wrong_clock_and_is_healed_later() {
        let script = format!(
            "[ {SKEW_MS} -lt 30000 ] && clock=right || clock=wrong; while sleep 0.1; do echo started on the $clock clock; done"
        );
        let fault = |kind, start, stop| {
            format!("kind = '{kind}', variant = 'named', nodes = ['n2'], start = '{start}', stop = '{stop}'")
        };
        let faults = [
            // It ends during the second kill.
            format!("{JUMP}, stop = '3s'"),
            fault("kill", "2s", "2200ms"),
            fault("kill", "2500ms", "3500ms") + ", at = " + &logged("n2", "the wrong clock"),
            fault("pause", "4s", "4200ms") + ", at = " + &logged("n2", "the right clock"),
        ];
        let (results, _) = run(&Workspace::new(), &script, &faults, 0);
        assert_eq!(results.faults.len(), faults.len());
    }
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
        workspace.write(
            "faults.toml",
            &format!("wait-for-load = true\nfault = [{{ {JUMP}, stop = '4s' }}]"),
        );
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
