//! Transactions in flat arrays, read from Jepsen's plain form: one event per line, integer keys and values, and list
//! reads that are all prefixes of the longest.
//!
//! Like [`super::plain`], this is a fast path. It either gives the same calls as [`super::read_file`], or `None`. It
//! needs a twentieth of the memory, because each list is stored once.

mod event;
mod lines;
mod numbers;
mod plume;

use std::io::Read;

use crate::call::{Call, Datum};
use crate::history::Outcome;
use event::{Actor, Event, Events, Kind};
pub(super) use lines::for_each_part;
use numbers::Numbers;
pub use plume::read_plume;

/// The sentinel for no number.
const NONE: u32 = u32::MAX;

/// The type of a micro-op, which determines the meaning of its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MicroOpKind {
    /// Writes a register.
    Write,
    /// Appends to a list.
    Append,
    /// Reads nil, or has no known result.
    ReadNil,
    /// Reads a register.
    Read,
    /// Reads a prefix of a list, whose length is the value: see [`Transactions::lists`].
    ReadList,
}

/// A read, a write or an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MicroOp {
    /// The value that is written or read, or the length of the list.
    pub value: i64,
    /// The number of its key.
    pub key: u32,
    /// Its type.
    pub kind: MicroOpKind,
}

/// A transaction without its micro-ops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interval {
    /// The number of its process.
    pub session: u32,
    /// Its outcome.
    pub outcome: Outcome,
    /// Its invocation time, as in [`Call::invoked_ns`].
    pub invoked_ns: u64,
    /// Its completion time, as in [`Call::end_ns`].
    pub end_ns: Option<u64>,
}

/// A compact history of transactions, in order of invocation.
#[derive(Debug, Default)]
pub struct Transactions {
    sessions: Vec<u32>,
    outcomes: Vec<Outcome>,
    /// When each began, and when it completed.
    times: Vec<(u64, u64)>,
    /// The end offset of each transaction's micro-ops.
    ends: Vec<u32>,
    micro_ops: Vec<MicroOp>,
    keys: Numbers,
    processes: Numbers,
    lists: Vec<Vec<i64>>,
    has_times: bool,
    initial: Option<i64>,
}

impl Transactions {
    /// The number of transactions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    /// Whether there are no transactions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// Whether the events had times.
    #[must_use]
    pub fn has_times(&self) -> bool {
        self.has_times
    }

    /// The initial value of registers, unless it is nil.
    #[must_use]
    pub fn initial(&self) -> Option<i64> {
        self.initial
    }

    /// The keys, by their numbers.
    #[must_use]
    pub fn keys(&self) -> &[i64] {
        self.keys.all()
    }

    /// The longest read of each key's list. All other reads are prefixes of it.
    #[must_use]
    pub fn lists(&self) -> &[Vec<i64>] {
        &self.lists
    }

    /// The intervals of all transactions, in order.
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

    /// The micro-ops of a transaction.
    #[must_use]
    pub fn micro_ops(&self, at: u32) -> &[MicroOp] {
        let start = (at as usize).checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.micro_ops[start as usize..self.ends[at as usize] as usize]
    }

    /// The micro-ops of all transactions, concatenated.
    #[must_use]
    pub fn all_micro_ops(&self) -> &[MicroOp] {
        &self.micro_ops
    }

    /// A transaction as the call that [`super::read_file`] would return, without its event indices and error.
    #[must_use]
    pub fn call(&self, at: u32) -> Call {
        let interval = self.interval(at as usize);
        let steps = |is_completion: bool| {
            let steps = self.micro_ops(at).iter().map(|op| self.step(*op, is_completion));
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

    fn step(&self, op: MicroOp, is_completion: bool) -> Datum {
        let (name, value) = match op.kind {
            MicroOpKind::Write => ("w", Datum::Int(op.value)),
            MicroOpKind::Append => ("append", Datum::Int(op.value)),
            _ => (
                "r",
                self.value(op).filter(|_| is_completion).unwrap_or(Datum::Nil),
            ),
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

    /// Records a read of a list. It must be a prefix or an extension of the known list.
    fn note_list(&mut self, key: u32, list: &[i64]) -> Option<()> {
        let known = &mut self.lists[key as usize];
        let (again, new) = list.split_at(list.len().min(known.len()));
        known.extend_from_slice(new);
        known.starts_with(again).then_some(())
    }

    /// The value that a micro-op wrote or read, or `None` for nil.
    #[must_use]
    pub fn value(&self, op: MicroOp) -> Option<Datum> {
        match op.kind {
            MicroOpKind::ReadNil => None,
            MicroOpKind::Write | MicroOpKind::Append | MicroOpKind::Read => Some(Datum::Int(op.value)),
            MicroOpKind::ReadList => {
                let list = &self.lists[op.key as usize][..op.value as usize];
                Some(Datum::Vector(list.iter().copied().map(Datum::Int).collect()))
            }
        }
    }
}

/// Reads transactions. Returns `None` unless the whole input is in the plain form. Use [`super::read_file`] then, which
/// also reports errors.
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
    /// The micro-ops of the current event.
    steps: Vec<MicroOp>,
    /// The open transaction of each session, or [`NONE`].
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
    /// The adjusted time of the next event. `None` if the general reader would report an error or a warning.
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
                if step.kind == MicroOpKind::ReadList {
                    let (list, others) = elements.split_at(step.value as usize);
                    elements = others;
                    self.txns.note_list(key, list)?;
                }
                self.steps.push(MicroOp {
                    value: step.value,
                    key,
                    kind: step.kind,
                });
            }
            self.event(event)?;
        }
        Some(())
    }

    fn event(&mut self, event: &Event) -> Option<()> {
        let now = self.clock.advance(event.time_ns)?;
        let Actor::Process(process) = event.actor else {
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
        if *open != NONE || self.steps.iter().any(has_result) {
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
            // The value of such a completion is ignored.
            return (!self.steps.iter().any(has_result)).then_some(());
        }
        let start = at.checked_sub(1).map_or(0, |before| self.txns.ends[before]);
        let invoked = &mut self.txns.micro_ops[start as usize..self.txns.ends[at] as usize];
        if !has_value || invoked.len() != self.steps.len() {
            return None;
        }
        for (invoked, completed) in invoked.iter_mut().zip(&self.steps) {
            let is_read = |op: &MicroOp| !matches!(op.kind, MicroOpKind::Write | MicroOpKind::Append);
            let is_same = match is_read(invoked) {
                true => is_read(completed) && invoked.key == completed.key,
                false => invoked == completed,
            };
            if !is_same {
                return None;
            }
            *invoked = *completed;
        }
        Some(())
    }
}

/// Whether a read has a result, which this fast path allows only in a successful transaction.
fn has_result(op: &MicroOp) -> bool {
    matches!(op.kind, MicroOpKind::Read | MicroOpKind::ReadList)
}

#[cfg(test)]
mod tests;
