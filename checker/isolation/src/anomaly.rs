//! Transaction anomalies, with the names that Adya and Elle use.

use std::fmt;

use crate::level::{Isolation, Level, Order};

/// A type of anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum AnomalyKind {
    /// A read of a value that was never written.
    GarbageRead,
    /// A list that contains an element more often than it was appended.
    DuplicateElements,
    /// A list whose order contradicts the versions that the system reported for its elements.
    CyclicVersions,
    /// Write cycle: a cycle of write-write dependencies.
    G0,
    /// Aborted read: a read of a value that a failed transaction wrote.
    G1a,
    /// Intermediate read: a read of a value that its writer later overwrote in the same transaction.
    G1b,
    /// Circular information flow: a cycle of write-write and write-read dependencies.
    G1c,
    /// A committed write that builds on a write of a failed transaction.
    DirtyUpdate,
    /// Two reads of a list, neither of which is a prefix of the other.
    IncompatibleOrder,
    /// A list that contains an append without an earlier append of the same transaction before it.
    LostElements,
    /// A read of a value that the same transaction wrote only later.
    FutureRead,
    /// A predicate read that lacks a row, although every version of that row matches.
    PredicateReadMiss,
    /// A transaction that does not see its own writes, or reads two versions of a key.
    Internal,
    /// A transaction that read and wrote a key, while another wrote it between that read and its commit.
    LostUpdate,
    /// A transaction that saw one effect of another, and later missed a second one.
    NonMonotonicRead,
    /// A transaction that saw only some of another's writes.
    FracturedRead,
    /// A transaction that saw another, but missed something that the other had seen.
    CausalityViolation,
    /// A cycle with a single anti-dependency.
    GSingle,
    /// A cycle with several anti-dependencies, no two of them adjacent.
    GNonadjacent,
    /// A cycle with two adjacent anti-dependencies. With two transactions, this is write skew.
    G2Item,
    /// A [`Self::CausalityViolation`] that may need a predicate anti-dependency: a write that a predicate read missed.
    CausalityViolationPredicate,
    /// The same for [`Self::GSingle`]: a phantom.
    GSinglePredicate,
    /// The same for [`Self::GNonadjacent`].
    GNonadjacentPredicate,
    /// The same for [`Self::G2Item`].
    G2,
}

impl AnomalyKind {
    fn name(self) -> &'static str {
        match self {
            Self::GarbageRead => "garbage-read",
            Self::DuplicateElements => "duplicate-elements",
            Self::CyclicVersions => "cyclic-versions",
            Self::G0 => "G0",
            Self::G1a => "G1a",
            Self::G1b => "G1b",
            Self::G1c => "G1c",
            Self::DirtyUpdate => "dirty-update",
            Self::IncompatibleOrder => "incompatible-order",
            Self::LostElements => "lost-elements",
            Self::FutureRead => "future-read",
            Self::Internal => "internal",
            Self::LostUpdate => "lost-update",
            Self::NonMonotonicRead => "non-monotonic-read",
            Self::FracturedRead => "fractured-read",
            Self::CausalityViolation => "causality-violation",
            Self::GSingle => "G-single",
            Self::GNonadjacent => "G-nonadjacent",
            Self::G2Item => "G2-item",
            Self::PredicateReadMiss => "predicate-read-miss",
            Self::CausalityViolationPredicate => "causality-violation-predicate",
            Self::GSinglePredicate => "G-single-predicate",
            Self::GNonadjacentPredicate => "G-nonadjacent-predicate",
            Self::G2 => "G2",
        }
    }

    /// The anomaly of the same shape with predicate anti-dependencies, which repeatable read allows.
    pub(crate) fn with_predicates(self) -> Self {
        match self {
            Self::CausalityViolation => Self::CausalityViolationPredicate,
            Self::GSingle => Self::GSinglePredicate,
            Self::GNonadjacent => Self::GNonadjacentPredicate,
            Self::G2Item => Self::G2,
            other => other,
        }
    }

    /// The anomaly to report if it is known only that `isolation` is violated.
    pub(crate) fn against(isolation: Isolation, has_predicates: bool) -> Self {
        let kind = match isolation {
            Isolation::ReadUncommitted => Self::G0,
            Isolation::ReadCommitted => Self::G1c,
            Isolation::CursorStability => Self::LostUpdate,
            Isolation::MonotonicAtomicView => Self::NonMonotonicRead,
            Isolation::ReadAtomic => Self::FracturedRead,
            Isolation::Causal => Self::CausalityViolation,
            Isolation::ParallelSnapshotIsolation => Self::GSingle,
            Isolation::SnapshotIsolation => Self::GNonadjacent,
            Isolation::RepeatableRead | Isolation::Serializable => Self::G2Item,
        };
        match has_predicates && isolation.forbids_phantoms() {
            true => kind.with_predicates(),
            false => kind,
        }
    }

    /// Whether `level` forbids this anomaly when it depends on `order`.
    pub(crate) fn breaks(self, order: Order, level: Level) -> bool {
        let forbids = |isolation: &Isolation| {
            level.implies(Level {
                isolation: *isolation,
                order,
            })
        };
        self.forbidden_by().iter().any(forbids)
    }

    /// The weakest levels that forbid it.
    fn forbidden_by(self) -> &'static [Isolation] {
        match self {
            Self::GarbageRead | Self::DuplicateElements | Self::CyclicVersions | Self::G0 => {
                &[Isolation::ReadUncommitted]
            }
            Self::G1a
            | Self::G1b
            | Self::G1c
            | Self::DirtyUpdate
            | Self::IncompatibleOrder
            | Self::LostElements
            | Self::FutureRead
            | Self::PredicateReadMiss => &[Isolation::ReadCommitted],
            Self::LostUpdate => &[Isolation::CursorStability],
            Self::NonMonotonicRead => &[Isolation::MonotonicAtomicView],
            Self::Internal | Self::FracturedRead => &[Isolation::ReadAtomic],
            Self::CausalityViolation => &[Isolation::Causal, Isolation::RepeatableRead],
            Self::GSingle => &[Isolation::ParallelSnapshotIsolation, Isolation::RepeatableRead],
            Self::GNonadjacent => &[Isolation::SnapshotIsolation, Isolation::RepeatableRead],
            Self::G2Item => &[Isolation::RepeatableRead],
            Self::CausalityViolationPredicate => &[Isolation::Causal],
            Self::GSinglePredicate => &[Isolation::ParallelSnapshotIsolation],
            Self::GNonadjacentPredicate => &[Isolation::SnapshotIsolation],
            Self::G2 => &[Isolation::Serializable],
        }
    }
}

