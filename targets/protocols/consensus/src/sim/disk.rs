//! A simulated disk. A crash can lose unsynced writes, but never synced ones.

use std::collections::VecDeque;

use crate::sim::random::StreamRng;

/// A batch of records that is being written.
#[derive(Debug)]
struct Write<R> {
    position: u64,
    records: Vec<R>,
    replace: bool,
}

#[derive(Debug)]
pub(super) struct Disk<R> {
    durable: Vec<R>,
    in_flight: VecDeque<Write<R>>,
    /// When the last pending write will be synced, in virtual microseconds.
    busy_until_us: u64,
}

impl<R: Clone> Disk<R> {
    pub(super) fn new() -> Self {
        Self {
            durable: Vec::new(),
            in_flight: VecDeque::new(),
            busy_until_us: 0,
        }
    }

    /// Starts a write, and returns when it will be synced.
    pub(super) fn write(
        &mut self,
        now_us: u64,
        takes_us: u64,
        position: u64,
        records: Vec<R>,
        replace: bool,
    ) -> u64 {
        self.in_flight.push_back(Write {
            position,
            records,
            replace,
        });
        self.busy_until_us = self.busy_until_us.max(now_us + takes_us);
        self.busy_until_us
    }

    /// Everything up to `position` is synced.
    pub(super) fn synced(&mut self, position: u64) {
        while let Some(write) = self.in_flight.pop_front_if(|write| write.position <= position) {
            if write.replace {
                self.durable.clear();
            }
            self.durable.extend(write.records);
        }
    }

    /// Simulates a power failure. A random prefix of the pending writes survives. Replacing the entire log is
    /// atomic.
    pub(super) fn crash(&mut self, random: &mut StreamRng<'_>, now_us: u64) {
        let mut reached = match self.in_flight.len() {
            0 => 0,
            writes => random.next_u32() as usize % (writes + 1),
        };
        while let Some(write) = self.in_flight.pop_front() {
            if reached > 0 {
                reached -= 1;
                if write.replace {
                    self.durable.clear();
                }
                self.durable.extend(write.records);
            } else {
                // The interrupted write. Recovery drops a torn record, so a prefix of its records survives.
                if !write.replace {
                    let intact = random.next_u32() as usize % (write.records.len() + 1);
                    self.durable.extend(write.records.into_iter().take(intact));
                }
                break;
            }
        }
        self.in_flight.clear();
        self.busy_until_us = now_us;
    }

    pub(super) fn contents(&self) -> Vec<R> {
        self.durable.clone()
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::SeedableRng;

    use super::*;

    fn crash<R: Clone>(disk: &mut Disk<R>, seed: u64) {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        disk.crash(&mut StreamRng::Generated { rng, tape: None }, 5);
    }

    #[test]
    fn a_crash_keeps_what_was_synced_and_a_prefix_of_the_rest() {
        let mut lengths = std::collections::BTreeSet::new();
        for seed in 0..200 {
            let mut disk = Disk::new();
            disk.write(0, 10, 1, vec![1, 2], false);
            disk.write(0, 10, 2, vec![3, 4], false);
            disk.write(0, 10, 3, vec![5, 6], false);
            disk.synced(1);
            crash(&mut disk, seed);
            let contents = disk.contents();
            assert!(contents.len() >= 2, "synced records stay");
            assert_eq!(contents, [1, 2, 3, 4, 5, 6][..contents.len()]);
            lengths.insert(contents.len());
        }
        assert_eq!(lengths, (2..=6).collect(), "every prefix happens");
    }

    #[test]
    fn a_replacement_happens_wholly_or_not_at_all() {
        for seed in 0..50 {
            let mut disk = Disk::new();
            disk.write(0, 10, 1, vec![1, 2, 3], false);
            disk.synced(1);
            disk.write(0, 10, 2, vec![9, 9], true);
            crash(&mut disk, seed);
            assert!(disk.contents() == [1, 2, 3] || disk.contents() == [9, 9]);
        }
    }
}
