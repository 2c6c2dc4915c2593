//! A history of registers that goes on: as much of it as can still show something new.
//!
//! Whoever judges a history while it is recorded looks at its [parts](Ongoing::part). What breaks a model in a part breaks it in the
//! whole, for three reasons:
//!
//! - An op without an answer counts as one of unknown outcome. So whatever explains a history explains each of its beginnings.
//! - A part may lack reads, and it may lack a write with all who saw its value: what explains the rest needs neither.
//! - A write whose value is seen in a part is in the part. Where it was a cas, it counts as a write, which demands less.
//!
//! This needs values that are written once. The reverse does not hold: a part may keep what the whole breaks.

use std::collections::VecDeque;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::history::{Action, Event, EventKind, History, Key, Op, Outcome, ProcessId, ReadModeId, Value};
use crate::ledger::written;
use crate::sort::SortByInts;

/// How much is kept.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room {
    /// So many ops of a key before the first that changed are looked at again.
    pub(crate) context: usize,
    /// So many of the last ops of a key are kept,
    pub(crate) ops: usize,
    /// and so many of the writes before them.
    pub(crate) writes: usize,
    /// After so many events, keys that nobody asked for any more are forgotten:
    pub(crate) events: u64,
    /// those without any event for so long.
    pub(crate) idle_ns: u64,
}

const ROOM: Room = Room {
    context: 32,
    ops: 128,
    writes: 256,
    events: 1 << 20,
    idle_ns: 60_000_000_000,
};

/// The history so far. The memory that it takes depends on how many keys are in use, not on how long it goes on.
#[derive(Debug)]
pub struct Ongoing {
    room: Room,
    keys: FxHashMap<Key, Chain>,
    /// Which op of its key each process has open.
    open: FxHashMap<ProcessId, u64>,
    /// The keys that changed since the last part.
    changed: Vec<Key>,
    /// By read mode.
    ok_reads: Vec<u64>,
    last_ns: u64,
    /// Events since keys were last forgotten.
    events: u64,
    has_forgotten_keys: bool,
}

/// What is kept of a key.
#[derive(Debug, Default)]
struct Chain {
    /// The last ops, in the order of their invocation.
    ops: VecDeque<Op>,
    /// How many ops there were before them.
    before: u64,
    /// The last writes and cas among those that had an effect, or may have.
    writes: VecDeque<Op>,
    /// Whether there were others.
    has_forgotten: bool,
    /// The first op that has ended since the last part.
    changed: Option<u64>,
    last_ns: u64,
}

impl Default for Ongoing {
    fn default() -> Self {
        Self::in_room(ROOM)
    }
}

impl Ongoing {
    /// A history without events, of which no more than this is kept.
    pub(crate) fn in_room(room: Room) -> Self {
        Self {
            room,
            keys: FxHashMap::default(),
            open: FxHashMap::default(),
            changed: Vec::new(),
            ok_reads: Vec::new(),
            last_ns: 0,
            events: 0,
            has_forgotten_keys: false,
        }
    }

    /// Takes the next event. It must be one that a [`HistoryBuilder`](crate::history::HistoryBuilder) takes.
    pub fn push(&mut self, event: &Event) {
        // As there: what comes later is later.
        let now_ns = event.time_ns.max(self.last_ns + 1);
        self.last_ns = now_ns;
        self.events += 1;
        let chain = self.keys.entry(event.key).or_insert_with(|| Chain {
            has_forgotten: self.has_forgotten_keys,
            ..Chain::default()
        });
        chain.last_ns = now_ns;
        let (outcome, answer) = match event.kind {
            EventKind::Invoke { read_mode, node } => {
                self.open.insert(event.process, chain.next());
                chain.ops.push_back(Op::invoked(event, now_ns, read_mode, node));
                return;
            }
            EventKind::Ok(answer) => (Outcome::Ok, answer),
            EventKind::Fail(answer) => (Outcome::Fail, answer),
            EventKind::Info(answer) => (Outcome::Info, answer),
        };
        let Some(number) = self.open.remove(&event.process) else {
            return;
        };
        let Some(op) = chain.op_mut(number) else {
            return;
        };
        op.outcome = outcome;
        op.completed_ns = Some(now_ns);
        op.observed = answer.observed;
        op.version = answer.version;
        op.served_by = answer.served_by;
        op.term = answer.term;
        op.error = answer.error;
        if let (Action::Read, Outcome::Ok, Some(mode)) = (op.action, outcome, op.read_mode) {
            let mode = usize::from(mode.0);
            self.ok_reads.resize(self.ok_reads.len().max(mode + 1), 0);
            self.ok_reads[mode] += 1;
        }
        // An op of unknown outcome says nothing that was not so before.
        if outcome != Outcome::Info {
            if chain.changed.is_none() {
                self.changed.push(event.key);
            }
            chain.changed = Some(chain.changed.map_or(number, |first| first.min(number)));
        }
    }

