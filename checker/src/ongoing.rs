//! A bounded window over a register history that is still being recorded.
//!
//! A live check examines the history in [parts](Ongoing::part). A violation in a part is also a violation in the whole
//! history, for three reasons:
//!
//! - An op without a response counts as indeterminate, so an order that explains a history also explains each of its
//!   prefixes.
//! - A part may omit reads, and it may omit a write together with all ops that observed its value. The order of the
//!   remaining ops depends on neither.
//! - If a part contains an observation of a value, it also contains the write. A cas then counts as a plain write,
//!   which is a weaker constraint.
//!
//! This requires each value to be written only once. The converse does not hold: every part may be valid although the
//! whole history is not.

use std::collections::VecDeque;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::history::{Action, Event, EventKind, History, Key, Op, Outcome, ProcessId, ReadModeId, Value};
use crate::sort::SortByInts;
use crate::write_index::written;

/// The retention limits.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Capacity {
    /// The number of ops before a key's first changed op that are checked again.
    pub(crate) context: usize,
    /// The number of recent ops that are kept per key.
    pub(crate) ops: usize,
    /// The number of older writes that are kept per key.
    pub(crate) writes: usize,
    /// The number of events after which idle keys are discarded.
    pub(crate) events: u64,
    /// The time without events after which a key is idle.
    pub(crate) idle_ns: u64,
}

const CAPACITY: Capacity = Capacity {
    context: 32,
    ops: 128,
    writes: 256,
    events: 1 << 20,
    idle_ns: 60_000_000_000,
};

/// The history so far. Its memory use depends on the number of active keys, not on the length of the history.
#[derive(Debug)]
pub struct Ongoing {
    capacity: Capacity,
    keys: FxHashMap<Key, Chain>,
    /// The number of each process's pending op within its key.
    open: FxHashMap<ProcessId, u64>,
    /// The keys that changed since the last part.
    changed: Vec<Key>,
    /// The number of successful reads, by read mode.
    ok_reads: Vec<u64>,
    last_ns: u64,
    /// The number of events since idle keys were last discarded.
    events: u64,
    has_forgotten_keys: bool,
}

/// The retained ops of a key.
#[derive(Debug, Default)]
struct Chain {
    /// The most recent ops, in invocation order.
    ops: VecDeque<Op>,
    /// The number of earlier ops.
    before: u64,
    /// The most recent of the earlier writes and cas that took effect or may have.
    writes: VecDeque<Op>,
    /// Whether any writes were discarded.
    has_forgotten: bool,
    /// The first op that has completed since the last part.
    changed: Option<u64>,
    last_ns: u64,
}

impl Default for Ongoing {
    fn default() -> Self {
        Self::with_capacity(CAPACITY)
    }
}

impl Ongoing {
    /// An empty history with these retention limits.
    pub(crate) fn with_capacity(capacity: Capacity) -> Self {
        Self {
            capacity,
            keys: FxHashMap::default(),
            open: FxHashMap::default(),
            changed: Vec::new(),
            ok_reads: Vec::new(),
            last_ns: 0,
            events: 0,
            has_forgotten_keys: false,
        }
    }

    /// Appends an event. It must be one that a [`HistoryBuilder`](crate::history::HistoryBuilder) would accept.
    pub fn push(&mut self, event: &Event) {
        // Timestamps increase strictly, as in the builder.
        let now_ns = event.time_ns.max(self.last_ns + 1);
        self.last_ns = now_ns;
        self.events += 1;
        let chain = self.keys.entry(event.key).or_insert_with(|| Chain {
            has_forgotten: self.has_forgotten_keys,
            ..Chain::default()
        });
        chain.last_ns = now_ns;
        let (outcome, response) = match event.kind {
            EventKind::Invoke { read_mode, node } => {
                self.open.insert(event.process, chain.next());
                chain.ops.push_back(Op::invoked(event, now_ns, read_mode, node));
                return;
            }
            EventKind::Ok(response) => (Outcome::Ok, response),
            EventKind::Fail(response) => (Outcome::Fail, response),
            EventKind::Info(response) => (Outcome::Info, response),
        };
        let Some(number) = self.open.remove(&event.process) else {
            return;
        };
        let Some(op) = chain.op_mut(number) else {
            return;
        };
        op.outcome = outcome;
        op.completed_ns = Some(now_ns);
        op.observed = response.observed;
        op.version = response.version;
        op.served_by = response.served_by;
        op.term = response.term;
        op.error = response.error;
        if let (Action::Read, Outcome::Ok, Some(mode)) = (op.action, outcome, op.read_mode) {
            let mode = usize::from(mode.0);
            self.ok_reads.resize(self.ok_reads.len().max(mode + 1), 0);
            self.ok_reads[mode] += 1;
        }
        // An indeterminate completion adds no information.
        if outcome != Outcome::Info {
            if chain.changed.is_none() {
                self.changed.push(event.key);
            }
            chain.changed = Some(chain.changed.map_or(number, |first| first.min(number)));
        }
    }

