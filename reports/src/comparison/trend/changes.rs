//! What distinguishes the latest comparison from the earlier ones.

use serde::Serialize;

use super::{Figures, ModeId, Severity, Trend, tested};
use crate::comparison::isolation::Minority;
use crate::comparison::{Mode, Outcome};
use crate::format::duration_ms;
use crate::read_cost::ReadCost;

/// An anomaly has disappeared only if it had occurred on each of at least so many nights.
const STEADY_NIGHTS: usize = 3;
/// A time has changed if it is outside the range of the earlier nights by this factor.
const TIME_FACTOR: f64 = 2.0;
/// The same for the bytes of a read, which are counted.
const BYTES_FACTOR: f64 = 1.25;

/// One difference.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Change {
    /// `guarantee`, `staleness` or `cost`.
    pub kind: &'static str,
    /// The system, followed by its read mode unless it concerns them all.
    pub subject: String,
    /// The difference, with its subject.
    pub sentence: String,
}

impl Change {
    fn new(kind: &'static str, subject: &str, difference: &str) -> Self {
        Self {
            kind,
            subject: subject.to_owned(),
            sentence: format!("{subject}: {difference}."),
        }
    }
}

impl Trend {
    /// Whether anything has changed, in a sentence.
    #[must_use]
    pub fn headline(&self) -> String {
        let earlier = match self.earlier().len() {
            1 => "the previous nightly run".to_owned(),
            count => format!("the {count} earlier nightly runs"),
        };
        match (self.changes().is_empty(), self.earlier().is_empty()) {
            (true, true) => "This is the first nightly run with this comparison.".to_owned(),
            (true, false) if self.latest().comparison.gaps().next().is_some() => {
                format!("Some cells were not tested. Nothing else has changed since {earlier}.")
            }
            (true, false) => format!("No guarantee, staleness or cost has changed since {earlier}."),
            (false, true) => "Violated claims:".to_owned(),
            (false, false) => match self.modes().any(|(id, _)| self.latest().is_violated(id)) {
                true => format!("Violated claims, and changes since {earlier}:"),
                false => format!("Changes since {earlier}:"),
            },
        }
    }

    /// The guarantees, the staleness and the costs that have changed, in this order.
    #[must_use]
    pub fn changes(&self) -> Vec<Change> {
        let (mut guarantees, mut staleness, mut costs) = (Vec::new(), Vec::new(), Vec::new());
        for (id, mode) in self.modes() {
            let subject = format!("{} {}", mode.contestant, id.name);
            let earlier = Vec::from_iter(self.earlier().iter().filter_map(|it| Some(it.mode(id)?.1)));
            guarantees.extend(
                self.guarantee(id, &mode)
                    .iter()
                    .map(|it| Change::new("guarantee", &subject, it)),
            );
            staleness.extend(bound(&earlier, &mode).map(|it| Change::new("staleness", &subject, &it)));
            costs.extend(
                mode.costs
                    .iter()
                    .flat_map(|it| cost(&earlier, it))
                    .map(|it| Change::new("cost", &subject, &it)),
            );
        }
        // Random faults and elections vary, so these need several nights and a difference that matters.
        staleness.extend(outliers(
            "staleness",
            "the greatest staleness",
            self.staleness_ms(),
            (5, 500.0),
        ));
        costs.extend(outliers(
            "cost",
            "the median latency of a read",
            self.latency_ms(),
            (3, 1.0),
        ));
        costs.extend(outliers(
            "cost",
            "the failover time",
            self.failover_ms(),
            (3, 200.0),
        ));
        [guarantees, staleness, costs].concat()
    }

    fn guarantee(&self, id: ModeId<'_>, mode: &Mode<'_>) -> Vec<String> {
        let (latest, claim) = (self.latest(), mode.claim);
        let cells = || latest.comparison.cells(mode.contestant, id.name);
        let was_violated = self.earlier().last().is_some_and(|it| it.is_violated(id));
        if latest.is_violated(id) {
            let violated = cells().filter(|(_, cell)| cell.outcome == Outcome::Violation);
            let names = Vec::from_iter(violated.map(|(it, _)| it.title.to_lowercase())).join(", ");
            let places = if names.is_empty() {
                names
            } else {
                format!(" in these scenarios: {names}")
            };
            let still = if was_violated { "still " } else { "" };
            return vec![format!("it {still}violates its claim ({claim}){places}")];
        }
        let restored = (was_violated && mode.verdict == crate::results::ClaimVerdict::Valid)
            .then(|| format!("its claim ({claim}) held again"));
        let of_cells = cells().filter_map(|(it, _)| {
            Some(format!(
                "{} ({})",
                self.change_of_cell(id, &it.name)?,
                it.title.to_lowercase()
            ))
        });
        restored.into_iter().chain(of_cells).collect()
    }

