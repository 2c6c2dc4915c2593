//! What is in the store as people look for it: the runs of a comparison or a campaign below it, and below a run those that
//! repeat it, and what was made of it by making it smaller.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::path::{Path, PathBuf};

use super::entry::{Entry, Kind};

/// Everything in the store, each below what it belongs to.
pub(super) struct Tree {
    entries: Vec<Entry>,
    /// What each is below.
    above: Vec<Option<usize>>,
    /// What is directly below each, the worst first.
    below: Vec<Vec<usize>>,
    /// What belongs to nothing else, the newest first.
    top: Vec<usize>,
}

/// What a search found.
pub(super) struct Hits {
    /// For each entry, whether the search fits itself.
    itself: Vec<bool>,
    /// The same for itself or anything below it.
    within: Vec<bool>,
}

impl Tree {
    pub(super) fn new(store: &Path, entries: Vec<Entry>) -> Self {
        let above = above(store, &entries);
        let (mut below, mut top) = (vec![Vec::new(); entries.len()], Vec::new());
        for (at, above) in above.iter().enumerate() {
            match above {
                Some(above) => below[*above].push(at),
                None => top.push(at),
            }
        }
        top.sort_by_key(|at| Reverse((&entries[*at].time, &entries[*at].folder)));
        for below in &mut below {
            // Then in the order in which they were run.
            below.sort_by_key(|at| {
                let entry = &entries[*at];
                (Reverse(entry.verdict), &entry.time, &entry.folder)
            });
        }
        Self {
            entries,
            above,
            below,
            top,
        }
    }

    pub(super) fn entry(&self, at: usize) -> &Entry {
        &self.entries[at]
    }

    /// What is in this folder of the store, and may have runs below it.
    pub(super) fn at(&self, folder: &Path) -> Option<usize> {
        let is_there = |entry: &Entry| entry.folder == folder && !entry.is_of_nights;
        self.entries.iter().position(is_there)
    }

    /// What is directly below an entry, or below none.
    pub(super) fn below(&self, at: Option<usize>) -> &[usize] {
        at.map_or(&self.top, |at| &self.below[at])
    }

    /// What all words of a query are said of.
    pub(super) fn search(&self, query: &str) -> Hits {
        let query = query.to_lowercase();
        let words: Vec<&str> = query.split_whitespace().collect();
        let itself: Vec<bool> = self.entries.iter().map(|entry| entry.fits(&words)).collect();
        let mut within = vec![false; itself.len()];
        for at in (0..itself.len()).filter(|at| itself[*at]) {
            let mut next = Some(at);
            while let Some(at) = next.filter(|at| !within[*at]) {
                within[at] = true;
                next = self.above[at];
            }
        }
        Hits { itself, within }
    }
}

impl Hits {
    /// Whether the search fits an entry itself.
    pub(super) fn fits(&self, at: usize) -> bool {
        self.itself[at]
    }

    /// Those of `entries` that the search fits, or that have something below them that it fits.
    pub(super) fn among(&self, entries: &[usize]) -> Vec<usize> {
        entries.iter().copied().filter(|at| self.within[*at]).collect()
    }
}

/// What each entry belongs to.
fn above(store: &Path, entries: &[Entry]) -> Vec<Option<usize>> {
    // Nights of a campaign may lie beside each other, and own nothing.
    let owners = entries
        .iter()
        .enumerate()
        .filter(|(_, entry)| !entry.is_of_nights);
    let owners: HashMap<&Path, usize> = owners.map(|(at, entry)| (entry.folder.as_path(), at)).collect();
    let root = store.canonicalize().unwrap_or_else(|_| store.to_owned());
    let mut above = vec![None; entries.len()];
    for (at, entry) in entries.iter().enumerate() {
        let mut folders = entry.folder.ancestors().skip(1);
        let around = folders.find_map(|folder| {
            let owner = *owners.get(folder)?;
            entries[owner].owns(&entry.folder).then_some(owner)
        });
        let sources = sources(&root, entry);
        let source = sources
            .iter()
            .find_map(|folder| owners.get(folder.as_path()).copied());
        let source = source.filter(|source| entries[*source].kind == Kind::Run);
        // What a file says may be wrong, and lead round in a circle.
        above[at] = source
            .filter(|source| !is_within(&above, *source, at))
            .or(around.filter(|around| !is_within(&above, *around, at)));
    }
    above
}

