//! The recorder: the one place where the history of a run is written down.
//!
//! An event takes its time, its index and its line in the file under one lock, so the file is in the order of
//! time. The clock is read after a client has decided to ask and before its request can leave, and again after
//! the answer has arrived: the recorded interval always contains the true one, which errs on the side of the
//! system. Lines are formatted in memory; a thread of its own carries them to the disk, so a disk that is busy
//! with the nodes' logs does not hold up the clients.

use std::io;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use splitbrain_checker::history::{self, Header, Outcome};
use splitbrain_clock::real;

use super::clock::Clock;
use super::event::Event;
use super::sink::{BlockSink, Carrier};
use super::writer::{Buffer, Encoding, Writer};

/// What a SIGKILL may cost of the history's tail.
const FLUSH_INTERVAL: Duration = Duration::from_millis(50);

/// How many ops there were so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Tally {
    /// Invoked.
    pub invoked: u64,
    /// Ended `ok`.
    pub ok: u64,
    /// Ended `fail`.
    pub fail: u64,
    /// Ended `info`.
    pub info: u64,
    /// When the first successful response of the system was recorded.
    pub first_ok_ns: Option<u64>,
}

impl Tally {
    /// The number of invocations and completions.
    pub(crate) fn events(&self) -> u64 {
        self.invoked + self.ok + self.fail + self.info
    }

    /// Ops that have begun but not ended.
    #[must_use]
    pub fn open(&self) -> u64 {
        self.invoked - self.ok - self.fail - self.info
    }
}

/// Records a history into a file.
#[derive(Debug)]
pub struct Recorder {
    shared: Arc<Shared>,
    clock: Clock,
    carrier: Carrier,
    flusher: Flusher,
}

/// A handle for those who make events. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Pen {
    shared: Arc<Shared>,
    clock: Clock,
}

#[derive(Debug)]
struct Shared {
    page: Mutex<Page>,
}

#[derive(Debug)]
struct Page {
    /// None once the history is closed.
    writer: Option<Writer<BlockSink>>,
    tally: Tally,
    /// A copy of the events since the last call of [`Pen::take_copied`], if one is kept.
    copy: Option<Buffer>,
}

impl Page {
    fn writer(&mut self) -> io::Result<&mut Writer<BlockSink>> {
        self.writer
            .as_mut()
            .ok_or_else(|| io::Error::new(io::ErrorKind::BrokenPipe, "the history is closed"))
    }
}

impl Shared {
    /// A panic elsewhere leaves a page of whole lines, which is worth keeping.
    fn page(&self) -> MutexGuard<'_, Page> {
        self.page.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Recorder {
    /// Creates the file.
    ///
    /// # Errors
    /// If the file cannot be created or written.
    pub fn create(path: &Path, header: &Header, encoding: Encoding, clock: Clock) -> io::Result<Self> {
        let (sink, carrier) = super::sink::open(path)?;
        let page = Page {
            writer: Some(Writer::new(sink, header, encoding)?),
            tally: Tally::default(),
            copy: None,
        };
        let shared = Arc::new(Shared {
            page: Mutex::new(page),
        });
        let flusher = Flusher::start(Arc::clone(&shared))?;
        Ok(Self {
            shared,
            clock,
            carrier,
            flusher,
        })
    }

    /// A handle to record with.
    #[must_use]
    pub fn pen(&self) -> Pen {
        Pen {
            shared: Arc::clone(&self.shared),
            clock: self.clock,
        }
    }

    /// Writes the rest and closes the file. Pens that are still out fail from here on.
    ///
    /// # Errors
    /// The first error of the disk, of now or of any time before.
    pub fn finish(self) -> io::Result<Tally> {
        self.flusher.stop();
        let (writer, tally) = {
            let mut page = self.shared.page();
            (page.writer.take(), page.tally)
        };
        // Dropping the sink is what tells the carrier that this was all.
        let flushed = writer.map_or(Ok(()), |mut writer| writer.flush());
        // The carrier knows the disk's own error; the writer only knows that its carrier is gone.
        self.carrier.join()?;
        flushed?;
        Ok(tally)
    }
}

impl Pen {
    /// The clock of the history.
    #[must_use]
    pub fn clock(&self) -> Clock {
        self.clock
    }

    /// How many ops there were so far.
    #[must_use]
    pub fn tally(&self) -> Tally {
        self.shared.page().tally
    }

    /// Records an event, and returns its time. A request may be sent only after its invocation is recorded, and a completion may be
    /// recorded only after the response has arrived.
    ///
    /// # Errors
    /// If the history can no longer be written. The request must not be sent then.
    pub fn record(&self, event: &Event<'_>) -> io::Result<u64> {
        let mut page = self.shared.page();
        let time_ns = self.clock.now_ns();
        page.writer()?.write(time_ns, event)?;
        if let Some(copy) = &mut page.copy {
            copy.push(time_ns, event);
        }
        let tally = &mut page.tally;
        match event.response.map(|response| response.outcome) {
            None => tally.invoked += 1,
            Some(Outcome::Ok) => {
                tally.ok += 1;
                if !event.op.is_local() {
                    tally.first_ok_ns.get_or_insert(time_ns);
                }
            }
            Some(Outcome::Fail) => tally.fail += 1,
            Some(Outcome::Info) => tally.info += 1,
        }
        Ok(time_ns)
    }

    /// Copies the events into this buffer from now on, or stops copying.
    pub fn copy_to(&self, buffer: Option<Buffer>) {
        self.shared.page().copy = buffer;
    }

