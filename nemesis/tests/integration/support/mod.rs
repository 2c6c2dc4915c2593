//! Runs the scenarios.

use std::process::{Command, Output};

/// The program with the scenarios.
pub(crate) const SCENARIOS: &str = env!("CARGO_BIN_EXE_nemesis-scenarios");

/// Runs a scenario to its end.
pub(crate) fn run(arguments: &[&str]) -> Output {
    Command::new(SCENARIOS)
        .args(arguments)
        .output()
        .expect("the scenarios can be run")
}

/// Runs a scenario, which must succeed. Returns what it said.
pub(crate) fn succeed(arguments: &[&str]) -> String {
    let output = run(arguments);
    let (said, complaint) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    assert!(
        output.status.success(),
        "{arguments:?} failed, {}: {complaint}\n{said}",
        output.status
    );
    eprint!("{said}");
    said.into_owned()
}
