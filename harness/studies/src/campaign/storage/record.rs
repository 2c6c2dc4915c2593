//! What a finished unit found, as it is kept.
//!
//! The file has two lines: the record, and the hash of the first line. A record that was cut off or damaged is told from
//! one that says something.

use serde::{Deserialize, Serialize};
use splitbrain_reports::assessment::FindingKind;
use splitbrain_reports::results::{ClaimVerdict, RunResults, RunVerdict, SystemError};

use crate::campaign::planning::plan::{Plan, Unit, sha256};
use crate::campaign::tracking::signature::{self, Signature};

/// What the record says that it is.
const FORMAT: &str = "splitbrain-unit";
/// The version of the format.
const VERSION: u32 = 1;
/// Longer reasons are cut: the run's own folder has them whole.
const REASON_MAX: usize = 2_000;

/// What a unit found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// Always `splitbrain-unit`.
    pub format: String,
    /// The version of the format.
    pub version: u32,
    /// The hash of the plan.
    pub plan: String,
    /// The unit's id.
    pub unit: String,
    /// When it began, `20260131T030012Z`.
    pub started: String,
    /// How long it took from start to end, milliseconds; none where it ended unwatched.
    pub wall_ms: Option<u64>,
    /// How many runs there were side by side.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub jobs: usize,
    /// The verdict of the run.
    pub verdict: RunVerdict,
    /// Why.
    pub reason: String,
    /// The run's folder, from the campaign's; none if it left none.
    pub run: Option<String>,
    /// The command that runs it again.
    pub command: String,
    /// Ok ops.
    pub ok: u64,
    /// How long load ran, milliseconds.
    pub load_ms: u64,
    /// How long checking took, milliseconds.
    pub check_ms: u64,
    /// From the start of the cluster to the end of the op that gives the violation away, milliseconds.
    pub detected_ms: Option<u64>,
    /// Faults that were injected. A search that found nothing tells them in its reason.
    pub faults: u64,
    /// Those among them that are shown to have taken effect.
    pub faults_proven: u64,
    /// The verdict for each read mode, and for those judged together.
    pub claims: Vec<Judged>,
    /// The signature of each finding and each warning.
    pub signatures: Vec<Signature>,
    /// The hashes of the records in whose place it stands, each of a failure of the harness or the host that was mended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaces: Vec<String>,
    /// What other machines found of the same unit, where that are violations too: their signatures are among these.
    #[serde(skip)]
    pub also: Vec<Record>,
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
    /// What it claims.
    pub claim: String,
    /// Whether it kept it.
    pub verdict: ClaimVerdict,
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
    /// Of a run that gave results.
    pub(crate) fn of(plan: &Plan, unit: &Unit, results: &RunResults, at: Circumstances) -> Self {
        let culprit = results
            .counterexample
            .as_ref()
            .and_then(|example| example.ops.iter().find(|op| op.culprit));
        let judged = results.claims.iter().map(|claim| Judged {
            read_mode: claim.read_mode.clone(),
            claim: claim.claim.clone(),
            verdict: claim.verdict,
        });
        Self {
            verdict: results.verdict,
            reason: cut(&reason(results)),
            command: results.command.clone(),
            ok: results.ops.ok,
            // Seconds and milliseconds of a run: far from where a float loses whole numbers.
            load_ms: (results.load_seconds * 1e3) as u64,
            check_ms: results.check_ms as u64,
            detected_ms: culprit.map(|op| op.end_ns.unwrap_or(op.start_ns) / 1_000_000),
            faults: results.faults.len() as u64,
            faults_proven: results.faults.iter().filter(|fault| fault.took_effect()).count() as u64,
            claims: judged.collect(),
            signatures: signature::of_results(&unit.subject(), results),
            ..Self::without_results(plan, unit, "", at)
        }
    }

    /// Of a run that gave none, and said so much instead.
    pub(crate) fn without_results(plan: &Plan, unit: &Unit, said: &str, at: Circumstances) -> Self {
        Self {
            format: FORMAT.to_owned(),
            version: VERSION,
            plan: plan.header.hash.clone(),
            unit: unit.id.clone(),
            started: at.started,
            wall_ms: at.wall_ms,
            jobs: at.jobs,
            verdict: RunVerdict::HarnessError,
            reason: cut(said),
            run: at.run,
            command: unit.command(),
            ok: 0,
            load_ms: 0,
            check_ms: 0,
            detected_ms: None,
            faults: 0,
            faults_proven: 0,
            claims: Vec::new(),
            signatures: Vec::new(),
            replaces: Vec::new(),
            also: Vec::new(),
        }
    }

    /// The signatures of its findings.
    pub(crate) fn failures(&self) -> impl Iterator<Item = &Signature> {
        self.signatures.iter().filter(|signature| !signature.is_warning())
    }

    /// What the system did, if a confirmed finding caused the verdict of an error.
    pub(crate) fn system_error(&self) -> Option<SystemError> {
        let mut confirmed = self.failures().filter(|it| !it.is_unconfirmed());
        let error = confirmed.find_map(Signature::system_error);
        error.filter(|_| self.verdict == RunVerdict::HarnessError)
    }

    /// Adds the result of another machine for the same unit. The worse verdict counts, and every signature remains.
    pub(crate) fn join(&mut self, mut other: Self) {
        if other.verdict > self.verdict {
            std::mem::swap(self, &mut other);
            self.also.append(&mut other.also);
        }
        if other.verdict != RunVerdict::Violation && other.signatures.is_empty() {
            return;
        }
        self.add_signatures(&other);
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
        self.reason = cut(&format!("{}; on another machine: {}", self.reason, other.reason));
        self.also.push(other);
    }

    fn add_signatures(&mut self, other: &Self) {
        for signature in &other.signatures {
            if !self.signatures.contains(signature) {
                self.signatures.push(signature.clone());
            }
        }
    }

    /// Whether the harness or the host failed, and nothing was found. Only such a unit may be run again.
    pub(crate) fn is_retriable(&self) -> bool {
        self.verdict == RunVerdict::HarnessError && self.failures().next().is_none()
    }

    /// Puts it in the place of another one of the same unit.
    pub(crate) fn replace(&mut self, other: &Self) {
        self.add_signatures(other);
        self.replaces.clone_from(&other.replaces);
        self.replaces.push(other.hash());
    }

    /// The hash by which it is known.
    fn hash(&self) -> String {
        sha256(self.line().as_bytes())
    }

    /// The file's text.
    #[must_use]
    pub fn text(&self) -> String {
        let line = self.line();
        format!("{line}\n{}\n", sha256(line.as_bytes()))
    }

    /// The record alone, on one line.
    pub(crate) fn line(&self) -> String {
        serde_json::to_string(self).expect("a record is plain data")
    }

    /// The record in a text.
    ///
    /// # Errors
    /// What is wrong with it.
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

    /// The record in a line of its own.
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
        serde_json::from_str(line).map_err(|error| format!("this is not a unit result: {error}"))
    }

    /// Refuses a record of another plan or unit.
    ///
    /// # Errors
    /// What does not match.
    pub fn belongs_to(&self, plan: &Plan, unit: &Unit) -> Result<(), String> {
        if self.unit != unit.id {
            return Err(format!(
                "the result belongs to the unit {}, not to {}",
                self.unit, unit.id
            ));
        }
        self.is_of(plan)
    }

    /// Refuses a record of another plan.
    ///
    /// # Errors
    /// That it is.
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
    let (mut reason, assessment) = (results.reason.clone(), &results.assessment);
    let others = assessment
        .findings
        .iter()
        .filter(|it| !results.reason.contains(&it.summary));
    // The violations of further read modes have their signatures, and would bury the rest.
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

fn cut(text: &str) -> String {
    match text.char_indices().nth(REASON_MAX) {
        Some((end, _)) => format!("{} …", &text[..end]),
        None => text.to_owned(),
    }
}
