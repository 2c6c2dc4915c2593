//! Arranges store entries as a tree. Runs are children of their comparison or campaign, and reproductions and
//! shrunk runs are children of the original run.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::path::{Path, PathBuf};

use splitbrain_reports::store::Filter;

use super::entry::{Entry, Kind, verdict_name};

/// All entries of the store. Entries are identified by their index.
pub(super) struct Tree {
    entries: Vec<Entry>,
    /// The parent of each entry.
    parents: Vec<Option<usize>>,
    /// The children of each entry, worst verdict first.
    below: Vec<Vec<usize>>,
    /// The entries without a parent, newest first.
    top: Vec<usize>,
}

/// The result of a search.
pub(super) struct Hits {
    /// For each entry, whether it matches the query.
    itself: Vec<bool>,
    /// For each entry, whether it or a descendant matches the query.
    within: Vec<bool>,
}

impl Tree {
    pub(super) fn new(store: &Path, entries: Vec<Entry>) -> Self {
        let parents = parents(store, &entries);
        let (mut below, mut top) = (vec![Vec::new(); entries.len()], Vec::new());
        for (at, parent) in parents.iter().enumerate() {
            match parent {
                Some(parent) => below[*parent].push(at),
                None => top.push(at),
            }
        }
        top.sort_by_key(|at| Reverse((&entries[*at].time, &entries[*at].directory)));
        for below in &mut below {
            // Entries with the same verdict are in chronological order.
            below.sort_by_key(|at| {
                let entry = &entries[*at];
                (Reverse(entry.verdict), &entry.time, &entry.directory)
            });
        }
        Self {
            entries,
            parents,
            below,
            top,
        }
    }

    pub(super) fn entry(&self, at: usize) -> &Entry {
        &self.entries[at]
    }

    /// The entry in this directory, excluding summaries of several nightly runs.
    pub(super) fn at(&self, directory: &Path) -> Option<usize> {
        let is_there = |entry: &Entry| entry.directory == directory && !entry.is_multi_run_summary;
        self.entries.iter().position(is_there)
    }

    /// The children of an entry, or the top-level entries for `None`.
    pub(super) fn below(&self, at: Option<usize>) -> &[usize] {
        at.map_or(&self.top, |at| &self.below[at])
    }

    /// Finds the entries that contain every word of the query, and have the verdict and a date of the filter.
    pub(super) fn search(&self, filter: &Filter) -> Hits {
        let query = filter.query.to_lowercase();
        let fits = |entry: &Entry| {
            let (date, compact) = (entry.time.get(..8).unwrap_or_default(), |date: &str| {
                date.replace('-', "")
            });
            (filter.verdict.is_empty() || entry.verdict.map_or("none", verdict_name) == filter.verdict)
                && *date >= *compact(&filter.from)
                && (filter.to.is_empty() || *date <= *compact(&filter.to))
        };
        let words: Vec<&str> = query.split_whitespace().collect();
        let itself: Vec<bool> = self
            .entries
            .iter()
            .map(|entry| entry.matches_query(&words) && fits(entry))
            .collect();
        let mut within = vec![false; itself.len()];
        for at in (0..itself.len()).filter(|at| itself[*at]) {
            let mut next = Some(at);
            while let Some(at) = next.filter(|at| !within[*at]) {
                within[at] = true;
                next = self.parents[at];
            }
        }
        Hits { itself, within }
    }
}

impl Hits {
    /// Whether the entry itself matches the query.
    pub(super) fn matches_query(&self, at: usize) -> bool {
        self.itself[at]
    }

    /// The subset of `entries` that match the query or have a matching descendant.
    pub(super) fn among(&self, entries: &[usize]) -> Vec<usize> {
        entries.iter().copied().filter(|at| self.within[*at]).collect()
    }
}

/// Finds the parent of each entry.
fn parents(store: &Path, entries: &[Entry]) -> Vec<Option<usize>> {
    // Summaries of several nightly runs can share a directory, and have no children.
    let owners = entries
        .iter()
        .enumerate()
        .filter(|(_, entry)| !entry.is_multi_run_summary);
    let owners: HashMap<&Path, usize> = owners
        .map(|(at, entry)| (entry.directory.as_path(), at))
        .collect();
    let root = store.canonicalize().unwrap_or_else(|_| store.to_owned());
    let mut parents = vec![None; entries.len()];
    for (at, entry) in entries.iter().enumerate() {
        let mut directories = entry.directory.ancestors().skip(1);
        let enclosing = directories.find_map(|directory| {
            let owner = *owners.get(directory)?;
            entries[owner].owns(&entry.directory).then_some(owner)
        });
        let sources = sources(&root, entry);
        let source = sources
            .iter()
            .find_map(|directory| owners.get(directory.as_path()).copied());
        let source = source.filter(|source| matches!(entries[*source].kind, Kind::Run | Kind::Hunt));
        // Recorded paths can be wrong, so reject a parent that would create a cycle.
        parents[at] = source
            .filter(|source| !is_within(&parents, *source, at))
            .or(enclosing.filter(|enclosing| !is_within(&parents, *enclosing, at)));
    }
    parents
}

