//! The dashboard of a campaign, and its summary for lists of campaigns.

mod news;
mod units;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use splitbrain_reports::ReportLink;
use splitbrain_reports::campaign::{self as shown, Dashboard};
use splitbrain_reports::results::RunVerdict;

use crate::campaign::output::report::{Report, Selection};
use crate::campaign::output::summary::FailOn;
use crate::campaign::planning::partition::Partition;
use crate::campaign::storage::database::Nights;
use crate::campaign::storage::directory::{CampaignDirectory, write_durably};
use crate::campaign::storage::results::Night;
use crate::campaign::tracking::TargetNames;
use crate::campaign::tracking::known_issues::KnownIssues;
use crate::campaign::tracking::signature_history::{SeenShape, Sighting, State, sightings};
use crate::config;
use crate::failure::{Failure, Result};
use crate::rerun::quoted;
use crate::store::output_file::{self, Kind};
use units::Places;

/// The files of the dashboard of one campaign.
pub const FILES: [(&str, Kind); 2] = [("campaign.html", Kind::Page), ("campaign.json", Kind::Dashboard)];

/// Checks that a dashboard in this directory would replace no other file.
///
/// # Errors
/// [`Failure::Usage`] if it would.
pub fn check_files(directory: &Path) -> Result<()> {
    FILES
        .into_iter()
        .try_for_each(|(name, kind)| output_file::check(&directory.join(name), kind))
}

const LIMITS_LISTED: usize = 3;

/// How many known shapes of a failure are shown.
const SHAPES_MAX: usize = 3;

/// The summary of a campaign for a list: the file `campaign.json` beside the page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Summary {
    /// The version of the harness.
    pub splitbrain: String,
    /// The campaign's name.
    pub campaign: String,
    /// The night.
    pub night: String,
    /// When its first run began, `20260131T030012Z`; empty where none did.
    pub started: String,
    /// The verdict of the night.
    pub verdict: RunVerdict,
    /// The reason for it.
    pub reason: String,
    /// The name of the page.
    pub page: String,
    /// What was tested.
    pub subjects: Vec<String>,
    /// In which read modes.
    pub read_modes: Vec<String>,
    /// The ids of the failures that were seen on the night.
    pub signatures: Vec<String>,
    /// The verdict of each nightly run on the page, and the reason of its worst unit unless it passed.
    #[serde(default)]
    pub verdicts: BTreeMap<String, (RunVerdict, String)>,
    /// The bugs on the page.
    #[serde(default)]
    pub bugs: Vec<ListedBug>,
    /// The database that the page shows, unless it shows a directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The shard that the page shows, unless it shows all units: `slice:2/5`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<String>,
}

/// A bug in a [`Summary`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedBug {
    /// Its ID.
    pub id: String,
    /// The nightly runs that showed it.
    pub nights: BTreeSet<String>,
    /// The directory of its example, relative to the page.
    pub run: Option<PathBuf>,
}

/// Regenerates the page of a directory, for the same shard as before or else for all units. Returns its path.
///
/// # Errors
/// As [`of_folder`].
pub fn draw_again(directory: &CampaignDirectory) -> Result<PathBuf> {
    let before = Summary::read(&directory.path().join("campaign.json"));
    let part = before.and_then(|summary| summary.part?.parse().ok());
    of_folder(directory, part.unwrap_or(Partition::WHOLE))
}

impl Summary {
    /// The summary in a file, if that exists and is valid.
    fn read(path: &Path) -> Option<Self> {
        serde_json::from_str(&fs::read_to_string(path).ok()?).ok()
    }

    /// The verdict of one of its nightly runs, and the reason.
    pub(crate) fn verdict_of(&self, night: &str) -> Option<(RunVerdict, String)> {
        let latest = || (night == self.night).then(|| (self.verdict, self.reason.clone()));
        self.verdicts.get(night).cloned().or_else(latest)
    }

    /// Whether the page shows this database, or a directory of one of its `campaigns`.
    fn is_of(&self, file: &str, campaigns: &[String]) -> bool {
        match &self.file {
            Some(known) => known == file,
            None => campaigns.contains(&self.campaign),
        }
    }
}

