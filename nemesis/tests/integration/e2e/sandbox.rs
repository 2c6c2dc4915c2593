//! Tests the sandbox from outside: exit codes, signals and cleanup.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::support::{SCENARIOS, run, succeed};
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

const TIMEOUT: Duration = Duration::from_secs(10);

#[test]
fn exit_codes_and_signals_are_passed_out() {
    for (arguments, code) in [(["exit", "0"], 0), (["exit", "7"], 7), (["exit", "255"], 255)] {
        assert_eq!(run(&arguments).status.code(), Some(code));
    }
    assert_eq!(run(&["die", "SIGKILL"]).status.code(), Some(128 + 9));
    assert_eq!(run(&["die", "SIGTERM"]).status.code(), Some(128 + 15));
}

#[test]
fn the_environment_is_private_and_set_up() {
    succeed(&["world"]);
}

/// Shared memory is private to the sandbox. A directory in `/dev/shm` stays visible if the run names it.
#[test]
fn shared_memory_is_private() {
    let name = (1 << 30 | std::process::id()).to_string();
    let system_v = || fs::read_to_string("/proc/sysvipc/shm").unwrap();
    let kept = tempfile::tempdir_in("/dev/shm").unwrap();
    let others = tempfile::NamedTempFile::new_in("/dev/shm").unwrap();
    let output = Command::new(SCENARIOS)
        .args(["shared-memory", &name])
        .env("SPLITBRAIN_TEST_KEPT", kept.path())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert_eq!(fs::read_to_string(kept.path().join("result")).unwrap(), "kept");
    assert!(others.path().exists());
    assert!(!Path::new("/dev/shm").join(&name).exists());
    assert!(!system_v().contains(&name), "{}", system_v());
}

#[test]
fn orphans_are_reaped() {
    succeed(&["orphans"]);
}

#[test]
fn programs_with_threads_are_refused() {
    succeed(&["threads"]);
}

/// Like a terminal, this signals the foreground process group, which is the supervisor's.
#[test]
fn signals_arrive_inside_exactly_once() {
    let mut child = Command::new(SCENARIOS)
        .arg("signals")
        .stdout(Stdio::piped())
        .process_group(0)
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut next = || lines.next().and_then(Result::ok);
    assert_eq!(next().as_deref(), Some("ready"));
    let group = Pid::from_raw(child.id().cast_signed());
    for signal in [
        Signal::SIGINT,
        Signal::SIGWINCH,
        Signal::SIGINT,
        Signal::SIGHUP,
        Signal::SIGTERM,
    ] {
        killpg(group, signal).unwrap();
        assert_eq!(next().as_deref(), Some(signal.as_str()));
    }
    assert_eq!(next(), None);
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

/// The host state that a sandbox could have changed.
#[derive(Debug, PartialEq, Eq)]
struct Host {
    links: BTreeSet<String>,
    mounts: BTreeSet<String>,
    rules: String,
    network_namespaces: BTreeSet<String>,
}

impl Host {
    fn snapshot() -> Self {
        let links = fs::read_to_string("/proc/net/dev").unwrap();
        let links = links
            .lines()
            .skip(2)
            .filter_map(|line| Some(line.split_once(':')?.0.trim().to_owned()));
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
        Self {
            links: links.collect(),
            mounts: mounts.lines().map(str::to_owned).collect(),
            rules: rules(),
            network_namespaces: named_network_namespaces(),
        }
    }
}

/// The host's firewall rules. Only root can read them, but only root could have changed them.
fn rules() -> String {
    let saved = Command::new("/usr/sbin/iptables-save").output();
    let text = saved
        .map(|output| String::from_utf8_lossy(&output.stdout).into_owned())
        .unwrap_or_default();
    text.lines()
        .filter(|line| !line.starts_with('#'))
        .collect::<Vec<_>>()
        .join("\n")
}

fn named_network_namespaces() -> BTreeSet<String> {
    let entries = fs::read_dir("/run/netns").into_iter().flatten();
    entries
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .collect()
}

/// The processes whose environment contains `mark`, excluding zombies.
fn marked_processes(mark: &str) -> Vec<String> {
    let entries = fs::read_dir("/proc").unwrap().filter_map(Result::ok);
    let is_marked = |environment: &[u8]| {
        environment
            .split(|byte| *byte == 0)
            .any(|entry| entry == mark.as_bytes())
    };
    entries
        .filter(|entry| {
            fs::read(entry.path().join("environ")).is_ok_and(|environment| is_marked(&environment))
        })
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect()
}

fn wait_until_none_is_marked(mark: &str) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let left = marked_processes(mark);
        if left.is_empty() {
            return;
        }
        assert!(Instant::now() < deadline, "processes are left: {left:?}");
        thread::sleep(Duration::from_millis(2));
    }
}

