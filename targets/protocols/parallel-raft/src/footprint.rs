//! What an entry concerns, and so which entries it may overtake.

use serde::{Deserialize, Serialize};

/// The keys that an entry reads or writes, each as a number. Two keys that share a number are taken for one: an entry then waits
/// without need, which does no harm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Footprint {
    /// The keys.
    pub keys: Vec<u32>,
    /// Whether it changes any of them.
    pub writes: bool,
}

impl Footprint {
    /// That of something which concerns these keys.
    pub(crate) fn new(keys: Vec<u64>, writes: bool) -> Self {
        let keys = keys.into_iter().map(short).collect();
        Self { keys, writes }
    }

    /// Whether the two must keep their order: they share a key, and one of them changes it.
    #[must_use]
    pub fn conflicts(&self, other: &Self) -> bool {
        (self.writes || other.writes) && self.keys.iter().any(|key| other.keys.contains(key))
    }
}

/// Half of the bits tell keys apart well enough, in half of the space.
pub(crate) fn short(key: u64) -> u32 {
    ((key ^ (key >> 32)) & u64::from(u32::MAX)) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shared_key_that_somebody_writes_keeps_two_in_order() {
        let writes = |keys: &[u64]| Footprint::new(keys.to_vec(), true);
        let reads = |keys: &[u64]| Footprint::new(keys.to_vec(), false);
        assert!(writes(&[1, 2]).conflicts(&writes(&[2, 3])));
        assert!(writes(&[1, 2]).conflicts(&reads(&[2])) && reads(&[2]).conflicts(&writes(&[1, 2])));
        assert!(!reads(&[2]).conflicts(&reads(&[2])));
        assert!(!writes(&[1]).conflicts(&writes(&[2])));
        assert!(
            !Footprint::default().conflicts(&writes(&[0])),
            "a no-op concerns nothing"
        );
    }
}
