//! Indexes the runs, comparisons, campaigns and hunts in the store.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::SystemTime;

use super::entry::{Entry, Kind, PLAN, complete, read};
use super::files::Store;
use super::tree::Tree;
use crate::hunt;

/// The maximum directory depth. A campaign stores its runs at `DATE/runs/ID/NAME/RUN`, and `repro` adds runs
/// further below.
const DEPTH_MAX: usize = 9;
/// The maximum number of indexed entries.
const ENTRIES_MAX: usize = 100_000;
/// Subdirectories of a run that never contain other runs.
const RUN_SUBDIRECTORIES: [&str; 2] = ["nodes", "plots"];

/// Caches entries by modification time and size, so that only changed files are read again.
#[derive(Default)]
pub(super) struct Index {
    cache: Mutex<HashMap<PathBuf, (SystemTime, u64, Entry)>>,
}

impl Index {
    /// Scans the store and returns its current entries.
    pub(super) fn tree(&self, store: &Store) -> Tree {
        let mut all = Vec::new();
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        walk(store.path(), DEPTH_MAX, &mut |file, kind| {
            all.extend(entry(store, file, kind, &mut cache));
            all.len() < ENTRIES_MAX
        });
        cache.retain(|file, _| file.exists());
        complete(store.path(), &mut all);
        Tree::new(store.path(), all)
    }
}

/// The entry that `file` describes, or `None` if the file was removed during the scan.
fn entry(
    store: &Store,
    file: &Path,
    kind: Kind,
    cache: &mut HashMap<PathBuf, (SystemTime, u64, Entry)>,
) -> Option<Entry> {
    // A run writes `test.json` when it starts and `results.json` when it ends.
    let newest = match kind {
        Kind::Run => fs::symlink_metadata(file.with_file_name("results.json")),
        Kind::Comparison | Kind::Campaign | Kind::Hunt => fs::symlink_metadata(file),
    };
    let metadata = newest.or_else(|_| fs::symlink_metadata(file)).ok()?;
    let (modified, length) = (metadata.modified().ok()?, metadata.len());
    let directory = file.parent()?;
    let mut entry = match cache.get(file) {
        Some((cached_time, size, entry)) if (*cached_time, *size) == (modified, length) => entry.clone(),
        _ => {
            let entry = read(store, file, kind, modified)?;
            cache.insert(file.to_owned(), (modified, length, entry.clone()));
            entry
        }
    };
    // The page may have been rendered or removed since the entry was cached.
    let mut pages = entry
        .page
        .into_iter()
        .chain((kind == Kind::Hunt).then(|| "report.html".to_owned()));
    entry.page = pages.find(|page| directory.join(page).is_file());
    Some(entry)
}

/// Calls `visit` for each file that describes an entry, until it returns false. Symlinks are not followed,
/// because their targets in the store are visited anyway.
fn walk(directory: &Path, depth: usize, visit: &mut impl FnMut(&Path, Kind) -> bool) -> bool {
    let Ok(entries) = fs::read_dir(directory) else {
        return true;
    };
    let mut directories = Vec::new();
    let (mut is_run, mut plan, mut has_summary) = (false, None, false);
    for entry in entries.flatten() {
        let Ok(kind) = entry.file_type() else {
            continue;
        };
        let name = entry.file_name();
        let name = name.to_string_lossy();
        if kind.is_dir() {
            directories.push(entry.path());
            continue;
        }
        let kind = match &*name {
            _ if !kind.is_file() => continue,
            // A hunt with a finding shares its directory with that run.
            "test.json" if !directory.join(hunt::RECORD).exists() => Kind::Run,
            "comparison.json" => Kind::Comparison,
            hunt::RECORD => Kind::Hunt,
            PLAN => {
                plan = Some(entry.path());
                continue;
            }
            "campaign.json" => Kind::Campaign,
            name if name.starts_with("campaign-") && name.ends_with(".json") => Kind::Campaign,
            _ => continue,
        };
        is_run |= matches!(kind, Kind::Run | Kind::Hunt);
        has_summary |= name == "campaign.json";
        if !visit(&entry.path(), kind) {
            return false;
        }
    }
    // A running campaign has a plan but no summary yet.
    if let Some(plan) = plan.filter(|_| !has_summary)
        && !visit(&plan, Kind::Campaign)
    {
        return false;
    }
    if depth == 0 {
        return true;
    }
    let is_run_subdirectory = |directory: &PathBuf| {
        directory
            .file_name()
            .is_some_and(|name| RUN_SUBDIRECTORIES.iter().any(|own| name == *own))
    };
    directories.sort();
    directories
        .iter()
        .filter(|directory| !is_run || !is_run_subdirectory(directory))
        .all(|directory| walk(directory, depth - 1, visit))
}
