//! The glyphs and colors of verdicts. Color-blind readers can distinguish the colors, and each is always
//! shown with its glyph.

use anstyle::{RgbColor, Style};
use splitbrain_reports::results::{ClaimVerdict, RunResults, RunVerdict, SystemError};

const PASS: RgbColor = RgbColor(0x00, 0x72, 0xB2);
const UNKNOWN: RgbColor = RgbColor(0xF0, 0xC0, 0x00);
const VIOLATION: RgbColor = RgbColor(0xB2, 0x18, 0x2B);
const HARNESS_ERROR: RgbColor = RgbColor(0x77, 0x77, 0x77);

/// The verdict of a run, with glyph and color, or a label saying that the user's system exited.
#[must_use]
pub fn results_badge(results: &RunResults) -> String {
    results
        .error_of_system()
        .map_or_else(|| run_badge(results.verdict), error_badge)
}

/// A failure of the tested system that has the verdict of an error, with glyph and color.
#[must_use]
pub fn error_badge(error: SystemError) -> String {
    paint(HARNESS_ERROR, &format!("⊘ {}", error.label()))
}

/// The verdict of a run, with glyph and color.
#[must_use]
pub fn run_badge(verdict: RunVerdict) -> String {
    match verdict {
        RunVerdict::Pass => paint(PASS, "✓ pass"),
        RunVerdict::Unknown => paint(UNKNOWN, "? unknown"),
        RunVerdict::HarnessError => paint(HARNESS_ERROR, "⊘ harness error"),
        RunVerdict::Violation => paint(VIOLATION, "✗ violation"),
    }
}

/// The verdict on a claim, with glyph and color.
#[must_use]
pub fn claim_badge(verdict: ClaimVerdict) -> String {
    match verdict {
        ClaimVerdict::Valid => paint(PASS, "✓ valid"),
        ClaimVerdict::Unknown => paint(UNKNOWN, "? unknown"),
        ClaimVerdict::Invalid => paint(VIOLATION, "✗ invalid"),
    }
}

/// Only the glyph, in its color.
#[must_use]
pub fn claim_glyph(verdict: ClaimVerdict) -> String {
    match verdict {
        ClaimVerdict::Valid => paint(PASS, "✓"),
        ClaimVerdict::Unknown => paint(UNKNOWN, "?"),
        ClaimVerdict::Invalid => paint(VIOLATION, "✗"),
    }
}

fn style(colour: RgbColor) -> Style {
    Style::new().fg_color(Some(colour.into())).bold()
}

fn paint(colour: RgbColor, text: &str) -> String {
    let style = style(colour);
    format!("{style}{text}{style:#}")
}

/// The length of the color code that `text` starts with, if it is one that [`paint`] writes.
pub(super) fn code_length(text: &str) -> Option<usize> {
    let styles = [PASS, UNKNOWN, VIOLATION, HARNESS_ERROR].map(style);
    let mut codes = (styles.iter()).flat_map(|style| [format!("{style}"), format!("{style:#}")]);
    codes.find(|code| text.starts_with(code)).map(|code| code.len())
}
