//! The results of one comparison over many nightly runs.
//!
//! Many anomalies depend on a race, so the evidence accumulates: a cell has the worst anomaly of all nights. A violation counts only
//! on its own night, because it is tracked as a bug.

mod changes;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

pub use self::changes::Change;
use super::matrix::{CellView, counterexample_id};
use super::{Cell, Comparison, Mode, Outcome, modes};
use crate::format::plural;
use crate::page::href;
use crate::results::ClaimVerdict;

/// The comparison of one nightly run.
#[derive(Clone, Debug, PartialEq)]
pub struct NightlyComparison {
    /// The label of the nightly run.
    pub night: String,
    /// Its results.
    pub comparison: Comparison,
    /// Its page, if that still exists.
    pub page: Option<PathBuf>,
}

/// The results of the same systems under the same options, the oldest first. There is at least one.
#[derive(Clone, Debug, PartialEq)]
pub struct Trend(Vec<NightlyComparison>);

/// A read mode. Its system is identified by its position, because the label includes the release.
#[derive(Clone, Copy)]
struct ModeId<'a> {
    position: usize,
    name: &'a str,
}

/// How bad the result of a cell is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Refused,
    Held,
    Stale,
    Other,
    BackInTime,
    Violation,
}

/// The cell that stands for all nights.
struct Evidence<'a> {
    night: &'a NightlyComparison,
    cell: &'a Cell,
    /// The number of nights with such a result, and of those that tested it.
    shown: usize,
    tested: usize,
}

/// A row of the matrix on the page.
pub(crate) struct TrendRow {
    pub(crate) system: String,
    pub(crate) read_mode: String,
    pub(crate) claim: String,
    pub(crate) cells: Vec<TrendCell>,
    /// The round trips, bytes and syncs of the latest night.
    pub(crate) cost: Option<[String; 3]>,
    pub(crate) alone: Option<String>,
}

pub(crate) struct TrendCell {
    pub(crate) class: &'static str,
    pub(crate) text: String,
    pub(crate) detail: String,
    pub(crate) reason: String,
    pub(crate) counterexample: Option<String>,
    pub(crate) has_changed: bool,
}

/// A figure of each system or read mode, with a value for each night that has measured it.
pub(crate) type Figures = Vec<(String, Vec<Option<f64>>)>;

impl Comparison {
    /// The same without the examples, curves and runs that only its own page shows.
    #[must_use]
    pub fn summarized(&self) -> Self {
        let mut summary = self.clone();
        summary.configuration.clear();
        for setting in &mut summary.settings {
            for row in &mut setting.rows {
                (row.stale_example, row.counterexample) = (None, None);
                (row.staleness_ms_ccdf, row.staleness_versions_ccdf) = (Vec::new(), Vec::new());
                row.availability.around_cut.clear();
            }
            setting
                .updates
                .iter_mut()
                .for_each(|it| it.availability.around_cut.clear());
        }
        for scenario in &mut summary.scenarios {
            scenario.runs.clear();
            for cell in &mut scenario.cells {
                // The name of a violation depends on its operations.
                cell.example.take_if(|_| cell.outcome != Outcome::Violation);
                for isolation in &mut cell.isolations {
                    let stalest = isolation
                        .staleness_ms
                        .iter()
                        .copied()
                        .max_by(|a, b| a.1.total_cmp(&b.1));
                    isolation.staleness_ms = Vec::from_iter(stalest);
                }
            }
        }
        summary
    }
}

impl Severity {
    fn of(cell: &Cell) -> Option<Self> {
        Some(match cell.outcome {
            Outcome::NotTested => return None,
            Outcome::Violation => Self::Violation,
            Outcome::Held if cell.refused => Self::Refused,
            Outcome::Held => Self::Held,
            _ if cell.goes_back() => Self::BackInTime,
            _ if cell.is_stale() => Self::Stale,
            _ => Self::Other,
        })
    }
}

impl NightlyComparison {
    /// The row of a read mode in its matrix, and the results.
    fn mode(&self, id: ModeId<'_>) -> Option<(usize, Mode<'_>)> {
        let label = &self.comparison.contestants.get(id.position)?.label;
        let mut all = modes(&self.comparison).into_iter().enumerate();
        all.find(|(_, it)| it.contestant == label && it.read_mode == id.name)
    }