/// Writes the page of one shard, or of all units if other shards share the directory. Returns its path.
///
/// # Errors
/// If the directory cannot be read, or the page cannot be written.
pub fn of_folder(directory: &CampaignDirectory, partition: Partition) -> Result<PathBuf> {
    let night = Night::of_folder(directory)?;
    let is_of_others =
        |(place, record): (usize, &Option<_>)| record.is_some() && !night.plan.is_in_shard(place, partition);
    let is_shared = night.records.iter().enumerate().any(is_of_others);
    let partition = if is_shared { Partition::WHOLE } else { partition };
    let night = night.part(partition);
    let report = Report::of_directory(directory, partition, &KnownIssues::default())?;
    let failures = sightings(std::slice::from_ref(&night));
    let mut places = Places::of(directory.path());
    places.add(&night.plan.header.night, vec![PathBuf::from(".")]);
    let part = (partition != Partition::WHOLE).then(|| partition.to_string());
    let command = "splitbrain campaign status .".to_owned();
    let contents = Contents {
        report: &report,
        nights: &[night],
        failures: &failures,
        places: &places,
        fail_on: FailOn::default(),
        is_alone: true,
        file: None,
        part,
        command,
    };
    contents.write(directory.path(), "campaign")
}

/// What the pages of a database show beside its contents.
#[derive(Clone, Debug, Default)]
pub struct Dashboards {
    /// The acknowledged bugs.
    pub known_issues: KnownIssues,
    /// The gate whose result they show.
    pub fail_on: FailOn,
}

impl Dashboards {
    /// Writes the page of each campaign beside a database, and returns their paths. That is `campaign.html`, or
    /// `campaign-NAME.html` if there are several. If another database has a page of that name, the name of this one is added.
    ///
    /// # Errors
    /// If the database cannot be read, or a page cannot be written.
    pub fn write(&self, path: &Path) -> Result<Vec<PathBuf>> {
        let file = Nights::open(path)?;
        let campaigns = file.campaigns()?;
        let directory = path
            .parent()
            .filter(|directory| !directory.as_os_str().is_empty());
        let directory = directory.unwrap_or(Path::new("."));
        let name = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        let is_of_another = |stem: &str| {
            let there = Summary::read(&directory.join(format!("{stem}.json")));
            there.is_some_and(|there| !there.is_of(&name, &campaigns))
        };
        let several = campaigns.len() > 1;
        if several && !is_of_another("campaign") {
            remove_stale(directory)?;
        }
        let mut pages = Vec::new();
        for campaign in &campaigns {
            let nights = file.of_campaign(Some(campaign))?;
            let report = Report::of_nights(
                &file,
                directory,
                &nights,
                Selection::default(),
                &self.known_issues,
            )?;
            let mut places = Places::of(directory);
            for night in &nights {
                let name = &night.plan.header.night;
                places.add(name, file.folders(campaign, name)?);
            }
            // It becomes a file name.
            config::plain_name("campaign", campaign.clone())
                .map_err(|failure| Failure::Input(format!("{}: {failure}", path.display())))?;
            let mut stem = if several {
                format!("campaign-{campaign}")
            } else {
                "campaign".to_owned()
            };
            if is_of_another(&stem) {
                let file = path.file_stem().unwrap_or_default().to_string_lossy();
                stem = format!("campaign-{file}-{campaign}");
            }
            let which = if several {
                format!(" --campaign {campaign}")
            } else {
                String::new()
            };
            let contents = Contents {
                failures: report.findings.sightings.as_deref().unwrap_or_default(),
                report: &report,
                nights: &nights,
                places: &places,
                fail_on: self.fail_on,
                is_alone: false,
                file: Some(name.clone()),
                part: None,
                command: format!("splitbrain campaign status {}{which}", quoted(&name)),
            };
            pages.push(contents.write(directory, &stem)?);
        }
        Ok(pages)
    }
}

/// Removes the outdated page of a database that had only one campaign. A page without a summary may be another's.
fn remove_stale(directory: &Path) -> Result<()> {
    if Summary::read(&directory.join("campaign.json")).is_some() {
        for (name, kind) in FILES {
            output_file::remove(&directory.join(name), kind)?;
        }
    }
    Ok(())
}

/// The most relevant shapes of a failure.
fn shapes(sighting: &Sighting) -> Vec<shown::Shape> {
    // A shape is new only in comparison with a known one.
    let mut all = sighting.shapes.iter();
    let has_known = all.any(|shape| shape.first_seen < sighting.last_seen);
    let is_ongoing = has_known && sighting.state == State::Ongoing;
    let is_new = |shape: &SeenShape| is_ongoing && shape.first_seen == sighting.last_seen;
    let shape = |shape: &SeenShape| shown::Shape {
        text: shape.shape.clone(),
        count: shape.count,
        is_new: is_new(shape),
    };
    // New shapes are never omitted.
    let (new, known): (Vec<_>, Vec<_>) = sighting.shapes.iter().partition(|shape| is_new(shape));
    known.into_iter().take(SHAPES_MAX).chain(new).map(shape).collect()
}

