//! Pairs events into operations. Every [`History`] should be built this way, from a file or in memory, because
//! well-formedness is checked here.

use std::collections::TryReserveError;

use rustc_hash::FxHashMap;
use thiserror::Error;

use super::{
    Action, CompletionDetails, Event, EventKind, Header, History, NodeName, Op, OpIndex, Outcome, ProcessId,
    ReadModeId,
};

/// Why an event cannot follow the events before it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum EventError {
    /// A completion without an invocation.
    #[error("process {process} completes an op that it has not invoked")]
    NotInvoked {
        /// The process.
        process: ProcessId,
    },
    /// A second invocation while the first is open.
    #[error("process {process} invokes an op while its op {open} is still open")]
    StillOpen {
        /// The process.
        process: ProcessId,
        /// The op that is open, by its position among the invocations.
        open: u32,
    },
    /// An invocation by a process whose last op ended as `info`.
    #[error("process {process} invokes an op after its op {last} ended as info, which retires the process")]
    Retired {
        /// The process.
        process: ProcessId,
        /// The indeterminate operation.
        last: u32,
    },
    /// An event earlier than the one before it.
    #[error("time goes backward, from {before} ns to {now} ns")]
    TimeBackward {
        /// The time of the previous event.
        before: u64,
        /// The time of this event.
        now: u64,
    },
    /// A completion that does not match its invocation.
    #[error("process {process} completes {completed}, but its open op {open} is {invoked}")]
    OtherOp {
        /// The process.
        process: ProcessId,
        /// The op that is open.
        open: u32,
        /// The invoked operation.
        invoked: String,
        /// The completed operation.
        completed: String,
    },
    /// A successful read without a value.
    #[error("process {process} completes a read as ok without a value")]
    ReadWithoutValue {
        /// The process.
        process: ProcessId,
    },
    /// A completion with an observed value, although its operation cannot observe one.
    #[error(
        "process {process} reports an observed value for an op that cannot have one: only an ok read or a \
         failed cas can"
    )]
    CannotObserve {
        /// The process.
        process: ProcessId,
    },
    /// More ops than an [`OpIndex`] can count.
    #[error("more than {} ops in one history", u32::MAX - 1)]
    TooManyOps,
}

#[derive(Clone, Copy, Debug)]
enum ProcessState {
    Idle,
    Open(u32),
    Retired(u32),
}

/// Builds a [`History`] from events in the order of their recording.
#[derive(Debug, Default)]
pub struct HistoryBuilder {
    history: History,
    processes: FxHashMap<ProcessId, ProcessState>,
    /// The slots in `history` that can be reused, because their operations were [taken](Self::take).
    free: Vec<u32>,
    /// The recorded time of the last event.
    last_time_ns: u64,
    /// Its adjusted time.
    last_ns: Option<u64>,
}

impl HistoryBuilder {
    /// A builder without events; nodes and read modes are named by `header`.
    #[must_use]
    pub fn new(header: &Header) -> Self {
        let history = History {
            nodes: header.nodes.clone(),
            read_modes: header.read_modes.clone(),
            ..History::default()
        };
        Self {
            history,
            ..Self::default()
        }
    }

    /// Makes room for another op.
    pub(super) fn reserve(&mut self) -> Result<(), TryReserveError> {
        self.history.ops.try_reserve(1)
    }

    /// Adds the next event. If its time equals that of the previous one, it is placed a nanosecond later.
    ///
    /// # Errors
    /// If the event cannot follow the previous ones. The builder is then unchanged.
    pub fn push(&mut self, event: &Event) -> Result<(), EventError> {
        if event.time_ns < self.last_time_ns {
            return Err(EventError::TimeBackward {
                before: self.last_time_ns,
                now: event.time_ns,
            });
        }
        let after_last = self.last_ns.map_or(0, |last| last.saturating_add(1));
        let now_ns = event.time_ns.max(after_last);
        match event.kind {
            EventKind::Invoke { read_mode, node } => self.invoke(event, now_ns, read_mode, node)?,
            EventKind::Ok(response) => self.complete(event, now_ns, Outcome::Ok, response)?,
            EventKind::Fail(response) => self.complete(event, now_ns, Outcome::Fail, response)?,
            EventKind::Info(response) => self.complete(event, now_ns, Outcome::Info, response)?,
        }
        self.last_time_ns = event.time_ns;
        self.last_ns = Some(now_ns);
        Ok(())
    }

    /// The op that `process` has open, if any.
    #[must_use]
    pub fn open_op(&self, process: ProcessId) -> Option<&Op> {
        match self.processes.get(&process) {
            Some(ProcessState::Open(op)) => self.history.ops.get(*op as usize),
            _ => None,
        }
    }

    /// The place of the op that `process` has open.
    pub(super) fn open_place(&self, process: ProcessId) -> Option<u32> {
        match self.processes.get(&process) {
            Some(ProcessState::Open(op)) => Some(*op),
            _ => None,
        }
    }

    /// Removes an op that has completed, so that a history of any length can be streamed.
    pub(super) fn take(&mut self, place: u32) -> &Op {
        self.free.push(place);
        &self.history.ops[place as usize]
    }

