//! Checks that the directory of a run determines its results.

use std::fs;
use std::path::{Path, PathBuf};

use splitbrain::results::RunResults;
use std::process::Command;

/// The files that `report` derives from the others.
const DERIVED: [&str; 6] = [
    "results.json",
    "report.html",
    "cause.json",
    "schedule.toml",
    "speed.json",
    "messages.json",
];
/// Hunts and campaigns make many similar runs.
const RUNS_MAX: usize = 2;

/// Deletes the derived files of the first runs below `directory`, and asserts that `program report` recreates their assessments.
pub(crate) fn assert_reproducible(program: &str, directory: &Path) {
    for run in runs(directory).iter().take(RUNS_MAX) {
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
        for name in DERIVED {
            let _ = fs::remove_file(run.join(name));
        }
        let output = Command::new(program).arg("report").arg(run).output().unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        let again = results();
        assert_eq!(
            (again.verdict, again.assessment),
            (original.verdict, original.assessment),
            "{}",
            run.display()
        );
    }
}

fn runs(directory: &Path) -> Vec<PathBuf> {
    if ["record.jsonl", "history.jsonl", "results.json"]
        .iter()
        .all(|name| directory.join(name).is_file())
    {
        return vec![directory.to_owned()];
    }
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut directories = Vec::from_iter(
        entries
            .filter(|it| it.file_type().unwrap().is_dir())
            .map(|it| it.path()),
    );
    directories.sort();
    directories.iter().flat_map(|it| runs(it)).collect()
}
