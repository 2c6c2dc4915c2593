//! The report of a nightly run: its builds, its bugs and its results, and the gate that they decide.

mod activity;
mod entry;
mod gate;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::Serialize;
use splitbrain_reports::assessment::Limit;
use splitbrain_reports::build::Build;
use splitbrain_reports::results::RunVerdict;

pub(crate) use self::activity::Activity;
pub(crate) use self::entry::Entry;
use crate::campaign::execution::builds::Builds;
use crate::campaign::output::formats::title;
use crate::campaign::output::summary::Findings;
use crate::campaign::planning::partition::Partition;
use crate::campaign::storage::database::Nights;
use crate::campaign::storage::directory::CampaignDirectory;
use crate::campaign::storage::event::Event;
use crate::campaign::storage::results::Night;
use crate::campaign::storage::setup::Setup;
use crate::campaign::tracking::known_issues::KnownIssues;
use crate::campaign::tracking::known_issues::date_of;
use crate::campaign::tracking::signature_history::Sighting;
use crate::campaign::tracking::{Bug, Ledger, State};
use crate::failure::Result;

/// Everything that is reported about a nightly run, in any format.
#[derive(Clone, Debug)]
pub struct Report {
    pub(crate) findings: Findings,
    pub(crate) builds: Builds,
    /// The most important first.
    pub(crate) bugs: Vec<Entry>,
    /// Whether earlier nightly runs are known. Otherwise nothing can be called new.
    pub(crate) has_history: bool,
    /// Why a later nightly run is missing. This one must then not look current.
    pub(crate) unfinished: Option<String>,
    /// The verdict that the bugs alone give each nightly run, the oldest first.
    pub(crate) bug_verdicts: Vec<RunVerdict>,
    /// The nightly runs that showed each bug, by its ID.
    pub(crate) bug_dates: BTreeMap<String, BTreeSet<String>>,
    /// The unconfirmed findings of runs that are not units.
    pub(crate) unconfirmed: Vec<String>,
    /// The units that a shard should have run, and did not even skip for lack of time.
    lost_units: u64,
    /// The optional hunts among them, which no tally counts.
    lost_optional_units: u64,
    /// The comparisons and the runs of the recent nightly runs.
    pub(crate) activity: Activity,
    /// The IDs of the units that lack evidence, although they have the verdict of their findings. Each has its gap.
    incomplete_units: BTreeMap<String, String>,
    /// The failures of the harness or the host in units that also have findings.
    pub(crate) errors: Vec<String>,
    /// What needs attention in the file of known issues or in the regression tests.
    pub(crate) notes: Vec<String>,
    /// What the runs did not test, each with its system.
    pub(crate) limits: BTreeSet<String>,
}

/// Which nightly run of a database to report on.
#[derive(Clone, Copy, Debug, Default)]
pub struct Selection<'a> {
    /// The campaign, if there are several.
    pub campaign: Option<&'a str>,
    /// The nightly run, if it is not the latest.
    pub night: Option<&'a str>,
    /// The nightly run after which a bug counts as new, if it is not the previous one.
    pub baseline: Option<&'a str>,
}

/// For each nightly run, the directories that hold its runs.
pub(crate) type Directories = BTreeMap<String, Vec<PathBuf>>;

impl From<Findings> for Report {
    /// A report without builds and bugs.
    fn from(findings: Findings) -> Self {
        Self {
            has_history: findings.new.is_some(),
            findings,
            builds: Builds::default(),
            bugs: Vec::new(),
            unfinished: None,
            bug_verdicts: Vec::new(),
            bug_dates: BTreeMap::new(),
            unconfirmed: Vec::new(),
            lost_units: 0,
            lost_optional_units: 0,
            activity: Activity::default(),
            incomplete_units: BTreeMap::new(),
            errors: Vec::new(),
            notes: Vec::new(),
            limits: BTreeSet::new(),
        }
    }
}

