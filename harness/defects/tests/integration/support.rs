//! The defects, and a directory in which the tester runs.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use splitbrain::results::{Results, RunVerdict};
use tempfile::TempDir;

pub(crate) const SERVER: &str = env!("CARGO_BIN_EXE_defective");
pub(crate) const CORRECT: &str = "correct";
/// These corrupt the data, so the history shows them.
pub(crate) const DATA_DEFECTS: [&str; 5] = [
    "drops-writes",
    "loses-data",
    "stale-reads",
    "applies-twice",
    "no-sync",
];
/// These stop the service.
pub(crate) const OUTAGES: [&str; 2] = ["hangs", "never-restarts"];

pub(crate) struct Workspace(TempDir);

impl Workspace {
    pub(crate) fn new() -> Self {
        let workspace = Self(tempfile::tempdir().unwrap());
        let kill = "wait-for-load = true\nfault = [{ kind = 'kill', variant = 'all', start = '1s', stop = '1100ms' }]";
        workspace.write("kill.toml", kill);
        workspace
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    /// Writes `system.toml` for the server with this defect, workload and claim.
    pub(crate) fn write_system(&self, defect: &str, workload: &str, claim: &str) {
        let file = format!(
            "name = 'defective'\nnodes = 1\nleader = false\nversions = 'none'\nworkloads = ['{workload}']
            read-mode = [{{ name = 'read', claim = '{claim}' }}]
            process = [{{ command = ['{SERVER}', 'tcp', '{defect}', '{{{{ data }}}}', '{{{{ ip }}}}:7000'], ready = {{ port = 7000 }} }}]"
        );
        self.write("system.toml", &file);
    }

    /// Executes the tester, and returns its exit code and standard output.
    pub(crate) fn execute(&self, line: &str) -> (i32, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tester"));
        command.args(line.split_whitespace()).current_dir(&self.0);
        let images = std::env::join_paths(["db.tar", "client.tar"].map(|name| self.path(name))).unwrap();
        command
            .env("SPLITBRAIN_CACHE", self.path("cache"))
            .env("SPLITBRAIN_IMAGES", images)
            .env("TMPDIR", self.0.path());
        let output = command.output().unwrap();
        let stdout = String::from_utf8(output.stdout).unwrap();
        assert!(
            !stdout.is_empty(),
            "{line}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        (output.status.code().unwrap(), stdout)
    }

    /// Runs a system. The defects of a restart, and the correct server as their control, are killed once.
    pub(crate) fn run(&self, system: &str, defect: &str, options: &str) -> Results {
        let needs_restart = [CORRECT, "no-sync", "never-restarts"]
            .iter()
            .any(|it| defect.starts_with(it));
        let faults = if needs_restart { "--schedule kill.toml" } else { "" };
        let line = format!("run {system} --json --time-limit 2s --seed 1 {faults} {options}");
        serde_json::from_str(&self.execute(&line).1).unwrap()
    }
}

/// Asserts the verdict for a defect that `breaks` the claim or is harmless to it.
#[track_caller]
pub(crate) fn assert_verdict(what: &str, results: &Results, breaks: bool) {
    let (verdict, reason) = (results.verdict, &results.reason);
    eprintln!("{what}: {verdict:?}");
    match breaks {
        true => assert_ne!(verdict, RunVerdict::Pass, "{what}: {reason}"),
        false => assert_eq!(verdict, RunVerdict::Pass, "{what}: {reason}"),
    }
}
