//! The order of the phases, as ARCHITECTURE.md states it.

use std::fs;
use std::path::Path;

const PHASES: [&str; 14] = [
    "output", "fetch", "config", "store", "history", "logs", "cluster", "load", "faults", "suite", "check",
    "verdict", "report", "run",
];

fn assert_imports_none(dir: &Path, later: &[&str]) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            assert_imports_none(&path, later);
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        let paths = text.split("crate::").skip(1);
        for module in paths.filter_map(|rest| rest.split(|c: char| !c.is_alphanumeric()).next()) {
            assert!(
                !later.contains(&module),
                "{} uses `{module}`, a later phase",
                path.display()
            );
        }
    }
}

#[test]
fn each_phase_imports_only_earlier_ones() {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    for (index, phase) in PHASES.iter().enumerate() {
        assert_imports_none(&src.join(phase), &PHASES[index + 1..]);
    }
}
