//! The directories that each campaign run was merged from, so that the dashboard can link to its runs.
//!
//! The paths are hints and may be stale; only links depend on them. They are relative to the database's directory, so
//! that the database and the runs can be moved together.

use std::path::{Component, Path, PathBuf};

use rusqlite::{Transaction, params};

use super::Nights;
use crate::campaign::planning::plan::Header;
use crate::campaign::storage::directory::CampaignDirectory;
use crate::failure::Result;

/// The table, since version 2.
pub(super) const TABLE: &str = "
CREATE TABLE IF NOT EXISTS folder (
    campaign TEXT NOT NULL, night TEXT NOT NULL, path TEXT NOT NULL,
    PRIMARY KEY (campaign, night, path)
) WITHOUT ROWID;
";

/// Records the directory of a campaign run. A path that is not UTF-8 is skipped, which only loses links.
pub(super) fn note(
    transaction: &Transaction<'_>,
    (campaign, night): (&str, &str),
    file: &Path,
    directory: &CampaignDirectory,
) -> rusqlite::Result<()> {
    let path = file
        .canonicalize()
        .ok()
        .zip(directory.path().canonicalize().ok())
        .and_then(|(file, directory)| Some(relative(file.parent()?, &directory)));
    if let Some(path) = path.as_deref().and_then(Path::to_str) {
        let mut insert = transaction.prepare_cached("INSERT OR IGNORE INTO folder VALUES (?1, ?2, ?3)")?;
        insert.execute(params![campaign, night, path])?;
    }
    Ok(())
}

impl Nights {
    /// The directories that a campaign run was merged from, relative to the database's directory.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn folders(&self, campaign: &str, night: &str) -> Result<Vec<PathBuf>> {
        if self.pragma("user_version")? < 2 {
            return Ok(Vec::new());
        }
        let query = "SELECT path FROM folder WHERE campaign = ?1 AND night = ?2 ORDER BY path";
        let paths = self.strings(query, &[campaign, night])?;
        Ok(paths.into_iter().map(PathBuf::from).collect())
    }

    /// Whether a directory contains the plan of this campaign run.
    pub(crate) fn is_directory_of(&self, campaign: &str, night: &str, directory: &Path) -> Result<bool> {
        let hashes = self.strings(
            "SELECT plan FROM night WHERE campaign = ?1 AND night = ?2",
            &[campaign, night],
        )?;
        let plan = std::fs::read_to_string(directory.join("plan.jsonl")).unwrap_or_default();
        let header = serde_json::from_str::<Header>(plan.lines().next().unwrap_or_default());
        Ok(header.is_ok_and(|header| hashes.contains(&header.hash)))
    }
}

/// The relative path from one absolute directory to another.
pub(crate) fn relative(from: &Path, to: &Path) -> PathBuf {
    let shared = from
        .components()
        .zip(to.components())
        .take_while(|(a, b)| a == b)
        .count();
    let up = from.components().skip(shared).map(|_| Component::ParentDir);
    let path: PathBuf = up.chain(to.components().skip(shared)).collect();
    if path.as_os_str().is_empty() {
        PathBuf::from(".")
    } else {
        path
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_relative_to_the_database_directory() {
        for (from, to, path) in [
            ("/a/b", "/a/b/c/d", "c/d"),
            ("/a/b", "/a/c", "../c"),
            ("/a/b", "/a/b", "."),
            ("/a", "/", ".."),
        ] {
            assert_eq!(
                relative(Path::new(from), Path::new(to)),
                Path::new(path),
                "{from} {to}"
            );
        }
    }
}
