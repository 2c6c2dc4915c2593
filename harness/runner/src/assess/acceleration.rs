//! What acceleration means for a verdict.
//!
//! To a server, a faster clock looks like a slower machine, and some of its time sources are not accelerated. Every finding
//! of an accelerated run is therefore unconfirmed until it recurs at speed 1.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use splitbrain_reports::assertions::SATISFIED;
use splitbrain_reports::assessment::{Assessment, Finding, FindingKind, Gap};
use splitbrain_reports::results::{Claim, Condition};

use super::decision::withhold_claims;
use super::outcome::condition;
use crate::check::invariants::{AVAILABILITY, RECOVERY};
use crate::config::plan::Plan;
use crate::recording::{Demand, Repetition};
use crate::store::RunDirectory;

/// A run is starved if a runnable thread waits longer than this for a CPU, on average and in the system's time. A request
/// or a heartbeat wakes about ten threads in turn, and common timeouts begin at 100 ms.
const DELAY_MAX_MS: f64 = 10.0;
/// The share of the host's CPUs that a suggested speed uses.
const CPU_SHARE: f64 = 0.6;

/// `speed.json`: how an accelerated run loaded the host.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Acceleration {
    /// The speed of its clocks.
    pub speed: u32,
    /// The mean number of CPUs that it used during the load.
    pub cpus: f64,
    /// How long a runnable thread waited for a CPU on average, in milliseconds of the system's time.
    pub delay_ms: f64,
    /// A lower speed to use, if this one was too high.
    pub suggested_speed: Option<u32>,
    /// Why it was too high.
    #[serde(default)]
    pub problem: Option<String>,
    /// A finding that counts only if it also happens at speed 1.
    pub unconfirmed: Option<String>,
}

/// An accelerated run that was repeated at a lower speed. It is `faster_run` in the output of `run --json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FasterRun {
    /// Its directory.
    pub directory: PathBuf,
    /// Why it was repeated.
    pub reason: String,
    /// How it loaded the host.
    pub acceleration: Acceleration,
}

impl FasterRun {
    /// What its repetition records of it.
    pub(crate) fn repetition(&self) -> Repetition {
        let results = RunDirectory::open(&self.directory).and_then(|run| run.read_results());
        let assessment = results.map(|it| it.assessment).map_err(|error| error.to_string());
        Repetition {
            directory: self.directory.clone(),
            reason: self.reason.clone(),
            assessment,
        }
    }
}

fn delay(delay_ms: f64) -> String {
    format!("threads waited {delay_ms:.1} ms for a CPU on average")
}

impl Acceleration {
    pub(crate) fn new(speed: u32, demand: Demand, cpus: usize) -> Self {
        let delay_ms = demand.delay.as_secs_f64() * 1e3;
        let available = CPU_SHARE * cpus as f64;
        // A starved run gets less CPU time than it needs, so its use is only a lower bound. The delay grows faster than
        // the speed.
        let share = (available / demand.cpus)
            .min(0.5)
            .min((DELAY_MAX_MS / delay_ms).powf(0.7));
        let suggested_speed = (delay_ms > DELAY_MAX_MS).then(|| ((f64::from(speed) * share) as u32).max(1));
        Self {
            speed,
            cpus: demand.cpus,
            delay_ms,
            suggested_speed,
            problem: suggested_speed
                .map(|_| format!("the host cannot sustain --speed {speed} ({})", delay(delay_ms))),
            unconfirmed: None,
        }
    }

    /// That of a stored run, if it was accelerated.
    #[must_use]
    pub fn stored(directory: &RunDirectory) -> Option<Self> {
        serde_json::from_str(&std::fs::read_to_string(directory.speed()).ok()?).ok()
    }

    pub(crate) fn condition(&self) -> Condition {
        let (speed, suggested) = (self.speed, self.suggested_speed);
        let problem = self.problem.as_ref().zip(suggested);
        let problem = problem.map(|(problem, lower)| format!("{problem}; use --speed {lower}"));
        let advice = || {
            format!(
                "use --speed {}, lower --rate, or stop other programs",
                suggested.unwrap_or(1)
            )
        };
        condition(
            super::names::SPEED_SUSTAINED,
            &format!("at speed {speed}, {}", delay(self.delay_ms)),
            problem.as_slice(),
            advice,
        )
    }

