//! Transactions in flat arrays, read from the plain form in which Jepsen writes them: an event a line, with keys and values that
//! are integers, and lists of which every read is the beginning of the longest.
//!
//! As [`super::plain`] this is a shortcut, never an authority. Whatever is out of the ordinary is left to [`super::read_file`], by
//! `None`: what is understood here, that reads as the same calls. It takes a twentieth of the memory, since no list is kept twice.

mod event;
mod lines;
mod numbers;
mod plume;

use std::io::Read;

use crate::call::{Call, Datum};
use crate::history::Outcome;
use event::{Event, Events, Kind, Who};
pub(super) use lines::for_each_part;
use numbers::Numbers;
pub use plume::read_plume;

/// For numbers: none.
const NONE: u32 = u32::MAX;

/// What a micro-op does; its value says with what.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deed {
    /// Writes a register.
    Write,
    /// Appends to a list.
    Append,
    /// Reads nil, or does not tell what.
    ReadNil,
    /// Reads a register.
    Read,
    /// Reads so many elements of a list, from its beginning: see [`Transactions::lists`].
    ReadList,
}

/// A read, a write or an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MicroOp {
    /// What is written or read, or how long the list was.
    pub value: i64,
    /// The number of its key.
    pub key: u32,
    /// What it does.
    pub deed: Deed,
}

/// One transaction but for its micro-ops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interval {
    /// The number of its process.
    pub session: u32,
    /// How it ended.
    pub outcome: Outcome,
    /// When it was invoked, as [`Call::invoked_ns`].
    pub invoked_ns: u64,
    /// When it returned, as [`Call::end_ns`].
    pub end_ns: Option<u64>,
}

/// Transactions in the order of their invocations.
#[derive(Debug, Default)]
pub struct Transactions {
    sessions: Vec<u32>,
    outcomes: Vec<Outcome>,
    /// When each began, and when it completed.
    times: Vec<(u64, u64)>,
    /// Where the micro-ops of each end; those of the next begin there.
    ends: Vec<u32>,
    micro_ops: Vec<MicroOp>,
    keys: Numbers,
    processes: Numbers,
    lists: Vec<Vec<i64>>,
    has_times: bool,
    initial: Option<i64>,
}

impl Transactions {
    /// How many there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    /// Whether there is none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// Whether the events had times.
    #[must_use]
    pub fn has_times(&self) -> bool {
        self.has_times
    }

    /// What registers held at first, if that is not nil.
    #[must_use]
    pub fn initial(&self) -> Option<i64> {
        self.initial
    }

    /// The keys, by their numbers.
    #[must_use]
    pub fn keys(&self) -> &[i64] {
        self.keys.all()
    }

    /// By key the longest list that was read. All others are beginnings of it.
    #[must_use]
    pub fn lists(&self) -> &[Vec<i64>] {
        &self.lists
    }

    /// The intervals of all, in order.
    pub fn intervals(&self) -> impl Iterator<Item = Interval> {
        (0..self.len()).map(|at| self.interval(at))
    }

    fn interval(&self, at: usize) -> Interval {
        let (invoked_ns, completed_ns) = self.times[at];
        let outcome = self.outcomes[at];
        Interval {
            session: self.sessions[at],
            outcome,
            invoked_ns,
            end_ns: (outcome != Outcome::Info).then_some(completed_ns),
        }
    }

    /// What a transaction did.
    #[must_use]
    pub fn micro_ops(&self, at: u32) -> &[MicroOp] {
        let start = (at as usize).checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.micro_ops[start as usize..self.ends[at as usize] as usize]
    }

    /// What all transactions did, one after the other.
    #[must_use]
    pub fn all_micro_ops(&self) -> &[MicroOp] {
        &self.micro_ops
    }

    /// The call that [`super::read_file`] makes of a transaction, but for the places of its events and its error.
    #[must_use]
    pub fn call(&self, at: u32) -> Call {
        let interval = self.interval(at as usize);
        let steps = |is_told: bool| {
            let steps = self.micro_ops(at).iter().map(|op| self.step(*op, is_told));
            Datum::Vector(steps.collect())
        };
        let (invoked_ns, completed_ns) = self.times[at as usize];
        Call {
            process: Datum::Int(self.processes.all()[interval.session as usize]),
            f: "txn".into(),
            key: None,
            argument: steps(false),
            answer: (interval.outcome == Outcome::Ok).then(|| steps(true)),
            outcome: interval.outcome,
            invoked_ns,
            completed_ns: (completed_ns != u64::MAX).then_some(completed_ns),
            error: None,
            events: (0, None),
        }
    }

    fn step(&self, op: MicroOp, is_told: bool) -> Datum {
        let (name, value) = match op.deed {
            Deed::Write => ("w", Datum::Int(op.value)),
            Deed::Append => ("append", Datum::Int(op.value)),
            _ => ("r", self.value(op).filter(|_| is_told).unwrap_or(Datum::Nil)),
        };
        let key = self.keys.all()[op.key as usize];
        Datum::Vector(vec![Datum::Keyword(name.into()), Datum::Int(key), value])
    }

    /// The number of a key, which may be new.
    fn key(&mut self, key: i64) -> u32 {
        let number = self.keys.of(key);
        if number as usize == self.lists.len() {
            self.lists.push(Vec::new());
        }
        number
    }

    /// Notes what was read of a list. It must agree with all that is known of that list, or add to it.
    fn note_list(&mut self, key: u32, list: &[i64]) -> Option<()> {
        let known = &mut self.lists[key as usize];
        let (again, new) = list.split_at(list.len().min(known.len()));
        known.extend_from_slice(new);
        known.starts_with(again).then_some(())
    }

