//! The atomicity and isolation of operations with several steps. Polls return only committed messages.
//!
//! Kafka interleaves the sends of concurrent transactions, so cycles with write-write dependencies are allowed, as in Jepsen.

use rustc_hash::FxHashMap;

use super::log::{Logs, Message};
use super::{RuleInput, Step, who};
use crate::call::Call;
use crate::history::Outcome;
use crate::model::rules::{Example, Findings, Source, Stop};

/// The memory of a call or a dependency in the graph.
const BYTES_PER_ENTRY: usize = 64;
/// A reason names at most this many dependencies.
const STEPS_SHOWN: usize = 6;

/// Which operations polled the messages of which.
#[derive(Default)]
pub(super) struct Dependencies {
    /// For each indeterminate call, the end and the position of the first successful poll of one of its messages.
    proofs: FxHashMap<u32, (Option<u64>, u32)>,
    /// A cycle needs a call that both polls and sends. Without one, the fields below stay empty.
    has_graph: bool,
    /// For each call, its interval, and the other calls that polled one of its messages.
    intervals: Vec<(u64, Option<u64>)>,
    readers: Vec<Vec<u32>>,
    edges: usize,
}

impl Dependencies {
    pub(super) fn new(has_graph: bool) -> Self {
        Self {
            has_graph,
            ..Self::default()
        }
    }

    pub(super) fn bytes(&self) -> usize {
        (self.proofs.len() + self.readers.len() + self.edges) * BYTES_PER_ENTRY
    }

    fn grow(&mut self, at: u32) {
        let length = self.readers.len().max(at as usize + 1);
        self.readers.resize(length, Vec::new());
        self.intervals.resize(length, (0, None));
    }

    pub(super) fn note_call(&mut self, at: u32, call: &Call) {
        if self.has_graph {
            self.grow(at);
            self.intervals[at as usize] = (call.invoked_ns, call.end_ns());
        }
    }

    pub(super) fn note_poll(&mut self, at: u32, poll: &Call, message: &Message) {
        // A message that was sent twice identifies no sender.
        let sender = message
            .sender
            .get()
            .filter(|sender| message.sends == 1 && *sender != at);
        let Some(sender) = sender.filter(|_| poll.outcome != Outcome::Fail) else {
            return;
        };
        if poll.outcome == Outcome::Ok && message.acknowledged.get().is_none() {
            let proof = self.proofs.entry(sender).or_insert((poll.end_ns(), at));
            *proof = (poll.end_ns(), at).min(*proof);
        }
        if self.has_graph {
            self.grow(sender);
            if self.readers[sender as usize].last() != Some(&at) {
                self.readers[sender as usize].push(at);
                self.edges += 1;
            }
        }
    }

    /// The poll that proves that all of an indeterminate call took effect, and its end.
    pub(super) fn proof_of_commit(&self, at: u32) -> Option<(u32, Option<u64>)> {
        self.proofs.get(&at).map(|(end_ns, poll)| (*poll, *end_ns))
    }

