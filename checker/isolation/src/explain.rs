//! Explaining cycles in sentences.

use std::borrow::Cow;

use splitbrain_checker::call::Datum;
use splitbrain_checker::sort::SortByInts;

use crate::anomaly::Anomaly;
use crate::decide::{Cycle, TRIED};
use crate::details::TxnDetails;
use crate::facts::{Facts, Version};
use crate::graph::Kind;
use crate::messages::{listed, shown};
use crate::numbers::NONE;

/// Describes a cycle: its transactions, and the reason for each dependency.
pub(crate) fn explain(txns: &dyn TxnDetails, facts: &Facts, cycle: &Cycle) -> Anomaly {
    let mut explainer = Explainer {
        txns,
        facts,
        cycle,
        named: Vec::new(),
    };
    let names: Vec<String> = cycle.steps.iter().map(|(txn, _)| explainer.name(*txn)).collect();
    let next = |at: usize| (at + 1) % cycle.steps.len();
    let arrows =
        (cycle.steps.iter().zip(&names)).map(|((_, kind), name)| format!("{name} -{}-> ", short(*kind)));
    let diagram = arrows.collect::<String>() + &names[0];
    let steps = (0..cycle.steps.len()).map(|at| explainer.step(at, cycle.steps[next(at)].0));
    let steps = steps.collect();
    Anomaly {
        kind: cycle.kind,
        order: cycle.order,
        calls: explainer
            .named
            .iter()
            .map(|txn| facts.call[*txn as usize])
            .collect(),
        steps,
        cycle: Some(diagram),
        count: 1,
    }
}

/// Adya's name for a dependency.
fn short(kind: Kind) -> &'static str {
    match kind {
        Kind::WriteWrite | Kind::Inferred => "ww",
        Kind::WriteRead => "wr",
        Kind::ReadWrite | Kind::Update => "rw",
        Kind::Session => "process",
        Kind::RealTime | Kind::Way | Kind::WayOfRead => "realtime",
    }
}

struct Explainer<'a> {
    txns: &'a dyn TxnDetails,
    facts: &'a Facts,
    cycle: &'a Cycle,
    /// The transactions that have been named, in order.
    named: Vec<u32>,
}