    /// The column of a scenario in its matrix, and the cell of a read mode.
    fn cell(&self, id: ModeId<'_>, scenario: &str) -> Option<(usize, &Cell)> {
        let label = &self.comparison.contestants.get(id.position)?.label;
        let mut cells = self.comparison.cells(label, id.name).enumerate();
        cells.find_map(|(column, (it, cell))| (it.name == scenario).then_some((column, cell)))
    }

    fn is_violated(&self, id: ModeId<'_>) -> bool {
        let label = self.comparison.contestants.get(id.position).map(|it| &it.label);
        let mut rows = self.comparison.settings.iter().flat_map(|it| &it.rows);
        rows.any(|it| {
            Some(&it.contestant) == label && it.read_mode == id.name && it.verdict == ClaimVerdict::Invalid
        })
    }

    fn counterexample(&self, id: ModeId<'_>, scenario: &str) -> Option<String> {
        let ((row, _), (column, cell)) = self.mode(id).zip(self.cell(id, scenario))?;
        let page = self.page.as_ref().filter(|_| cell.refuted.is_some())?.to_str()?;
        Some(format!("{}#{}", href(page), counterexample_id(row, column)))
    }

    fn failover_ms(&self, position: usize) -> Option<f64> {
        let label = &self.comparison.contestants.get(position)?.label;
        self.comparison.systems.get(label)?.failover_ms
    }
}

impl Trend {
    /// The trend of these nights, unless there are none.
    #[must_use]
    pub fn new(nights: Vec<NightlyComparison>) -> Option<Self> {
        (!nights.is_empty()).then_some(Self(nights))
    }

    /// All nights.
    #[must_use]
    pub fn nights(&self) -> &[NightlyComparison] {
        &self.0
    }

    /// The latest night.
    #[must_use]
    pub fn latest(&self) -> &NightlyComparison {
        &self.0[self.0.len() - 1]
    }

    fn earlier(&self) -> &[NightlyComparison] {
        &self.0[..self.0.len() - 1]
    }

    /// Makes the paths of the pages relative to the directory that contains them.
    pub fn make_relative(&mut self, directory: &Path) {
        for page in self.0.iter_mut().flat_map(|it| &mut it.page) {
            *page = page.strip_prefix(directory).unwrap_or(page).to_owned();
        }
    }

    /// The systems, the workload and the number of nights.
    #[must_use]
    pub fn title(&self) -> String {
        let latest = &self.latest().comparison;
        let labels = Vec::from_iter(latest.contestants.iter().map(|it| it.label.as_str()));
        let nights = plural(self.0.len() as u64, "nightly run", "nightly runs");
        format!(
            "Comparison of {}: workload {}, {nights}",
            labels.join(" and "),
            latest.workload
        )
    }

    /// The read modes of the latest night.
    fn modes(&self) -> impl Iterator<Item = (ModeId<'_>, Mode<'_>)> {
        let latest = &self.latest().comparison;
        modes(latest).into_iter().filter_map(|mode| {
            let position = latest
                .contestants
                .iter()
                .position(|it| it.label == mode.contestant)?;
            Some((
                ModeId {
                    position,
                    name: mode.read_mode,
                },
                mode,
            ))
        })
    }

