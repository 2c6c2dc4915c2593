//! Screens counters and queues that promise only to lose nothing.

use std::collections::BTreeMap;

use splitbrain_checker::history::Outcome;

use super::lines::Entry;
use super::screen::{Kept, NO_FINAL_READ, Screen, Suspects, slot};

/// A counter. Only the first two increments of unknown outcome, by value, can explain its total.
#[derive(Default)]
pub(super) struct Counter {
    /// Increments by their first line and reads by their last. A read is checked once it is known which earlier increments failed.
    events: BTreeMap<u64, Event>,
    /// The sums of the negative and of the positive increments that were handled and did not fail.
    bounds: (i64, i64),
    acknowledged: i64,
    /// How often each increment had an unknown outcome.
    unknown: BTreeMap<i64, i64>,
    last_add_ns: u64,
    has_final_attempt: bool,
    has_impossible_read: bool,
    /// The start and the result of each final read.
    finals: Vec<(u64, i64)>,
}

enum Event {
    InFlight,
    Added(i64),
    Read(i64),
}

impl Counter {
    fn is_total(&self, total: i64) -> Option<bool> {
        let rest = total.checked_sub(self.acknowledged)?;
        let mut unknown = self.unknown.iter().map(|(delta, count)| (*delta, *count));
        let [(first, firsts), (second, seconds)] = [(); 2].map(|()| unknown.next().unwrap_or((1, 0)));
        let is_multiple =
            |rest: i64| rest.checked_rem(second) == Some(0) && (0..=seconds).contains(&(rest / second));
        Some((0..=firsts).any(|times| rest.checked_sub(times * first).is_some_and(is_multiple)))
    }
}

impl Screen for Counter {
    fn invoke(&mut self, entry: &Entry) -> Option<()> {
        self.has_final_attempt |= entry.start.is_final;
        if entry.start.f() != "read" {
            self.events.insert(entry.start.number, Event::InFlight);
        }
        Some(())
    }

    fn end(&mut self, entry: &Entry, _: &mut Suspects) -> Option<()> {
        if entry.start.f() != "read" {
            let delta = i64::from(entry.start.value().parse::<i16>().ok()?);
            match entry.outcome() {
                Outcome::Ok => self.acknowledged += delta,
                Outcome::Info => *self.unknown.entry(delta).or_default() += 1,
                Outcome::Fail => {}
            }
            let added = if entry.outcome() == Outcome::Fail {
                0
            } else {
                delta
            };
            self.events.insert(entry.start.number, Event::Added(added));
            let last_ns = entry.ok().unwrap_or(&entry.start).time_ns;
            self.last_add_ns = self.last_add_ns.max(last_ns);
        } else if let Some(end) = entry.ok() {
            let value = end.value().parse().ok()?;
            self.events.insert(end.number, Event::Read(value));
            self.finals
                .extend(entry.start.is_final.then_some((entry.start.time_ns, value)));
        }
        while let Some((&line, event)) = self.events.iter().next() {
            let (low, high) = self.bounds;
            match *event {
                Event::InFlight => break,
                Event::Added(delta) => self.bounds = (low + delta.min(0), high + delta.max(0)),
                Event::Read(value) => self.has_impossible_read |= !(low..=high).contains(&value),
            }
            self.events.remove(&line);
        }
        Some(())
    }

    fn finish(&mut self, suspects: &mut Suspects) -> Option<()> {
        if self.finals.is_empty() {
            // If none was even attempted, the checker uses the last read of each process.
            self.has_final_attempt.then_some(())?;
            suspects.doubt = Some(NO_FINAL_READ);
        }
        // The checker decides whether final reads that differ have converged.
        let is_right = |(start_ns, total): &(u64, i64)| {
            *start_ns > self.last_add_ns && self.is_total(*total) == Some(true) && *total == self.finals[0].1
        };
        (!self.has_impossible_read && self.finals.iter().all(is_right)).then_some(())
    }

    fn locate(&mut self) -> Option<Suspects> {
        (!self.finals.is_empty()).then(Suspects::default)
    }

