//! The rule for exits that the harness did not request, and their record.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead as _, BufReader, Seek as _, SeekFrom, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use regex_lite::Regex;

use super::message::Message;
use super::output::Position;
use super::{Cause, NodeProcess, UnexpectedExit, is_program_error, reason_for_exit};
use crate::data::DataDirectory;
use crate::disk::Disk;

/// How many different exits of a node are kept. Further ones are counted with the last one of their class.
const DISTINCT_MAX: usize = 8;

/// Why an exit is not a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum ExitClass {
    /// Its message names the error that was injected.
    Injected,
    /// The system file declares it.
    Declared,
}

/// The exits that a system file declares.
#[derive(Clone, Debug, Default)]
pub struct ExpectedExits {
    /// The patterns of their messages or statuses.
    pub patterns: Vec<Regex>,
    /// Whether a node may exit in any way once it has read a corrupted file.
    pub on_corruption: bool,
}

/// Exits of a node that were not crashes, and differ only in their numbers.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct RecordedExit {
    /// The first one.
    pub exit: UnexpectedExit,
    /// Why it is not a crash.
    pub class: ExitClass,
    /// How many there were.
    pub count: u64,
}

/// The exit of a process with a restart policy. Its supervisor appends it to a file, which the harness reads.
#[derive(Debug, PartialEq, Eq)]
pub struct SupervisedExit {
    /// The name of the process in the system file.
    pub name: String,
    /// Its process ID.
    pub pid: u32,
    /// Its exit status.
    pub status: ExitStatus,
    /// The sizes of stdout and stderr at its start and at its exit.
    pub output: [Position; 2],
}

impl SupervisedExit {
    /// Appends it to the file.
    pub fn append_to(&self, path: &Path) -> io::Result<()> {
        let fields = (&self.name, self.pid, self.status.into_raw(), self.output);
        let line = serde_json::to_string(&fields)? + "\n";
        let mut file = OpenOptions::new().create(true).append(true).open(path)?;
        file.write_all(line.as_bytes())
    }

    /// Reads the record at `offset`, if it is complete, and advances the offset.
    fn read(path: &Path, offset: &mut u64) -> io::Result<Option<Self>> {
        let mut file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file?,
        };
        file.seek(SeekFrom::Start(*offset))?;
        let mut line = String::new();
        BufReader::new(file).read_line(&mut line)?;
        if !line.ends_with('\n') {
            return Ok(None);
        }
        *offset += line.len() as u64;
        let (name, pid, status, output) = serde_json::from_str(&line)?;
        Ok(Some(Self {
            name,
            pid,
            status: ExitStatus::from_raw(status),
            output,
        }))
    }
}

/// What accounts for an exit. It is determined once, because faults heal and logs grow afterward.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Explanation {
    /// Whether its message names an injected error.
    is_injected: bool,
    pub(super) is_declared: bool,
    /// The condition that a fault had caused on the node's disk or in its files.
    cause: Option<Cause>,
    /// Whether the node had read a file that was corrupted on a minority.
    pub(super) is_corrupted: bool,
}

impl Explanation {
    /// Of an undeclared exit, given the FUSE disk and the data directory of its node.
    pub(super) fn of(exit: &UnexpectedExit, disk: Option<&Disk>, data: Option<&DataDirectory>) -> Self {
        let is_corrupted = data.is_some_and(DataDirectory::is_corrupted);
        Self {
            is_injected: exit.is_out_of_memory()
                || is_corrupted && Cause::Corruption.is_named_by(&exit.message(&exit.last_lines))
                || disk.is_some_and(|disk| disk.explains_exit(exit)),
            is_declared: false,
            cause: (is_corrupted.then_some(Cause::Corruption)).or_else(|| disk?.exit_cause()),
            is_corrupted,
        }
    }

    /// `None` for a crash.
    pub(super) fn class(self) -> Option<ExitClass> {
        (self.is_injected.then_some(ExitClass::Injected)).or(self.is_declared.then_some(ExitClass::Declared))
    }

    /// Whether a fault decides when the node is restarted.
    pub(super) fn is_under_fault(self) -> bool {
        self.is_injected || self.cause.is_some()
    }
}

/// What a node may exit with, and what it has exited with.
#[derive(Debug, Default)]
pub(super) struct Exits {
    declared: ExpectedExits,
    /// The file of its supervisor, and how much of it has been read.
    supervised: Option<(PathBuf, u64)>,
    pub(super) recorded: Vec<RecordedExit>,
    /// By process ID, because the node may have been restarted when a fault asks about its exit.
    pub(super) explanations: BTreeMap<u32, Explanation>,
}

