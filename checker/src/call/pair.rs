//! Pairs events into calls, and checks that the history is well formed.

use std::collections::TryReserveError;
use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};

use super::steps::is_transaction;
use super::{Call, CallError, Calls, Datum, NemesisEvent, Process, short};
use crate::history::Outcome;

/// One event, as read.
#[derive(Clone, Debug)]
pub(crate) struct CallEvent {
    /// `None` for an invocation.
    pub(crate) outcome: Option<Outcome>,
    /// `None` if operations have no process, as in Elle's examples.
    pub(crate) process: Option<Process>,
    pub(crate) f: Arc<str>,
    pub(crate) key: Option<Datum>,
    /// `None` where the event has no value at all.
    pub(crate) value: Option<Datum>,
    pub(crate) time_ns: Option<u64>,
    pub(crate) error: Option<Datum>,
}

/// What Jepsen calls its fault injector.
const NEMESIS: &str = "nemesis";

/// Builds [`Calls`] from events in the order of their recording.
#[derive(Debug, Default)]
pub(crate) struct CallsBuilder {
    calls: Calls,
    open: OpenCalls,
    /// The names of clients and of fault injectors. No name may be both, because a client's events could then be
    /// dropped.
    named_clients: FxHashSet<Process>,
    injectors: FxHashSet<Process>,
    /// Whether client events have a process, once one has been seen.
    has_processes: Option<bool>,
    /// In a history without invocations, the event and process of the first completion.
    not_invoked: Option<(u64, Process)>,
    events: u64,
    /// The adjusted times of the first and the last event.
    first_ns: u64,
    last_ns: u64,
    /// The latest recorded time.
    latest_ns: u64,
    /// The first event whose time is earlier than that of a previous one.
    overtaken: Option<u64>,
    /// The greatest difference between an adjusted and a recorded time.
    shift_ns: u64,
    /// Whether calls have a key, once one has been seen.
    keyed: Option<bool>,
}

/// An open call, and the recorded time of its invocation.
type OpenCall = (u32, Option<u64>);

/// The open call of each process.
#[derive(Debug, Default)]
struct OpenCalls {
    numbered: FxHashMap<i64, OpenCall>,
    named: FxHashMap<Process, OpenCall>,
    /// The open calls without a process: one for each function.
    nameless: FxHashMap<Arc<str>, OpenCall>,
}

impl OpenCalls {
    fn get(&self, process: Option<&Process>, f: &str) -> Option<OpenCall> {
        match process {
            None => self.nameless.get(f).copied(),
            Some(Datum::Int(number)) => self.numbered.get(number).copied(),
            Some(name) => self.named.get(name).copied(),
        }
    }

    fn insert(&mut self, process: Option<&Process>, f: Arc<str>, call: OpenCall) {
        match process {
            None => drop(self.nameless.insert(f, call)),
            Some(Datum::Int(number)) => drop(self.numbered.insert(*number, call)),
            Some(name) => drop(self.named.insert(name.clone(), call)),
        }
    }

    fn remove(&mut self, process: Option<&Process>, f: &str) -> Option<OpenCall> {
        match process {
            None => self.nameless.remove(f),
            Some(Datum::Int(number)) => self.numbered.remove(number),
            Some(name) => self.named.remove(name),
        }
    }
}

impl CallsBuilder {
    /// Makes room for another call.
    pub(crate) fn reserve(&mut self) -> Result<(), TryReserveError> {
        self.calls.calls.try_reserve(1)
    }

    /// Adds the next event. An error includes the index of the event that caused it.
    ///
    /// A process may be reused after its call ended as info. That call stays open to the end of the history, and a
    /// later completion belongs to the later call.
    pub(crate) fn push(&mut self, event: CallEvent) -> Result<(), (u64, CallError)> {
        let at = self.events;
        let time_ns = self.time(&event).map_err(|error| (at, error))?;
        self.events += 1;
        if let Some(process) = &event.process
            && self.is_of_injector(process, event.outcome)
        {
            self.injectors.insert(process.clone());
            self.calls.nemesis.push(NemesisEvent {
                event: at,
                time_ns,
                process: process.clone(),
                f: event.f,
                value: event.value.unwrap_or(Datum::Nil),
            });
            return Ok(());
        }
        if *self.has_processes.get_or_insert(event.process.is_some()) != event.process.is_some() {
            return Err((at, CallError::MixedProcesses));
        }
        match event.outcome {
            None => self.invoke(event, at, time_ns),
            Some(outcome) => self
                .complete(event, outcome, at, time_ns)
                .map_err(|error| (at, error)),
        }
    }

    /// Whether an event belongs to a fault injector. Jepsen's is called `nemesis`, and logs `:info` before and after
    /// each action. Any other named process that logs only `:info` counts as one too. A process with an invocation or
    /// another completion is a client.
    fn is_of_injector(&self, process: &Process, outcome: Option<Outcome>) -> bool {
        let is_info = || outcome == Some(Outcome::Info) && !self.named_clients.contains(process);
        (process.as_name()).is_some_and(|name| name == NEMESIS || is_info())
    }

    /// The calls so far.
    pub(crate) fn calls(&self) -> &[Call] {
        &self.calls.calls
    }

    /// The index of the first event whose time is earlier than that of a previous one.
    pub(crate) fn overtaken(&self) -> Option<u64> {
        self.overtaken
    }

    /// The latest recorded time so far.
    pub(crate) fn latest_ns(&self) -> u64 {
        self.latest_ns
    }

