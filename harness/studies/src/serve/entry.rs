//! Reads the summary of a run, comparison, campaign or hunt in the store.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::Deserialize;
use splitbrain_reports::comparison::{Comparison, Setting};
use splitbrain_reports::results::{RunResults, RunVerdict, SystemError};

use super::files::{NOT_FOUND, Store};
use crate::campaign::dashboard::{ListedBug, Summary};
use crate::campaign::directory::CampaignDirectory;
use crate::campaign::known_issues::date_of;
use crate::campaign::nightly::is_merged;
use crate::campaign::plan::Header;
use crate::campaign::signature;
use crate::hunt;
use crate::output::plural;
use crate::utc::Utc;

/// The plan of a nightly run. Unlike `campaign.json`, it exists before the first test finishes.
pub(super) const PLAN: &str = "plan.jsonl";

const UNFINISHED: &str = "It is still running, or was interrupted.";

/// The type of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Run,
    Comparison,
    Campaign,
    Hunt,
}

/// A run, comparison, campaign or hunt in the store.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Entry {
    pub(super) kind: Kind,
    pub(super) name: String,
    /// Its directory, relative to the store.
    pub(super) directory: PathBuf,
    /// The file name of its report, if it has one.
    pub(super) page: Option<String>,
    /// The start time, such as `20260131T030012Z`, the date of a nightly run, or else the modification time.
    pub(super) time: String,
    /// The system, node count and faults.
    pub(super) about: String,
    /// The tested read modes, separated by commas.
    pub(super) read_modes: String,
    /// `None` if the results are missing or unreadable.
    pub(super) verdict: Option<RunVerdict>,
    pub(super) system_error: Option<SystemError>,
    pub(super) reason: String,
    pub(super) signatures: Vec<String>,
    /// The bugs that it shows, and the path of the dashboard that describes them, relative to the store.
    pub(super) bugs: Vec<String>,
    pub(super) dashboard: Option<PathBuf>,
    /// The label of a nightly run that has no summary of its own.
    pub(super) night: Option<String>,
    /// What a campaign knows about other entries, until [`complete`] has added it to them.
    pub(super) summary: Option<Summary>,
    /// The path of the run that this one was shrunk from, as recorded at that time.
    pub(super) shrunk_from: Option<PathBuf>,
    /// Whether this summarizes all nightly runs of a campaign, whose tests are stored elsewhere.
    pub(super) is_multi_run_summary: bool,
    /// The searchable text, in lower case.
    words: String,
}

impl Entry {
    /// Whether the searchable text contains all of these lower-case words.
    pub(super) fn matches_query(&self, words: &[&str]) -> bool {
        words
            .iter()
            .all(|word| self.words.contains(word) || self.bugs.iter().any(|id| id.contains(word)))
    }

    /// Adds what the dashboard in `directory` says about this entry. Its own entry has all its bugs.
    fn add_summary(&mut self, directory: &Path, summary: &Summary, is_own: bool) {
        let Ok(within) = self.directory.strip_prefix(directory) else {
            return;
        };
        let is_listed =
            |night: &&String| self.directory.parent() == Some(directory) && **night <= summary.night;
        let night = self.night.as_ref().filter(is_listed);
        let shows = |bug: &&ListedBug| {
            is_own
                || night.is_some_and(|night| bug.nights.contains(night))
                || bug.run.as_deref() == Some(within)
        };
        let bugs = Vec::from_iter(summary.bugs.iter().filter(shows).map(|bug| bug.id.clone()));
        if night.is_none() && bugs.is_empty() {
            return;
        }
        if let Some((verdict, reason)) = night.and_then(|night| summary.verdict_of(night)) {
            (self.verdict, self.reason) = (Some(verdict), reason);
            self.about = summary.subjects.join(", ");
        }
        self.bugs.extend(bugs);
        self.dashboard = Some(directory.join(Path::new(&summary.page).file_name().unwrap_or_default()));
        self.words = words(self);
    }

    /// Whether the entry in `directory` belongs to this one: a run of a comparison or campaign, or a run that
    /// reproduces or shrinks this run.
    pub(super) fn owns(&self, directory: &Path) -> bool {
        let within = directory.strip_prefix(&self.directory);
        match self.kind {
            Kind::Run | Kind::Hunt => within.is_ok(),
            Kind::Comparison | Kind::Campaign => {
                !self.is_multi_run_summary
                    && within.is_ok_and(|within| within.starts_with("runs") || within.starts_with("bugs"))
            }
        }
    }
}

