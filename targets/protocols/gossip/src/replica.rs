//! The CRDTs. Replicas that have merged the same updates have the same state, regardless of order and duplication
//! (Shapiro et al. 2011).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use splitbrain_consensus::{NodeId, Version};

use crate::message::{Change, Dot, Stamp, Update};
use crate::mutants::Mutant;

/// Registers, sets and counters, with the updates that produced their current state.
#[derive(Clone, Debug, Default)]
pub struct Replica {
    registers: BTreeMap<u64, Register>,
    sets: BTreeMap<String, BTreeSet<i64>>,
    /// Each node's contribution to each counter.
    counters: BTreeMap<String, BTreeMap<NodeId, Count>>,
    /// The live updates: those not superseded. The other fields can be rebuilt from them.
    current: BTreeMap<Dot, Change>,
    mutant: Option<Mutant>,
}

#[derive(Clone, Copy, Debug)]
struct Register {
    value: i64,
    stamp: Stamp,
    dot: Dot,
}

#[derive(Clone, Copy, Debug)]
struct Count {
    total: i64,
    number: u64,
}

impl Replica {
    /// The key, value and version of each register.
    pub(crate) fn registers(&self) -> Vec<(u64, i64, Version)> {
        self.registers
            .iter()
            .map(|(key, it)| (*key, it.value, it.stamp.version()))
            .collect()
    }

    /// An empty replica with an optional mutant.
    #[must_use]
    pub fn new(mutant: Option<Mutant>) -> Self {
        Self {
            mutant,
            ..Self::default()
        }
    }

    /// Merges an update.
    pub fn merge(&mut self, update: Update) {
        let Update { dot, change } = update;
        if self.current.contains_key(&dot) {
            return;
        }
        let superseded = match &change {
            Change::Write { key, value, stamp } => self.write(*key, *value, *stamp, dot),
            Change::Element { set, element } => {
                let is_new = self.sets.entry(set.clone()).or_default().insert(*element);
                (!is_new).then_some(dot)
            }
            Change::Count { counter, total } => self.count(counter, *total, dot),
        };
        self.current.insert(dot, change);
        if let Some(superseded) = superseded {
            self.current.remove(&superseded);
        }
    }

    /// Merges a register write: the later timestamp wins. Returns the superseded update.
    fn write(&mut self, key: u64, value: i64, stamp: Stamp, dot: Dot) -> Option<Dot> {
        let held = self.registers.get(&key);
        let compares_stamps = self.mutant != Some(Mutant::LastArrivalWins);
        if held.is_some_and(|held| held.stamp > stamp && compares_stamps) {
            return Some(dot);
        }
        let new = Register { value, stamp, dot };
        self.registers.insert(key, new).map(|old| old.dot)
    }

    /// Merges a node's total, which replaces that node's earlier one, and returns the superseded update. Totals are
    /// ordered by sequence number, so increments and decrements need not be kept apart as in a PN-counter, which merges
    /// by maximum.
    fn count(&mut self, counter: &str, total: i64, dot: Dot) -> Option<Dot> {
        let Dot { origin, number } = dot;
        let counts = self.counters.entry(counter.to_owned()).or_default();
        let Some(held) = counts.get_mut(&origin) else {
            counts.insert(origin, Count { total, number });
            return None;
        };
        if self.mutant == Some(Mutant::CountsAdded) {
            held.total = held.total.wrapping_add(total);
            return None;
        }
        if held.number > number {
            return Some(dot);
        }
        let old = std::mem::replace(held, Count { total, number });
        let number = old.number;
        Some(Dot { origin, number })
    }

    /// A register's value and version, or `None` at version 0 if it was never written.
    #[must_use]
    pub fn register(&self, key: u64) -> (Option<i64>, Version) {
        match self.registers.get(&key) {
            None => (None, Version(0)),
            Some(register) => (Some(register.value), register.stamp.version()),
        }
    }

    /// The elements of a set, ascending.
    #[must_use]
    pub fn set(&self, name: &str) -> Vec<i64> {
        let set = self.sets.get(name);
        set.map_or_else(Vec::new, |set| set.iter().copied().collect())
    }

    /// The sum of a counter.
    #[must_use]
    pub fn counter(&self, name: &str) -> i64 {
        let counts = self.counters.get(name).into_iter().flat_map(BTreeMap::values);
        counts.fold(0, |sum, count| sum.wrapping_add(count.total))
    }

    /// The contribution of `node` to each counter.
    #[must_use]
    pub fn totals_of(&self, node: NodeId) -> BTreeMap<String, i64> {
        let counts = self.counters.iter();
        counts
            .filter_map(|(name, counts)| Some((name.clone(), counts.get(&node)?.total)))
            .collect()
    }

