//! Formats values for messages.

use splitbrain_checker::call::{Datum, excerpt};

/// Formats a read for a message. A long list is shortened to the `relevant` elements and its end.
pub(crate) fn listed(value: &Datum, relevant: &[&Datum]) -> String {
    shown(&excerpt(value, relevant))
}

/// Formats a value for a message, truncated because input values can have any length.
pub(crate) fn shown(value: &(impl ToString + ?Sized)) -> String {
    const MAX: usize = 60;
    let text = value.to_string();
    match text.char_indices().nth(MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}
