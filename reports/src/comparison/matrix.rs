//! The matrix of read modes by scenarios, as the report shows it.

use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::counterexample::AnomalyClass;

use super::overall::Mode;
use super::results::Comparison;
use super::scenarios::{Cell, Outcome};
use crate::counterexample::{self, Shows};
use crate::report::TimeRange;
use crate::results::Counterexample;

/// A cell of the matrix.
pub(super) struct CellView<'a> {
    pub(super) cell: &'a Cell,
    pub(super) scenario: &'a str,
    pub(super) class: &'static str,
    /// The anomaly, or else the model that held.
    pub(super) text: String,
    /// What else is known, in a few words.
    pub(super) detail: String,
    pub(super) counterexample: Option<CounterexampleView>,
}

/// The counterexample of a cell.
pub(super) struct CounterexampleView {
    /// The ID of its section.
    pub(super) id: String,
    pub(super) drawing: String,
    /// The link to the report of its run.
    pub(super) run: Option<String>,
}

/// The cells of the read mode in this `row`, one for each scenario.
pub(super) fn cells<'a>(comparison: &'a Comparison, row: usize, mode: &Mode<'_>) -> Vec<CellView<'a>> {
    let view = |(column, (scenario, cell)): (usize, (&'a super::Scenario, &'a Cell))| {
        CellView::new(&scenario.title, cell, counterexample_id(row, column))
    };
    let cells = comparison.cells(mode.contestant, mode.read_mode);
    cells.enumerate().map(view).collect()
}

/// The ID of the section with the counterexample of a cell.
pub(super) fn counterexample_id(row: usize, column: usize) -> String {
    format!("counterexample-{}-{}", row + 1, column + 1)
}

impl<'a> CellView<'a> {
    pub(super) fn new(scenario: &'a str, cell: &'a Cell, id: String) -> Self {
        let held = (cell.model.as_deref()).map(|model| model_held(model, cell.clients_moved));
        let anomaly = cell.anomaly_in_words();
        let (class, text, detail) = match cell.outcome {
            Outcome::Held if cell.refused => (
                "held",
                "refused".to_owned(),
                "served no read while behind".to_owned(),
            ),
            Outcome::Held => (
                "held",
                held.unwrap_or_else(|| "no anomaly".to_owned()),
                String::new(),
            ),
            Outcome::Allowed if cell.goes_back() => ("backward", anomaly, held.unwrap_or_default()),
            Outcome::Allowed => ("allowed", anomaly, held.unwrap_or_default()),
            Outcome::AssumptionBroken => ("allowed", anomaly, "outside its assumption".to_owned()),
            Outcome::Violation => ("broken", format!("✗ {anomaly}"), "violates its claim".to_owned()),
            Outcome::NotTested => ("untested", "not tested".to_owned(), String::new()),
        };
        let shows = match cell.outcome {
            Outcome::Violation => Shows::Violation,
            _ => Shows::Permitted,
        };
        // Times count on the history's clock, as in the report of the run.
        let span = TimeRange {
            start_ns: 0,
            end_ns: u64::MAX,
        };
        let counterexample = cell.example.as_ref().map(|example| CounterexampleView {
            id,
            drawing: counterexample::draw(&example.ops, span, shows)
                .unwrap_or_default()
                .0,
            run: example.href(),
        });
        Self {
            cell,
            scenario,
            class,
            text,
            detail,
            counterexample,
        }
    }
}

impl Cell {
    fn class(&self) -> Option<AnomalyClass> {
        self.anomaly.as_deref()?.parse().ok()
    }

    /// The name of its anomaly, in the terminal and in the report.
    #[must_use]
    pub fn anomaly_in_words(&self) -> String {
        match self.anomaly.as_deref() {
            _ if self.goes_back() => "back in time".to_owned(),
            _ if self.is_stale() => "stale read".to_owned(),
            name => name.unwrap_or("anomaly").replace('-', " "),
        }
    }

    /// Whether its anomaly is that one client saw less than it had seen or written before.
    #[must_use]
    pub fn goes_back(&self) -> bool {
        match self.class() {
            // The name alone does not show that the reads belong to one client.
            Some(AnomalyClass::NonMonotonicReads) => {
                self.refuted.as_deref().is_some_and(is_session_model)
                    || self.outcome == Outcome::Violation
                        && self.example.as_ref().is_some_and(|it| has_one_reader(&it.ops))
            }
            Some(AnomalyClass::OwnWriteUnseen | AnomalyClass::SessionOrderViolation) => true,
            _ => false,
        }
    }

    /// Whether its anomaly is a read of an outdated value.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        match self.class() {
            Some(AnomalyClass::StaleRead | AnomalyClass::NonMonotonicReads) => true,
            // This model differs from linearizability only in that reads may be stale.
            Some(AnomalyClass::ConflictingOrder)
                if self.model.as_deref() == Some(Consistency::OrderedSequential.name()) =>
            {
                true
            }
            _ => self.goes_back(),
        }
    }
}

fn has_one_reader(example: &Counterexample) -> bool {
    let mut readers = example
        .ops
        .iter()
        .filter(|op| op.text.starts_with("read"))
        .map(|op| op.process);
    let first = readers.next();
    readers.all(|it| Some(it) == first)
}

pub(super) fn is_session_model(name: &str) -> bool {
    name.parse().is_ok_and(Consistency::is_session_model)
}

/// The name of a model that held, qualified if it is a session model that no client tested across servers.
#[must_use]
pub fn model_held(model: &str, clients_moved: bool) -> String {
    match is_session_model(model) && !clients_moved {
        true => format!("{model} per connection"),
        false => model.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_conflicting_order_is_stale_if_the_writes_are_ordered() {
        let cell = |model: &str| Cell {
            outcome: Outcome::Allowed,
            model: Some(model.to_owned()),
            refuted: Some("linearizable".to_owned()),
            anomaly: Some("conflicting-order".to_owned()),
            ..Cell::not_tested("zab", "local", "")
        };
        assert!(cell("ordered-sequential").is_stale());
        assert!(!cell("session").is_stale());
    }
}
