//! What a run, a comparison or a campaign in the store says of itself.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::Deserialize;
use splitbrain_reports::comparison::{Comparison, Setting};
use splitbrain_reports::results::{RunResults, RunVerdict};

use super::files::{NOTHING, Store};
use crate::campaign::dashboard::Summary;
use crate::campaign::plan::Header;
use crate::campaign::signature;
use crate::hunt;
use crate::output::plural;
use crate::utc::Utc;

/// What is run on a campaign's night: there from the first run on, unlike `campaign.json`.
pub(super) const PLAN: &str = "plan.jsonl";

/// What something is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Run,
    Comparison,
    Campaign,
    Hunt,
}

/// Something in the store.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Entry {
    pub(super) kind: Kind,
    pub(super) name: String,
    /// Its folder, from the store.
    pub(super) folder: PathBuf,
    /// The page in it; none if there is none.
    pub(super) page: Option<String>,
    /// When it began, `20260131T030012Z`, or else was written.
    pub(super) time: String,
    /// What was tested, on how many nodes, under which faults.
    pub(super) about: String,
    /// In which read modes.
    pub(super) read_modes: String,
    /// None if it says none.
    pub(super) verdict: Option<RunVerdict>,
    pub(super) reason: String,
    pub(super) signatures: Vec<String>,
    /// The run that it was made from by making it smaller, as it was told then.
    pub(super) shrunk_from: Option<PathBuf>,
    /// Whether it is all nights of a campaign, whose runs lie elsewhere.
    pub(super) is_of_nights: bool,
    /// All that a search looks at, in lower case.
    words: String,
}

impl Entry {
    /// Whether all these words, in lower case, are said of it.
    pub(super) fn fits(&self, words: &[&str]) -> bool {
        words.iter().all(|word| self.words.contains(word))
    }

    /// Whether what is in a folder below its own belongs to it: the runs of a comparison or a campaign; or by which a run was
    /// repeated or made smaller.
    pub(super) fn owns(&self, folder: &Path) -> bool {
        let within = folder.strip_prefix(&self.folder);
        match self.kind {
            Kind::Run | Kind::Hunt => within.is_ok(),
            Kind::Comparison | Kind::Campaign => {
                !self.is_of_nights && within.is_ok_and(|within| within.starts_with("runs"))
            }
        }
    }
}

/// What a file in the store tells of; it was changed at this time.
pub(super) fn read(store: &Store, file: &Path, kind: Kind, changed: SystemTime) -> Option<Entry> {
    let folder = file.parent()?;
    let within = folder.strip_prefix(store.path()).ok()?;
    // By the store: what is a link to elsewhere is not read here either.
    let text = |name: &str| store.text(&within.join(name)).map_err(|error| error.to_string());
    let name = file.file_name()?.to_string_lossy();
    let mut entry = match kind {
        Kind::Run => run(&text),
        Kind::Comparison => comparison(&name, &text),
        Kind::Campaign if name == PLAN => plan(&text),
        Kind::Campaign => campaign(&name, &text),
        Kind::Hunt => hunt(&name, &text),
    };
    within.clone_into(&mut entry.folder);
    if entry.time.is_empty() {
        entry.time = time_of(folder, changed);
    }
    entry.words = words(&entry);
    Some(entry)
}

/// Reads a file beside the one that said what it is.
type Text<'a> = dyn Fn(&str) -> Result<String, String> + 'a;

pub(super) fn blank(kind: Kind, name: String) -> Entry {
    Entry {
        kind,
        name,
        folder: PathBuf::new(),
        page: None,
        time: String::new(),
        about: String::new(),
        read_modes: String::new(),
        verdict: None,
        reason: String::new(),
        signatures: Vec::new(),
        shrunk_from: None,
        is_of_nights: false,
        words: String::new(),
    }
}