/// Whether `at` is `other` or one of its descendants.
fn is_within(parents: &[Option<usize>], at: usize, other: usize) -> bool {
    std::iter::successors(Some(at), |at| parents[*at]).any(|at| at == other)
}

/// Candidate directories of the run that an entry was shrunk from: the recorded path, and the same run name
/// in the current store, in case the store was moved.
fn sources(root: &Path, entry: &Entry) -> Vec<PathBuf> {
    let Some(from) = &entry.shrunk_from else {
        return Vec::new();
    };
    // <store>/<name>/<run>
    let own = entry.directory.parent().and_then(Path::parent);
    let mut names = from.iter().rev();
    let relocated = match (own, names.next(), names.next()) {
        (Some(own), Some(run), Some(name)) => Some(own.join(name).join(run)),
        _ => None,
    };
    let recorded = from.strip_prefix(root).ok().map(Path::to_owned);
    recorded.into_iter().chain(relocated).collect()
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::results::RunVerdict;

    use super::super::entry::blank;
    use super::*;

    fn entry(kind: Kind, directory: &str, time: &str) -> Entry {
        let mut entry = blank(kind, directory.to_owned());
        entry.directory = PathBuf::from(directory);
        entry.time = time.to_owned();
        entry.verdict = Some(RunVerdict::Pass);
        entry
    }

    /// The directories of an entry's children, or of the top-level entries for `None`.
    fn below<'a>(tree: &'a Tree, directory: Option<&str>) -> Vec<&'a str> {
        let at = directory.map(|directory| tree.at(Path::new(directory)).unwrap());
        let below = tree.below(at).iter();
        below
            .map(|at| tree.entry(*at).directory.to_str().unwrap())
            .collect()
    }

    #[test]
    fn runs_are_nested_under_their_parents() {
        let mut small = entry(Kind::Run, "r-shrunk/4", "4");
        small.shrunk_from = Some("/moved/since/r/1".into());
        let mut failed = entry(Kind::Run, "c/2/runs/raft/3", "3");
        failed.verdict = Some(RunVerdict::Violation);
        let mut summary = entry(Kind::Campaign, "", "9");
        summary.is_multi_run_summary = true;
        let tree = Tree::new(
            Path::new("/store"),
            vec![
                entry(Kind::Run, "r/1", "1"),
                entry(Kind::Run, "r/1/repro/repro/5", "5"),
                small,
                entry(Kind::Comparison, "c/2", "2"),
                entry(Kind::Run, "c/2/runs/zab/2", "2"),
                failed,
                entry(Kind::Campaign, "night", "6"),
                entry(Kind::Run, "night/runs/0a/raft/6", "6"),
                entry(Kind::Run, "night/beside/7", "7"),
                summary,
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
    fn a_cycle_of_parents_hides_no_entry() {
        let from = |directory: &str, source: &str| {
            let mut entry = entry(Kind::Run, directory, "1");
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

    #[test]
    fn entries_are_filtered_by_verdict_and_date() {
        let mut entries = ["20260101T235959Z", "20260102T000000Z", "20260103T120000Z"]
            .map(|time| entry(Kind::Run, time, time));
        (entries[0].verdict, entries[2].verdict) = (None, Some(RunVerdict::Violation));
        let tree = Tree::new(Path::new("/store"), entries.into());
        let found = |verdict: &str, from: &str, to: &str| {
            let (verdict, from, to) = (verdict.to_owned(), from.to_owned(), to.to_owned());
            tree.search(&Filter {
                verdict,
                from,
                to,
                ..Filter::default()
            })
            .among(&[0, 1, 2])
        };
        assert_eq!([found("violation", "", ""), found("none", "", "")], [[2], [0]]);
        assert_eq!(
            [found("", "2026-01-02", ""), found("", "", "2026-01-02")],
            [[1, 2], [0, 1]]
        );
    }
}
