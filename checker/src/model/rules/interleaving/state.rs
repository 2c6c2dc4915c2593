//! A prefix of an interleaving, and the operations that can extend it.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::iter::successors;

/// What an operation requires of its register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Condition {
    Always,
    Holds(u32),
    Lacks(u32),
}

/// An operation. Each pair of key and value has its own number, and the initial value of a key has the key's number.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub(super) process: u32,
    pub(super) key: u32,
    pub(super) condition: Condition,
    pub(super) writes: Option<u32>,
    /// Times only guide the search. They are ranks among the invocations.
    pub(super) start: u32,
    /// `None` for an indeterminate operation, which is optional and which no other operation has to follow.
    pub(super) end: Option<u32>,
}

/// Operations in the order of their invocation.
#[derive(Clone, Debug, Default)]
pub(super) struct Problem {
    pub(super) steps: Vec<Step>,
    pub(super) processes: usize,
    pub(super) keys: usize,
    pub(super) values: usize,
}

/// The slack that ignores real time.
pub(super) const UNBOUNDED: u32 = u32::MAX;

/// An optional write ranks like a required one whose deadline is this many invocations later.
const OPTIONAL_DELAY: u64 = 30;

/// What enables a read: the write of a value, or any write of a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Wait {
    Value(u32),
    Key(u32),
}

/// Adds an entry to a set, or removes it.
fn update<T: Ord>(set: &mut BTreeSet<T>, entry: T, is_member: bool) {
    _ = if is_member {
        set.insert(entry)
    } else {
        set.remove(&entry)
    };
}

pub(super) struct State<'a> {
    steps: &'a [Step],
    /// A write may be invoked this long after the completion of an operation that follows it.
    slack: u32,
    /// The required operations of each process, and how many of them are in the prefix.
    programs: Vec<(Vec<u32>, usize)>,
    /// The processes that have required operations left, by the invocation of the next one.
    active: BTreeSet<(u32, u32)>,
    /// The processes whose next operation is a read, by what it waits for. Each timeout starts a new process, so a step
    /// that visited all of them would make the search quadratic.
    readers: BTreeSet<(Wait, u32)>,
    /// The same for the values that an optional write stores: by the first invocation of one, and by value.
    awaited: BTreeSet<(u32, u32, u32)>,
    /// By value, the first invocation of an optional write.
    first_optional: Vec<Option<u32>>,
    /// The remaining optional writes, by value and condition.
    optional: BTreeSet<(u32, Condition, u32)>,
    /// For each operation, the number of required operations that precede it in its process.
    preceding: Vec<usize>,
    held: Vec<u32>,
    /// The operations of the prefix, each with the value that its register held before.
    trail: Vec<(u32, u32)>,
    is_done: Vec<bool>,
    /// Of the remaining operations, the writes by value and invocation, and the required observers by value and completion.
    writers: BTreeSet<(u32, u32, u32)>,
    observers: BTreeSet<(u32, u32, u32)>,
    /// By value, the remaining writes minus the remaining required cas that replace it.
    supply: Vec<i32>,
    /// Zobrist hashing: the fingerprint is the XOR of a code for each operation of the prefix and each held value.
    codes: Vec<u128>,
    pub(super) fingerprint: u128,
    /// The number of required operations in the prefix.
    pub(super) progress: usize,
}

pub(super) fn hash(input: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    input.hash(&mut hasher);
    hasher.finish()
}

impl<'a> State<'a> {
    pub(super) fn new(problem: &'a Problem, slack: u32) -> Self {
        let code = |at: usize| u128::from(hash((at, 0))) << 64 | u128::from(hash((at, 1)));
        let mut state = Self {
            steps: &problem.steps,
            slack,
            programs: vec![(Vec::new(), 0); problem.processes],
            active: BTreeSet::new(),
            readers: BTreeSet::new(),
            awaited: BTreeSet::new(),
            first_optional: vec![None; problem.values],
            optional: BTreeSet::new(),
            preceding: Vec::with_capacity(problem.steps.len()),
            held: (0..problem.keys as u32).collect(),
            trail: Vec::new(),
            is_done: vec![false; problem.steps.len()],
            writers: BTreeSet::new(),
            observers: BTreeSet::new(),
            supply: vec![0; problem.values],
            codes: (0..problem.steps.len() + problem.values).map(code).collect(),
            fingerprint: 0,
            progress: 0,
        };
        for (op, step) in (0..).zip(&problem.steps) {
            let (program, _) = &mut state.programs[step.process as usize];
            state.preceding.push(program.len());
            match (step.end, step.writes) {
                (Some(_), _) => program.push(op),
                (None, Some(value)) => _ = state.first_optional[value as usize].get_or_insert(step.start),
                (None, None) => {}
            }
            state.index(op, true);
        }
        (0..problem.processes as u32).for_each(|process| state.index_next(process, true));
        state
    }

