//! The conformance test. A wait that is not translated ends too early on a slow clock, and takes many minutes on a fast
//! one, so no check depends on the machine's load.
#![cfg(target_arch = "x86_64")]

mod changes;
mod kernel;

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use tempfile::TempDir;

const YEAR: i64 = 365 * 86_400;
const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs");

fn on_clock(directory: &TempDir, (speed, rate, jump): (u32, f64, i64), program: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_clock-exec"));
    command
        .arg(directory.path())
        .args([speed.to_string(), rate.to_string(), jump.to_string()]);
    command.args(program).current_dir(directory.path());
    command
}

/// The numbers in the output of a command that must succeed.
fn numbers(command: &mut Command) -> Vec<i64> {
    let output = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout)
        .split_whitespace()
        .filter_map(|word| word.parse().ok())
        .collect()
}

fn compiled(program: &str, flags: &[&str]) -> TempDir {
    let directory = TempDir::new().unwrap();
    let mut compiler = Command::new("cc");
    numbers(
        compiler
            .arg(Path::new(PROGRAMS).join(format!("{program}.c")))
            .args(["-pthread", "-fexceptions", "-o", program])
            .args(flags)
            .current_dir(&directory),
    );
    directory
}

/// Asserts that a wall time is ahead by `jump`, give or take what a fast clock gains during a test.
fn assert_jumped(wall: i64, jump: i64) {
    let host = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() as i64;
    assert!(
        (wall - host - jump).abs() < YEAR / 10,
        "{wall} is not {jump} s after {host}"
    );
}

#[test]
fn every_call_agrees_with_the_clock() {
    let clocks = [
        ((1, 1.0, 0), "20"),
        ((1, 0.25, -YEAR), "10"),
        ((10, 0.9, YEAR), "100"),
        ((100, 100.0, YEAR), "300000"),
    ];
    for (flags, (clock, millis)) in [&[][..], &["-static"]].into_iter().cycle().zip(clocks) {
        let (directory, start) = (compiled("calls", flags), Instant::now());
        let wall = numbers(&mut on_clock(
            &directory,
            clock,
            &["sh", "-c", &format!("env -i ./calls {millis}")],
        ));
        assert_jumped(wall[0], clock.2);
        assert!(start.elapsed() < Duration::from_secs(300));
        assert_eq!(splitbrain_clock::bypasses(directory.path()), [""; 0]);
        assert_eq!(splitbrain_clock::refused_io_uring(directory.path()), ["calls"]);
    }
}

#[test]
fn waits_in_progress_follow_a_change_and_only_the_wall_clock_jumps() {
    let directory = compiled("calls", &[]);
    let mut command = on_clock(&directory, (100, 1.0, 0), &["./calls", "follow"]);
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let (mut changes, start) = (child.stdin.take().unwrap(), Instant::now());
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut monotonic = || lines.next().unwrap().unwrap().parse::<i64>().unwrap();
    let before = monotonic();
    writeln!(changes, "jump {YEAR}").unwrap();
    assert!((0..86_400).contains(&(monotonic() - before)));
    writeln!(changes, "rate 1000").unwrap();
    assert!(child.wait().unwrap().success() && start.elapsed() < Duration::from_secs(800));
}

#[test]
fn call_sites_are_patched_while_threads_use_them_and_the_rate_changes() {
    let directory = compiled("calls", &[]);
    let mut child = on_clock(&directory, (2, 1.0, 0), &["./calls", "churn"])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    let mut changes = child.stdin.take().unwrap();
    while changes.write_all(b"rate 0.5\nrate 3\njump -1\n").is_ok() && child.try_wait().unwrap().is_none() {
        std::thread::sleep(Duration::from_millis(1));
    }
    assert!(child.wait().unwrap().success());
}

#[test]
fn a_sanitizer_is_reported() {
    let directory = compiled("calls", &["-rdynamic", "-Wl,--defsym=__asan_init=main"]);
    numbers(&mut on_clock(&directory, (1, 1.0, 0), &["./calls", "20"]));
    assert_eq!(
        splitbrain_clock::bypasses(directory.path()),
        ["calls is built with a sanitizer, which does not work under ptrace"]
    );
}

