//! Finds what is in the store: runs, comparisons, campaigns and hunts.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::SystemTime;

use super::entry::{Entry, Kind, PLAN, read};
use super::files::Store;
use super::tree::Tree;
use crate::hunt;

/// How deep is looked: a campaign has its runs at `NIGHT/runs/ID/NAME/RUN`, and what `repro` adds lies two below.
const DEPTH_MAX: usize = 9;
/// More than this is not listed.
const ENTRIES_MAX: usize = 100_000;
/// What a run wrote of itself, in which no other run lies.
const OF_A_RUN: [&str; 2] = ["nodes", "plots"];

/// What was found the last time, so that only what has changed is read again.
#[derive(Default)]
pub(super) struct Index {
    known: Mutex<HashMap<PathBuf, (SystemTime, u64, Entry)>>,
}

impl Index {
    /// Everything in the store as it is now.
    pub(super) fn tree(&self, store: &Store) -> Tree {
        let mut all = Vec::new();
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        walk(store.path(), DEPTH_MAX, &mut |file, kind| {
            all.extend(entry(store, file, kind, &mut known));
            all.len() < ENTRIES_MAX
        });
        known.retain(|file, _| file.exists());
        Tree::new(store.path(), all)
    }
}

/// What a file tells of. Nothing if it is gone meanwhile.
fn entry(
    store: &Store,
    file: &Path,
    kind: Kind,
    known: &mut HashMap<PathBuf, (SystemTime, u64, Entry)>,
) -> Option<Entry> {
    // A run says what it is when it begins, and what it found when it ends.
    let newest = match kind {
        Kind::Run => fs::symlink_metadata(file.with_file_name("results.json")),
        Kind::Comparison | Kind::Campaign | Kind::Hunt => fs::symlink_metadata(file),
    };
    let about = newest.or_else(|_| fs::symlink_metadata(file)).ok()?;
    let (changed, length) = (about.modified().ok()?, about.len());
    let folder = file.parent()?;
    let mut entry = match known.get(file) {
        Some((then, size, entry)) if (*then, *size) == (changed, length) => entry.clone(),
        _ => {
            let entry = read(store, file, kind, changed)?;
            known.insert(file.to_owned(), (changed, length, entry.clone()));
            entry
        }
    };
    // It may have been drawn or removed since.
    entry.page = entry.page.filter(|page| folder.join(page).is_file());
    Some(entry)
}

/// Tells of each file that says what something is, until told to stop. Links are not followed: what they lead to is found
/// where it is.
fn walk(folder: &Path, depth: usize, tell: &mut impl FnMut(&Path, Kind) -> bool) -> bool {
    let Ok(entries) = fs::read_dir(folder) else {
        return true;
    };
    let mut folders = Vec::new();
    let (mut is_run, mut plan, mut is_told) = (false, None, false);
    for entry in entries.flatten() {
        let Ok(kind) = entry.file_type() else {
            continue;
        };
        let name = entry.file_name();
        let name = name.to_string_lossy();
        if kind.is_dir() {
            folders.push(entry.path());
            continue;
        }
        let kind = match &*name {
            _ if !kind.is_file() => continue,
            "test.json" => Kind::Run,
            "comparison.json" => Kind::Comparison,
            // A hunt that found a run has become the directory of that run.
            hunt::RECORD if !folder.join("test.json").exists() => Kind::Hunt,
            PLAN => {
                plan = Some(entry.path());
                continue;
            }
            "campaign.json" => Kind::Campaign,
            name if name.starts_with("campaign-") && name.ends_with(".json") => Kind::Campaign,
            _ => continue,
        };
        is_run |= kind == Kind::Run;
        is_told |= name == "campaign.json";
        if !tell(&entry.path(), kind) {
            return false;
        }
    }
    // A campaign that goes on has no page yet.
    if let Some(plan) = plan.filter(|_| !is_told)
        && !tell(&plan, Kind::Campaign)
    {
        return false;
    }
    if depth == 0 {
        return true;
    }
    let of_a_run = |folder: &PathBuf| {
        folder
            .file_name()
            .is_some_and(|name| OF_A_RUN.iter().any(|own| name == *own))
    };
    folders.sort();
    folders
        .iter()
        .filter(|folder| !is_run || !of_a_run(folder))
        .all(|folder| walk(folder, depth - 1, tell))
}