/// Reads the entry that `file` describes. `modified` is the fallback for its start time.
pub(super) fn read(store: &Store, file: &Path, kind: Kind, modified: SystemTime) -> Option<Entry> {
    let directory = file.parent()?;
    let within = directory.strip_prefix(store.path()).ok()?;
    // Read through the store, so that symlinks that point outside it are not followed.
    let text = |name: &str| store.text(&within.join(name)).map_err(|error| error.to_string());
    let name = file.file_name()?.to_string_lossy();
    let mut entry = match kind {
        Kind::Run => run(&text),
        Kind::Comparison => comparison(&name, &text),
        Kind::Campaign if name == PLAN => plan(&text),
        Kind::Campaign => campaign(&name, &text),
        Kind::Hunt => hunt(&name, &text),
    };
    within.clone_into(&mut entry.directory);
    if entry.time.is_empty() {
        entry.time = time_of(directory, modified);
    }
    entry.words = words(&entry);
    Some(entry)
}

/// Adds what the dashboards say about the other entries: the verdicts of nightly runs, and the IDs of bugs.
pub(super) fn complete(store: &Path, entries: &mut [Entry]) {
    for at in 0..entries.len() {
        let Some(summary) = entries[at].summary.take() else {
            continue;
        };
        let directory = entries[at].directory.clone();
        for (other, entry) in entries.iter_mut().enumerate() {
            entry.add_summary(&directory, &summary, other == at);
        }
    }
    for entry in entries
        .iter_mut()
        .filter(|it| it.night.is_some() && it.verdict.is_none())
    {
        let reason =
            match CampaignDirectory::open(&store.join(&entry.directory)).is_ok_and(|it| is_merged(&it)) {
                true => "It has finished. Its verdict is on the dashboard.",
                false => UNFINISHED,
            };
        reason.clone_into(&mut entry.reason);
    }
}

/// Reads a file in the entry's directory by name.
type ReadFile<'a> = dyn Fn(&str) -> Result<String, String> + 'a;

pub(super) fn blank(kind: Kind, name: String) -> Entry {
    Entry {
        kind,
        name,
        directory: PathBuf::new(),
        page: None,
        time: String::new(),
        about: String::new(),
        read_modes: String::new(),
        verdict: None,
        system_error: None,
        reason: String::new(),
        signatures: Vec::new(),
        bugs: Vec::new(),
        dashboard: None,
        night: None,
        summary: None,
        shrunk_from: None,
        is_multi_run_summary: false,
        words: String::new(),
    }
}

