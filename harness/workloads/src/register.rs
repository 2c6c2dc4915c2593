//! The register workload with a given number and distribution of keys: read, write and compare-and-set.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;
use serde_json::{Map, Value as Json};
use splitbrain_checker::history::{Action, Key, Value};

use super::ops::{Op, OpGenerator};
use super::{Completion, KeyDistribution, Mix, Random, Request, Thread, Weights};

/// Generates register operations. Every written value is unique in the run, which lets the checker identify each write
/// and run in polynomial time (Gibbons and Korach 1997, section 4).
#[derive(Debug)]
pub struct Register {
    mix: Mix,
    random: Random,
    /// The keys in use. A slot keeps its popularity when its key is replaced.
    live: Vec<LiveKey>,
    /// The slot of each live key. It is never iterated.
    slot_of: FxHashMap<Key, usize>,
    /// The cumulative popularity of the slots, for binary search.
    popularity: Vec<f64>,
    /// The retired keys that are known to hold a value.
    retired: BTreeSet<Key>,
    next_key: u64,
    next_value: i64,
    /// The key whose value was observed most recently.
    seen_last: Option<Key>,
}

/// The type of the next operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    Read,
    Write,
    Cas,
}

impl Choice {
    /// A read for a `reader`, or else a random type.
    pub(crate) fn of(weights: Weights, reader: bool, random: &mut Random) -> Self {
        if reader {
            return Self::Read;
        }
        let [read, write, cas] = [weights.read, weights.write, weights.cas].map(u64::from);
        match random.below(read + write + cas) {
            point if point < read => Self::Read,
            point if point < read + write => Self::Write,
            _ => Self::Cas,
        }
    }
}

#[derive(Debug)]
struct LiveKey {
    key: Key,
    requests: u64,
    /// A recent value of the key, if any is known.
    seen: Option<Value>,
}

impl Register {
    /// A generator for one run.
    ///
    /// # Panics
    /// If the mix does not pass [`Mix::validate`].
    #[must_use]
    pub fn new(mix: Mix, seed: u64) -> Self {
        assert_eq!(mix.validate(), Ok(()), "an unchecked mix");
        let live: Vec<_> = (0..mix.keys as u64).map(LiveKey::fresh).collect();
        Self {
            random: Random::new(seed, "workload"),
            slot_of: live
                .iter()
                .enumerate()
                .map(|(slot, live)| (live.key, slot))
                .collect(),
            popularity: popularity(mix.keys, mix.key_distribution),
            retired: BTreeSet::new(),
            next_key: mix.keys as u64,
            next_value: 1,
            seen_last: None,
            live,
            mix,
        }
    }

    fn request(&mut self, reader: bool) -> Request {
        let mut slot = self.choose_slot();
        let choice = Choice::of(self.mix.weights, reader, &mut self.random);
        if choice == Choice::Cas {
            slot = self.comparable(slot);
        }
        let LiveKey { key, seen, .. } = self.live[slot];
        let action = match (choice, seen) {
            (Choice::Read, _) => Action::Read,
            (Choice::Cas, Some(from)) => Action::Cas {
                from,
                to: self.new_value(),
            },
            // It gives the next compare-and-set something to compare with.
            (Choice::Write | Choice::Cas, _) => Action::Write {
                value: self.new_value(),
            },
        };
        self.live[slot].requests += 1;
        self.replace_if_exhausted(slot);
        Request { key, action }
    }

    fn choose_slot(&mut self) -> usize {
        let total = self.popularity[self.popularity.len() - 1];
        let point = self.random.unit() * total;
        self.popularity
            .partition_point(|&sum| sum < point)
            .min(self.live.len() - 1)
    }

    /// The slot for a compare-and-set. It could only fail on a key with no known value, so the most recently observed
    /// key is used instead. Some therefore succeed even on a slow or newly started system.
    fn comparable(&self, slot: usize) -> usize {
        let seen_last = || self.slot_of.get(&self.seen_last?).copied();
        match self.live[slot].seen {
            Some(_) => slot,
            None => seen_last().unwrap_or(slot),
        }
    }

