//! Live counts of ok operations, by which a run decides when to start its faults, end a hold, and stop its load.

use std::sync::atomic::{AtomicU64, Ordering};

use splitbrain_check::OpKind;

use crate::workload::Weights;

/// Counts of the ok operations that were invoked since the last [`restart`](Self::restart).
#[derive(Debug)]
pub struct Served {
    pub(crate) since_ns: AtomicU64,
    writes: AtomicU64,
    cas: AtomicU64,
    /// By read mode.
    reads: Vec<AtomicU64>,
    /// By node: when the latest ok read and the latest acknowledged update were invoked there.
    pub(crate) latest_ns: Vec<[AtomicU64; 2]>,
}

impl Served {
    /// Zero counts.
    #[must_use]
    pub fn new(read_modes: usize, nodes: usize) -> Self {
        Self {
            since_ns: AtomicU64::new(0),
            writes: AtomicU64::new(0),
            cas: AtomicU64::new(0),
            reads: (0..read_modes).map(|_| AtomicU64::new(0)).collect(),
            latest_ns: (0..nodes).map(|_| Default::default()).collect(),
        }
    }

    /// Counts an ok operation that a client of this read mode sent to `node`.
    pub(super) fn count(&self, kind: OpKind, read_mode: usize, node: usize, invoked_ns: u64) {
        self.latest_ns[node][usize::from(kind != OpKind::Read)].fetch_max(invoked_ns, Ordering::Relaxed);
        let count = match kind {
            OpKind::Read => &self.reads[read_mode],
            OpKind::Write => &self.writes,
            OpKind::Cas => &self.cas,
        };
        if invoked_ns >= self.since_ns.load(Ordering::SeqCst) {
            count.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Counts only the operations that are invoked from `now_ns` on.
    pub fn restart(&self, now_ns: u64) {
        self.since_ns.store(now_ns, Ordering::SeqCst);
        for count in self.reads.iter().chain([&self.writes, &self.cas]) {
            count.store(0, Ordering::SeqCst);
        }
    }

    /// Whether there were `least` of each kind that the weights ask for, and `least` reads by each read mode.
    #[must_use]
    pub fn has(&self, least: u64, weights: Weights) -> bool {
        let is_enough = |count: &AtomicU64| count.load(Ordering::Relaxed) >= least;
        (weights.write == 0 || is_enough(&self.writes))
            && (weights.cas == 0 || is_enough(&self.cas))
            && self.reads.iter().all(is_enough)
    }

    /// The count of the reads of this read mode.
    pub(super) fn reads(&self, read_mode: usize) -> u64 {
        self.reads[read_mode].load(Ordering::Relaxed)
    }

    /// When the latest update that `node` acknowledged was invoked; for a workload without updates, its latest ok operation.
    #[must_use]
    pub fn acknowledged_ns(&self, node: usize, weights: Weights) -> u64 {
        let has_updates = weights.write > 0 || weights.cas > 0;
        self.latest_ns[node][usize::from(has_updates)].load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn weights(cas: u32) -> Weights {
        Weights {
            read: 1,
            write: 1,
            cas,
        }
    }

    #[test]
    fn every_kind_and_every_read_mode_is_asked_for() {
        let served = Served::new(2, 1);
        for (kind, read_mode) in [(OpKind::Write, 0), (OpKind::Read, 0), (OpKind::Read, 1)] {
            assert!(!served.has(1, weights(0)));
            served.count(kind, read_mode, 0, 1);
        }
        assert!(served.has(1, weights(0)) && !served.has(2, weights(0)));
        assert!(!served.has(1, weights(1)), "no cas was ok");
    }

    #[test]
    fn operations_that_were_in_flight_at_a_restart_do_not_count() {
        let served = Served::new(1, 2);
        served.count(OpKind::Write, 0, 0, 5);
        served.restart(10);
        served.count(OpKind::Read, 0, 1, 12);
        served.count(OpKind::Write, 0, 1, 9);
        assert!(!served.has(1, weights(0)));
        assert_eq!(served.acknowledged_ns(1, weights(0)), 9);
        served.count(OpKind::Write, 0, 1, 10);
        assert!(served.has(1, weights(0)));
    }
}
