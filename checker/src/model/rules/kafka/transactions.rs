//! The atomicity and isolation of operations with several steps. Polls return only committed messages.
//!
//! Kafka interleaves the sends of concurrent transactions, so cycles with write-write dependencies are allowed, as in Jepsen.

use rustc_hash::FxHashMap;

use super::log::Logs;
use super::{Step, Whole, who};
use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::rules::{Example, Findings, Stop};

/// The memory of an entry in a table of messages or dependencies.
const BYTES_PER_ENTRY: usize = 64;
/// A reason names at most this many dependencies.
const STEPS_SHOWN: usize = 6;

/// Which operations polled the messages of which.
pub(super) struct Dependencies {
    /// For each call, the other calls that polled one of its messages.
    readers: Vec<Vec<u32>>,
}

impl Dependencies {
    pub(super) fn new(whole: &Whole<'_>, all: &[Vec<Step<'_>>]) -> Result<Self, Stop> {
        let calls = &whole.calls.calls;
        let possible = || {
            (0_u32..)
                .zip(all)
                .filter(|(at, _)| calls[*at as usize].outcome != Outcome::Fail)
        };
        // A message that was sent twice identifies no sender.
        let mut senders: FxHashMap<(&Datum, &Datum), Option<u32>> = FxHashMap::default();
        for (at, step) in possible().flat_map(|(at, steps)| steps.iter().map(move |step| (at, step))) {
            whole.budget.spend(senders.len() * BYTES_PER_ENTRY)?;
            if let Step::Send { log, message, .. } = step {
                senders
                    .entry((log, message))
                    .and_modify(|sender| *sender = None)
                    .or_insert(Some(at));
            }
        }
        let (mut readers, mut entries) = (vec![Vec::new(); calls.len()], senders.len());
        for (at, step) in possible().flat_map(|(at, steps)| steps.iter().map(move |step| (at, step))) {
            let Step::Poll(Some(logs)) = step else { continue };
            for (log, (_, message)) in logs
                .iter()
                .flat_map(|log| log.messages.iter().map(move |it| (&*log.log, it)))
            {
                whole.budget.spend(entries * BYTES_PER_ENTRY)?;
                if let Some(Some(sender)) = senders.get(&(log, *message))
                    && *sender != at
                    && readers[*sender as usize].last() != Some(&at)
                {
                    readers[*sender as usize].push(at);
                    entries += 1;
                }
            }
        }
        Ok(Self { readers })
    }

    /// The first successful poll of a message of this call, which proves that all of the call took effect.
    pub(super) fn proof_of_commit(&self, calls: &[Call], at: u32) -> Option<u32> {
        let readers = self.readers[at as usize].iter().copied();
        readers
            .filter(|reader| calls[*reader as usize].outcome == Outcome::Ok)
            .min_by_key(|reader| calls[*reader as usize].end_ns())
    }

    /// Finds circular information flow (G1c): a transaction commits after those that it polled, and before it returns.
    pub(super) fn find_cycles(&self, whole: &Whole<'_>, findings: &mut Findings) -> Result<(), Stop> {
        let calls = &whole.calls.calls;
        let mut waiting = vec![0_u32; calls.len()];
        self.readers
            .iter()
            .flatten()
            .for_each(|reader| waiting[*reader as usize] += 1);
        let mut free: Vec<u32> = (0..calls.len() as u32)
            .filter(|at| waiting[*at as usize] == 0)
            .collect();
        // For each call, the earliest time of its commit, and the sender that it has this bound from.
        let mut bounds: Vec<(u64, Option<u32>)> = calls.iter().map(|call| (call.invoked_ns, None)).collect();
        while let Some(sender) = free.pop() {
            let (earliest_ns, source) = bounds[sender as usize];
            // Without a call in between, this is a message that was polled before it was sent, which has its own kind.
            if calls[sender as usize]
                .end_ns()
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
                whole.budget.spend(0)?;
                if earliest_ns > bounds[*reader as usize].0 {
                    bounds[*reader as usize] = (earliest_ns, Some(sender));
                }
                waiting[*reader as usize] -= 1;
                free.extend((waiting[*reader as usize] == 0).then_some(*reader));
            }
        }
        // Each call that is left polled another one that is left, so following these ends in a cycle.
        let mut source = vec![None; calls.len()];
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
        if let Some(first) = std::iter::successors(left, back).nth(calls.len()) {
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

/// Finds sends of one call that polls returned in the wrong order. [`Logs::sent`] checks the offsets that the call itself reports.
pub(super) fn find_reordered_sends<'a>(
    whole: &Whole<'_>,
    all: &[Vec<Step<'a>>],
    logs: &Logs<'a>,
    findings: &mut Findings,
) -> Result<(), Stop> {
    for (at, (call, steps)) in (0..).zip(whole.calls.calls.iter().zip(all)) {
        whole.budget.spend(0)?;
        let mut latest = FxHashMap::default();
        for step in steps
            .iter()
            .filter(|_| steps.len() > 1 && call.outcome != Outcome::Fail)
        {
            let Step::Send {
                log,
                message,
                offset: reported,
            } = step
            else {
                continue;
            };
            let sent_once = logs.find(log, message).filter(|message| message.sends == 1);
            let Some((later, offset)) = sent_once.and_then(|it| Some((it, it.offset?))) else {
                continue;
            };
            if let Some((earlier, before, was_reported)) =
                latest.insert(later.log, (later, offset, reported.is_some()))
                && offset < before
                && !(was_reported && reported.is_some())
            {
                findings.found("reordered", || {
                    let (first, second) = (logs.describe(earlier), logs.describe(later));
                    let reason = format!(
                        "{} sent {first} before {second}, but they are at offsets {before} and {offset}",
                        who(call)
                    );
                    let ops: Vec<u32> = [Some(at), earlier.polled, later.polled]
                        .into_iter()
                        .flatten()
                        .collect();
                    Example::new(ops, reason)
                });
            }
        }
    }
    Ok(())
}

/// Describes calls each of which polled a message of the next.
fn describe(calls: &[Call], chain: &[u32]) -> String {
    let mut names: Vec<String> = chain.iter().map(|at| who(&calls[*at as usize])).collect();
    if names.len() > STEPS_SHOWN {
        names.splice(
            STEPS_SHOWN - 1..chain.len() - 1,
            ["a chain of further transactions".to_owned()],
        );
    }
    format!(
        "circular information flow: {} polled a message of {}",
        names[0],
        names[1..].join(", which polled one of ")
    )
}
