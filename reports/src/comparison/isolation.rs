//! The reads that a node serves while it is isolated for longer than its system's timeouts.

use serde::{Deserialize, Serialize};

use super::results::Slots;
use crate::read_cost::Role;

/// A node has served until the end if it did after this share of the partition. Its reads are not continuous.
const END_SHARE: f64 = 0.85;
/// The time at which a node stopped is withheld if it may be wrong by more than this.
const GAP_MAX_MS: f64 = 1_000.0;

/// The reads of one mode at one isolated node. Times are in milliseconds from the start of the partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Isolation {
    /// The role of the node when the partition began.
    pub role: Role,
    /// How long it was isolated.
    pub partition_ms: f64,
    /// When the last successful read began, if there was one.
    pub served_ms: Option<f64>,
    /// When the first unsuccessful read after it began, if there was one.
    pub failed_ms: Option<f64>,
    /// The reads in the last third of the partition, and how many of them succeeded.
    pub steady: Slots,
    /// The times of some reads, each with its staleness. They include the stalest one.
    pub staleness_ms: Vec<(f64, f64)>,
}

impl Isolation {
    /// A partition without reads.
    #[must_use]
    pub fn new(role: Role, partition_ms: f64) -> Self {
        Self {
            role,
            partition_ms,
            served_ms: None,
            failed_ms: None,
            steady: Slots::default(),
            staleness_ms: Vec::new(),
        }
    }

    /// Whether the reads show if the node stopped serving. The absence of reads does not.
    #[must_use]
    pub fn is_conclusive(&self) -> bool {
        self.served_ms.is_none() || self.failed_ms.is_some() || self.serves_until_end()
    }

    /// Whether it served until the end, and returned data older than half of the partition's duration.
    #[must_use]
    pub fn is_unbounded(&self) -> bool {
        self.serves_until_end() && self.stalest_ms() > self.partition_ms / 2.0
    }

    /// Whether the reads were frequent enough to show when it stopped.
    pub(super) fn is_precise(&self) -> bool {
        self.failed_ms
            .is_some_and(|ms| ms - self.served_ms.unwrap_or(0.0) <= GAP_MAX_MS)
    }

    fn serves_until_end(&self) -> bool {
        self.served_ms > Some(self.partition_ms * END_SHARE)
    }

    fn stalest_ms(&self) -> f64 {
        self.staleness_ms.iter().map(|(_, ms)| *ms).fold(0.0, f64::max)
    }
}

/// How a read mode behaves in a minority, at the worst of its isolated nodes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Minority {
    /// It served no read.
    Never,
    /// It stopped after this many milliseconds, which bounds its staleness.
    Stops(f64),
    /// It kept serving ever older data.
    Unbounded,
    /// It kept serving recent data, for example because the driver uses other nodes.
    Fresh,
}

impl Minority {
    pub(super) fn of(isolations: &[Isolation]) -> Option<Self> {
        let mut serving = isolations.iter().filter(|it| it.serves_until_end()).peekable();
        let served_ms = isolations.iter().filter_map(|it| it.served_ms).reduce(f64::max);
        Some(match serving.peek().copied() {
            _ if isolations.is_empty() => return None,
            None => served_ms.map_or(Self::Never, Self::Stops),
            Some(_) if serving.any(Isolation::is_unbounded) => Self::Unbounded,
            Some(_) => Self::Fresh,
        })
    }

    /// For how long it serves, in a word. The time is withheld if it is unreliable.
    pub(super) fn duration(self, partition_ms: f64, is_unreliable: bool) -> String {
        match self {
            Self::Never | Self::Stops(_) if is_unreliable => "stops".to_owned(),
            Self::Never => "0\u{a0}s".to_owned(),
            Self::Stops(ms) => format!("{:.1}\u{a0}s", (ms / 100.0).ceil().max(1.0) / 10.0),
            Self::Unbounded | Self::Fresh => format!(">{}\u{a0}s", (partition_ms / 1e3).floor()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_node_decides() {
        let node = |served_ms: Option<f64>, served, stale_ms| Isolation {
            served_ms,
            steady: Slots { served, total: 9 },
            staleness_ms: Vec::from_iter(served_ms.map(|at| (at, stale_ms))),
            ..Isolation::new(Role::Follower, 6e3)
        };
        let (never, stops) = (node(None, 0, 0.0), node(Some(810.0), 0, 800.0));
        assert_eq!(Minority::of(&[]), None);
        assert_eq!(
            Minority::of(&[node(Some(4.5e3), 2, 4.4e3)]),
            Some(Minority::Stops(4.5e3))
        );
        assert_eq!(
            Minority::of(&[never.clone(), never.clone()]),
            Some(Minority::Never)
        );
        assert_eq!(
            Minority::of(&[never, stops.clone()]),
            Some(Minority::Stops(810.0))
        );
        assert_eq!(
            Minority::of(&[stops, node(Some(5.9e3), 9, 5.8e3)]),
            Some(Minority::Unbounded)
        );
        assert_eq!(Minority::of(&[node(Some(5.9e3), 9, 3.0)]), Some(Minority::Fresh));
        assert_eq!(
            [false, true].map(|it| Minority::Stops(810.0).duration(6e3, it)),
            ["0.9\u{a0}s", "stops"]
        );
        assert_eq!(Minority::Never.duration(6e3, true), "stops");
    }

    #[test]
    fn only_a_failed_read_shows_that_a_node_stopped() {
        let shows = |served_ms, failed_ms| {
            let node = Isolation {
                served_ms: Some(served_ms),
                failed_ms,
                ..Isolation::new(Role::Follower, 6e3)
            };
            (node.is_conclusive(), node.is_precise())
        };
        assert_eq!(shows(4.9e3, None), (false, false));
        assert_eq!(shows(5.9e3, None), (true, false));
        assert_eq!(shows(2e3, Some(5e3)), (true, false));
        assert_eq!(shows(2e3, Some(2.2e3)), (true, true));
    }
}
