//! The default load of the register workload. It uses no clock, so it has the same shape at every request rate.
//!
//! | Requests | Expose |
//! |---|---|
//! | Writes to keys that are then left alone | Lost or damaged values, which nothing overwrites |
//! | Updates and reads of a few contended keys | Races, and reordered updates |
//! | A read of an overdue update, and a write once it is visible | Updates that a retry applies a second time |
//! | A write to the key of a compare-and-set that has no outcome | An update that commits long after its comparison |
//! | Only updates, shortly before a fault interrupts an application | More requests at the step that such a bug needs |
//! | Reads of the latest acknowledged updates | Stale reads, and writes that a failover lost |
//! | Reads of any earlier key | Data that one node lacks, while that node serves it |
//! | Compare-and-sets from an outdated value | Conditions that the server ignores |

use std::collections::{BTreeSet, VecDeque};

use serde_json::{Map, Value as Json};
use splitbrain_checker::history::{Action, Key, Outcome, Value};

use crate::ops::{Interruption, Op, OpGenerator};
use crate::register::Choice;
use crate::{Completion, Random, Request, Thread, Weights};

/// The number of contended keys. Each is read several times between two updates, which shows the order of its values.
const CONTENDED: usize = 3;
/// The updates after which a contended key is replaced. It keeps its last value, so a late duplicate stays visible.
const UPDATES_PER_KEY: u64 = 8;
/// Beyond this many keys, new ones become rarer in proportion. The number of keys, and with it the time for the final
/// reads, then grows only with the square root of the number of updates.
const KEYS_AT_FULL_RATE: u64 = 64;
/// How many acknowledged updates count as recent. A failover loses the last few.
const RECENT: usize = 16;
/// An update is overdue once this many later ones have been acknowledged.
const OVERTAKEN: u8 = 2;
/// How many acknowledged updates precede each attempt to overwrite the key of a compare-and-set without an outcome.
const UPDATES_PER_ATTEMPT: u8 = 8;
/// The most updates without an outcome that are followed up.
const PENDING_MAX: usize = 64;
/// The most keys that are preserved. Each is replaced by a new one, which adds to the final reads.
const PRESERVED_MAX: usize = 32;

/// The generator of the register workload for a run that does not specify its keys. Every written value is unique.
///
/// # Panics
/// Its operations panic if all weights are 0.
#[must_use]
pub fn default_load(weights: Weights, seed: u64) -> Box<dyn OpGenerator> {
    Box::new(DefaultLoad {
        weights,
        random: Random::new(seed, "workload"),
        keys: vec![Known::default(); CONTENDED],
        reusable: (0..CONTENDED as u64).map(Key).collect(),
        contended: std::array::from_fn(|index| (Key(index as u64), 0)),
        recent: VecDeque::with_capacity(RECENT),
        uncontended: None,
        pending: VecDeque::new(),
        stalled: VecDeque::new(),
        preserved: BTreeSet::new(),
        interruption: None,
        last_value: 0,
    })
}

struct DefaultLoad {
    weights: Weights,
    random: Random,
    /// Every key that has been used, by its number.
    keys: Vec<Known>,
    /// Those that may be updated again later. The others keep the evidence of a loss, however long the run lasts.
    reusable: Vec<Key>,
    /// The contended keys, each with the number of its updates.
    contended: [(Key, u64); CONTENDED],
    /// The keys of the recent acknowledged updates, the latest first.
    recent: VecDeque<Key>,
    /// The key of the latest acknowledged write that no other client is likely to update.
    uncontended: Option<Key>,
    /// The updates that have neither succeeded nor failed, the oldest first.
    pending: VecDeque<Pending>,
    /// The compare-and-sets that timed out, and whose keys have shown no later value: each key and new value, with the number of
    /// updates that were acknowledged since the last attempt to overwrite it.
    stalled: VecDeque<(Key, Value, u8)>,
    /// The keys that are not updated again.
    preserved: BTreeSet<Key>,
    interruption: Option<Interruption>,
    last_value: i64,
}

/// An update whose response may have been lost. A retry is a violation only if the first application was read, and then
/// overwritten.
struct Pending {
    key: Key,
    value: Value,
    /// How many later updates have been acknowledged since it was sent, or last looked for.
    overtaken: u8,
    /// How many more times it is looked for.
    reads_left: u8,
    is_visible: bool,
}

