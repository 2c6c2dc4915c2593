//! The results or the error of a child process.

use std::io;
use std::path::PathBuf;
use std::process::Output;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use splitbrain_reports::results::RunResults;
use tokio::process::Child;
use tokio::sync::watch;

use crate::assess::acceleration::{Acceleration, FasterRun};
use crate::exit::Exit;
use crate::failure::{Failure, Result};

/// How many lines of a failed child's output an error quotes.
const LINES_QUOTED: usize = 5;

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

    fn lines(&self) -> std::str::Lines<'_> {
        str::from_utf8(&self.output.stdout).unwrap_or_default().lines()
    }

    /// Its results, if it has printed any of this type.
    pub(crate) fn reply<T: DeserializeOwned>(&self) -> Option<T> {
        serde_json::from_str(self.lines().next()?).ok()
    }

    /// The results of a run.
    pub(crate) fn stored(&self) -> Option<Stored> {
        // `#[serde(flatten)]` would compile another deserializer for every type in the results.
        #[derive(Deserialize)]
        struct Others {
            folder: PathBuf,
            acceleration: Option<Acceleration>,
            faster_run: Option<FasterRun>,
        }
        let others: Others = self.reply()?;
        Some(Stored {
            results: RunResults::from_json(self.lines().next()?).ok()?,
            directory: others.folder,
            acceleration: others.acceleration,
            faster_run: others.faster_run,
        })
    }

    /// The same, or an error that names the run as `what`.
    pub(crate) fn results(&self, what: &str) -> Result<Stored> {
        self.stored()
            .ok_or_else(|| Failure::host(format!("{what} produced no results: {}", self.failure())))
    }

    /// Why it has no results: the error that it has reported, or else how it ended.
    pub(crate) fn failure(&self) -> Failure {
        #[derive(Deserialize)]
        struct Reported {
            failure: Failure,
        }
        let reported = self
            .lines()
            .last()
            .and_then(|line| serde_json::from_str::<Reported>(line).ok());
        let ending = || match last_lines(&self.output.stderr) {
            lines if lines.is_empty() => format!("it ended with {}", self.output.status),
            lines => format!("it ended with {}; its output:\n{lines}", self.output.status),
        };
        reported.map_or_else(|| Failure::host(ending()), |it| it.failure)
    }

    /// Whether its options were rejected, so that it would fail again.
    pub(crate) fn was_rejected(&self) -> bool {
        self.stored().is_none() && self.failure().exit() == Exit::Usage
    }

    pub(crate) fn exited_with(&self, exit: Exit) -> bool {
        self.output.status.code() == Some(exit.code().into())
    }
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
