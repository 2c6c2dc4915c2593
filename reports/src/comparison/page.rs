//! Converts the results of a comparison into the values that its template displays.

use askama::Template;
use splitbrain_checker::consistency::Consistency;

use super::cap::Cap;

use super::matrix::model_held;
use super::overall::modes;
use super::results::{Availability, Comparison, Example, Row, Run, SLOTS_MIN, Setting, Slots, Updates};
use super::summary::Summary;
use crate::assets;
use crate::counterexample::{self, Shows};
use crate::format::{count, duration_ms, plural, quantity};
use crate::page::{Badge, Fact, PlotView, basis_of_rate, claim_badge, href, latency, verdict_badge};
use crate::plots::{comparison_plots, isolation_plots};
use crate::report::TimeRange;
use crate::results::{ClaimVerdict, RunVerdict};

/// The page of a comparison: one HTML document that fetches nothing and runs no script but its own. Its links lead to
/// the pages of the runs, beside it in the store.
#[must_use]
pub fn comparison_page(comparison: &Comparison) -> String {
    let summary = Summary::new(comparison);
    let page = Page {
        policy: assets::policy(&assets::COMPARISON_SCRIPTS, &assets::COMPARISON_STYLES),
        styles: &assets::COMPARISON_STYLES,
        scripts: &assets::COMPARISON_SCRIPTS,
        comparison,
        verdict: verdict_badge(comparison.verdict),
        title: title(comparison),
        cap: Cap::new(&summary),
        isolation_plots: isolation_plots(&modes(comparison))
            .into_iter()
            .map(PlotView::new)
            .collect(),
        summary,
        facts: facts(comparison),
        settings: comparison
            .settings
            .iter()
            .enumerate()
            .map(|(number, setting)| SettingView::new(number, setting, comparison))
            .collect(),
        untested: comparison.untested(),
        runs: (comparison.runs.iter())
            .chain(comparison.scenarios.iter().flat_map(|scenario| &scenario.runs))
            .map(RunRow::new)
            .collect(),
    };
    page.render().expect("rendering into a String cannot fail")
}

#[derive(Template)]
#[template(path = "comparison.html")]
struct Page<'a> {
    policy: String,
    styles: &'static [&'static str],
    scripts: &'static [&'static str],
    comparison: &'a Comparison,
    verdict: Badge,
    title: String,
    summary: Summary<'a>,
    cap: Option<Cap>,
    isolation_plots: Vec<PlotView>,
    facts: Vec<Fact>,
    settings: Vec<SettingView<'a>>,
    untested: Vec<String>,
    runs: Vec<RunRow<'a>>,
}

/// `raft against zab`; a single system's read modes against each other.
fn title(comparison: &Comparison) -> String {
    let label = |contestant: &super::Contestant| match &contestant.mutant {
        Some(mutant) => format!("{} with {mutant}", contestant.label),
        None => contestant.label.clone(),
    };
    let labels: Vec<String> = comparison.contestants.iter().map(label).collect();
    let who = match labels.as_slice() {
        [one] => format!("Read modes of {one}"),
        several => several.join(" against "),
    };
    format!("{who} · workload {}", comparison.workload)
}

fn lost(writes: u64, comparison: &Comparison) -> String {
    match writes {
        0 if comparison.may_have_lost_writes() => "unknown".to_owned(),
        0 => "0".to_owned(),
        _ => format!("≥ {}", count(writes)),
    }
}

