//! Checks that the directory of a run determines its results. The tests of `harness/defects` and `examples/extension` include
//! this file too.

use std::fs;
use std::io::read_to_string;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use splitbrain::results::RunResults;

/// The files that `report` derives from the others.
const DERIVED: [&str; 6] = [
    "results.json",
    "report.html",
    "cause.json",
    "schedule.toml",
    "speed.json",
    "messages.json",
];

/// Deletes the derived files of every run below `directory`, and asserts that `program report` recreates their assessments
/// without executing another program. It does nothing if the test has already failed.
pub(crate) fn assert_reproducible(program: &str, directory: &Path) {
    if thread::panicking() {
        return;
    }
    for run in runs(directory) {
        let results =
            || RunResults::from_json(&fs::read_to_string(run.join("results.json")).unwrap()).unwrap();
        let original = results();
        // More memory can close this gap.
        if original
            .assessment
            .gaps
            .iter()
            .any(|it| it.name == "history-checked")
        {
            continue;
        }
        let modified = |path: &Path| fs::metadata(path).unwrap().modified().unwrap();
        let is_of_earlier_release = modified(&run.join("test.json")) < modified(Path::new(program));
        for name in DERIVED {
            let _ = fs::remove_file(run.join(name));
        }
        report(program, &run);
        let again = results();
        assert_eq!(again.verdict, original.verdict, "{}", run.display());
        // An earlier release may have explained its verdict differently.
        if !is_of_earlier_release {
            assert_eq!(again.assessment, original.assessment, "{}", run.display());
        }
    }
}

/// Executes `program report`, and asserts that it succeeds and that it has waited for no child process.
fn report(program: &str, run: &Path) {
    let mut command = Command::new(program);
    command.arg("report").arg(run);
    let mut child = command
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let errors = read_to_string(child.stderr.take().unwrap()).unwrap();
    // Until a process is reaped, its `stat` has the page faults of its children, and no program runs without any.
    let child_faults = loop {
        let stat = fs::read_to_string(format!("/proc/{}/stat", child.id())).unwrap();
        match Vec::from_iter(stat.rsplit_once(") ").unwrap().1.split(' '))[..] {
            ["Z", _, _, _, _, _, _, _, cminflt, ..] => break cminflt.to_owned(),
            _ => thread::sleep(Duration::from_millis(1)),
        }
    };
    assert!(child.wait().unwrap().success(), "{}: {errors}", run.display());
    assert_eq!(child_faults, "0", "`report {}` executed a program", run.display());
}

/// The runs with a recording and results, including those that `repro` stored in another run.
fn runs(directory: &Path) -> Vec<PathBuf> {
    let has = |name| directory.join(name).is_file();
    let is_run = has("record.jsonl") && has("results.json");
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let directories = entries.filter(|it| it.file_type().unwrap().is_dir());
    let mut all = Vec::from_iter(directories.flat_map(|it| runs(&it.path())));
    all.extend(is_run.then(|| directory.to_owned()));
    all.sort();
    all
}