/// The fields of `test.json` that the list needs.
#[derive(Deserialize)]
struct TestConfig {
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

fn run(text: &ReadFile<'_>) -> Entry {
    let config = text("test.json")
        .and_then(|text| serde_json::from_str::<TestConfig>(&text).map_err(|error| error.to_string()));
    let config = match config {
        Ok(config) => config,
        Err(error) => {
            let mut entry = blank(Kind::Run, "unreadable".to_owned());
            entry.reason = format!("test.json: {error}");
            return entry;
        }
    };
    let subject = match &config.mutant {
        Some(mutant) => format!("{}/{mutant}", config.system),
        None => config.system,
    };
    let modes: Vec<&str> = config.read_modes.iter().map(|mode| mode.name.as_str()).collect();
    let mut entry = blank(Kind::Run, config.name);
    entry.shrunk_from = config.shrunk_from;
    let faults = match (&config.schedule_file, config.nemesis.is_empty()) {
        (Some(_), _) => "faults from a file".to_owned(),
        (None, true) => "no faults".to_owned(),
        (None, false) => config.nemesis.join(" + "),
    };
    let nodes = plural(config.nodes.len() as u64, "node");
    let mutant_note = if config.mutant.is_some() { " (mutant)" } else { "" };
    entry.about = format!("{subject}{mutant_note}, {nodes}, {faults}, seed {}", config.seed);
    entry.read_modes = modes.join(", ");
    entry.page = Some("report.html".to_owned());
    let results = match text("results.json") {
        Err(error) if error == NOT_FOUND => {
            UNFINISHED.clone_into(&mut entry.reason);
            return entry;
        }
        found => found.and_then(|text| RunResults::from_json(&text).map_err(|error| error.to_string())),
    };
    match results {
        Ok(results) => {
            (entry.verdict, entry.system_error) = (Some(results.verdict), results.error_of_system());
            let signatures = signature::of_results(&subject, &results);
            entry.signatures = signatures.into_iter().map(|signature| signature.id).collect();
            entry.reason = results.reason;
        }
        Err(error) => entry.reason = format!("results.json: {error}"),
    }
    entry
}

fn comparison(name: &str, text: &ReadFile<'_>) -> Entry {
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

fn campaign(name: &str, text: &ReadFile<'_>) -> Entry {
    match text(name)
        .and_then(|text| serde_json::from_str::<Summary>(&text).map_err(|error| error.to_string()))
    {
        Ok(found) => {
            let mut entry = blank(
                Kind::Campaign,
                match &found.part {
                    Some(part) => format!("{}, nightly run {}, only {part}", found.campaign, found.night),
                    None if found.file.is_some() => {
                        format!("{}, dashboard of all nightly runs", found.campaign)
                    }
                    None => format!("{}, nightly run {}", found.campaign, found.night),
                },
            );
            entry.summary = Some(found.clone());
            entry.is_multi_run_summary = found.file.is_some();
            entry.about = found.subjects.join(", ");
            entry.read_modes = found.read_modes.join(", ");
            // The page must be in the same directory, so a name that contains a slash is ignored.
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

fn hunt(name: &str, text: &ReadFile<'_>) -> Entry {
    match text(name).and_then(|text| hunt::Listed::parse(&text).map_err(|error| error.to_string())) {
        Ok(listed) => {
            // A hunt with a finding shares its directory with that run.
            let found = run(text);
            Entry {
                about: listed.tried,
                page: Some(hunt::PAGE.to_owned()),
                verdict: Some(listed.verdict),
                system_error: found
                    .system_error
                    .filter(|_| listed.verdict == RunVerdict::HarnessError),
                reason: listed.reason,
                read_modes: found.read_modes,
                signatures: found.signatures,
                ..blank(Kind::Hunt, listed.subject)
            }
        }
        Err(error) => unreadable(Kind::Hunt, name, &error),
    }
}

/// The entry of a nightly run without a page of its own. [`complete`] adds its state.
fn plan(text: &ReadFile<'_>) -> Entry {
    let header = text(PLAN).and_then(|text| {
        let first = text.lines().next().unwrap_or_default();
        serde_json::from_str::<Header>(first).map_err(|error| error.to_string())
    });
    match header {
        Ok(header) => {
            let name = format!("{}, nightly run {}", header.campaign, header.night);
            let mut entry = blank(Kind::Campaign, name);
            entry.about = format!("{} planned", plural(header.units as u64, "test"));
            // A copy of the directory has another modification time.
            entry.time = date_of(&header.night).replace('-', "");
            entry.night = Some(header.night);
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

/// The start time from a directory name such as `20260131T030012Z-17`, or else the modification time.
fn time_of(directory: &Path, modified: SystemTime) -> String {
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    let start = name.split('-').next().unwrap_or_default();
    let is_time = start.len() == 16
        && start.ends_with('Z')
        && start
            .bytes()
            .all(|byte| byte.is_ascii_digit() || byte == b'T' || byte == b'Z');
    if is_time {
        return start.to_owned();
    }
    let since = modified
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs());
    Utc::from_unix(since).compact()
}

fn words(entry: &Entry) -> String {
    let kind = kind_name(entry.kind);
    let verdict = entry.verdict.map_or("no verdict", verdict_name);
    let directory = entry.directory.to_string_lossy();
    let parts = [
        kind,
        verdict,
        &entry.name,
        &entry.about,
        &entry.read_modes,
        &entry.reason,
        &entry.time,
        &directory,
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

pub(super) fn verdict_name(verdict: RunVerdict) -> &'static str {
    match verdict {
        RunVerdict::Pass => "pass",
        RunVerdict::Unknown => "unknown",
        RunVerdict::HarnessError => "harness-error",
        RunVerdict::Violation => "violation",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dashboard_gives_its_nights_their_verdicts_and_its_bugs_their_runs() {
        let summary = serde_json::json!({
            "splitbrain": "", "campaign": "c", "night": "2026-01-02", "started": "", "verdict": "pass", "reason": "",
            "page": "campaign.html", "subjects": [], "read-modes": [], "signatures": [],
            "verdicts": {"2026-01-01": ["violation", "why"], "2026-01-02": ["pass", ""]},
            "bugs": [{"id": "0a1b2c3d", "nights": ["2026-01-01"], "run": "2026-01-01/bugs/run"}],
        });
        let at = |kind, path: &str| Entry {
            directory: Path::new("c").join(path),
            ..blank(kind, String::new())
        };
        let night = |label: &str| Entry {
            night: Some(label.to_owned()),
            ..at(Kind::Campaign, label)
        };
        let mut entries = [
            Entry {
                summary: serde_json::from_value(summary).unwrap(),
                ..at(Kind::Campaign, "")
            },
            night("2026-01-01"),
            night("2026-01-02"),
            night("2026-01-03"),
            at(Kind::Run, "2026-01-01/bugs/run"),
        ];
        complete(Path::new("/nonexistent"), &mut entries);
        let [dashboard, first, second, third, run] = &entries;
        assert_eq!(
            [first, second].map(|it| it.verdict),
            [Some(RunVerdict::Violation), Some(RunVerdict::Pass)]
        );
        assert_eq!([&*second.reason, &*third.reason], ["", UNFINISHED]);
        assert_eq!(
            entries.each_ref().map(|it| it.matches_query(&["0a1b2c3d"])),
            [true, true, false, false, true]
        );
        assert!(dashboard.owns(&dashboard.directory.join("runs/a")) && first.owns(&run.directory));
    }
}
