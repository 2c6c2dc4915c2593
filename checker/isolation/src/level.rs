//! Isolation levels, their names, and the implications between them.

use std::fmt;
use std::str::FromStr;

/// An isolation guarantee, without a constraint on the order of sessions or real time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Isolation {
    /// Writes do not interleave: no G0 (Adya's PL-1).
    ReadUncommitted,
    /// Reads see only committed data, and information flow is acyclic: no G1 (Adya's PL-2).
    ReadCommitted,
    /// Read committed, and no key is overwritten between a transaction's read and its write of that key: no lost update
    /// (Adya's PL-CS, with every such read treated as a cursor read).
    CursorStability,
    /// Read committed, and once a transaction has seen one effect of another, its later reads see all of them (Bailis
    /// et al., "Highly available transactions", 2013).
    MonotonicAtomicView,
    /// A transaction that sees one effect of another sees all of them, regardless of the order of its reads.
    ReadAtomic,
    /// No cycle of item dependencies: no G2-item (Adya's PL-2.99). It differs from serializable only for predicates.
    RepeatableRead,
    /// Read atomic, and a transaction that sees another also sees everything that the other saw, including the earlier
    /// transactions of its session (transactional causal consistency).
    Causal,
    /// Causal, and of two transactions that write the same key, one sees the other: no G-single (Adya's PL-2+).
    ParallelSnapshotIsolation,
    /// Each transaction reads from one snapshot, and the first committer wins: every cycle has two adjacent
    /// anti-dependencies (Cerone and Gotsman, "Analysing snapshot isolation", 2016).
    SnapshotIsolation,
    /// Equivalent to a serial execution: no cycle at all (Adya's PL-3).
    Serializable,
}

impl Isolation {
    /// All guarantees. Each is listed after the guarantees that it implies.
    pub const ALL: [Self; 10] = [
        Self::ReadUncommitted,
        Self::ReadCommitted,
        Self::CursorStability,
        Self::MonotonicAtomicView,
        Self::ReadAtomic,
        Self::RepeatableRead,
        Self::Causal,
        Self::ParallelSnapshotIsolation,
        Self::SnapshotIsolation,
        Self::Serializable,
    ];

    fn summary(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "writes do not interleave (no G0)",
            Self::ReadCommitted => "reads see only committed data, with no circular information flow (no G1)",
            Self::CursorStability => "read-committed, and no update is lost",
            Self::MonotonicAtomicView => {
                "once a transaction sees one effect of another, it sees all the others from then on"
            }
            Self::ReadAtomic => "a transaction that sees one effect of another sees all of them",
            Self::RepeatableRead => "serializable except for phantoms (no G2-item)",
            Self::Causal => {
                "seeing a transaction implies seeing everything that it saw, including its own session"
            }
            Self::ParallelSnapshotIsolation => {
                "visibility is transitive, and of two transactions that write the same key, one sees the \
                 other (no G-single)"
            }
            Self::SnapshotIsolation => {
                "all reads come from one snapshot, and the first committer wins (no G-nonadjacent)"
            }
            Self::Serializable => "equivalent to some serial order",
        }
    }

    /// Whether it can be decided without searching version orders.
    pub(crate) fn is_quick(self) -> bool {
        self <= Self::ReadCommitted
            || matches!(self, Self::MonotonicAtomicView | Self::ReadAtomic | Self::Causal)
    }

    /// Whether a predicate read must be as recent for the rows that it did not return as for the others.
    pub(crate) fn forbids_phantoms(self) -> bool {
        self.implies(Self::Causal)
    }

    /// Whether it is defined by an order of all snapshots and commits, which [`crate::schedule`] can search for.
    pub(crate) fn has_schedule(self) -> bool {
        !self.is_quick() && self != Self::ParallelSnapshotIsolation
    }

    const fn next_weaker(self) -> &'static [Self] {
        match self {
            Self::Serializable => &[Self::RepeatableRead, Self::SnapshotIsolation],
            Self::SnapshotIsolation => &[Self::ParallelSnapshotIsolation],
            Self::ParallelSnapshotIsolation => &[Self::Causal, Self::CursorStability],
            Self::RepeatableRead => &[Self::CursorStability, Self::ReadAtomic],
            Self::Causal => &[Self::ReadAtomic],
            Self::ReadAtomic => &[Self::MonotonicAtomicView],
            Self::MonotonicAtomicView | Self::CursorStability => &[Self::ReadCommitted],
            Self::ReadCommitted => &[Self::ReadUncommitted],
            Self::ReadUncommitted => &[],
        }
    }

    /// Whether every history that satisfies this guarantee also satisfies `weaker`. Each implies itself.
    #[must_use]
    pub fn implies(self, weaker: Self) -> bool {
        /// For each guarantee, a bit set of those that it implies.
        const IMPLIED: [u16; Isolation::ALL.len()] = {
            let mut implied = [0; Isolation::ALL.len()];
            let mut at = 0;
            while at < implied.len() {
                implied[at] = 1 << at;
                let mut weaker = Isolation::ALL[at].next_weaker();
                while let [next, others @ ..] = weaker {
                    implied[at] |= implied[*next as usize];
                    weaker = others;
                }
                at += 1;
            }
            implied
        };
        IMPLIED[self as usize] >> weaker as usize & 1 == 1
    }
}

