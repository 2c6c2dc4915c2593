//! Removes the runs of a temporary store, or moves them to the user's.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use splitbrain_reports::results::RunResults;
use splitbrain_runner::config::registry::Registry;

use crate::config::plan::Plan;
use crate::failure::{Failure, Result};
use crate::report::redraw::read_results;
use crate::schedule_file;
use crate::store::RunDirectory;

/// The faults as they were scheduled. `schedule.toml` names the nodes that they affected instead.
const SCHEDULED: &str = "faults.toml";
/// How long nodes may still write after their run was killed.
const LAST_WRITES: Duration = Duration::from_secs(1);

/// Removes the directory of a run. A failure only wastes space.
pub(crate) fn remove(run: &Path) {
    let begun = Instant::now();
    while fs::remove_dir_all(run).is_err() && run.exists() && begun.elapsed() < LAST_WRITES {
        std::thread::sleep(LAST_WRITES / 20);
    }
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
}

/// The directories of the runs in a store.
pub(crate) fn runs_in(store: &Path) -> Vec<PathBuf> {
    let is_directory = |path: &PathBuf| path.symlink_metadata().is_ok_and(|it| it.is_dir());
    let names = entries(store).filter(is_directory);
    names
        .flat_map(|name| entries(&name))
        .filter(is_directory)
        .collect()
}

/// The directories of all finished runs below a directory, at any depth.
pub(crate) fn runs_below(directory: &Path) -> Vec<PathBuf> {
    let is_searched =
        |path: &PathBuf| path.symlink_metadata().is_ok_and(|it| it.is_dir()) && !path.ends_with("nodes");
    let own = directory
        .join("results.json")
        .is_file()
        .then(|| directory.to_owned());
    entries(directory)
        .filter(is_searched)
        .flat_map(|it| runs_below(&it))
        .chain(own)
        .collect()
}

/// Removes everything but the `kept` runs from a store, and the store itself if that leaves it empty.
pub(crate) fn prune(store: &Path, kept: &[&Path]) {
    // Files and links go first, so that no link is followed.
    for name in entries(store).filter(|path| fs::remove_file(path).is_err() && !path.is_symlink()) {
        entries(&name)
            .filter(|run| !kept.contains(&run.as_path()))
            .for_each(|run| remove(&run));
        let _ = fs::remove_dir(name);
    }
    let _ = fs::remove_dir(store);
}

/// The results of the run in a directory, if it has any.
pub(crate) fn results_in(run: &Path) -> Option<RunResults> {
    read_results(&RunDirectory::open(run).ok()?).ok()
}

/// Copies a run by hard links, so that the copy outlives its removal.
pub(crate) fn link_run(run: &Path, copy: &Path) -> io::Result<()> {
    fs::create_dir(copy)?;
    fs::read_dir(run)?.try_for_each(|entry| {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => link_run(&entry.path(), &copy.join(entry.file_name())),
            false => fs::hard_link(entry.path(), copy.join(entry.file_name())),
        }
    })
}

/// Moves the files of a run into a directory on the same file system, which need not be empty.
pub(crate) fn move_run(run: &Path, directory: &Path) -> Result<()> {
    let moved = || -> io::Result<()> {
        for entry in fs::read_dir(run)? {
            let entry = entry?;
            fs::rename(entry.path(), directory.join(entry.file_name()))?;
        }
        fs::remove_dir(run)
    };
    moved().map_err(|error| Failure::not_writable(directory, &error))
}

/// Updates the paths and the command in the configuration of a run that was moved to `<store>/<name>/<run>`.
pub(crate) fn update_paths(
    directory: &Path,
    shrunk_from: Option<PathBuf>,
    registry: &Registry,
) -> Result<(RunDirectory, Plan)> {
    let run = RunDirectory::open(directory)?;
    let mut test = Plan::read(&run.test_json(), registry)?;
    if test.options.schedule.is_some() {
        // The end of a budget may have cut its faults short, and its command must not have the later ones.
        test = splitbrain_runner::read_plan(&run, registry)?;
    }
    if shrunk_from.is_some() {
        // The copy that its trials used is removed with them.
        crate::system_files::keep_system(&mut test, directory)?;
    }
    let scheduled = directory.join(SCHEDULED);
    if test.options.schedule.is_some() {
        let text = schedule_file::to_toml(&test.faults.schedule, &[], test.first_node());
        RunDirectory::write(&scheduled, text.as_bytes())?;
    }
    let store = directory.parent().and_then(Path::parent).unwrap_or(&test.store);
    let test = test.moved(store, scheduled, shrunk_from);
    RunDirectory::write(&run.test_json(), test.to_json().as_bytes())?;
    Ok((run, test))
}
