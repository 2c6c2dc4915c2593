//! Passes the progress of a command to the program that displays it.

use std::collections::BTreeSet;
use std::sync::{Mutex, OnceLock, PoisonError};

use super::escape::for_terminal;

/// Receives the result of a command, or a part of it.
pub type Print<'a> = &'a dyn Fn(&str);

/// Displays progress, warnings and the errors that do not end a command.
pub trait Console: Sync {
    /// Shows a line. Its only escape sequences are styles.
    fn note(&self, text: &str);

    /// Starts a line that is updated in place, if the display has such lines.
    fn live_line(&self, kind: Live) -> Option<Box<dyn LiveLine>>;
}

/// The type of a live line.
#[derive(Clone, Copy, Debug)]
pub enum Live {
    /// The state of a run. It is drawn only when it changes, because a run's clock may be accelerated.
    Run,
    /// A command whose amount of work is unknown.
    Spinner,
    /// A command with this many units.
    Units(u64),
    /// A simulation of this many seeds.
    Seeds(u64),
}

/// A line that is updated in place.
pub trait LiveLine: Send + Sync {
    /// Replaces its text.
    fn set_text(&self, text: String);

    /// Sets the number of finished units or seeds.
    fn set_done(&self, count: u64);

    /// Hides it while `print` writes ordinary lines.
    fn suspend(&self, print: &dyn Fn());

    /// Removes it.
    fn finish(&self);
}

static CONSOLE: OnceLock<&dyn Console> = OnceLock::new();

/// Sets the console of this process. Without one, as in a user's tests, progress is discarded.
pub fn set_console(console: &'static dyn Console) {
    CONSOLE.get_or_init(|| console);
}

/// Reports progress or a problem.
pub fn note(text: &str) {
    if let Some(console) = CONSOLE.get() {
        console.note(&for_terminal(text));
    }
}

/// Like [`note`], but reports each distinct text only once.
pub fn note_once(text: &str) {
    static REPORTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let is_new = REPORTED
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .insert(text.to_owned());
    if is_new {
        note(text);
    }
}

/// Starts a live line, if the console has them.
#[must_use]
pub fn live_line(kind: Live) -> Option<Box<dyn LiveLine>> {
    CONSOLE.get()?.live_line(kind)
}
