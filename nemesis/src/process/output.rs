//! The output of a node, with both streams in the order in which they were written.

use std::collections::VecDeque;
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use super::LogFiles;
use super::log_tail::{read_tail, select_tail};
use super::message::crash_report;

/// How many of a dead node's last lines are kept.
const TAIL_LINES: usize = 20;
/// How many samples are kept. They need to cover only those lines.
const SAMPLES_MAX: usize = 256;
/// A runtime flushes stdout after its crash report, and other processes of the node may log until they are killed.
const FLUSH_TIME: Duration = Duration::from_secs(1);

/// A process that logs for longer than this after a crash report has survived it, as it can if only a thread fails.
const REPORT_TIME: Duration = Duration::from_secs(2);

/// The sizes of stdout and stderr, in bytes.
pub(super) type Position = [u64; 2];

/// How the two files have grown. They have no timestamps, so their sizes are sampled.
#[derive(Debug, Default)]
pub(super) struct Output {
    /// Where the output of the current incarnation begins.
    start: Position,
    /// Where it ended when a process behind a wrapper last failed.
    last_failure: Position,
    /// The sizes after each change, and its time.
    samples: VecDeque<(Position, SystemTime)>,
}

fn files(logs: &LogFiles) -> [&Path; 2] {
    [&logs.stdout, &logs.stderr]
}

fn end(logs: &LogFiles) -> Position {
    files(logs).map(|path| fs::metadata(path).map_or(0, |metadata| metadata.len()))
}

fn modified(logs: &LogFiles) -> [Option<SystemTime>; 2] {
    files(logs).map(|path| fs::metadata(path).and_then(|it| it.modified()).ok())
}

/// The last lines of a process that has exited, in its output and in its log files.
pub(super) struct LastLines {
    output: Vec<String>,
    logged: Vec<String>,
    /// When each was last written, unless it has no lines.
    written: [Option<SystemTime>; 2],
}

impl LastLines {
    pub(super) fn new(
        output: Vec<String>,
        logs: &LogFiles,
        logged: Vec<String>,
        logged_at: Option<SystemTime>,
    ) -> Self {
        let output_at = modified(logs).into_iter().max().flatten();
        let written = [
            output_at.filter(|_| !output.is_empty()),
            logged_at.filter(|_| !logged.is_empty()),
        ];
        Self {
            output,
            logged,
            written,
        }
    }

    /// Whether they are too old to give the reason for an exit at this time.
    pub(super) fn are_old(&self, now: SystemTime) -> bool {
        self.written.iter().flatten().all(|at| *at + REPORT_TIME < now)
    }

    /// The lines that were written last come last, unless the output has a crash report.
    pub(super) fn merge(mut self) -> Vec<String> {
        self.logged
            .drain(..self.logged.len().saturating_sub(TAIL_LINES / 2));
        match self.written[0] > self.written[1] || crash_report(&self.output).is_some() {
            true => [self.logged, self.output].concat(),
            false => [self.output, self.logged].concat(),
        }
    }
}

impl Output {
    pub(super) fn restart(&mut self, logs: &LogFiles) {
        self.start = end(logs);
        self.last_failure = self.start;
    }

    pub(super) fn sample(&mut self, logs: &LogFiles) {
        let end = end(logs);
        if self.samples.back().map(|it| it.0) != Some(end) {
            if self.samples.len() == SAMPLES_MAX {
                self.samples.pop_front();
            }
            let [stdout, stderr] = modified(logs);
            self.samples.extend(stdout.max(stderr).map(|at| (end, at)));
        }
    }

    /// The last lines of the current incarnation.
    pub(super) fn last_lines(&self, logs: &LogFiles) -> Vec<String> {
        self.last_lines_between(logs, [self.start, end(logs)])
    }

    /// The last lines since the previous call, or since the start. The message of one exit cannot explain the next.
    pub(super) fn last_lines_of_descendant(&mut self, logs: &LogFiles) -> Vec<String> {
        let start = std::mem::replace(&mut self.last_failure, end(logs));
        self.last_lines_between(logs, [start, self.last_failure])
    }