/// The data of a page.
struct Contents<'a> {
    report: &'a Report,
    nights: &'a [Night],
    failures: &'a [Sighting],
    places: &'a Places,
    fail_on: FailOn,
    /// Whether no other night is known.
    is_alone: bool,
    part: Option<String>,
    /// The file name of the database.
    file: Option<String>,
    command: String,
}

impl Contents<'_> {
    fn write(&self, directory: &Path, stem: &str) -> Result<PathBuf> {
        let dashboard = self.dashboard(directory);
        let page = directory.join(format!("{stem}.html"));
        output_file::check(&page, Kind::Page)?;
        output_file::check(&directory.join(format!("{stem}.json")), Kind::Dashboard)?;
        write_durably(&page, dashboard.page().as_bytes())?;
        let summary = self.summary(&dashboard.campaign, directory, format!("{stem}.html"));
        let text = serde_json::to_string_pretty(&summary).expect("a summary is plain data") + "\n";
        write_durably(&directory.join(format!("{stem}.json")), text.as_bytes())?;
        Ok(page)
    }

    fn dashboard(&self, directory: &Path) -> Dashboard {
        let mut dashboard = Dashboard::from(self.campaign());
        let mut gate = shown::Gate::default();
        (gate.verdict, gate.sentence) = (
            self.report.gate(self.fail_on).0,
            self.report.gate_sentence(self.fail_on),
        );
        gate.title = self.report.title();
        dashboard.gate = Some(gate);
        dashboard.builds = self.report.build_lines();
        dashboard.comparisons = self.report.activity.trends();
        dashboard
            .comparisons
            .iter_mut()
            .for_each(|it| it.make_relative(directory));
        dashboard.system_error = self.report.system_error();
        // A campaign of many systems has too many for the top of the page.
        dashboard.limits = match self.report.limits.len() {
            0..=LIMITS_LISTED => Vec::from_iter(self.report.limits.iter().cloned()),
            count => vec![format!(
                "these runs have {count} limits, which the command below lists"
            )],
        };
        for entry in &self.report.bugs {
            let mut entry = entry.clone();
            let run = entry
                .run
                .as_ref()
                .map(|run| run.strip_prefix(directory).unwrap_or(run).to_owned());
            let report = run
                .as_ref()
                .map(|run| run.join("report.html"))
                .filter(|it| directory.join(it).is_file());
            entry.set_run(run);
            let mut bug = shown::Bug::default();
            (bug.state, bug.headline, bug.details) =
                (self.report.label_of(&entry), entry.headline(), entry.details());
            (bug.id, bug.summary) = (entry.id.clone(), crate::output::shortened(&entry.summary));
            bug.commands = entry.reproduce.iter().chain(&entry.bisect).cloned().collect();
            bug.report = report.map(|it| ReportLink {
                path: it.display().to_string(),
                anchor: entry.anchor.clone(),
            });
            match entry.is_open() || entry.is_newly_fixed {
                true if entry.is_unseen() => dashboard.unseen.push(bug),
                true => dashboard.bugs.push(bug),
                false => dashboard.fixed.push(bug),
            }
        }
        dashboard
    }

    fn campaign(&self) -> shown::Campaign {
        let header = &self.report.findings.night.plan.header;

        let hidden = self.nights.len().saturating_sub(shown::NIGHTS_MAX);
        let names = TargetNames::of_plans(&Vec::from_iter(self.nights.iter().map(|night| &night.plan)));
        let night = |(at, night): (usize, &Night)| match at < hidden {
            true => shown::Night {
                name: night.plan.header.night.clone(),
                verdict: night.verdict(),
                units: Vec::new(),
            },
            false => units::night(night, &names[at], self.places, &self.report.activity),
        };
        let mut nights: Vec<shown::Night> = self.nights.iter().enumerate().map(night).collect();
        for (night, of_bugs) in nights.iter_mut().zip(&self.report.bug_verdicts) {
            night.verdict = night.verdict.max(*of_bugs);
        }
        // The gate also has doubts that belong to no unit and no bug.
        if let Some(latest) = nights.last_mut().filter(|_| self.report.unfinished.is_none()) {
            latest.verdict = latest.verdict.max(self.report.verdict());
        }
        // The search of the runs finds a bug by its ID. Which run of a unit showed which of several bugs is not recorded.
        for unit in nights.last_mut().into_iter().flat_map(|night| &mut night.units) {
            let bugs = self.report.bugs.iter().filter(|bug| bug.units.contains(&unit.id));
            let ids = Vec::from_iter(bugs.map(|bug| bug.id.clone()));
            let failed = unit
                .runs
                .iter_mut()
                .filter(|run| ids.len() == 1 && run.state == unit.state);
            failed.for_each(|run| run.failures.extend_from_slice(&ids));
            unit.failures.extend(ids);
        }
        shown::Campaign {
            name: header.campaign.clone(),
            part: self.part.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            plan: header.hash.chars().take(16).collect(),
            verdict: self.report.verdict(),
            reason: self
                .report
                .unfinished
                .clone()
                .unwrap_or_else(|| news::reason(self.report)),
            doubts: [self.report.doubts(), self.report.notes.clone()].concat(),
            command: self.command.clone(),
            nights,
            failures: self.failures(),
        }
    }

    /// The history of each signature.
    fn failures(&self) -> Vec<shown::Failure> {
        let examples = units::examples(self.nights, self.places);
        let failure = |sighting: &Sighting| {
            let signature = &sighting.signature;
            let (command, kept) = examples
                .get(&signature.id)
                .cloned()
                .unwrap_or_else(units::no_example);
            shown::Failure {
                id: signature.id.clone(),
                subject: signature.subject.clone(),
                planted: sighting.planted,
                read_mode: signature.read_mode.clone(),
                headline: signature.headline(),
                shapes: shapes(sighting),
                state: self.state(sighting.state),
                first_seen: sighting.first_seen.clone(),
                last_seen: sighting.last_seen.clone(),
                count: sighting.count,
                tonight: sighting.tonight.len() as u64,
                per_hundred_runs: sighting.per_hundred_runs,
                command,
                anchor: self.places.anchor(&kept, signature),
                kept,
            }
        };
        // The other signatures belong to bugs, which have their cards.
        let others = self.failures.iter().filter(|it| self.report.needs_signature(it));
        others.map(failure).collect()
    }

    fn state(&self, state: State) -> shown::FailureState {
        match state {
            // Without other nightly runs, the state is unknown.
            _ if self.is_alone => shown::FailureState::Alone,
            State::New => shown::FailureState::New,
            State::Regressed => shown::FailureState::Regressed,
            State::Ongoing => shown::FailureState::Ongoing,
            State::Quiet { nights } => shown::FailureState::Quiet(nights),
        }
    }

    fn summary(&self, campaign: &shown::Campaign, directory: &Path, page: String) -> Summary {
        let night = &self.report.findings.night;
        let header = &night.plan.header;
        let started = night
            .records
            .iter()
            .flatten()
            .map(|record| record.started.as_str());
        let modes = night
            .plan
            .units
            .iter()
            .flat_map(|unit| unit.read_modes.iter().cloned());
        let tonight = self
            .failures
            .iter()
            .filter(|sighting| !sighting.tonight.is_empty());
        let verdict = |(shown, night): (&shown::Night, &Night)| {
            let records = night.clean_records().map(|(_, record)| record);
            let worst = records
                .max_by_key(|it| it.verdict)
                .filter(|it| it.verdict > RunVerdict::Pass);
            let of_latest =
                (shown.name == header.night && shown.verdict > RunVerdict::Pass).then_some(&campaign.reason);
            let reason = worst
                .map(|it| &it.reason)
                .or(of_latest)
                .map(|it| crate::output::shortened(it));
            (shown.name.clone(), (shown.verdict, reason.unwrap_or_default()))
        };
        Summary {
            splitbrain: campaign.version.clone(),
            campaign: header.campaign.clone(),
            night: header.night.clone(),
            started: started
                .filter(|time| !time.is_empty())
                .min()
                .unwrap_or_default()
                .to_owned(),
            verdict: campaign.verdict,
            reason: campaign.reason.clone(),
            page,
            subjects: night.subjects().into_iter().map(|subject| subject.name).collect(),
            read_modes: modes.collect::<BTreeSet<_>>().into_iter().collect(),
            signatures: tonight.map(|sighting| sighting.signature.id.clone()).collect(),
            verdicts: campaign.nights.iter().zip(self.nights).map(verdict).collect(),
            bugs: Vec::from_iter(self.report.bugs.iter().map(|bug| {
                ListedBug {
                    id: bug.id.clone(),
                    nights: self.report.bug_dates.get(&bug.id).cloned().unwrap_or_default(),
                    run: bug
                        .run
                        .as_ref()
                        .map(|run| run.strip_prefix(directory).unwrap_or(run).to_owned()),
                }
            })),
            part: self.part.clone(),
            file: self.file.clone(),
        }
    }
}

#[cfg(test)]
mod tests;