    pub(super) fn is_complete(&self) -> bool {
        self.active.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.trail.len()
    }

    pub(super) fn order(&self) -> Vec<u32> {
        self.trail.iter().map(|(op, _)| *op).collect()
    }

    /// Adds an operation to the remaining ones, or removes it.
    fn index(&mut self, op: u32, remains: bool) {
        let step = self.steps[op as usize];
        let change = if remains { 1 } else { -1 };
        self.is_done[op as usize] = !remains;
        if let Some(value) = step.writes {
            update(&mut self.writers, (value, step.start, op), remains);
            if step.end.is_none() {
                update(&mut self.optional, (value, step.condition, op), remains);
            }
            self.supply[value as usize] += change;
        }
        if let (Condition::Holds(value), Some(end)) = (step.condition, step.end) {
            update(&mut self.observers, (value, end, op), remains);
            self.supply[value as usize] -= change * i32::from(step.writes.is_some());
        }
    }

    /// The next required operation of a process.
    fn next(&self, process: u32) -> Option<u32> {
        let (program, position) = &self.programs[process as usize];
        program.get(*position).copied()
    }

    /// Adds the next operation of a process to the indexes of such operations, or removes it.
    fn index_next(&mut self, process: u32, is_next: bool) {
        let Some(op) = self.next(process) else { return };
        update(&mut self.active, (op, process), is_next);
        let step = self.steps[op as usize];
        match step.condition {
            _ if step.writes.is_some() => {}
            Condition::Holds(value) => {
                update(&mut self.readers, (Wait::Value(value), process), is_next);
                if let Some(start) = self.first_optional[value as usize] {
                    update(&mut self.awaited, (start, value, process), is_next);
                }
            }
            Condition::Always | Condition::Lacks(_) => {
                update(&mut self.readers, (Wait::Key(step.key), process), is_next);
            }
        }
    }

    /// Moves an operation into the prefix or out of it, and stores `value` in its register. Returns the previous value.
    fn toggle(&mut self, op: u32, value: u32) -> u32 {
        let (step, was_done) = (self.steps[op as usize], self.is_done[op as usize]);
        self.index(op, was_done);
        if step.end.is_some() {
            self.index_next(step.process, false);
            let (_, position) = &mut self.programs[step.process as usize];
            (*position, self.progress) = match was_done {
                true => (*position - 1, self.progress - 1),
                false => (*position + 1, self.progress + 1),
            };
            self.index_next(step.process, true);
        }
        let previous = std::mem::replace(&mut self.held[step.key as usize], value);
        let code = |value: u32| self.codes[self.steps.len() + value as usize];
        self.fingerprint ^= self.codes[op as usize] ^ code(previous) ^ code(value);
        previous
    }

    fn push(&mut self, op: u32) -> u32 {
        let step = self.steps[op as usize];
        let previous = self.toggle(op, step.writes.unwrap_or(self.held[step.key as usize]));
        self.trail.push((op, previous));
        previous
    }

    /// Shortens the prefix to this length.
    pub(super) fn truncate(&mut self, length: usize) {
        while self.trail.len() > length {
            let (op, previous) = self.trail.pop().expect("the prefix is not empty");
            self.toggle(op, previous);
        }
    }

    fn is_enabled(&self, step: &Step) -> bool {
        let held = self.held[step.key as usize];
        match step.condition {
            Condition::Always => true,
            Condition::Holds(value) => value == held,
            Condition::Lacks(value) => value != held,
        }
    }

    /// The next operation of each process, as far as it is within the slack, and the latest invocation that is.
    fn heads(&self) -> (Vec<u32>, u32) {
        let (mut heads, mut horizon) = (Vec::new(), UNBOUNDED);
        for (op, _) in &self.active {
            let step = &self.steps[*op as usize];
            if step.start > horizon {
                break;
            }
            horizon = horizon.min(step.end.unwrap_or(UNBOUNDED).saturating_add(self.slack));
            heads.push(*op);
        }
        (heads, horizon)
    }

    /// Appends every read of these processes that is possible. That excludes no solution, because a read changes nothing.
    pub(super) fn push_reads(&mut self, processes: impl IntoIterator<Item = u32>) {
        for process in processes {
            while let Some(op) = self.next(process)
                && self.steps[op as usize].writes.is_none()
                && self.is_enabled(&self.steps[op as usize])
            {
                self.push(op);
            }
        }
    }

