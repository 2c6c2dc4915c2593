//! Log lines as events. Nodes write to their log files directly, so a line is seen within a millisecond but cannot be held.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::path::Path;

use super::Events;
use crate::node::Node;

/// A longer line is matched in pieces of this size.
const LINE_BYTES_MAX: u64 = 64 << 10;
/// The limit on the lines of one poll, so that a node that floods its log does not block the conductor.
const LINES_MAX: usize = 10_000;

/// Reads what a node appends to one log file.
#[derive(Debug)]
pub(crate) struct LogFollower {
    node: Node,
    file: BufReader<File>,
    line: Vec<u8>,
}

impl LogFollower {
    /// Begins at the current end of the file.
    pub(crate) fn open(node: Node, path: &Path) -> io::Result<Self> {
        let mut file = File::open(path)?;
        file.seek(SeekFrom::End(0))?;
        Ok(Self {
            node,
            file: BufReader::new(file),
            line: Vec::new(),
        })
    }

    /// Reports the lines that were completed since the last call.
    pub(crate) fn poll(&mut self, events: &Events) -> io::Result<()> {
        // The size limit of logs truncates them.
        let len = self.file.get_ref().metadata()?.len();
        if len < self.file.stream_position()? {
            self.file.seek(SeekFrom::Start(len))?;
        }
        for _ in 0..LINES_MAX {
            let room = LINE_BYTES_MAX - self.line.len() as u64;
            let read = (&mut self.file).take(room).read_until(b'\n', &mut self.line)?;
            if self.line.last() != Some(&b'\n') && (read as u64) < room {
                break;
            }
            events.logged(self.node, &self.line);
            self.line.clear();
        }
        Ok(())
    }
}
