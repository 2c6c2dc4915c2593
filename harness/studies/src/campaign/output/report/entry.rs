//! A bug as the reports present it.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use serde::Serialize;
use splitbrain_reports::build::Build;
use splitbrain_reports::results::{RunVerdict, SystemError};

use super::Directories;
use crate::bugs::{FailureRate, Faults, Replay, choose_bug, stored_results};
use crate::campaign::tracking::known_issues::KnownIssue;
use crate::campaign::tracking::{Bug, Ledger, State, StoredRun};
use crate::output::plural;
use crate::rerun::{self, quoted};

/// An element of `bugs` in the JSON output.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Entry {
    pub(crate) id: String,
    /// The other IDs that name it.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    other_ids: BTreeSet<String>,
    pub(crate) state: State,
    /// Whether this nightly run showed it.
    pub(crate) seen: bool,
    pub(crate) system: String,
    /// The targets that have shown it, or their replacements.
    pub(super) targets: Vec<String>,
    /// Whether its system has several, so that the text must name them.
    #[serde(skip)]
    pub(super) names_targets: bool,
    /// Its symptom.
    pub(crate) title: String,
    /// The other symptoms that count as the same bug.
    variants: Vec<String>,
    /// The finding of its example, or else of its first run.
    pub(crate) summary: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
    pub(crate) faults: Faults,
    /// Whether a smaller test has confirmed them. Otherwise they are suspects.
    pub(crate) shrunk: bool,
    pub(crate) first_seen: String,
    pub(crate) last_seen: String,
    pub(crate) first_bad_build: Build,
    pub(crate) last_good_build: Option<Build>,
    /// Whether the campaign has tested another build of it before.
    #[serde(skip)]
    has_earlier_build: bool,
    pub(crate) runs: u64,
    pub(crate) failure_rate: FailureRate,
    pub(crate) clean_replays: usize,
    /// The planned runs since it last occurred that could have shown it.
    clean_runs: u32,
    pub(crate) replays_needed: u32,
    /// The evidence for its state, in a sentence.
    pub(crate) status: String,
    /// The directory of its example, if that is stored here.
    pub(crate) run: Option<PathBuf>,
    /// The text that selects it among the bugs of that run.
    #[serde(skip)]
    selector: String,
    /// Its place in the report of that run.
    #[serde(skip)]
    pub(crate) anchor: Option<String>,
    /// Whether it is one of the rules of a workload, of which a run can violate several.
    #[serde(skip)]
    is_rule: bool,
    /// The command that runs its reproducer without that directory.
    #[serde(skip)]
    command: Option<String>,
    pub(crate) reproduce: Option<String>,
    pub(crate) bisect: Option<String>,
    pub(crate) acknowledged: Option<KnownIssue>,
    /// The units of this nightly run that showed it.
    pub(crate) units: Vec<String>,
    /// Whether it appeared, returned or spread after the baseline.
    #[serde(skip)]
    pub(crate) is_news: bool,
    #[serde(skip)]
    pub(crate) is_newly_fixed: bool,
    /// Whether this nightly run showed it, or tested a build that has it.
    #[serde(skip)]
    pub(crate) is_present: bool,
    /// Whether it is open, and this nightly run should have shown that it is present or fixed, but did neither.
    #[serde(skip)]
    pub(crate) is_undecided: bool,
    /// Whether it spread or regressed in this nightly run, although its known issue needs no renewal afterward.
    #[serde(skip)]
    pub(crate) has_spread: bool,
    /// Whether its known issue has expired or needs a renewal, which makes it count as new.
    #[serde(skip)]
    pub(crate) has_expired: bool,
    /// The verdict of a run that shows it.
    #[serde(skip)]
    pub(crate) verdict: RunVerdict,
    #[serde(skip)]
    pub(super) system_error: Option<SystemError>,
}

