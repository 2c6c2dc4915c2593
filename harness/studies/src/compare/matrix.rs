//! The matrix of read modes by scenarios, in the terminal.

use std::collections::BTreeSet;

use splitbrain_checker::consistency::Consistency;
use splitbrain_reports::comparison::{Cell, Comparison, Outcome, Scenario};
use splitbrain_reports::results::ClaimVerdict;

use crate::output::{Table, claim_glyph, wrap};

const LINEARIZABLE: (&str, &str) = ("lin", "linearizable");
const WEAKER: (&str, &str) = ("weaker", "only a weaker model is known to hold");
const REFUSED: (&str, &str) = ("refused", "served no read while behind");
const STALE: (&str, &str) = ("stale", "stale read");
const BACK: (&str, &str) = ("back", "back in time");
/// The legend names these anomalies.
const OTHER: (&str, &str) = ("other", "");
const NOT_TESTED: (&str, &str) = ("–", "not tested");
const EXCUSED: (&str, &str) = ("*", "outside its assumption");
const VIOLATED: (&str, &str) = ("✗", "violates the claim");

/// The matrix and its legend; empty if no scenario injected faults.
pub(crate) fn text(comparison: &Comparison, width: usize) -> String {
    // The line has no room for the long partition, so it is shown only if no other scenario has one of its anomalies.
    let is_elsewhere = |cell: &Cell| {
        let mut others = comparison.cells(&cell.contestant, &cell.read_mode);
        others.any(|(it, other)| it.name != Scenario::LONG_PARTITION && other.outcome == cell.outcome)
    };
    let adds_anomaly =
        |cell: &Cell| ![Outcome::Held, Outcome::NotTested].contains(&cell.outcome) && !is_elsewhere(cell);
    let is_shown = |it: &&Scenario| it.name != Scenario::LONG_PARTITION || it.cells.iter().any(adds_anomaly);
    let columns = Vec::from_iter(comparison.columns().filter(is_shown));
    let Some(first) = columns.first() else {
        return String::new();
    };
    // The first word of each name suffices, and six columns then fit 80 characters.
    let heading = |table: Table, name: &str| table.text(name.split('-').next().unwrap_or(name));
    let names = columns.iter().map(|scenario| scenario.name.as_str());
    let mut table = names.fold(Table::new().text("read mode"), heading);
    let mut used = Vec::new();
    for Cell {
        contestant,
        read_mode,
        ..
    } in &first.cells
    {
        let mut row = vec![format!("{contestant}/{read_mode}")];
        for (_, cell) in comparison
            .cells(contestant, read_mode)
            .filter(|(it, _)| is_shown(it))
        {
            let word = word(cell);
            let (text, mark) = match cell.outcome {
                Outcome::Violation => (claim_glyph(ClaimVerdict::Invalid) + word.0, Some(VIOLATED)),
                Outcome::AssumptionBroken => (word.0.to_owned() + EXCUSED.0, Some(EXCUSED)),
                _ => (word.0.to_owned(), None),
            };
            row.push(text);
            used.extend([word].into_iter().chain(mark));
        }
        table.row(row);
    }
    let legend = [
        LINEARIZABLE,
        WEAKER,
        REFUSED,
        STALE,
        BACK,
        OTHER,
        NOT_TESTED,
        EXCUSED,
        VIOLATED,
    ];
    let legend = legend.iter().filter(|entry| used.contains(entry));
    let others = columns
        .iter()
        .flat_map(|it| &it.cells)
        .filter(|cell| word(cell) == OTHER);
    let others = Vec::from_iter(BTreeSet::from_iter(others.map(Cell::anomaly_in_words))).join(", ");
    let explain = |entry: &(&str, &str)| {
        format!(
            "{}:\u{a0}{}",
            entry.0,
            if *entry == OTHER { &others } else { entry.1 }
        )
    };
    let legend = Vec::from_iter(legend.map(explain));
    let legend = legend.join("; ");
    format!("\n{}{}\n", table.render(width), wrap(&legend, width))
}

/// The word of a cell, and its meaning.
fn word(cell: &Cell) -> (&'static str, &'static str) {
    match cell.outcome {
        Outcome::NotTested => NOT_TESTED,
        Outcome::Held if cell.refused => REFUSED,
        Outcome::Held if cell.model.as_deref() == Some(Consistency::Linearizable.name()) => LINEARIZABLE,
        Outcome::Held => WEAKER,
        _ if cell.goes_back() => BACK,
        _ if cell.is_stale() => STALE,
        _ => OTHER,
    }
}