    /// The live updates in a range of dots.
    pub fn current(&self, dots: RangeInclusive<Dot>) -> impl Iterator<Item = Update> + '_ {
        let current = self.current.range(dots);
        current.map(|(dot, change)| Update {
            dot: *dot,
            change: change.clone(),
        })
    }

    /// All live updates.
    pub fn all_current(&self) -> impl Iterator<Item = Update> + '_ {
        let name = |(origin, number)| Dot { origin, number };
        self.current(name((NodeId(0), 0))..=name((NodeId(u16::MAX), u64::MAX)))
    }

    /// The number of live updates.
    #[must_use]
    pub fn len(&self) -> usize {
        self.current.len()
    }

    /// Whether there are no live updates.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.current.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Generates updates from several nodes, with cumulative totals and unique timestamps, as real nodes produce.
    fn updates() -> impl Strategy<Value = Vec<Update>> {
        let change = (1..4u16, 0..3u8, 0..3u64, -5..6i64);
        prop::collection::vec(change, 0..40).prop_map(|changes| {
            let (mut numbers, mut totals) = (BTreeMap::new(), BTreeMap::new());
            let update = |(at, (node, kind, key, n)): (usize, (u16, u8, u64, i64))| {
                let origin = NodeId(node);
                let number = numbers.entry(node).or_insert(0);
                *number += 1;
                let dot = Dot {
                    origin,
                    number: *number,
                };
                let change = match kind {
                    0 => Change::Write {
                        key,
                        value: n,
                        // Unrelated to the order of nodes or updates.
                        stamp: Stamp::new((at as u64 * 7) % 41, origin),
                    },
                    1 => Change::Element {
                        set: String::new(),
                        element: n,
                    },
                    _ => {
                        let total = totals.entry((node, key)).or_insert(0);
                        *total += n;
                        Change::Count {
                            counter: key.to_string(),
                            total: *total,
                        }
                    }
                };
                Update { dot, change }
            };
            changes.into_iter().enumerate().map(update).collect()
        })
    }

    type Observed = (Vec<(Option<i64>, Version)>, Vec<i64>, Vec<i64>);

    fn observed(replica: &Replica) -> Observed {
        (
            (0..3).map(|key| replica.register(key)).collect(),
            replica.set(""),
            (0..3).map(|key| replica.counter(&key.to_string())).collect(),
        )
    }

    fn merged(updates: impl IntoIterator<Item = Update>) -> Replica {
        let mut replica = Replica::new(None);
        updates.into_iter().for_each(|update| replica.merge(update));
        replica
    }

    /// The expected state, computed directly from all updates.
    fn by_definition(updates: &[Update]) -> Observed {
        let register = |wanted| {
            let writes = updates.iter().filter_map(|update| match update.change {
                Change::Write { key, value, stamp } if key == wanted => Some((stamp, value)),
                _ => None,
            });
            let last = writes.max();
            last.map_or((None, Version(0)), |(stamp, value)| {
                (Some(value), stamp.version())
            })
        };
        let elements: BTreeSet<i64> = (updates.iter())
            .filter_map(|update| match update.change {
                Change::Element { element, .. } => Some(element),
                _ => None,
            })
            .collect();
        let counter = |wanted: u64| {
            let mut last = BTreeMap::new();
            for update in updates {
                if let Change::Count { counter, total } = &update.change
                    && *counter == wanted.to_string()
                {
                    last.insert(update.dot.origin, *total);
                }
            }
            last.values().sum()
        };
        (
            (0..3).map(register).collect(),
            elements.into_iter().collect(),
            (0..3).map(counter).collect(),
        )
    }

    proptest! {
        #![proptest_config(splitbrain_stage::simulation::seeded(256))]

        #[test]
        fn neither_order_nor_repetition_matters(updates in updates(), order in any::<u64>()) {
            let expected = by_definition(&updates);
            let mut mixed = [&updates[..], &updates[..updates.len() / 2]].concat();
            let place = |update: &Update| {
                let Dot { origin, number } = update.dot;
                (number ^ (u64::from(origin.0) << 32) ^ order).wrapping_mul(0x9E37_79B9_7F4A_7C15)
            };
            prop_assert_eq!(observed(&merged(updates)), expected.clone());
            mixed.sort_by_key(place);
            let replica = merged(mixed);
            prop_assert_eq!(observed(&replica), expected.clone());
            // Superseded updates are not needed.
            prop_assert_eq!(observed(&merged(replica.all_current())), expected);
        }
    }

    #[test]
    fn superseded_updates_are_discarded() {
        let origin = NodeId(1);
        let counts = (1..=100).map(|number| Update {
            dot: Dot { origin, number },
            change: Change::Count {
                counter: String::new(),
                total: number.cast_signed(),
            },
        });
        let writes = (101..=200).map(|number| Update {
            dot: Dot { origin, number },
            change: Change::Write {
                key: 7,
                value: 0,
                stamp: Stamp::new(number, origin),
            },
        });
        assert_eq!(merged(counts.chain(writes)).len(), 2);
    }
}
