//! Proves a long history of a set, a counter or a queue linearizable, a window at a time.
//!
//! [`check_calls`] finds a linearization of the window, in which the calls in flight are indeterminate. A prefix of
//! that order is then applied to the state and dropped. These prefixes together are a linearization of the history, so
//! a pass is sound. A window without a linearization proves nothing, because an earlier prefix may have been a bad
//! choice. It selects an excerpt, which is linearizable if the history is.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rustc_hash::FxHashSet;

use super::settled::{Set, Settled};
use super::{Excerpt, Selection, bytes, proceed_if};
use crate::call::{Call, Calls, Datum};
use crate::codec::Entry;
use crate::history::{Outcome, ReadError};
use crate::linearizable::Options;
use crate::model::lower::ok_result;
use crate::model::set::is_read;
use crate::model::{BuiltIn, check_calls};

/// Beyond this number, the oldest indeterminate calls are assumed to have had no effect.
const INDETERMINATE_MAX: usize = 16_384;

/// A window for which no linearization was found.
#[derive(Clone, Debug)]
pub struct Window {
    model: BuiltIn,
    /// Its calls, and the last read before them.
    positions: BTreeSet<u32>,
    /// The elements that its calls and its initial state concern.
    elements: FxHashSet<Datum>,
    /// The first invocation and the last completion of its successful calls.
    from_ns: u64,
    until_ns: u64,
}

impl Selection<'_> {
    /// Tries to prove a set, a counter or a queue linearizable, in windows of at least `window_calls` calls. The limits
    /// of `options` apply to each window. Returns the number of calls, or the window at which the proof failed, which
    /// does not imply a violation. `None` for other models.
    ///
    /// # Errors
    /// If the history cannot be read.
    pub fn linearize(
        &self,
        model: BuiltIn,
        window_calls: usize,
        options: &Options,
    ) -> Result<Option<Result<usize, Window>>, ReadError> {
        let Some(settled) = Settled::new(model, self.initial.as_ref()) else {
            return Ok(None);
        };
        let mut windows = Windows {
            model,
            options: Options {
                shrink_time_limit: Duration::ZERO,
                ..options.clone()
            },
            window_calls,
            settled,
            calls: BTreeMap::new(),
            bytes_left: window_calls * size_of::<Call>(),
            last_read: None,
            missing: Vec::new(),
        };
        let (mut count, mut is_linearizable) = (0, true);
        self.scan(|entry| {
            count += 1;
            is_linearizable = windows.push(entry.position(), entry.into_call()).is_some();
            proceed_if(is_linearizable)
        })?;
        Ok(Some(
            match is_linearizable && windows.linearize(u64::MAX).is_some() {
                true => Ok(count),
                false => Err(windows.into_failed()),
            },
        ))
    }

    /// The calls that concern a window. If they are not linearizable, neither is the history. The initial value of a
    /// counter includes the additions that precede the window.
    ///
    /// # Errors
    /// If the history cannot be read, or the excerpt exceeds the memory limit.
    pub fn excerpt(&self, window: &Window) -> Result<Excerpt, ReadError> {
        let mut initial = self.initial.as_ref().and_then(Datum::as_int).unwrap_or(0);
        let loaded = self.load(|entry| match window.model {
            BuiltIn::Counter => window.project_counter(entry.into_call(), &mut initial),
            BuiltIn::Set => window.project_set(entry),
            _ => window.project_queue(entry.position(), entry.into_call()),
        })?;
        let has_initial = window.model == BuiltIn::Counter && initial != 0;
        Ok(self.finish(loaded, has_initial.then_some(Datum::Int(initial))))
    }

    /// The history as it was at the end of a window. If that is not linearizable, neither is the history.
    ///
    /// # Errors
    /// If the history cannot be read, or the prefix exceeds the memory limit.
    pub fn prefix(&self, window: &Window) -> Result<Excerpt, ReadError> {
        let now_ns = window.until_ns.saturating_add(1);
        let loaded = self
            .load(|entry| (entry.outline().invoked_ns < now_ns).then(|| as_of(entry.into_call(), now_ns)))?;
        Ok(self.finish(loaded, self.initial.clone()))
    }
}

