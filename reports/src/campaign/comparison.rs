//! The section of a comparison on the page of its campaign.

use crate::comparison::{Change, Trend, TrendRow, findings, missing_costs, modes};
use crate::page::{PlotView, href};
use crate::plots;

pub(super) struct ComparisonView<'a> {
    pub(super) trend: &'a Trend,
    pub(super) changes: Vec<Change>,
    pub(super) rows: Vec<TrendRow>,
    /// How the read modes differ.
    pub(super) findings: Vec<String>,
    pub(super) untested: Vec<String>,
    pub(super) missing_costs: Option<String>,
    pub(super) plots: Vec<PlotView>,
    pub(super) report: Option<String>,
}

impl<'a> ComparisonView<'a> {
    pub(super) fn new(trend: &'a Trend) -> Self {
        let (latest, accumulated) = (trend.latest(), trend.accumulated());
        Self {
            trend,
            changes: trend.changes(),
            rows: trend.rows(),
            findings: findings(&accumulated),
            untested: latest.comparison.untested(),
            missing_costs: missing_costs(&modes(&latest.comparison)),
            plots: plots::trend_plots(trend).into_iter().map(PlotView::new).collect(),
            report: latest.page.as_ref().and_then(|it| it.to_str()).map(href),
        }
    }

    pub(super) fn has_costs(&self) -> bool {
        self.rows.iter().any(|it| it.cost.is_some())
    }

    pub(super) fn has_isolation(&self) -> bool {
        self.rows.iter().any(|it| it.alone.is_some())
    }
}