    /// Appends a write, and the reads that it enables. Returns `false` if the overwritten value is needed and cannot return.
    pub(super) fn push_write(&mut self, op: u32) -> bool {
        let (step, previous) = (self.steps[op as usize], self.push(op));
        let is_viable = step.writes == Some(previous) || self.can_return(previous);
        if is_viable {
            let waits = [Wait::Value(self.held[step.key as usize]), Wait::Key(step.key)];
            let readers = waits
                .iter()
                .flat_map(|wait| self.readers.range((*wait, 0)..=(*wait, u32::MAX)));
            self.push_reads(Vec::from_iter(
                readers.map(|(_, process)| *process).chain([step.process]),
            ));
        }
        is_viable
    }

    fn first(set: &BTreeSet<(u32, u32, u32)>, value: u32) -> Option<u32> {
        let (found, time, _) = set.range((value, 0, 0)..).next()?;
        (*found == value).then_some(*time)
    }

    /// Whether the remaining writes of a value that its register does not hold may satisfy its remaining observers.
    pub(super) fn can_return(&self, value: u32) -> bool {
        let is_in_time = |end: u32| {
            Self::first(&self.writers, value).is_some_and(|start| start <= end.saturating_add(self.slack))
        };
        self.supply[value as usize] >= 0 && Self::first(&self.observers, value).is_none_or(is_in_time)
    }

    /// The writes that can come next, each with its priority. Lower is more urgent.
    pub(super) fn choices(&self) -> Vec<(u64, u32)> {
        let (heads, horizon) = self.heads();
        let (mut choices, mut needed) = (Vec::new(), Vec::new());
        for op in heads {
            let step = &self.steps[op as usize];
            match step.condition {
                _ if self.is_enabled(step) => choices.push((self.priority(step), op)),
                Condition::Holds(value) => needed.push(value),
                Condition::Always | Condition::Lacks(_) => {}
            }
        }
        // Reads may be stale, so those beyond the horizon count too.
        let after =
            |&&(start, value, _): &&(u32, u32, u32)| self.awaited.range((start, value + 1, 0)..).next();
        let awaited = successors(self.awaited.first(), after).take_while(|(start, ..)| *start <= horizon);
        needed.extend(awaited.map(|(_, value, _)| *value));
        for (wait, _) in self.readers.range((Wait::Key(0), 0)..) {
            let is_of_key = |op: u32| *wait == Wait::Key(self.steps[op as usize].key);
            needed.extend(self.optional.iter().filter(|it| is_of_key(it.2)).map(|it| it.0));
        }
        // An optional write can be delayed until an operation waits for it.
        let mut visited = BTreeSet::new();
        while let Some(value) = needed.pop() {
            if !visited.insert(value) {
                continue;
            }
            for op in self.optional_writes(value, horizon) {
                let step = &self.steps[op as usize];
                match step.condition {
                    _ if self.is_enabled(step) => choices.push((self.priority(step), op)),
                    Condition::Holds(expected) => needed.push(expected),
                    Condition::Always | Condition::Lacks(_) => {}
                }
            }
        }
        choices
    }

    /// The first optional write of a value with each condition that can come next. Equal ones are interchangeable.
    fn optional_writes(&self, value: u32, horizon: u32) -> impl Iterator<Item = u32> {
        let first_from = move |condition, op| self.optional.range((value, condition, op)..).next();
        let conditions = successors(first_from(Condition::Always, 0), move |it| {
            first_from(it.1, u32::MAX)
        });
        conditions
            .take_while(move |it| it.0 == value)
            .filter_map(move |first| {
                let equal = self
                    .optional
                    .range(*first..=(value, first.1, u32::MAX))
                    .map(|it| it.2);
                equal
                    .take_while(|op| self.steps[*op as usize].start <= horizon)
                    .find(|op| {
                        self.programs[self.steps[*op as usize].process as usize].1
                            >= self.preceding[*op as usize]
                    })
            })
    }

    /// A cas comes first, because its chance may not return. Then the earliest deadline of the write or of an observer decides.
    fn priority(&self, step: &Step) -> u64 {
        let observer = step.writes.and_then(|value| Self::first(&self.observers, value));
        let deadline = step.end.into_iter().chain(observer).min().unwrap_or(UNBOUNDED);
        let delay = if step.end.is_none() { OPTIONAL_DELAY } else { 0 };
        (u64::from(step.condition == Condition::Always) << 33) + u64::from(deadline) + delay
    }
}
