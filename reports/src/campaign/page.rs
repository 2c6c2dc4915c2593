//! Converts the results of a campaign into the values that its template displays.

use askama::Template;
use splitbrain_checker::stats::quantile;

use super::comparison::ComparisonView;
use super::coverage::{self, Coverage};
use super::dashboard::Dashboard;
use super::grid::{self, Matrix, MatrixRow, Strip};
use super::listing::{self, Listed};
use super::nights::NightFigures;
use super::results::{Campaign, Failure, FailureState, Kept, State};
use crate::assets;
use crate::format::{count, duration_ms, plural, quantity};
use crate::page::{Badge, Fact, PlotView, error_badge, href_at, json_for_script, verdict_badge};
use crate::plots;
use crate::results::RunVerdict;

/// The maximum number of nightly runs shown side by side. The oldest are omitted.
pub const NIGHTS_MAX: usize = 60;
/// The maximum number of failures shown. The least important are omitted.
const FAILURES_MAX: usize = 400;

impl Dashboard {
    /// One HTML document that fetches nothing and runs no script but its own. It links to the reports of the stored runs.
    /// Only the last [`NIGHTS_MAX`] nightly runs need their units.
    #[must_use]
    #[expect(clippy::missing_panics_doc, reason = "rendering into a String cannot fail")]
    pub fn page(&self) -> String {
        let campaign = &self.campaign;
        let earlier = campaign.nights.len().saturating_sub(NIGHTS_MAX);
        let shown = Campaign {
            nights: campaign.nights[earlier..].to_vec(),
            ..campaign.clone()
        };
        let campaign = &shown;
        let nights: Vec<NightFigures> = campaign.nights.iter().map(NightFigures::new).collect();
        let matrix = Matrix::new(&campaign.nights);
        let (data, listed) = listing::data(campaign, &matrix);
        let page = Page {
            policy: assets::policy(&assets::CAMPAIGN_SCRIPTS, &assets::CAMPAIGN_STYLES),
            styles: &assets::CAMPAIGN_STYLES,
            scripts: &assets::CAMPAIGN_SCRIPTS,
            campaign,
            dashboard: self,
            verdict: self.badge(),
            night: campaign.nights.last().map_or("", |night| night.name.as_str()),
            earlier,
            facts: facts(self, campaign, nights.last()),
            rows: matrix.latest_rows(),
            matrix: &matrix,
            verdicts: verdicts(campaign),
            systems: grid::systems(&campaign.nights),
            planted: grid::planted(&campaign.nights),
            failures: campaign
                .failures
                .iter()
                .take(FAILURES_MAX)
                .map(FailureRow::new)
                .collect(),
            clean_failed: has_violation(campaign, false),
            violated: match self.gate {
                Some(_) => !campaign.failures.is_empty(),
                None => has_violation(campaign, false) || has_violation(campaign, true),
            },
            failures_left: campaign.failures.len().saturating_sub(FAILURES_MAX),
            plots: plots::campaign_plots(&nights)
                .into_iter()
                .map(PlotView::new)
                .collect(),
            figures: nights.iter().map(FiguresRow::new).collect(),
            left_out: left_out(&listed),
            comparisons: self.comparisons.iter().map(ComparisonView::new).collect(),
            coverage: coverage::of(&campaign.nights),
            has_mutants: nights.iter().any(|it| it.planted.total() > 0),
            units: count(listed.of as u64),
            data: json_for_script(&data),
        };
        page.render().expect("rendering into a String cannot fail")
    }

    fn badge(&self) -> Badge {
        let Some(gate) = &self.gate else {
            return self
                .system_error
                .map_or_else(|| verdict_badge(self.campaign.verdict), error_badge);
        };
        Badge {
            text: if gate.verdict == RunVerdict::Pass {
                "Gate passed"
            } else {
                "Gate failed"
            },
            ..verdict_badge(gate.verdict)
        }
    }
}

#[derive(Template)]
#[template(path = "campaign.html")]
struct Page<'a> {
    policy: String,
    styles: &'static [&'static str],
    scripts: &'static [&'static str],
    dashboard: &'a Dashboard,
    campaign: &'a Campaign,
    verdict: Badge,
    night: &'a str,
    earlier: usize,
    facts: Vec<Fact>,
    rows: Vec<MatrixRow<'a>>,
    matrix: &'a Matrix,
    verdicts: Vec<NightVerdict<'a>>,
    systems: Vec<Strip>,
    planted: Vec<Strip>,
    failures: Vec<FailureRow<'a>>,
    failures_left: usize,
    /// Whether a system without a mutant had a violation.
    clean_failed: bool,
    /// Whether anything failed. A violation without a signature has no row in `failures`.
    violated: bool,
    plots: Vec<PlotView>,
    figures: Vec<FiguresRow<'a>>,
    comparisons: Vec<ComparisonView<'a>>,
    coverage: Vec<Coverage<'a>>,
    has_mutants: bool,
    left_out: String,
    units: String,
    data: String,
}

/// Whether a run had a violation, with or without a signature. `planted` selects the runs with or without a
/// mutant.
fn has_violation(campaign: &Campaign, planted: bool) -> bool {
    let mut units = campaign.nights.iter().flat_map(|night| &night.units);
    campaign.failures.iter().any(|failure| failure.planted == planted)
        || units.any(|unit| unit.planted == planted && unit.state == State::Violation)
}

/// The column header of a nightly run.
struct NightVerdict<'a> {
    name: &'a str,
    /// Month and day, which fit a narrow column.
    short: &'a str,
    badge: Badge,
}

