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

/// Runs a scenario, which must succeed. Returns its stdout.
pub(crate) fn succeed(arguments: &[&str]) -> String {
    let output = run(arguments);
    let (stdout, stderr) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    assert!(
        output.status.success(),
        "{arguments:?} failed, {}: {stderr}\n{stdout}",
        output.status
    );
    eprint!("{stdout}");
    stdout.into_owned()
}
