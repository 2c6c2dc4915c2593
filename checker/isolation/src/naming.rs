//! Finds a cycle that has the shape of the anomaly that it is reported as.
//!
//! The search reasons with what a level implies for the order of writes, so the cycle that it ends with may have any shape. An
//! anomaly is a claim about every order: a history has G-single only if each order of its writes has a cycle with at most one
//! anti-dependency. Such a cycle is found in the order that satisfies the strongest level that does hold.

use crate::anomaly::{Anomaly, AnomalyKind};
use crate::cycles::{Cycle, shape};
use crate::decide::{Found, LevelChecker, guesses};
use crate::details::TxnDetails;
use crate::explain::explain;
use crate::facts::Facts;
use crate::graph::{Kind, Steps};
use crate::level::{Isolation, Level, Order};
use crate::limits::Limits;

/// The guarantees that are defined by the shapes of cycles. None implies a later one.
pub(crate) const CHAIN: [Isolation; 6] = [
    Isolation::ReadCommitted,
    Isolation::CursorStability,
    Isolation::ParallelSnapshotIsolation,
    Isolation::SnapshotIsolation,
    Isolation::RepeatableRead,
    Isolation::Serializable,
];

/// A history of more transactions is not minimized as a whole only to name an anomaly.
const MINIMIZED_MAX: usize = 20_000;

/// Whether a cycle that violates `level` can be reported as it is. Weak levels have anomalies that no shape defines.
pub(crate) fn is_well_named(cycle: &Cycle, level: Level) -> bool {
    let has_shape = named_by_shape(&cycle.steps) == Some((cycle.kind, cycle.order));
    // Without an anti-dependency, the name also depends on whether the transactions returned.
    let is_flow = matches!(cycle.kind, AnomalyKind::G0 | AnomalyKind::G1c);
    level.isolation.is_quick() || (!cycle.is_inferred && (has_shape || is_flow))
}

/// The anomaly that these steps are an instance of. A lost update is one anti-dependency, closed by a write.
fn named_by_shape(steps: &Steps) -> Option<(AnomalyKind, Order)> {
    let (kind, order) = shape(steps);
    let is_plain = matches!(
        steps[..],
        [(_, Kind::Update), (_, Kind::WriteWrite | Kind::Inferred)]
            | [(_, Kind::WriteWrite | Kind::Inferred), (_, Kind::Update)]
    );
    (kind != AnomalyKind::LostUpdate || is_plain).then_some((kind, order))
}

/// The anomaly behind a cycle that violates `level` and is not [well named](is_well_named).
pub(crate) fn anomaly(
    txns: &dyn TxnDetails,
    facts: &Facts,
    cycle: &Cycle,
    level: Level,
    limits: &Limits,
) -> Anomaly {
    let found = explain(txns, facts, cycle);
    let part = fewest(facts, &found.calls, level, limits, MINIMIZED_MAX);
    let renamed = part.and_then(|part| of_part(txns, &part, level, limits));
    // The steps still prove the violation, but their drawing would contradict its name.
    renamed.unwrap_or(Anomaly { cycle: None, ..found })
}

/// The anomaly of transactions that violate `level`, with the writers of what they read.
pub(crate) fn refutation(
    txns: &dyn TxnDetails,
    facts: &Facts,
    core: &[u32],
    level: Level,
    limits: &Limits,
) -> Anomaly {
    let part = minimized(facts.around(core), limits, |part| {
        is_violated(part, level, limits)
    });
    of_part(txns, &part, level, limits).unwrap_or_else(|| {
        let kind = AnomalyKind::against(level.isolation, part.has_predicates());
        let sentence = "every order of the writes of these transactions has a forbidden cycle".to_owned();
        let found = LevelChecker::new(&part, limits)
            .cycles(level)
            .first()
            .map(|cycle| explain(txns, &part, cycle));
        let found = found.unwrap_or_else(|| Anomaly::with_explanation(kind, level.order, &[], sentence));
        Anomaly { cycle: None, ..found }.including(&part.call)
    })
}

fn is_violated(facts: &Facts, level: Level, limits: &Limits) -> bool {
    LevelChecker::new(facts, limits).decide(level).is_violation()
}

