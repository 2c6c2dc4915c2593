//! Collects the history of a test.

use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Instant;

use crate::check::check_with;
use crate::{Limits, Model, Report, Verdict};

/// A request, with the interval in which it took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation<Op, Output> {
    /// The request.
    pub op: Op,
    /// When it began, in nanoseconds on any clock that all operations share.
    pub start_ns: u64,
    /// When it returned, and its result. `None` if it may take effect at any later time, or never, as after a timeout.
    pub end: Option<(u64, Output)>,
}

/// Records operations from any number of threads and tasks. Its clones share one history.
#[derive(Debug)]
pub struct Recorder<Op, Output>(Arc<Mutex<Log<Op, Output>>>);

#[derive(Debug)]
struct Log<Op, Output> {
    /// An operation that had no effect is moved to `failed`.
    operations: Vec<Option<Operation<Op, Output>>>,
    failed: Vec<Op>,
    /// The first operation that a panic interrupted.
    panicked: Option<usize>,
    origin: Instant,
    last_ns: u64,
}

impl<Op, Output> Log<Op, Output> {
    /// Times are read under the lock, and always increase. An operation that ended before another began therefore also happens
    /// before it in the memory model.
    fn now_ns(&mut self) -> u64 {
        self.last_ns = (self.origin.elapsed().as_nanos() as u64).max(self.last_ns + 1);
        self.last_ns
    }
}

impl<Op, Output> Recorder<Op, Output> {
    /// An empty history.
    #[must_use]
    pub fn new() -> Self {
        Self(Arc::new(Mutex::new(Log {
            operations: Vec::new(),
            failed: Vec::new(),
            panicked: None,
            origin: Instant::now(),
            last_ns: 0,
        })))
    }

    fn log(&self) -> MutexGuard<'_, Log<Op, Output>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records `op`, calls `perform`, and records and returns its result.
    pub fn record(&self, op: Op, perform: impl FnOnce() -> Output) -> Output
    where
        Output: Clone,
    {
        let pending = self.begin(op);
        let output = perform();
        pending.ok(output.clone());
        output
    }

    /// Records the start of an operation that is asynchronous or can fail. Call this before you send the request.
    pub fn begin(&self, op: Op) -> Pending<Op, Output> {
        let (recorder, mut log) = (self.clone(), self.log());
        let (index, start_ns) = (log.operations.len(), log.now_ns());
        log.operations.push(Some(Operation {
            op,
            start_ns,
            end: None,
        }));
        Pending { recorder, index }
    }

    /// The operations so far, in the order of their starts. Those that are still pending have an unknown outcome.
    #[must_use]
    pub fn history(&self) -> Vec<Operation<Op, Output>>
    where
        Op: Clone,
        Output: Clone,
    {
        self.log().operations.iter().flatten().cloned().collect()
    }

    /// Checks the [`history`](Self::history) against a model in its initial state, within the default [`Limits`]. It does
    /// not pass if an operation panicked, which a task that is never joined would hide.
    ///
    /// # Panics
    /// If the model does.
    #[allow(
        clippy::needless_pass_by_value,
        reason = "callers construct the initial state for this call"
    )]
    pub fn check<M: Model<Op = Op, Output = Output>>(&self, initial: M) -> Report
    where
        Op: Clone + Debug,
        Output: Clone,
    {
        let failed = self.log().failed.clone();
        let report = check_with(&initial, &self.history(), &failed, Limits::default());
        let log = self.log();
        match log.panicked.and_then(|index| log.operations[index].as_ref()) {
            Some(Operation { op, .. }) if report.verdict() != Verdict::Invalid => Report::unknown(format!(
                "{op:?} panicked; fix that, or catch the panic inside the operation and return it as a result"
            )),
            _ => report,
        }
    }
}

impl<Op, Output> Clone for Recorder<Op, Output> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<Op, Output> Default for Recorder<Op, Output> {
    fn default() -> Self {
        Self::new()
    }
}

/// An operation in progress. If it is dropped, as after a timeout or in a canceled task, its outcome stays unknown: it may take
/// effect at any later time, or never.
#[derive(Debug)]
#[must_use = "the outcome stays unknown unless you call `ok` or `fail`"]
pub struct Pending<Op, Output> {
    recorder: Recorder<Op, Output>,
    index: usize,
}

impl<Op, Output> Pending<Op, Output> {
    /// Records that it returned this result.
    pub fn ok(self, output: Output) {
        let mut log = self.recorder.log();
        let end_ns = log.now_ns();
        if let Some(operation) = &mut log.operations[self.index] {
            operation.end = Some((end_ns, output));
        }
    }

    /// Records that it certainly had no effect, and never will.
    pub fn fail(self) {
        let mut log = self.recorder.log();
        let failed = log.operations[self.index].take();
        log.failed.extend(failed.map(|operation| operation.op));
    }
}

impl<Op, Output> Drop for Pending<Op, Output> {
    fn drop(&mut self) {
        if thread::panicking() {
            let mut log = self.recorder.log();
            if matches!(log.operations[self.index], Some(Operation { end: None, .. })) {
                log.panicked.get_or_insert(self.index);
            }
        }
    }
}
