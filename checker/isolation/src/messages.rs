//! Formats values for messages.

use splitbrain_checker::call::{Datum, excerpt};

/// What was read, for messages: of a long list what is `telling`, and its end.
pub(crate) fn listed(value: &Datum, telling: &[&Datum]) -> String {
    shown(&excerpt(value, telling))
}

/// A value for messages: what a file holds may be of any length.
pub(crate) fn shown(value: &(impl ToString + ?Sized)) -> String {
    const MAX: usize = 60;
    let text = value.to_string();
    match text.char_indices().nth(MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}