/// An order of transactions that dependencies must respect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Order {
    /// No constraint.
    Free,
    /// Session order: a process's transactions take effect in the order in which it ran them.
    Session,
    /// Real time: a transaction takes effect after all that completed before it began.
    RealTime,
}

impl Order {
    /// All orders, weakest first.
    pub const ALL: [Self; 3] = [Self::Free, Self::Session, Self::RealTime];
}

/// An isolation level: a guarantee together with an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Level {
    /// The isolation guarantee.
    pub isolation: Isolation,
    /// The order that transactions must respect in addition to the guarantee.
    pub order: Order,
}

impl Level {
    /// Strict serializability, which implies all others.
    pub const STRICT: Self = Self {
        isolation: Isolation::Serializable,
        order: Order::RealTime,
    };

    /// All levels. Each is listed after the levels that it implies.
    ///
    /// Causal consistency is defined by sessions, so it has no variant without an order.
    pub fn all() -> impl Iterator<Item = Self> {
        let of = |order| Isolation::ALL.map(|isolation| Self { isolation, order });
        let all = Order::ALL.into_iter().flat_map(of);
        all.filter(|level| (level.isolation, level.order) != (Isolation::Causal, Order::Free))
    }

    /// Whether every history that satisfies this level also satisfies `weaker`. Each implies itself.
    #[must_use]
    pub fn implies(self, weaker: Self) -> bool {
        self.isolation.implies(weaker.isolation) && self.order >= weaker.order
    }

    /// Returns the weakest elements of `levels`: those that imply no other element.
    #[must_use]
    pub fn weakest(levels: &[Self]) -> Vec<Self> {
        let implies_other = |level: &&Self| {
            levels
                .iter()
                .any(|other| other != *level && level.implies(*other))
        };
        levels
            .iter()
            .filter(|level| !implies_other(level))
            .copied()
            .collect()
    }

    /// Returns the strongest elements of `levels`: those that no other element implies.
    #[must_use]
    pub fn strongest(levels: &[Self]) -> Vec<Self> {
        let is_implied = |level: &&Self| {
            levels
                .iter()
                .any(|other| other != *level && other.implies(**level))
        };
        levels
            .iter()
            .filter(|level| !is_implied(level))
            .copied()
            .collect()
    }
}

/// The name of a level, with the prefix of its order.
macro_rules! names {
    ($order:expr, $name:literal) => {
        match $order {
            Order::Free => $name,
            Order::Session => concat!("strong-session-", $name),
            Order::RealTime => concat!("strong-", $name),
        }
    };
}

