//! Adapts a [`Model`] to the frontier search: states and operations are interned, and steps are memoized.

use std::cell::{Cell, RefCell};
use std::hash::Hash;
use std::rc::Rc;

use rustc_hash::FxHashMap;

use super::Model;
use crate::frontier;

/// Numbers values in order of first occurrence.
struct Numbers<T> {
    numbers: FxHashMap<T, u32>,
    items: Vec<T>,
}

impl<T: Clone + Eq + Hash> Numbers<T> {
    fn new() -> Self {
        Self {
            numbers: FxHashMap::default(),
            items: Vec::new(),
        }
    }

    fn number(&mut self, item: T) -> u32 {
        *self.numbers.entry(item).or_insert_with_key(|item| {
            self.items.push(item.clone());
            u32::try_from(self.items.len() - 1).expect("the memory budget ends a search long before")
        })
    }
}

/// A model with interned states and operations.
pub(super) struct Interned<'a, M: Model> {
    model: &'a M,
    ops: Vec<&'a M::Op>,
    states: RefCell<Numbers<Rc<M::State>>>,
    bytes: Cell<usize>,
}

/// The memory overhead of an entry, including the table's spare capacity.
const ENTRY_BYTES: usize = 48;

impl<'a, M: Model> Interned<'a, M> {
    /// The model, and for each of `ops` its number.
    pub(super) fn new(model: &'a M, ops: impl Iterator<Item = &'a M::Op>) -> (Self, Vec<u32>) {
        let mut known = Numbers::new();
        let numbers = ops.map(|op| known.number(op)).collect();
        let interned = Self {
            model,
            ops: known.items,
            states: RefCell::new(Numbers::new()),
            bytes: Cell::new(0),
        };
        interned.number(model.initial());
        (interned, numbers)
    }

    fn number(&self, state: M::State) -> u32 {
        let states = &mut *self.states.borrow_mut();
        let count = states.items.len();
        let number = states.number(Rc::new(state));
        if let Some(new) = states.items.get(count) {
            self.bytes
                .update(|bytes| bytes + self.model.state_bytes(new) + 2 * ENTRY_BYTES);
        }
        number
    }

    /// The state of that number.
    pub(super) fn state(&self, number: u32) -> M::State {
        M::State::clone(&self.states.borrow().items[number as usize])
    }

    /// The model as the search sees it.
    pub(super) fn machine(&self) -> Machine<'_> {
        let flags = |is: fn(&M, &M::Op) -> bool| self.ops.iter().map(|op| is(self.model, op)).collect();
        Machine {
            source: self,
            commutes: self.model.commutes(),
            pure: flags(M::is_pure),
            blind: flags(M::is_blind),
            overwrites: flags(M::overwrites),
            sink: self.model.sink().map(|sink| self.number(sink)),
            steps: RefCell::default(),
            successors: RefCell::default(),
            approached: RefCell::default(),
        }
    }
}

/// Computes the steps that a [`Machine`] has not memoized.
trait Source {
    fn successors(&self, state: u32, op: u32) -> Vec<u32>;
    fn may_reach(&self, state: u32, op: u32) -> bool;
    fn may_help(&self, state: u32, op: u32, other: u32) -> bool;
    fn approaches(&self, state: u32, op: u32) -> bool;
    fn bytes(&self) -> usize;
}

impl<M: Model> Source for Interned<'_, M> {
    fn successors(&self, state: u32, op: u32) -> Vec<u32> {
        let before = Rc::clone(&self.states.borrow().items[state as usize]);
        let number = |after: M::State| {
            if after == *before {
                state
            } else {
                self.number(after)
            }
        };
        self.model
            .step(&before, self.ops[op as usize])
            .into_iter()
            .map(number)
            .collect()
    }

    fn may_reach(&self, state: u32, op: u32) -> bool {
        self.model
            .may_reach(&self.states.borrow().items[state as usize], self.ops[op as usize])
    }

    fn may_help(&self, state: u32, op: u32, other: u32) -> bool {
        let state = &self.states.borrow().items[state as usize];
        (self.model).may_help(state, self.ops[op as usize], self.ops[other as usize])
    }

    fn approaches(&self, state: u32, op: u32) -> bool {
        self.model
            .approaches(&self.states.borrow().items[state as usize], self.ops[op as usize])
            == Some(true)
    }

    fn bytes(&self) -> usize {
        self.bytes.get()
    }
}

/// Numbered states, and the steps between them that were taken so far. One type for all models, so that the search is
/// compiled for it once.
pub(super) struct Machine<'a> {
    source: &'a dyn Source,
    commutes: bool,
    pure: Vec<bool>,
    blind: Vec<bool>,
    overwrites: Vec<bool>,
    sink: Option<u32>,
    /// Per state and op where its successors begin, and how many they are.
    steps: RefCell<FxHashMap<(u32, u32), (u32, u32)>>,
    successors: RefCell<Vec<u32>>,
    approached: RefCell<FxHashMap<(u32, u32), bool>>,
}

impl Machine<'_> {
    fn take_step(&self, state: u32, op: u32) -> (u32, u32) {
        let after = self.source.successors(state, op);
        let mut successors = self.successors.borrow_mut();
        let first = u32::try_from(successors.len()).expect("the memory budget ends a search long before");
        let step = (first, after.len() as u32);
        successors.extend(after);
        self.steps.borrow_mut().insert((state, op), step);
        step
    }
}

impl frontier::Model for Machine<'_> {
    type Op = u32;

    fn initial(&self) -> u32 {
        0
    }

    fn each_step(&self, state: u32, op: u32, mut each: impl FnMut(u32)) {
        // Nothing is borrowed while `each` runs: it may take further steps.
        let known = self.steps.borrow().get(&(state, op)).copied();
        let (first, count) = known.unwrap_or_else(|| self.take_step(state, op));
        for at in first..first + count {
            let after = self.successors.borrow()[at as usize];
            each(after);
        }
    }

    fn is_pure(&self, op: u32) -> bool {
        self.pure[op as usize]
    }

    fn is_blind(&self, op: u32) -> bool {
        self.blind[op as usize]
    }

    fn overwrites(&self, op: u32) -> bool {
        self.overwrites[op as usize]
    }

    fn sink(&self) -> Option<u32> {
        self.sink
    }

    fn commutes(&self) -> bool {
        self.commutes
    }

    fn may_reach(&self, state: u32, op: u32) -> bool {
        self.source.may_reach(state, op)
    }

    fn may_help(&self, state: u32, op: u32, other: u32) -> bool {
        self.source.may_help(state, op, other)
    }

    fn approaches(&self, state: u32, op: u32) -> bool {
        let mut known = self.approached.borrow_mut();
        *known
            .entry((state, op))
            .or_insert_with(|| self.source.approaches(state, op))
    }

    fn bytes(&self) -> usize {
        self.source.bytes() + ENTRY_BYTES * (self.steps.borrow().len() + self.approached.borrow().len())
    }
}
