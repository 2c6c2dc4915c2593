//! Which register each client reads next in the final reads.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::Key;

use crate::config::plan::JudgedMode;
use crate::workload::OpGenerator;

/// The registers of the final reads, shared by all clients.
#[derive(Default)]
pub(crate) struct FinalKeys {
    /// The keys to read at every node, the written ones first.
    all: Vec<Key>,
    /// For each node, how many of them its clients have taken.
    taken: Vec<AtomicUsize>,
    written: usize,
    required: Mutex<Required>,
    /// For each read mode, whether its reads can show that a write was lost.
    is_conclusive: Vec<bool>,
}

/// The written keys that have not been read yet. One stays here until its read succeeds, because some nodes reject every read.
struct Required {
    keys: BTreeSet<Key>,
    /// The key that was handed out last.
    cursor: Key,
}

impl Default for Required {
    fn default() -> Self {
        Self {
            keys: BTreeSet::new(),
            cursor: Key(0),
        }
    }
}

impl FinalKeys {
    /// The keys of a workload on so many nodes. If some read modes are never stale, only they can satisfy the requirement,
    /// because the others may return an old value without violating their claim.
    pub(crate) fn new(generator: &dyn OpGenerator, nodes: usize, modes: &[JudgedMode]) -> Self {
        let mut all = generator.written_keys();
        let keys: BTreeSet<Key> = all.iter().copied().collect();
        all.extend(
            generator
                .final_keys()
                .into_iter()
                .filter(|key| !keys.contains(key)),
        );
        let is_current = |mode: &JudgedMode| {
            mode.claim
                .parse()
                .is_ok_and(|it: Consistency| it.implies(Consistency::Regular))
        };
        let has_current = modes.iter().any(is_current);
        Self {
            all,
            taken: (0..nodes).map(|_| AtomicUsize::new(0)).collect(),
            written: keys.len(),
            required: Mutex::new(Required { keys, cursor: Key(0) }),
            is_conclusive: modes
                .iter()
                .map(|mode| !has_current || is_current(mode))
                .collect(),
        }
    }

    /// Whether the workload has no registers.
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    fn required(&self) -> MutexGuard<'_, Required> {
        self.required.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A written key that has not been read yet, if this read mode can satisfy that requirement. The keys are handed out in turn.
    pub(super) fn next_required(&self, read_mode: usize) -> Option<Key> {
        let mut required = self.is_conclusive.get(read_mode)?.then(|| self.required())?;
        let mut later = required
            .keys
            .range((Bound::Excluded(required.cursor), Bound::Unbounded));
        required.cursor = *later.next().or(required.keys.first())?;
        Some(required.cursor)
    }

    /// Records that the read of a required key has succeeded.
    pub(super) fn was_read(&self, key: Key) {
        self.required().keys.remove(&key);
    }

    /// The next key that no client has read at this node.
    pub(super) fn next_at(&self, node: usize) -> Option<Key> {
        self.all
            .get(self.taken.get(node)?.fetch_add(1, Ordering::Relaxed))
            .copied()
    }

    /// Describes the written keys that were not read, if there are any.
    pub(super) fn unread(&self) -> Option<String> {
        let keys = &self.required().keys;
        let (first, count, written) = (keys.first()?, keys.len(), self.written);
        Some(format!(
            "{count} of {written} written keys had no final read, such as key {first}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use crate::config::registry::Registry;
    use splitbrain_checker::history::Outcome;

    use super::*;
    use crate::config::configure;
    use crate::config::options::Options;
    use crate::workload::{Completion, Thread};

    /// The keys after five acknowledged writes, each of which retires its key.
    fn after_five_writes(read_modes: &str) -> FinalKeys {
        let line = format!("splitbrain run --read-mode {read_modes} --keys 2 --ops-per-key 1 --mix write=1");
        let plan = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
        let mut generator = plan.generator().unwrap();
        for _ in 0..5 {
            let request = generator.next(Thread(0), false).as_register().unwrap();
            generator.observe(&Completion {
                request,
                outcome: Outcome::Ok,
                observed: None,
            });
        }
        FinalKeys::new(&*generator, 1, &plan.read_modes)
    }

    #[test]
    fn every_written_key_is_required_until_it_is_read() {
        let keys = after_five_writes("log");
        let required: BTreeSet<Key> = (0..9).filter_map(|_| keys.next_required(0)).collect();
        let at_node: Vec<Key> = std::iter::from_fn(|| keys.next_at(0)).collect();
        assert_eq!((required.len(), at_node.len()), (5, 7));
        assert!(at_node[..5].iter().all(|key| required.contains(key)));
        at_node[1..].iter().for_each(|key| keys.was_read(*key));
        assert!(keys.unread().unwrap().starts_with("1 of 5 written keys"));
        keys.was_read(at_node[0]);
        assert_eq!((keys.next_required(0), keys.unread()), (None, None));
    }

    #[test]
    fn a_weak_read_mode_counts_only_if_there_is_no_linearizable_one() {
        assert_eq!(after_five_writes("log,follower-local").next_required(1), None);
        assert!(after_five_writes("follower-local").next_required(0).is_some());
    }
}