/// The last two values that responses have shown for a key.
#[derive(Clone, Copy, Default)]
struct Known {
    value: Option<Value>,
    previous: Option<Value>,
}

impl DefaultLoad {
    fn read(&mut self) -> Request {
        let is_overdue = |it: &&mut Pending| it.overtaken >= OVERTAKEN && it.reads_left > 0 && !it.is_visible;
        let overdue = self.pending.iter_mut().rfind(is_overdue).map(|pending| {
            (pending.overtaken, pending.reads_left) = (0, pending.reads_left - 1);
            pending.key
        });
        let key = match self.random.below(100) {
            _ if overdue.is_some() => overdue,
            0..25 => self.recent.front().copied(),
            25..45 => self
                .recent
                .get(self.random.below(RECENT as u64) as usize)
                .copied(),
            45..70 => Some(self.any_key()),
            _ => None,
        };
        Request {
            key: key.unwrap_or_else(|| self.random.choose(&self.contended).0),
            action: Action::Read,
        }
    }

    fn write(&mut self) -> Request {
        let key = if let Some(key) = self.overwritable().or_else(|| self.stalled_key()) {
            key
        } else if self.random.below(2) == 0 {
            self.contend()
        } else if self.allows_new_key() {
            let is_reusable = self.random.below(2) == 0;
            self.new_key(is_reusable)
        } else {
            self.random.choose(&self.reusable)
        };
        self.update(key, None)
    }

    fn cas(&mut self) -> Request {
        let choice = self.random.below(5);
        // Under heavy contention, only these succeed.
        let uncontended = self.uncontended.take_if(|_| choice < 2);
        let key = uncontended.unwrap_or_else(|| self.contend());
        let known = self.keys[key.0 as usize];
        let outdated = known.previous.filter(|_| choice == 4);
        self.update(key, outdated.or(known.value))
    }

    /// An update that will probably succeed, and waits for no other. Only a comparison shows that an update was applied
    /// late, but a retry may compare again, so a write is more likely to be applied twice.
    fn sensitive_update(&mut self, interruption: Interruption) -> Request {
        let key = self.random.choose(&self.reusable);
        let may_write = self.weights.write > 0 && interruption == Interruption::LostResponse;
        let is_write = self.weights.cas == 0 || may_write && self.random.below(3) > 0;
        self.update(key, self.keys[key.0 as usize].value.filter(|_| !is_write))
    }

    /// A compare-and-set, or a write if there is no value to compare with.
    fn update(&mut self, key: Key, from: Option<Value>) -> Request {
        // It may have been chosen as the follow-up to an earlier update.
        if self.preserved.contains(&key) {
            let key = self.contend();
            return self.update(key, from.and(self.keys[key.0 as usize].value));
        }
        self.last_value += 1;
        let value = Value(self.last_value);
        let action = from.map_or(Action::Write { value }, |from| Action::Cas { from, to: value });
        if self.pending.len() == PENDING_MAX {
            self.pending.pop_front();
        }
        self.pending.push_back(Pending {
            key,
            value,
            overtaken: 0,
            reads_left: 3,
            is_visible: false,
        });
        Request { key, action }
    }

    /// The key of an overdue update that has been read. It stops being contended, so that a second application remains.
    fn overwritable(&mut self) -> Option<Key> {
        let index = self
            .pending
            .iter()
            .position(|it| it.is_visible && it.overtaken >= 1)?;
        let key = self.pending.remove(index)?.key;
        if self.allows_new_key() {
            let slots = self.contended.iter_mut().filter(|(other, _)| *other == key);
            slots.for_each(|(_, updates)| *updates = u64::MAX);
        }
        Some(key)
    }

    /// The key of a stalled compare-and-set. Once it is overwritten, that operation can no longer succeed. The server may hold a
    /// lock for it, so the attempts continue until the lock has expired.
    fn stalled_key(&mut self) -> Option<Key> {
        let (key, _, updates) = self
            .stalled
            .iter_mut()
            .find(|(.., updates)| *updates >= UPDATES_PER_ATTEMPT)?;
        *updates = 0;
        Some(*key)
    }

