//! Runs the `splitbrain` binary and reads its output.

#![allow(unreachable_pub, reason = "a module of a test binary")]

pub mod markdown;
mod reassess;

use std::fs;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use splitbrain_reports::results::RunResults;
use tempfile::TempDir;

/// How long a test waits for something that takes a second on an idle machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// The built program with these arguments. What the environment of the tests says is no part of them.
pub fn splitbrain(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("SPLITBRAIN_")) {
        command.env_remove(name);
    }
    // Another width would wrap messages within the phrases that tests look for.
    command.env_remove("COLUMNS").args(args);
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

/// Starts it, with its output piped.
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
    wait_until("the history is written", || {
        if let Some(status) = child.try_wait().unwrap() {
            let mut text = String::new();
            child.stderr.take().unwrap().read_to_string(&mut text).unwrap();
            panic!("it ended early with {status}: {text}");
        }
        history.metadata().is_ok_and(|file| file.len() >= bytes)
    });
}

/// The absolute path of a file in the repository.
pub fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().join(path)
}

#[track_caller]
pub fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is not in:\n{text}");
    }
}

/// A schedule file with one fault for each `KIND VARIANT START STOP [NODE...]`.
pub fn schedule(faults: &[&str]) -> String {
    let table = |fault: &&str| {
        let words: Vec<&str> = fault.split(' ').collect();
        let [kind, variant, start, stop, nodes @ ..] = &words[..] else {
            panic!("incomplete fault: {fault}");
        };
        format!(
            "[[fault]]\nkind = '{kind}'\nvariant = '{variant}'\nstart = '{start}'\nstop = '{stop}'\nnodes = {nodes:?}\n"
        )
    };
    "wait-for-load = true\n".to_owned() + &faults.iter().map(table).collect::<String>()
}

/// Makes the PostgreSQL clients of a system file, if it has any, commit one at a time. Overlapping commits can violate
/// `serializable`; see docs/systems/findings.md.
pub fn with_exclusive_commits(file: &str) -> String {
    let driver = "\ndriver = \"postgres\"\n";
    file.replace(driver, &format!("{driver}exclusive-commits = 'true'\n"))
}

/// Calls `test` for each item, on this many threads.
pub fn concurrently<T: Sync>(threads: usize, items: &[T], test: impl Fn(&T) + Sync) {
    let queue = Mutex::new(items.iter());
    let next = || queue.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| std::iter::from_fn(next).for_each(&test));
        }
    });
}

/// A temporary directory for runs. When it is dropped, each of them must be reproducible from its recording.
pub struct Store(pub TempDir);

impl Store {
    pub fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl AsRef<Path> for Store {
    fn as_ref(&self) -> &Path {
        self.path()
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        reassess::assert_reproducible(env!("CARGO_BIN_EXE_splitbrain"), self.path());
    }
}

/// A temporary working directory for commands. Runs are stored in its `store`.
pub struct Workspace(pub Store);

impl Workspace {
    pub fn new() -> Self {
        Self(Store::new())
    }

    /// A workspace with a [`schedule`] in `faults.toml`.
    pub fn with_faults(faults: &[&str]) -> Self {
        let workspace = Self::new();
        workspace.write("faults.toml", &schedule(faults));
        workspace
    }

    /// The same, but the first fault that removes the leader is held until a failover.
    pub fn with_failover(faults: &[&str]) -> Self {
        let workspace = Self::with_faults(faults);
        workspace.hold_until_failover();
        workspace
    }

    /// Adds that hold to the schedule in `faults.toml`.
    pub fn hold_until_failover(&self) {
        let held = format!("wait-for-failover = '60s'\n{}", self.read("faults.toml"));
        self.write("faults.toml", &held);
    }

    /// A workspace with one fault, which continues after its stop time until the other nodes have acknowledged updates. If it
    /// affects the leader, a failover therefore completes during the fault.
    pub fn with_fault_until_others_serve(fault: &str) -> Self {
        let workspace = Self::new();
        let until = "until = { event = 'ack', on = 'others', count = 5 }\n";
        workspace.write("faults.toml", &(schedule(&[fault]) + until));
        workspace
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    #[track_caller]
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// The command for a line of arguments, which are separated by white space.
    pub fn command(&self, line: &str) -> Command {
        let mut command = splitbrain(&line.split_whitespace().collect::<Vec<_>>());
        command
            .current_dir(&self.0)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Runs a command, asserts its exit code and returns its output.
    #[track_caller]
    pub fn expect(&self, line: &str, code: i32) -> String {
        finish(self.command(line).spawn().unwrap(), code)
    }

    /// `splitbrain run` with three nodes and a fixed seed, unless `options` say otherwise. The default rate is low, so
    /// that several runs can share two cores.
    pub fn run_command(&self, options: &str) -> Command {
        let mut command = self.command(&format!("run {options}"));
        command.envs([
            ("SPLITBRAIN_NODES", "3"),
            ("SPLITBRAIN_SEED", "3"),
            ("SPLITBRAIN_RATE", "200"),
        ]);
        command
    }

    /// Executes [`Self::run_command`], asserts its exit code and returns its results and output.
    #[track_caller]
    pub fn run(&self, options: &str, code: i32) -> (RunResults, String) {
        let output = finish(self.run_command(options).spawn().unwrap(), code);
        (self.results(), output)
    }

    /// The results of the latest run.
    pub fn results(&self) -> RunResults {
        serde_json::from_str(&self.read("store/latest/results.json")).unwrap()
    }
}

/// Waits for a command, asserts its exit code and returns its output.
#[track_caller]
pub fn finish(child: Child, code: i32) -> String {
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{}", said(&output));
    said(&output)
}

pub fn signal(child: &Child, signal: Signal) {
    kill(Pid::from_raw(child.id().cast_signed()), signal).unwrap();
}

/// Polls a condition until it holds.
#[track_caller]
pub fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let started = Instant::now();
    while !holds() {
        assert!(started.elapsed() < PATIENCE, "timed out waiting until {what}");
        thread::sleep(Duration::from_millis(10));
    }
}
