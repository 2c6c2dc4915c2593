//! Follows log files as they grow, rotate or are truncated, and assigns a time to each line.

use std::collections::VecDeque;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use nix::libc::O_NONBLOCK;
use splitbrain_drivers::secrets::{Length, truncated};

/// A longer line is truncated.
const LINE_BYTES_MAX: usize = 4096;
/// A longer line is split.
const UNSPLIT_BYTES_MAX: usize = 16 << 20;
/// How much one poll reads of a file, so that a flood does not delay the other files.
const POLL_BYTES_MAX: u64 = 256 << 10;
/// How many bytes identify the content of a file that may be truncated and rewritten.
const HEAD_BYTES: u64 = 64;
/// A line without a newline counts as complete after this time.
const UNFINISHED_NS: u64 = 1_000_000_000;

/// What a follower reads.
#[derive(Clone, Copy)]
pub(super) enum Read<'a> {
    Line(&'a [u8]),
    /// The number of bytes that it did not read, because the log grew too fast.
    Skipped(u64),
}

impl Read<'_> {
    /// The text that is stored. A blank line is not.
    pub(super) fn text(self) -> Option<String> {
        match self {
            Self::Line(line) => Some(clean(line)).filter(|text| !text.is_empty()),
            Self::Skipped(bytes) => Some(format!(
                "[splitbrain skipped {bytes} bytes: the log grew too fast]"
            )),
        }
    }
}