    fn follow_stalled(&mut self, completion: &Completion) {
        let (Request { key, action }, shown) = (completion.request, completion.value());
        self.stalled
            .retain(|(stalled, value, _)| *stalled != key || shown.is_none_or(|it| it.0 < value.0));
        match (action, completion.outcome) {
            (Action::Cas { to, .. }, Outcome::Info) => {
                self.stalled.retain(|(stalled, ..)| *stalled != key);
                self.stalled.truncate(PENDING_MAX - 1);
                self.stalled.push_front((key, to, 0));
            }
            (Action::Write { .. } | Action::Cas { .. }, Outcome::Ok) => {
                self.stalled
                    .iter_mut()
                    .for_each(|(.., updates)| *updates = updates.saturating_add(1));
            }
            _ => {}
        }
    }

    /// Records what a response shows about the pending updates.
    fn follow_up(&mut self, completion: &Completion) {
        let (Action::Write { value } | Action::Cas { to: value, .. }) = completion.request.action else {
            let observed = self
                .pending
                .iter_mut()
                .filter(|it| Some(it.value) == completion.value());
            return observed.for_each(|pending| pending.is_visible = true);
        };
        if completion.outcome != Outcome::Info {
            self.pending.retain(|pending| pending.value != value);
        }
        if completion.outcome == Outcome::Ok {
            let earlier = self
                .pending
                .iter_mut()
                .filter(|pending| pending.value.0 < value.0);
            earlier.for_each(|pending| pending.overtaken = pending.overtaken.saturating_add(1));
        }
    }

    fn allows_new_key(&mut self) -> bool {
        self.random.below(self.keys.len() as u64) < KEYS_AT_FULL_RATE
    }

    /// A contended key for an update.
    fn contend(&mut self) -> Key {
        let index = self.random.below(CONTENDED as u64) as usize;
        let updates_max = UPDATES_PER_KEY * (self.keys.len() as u64).div_ceil(KEYS_AT_FULL_RATE);
        if self.contended[index].1 >= updates_max {
            self.contended[index] = (self.new_key(true), 0);
        }
        self.contended[index].1 += 1;
        self.contended[index].0
    }

    fn new_key(&mut self, is_reusable: bool) -> Key {
        let key = Key(self.keys.len() as u64);
        self.keys.push(Known::default());
        self.reusable.extend(is_reusable.then_some(key));
        key
    }

    fn any_key(&mut self) -> Key {
        Key(self.random.below(self.keys.len() as u64))
    }
}

impl OpGenerator for DefaultLoad {
    fn next(&mut self, _thread: Thread, reader: bool) -> Op {
        let may_update = !reader && (self.weights.write > 0 || self.weights.cas > 0);
        if let Some(interruption) = self.interruption.filter(|_| may_update) {
            return Op::register(self.sensitive_update(interruption));
        }
        Op::register(match Choice::of(self.weights, reader, &mut self.random) {
            Choice::Read => self.read(),
            Choice::Write => self.write(),
            Choice::Cas => self.cas(),
        })
    }

    fn complete(&mut self, _thread: Thread, _op: &Op, _answer: &Map<String, Json>) -> Result<Json, String> {
        Err("the response to a register operation".to_owned())
    }

    fn last(&mut self, _thread: Thread, _before: Option<&Json>) -> Option<Op> {
        None
    }

    fn observe(&mut self, completion: &Completion) {
        self.follow_up(completion);
        self.follow_stalled(completion);
        let Request { key, action } = completion.request;
        let (Some(value), Some(known)) = (completion.value(), self.keys.get_mut(key.0 as usize)) else {
            return;
        };
        if known.value != Some(value) {
            known.previous = known.value.replace(value);
        }
        if completion.outcome != Outcome::Ok || action == Action::Read {
            return;
        }
        self.recent.truncate(RECENT - 1);
        self.recent.push_front(key);
        if matches!(action, Action::Write { .. }) && self.contended.iter().all(|(other, _)| *other != key) {
            self.uncontended = Some(key);
        }
    }

    fn preserve(&mut self, key: Key) {
        if self.preserved.len() == PRESERVED_MAX || !self.preserved.insert(key) {
            return;
        }
        self.reusable.retain(|it| *it != key);
        if let Some(index) = self.contended.iter().position(|(it, _)| *it == key) {
            self.contended[index] = (self.new_key(true), 0);
        }
    }

    fn expect_interruption(&mut self, interruption: Option<Interruption>) {
        self.interruption = interruption;
    }

    fn written_keys(&self) -> Vec<Key> {
        let keys = (0..).map(Key).zip(&self.keys);
        keys.filter_map(|(key, known)| known.value.map(|_| key)).collect()
    }

