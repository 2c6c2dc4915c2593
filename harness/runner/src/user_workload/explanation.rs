//! A short counterexample under a model about which nothing is known but its transitions.
//!
//! Removing an update from a history can create a violation, so no small part of it need prove the verdict. The
//! counterexample therefore begins in a state of the longest order that the search found, shortly before the operation that
//! cannot be explained. Of the operations in between, it keeps those without which that one would have another result.

use serde_json::Value;
use splitbrain_checker::codec::json_value;
use splitbrain_checker::model::{Model as _, Stuck};

use super::search::Search;
use crate::output::shortened;
use crate::workload::checker::{Violation, describe};

/// How far back a counterexample may begin: in operations, and in changes of the expected result.
const WINDOW_MAX: usize = 200;
const CHANGES_MAX: usize = 6;
/// How many more operations it shows because they overlap its first.
const CONCURRENT_MAX: usize = 3;
/// The limit on the states that a nondeterministic model may be in after one order.
const STATES_MAX: usize = 1000;

impl Search<'_> {
    pub(super) fn explain(&self, stuck: &Stuck<u32>) -> Violation {
        let (culprit, call) = self.calls[stuck.culprit as usize];
        let mut reason = format!(
            "no linearization explains process {}'s {}",
            call.process,
            describe(call)
        );
        let mut shown = stuck.ops.clone();
        if let Some((last, order)) = stuck.dead.first()
            && let Some(path) = self.path(order, *last)
        {
            let needed = self.start(order, &path, stuck.culprit);
            let start = needed - self.concurrent_before(order, needed);
            // These are kept, so that a race between clients does not look like a sequence of one.
            let fixed = match order.get(needed) {
                Some(first) if start < needed || self.is_repeated_by(*first, stuck.culprit) => {
                    needed - start + 1
                }
                _ => 0,
            };
            let end;
            (shown, end) = self.minimize(path[start], (&order[start..], fixed), *last, stuck.culprit);
            let [first, last] = [path[start], end].map(|state| shortened(&self.display(state)));
            reason += &match start {
                0 => format!(". The model's initial state is {first}"),
                _ => format!(". After {start} earlier operations, the model's state can be {first}"),
            };
            if first != last {
                reason += &format!(". The operations shown lead to {last}");
            }
            let results: Vec<String> = self
                .expected(end, stuck.culprit)
                .iter()
                .map(in_history_notation)
                .collect();
            reason += &match results.is_empty() {
                true => format!(", in which `{}` is impossible", call.f),
                false => format!(", in which the result is {}", shortened(&results.join(" or "))),
            };
        }
        Violation {
            kind: "nonlinearizable",
            reason,
            culprit,
            calls: shown
                .iter()
                .map(|position| self.calls[*position as usize].0)
                .collect(),
        }
    }

    fn after(&self, state: u32, position: u32) -> Vec<u32> {
        self.step(&state, &self.ops[position as usize].op)
    }

    /// The results that the model allows for an operation in a state.
    fn expected(&self, state: u32, position: u32) -> Vec<Value> {
        let outcomes = self.outcomes(state, self.ops[position as usize].op);
        let mut results: Vec<Value> = outcomes.into_iter().map(|(_, result, _)| result).collect();
        results.dedup();
        results
    }

    /// The state before each operation of an order that ends in `last`, and then `last`.
    fn path(&self, order: &[u32], last: u32) -> Option<Vec<u32>> {
        let mut reachable = vec![vec![self.initial()]];
        for position in order {
            let before = reachable.last()?.iter();
            let mut states: Vec<u32> = before.flat_map(|state| self.after(*state, *position)).collect();
            states.sort_unstable();
            states.dedup();
            reachable.push(Some(states).filter(|states| states.len() <= STATES_MAX)?);
        }
        let mut path = vec![last];
        for (position, states) in order.iter().zip(&reachable).rev() {
            let next = *path.last()?;
            path.push(
                *states
                    .iter()
                    .find(|state| self.after(**state, *position).contains(&next))?,
            );
        }
        path.reverse();
        Some(path)
    }

    /// Where in the order the counterexample begins: in the last state that would explain the culprit, or at the last
    /// identical request that had a correct result before the culprit began.
    fn start(&self, order: &[u32], path: &[u32], culprit: u32) -> usize {
        let earliest = order.len().saturating_sub(WINDOW_MAX);
        let (mut changes, mut later) = (0, self.expected(path[order.len()], culprit));
        for start in (earliest..order.len()).rev() {
            let expected = self.expected(path[start], culprit);
            changes += usize::from(expected != later);
            later = expected;
            let is_explained = !self.after(path[start], culprit).is_empty();
            if is_explained
                || changes == CHANGES_MAX
                || changes > 0 && self.is_repeated_by(order[start], culprit)
            {
                return start;
            }
        }
        earliest
    }

    /// How many of the operations just before this place in the order overlap the one there.
    fn concurrent_before(&self, order: &[u32], place: usize) -> usize {
        let call = |position: &u32| self.calls[*position as usize].1;
        let Some(began_ns) = order.get(place).map(|first| call(first).invoked_ns) else {
            return 0;
        };
        let overlaps = |earlier: &&u32| call(earlier).end_ns().is_some_and(|end_ns| end_ns > began_ns);
        order[..place]
            .iter()
            .rev()
            .take(CONCURRENT_MAX)
            .take_while(overlaps)
            .count()
    }

    fn is_repeated_by(&self, earlier: u32, later: u32) -> bool {
        let [earlier, later] = [earlier, later].map(|position| self.calls[position as usize].1);
        (&earlier.f, &earlier.argument) == (&later.f, &later.argument)
            && earlier.end_ns().is_some_and(|end_ns| end_ns < later.invoked_ns)
    }

    /// Removes each operation without which the others are still possible, and the culprit has the same expected result
    /// as in `last`. The first `fixed` ones stay. Returns the rest, and the state after them.
    fn minimize(
        &self,
        first: u32,
        (order, fixed): (&[u32], usize),
        mut last: u32,
        culprit: u32,
    ) -> (Vec<u32>, u32) {
        let (expected, mut kept) = (self.expected(last, culprit), order.to_vec());
        for index in (fixed..order.len()).rev() {
            let mut rest = kept[..index].iter().chain(&kept[index + 1..]);
            let end = rest.try_fold(first, |state, position| {
                self.after(state, *position).first().copied()
            });
            if let Some(end) = end.filter(|end| self.expected(*end, culprit) == expected) {
                kept.remove(index);
                last = end;
            }
        }
        (kept, last)
    }
}

/// A result as the operations of a counterexample show theirs.
fn in_history_notation(result: &Value) -> String {
    let text = result.to_string();
    json_value(&text).map_or(text, |datum| datum.to_string())
}