    /// What a micro-op wrote or read; `None` where that is nil.
    #[must_use]
    pub fn value(&self, op: MicroOp) -> Option<Datum> {
        match op.deed {
            Deed::ReadNil => None,
            Deed::Write | Deed::Append | Deed::Read => Some(Datum::Int(op.value)),
            Deed::ReadList => {
                let list = &self.lists[op.key as usize][..op.value as usize];
                Some(Datum::Vector(list.iter().copied().map(Datum::Int).collect()))
            }
        }
    }
}

/// Reads transactions, if all of the input is of the plain form. Whatever else is the matter is for [`super::read_file`] to say.
#[must_use]
pub fn read_transactions(mut input: impl Read) -> Option<Transactions> {
    let mut reader = Reader::default();
    for_each_part(&mut input, Events::read, |events| reader.take(&events))?;
    reader.txns.has_times = reader.clock.has_times;
    (!reader.txns.is_empty()).then_some(reader.txns)
}

/// Pairs events, by the rules of [`crate::call::CallsBuilder`].
#[derive(Default)]
struct Reader {
    txns: Transactions,
    /// What the event at hand says that its transaction did.
    steps: Vec<MicroOp>,
    /// By session its open transaction, or [`NONE`].
    open: Vec<u32>,
    clock: Clock,
}

/// Gives events their times, by the rules of [`crate::call::CallsBuilder`].
#[derive(Default)]
pub(super) struct Clock {
    pub(super) has_times: bool,
    events: u64,
    last_ns: u64,
    latest_ns: u64,
}

impl Clock {
    /// When the next event counts. `None` if the general reader would report an error or a warning.
    pub(super) fn advance(&mut self, time_ns: Option<u64>) -> Option<u64> {
        let (is_first, now) = (self.events == 0, time_ns.unwrap_or(self.events));
        self.has_times |= is_first && time_ns.is_some();
        self.events += 1;
        if self.has_times != time_ns.is_some() || now < self.latest_ns {
            return None;
        }
        self.latest_ns = now;
        self.last_ns = if is_first {
            now
        } else {
            now.max(self.last_ns.saturating_add(1))
        };
        Some(self.last_ns)
    }
}

impl Reader {
    fn take(&mut self, read: &Events) -> Option<()> {
        let (mut steps, mut elements) = (&read.steps[..], &read.elements[..]);
        for event in &read.events {
            let (own, others) = steps.split_at(event.steps);
            steps = others;
            self.steps.clear();
            for step in own {
                let key = self.txns.key(step.key);
                if step.deed == Deed::ReadList {
                    let (list, others) = elements.split_at(step.value as usize);
                    elements = others;
                    self.txns.note_list(key, list)?;
                }
                self.steps.push(MicroOp {
                    value: step.value,
                    key,
                    deed: step.deed,
                });
            }
            self.event(event)?;
        }
        Some(())
    }

    fn event(&mut self, event: &Event) -> Option<()> {
        let now = self.clock.advance(event.time_ns)?;
        let Who::Process(process) = event.who else {
            return Some(());
        };
        let session = self.txns.processes.of(process);
        if session as usize == self.open.len() {
            self.open.push(NONE);
        }
        match event.kind {
            Kind::Invoke if event.has_value => self.invoke(session, now),
            Kind::Invoke => None,
            Kind::Complete(outcome) => self.complete(session, now, outcome, event.has_value),
        }
    }

    fn invoke(&mut self, session: u32, now: u64) -> Option<()> {
        let open = &mut self.open[session as usize];
        if *open != NONE || self.steps.iter().any(is_answered) {
            return None;
        }
        *open = u32::try_from(self.txns.len())
            .ok()
            .filter(|number| *number < NONE)?;
        self.txns.sessions.push(session);
        self.txns.outcomes.push(Outcome::Info);
        self.txns.times.push((now, u64::MAX));
        self.txns.micro_ops.append(&mut self.steps);
        self.txns
            .ends
            .push(u32::try_from(self.txns.micro_ops.len()).ok()?);
        Some(())
    }

    fn complete(&mut self, session: u32, now: u64, outcome: Outcome, has_value: bool) -> Option<()> {
        let call = std::mem::replace(&mut self.open[session as usize], NONE);
        if call == NONE {
            return None;
        }
        let at = call as usize;
        self.txns.outcomes[at] = outcome;
        self.txns.times[at].1 = now;
        if outcome != Outcome::Ok {
            // What it says then is not looked at.
            return (!self.steps.iter().any(is_answered)).then_some(());
        }
        let start = at.checked_sub(1).map_or(0, |before| self.txns.ends[before]);
        let asked = &mut self.txns.micro_ops[start as usize..self.txns.ends[at] as usize];
        if !has_value || asked.len() != self.steps.len() {
            return None;
        }
        for (asked, told) in asked.iter_mut().zip(&self.steps) {
            let is_read = |op: &MicroOp| !matches!(op.deed, Deed::Write | Deed::Append);
            let is_same = match is_read(asked) {
                true => is_read(told) && asked.key == told.key,
                false => asked == told,
            };
            if !is_same {
                return None;
            }
            *asked = *told;
        }
        Some(())
    }
}

/// Whether a read tells something, which only that of a transaction that returned may do here.
fn is_answered(op: &MicroOp) -> bool {
    matches!(op.deed, Deed::Read | Deed::ReadList)
}

#[cfg(test)]
mod tests;
