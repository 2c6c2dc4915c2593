//! The keys that an entry accesses, which determine the entries that it conflicts with.

use serde::{Deserialize, Serialize};

/// The hashes of the keys that an entry reads or writes. A collision only causes an unnecessary wait.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Footprint {
    /// The key hashes.
    pub keys: Vec<u32>,
    /// Whether the entry writes any of the keys.
    pub writes: bool,
}

impl Footprint {
    /// The footprint of an operation on `keys`.
    pub(crate) fn new(keys: Vec<u64>, writes: bool) -> Self {
        let keys = keys.into_iter().map(fold_key).collect();
        Self { keys, writes }
    }

    /// Whether the two entries conflict: they share a key, and at least one of them writes.
    #[must_use]
    pub fn conflicts(&self, other: &Self) -> bool {
        (self.writes || other.writes) && self.keys.iter().any(|key| other.keys.contains(key))
    }
}

/// Folds a key to 32 bits, which halves the space and causes few collisions.
pub(crate) fn fold_key(key: u64) -> u32 {
    ((key ^ (key >> 32)) & u64::from(u32::MAX)) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_conflict_only_if_one_writes_a_shared_key() {
        let writes = |keys: &[u64]| Footprint::new(keys.to_vec(), true);
        let reads = |keys: &[u64]| Footprint::new(keys.to_vec(), false);
        assert!(writes(&[1, 2]).conflicts(&writes(&[2, 3])));
        assert!(writes(&[1, 2]).conflicts(&reads(&[2])) && reads(&[2]).conflicts(&writes(&[1, 2])));
        assert!(!reads(&[2]).conflicts(&reads(&[2])));
        assert!(!writes(&[1]).conflicts(&writes(&[2])));
        assert!(
            !Footprint::default().conflicts(&writes(&[0])),
            "a no-op has no keys"
        );
    }
}