    /// How many reads by this read mode have returned so far.
    #[must_use]
    pub fn ok_reads(&self, mode: ReadModeId) -> u64 {
        self.ok_reads.get(usize::from(mode.0)).copied().unwrap_or(0)
    }

    /// What has changed since the last part, with what came just before it. Its ops have no indices of the whole.
    pub fn part(&mut self) -> History {
        let mut ops = Vec::new();
        for key in std::mem::take(&mut self.changed) {
            if let Some(chain) = self.keys.get_mut(&key) {
                chain.tell(&mut ops, self.room.context);
                chain.forget(&self.room);
            }
        }
        ops.sort_by_ints(|op| op.invoked_ns);
        if self.events >= self.room.events {
            self.forget_idle_keys();
        }
        History {
            ops,
            ..History::default()
        }
    }

    fn forget_idle_keys(&mut self) {
        self.events = 0;
        let since_ns = self.last_ns.saturating_sub(self.room.idle_ns);
        let before = self.keys.len();
        self.keys
            .retain(|_, chain| chain.last_ns >= since_ns || !chain.ops.iter().all(has_ended));
        self.has_forgotten_keys |= self.keys.len() < before;
    }
}

impl Chain {
    /// The number of the next op.
    fn next(&self) -> u64 {
        self.before + self.ops.len() as u64
    }

    fn position(&self, number: u64) -> usize {
        usize::try_from(number.saturating_sub(self.before)).unwrap_or(usize::MAX)
    }

    fn op_mut(&mut self, number: u64) -> Option<&mut Op> {
        let at = self.position(number);
        self.ops.get_mut(at)
    }

    /// Adds the ops since the first that changed, so many before it, and the writes that these need, to `told`.
    fn tell(&mut self, told: &mut Vec<Op>, context: usize) {
        let Some(changed) = self.changed.take() else {
            return;
        };
        let from = self.position(changed).saturating_sub(context).min(self.ops.len());
        let earlier = || self.ops.range(..from).rev().chain(self.writes.iter().rev());
        let mut wrote: FxHashSet<Value> = self.ops.range(from..).filter_map(value).collect();
        // Nobody need have asked for it since: whoever asks now must not miss it.
        let newest = earlier().find(|op| op.outcome == Outcome::Ok && written(op).is_some());
        wrote.extend(newest.and_then(value));
        told.extend(newest.map(as_write));
        for op in self.ops.range(from..) {
            let seen = match (op.action, op.outcome) {
                (Action::Cas { from, .. }, Outcome::Ok | Outcome::Info) => Some(from),
                // It had no effect, and what it did not find says little.
                (_, Outcome::Fail) if op.observed.is_none() => continue,
                _ => op.observed.flatten(),
            };
            if let Some(seen) = seen
                && !wrote.contains(&seen)
            {
                match earlier().find(|write| value(write) == Some(seen)) {
                    // One that failed is left out: nobody may see its value.
                    Some(write) => {
                        told.extend((write.outcome != Outcome::Fail).then(|| as_write(write)));
                        wrote.insert(seen);
                    }
                    None if !self.has_forgotten => {}
                    None if op.action == Action::Read || op.outcome == Outcome::Fail => continue,
                    None => {
                        told.push(as_write(op));
                        continue;
                    }
                }
            }
            told.push(op.clone());
        }
    }

    fn forget(&mut self, room: &Room) {
        while self.ops.len() > room.ops && self.ops.front().is_some_and(has_ended) {
            let op = self.ops.pop_front();
            self.before += 1;
            self.writes.extend(op.filter(|op| written(op).is_some()));
        }
        while self.writes.len() > room.writes {
            self.writes.pop_front();
            self.has_forgotten = true;
        }
    }
}

fn has_ended(op: &Op) -> bool {
    op.completed_ns.is_some()
}

/// The value that an op writes, or was to write.
fn value(op: &Op) -> Option<Value> {
    match op.action {
        Action::Write { value } | Action::Cas { to: value, .. } => Some(value),
        Action::Read => None,
    }
}

/// The same op, whatever the register held before.
fn as_write(op: &Op) -> Op {
    let mut op = op.clone();
    if let Action::Cas { to, .. } = op.action {
        op.action = Action::Write { value: to };
    }
    op
}