fn start_busy(mark: &str) -> Child {
    let (name, value) = mark.split_once('=').unwrap();
    let mut command = Command::new(SCENARIOS);
    command
        .arg("busy")
        .env(name, value)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command.spawn().unwrap()
}

fn expect_line(child: &mut Child, expected: &str) {
    let mut line = Vec::new();
    let stdout = child.stdout.as_mut().unwrap();
    let mut byte = [0];
    while line.last() != Some(&b'\n') && stdout.read(&mut byte).unwrap() == 1 {
        line.push(byte[0]);
    }
    assert_eq!(String::from_utf8_lossy(&line).trim_end(), expected);
}

#[test]
fn nothing_is_left_when_the_supervisor_is_killed_at_any_moment() {
    let before = Host::snapshot();
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for round in 0..10 {
        let mark = format!("SPLITBRAIN_LEAK_TEST={}-{round}", std::process::id());
        let mut child = start_busy(&mark);
        // The rounds range from before the sandbox exists to the middle of the faults.
        match round {
            0..3 => {}
            3..5 => expect_line(&mut child, "entered"),
            _ => {
                expect_line(&mut child, "entered");
                expect_line(&mut child, "ready");
                assert!(
                    marked_processes(&mark).len() >= 6,
                    "supervisor, first process, inside, nodes"
                );
            }
        }
        // The exact time of the kill does not need to be reproducible.
        thread::sleep(Duration::from_micros(u64::from(rng.next_u32() % 100_000)));
        assert_eq!(child.try_wait().unwrap(), None, "it ended by itself");
        child.kill().unwrap();
        assert_eq!(child.wait().unwrap().signal(), Some(9));
        wait_until_none_is_marked(&mark);
        assert_eq!(Host::snapshot(), before);
    }
}

/// A killed process must not block forever on a FUSE request that it serves itself.
#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn a_run_can_be_killed_while_it_is_blocked_on_its_own_disk() {
    let mut child = Command::new(SCENARIOS)
        .arg("stalled")
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    expect_line(&mut child, "ready");
    // Give the sync time to block. If it has not, the test passes without covering that case.
    thread::sleep(Duration::from_millis(300));
    let first = fs::read_to_string(format!("/proc/{0}/task/{0}/children", child.id())).unwrap();
    // The init process of a sandbox exits only after all others. It counts as exited even if it is not reaped
    // yet.
    let is_alive = || {
        let stat = fs::read_to_string(format!("/proc/{}/stat", first.trim()));
        stat.is_ok_and(|stat| !stat.contains(") Z "))
    };
    assert!(is_alive());
    child.kill().unwrap();
    child.wait().unwrap();
    let killed = Instant::now();
    while is_alive() {
        assert!(killed.elapsed() < TIMEOUT, "something in the sandbox lives on");
        thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn nothing_is_left_when_the_run_is_ended_by_a_signal() {
    let before = Host::snapshot();
    let mark = format!("SPLITBRAIN_LEAK_TEST={}-ended", std::process::id());
    let mut child = start_busy(&mark);
    expect_line(&mut child, "entered");
    expect_line(&mut child, "ready");
    kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGTERM).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(128 + 15));
    // The supervisor exits last, so no wait is needed.
    assert_eq!(marked_processes(&mark), Vec::<String>::new());
    assert_eq!(Host::snapshot(), before);
}

#[test]
fn two_runs_at_once_do_not_disturb_each_other() {
    let runs: Vec<_> = (0..2).map(|_| thread::spawn(|| succeed(&["kill"]))).collect();
    for run in runs {
        run.join().unwrap();
    }
}