/// Receives each line with its time.
pub(super) type Sink<'a> = &'a mut dyn FnMut(u64, Read<'_>);

/// The files that match one path, whose last component may contain one `*`.
pub(super) struct Follower {
    pattern: PathBuf,
    /// If more than this many bytes are unread, the older half is skipped.
    backlog_max: u64,
    inputs: Vec<Input>,
    /// Whether the last poll could not open or read a file.
    has_failed: bool,
}

impl Follower {
    pub(super) fn new(pattern: PathBuf, backlog_max: u64) -> Self {
        Self {
            pattern,
            backlog_max,
            inputs: Vec::new(),
            has_failed: false,
        }
    }

    /// Passes on the new lines. With `is_last`, those are all that remain.
    pub(super) fn poll(&mut self, now_ns: u64, is_last: bool, sink: Sink<'_>) {
        let found = self.matches();
        self.has_failed = false;
        for (path, metadata) in &found {
            match self.inputs.iter_mut().find(|input| input.inode == metadata.ino()) {
                Some(input) => input.path.clone_from(path),
                None => match Input::open(path, metadata.ino()) {
                    Ok(input) => self.inputs.push(input),
                    Err(_) => self.has_failed = true,
                },
            }
        }
        self.inputs.retain_mut(|input| {
            // A failing disk hides files too, so only a replaced or deleted file is closed.
            let is_gone = !found.iter().any(|(_, metadata)| metadata.ino() == input.inode)
                && (found.iter().any(|(path, _)| *path == input.path)
                    || input.path.try_exists().is_ok_and(|exists| !exists));
            let polled = input.poll(now_ns, is_last || is_gone, self.backlog_max, sink);
            self.has_failed |= polled.is_err();
            // A power failure invalidates open files.
            if polled.is_err()
                && let Ok(file) = open(&input.path)
            {
                input.file = file;
            }
            !is_gone
        });
    }

    pub(super) fn pattern(&self) -> &Path {
        &self.pattern
    }

    /// Whether a poll may pass on lines even if no file changes.
    pub(super) fn is_behind(&self) -> bool {
        let is_behind = |input: &Input| !input.marks.is_empty() || !input.line.is_empty();
        self.has_failed || self.inputs.iter().any(is_behind)
    }

    fn matches(&self) -> Vec<(PathBuf, Metadata)> {
        let with_metadata = |path: PathBuf| {
            fs::metadata(&path)
                .ok()
                .filter(Metadata::is_file)
                .map(|metadata| (path, metadata))
        };
        paths(&self.pattern)
            .into_iter()
            .filter_map(with_metadata)
            .collect()
    }
}

/// The paths that match a pattern, in order. A pattern without `*` matches itself, even if no such file exists.
pub(super) fn paths(pattern: &Path) -> Vec<PathBuf> {
    let name = pattern.file_name().unwrap_or_default().to_string_lossy();
    let Some((prefix, suffix)) = name.split_once('*') else {
        return vec![pattern.to_owned()];
    };
    let is_match = |name: &str| {
        name.strip_prefix(prefix)
            .is_some_and(|rest| rest.ends_with(suffix))
    };
    let entries = fs::read_dir(pattern.parent().unwrap_or(pattern));
    let entries = entries.into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries
        .filter(|it| is_match(&it.file_name().to_string_lossy()))
        .map(|it| it.path())
        .collect();
    paths.sort();
    paths
}

fn open(path: &Path) -> io::Result<File> {
    File::options().read(true).custom_flags(O_NONBLOCK).open(path)
}

struct Input {
    path: PathBuf,
    inode: u64,
    file: File,
    head: Vec<u8>,
    offset: u64,
    /// Each length beyond `offset` that the file had, with the time at which it was seen.
    marks: VecDeque<(u64, u64)>,
    /// The start of the current line, and when its last byte was seen.
    line: Vec<u8>,
    line_ns: u64,
}

impl Input {
    fn open(path: &Path, inode: u64) -> io::Result<Self> {
        Ok(Self {
            path: path.to_owned(),
            inode,
            file: open(path)?,
            head: Vec::new(),
            offset: 0,
            marks: VecDeque::new(),
            line: Vec::new(),
            line_ns: 0,
        })
    }

    fn read(&self, start: u64, end: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; (end - start) as usize];
        self.file.read_exact_at(&mut bytes, start)?;
        Ok(bytes)
    }

    fn poll(&mut self, now_ns: u64, is_last: bool, backlog_max: u64, sink: Sink<'_>) -> io::Result<()> {
        self.measure(now_ns, sink)?;
        if let Some((length, _)) = self
            .marks
            .back()
            .filter(|(length, _)| length - self.offset > backlog_max)
        {
            let offset = length - backlog_max / 2;
            self.finish_line(sink);
            sink(self.marks[0].1, Read::Skipped(offset - self.offset));
            self.offset = offset;
            self.marks.retain(|(length, _)| *length > offset);
        }
        let limit = if is_last {
            u64::MAX
        } else {
            self.offset + POLL_BYTES_MAX
        };
        while let Some(&(length, seen_ns)) = self.marks.front().filter(|_| self.offset < limit) {
            let end = length.min(self.offset + POLL_BYTES_MAX);
            let bytes = self.read(self.offset, end)?;
            (self.offset, self.line_ns) = (end, seen_ns);
            self.marks.pop_front_if(|_| end == length);
            for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
                self.line.extend_from_slice(piece);
                if piece.ends_with(b"\n") || self.line.len() >= UNSPLIT_BYTES_MAX {
                    self.finish_line(sink);
                }
            }
        }
        if is_last || self.marks.is_empty() && now_ns - self.line_ns > UNFINISHED_NS {
            self.finish_line(sink);
        }
        Ok(())
    }

    /// Notes the file's length. A file that was rewritten is read again, and one that only lost its end is not.
    fn measure(&mut self, now_ns: u64, sink: Sink<'_>) -> io::Result<()> {
        let (length, known) = (
            self.file.metadata()?.len(),
            self.marks.back().map_or(self.offset, |mark| mark.0),
        );
        if length == known {
            return Ok(());
        }
        let head = self.read(0, length.min(HEAD_BYTES))?;
        let is_rewritten = !head.starts_with(&self.head);
        if is_rewritten || length < known {
            self.finish_line(sink);
            self.marks.clear();
            self.offset = if is_rewritten { 0 } else { self.offset.min(length) };
        }
        self.head = head;
        self.marks
            .extend((length > self.offset).then_some((length, now_ns)));
        Ok(())
    }

    fn finish_line(&mut self, sink: Sink<'_>) {
        if !self.line.is_empty() {
            sink(self.line_ns, Read::Line(&self.line));
            self.line.clear();
        }
    }
}