impl Exits {
    pub(super) fn next_supervised(&mut self) -> io::Result<Option<SupervisedExit>> {
        match &mut self.supervised {
            Some((path, offset)) => SupervisedExit::read(path, offset),
            None => Ok(None),
        }
    }

    /// Whether a pattern matches a line of the message, or the description of the status.
    fn declares(&self, exit: &UnexpectedExit) -> bool {
        let (message, ending) = (exit.message(&exit.last_lines), exit.describe_status());
        // A server may log a declared condition, and then crash while it handles it.
        let lines = message
            .lines
            .into_iter()
            .filter(|_| !is_program_error(exit.status));
        let mut lines = lines.chain([ending.as_str()]);
        lines.any(|line| {
            self.declared
                .patterns
                .iter()
                .any(|pattern| pattern.is_match(line))
        })
    }

    pub(super) fn record(&mut self, exit: &UnexpectedExit, class: ExitClass) {
        let words = |exit: &UnexpectedExit| {
            let reason = reason_for_exit(&exit.last_lines).unwrap_or_default();
            (exit.status, reason.replace(|c: char| c.is_ascii_digit(), ""))
        };
        let is_full = self.recorded.len() >= DISTINCT_MAX;
        let mut earlier = self.recorded.iter_mut();
        match earlier.rfind(|it| it.class == class && (is_full || words(&it.exit) == words(exit))) {
            Some(same) => same.count += 1,
            None => self.recorded.push(RecordedExit {
                exit: exit.clone(),
                class,
                count: 1,
            }),
        }
    }
}

impl UnexpectedExit {
    /// Its message, given the `recent` lines of its logs.
    pub(crate) fn message<'a>(&'a self, recent: &'a [String]) -> Message<'a> {
        Message::of(self.status, &self.last_lines, recent)
    }
}

impl NodeProcess {
    /// Sets its expected exits, and the file of the [`SupervisedExit`]s, if it has a supervisor.
    #[must_use]
    pub fn with_exits(mut self, declared: ExpectedExits, supervised: Option<PathBuf>) -> Self {
        (self.exits.declared, self.exits.supervised) = (declared, supervised.map(|path| (path, 0)));
        self
    }

    /// Determines what accounts for an exit, and stores the result.
    pub(super) fn explain(&mut self, exit: &UnexpectedExit) -> Explanation {
        let mut explanation = Explanation::of(exit, self.disk.as_ref(), self.data.as_ref());
        explanation.is_declared = self.exits.declares(exit)
            || self.exits.declared.on_corruption && explanation.cause == Some(Cause::Corruption);
        self.exits.explanations.insert(exit.pid, explanation);
        explanation
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::Node;

    fn unexpected_exit(code: i32, output: &str) -> UnexpectedExit {
        UnexpectedExit {
            node: Node(1),
            pid: 7,
            program: None,
            status: ExitStatus::from_raw(code << 8),
            last_lines: output.lines().map(str::to_owned).collect(),
            had_no_memory: false,
            is_silent: false,
        }
    }

    #[test]
    fn a_declared_line_does_not_cover_a_later_crash_report() {
        let exits = Exits {
            declared: ExpectedExits {
                patterns: ["lost the quorum", "status 9$"]
                    .map(|it| Regex::new(it).unwrap())
                    .into(),
                on_corruption: false,
            },
            ..Exits::default()
        };
        assert!(exits.declares(&unexpected_exit(1, "lost the quorum\nbye")));
        assert!(exits.declares(&unexpected_exit(2, "panic: lost the quorum")));
        assert!(
            exits.declares(&unexpected_exit(9, ""))
                && !exits.declares(&unexpected_exit(139, "lost the quorum"))
        );
        assert!(!exits.declares(&unexpected_exit(2, "lost the quorum\npanic: nil map")));
    }

    #[test]
    fn a_crash_loop_is_counted_in_bounded_memory() {
        let mut exits = Exits::default();
        for length in 0..100 {
            exits.record(
                &unexpected_exit(1, &format!("term {length}")),
                ExitClass::Declared,
            );
            exits.record(&unexpected_exit(1, &"x".repeat(length)), ExitClass::Injected);
        }
        assert_eq!(
            (exits.recorded.len(), exits.recorded[0].count),
            (DISTINCT_MAX, 100)
        );
        assert_eq!(exits.recorded.iter().map(|it| it.count).sum::<u64>(), 200);
    }
}