/// Whether an entry is another one, or somewhere below it.
fn is_within(above: &[Option<usize>], at: usize, other: usize) -> bool {
    std::iter::successors(Some(at), |at| above[*at]).any(|at| at == other)
}

/// Where the run may be that an entry was made from: in the same store, wherever that was moved to, or where it was then.
fn sources(root: &Path, entry: &Entry) -> Vec<PathBuf> {
    let Some(from) = &entry.shrunk_from else {
        return Vec::new();
    };
    // <store>/<name>/<run>
    let own = entry.folder.parent().and_then(Path::parent);
    let mut names = from.iter().rev();
    let beside = match (own, names.next(), names.next()) {
        (Some(own), Some(run), Some(name)) => Some(own.join(name).join(run)),
        _ => None,
    };
    let then = from.strip_prefix(root).ok().map(Path::to_owned);
    then.into_iter().chain(beside).collect()
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::results::RunVerdict;

    use super::super::entry::blank;
    use super::*;

    fn entry(kind: Kind, folder: &str, time: &str) -> Entry {
        let mut entry = blank(kind, folder.to_owned());
        entry.folder = PathBuf::from(folder);
        entry.time = time.to_owned();
        entry.verdict = Some(RunVerdict::Pass);
        entry
    }

    /// The folders below one, or below none.
    fn below<'a>(tree: &'a Tree, folder: Option<&str>) -> Vec<&'a str> {
        let at = folder.map(|folder| tree.at(Path::new(folder)).unwrap());
        let below = tree.below(at).iter();
        below.map(|at| tree.entry(*at).folder.to_str().unwrap()).collect()
    }

    #[test]
    fn runs_are_below_what_they_belong_to() {
        let mut small = entry(Kind::Run, "r-shrunk/4", "4");
        small.shrunk_from = Some("/moved/since/r/1".into());
        let mut broken = entry(Kind::Run, "c/2/runs/raft/3", "3");
        broken.verdict = Some(RunVerdict::Violation);
        let mut nights = entry(Kind::Campaign, "", "9");
        nights.is_of_nights = true;
        let tree = Tree::new(
            Path::new("/store"),
            vec![
                entry(Kind::Run, "r/1", "1"),
                entry(Kind::Run, "r/1/repro/repro/5", "5"),
                small,
                entry(Kind::Comparison, "c/2", "2"),
                entry(Kind::Run, "c/2/runs/zab/2", "2"),
                broken,
                entry(Kind::Campaign, "night", "6"),
                entry(Kind::Run, "night/runs/0a/raft/6", "6"),
                entry(Kind::Run, "night/beside/7", "7"),
                nights,
                entry(Kind::Run, "runs/8", "8"),
            ],
        );
        assert_eq!(
            below(&tree, None),
            ["", "runs/8", "night/beside/7", "night", "c/2", "r/1"]
        );
        assert_eq!(below(&tree, Some("r/1")), ["r-shrunk/4", "r/1/repro/repro/5"]);
        assert_eq!(below(&tree, Some("c/2")), ["c/2/runs/raft/3", "c/2/runs/zab/2"]);
        assert_eq!(below(&tree, Some("night")), ["night/runs/0a/raft/6"]);
    }

    #[test]
    fn nothing_is_lost_in_a_circle() {
        let from = |folder: &str, source: &str| {
            let mut entry = entry(Kind::Run, folder, "1");
            entry.shrunk_from = Some(Path::new("/store").join(source));
            entry
        };
        let all = vec![
            from("a/1", "b/1"),
            from("b/1", "c/1"),
            from("c/1", "a/1"),
            from("d/1", "d/1"),
            from("e/1", "e/1/repro/repro/2"),
            entry(Kind::Run, "e/1/repro/repro/2", "2"),
        ];
        let count = all.len();
        let tree = Tree::new(Path::new("/store"), all);
        let mut found: Vec<usize> = tree.below(None).to_vec();
        let mut next = 0;
        while let Some(at) = found.get(next).copied() {
            found.extend(tree.below(Some(at)));
            next += 1;
        }
        found.sort_unstable();
        assert_eq!(found, (0..count).collect::<Vec<_>>());
    }
}
