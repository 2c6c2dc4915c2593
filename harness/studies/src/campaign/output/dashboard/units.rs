//! Converts units for the dashboard, with links to the retained files of their runs.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use splitbrain_reports::campaign::{self as shown, Kept, State};
use splitbrain_reports::results::{ClaimVerdict, JOINT, RunVerdict};

use crate::bugs::stored_results;
use crate::campaign::output::report::Activity;
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::record::Record;
use crate::campaign::storage::results::Night;
use crate::campaign::tracking::TargetNames;
use crate::campaign::tracking::signature::Signature;
use crate::trials::RunSummary;

/// The directories that may contain the runs of each campaign run, relative to the dashboard's directory.
pub(super) struct Places {
    page: PathBuf,
    directories: BTreeMap<String, Vec<PathBuf>>,
}

impl Places {
    pub(super) fn of(page: &Path) -> Self {
        Self {
            page: page.to_owned(),
            directories: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, night: &str, directories: Vec<PathBuf>) {
        self.directories.insert(night.to_owned(), directories);
    }

    /// A run's directory, relative to the dashboard's directory, and which of its files were retained.
    fn find(&self, night: &str, run: &Path) -> Option<(PathBuf, Kept)> {
        // A run must be inside its campaign directory, regardless of the path in its record.
        if !run.components().all(|part| matches!(part, Component::Normal(_))) {
            return None;
        }
        let directories = self.directories.get(night)?;
        directories.iter().find_map(|directory| {
            let path = if directory == Path::new(".") {
                run.to_owned()
            } else {
                directory.join(run)
            };
            let at = self.page.join(&path);
            if at.join("report.html").is_file() {
                let page = path.join("report.html");
                Some((path, Kept::Page(page.to_str()?.to_owned())))
            } else {
                at.join("history.jsonl.gz")
                    .is_file()
                    .then_some((path, Kept::Smaller))
            }
        })
    }

    /// The place of a finding in the report of a retained run.
    pub(super) fn anchor(&self, kept: &Kept, signature: &Signature) -> Option<String> {
        let Kept::Page(report) = kept else { return None };
        let results = stored_results(self.page.join(report).parent()?)?;
        let mut findings = results.assessment.findings.iter();
        let finding =
            findings.find(|it| (&it.subject, &it.rule) == (&signature.read_mode, &signature.model))?;
        results.anchor_of(&finding.summary)
    }

    /// The command that reproduces a run, and which of its files were retained.
    fn reproduction(&self, night: &str, record: &Record) -> (String, Kept) {
        let stored = self.stored(night, record.run.as_deref().map(Path::new));
        stored.unwrap_or_else(|| (record.command(), Kept::Nothing))
    }

    /// The same for a run in this directory, if it still exists.
    fn stored(&self, night: &str, run: Option<&Path>) -> Option<(String, Kept)> {
        let (path, kept) = self.find(night, run?)?;
        Some((crate::rerun::repro(&path.display().to_string()), kept))
    }
}

/// Converts a campaign run for the dashboard.
pub(super) fn night(
    night: &Night,
    names: &TargetNames,
    places: &Places,
    activity: &Activity,
) -> shown::Night {
    let name = &night.plan.header.night;
    shown::Night {
        name: name.clone(),
        verdict: night.verdict(),
        units: night
            .units()
            .filter(|(each, record)| !each.is_optional || record.is_some())
            .map(|(each, record)| {
                let mut shown = unit(name, each, record, names, places);
                let runs = activity.runs(name, &each.id).iter();
                shown.runs = runs
                    .map(|it| run(&shown, it, places.stored(name, it.run.as_deref())))
                    .collect();
                shown
            })
            .collect(),
    }
}

/// One run of a hunt or a comparison.
fn run(unit: &shown::Unit, run: &RunSummary, stored: Option<(String, Kept)>) -> shown::Unit {
    let (command, kept) = stored.unwrap_or_else(no_example);
    let faults = Vec::from_iter(run.faults.iter().map(String::as_str)).join("+");
    let state = run.verdict.into();
    shown::Unit {
        id: unit.id.clone(),
        subject: unit.subject.clone(),
        planted: unit.planted,
        workload: run.workload.clone(),
        faults: if faults.is_empty() {
            shown::NO_FAULTS.to_owned()
        } else {
            faults
        },
        shape: format!("{}, {}", crate::output::plural(run.nodes, "node"), run.test),
        seed: run.seed,
        state,
        modes: run.read_modes.iter().map(|it| (it.clone(), state)).collect(),
        stale_reads: BTreeMap::new(),
        reason: run.reason.clone(),
        detected_ms: None,
        check_ms: Some(run.check_ms),
        wall_ms: run.wall_ms,
        failures: Vec::new(),
        command,
        kept,
        is_hunt: false,
        runs: Vec::new(),
    }
}

fn unit(
    night: &str,
    unit: &Unit,
    record: Option<&Record>,
    names: &TargetNames,
    places: &Places,
) -> shown::Unit {
    let (command, kept) = match record {
        Some(record) => places.reproduction(night, record),
        None => (unit.command(), Kept::Nothing),
    };
    // A read mode checked against a model other than its claim gets its own column.
    let mode = |mode: &String| {
        let name = unit
            .claim()
            .map_or_else(|| mode.clone(), |claim| format!("{mode} as {claim}"));
        (name, mode_state(mode, record))
    };
    shown::Unit {
        id: unit.id.clone(),
        subject: names.of(unit),
        planted: unit.mutant.is_some(),
        workload: unit.workload.clone(),
        faults: unit.faults(),
        shape: format!("{}, {}", unit.cluster(), unit.time_limit),
        seed: unit.seed,
        state: record.map_or(State::NotRun, |record| record.verdict.into()),
        modes: unit.read_modes.iter().map(mode).collect(),
        stale_reads: (record
            .iter()
            .flat_map(|it| &it.claims)
            .filter(|it| it.stale_reads > 0))
        .map(|it| (mode(&it.read_mode).0, it.stale_reads))
        .collect(),
        is_hunt: unit.is_search,
        runs: Vec::new(),
        reason: record.map_or_else(String::new, |record| record.reason.clone()),
        detected_ms: record.and_then(|record| record.detected_ms),
        check_ms: record
            .filter(|record| !record.claims.is_empty())
            .map(|record| record.check_ms),
        wall_ms: record.and_then(|record| record.wall_ms),
        failures: record.map_or_else(Vec::new, |record| {
            record.findings.iter().map(|it| it.id.clone()).collect()
        }),
        command,
        kept,
    }
}

/// The state of a read mode in a run. It passes only if the run passed, because its evidence may otherwise be
/// insufficient. A violation of modes checked together applies to each of them, and a violation that names no mode
/// applies to all.
fn mode_state(mode: &str, record: Option<&Record>) -> State {
    let Some(record) = record else {
        return State::NotRun;
    };
    let violated = |claim: &&crate::campaign::storage::record::Judged| claim.verdict == ClaimVerdict::Invalid;
    let names = |joint: &str| joint.split(JOINT).any(|name| name == mode);
    let is_violated = record
        .claims
        .iter()
        .filter(violated)
        .any(|claim| names(&claim.read_mode));
    let has_violation = record.claims.iter().any(|claim| violated(&claim));
    let is_valid = record
        .claims
        .iter()
        .any(|claim| claim.read_mode == mode && claim.verdict == ClaimVerdict::Valid);
    match record.verdict {
        _ if is_violated => State::Violation,
        RunVerdict::Violation if !has_violation => State::Violation,
        RunVerdict::HarnessError => State::HarnessError,
        RunVerdict::Pass if is_valid => State::Pass,
        _ => State::Unknown,
    }
}

/// For each failure ID, the command that reproduces an example run and which of its files were retained. The example is
/// the newest run that still exists, or else the newest run.
pub(super) fn examples(runs: &[Night], places: &Places) -> BTreeMap<String, (String, Kept)> {
    let mut found: BTreeMap<String, (String, Kept)> = BTreeMap::new();
    for night in runs.iter().rev() {
        // Records from other machines come first, because they contain only their own signatures.
        let records = night.records.iter().flatten();
        for record in records.flat_map(|record| record.also.iter().chain([record])) {
            for signature in &record.findings {
                let known = found.get(&signature.id);
                if known.is_some_and(|(_, kept)| *kept != Kept::Nothing) {
                    continue;
                }
                let reproduction = places.reproduction(&night.plan.header.night, record);
                if known.is_none() || reproduction.1 != Kept::Nothing {
                    found.insert(signature.id.clone(), reproduction);
                }
            }
        }
    }
    found
}

/// The placeholder for a failure without an example run.
pub(super) fn no_example() -> (String, Kept) {
    (String::new(), Kept::Nothing)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::storage::record::Judged;
    use crate::campaign::synthetic;

    fn record(verdict: RunVerdict, claims: &[(&str, ClaimVerdict)]) -> Record {
        let plan = synthetic::plan("2026-01-31", 2);
        let mut record = synthetic::record(&plan, &plan.units[0], verdict, "a");
        let to_claim = |(mode, verdict): &(&str, ClaimVerdict)| Judged {
            stale_reads: 0,
            read_mode: (*mode).to_owned(),
            claim: "linearizable".to_owned(),
            verdict: *verdict,
        };
        record.claims = claims.iter().map(to_claim).collect();
        record
    }

    #[test]
    fn a_mode_passes_only_in_a_run_that_passed_and_no_violation_is_lost() {
        use ClaimVerdict::{Invalid, Unknown, Valid};
        use RunVerdict::{HarnessError, Pass, Violation};
        type Case<'a> = (RunVerdict, &'a [(&'a str, ClaimVerdict)], State);
        let cases: &[Case<'_>] = &[
            (Pass, &[("log", Valid)], State::Pass),
            (Pass, &[], State::Unknown),
            (Pass, &[("lease", Valid)], State::Unknown),
            (RunVerdict::Unknown, &[("log", Valid)], State::Unknown),
            (RunVerdict::Unknown, &[("log", Unknown)], State::Unknown),
            (HarnessError, &[], State::HarnessError),
            (Violation, &[("log", Invalid), ("lease", Valid)], State::Violation),
            (Violation, &[("log", Valid), ("lease", Invalid)], State::Unknown),
            (
                Violation,
                &[("log", Valid), ("lease + log", Invalid)],
                State::Violation,
            ),
            (Violation, &[], State::Violation),
        ];
        for (verdict, claims, state) in cases {
            let record = record(*verdict, claims);
            assert_eq!(mode_state("log", Some(&record)), *state, "{verdict:?} {claims:?}");
        }
        assert_eq!(mode_state("log", None), State::NotRun);
    }

    #[test]
    fn links_point_to_existing_runs_inside_the_campaign_directory() {
        let root = tempfile::tempdir().unwrap();
        let (page, night) = (root.path().join("pages"), root.path().join("night"));
        let run = night.join("runs/u/x/1");
        std::fs::create_dir_all(&page).unwrap();
        std::fs::create_dir_all(&run).unwrap();
        let mut places = Places::of(&page);
        places.add("2026-01-31", vec!["../gone".into(), "../night".into()]);
        let mut record = record(RunVerdict::Pass, &[]);
        let kept = |record: &Record| places.reproduction("2026-01-31", record);
        assert_eq!(kept(&record).1, Kept::Nothing);
        record.run = Some("runs/u/x/1".into());
        assert_eq!(kept(&record), (record.command(), Kept::Nothing));
        std::fs::write(run.join("history.jsonl.gz"), "").unwrap();
        assert_eq!(kept(&record).1, Kept::Smaller);
        std::fs::write(run.join("report.html"), "").unwrap();
        let page = "../night/runs/u/x/1/report.html".to_owned();
        let reproduction = "splitbrain repro ../night/runs/u/x/1".to_owned();
        assert_eq!(kept(&record), (reproduction, Kept::Page(page)));
        for outside in ["../night/runs/u/x/1", "/etc", "runs/../runs/u/x/1"] {
            record.run = Some(outside.into());
            assert_eq!(kept(&record).1, Kept::Nothing, "{outside}");
        }
    }
}