impl Level {
    /// The level's name, as written on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match (self.isolation, self.order) {
            (Isolation::Serializable, Order::RealTime) => "strict-serializable",
            (Isolation::Causal, Order::Session) => "causal",
            (Isolation::ReadUncommitted, order) => names!(order, "read-uncommitted"),
            (Isolation::ReadCommitted, order) => names!(order, "read-committed"),
            (Isolation::CursorStability, order) => names!(order, "cursor-stability"),
            (Isolation::MonotonicAtomicView, order) => names!(order, "monotonic-atomic-view"),
            (Isolation::ReadAtomic, order) => names!(order, "read-atomic"),
            (Isolation::RepeatableRead, order) => names!(order, "repeatable-read"),
            (Isolation::Causal, order) => names!(order, "causal"),
            (Isolation::ParallelSnapshotIsolation, order) => names!(order, "parallel-snapshot-isolation"),
            (Isolation::SnapshotIsolation, order) => names!(order, "snapshot-isolation"),
            (Isolation::Serializable, order) => names!(order, "serializable"),
        }
    }
}

impl Level {
    /// A one-line description of the level's requirements.
    #[must_use]
    pub fn summary(self) -> String {
        let of = self.isolation.summary();
        match (self.isolation, self.order) {
            (_, Order::Free) | (Isolation::Causal, Order::Session) => of.to_owned(),
            // These levels allow stale reads.
            (weak, Order::Session) if weak < Isolation::ReadAtomic => {
                format!("{of}, and writes respect the order of each process")
            }
            (weak, Order::RealTime) if weak < Isolation::ReadAtomic => {
                format!("{of}, and writes respect real time")
            }
            (_, Order::Session) => format!("{of}, and each process sees its own earlier transactions"),
            (_, Order::RealTime) => {
                format!("{of}, and each transaction sees all that completed before it began")
            }
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The error for a name that is not a [`Level`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown isolation level `{0}`; known: {known}", known = names())]
pub struct UnknownLevel(String);

fn names() -> String {
    let names: Vec<&str> = Level::all().map(Level::name).collect();
    names.join(", ")
}

impl FromStr for Level {
    type Err = UnknownLevel;

    fn from_str(name: &str) -> Result<Self, UnknownLevel> {
        // Elle writes levels as keywords, and also knows them by Adya's names.
        let plain = name.trim_start_matches(':').to_ascii_lowercase();
        let prefix = ["strong-session-", "strong-"]
            .into_iter()
            .find(|prefix| plain.starts_with(prefix))
            .unwrap_or("");
        let isolation = match &plain[prefix.len()..] {
            "pl-1" => "read-uncommitted",
            "pl-2" => "read-committed",
            "pl-cs" => "cursor-stability",
            "pl-2.99" => "repeatable-read",
            "pl-2+" | "consistent-view" => "parallel-snapshot-isolation",
            "pl-si" => "snapshot-isolation",
            "pl-3" | "conflict-serializable" => "serializable",
            "pl-ss" => "strict-serializable",
            other => other,
        };
        let plain = format!("{prefix}{isolation}");
        let plain = match &*plain {
            "strong-serializable" => "strict-serializable",
            "strong-session-causal" => "causal",
            other => other,
        };
        Self::all()
            .find(|level| level.name() == plain)
            .ok_or_else(|| UnknownLevel(name.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::{Isolation, Level, Order};

    #[test]
    fn levels_parse_by_name_and_are_listed_after_those_they_imply() {
        let all: Vec<Level> = Level::all().collect();
        assert_eq!(all.len(), 29);
        for (at, level) in all.iter().enumerate() {
            assert_eq!(level.name().parse(), Ok(*level));
            assert!(Level::STRICT.implies(*level));
            assert!(!all[..at].iter().any(|before| before.implies(*level)), "{level}");
        }
        assert!("serialisable".parse::<Level>().is_err());
    }

    #[test]
    fn the_ends_of_the_lattice_are_found() {
        let level = |isolation, order| Level { isolation, order };
        let snapshot = level(Isolation::SnapshotIsolation, Order::Free);
        let causal = level(Isolation::Causal, Order::Session);
        // Without sessions even snapshots may go back in time.
        assert!(!snapshot.implies(causal) && !causal.implies(snapshot));
        let all: Vec<Level> = Level::all().collect();
        assert_eq!(Level::strongest(&all), [Level::STRICT]);
        assert_eq!(Level::weakest(&all), [all[0]]);
        assert_eq!(Level::weakest(&[snapshot, causal]), [snapshot, causal]);
    }
}