fn verdicts(campaign: &Campaign) -> Vec<NightVerdict<'_>> {
    let head = |night: &'_ super::Night| (night.verdict, night.name.find('-').map_or(0, |at| at + 1));
    let nights = campaign.nights.iter().map(|night| (night, head(night)));
    nights
        .map(|(night, (verdict, year))| NightVerdict {
            name: &night.name,
            short: &night.name[year..],
            badge: match verdict {
                // A crash has this verdict too.
                RunVerdict::HarnessError => Badge {
                    text: "Error",
                    ..verdict_badge(verdict)
                },
                _ => verdict_badge(verdict),
            },
        })
        .collect()
}

fn facts(dashboard: &Dashboard, campaign: &Campaign, latest: Option<&NightFigures>) -> Vec<Fact> {
    let fact = |name, value, more| Fact { name, value, more };
    let Some(latest) = latest else {
        return Vec::new();
    };
    let all = latest.all();
    let mut facts = vec![
        fact(
            "Nightly run",
            latest.name.clone(),
            plural(
                campaign.nights.len() as u64,
                "nightly run shown",
                "nightly runs shown",
            ),
        ),
        fact(
            "Runs",
            format!("{} of {}", count(all.finished()), count(all.total())),
            match all.of(State::NotRun) {
                0 => "all executed".into(),
                left => format!("{} not run", count(left)),
            },
        ),
        fact(
            "Passed",
            count(latest.clean.of(State::Pass)),
            format!(
                "{} unknown · {} errors{}",
                count(latest.clean.of(State::Unknown)),
                count(latest.clean.of(State::HarnessError)),
                if latest.planted.total() > 0 {
                    "; mutants are excluded"
                } else {
                    ""
                }
            ),
        ),
        match dashboard.gate {
            Some(_) => fact(
                "Bugs on this build",
                count(dashboard.bugs.iter().filter(|it| it.class() != "quiet").count() as u64),
                format!("{} more not seen on it", count(dashboard.unseen.len() as u64)),
            ),
            None => fact(
                "Violations",
                count(latest.clean.of(State::Violation)),
                "in planned runs; mutants and replays are excluded".into(),
            ),
        },
    ];
    if latest.planted.total() > 0 {
        let finished = format!("of {} finished", plural(latest.planted.finished(), "run", "runs"));
        facts.push(fact(
            "Mutants caught",
            count(latest.planted.of(State::Violation)),
            finished,
        ));
    }
    facts
}

/// A row of the table of failures.
struct FailureRow<'a> {
    failure: &'a Failure,
    class: &'static str,
    glyph: &'static str,
    state: String,
    /// The sort key of the state column.
    rank: u64,
    count: String,
    rate: String,
    href: Option<String>,
    without: &'static str,
}

impl<'a> FailureRow<'a> {
    fn new(failure: &'a Failure) -> Self {
        let (class, glyph, state, rank) = match failure.state {
            FailureState::New => ("new", "✗", "new".to_owned(), 0),
            FailureState::Regressed => ("regressed", "↻", "regressed".to_owned(), 1),
            FailureState::Ongoing => ("ongoing", "●", "ongoing".to_owned(), 2),
            FailureState::Alone => ("ongoing", "●", "seen".to_owned(), 2),
            FailureState::Quiet(nights) => (
                "quiet",
                "○",
                format!("quiet for {}", plural(nights, "nightly run", "nightly runs")),
                3 + nights,
            ),
        };
        Self {
            failure,
            class,
            glyph,
            state,
            rank,
            count: count(failure.count),
            rate: quantity(failure.per_hundred_runs),
            href: match &failure.kept {
                Kept::Page(path) => Some(href_at(path, failure.anchor.as_deref())),
                _ => None,
            },
            without: without(&failure.kept),
        }
    }
}

/// The text shown instead of a link.
fn without(kept: &Kept) -> &'static str {
    match kept {
        Kept::Page(_) => "",
        Kept::Smaller => "removed to save space",
        Kept::Nothing => "run not stored here",
    }
}

/// The row of a nightly run in the data table of the plots.
struct FiguresRow<'a> {
    name: &'a str,
    counts: [String; 7],
    /// Each formatted duration, with its sort key in milliseconds.
    durations: [(String, String); 4],
}

impl<'a> FiguresRow<'a> {
    fn new(night: &'a NightFigures) -> Self {
        let all = night.all();
        let ms = |value: Option<u64>| match value {
            Some(ms) => (duration_ms(ms as f64), ms.to_string()),
            None => ("–".to_owned(), String::new()),
        };
        let [detected, checked] = [&night.detected_ms, &night.check_ms];
        Self {
            name: &night.name,
            counts: [
                all.finished(),
                all.of(State::Pass),
                night.clean.of(State::Violation),
                night.planted.of(State::Violation),
                all.of(State::Unknown),
                all.of(State::HarnessError),
                all.of(State::NotRun),
            ]
            .map(count),
            durations: [
                ms(quantile(detected, 0.5)),
                ms(detected.last().copied()),
                ms(quantile(checked, 0.5)),
                ms(checked.last().copied()),
            ],
        }
    }
}

/// A note on the omitted runs. Empty if all runs are listed.
fn left_out(listed: &Listed) -> String {
    if listed.count == listed.of {
        return String::new();
    }
    let states = State::ALL
        .into_iter()
        .filter(|state| listed.left_out.of(*state) > 0);
    let states: Vec<String> = states
        .map(|state| {
            format!(
                "{} {}",
                count(listed.left_out.of(state)),
                grid::state_style(state).text
            )
        })
        .collect();
    format!(
        "This page lists {} of {} runs; the totals include all of them. Oldest runs omitted: {}.",
        count(listed.count as u64),
        count(listed.of as u64),
        states.join(", ")
    )
}