/// An anomaly that was found in a history.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Anomaly {
    /// Its type.
    pub kind: AnomalyKind,
    /// The order that it depends on, in addition to the data dependencies. `Order::Free` if there is none.
    pub order: Order,
    /// The transactions involved, as indices of their calls. The explanation names them T1, T2 and so on.
    pub calls: Vec<u32>,
    /// The explanation. For a cycle, there is one sentence per dependency.
    pub steps: Vec<String>,
    /// For a cycle, its notation, such as `T1 -rw-> T2 -wr-> T1`.
    pub cycle: Option<String>,
    /// The number of instances found. It is a lower bound, because the search finds one cycle per strongly connected
    /// component.
    pub count: usize,
}

impl Anomaly {
    /// An anomaly that is not a cycle, with a one-sentence explanation.
    pub(crate) fn with_explanation(kind: AnomalyKind, order: Order, calls: &[u32], sentence: String) -> Self {
        Self {
            kind,
            order,
            calls: calls.to_vec(),
            steps: vec![sentence],
            cycle: None,
            count: 1,
        }
    }

    /// The same with these transactions too, which the explanation does not name.
    pub(crate) fn including(mut self, calls: &[u32]) -> Self {
        let others = Vec::from_iter(calls.iter().filter(|call| !self.calls.contains(call)).copied());
        self.calls.extend(others);
        self
    }

    /// For a cycle, each transaction's name with its dependency to the next, such as `("T1", "rw")`.
    pub fn dependencies(&self) -> impl Iterator<Item = (&str, &str)> {
        let steps = self.cycle.iter().flat_map(|cycle| cycle.split("-> "));
        steps.filter_map(|step| step.split_once(" -"))
    }

    /// The common name of a cycle of this shape, such as `write skew` or `long fork`.
    #[must_use]
    pub fn known_as(&self) -> Option<&'static str> {
        let steps: Vec<&str> = self.dependencies().map(|(_, dependency)| dependency).collect();
        match (self.kind, &steps[..]) {
            (AnomalyKind::G2Item, ["rw", "rw"]) => Some("write skew"),
            (AnomalyKind::G2, ["rw" | "rwp", "rw" | "rwp"]) => Some("write skew through a predicate"),
            (AnomalyKind::GSinglePredicate, _) => Some("phantom"),
            (AnomalyKind::GNonadjacent, ["wr", "rw", "wr", "rw"] | ["rw", "wr", "rw", "wr"]) => {
                Some("long fork")
            }
            _ => None,
        }
    }

    /// Whether `level` forbids this anomaly.
    #[must_use]
    pub fn breaks(&self, level: Level) -> bool {
        self.kind.breaks(self.order, level)
    }
}

/// Its name, such as `G-single-realtime`.
impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let order = match self.order {
            Order::Free => "",
            Order::Session => "-process",
            Order::RealTime => "-realtime",
        };
        write!(f, "{}{order}", self.kind.name())
    }
}

/// The anomalies found, one for each name.
#[derive(Debug, Default)]
pub(crate) struct Anomalies(pub(crate) Vec<Anomaly>);

impl Anomalies {
    /// Records an instance. The explanation is built only for the first of each name.
    pub(crate) fn note(&mut self, kind: AnomalyKind, calls: &[u32], explain: impl FnOnce() -> String) {
        if let Some(found) = self.0.iter_mut().find(|found| found.kind == kind) {
            found.count += 1;
            return;
        }
        self.0
            .push(Anomaly::with_explanation(kind, Order::Free, calls, explain()));
    }

    /// Records `count` more instances of an anomaly's name.
    pub(crate) fn count(&mut self, anomaly: Anomaly, count: usize) {
        let known = self
            .0
            .iter()
            .find(|found| (found.kind, found.order) == (anomaly.kind, anomaly.order));
        let count = count + known.map_or(0, |found| found.count);
        self.merge(vec![Anomaly { count, ..anomaly }]);
    }

    /// Merges the results of another search, which may overlap. For each name, the instance with the fewest
    /// transactions is kept.
    pub(crate) fn merge(&mut self, others: Vec<Anomaly>) {
        for mut other in others {
            let known = self
                .0
                .iter_mut()
                .find(|found| (found.kind, found.order) == (other.kind, other.order));
            let Some(known) = known else {
                self.0.push(other);
                continue;
            };
            let count = known.count.max(other.count);
            if other.calls.len() < known.calls.len() {
                std::mem::swap(known, &mut other);
            }
            known.count = count;
        }
    }
}
