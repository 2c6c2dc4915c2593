//! Runs one command of a fault, and logs it with its output.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use splitbrain_drivers::secrets::redact;
use splitbrain_systems::Task;

use crate::cluster::command::{describe_failure, shown};
use crate::subprocess;
use crate::utc::Utc;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
/// The commands and their output, in the run's directory.
const LOG: &str = "faults.log";
/// How many of its last lines an error quotes.
const LAST_LINES: usize = 3;

/// Runs the `command` of a task in `dir`, and returns its exit code if that is among the `expected` ones.
pub(super) fn run(
    task: &Task,
    mut command: Command,
    dir: &Path,
    logs: &Path,
    expected: &[i32],
) -> Result<i32, String> {
    let (line, began) = (shown(&task.words), Utc::now().readable());
    if !dir.is_dir() {
        return Err(format!(
            "cannot run `{line}`: the system file's directory {} does not exist; restore it",
            dir.display()
        ));
    }
    let (status, output) = subprocess::output_within(command.current_dir(dir), TIMEOUT).map_err(|error| {
        format!("cannot run `{line}`: {error}; install the program, or correct the [[fault]]")
    })?;
    let output = redact(&output);
    let how = status.map_or_else(
        || format!("killed after {} s", TIMEOUT.as_secs()),
        |status| status.to_string(),
    );
    let log = OpenOptions::new().create(true).append(true).open(logs.join(LOG));
    // A full disk must not prevent the healing.
    let _ = log.and_then(|mut log| log.write_all(format!("{began} {line}\n{output}({how})\n").as_bytes()));
    status
        .and_then(|status| status.code())
        .filter(|code| expected.contains(code))
        .ok_or_else(|| {
            let lines: Vec<&str> = output.lines().filter(|line| !line.trim().is_empty()).collect();
            let last = &lines[lines.len().saturating_sub(LAST_LINES)..];
            describe_failure(&line, &format!("failed ({how})"), &last.join(" / "))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_directory_is_not_reported_as_a_missing_program() {
        let (task, logs) = (Task::default(), tempfile::tempdir().unwrap());
        let run_in = |dir: &Path| run(&task, Command::new("true"), dir, logs.path(), &[0]);
        assert_eq!(run_in(logs.path()), Ok(0));
        let error = run_in(&logs.path().join("moved")).unwrap_err();
        assert!(error.contains("moved does not exist"), "{error}");
    }
}
