//! The paginated list of store entries, with their children nested below them.

use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use splitbrain_reports::results::RunVerdict;
use splitbrain_reports::store::{self, Below, Filter, List, ListEntry};

use super::entry::{Entry, Kind, kind_name};
use super::files::Store;
use super::pages::{encoded, href};
use super::tree::{Hits, Tree};
use crate::output::plural;

/// The number of entries per page.
const PAGE_SIZE: usize = 50;
/// The maximum number of children listed under an entry. A separate page lists them all.
const CHILDREN_MAX: usize = 20;

/// Renders a page of search results among the top-level entries, or among the children of the entry in the
/// directory `below`. Returns `None` if that directory has no entry.
pub(super) fn page(
    store: &Store,
    tree: &Tree,
    filter: &Filter,
    page: usize,
    below: Option<&Path>,
) -> Option<String> {
    let above = match below {
        Some(directory) => Some(tree.at(directory)?),
        None => None,
    };
    let hits = tree.search(filter);
    let all = tree.below(above);
    let found = hits.among(all);
    let pages = found.len().div_ceil(PAGE_SIZE).max(1);
    let page = page.min(pages);
    let entries = found.iter().skip((page - 1) * PAGE_SIZE).take(PAGE_SIZE);
    let list = List {
        store: store.path().display().to_string(),
        filter: filter.clone(),
        above: above.map(|at| entry(tree.entry(at))),
        below: below.map(|directory| encoded(directory.as_os_str().as_bytes())),
        found: found.len() as u64,
        of: all.len() as u64,
        page: page as u64,
        pages: pages as u64,
        entries: entries
            .map(|at| with_children(tree, &hits, filter, *at, true))
            .collect(),
    };
    Some(store::list_page(&list))
}

/// An entry with a one-line summary of its children. If `is_listed`, the first children are included.
fn with_children(tree: &Tree, hits: &Hits, filter: &Filter, at: usize, is_listed: bool) -> ListEntry {
    let mut listed = entry(tree.entry(at));
    let all = tree.below(Some(at));
    // If the entry itself matches the query, its children are not filtered.
    let is_filtered = !hits.matches_query(at);
    let found = match is_filtered {
        true => hits.among(all),
        false => all.to_vec(),
    };
    if found.is_empty() {
        return listed;
    }
    let directory = encoded(tree.entry(at).directory.as_os_str().as_bytes());
    let search = match is_filtered {
        true => format!("&{}", filter.parameters()),
        false => String::new(),
    };
    let first = found.iter().take(if is_listed { CHILDREN_MAX } else { 0 });
    listed.below = Some(Below {
        summary: summary(tree, &found, all.len()),
        href: format!("/?below={directory}{search}"),
        is_open: is_filtered,
        is_cut: found.len() > CHILDREN_MAX,
        entries: first
            .map(|at| with_children(tree, hits, filter, *at, false))
            .collect(),
    });
    listed
}

/// Such as `3 stored runs: 1 with a violation, 2 passed`. A hunt or a campaign removes most runs that passed.
fn summary(tree: &Tree, found: &[usize], of: usize) -> String {
    let verdicts = || found.iter().map(|at| tree.entry(*at).verdict);
    let counts = [
        (Some(RunVerdict::Violation), "with a violation"),
        (Some(RunVerdict::HarnessError), "with an error"),
        (Some(RunVerdict::Unknown), "unknown"),
        (Some(RunVerdict::Pass), "passed"),
        (None, "without a verdict"),
    ];
    let counts = counts.map(|(verdict, what)| (verdicts().filter(|other| *other == verdict).count(), what));
    let counts = counts.iter().filter(|(count, _)| *count > 0);
    let counts: Vec<String> = counts
        .map(|(count, what)| match *count {
            1 if found.len() == 1 => (*what).to_owned(),
            all if all == found.len() => format!("all {what}"),
            some => format!("{some} {what}"),
        })
        .collect();
    let which = match found.len() {
        all if all == of => plural(of as u64, "stored run"),
        some => format!("{some} of {}", plural(of as u64, "stored run")),
    };
    format!("{which}: {}", counts.join(", "))
}

fn entry(entry: &Entry) -> ListEntry {
    let names = entry
        .directory
        .components()
        .map(|part| part.as_os_str().as_bytes().to_vec());
    let mut names: Vec<Vec<u8>> = names.collect();
    let is_run = matches!(entry.kind, Kind::Run | Kind::Hunt);
    let dashboard = entry.dashboard.as_ref().map(|path| {
        href(
            &Vec::from_iter(path.iter().map(|name| name.as_bytes().to_vec())),
            false,
        )
    });
    let of_night = dashboard
        .as_ref()
        .zip(entry.night.as_ref())
        .map(|(page, night)| format!("{page}#night={0}&shown={0}", encoded(night.as_bytes())));
    let bug = |id: &String| {
        Some((
            id.clone(),
            format!("{}#bug-{}", dashboard.as_ref()?, encoded(id.as_bytes())),
        ))
    };
    let directory = href(&names, true);
    let page = entry.page.as_ref().map(|page| {
        names.push(page.as_bytes().to_vec());
        href(&names, false)
    });
    ListEntry {
        kind: kind_name(entry.kind),
        name: entry.name.clone(),
        time: readable(&entry.time),
        about: entry.about.clone(),
        read_modes: entry.read_modes.clone(),
        verdict: entry.verdict,
        system_error: entry.system_error,
        reason: entry.reason.clone(),
        signatures: if is_run {
            entry.signatures.clone()
        } else {
            Vec::new()
        },
        path: Path::new(".").join(&entry.directory).display().to_string(),
        bugs: entry.bugs.iter().filter_map(bug).collect(),
        page: page.or(of_night),
        folder: directory,
        below: None,
    }
}

/// Formats `20260131T030012Z` as `2026-01-31 03:00:12`.
fn readable(compact: &str) -> String {
    let part = |range: std::ops::Range<usize>| compact.get(range).unwrap_or_default();
    match compact.len() {
        16 => format!(
            "{}-{}-{} {}:{}:{}",
            part(0..4),
            part(4..6),
            part(6..8),
            part(9..11),
            part(11..13),
            part(13..15)
        ),
        8 => format!("{}-{}-{}", part(0..4), part(4..6), part(6..8)),
        _ => compact.to_owned(),
    }
}