fn of_part(txns: &dyn TxnDetails, part: &Facts, level: Level, limits: &Limits) -> Option<Anomaly> {
    let chain = |order| CHAIN.map(|isolation| Level { isolation, order });
    let levels: Vec<Level> = Order::ALL.into_iter().flat_map(chain).collect();
    let found: Vec<Found> = levels
        .iter()
        .map(|level| LevelChecker::new(part, limits).decide(*level))
        .collect();
    let with = |is_held: bool| {
        let all = levels.iter().zip(&found);
        all.filter(move |(_, found)| {
            if is_held {
                matches!(found, Found::Held)
            } else {
                found.is_violation()
            }
        })
        .map(|(level, _)| *level)
    };
    let claim = |facts: &Facts, cycle: &Cycle| {
        let (kind, order) = named_by_shape(&cycle.steps)?;
        // The evidence for an order of writes may rely on sessions or real time, although no step does.
        let order = if cycle.is_inferred && kind != AnomalyKind::LostUpdate {
            order.max(cycle.level.order)
        } else {
            order
        };
        let is_true = |(other, found): (&Level, &Found)| !kind.breaks(order, *other) || found.is_violation();
        let is_claimed = kind.breaks(order, level) && levels.iter().zip(&found).all(is_true);
        is_claimed.then(|| {
            explain(
                txns,
                facts,
                &Cycle {
                    kind,
                    order,
                    ..cycle.clone()
                },
            )
        })
    };
    let assuming =
        |held: Level| {
            let mut ranks = vec![0; part.len()];
            for (rank, call) in (0..).zip(LevelChecker::new(part, limits).commits(held)?) {
                ranks[part.call.binary_search(&call).ok()?] = rank;
            }
            let ranked = part.ranked(&ranks);
            let cycles = with(false).flat_map(|violated| LevelChecker::new(&ranked, limits).cycles(violated));
            lost_update(&ranked, level).into_iter().chain(cycles).find_map(|cycle| {
            let mut anomaly = claim(&ranked, &cycle)?;
            if guesses(part, &ranked, &[], &cycle.steps).is_none_or(|guesses| !guesses.is_empty()) {
                let assumed =
                    " (assuming this order of the writes: every other order also has a forbidden cycle)";
                anomaly.steps.last_mut()?.push_str(assumed);
            }
            Some(anomaly)
        })
        };
    // A cycle that the search found gives a reason for each order that it relies on, so it is preferred.
    let mut known = with(false).flat_map(|violated| LevelChecker::new(part, limits).cycles(violated));
    let anomaly = known
        .find_map(|cycle| claim(part, &cycle))
        .or_else(|| with(true).rev().find_map(assuming))?;
    Some(anomaly.including(&part.call))
}

/// In a total order of writes, a transaction whose write does not directly follow the version that it read.
fn lost_update(ranked: &Facts, level: Level) -> Option<Cycle> {
    (0..ranked.len() as u32).find_map(|txn| {
        let updates = ranked.seen.of(txn as usize).iter().filter(|seen| seen.updates);
        let mut next = updates.filter_map(|seen| {
            let other = *ranked
                .writers
                .of(seen.of.key as usize)
                .get(seen.of.version as usize)?;
            (other != txn && ranked.left(txn, seen.of.key)?.version > seen.of.version + 1).then_some(other)
        });
        Some(Cycle {
            kind: AnomalyKind::LostUpdate,
            order: Order::Free,
            steps: vec![(txn, Kind::Update), (next.next()?, Kind::WriteWrite)],
            is_inferred: false,
            pairs: [].into(),
            level,
        })
    })
}

/// A minimal set of transactions that violates the level by itself. It is usually among the `calls` of a cycle, but
/// ordering two register writes may need others, which are searched only in a history of at most `total_max`
/// transactions.
pub(crate) fn fewest(
    facts: &Facts,
    calls: &[u32],
    level: Level,
    limits: &Limits,
    total_max: usize,
) -> Option<Facts> {
    let is_violated = |part: &Facts| is_violated(part, level, limits);
    let cycle = Vec::from_iter(calls.iter().filter_map(|call| facts.txn(*call)));
    let near = Some(facts.around(&cycle)).filter(is_violated);
    let part = near.or_else(|| (facts.len() <= total_max).then(|| facts.clone()))?;
    Some(minimized(part, limits, is_violated))
}

/// Removes transactions in chunks of decreasing size, while the rest `is_violated` and there is time.
pub(crate) fn minimized(mut part: Facts, limits: &Limits, is_violated: impl Fn(&Facts) -> bool) -> Facts {
    let mut chunk = part.len();
    while chunk > 1 {
        chunk = chunk.div_ceil(2);
        let mut from = 0;
        while from < part.len() && limits.check(0).is_ok() {
            let smaller = part.only(|txn| !(from..from + chunk).contains(&(txn as usize)));
            match is_violated(&smaller) {
                true => part = smaller,
                false => from += chunk,
            }
        }
    }
    part
}
