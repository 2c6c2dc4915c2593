//! The threads that copy the logs of a run, with the time of each line.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry as Slot;
use std::fs::{self, File};
use std::io::{self, BufWriter, PipeReader, PipeWriter, Write as _};
use std::os::fd::{AsFd as _, BorrowedFd};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, ppoll};
use splitbrain_clock::real;
use splitbrain_reports::event_log::Entry;

use super::changes::Changes;
use super::follower::{Follower, Read, clean};
use super::search::{COMMANDS, Search};
use super::source;
use crate::history::Clock;
use crate::store::limits::{MAX_LOG, cut_middle, deallocate_middle};
use crate::store::{LOGS, RunDirectory};

/// The least time between two reads, and so the resolution of the times of a busy log.
const INTERVAL: Duration = Duration::from_millis(10);
/// The same for files in a data directory, which may be on a FUSE disk.
const DATA_INTERVAL: Duration = Duration::from_millis(50);
/// How long client errors are collected for one write. They carry their own times.
const ERRORS_INTERVAL: Duration = Duration::from_millis(100);
/// A thread rests this many times as long as it worked, so that a flood takes at most a fifth of one CPU.
const REST_FACTOR: u32 = 4;
/// Client errors beyond this many are dropped until the thread has caught up.
const ERRORS_QUEUED_MAX: usize = 10_000;
/// The output of the commands on the clients' side, in the run's directory.
const COMMAND_LOGS: [&str; 4] = ["actions", "after-start", "clients", COMMANDS];

/// Where clients report their errors, without waiting.
#[derive(Clone, Debug)]
pub(crate) struct ClientErrors(SyncSender<Option<Entry>>, Search);

impl ClientErrors {
    /// Only an error that `is_response` is searched. The others, such as timeouts, are in the words of the harness.
    pub(crate) fn report(
        &self,
        time_ns: u64,
        node: Option<&str>,
        key: Option<u64>,
        text: String,
        is_response: bool,
    ) {
        let mut entry = Entry::new(time_ns, node, source::CLIENT, text);
        if is_response {
            self.1.line(&entry, time_ns, entry.text.as_bytes());
        }
        entry.key = key.map(|key| key.to_string());
        let _ = self.0.try_send(Some(entry));
    }
}

/// A capture in progress.
pub(crate) struct Capture {
    pub(crate) errors: ClientErrors,
    /// The threads end once this pipe is readable.
    stop: PipeWriter,
    threads: Vec<JoinHandle<io::Result<()>>>,
}

impl Capture {
    /// Follows the output of `nodes` and of commands, and the `files` of each node. No copy exceeds `limit` bytes.
    /// Every line passes through `search`.
    pub(crate) fn start(
        run: &RunDirectory,
        nodes: &[String],
        files: &[(String, PathBuf)],
        clock: Clock,
        limit: u64,
        search: &Search,
    ) -> io::Result<Self> {
        // The limit on a node's output frees its middle, which must not be read.
        let follow = |node: Option<&str>, source: &str, path| {
            (
                Entry::new(0, node, source, String::new()),
                Follower::new(path, limit / 2),
            )
        };
        let mut output =
            Vec::from(COMMAND_LOGS.map(|name| follow(None, name, run.path().join(format!("{name}.log")))));
        for node in nodes {
            output.extend(
                LOGS.map(|log| follow(Some(node), log.trim_end_matches(".log"), run.node(node).join(log))),
            );
        }
        let named = files.iter().map(|(node, path)| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            // The suffix separates it from the other sources.
            follow(
                Some(node),
                &format!("{}.log", name.trim_end_matches(".log")),
                path.clone(),
            )
        });
        let copies = || Copies {
            dir: run.event_logs(),
            limit,
            files: BTreeMap::new(),
        };
        let (stopped, stop) = io::pipe()?;
        let mut threads = Vec::new();
        let thread = || thread::Builder::new().name("logs".to_owned());
        // A fault can block the reader of a data directory, which must not delay the other logs.
        for (followers, is_named, interval) in [
            (output, false, real(INTERVAL)),
            (named.collect(), true, real(DATA_INTERVAL)),
        ] {
            if followers.is_empty() {
                continue;
            }
            let mut copier = Copier {
                changes: Changes::new(followers.len()),
                followers,
                copies: copies(),
                search: search.clone(),
            };
            let stopped = stopped.try_clone()?;
            threads.push(thread().spawn(move || {
                let copied = copier.run(clock, interval, &stopped);
                copied.inspect_err(|error| {
                    copier.search.gap(format!(
                        "the logs were not searched to their end: {error}; free space in the store"
                    ));
                })?;
                match is_named && copier.copies.files.is_empty() {
                    true => Err(io::Error::other(
                        "no file that `logs` names has a line; give paths relative to the data directory",
                    )),
                    false => Ok(()),
                }
            })?);
        }
        let ((errors, received), copies) = (mpsc::sync_channel(ERRORS_QUEUED_MAX), copies());
        threads.push(thread().spawn(move || copy_errors(&received, copies, &stopped))?);
        Ok(Self {
            errors: ClientErrors(errors, search.clone()),
            stop,
            threads,
        })
    }

    /// Copies the remaining lines. The disks of the nodes must still be mounted.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        // These fail only if the threads have ended with errors of their own.
        let _ = self.stop.write(&[0]);
        let _ = self.errors.0.send(None);
        let results = self.threads.into_iter().map(|thread| {
            thread
                .join()
                .unwrap_or_else(|_| Err(io::Error::other("a thread panicked")))
        });
        results.collect::<Vec<_>>().into_iter().collect()
    }
}

