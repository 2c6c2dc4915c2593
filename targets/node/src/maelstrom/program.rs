//! The hosted program's process, and its standard input and output.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::{BATCH_MAX, End, Event};

/// How long a program may take to exit after it has closed its output.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest message, and the most that may wait for a program, in MiB.
const MESSAGE_MIB_MAX: u64 = 16;
const BACKLOG_MIB_MAX: usize = 256;

pub(super) struct Program {
    child: Child,
    input: mpsc::UnboundedSender<String>,
    backlog_bytes: Arc<AtomicUsize>,
}

impl Program {
    /// Starts the program, in `dir` if there is one. Its lines become `events`.
    pub(super) fn start(
        argv: &[String],
        dir: Option<&Path>,
        events: mpsc::Sender<Event>,
    ) -> Result<Self, String> {
        let (name, arguments) = argv.split_first().ok_or("no program was specified")?;
        let mut command = Command::new(name);
        command
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true);
        if let Some(dir) = dir {
            std::fs::create_dir_all(dir)
                .map_err(|error| format!("cannot create {}: {error}", dir.display()))?;
            command.current_dir(dir);
        }
        let mut child = command.spawn().map_err(|error| {
            format!("cannot start `{name}`: {error}; it must be executable, and a script must begin with a line such as `#!/usr/bin/env python3` that names an installed interpreter")
        })?;
        let ((input, lines), backlog_bytes) = (mpsc::unbounded_channel(), Arc::default());
        tokio::spawn(write(
            child.stdin.take().expect("it is piped"),
            lines,
            Arc::clone(&backlog_bytes),
        ));
        tokio::spawn(read(child.stdout.take().expect("it is piped"), events));
        Ok(Self {
            child,
            input,
            backlog_bytes,
        })
    }

    /// Queues a line for the program.
    pub(super) fn send(&self, line: String) -> Result<(), String> {
        if self.backlog_bytes.fetch_add(line.len() + 1, Ordering::Relaxed) > BACKLOG_MIB_MAX << 20 {
            return Err(format!(
                "more than {BACKLOG_MIB_MAX} MiB of messages wait for the program to read them; send fewer or smaller messages, or lower --rate"
            ));
        }
        // If the program has exited, the end of its output reports that.
        let _ = self.input.send(line);
        Ok(())
    }

    /// How the program ended, after it has closed its output.
    pub(super) async fn end(mut self) -> End {
        let Ok(Ok(status)) = timeout(EXIT_TIMEOUT, self.child.wait()).await else {
            return End::Problem("the program closed its standard output".to_owned());
        };
        let code = status.code().and_then(|code| u8::try_from(code).ok());
        code.map_or_else(
            || End::Problem(format!("the program exited: {status}")),
            End::Program,
        )
    }
}

async fn write(
    mut stdin: ChildStdin,
    mut lines: mpsc::UnboundedReceiver<String>,
    backlog_bytes: Arc<AtomicUsize>,
) {
    let mut batch = Vec::new();
    while lines.recv_many(&mut batch, BATCH_MAX).await > 0 {
        let text = batch.join("\n") + "\n";
        batch.clear();
        if stdin.write_all(text.as_bytes()).await.is_err() {
            return;
        }
        backlog_bytes.fetch_sub(text.len(), Ordering::Relaxed);
    }
}

async fn read(stdout: impl AsyncRead + Unpin, events: mpsc::Sender<Event>) {
    let (mut stdout, mut line) = (BufReader::with_capacity(64 << 10, stdout), Vec::new());
    loop {
        line.clear();
        let read = (&mut stdout)
            .take(MESSAGE_MIB_MAX << 20)
            .read_until(b'\n', &mut line)
            .await;
        let event = match read.unwrap_or(0) as u64 {
            0 => Event::OutputClosed,
            length if length == MESSAGE_MIB_MAX << 20 => Event::Failed(format!(
                "the program printed a line of more than {MESSAGE_MIB_MAX} MiB; end each message with a newline"
            )),
            // Invalid UTF-8 must not look like the end of the output.
            _ => Event::FromProgram(String::from_utf8_lossy(&line).into_owned()),
        };
        let is_last = !matches!(event, Event::FromProgram(_));
        if events.send(event).await.is_err() || is_last {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn invalid_text_does_not_end_the_output() {
        let (events, mut inbox) = mpsc::channel(8);
        read(&b"\xff{}\n{}"[..], events).await;
        let mut lines = Vec::new();
        while let Some(Event::FromProgram(line)) = inbox.recv().await {
            lines.push(line);
        }
        assert_eq!(lines, ["\u{fffd}{}\n", "{}"]);
    }
}
