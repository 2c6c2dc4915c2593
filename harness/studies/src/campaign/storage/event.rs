//! What a nightly run observes about builds and bugs. Each event is a file in `DIR/events`, named after its hash.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::json;
use splitbrain_reports::assessment::Limit;
use splitbrain_reports::comparison::Comparison;
use splitbrain_reports::migrate;

use crate::bugs::{Checks, Faults, Occurrence, Replay, Symptom};
use crate::campaign::execution::builds::Builds;
use crate::campaign::planning::plan::sha256;
use crate::campaign::storage::directory::{CampaignDirectory, write_durably};
use crate::campaign::storage::results::Night;
use crate::campaign::tracking::Reproducer;
use crate::failure::{Failure, Result};
use crate::trials::RunSummary;

/// One observation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Event {
    /// The builds that all runs of the nightly run test.
    Builds(Builds),
    /// The nightly run was planned with the known bugs, so it should have replayed them.
    Tracking,
    /// The nightly run was never finished, so nobody has seen its report.
    Abandoned,
    /// Marks the format of the nightly run: the IDs of its bugs depend only on their symptoms.
    IdentityBySymptom,
    /// The known issues of the bugs that spread or regress in the nightly run need no renewal afterward.
    KnownIssuesRenewed,
    /// Marks the format of the nightly run: a known issue covers only what the reproducer of its bug shows.
    KnownIssuesByReproducer,
    /// `campaign close` was invoked after the nightly run, and after `number` other such events.
    Closed {
        number: usize,
        bug: String,
        duplicate_of: Option<String>,
    },
    /// The runs of a hunt, or those of one system in a comparison.
    Runs {
        unit: String,
        runs: Vec<RunSummary>,
    },
    /// The results of a comparison, without its examples.
    Compared {
        series: String,
        /// Relative to the directory of the nightly run.
        directory: Option<PathBuf>,
        comparison: Box<Comparison>,
    },
    Clean(CleanRuns),
    Found(Found),
    Investigated(Investigated),
    Replayed(Replayed),
    /// A failure of the harness or the host in a unit whose verdict is that of its findings.
    Error(String),
    /// The evidence that a unit lacks, although it has the verdict of its findings.
    Gap {
        unit: String,
        detail: String,
    },
    /// A finding that is not confirmed, in a run that is not a unit.
    Unconfirmed {
        summary: String,
        run: PathBuf,
    },
    /// What needs attention in a run that is not a unit, but changes no verdict. Reports show one of each `name`.
    Warning {
        name: String,
        summary: String,
        run: PathBuf,
    },
    /// What the runs of a system did not test.
    Limit {
        system: String,
        limit: Limit,
    },
    /// A signal ended a hunt, which has no record. Its time counts against the budget.
    Interrupted {
        unit: String,
        /// Distinguishes attempts of the same duration.
        started: String,
        /// Its duration, divided by the number of parallel runs.
        spent_ms: u64,
    },
    /// The units with these IDs did not fit into the budget.
    OverBudget(Vec<String>),
}

/// The complete runs of a unit that had no finding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct CleanRuns {
    pub(crate) unit: String,
    /// Distinguishes the parts of a hunt.
    pub(crate) nonce: u64,
    /// The number of runs with each set of checks.
    pub(crate) runs: Vec<(Checks, u32)>,
}

/// A run that showed bugs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Found {
    pub(crate) system: String,
    /// The ID of its unit, unless it is a replay or part of an investigation.
    pub(crate) unit: Option<String>,
    /// Its directory, relative to that of the nightly run.
    pub(crate) run: Option<PathBuf>,
    pub(crate) occurrences: Vec<Occurrence>,
    pub(crate) reproducer: Reproducer,
    /// The bug whose test it repeated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replayed: Option<String>,
}

impl Found {
    /// The investigation of one of its bugs, among the events of its nightly run.
    pub(crate) fn investigation<'a>(
        &self,
        bug: &Occurrence,
        events: &'a [Event],
    ) -> Option<&'a Investigated> {
        let mut investigations = events.iter().filter_map(|event| match event {
            Event::Investigated(it) => Some(it),
            _ => None,
        });
        investigations.find(|it| {
            Some(&it.run) == self.run.as_ref() && it.symptom == bug.symptom && it.location == bug.location
        })
    }
}

/// What shrinking and repeating a run established about one of its bugs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Investigated {
    /// The [`Found::run`] that was investigated.
    pub(crate) run: PathBuf,
    pub(crate) symptom: Symptom,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) location: Option<String>,
    /// The faults that the bug needs, and the shrunk run, if shrinking succeeded.
    pub(crate) shrunk: Option<(Faults, PathBuf)>,
    /// The smallest run that showed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) example: Option<PathBuf>,
    /// The violations of other bugs that the same test has shown instead.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) alternates: Vec<Occurrence>,
    /// The smallest first.
    pub(crate) reproducers: Vec<Reproducer>,
}