impl Explainer<'_> {
    fn name(&mut self, txn: u32) -> String {
        let known = self.named.iter().position(|named| *named == txn);
        let at = known.unwrap_or_else(|| {
            self.named.push(txn);
            self.named.len() - 1
        });
        format!("T{}", at + 1)
    }

    /// Why a transaction of the cycle precedes the next.
    fn step(&mut self, at: usize, next: u32) -> String {
        let (txn, kind) = self.cycle.steps[at];
        let (one, other) = (self.name(txn), self.name(next));
        match kind {
            Kind::WriteWrite => self.in_order(txn, next, &one, &other),
            Kind::Inferred => self.inferred(txn, next, &one, &other),
            Kind::WriteRead => self.read(txn, next, &one, &other),
            Kind::ReadWrite | Kind::Update => self.missed(txn, next, &one, &other),
            Kind::Session => {
                let process = self.txns.process(self.facts.call[txn as usize]);
                format!("process {process} ran {one} before {other}")
            }
            Kind::RealTime | Kind::Way | Kind::WayOfRead => {
                format!("{one} had returned before {other} began")
            }
        }
    }

    /// A phrase such as `appended 1 to x`, for the first or the last write of a key.
    fn wrote(&self, txn: u32, key: u32, is_first: bool) -> String {
        let written = self.txns.written(self.facts.call[txn as usize], key, is_first);
        let value = written.map_or_else(String::new, |value| shown(&*value));
        let verb = match (self.txns.is_list(key), self.txns.member(key)) {
            (true, _) => "appended",
            (_, Some(_)) => "added",
            _ => "wrote",
        };
        format!("{verb} {value} to {}", self.key(key))
    }

    fn key(&self, key: u32) -> Cow<'_, Datum> {
        self.txns.key(key)
    }

    /// A phrase for a transaction's read of this version. A long list is shortened to the part that shows whether it
    /// has the last element of `other`.
    fn saw(&self, txn: u32, of: Version, other: u32) -> String {
        let key = of.key;
        let seen = self.facts.seen.of(txn as usize).iter();
        let earlier = seen
            .filter(|seen| seen.of.key == key)
            .position(|seen| seen.of == of);
        let read = (self.txns).read(self.facts.call[txn as usize], key, earlier.unwrap_or(0));
        if let Some(element) = self.txns.member(key) {
            let is_in = read.is_some_and(|read| *read != Datum::Nil);
            let with = if is_in { "with" } else { "without" };
            return format!("read {} {with} {}", self.key(key), shown(element));
        }
        let written = self.txns.written(self.facts.call[other as usize], key, false);
        let relevant: Vec<&Datum> = written.as_deref().into_iter().collect();
        let value = read.map_or_else(String::new, |value| listed(&value, &relevant));
        format!("read {value} from {}", self.key(key))
    }

    fn in_order(&self, txn: u32, next: u32, one: &str, other: &str) -> String {
        // A transaction can appear at several positions of a list.
        let is_before = |wrote: &&Version| {
            let writers = self.facts.writers.of(wrote.key as usize);
            let first = writers.iter().position(|writer| *writer == txn);
            let last = writers.iter().rposition(|writer| *writer == next);
            first.zip(last).is_some_and(|(first, last)| first < last)
        };
        let both = self
            .facts
            .wrote
            .of(txn as usize)
            .iter()
            .filter(|wrote| self.facts.left(next, wrote.key).is_some());
        let mut both: Vec<&Version> = both.collect();
        both.sort_by_ints(|wrote| !is_before(wrote));
        let Some(Version { key, .. }) = both.first() else {
            return format!("{one} wrote before {other}");
        };
        let (first, last) = (self.wrote(txn, *key, true), self.wrote(next, *key, false));
        format!("{one} {first} before {other} {last}")
    }

    fn inferred(&mut self, txn: u32, next: u32, one: &str, other: &str) -> String {
        let writer = |key: u32, version: u32| self.facts.writer(Version { key, version });
        let pair = (self.cycle.pairs.iter()).find(|pair| {
            pair.because != NONE
                && writer(pair.key, pair.before) == Some(txn)
                && writer(pair.key, pair.after) == Some(next)
        });
        let Some(pair) = pair.copied() else {
            let order = self.in_order(txn, next, one, other);
            return format!("{order}, as their reads and those of others show");
        };
        let (first, last) = (
            self.wrote(txn, pair.key, false),
            self.wrote(next, pair.key, false),
        );
        if pair.because == TRIED {
            return format!(
                "assume that {one} {first} before {other} {last}: the opposite order also forms a cycle"
            );
        }
        let later = Version {
            key: pair.key,
            version: pair.after,
        };
        let (reader, saw) = (self.name(pair.because), self.saw(pair.because, later, txn));
        format!("{one} {first} before {other} {last}, since {reader} {saw} though it came after {one}")
    }

    /// Whether the order of appends alone shows that this version lacks what `txn` wrote to its key.
    fn lacks(&self, of: Version, txn: u32) -> bool {
        let left = self.facts.left(txn, of.key);
        left.is_some_and(|left| self.facts.is_after(left, of))
    }

    fn read(&self, txn: u32, next: u32, one: &str, other: &str) -> String {
        let seen = self.facts.seen.of(next as usize);
        let both = seen.iter().map(|seen| seen.of);
        let both = both.filter(|of| self.facts.left(txn, of.key).is_some());
        // Prefer a read of that write itself to a list that contains it.
        match both.min_by_key(|of| (self.facts.writer(*of) != Some(txn), self.lacks(*of, txn))) {
            Some(of) => {
                let (saw, wrote) = (self.saw(next, of, txn), self.wrote(txn, of.key, false));
                format!("{other} {saw} after {one} {wrote}")
            }
            None => format!("{other} saw what {one} wrote"),
        }
    }

    fn missed(&self, txn: u32, next: u32, one: &str, other: &str) -> String {
        let seen = self.facts.seen.of(txn as usize);
        let both = seen
            .iter()
            .filter(|seen| self.facts.left(next, seen.of.key).is_some());
        let mut both: Vec<Version> = both.map(|seen| seen.of).collect();
        both.retain(|of| self.facts.writer(*of) != Some(next));
        both.sort_by_ints(|of| !self.lacks(*of, next));
        match both.first() {
            Some(of) => {
                let (saw, wrote) = (self.saw(txn, *of, next), self.wrote(next, of.key, false));
                format!("{one} {saw} before {other} {wrote}")
            }
            None => format!("{one} did not see what {other} wrote"),
        }
    }
}
