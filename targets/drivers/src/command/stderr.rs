//! Copies the standard error of a client process to the log that all of them share.
//!
//! Each process has its own pipe, so that its lines can be attributed to it, and opening `/dev/stderr` cannot truncate the log.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Write as _};
use std::mem::take;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::net::unix::pipe::{Receiver, pipe};

use crate::secrets::redact;
use crate::transcript::excerpt;

/// The default capacity of a pipe.
const READ_BYTES: usize = 1 << 16;
/// The capacity to which a process can enlarge its pipe.
const PIPE_BYTES_MAX: usize = 1 << 20;
/// A longer line is truncated. If it were copied in parts, a secret at their boundary would not be masked.
const LINE_BYTES_MAX: usize = 1 << 20;

/// The reading end of the standard error of one process.
pub(super) struct Stderr {
    pipe: Receiver,
    lines: Mutex<Lines>,
}

struct Lines {
    /// It is opened for each write, because the limit on open files bounds the number of clients.
    log: PathBuf,
    /// The last line, until its end arrives. A secret in a partial line could not be masked.
    partial: Vec<u8>,
    /// Whether the rest of a truncated line is still to be discarded.
    is_truncating: bool,
    /// An excerpt of the last complete line of text.
    last: Option<String>,
}

/// The task that copies. It ends when the pipe is closed or the runtime shuts down.
struct Copier(Arc<Stderr>);

impl Stderr {
    /// Starts a task that appends to `log`. Also returns the writing end, for the process.
    pub(super) fn copy_to(log: &Path) -> io::Result<(Arc<Self>, OwnedFd)> {
        File::options().create(true).append(true).open(log)?;
        let (sender, pipe) = pipe()?;
        let lines = Mutex::new(Lines {
            log: log.to_owned(),
            partial: Vec::new(),
            is_truncating: false,
            last: None,
        });
        let stderr = Arc::new(Self { pipe, lines });
        tokio::spawn(Copier(Arc::clone(&stderr)).run());
        Ok((stderr, sender.into_blocking_fd()?))
    }

    /// Copies the complete lines that the process has written so far. A fast writer cannot prolong this.
    pub(super) fn flush(&self) {
        for _ in 0..PIPE_BYTES_MAX / READ_BYTES {
            if !matches!(self.read(), Ok(READ_BYTES)) {
                break;
            }
        }
    }

    /// The last line of text of a process that has ended.
    pub(super) fn last_line(&self) -> Option<String> {
        self.flush();
        let lines = self.lines();
        last_text(&String::from_utf8_lossy(&lines.partial)).or_else(|| lines.last.clone())
    }

    /// Reads once without blocking, and copies the lines that this completes.
    fn read(&self) -> io::Result<usize> {
        let (mut lines, mut buffer) = (self.lines(), vec![0; READ_BYTES]);
        // `try_read` would miss output that the runtime has not noticed yet.
        let count = rustix::io::read(&self.pipe, &mut buffer)?;
        lines.push(&buffer[..count]);
        Ok(count)
    }

    fn lines(&self) -> MutexGuard<'_, Lines> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Copier {
    async fn run(self) -> io::Result<()> {
        loop {
            self.0.pipe.readable().await?;
            match self.0.pipe.try_io(|| self.0.read()) {
                Ok(0) => return Ok(()),
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
                _ => tokio::task::yield_now().await,
            }
        }
    }
}

impl Drop for Copier {
    fn drop(&mut self) {
        self.0.flush();
        let mut lines = self.0.lines();
        if !lines.partial.is_empty() {
            lines.push(b"\n");
        }
    }
}

impl Lines {
    /// Appends output, and writes the lines that it completes. Progress messages end with a carriage return.
    fn push(&mut self, mut bytes: &[u8]) {
        let is_end = |byte: &u8| b"\r\n".contains(byte);
        if self.is_truncating {
            let Some(end) = bytes.iter().position(is_end) else {
                return;
            };
            (bytes, self.is_truncating) = (&bytes[end + 1..], false);
        }
        let (complete, rest) = bytes.split_at(bytes.iter().rposition(is_end).map_or(0, |end| end + 1));
        if !complete.is_empty() {
            let lines = [&take(&mut self.partial), complete].concat();
            self.write(&lines, true);
        }
        self.partial.extend_from_slice(rest);
        // The margin lets a secret that begins before the limit be masked.
        if self.partial.len() > LINE_BYTES_MAX + READ_BYTES {
            let line = take(&mut self.partial);
            self.write(&line, false);
            self.is_truncating = true;
        }
    }

    /// Appends to the log, without secrets. Unless the output `is_complete`, it is the beginning of a long line.
    fn write(&mut self, bytes: &[u8], is_complete: bool) {
        let text = String::from_utf8_lossy(bytes);
        // A process may still write after the run has erased the secrets from its files.
        let mut masked = redact(&text);
        if !is_complete {
            let end = masked.len().saturating_sub(READ_BYTES).min(LINE_BYTES_MAX);
            masked = format!("{} [truncated]\n", &masked[..masked.floor_char_boundary(end)]).into();
        }
        self.last = last_text(&masked).or(self.last.take());
        let bytes = match &masked {
            Cow::Borrowed(_) => bytes,
            Cow::Owned(masked) => masked.as_bytes(),
        };
        // A full disk must not block the process. The run reports it when it writes its history.
        let log = File::options().append(true).open(&self.log);
        let _ = log.and_then(|mut log| log.write_all(bytes));
    }
}

/// An excerpt of the last line that has a letter or a digit.
fn last_text(text: &str) -> Option<String> {
    let line = text
        .split(['\r', '\n'])
        .rfind(|line| line.contains(char::is_alphanumeric))?;
    Some(excerpt(line.as_bytes()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn lines_are_copied_whole_and_without_secrets() {
        crate::secrets::add("in-two-writes");
        let log = tempfile::NamedTempFile::new().unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()
            .unwrap();
        let [(one, mut first), (other, mut second)] = [(); 2].map(|()| {
            let _context = runtime.enter();
            let (stderr, pipe) = Stderr::copy_to(log.path()).unwrap();
            (stderr, File::from(pipe))
        });
        first.write_all(b"token in-two").unwrap();
        one.flush();
        second.write_all(b"caf\xe9\n").unwrap();
        other.flush();
        first.write_all(b"-writes\nunterminated").unwrap();
        assert_eq!(one.last_line().unwrap(), "unterminated");
        drop(runtime);
        assert_eq!(
            fs::read(log.path()).unwrap(),
            b"caf\xe9\ntoken [secret]\nunterminated\n"
        );
    }
}
