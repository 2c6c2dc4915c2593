//! The state of an object after the calls that have left the window. Each state hides itself from the window in its own
//! way: as an initial value, as calls that rebuild it, or by removing its elements from reads.

use std::collections::BTreeSet;

use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::BuiltIn;
use crate::model::lower::ok_result;
use crate::model::rules::Table;
use crate::model::set::{is_addition, is_read};

/// At most this many elements explain why a read lacks part of a set.
const MISSING_MAX: usize = 32;

pub(super) enum Settled {
    Counter(i64),
    Queue(Queue),
    Set(Set),
}

impl Settled {
    /// `None` if the model is not checked in windows.
    pub(super) fn new(model: BuiltIn, initial: Option<&Datum>) -> Option<Self> {
        Some(match (model, initial) {
            (BuiltIn::Counter, _) => Self::Counter(initial.map_or(Some(0), Datum::as_int)?),
            (BuiltIn::Queue | BuiltIn::FifoQueue, None) => Self::Queue(Queue {
                is_fifo: model == BuiltIn::FifoQueue,
                elements: BTreeSet::new(),
                inserted: 0,
            }),
            (BuiltIn::Set, None) => Self::Set(Set::default()),
            _ => return None,
        })
    }

    /// Whether it supports this operation.
    pub(super) fn supports(&self, call: &Call) -> bool {
        call.key.is_none()
            && match self {
                Self::Counter(_) => {
                    &*call.f == "read" || &*call.f == "add" && call.argument.as_int().is_some()
                }
                Self::Queue(_) => matches!(&*call.f, "enqueue" | "dequeue"),
                Self::Set(_) => is_read(&call.f) || is_addition(&call.f),
            }
    }

    pub(super) fn initial(&self) -> Option<Datum> {
        match self {
            Self::Counter(count) => Some(Datum::Int(*count)),
            Self::Queue(_) | Self::Set(_) => None,
        }
    }

    /// The calls that precede the window. The first one keeps the checker from treating each element as an object.
    pub(super) fn preamble(&self) -> Vec<Call> {
        match self {
            Self::Counter(_) => Vec::new(),
            Self::Set(_) => vec![Call::sequential(0, "read", Datum::Nil)],
            Self::Queue(queue) => {
                let enqueues = (1..).zip(queue.elements());
                let enqueues = enqueues.map(|(at, element)| Call::sequential(at, "enqueue", element.clone()));
                [Call::sequential(0, "dequeue", Datum::Nil)]
                    .into_iter()
                    .chain(enqueues)
                    .collect()
            }
        }
    }

    /// The length of the part of `prefix` whose order later responses are unlikely to contradict.
    pub(super) fn decided(&self, prefix: &[&Call]) -> usize {
        let undecided = match self {
            // Only their removal shows the order of concurrent insertions.
            Self::Queue(queue) if queue.is_fifo => {
                let removes = |call: &Call| &*call.f == "dequeue" && ok_result(call) != Some(&Datum::Nil);
                let removed = prefix.iter().filter(|call| removes(call)).count();
                let mut enqueues = (0..prefix.len()).filter(|at| &*prefix[*at].f == "enqueue");
                enqueues.nth(removed.saturating_sub(queue.elements.len()))
            }
            // Only a read shows that an indeterminate addition has taken effect.
            Self::Set(_) => {
                let last_read = prefix.iter().rposition(|call| is_read(&call.f)).unwrap_or(0);
                (last_read..prefix.len()).find(|at| prefix[*at].outcome != Outcome::Ok)
            }
            Self::Counter(_) | Self::Queue(_) => None,
        };
        undecided.unwrap_or(prefix.len())
    }
}

pub(super) struct Queue {
    is_fifo: bool,
    /// Each element with its rank among all insertions, or 0 if the order does not matter.
    elements: BTreeSet<(u64, Datum)>,
    inserted: u64,
}

impl Queue {
    pub(super) fn elements(&self) -> impl Iterator<Item = &Datum> {
        self.elements.iter().map(|(_, element)| element)
    }

    /// Applies calls in this order, and returns those that stay in the window. `None` if an element is repeated.
    pub(super) fn apply(&mut self, calls: Vec<(u32, Call)>) -> Option<Vec<(u32, Call)>> {
        // What these removed from an unordered queue is known only once it is empty. Until then, they need not have
        // taken effect.
        let mut indeterminate = Vec::new();
        for (at, call) in calls {
            match (&*call.f, ok_result(&call)) {
                ("enqueue", _) => {
                    self.inserted += u64::from(self.is_fifo);
                    self.elements
                        .insert((self.inserted, call.argument))
                        .then_some(())?;
                }
                (_, Some(Datum::Nil)) => {
                    self.elements.clear();
                    indeterminate.clear();
                }
                _ if self.is_fifo => _ = self.elements.pop_first()?,
                (_, Some(element)) => self.elements.remove(&(0, element.clone())).then_some(())?,
                (_, None) => indeterminate.push((at, call)),
            }
        }
        Some(indeterminate)
    }
}

#[derive(Default)]
pub(super) struct Set {
    /// For each element, the value of `reads` when a read last returned it, plus 1.
    elements: Table<(), u32>,
    size: usize,
    reads: u32,
}

impl Set {
    /// Returns whether the element is new.
    pub(super) fn insert(&mut self, element: &Datum) -> bool {
        let stamp = self.elements.entry((), element);
        let is_new = *stamp == 0;
        *stamp = 1;
        self.size += usize::from(is_new);
        is_new
    }

    /// Removes one occurrence of each of its elements from a read.
    ///
    /// # Errors
    /// Some of the elements that the read lacks.
    pub(super) fn remove_from(&mut self, read: &mut Call) -> Result<(), Vec<Datum>> {
        self.reads += 1;
        let (stamp, mut removed) = (self.reads + 1, 0);
        if let Some(Datum::Vector(elements)) = &mut read.answer {
            elements.retain(|element| {
                let is_removed = (1..stamp).contains(&self.elements.get((), element));
                if is_removed {
                    *self.elements.entry((), element) = stamp;
                    removed += 1;
                }
                !is_removed
            });
            elements.shrink_to_fit();
        }
        if removed == self.size {
            return Ok(());
        }
        let missing = self.elements.iter().filter(|(.., seen)| **seen != stamp);
        Err(missing.map(|(_, element, _)| element).take(MISSING_MAX).collect())
    }
}
