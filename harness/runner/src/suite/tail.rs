//! Following a file that other processes append to.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::PathBuf;

/// How much one read takes at most, so that a flood of output does not hold up the commands.
const READ_MAX: u64 = 1 << 20;
/// A longer line is split.
const LINE_MAX: usize = 16 << 20;

pub(super) struct Tail {
    pub(super) path: PathBuf,
    offset: u64,
    /// The beginning of the next line.
    partial: Vec<u8>,
}

impl Tail {
    pub(super) fn new(path: PathBuf) -> Self {
        Self {
            path,
            offset: 0,
            partial: Vec::new(),
        }
    }

    /// Passes on the new lines. With `is_last`, that is everything, even a line without its end.
    pub(super) fn read(&mut self, is_last: bool, line: &mut dyn FnMut(&str)) {
        let Ok((length, mut file)) =
            File::open(&self.path).and_then(|file| Ok((file.metadata()?.len(), file)))
        else {
            return;
        };
        if length < self.offset {
            (self.offset, self.partial) = (0, Vec::new());
        }
        loop {
            let known = self.partial.len();
            let read = file
                .seek(SeekFrom::Start(self.offset))
                .and_then(|_| (&file).take(READ_MAX).read_to_end(&mut self.partial));
            let read = read.unwrap_or(0) as u64;
            self.offset += read;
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
    }
}