/// What `test.json` says that a list needs.
#[derive(Deserialize)]
struct Configured {
    name: String,
    system: String,
    mutant: Option<String>,
    nodes: Vec<String>,
    nemesis: Vec<String>,
    schedule_file: Option<PathBuf>,
    read_modes: Vec<Mode>,
    seed: u64,
    shrunk_from: Option<PathBuf>,
}

#[derive(Deserialize)]
struct Mode {
    name: String,
}

fn run(text: &Text<'_>) -> Entry {
    let configured = text("test.json")
        .and_then(|text| serde_json::from_str::<Configured>(&text).map_err(|error| error.to_string()));
    let configured = match configured {
        Ok(configured) => configured,
        Err(error) => {
            let mut entry = blank(Kind::Run, "unreadable".to_owned());
            entry.reason = format!("test.json: {error}");
            return entry;
        }
    };
    let subject = match &configured.mutant {
        Some(mutant) => format!("{}/{mutant}", configured.system),
        None => configured.system,
    };
    let modes: Vec<&str> = configured
        .read_modes
        .iter()
        .map(|mode| mode.name.as_str())
        .collect();
    let mut entry = blank(Kind::Run, configured.name);
    entry.shrunk_from = configured.shrunk_from;
    let faults = match (&configured.schedule_file, configured.nemesis.is_empty()) {
        (Some(_), _) => "faults from a file".to_owned(),
        (None, true) => "no faults".to_owned(),
        (None, false) => configured.nemesis.join(" + "),
    };
    let nodes = plural(configured.nodes.len() as u64, "node");
    let planted = if configured.mutant.is_some() {
        " (mutant)"
    } else {
        ""
    };
    entry.about = format!("{subject}{planted}, {nodes}, {faults}, seed {}", configured.seed);
    entry.read_modes = modes.join(", ");
    entry.page = Some("report.html".to_owned());
    let results = match text("results.json") {
        Err(error) if error == NOTHING => {
            entry.reason = "It is still running, or was interrupted.".to_owned();
            return entry;
        }
        found => found.and_then(|text| RunResults::from_json(&text).map_err(|error| error.to_string())),
    };
    match results {
        Ok(results) => {
            entry.verdict = Some(results.verdict);
            let signatures = signature::of_results(&subject, &results);
            entry.signatures = signatures.into_iter().map(|signature| signature.id).collect();
            entry.reason = results.reason;
        }
        Err(error) => entry.reason = format!("results.json: {error}"),
    }
    entry
}

fn comparison(name: &str, text: &Text<'_>) -> Entry {
    match text(name).and_then(|text| Comparison::from_json(&text).map_err(|error| error.to_string())) {
        Ok(found) => {
            let mut entry = blank(Kind::Comparison, found.name);
            let labels: Vec<String> = found
                .contestants
                .into_iter()
                .map(|contestant| match contestant.mutant {
                    Some(mutant) => format!("{} with {mutant}", contestant.label),
                    None => contestant.label,
                })
                .collect();
            let rows = found.settings.iter().flat_map(|setting| &setting.rows);
            let modes: std::collections::BTreeSet<&str> = rows.map(|row| row.read_mode.as_str()).collect();
            let modes: Vec<&str> = modes.into_iter().collect();
            entry.read_modes = modes.join(", ");
            let nodes: Vec<String> = found.settings.iter().map(Setting::describe).collect();
            let mut settings = found.configuration.iter();
            let faults = settings.find(|(name, _)| name == "nemesis");
            entry.about = format!(
                "{}, {}, {}, seed {}",
                labels.join(" against "),
                nodes.join(" · "),
                faults.map_or("unknown faults", |(_, faults)| faults),
                found.seed
            );
            entry.page = Some("comparison.html".to_owned());
            entry.verdict = Some(found.verdict);
            entry.reason = found.reason;
            entry
        }
        Err(error) => unreadable(Kind::Comparison, name, &error),
    }
}

