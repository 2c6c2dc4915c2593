//! The cycles that each level forbids, and their names.

use std::rc::Rc;

use splitbrain_checker::sort::SortByInts;

use crate::anomaly::AnomalyKind;
use crate::clocks::Missed;
use crate::edges::{Pair, Reads, graph};
use crate::facts::{Facts, Seen};
use crate::graph::{Graph, Kind, Kinds, Paths, Steps};
use crate::level::{Isolation, Level, Order};

/// A cycle that a level forbids.
#[derive(Clone, Debug)]
pub(crate) struct Cycle {
    pub(crate) kind: AnomalyKind,
    pub(crate) order: Order,
    pub(crate) steps: Steps,
    /// Whether a step depends on a version order that the level implies. Weaker levels may then still hold.
    pub(crate) is_inferred: bool,
    /// The inferred version order.
    pub(crate) pairs: Rc<[Pair]>,
    /// The level for which it was found.
    pub(crate) level: Level,
}

/// The maximum number of cycles for one level.
const CYCLES_MAX: usize = 64;

const WRITES: Kinds = Kinds::of(&[Kind::WriteWrite, Kind::Inferred]);
const FLOW: Kinds = WRITES.and(Kinds::of(&[Kind::WriteRead]));
const UPDATES: Kinds = FLOW.and(Kinds::of(&[Kind::Update]));
const ITEMS: Kinds = UPDATES.and(Kinds::of(&[Kind::ReadWrite]));
pub(crate) const ALL: Kinds = ITEMS.and(Kinds::of(&[Kind::Predicate]));

pub(crate) fn kinds_of(order: Order) -> Kinds {
    match order {
        Order::Free => Kinds::of(&[]),
        Order::Session => Kinds::of(&[Kind::Session]),
        Order::RealTime => Kinds::of(&[Kind::Session, Kind::RealTime]),
    }
}

/// The edge types that must not form a cycle.
pub(crate) fn forbidden(level: Level) -> Kinds {
    let kinds = match level.isolation {
        Isolation::ReadUncommitted => WRITES,
        Isolation::ReadCommitted
        | Isolation::MonotonicAtomicView
        | Isolation::ReadAtomic
        | Isolation::Causal => FLOW,
        Isolation::CursorStability | Isolation::ParallelSnapshotIsolation => UPDATES,
        Isolation::RepeatableRead => ITEMS,
        Isolation::SnapshotIsolation | Isolation::Serializable => ALL,
    };
    kinds.and(kinds_of(level.order))
}

/// The graph in which the level forbids every cycle.
pub(crate) fn level_graph(facts: &Facts, pairs: &[Pair], level: Level) -> Graph {
    let graph = graph(facts, pairs, forbidden(level), Reads::Last);
    match level.isolation {
        Isolation::SnapshotIsolation => graph.split(),
        _ => graph,
    }
}

/// One cycle for each strongly connected component.
pub(crate) fn cycles(facts: &Facts, graph: &Graph, level: Level, pairs: &[Pair]) -> Vec<Cycle> {
    let kinds = forbidden(level);
    let mut sccs = graph.sccs(kinds);
    if sccs.is_empty() {
        return Vec::new();
    }
    sccs.sort_by_ints(Vec::len);
    sccs.truncate(CYCLES_MAX);
    let mut paths = Paths::new(graph, kinds);
    named(facts, sccs.iter().map(|scc| paths.cycle(scc)), level, pairs)
}

/// The cycles of the transactions that missed the write of one of their predecessors.
pub(crate) fn misses(
    facts: &Facts,
    graph: &Graph,
    kinds: Kinds,
    missed: &[Missed],
    level: Level,
    pairs: &[Pair],
) -> Vec<Cycle> {
    let mut paths = Paths::new(graph, kinds);
    let steps = |&Missed { reader, writer }: &Missed| {
        let lacks = |seen: &Seen| {
            facts
                .left(writer, seen.of.key)
                .is_some_and(|left| facts.is_after(left, seen.of))
        };
        let is_item = facts.items(reader).iter().any(lacks);
        let mut steps = vec![(reader, if is_item { Kind::ReadWrite } else { Kind::Predicate })];
        // A read of a list also sees all earlier appends.
        let path = paths.shortest(graph.writes_at(writer), graph.reads_at(reader));
        steps.extend(path.unwrap_or_else(|| vec![(writer, Kind::WriteRead)]));
        steps
    };
    named(facts, missed.iter().map(steps), level, pairs)
}

