//! The stored result of a finished unit.
//!
//! The file has two lines: the record and its hash. The hash detects a truncated or corrupt record.

use serde::{Deserialize, Serialize};
use splitbrain_reports::assessment::FindingKind;
use splitbrain_reports::migrate;
use splitbrain_reports::results::{ClaimVerdict, RunResults, RunVerdict, SystemError};

use crate::campaign::planning::plan::{Plan, Unit, sha256};
use crate::campaign::tracking::signature::{self, Signature};

/// The format name in the record.
const FORMAT: &str = "splitbrain-unit";
/// The version of the format.
const VERSION: u32 = 2;
/// Longer reasons are truncated. The run's directory has the complete text.
const REASON_MAX: usize = 2_000;

/// The result of a unit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// Always `splitbrain-unit`.
    pub format: String,
    /// The version of the format.
    pub version: u32,
    /// The hash of the plan.
    pub plan: String,
    /// The unit's ID.
    pub unit: String,
    /// The start time, such as `20260131T030012Z`.
    pub started: String,
    /// The wall time in milliseconds. `None` if the end of the run was not observed.
    pub wall_ms: Option<u64>,
    /// The number of concurrent runs.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub jobs: usize,
    /// The verdict of the run.
    pub verdict: RunVerdict,
    /// The reason for the verdict.
    pub reason: String,
    /// The run's directory, relative to the campaign directory. `None` if the run created none.
    pub run: Option<String>,
    /// The command that reruns the unit.
    pub command: String,
    /// The number of operations that completed with `ok`.
    pub ok: u64,
    /// The duration of the workload in milliseconds.
    pub load_ms: u64,
    /// The duration of checking in milliseconds.
    pub check_ms: u64,
    /// Milliseconds from cluster startup to the end of the operation that exposes the violation.
    pub detected_ms: Option<u64>,
    /// The number of injected faults. A hunt that found nothing reports them in its reason.
    pub faults: u64,
    /// The number of injected faults with evidence that they took effect.
    pub faults_proven: u64,
    /// The verdict for each read mode, and for read modes that were checked together.
    pub claims: Vec<Judged>,
    /// Its findings.
    pub findings: Vec<UnitFinding>,
    /// The names of its warnings.
    pub warnings: Vec<String>,
    /// The hashes of the records that this one replaces. Each was a harness or host failure that has been fixed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaces: Vec<String>,
    /// Violations that other machines found for the same unit. Their findings are included in this record.
    #[serde(skip)]
    pub also: Vec<Record>,
    /// The line from which it was converted, whose hash identifies it.
    #[serde(skip)]
    pub original: Option<String>,
}

/// What the record of a unit keeps of a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnitFinding {
    /// The ID of its [`Signature`].
    pub id: String,
    /// The system or mutant.
    pub system: String,
    /// The read mode, or what else failed.
    pub subject: String,
    /// What was required of it.
    pub rule: String,
    /// How it failed.
    pub anomaly: String,
    /// The shape of its counterexample.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shape: Option<String>,
    /// Whether the system is known to be responsible.
    pub confirmed: bool,
}

fn one() -> usize {
    1
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_one(jobs: &usize) -> bool {
    *jobs == 1
}

/// The verdict for a read mode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Judged {
    /// The read mode.
    pub read_mode: String,
    /// The consistency model that it claims.
    pub claim: String,
    /// Whether the claim held.
    pub verdict: ClaimVerdict,
    /// How many reads were stale, which the claim may allow.
    #[serde(default)]
    pub stale_reads: u64,
}

/// When and where a unit ran.
#[derive(Clone, Debug)]
pub(crate) struct Circumstances {
    /// [`Record::started`].
    pub(crate) started: String,
    /// [`Record::wall_ms`].
    pub(crate) wall_ms: Option<u64>,
    /// [`Record::jobs`].
    pub(crate) jobs: usize,
    /// [`Record::run`].
    pub(crate) run: Option<String>,
}

