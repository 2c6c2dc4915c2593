//! The process of a workload's program, which responds to one line of JSON with another.

use std::collections::BTreeSet;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Child;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use splitbrain_clock::real;
use splitbrain_systems::Task;

/// The time limit of a request for an operation.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit of the start, which loads the program's libraries.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a program that was interrupted may take to report its traceback.
const TRACEBACK_TIMEOUT: Duration = Duration::from_secs(2);
/// The time until a deadline is rounded up to a multiple of this. The socket's timeout then rarely changes, and a quick
/// request that began in time is not interrupted.
const DEADLINE_GRAIN_MS: u128 = 250;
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
    /// Whether it responds to `check` although it is sequential, and to `eventually`.
    pub(super) has_check: bool,
    pub(super) has_eventually: bool,
    pub(super) partitioned: bool,
    pub(super) runnable: bool,
    pub(super) has_final: bool,
    pub(super) stepwise_final: bool,
    /// Whether a completion that repeats its argument is a result too, unlike in Jepsen's histories.
    pub(super) exact_results: bool,
}

impl Description {
    pub(super) fn responds_to_check(&self) -> bool {
        self.has_check || !(self.sequential || self.has_eventually)
    }
}

/// Why there is no response. Each has a message.
pub(super) enum NoResponse {
    /// The program was interrupted, and must not be used again.
    Timeout(String),
    Error(String),
}

pub(super) struct Process {
    name: String,
    pub(super) description: Description,
    child: Child,
    /// A socket, because a pipe has no timeouts.
    channel: BufReader<UnixStream>,
    timeout: Option<Duration>,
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
            timeout: None,
            line: String::new(),
        };
        process.description = process.ask("describe", "", START_TIMEOUT)?;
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
        self.exchange(kind, fields, Some(real(timeout)))
            .map_err(|failure| match failure {
                NoResponse::Timeout(traceback) => self.error(&format!(
                    "`{kind}` did not return within {} s{traceback}",
                    timeout.as_secs()
                )),
                NoResponse::Error(error) => error,
            })
    }

    /// Sends a request that may take until the end of the check's time limit.
    pub(super) fn ask_until<T: DeserializeOwned>(
        &mut self,
        kind: &str,
        fields: &str,
        deadline: Option<Instant>,
    ) -> Result<T, NoResponse> {
        let timeout = deadline.map(|deadline| {
            let left_ms = deadline.saturating_duration_since(Instant::now()).as_millis();
            Duration::from_millis(
                (left_ms + DEADLINE_GRAIN_MS / 2).next_multiple_of(DEADLINE_GRAIN_MS) as u64,
            )
        });
        self.exchange(kind, fields, timeout).map_err(|failure| match failure {
            NoResponse::Timeout(traceback) => NoResponse::Timeout(format!(
                "`{kind}` of {} did not return within the time limit; raise --check-time-limit{traceback}",
                self.name
            )),
            error @ NoResponse::Error(_) => error,
        })
    }

    /// The message of a timeout is only the traceback, if there is one.
    fn exchange<T: DeserializeOwned>(
        &mut self,
        kind: &str,
        fields: &str,
        timeout: Option<Duration>,
    ) -> Result<T, NoResponse> {
        let sent = self.set_timeout(timeout).and_then(|()| {
            let request = format!("{{\"type\":\"{kind}\"{fields}}}\n");
            self.channel.get_mut().write_all(request.as_bytes())
        });
        let problem = match sent.and_then(|()| self.receive()) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let traceback = self.interrupt().map(|text| format!("\n{text}"));
                return Err(NoResponse::Timeout(traceback.unwrap_or_default()));
            }
            Err(error) => format!("it did not respond to `{kind}` ({error}); see its standard error"),
            Ok(()) => match (self.reported_error(), serde_json::from_str(&self.line)) {
                (Some(error), _) => format!("`{kind}` failed\n{error}"),
                (None, Ok(response)) => return Ok(response),
                (None, Err(error)) => {
                    let line = crate::output::shortened(self.line.trim_end());
                    format!("its response to `{kind}` is `{line}`: {error}; {PROTOCOL}")
                }
            },
        };
        Err(NoResponse::Error(self.error(&problem)))
    }

    fn set_timeout(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        if std::mem::replace(&mut self.timeout, timeout) != timeout {
            self.channel.get_ref().set_read_timeout(timeout)?;
            self.channel.get_ref().set_write_timeout(timeout)?;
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
        self.set_timeout(Some(real(TRACEBACK_TIMEOUT)))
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