fn facts(comparison: &Comparison) -> Vec<Fact> {
    let fact = |name, value, more| Fact { name, value, more };
    let runs = &comparison.runs;
    let sum = |of: fn(&Run) -> u64| runs.iter().map(of).sum::<u64>();
    let updates = || comparison.settings.iter().flat_map(|setting| &setting.updates);
    let mut seeds: Vec<u64> = runs.iter().map(|run| run.seed).collect();
    seeds.sort_unstable();
    seeds.dedup();
    let (scheduled, proven) = (sum(|run| run.faults_scheduled), sum(|run| run.faults_proven));
    let shapes: Vec<String> = comparison.settings.iter().map(Setting::describe).collect();
    let acknowledged = count(updates().map(|updates| updates.acknowledged).sum());
    let writes = match comparison.tells_staleness() {
        true => fact(
            "Writes lost",
            lost(updates().map(|updates| updates.lost).sum(), comparison),
            format!("of {acknowledged} acknowledged"),
        ),
        false => fact("Writes", acknowledged, "acknowledged".into()),
    };
    vec![
        fact(
            "Clusters",
            count(comparison.settings.len() as u64),
            shapes.join(" · "),
        ),
        fact(
            "Runs",
            count(runs.len() as u64),
            plural(seeds.len() as u64, "seed", "seeds"),
        ),
        fact("Ops", count(sum(|run| run.ok)), "ok".into()),
        fact(
            "Faults",
            count(scheduled),
            match (scheduled, proven) {
                (0, _) => "none scheduled".into(),
                (all, proven) if all == proven => "all took effect".into(),
                (_, proven) => format!("{} verified to have taken effect", count(proven)),
            },
        ),
        writes,
    ]
}

/// The section of one shape of the cluster.
struct SettingView<'a> {
    id: String,
    heading: String,
    /// Whether staleness and lost writes are reported.
    tells_staleness: bool,
    rows: Vec<RowView<'a>>,
    has_examples: bool,
    is_overloaded: bool,
    updates: Vec<UpdatesRow<'a>>,
    plots: Vec<PlotView>,
}

impl<'a> SettingView<'a> {
    fn new(number: usize, setting: &'a Setting, comparison: &Comparison) -> Self {
        let view = |row| RowView::new(row, row.clients_moved);
        let rows: Vec<RowView<'_>> = setting.rows.iter().map(view).collect();
        Self {
            id: format!("shape-{}", number + 1),
            heading: setting.describe(),
            tells_staleness: setting.tells_staleness(),
            is_overloaded: setting.rows.iter().any(|row| row.overloaded),
            has_examples: rows.iter().any(|row| !row.examples.is_empty()),
            rows,
            updates: setting
                .updates
                .iter()
                .map(|it| UpdatesRow::new(it, comparison))
                .collect(),
            plots: comparison_plots(setting).into_iter().map(PlotView::new).collect(),
        }
    }
}

/// One read mode of one compared system.
struct RowView<'a> {
    row: &'a Row,
    badge: Badge,
    strongest: String,
    is_stale: bool,
    stale: String,
    worst: [String; 2],
    p99: [String; 2],
    latency: [String; 2],
    available: [Share; 2],
    impossible: String,
    examples: Vec<ExampleView<'a>>,
}

impl<'a> RowView<'a> {
    fn new(row: &'a Row, clients_moved: bool) -> Self {
        let staleness = &row.staleness;
        let versions = |n| plural(n, "version", "versions");
        let impossible = [
            (staleness.future_reads, "future read", "future reads"),
            (staleness.phantom_reads, "phantom read", "phantom reads"),
        ];
        let impossible = impossible
            .into_iter()
            .filter(|(n, ..)| *n > 0)
            .map(|(n, one, many)| plural(n, one, many));
        let broken = row
            .counterexample
            .iter()
            .map(|example| ExampleView::new("Counterexample", Shows::Violation, row, example));
        let stale =
            row.stale_example
                .iter()
                .map(|example| match row.claim == Consistency::Linearizable.name() {
                    true => ExampleView::new("Stalest read", Shows::Violation, row, example),
                    false => {
                        let what = "Stalest read (allowed by the claim)";
                        ExampleView::new(what, Shows::Permitted, row, example)
                    }
                });
        Self {
            row,
            badge: claim_badge(row.verdict),
            strongest: match (&row.strongest_model, row.verdict) {
                (Some(model), _) => model_held(model, clients_moved),
                (None, ClaimVerdict::Invalid) => "none".to_owned(),
                (None, _) => "unknown".to_owned(),
            },
            is_stale: staleness.stale_reads > 0,
            stale: quantity(staleness.stale_per_million),
            worst: [
                duration_ms(staleness.ms_behind_max),
                versions(staleness.versions_behind_max),
            ],
            p99: [
                duration_ms(staleness.ms_behind_p99),
                versions(staleness.versions_behind_p99),
            ],
            latency: [row.read_latency_ms.p50, row.read_latency_ms.p99].map(|ms| latency(ms, row.ok_reads())),
            available: shares(&row.availability),
            impossible: impossible.collect::<Vec<_>>().join(", "),
            examples: broken.chain(stale).collect(),
        }
    }

