//! The status tables of a campaign's page: the matrix, the history of each test, and the mutants.

use std::collections::BTreeMap;

use super::nights::Counts;
use super::results::{Night, State, Unit};
use crate::format::count;

/// A row for each workload and set of faults, a column for each system and read mode, and a layer for each
/// nightly run.
pub(super) struct Matrix {
    /// Workload and faults.
    pub(super) rows: Vec<(String, String)>,
    /// System and read mode.
    pub(super) columns: Vec<(String, String)>,
    /// The cells of each nightly run in row-major order. A cell is `None` if no test was planned for it.
    pub(super) nights: Vec<Vec<Option<Totals>>>,
}

/// The runs of one cell of the matrix.
#[derive(Clone, Copy, Default)]
pub(super) struct Totals {
    pub(super) counts: Counts,
    pub(super) stale_reads: u64,
}

impl Matrix {
    /// Excludes mutants, which are expected to fail and have their own table, and searches, which choose
    /// faults and read modes dynamically.
    pub(super) fn new(nights: &[Night]) -> Self {
        let mut conditions = BTreeMap::new();
        let mut indexes = BTreeMap::new();
        let is_included = |unit: &&Unit| !unit.planted && !unit.modes.is_empty();
        let units = nights.iter().flat_map(|night| &night.units);
        for unit in units.filter(is_included) {
            conditions.insert((unit.workload.as_str(), unit.faults.as_str()), 0);
            for (mode, _) in &unit.modes {
                indexes.insert((unit.subject.as_str(), mode.as_str()), 0);
            }
        }
        let rows = numbered(&mut conditions);
        let columns = numbered(&mut indexes);
        let mut layers = Vec::new();
        for night in nights {
            let mut cells: Vec<Option<Totals>> = vec![None; rows.len() * columns.len()];
            for unit in night.units.iter().filter(is_included) {
                let row = conditions[&(unit.workload.as_str(), unit.faults.as_str())];
                for (mode, state) in &unit.modes {
                    let column = indexes[&(unit.subject.as_str(), mode.as_str())];
                    let cell = cells[row * columns.len() + column].get_or_insert_default();
                    cell.counts.add(*state);
                    cell.stale_reads += unit.stale_reads.get(mode).unwrap_or(&0);
                }
            }
            layers.push(cells);
        }
        Self {
            rows,
            columns,
            nights: layers,
        }
    }

    /// How many columns each system spans.
    pub(super) fn systems(&self) -> Vec<(&str, usize)> {
        let mut spans: Vec<(&str, usize)> = Vec::new();
        for (system, _) in &self.columns {
            match spans.last_mut() {
                Some((last, span)) if last == system => *span += 1,
                _ => spans.push((system, 1)),
            }
        }
        spans
    }

    /// Whether the rows cover more than one workload.
    pub(super) fn has_workloads(&self) -> bool {
        self.rows.iter().any(|(workload, _)| *workload != self.rows[0].0)
    }

    /// The rows of the latest nightly run.
    pub(super) fn latest_rows(&self) -> Vec<MatrixRow<'_>> {
        let Some(cells) = self.nights.last() else {
            return Vec::new();
        };
        let width = self.columns.len().max(1);
        let rows = self.rows.iter().zip(cells.chunks(width)).enumerate();
        rows.map(|(at, ((workload, faults), cells))| MatrixRow {
            workload,
            faults,
            cells: cells
                .iter()
                .enumerate()
                .map(|(column, counts)| (at * width + column, counts.map(Cell::of_matrix)))
                .collect(),
        })
        .collect()
    }
}

/// Assigns each key its index in sort order, and returns the keys.
fn numbered(indexes: &mut BTreeMap<(&str, &str), usize>) -> Vec<(String, String)> {
    let mut names = Vec::new();
    for (at, (key, index)) in indexes.iter_mut().enumerate() {
        *index = at;
        names.push((key.0.to_owned(), key.1.to_owned()));
    }
    names
}

/// A row of the matrix, with the number of each cell.
pub(super) struct MatrixRow<'a> {
    pub(super) workload: &'a str,
    pub(super) faults: &'a str,
    pub(super) cells: Vec<(usize, Option<Cell>)>,
}

/// The display form of a cell. The page's script formats the cells of other nightly runs in the same way.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Cell {
    pub(super) class: &'static str,
    pub(super) glyph: &'static str,
    /// `violation 2/20`.
    pub(super) text: String,
    /// The counts of the other states: `17 pass · 1 not run`.
    pub(super) rest: String,
}

impl Cell {
    /// A claim may allow stale reads, so a pass does not show them.
    fn of_matrix(totals: Totals) -> Self {
        let mut cell = Self::new(&totals.counts);
        if totals.stale_reads > 0 {
            let separator = if cell.rest.is_empty() { "" } else { " · " };
            cell.rest += &format!("{separator}{} stale", count(totals.stale_reads));
        }
        cell
    }

    pub(super) fn new(counts: &Counts) -> Self {
        let worst = counts.worst().unwrap_or(State::NotRun);
        let style = state_style(worst);
        let others = State::ALL.into_iter().filter(|state| *state != worst);
        let others = others.filter(|state| counts.of(*state) > 0);
        let rest: Vec<String> = others
            .map(|state| format!("{} {}", count(counts.of(state)), state_style(state).text))
            .collect();
        Self {
            class: style.class,
            glyph: style.glyph,
            text: format!(
                "{} {}/{}",
                style.text,
                count(counts.of(worst)),
                count(counts.total())
            ),
            rest: rest.join(" · "),
        }
    }
}

