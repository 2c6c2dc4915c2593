//! The summary of a campaign run, shared by all output formats.

use std::path::{Path, PathBuf};

use serde::Serialize;
use splitbrain_reports::results::RunVerdict;

use crate::campaign::execution::builds::Target;
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::results::{Night, Subject, Tally};
use crate::campaign::tracking::signature_history::{Sighting, State, sightings};
use crate::failure::{Failure, Result};

/// Which results make a command fail. A host failure always does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum FailOn {
    /// Bugs that appeared, returned or spread to another test since the baseline
    New,
    /// Any bug that is not a known issue, and too little testing
    Violation,
    /// Any result other than a pass
    #[default]
    Unknown,
}

/// A campaign run and its comparison with earlier runs.
#[derive(Clone, Debug)]
pub struct Findings {
    /// The campaign run.
    pub night: Night,
    /// The directories that may contain its runs. Run paths are relative to these.
    pub folders: Vec<PathBuf>,
    /// The history of each failure, if other campaign runs are known.
    pub sightings: Option<Vec<Sighting>>,
    /// The confirmed findings of clean systems that are not in the baseline. `None` if there is no baseline.
    pub new: Option<Vec<String>>,
}

/// The serialized form of the findings.
#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
struct Summary<'a> {
    campaign: &'a str,
    night: &'a str,
    plan: &'a str,
    verdict: &'static str,
    doubts: Vec<String>,
    tally: Tally,
    subjects: Vec<Subject>,
    #[serde(skip_serializing_if = "Option::is_none")]
    signatures: Option<&'a [Sighting]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    new: Option<&'a [String]>,
    units: Vec<UnitSummary<'a>>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
struct UnitSummary<'a> {
    #[serde(flatten)]
    unit: &'a Unit,
    target: String,
    /// `not-run` if there is no result.
    verdict: &'static str,
    result: Option<serde_json::Value>,
}

impl Findings {
    /// The findings of a single campaign run, with its directory if known.
    #[must_use]
    pub fn of_night(night: Night, directory: Option<&Path>) -> Self {
        Self {
            night,
            folders: directory.map(Path::to_owned).into_iter().collect(),
            sightings: None,
            new: None,
        }
    }

    /// The findings of the campaign run with this label, or of the latest one. `runs` is ordered oldest first. A
    /// signature is new relative to the `baseline`, or else to all earlier runs.
    pub(crate) fn among(runs: &[Night], night: Option<&str>, baseline: Option<&str>) -> Result<Self> {
        let names: Vec<String> = runs.iter().map(|night| night.plan.header.night.clone()).collect();
        let index_of = |name: &str| {
            crate::names::find("night", name, &names, |known| known)?;
            Ok::<_, Failure>(names.iter().position(|known| known == name).unwrap_or_default())
        };
        let at = match night {
            Some(name) => index_of(name)?,
            None => runs.len() - 1,
        };
        let baseline = baseline.map(index_of).transpose()?;
        if let Some(baseline) = baseline.filter(|baseline| *baseline >= at) {
            return Err(Failure::Usage(format!(
                "the baseline {} is not earlier than {}",
                names[baseline], names[at]
            )));
        }
        let sightings = sightings(&runs[..=at]);
        let is_new = |sighting: &&Sighting| match baseline {
            // A failure that returns after quiet runs may be another bug of the same kind.
            Some(baseline) => sighting.first_seen > names[baseline] || sighting.state == State::Regressed,
            None => matches!(sighting.state, State::New | State::Regressed),
        };
        let night = runs[at].clone();
        let clean: Vec<&str> = night
            .clean_records()
            .flat_map(|(_, record)| &record.findings)
            .filter(|it| it.confirmed)
            .map(|it| it.id.as_str())
            .collect();
        let current = sightings
            .iter()
            .filter(|sighting| clean.contains(&sighting.signature.id.as_str()));
        let new = current
            .filter(is_new)
            .map(|sighting| sighting.signature.id.clone())
            .collect();
        Ok(Self {
            new: Some(new),
            sightings: Some(sightings),
            folders: Vec::new(),
            night,
        })
    }

    /// The verdict of the campaign run.
    #[must_use]
    pub fn verdict(&self) -> RunVerdict {
        self.night.verdict()
    }

    pub(crate) fn data(&self, verdict: RunVerdict, doubts: Vec<String>) -> impl Serialize {
        let header = &self.night.plan.header;
        let units = self.night.units().map(|(unit, result)| UnitSummary {
            unit,
            target: Target::of(unit).name(unit.product()),
            verdict: result.map_or("not-run", |record| verdict_name(record.verdict)),
            result: result.map(|it| it.view(unit)),
        });
        Summary {
            campaign: &header.campaign,
            night: &header.night,
            plan: &header.hash,
            verdict: verdict_name(verdict),
            doubts,
            tally: self.night.tally(),
            subjects: self.night.subjects(),
            signatures: self.sightings.as_deref(),
            new: self.new.as_deref(),
            units: units.collect(),
        }
    }
}