impl Window {
    /// Keeps the reads within the window's period, and the additions that they may or may not include.
    fn project_counter(&self, call: Call, initial: &mut i64) -> Option<Call> {
        let end_ns = ok_result(&call).and(call.end_ns()).unwrap_or(u64::MAX);
        if is_read(&call.f) {
            return (self.from_ns <= call.invoked_ns && end_ns <= self.until_ns).then_some(call);
        }
        if &*call.f == "add"
            && call.key.is_none()
            && end_ns < self.from_ns
            && let Some(sum) = call
                .argument
                .as_int()
                .and_then(|delta| initial.checked_add(delta))
        {
            *initial = sum;
            return None;
        }
        (call.invoked_ns <= self.until_ns && call.outcome != Outcome::Fail).then_some(call)
    }

    /// A set stays linearizable without some reads, and without some elements and all calls on them.
    fn project_set(&self, entry: Entry) -> Option<Call> {
        if !is_read(&entry.outline().f) {
            return (self.elements.contains(&entry.outline().argument)).then(|| entry.into_call());
        }
        let mut read = self
            .positions
            .contains(&entry.position())
            .then(|| entry.into_call())?;
        let Some(Datum::Vector(elements)) = &mut read.answer else {
            return None;
        };
        elements.retain(|element| self.elements.contains(element));
        elements.shrink_to_fit();
        Some(read)
    }

    /// A queue stays linearizable without all calls on some elements, and without dequeues that found it empty.
    fn project_queue(&self, at: u32, call: Call) -> Option<Call> {
        let is_kept = match (&*call.f, ok_result(&call)) {
            ("enqueue", _) => self.elements.contains(&call.argument),
            ("dequeue", Some(Datum::Nil)) => self.positions.contains(&at),
            ("dequeue", Some(element)) => self.elements.contains(element),
            _ => call.outcome != Outcome::Fail,
        };
        is_kept.then_some(call)
    }
}

/// The call as the history had it just before `now_ns`.
fn as_of(mut call: Call, now_ns: u64) -> Call {
    if call.completed_ns >= Some(now_ns) {
        (call.outcome, call.completed_ns, call.events.1) = (Outcome::Info, None, None);
        (call.answer, call.error) = (None, None);
    }
    call
}

/// The methods return `None` when the proof fails.
struct Windows {
    model: BuiltIn,
    options: Options,
    window_calls: usize,
    settled: Settled,
    /// The calls that have not been applied, by position.
    calls: BTreeMap<u32, Call>,
    /// How much the window may grow before the next check.
    bytes_left: usize,
    /// The last read that was applied.
    last_read: Option<u32>,
    /// Settled elements of a set that a read lacks.
    missing: Vec<Datum>,
}

impl Windows {
    fn push(&mut self, at: u32, mut call: Call) -> Option<()> {
        self.settled.supports(&call).then_some(())?;
        if call.outcome == Outcome::Fail || call.outcome == Outcome::Info && is_read(&call.f) {
            return Some(());
        }
        if self.bytes_left == 0 {
            self.advance(call.invoked_ns)?;
        }
        if let Settled::Set(set) = &mut self.settled
            && is_read(&call.f)
        {
            self.missing = set.remove_from(&mut call).err().unwrap_or_default();
        }
        self.bytes_left = self.bytes_left.saturating_sub(bytes(&call));
        self.calls.insert(at, call);
        self.missing.is_empty().then_some(())
    }

    /// The positions of the calls in a linearization of the window, as it was just before `now_ns`.
    fn linearize(&self, now_ns: u64) -> Option<Vec<u32>> {
        let mut calls = self.settled.preamble();
        let (skipped, shift) = (calls.len(), 2 * calls.len() as u64);
        for call in self.calls.values() {
            let mut call = as_of(call.clone(), now_ns);
            call.invoked_ns = call.invoked_ns.checked_add(shift)?;
            call.completed_ns = call.completed_ns.map(|ns| ns.saturating_add(shift));
            call.events = (call.events.0 + shift, call.events.1.map(|end| end + shift));
            calls.push(call);
        }
        let calls = Calls {
            calls,
            has_times: true,
            initial: self.settled.initial(),
            ..Calls::default()
        };
        let report = check_calls(&calls, self.model, &self.options).ok()?;
        let orders = report.verdict.is_valid().then_some(report.orders)?;
        let positions: Vec<u32> = self.calls.keys().copied().collect();
        let order = orders.iter().flatten();
        let order = order.filter_map(|at| Some(positions[(*at as usize).checked_sub(skipped)?]));
        (orders.len() <= 1).then(|| order.collect())
    }

