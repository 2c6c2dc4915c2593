//! Running a user's command on the clients' side of the network.

use std::fs::OpenOptions;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use splitbrain_nemesis::process::last_lines;
use tokio::time::{Instant, sleep, timeout_at};

use super::readiness::cannot_start;
use super::supervisor::REPEAT_DELAY;
use crate::failure::{Failure, Result, host};

/// How many of its last lines an error quotes.
const LAST_LINES: usize = 5;

/// How a command is run.
pub(crate) struct Logged<'a> {
    /// The file to which its output is appended.
    pub(crate) log: &'a Path,
    pub(crate) limit: Duration,
    /// Whether it is repeated until it succeeds.
    pub(crate) repeats: bool,
}

impl Logged<'_> {
    /// Runs a command. The inner error says how it failed, beginning with its program.
    ///
    /// # Errors
    /// [`Failure::Host`] if it cannot be started.
    pub(crate) async fn execute(&self, mut command: Command) -> Result<std::result::Result<(), String>> {
        let log = OpenOptions::new().create(true).append(true).open(self.log);
        let log = log.and_then(|log| Ok((log.metadata()?.len(), log.try_clone()?, log)));
        let (skipped, stdout, stderr) = log.map_err(|error| Failure::not_writable(self.log, &error))?;
        let program = command.get_program().to_string_lossy().into_owned();
        command.stdin(Stdio::null()).stdout(stdout).stderr(stderr);
        let mut command = tokio::process::Command::from(command);
        let deadline = Instant::now() + self.limit;
        let how = loop {
            let child = command.process_group(0).kill_on_drop(true).spawn();
            let mut child =
                child.map_err(|error| Failure::host(cannot_start(&program, &error).to_string()))?;
            match timeout_at(deadline, child.wait()).await {
                Ok(Ok(status)) if status.success() => return Ok(Ok(())),
                Ok(Ok(_)) if self.repeats && Instant::now() + REPEAT_DELAY < deadline => {
                    sleep(REPEAT_DELAY).await
                }
                Ok(Ok(status)) => break format!("failed ({status})"),
                Ok(Err(error)) => return Err(host(&format!("waiting for `{program}`"), &error)),
                Err(_) => {
                    // Its children could otherwise act at any later time. The group exists while the command has not been waited for.
                    if let Some(pid) = child.id() {
                        let _ = killpg(Pid::from_raw(pid.cast_signed()), Signal::SIGKILL);
                    }
                    break format!("did not finish within {} s", self.limit.as_secs());
                }
            }
        };
        let last = last_lines(self.log, skipped, LAST_LINES);
        Ok(Err(match last.is_empty() {
            true => format!("`{program}` {how}, and printed nothing"),
            false => format!("`{program}` {how}, and last printed: {}", last.join(" / ")),
        }))
    }
}