/// The stable name of a verdict, which automation relies on.
pub(crate) fn verdict_name(verdict: RunVerdict) -> &'static str {
    match verdict {
        RunVerdict::Pass => "pass",
        RunVerdict::Violation => "violation",
        RunVerdict::Unknown => "unknown",
        RunVerdict::HarnessError => "harness-error",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::output::report::Report;
    use crate::campaign::synthetic;
    use crate::exit::Exit;

    /// A campaign run whose clean units have these failures, one each, and otherwise pass.
    fn night(date: &str, shapes: &[&str]) -> Night {
        let plan = synthetic::plan(date, 8);
        let mut shapes = shapes.iter();
        let records = plan.units.iter().map(|unit| {
            let shape = if unit.mutant.is_some() {
                Some(&"planted")
            } else {
                shapes.next()
            };
            let verdict = if shape.is_some() {
                RunVerdict::Violation
            } else {
                RunVerdict::Pass
            };
            Some(synthetic::record(&plan, unit, verdict, shape.unwrap_or(&"")))
        });
        let records = records.collect();
        Night { plan, records }
    }

    fn exit(runs: &[Night], baseline: Option<&str>, fail_on: FailOn) -> Exit {
        Report::from(Findings::among(runs, None, baseline).unwrap())
            .exit(fail_on)
            .unwrap()
    }

    fn has_new(runs: &[Night], baseline: Option<&str>) -> bool {
        !Findings::among(runs, None, baseline)
            .unwrap()
            .new
            .unwrap()
            .is_empty()
    }

    #[test]
    fn new_failures_are_relative_to_the_baseline() {
        let known = [
            night("2026-01-29", &["a"]),
            night("2026-01-30", &["a", "b"]),
            night("2026-01-31", &["b", "a"]),
        ];
        assert!(!has_new(&known, None));
        assert!(!has_new(&known, Some("2026-01-30")));
        assert!(has_new(&known, Some("2026-01-29")));
        assert_eq!(exit(&known, None, FailOn::Violation), Exit::Violation);
        let new = [night("2026-01-30", &["a"]), night("2026-01-31", &["a", "c"])];
        assert!(has_new(&new, None));
        // The first detection of a mutant is not a new violation.
        let mutant_only = [night("2026-01-31", &[])];
        assert_eq!(exit(&mutant_only, None, FailOn::New), Exit::Pass);
        assert_eq!(exit(&mutant_only, None, FailOn::Unknown), Exit::Pass);
    }

    #[test]
    fn a_regression_is_new_regardless_of_the_baseline() {
        let quiet = |date| night(date, &["b"]);
        let runs = [
            night("2026-01-27", &["a", "b"]),
            quiet("2026-01-28"),
            quiet("2026-01-29"),
            quiet("2026-01-30"),
            night("2026-01-31", &["a", "b"]),
        ];
        for baseline in [None, Some("2026-01-27"), Some("2026-01-30")] {
            assert!(has_new(&runs, baseline));
            assert!(!has_new(
                &runs[..4],
                baseline.filter(|night| *night < "2026-01-30")
            ));
        }
    }

    #[test]
    fn a_host_failure_and_a_violation_without_a_signature_always_count() {
        let mut failed = night("2026-01-31", &[]);
        let unit = failed.plan.units[0].clone();
        let record = |verdict| {
            Some(synthetic::record(
                &synthetic::plan("2026-01-31", 8),
                &unit,
                verdict,
                "a",
            ))
        };
        failed.records[0] = record(RunVerdict::HarnessError);
        assert_eq!(exit(&[failed.clone()], None, FailOn::New), Exit::Host);
        assert_eq!(exit(&[failed.clone()], None, FailOn::Violation), Exit::Host);
        failed.records[0] = record(RunVerdict::Violation);
        failed.records[0].as_mut().unwrap().findings.clear();
        assert_eq!(exit(&[failed], None, FailOn::New), Exit::Violation);
    }

    #[test]
    fn a_campaign_run_without_results_never_passes() {
        let mut not_run = night("2026-01-31", &[]);
        not_run.records.fill(None);
        for fail_on in [FailOn::New, FailOn::Violation, FailOn::Unknown] {
            assert_eq!(
                exit(&[not_run.clone()], None, fail_on),
                Exit::Unknown,
                "{fail_on:?}"
            );
        }
    }

    #[test]
    fn unknown_runs_and_invalid_baselines_are_rejected() {
        let runs = [night("2026-01-30", &[]), night("2026-01-31", &[])];
        let rejection = |night, baseline| Findings::among(&runs, night, baseline).unwrap_err().to_string();
        assert!(rejection(Some("2026-01-13"), None).contains("unknown night"));
        assert!(rejection(None, Some("2026-01-31")).contains("is not earlier"));
        let alone = Report::from(Findings::of_night(runs[0].clone(), None));
        assert!(
            alone
                .exit(FailOn::New)
                .unwrap_err()
                .to_string()
                .contains("campaign merge")
        );
    }
}