impl Record {
    /// The record of a run that produced results.
    pub(crate) fn of(plan: &Plan, unit: &Unit, results: &RunResults, at: Circumstances) -> Self {
        let culprit = results
            .counterexample
            .as_ref()
            .and_then(|example| example.ops.iter().find(|op| op.culprit));
        let claims = results.claims.iter().map(|claim| Judged {
            read_mode: claim.read_mode.clone(),
            claim: claim.claim.clone(),
            verdict: claim.verdict,
            stale_reads: claim.staleness.stale_reads,
        });
        Self {
            verdict: results.verdict,
            reason: truncate(&reason(results)),
            command: results.command.clone(),
            ok: results.ops.ok,
            // Run durations are far below the range in which a float loses integer precision.
            load_ms: (results.load_seconds * 1e3) as u64,
            check_ms: results.check_ms as u64,
            detected_ms: culprit.map(|op| op.end_ns.unwrap_or(op.start_ns) / 1_000_000),
            faults: results.faults.len() as u64,
            faults_proven: results.faults.iter().filter(|fault| fault.took_effect()).count() as u64,
            claims: claims.collect(),
            findings: signature::findings(&unit.subject(), results),
            warnings: results
                .assessment
                .warnings
                .iter()
                .map(|it| it.name.clone())
                .collect(),
            ..Self::without_results(plan, unit, "", at)
        }
    }

    /// The record of a run that produced only an error message.
    pub(crate) fn without_results(plan: &Plan, unit: &Unit, message: &str, at: Circumstances) -> Self {
        Self {
            format: FORMAT.to_owned(),
            version: VERSION,
            plan: plan.header.hash.clone(),
            unit: unit.id.clone(),
            started: at.started,
            wall_ms: at.wall_ms,
            jobs: at.jobs,
            verdict: RunVerdict::HarnessError,
            reason: truncate(message),
            run: at.run,
            command: unit.command(),
            ok: 0,
            load_ms: 0,
            check_ms: 0,
            detected_ms: None,
            faults: 0,
            faults_proven: 0,
            claims: Vec::new(),
            findings: Vec::new(),
            warnings: Vec::new(),
            original: None,
            replaces: Vec::new(),
            also: Vec::new(),
        }
    }

    /// The signatures of its findings and warnings.
    pub(crate) fn signatures(&self, unit: &Unit) -> Vec<Signature> {
        let warnings = self
            .warnings
            .iter()
            .map(|name| Signature::of_warning(&unit.subject(), name));
        self.findings
            .iter()
            .map(Signature::from)
            .chain(warnings)
            .collect()
    }

    /// The record in the JSON output, which has its signatures too.
    pub(crate) fn view(&self, unit: &Unit) -> serde_json::Value {
        let mut json = serde_json::json!(self);
        json["signatures"] = serde_json::json!(self.signatures(unit));
        json
    }

    pub(crate) fn has_unconfirmed(&self) -> bool {
        self.findings.iter().any(|it| !it.confirmed)
    }

    /// The system error, if a confirmed finding caused the error verdict.
    pub(crate) fn system_error(&self) -> Option<SystemError> {
        let confirmed = self.findings.iter().filter(|it| it.confirmed);
        let error = confirmed.map(Signature::from).find_map(|it| it.system_error());
        error.filter(|_| self.verdict == RunVerdict::HarnessError)
    }

    /// Adds the result of another machine for the same unit. The worse verdict counts, and every finding remains.
    pub(crate) fn join(&mut self, mut other: Self) {
        if other.verdict > self.verdict {
            std::mem::swap(self, &mut other);
            self.also.append(&mut other.also);
        }
        if other.verdict != RunVerdict::Violation && other.findings.is_empty() && other.warnings.is_empty() {
            return;
        }
        self.add_observations(&other);
        for claim in other
            .claims
            .iter()
            .filter(|_| other.verdict == RunVerdict::Violation)
        {
            let mut known = self.claims.iter_mut();
            match known.find(|known| known.read_mode == claim.read_mode) {
                Some(known) if claim.verdict == ClaimVerdict::Invalid => known.clone_from(claim),
                Some(_) => {}
                None => self.claims.push(claim.clone()),
            }
        }
        self.reason = truncate(&format!("{}; on another machine: {}", self.reason, other.reason));
        self.also.push(other);
    }

    fn add_observations(&mut self, other: &Self) {
        for finding in &other.findings {
            if self.findings.iter().all(|it| it.id != finding.id) {
                self.findings.push(finding.clone());
            }
        }
        for warning in &other.warnings {
            if !self.warnings.contains(warning) {
                self.warnings.push(warning.clone());
            }
        }
    }

