//! Formats text for a terminal. Only the CLI writes to one: it receives results through [`Print`], and progress through a [`Console`].

mod assertions;
mod assessment;
mod cause;
mod console;
mod escape;
mod normalize;
mod prose;
mod style;
pub(crate) mod summary;
mod table;
mod wrap;

use std::io::{self, IsTerminal};
use std::os::fd::AsFd;

pub use splitbrain_drivers::secrets::redact;

pub use assessment::{findings, limits};
pub use cause::events;
pub use console::{Console, Live, LiveLine, Print, live_line, note, note_once, set_console};
pub use escape::for_terminal;
pub(crate) use escape::is_unprintable;
pub use escape::{markdown_block, markdown_code, markdown_text, printable};
pub use normalize::normalized;
pub(crate) use normalize::without_path_delimiters;
pub use prose::{DURABILITY_SUBJECT, breaks, broken, counterexample, headline, reads_of, subject_of};
pub use splitbrain_check::plural;
pub use style::{claim_badge, claim_glyph, error_badge, results_badge, run_badge};
pub(crate) use summary::summarize;
pub use table::Table;
pub use wrap::{paragraph, shortened, wrap};

use crate::failure::FIX_PREFIX;
use wrap::visible_width;

/// The width for a terminal that does not report its own.
const WIDTH_DEFAULT: usize = 80;
/// The width for a pipe or a file. Lines are not wrapped there, so that `grep` finds them complete.
const WIDTH_UNLIMITED: usize = u16::MAX as usize;
/// Longer lines are hard to read, even in a wide terminal.
const WIDTH_MAX: usize = 120;

/// A note as stderr shows it: without secrets, and wrapped by the same rules as stdout ([`width`]).
#[must_use]
pub fn for_stderr(text: &str) -> String {
    fitted(&redact(text), width_of(&io::stderr()))
}

/// Wraps each line to `width` columns. A fix is not wrapped, so that its command can be copied.
fn fitted(text: &str, width: usize) -> String {
    let fit = |line: &str| {
        let words = line.trim_start();
        let indent = line.len() - words.len();
        match line.len() <= width || visible_width(line) <= width || words.starts_with(FIX_PREFIX) {
            true => line.to_owned(),
            false => paragraph(line, indent, width).trim_end().to_owned(),
        }
    };
    text.lines().map(fit).collect::<Vec<_>>().join("\n")
}

/// The width of stdout: that of the terminal, or else `COLUMNS`. Without either, it is 80 for a terminal, and
/// unlimited for a pipe or a file.
#[must_use]
pub fn width() -> usize {
    width_of(&io::stdout())
}

/// Like [`width`], but 80 instead of unlimited. This is for output that only people read, because scripts can
/// use JSON.
#[must_use]
pub fn width_to_read() -> usize {
    match width() {
        WIDTH_UNLIMITED => WIDTH_DEFAULT,
        columns => columns,
    }
}

fn width_of(stream: &(impl AsFd + IsTerminal)) -> usize {
    let terminal = terminal_size::terminal_size_of(stream).map(|(width, _)| usize::from(width.0));
    let from_environment = || std::env::var("COLUMNS").ok().and_then(|text| text.parse().ok());
    let columns = terminal.filter(|columns| *columns > 0).or_else(from_environment);
    match columns.filter(|columns| *columns > 0) {
        Some(columns) => columns.min(WIDTH_MAX),
        None if stream.is_terminal() => WIDTH_DEFAULT,
        None => WIDTH_UNLIMITED,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_is_wrapped_between_words_but_a_command_is_not() {
        let note = "error: there is no such program\n  to fix it: sudo apt-get install it";
        assert_eq!(fitted(note, WIDTH_UNLIMITED), note);
        assert_eq!(
            fitted(note, 20),
            "error: there is no\n  such program\n  to fix it: sudo apt-get install it"
        );
        assert_eq!(fitted("  known: one, two", 12), "  known:\n    one, two");
    }
}