/// A line as valid UTF-8, without terminal escapes and its line end.
pub(super) fn plain(line: &[u8]) -> String {
    let mut text = anstream::adapter::strip_str(&String::from_utf8_lossy(line)).to_string();
    text.truncate(text.trim_end().len());
    text
}

/// A [`plain`] line as it is stored: printable, of limited length, and without secrets.
pub(super) fn shortened(text: &str) -> String {
    // A secret at the end of the stored part is still recognized.
    let start = &text[..text.floor_char_boundary(2 * LINE_BYTES_MAX)];
    let text = truncated(start, Length::Bytes(LINE_BYTES_MAX), "…");
    crate::output::printable(text.trim_end()).replace('\n', " ")
}

pub(super) fn clean(line: &[u8]) -> String {
    shortened(&plain(line))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    fn append(path: &Path, bytes: &[u8]) {
        File::options()
            .create(true)
            .append(true)
            .open(path)
            .unwrap()
            .write_all(bytes)
            .unwrap();
    }

    fn poll(follower: &mut Follower, now_ns: u64, is_last: bool) -> Vec<String> {
        let mut lines = Vec::new();
        follower.poll(now_ns, is_last, &mut |time, read| {
            lines.extend(read.text().map(|text| format!("{time} {text}")));
        });
        lines
    }

    #[test]
    fn any_bytes_become_lines_of_text() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.log");
        let mut follower = Follower::new(path.clone(), 1 << 20);
        assert!(poll(&mut follower, 1, false).is_empty());
        append(&path, b"\x1b[31mred\x1b[0m\x1b]0;title\x07\r\n\xff\0<b>\n\nha");
        assert_eq!(poll(&mut follower, 2, false), ["2 red", "2 \u{fffd}<b>"]);
        assert!(follower.is_behind(), "the last line is unfinished");
        append(&path, format!("lf\n{}\nend", "é".repeat(100_000)).as_bytes());
        let lines = poll(&mut follower, 3, true);
        assert_eq!([&lines[0], &lines[2]], ["3 half", "3 end"]);
        assert!(lines[1].ends_with("é…") && lines[1].len() < LINE_BYTES_MAX + 10);
    }

    #[test]
    fn rotation_loses_and_repeats_nothing() {
        for pattern in ["a.log", "a*"] {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join("a.log");
            let mut follower = Follower::new(dir.path().join(pattern), 1 << 20);
            append(&path, b"one\n");
            assert_eq!(poll(&mut follower, 1, false), ["1 one"]);
            append(&path, b"two\n");
            fs::rename(&path, dir.path().join("a.1")).unwrap();
            append(&path, b"three\n");
            assert_eq!(poll(&mut follower, 2, false), ["2 two", "2 three"]);
            fs::write(&path, "truncated\n").unwrap();
            assert_eq!(poll(&mut follower, 3, true), ["3 truncated"]);
        }
    }

    #[test]
    fn a_backlog_keeps_its_time_and_a_flood_is_skipped() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.log");
        let mut follower = Follower::new(path.clone(), 1 << 20);
        let line = "x".repeat(1023) + "\n";
        append(&path, line.repeat(300).as_bytes());
        assert_eq!(poll(&mut follower, 1, false).len(), 256);
        assert!(follower.is_behind());
        assert!(
            poll(&mut follower, 2, false)
                .iter()
                .all(|line| line.starts_with("1 x"))
        );
        assert!(!follower.is_behind());
        append(&path, line.repeat(2048).as_bytes());
        let lines = poll(&mut follower, 3, true);
        assert_eq!(
            (lines.len(), lines[0].as_str()),
            (513, "3 [splitbrain skipped 1572864 bytes: the log grew too fast]")
        );
    }
}