/// The anomaly that these steps form, and the order that they rely on.
pub(crate) fn shape(steps: &Steps) -> (AnomalyKind, Order) {
    let has = |kind: Kind| steps.iter().any(|(_, other)| *other == kind);
    let is_missed = |at: usize| steps[at % steps.len()].1.is_anti_dependency();
    let missed = (0..steps.len()).filter(|at| is_missed(*at)).count();
    let kind = if missed == 0 {
        if has(Kind::WriteRead) {
            AnomalyKind::G1c
        } else {
            AnomalyKind::G0
        }
    } else if !has(Kind::ReadWrite) && !has(Kind::Predicate) {
        AnomalyKind::LostUpdate
    } else if missed == 1 {
        AnomalyKind::GSingle
    } else if (0..steps.len()).any(|at| is_missed(at) && is_missed(at + 1)) {
        AnomalyKind::G2Item
    } else {
        AnomalyKind::GNonadjacent
    };
    let order = if has(Kind::RealTime) {
        Order::RealTime
    } else if has(Kind::Session) {
        Order::Session
    } else {
        Order::Free
    };
    (
        if has(Kind::Predicate) {
            kind.with_predicates()
        } else {
            kind
        },
        order,
    )
}

fn named(facts: &Facts, cycles: impl Iterator<Item = Steps>, level: Level, pairs: &[Pair]) -> Vec<Cycle> {
    let (pairs, has_predicates) = (Rc::from(pairs), facts.has_predicates());
    cycles
        .map(|steps| name(facts, steps, level, &pairs, has_predicates))
        .collect()
}

/// Names a cycle after its steps if these alone violate the level, and otherwise after the level.
fn name(facts: &Facts, steps: Steps, level: Level, pairs: &Rc<[Pair]>, has_predicates: bool) -> Cycle {
    let has = |kind: Kind| steps.iter().any(|(_, other)| *other == kind);
    let is_missed = |at: usize| steps[at].1.is_anti_dependency();
    let (mut kind, order) = shape(&steps);
    // An indeterminate transaction may have been rolled back, unless the level forbids reading such writes.
    if kind == AnomalyKind::G0 && !steps.iter().all(|(txn, _)| facts.is_ok[*txn as usize]) {
        kind = AnomalyKind::G1c;
    }
    // The order of appends alone shows that the reader missed the other's write.
    let is_plain = |at: usize| {
        let next = steps[(at + 1) % steps.len()].0;
        let seen = facts.seen.of(steps[at].0 as usize).iter();
        let seen = seen.filter(|seen| seen.is_absent == (steps[at].1 == Kind::Predicate));
        let mut left = seen.filter_map(|seen| Some((facts.left(next, seen.of.key)?, seen.of)));
        !is_missed(at) || left.any(|(left, seen)| facts.is_after(left, seen))
    };
    let is_inferred = has(Kind::Inferred) || !(0..steps.len()).all(is_plain);
    // An inferred step may depend on real time, and only causal visibility is transitive.
    let is_visible = level.isolation == Isolation::Causal
        || (level.isolation == Isolation::ReadAtomic && steps.len() == 2);
    let needed = match is_visible && !is_inferred && order != Order::RealTime {
        true => level.order.min(Order::Session),
        false => level.order,
    };
    let (kind, order) = match is_inferred || !kind.breaks(order, level) {
        true => (
            AnomalyKind::against(
                level.isolation,
                has_predicates && (is_inferred || has(Kind::Predicate)),
            ),
            needed,
        ),
        false => (kind, order),
    };
    Cycle {
        kind,
        order,
        is_inferred,
        pairs: Rc::clone(pairs),
        level,
        steps,
    }
}
