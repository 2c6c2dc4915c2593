//! Following a file that other processes append to.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

/// How much one read takes at most, so that a flood of output does not hold up the commands.
const READ_MAX: u64 = 1 << 20;
/// A longer line is split.
const LINE_MAX: usize = 16 << 20;
const LAST_BYTES: usize = 256;

pub(super) struct Tail {
    pub(super) path: PathBuf,
    offset: u64,
    /// The beginning of the next line.
    partial: Vec<u8>,
    /// The last bytes that were read.
    last: Vec<u8>,
}

impl Tail {
    pub(super) fn new(path: PathBuf) -> Self {
        Self {
            path,
            offset: 0,
            partial: Vec::new(),
            last: Vec::new(),
        }
    }

    /// Returns whether what was read has been overwritten, and then starts again.
    pub(super) fn rewind_if_rewritten(&mut self) -> bool {
        let mut found = vec![0; self.last.len()];
        let is_rewritten = !found.is_empty()
            && File::open(&self.path).is_ok_and(|file| {
                file.read_exact_at(&mut found, self.offset - self.last.len() as u64)
                    .is_err()
                    || found != self.last
            });
        if is_rewritten {
            *self = Self::new(self.path.clone());
        }
        is_rewritten
    }

    /// Passes on the new lines. With `is_last`, that is everything, even a line without its end.
    pub(super) fn read(&mut self, is_last: bool, line: &mut dyn FnMut(&str)) {
        let Ok((length, mut file)) =
            File::open(&self.path).and_then(|file| Ok((file.metadata()?.len(), file)))
        else {
            return;
        };
        if length < self.offset {
            *self = Self::new(self.path.clone());
        }
        loop {
            let known = self.partial.len();
            let read = file
                .seek(SeekFrom::Start(self.offset))
                .and_then(|_| (&file).take(READ_MAX).read_to_end(&mut self.partial));
            let read = read.unwrap_or(0) as u64;
            self.offset += read;
            if read > 0 {
                self.last = self.partial[self.partial.len().saturating_sub(LAST_BYTES)..].to_vec();
            }
            let is_over = read == 0 || self.offset >= length;
            let end = match self.partial[known..].iter().rposition(|byte| *byte == b'\n') {
                _ if is_last && is_over || self.partial.len() > LINE_MAX => self.partial.len(),
                Some(at) => known + at + 1,
                None => 0,
            };
            String::from_utf8_lossy(&self.partial[..end])
                .lines()
                .for_each(&mut *line);
            self.partial.drain(..end);
            if is_over || !is_last {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_passed_on_once_and_whole() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut tail = Tail::new(file.path().to_owned());
        let mut after = |text: &str, is_last| {
            std::fs::write(file.path(), text).unwrap();
            let mut lines = Vec::new();
            tail.read(is_last, &mut |line| lines.push(line.to_owned()));
            lines
        };
        assert_eq!(after("one\r\ntw", false), ["one"]);
        assert_eq!(after("one\r\ntwo\nthr", false), ["two"]);
        assert_eq!(after("new\nend", true), ["new", "end"]);
        assert!(!tail.rewind_if_rewritten());
        std::fs::write(file.path(), "a longer line\n").unwrap();
        assert!(tail.rewind_if_rewritten());
        assert_eq!(tail.offset, 0);
    }
}
