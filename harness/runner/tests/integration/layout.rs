//! The dependencies between modules, as ARCHITECTURE.md states them.

use std::fs;
use std::path::{Path, PathBuf};

const PHASES: [&str; 24] = [
    "utc",
    "exit",
    "failure",
    "names",
    "output",
    "host",
    "masking",
    "subprocess",
    "fetch",
    "user_workload",
    "config",
    "store",
    "history",
    "recording",
    "logs",
    "cluster",
    "build",
    "load",
    "faults",
    "suite",
    "check",
    "report",
    "assess",
    "run",
];

/// The path and the text of each file below a directory.
fn sources(directory: &Path) -> Vec<(PathBuf, String)> {
    let paths = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let read = |path: PathBuf| match path.is_dir() {
        true => sources(&path),
        false => vec![(path.clone(), fs::read_to_string(path).unwrap())],
    };
    paths.flat_map(read).collect()
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_')
}

fn assert_order(directory: &str, modules: &[&str]) {
    for (index, module) in modules.iter().enumerate() {
        let path = Path::new(directory).join(module);
        let file = || {
            vec![(
                path.clone(),
                fs::read_to_string(path.with_extension("rs")).unwrap(),
            )]
        };
        for (path, text) in if path.is_dir() { sources(&path) } else { file() } {
            let mut imported = text
                .split("crate::")
                .skip(1)
                .filter_map(|rest| words(rest).next());
            let later = imported.find(|name| modules[index + 1..].contains(name));
            assert_eq!(later, None, "{} imports a later module", path.display());
        }
    }
}

#[test]
fn each_phase_imports_only_earlier_ones() {
    assert_order("src", &PHASES);
}

#[test]
fn the_studies_have_no_cycle() {
    assert_order("../studies/src", &["trials", "shrink", "hunt", "campaign"]);
}
