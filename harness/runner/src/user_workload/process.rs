//! The process of a workload's program, which responds to one line of JSON with another.

use std::collections::BTreeSet;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Child;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use splitbrain_clock::real;
use splitbrain_systems::Task;

/// The time limit of a request about one operation.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit of the start, which loads the program's libraries, and of a request about a whole history.
pub(super) const LONG_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a program that was interrupted may take to report its traceback.
const TRACEBACK_TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: u64 = 64 << 20;
const PROTOCOL: &str = "see docs/reference/protocol.md";

/// How the program is started.
#[derive(Clone)]
pub(super) struct Launch {
    pub(super) task: Task,
    /// The directory of the system file, if it belongs to a run.
    pub(super) directory: Option<PathBuf>,
}

impl Launch {
    pub(super) fn is_of_run(&self) -> bool {
        self.directory.is_some()
    }
}

/// The response to `describe`.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Description {
    pub(super) reads: BTreeSet<String>,
    pub(super) sequential: bool,
    pub(super) partitioned: bool,
    pub(super) runnable: bool,
}

pub(super) struct Process {
    name: String,
    pub(super) description: Description,
    child: Child,
    /// A socket, because a pipe has no timeouts.
    channel: BufReader<UnixStream>,
    timeout: Duration,
    line: String,
}

impl Process {
    pub(super) fn start(launch: &Launch) -> Result<Self, String> {
        let spawn = || -> io::Result<_> {
            let (ours, theirs) = UnixStream::pair()?;
            let mut command = launch.task.command();
            command
                .arg("model")
                .stdin(OwnedFd::from(theirs.try_clone()?))
                .stdout(OwnedFd::from(theirs));
            if let Some(directory) = &launch.directory {
                // An interrupted run still needs it.
                command.current_dir(directory).process_group(0);
            }
            Ok((command.spawn()?, ours))
        };
        let (child, channel) = spawn().map_err(|error| {
            format!(
                "cannot start `{}`: {error}; install it, or correct its path",
                launch.task.words[0]
            )
        })?;
        let mut process = Self {
            name: launch.task.name.clone(),
            description: Description::default(),
            child,
            channel: BufReader::new(channel),
            timeout: Duration::ZERO,
            line: String::new(),
        };
        process.description = process.ask("describe", "", LONG_TIMEOUT)?;
        Ok(process)
    }

    /// The message for a response that breaks a rule.
    pub(super) fn error(&self, problem: &str) -> String {
        format!("error in {}: {problem}", self.name)
    }

    /// Sends a request. `fields` are its JSON members besides `type`, each preceded by a comma.
    pub(super) fn ask<T: DeserializeOwned>(
        &mut self,
        kind: &str,
        fields: &str,
        timeout: Duration,
    ) -> Result<T, String> {
        let sent = self.set_timeout(timeout).and_then(|()| {
            let request = format!("{{\"type\":\"{kind}\"{fields}}}\n");
            self.channel.get_mut().write_all(request.as_bytes())
        });
        match sent.and_then(|()| self.receive()) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let traceback = self
                    .interrupt()
                    .map(|text| format!("\n{text}"))
                    .unwrap_or_default();
                let problem = format!(
                    "`{kind}` did not return within {} s{traceback}",
                    timeout.as_secs()
                );
                return Err(self.error(&problem));
            }
            Err(error) => {
                return Err(self.error(&format!(
                    "it did not respond to `{kind}` ({error}); see its standard error"
                )));
            }
        }
        if let Some(error) = self.reported_error() {
            return Err(self.error(&format!("`{kind}` failed\n{error}")));
        }
        serde_json::from_str(&self.line).map_err(|error| {
            let line = self.line.trim_end();
            self.error(&format!(
                "its response to `{kind}` is `{line:.200}`: {error}; {PROTOCOL}"
            ))
        })
    }

    fn set_timeout(&mut self, timeout: Duration) -> io::Result<()> {
        if std::mem::replace(&mut self.timeout, timeout) != timeout {
            self.channel.get_ref().set_read_timeout(Some(real(timeout)))?;
            self.channel.get_ref().set_write_timeout(Some(real(timeout)))?;
        }
        Ok(())
    }

    fn receive(&mut self) -> io::Result<()> {
        self.line.clear();
        (&mut self.channel)
            .take(RESPONSE_BYTES_MAX)
            .read_line(&mut self.line)?;
        match self.line.ends_with('\n') {
            true => Ok(()),
            false if self.line.len() as u64 == RESPONSE_BYTES_MAX => {
                Err(io::Error::other("the line exceeds 64 MiB"))
            }
            false => Err(io::Error::other("it exited")),
        }
    }

    fn reported_error(&self) -> Option<String> {
        #[derive(Deserialize)]
        struct Failed {
            error: String,
        }
        let failed = self
            .line
            .contains("\"error\"")
            .then(|| serde_json::from_str::<Failed>(&self.line));
        Some(failed?.ok()?.error)
    }

    /// Interrupts a program that hangs. Returns its traceback, if it reports one.
    fn interrupt(&mut self) -> Option<String> {
        kill(Pid::from_raw(self.child.id().cast_signed()), Signal::SIGINT).ok()?;
        self.set_timeout(TRACEBACK_TIMEOUT)
            .and_then(|()| self.receive())
            .ok()?;
        self.reported_error()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
