//! Cluster states in which a fault is especially likely to expose a bug.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Instant;

use rand_chacha::rand_core::Rng;
use serde::{Deserialize, Serialize};

use super::room::{Neighbors, leave_someone_alive};
use super::{FaultKind, Schedule};
use crate::rng;

/// The random stream for moments, distinct from those of the fault types.
const STREAM: u64 = 1 << 32;

/// The minimum duration of an election, in milliseconds.
const ELECTION_MS: u64 = 200;

/// A cluster state that a fault can wait for. Most consensus bugs need a fault within a few milliseconds of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Moment {
    /// A new leader has just been elected, or the same one in a later term.
    AfterElection,
    /// A leader has log entries that it does not know to be committed.
    BeforeCommit,
    /// A node is receiving a snapshot.
    DuringSnapshot,
    /// A node is catching up, by any method.
    DuringSynchronization,
    /// A node has just caught up.
    AfterSynchronization,
}

impl Moment {
    /// Every moment.
    pub const ALL: [Self; 5] = [
        Self::AfterElection,
        Self::BeforeCommit,
        Self::DuringSnapshot,
        Self::DuringSynchronization,
        Self::AfterSynchronization,
    ];

    /// Its name in schedules.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::AfterElection => "after-election",
            Self::BeforeCommit => "before-commit",
            Self::DuringSnapshot => "during-snapshot",
            Self::DuringSynchronization => "during-synchronization",
            Self::AfterSynchronization => "after-synchronization",
        }
    }

    /// A clause that reports that the moment did not occur.
    pub(crate) fn missed(self) -> &'static str {
        match self {
            Self::AfterElection => "no leader was elected",
            Self::BeforeCommit => "no leader had uncommitted entries",
            Self::DuringSnapshot => "no node was sent a snapshot",
            Self::DuringSynchronization => "no node was catching up",
            Self::AfterSynchronization => "no node had just caught up",
        }
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Reports when moments occur. The caller implements it, because this crate knows no protocol.
pub trait Moments: Sync {
    /// A short description, such as `n3 had just come to lead in term 7`, if `moment` began after `since` and is not
    /// known to be over.
    fn seen(&self, moment: Moment, since: Instant) -> Option<String>;

    /// Sets whether a fault is waiting for a moment. While one is, the nodes should be polled frequently.
    fn look_closely(&self, closely: bool);
}

/// An implementation that never reports a moment.
#[derive(Clone, Copy, Debug)]
pub struct NoMoments;

impl Moments for NoMoments {
    fn seen(&self, _moment: Moment, _since: Instant) -> Option<String> {
        None
    }

    fn look_closely(&self, _closely: bool) {}
}

impl Schedule {
    /// Makes each fault wait for a moment that is likely to occur:
    ///
    /// - Half of the faults that follow one of their own type start right after it, and wait for a node to be catching
    ///   up, receiving a snapshot, or to have caught up.
    /// - A fault waits for an election if one of another type starts just before or during its wait.
    /// - Any other fault waits for a leader with uncommitted entries.
    ///
    /// Durations are unchanged. Because start times change, some faults may have to target fewer nodes, as in
    /// [`Schedule::generate`]. This uses a separate stream of `seed`. `count` is the number of nodes.
    pub fn target(&mut self, seed: u64, count: usize) {
        let mut rng = rng::from_seed_and_stream(seed, STREAM);
        let mut free_from_ms: BTreeMap<FaultKind, u64> = BTreeMap::new();
        for fault in &mut self.events {
            let kind = fault.variant.kind();
            let place = rng.next_u64() % 6;
            if let Some(healed_ms) = free_from_ms.get(&kind).filter(|_| place < 3) {
                let duration_ms = fault.stop_ms - fault.start_ms;
                (fault.start_ms, fault.stop_ms) = (*healed_ms, healed_ms + duration_ms);
                fault.when = Some(match place {
                    0 => Moment::DuringSnapshot,
                    1 => Moment::DuringSynchronization,
                    _ => Moment::AfterSynchronization,
                });
            }
            free_from_ms.insert(kind, fault.stop_ms);
        }
        let starts: Vec<(FaultKind, u64)> = (self.events.iter())
            .map(|fault| (fault.variant.kind(), fault.start_ms))
            .collect();
        let neighbors = Neighbors::of(&self.events);
        for fault in self.events.iter_mut().filter(|fault| fault.when.is_none()) {
            let waits = fault.start_ms.saturating_sub(ELECTION_MS)..fault.start_ms.midpoint(fault.stop_ms);
            let dethrones =
                |(kind, at): &(FaultKind, u64)| *kind != fault.variant.kind() && waits.contains(at);
            let near = neighbors.active_between(waits.start, waits.end);
            fault.when = Some(match near.iter().map(|index| &starts[*index]).any(dethrones) {
                true => Moment::AfterElection,
                false => Moment::BeforeCommit,
            });
        }
        leave_someone_alive(&mut self.events, count);
        self.number();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedule::{FaultKind, Intervals};

    fn targeted(seed: u64, kinds: &[FaultKind]) -> (Schedule, Schedule) {
        let intervals = Intervals::for_time_limit(600_000);
        let plain = Schedule::generate(seed, kinds, 600_000, &intervals, 5).unwrap();
        let mut targeted = plain.clone();
        targeted.target(seed, 5);
        (plain, targeted)
    }

    #[test]
    fn all_moments_are_waited_for_and_nothing_but_times_changes() {
        let kinds = [
            FaultKind::Partition,
            FaultKind::Loss,
            FaultKind::Cut,
            FaultKind::Delay,
        ];
        let (plain, targeted) = targeted(4, &kinds);
        for moment in Moment::ALL {
            let waiting = targeted.events.iter().filter(|fault| fault.when == Some(moment));
            assert!(waiting.count() > 5, "{moment}");
        }
        for before in &plain.events {
            let after = targeted
                .events
                .iter()
                .find(|after| after.seed == before.seed)
                .unwrap();
            assert_eq!(before.variant, after.variant);
            assert_eq!(before.duration(), after.duration());
            assert!(after.start_ms <= before.start_ms);
        }
    }

    #[test]
    fn targeted_schedules_are_in_order() {
        for seed in 0..10 {
            let (_, targeted) = targeted(seed, &FaultKind::ALL);
            assert_eq!(targeted.validate(5), Ok(()));
        }
    }
}
