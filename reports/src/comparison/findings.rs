//! The sentences that say how the read modes differ in the scenarios.

use splitbrain_checker::consistency::Consistency;

use super::isolation::Minority;
use super::overall::Mode;
use super::results::Comparison;
use super::scenarios::{Outcome, Scenario};
use super::summary::{Sentence, names};

/// The scenarios whose conditions random faults rarely produce.
const OF_DEPOSED_LEADERS: [&str; 3] = ["idle-leader", "paused-leader", "stalled-clock"];

/// The kinds of behavior, from the strongest guarantee to the weakest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Behavior {
    Linearizable,
    PartlyTested,
    NoAnomaly,
    NeedsClocks,
    RarelyStale,
    KeepsSessions,
    Stale,
    GoesBack,
    Other,
}

impl Behavior {
    fn lead(self) -> &'static str {
        match self {
            Self::Linearizable => "Linearizable in every test:",
            Self::PartlyTested => "Linearizable where tested:",
            Self::NoAnomaly => "No anomaly observed:",
            Self::NeedsClocks => "Linearizable only while clock drift is bounded:",
            Self::RarelyStale => "Linearizable under random faults, but not always:",
            Self::KeepsSessions => "Stale, but no client went back in time:",
            Self::Stale => "Stale:",
            Self::GoesBack => "Stale, and clients went back in time:",
            Self::Other => "Anomalies other than stale reads, which the claim allows:",
        }
    }
}

/// One sentence for each group of read modes that behaved alike. The claims of all `modes` held.
pub(super) fn sentences(comparison: &Comparison, modes: &[&Mode<'_>]) -> Vec<Sentence> {
    let mut groups: Vec<(Behavior, Vec<&Mode<'_>>)> = Vec::new();
    for mode in modes {
        let behavior = behavior(comparison, mode);
        match groups.iter_mut().find(|(known, _)| *known == behavior) {
            Some((_, members)) => members.push(mode),
            None => groups.push((behavior, vec![mode])),
        }
    }
    groups.sort_by_key(|(behavior, _)| *behavior);
    let sentence = |(behavior, members): (Behavior, Vec<&Mode<'_>>)| Sentence {
        lead: behavior.lead(),
        text: format!("{}.", names(&members)),
    };
    groups
        .into_iter()
        .map(sentence)
        .chain(in_a_minority(modes))
        .collect()
}

/// Whether the staleness of the weaker modes is bounded in a long partition.
fn in_a_minority(modes: &[&Mode<'_>]) -> Vec<Sentence> {
    let stale = |wanted: fn(Minority) -> bool| {
        let is_weak = |mode: &&Mode<'_>| mode.claim != Consistency::Linearizable.name();
        Vec::from_iter(
            modes
                .iter()
                .copied()
                .filter(is_weak)
                .filter(|mode| mode.minority().is_some_and(wanted)),
        )
    };
    [
        (
            "Bounded staleness:",
            stale(|it| matches!(it, Minority::Never | Minority::Stops(_))),
        ),
        ("Unbounded staleness:", stale(|it| it == Minority::Unbounded)),
    ]
    .into_iter()
    .filter(|(_, modes)| !modes.is_empty())
    .map(|(lead, modes)| Sentence {
        lead,
        text: format!("{}.", names(&modes)),
    })
    .collect()
}

/// How a read mode behaved.
fn behavior(comparison: &Comparison, mode: &Mode<'_>) -> Behavior {
    let anomalies: Vec<_> = comparison
        .cells(mode.contestant, mode.read_mode)
        .filter(|(_, cell)| cell.refuted.is_some())
        .collect();

    // Otherwise a mode that is stale on any lagging node, and was merely lucky under the random faults, would count as rarely stale.
    let is_rare = anomalies
        .iter()
        .all(|(scenario, _)| OF_DEPOSED_LEADERS.contains(&&*scenario.name))
        && comparison
            .cells(mode.contestant, mode.read_mode)
            .any(|(scenario, cell)| {
                scenario.name == Scenario::RANDOM
                    && cell.model.as_deref() == Some(Consistency::Linearizable.name())
            });
    let is_assumption_broken = |(_, cell): &(_, &super::Cell)| cell.outcome == Outcome::AssumptionBroken;
    let goes_back = anomalies.iter().any(|(_, cell)| cell.goes_back());
    let held = mode
        .held
        .as_deref()
        .and_then(|name| name.parse::<Consistency>().ok());
    let claim = mode.claim.parse::<Consistency>().ok();
    let has_sessions = |model: Option<Consistency>| model.is_some_and(|it| it.implies(Consistency::Session));
    if anomalies.is_empty() {
        // A weaker claim that no test refuted may only have been lucky.
        match (
            mode.is_linearizable() && claim == Some(Consistency::Linearizable),
            mode.is_fully_tested,
        ) {
            (true, true) => Behavior::Linearizable,
            (true, false) => Behavior::PartlyTested,
            (false, _) => Behavior::NoAnomaly,
        }
    } else if !goes_back && !anomalies.iter().all(|(_, cell)| cell.is_stale()) {
        Behavior::Other
    } else if mode.is_linearizable() && anomalies.iter().all(is_assumption_broken) {
        Behavior::NeedsClocks
    } else if goes_back {
        Behavior::GoesBack
    } else if is_rare {
        Behavior::RarelyStale
    } else if has_sessions(held) && has_sessions(claim) && mode.clients_moved {
        Behavior::KeepsSessions
    } else {
        Behavior::Stale
    }
}
