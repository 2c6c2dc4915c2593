//! The notes that `check` prints about a history.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use splitbrain_checker::call::{Calls, Datum};

use crate::output;

/// Why a file that is cut off does not pass.
pub(super) const CUT_OFF: &str = "the file is truncated, and the missing events may include a violation; copy or record it again. \
    If the last event is complete, end it with a line break, and close any enclosing list";

/// Reports that a history has no times. Of many files, only the first few are named.
pub(super) fn note_no_times(file: &Path) {
    const NAMED_MAX: usize = 3;
    static COUNT: AtomicUsize = AtomicUsize::new(0);
    match COUNT.fetch_add(1, Ordering::Relaxed) {
        ..NAMED_MAX => output::note_once(&format!(
            "note: {} has no timestamps; only the order of its events is used",
            file.display()
        )),
        NAMED_MAX => output::note("note: further histories without timestamps are not listed"),
        _ => {}
    }
}

/// Says which events are taken for those of a fault injector, but for Jepsen's, of which everybody knows.
pub(super) fn note_injectors(calls: &Calls, file: &Path) {
    let names = calls.nemesis.iter().map(|event| &event.process);
    let names: BTreeSet<&Datum> = names.filter(|name| name.as_name() != Some("nemesis")).collect();
    for name in names {
        let count = calls
            .nemesis
            .iter()
            .filter(|event| event.process == *name)
            .count();
        output::note(&format!(
            "note: {} of {name} in {} ignored: {name} looks like a nemesis, not a client",
            output::plural(count as u64, "event"),
            file.display()
        ));
    }
}