/// The CSS class, glyph and label of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StateStyle {
    pub(super) class: &'static str,
    pub(super) glyph: &'static str,
    pub(super) text: &'static str,
}

pub(super) fn state_style(state: State) -> StateStyle {
    let (class, glyph, text) = match state {
        State::Pass => ("pass", "✓", "pass"),
        State::NotRun => ("not-run", "–", "not run"),
        State::Unknown => ("unknown", "?", "unknown"),
        State::HarnessError => ("harness-error", "⊘", "error"),
        State::Violation => ("violation", "✗", "violation"),
    };
    StateStyle { class, glyph, text }
}

/// A row of a table that has a column for each nightly run.
pub(super) struct Strip {
    pub(super) name: String,
    pub(super) cells: Vec<StripCell>,
}

/// The cell of one nightly run in a [`Strip`].
pub(super) struct StripCell {
    pub(super) class: &'static str,
    pub(super) glyph: &'static str,
    /// The count next to the glyph. May be empty.
    pub(super) figure: String,
    /// The full description of the cell.
    pub(super) words: String,
}

/// A row for each test, with its result in each nightly run.
pub(super) fn systems(nights: &[Night]) -> Vec<Strip> {
    strips(nights, false, |night, counts| {
        let Some(worst) = counts.worst() else {
            return not_planned(night);
        };
        let style = state_style(worst);
        let figure = match worst {
            State::Pass => String::new(),
            other => count(counts.of(other)),
        };
        let cell = Cell::new(counts);
        let rest = if cell.rest.is_empty() {
            String::new()
        } else {
            format!(", {}", cell.rest)
        };
        StripCell {
            class: style.class,
            glyph: style.glyph,
            figure,
            words: format!("{night}: {}{rest}", cell.text),
        }
    })
}

/// A row for each mutant, with the number of runs that detected it in each nightly run.
pub(super) fn planted(nights: &[Night]) -> Vec<Strip> {
    strips(nights, true, |night, counts| {
        let (caught, finished) = (counts.of(State::Violation), counts.finished());
        if counts.total() == 0 {
            return not_planned(night);
        }
        let not_run = match counts.of(State::NotRun) {
            0 => String::new(),
            left => format!(", {left} not run"),
        };
        let (class, glyph) = match (caught, finished) {
            (_, 0) => ("not-run", "–"),
            (0, _) => ("missed", "?"),
            _ => (SHADES[shade(caught, finished)], "✓"),
        };
        StripCell {
            class,
            glyph,
            figure: format!("{caught}/{finished}"),
            words: format!("{night}: caught in {caught} of {finished} runs{not_run}"),
        }
    })
}

/// The CSS classes for a mutant's detection rate, in ascending order. The last one is only for 100%.
const SHADES: [&str; 4] = ["caught-1", "caught-2", "caught-3", "caught-4"];

fn shade(caught: u64, finished: u64) -> usize {
    match caught * 3 / finished.max(1) {
        third @ 0..3 => third as usize,
        _ => 3,
    }
}

fn not_planned(night: &str) -> StripCell {
    StripCell {
        class: "none",
        glyph: "·",
        figure: String::new(),
        words: format!("{night}: not planned"),
    }
}

fn strips(nights: &[Night], planted: bool, cell: impl Fn(&str, &Counts) -> StripCell) -> Vec<Strip> {
    let mut subjects: BTreeMap<String, Vec<Counts>> = BTreeMap::new();
    for (at, night) in nights.iter().enumerate() {
        for unit in night.units.iter().filter(|unit| unit.planted == planted) {
            let counts = subjects.entry(match planted {
                true => unit.subject.clone(),
                false => format!("{}: {}, {}", unit.subject, unit.faults, unit.workload),
            });
            let counts = counts.or_insert_with(|| vec![Counts::default(); nights.len()]);
            counts[at].add(unit.state);
        }
    }
    let strip = |(name, counts): (String, Vec<Counts>)| Strip {
        name,
        cells: nights
            .iter()
            .zip(&counts)
            .map(|(night, counts)| cell(&night.name, counts))
            .collect(),
    };
    subjects.into_iter().map(strip).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cell(counts: [u64; 5]) -> Cell {
        Cell::new(&Counts(counts))
    }

    #[test]
    fn a_cell_passes_only_if_all_its_runs_pass() {
        let all = cell([20, 0, 0, 0, 0]);
        assert_eq!(
            (all.class, all.text.as_str(), all.rest.as_str()),
            ("pass", "pass 20/20", "")
        );
        for (counts, class) in [
            ([19, 1, 0, 0, 0], "not-run"),
            ([19, 0, 1, 0, 0], "unknown"),
            ([1_900, 5, 5, 1, 0], "harness-error"),
            ([1_900, 5, 5, 9, 1], "violation"),
            ([0, 1, 0, 0, 0], "not-run"),
        ] {
            let cell = cell(counts);
            assert_eq!(cell.class, class, "{counts:?}");
            assert_ne!(cell.glyph, "✓");
        }
        assert_eq!(cell([17, 1, 0, 0, 2]).text, "violation 2/20");
        assert_eq!(cell([17, 1, 0, 0, 2]).rest, "17 pass · 1 not run");
    }

    #[test]
    fn the_darkest_shade_requires_detection_in_every_run() {
        assert_eq!(shade(999, 1_000), 2);
        assert_eq!(shade(1_000, 1_000), 3);
        assert_eq!(shade(1, 1_000), 0);
    }
}