    /// The length of the prefix of `order` that is applied. Its calls completed before any call in flight began.
    fn prefix_length(&self, order: &[u32], now_ns: u64) -> usize {
        let in_flight = self.calls.values().find(|call| call.end_ns() >= Some(now_ns));
        // Later responses may correct the order of recent calls. The order of a set needs no correction.
        let recent = self.calls.values().rev().nth(self.window_calls / 4);
        let recent = recent.filter(|_| self.model != BuiltIn::Set);
        let horizon_ns =
            (in_flight.into_iter().chain(recent)).fold(now_ns, |ns, call| ns.min(call.invoked_ns));
        let calls = order.iter().map(|at| &self.calls[at]);
        let prefix: Vec<&Call> = calls
            .take_while(|call| call.completed_ns.unwrap_or(call.invoked_ns) < horizon_ns)
            .collect();
        let decided = &prefix[..self.settled.decided(&prefix)];
        (decided.iter().rposition(|call| call.outcome == Outcome::Ok)).map_or(0, |last| last + 1)
    }

    fn apply(&mut self, prefix: &[u32]) -> Option<()> {
        let calls = prefix.iter().filter_map(|at| self.calls.remove_entry(at));
        let (reads, updates): (Vec<_>, Vec<_>) = calls.partition(|(_, call)| is_read(&call.f));
        self.last_read = reads.last().map(|(at, _)| *at).or(self.last_read);
        match &mut self.settled {
            Settled::Counter(count) => {
                for (_, add) in updates {
                    *count = count.checked_add(add.argument.as_int()?)?;
                }
            }
            Settled::Queue(queue) => self.calls.extend(queue.apply(updates)?),
            Settled::Set(set) => {
                let mut new = Set::default();
                for (_, add) in updates.iter().filter(|(_, add)| set.insert(&add.argument)) {
                    new.insert(&add.argument);
                }
                for read in self.calls.values_mut().filter(|call| is_read(&call.f)) {
                    self.missing
                        .extend(new.remove_from(read).err().into_iter().flatten());
                }
            }
        }
        self.missing.is_empty().then_some(())
    }

    /// Checks the window, and applies a prefix of its linearization. All calls that began before `now_ns` are known.
    fn advance(&mut self, now_ns: u64) -> Option<()> {
        let order = self.linearize(now_ns)?;
        let (prefix, rest) = order.split_at(self.prefix_length(&order, now_ns));
        self.apply(prefix)?;
        let needed: BTreeSet<u32> = rest.iter().copied().collect();
        let unused = self.calls.iter();
        let unused = unused.filter(|(at, call)| call.outcome == Outcome::Info && !needed.contains(at));
        let unused: Vec<u32> = unused.map(|(at, _)| *at).collect();
        for at in unused.iter().rev().skip(INDETERMINATE_MAX) {
            self.calls.remove(at);
        }
        // Each check handles at least as many new calls as old ones.
        let old: usize = self
            .calls
            .values()
            .chain(&self.settled.preamble())
            .map(bytes)
            .sum();
        self.bytes_left = old.max((self.window_calls * size_of::<Call>()).saturating_sub(old));
        Some(())
    }

    fn into_failed(self) -> Window {
        let mut elements: FxHashSet<Datum> = self.missing.into_iter().collect();
        if let Settled::Queue(queue) = &self.settled {
            elements.extend(queue.elements().cloned());
        }
        for call in self.calls.values() {
            let returned = ok_result(call)
                .filter(|_| is_read(&call.f))
                .and_then(Datum::as_sequence);
            elements.extend(returned.into_iter().flatten().cloned());
            elements.extend(ok_result(call).filter(|_| returned.is_none()).cloned());
            elements.insert(call.argument.clone());
        }
        let successful = self.calls.values().filter(|call| call.outcome == Outcome::Ok);
        Window {
            model: self.model,
            positions: self.calls.keys().copied().chain(self.last_read).collect(),
            elements,
            from_ns: successful.clone().next().map_or(0, |call| call.invoked_ns),
            until_ns: successful.filter_map(Call::end_ns).max().unwrap_or(0),
        }
    }
}
