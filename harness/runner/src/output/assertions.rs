//! The assertions of a run in the terminal.

use splitbrain_reports::assertions::{Assertion, Status};

use super::wrap::paragraph;

/// The report has the others.
const FAILED_SHOWN: usize = 3;
const UNREACHED_SHOWN: usize = 12;

/// The counts, the violations, and what was never reached; `None` if there are no assertions.
pub(super) fn assertions(all: &[Assertion], width: usize) -> Option<String> {
    let with = |status: Status| all.iter().filter(move |assertion| assertion.status == status);
    let statuses = [
        Status::Failed,
        Status::Passed,
        Status::Unsatisfied,
        Status::Unreached,
    ]
    .into_iter();
    let counts = statuses
        .filter(|it| with(*it).next().is_some())
        .map(|it| format!("{} {}", with(it).count(), it.label()));
    let mut text = paragraph(
        &format!(
            "assertions and test commands: {}",
            counts.collect::<Vec<_>>().join(", ")
        ),
        0,
        width,
    );
    for assertion in with(Status::Failed).take(FAILED_SHOWN) {
        text += &paragraph(&format!("✗ {}", assertion.title()), 0, width);
        for line in assertion.explanation().lines() {
            text += &paragraph(
                line.trim_start(),
                if line.starts_with(' ') { 4 } else { 2 },
                width,
            );
        }
    }
    let missed: Vec<&Assertion> = with(Status::Unsatisfied).chain(with(Status::Unreached)).collect();
    for assertion in missed.iter().take(UNREACHED_SHOWN) {
        text += &paragraph(
            &format!("? {}: {}", assertion.title(), assertion.outcome()),
            0,
            width,
        );
    }
    if missed.len() > UNREACHED_SHOWN || with(Status::Failed).count() > FAILED_SHOWN {
        text += "The report lists all of them.\n";
    }
    (!all.is_empty()).then_some(text)
}
