//! Runs a command of the host under a time limit.

use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

const POLL: Duration = Duration::from_millis(5);
const OUTPUT_BYTES_MAX: u64 = 64 << 10;

/// Returns the status, and the end of stdout followed by that of stderr. After `timeout`, the command is killed with its children, and has
/// no status.
pub(crate) fn output_within(
    command: &mut Command,
    timeout: Duration,
) -> io::Result<(Option<ExitStatus>, String)> {
    // A pipe would stay open in whatever the command leaves running, such as a server that it starts.
    let stream = || memfd_create("output", MFdFlags::MFD_CLOEXEC).map(File::from);
    let (stdout, stderr) = (stream()?, stream()?);
    command
        .stdin(Stdio::null())
        .stdout(stdout.try_clone()?)
        .stderr(stderr.try_clone()?);
    // The group also keeps Ctrl-C from a command that heals a fault.
    let (mut child, deadline) = (command.process_group(0).spawn()?, Instant::now() + timeout);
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
    Ok((status, tail(stdout)? + &tail(stderr)?))
}

fn tail(mut output: File) -> io::Result<String> {
    output.seek(io::SeekFrom::Start(
        output.metadata()?.len().saturating_sub(OUTPUT_BYTES_MAX),
    ))?;
    let mut bytes = Vec::new();
    output.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_hanging_command_nor_its_background_job_blocks_the_caller() {
        let run = |script, timeout| output_within(Command::new("sh").args(["-c", script]), timeout).unwrap();
        assert_eq!(run("sleep 600", Duration::ZERO).0, None);
        let (status, output) = run(
            "echo python3.11 >&2; echo 1.2; tail -f --pid=$PPID /dev/null &",
            Duration::from_secs(600),
        );
        assert!(status.unwrap().success() && output == "1.2\npython3.11\n");
    }
}
