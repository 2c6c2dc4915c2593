//! Proves a long history of a counter or a queue linearizable, a window at a time.
//!
//! The checker finds a linearization of the window, in which operations in flight have an unknown outcome. A prefix of
//! that order is then applied to the state and forgotten. These prefixes together are a linearization of the history,
//! so a pass is always right. A window without one proves nothing, because an earlier prefix may have been a bad
//! choice, but it selects the excerpt that is checked next.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::model::{BuiltIn, CallVerdict, check_calls};

use super::eventual::element;
use super::lines::Entry;
use super::screen::{Kept, Screen, Suspects};
use crate::check::JudgeOptions;

const WINDOW_OPS: usize = if cfg!(test) { 12 } else { 4096 };
/// Beyond this number, the oldest operations of unknown outcome are assumed to have had no effect.
const UNKNOWN_OPS_MAX: usize = 16_384;

pub(super) struct Windows {
    model: BuiltIn,
    limits: JudgeOptions,
    /// The operations that have not been applied, by index.
    window: BTreeMap<u32, Call>,
    check_at: usize,
    count: i64,
    /// The content of a queue. Each element has its position among all insertions, or 0 if the order does not matter.
    elements: BTreeSet<(u64, Datum)>,
    inserted: u64,
    /// The period of the window that has no linearization.
    failed_ns: (u64, u64),
}

impl Windows {
    pub(super) fn new(model: BuiltIn, limits: &JudgeOptions) -> Self {
        Self {
            model,
            limits: limits.clone(),
            window: BTreeMap::new(),
            check_at: WINDOW_OPS,
            count: 0,
            elements: BTreeSet::new(),
            inserted: 0,
            failed_ns: (0, 0),
        }
    }

    /// Sequential operations that build the state of a queue. The first one also makes the checker treat it as a single object.
    fn preamble(&self) -> Vec<Call> {
        let call = |(at, element): (u64, Option<&Datum>)| Call {
            process: Datum::Int(-1),
            f: if element.is_some() { "enqueue" } else { "dequeue" }.into(),
            key: None,
            argument: element.cloned().unwrap_or(Datum::Nil),
            answer: Some(element.cloned().unwrap_or(Datum::Nil)),
            outcome: Outcome::Ok,
            invoked_ns: 2 * at,
            completed_ns: Some(2 * at + 1),
            error: None,
            events: (2 * at, Some(2 * at + 1)),
        };
        let steps = [None]
            .into_iter()
            .chain(self.elements.iter().map(|(_, element)| Some(element)));
        let steps = steps.filter(|_| self.model != BuiltIn::Counter);
        (0..).zip(steps).map(call).collect()
    }

    /// The indices of the window's operations in the order of a linearization.
    fn linearize(&self) -> Option<Vec<u32>> {
        let mut calls = self.preamble();
        let (skipped, shift) = (calls.len(), 2 * calls.len() as u64);
        calls.extend(self.window.values().map(|call| Call {
            invoked_ns: call.invoked_ns + shift,
            completed_ns: call.completed_ns.map(|ns| ns + shift),
            events: (call.events.0 + shift, call.events.1.map(|end| end + shift)),
            ..call.clone()
        }));
        let calls = Calls {
            calls,
            has_times: true,
            initial: (self.model == BuiltIn::Counter).then_some(Datum::Int(self.count)),
            ..Calls::default()
        };
        let limits = self.limits.renewed().for_part(4).limits();
        let CallVerdict::Valid(orders) = check_calls(&calls, self.model, &limits).ok()?.verdict else {
            return None;
        };
        let indices: Vec<u32> = self.window.keys().copied().collect();
        let order = orders.iter().flatten();
        let order = order.filter_map(|at| Some(indices[(*at as usize).checked_sub(skipped)?]));
        (orders.len() <= 1).then(|| order.collect())
    }

    /// The length of the prefix of `order` that later responses are unlikely to contradict.
    fn settled(&self, order: &[u32]) -> usize {
        let in_flight = self.window.values().find(|call| call.completed_ns.is_none());
        let recent = self.window.values().rev().nth(WINDOW_OPS / 4);
        let horizon_ns = in_flight
            .into_iter()
            .chain(recent)
            .map(|call| call.invoked_ns)
            .min();
        let calls = || order.iter().map(|index| &self.window[index]);
        let mut length = calls()
            .take_while(|call| call.completed_ns.is_some() && call.completed_ns < horizon_ns)
            .count();
        if self.model == BuiltIn::FifoQueue {
            // Only their removal shows the order of concurrent insertions.
            let removed = calls().take(length).filter(|call| removes(call)).count();
            let mut inserted = (0..length).zip(calls()).filter(|(_, call)| &*call.f == "enqueue");
            length = (inserted.nth(removed.saturating_sub(self.elements.len()))).map_or(length, |(at, _)| at);
        }
        let is_ok = |index: &u32| self.window[index].outcome == Outcome::Ok;
        order[..length].iter().rposition(is_ok).map_or(0, |at| at + 1)
    }