impl Entry {
    pub(super) fn new(
        (ledger, bug): (&Ledger, &Bug),
        night: &str,
        baseline: Option<&str>,
        directories: &Directories,
    ) -> Self {
        let run = bug.example.as_ref().and_then(|it| locate(it, directories));
        // Reports quote the example that their commands and links name, which may be a smaller run than the first.
        let results = run.as_deref().and_then(stored_results);
        let example = results
            .as_ref()
            .and_then(|it| choose_bug(it, Some(&bug.selector)).ok());
        let summary = example.map_or_else(|| bug.summary.clone(), |it| it.summary);
        let mut entry = Self {
            id: bug.id.clone(),
            other_ids: bug.other_ids.clone(),
            state: bug.state,
            seen: bug.tonight.runs > 0 || bug.tonight.replays.iter().any(|it| it.2 == Replay::Failed),
            system: bug.system.clone(),
            targets: ledger.targets_of(bug),
            names_targets: ledger.has_several_targets(&bug.system),
            has_earlier_build: ledger.has_earlier_build(bug),
            title: bug.identity.title(),
            variants: (bug.identity.variants.iter().map(ToString::to_string))
                .chain(bug.identities().skip(1).map(|it| it.title()))
                .collect(),
            anchor: results.and_then(|results| results.anchor_of(&summary)),
            summary,
            notes: bug.notes.clone(),
            faults: bug.faults.clone(),
            shrunk: bug.is_shrunk,
            first_seen: bug.first_seen.clone(),
            last_seen: bug.last_seen.clone(),
            first_bad_build: bug.first_bad_build.clone(),
            last_good_build: bug.last_good_build.clone(),
            runs: bug.runs,
            failure_rate: bug.reproducers.first().map(|it| it.rate).unwrap_or_default(),
            clean_replays: bug.clean_counts().0,
            clean_runs: bug.clean_counts().1,
            replays_needed: bug.replays_needed(),
            status: status(bug),
            run: None,
            command: bug.reproducers.iter().find_map(|it| it.command_line()),
            selector: bug.selector.clone(),
            is_rule: bug.identity.symptom.rule_name().is_some(),
            reproduce: None,
            bisect: None,
            acknowledged: None,
            units: bug.tonight.units.iter().cloned().collect(),
            is_news: bug.is_open() && baseline.map_or(bug.changed == night, |it| bug.changed.as_str() > it),
            is_newly_fixed: !bug.is_open() && bug.fixed_on.as_deref() == Some(night),
            is_present: bug.tonight.is_present(),
            is_undecided: false,
            has_spread: bug.worsened.is_none()
                && (bug.state == State::Regressed || !bug.tonight.spread.is_empty()),
            has_expired: false,
            verdict: bug.identity.symptom.verdict(),
            system_error: bug.identity.symptom.system_error(),
        };
        entry.set_run(run);
        entry
    }

    /// Sets the directory of its example, and the commands that name it.
    pub(crate) fn set_run(&mut self, run: Option<PathBuf>) {
        let path = run.as_ref().map(|it| it.display().to_string());
        let repro = |run| match self.is_rule {
            true => format!("{} --bug {}", rerun::repro(run), quoted(&self.selector)),
            false => rerun::repro(run),
        };
        self.reproduce = path.as_deref().map(repro).or(self.command.clone());
        let is_wanted = self.state < State::Open && self.first_bad_build != Build::default();
        self.bisect = path.filter(|_| is_wanted && self.has_earlier_build).map(|run| {
            let [good, bad] =
                match [self.last_good_build.as_ref(), Some(&self.first_bad_build)].map(|it| revision(it?)) {
                    [Some(good), Some(bad)] if good == bad => ["GOOD", "BAD"].map(str::to_owned),
                    [good, bad] => [
                        good.map_or("GOOD".to_owned(), quoted),
                        bad.map_or("BAD".to_owned(), quoted),
                    ],
                };
            let (program, run) = (rerun::program(), quoted(&run));
            format!(
                "{program} bisect {run} --good {good} --bad {bad} --bug {} --build BUILD_COMMAND",
                quoted(&self.selector)
            )
        });
        self.run = run;
    }

    pub(crate) fn is_open(&self) -> bool {
        self.state <= State::Open
    }

    /// Whether it is open, but neither shown on this build nor shown to be fixed.
    pub(crate) fn is_unseen(&self) -> bool {
        self.state == State::Open && !self.is_present
    }

    /// New and regressed bugs come first, then the open, the acknowledged, the newly fixed and the unseen ones.
    pub(super) fn rank(&self) -> (bool, bool, bool, State) {
        let is_news = self.is_news && self.acknowledged.is_none();
        (
            !is_news,
            self.is_unseen(),
            self.acknowledged.is_some() || !self.is_open(),
            self.state,
        )
    }

    pub(super) fn state_name(&self) -> &'static str {
        match self.state {
            State::New => "new",
            State::Regressed => "regressed",
            State::Open => "open",
            State::Fixed => "fixed",
            State::Closed => "closed",
        }
    }

    /// The system, the symptom and the faults.
    pub(crate) fn headline(&self) -> String {
        let faults = Vec::from_iter(self.faults.iter().map(String::as_str));
        match faults.is_empty() {
            true => format!("{}, without faults: {}", self.system, self.title),
            false => format!("{}, with {}: {}", self.system, faults.join(", "), self.title),
        }
    }

    /// Its first bad build, its status and its known issue.
    pub(crate) fn details(&self) -> String {
        let mut text = match self.first_bad_build == Build::default() {
            true => format!("First seen on {}. {}", self.first_seen, self.status),
            false => format!("First bad build: {}. {}", self.first_bad_build, self.status),
        };
        if self.bisect.is_some() && self.last_good_build.is_none() {
            text += " No earlier build had enough clean runs to count as good.";
        }
        if self.bisect.is_some() && revision(&self.first_bad_build).is_none() {
            text += " To get commits in the `bisect` command, pass --build COMMIT every night.";
        }
        if self.names_targets && !self.targets.is_empty() {
            text += &format!(" It is tracked on: {}.", self.targets.join("; "));
        }
        if self.is_open() && !self.variants.is_empty() {
            text += &format!(" It also shows as: {}.", self.variants.join("; "));
        }
        if self.is_open() && !self.shrunk && !self.faults.is_empty() {
            text += " It has not been shrunk, so its faults are only suspects.";
        }
        for sentence in self.notes.iter().filter(|_| self.is_open()) {
            text += &format!(" Note: {sentence}");
        }
        text.extend(
            self.acknowledged
                .iter()
                .map(|it| format!(" Known issue: {}", it.link)),
        );
        text
    }
}

