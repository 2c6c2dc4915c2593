//! The matrix of read modes by scenarios, in the terminal.

use splitbrain_checker::consistency::Consistency;
use splitbrain_reports::comparison::{Cell, DetailedComparison, Outcome, findings};
use splitbrain_reports::results::ClaimVerdict;

use crate::output::{Table, claim_glyph, paragraph, wrap};

const LINEARIZABLE: (&str, &str) = ("lin", "linearizable");
const WEAKER: (&str, &str) = ("weaker", "only a weaker model is known to hold");
const STALE: (&str, &str) = ("stale", "stale reads");
const BACK: (&str, &str) = ("back", "a client went back in time");
const OTHER: (&str, &str) = ("other", "another anomaly");
const NOT_TESTED: (&str, &str) = ("–", "not tested");
const EXCUSED: (&str, &str) = ("*", "the scenario breaks an assumption of the claim");
const VIOLATED: (&str, &str) = ("✗", "violates the claim");

/// The matrix, its legend and the findings; empty if the comparison has no scenarios.
pub(super) fn text(comparison: &DetailedComparison, width: usize) -> String {
    let Some(first) = comparison.scenarios.first() else {
        return String::new();
    };
    // The first word of each name suffices, and six columns then fit 80 characters.
    let heading = |table: Table, name: &str| table.text(name.split('-').next().unwrap_or(name));
    let names = comparison.scenarios.iter().map(|scenario| scenario.name.as_str());
    let mut table = names.fold(Table::new().text("read mode"), heading);
    let mut used = Vec::new();
    for Cell {
        contestant,
        read_mode,
        ..
    } in &first.cells
    {
        let mut row = vec![format!("{contestant}/{read_mode}")];
        for (_, cell) in comparison.cells(contestant, read_mode) {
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
        STALE,
        BACK,
        OTHER,
        NOT_TESTED,
        EXCUSED,
        VIOLATED,
    ];
    let legend = legend.iter().filter(|entry| used.contains(entry));
    let legend: Vec<String> = legend
        .map(|(word, meaning)| format!("{word}: {meaning}"))
        .collect();
    let titles = comparison
        .scenarios
        .iter()
        .map(|scenario| scenario.title.to_lowercase());
    let legend = format!(
        "Columns: {}. Cells: {}.",
        titles.collect::<Vec<_>>().join(", "),
        legend.join("; ")
    );
    let untested = comparison
        .untested()
        .into_iter()
        .map(|sentence| format!("Not tested: {sentence}"));
    let sentences = findings(comparison).into_iter().chain(untested);
    let sentences: String = sentences.map(|sentence| paragraph(&sentence, 0, width)).collect();
    format!("\n{}{}\n\n{sentences}", table.render(width), wrap(&legend, width))
}

/// The word of a cell, and its meaning.
fn word(cell: &Cell) -> (&'static str, &'static str) {
    match cell.outcome {
        Outcome::NotTested => NOT_TESTED,
        Outcome::Held if cell.model.as_deref() == Some(Consistency::Linearizable.name()) => LINEARIZABLE,
        Outcome::Held => WEAKER,
        _ if cell.goes_back() => BACK,
        _ if cell.is_stale() => STALE,
        _ => OTHER,
    }
}