    fn apply(&mut self, order: &[u32]) -> Option<()> {
        // What these removed from an unordered queue is known only once it is empty. Until then, they need not have happened.
        let mut blind = Vec::new();
        for index in order {
            let call = self.window.remove(index)?;
            match (&*call.f, &call.answer) {
                ("read", _) => {}
                ("add", _) => self.count = self.count.checked_add(call.argument.as_int()?)?,
                ("enqueue", _) => {
                    self.inserted += u64::from(self.model == BuiltIn::FifoQueue);
                    self.elements
                        .insert((self.inserted, call.argument))
                        .then_some(())?;
                }
                ("dequeue", Some(Datum::Nil)) => {
                    self.elements.clear();
                    blind.clear();
                }
                ("dequeue", _) if self.model == BuiltIn::FifoQueue => _ = self.elements.pop_first()?,
                ("dequeue", Some(element)) => self.elements.remove(&(0, element.clone())).then_some(())?,
                ("dequeue", None) => blind.push((*index, call)),
                _ => return None,
            }
        }
        self.window.extend(blind);
        Some(())
    }

    fn advance(&mut self) -> Option<()> {
        let order = self.linearize()?;
        let (settled, rest) = order.split_at(self.settled(&order));
        self.apply(settled)?;
        let needed: BTreeSet<u32> = rest.iter().copied().collect();
        let unknown = self.window.iter().filter(|(index, call)| {
            call.outcome == Outcome::Info && call.completed_ns.is_some() && !needed.contains(index)
        });
        let unknown: Vec<u32> = unknown.map(|(index, _)| *index).collect();
        for index in unknown.iter().rev().skip(UNKNOWN_OPS_MAX) {
            self.window.remove(index);
        }
        // Each check handles at least as many new operations as old ones.
        self.check_at = WINDOW_OPS.max(2 * self.window.len() + self.elements.len());
        Some(())
    }
}

fn removes(call: &Call) -> bool {
    &*call.f == "dequeue" && call.answer != Some(Datum::Nil)
}

impl Screen for Windows {
    fn invoke(&mut self, entry: &Entry) -> Option<()> {
        self.window.insert(entry.index, entry.request());
        Some(())
    }

    fn end(&mut self, entry: &Entry, _: &mut Suspects) -> Option<()> {
        match (entry.outcome(), entry.start.f()) {
            (Outcome::Fail, _) | (Outcome::Info, "read") => _ = self.window.remove(&entry.index),
            _ => _ = self.window.insert(entry.index, entry.call()),
        }
        if self.window.len() >= self.check_at {
            self.advance()?;
        }
        Some(())
    }

    fn finish(&mut self, _: &mut Suspects) -> Option<()> {
        self.linearize().map(drop)
    }

    fn locate(&mut self) -> Option<Suspects> {
        let returned = self.window.values().filter(|call| call.outcome == Outcome::Ok);
        self.failed_ns = (
            returned.clone().next()?.invoked_ns,
            returned.filter_map(Call::end_ns).max()?,
        );
        let values = self.window.values().map(|call| {
            call.answer
                .as_ref()
                .filter(|_| removes(call))
                .unwrap_or(&call.argument)
        });
        let values = values.chain(self.elements.iter().map(|(_, element)| element));
        let mut suspects = Suspects::default();
        suspects.add("window", &values.filter_map(Datum::as_int).collect::<Vec<_>>());
        Some(suspects)
    }

    /// A queue stays linearizable without all operations on some of its elements, and without removals that found it
    /// empty.
    fn excerpt(&self, entry: &Entry, suspects: &Suspects) -> Kept {
        if self.model == BuiltIn::Counter {
            return Kept::of_counter(entry, self.failed_ns);
        }
        Kept::whole_if(match element(entry) {
            Some(element) => suspects.contains(element),
            None if entry.start.f() == "dequeue" && entry.ok().is_some_and(|end| end.value() == "null") => {
                self.window.contains_key(&entry.index)
            }
            None => entry.outcome() != Outcome::Fail,
        })
    }
}