    /// Finds circular information flow (G1c): a transaction commits after those that it polled, and before it returns.
    pub(super) fn find_cycles(
        &self,
        input: &RuleInput<'_, impl Source>,
        findings: &mut Findings,
    ) -> Result<(), Stop> {
        let (calls, count) = (input.calls, self.readers.len());
        let mut waiting = vec![0_u32; count];
        self.readers
            .iter()
            .flatten()
            .for_each(|reader| waiting[*reader as usize] += 1);
        let mut free: Vec<u32> = (0..count as u32)
            .filter(|at| waiting[*at as usize] == 0)
            .collect();
        // For each call, the earliest time of its commit, and the sender that it has this bound from.
        let mut bounds: Vec<(u64, Option<u32>)> = self
            .intervals
            .iter()
            .map(|(start_ns, _)| (*start_ns, None))
            .collect();
        while let Some(sender) = free.pop() {
            let (earliest_ns, source) = bounds[sender as usize];
            // Without a call in between, this is a message that was polled before it was sent, which has its own kind.
            if self.intervals[sender as usize]
                .1
                .is_some_and(|end| end < earliest_ns)
                && source.is_some_and(|source| bounds[source as usize].1.is_some())
            {
                findings.found("G1c", || {
                    let chain: Vec<u32> =
                        std::iter::successors(Some(sender), |at| bounds[*at as usize].1).collect();
                    let reason = format!(
                        "{}, which began only after the first had returned",
                        describe(calls, &chain)
                    );
                    Example {
                        culprit: sender,
                        ..Example::new(chain, reason)
                    }
                });
            }
            for reader in &self.readers[sender as usize] {
                input.budget.spend(0)?;
                if earliest_ns > bounds[*reader as usize].0 {
                    bounds[*reader as usize] = (earliest_ns, Some(sender));
                }
                waiting[*reader as usize] -= 1;
                free.extend((waiting[*reader as usize] == 0).then_some(*reader));
            }
        }
        // Each call that is left polled another one that is left, so following these ends in a cycle.
        let mut source = vec![None; count];
        for (sender, readers) in (0..)
            .zip(&self.readers)
            .filter(|(at, _)| waiting[*at as usize] > 0)
        {
            readers
                .iter()
                .for_each(|reader| _ = source[*reader as usize].get_or_insert(sender));
        }
        let back = |at: &u32| source[*at as usize];
        let left = source.iter().flatten().next().copied();
        if let Some(first) = std::iter::successors(left, back).nth(count) {
            let others = std::iter::successors(back(&first), back).take_while(|at| *at != first);
            let cycle: Vec<u32> = [first].into_iter().chain(others).chain([first]).collect();
            let reason = format!(
                "{}, so none of them can have committed first",
                describe(calls, &cycle)
            );
            findings.found("G1c", || Example::new(cycle, reason));
        }
        Ok(())
    }
}

/// Finds sends of one call that polls returned in the wrong order. [`super::sends`] checks the offsets that the call
/// itself reports.
pub(super) fn find_reordered_sends(
    (at, call): (u32, &Call),
    steps: &[Step<'_>],
    logs: &Logs,
    findings: &mut Findings,
) {
    if steps.len() < 2 || call.outcome == Outcome::Fail {
        return;
    }
    let mut latest = FxHashMap::default();
    for step in steps {
        let is_reported = matches!(step, Step::Send { offset: Some(_), .. });
        if let Some((later, message)) = logs.sent_by(step).filter(|(_, message)| message.sends == 1)
            && let Some(offset) = message.offset()
            && let Some((earlier, before, was_reported)) =
                latest.insert(message.log, (later, offset, is_reported))
            && offset < before
            && !(was_reported && is_reported)
        {
            findings.found("reordered", || {
                let (first, second) = (logs.describe(earlier), logs.describe(later));
                let reason = format!(
                    "{} sent {first} before {second}, but they are at offsets {before} and {offset}",
                    who(call)
                );
                let polls = [earlier, later].map(|number| logs.messages[number as usize].polled.get());
                let shown: Vec<u32> = [at].into_iter().chain(polls.into_iter().flatten()).collect();
                Example::new(shown, reason)
            });
        }
    }
}

/// Describes calls each of which polled a message of the next.
fn describe(calls: &impl Source, chain: &[u32]) -> String {
    let name = |at: &u32| who(&calls.call(*at));
    let names: Vec<String> = match chain {
        [.., last] if chain.len() > STEPS_SHOWN => (chain[..STEPS_SHOWN - 1].iter().map(name))
            .chain(["a chain of further transactions".to_owned(), name(last)])
            .collect(),
        _ => chain.iter().map(name).collect(),
    };
    format!(
        "circular information flow: {} polled a message of {}",
        names[0],
        names[1..].join(", which polled one of ")
    )
}
