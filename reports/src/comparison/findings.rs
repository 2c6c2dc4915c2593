//! The sentences that say how the read modes differ in the scenarios, and what each guarantee costs.

use splitbrain_checker::consistency::Consistency;

use super::detailed::DetailedComparison;
use super::matrix::model_held;
use super::overall::Mode;
use super::scenarios::{Outcome, Scenario};
use super::summary::{Sentence, list, median, names, range};

/// The kinds of behavior, from the strongest guarantee to the weakest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Behavior {
    Linearizable,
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
            Self::NoAnomaly => "No anomaly observed:",
            Self::NeedsClocks => "Linearizable only while clock drift is bounded:",
            Self::RarelyStale => "Linearizable under random faults, but not always:",
            Self::KeepsSessions => "Stale, but no client went back in time when it changed servers:",
            Self::Stale => "Stale:",
            Self::GoesBack => "Stale, and clients went back in time:",
            Self::Other => "Anomalies other than stale reads, which the claim allows:",
        }
    }
}

/// One sentence for each group of read modes that behaved alike. The claims of all `modes` held.
pub(super) fn sentences(comparison: &DetailedComparison, modes: &[&Mode<'_>]) -> Vec<Sentence> {
    let mut groups: Vec<((Behavior, String), Vec<&Mode<'_>>)> = Vec::new();
    for mode in modes {
        let behavior = behavior(comparison, mode);
        match groups.iter_mut().find(|(known, _)| *known == behavior) {
            Some((_, members)) => members.push(mode),
            None => groups.push((behavior, vec![mode])),
        }
    }
    groups.sort_by_key(|((behavior, _), _)| *behavior);
    let sentence = |((behavior, detail), members): ((Behavior, String), Vec<&Mode<'_>>)| Sentence {
        lead: behavior.lead(),
        text: format!("{}.{detail}{}", names(&members), cost(&members)),
    };
    groups.into_iter().map(sentence).collect()
}

/// How a read mode behaved, and a sentence with the particulars, which may be empty.
fn behavior(comparison: &DetailedComparison, mode: &Mode<'_>) -> (Behavior, String) {
    let anomalies: Vec<_> = comparison
        .cells(mode.contestant, mode.read_mode)
        .filter(|(_, cell)| cell.refuted.is_some())
        .collect();
    let titles = anomalies
        .iter()
        .map(|(scenario, _)| scenario.title.to_lowercase());
    let noun = if anomalies.len() == 1 {
        "scenario"
    } else {
        "scenarios"
    };
    let stale_in = format!(" Stale in the {} {noun}.", list(&titles.collect::<Vec<_>>()));
    // Otherwise a mode that is stale on any lagging node, and was merely lucky under the random faults, would count as rarely stale.
    let is_rare = anomalies.iter().all(|(_, cell)| !cell.clients_moved)
        && comparison
            .cells(mode.contestant, mode.read_mode)
            .any(|(scenario, cell)| {
                scenario.name == Scenario::RANDOM
                    && cell.model.as_deref() == Some(Consistency::Linearizable.name())
            });
    let is_assumption_broken = |(_, cell): &(_, &super::Cell)| cell.outcome == Outcome::AssumptionBroken;
    let mut backward = anomalies.iter().filter(|(_, cell)| cell.goes_back()).peekable();
    let held = mode
        .held
        .as_deref()
        .and_then(|name| name.parse::<Consistency>().ok());
    if anomalies.is_empty() {
        let behavior = match mode.is_linearizable() {
            true => Behavior::Linearizable,
            false => Behavior::NoAnomaly,
        };
        (behavior, String::new())
    } else if backward.peek().is_none() && !anomalies.iter().all(|(_, cell)| cell.is_stale()) {
        (Behavior::Other, String::new())
    } else if mode.is_linearizable() && anomalies.iter().all(is_assumption_broken) {
        (Behavior::NeedsClocks, stale_in)
    } else if backward.peek().is_some() {
        let detail = match backward.any(|(_, cell)| cell.clients_moved) {
            true => " A client that changes servers can see less than it saw or wrote before.",
            false => "",
        };
        (Behavior::GoesBack, detail.to_owned())
    } else if is_rare {
        let held = mode
            .held
            .as_deref()
            .map(|model| model_held(model, mode.clients_moved));
        let held = held.map_or_else(String::new, |held| format!(" Always held: {held}."));
        (Behavior::RarelyStale, stale_in + &held)
    } else if held.is_some_and(|held| held.implies(Consistency::Session)) && mode.clients_moved {
        (Behavior::KeepsSessions, String::new())
    } else {
        (Behavior::Stale, String::new())
    }
}

/// The latency of these read modes and their availability in a minority partition, as far as they were measured.
fn cost(modes: &[&Mode<'_>]) -> String {
    let latency = median(modes.iter().copied()).map(|median| format!(" Median read: {median}."));
    let available = range(modes.iter().map(|mode| mode.without_quorum));
    let available = available.map(|share| format!(" Available in a minority: {share}."));
    latency.into_iter().chain(available).collect()
}