    /// The ops that have not completed, with their places.
    pub(super) fn open_ops(&self) -> impl Iterator<Item = (usize, &Op)> {
        self.history
            .ops
            .iter()
            .enumerate()
            .filter(|(_, op)| op.completed_ns.is_none())
    }

    /// How many ops have been invoked so far.
    #[must_use]
    pub fn len(&self) -> usize {
        self.history.ops.len()
    }

    /// Whether no op has been invoked yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.history.ops.is_empty()
    }

    /// The history. Ops that were never completed have the outcome [`Outcome::Info`].
    #[must_use]
    pub fn finish(self) -> History {
        self.history
    }

    fn invoke(
        &mut self,
        event: &Event,
        now_ns: u64,
        read_mode: Option<ReadModeId>,
        node: Option<NodeName>,
    ) -> Result<(), EventError> {
        let process = event.process;
        let next = u32::try_from(self.history.ops.len())
            .ok()
            .filter(|n| *n < u32::MAX);
        let next = self.free.last().copied().or(next).ok_or(EventError::TooManyOps)?;
        let state = self.processes.entry(process).or_insert(ProcessState::Idle);
        match *state {
            ProcessState::Idle => *state = ProcessState::Open(next),
            ProcessState::Open(open) => return Err(EventError::StillOpen { process, open }),
            ProcessState::Retired(last) => return Err(EventError::Retired { process, last }),
        }
        let op = Op::invoked(event, now_ns, read_mode, node);
        match self.free.pop() {
            Some(place) => self.history.ops[place as usize] = op,
            None => self.history.ops.push(op),
        }
        Ok(())
    }

    fn complete(
        &mut self,
        event: &Event,
        now_ns: u64,
        outcome: Outcome,
        response: CompletionDetails,
    ) -> Result<(), EventError> {
        let process = event.process;
        let Some(state) = self.processes.get_mut(&process) else {
            return Err(EventError::NotInvoked { process });
        };
        let ProcessState::Open(open) = *state else {
            return Err(EventError::NotInvoked { process });
        };
        let op = &mut self.history.ops[open as usize];
        if op.action != event.action || op.key != event.key {
            let invoked = format!("{} of key {}", op.action, op.key);
            let completed = format!("{} of key {}", event.action, event.key);
            return Err(EventError::OtherOp {
                process,
                open,
                invoked,
                completed,
            });
        }
        match (op.action, outcome, response.observed) {
            (Action::Read, Outcome::Ok, None) => return Err(EventError::ReadWithoutValue { process }),
            (Action::Read, Outcome::Ok, Some(_))
            | (Action::Cas { .. }, Outcome::Fail, Some(_))
            | (_, _, None) => {}
            (_, _, Some(_)) => return Err(EventError::CannotObserve { process }),
        }
        op.outcome = outcome;
        op.completed_ns = Some(now_ns);
        op.observed = response.observed;
        op.version = response.version;
        op.served_by = response.served_by;
        op.term = response.term;
        op.error = response.error;
        *state = if outcome == Outcome::Info {
            ProcessState::Retired(open)
        } else {
            ProcessState::Idle
        };
        Ok(())
    }
}

impl History {
    /// The history with all writes and cas operations, but only the reads of `mode`. Dropping reads neither creates a
    /// violation nor hides one among the remaining operations, so each read mode can be checked separately. Operations
    /// keep their [`OpIndex`].
    #[must_use]
    pub fn for_read_mode(&self, mode: ReadModeId) -> Self {
        self.filter(|op| op.action != Action::Read || op.read_mode == Some(mode))
    }

    /// The history of the operations for which `keep` holds, with their original indices.
    #[must_use]
    pub fn filter(&self, keep: impl Fn(&Op) -> bool) -> Self {
        let kept = self.ops.iter().enumerate().filter(|(_, op)| keep(op));
        let (origin, ops) = kept.map(|(i, op)| (self.index_of(i), op.clone())).unzip();
        Self {
            ops,
            origin,
            read_modes: self.read_modes.clone(),
            nodes: self.nodes.clone(),
            is_untimed: self.is_untimed,
        }
    }

    /// The position in [`History::ops`] of the operation with this recorded index, if this history contains it.
    #[must_use]
    pub fn position(&self, index: u64) -> Option<usize> {
        let index = u32::try_from(index).ok()?;
        match self.origin.is_empty() {
            true => Some(index as usize).filter(|position| *position < self.ops.len()),
            false => self.origin.binary_search(&OpIndex(index)).ok(),
        }
    }

    /// The position in [`History::ops`] of the operation with this recorded index, which this history must contain.
    pub(crate) fn position_of(&self, index: OpIndex) -> u32 {
        let found = self.origin.binary_search(&index);
        found.map_or(index.0, |position| u32::try_from(position).unwrap_or(index.0))
    }

    /// The recorded index of the operation at `position` in [`History::ops`].
    #[must_use]
    pub fn index_of(&self, position: usize) -> OpIndex {
        let own = || OpIndex(u32::try_from(position).unwrap_or(u32::MAX));
        self.origin.get(position).copied().unwrap_or_else(own)
    }
}
