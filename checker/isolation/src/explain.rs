//! Explaining cycles in sentences. A dependency that relies on an order of two writes names the evidence for that order.

use rustc_hash::{FxHashMap, FxHashSet};

use crate::anomaly::Anomaly;
use crate::cycles::{Cycle, forbidden, kinds_of, level_graph};
use crate::decide::TRIED;
use crate::describe::Phrases;
use crate::details::TxnDetails;
use crate::edges::{Pair, Reads, graph};
use crate::facts::{Facts, Seen, Version};
use crate::graph::{Graph, Kind, Kinds, Paths, Steps};
use crate::level::Isolation;
use crate::numbers::NONE;

/// Describes a cycle: its transactions, and the reason for each dependency.
pub(crate) fn explain(txns: &dyn TxnDetails, facts: &Facts, cycle: &Cycle) -> Anomaly {
    let mut explainer = Explainer {
        phrases: Phrases { txns, facts },
        facts,
        cycle,
        named: Vec::new(),
        explained: FxHashSet::default(),
        graphs: FxHashMap::default(),
    };
    let names: Vec<String> = cycle.steps.iter().map(|(txn, _)| explainer.name(*txn)).collect();
    let arrows =
        (cycle.steps.iter().zip(&names)).map(|((_, kind), name)| format!("{name} -{}-> ", short(*kind)));
    let diagram = arrows.collect::<String>() + &names[0];
    let steps = explainer.steps(&cycle.steps, cycle.steps[0].0, u32::MAX);
    let sentence = |(claim, evidence): Sentence| match evidence {
        Some(evidence) => format!("{claim}, because {evidence}"),
        None => claim,
    };
    Anomaly {
        kind: cycle.kind,
        order: cycle.order,
        calls: explainer.named,
        steps: steps.into_iter().map(sentence).collect(),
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
        Kind::Predicate => "rwp",
        Kind::Session => "process",
        Kind::RealTime | Kind::Way | Kind::WayOfRead => "realtime",
    }
}

/// A claim, and its evidence unless the two transactions show it by themselves.
type Sentence = (String, Option<String>);

struct Explainer<'a> {
    phrases: Phrases<'a>,
    facts: &'a Facts,
    cycle: &'a Cycle,
    /// The calls that have been named, in order.
    named: Vec<u32>,
    /// The pairs whose evidence has been given.
    explained: FxHashSet<Pair>,
    /// The graph from which the pairs of each round were inferred.
    graphs: FxHashMap<u32, Graph>,
}

