//! Lowering a history to one flat array of small integers per key.
//!
//! Linearizability is local (Herlihy and Wing 1990, theorem 1): a history is linearizable if and only if each key
//! is. Irrelevant operations are omitted: failed ones that observed nothing, and reads without a result.

use rustc_hash::FxHashMap;

use crate::history::{Action, History, Key, Op, Outcome, Value};
use crate::sort::SortByInts;

/// The id of nil, the initial value.
pub(crate) const NIL: u32 = 0;
pub(crate) use splitbrain_search::time::NEVER;
/// "Precondition failed", the error code of a failed compare.
pub(crate) const PRECONDITION_FAILED: u16 = 22;
/// The maximum initial capacity of the first key's list.
const FIRST_KEY_OPS: usize = 256;

/// The precondition and effect of an operation on a register. Values are IDs below [`KeyOps::values`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Effect {
    /// The register holds this. Reads, failed cas that carry what they found, and cas from a value to itself.
    Read(u32),
    /// The register holds this afterwards.
    Write(u32),
    /// The register holds `from` before and `to`, another value, afterwards.
    Cas { from: u32, to: u32 },
    /// The register holds any other value: a failed cas that does not report what it found.
    NotHeld(u32),
    /// An impossible response: a cas that failed although it found the expected value.
    Never,
}

impl Effect {
    /// Whether it never changes the register.
    pub(crate) fn is_pure(self) -> bool {
        matches!(self, Self::Read(_) | Self::NotHeld(_) | Self::Never)
    }

    /// The value that it observed, if any.
    pub(crate) fn observes(self) -> Option<u32> {
        match self {
            Self::Read(value) | Self::Cas { from: value, .. } => Some(value),
            Self::Write(_) | Self::NotHeld(_) | Self::Never => None,
        }
    }

    /// The value that it writes, if any.
    pub(crate) fn writes(self) -> Option<u32> {
        match self {
            Self::Write(value) | Self::Cas { to: value, .. } => Some(value),
            Self::Read(_) | Self::NotHeld(_) | Self::Never => None,
        }
    }
}

/// An op on one key, with its closed interval. `a` precedes `b` iff `a.end < b.start`. Times are nanoseconds plus
/// one, so that the virtual write of nil can end at 0, before everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyOp {
    /// Its position in [`History::ops`].
    pub(crate) op: u32,
    pub(crate) effect: Effect,
    pub(crate) start: u64,
    /// [`NEVER`] for an op of unknown outcome, which may also have had no effect.
    pub(crate) end: u64,
}

impl KeyOp {
    /// Whether it may have had no effect.
    pub(crate) fn is_optional(&self) -> bool {
        self.end == NEVER
    }
}

/// The relevant operations of one key, in order of their starts.
#[derive(Clone, Debug)]
pub(crate) struct KeyOps {
    pub(crate) key: Key,
    pub(crate) ops: Vec<KeyOp>,
    /// The number of value IDs, including nil.
    pub(crate) values: u32,
}

impl KeyOps {
    /// The same operations, with their value IDs renumbered densely.
    pub(crate) fn compact(mut self) -> Self {
        let mut ids: FxHashMap<u32, u32> = FxHashMap::default();
        ids.insert(NIL, NIL);
        let mut id = |value: u32| {
            let next = u32::try_from(ids.len()).expect("no more values than before");
            *ids.entry(value).or_insert(next)
        };
        for op in &mut self.ops {
            op.effect = match op.effect {
                Effect::Read(value) => Effect::Read(id(value)),
                Effect::Write(value) => Effect::Write(id(value)),
                Effect::Cas { from, to } => Effect::Cas {
                    from: id(from),
                    to: id(to),
                },
                Effect::NotHeld(value) => Effect::NotHeld(id(value)),
                Effect::Never => Effect::Never,
            };
        }
        self.values = u32::try_from(ids.len()).expect("no more values than before");
        self
    }
}

