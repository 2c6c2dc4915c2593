//! The command and the output of a child process.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use splitbrain_reports::results::RunResults;
use tokio::process::Child;
use tokio::sync::watch;

use crate::assess::acceleration::{Acceleration, FasterRun};
use crate::config::options::Options;
use crate::config::secrets::references;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::fetch::image::{IMAGES, MAX_LAYER};
use crate::fetch::{ALLOW_UNPINNED, CACHE};
use crate::store::limits::{MAX_DATA, MAX_LOG, MAX_MEMORY};

/// How many lines of a failed child's output an error quotes.
const LINES_QUOTED: usize = 5;

/// The prefix of the variables for run options.
const VARIABLES: &str = "SPLITBRAIN_";
/// The variables that configure the machine rather than a run, and that children therefore inherit.
const INHERITED: &[&str] = &[
    CACHE,
    ALLOW_UNPINNED,
    MAX_LOG,
    MAX_DATA,
    MAX_MEMORY,
    IMAGES,
    MAX_LAYER,
];

/// A command for this program, whose output is captured. It ignores the user's variables for run options, and is killed
/// when the calling thread exits.
///
/// # Errors
/// [`Failure::Host`] if the path of this program is unknown.
pub(crate) fn this_program() -> Result<Command> {
    let program = std::env::current_exe()
        .map_err(|error| Failure::host(format!("cannot determine the path of this program: {error}")))?;
    Ok(command_of(&program))
}

/// The same for `splitbrain`, or a program that extends it, at this path.
#[must_use]
pub fn command_of(program: &Path) -> Command {
    let mut command = Command::new(program);
    command
        .stdin(Stdio::null())
        .stderr(Stdio::piped())
        .stdout(Stdio::piped());
    let names = std::env::vars_os().map(|(name, _)| name);
    let names = names.filter(|name| !INHERITED.iter().any(|inherited| name == inherited));
    for name in names.filter(|name| name.to_string_lossy().starts_with(VARIABLES)) {
        command.env_remove(name);
    }
    command.envs(references::environment());
    let follow_parent = || set_pdeathsig(Signal::SIGKILL).map_err(io::Error::from);
    // SAFETY: between fork and exec only prctl(2) is called, which is async-signal-safe; nothing is allocated.
    unsafe { command.pre_exec(follow_parent) };
    command
}

/// The command `run --json`, without further arguments.
pub(crate) fn run_command() -> Result<Command> {
    let mut command = this_program()?;
    command.args(["run", "--json"]);
    Ok(command)
}

/// The command that runs with these options.
pub(crate) fn test_command(options: &Options) -> Result<Command> {
    let mut command = run_command()?;
    command.args(options.words());
    Ok(command)
}

/// Waits for a child, and forwards the first signal to it. Returns its output, and whether a signal was forwarded.
pub(crate) async fn wait(
    child: Child,
    mut interrupts: watch::Receiver<Option<Exit>>,
) -> (io::Result<Output>, bool) {
    let pid = child
        .id()
        .and_then(|id| i32::try_from(id).ok())
        .map(Pid::from_raw);
    let output = child.wait_with_output();
    tokio::pin!(output);
    tokio::select! {
        output = &mut output => return (output, false),
        signal = interrupts.wait_for(Option::is_some) => {
            let is_term = matches!(signal.map(|exit| *exit), Ok(Some(Exit::Terminated)));
            if let Some(pid) = pid {
                // It may have exited already.
                let _ = kill(pid, if is_term { Signal::SIGTERM } else { Signal::SIGINT });
            }
        }
    }
    (output.await, true)
}

/// A child that has exited.
#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) output: Output,
    pub(crate) duration: Duration,
    /// Whether a signal was forwarded to it, so that its results are incomplete.
    pub(crate) was_interrupted: bool,
}

/// The results of a run, and its directory.
#[derive(Debug)]
pub struct Stored {
    /// The results.
    pub results: RunResults,
    /// The directory.
    pub directory: PathBuf,
    /// How it loaded the host, if it was accelerated.
    pub(crate) acceleration: Option<Acceleration>,
    /// The accelerated run that it repeats.
    pub(crate) faster_run: Option<FasterRun>,
}

impl Finished {
    pub(super) async fn wait_for(child: Child, interrupts: watch::Receiver<Option<Exit>>) -> Result<Self> {
        let begun = Instant::now();
        let (output, was_interrupted) = wait(child, interrupts).await;
        let output = output.map_err(|error| Failure::host(format!("waiting for a run: {error}")))?;
        Ok(Self {
            output,
            duration: begun.elapsed(),
            was_interrupted,
        })
    }

    /// Parses the output of `run --json`.
    pub(crate) fn stored(&self) -> Option<Stored> {
        // `#[serde(flatten)]` would compile another deserializer for every type in the results.
        #[derive(Deserialize)]
        struct Others {
            folder: PathBuf,
            acceleration: Option<Acceleration>,
            faster_run: Option<FasterRun>,
        }
        let others: Others = parse_json(&self.output.stdout)?;
        Some(Stored {
            results: RunResults::from_json(str::from_utf8(&self.output.stdout).ok()?).ok()?,
            directory: others.folder,
            acceleration: others.acceleration,
            faster_run: others.faster_run,
        })
    }

    /// The same, or an error that names the run as `what`.
    pub(crate) fn results(&self, what: &str) -> Result<Stored> {
        let missing = || format!("{what} produced no results; its output:\n{}", self.stderr());
        self.stored().ok_or_else(|| Failure::host(missing()))
    }

    pub(crate) fn exited_with(&self, exit: Exit) -> bool {
        self.output.status.code() == Some(exit.code().into())
    }

    /// The end of its standard error.
    pub(crate) fn stderr(&self) -> String {
        last_lines(&self.output.stderr)
    }
}

/// Parses the output of a child process. Unlike `serde_json::from_slice`, it reuses the deserializers that are compiled
/// for strings.
pub(crate) fn parse_json<T: DeserializeOwned>(stdout: &[u8]) -> Option<T> {
    serde_json::from_str(str::from_utf8(stdout).ok()?).ok()
}

/// The last lines of a child's standard error.
#[must_use]
pub(crate) fn last_lines(stderr: &[u8]) -> String {
    let text = String::from_utf8_lossy(stderr);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LINES_QUOTED)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::last_lines;

    #[test]
    fn the_last_lines_keep_their_order() {
        assert_eq!(last_lines(b"1\n2\n3\n4\n5\n6\n7\n"), "3\n4\n5\n6\n7");
        assert_eq!(last_lines(b"only"), "only");
        assert_eq!(last_lines(b""), "");
    }
}
