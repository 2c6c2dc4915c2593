//! The CAP chart: the consistency of each read mode against its availability at nodes that are partitioned
//! from the majority.

mod drawing;

use splitbrain_checker::consistency::Consistency;

use self::drawing::{Dot, Kind};
use super::matrix::is_session_model;
use super::results::{SLOT_MS, SLOTS_MIN, Slots};

use super::summary::{Line, Summary, names};
use crate::format::{duration_ms, quantity};
use crate::results::ClaimVerdict;

/// How to read the chart.
const CAPTION: &str = "Each mark is a read mode. The horizontal axis is its availability at a node that is partitioned from \
     the majority: in the last third of the long partition, or without one, under the random faults. The vertical axis is the \
     strongest consistency model that held in every run and scenario. The labels show the round trips (RTT) at the leader \
     and at a follower, or else the median latency, and the share of stale reads under the random faults. A test cannot \
     prove a model, so a read mode may look stronger than it is.";

/// The chart as the page shows it.
pub(super) struct Cap {
    /// Inline SVG. Empty if there is no data.
    pub(super) drawing: String,
    pub(super) caption: String,
}

impl Cap {
    /// The chart over all clusters, or `None` if the workload does not determine which models held.
    pub(super) fn new(summary: &Summary<'_>) -> Option<Self> {
        if !summary.tells_staleness || summary.lines.is_empty() {
            return None;
        }
        let is_measured = |line: &&Line<'_>| line.mode.availability().is_some();
        let (shown, left_out): (Vec<_>, Vec<_>) = summary.lines.iter().partition(is_measured);
        if shown.is_empty() {
            return Some(Self {
                drawing: String::new(),
                caption: nothing(&left_out),
            });
        }
        let dots: Vec<Dot> = shown.into_iter().map(dot).collect();
        let more = [incomparable(&dots), unmeasured(&left_out)];
        let caption = [CAPTION.to_owned()].into_iter().chain(more.into_iter().flatten());
        Some(Self {
            drawing: drawing::draw(&dots),
            caption: caption.collect::<Vec<_>>().join(" "),
        })
    }
}

fn dot(line: &Line<'_>) -> Dot {
    let mode = &line.mode;
    let name = format!("{}/{}", mode.contestant, mode.read_mode);
    let (kind, judged) = match mode.verdict {
        ClaimVerdict::Valid => (Kind::Kept, None),
        ClaimVerdict::Invalid => (Kind::Broken, Some(format!("claimed {}", mode.claim))),
        ClaimVerdict::Unknown => (Kind::Undecided, Some("undecided".to_owned())),
    };
    let is_better_than_its_claim =
        kind == Kind::Kept && mode.is_linearizable() && mode.claim != Consistency::Linearizable.name();

    let is_per_connection = mode.held.as_deref().is_some_and(is_session_model) && !mode.clients_moved;
    let details = [
        judged,
        mode.trusts_clocks.then(|| "if drift is bounded".to_owned()),
        is_per_connection.then(|| "per connection".to_owned()),
        mode.cost()
            .map(|[round_trips, ..]| round_trips)
            .filter(|it| !it.contains('?'))
            .map(|it| format!("{it} RTT"))
            .or((mode.reads > 0 && !mode.is_overloaded).then(|| line.median.clone())),
        (mode.is_linearizable() && !mode.is_fully_tested).then(|| "not fully tested".to_owned()),
        (mode.stale_reads > 0)
            .then(|| format!("{} stale", percent(mode.stale_millionths, mode.reads * 1_000_000))),
        is_better_than_its_claim.then(|| "claims less".to_owned()),
    ];
    Dot {
        held: mode.held.as_deref().and_then(|model| model.parse().ok()),
        available: mode.availability().and_then(Slots::share).unwrap_or_default(),
        median_ms: mode.median_ms.0,
        kind,
        title: format!(
            "{name} claims {}, and its availability in a minority partition was {}",
            mode.claim, line.cut_off
        ),
        details: details.into_iter().flatten().collect::<Vec<_>>().join(", "),
        name,
    }
}

/// Formats a percentage. Only exact values are shown as 0 or 100.
fn percent(part: u64, all: u64) -> String {
    let most = if part < all { 99.9 } else { 100.0 };
    match part as f64 / all as f64 * 100.0 {
        share if share < 0.001 => "< 0.001 %".to_owned(),
        share => format!("{} %", quantity(share.min(most))),
    }
}

/// Explains why the chart is empty, and how to get data for it.
fn nothing(left_out: &[&Line<'_>]) -> String {
    if left_out.iter().any(|line| line.mode.is_overloaded) {
        return "Withheld, because the host was overloaded. Set a lower --rate, or stop other programs."
            .to_owned();
    }
    if left_out.iter().all(|line| line.mode.without_quorum.total == 0) {
        return "No data: no client sent a request to a node that was partitioned from the majority. Add \
             --nemesis partition to inject network partitions."
            .to_owned();
    }
    format!(
        "Not enough data: nodes partitioned from the majority received requests for less than {}. Increase \
         --time-limit or --runs.",
        duration_ms((SLOTS_MIN * SLOT_MS) as f64)
    )
}

/// A note that two models are incomparable, if their order in the chart suggests otherwise.
fn incomparable(dots: &[Dot]) -> Option<String> {
    let shown = |model: &Consistency| dots.iter().any(|dot| dot.held == Some(*model));
    let models: Vec<Consistency> = Consistency::ALL.into_iter().filter(shown).collect();
    let mut pairs = models
        .iter()
        .enumerate()
        .flat_map(|(at, upper)| models[at + 1..].iter().map(move |lower| (*upper, *lower)));
    let (upper, lower) = pairs.find(|(upper, lower)| !upper.implies(*lower))?;
    Some(format!(
        "Some models are incomparable: neither {upper} nor {lower} is stronger than the other."
    ))
}

fn unmeasured(left_out: &[&Line<'_>]) -> Option<String> {
    let modes: Vec<_> = left_out.iter().map(|line| &line.mode).collect();
    (!modes.is_empty()).then(|| {
        format!(
            "Omitted because their nodes received too few requests while partitioned, or the host was overloaded: {}.",
            names(&modes)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_are_never_rounded_to_nothing_or_all() {
        assert_eq!(percent(1, 10_000_000), "< 0.001 %");
        assert_eq!(percent(673, 10_000), "6.73 %");
        assert_eq!(percent(999_999, 1_000_000), "99.9 %");
        assert_eq!(percent(5, 5), "100 %");
    }
}