    /// The command that repeats the run. The field keeps its stored text, because the hash of the record covers it.
    pub(crate) fn command(&self) -> String {
        migrate::command(&self.command)
    }

    /// Whether the harness or the host failed, and nothing was found. Only such a unit may be run again.
    pub(crate) fn is_retriable(&self) -> bool {
        self.verdict == RunVerdict::HarnessError && self.findings.is_empty()
    }

    /// Marks this record as the replacement for another record of the same unit.
    pub(crate) fn replace(&mut self, other: &Self) {
        self.add_observations(other);
        self.replaces.clone_from(&other.replaces);
        self.replaces.push(other.hash());
    }

    /// The hash that identifies the record.
    fn hash(&self) -> String {
        sha256(self.line().as_bytes())
    }

    /// The file's text.
    #[must_use]
    pub fn text(&self) -> String {
        let line = self.line();
        format!("{line}\n{}\n", sha256(line.as_bytes()))
    }

    /// The record on one line, without its hash.
    pub(crate) fn line(&self) -> String {
        let current = || serde_json::to_string(self).expect("a record is plain data");
        self.original.clone().unwrap_or_else(current)
    }

    /// Parses a record file and verifies its hash.
    ///
    /// # Errors
    /// A message that states why the record is invalid.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut lines = text.lines();
        let (line, hash) = (lines.next().unwrap_or_default(), lines.next().unwrap_or_default());
        if sha256(line.as_bytes()) != hash {
            return Err(
                "the result is corrupt: its hash does not match; remove the file to rerun the unit"
                    .to_owned(),
            );
        }
        Self::parse_line(line)
    }

    /// Parses a record from a single line.
    pub(crate) fn parse_line(line: &str) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Kind {
            version: u32,
        }
        let version = serde_json::from_str::<Kind>(line).map_or(VERSION, |kind| kind.version);
        if version > VERSION {
            return Err(format!(
                "the result has version {version}, but this program supports only up to {VERSION}; upgrade Splitbrain"
            ));
        }
        let parse = || -> serde_json::Result<Self> {
            if version == VERSION {
                return serde_json::from_str(line);
            }
            let record = serde_json::from_value(migrate::record(serde_json::from_str(line)?))?;
            Ok(Self {
                original: Some(line.to_owned()),
                ..record
            })
        };
        parse().map_err(|error| format!("this is not a unit result: {error}"))
    }

    /// Rejects a record of another plan or unit.
    ///
    /// # Errors
    /// A message that describes the mismatch.
    pub fn belongs_to(&self, plan: &Plan, unit: &Unit) -> Result<(), String> {
        if self.unit != unit.id {
            return Err(format!(
                "the result belongs to the unit {}, not to {}",
                self.unit, unit.id
            ));
        }
        self.is_of(plan)
    }

    /// Rejects a record of another plan.
    ///
    /// # Errors
    /// If the record has a different plan hash.
    pub(crate) fn is_of(&self, plan: &Plan) -> Result<(), String> {
        if self.plan != plan.header.hash {
            return Err(
                "the result belongs to a different plan; use a separate directory for each plan".to_owned(),
            );
        }
        Ok(())
    }
}

/// The reason of a run, followed by the findings and warnings that it does not quote.
fn reason(results: &RunResults) -> String {
    let (mut reason, assessment) = (
        results.reason.trim_end_matches('.').to_owned(),
        &results.assessment,
    );
    let others = assessment
        .findings
        .iter()
        .filter(|it| !results.reason.contains(&it.summary));
    // Violations of other read modes have their own signatures, and would obscure the remaining findings.
    let others = others.filter(|it| it.kind != FindingKind::Violation || it.run.is_some());
    reason.extend(others.map(|it| format!("; also, {}", it.sentence())));
    reason.extend(
        assessment
            .warnings
            .iter()
            .map(|it| format!("; warning: {}", it.detail)),
    );
    reason
}

fn truncate(text: &str) -> String {
    match text.char_indices().nth(REASON_MAX) {
        Some((end, _)) => format!("{} …", &text[..end]),
        None => text.to_owned(),
    }
}
