//! A run that a study started for itself, made one of the user's store.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::failure::{Failure, Result};
use crate::rerun;
use crate::schedule_file;
use crate::store::RunFolder;
use crate::test_file::Test;

/// The faults as they were asked for, in contrast to `schedule.toml`, which names the nodes that they struck.
const ASKED: &str = "faults.toml";

/// Moves all that is in a run's folder into another one of the same file system, which may hold other things.
///
/// # Errors
/// [`Failure::Host`] if something cannot be moved.
pub(crate) fn take_over(run: &Path, folder: &Path) -> Result<()> {
    let moved = || -> io::Result<()> {
        for entry in fs::read_dir(run)? {
            let entry = entry?;
            fs::rename(entry.path(), folder.join(entry.file_name()))?;
        }
        fs::remove_dir(run)
    };
    moved().map_err(|error| Failure::not_writable(folder, &error))
}

/// Lets the configuration of a run that was moved to `<store>/<name>/<run>` say where it is now, and how it is repeated there.
///
/// # Errors
/// If it is no run, or cannot be written.
pub(crate) fn settle(folder: &Path, shrunk_from: Option<PathBuf>) -> Result<(RunFolder, Test)> {
    let run = RunFolder::open(folder)?;
    let mut test = Test::read(&run.test_json())?;
    test.shrunk_from = shrunk_from;
    if let Some(store) = folder.parent().and_then(Path::parent) {
        store.clone_into(&mut test.store);
    }
    if test.schedule_file.is_some() {
        let asked = folder.join(ASKED);
        RunFolder::write(
            &asked,
            schedule_file::to_toml(&test.schedule, &[], test.first_node()).as_bytes(),
        )?;
        test.schedule_file = Some(asked);
    }
    test.command = rerun::command(&test, test.has_all_read_modes);
    RunFolder::write(&run.test_json(), test.to_json().as_bytes())?;
    Ok((run, test))
}