    /// The greatest difference between an adjusted and a recorded time.
    pub(crate) fn shift_ns(&self) -> u64 {
        self.shift_ns
    }

    /// Whether the history has no invocations, so that each operation may have begun at any time before its completion.
    pub(crate) fn has_no_invocations(&self) -> bool {
        self.not_invoked.is_some()
    }

    /// The calls. Those that were never completed have the outcome [`Outcome::Info`].
    pub(crate) fn finish(self) -> Calls {
        self.calls
    }

    /// The adjusted time of an event. As in Knossos and Elle, file order is authoritative, because an invocation is
    /// logged before its request and a completion after its response. An event that is not later than the previous one
    /// is placed a nanosecond after it.
    fn time(&mut self, event: &CallEvent) -> Result<u64, CallError> {
        if self.events == 0 {
            self.calls.has_times = event.time_ns.is_some();
        }
        if self.calls.has_times != event.time_ns.is_some() {
            return Err(CallError::MixedTimes);
        }
        let Some(now) = event.time_ns else {
            return Ok(self.events);
        };
        if now < self.latest_ns {
            self.overtaken.get_or_insert(self.events);
        }
        self.latest_ns = self.latest_ns.max(now);
        if self.events == 0 {
            (self.first_ns, self.last_ns) = (now, now);
        } else {
            self.last_ns = now.max(self.last_ns.saturating_add(1));
        }
        self.shift_ns = self.shift_ns.max(self.last_ns - now);
        Ok(self.last_ns)
    }

    fn invoke(&mut self, event: CallEvent, at: u64, time_ns: u64) -> Result<(), (u64, CallError)> {
        if let Some((first, process)) = self.not_invoked.take() {
            return Err((first, CallError::NotInvoked { process }));
        }
        let error = |error| Err((at, error));
        if let Some((open, _)) = self.open.get(event.process.as_ref(), &event.f) {
            return error(match event.process {
                None => CallError::NoProcess,
                Some(process) => CallError::StillOpen {
                    open: short(&self.calls.calls[open as usize].to_string()).into_owned(),
                    process,
                },
            });
        }
        if *self.keyed.get_or_insert(event.key.is_some()) != event.key.is_some() {
            return error(CallError::MixedKeys);
        }
        if let Some(process) = event
            .process
            .as_ref()
            .filter(|process| process.as_name().is_some())
        {
            if self.injectors.contains(process) {
                let process = process.clone();
                return error(CallError::InfoBeforeInvoke { process });
            }
            self.named_clients.insert(process.clone());
        }
        let (process, f, invoked_ns) = (event.process.clone(), event.f.clone(), event.time_ns);
        let number = self.add(event, at, time_ns).map_err(|error| (at, error))?;
        self.open.insert(process.as_ref(), f, (number, invoked_ns));
        Ok(())
    }

    /// Adds the call of an event, and returns its index.
    fn add(&mut self, event: CallEvent, at: u64, invoked_ns: u64) -> Result<u32, CallError> {
        let number = u32::try_from(self.calls.calls.len()).ok();
        let number = number.filter(|n| *n < u32::MAX).ok_or(CallError::TooManyCalls)?;
        self.calls.calls.push(Call {
            process: event.process.unwrap_or(Datum::Int(number.into())),
            f: event.f,
            key: event.key,
            argument: event.value.unwrap_or(Datum::Nil),
            answer: None,
            outcome: Outcome::Info,
            invoked_ns,
            completed_ns: None,
            error: None,
            events: (at, None),
        });
        Ok(number)
    }

    fn complete(
        &mut self,
        event: CallEvent,
        outcome: Outcome,
        at: u64,
        time_ns: u64,
    ) -> Result<(), CallError> {
        let (open, invoked_ns) = match self.open.remove(event.process.as_ref(), &event.f) {
            Some(open) => open,
            None => (self.add_completed(&event, at)?, None),
        };
        if let (Some(before), Some(now)) = (invoked_ns, event.time_ns)
            && now < before
        {
            return Err(CallError::TimeBackward { before, now });
        }
        let call = &mut self.calls.calls[open as usize];
        // A completion without a value need not repeat the key either.
        let other_key = event.key.is_some() && event.key != call.key;
        if event.f != call.f || other_key {
            let name = |f: &str, key: &Option<Datum>| match key {
                Some(key) => format!("`{}` of key {}", short(f), short(&key.to_string())),
                None => format!("`{}`", short(f)),
            };
            return Err(CallError::OtherCall {
                invoked: name(&call.f, &call.key),
                completed: name(&event.f, &event.key),
                process: call.process.clone(),
            });
        }
        call.outcome = outcome;
        call.completed_ns = Some(time_ns);
        call.answer = event.value;
        call.error = event.error;
        call.events.1 = Some(at);
        Ok(())
    }

    /// Adds the call of a completion without an invocation. As in Elle, a history of transactions may consist only of
    /// these, and all are then concurrent.
    fn add_completed(&mut self, event: &CallEvent, at: u64) -> Result<u32, CallError> {
        let has_invocations = !self.calls.calls.is_empty() && self.not_invoked.is_none();
        let process = event.process.clone().unwrap_or(Datum::Nil);
        let is_txn = &*event.f == "txn" || event.value.as_ref().is_some_and(is_transaction);
        if has_invocations || !is_txn {
            return Err(CallError::NotInvoked { process });
        }
        self.not_invoked.get_or_insert((at, process));
        self.add(event.clone(), at, self.first_ns)
    }
}
