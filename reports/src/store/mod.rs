//! The pages of `splitbrain serve`, which contain no scripts, and the Content Security Policy for stored
//! reports.

use askama::Template;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::assets;
use crate::format::{count, plural, quantity};
use crate::page::{Badge, error_badge, verdict_badge};
use crate::results::{RunVerdict, SystemError};

/// A page of the list.
#[derive(Clone, Debug, PartialEq)]
pub struct List {
    /// The path of the store.
    pub store: String,
    /// The search.
    pub filter: Filter,
    /// The parent of the listed entries, or `None` at the top level.
    pub above: Option<ListEntry>,
    /// The directory of the parent, percent-encoded.
    pub below: Option<String>,
    /// The number of entries that match the query.
    pub found: u64,
    /// The total number of entries.
    pub of: u64,
    /// Which page this is, from 1.
    pub page: u64,
    /// How many pages there are.
    pub pages: u64,
    /// The entries on this page.
    pub entries: Vec<ListEntry>,
}

/// The fields of the search form. An empty one matches every entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// Words that an entry must contain.
    pub query: String,
    /// A verdict as in `results.json`, or `none`.
    pub verdict: String,
    /// The first date, such as `2026-01-31`.
    pub from: String,
    /// The last date.
    pub to: String,
}

impl Filter {
    /// The fields as the parameters of a URL.
    #[must_use]
    pub fn parameters(&self) -> String {
        let [query, verdict, from, to] =
            [&self.query, &self.verdict, &self.from, &self.to].map(|it| encoded(it));
        format!("q={query}&verdict={verdict}&from={from}&to={to}")
    }

    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The choices of [`Filter::verdict`], with their labels.
const VERDICTS: [(&str, &str); 6] = [
    ("", "any"),
    ("violation", "violation"),
    ("harness-error", "error"),
    ("unknown", "unknown"),
    ("pass", "pass"),
    ("none", "no verdict"),
];

/// A run, a hunt, a comparison or a campaign.
#[derive(Clone, Debug, PartialEq)]
pub struct ListEntry {
    /// The type of the entry, such as `run`.
    pub kind: &'static str,
    /// Its name.
    pub name: String,
    /// The start time, formatted for display.
    pub time: String,
    /// The system, node count and faults.
    pub about: String,
    /// The tested read modes.
    pub read_modes: String,
    /// The verdict, if there is one.
    pub verdict: Option<RunVerdict>,
    /// The error of the tested system that prevented a verdict.
    pub system_error: Option<SystemError>,
    /// The reason for the verdict.
    pub reason: String,
    /// The ids of its failures.
    pub signatures: Vec<String>,
    /// The ID of each of its bugs, and the URL of that bug on a dashboard.
    pub bugs: Vec<(String, String)>,
    /// Its directory, relative to the store.
    pub path: String,
    /// The URL of its report, if it has one.
    pub page: Option<String>,
    /// The URL of its directory.
    pub folder: String,
    /// Its children, such as the runs of a comparison.
    pub below: Option<Below>,
}

/// The children of an entry.
#[derive(Clone, Debug, PartialEq)]
pub struct Below {
    /// The number of children for each verdict.
    pub summary: String,
    /// The URL of the full list of children.
    pub href: String,
    /// Whether the list is expanded, as it is when a child matches the query.
    pub is_open: bool,
    /// Whether `entries` is truncated.
    pub is_cut: bool,
    /// The listed children.
    pub entries: Vec<ListEntry>,
}

/// A directory in the store.
#[derive(Clone, Debug, PartialEq)]
pub struct Directory {
    /// Its path, relative to the store.
    pub path: String,
    /// The breadcrumbs: the name and URL of each directory from the root to this one.
    pub ways: Vec<(String, String)>,
    /// Its entries.
    pub entries: Vec<DirectoryEntry>,
    /// Whether the listing may be truncated.
    pub is_cut: bool,
}

/// A directory entry.
#[derive(Clone, Debug, PartialEq)]
pub struct DirectoryEntry {
    /// Its name.
    pub name: String,
    /// Its URL.
    pub href: String,
    /// Its size in bytes, if it is a regular file.
    pub length: Option<u64>,
}

/// A page that another version rendered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Other<'a> {
    /// Its path, relative to the store.
    pub path: &'a str,
    /// The directory that contains it.
    pub folder: &'a str,
}

