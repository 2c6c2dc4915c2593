//! Runs one command of a fault, and logs it with its output.

use std::fs::OpenOptions;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use splitbrain_drivers::secrets::redact;
use splitbrain_systems::Task;

use crate::cluster::command::{describe_failure, shown};
use crate::utc::Utc;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(5);
/// The commands and their output, in the run's directory.
const LOG: &str = "faults.log";
const OUTPUT_BYTES_MAX: u64 = 64 << 10;
/// How many of its last lines an error quotes.
const LAST_LINES: usize = 3;

/// Runs the `command` of a task in `dir`, and returns its exit code if that is among the `expected` ones.
pub(super) fn run(
    task: &Task,
    command: Command,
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
    let (status, output) = execute(command, dir).map_err(|error| {
        format!("cannot run `{line}`: {error}; install the program, or correct the [[fault]]")
    })?;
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

/// Returns the status, unless the command timed out, and the end of its output.
fn execute(mut command: Command, dir: &Path) -> io::Result<(Option<ExitStatus>, String)> {
    // A pipe would stay open in whatever the command leaves running, such as a server that it starts.
    let mut output = std::fs::File::from(memfd_create("output", MFdFlags::MFD_CLOEXEC)?);
    command
        .current_dir(dir)
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output.try_clone()?);
    // Ctrl-C must not reach a command that heals.
    let (mut child, deadline) = (command.process_group(0).spawn()?, Instant::now() + TIMEOUT);
    let status = loop {
        match child.try_wait()? {
            None if Instant::now() < deadline => thread::sleep(POLL),
            None => {
                killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL)?;
                break child.wait().map(|_| None)?;
            }
            status => break status,
        }
    };
    output.seek(io::SeekFrom::Start(
        output.metadata()?.len().saturating_sub(OUTPUT_BYTES_MAX),
    ))?;
    let mut bytes = Vec::new();
    output.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok((status, redact(&String::from_utf8_lossy(&bytes)).into_owned()))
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