/// Splits `history` by key, in ascending order of keys.
pub(crate) fn split(history: &History) -> Vec<KeyOps> {
    let mut slots: FxHashMap<Key, usize> = FxHashMap::default();
    let mut keys: Vec<Lowering> = Vec::new();
    let mut slot = 0;
    for (position, op) in history.ops.iter().enumerate() {
        if keys.get(slot).is_none_or(|last| last.key != op.key) {
            slot = *slots.entry(op.key).or_insert_with(|| {
                // Many histories have a single key.
                let capacity = if keys.is_empty() {
                    history.ops.len().min(FIRST_KEY_OPS)
                } else {
                    0
                };
                keys.push(Lowering::new(op.key, capacity));
                keys.len() - 1
            });
        }
        keys[slot].push(position, op);
    }
    let mut keys: Vec<KeyOps> = keys.into_iter().map(Lowering::finish).collect();
    keys.sort_by_ints(|ops| ops.key.0);
    keys
}

struct Lowering {
    key: Key,
    ops: Vec<KeyOp>,
    ids: Ids,
}

impl Lowering {
    fn new(key: Key, capacity: usize) -> Self {
        Self {
            key,
            ops: Vec::with_capacity(capacity),
            ids: Ids::default(),
        }
    }

    fn push(&mut self, position: usize, op: &Op) {
        let Some(effect) = self.effect(op) else { return };
        let start = op.invoked_ns.saturating_add(1).min(NEVER - 1);
        let end = match op.outcome {
            Outcome::Info => NEVER,
            Outcome::Ok | Outcome::Fail => op
                .completed_ns
                .map_or(NEVER, |t| t.saturating_add(1).min(NEVER - 1).max(start)),
        };
        // An indeterminate pure operation has no constraint.
        if end != NEVER || !effect.is_pure() {
            let op = u32::try_from(position).expect("an OpIndex counts the ops of a history");
            self.ops.push(KeyOp {
                op,
                effect,
                start,
                end,
            });
        }
    }

    fn effect(&mut self, op: &Op) -> Option<Effect> {
        match (op.action, op.outcome) {
            (Action::Read, Outcome::Ok) => op.observed.map(|value| Effect::Read(self.id(value))),
            (Action::Read, _) | (Action::Write { .. }, Outcome::Fail) => None,
            (Action::Write { value }, _) => Some(Effect::Write(self.id(Some(value)))),
            (Action::Cas { from, to }, Outcome::Ok | Outcome::Info) => {
                let (from, to) = (self.id(Some(from)), self.id(Some(to)));
                Some(if from == to {
                    Effect::Read(from)
                } else {
                    Effect::Cas { from, to }
                })
            }
            (Action::Cas { from, .. }, Outcome::Fail) => match op.observed {
                Some(found) if found == Some(from) => Some(Effect::Never),
                Some(found) => Some(Effect::Read(self.id(found))),
                None if op.error == Some(PRECONDITION_FAILED) => Some(Effect::NotHeld(self.id(Some(from)))),
                None => None,
            },
        }
    }

    fn id(&mut self, value: Option<Value>) -> u32 {
        value.map_or(NIL, |value| self.ids.of(value))
    }

    fn finish(mut self) -> KeyOps {
        if !self.ops.is_sorted_by_key(|op| op.start) {
            self.ops.sort_by_ints(|op| op.start);
        }
        let values = self.ids.count + 1;
        KeyOps {
            key: self.key,
            ops: self.ops,
            values,
        }
    }
}

/// Numbers values from 1, in order of first occurrence. Small values, as from counters, use an array, which takes a
/// tenth of the time of a table that exceeds the cache.
#[derive(Debug, Default)]
struct Ids {
    /// 0 for values that have not occurred.
    dense: Vec<u32>,
    /// All values that are not below the length of the array.
    sparse: FxHashMap<Value, u32>,
    count: u32,
}

/// The array's size is this factor times the number of values, plus a constant.
const DENSE_FACTOR: usize = 4;
const DENSE_MIN: usize = 64;

impl Ids {
    fn of(&mut self, value: Value) -> u32 {
        let place = usize::try_from(value.0).unwrap_or(usize::MAX);
        let capacity = DENSE_FACTOR * self.count as usize + DENSE_MIN;
        // The array stops growing once the table is used, because entries are never moved.
        if place >= self.dense.len() && place < capacity && self.sparse.is_empty() {
            self.dense.resize(capacity, 0);
        }
        let id = match self.dense.get_mut(place) {
            Some(id) => id,
            None => self.sparse.entry(value).or_insert(0),
        };
        if *id == 0 {
            self.count = self
                .count
                .checked_add(1)
                .expect("a value comes with an op, and ops are counted by a u32");
            *id = self.count;
        }
        *id
    }
}
