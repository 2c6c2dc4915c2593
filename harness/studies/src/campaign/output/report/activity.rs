//! The comparisons of the recent nightly runs, and the runs of their hunts and comparisons.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::path::{Component, Path, PathBuf};

use serde_json::{Value, json};
use splitbrain_reports::campaign::NIGHTS_MAX;
use splitbrain_reports::comparison::{Comparison, NightlyComparison, Trend};
use splitbrain_reports::results::RunVerdict;

use crate::campaign::planning::plan::Plan;
use crate::campaign::storage::event::Event;
use crate::trials::RunSummary;

/// The oldest nightly run first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Activity(VecDeque<OfNight>);

#[derive(Clone, Debug)]
struct OfNight {
    night: String,
    /// By series.
    comparisons: BTreeMap<String, NightlyComparison>,
    /// By unit.
    runs: BTreeMap<String, Vec<RunSummary>>,
}

impl Activity {
    /// Adds the next nightly run, whose files are in one of the `directories`.
    pub(super) fn add(&mut self, plan: &Plan, events: &[Event], directories: &[PathBuf]) {
        let mut new = OfNight {
            night: plan.header.night.clone(),
            comparisons: BTreeMap::new(),
            runs: BTreeMap::new(),
        };
        let is_planned = |series: &String| {
            plan.units
                .iter()
                .flat_map(|it| &it.compared)
                .any(|it| it.series == *series)
        };
        let rank = |it: &Comparison| (it.verdict == RunVerdict::Violation, Reverse(it.verdict));
        for event in events {
            match event {
                Event::Runs { unit, runs } => {
                    new.runs.entry(unit.clone()).or_default().extend_from_slice(runs);
                }
                // If a comparison ran twice, a violation counts, or else the more complete result.
                Event::Compared {
                    series,
                    directory,
                    comparison,
                } if is_planned(series)
                    && new
                        .comparisons
                        .get(series)
                        .is_none_or(|it| rank(&it.comparison) < rank(comparison)) =>
                {
                    let nightly = NightlyComparison {
                        night: new.night.clone(),
                        comparison: (**comparison).clone(),
                        page: directory.as_deref().and_then(|it| page(it, directories)),
                    };
                    new.comparisons.insert(series.clone(), nightly);
                }
                _ => {}
            }
        }
        if self.0.len() == NIGHTS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(new);
    }

    /// The comparisons of the latest nightly run, each with its earlier results.
    pub(crate) fn trends(&self) -> Vec<Trend> {
        let of_series = |series: &String| {
            Trend::new(
                self.0
                    .iter()
                    .filter_map(|it| it.comparisons.get(series).cloned())
                    .collect(),
            )
        };
        let latest = self.0.back().into_iter().flat_map(|it| it.comparisons.keys());
        latest.filter_map(of_series).collect()
    }

    /// The runs of a hunt or a comparison in a nightly run.
    pub(crate) fn runs(&self, night: &str, unit: &str) -> &[RunSummary] {
        let of_night = self.0.iter().find(|it| it.night == night);
        of_night
            .and_then(|it| it.runs.get(unit))
            .map_or(&[], Vec::as_slice)
    }

    pub(super) fn comparisons_json(&self) -> Vec<Value> {
        let of = |trend: Trend| {
            let latest = trend.latest();
            json!({"name": latest.comparison.name, "nights": trend.nights().len(), "report": latest.page, "changes": trend.changes()})
        };
        self.trends().into_iter().map(of).collect()
    }

    /// The runs of the latest nightly run, each with its unit.
    pub(super) fn runs_json(&self) -> Vec<Value> {
        let mut all = Vec::new();
        for (unit, runs) in self.0.back().into_iter().flat_map(|it| &it.runs) {
            for mut run in runs.iter().map(|it| json!(it)) {
                run["unit"] = json!(unit);
                all.push(run);
            }
        }
        all
    }
}

/// The page of a comparison, if it still exists. It is within the directory of its night, whatever the database says.
fn page(directory: &Path, nights: &[PathBuf]) -> Option<PathBuf> {
    let is_inside = directory
        .components()
        .all(|it| matches!(it, Component::Normal(_)));
    let mut pages = nights.iter().map(|it| it.join(directory).join("comparison.html"));
    pages.find(|it| is_inside && it.is_file())
}