/// Renders a page of the list.
#[must_use]
pub fn list_page(list: &List) -> String {
    let page = ListTemplate {
        policy: list_policy(),
        styles: &assets::STORE_STYLES,
        scripts: &[],
        list,
        rows: list.entries.iter().map(Row::new).collect(),
        summary: summary(list),
    };
    page.render().expect("rendering into a String cannot fail")
}

fn summary(list: &List) -> String {
    let order = match list.above {
        Some(_) => "worst first",
        None => "newest first",
    };
    if list.filter.is_empty() {
        format!("{}, {order}", plural(list.of, "entry", "entries"))
    } else {
        format!("{} of {} found, {order}", count(list.found), count(list.of))
    }
}

/// Renders a directory listing.
#[must_use]
pub fn directory_page(folder: &Directory) -> String {
    let page = DirectoryTemplate {
        policy: list_policy(),
        styles: &assets::STORE_STYLES,
        scripts: &[],
        folder,
    };
    page.render().expect("rendering into a String cannot fail")
}

/// Renders the notice that replaces a page whose scripts are not allowed.
#[must_use]
pub fn other_page(other: &Other<'_>) -> String {
    let page = OtherTemplate {
        policy: list_policy(),
        styles: &assets::STORE_STYLES,
        scripts: &[],
        other,
    };
    page.render().expect("rendering into a String cannot fail")
}

/// The Content Security Policy of these pages: no scripts, and forms submit only to this server.
#[must_use]
pub fn list_policy() -> String {
    assets::policy(&[], &assets::STORE_STYLES).replace("form-action 'none'", "form-action 'self'")
}

/// The Content Security Policy of stored reports: only the scripts and styles of this version and of earlier
/// releases.
#[must_use]
pub fn pages_policy() -> String {
    assets::stored_policy()
}

/// Whether [`pages_policy`] allows every script in the page.
#[must_use]
pub fn admits(html: &str) -> bool {
    let admitted = assets::admitted_scripts();
    let mut scripts = html
        .split("<script>")
        .skip(1)
        .filter_map(|rest| rest.split("</script>").next());
    scripts.all(|script| admitted.contains(&assets::hash(script)))
}

#[derive(Template)]
#[template(path = "store.html")]
struct ListTemplate<'a> {
    policy: String,
    styles: &'static [&'static str],
    scripts: &'static [&'static str],
    list: &'a List,
    rows: Vec<Row<'a>>,
    summary: String,
}

impl ListTemplate<'_> {
    /// The URL of another page of the same search.
    fn turned(&self, page: u64) -> String {
        let below = self.list.below.as_ref();
        let below = below.map_or_else(String::new, |below| format!("below={below}&"));
        format!("/?{below}{}&page={page}", self.list.filter.parameters())
    }
}

/// Percent-encodes text as a URL component.
fn encoded(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

#[derive(Template)]
#[template(path = "store_folder.html")]
struct DirectoryTemplate<'a> {
    policy: String,
    styles: &'static [&'static str],
    scripts: &'static [&'static str],
    folder: &'a Directory,
}

#[derive(Template)]
#[template(path = "store_other.html")]
struct OtherTemplate<'a> {
    policy: String,
    styles: &'static [&'static str],
    scripts: &'static [&'static str],
    other: &'a Other<'a>,
}

struct Row<'a> {
    entry: &'a ListEntry,
    badge: Badge,
    /// The rows of its children.
    below: Vec<Row<'a>>,
}

impl<'a> Row<'a> {
    fn new(entry: &'a ListEntry) -> Self {
        let none = Badge {
            class: "not-run",
            glyph: "–",
            text: "No verdict",
        };
        Self {
            entry,
            badge: (entry.system_error.map(error_badge))
                .or(entry.verdict.map(verdict_badge))
                .unwrap_or(none),
            below: entry
                .below
                .iter()
                .flat_map(|below| &below.entries)
                .map(Row::new)
                .collect(),
        }
    }
}

impl DirectoryEntry {
    /// Its size, formatted for display.
    fn size(&self) -> String {
        match self.length {
            None => String::new(),
            Some(bytes @ 0..1_000) => format!("{bytes} B"),
            Some(bytes @ 1_000..1_000_000) => format!("{} kB", quantity(bytes as f64 / 1e3)),
            Some(bytes) => format!("{} MB", quantity(bytes as f64 / 1e6)),
        }
    }
}