    /// The number of successful reads in this read mode so far.
    #[must_use]
    pub fn ok_reads(&self, mode: ReadModeId) -> u64 {
        self.ok_reads.get(usize::from(mode.0)).copied().unwrap_or(0)
    }

    /// Returns the ops that have changed since the last part, with the ops just before them. They do not have their
    /// indices in the whole history.
    pub fn part(&mut self) -> History {
        let mut ops = Vec::new();
        for key in std::mem::take(&mut self.changed) {
            if let Some(chain) = self.keys.get_mut(&key) {
                chain.collect_ops(&mut ops, self.capacity.context);
                chain.forget(&self.capacity);
            }
        }
        ops.sort_by_ints(|op| op.invoked_ns);
        if self.events >= self.capacity.events {
            self.forget_idle_keys();
        }
        History {
            ops,
            ..History::default()
        }
    }

    fn forget_idle_keys(&mut self) {
        self.events = 0;
        let since_ns = self.last_ns.saturating_sub(self.capacity.idle_ns);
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

    /// Adds to `out` the ops since the first changed one, `context` ops before it, and the writes that these ops
    /// require.
    fn collect_ops(&mut self, out: &mut Vec<Op>, context: usize) {
        let Some(changed) = self.changed.take() else {
            return;
        };
        let from = self.position(changed).saturating_sub(context).min(self.ops.len());
        let earlier = || self.ops.range(..from).rev().chain(self.writes.iter().rev());
        let mut wrote: FxHashSet<Value> = self.ops.range(from..).filter_map(value).collect();
        // Include the latest write even if no op has observed it, because later reads must not miss it.
        let newest = earlier().find(|op| op.outcome == Outcome::Ok && written(op).is_some());
        wrote.extend(newest.and_then(value));
        out.extend(newest.map(as_write));
        for op in self.ops.range(from..) {
            let seen = match (op.action, op.outcome) {
                (Action::Cas { from, .. }, Outcome::Ok | Outcome::Info) => Some(from),
                // The op had no effect, and a mismatch gives little information.
                (_, Outcome::Fail) if op.observed.is_none() => continue,
                _ => op.observed.flatten(),
            };
            if let Some(seen) = seen
                && !wrote.contains(&seen)
            {
                match earlier().find(|write| value(write) == Some(seen)) {
                    // A failed write is omitted, because no op may observe its value.
                    Some(write) => {
                        out.extend((write.outcome != Outcome::Fail).then(|| as_write(write)));
                        wrote.insert(seen);
                    }
                    None if !self.has_forgotten => {}
                    None if op.action == Action::Read || op.outcome == Outcome::Fail => continue,
                    None => {
                        out.push(as_write(op));
                        continue;
                    }
                }
            }
            out.push(op.clone());
        }
    }

    fn forget(&mut self, capacity: &Capacity) {
        while self.ops.len() > capacity.ops && self.ops.front().is_some_and(has_ended) {
            let op = self.ops.pop_front();
            self.before += 1;
            self.writes.extend(op.filter(|op| written(op).is_some()));
        }
        while self.writes.len() > capacity.writes {
            self.writes.pop_front();
            self.has_forgotten = true;
        }
    }
}

fn has_ended(op: &Op) -> bool {
    op.completed_ns.is_some()
}

/// The value that an op writes or attempts to write.
fn value(op: &Op) -> Option<Value> {
    match op.action {
        Action::Write { value } | Action::Cas { to: value, .. } => Some(value),
        Action::Read => None,
    }
}

/// The same op as an unconditional write.
fn as_write(op: &Op) -> Op {
    let mut op = op.clone();
    if let Action::Cas { to, .. } = op.action {
        op.action = Action::Write { value: to };
    }
    op
}