    /// The cells of the earlier nights on which the scenario tested a read mode. A violated claim counts only while it persists.
    fn history<'a>(
        &'a self,
        id: ModeId<'_>,
        scenario: &str,
    ) -> Vec<(Severity, &'a NightlyComparison, &'a Cell)> {
        let persists = self.latest().is_violated(id);
        let nights = self.earlier().iter().filter(|it| persists || !it.is_violated(id));
        nights.filter_map(|night| tested(night, id, scenario)).collect()
    }

    fn evidence(&self, id: ModeId<'_>, scenario: &str) -> Option<Evidence<'_>> {
        let mut all = self.history(id, scenario);
        all.extend(tested(self.latest(), id, scenario));
        let (worst, night, cell) = *all.iter().max_by_key(|it| it.0)?;
        let shown = all.iter().filter(|it| it.0 == worst).count();
        Some(Evidence {
            night,
            cell,
            shown,
            tested: all.len(),
        })
    }

    /// The latest comparison, with the worst result of all nights in each cell that it has tested.
    #[must_use]
    pub fn accumulated(&self) -> Comparison {
        let mut all = self.latest().comparison.clone();
        for (id, mode) in self.modes() {
            for scenario in &mut all.scenarios {
                let mut cells = scenario.cells.iter_mut();
                let own = cells.find(|it| it.contestant == mode.contestant && it.read_mode == id.name);
                let own = own.filter(|it| it.outcome != Outcome::NotTested);
                if let Some((own, Evidence { cell, .. })) = own.zip(self.evidence(id, &scenario.name)) {
                    // The measurements remain those of the latest night.
                    *own = Cell {
                        contestant: own.contestant.clone(),
                        isolations: std::mem::take(&mut own.isolations),
                        overloaded: own.overloaded,
                        ..cell.clone()
                    };
                }
            }
        }
        all
    }

    pub(crate) fn rows(&self) -> Vec<TrendRow> {
        let latest = &self.latest().comparison;
        let row = |(id, mode): (ModeId<'_>, Mode<'_>)| TrendRow {
            system: mode.contestant.to_owned(),
            read_mode: id.name.to_owned(),
            claim: mode.claim.to_owned(),
            cells: latest
                .cells(mode.contestant, id.name)
                .map(|(it, cell)| self.cell(id, &it.name, cell))
                .collect(),
            cost: mode.cost(),
            alone: mode.serves_alone(),
        };
        self.modes().map(row).collect()
    }

    fn cell(&self, id: ModeId<'_>, scenario: &str, latest: &Cell) -> TrendCell {
        let evidence = self.evidence(id, scenario);
        let cell = evidence.as_ref().map_or(latest, |it| it.cell);
        let view = CellView::new(scenario, cell, String::new());
        let mut details = Vec::new();
        details.extend((cell.outcome == Outcome::AssumptionBroken).then_some(view.detail));
        if let Some(Evidence {
            night, shown, tested, ..
        }) = evidence.as_ref().filter(|_| self.0.len() > 1)
        {
            details.push(format!(
                "{shown} of {}",
                plural(*tested as u64, "night", "nights")
            ));
            details.extend((night.night != self.latest().night).then(|| format!("last on {}", night.night)));
        }
        TrendCell {
            class: view.class,
            text: view.text,
            detail: details.join(", "),
            reason: cell.reason.clone(),
            counterexample: evidence.and_then(|it| it.night.counterexample(id, scenario)),
            has_changed: self.change_of_cell(id, scenario).is_some(),
        }
    }

    fn figures(&self, of: impl Fn(&Mode<'_>) -> Option<f64>) -> Figures {
        let values = |id| Vec::from_iter(self.0.iter().map(|night| of(&night.mode(id)?.1)));
        self.modes()
            .map(|(id, mode)| (format!("{} {}", mode.contestant, id.name), values(id)))
            .collect()
    }

    /// The greatest staleness of each read mode under the random faults, if a read was stale.
    pub(crate) fn staleness_ms(&self) -> Figures {
        self.figures(|mode| Some(mode.oldest_ms).filter(|ms| *ms > 0.0))
    }

    /// The median latency of each read mode, unless the host was overloaded.
    pub(crate) fn latency_ms(&self) -> Figures {
        self.figures(|mode| Some(mode.median_ms.1).filter(|ms| *ms > 0.0 && !mode.is_overloaded))
    }

    /// The failover time of each system.
    pub(crate) fn failover_ms(&self) -> Figures {
        let systems = self.latest().comparison.contestants.iter().enumerate();
        systems
            .map(|(at, it)| {
                (
                    it.label.clone(),
                    self.0.iter().map(|night| night.failover_ms(at)).collect(),
                )
            })
            .collect()
    }
}

fn tested<'a>(
    night: &'a NightlyComparison,
    id: ModeId<'_>,
    scenario: &str,
) -> Option<(Severity, &'a NightlyComparison, &'a Cell)> {
    let (_, cell) = night.cell(id, scenario)?;
    Some((Severity::of(cell)?, night, cell))
}