fn locate(run: &StoredRun, directories: &Directories) -> Option<PathBuf> {
    // A run is within the directory of its night, whatever the database says.
    let is_inside = run.path.components().all(|it| matches!(it, Component::Normal(_)));
    let mut paths = directories
        .get(&run.night)
        .filter(|_| is_inside)?
        .iter()
        .map(|it| it.join(&run.path));
    paths.find(|path| Path::is_file(&path.join("test.json")))
}

/// The Git revision of a build: its label, or a commit ID or the only word in its version.
fn revision(build: &Build) -> Option<&str> {
    let version = build.version.as_deref().unwrap_or_default();
    let words = version.split(|c: char| !c.is_ascii_alphanumeric());
    let is_commit =
        |word: &&str| (7..=40).contains(&word.len()) && word.bytes().all(|it| it.is_ascii_hexdigit());
    // A date or a build number has only digits.
    let bare = words
        .clone()
        .filter(is_commit)
        .find(|word| word.contains(|c: char| c.is_ascii_alphabetic()));
    let described = words.filter_map(|word| word.strip_prefix('g')).find(is_commit);
    let tag = Some(version).filter(|it| it.split_whitespace().count() == 1);
    build.label.as_deref().or(described).or(bare).or(tag)
}

fn status(bug: &Bug) -> String {
    let (tonight, clean) = (&bug.tonight, bug.clean_counts());
    let clean = match clean {
        (replays, 0) => plural(replays as u64, "clean replay"),
        (replays, runs) => format!(
            "{} and {}",
            plural(replays as u64, "clean replay"),
            plural(runs.into(), "other clean run")
        ),
    };
    let rate = bug.reproducers.first().map(|it| it.rate).filter(|it| it.runs > 0);
    let rate = rate.map_or_else(
        || "its failure rate is not measured".to_owned(),
        |it| {
            format!(
                "its reproducer failed in {} of {}",
                it.failed,
                plural(it.runs.into(), "run")
            )
        },
    );
    match (bug.state, &tonight.problem) {
        (State::Fixed, _) if bug.has_lost_target() => {
            format!(
                "A target that showed it is no longer tested, and it has {clean} on the others; {rate} before."
            )
        }
        (State::Fixed, _) if bug.is_failed_start => "The cluster has started again.".to_owned(),
        (State::Fixed, _) => format!("Fixed after {clean}; {rate} before."),
        (State::Closed, _) if bug.is_quiet() => {
            format!(
                "Closed because it could not be replayed, and was not seen after {}.",
                bug.last_seen
            )
        }
        (State::Closed, _) => format!("Closed with `campaign close`; last seen on {}.", bug.last_seen),
        _ if bug.is_failed_start && tonight.runs > 0 => "The cluster failed to start.".to_owned(),
        _ if !tonight.is_present() && !tonight.unstarted_targets.is_empty() => {
            format!(
                "Last seen on {}, and not tested, because the cluster does not start.",
                bug.last_seen
            )
        }
        _ if !tonight.spread.is_empty() => {
            let places = Vec::from_iter(tonight.spread.iter().map(String::as_str));
            format!("It has spread to: {}.", places.join("; "))
        }
        _ if !tonight.doubts.is_empty() => {
            let doubts = Vec::from_iter(tonight.doubts.iter().map(String::as_str));
            format!(
                "Its symptom recurred, but that may be another defect: {}.",
                doubts.join(", and ")
            )
        }
        _ if tonight.runs > 0 => format!(
            "Seen in {} of this nightly run; {rate}.",
            plural(tonight.runs, "run")
        ),
        (_, Some(problem)) if !tonight.is_conclusive() => format!(
            "Its replays were inconclusive: {}.",
            problem.trim_end_matches('.')
        ),
        _ if tonight.is_present() => {
            format!("Not seen in this nightly run, but this build has shown it; {rate}.")
        }
        _ if !tonight.replays.is_empty() || bug.clean_counts().1 > 0 => format!(
            "Last seen on {}. It has {clean} since, but a fix needs about {} replays, because {rate}. Later nightly runs add more.",
            bug.last_seen,
            bug.replays_needed()
        ),
        _ => format!(
            "Last seen on {}, and not replayed: that needs a plan with its system, the database, and enough budget.",
            bug.last_seen
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_is_read_from_the_version() {
        for (version, expected) in [
            ("1.4.0-7-g1234567", Some("1234567")),
            (
                "etcd Version: 3.5.1\nbuilt 20260131\nGit SHA: e8732fb5f",
                Some("e8732fb5f"),
            ),
            ("v1.4.0", Some("v1.4.0")),
            ("store 1.4.0", None),
        ] {
            let mut build = Build::default();
            build.version = Some(version.to_owned());
            assert_eq!(revision(&build), expected);
        }
    }
}