    pub(crate) fn note(&self, load_seconds: f64) -> String {
        format!(
            "speed {}: times and rates are the system's; the load of {load_seconds:.0} s took {:.1} s of real time and {:.1} CPUs{}",
            self.speed,
            load_seconds / f64::from(self.speed),
            self.cpus,
            self.suggested_speed.map_or_else(String::new, |lower| format!(
                "; the run was starved, so use --speed {lower}"
            ))
        )
    }

    /// Marks the findings of this run as unconfirmed, and sets `unconfirmed` if a repetition at speed 1 has something to
    /// decide. Errors become gaps, because the speed may have caused them. So do the timeouts of a starved run, and
    /// of one whose cluster served too few requests for its faults to begin.
    pub(crate) fn qualify(
        &mut self,
        assessment: &mut Assessment,
        claims: &mut [Claim],
        have_faults_begun: bool,
    ) {
        let caveat = format!(
            "this happened at speed {}, and counts only at speed 1",
            self.speed
        );
        let summaries = assessment.findings.iter().map(|it| &it.summary);
        self.unconfirmed = summaries.chain(&assessment.errors).next().cloned();
        for finding in &mut assessment.findings {
            finding.mark_unconfirmed(&caveat);
        }
        withhold_claims(assessment, claims);
        let is_overloaded = self.suggested_speed.is_some() || !have_faults_begun;
        let is_timeout = |it: &mut Finding| it.kind == FindingKind::Liveness && is_overloaded;
        let timeouts = assessment
            .findings
            .extract_if(.., is_timeout)
            .map(|it| it.summary);
        let gap = |what| Gap::new("accelerated", format!("{caveat}: {what}"), None);
        let gaps: Vec<Gap> = timeouts.chain(assessment.errors.drain(..)).map(gap).collect();
        assessment.gaps.splice(0..0, gaps);
    }

    /// Records that the programs do not follow their virtual clocks, so that only speed 1 is possible.
    pub(crate) fn note_bypass(&mut self, problem: String) {
        (self.suggested_speed, self.problem) = (Some(1), Some(problem));
    }
}

/// Whether a slow machine may make a correct system violate this claim.
#[must_use]
pub fn depends_on_time(plan: &Plan, claim: &Claim) -> bool {
    let mut modes = plan.system().into_iter().flat_map(|system| system.read_modes());
    [RECOVERY.of, AVAILABILITY.of].contains(&claim.read_mode.as_str())
        || claim.claim == SATISFIED
        || plan.ops().is_some_and(|ops| ops.model.depends_on_time())
        // Modes that must agree are also checked together, under a name that lists them.
        || modes.any(|mode| mode.trusts_clocks && claim.read_mode.contains(&mode.name))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use splitbrain_reports::results::{ClaimVerdict, RunVerdict};

    use super::*;
    use crate::assess::findings;
    use crate::check::invariants::{REPLICATION, SERVICE};

    fn measured(speed: u32, cpus: f64, delay_ms: u64) -> Acceleration {
        Acceleration::new(
            speed,
            Demand {
                cpus,
                delay: Duration::from_millis(delay_ms),
            },
            2,
        )
    }

    #[test]
    fn a_starved_run_cannot_pass_and_names_a_lower_speed() {
        assert!(measured(10, 1.0, 2).condition().met);
        let starved = measured(10, 0.1, 50).condition();
        assert!(
            starved.prevents_pass() && starved.detail.ends_with("use --speed 3"),
            "{starved:?}"
        );
        assert_eq!(measured(2, 1e6, 50).suggested_speed, Some(1));
    }

    #[test]
    fn every_finding_is_unconfirmed_and_only_the_timeouts_of_an_overloaded_run_are_gaps() {
        for (delay_ms, have_faults_begun, counts) in
            [(2, true, (2, 0)), (50, true, (1, 1)), (2, false, (1, 1))]
        {
            let mut claims = [REPLICATION, SERVICE].map(|it| it.broken("raft", "why".to_owned(), Vec::new()));
            let mut assessment = Assessment::default();
            assessment.findings = findings::of_claims(&claims);
            let mut acceleration = measured(10, 1.0, delay_ms);
            acceleration.qualify(&mut assessment, &mut claims, have_faults_begun);
            assert_eq!((assessment.findings.len(), assessment.gaps.len()), counts);
            assert_eq!(assessment.verdict(), RunVerdict::Unknown);
            assert!(acceleration.unconfirmed.is_some());
            assert!(claims.iter().all(|claim| claim.verdict == ClaimVerdict::Unknown));
        }
    }
}
