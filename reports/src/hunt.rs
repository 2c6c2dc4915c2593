//! The report of a hunt: its bugs, the events that it observed, and where its time went.

use askama::Template;

use crate::assessment::Assessment;
use crate::assets;
use crate::format::{count, duration_ms};
use crate::page::{Badge, verdict_badge};
use crate::report::ReportLink;
use crate::results::RunVerdict;

/// A hunt that has ended.
pub struct Hunt<'a> {
    /// The system or mutant.
    pub subject: &'a str,
    /// The seed.
    pub seed: u64,
    /// The verdict.
    pub verdict: RunVerdict,
    /// The numbers of runs, faults and operations, as a phrase.
    pub tried: String,
    /// What all runs observed.
    pub assessment: &'a Assessment,
    /// The bugs that it found.
    pub bugs: Vec<Bug>,
    /// What was not tested, in sentences.
    pub omissions: Vec<String>,
    /// Which faults followed which events.
    pub grid: Grid,
    /// The strategies that had a run.
    pub strategies: Vec<Strategy>,
}

/// A bug that a hunt found.
pub struct Bug {
    /// Its symptom.
    pub title: String,
    /// Its explanation.
    pub reason: String,
    /// Its place in the report of its run.
    pub report: Option<ReportLink>,
    /// The command that reproduces it.
    pub command: String,
}

/// The observed events against the types of fault that followed them.
#[derive(Default)]
pub struct Grid {
    /// The types of fault, one for each column.
    pub faults: Vec<String>,
    /// One row for each event.
    pub rows: Vec<Row>,
}

/// An event in a [`Grid`].
pub struct Row {
    /// Its description.
    pub event: String,
    /// The number of runs that had it.
    pub runs: u64,
    /// For each type of fault, the number of runs in which one followed it.
    pub followed: Vec<u64>,
}

/// The totals of a search strategy.
pub struct Strategy {
    /// Its name.
    pub name: String,
    /// The number of its runs.
    pub runs: u64,
    /// Those in which its faults took effect.
    pub effective_runs: u64,
    /// The number of injected faults.
    pub faults: u64,
    /// The time that it used.
    pub seconds: f64,
}

#[derive(Template)]
#[template(path = "hunt.html")]
struct Page<'a> {
    policy: String,
    styles: &'static [&'static str],
    scripts: &'static [&'static str],
    hunt: &'a Hunt<'a>,
    verdict: Badge,
}

impl Page<'_> {
    /// The time of a strategy's runs, and its share of all.
    fn time(&self, strategy: &Strategy) -> (String, String) {
        let total: f64 = self.hunt.strategies.iter().map(|it| it.seconds).sum();
        let share = 100.0 * strategy.seconds / total.max(f64::MIN_POSITIVE);
        (duration_ms(1e3 * strategy.seconds), format!("{share:.0}"))
    }
}

impl Hunt<'_> {
    /// The page, which needs no other file.
    #[must_use]
    pub fn page(&self) -> String {
        let page = Page {
            policy: assets::policy(&assets::COMPARISON_SCRIPTS, &assets::COMPARISON_STYLES),
            styles: &assets::COMPARISON_STYLES,
            scripts: &assets::COMPARISON_SCRIPTS,
            hunt: self,
            verdict: verdict_badge(self.verdict),
        };
        page.render().expect("rendering into a String cannot fail")
    }
}