    /// The last lines between two positions. Within one sample, the file that was modified last comes last.
    pub(super) fn last_lines_between(&self, logs: &LogFiles, [from, to]: [Position; 2]) -> Vec<String> {
        let [stdout, stderr] = [0, 1].map(|stream| {
            let (mut offset, text) = read_tail(files(logs)[stream], from[stream]..to[stream]);
            let lines = text.split_inclusive(|byte| *byte == b'\n').map(|line| {
                offset += line.len() as u64;
                let sample = self.samples.partition_point(|(end, _)| end[stream] < offset);
                (sample, String::from_utf8_lossy(line).trim_end().to_owned())
            });
            lines.collect::<Vec<_>>()
        });
        let select =
            |lines: &[(usize, String)]| select_tail(lines.iter().map(|it| it.1.as_str()), TAIL_LINES);
        let delay = crash_report(&select(&stderr)).map_or(Duration::ZERO, |_| FLUSH_TIME);
        let [stdout_at, stderr_at] = modified(logs);
        let mut lines = match stderr
            .last()
            .filter(|_| stderr_at.map(|at| at + delay) >= stdout_at)
        {
            Some((last, _)) => {
                let earlier = stdout.into_iter().map(|(sample, line)| (sample.min(*last), line));
                [earlier.collect(), stderr].concat()
            }
            None => [stderr, stdout].concat(),
        };
        lines.sort_by_key(|(sample, _)| *sample);
        let is_old = |sample: usize| {
            let written = self.samples.get(sample).map(|(_, at)| *at + REPORT_TIME);
            written.is_some() && written < stdout_at.max(stderr_at)
        };
        let (old, recent) = lines.split_at(lines.partition_point(|(sample, _)| is_old(*sample)));
        match crash_report(&select(old)) {
            Some(_) => select(recent),
            None => select(&lines),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    /// The last lines after these writes, each to a stream at a time in milliseconds. An empty one is a restart.
    fn last_lines(writes: &[(usize, u64, &str)]) -> String {
        let directory = tempfile::tempdir().unwrap();
        let [stdout, stderr] = ["stdout", "stderr"].map(|name| directory.path().join(name));
        let (logs, mut output) = (LogFiles { stdout, stderr }, Output::default());
        for &(stream, ms, text) in writes {
            let mut options = fs::OpenOptions::new();
            let mut file = options
                .create(true)
                .append(true)
                .open(files(&logs)[stream])
                .unwrap();
            writeln!(file, "{text}").unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_millis(ms))
                .unwrap();
            match text {
                "" => output.restart(&logs),
                _ => output.sample(&logs),
            }
        }
        output.last_lines(&logs).join("|")
    }

    #[test]
    fn the_streams_are_merged_in_time_order() {
        assert_eq!(
            last_lines(&[(1, 0, "a"), (0, 1, "b"), (1, 2, "c"), (0, 3, "d")]),
            "a|b|c|d"
        );
        assert_eq!(last_lines(&[(1, 0, "old"), (1, 1, ""), (0, 2, "new")]), "new");
    }

    #[test]
    fn a_crash_report_outlasts_a_flush_but_not_seconds_of_output() {
        assert_eq!(
            last_lines(&[(1, 0, "panic: nil"), (0, 5, "buffered")]),
            "buffered|panic: nil"
        );
        assert_eq!(last_lines(&[(1, 0, "panic: nil"), (0, 5_000, "later")]), "later");
    }

    #[test]
    fn the_last_writer_gives_the_reason_unless_the_output_has_a_crash_report() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let lines = |output: &str, output_at| LastLines {
            output: vec![output.to_owned()],
            logged: vec!["logged".to_owned()],
            written: [Some(at(output_at)), Some(at(10))],
        };
        assert_eq!(lines("listening", 1).merge(), ["listening", "logged"]);
        assert_eq!(lines("cannot open", 11).merge(), ["logged", "cannot open"]);
        assert_eq!(
            lines("panic: unreachable", 9).merge(),
            ["logged", "panic: unreachable"]
        );
        assert_eq!(
            [11, 13].map(|now| lines("listening", 1).are_old(at(now))),
            [false, true]
        );
    }
}