/// Waits until the capture is stopped, `other` is readable, or the timeout expires. Returns whether it is stopped.
fn wait(stopped: &PipeReader, other: Option<BorrowedFd<'_>>, timeout: Option<Duration>) -> bool {
    let all = [stopped.as_fd()].into_iter().chain(other);
    let mut fds = Vec::from_iter(all.map(|fd| PollFd::new(fd, PollFlags::POLLIN)));
    // After an interruption, the caller only reads early.
    ppoll(&mut fds, timeout.map(Into::into), None).is_ok() && fds[0].any() == Some(true)
}

/// Copies the errors of clients until it receives `None`.
fn copy_errors(
    received: &Receiver<Option<Entry>>,
    mut copies: Copies,
    stopped: &PipeReader,
) -> io::Result<()> {
    while let Ok(Some(first)) = received.recv() {
        wait(stopped, None, Some(real(ERRORS_INTERVAL)));
        for error in [Some(first)]
            .into_iter()
            .chain(received.try_iter().take(ERRORS_QUEUED_MAX))
        {
            let Some(error) = error else {
                return copies.flush(true);
            };
            let mut line = Entry::new(error.time, None, "", clean(error.text.as_bytes()));
            line.key.clone_from(&error.key);
            copies.write(&error, line)?;
        }
        copies.flush(false)?;
    }
    copies.flush(true)
}

struct Copier {
    /// Each with the node and the source of its lines.
    followers: Vec<(Entry, Follower)>,
    changes: Changes,
    copies: Copies,
    search: Search,
}

impl Copier {
    fn run(&mut self, clock: Clock, interval: Duration, stopped: &PipeReader) -> io::Result<()> {
        loop {
            let began = Instant::now();
            self.copy(clock, false)?;
            let rest = interval.max(began.elapsed().min(10 * interval) * REST_FACTOR);
            let is_behind = self.followers.iter().any(|(_, follower)| follower.is_behind());
            let changes = self.changes.descriptor().filter(|_| !is_behind);
            if wait(stopped, None, Some(rest)) || changes.is_some() && wait(stopped, changes, None) {
                return self.copy(clock, true);
            }
        }
    }

    fn copy(&mut self, clock: Clock, is_last: bool) -> io::Result<()> {
        self.changes.collect();
        let mut result = Ok(());
        for (log, (origin, follower)) in self.followers.iter_mut().enumerate() {
            if is_last || self.changes.take(log, follower.pattern()) || follower.is_behind() {
                follower.poll(clock.now_ns(), is_last, &mut |time, read| {
                    match read {
                        Read::Line(line) => self.search.line(origin, time, line),
                        Read::Skipped(_) => {
                            self.search.gap(format!(
                                "a log was shortened before it could be searched; raise {MAX_LOG}"
                            ));
                        }
                    }
                    if let (Ok(()), Some(text)) = (&result, read.text()) {
                        result = self.copies.write(origin, Entry::new(time, None, "", text));
                    }
                });
            }
        }
        result.and_then(|()| self.copies.flush(is_last))
    }
}

struct Copies {
    dir: PathBuf,
    limit: u64,
    files: BTreeMap<(Option<String>, String), Copy>,
}

struct Copy {
    path: PathBuf,
    file: BufWriter<File>,
    last_ns: u64,
    has_grown: bool,
}

impl Copies {
    fn write(&mut self, origin: &Entry, mut line: Entry) -> io::Result<()> {
        let copy = match self.files.entry((origin.node.clone(), origin.source.clone())) {
            Slot::Occupied(slot) => slot.into_mut(),
            Slot::Vacant(slot) => slot.insert(Copy::create(&self.dir.join(origin.place()), &origin.source)?),
        };
        // Merging requires each file to be in time order.
        line.time = line.time.max(copy.last_ns);
        (copy.last_ns, copy.has_grown) = (line.time, true);
        serde_json::to_writer(&mut copy.file, &line)?;
        copy.file.write_all(b"\n")
    }

    fn flush(&mut self, is_last: bool) -> io::Result<()> {
        for copy in self.files.values_mut() {
            copy.file.flush()?;
            if is_last {
                cut_middle(&copy.path, self.limit)?;
            } else if std::mem::take(&mut copy.has_grown) {
                // A file system without holes keeps the whole copy until the end of the run.
                let _ = deallocate_middle(&copy.path, self.limit);
            }
        }
        Ok(())
    }
}

impl Copy {
    fn create(dir: &Path, source: &str) -> io::Result<Self> {
        fs::create_dir_all(dir)?;
        let path = dir.join(format!("{source}.jsonl"));
        Ok(Self {
            file: BufWriter::new(File::create(&path)?),
            path,
            last_ns: 0,
            has_grown: false,
        })
    }
}