#[test]
fn a_program_with_too_many_waiting_threads_is_reported() {
    let directory = compiled("calls", &[]);
    assert!(
        !on_clock(&directory, (1, 1.0, 0), &["./calls", "exhaust"])
            .status()
            .unwrap()
            .success()
    );
    assert_eq!(
        splitbrain_clock::bypasses(directory.path()),
        ["calls has more threads in timed calls than the tracer supports"]
    );
}

#[test]
fn the_probe_names_a_call_that_a_container_denies() {
    for (number, name) in [("438", "pidfd_getfd"), ("317", "seccomp"), ("101", "ptrace")] {
        let directory = compiled("deny", &[]);
        let traced = on_clock(&directory, (1, 1.0, 0), &["true"]);
        let mut denied = Command::new(directory.path().join("deny"));
        let output = denied
            .arg(number)
            .arg(traced.get_program())
            .args(traced.get_args())
            .output()
            .unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(error.contains(&format!("{name} is not permitted")), "{error}");
        assert!(
            !directory.path().join("shared").exists(),
            "the probe must fail before the launch"
        );
    }
}

/// Runs a program that waits for 1,000 s, and then prints the elapsed seconds and the wall time.
fn assert_follows(directory: &TempDir, program: &[&str]) {
    let start = Instant::now();
    let printed = numbers(on_clock(directory, (100, 5.0, -YEAR), program).env("ON_VIRTUAL_CLOCK", "1"));
    let wall = printed.iter().position(|number| *number > YEAR).unwrap();
    assert!(
        printed[wall - 1] >= 999 && start.elapsed() < Duration::from_secs(400),
        "{program:?}: {printed:?}"
    );
    assert_jumped(printed[wall], -YEAR);
}

#[test]
#[allow(clippy::print_stdout)]
fn tokio_follows_the_clock() {
    if std::env::var_os("ON_VIRTUAL_CLOCK").is_none() {
        let this = std::env::current_exe().unwrap();
        return assert_follows(
            &TempDir::new().unwrap(),
            &[this.to_str().unwrap(), "tokio_follows", "--nocapture"],
        );
    }
    let (start, half) = (Instant::now(), Duration::from_secs(500));
    tokio::runtime::Runtime::new()
        .unwrap()
        .block_on(async { tokio::time::sleep(half).await });
    let (_sender, receiver) = std::sync::mpsc::channel::<()>();
    receiver.recv_timeout(half).unwrap_err();
    println!(
        "\n{} {}",
        start.elapsed().as_secs(),
        SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs()
    );
}

#[test]
#[ignore = "needs Go, Java, Python, Node and Erlang; run make test-systems"]
fn language_runtimes_follow_the_clock() {
    let built = TempDir::new().unwrap();
    let (go, java) = (built.path().join("wait"), format!("{PROGRAMS}/Wait.java"));
    numbers(
        Command::new("go")
            .args(["build", "-o"])
            .arg(&go)
            .arg(format!("{PROGRAMS}/wait.go"))
            .env("CGO_ENABLED", "0"),
    );
    let python = "import threading, time
start = time.monotonic(); time.sleep(500); threading.Event().wait(500)
print(int(time.monotonic() - start), int(time.time()))";
    let node = "const start = performance.now();
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5e5);
        const seconds = millis => String(Math.floor(millis / 1e3));
        setTimeout(() => console.log(seconds(performance.now() - start), seconds(Date.now())), 5e5)";
    let erlang = "Start = erlang:monotonic_time(second), timer:sleep(1000000),
        io:format(\"~b ~b~n\", [erlang:monotonic_time(second) - Start, os:system_time(second)]), halt().";
    for program in [
        &[go.to_str().unwrap()][..],
        &["java", &java],
        &["python3", "-c", python],
        &["node", "-e", node],
        &["erl", "-noshell", "-eval", erlang],
    ] {
        assert_follows(&TempDir::new().unwrap(), program);
    }
}
