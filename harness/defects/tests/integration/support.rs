//! The defects, and a directory in which the tester runs.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use splitbrain::assessment::FindingKind;
use splitbrain::results::{RunResults, RunVerdict};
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
pub(crate) const OUTAGES: [&str; 4] = ["hangs", "never-restarts", "never-serves-again", READ_ONLY];
pub(crate) const READ_ONLY: &str = "becomes-read-only";
pub(crate) const CORRUPTION: &str = "corrupts-values";

/// The line of a system file that lets a run with this defect conclude quickly.
pub(crate) fn recovery_time(defect: &str) -> &'static str {
    if OUTAGES.contains(&defect) {
        "recovery-time = '3s'"
    } else {
        ""
    }
}

/// Asserts the result of a defect in a workload. It `breaks` the claim, or is harmless to it.
#[track_caller]
pub(crate) fn assert_result(workload: &str, defect: &str, results: &RunResults, breaks: bool) {
    let what = format!("{workload}, {defect}");
    let kind = match (workload, defect.trim_end_matches("+unreliable")) {
        // A consumer that never reaches the end cannot distinguish a slow replica from a loss.
        ("log" | "kafka" | "watch" | "mvcc-watch", "stale-reads") => {
            let is_undecided = results
                .assessment
                .gaps
                .iter()
                .any(|gap| gap.name == "claim-decided");
            return assert!(
                is_undecided && results.verdict == RunVerdict::Unknown,
                "{what}: {}",
                results.reason
            );
        }
        // Their results may be any text.
        ("echo" | "unique-ids", CORRUPTION) => FindingKind::Violation,
        (_, CORRUPTION) => FindingKind::CorruptResponse,
        // These tests share the host, whose disk may stall. `findings::exclusive` has an idle one.
        (_, defect) if OUTAGES.contains(&defect) && results.stalled_on_busy_host => {
            return assert_ne!(results.verdict, RunVerdict::Pass, "{what}");
        }
        (_, defect) if OUTAGES.contains(&defect) => FindingKind::Liveness,
        _ => FindingKind::Violation,
    };
    assert_finding(&what, results, breaks.then_some(kind));
}

pub(crate) struct Workspace(TempDir);

impl Drop for Workspace {
    fn drop(&mut self) {
        crate::reassess::assert_reproducible(env!("CARGO_BIN_EXE_tester"), self.0.path());
    }
}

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
            {}
            env.MARKER = '{{{{ dir }}}}/marker'
            read-mode = [{{ name = 'read', claim = '{claim}' }}]
            process = [{{ command = ['{SERVER}', 'tcp', '{defect}', '{{{{ data }}}}', '{{{{ ip }}}}:7000'], ready = {{ port = 7000 }} }}]",
            recovery_time(defect)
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
    pub(crate) fn run(&self, system: &str, defect: &str, options: &str) -> RunResults {
        let needs_restart = [
            CORRECT,
            "no-sync",
            "never-restarts",
            "never-serves-again",
            READ_ONLY,
        ]
        .iter()
        .any(|it| defect.starts_with(it));
        let faults = if needs_restart { "--schedule kill.toml" } else { "" };
        let line = format!("run {system} --json --time-limit 2s --seed 1 {faults} {options}");
        serde_json::from_str(&self.execute(&line).1).unwrap()
    }
}

/// Asserts that a run has a confirmed finding of the `expected` kind, or that it passes if there is none.
#[track_caller]
pub(crate) fn assert_finding(what: &str, results: &RunResults, expected: Option<FindingKind>) {
    let (verdict, reason) = (results.verdict, &results.reason);
    eprintln!("{what}: {verdict:?}");
    match expected {
        Some(kind) => assert!(
            results.assessment.confirmed().any(|it| it.kind == kind),
            "{what}: no {kind:?}: {reason}"
        ),
        None => assert_eq!(verdict, RunVerdict::Pass, "{what}: {reason}"),
    }
}