fn campaign(name: &str, text: &Text<'_>) -> Entry {
    match text(name)
        .and_then(|text| serde_json::from_str::<Summary>(&text).map_err(|error| error.to_string()))
    {
        Ok(found) => {
            let mut entry = blank(
                Kind::Campaign,
                match &found.part {
                    Some(part) => format!("{}, nightly run {}, only {part}", found.campaign, found.night),
                    None => format!("{}, nightly run {}", found.campaign, found.night),
                },
            );
            entry.is_of_nights = found.file.is_some();
            entry.about = found.subjects.join(", ");
            entry.read_modes = found.read_modes.join(", ");
            // The page lies beside it: a name that leads elsewhere is none.
            entry.page = Some(found.page).filter(|page| !page.contains('/'));
            entry.time = found.started;
            entry.verdict = Some(found.verdict);
            entry.reason = found.reason;
            entry.signatures = found.signatures;
            entry
        }
        Err(error) => unreadable(Kind::Campaign, name, &error),
    }
}

fn hunt(name: &str, text: &Text<'_>) -> Entry {
    match text(name).and_then(|text| hunt::Listed::parse(&text).map_err(|error| error.to_string())) {
        Ok(listed) => Entry {
            about: listed.tried,
            page: Some(hunt::PAGE.to_owned()),
            verdict: Some(listed.verdict),
            reason: listed.reason,
            ..blank(Kind::Hunt, listed.subject)
        },
        Err(error) => unreadable(Kind::Hunt, name, &error),
    }
}

/// A campaign that goes on, or was cut short.
fn plan(text: &Text<'_>) -> Entry {
    let header = text(PLAN).and_then(|text| {
        let first = text.lines().next().unwrap_or_default();
        serde_json::from_str::<Header>(first).map_err(|error| error.to_string())
    });
    match header {
        Ok(header) => {
            let name = format!("{}, nightly run {}", header.campaign, header.night);
            let mut entry = blank(Kind::Campaign, name);
            entry.about = format!("{} planned", plural(header.units as u64, "run"));
            entry.reason = "It is still running, or was interrupted.".to_owned();
            entry
        }
        Err(error) => unreadable(Kind::Campaign, PLAN, &error),
    }
}

fn unreadable(kind: Kind, name: &str, error: &str) -> Entry {
    let mut entry = blank(kind, "unreadable".to_owned());
    entry.reason = format!("{name}: {error}");
    entry
}

/// When something began, by the name of its folder, `20260131T030012Z-17`; else when it was written.
fn time_of(folder: &Path, changed: SystemTime) -> String {
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let start = name.split('-').next().unwrap_or_default();
    let is_time = start.len() == 16
        && start.ends_with('Z')
        && start
            .bytes()
            .all(|byte| byte.is_ascii_digit() || byte == b'T' || byte == b'Z');
    if is_time {
        return start.to_owned();
    }
    let since = changed
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs());
    Utc::from_unix(since).compact()
}

fn words(entry: &Entry) -> String {
    let kind = kind_name(entry.kind);
    let verdict = entry.verdict.map_or("no verdict", verdict_name);
    let folder = entry.folder.to_string_lossy();
    let parts = [
        kind,
        verdict,
        &entry.name,
        &entry.about,
        &entry.read_modes,
        &entry.reason,
        &entry.time,
        &folder,
    ];
    format!("{}\n{}", parts.join("\n"), entry.signatures.join("\n")).to_lowercase()
}

pub(super) fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Run => "run",
        Kind::Comparison => "comparison",
        Kind::Campaign => "campaign",
        Kind::Hunt => "hunt",
    }
}

fn verdict_name(verdict: RunVerdict) -> &'static str {
    match verdict {
        RunVerdict::Pass => "pass",
        RunVerdict::Unknown => "unknown",
        RunVerdict::HarnessError => "harness-error",
        RunVerdict::Violation => "violation",
    }
}