    /// How a cell differs from all earlier ones, if it does.
    pub(super) fn change_of_cell(&self, id: ModeId<'_>, scenario: &str) -> Option<String> {
        let (now, _, cell) = tested(self.latest(), id, scenario)?;
        let history = self.history(id, scenario);
        let (best, worst) = (
            history.iter().min_by_key(|it| it.0)?,
            history.iter().map(|it| it.0).max()?,
        );
        let nights = history.len() as u64;
        if now > worst.max(Severity::Held) {
            Some(format!(
                "{} for the first time in {} nights",
                cell.anomaly_in_words(),
                nights + 1
            ))
        } else if now.max(Severity::Held) < best.0 && history.len() >= STEADY_NIGHTS {
            Some(format!(
                "no {} for the first time in {} nights",
                best.2.anomaly_in_words(),
                nights + 1
            ))
        } else {
            None
        }
    }
}

/// How the staleness in the long partition differs from that of the last night that measured it.
fn bound(earlier: &[Mode<'_>], mode: &Mode<'_>) -> Option<String> {
    let measured = |it: &Mode<'_>| it.minority().zip(it.serves_alone());
    let ((before, was), (now, is)) = (earlier.iter().rev().find_map(measured)?, measured(mode)?);
    let serves_ms = |it| match it {
        Minority::Never => Some(0.0),
        Minority::Stops(ms) => Some(ms),
        Minority::Unbounded | Minority::Fresh => None,
    };
    match (serves_ms(before), serves_ms(now)) {
        _ if now == Minority::Unbounded && before != now => Some("its staleness is now unbounded".to_owned()),
        _ if before == Minority::Unbounded && before != now => {
            Some("its staleness is no longer unbounded".to_owned())
        }
        (Some(old), Some(new))
            if ![&was, &is].contains(&&"stops".to_owned()) && is_outside(&[old], new, TIME_FACTOR, 1e3) =>
        {
            Some(format!("an isolated node serves it for {is}, instead of {was}"))
        }
        _ => None,
    }
}

/// How the figures of a cost differ from those of the last night that measured each.
fn cost(earlier: &[Mode<'_>], now: &ReadCost) -> Vec<String> {
    type Figure = fn(&ReadCost) -> Option<f64>;
    let figures: [(&str, Figure, f64); 3] = [
        ("round trips", |it| it.round_trips, 1.0),
        ("bytes", |it| it.bytes.map(|it| it as f64), BYTES_FACTOR),
        ("syncs per node", |it| it.syncs, 1.0),
    ];
    let change = |(name, of, factor): (&str, Figure, f64)| {
        let mut costs = earlier
            .iter()
            .rev()
            .flat_map(|it| it.costs)
            .filter(|it| it.role == now.role);
        let (old, new) = (costs.find_map(of)?, of(now)?);
        is_outside(&[old], new, factor, 0.0).then(|| {
            format!(
                "the {name} of a read at the {} are {new}, instead of {old}",
                now.role
            )
        })
    };
    figures.into_iter().filter_map(change).collect()
}

/// The times whose latest value is far from those of at least `nights_min` earlier nights.
fn outliers(
    kind: &'static str,
    what: &str,
    figures: Figures,
    (nights_min, difference_ms): (usize, f64),
) -> Vec<Change> {
    let change = |(subject, mut values): (String, Vec<Option<f64>>)| {
        let now = values.pop()??;
        let earlier = Vec::from_iter(values.into_iter().flatten());
        (earlier.len() >= nights_min && is_outside(&earlier, now, TIME_FACTOR, difference_ms)).then(|| {
            let [low, high] = range(&earlier).map(duration_ms);
            Change::new(
                kind,
                &subject,
                &format!("{what} is {}, after {low} to {high}", duration_ms(now)),
            )
        })
    };
    figures.into_iter().filter_map(change).collect()
}

fn range(values: &[f64]) -> [f64; 2] {
    [f64::min, f64::max].map(|pick| values.iter().copied().reduce(pick).unwrap_or_default())
}

fn is_outside(earlier: &[f64], now: f64, factor: f64, difference: f64) -> bool {
    let [low, high] = range(earlier);
    now > (high * factor).max(high + difference) || now < (low / factor).min(low - difference)
}
