//! What a test says that cannot run on this host.

use std::fmt::Display;
use std::fs::OpenOptions;
use std::io::Write as _;

/// Says why the test that calls it is skipped: in its own output, which is seldom read, and in the file that
/// `SPLITBRAIN_SKIPPED` names, from which `make test` counts and names all such tests at its end.
pub(crate) fn skipped(reason: impl Display) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    eprintln!("SKIPPED {test}: {reason}");
    if let Some(list) = std::env::var_os("SPLITBRAIN_SKIPPED") {
        let mut list = OpenOptions::new().create(true).append(true).open(list).unwrap();
        // In one piece: other tests write as well.
        list.write_all(format!("{test}: {reason}\n").as_bytes()).unwrap();
    }
}