    fn new_value(&mut self) -> Value {
        self.next_value += 1;
        Value(self.next_value - 1)
    }

    fn replace_if_exhausted(&mut self, slot: usize) {
        if self.live[slot].requests >= self.mix.ops_per_key {
            let LiveKey { key, seen, .. } = self.live[slot];
            self.slot_of.remove(&key);
            self.retired.extend(seen.map(|_| key));
            self.live[slot] = LiveKey::fresh(self.next_key);
            self.slot_of.insert(self.live[slot].key, slot);
            self.next_key += 1;
        }
    }
}

impl LiveKey {
    fn fresh(key: u64) -> Self {
        Self {
            key: Key(key),
            requests: 0,
            seen: None,
        }
    }
}

impl OpGenerator for Register {
    fn next(&mut self, _thread: Thread, reader: bool) -> Op {
        Op::register(self.request(reader))
    }

    fn complete(&mut self, _thread: Thread, _op: &Op, _answer: &Map<String, Json>) -> Result<Json, String> {
        Err("the response to a register operation".to_owned())
    }

    fn last(&mut self, _thread: Thread, _before: Option<&Json>) -> Option<Op> {
        None
    }

    fn observe(&mut self, completion: &Completion) {
        let Some(seen) = completion.value() else { return };
        // The key may have been retired meanwhile.
        if let Some(&slot) = self.slot_of.get(&completion.request.key) {
            self.live[slot].seen = Some(seen);
            self.seen_last = Some(completion.request.key);
        } else {
            self.retired.insert(completion.request.key);
        }
    }

    fn written_keys(&self) -> Vec<Key> {
        let live = self.live.iter().rev().filter(|live| live.seen.is_some());
        live.map(|live| live.key)
            .chain(self.retired.iter().copied())
            .collect()
    }

    fn final_keys(&self) -> Vec<Key> {
        self.live.iter().rev().map(|live| live.key).collect()
    }
}

