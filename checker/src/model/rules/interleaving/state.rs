//! A prefix of an interleaving, and the operations that can extend it.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

/// What an operation requires of its register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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

pub(super) struct State<'a> {
    steps: &'a [Step],
    /// A write may be invoked this long after the completion of an operation that follows it.
    slack: u32,
    /// The required operations of each process, and how many of them are in the prefix.
    programs: Vec<(Vec<u32>, usize)>,
    /// The processes that have required operations left, by the invocation of the next one.
    active: BTreeSet<(u32, u32)>,
    /// By value, its optional writes, each with the number of required operations that precede it in its process.
    optional: Vec<Vec<(u32, usize)>>,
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
            optional: vec![Vec::new(); problem.values],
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
            match (step.end, step.writes) {
                (Some(_), _) => {
                    state
                        .active
                        .extend(program.is_empty().then_some((op, step.process)));
                    program.push(op);
                }
                (None, Some(value)) => state.optional[value as usize].push((op, program.len())),
                (None, None) => {}
            }
            state.index(op, true);
        }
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
        let update = |set: &mut BTreeSet<_>, entry| {
            _ = if remains {
                set.insert(entry)
            } else {
                set.remove(&entry)
            }
        };
        let change = if remains { 1 } else { -1 };
        self.is_done[op as usize] = !remains;
        if let Some(value) = step.writes {
            update(&mut self.writers, (value, step.start, op));
            self.supply[value as usize] += change;
        }
        if let (Condition::Holds(value), Some(end)) = (step.condition, step.end) {
            update(&mut self.observers, (value, end, op));
            self.supply[value as usize] -= change * i32::from(step.writes.is_some());
        }
    }

    /// Moves an operation into the prefix or out of it, and stores `value` in its register. Returns the previous value.
    fn toggle(&mut self, op: u32, value: u32) -> u32 {
        let (step, was_done) = (self.steps[op as usize], self.is_done[op as usize]);
        self.index(op, was_done);
        if step.end.is_some() {
            let (program, position) = &mut self.programs[step.process as usize];
            if let Some(next) = program.get(*position) {
                self.active.remove(&(*next, step.process));
            }
            (*position, self.progress) = match was_done {
                true => (*position - 1, self.progress - 1),
                false => (*position + 1, self.progress + 1),
            };
            self.active
                .extend(program.get(*position).map(|next| (*next, step.process)));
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
            // Reads may be stale, so those beyond the horizon count too.
            if step.start <= horizon || step.writes.is_none() {
                horizon = horizon.min(step.end.unwrap_or(UNBOUNDED).saturating_add(self.slack));
                heads.push(*op);
            }
        }
        (heads, horizon)
    }

    /// Appends every read that is possible. That excludes no solution, because a read changes nothing.
    pub(super) fn push_reads(&mut self) {
        let processes: Vec<u32> = self.active.iter().map(|(_, process)| *process).collect();
        for process in processes {
            while let (program, position) = &self.programs[process as usize]
                && let Some(op) = program.get(*position).copied()
                && self.steps[op as usize].writes.is_none()
                && self.is_enabled(&self.steps[op as usize])
            {
                self.push(op);
            }
        }
    }

    /// Appends a write, and the reads that it enables. Returns `false` if the overwritten value is needed and cannot return.
    pub(super) fn push_write(&mut self, op: u32) -> bool {
        let previous = self.push(op);
        let is_viable = self.steps[op as usize].writes == Some(previous) || self.can_return(previous);
        if is_viable {
            self.push_reads();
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
        let (mut choices, mut wanted) = (Vec::new(), Vec::new());
        for op in heads {
            let step = &self.steps[op as usize];
            match step.condition {
                _ if self.is_enabled(step) => choices.push((self.priority(step), op)),
                Condition::Holds(value) => wanted.push(value),
                Condition::Always | Condition::Lacks(_) => {
                    let optional = self.optional.iter().filter_map(|writes| writes.first());
                    let optional = optional.map(|(op, _)| &self.steps[*op as usize]);
                    wanted.extend(
                        optional
                            .filter(|other| other.key == step.key)
                            .filter_map(|other| other.writes),
                    );
                }
            }
        }
        // An optional write can be delayed until an operation waits for it, and equal ones are interchangeable.
        let mut visited = BTreeSet::new();
        while let Some(value) = wanted.pop() {
            if !visited.insert(value) {
                continue;
            }
            let mut conditions = Vec::new();
            for (op, preceding) in &self.optional[value as usize] {
                let step = &self.steps[*op as usize];
                if step.start > horizon {
                    break;
                }
                let is_due = self.programs[step.process as usize].1 >= *preceding;
                if self.is_done[*op as usize] || !is_due || conditions.contains(&step.condition) {
                    continue;
                }
                conditions.push(step.condition);
                match step.condition {
                    _ if self.is_enabled(step) => choices.push((self.priority(step), *op)),
                    Condition::Holds(expected) => wanted.push(expected),
                    Condition::Always | Condition::Lacks(_) => {}
                }
            }
        }
        choices
    }

    /// A cas comes first, because its chance may not return. Then the earliest deadline of the write or of an observer decides.
    fn priority(&self, step: &Step) -> u64 {
        let observer = step.writes.and_then(|value| Self::first(&self.observers, value));
        let deadline = step.end.into_iter().chain(observer).min().unwrap_or(UNBOUNDED);
        let delay = if step.end.is_none() { OPTIONAL_DELAY } else { 0 };
        (u64::from(step.condition == Condition::Always) << 33) + u64::from(deadline) + delay
    }
}