    /// Whether the claim says more than the model's name.
    fn has_terms(&self) -> bool {
        !self.row.promise.is_empty() && self.row.promise != self.row.claim
    }

    fn of_reads(&self) -> String {
        basis_of_rate(&self.row.staleness)
    }
}

/// Availability on one side of the partitions.
struct Share {
    text: String,
    of: String,
}

fn shares(availability: &Availability) -> [Share; 2] {
    [availability.with_quorum, availability.without_quorum].map(|slots| Share {
        text: percent(slots),
        of: match slots.total {
            0 => "no such node in any partition".into(),
            total @ ..SLOTS_MIN => format!(
                "of only {}, which is not enough data",
                plural(total, "slot", "slots")
            ),
            total => format!("of {} slots", count(total)),
        },
    })
}

/// Formats a percentage. Only exact values are shown as 0 or 100.
fn percent(slots: Slots) -> String {
    match slots.share() {
        None => "–".into(),
        Some(_) if slots.served == slots.total => "100 %".into(),
        Some(share) if share > 0.999 => "> 99.9 %".into(),
        Some(share) if share < 0.001 && slots.served > 0 => "< 0.1 %".into(),
        Some(share) => format!("{:.1} %", share * 100.0),
    }
}

/// An example with its drawing.
struct ExampleView<'a> {
    heading: String,
    /// Whether it violates the claim.
    broken: bool,
    /// The glyph that marks the read.
    glyph: &'static str,
    example: &'a Example,
    drawing: String,
    /// The encoded URL of the run's page.
    href: Option<String>,
}

impl<'a> ExampleView<'a> {
    fn new(what: &str, shows: Shows, row: &Row, example: &'a Example) -> Self {
        // Times on the history's clock, as on the run's own page.
        let span = TimeRange {
            start_ns: 0,
            end_ns: u64::MAX,
        };
        let (drawing, _) = counterexample::draw(&example.ops, span, shows).unwrap_or_default();
        Self {
            heading: format!("{what}: {}, {}", row.contestant, row.read_mode),
            broken: shows == Shows::Violation,
            glyph: shows.glyph(),
            example,
            drawing,
            href: example.href(),
        }
    }
}

/// The row of a system in the table of updates.
struct UpdatesRow<'a> {
    updates: &'a Updates,
    acknowledged: String,
    lost: String,
    latency: [String; 2],
    available: [Share; 2],
}

impl<'a> UpdatesRow<'a> {
    fn new(updates: &'a Updates, comparison: &Comparison) -> Self {
        let ms = [updates.latency_ms.p50, updates.latency_ms.p99];
        Self {
            updates,
            acknowledged: count(updates.acknowledged),
            lost: lost(updates.lost, comparison),
            latency: ms.map(|ms| latency(ms, updates.acknowledged)),
            available: shares(&updates.availability),
        }
    }
}

/// A row of the table of runs.
struct RunRow<'a> {
    run: &'a Run,
    badge: Badge,
    shape: String,
    ok: String,
    href: Option<String>,
    /// The text shown instead of a link.
    without: &'static str,
}

impl<'a> RunRow<'a> {
    fn new(run: &'a Run) -> Self {
        Self {
            run,
            badge: verdict_badge(run.verdict),
            shape: run.describe_shape(),
            ok: count(run.ok),
            href: run.report.as_deref().map(href),
            // A run that left no results has no ops either.
            without: if run.ok > 0 {
                "removed to save space"
            } else {
                "none"
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_are_not_rounded_to_all_or_nothing() {
        let percent = |served, total| percent(Slots { served, total });
        assert_eq!(percent(0, 0), "–");
        assert_eq!(percent(0, 7), "0.0 %");
        assert_eq!(percent(7, 7), "100 %");
        assert_eq!(percent(99_999, 100_000), "> 99.9 %");
        assert_eq!(percent(1, 100_000), "< 0.1 %");
        assert_eq!(percent(1, 2), "50.0 %");
    }
}
