//! Starting the built program, and hearing what it says.

#![allow(
    dead_code,
    unreachable_pub,
    reason = "each test file uses a part of this module"
)]

#[path = "../../../../nemesis/tests/integration/support/skipped.rs"]
mod skipped;

use std::io::{Read as _, Write as _};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

pub(crate) use skipped::skipped;

/// How long a test waits for something that takes a second on an idle machine.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// The built program with these arguments. What the environment of the tests says is no part of them.
pub fn splitbrain(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("SPLITBRAIN_")) {
        command.env_remove(name);
    }
    command.args(args);
    command
}

/// What it says and how it ends.
pub fn output(args: &[&str]) -> Output {
    splitbrain(args).output().unwrap()
}

/// The same, with this on its standard input.
pub fn output_of(args: &[&str], input: &str) -> Output {
    let mut command = splitbrain(args);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // One that refuses its arguments does not read: then the pipe is broken, which is no matter.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    child.wait_with_output().unwrap()
}

/// Starts it, so that it can be watched and asked to end.
pub fn start(args: &[&str]) -> Child {
    splitbrain(args)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

/// Everything that it said.
pub fn said(output: &Output) -> String {
    format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

/// Waits until so many bytes of `history` are on the disk.
pub fn await_history(history: &Path, child: &mut Child, bytes: u64) {
    let started = Instant::now();
    while history.metadata().map_or(0, |file| file.len()) < bytes {
        if let Some(status) = child.try_wait().unwrap() {
            let mut text = String::new();
            child.stderr.take().unwrap().read_to_string(&mut text).unwrap();
            panic!("it ended early with {status}: {text}");
        }
        assert!(started.elapsed() < PATIENCE, "no history in {PATIENCE:?}");
        thread::sleep(Duration::from_millis(10));
    }
}

/// Whether disks can be made to fail on this host: many give FUSE to nobody but root. Where they cannot the test is
/// skipped, and says so; so does `make test` at its end.
pub fn disks_can_fail() -> bool {
    let doctor = output(&["doctor", "--json"]);
    let findings: serde_json::Value = serde_json::from_slice(&doctor.stdout).unwrap();
    let mut checks = findings["checks"].as_array().unwrap().iter();
    let power = checks.find(|check| check["name"] == "power").unwrap();
    if power["possible"] == true {
        return true;
    }
    skipped(power);
    false
}

/// Whether there is Python, in which the examples are written. Without it the test is skipped, and says so.
pub fn has_python() -> bool {
    let found = Command::new("python3").arg("--version").output().is_ok();
    if !found {
        skipped("python3 is not in any folder of the PATH");
    }
    found
}