impl Report {
    /// The report of one shard of a nightly run's directory.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn of_directory(
        directory: &CampaignDirectory,
        partition: Partition,
        known: &KnownIssues,
    ) -> Result<Self> {
        let (night, events) = (Night::of_folder(directory)?, Event::all(directory)?);
        let before = Setup::read(directory)?.ledger;
        let (has_history, mut ledger) = (before.is_some(), before.unwrap_or_default());
        ledger.add(&night, &events);
        let night = night.part(partition);
        if partition != Partition::WHOLE {
            // The directory may be shared with other shards.
            let mut places = 0..;
            ledger.bugs.retain(|bug| {
                let is_replayed_here = places.next().is_some_and(|place| partition.has(place));
                let is_found_here = night
                    .plan
                    .units
                    .iter()
                    .any(|unit| bug.tonight.units.contains(&unit.id));
                is_found_here
                    || is_replayed_here && bug.tonight.units.is_empty()
                    || bug.tonight.runs > 0 && bug.tonight.units.is_empty()
            });
        }
        let directories =
            Directories::from([(night.plan.header.night.clone(), vec![directory.path().to_owned()])]);
        let mut report = Self::from(Findings::of_night(night, Some(directory.path())));
        report.has_history = has_history;
        report
            .activity
            .add(&report.findings.night.plan, &events, &report.findings.folders);
        report.add_bugs((&ledger, &events), &directories, known, None);
        Ok(report)
    }

    /// The report of a nightly run in a database.
    ///
    /// # Errors
    /// If the database cannot be read, or lacks what is selected.
    pub fn of_database(path: &Path, selection: Selection<'_>, known: &KnownIssues) -> Result<Self> {
        let file = Nights::open(path)?;
        let nights = file.of_campaign(selection.campaign)?;
        Self::of_nights(
            &file,
            path.parent().unwrap_or(Path::new("")),
            &nights,
            selection,
            known,
        )
    }

    /// The same for nights that have been read from the database in the directory `here`.
    pub(crate) fn of_nights(
        file: &Nights,
        here: &Path,
        nights: &[Night],
        selection: Selection<'_>,
        known: &KnownIssues,
    ) -> Result<Self> {
        let mut findings = Findings::among(nights, selection.night, selection.baseline)?;
        let header = &findings.night.plan.header;
        let (mut ledger, mut events, mut directories) = (Ledger::default(), Vec::new(), Directories::new());
        let (mut bug_verdicts, mut activity) = (Vec::new(), Activity::default());
        let mut bug_dates = BTreeMap::<_, BTreeSet<_>>::new();
        for night in nights.iter().filter(|it| it.plan.header.night <= header.night) {
            let name = &night.plan.header.night;
            events = file.events(&header.campaign, name)?;
            ledger.add(night, &events);
            let verdict = |bug: &Bug| match bug.tonight.is_present() {
                true => bug.identity.symptom.verdict(),
                false if is_undecided(bug, night, &events) => RunVerdict::Unknown,
                false => RunVerdict::Pass,
            };
            bug_verdicts.push(ledger.bugs.iter().map(verdict).max().unwrap_or(RunVerdict::Pass));
            for bug in ledger.bugs.iter().filter(|bug| bug.tonight.is_present()) {
                bug_dates.entry(bug.id.clone()).or_default().insert(name.clone());
            }
            let paths = file.folders(&header.campaign, name)?;
            let paths = Vec::from_iter(paths.iter().map(|it| here.join(it)));
            activity.add(&night.plan, &events, &paths);
            directories.insert(name.clone(), paths);
        }
        findings.folders = directories.get(&header.night).cloned().unwrap_or_default();
        let mut report = Self::from(findings);
        report.unfinished = file.unfinished().filter(|_| selection.night.is_none());
        (report.bug_verdicts, report.bug_dates, report.activity) = (bug_verdicts, bug_dates, activity);
        report.add_bugs((&ledger, &events), &directories, known, selection.baseline);
        Ok(report)
    }

    pub(crate) fn add_bugs(
        &mut self,
        (ledger, events): (&Ledger, &[Event]),
        directories: &Directories,
        known: &KnownIssues,
        baseline: Option<&str>,
    ) {
        let night = &self.findings.night.plan.header.night;
        self.builds = Event::builds(events).next().cloned().unwrap_or_default();
        let untested = ledger.bugs.iter().filter(|bug| {
            bug.state == State::Fixed
                && !bug.tonight.is_conclusive()
                && is_tracked(bug, &self.findings.night, events)
        });
        let untested = Vec::from_iter(untested.map(|bug| bug.id.as_str()));
        if !untested.is_empty() {
            self.notes.push(format!(
                "these fixed bugs had no conclusive regression test in this nightly run: {}",
                untested.join(", ")
            ));
        }
        for new in ledger.bugs.iter().filter(|bug| bug.first_seen == *night) {
            let mut older = ledger
                .bugs
                .iter()
                .filter(|it| it.system == new.system && it.first_seen < new.first_seen);
            if let Some(old) = older.find(|it| it.identity.differs_by_directory(&new.identity)) {
                self.notes.push(format!(
                    "{} resembles {}, but its source file is in another directory; if you renamed the checkout, restore its name",
                    new.id, old.id
                ));
            }
        }
        let entry = |bug: &Bug| {
            let mut entry = Entry::new((ledger, bug), night, baseline, directories);
            entry.is_undecided = is_undecided(bug, &self.findings.night, events);
            entry
        };
        self.bugs = ledger.bugs.iter().map(entry).collect();
        for issue in &known.0 {
            let (id, Some(at)) = (&issue.id, ledger.position(&issue.id)) else {
                let id = &issue.id;
                self.notes.push(format!(
                    "the known issue {id} is not a bug of this campaign; correct or remove its entry"
                ));
                continue;
            };
            let (entry, worsened) = (&mut self.bugs[at], ledger.bugs[at].worsened.as_deref());
            self.notes.push(match (&issue.expires, worsened.filter(|it| !issue.covers(it))) {
                _ if !entry.is_open() && !entry.is_present => format!("the known issue {id} is no longer open; remove its entry"),
                (Some(date), _) if issue.has_expired(night) => {
                    entry.has_expired = true;
                    format!("the known issue {id} expired on {date}; fix the bug, or change `expires`")
                }
                (_, Some(worsened)) => {
                    entry.has_expired = true;
                    let date = date_of(worsened);
                    format!(
                        "the known issue {id} does not cover the runs of {date}, which may show another defect; fix it, or add \
                         `renewed = {date}` to its entry"
                    )
                }
                _ => {
                    entry.acknowledged = Some(issue.clone());
                    continue;
                }
            });
        }
        self.bugs.sort_by_key(Entry::rank);
        for bug in ledger.bugs.iter().filter(|bug| !bug.is_open()) {
            let problem = bug
                .tonight
                .problem
                .iter()
                .filter(|_| !bug.tonight.is_conclusive());
            self.notes.extend(
                problem.map(|it| format!("the regression test of the bug {} was inconclusive: {it}", bug.id)),
            );
        }
        self.unconfirmed.clone_from(&ledger.unconfirmed);
        self.add_events(events);
    }

    fn add_events(&mut self, events: &[Event]) {
        let (mut warnings, mut skipped) = (BTreeSet::new(), BTreeSet::new());
        let mut limits: Vec<(&String, &Limit)> = Vec::new();
        let mut gaps: BTreeMap<&String, &String> = BTreeMap::new();
        for event in events {
            match event {
                Event::Error(error) => self.errors.push(format!("harness error: {error}")),
                Event::Warning { name, summary, run }
                    if warnings.insert(if name == "error" { summary } else { name }) =>
                {
                    self.notes
                        .push(format!("{summary}; see {} of this nightly run", run.display()));
                }
                Event::Limit { system, limit }
                    if !limits.iter().any(|(of, it)| *of == system && it.covers(limit)) =>
                {
                    limits.push((system, limit));
                    let scope = if limit.configured {
                        ""
                    } else {
                        "at least one run of "
                    };
                    self.limits
                        .insert(format!("limit of {scope}{system}: {}", limit.sentence()));
                }
                Event::OverBudget(units) => skipped.extend(units),
                Event::Gap { unit, detail } => gaps.extend([(unit, detail)]),
                _ => {}
            }
        }
        for (unit, record) in self.findings.night.clean_records() {
            if let Some(detail) = gaps
                .get(&unit.id)
                .filter(|_| record.verdict > RunVerdict::Unknown)
            {
                if self.incomplete_units.is_empty() {
                    self.notes.push(format!(
                        "a run with a finding also lacks evidence ({}): {detail}",
                        title(unit)
                    ));
                }
                self.incomplete_units.insert(unit.id.clone(), (*detail).clone());
            }
        }
        // Only a nightly run that recorded its builds also recorded the units that it skipped.
        if !self.builds.is_empty() {
            let units = self.findings.night.units();
            let lost = Vec::from_iter(
                units.filter(|(unit, record)| record.is_none() && !skipped.contains(&unit.id)),
            );
            self.lost_units = lost.len() as u64;
            self.lost_optional_units = lost.iter().filter(|(unit, _)| unit.is_optional).count() as u64;
            for unit in self
                .findings
                .night
                .plan
                .units
                .iter()
                .filter(|it| it.is_optional && skipped.contains(&it.id))
            {
                self.limits.insert(format!(
                    "limit of {}: no time was left for its hunt; raise --budget",
                    unit.system
                ));
            }
        }
    }

    /// The bugs that the summaries list: all but those that were fixed before this nightly run.
    pub(crate) fn current_bugs(&self) -> impl Iterator<Item = &Entry> {
        self.bugs.iter().filter(|it| it.is_open() || it.is_newly_fixed)
    }

    /// Whether no bug stands for a signature, as for mutants and unconfirmed findings.
    pub(crate) fn needs_signature(&self, it: &Sighting) -> bool {
        it.planted || it.signature.is_unconfirmed() && !it.tonight.is_empty() || self.bugs.is_empty()
    }

    /// The word for the state of a bug.
    pub(crate) fn state_of(&self, bug: &Entry) -> &'static str {
        if self.has_history {
            bug.state_name()
        } else {
            "found"
        }
    }

    /// The same for people, which sets apart the bugs that this build has not shown.
    pub(crate) fn label_of(&self, bug: &Entry) -> &'static str {
        if bug.is_unseen() {
            "not seen"
        } else {
            self.state_of(bug)
        }
    }

    /// The campaign and its nightly run, and that it injected no fault if so.
    pub(crate) fn title(&self) -> String {
        let plan = &self.findings.night.plan;
        let has_faults =
            plan.units.is_empty() || plan.units.iter().any(|it| it.is_search || !it.nemesis.is_empty());
        let scope = if has_faults { "" } else { " without faults" };
        format!(
            "{}{scope}, nightly run {}",
            plan.header.campaign, plan.header.night
        )
    }

    /// The tested builds, a line each.
    pub(crate) fn build_lines(&self) -> Vec<String> {
        let mut groups: Vec<(Vec<String>, &Build)> = Vec::new();
        for (system, build) in self.builds.named() {
            match groups.iter_mut().find(|(_, known)| *known == build) {
                Some((systems, _)) => systems.push(system),
                None => groups.push((vec![system], build)),
            }
        }
        groups
            .iter()
            .map(|(systems, build)| format!("{}: {build}", systems.join(", ")))
            .collect()
    }

    /// As one line of JSON.
    #[must_use]
    #[expect(clippy::missing_panics_doc, reason = "the data is always valid JSON")]
    pub fn json(&self) -> String {
        #[derive(Serialize)]
        struct SystemBuild<'a> {
            system: &'a str,
            targets: Vec<String>,
            #[serde(flatten)]
            build: &'a Build,
        }
        #[derive(Serialize)]
        struct All<'a, T> {
            #[serde(flatten)]
            results: T,
            builds: Vec<SystemBuild<'a>>,
            bugs: &'a [Entry],
            notes: &'a [String],
            limits: &'a BTreeSet<String>,
            comparisons: Vec<serde_json::Value>,
            runs: Vec<serde_json::Value>,
        }
        let builds = self.builds.all().into_iter();
        let all = All {
            results: self.findings.data(self.verdict(), self.doubts()),
            builds: builds
                .map(|(system, build)| SystemBuild {
                    system,
                    targets: self.builds.targets_with(system, build),
                    build,
                })
                .collect(),
            bugs: &self.bugs,
            notes: &self.notes,
            limits: &self.limits,
            comparisons: self.activity.comparisons_json(),
            runs: self.activity.runs_json(),
        };
        serde_json::to_string(&all).expect("a report is plain data") + "\n"
    }
}

/// Whether a bug is open, and a nightly run should have shown that it is present or fixed, but did neither.
fn is_undecided(bug: &Bug, night: &Night, events: &[Event]) -> bool {
    bug.is_open() && !bug.tonight.is_present() && is_tracked(bug, night, events)
}

/// Whether a nightly run should have replayed a bug.
fn is_tracked(bug: &Bug, night: &Night, events: &[Event]) -> bool {
    let mut units = night.plan.units.iter();
    events.contains(&Event::Tracking)
        && units.any(|unit| unit.mutant.is_none() && unit.product() == bug.system)
}