/// Running sums of each slot's popularity.
fn popularity(keys: usize, distribution: KeyDistribution) -> Vec<f64> {
    let mut sum = 0.0;
    let hot = (keys / 10).max(10).min(keys);
    let mut weigh = |rank: usize| {
        sum += match distribution {
            KeyDistribution::HotAndCold if rank < hot => 0.9 / hot as f64,
            KeyDistribution::HotAndCold => 0.1 / (keys - hot) as f64,
            KeyDistribution::Uniform => 1.0,
            KeyDistribution::Zipf => 1.0 / (rank + 1) as f64,
        };
        sum
    };
    (0..keys).map(&mut weigh).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use splitbrain_checker::history::Outcome;

    use super::*;

    /// Runs the generator against a correct register store that responds immediately.
    fn drive(mix: Mix, seed: u64, requests: usize) -> Vec<(Request, Outcome)> {
        let mut generator = Register::new(mix, seed);
        let mut store: BTreeMap<Key, Value> = BTreeMap::new();
        (0..requests)
            .map(|_| {
                let request = generator.request(false);
                let held = store.get(&request.key).copied();
                let (outcome, observed, stored) = match request.action {
                    Action::Read => (Outcome::Ok, Some(held), None),
                    Action::Write { value } => (Outcome::Ok, None, Some(value)),
                    Action::Cas { from, to } if held == Some(from) => (Outcome::Ok, None, Some(to)),
                    Action::Cas { .. } => (Outcome::Fail, Some(held), None),
                };
                store.extend(stored.map(|value| (request.key, value)));
                generator.observe(&Completion {
                    request,
                    outcome,
                    observed,
                });
                (request, outcome)
            })
            .collect()
    }

    #[test]
    fn a_reader_only_reads() {
        let mut generator = Register::new(Mix::default(), 1);
        assert!((0..1000).all(|_| generator.request(true).action == Action::Read));
    }

    #[test]
    fn same_seed_same_requests() {
        assert_eq!(drive(Mix::default(), 7, 5_000), drive(Mix::default(), 7, 5_000));
        assert_ne!(drive(Mix::default(), 7, 100), drive(Mix::default(), 8, 100));
    }

    #[test]
    fn every_written_value_is_new() {
        let mut seen = BTreeSet::new();
        for (request, _) in drive(Mix::default(), 1, 20_000) {
            if let Action::Write { value } | Action::Cas { to: value, .. } = request.action {
                assert!(seen.insert(value), "{value} written twice");
            }
        }
    }

    #[test]
    fn the_mix_is_kept_and_cas_mostly_succeed() {
        let done = drive(Mix::default(), 3, 20_000);
        let share = |wanted: fn(&Action) -> bool| {
            done.iter().filter(|(request, _)| wanted(&request.action)).count() as f64 / done.len() as f64
        };
        assert!((share(|a| matches!(a, Action::Read)) - 0.50).abs() < 0.02);
        assert!((share(|a| matches!(a, Action::Write { .. })) - 0.35).abs() < 0.02);
        let cas: Vec<_> = done
            .iter()
            .filter(|(r, _)| matches!(r.action, Action::Cas { .. }))
            .collect();
        let ok = cas.iter().filter(|(_, outcome)| *outcome == Outcome::Ok).count();
        assert!(ok * 10 > cas.len() * 9, "{ok} of {}", cas.len());
    }

    #[test]
    fn keys_are_retired_at_their_bound() {
        let mix = Mix {
            keys: 3,
            ops_per_key: 40,
            ..Mix::default()
        };
        let mut per_key: BTreeMap<Key, u64> = BTreeMap::new();
        for (request, _) in drive(mix, 5, 3_000) {
            *per_key.entry(request.key).or_default() += 1;
        }
        assert!(per_key.values().all(|&n| n <= 40));
        // All keys except the three live ones have reached their limit.
        assert!(per_key.values().filter(|&&n| n < 40).count() <= 3);
        assert!(per_key.len() >= 3_000 / 40);
    }

    #[test]
    fn cold_keys_are_asked_for_now_and_then_and_few_keys_are_all_hot() {
        let share_of_first = |keys, first| {
            let mix = Mix {
                keys,
                ops_per_key: u64::MAX,
                ..Mix::default()
            };
            let done = drive(mix, 5, 10_000);
            let of_first = done.iter().filter(|(request, _)| request.key.0 < first);
            of_first.count() as f64 / done.len() as f64
        };
        assert!((share_of_first(1000, 100) - 0.9).abs() < 0.02);
        assert!((share_of_first(10, 5) - 0.5).abs() < 0.02);
    }

    #[test]
    fn zipf_prefers_the_first_keys_and_uniform_none() {
        let count = |key_distribution| {
            let mix = Mix {
                keys: 10,
                ops_per_key: u64::MAX,
                key_distribution,
                ..Mix::default()
            };
            drive(mix, 5, 10_000)
                .iter()
                .filter(|(request, _)| request.key == Key(0))
                .count()
        };
        assert!((900..1100).contains(&count(KeyDistribution::Uniform)));
        // 1 / (1 + 1/2 + ... + 1/10) = 0.341
        assert!((3200..3600).contains(&count(KeyDistribution::Zipf)));
    }

    #[test]
    fn cas_of_an_unseen_key_becomes_a_write() {
        let mix = Mix {
            weights: Weights {
                read: 0,
                write: 0,
                cas: 1,
            },
            ..Mix::default()
        };
        let mut generator = Register::new(mix, 1);
        let request = generator.request(false);
        assert!(matches!(request.action, Action::Write { .. }));
        // The next cas uses the key with a known value, regardless of the key distribution.
        let completion = Completion {
            request,
            outcome: Outcome::Ok,
            observed: None,
        };
        generator.observe(&completion);
        let next = generator.request(false);
        assert_eq!(next.key, request.key);
        assert!(matches!(next.action, Action::Cas { .. }));
    }
}
