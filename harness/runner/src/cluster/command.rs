//! Runs a user's command to completion, with a timeout.

use std::fs::{File, OpenOptions};
use std::io;
use std::path::Path;
use std::time::Duration;

use splitbrain_drivers::secrets::redact;
use splitbrain_nemesis::process::last_lines;
use splitbrain_systems::Task;
use tokio::time::{Instant, sleep};

use super::exec::{End, Execution};
use super::nodes::Cluster;
use super::supervisor::REPEAT_DELAY;
use crate::config::rerun::quoted;
use crate::failure::{Failure, Result, host};

/// How many of its last lines an error quotes.
const LAST_LINES: usize = 5;
const POLL: Duration = Duration::from_millis(5);

/// How a command is run.
pub(crate) struct Logged<'a> {
    pub(crate) cluster: &'a Cluster,
    /// The working directory on the clients' side.
    pub(crate) dir: &'a Path,
    /// The file to which its output is appended.
    pub(crate) log: &'a Path,
    pub(crate) limit: Duration,
}

impl Logged<'_> {
    /// Runs a task once, or until it succeeds. The inner error says how it failed, beginning with its program.
    ///
    /// # Errors
    /// [`Failure::Host`] if it cannot be started.
    pub(crate) async fn execute(&self, task: &Task) -> Result<std::result::Result<(), String>> {
        let log = OpenOptions::new().create(true).append(true).open(self.log);
        let log = log.and_then(|log| Ok((log.metadata()?.len(), log)));
        let (skipped, log) = log.map_err(|error| Failure::not_writable(self.log, &error))?;
        let (program, deadline) = (&task.words[0], Instant::now() + self.limit);
        let how = loop {
            let end = self.attempt(task, &log, deadline).await;
            match end.map_err(|error| host(&format!("running `{program}`"), &error))? {
                Some(End::Exited(status)) if status.success() => return Ok(Ok(())),
                Some(End::Unstarted(problem)) => return Err(Failure::host(problem)),
                Some(_) if task.repeats && Instant::now() + REPEAT_DELAY < deadline => {
                    sleep(REPEAT_DELAY).await;
                }
                Some(End::Exited(status)) => break format!("failed ({status})"),
                Some(End::Lost) => break "did not finish, because its node was down".to_owned(),
                None => break format!("did not finish within {} s", self.limit.as_secs()),
            }
        };
        let last = last_lines(self.log, skipped, LAST_LINES);
        Ok(Err(describe_failure(program, &how, &last.join(" / "))))
    }

    /// Returns `None` if the deadline came first.
    async fn attempt(&self, task: &Task, mut log: &File, deadline: Instant) -> io::Result<Option<End>> {
        let Some(mut execution) = Execution::start(self.cluster, task, self.dir, Some(log))? else {
            return Ok(Some(End::Lost));
        };
        let mut output = File::open(execution.log())?;
        loop {
            sleep(POLL).await;
            let end = execution.poll(self.cluster)?;
            io::copy(&mut output, &mut log)?;
            if end.is_some() || Instant::now() >= deadline {
                return Ok(end);
            }
        }
    }
}

/// A command, quoted for a shell. Secrets are masked first, because quoting would change them.
pub(crate) fn shown(words: &[String]) -> String {
    Vec::from_iter(words.iter().map(|word| quoted(&redact(word)))).join(" ")
}

/// The error for a command, with the end of its `output`.
pub(super) fn describe_failure(command: &str, how: &str, output: &str) -> String {
    match output {
        "" => format!("`{command}` {how}, and printed nothing"),
        _ => format!("`{command}` {how}, and last printed: {output}"),
    }
}
