//! Removes the run directories of old nightly runs.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use crate::campaign::storage::database::Nights;
use crate::failure::{Failure, Result};
use crate::utc::Utc;

/// Removes the evidence of the nightly runs that are more than `days` days old, except the example of each bug that is not
/// fixed. Plans, results and reproducers stay in the database.
///
/// # Errors
/// If the database cannot be read, or a directory cannot be removed.
pub fn expire(database: &Path, days: u32) -> Result<()> {
    let oldest = oldest_kept(days);
    let (file, here) = (
        Nights::open(database)?,
        database.parent().unwrap_or(Path::new("")),
    );
    for campaign in file.campaigns()? {
        let ledger = file.ledger_before(&campaign, "~")?;
        let examples = ledger
            .bugs
            .iter()
            .filter(|bug| bug.is_open())
            .filter_map(|bug| bug.example.as_ref());
        for night in file.labels(&campaign)?.iter().filter(|night| **night < oldest) {
            for directory in file.folders(&campaign, night)?.iter().map(|it| here.join(it)) {
                // The path is only a hint, and may now hold another nightly run.
                if !file.is_directory_of(&campaign, night, &directory)? {
                    continue;
                }
                let of_night = examples.clone().filter(|it| it.night == *night);
                let kept: Vec<PathBuf> = of_night.map(|it| directory.join(&it.path)).collect();
                remove_runs(&directory, &kept)?;
            }
        }
    }
    Ok(())
}

/// The earliest date that is at most `days` days old.
pub(crate) fn oldest_kept(days: u32) -> String {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    Utc::from_unix(now.saturating_sub(Duration::from_secs(86_400) * days).as_secs()).date()
}

/// Removes the runs in the directory of a nightly run, except those that are `kept`.
pub(crate) fn remove_runs(directory: &Path, kept: &[PathBuf]) -> Result<()> {
    for store in ["runs", "bugs"].map(|name| directory.join(name)) {
        remove_except(&store, kept).map_err(|error| Failure::not_writable(&store, &error))?;
    }
    Ok(())
}

fn remove_except(path: &Path, kept: &[PathBuf]) -> io::Result<()> {
    match path.symlink_metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
        Ok(_) if kept.iter().any(|it| it == path) => Ok(()),
        Ok(file) if !file.is_dir() => fs::remove_file(path),
        Ok(_) if !kept.iter().any(|it| it.starts_with(path)) => fs::remove_dir_all(path),
        Ok(_) => fs::read_dir(path)?.try_for_each(|entry| remove_except(&entry?.path(), kept)),
    }
}