    /// These include the keys whose only update failed or has an unknown outcome.
    fn final_keys(&self) -> Vec<Key> {
        (0..self.keys.len() as u64).map(Key).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::Mix;

    #[test]
    fn a_preserved_key_is_still_read_but_never_updated() {
        let (_, mut generator) = drive(1, 200);
        let preserved = Vec::from_iter(generator.final_keys().into_iter().take(PRESERVED_MAX));
        preserved.iter().for_each(|key| generator.preserve(*key));
        let requests = (0..2_000).map(|_| generator.next(Thread(0), false).as_register().unwrap());
        let actions = Vec::from_iter(
            requests
                .filter(|it| preserved.contains(&it.key))
                .map(|it| it.action),
        );
        assert!(!actions.is_empty() && actions.iter().all(|it| *it == Action::Read));
    }

    /// Sends requests to a correct store, every other one from a reader.
    fn drive(seed: u64, requests: usize) -> (Vec<Completion>, Box<dyn OpGenerator>) {
        let mut generator = default_load(Mix::default().weights, seed);
        let mut store = BTreeMap::new();
        let mut history = Vec::new();
        for number in 0..requests {
            let request = generator.next(Thread(0), number % 2 == 0).as_register().unwrap();
            let held = store.get(&request.key).copied();
            let (outcome, observed, stored) = match request.action {
                Action::Read => (Outcome::Ok, Some(held), None),
                Action::Write { value } => (Outcome::Ok, None, Some(value)),
                Action::Cas { from, to } if held == Some(from) => (Outcome::Ok, None, Some(to)),
                Action::Cas { .. } => (Outcome::Fail, None, None),
            };
            store.extend(stored.map(|value| (request.key, value)));
            history.push(Completion {
                request,
                outcome,
                observed,
            });
            generator.observe(&history[number]);
        }
        (history, generator)
    }

    fn written(completion: &Completion) -> Option<Value> {
        completion
            .value()
            .filter(|_| completion.request.action != Action::Read)
    }

    #[test]
    fn a_seed_determines_the_requests_and_values_are_unique() {
        let (history, _) = drive(1, 20_000);
        assert_eq!(history, drive(1, 20_000).0);
        assert_ne!(history, drive(2, 20_000).0);
        let values: Vec<Value> = history.iter().filter_map(written).collect();
        assert_eq!(values.iter().collect::<BTreeSet<_>>().len(), values.len());
    }

    #[test]
    fn a_short_run_has_contended_keys_and_many_that_are_written_once() {
        let mut updates = BTreeMap::<Key, u64>::new();
        for completion in drive(1, 1_500).0.iter().filter(|it| written(it).is_some()) {
            *updates.entry(completion.request.key).or_default() += 1;
        }
        assert!(updates.values().filter(|count| **count == 1).count() > 50);
        assert!(updates.values().filter(|count| **count > 5).count() > 10);
    }

    /// A damaged value may only cause errors, which end when it is overwritten.
    #[test]
    fn a_long_run_never_overwrites_some_of_its_first_keys() {
        let (history, _) = drive(1, 100_000);
        let keys = |part: &[Completion]| {
            let updates = part.iter().filter(|it| written(it).is_some());
            BTreeSet::from_iter(updates.map(|it| it.request.key))
        };
        let (early, late) = (keys(&history[..1_000]), keys(&history[1_000..]));
        assert!(4 * early.difference(&late).count() > early.len());
    }

    /// A second application of an update is a violation only if the first one was observed.
    #[test]
    fn most_values_are_read_before_they_are_overwritten() {
        let (mut is_read, mut read, mut overwritten) = (BTreeMap::new(), 0, 0);
        for completion in drive(1, 5_000).0 {
            let key = completion.request.key;
            if written(&completion).is_some() {
                let previous = is_read.insert(key, false);
                overwritten += u32::from(previous.is_some());
                read += u32::from(previous == Some(true));
            } else if completion.request.action == Action::Read {
                is_read.entry(key).and_modify(|is_read| *is_read = true);
            }
        }
        assert!(3 * read > 2 * overwritten, "{read} of {overwritten}");
    }

    #[test]
    fn an_update_without_a_response_is_read_and_then_overwritten() {
        for seed in 0..50 {
            let mut generator = default_load("read=3,write=1".parse().unwrap(), seed);
            let mut next = |reader| generator.next(Thread(0), reader).as_register().unwrap();
            let lost = std::iter::repeat_with(|| next(false)).find(|it| it.action != Action::Read);
            let Some(Request {
                key,
                action: Action::Write { value },
            }) = lost
            else {
                unreachable!()
            };
            let (mut store, mut was_read, mut is_raced) = (BTreeMap::from([(key, value)]), false, false);
            for _ in 0..100 {
                let request = generator.next(Thread(1), false).as_register().unwrap();
                let observed = match request.action {
                    Action::Write { value } => {
                        is_raced |= request.key == key && !was_read;
                        store.insert(request.key, value);
                        None
                    }
                    _ => Some(store.get(&request.key).copied()),
                };
                was_read |= observed == Some(Some(value));
                generator.observe(&Completion {
                    request,
                    outcome: Outcome::Ok,
                    observed,
                });
            }
            assert!(is_raced || was_read && store[&key] != value, "{seed}");
        }
    }

    #[test]
    fn the_key_of_a_stalled_comparison_is_overwritten_until_that_succeeds() {
        let (_, mut generator) = drive(1, 100);
        let (key, from, to) = (Key(0), Value(1), Value(1));
        let mut complete = |request, outcome| {
            generator.observe(&Completion {
                request,
                outcome,
                observed: None,
            });
            generator.next(Thread(0), false).as_register().unwrap()
        };
        let (mut request, mut attempts) = (
            complete(
                Request {
                    key,
                    action: Action::Cas { from, to },
                },
                Outcome::Info,
            ),
            0,
        );
        for _ in 0..500 {
            let is_attempt = request.key == key && matches!(request.action, Action::Write { .. });
            attempts += u32::from(is_attempt);
            let is_locked = request.key == key && (attempts < 10 || !is_attempt);
            request = complete(request, if is_locked { Outcome::Fail } else { Outcome::Ok });
        }
        assert!((10..15).contains(&attempts), "{attempts}");
    }

    #[test]
    fn an_announced_interruption_selects_the_updates_that_it_can_affect() {
        let (_, mut generator) = drive(1, 500);
        let mut counts = |interruption| {
            generator.expect_interruption(interruption);
            let mut counts = [0; 3];
            for _ in 0..100 {
                counts[match generator.next(Thread(0), false).as_register().unwrap().action {
                    Action::Read => 0,
                    Action::Write { .. } => 1,
                    _ => 2,
                }] += 1;
            }
            counts
        };
        assert!(matches!(counts(Some(Interruption::Stall)), [0, _, 90..=100]));
        assert!(matches!(
            counts(Some(Interruption::LostResponse)),
            [0, 50..100, 10..50]
        ));
        assert!(counts(None).iter().all(|count| *count > 0));
    }

    #[test]
    fn some_comparisons_use_an_outdated_value_and_most_succeed() {
        let (history, _) = drive(1, 5_000);
        let count = |outcome| {
            let is_cas = |it: &&Completion| matches!(it.request.action, Action::Cas { .. });
            history
                .iter()
                .filter(is_cas)
                .filter(|it| it.outcome == outcome)
                .count()
        };
        let (ok, failed) = (count(Outcome::Ok), count(Outcome::Fail));
        assert!(failed > 40 && ok > 3 * failed, "{ok} and {failed}");
    }

    #[test]
    fn the_final_reads_are_the_updated_keys_and_grow_slowly() {
        let final_keys = |requests| {
            let (history, generator) = drive(1, requests);
            let updates = history.iter().filter(|it| written(it).is_some());
            let updated: BTreeSet<Key> = updates.map(|it| it.request.key).collect();
            assert_eq!(generator.written_keys(), Vec::from_iter(updated));
            assert_eq!(generator.final_keys(), generator.written_keys());
            generator.final_keys().len()
        };
        let (short, long) = (final_keys(4_000), final_keys(400_000));
        assert!(short < 400 && long < 12 * short, "{short} and {long}");
    }

    #[test]
    fn a_write_without_an_acknowledgement_gets_a_final_read_but_requires_none() {
        let weights = "write=1".parse().unwrap();
        let mut generator = default_load(weights, 1);
        let requests = (0..50).map(|_| generator.next(Thread(0), false).as_register().unwrap());
        let keys: BTreeSet<Key> = requests.map(|request| request.key).collect();
        assert_eq!(generator.final_keys(), Vec::from_iter(keys));
        assert_eq!(generator.written_keys(), []);
    }
}