impl Explainer<'_> {
    fn name(&mut self, txn: u32) -> String {
        self.name_call(self.facts.call[txn as usize])
    }

    fn name_call(&mut self, call: u32) -> String {
        let known = self.named.iter().position(|named| *named == call);
        let at = known.unwrap_or_else(|| {
            self.named.push(call);
            self.named.len() - 1
        });
        format!("T{}", at + 1)
    }

    /// Why each transaction of a path precedes the next, by the pairs before `round`.
    fn steps(&mut self, steps: &Steps, end: u32, round: u32) -> Vec<Sentence> {
        let nexts = steps.iter().skip(1).map(|(txn, _)| *txn).chain([end]);
        // A path to a commit ends with the step from its snapshot.
        let steps = steps.iter().zip(nexts).filter(|((txn, _), next)| txn != next);
        steps
            .map(|((txn, kind), next)| self.step(*txn, *kind, next, round))
            .collect()
    }

    fn step(&mut self, txn: u32, kind: Kind, next: u32, round: u32) -> Sentence {
        let (one, other) = (self.name(txn), self.name(next));
        let explained = match kind {
            Kind::WriteWrite => self.in_order(txn, next),
            Kind::Inferred => self.inferred(txn, next, round),
            Kind::WriteRead => self.read(txn, next),
            Kind::ReadWrite | Kind::Update | Kind::Predicate => self.missed(txn, kind, next, round),
            Kind::Session => {
                let process = self.phrases.txns.process(self.facts.call[txn as usize]);
                Some((format!("process {process} ran {one} before {other}"), None))
            }
            Kind::RealTime | Kind::Way | Kind::WayOfRead => {
                Some((format!("{one} had returned before {other} began"), None))
            }
        };
        explained.unwrap_or_else(|| (format!("{one} precedes {other}"), None))
    }

    /// A write that precedes another by the reads of a list, by reported versions, or by assumption.
    fn in_order(&mut self, txn: u32, next: u32) -> Option<Sentence> {
        // A transaction can appear at several positions of a list.
        let is_before = |key: u32| {
            let writers = self.facts.writers.of(key as usize);
            let first = writers.iter().position(|writer| *writer == txn);
            let last = writers.iter().rposition(|writer| *writer == next);
            first
                .zip(last)
                .is_some_and(|(first, last)| first < last && first < self.facts.fixed[key as usize] as usize)
        };
        let keys = self.facts.wrote.of(txn as usize).iter().map(|wrote| wrote.key);
        let key = keys
            .filter(|key| self.facts.left(next, *key).is_some())
            .min_by_key(|key| !is_before(*key))?;
        let (first, last) = (
            self.phrases.wrote(txn, key, true),
            self.phrases.wrote(next, key, false),
        );
        let claim = format!("{} {first} before {} {last}", self.name(txn), self.name(next));
        let is_list = self.phrases.txns.is_list(key);
        let read = is_list
            .then(|| self.phrases.list_order(key, (txn, next), &self.named))
            .flatten();
        let read = read.map(|(call, read)| format!("{} {read}", self.name_call(call)));
        Some((claim, read.or_else(|| self.phrases.versions(key, (txn, next)))))
    }

    /// The pair that orders these versions, if it was known before `round`.
    fn pair(&self, before: Version, after: Version, round: u32) -> Option<Pair> {
        let pairs = &self.cycle.pairs;
        let at = pairs.binary_search_by_key(&(before.key, before.version, after.version), |it| {
            (it.key, it.before, it.after)
        });
        Some(pairs[at.ok()?]).filter(|pair| pair.round < round)
    }

    fn inferred(&mut self, txn: u32, next: u32, round: u32) -> Option<Sentence> {
        let wrote = self.facts.wrote.of(txn as usize).iter();
        let pairs = wrote.filter_map(|before| self.pair(*before, self.facts.left(next, before.key)?, round));
        let pair = pairs.min_by_key(|pair| pair.round)?;
        let [first, last] = [txn, next].map(|txn| self.phrases.wrote(txn, pair.key, false));
        let claim = format!("{} {first} before {} {last}", self.name(txn), self.name(next));
        Some((claim, self.evidence(pair, txn, next)))
    }

    /// Why the write of `txn` precedes that of `next`, unless that has been said.
    fn evidence(&mut self, pair: Pair, txn: u32, next: u32) -> Option<String> {
        if !self.explained.insert(pair) {
            return None;
        }
        if pair.because == TRIED {
            return Some("the opposite order of these writes also leads to a forbidden cycle".to_owned());
        }
        if pair.because == NONE {
            return self.path(txn, next, Graph::writes_at, pair.round);
        }
        let later = Version {
            key: pair.key,
            version: pair.after,
        };
        let seen = *self
            .facts
            .seen
            .of(pair.because as usize)
            .iter()
            .find(|seen| seen.of == later)?;
        let (reader, saw) = (self.name(pair.because), self.phrases.saw(pair.because, seen, txn));
        Some(format!(
            "{reader} {saw} although {}",
            self.path(txn, pair.because, Graph::reads_at, pair.round)?
        ))
    }

    /// Why the commit of `txn` precedes the node `at` which `next` reads or commits, by the pairs before `round`.
    fn path(&mut self, txn: u32, next: u32, at: fn(&Graph, u32) -> u32, round: u32) -> Option<String> {
        let (facts, level) = (self.facts, self.cycle.level);
        let reads = Kinds::of(&[Kind::WriteRead]);
        let kinds = match level.isolation {
            Isolation::MonotonicAtomicView => reads,
            Isolation::ReadAtomic | Isolation::Causal => reads.and(kinds_of(level.order)),
            _ => forbidden(level),
        };
        let graph = self.graphs.entry(round).or_insert_with(|| {
            let earlier = Vec::from_iter(self.cycle.pairs.iter().filter(|it| it.round < round).copied());
            match level.isolation.is_quick() {
                true => graph(facts, &[], kinds, Reads::All),
                false => level_graph(facts, &earlier, level),
            }
        });
        let steps = Paths::new(graph, kinds).shortest(graph.writes_at(txn), at(graph, next))?;
        let nested = |(claim, evidence): Sentence| match evidence {
            Some(evidence) => format!("{claim} (because {evidence})"),
            None => claim,
        };
        Some(Vec::from_iter(self.steps(&steps, next, round).into_iter().map(nested)).join(", and "))
    }

    /// Whether the known order of versions shows that this one lacks what `txn` wrote to its key.
    fn lacks(&self, of: Version, txn: u32) -> bool {
        let left = self.facts.left(txn, of.key);
        left.is_some_and(|left| self.facts.is_after(left, of))
    }

    fn read(&mut self, txn: u32, next: u32) -> Option<Sentence> {
        let seen = self.facts.seen.of(next as usize).iter();
        let both = seen.filter(|seen| self.facts.left(txn, seen.of.key).is_some());
        // Prefer a read of that write itself to a list that contains it.
        let rank = |seen: &&Seen| {
            (
                self.facts.writer(seen.of) != Some(txn),
                !self.facts.is_list[seen.of.key as usize],
                self.lacks(seen.of, txn),
            )
        };
        let seen = *both.min_by_key(rank)?;
        let (saw, wrote) = (
            self.phrases.saw(next, seen, txn),
            self.phrases.wrote(txn, seen.of.key, false),
        );
        Some((
            format!("{} {saw} after {} {wrote}", self.name(next), self.name(txn)),
            None,
        ))
    }

    fn missed(&mut self, txn: u32, kind: Kind, next: u32, round: u32) -> Option<Sentence> {
        let seen = self
            .facts
            .seen
            .of(txn as usize)
            .iter()
            .filter(|seen| seen.is_absent == (kind == Kind::Predicate));
        let orders = seen.filter_map(|seen| match self.lacks(seen.of, next) {
            true => Some((*seen, None)),
            false => Some((
                *seen,
                Some(self.pair(seen.of, self.facts.left(next, seen.of.key)?, round)?),
            )),
        });
        let (seen, pair) =
            orders.min_by_key(|(seen, pair)| (pair.map(|it| it.round), seen.of.version > 0))?;
        let key = seen.of.key;
        let (saw, wrote) = (
            self.phrases.saw(txn, seen, next),
            self.phrases.wrote(next, key, false),
        );
        let claim = format!("{} {saw} before {} {wrote}", self.name(txn), self.name(next));
        // A list shows by itself what it lacks, and so does an initial value.
        let writer = self
            .facts
            .writer(seen.of)
            .filter(|_| !self.facts.is_list[key as usize]);
        let evidence = writer.and_then(|writer| {
            let is_new = pair.map_or_else(
                || self.phrases.versions(key, (writer, next)).is_some(),
                |it| !self.explained.contains(&it),
            );
            let name = is_new.then(|| self.name(writer))?;
            let order = match pair {
                Some(pair) => self.evidence(pair, writer, next)?,
                None => self.phrases.versions(key, (writer, next))?,
            };
            Some(format!(
                "{name} {}, and {order}",
                self.phrases.wrote(writer, key, false)
            ))
        });
        Some((claim, evidence))
    }
}
