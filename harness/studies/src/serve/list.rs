//! The list of what is in the store, with what belongs to each folded below it.

use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use splitbrain_reports::results::RunVerdict;
use splitbrain_reports::store::{self, Below, List, ListEntry};

use super::entry::{Entry, Kind, kind_name};
use super::files::Store;
use super::pages::{encoded, href};
use super::tree::{Hits, Tree};
use crate::output::plural;

/// How many there are on a page of the list.
const PAGE: usize = 50;
/// How many are listed below another one; the rest is on a page of its own.
const BELOW: usize = 20;

/// A page of what a search finds: of everything, or of what is below the entry in this folder. None if there is no such.
pub(super) fn page(
    store: &Store,
    tree: &Tree,
    query: &str,
    page: usize,
    below: Option<&Path>,
) -> Option<String> {
    let above = match below {
        Some(folder) => Some(tree.at(folder)?),
        None => None,
    };
    let hits = tree.search(query);
    let all = tree.below(above);
    let found = hits.among(all);
    let pages = found.len().div_ceil(PAGE).max(1);
    let page = page.min(pages);
    let entries = found.iter().skip((page - 1) * PAGE).take(PAGE);
    let list = List {
        store: store.path().display().to_string(),
        query: query.to_owned(),
        above: above.map(|at| entry(tree.entry(at))),
        below: below.map(|folder| encoded(folder.as_os_str().as_bytes())),
        found: found.len() as u64,
        of: all.len() as u64,
        page: page as u64,
        pages: pages as u64,
        entries: entries
            .map(|at| with_below(tree, &hits, query, *at, true))
            .collect(),
    };
    Some(store::list_page(&list))
}

/// An entry with what is below it: told in a line, and where `is_listed`, the first of it listed as well.
fn with_below(tree: &Tree, hits: &Hits, query: &str, at: usize, is_listed: bool) -> ListEntry {
    let mut listed = entry(tree.entry(at));
    let all = tree.below(Some(at));
    // Where the search fits the entry itself, what is below it need not fit as well.
    let is_searched = !hits.fits(at);
    let found = match is_searched {
        true => hits.among(all),
        false => all.to_vec(),
    };
    if found.is_empty() {
        return listed;
    }
    let folder = encoded(tree.entry(at).folder.as_os_str().as_bytes());
    let search = match is_searched {
        true => format!("&q={}", encoded(query.as_bytes())),
        false => String::new(),
    };
    let first = found.iter().take(if is_listed { BELOW } else { 0 });
    listed.below = Some(Below {
        summary: summary(tree, &found, all.len()),
        href: format!("/?below={folder}{search}"),
        is_open: is_searched,
        is_cut: found.len() > BELOW,
        entries: first
            .map(|at| with_below(tree, hits, query, *at, false))
            .collect(),
    });
    listed
}

/// `3 runs: 1 with a violation, 2 passed`; `3 runs: all passed`.
fn summary(tree: &Tree, found: &[usize], of: usize) -> String {
    let verdicts = || found.iter().map(|at| tree.entry(*at).verdict);
    let told = [
        (Some(RunVerdict::Violation), "with a violation"),
        (Some(RunVerdict::HarnessError), "with an error"),
        (Some(RunVerdict::Unknown), "unknown"),
        (Some(RunVerdict::Pass), "passed"),
        (None, "without a verdict"),
    ];
    let told = told.map(|(verdict, what)| (verdicts().filter(|other| *other == verdict).count(), what));
    let told = told.iter().filter(|(count, _)| *count > 0);
    let told: Vec<String> = told
        .map(|(count, what)| match *count {
            1 if found.len() == 1 => (*what).to_owned(),
            all if all == found.len() => format!("all {what}"),
            some => format!("{some} {what}"),
        })
        .collect();
    let which = match found.len() {
        all if all == of => plural(of as u64, "run"),
        some => format!("{some} of {}", plural(of as u64, "run")),
    };
    format!("{which}: {}", told.join(", "))
}

fn entry(entry: &Entry) -> ListEntry {
    let names = entry
        .folder
        .components()
        .map(|part| part.as_os_str().as_bytes().to_vec());
    let mut names: Vec<Vec<u8>> = names.collect();
    let is_run = entry.kind == Kind::Run;
    let folder = href(&names, true);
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
        reason: entry.reason.clone(),
        signatures: if is_run {
            entry.signatures.clone()
        } else {
            Vec::new()
        },
        path: Path::new(".").join(&entry.folder).display().to_string(),
        page,
        folder,
        below: None,
    }
}

/// `20260131T030012Z` as people write it.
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
        _ => compact.to_owned(),
    }
}
