//! What the search has learned from its deadlocks.

use smallvec::SmallVec;

use super::waits::State;
use crate::csr::Lists;

/// The choice to execute one event before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Choice {
    pub(super) first: u32,
    pub(super) second: u32,
}

/// Why some events wait.
#[derive(Default)]
pub(super) struct Reasons {
    pub(super) choices: Vec<Choice>,
    /// The events and the nogoods that are involved. They serve only to find the core of a refutation.
    pub(super) nodes: Vec<u32>,
    pub(super) nogoods: Vec<u32>,
}

/// The lengths of the lists of [`Reasons`].
pub(super) type Mark = [usize; 3];

impl Reasons {
    pub(super) fn mark(&self) -> Mark {
        [self.choices.len(), self.nodes.len(), self.nogoods.len()]
    }

    pub(super) fn truncate(&mut self, [choices, nodes, nogoods]: Mark) {
        self.choices.truncate(choices);
        self.nodes.truncate(nodes);
        self.nogoods.truncate(nogoods);
    }

    pub(super) fn keep_from(&mut self, [choices, nodes, nogoods]: Mark) {
        self.choices.drain(..choices);
        self.nodes.drain(..nodes);
        self.nogoods.drain(..nogoods);
    }

    pub(super) fn bytes(&self) -> usize {
        size_of::<Choice>() * self.choices.capacity()
            + size_of::<u32>() * (self.nodes.capacity() + self.nogoods.capacity())
    }
}

/// Sets of choices that no execution combines.
pub(super) struct Nogoods {
    choices: Lists<Choice>,
    /// The events and the earlier nogoods from which each was derived.
    nodes: Lists<u32>,
    premises: Lists<u32>,
    /// For each event, the nogoods in which it comes first in a choice.
    of_node: Vec<SmallVec<u32, 2>>,
}

impl Nogoods {
    pub(super) fn new(nodes: usize) -> Self {
        Self {
            choices: Lists::default(),
            nodes: Lists::default(),
            premises: Lists::default(),
            of_node: vec![SmallVec::new(); nodes],
        }
    }

    /// The nogoods that executing this event may complete, with their numbers, the latest first.
    pub(super) fn of(&self, node: u32) -> impl Iterator<Item = (u32, &[Choice])> {
        let numbers = self.of_node[node as usize].iter().rev();
        numbers.map(|number| (*number, self.choices.of(*number as usize)))
    }

    /// Takes the reasons of a deadlock. Returns the position of the last event that they chose, if there is one.
    pub(super) fn learn(&mut self, reasons: &mut Reasons, state: &State<'_>) -> Option<usize> {
        let number = self.choices.len() as u32;
        for choices in
            take_distinct(&mut reasons.choices, &mut self.choices).chunk_by(|a, b| a.first == b.first)
        {
            self.of_node[choices[0].first as usize].push(number);
        }
        take_distinct(&mut reasons.nodes, &mut self.nodes);
        take_distinct(&mut reasons.nogoods, &mut self.premises);
        let choices = self.choices.of(number as usize).iter();
        choices.map(|choice| state.position(choice.first)).max()
    }

    /// The events from which the last nogood was derived.
    pub(super) fn core(&self) -> Vec<u32> {
        let mut is_used = vec![false; self.nodes.len()];
        let mut nodes = Vec::new();
        for number in (0..self.nodes.len()).rev() {
            if is_used[number] || number + 1 == self.nodes.len() {
                nodes.extend(self.nodes.of(number));
                self.premises
                    .of(number)
                    .iter()
                    .for_each(|it| is_used[*it as usize] = true);
            }
        }
        nodes
    }

    /// The memory, including the spare capacity of the lists.
    pub(super) fn bytes(&self) -> usize {
        let numbers = 3 * self.choices.all().len() + self.nodes.all().len() + self.premises.all().len();
        2 * size_of::<u32>() * (numbers + 3 * self.choices.len())
    }
}

/// Moves the distinct items to a new list, and returns that.
fn take_distinct<'l, T: Ord>(items: &mut Vec<T>, lists: &'l mut Lists<T>) -> &'l [T] {
    items.sort_unstable();
    items.dedup();
    items.drain(..).for_each(|item| lists.push(item));
    lists.close();
    lists.of(lists.len() - 1)
}