    /// Only final reads must include all earlier increments.
    fn excerpt(&self, entry: &Entry, _: &Suspects) -> Kept {
        if entry.start.f() == "read" {
            return Kept::whole_if(
                entry.start.is_final
                    && self
                        .finals
                        .iter()
                        .any(|(start_ns, _)| *start_ns == entry.start.time_ns),
            );
        }
        let from_ns = self.finals.iter().map(|(start_ns, _)| *start_ns).min();
        Kept::of_counter(entry, (from_ns.unwrap_or(0), u64::MAX))
    }
}

#[derive(Clone, Copy, Default)]
struct Element {
    /// Of its insertion. `None` if there is none.
    outcome: Option<Outcome>,
    is_removed: bool,
}

/// An excerpt has this many more missing elements than indeterminate removals can account for.
const LOST_MAX: usize = 32;

/// A queue of distinct integers, each of which must come out at least once.
#[derive(Default)]
pub(super) struct Queue {
    elements: Vec<Element>,
    last_insertion_ns: u64,
    /// The index and the start of the last operation that found it empty.
    empty: Option<(u32, u64)>,
    unknown_removals: usize,
    /// Missing elements, in order, if they prove a loss.
    lost: Vec<i64>,
}

impl Screen for Queue {
    fn invoke(&mut self, entry: &Entry) -> Option<()> {
        if entry.start.f() == "dequeue" {
            return Some(());
        }
        let element = slot(&mut self.elements, entry.start.value().parse().ok()?)?;
        element.outcome.replace(Outcome::Info).is_none().then_some(())
    }

    fn end(&mut self, entry: &Entry, suspects: &mut Suspects) -> Option<()> {
        let is_removal = entry.start.f() == "dequeue";
        let value = match entry.ok() {
            _ if !is_removal => entry.start.value(),
            Some(end) if end.value() != "null" => end.value(),
            Some(_) => {
                self.empty = self.empty.max(Some((entry.index, entry.start.time_ns)));
                return Some(());
            }
            None => {
                self.unknown_removals += usize::from(entry.outcome() == Outcome::Info);
                return Some(());
            }
        };
        let value = value.parse().ok()?;
        let element = slot(&mut self.elements, value)?;
        if is_removal {
            element.is_removed = true;
        } else {
            element.outcome = Some(entry.outcome());
            if entry.outcome() != Outcome::Fail {
                let last_ns = entry.ok().unwrap_or(&entry.start).time_ns;
                self.last_insertion_ns = self.last_insertion_ns.max(last_ns);
            }
        }
        if element.is_removed && matches!(element.outcome, None | Some(Outcome::Fail)) {
            suspects.add("unexpected", &[value]);
        }
        Some(())
    }

    fn finish(&mut self, suspects: &mut Suspects) -> Option<()> {
        let is_missing =
            |(_, element): &(i64, &Element)| element.outcome == Some(Outcome::Ok) && !element.is_removed;
        let mut missing = (0..)
            .zip(&self.elements)
            .filter(is_missing)
            .map(|(value, _)| value)
            .peekable();
        let Some(&first) = missing.peek() else {
            return Some(());
        };
        if self
            .empty
            .is_none_or(|(_, start_ns)| start_ns <= self.last_insertion_ns)
        {
            suspects.doubt = Some(
                "an acknowledged element was never dequeued, but no op found the queue empty after the last enqueue",
            );
            return Some(());
        }
        let excused = self.unknown_removals;
        let missing: Vec<i64> = missing.take(excused + LOST_MAX).collect();
        if missing.len() > excused {
            suspects.add("lost", &[first]);
            self.lost = missing;
        } else {
            suspects.doubt = Some(
                "an acknowledged element was never dequeued, but an indeterminate dequeue may have removed it",
            );
        }
        Some(())
    }

    fn excerpt(&self, entry: &Entry, suspects: &Suspects) -> Kept {
        let is_suspect = |value: i64| suspects.contains(value) || self.lost.binary_search(&value).is_ok();
        let bears_on_loss = self.empty.is_some_and(|(index, ..)| index == entry.index)
            || entry.start.f() == "dequeue" && entry.outcome() == Outcome::Info;
        Kept::whole_if(element(entry).is_some_and(is_suspect) || bears_on_loss && !self.lost.is_empty())
    }
}

/// The integer that an operation of a queue inserts, or is known to have removed.
pub(super) fn element(entry: &Entry) -> Option<i64> {
    let line = if entry.start.f() == "dequeue" {
        entry.ok()?
    } else {
        &entry.start
    };
    line.value().parse().ok()
}