    /// The events that were copied since the last call, as [`Buffer::take`] returns them.
    #[must_use]
    pub fn take_copied(&self) -> (Vec<history::Event>, Vec<u8>) {
        self.shared
            .page()
            .copy
            .as_mut()
            .map(Buffer::take)
            .unwrap_or_default()
    }
}

/// Hands over every [`FLUSH_INTERVAL`] what was recorded since.
#[derive(Debug)]
struct Flusher {
    stop: mpsc::Sender<()>,
    thread: JoinHandle<()>,
}

impl Flusher {
    fn start(shared: Arc<Shared>) -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        let thread = thread::Builder::new()
            .name("history-flush".to_owned())
            .spawn(move || {
                while stopped.recv_timeout(real(FLUSH_INTERVAL)) == Err(RecvTimeoutError::Timeout) {
                    // An error of the disk comes back to whoever records next, and from `finish`.
                    if shared.page().writer().and_then(Writer::flush).is_err() {
                        return;
                    }
                }
            })?;
        Ok(Self { stop, thread })
    }

    fn stop(self) {
        drop(self.stop);
        // It cannot panic: it only flushes.
        let _ = self.thread.join();
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::{
        Action, CompletionDetails, Key, NodeName, ProcessId, Value, Version, read_native_file,
    };
    use tempfile::NamedTempFile;

    use super::*;
    use crate::history::Response;
    use crate::workload::Request;
    use crate::workload::ops::Op;

    const WRITE: Action = Action::Write { value: Value(7) };

    fn header() -> Header {
        Header {
            nodes: vec!["n1".into(), "n2".into()],
            read_modes: vec!["log".into()],
            ..Header::default()
        }
    }

    fn create(path: &Path) -> Recorder {
        Recorder::create(path, &header(), Encoding::Native(None), Clock::start()).unwrap()
    }

    /// Records an invocation, or a completion with this outcome.
    fn record(pen: &Pen, process: u64, action: Action, outcome: Option<Outcome>) -> io::Result<u64> {
        let response = outcome.map(|outcome| Response {
            outcome,
            answer: CompletionDetails {
                version: (outcome == Outcome::Ok).then_some(Version(4)),
                ..CompletionDetails::default()
            },
            value: Ok(().into()),
        });
        pen.record(&Event {
            process: ProcessId(process),
            op: &Op::register(Request { key: Key(3), action }),
            node: 1,
            read_mode: 0,
            response: response.as_ref(),
        })
    }

    #[test]
    fn what_is_recorded_reads_back() {
        let file = NamedTempFile::new().unwrap();
        let recorder = create(file.path());
        let pen = recorder.pen();
        let invoked = record(&pen, 0, WRITE, None).unwrap();
        record(&pen, 1, Action::Read, None).unwrap();
        let completed = record(&pen, 0, WRITE, Some(Outcome::Ok)).unwrap();
        record(&pen, 2, WRITE, None).unwrap();
        record(&pen, 1, Action::Read, Some(Outcome::Fail)).unwrap();
        record(&pen, 2, WRITE, Some(Outcome::Info)).unwrap();
        let tally = recorder.finish().unwrap();
        assert_eq!(
            (tally.invoked, tally.ok, tally.fail, tally.info, tally.open()),
            (3, 1, 1, 1, 0)
        );
        assert_eq!(tally.first_ok_ns, Some(completed));

        let ops = read_native_file(file.path()).unwrap().history.ops;
        let outcomes: Vec<Outcome> = ops.iter().map(|op| op.outcome).collect();
        assert_eq!(outcomes, [Outcome::Ok, Outcome::Fail, Outcome::Info]);
        assert_eq!(
            (ops[0].invoked_ns, ops[0].completed_ns),
            (invoked, Some(completed))
        );
        assert_eq!(
            (ops[0].version, ops[1].node),
            (Some(Version(4)), Some(NodeName(1)))
        );
    }

    #[test]
    fn events_of_many_threads_are_in_time_order() {
        let file = NamedTempFile::new().unwrap();
        let recorder = create(file.path());
        thread::scope(|scope| {
            for process in 0..4 {
                let pen = recorder.pen();
                scope.spawn(move || {
                    for _ in 0..2_000 {
                        record(&pen, process, WRITE, None).unwrap();
                        record(&pen, process, WRITE, Some(Outcome::Ok)).unwrap();
                    }
                });
            }
        });
        assert_eq!(recorder.finish().unwrap().ok, 8_000);
        // The reader rejects a file whose times or indices decrease.
        assert_eq!(read_native_file(file.path()).unwrap().history.ops.len(), 8_000);
    }

    #[test]
    fn each_event_is_copied_once() {
        let file = NamedTempFile::new().unwrap();
        let recorder = create(file.path());
        let pen = recorder.pen();
        record(&pen, 0, WRITE, None).unwrap();
        pen.copy_to(Some(Buffer::new(&header())));
        let invoked = record(&pen, 1, WRITE, None).unwrap();
        let failed = record(&pen, 1, WRITE, Some(Outcome::Fail)).unwrap();
        let times: Vec<u64> = pen.take_copied().0.iter().map(|event| event.time_ns).collect();
        assert_eq!(times, [invoked, failed]);
        assert_eq!(pen.take_copied().0, []);
        pen.copy_to(None);
        record(&pen, 1, WRITE, None).unwrap();
        assert_eq!(pen.take_copied().0, []);
    }

    #[test]
    fn a_closed_history_takes_no_more() {
        let file = NamedTempFile::new().unwrap();
        let recorder = create(file.path());
        let pen = recorder.pen();
        recorder.finish().unwrap();
        assert!(record(&pen, 0, WRITE, None).is_err());
    }

    #[test]
    fn a_full_disk_is_an_error_of_finish() {
        let error = create(Path::new("/dev/full")).finish().unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    }
}