/// One replay of a known bug.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Replayed {
    pub(crate) bug: String,
    /// The [`Reproducer::id`].
    pub(crate) reproducer: String,
    /// The key of the build that it tested.
    pub(crate) target: String,
    pub(crate) outcome: Replay,
    /// Why it is inconclusive.
    pub(crate) problem: Option<String>,
    /// Whether its cluster did not start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_failed_start: bool,
    /// Distinguishes replays that are otherwise equal.
    pub(crate) nonce: u64,
    /// Its duration, divided by the number of parallel runs.
    pub(crate) wall_ms: u64,
}

/// An event as it is stored. Merging copies the text, so that the hash still identifies it.
pub(crate) struct StoredEvent {
    pub(crate) hash: String,
    /// One line of JSON.
    pub(crate) text: String,
}

impl StoredEvent {
    /// The reverse of [`Event::encode`]. Returns `None` for an event that has no meaning.
    pub(crate) fn decode(&self) -> std::result::Result<Option<Event>, String> {
        if sha256(self.text.as_bytes()) != self.hash {
            return Err("an event is corrupt: its hash does not match; restore it from a backup".to_owned());
        }
        let event = serde_json::from_str(&self.text)
            .and_then(|json| migrate::event(json).map(serde_json::from_value).transpose());
        event.map_err(|error| format!("an event cannot be read: {error}; upgrade Splitbrain"))
    }
}

impl Event {
    pub(crate) fn encode(&self) -> StoredEvent {
        let text = serde_json::to_string(self).expect("an event is plain data");
        let hash = sha256(text.as_bytes());
        StoredEvent { hash, text }
    }

    pub(crate) fn store(&self, night: &CampaignDirectory) -> Result<()> {
        let (directory, StoredEvent { hash, text }) = (directory(night), self.encode());
        fs::create_dir_all(&directory).map_err(|error| Failure::not_writable(&directory, &error))?;
        write_durably(&directory.join(format!("{hash}.json")), text.as_bytes())
    }

    /// The events of a nightly run, in the order of their hashes.
    pub(crate) fn all(night: &CampaignDirectory) -> Result<Vec<Self>> {
        let files = Self::files(night)?.into_iter();
        Ok(files.filter_map(|(_, event)| event).collect())
    }

    /// The files of those events, each with its event.
    pub(crate) fn files(night: &CampaignDirectory) -> Result<Vec<(StoredEvent, Option<Self>)>> {
        let fail = |path: &Path, problem: String| Failure::Input(format!("{}: {problem}", path.display()));
        let directory = directory(night);
        let entries = fs::read_dir(&directory).and_then(|it| it.map(|entry| Ok(entry?.path())).collect());
        let mut paths: Vec<PathBuf> = match entries {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            other => other.map_err(|error| fail(&directory, error.to_string()))?,
        };
        // Other names belong to files that are still being written.
        paths.retain(|path| path.extension().is_some_and(|it| it == "json"));
        paths.sort();
        let read = |path: &PathBuf| {
            let stored = StoredEvent {
                hash: path
                    .file_stem()
                    .unwrap_or_default()
                    .to_string_lossy()
                    .into_owned(),
                text: fs::read_to_string(path).map_err(|error| fail(path, error.to_string()))?,
            };
            let event = stored.decode().map_err(|problem| fail(path, problem))?;
            Ok((stored, event))
        };
        paths.iter().map(read).collect()
    }

    /// The events of a nightly run, with those that [`migrate::night`] derives if some are missing.
    pub(crate) fn complete<'a>(night: &Night, stored: &'a [Self]) -> Cow<'a, [Self]> {
        let recorded = BTreeSet::from_iter(Self::found(stored).filter_map(|it| it.unit.as_ref()));
        let mut failed = night.clean_records().filter(|(_, it)| !it.findings.is_empty());
        if stored.contains(&Self::IdentityBySymptom) && failed.all(|(unit, _)| recorded.contains(&unit.id)) {
            return Cow::Borrowed(stored);
        }
        let units = Vec::from_iter(night.clean_records().map(|(unit, record)| migrate::FinishedUnit {
            unit: json!(unit),
            record: record.view(unit),
            system: unit.product().to_owned(),
            reproducer: json!(Reproducer::of_unit(unit)),
        }));
        let events = stored.iter().map(|event| json!(event)).collect();
        let events = migrate::night(events, &units, |finding| json!(Symptom::of_finding(finding)));
        Cow::Owned(serde_json::from_value(events.into()).expect("the migration keeps events valid"))
    }

    /// The runs that showed bugs.
    pub(crate) fn found(events: &[Self]) -> impl Iterator<Item = &Found> {
        events.iter().filter_map(|event| match event {
            Self::Found(found) => Some(found),
            _ => None,
        })
    }

    /// The builds of a nightly run, if it recorded them.
    pub(crate) fn builds(events: &[Self]) -> impl Iterator<Item = &Builds> {
        events.iter().filter_map(|event| match event {
            Self::Builds(builds) => Some(builds),
            _ => None,
        })
    }
}

fn directory(night: &CampaignDirectory) -> PathBuf {
    night.path().join("events")
}
