//! What acceleration means for a verdict.
//!
//! To a server, a faster clock looks like a slower machine. A consistency violation is therefore real at any speed. A
//! crash, a failed recovery or an expired lease may not be, so it counts only at speed 1.

use std::path::PathBuf;
use std::thread::available_parallelism;

use serde::{Deserialize, Serialize};
use splitbrain_reports::assertions::SATISFIED;
use splitbrain_reports::results::{Claim, ClaimVerdict, Condition, RunVerdict};

use super::decision;
use super::evidence::condition;
use crate::check::invariants::{AVAILABILITY, RECOVERY};
use crate::cluster::cpu_demand::Demand;
use crate::config::test_file::Test;
use crate::store::RunFolder;

/// A run is starved if a runnable thread waits longer than this for a CPU, on average and in the system's time. A request
/// or a heartbeat wakes about ten threads in turn, and common timeouts begin at 100 ms.
const DELAY_MAX_MS: f64 = 10.0;
/// The share of the host's CPUs that a suggested speed uses.
const CPU_SHARE: f64 = 0.6;

/// `speed.json`: how an accelerated run loaded the host.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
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
#[non_exhaustive]
pub struct FasterRun {
    /// Its directory.
    pub directory: PathBuf,
    /// Why it was repeated.
    pub reason: String,
    /// How it loaded the host.
    pub acceleration: Acceleration,
}

impl FasterRun {
    /// The note in the results of the repetition.
    pub(crate) fn note(&self) -> String {
        format!(
            "this repeats the faster run {}, whose result was: {}",
            self.directory.display(),
            self.reason
        )
    }
}

fn delay(delay_ms: f64) -> String {
    format!("threads waited {delay_ms:.1} ms for a CPU on average")
}

impl Acceleration {
    pub(crate) fn new(speed: u32, demand: Demand) -> Self {
        let delay_ms = demand.delay.as_secs_f64() * 1e3;
        let available = CPU_SHARE * available_parallelism().map_or(1, usize::from) as f64;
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
    pub fn stored(folder: &RunFolder) -> Option<Self> {
        serde_json::from_str(&std::fs::read_to_string(folder.speed()).ok()?).ok()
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
            "speed-sustained",
            &format!("at speed {speed}, {}", delay(self.delay_ms)),
            problem.as_slice(),
            advice,
        )
    }

    /// The reason for a missing verdict, if the run was starved. That explains all other unmet conditions, so their
    /// advice is removed.
    pub(crate) fn explain_starvation(&self, evidence: &mut [Condition]) -> Option<String> {
        let starved = Some(self.condition()).filter(|condition| !condition.met)?;
        for other in evidence.iter_mut().filter(|it| it.name != starved.name) {
            other.advice = None;
        }
        Some(starved.detail)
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

    /// Makes the violated claims that depend on timing `unknown`, and keeps the first as unconfirmed.
    pub(crate) fn withhold(&mut self, test: &Test, claims: &mut [Claim]) {
        for claim in claims
            .iter_mut()
            .filter(|claim| claim.verdict == ClaimVerdict::Invalid && depends_on_time(test, claim))
        {
            self.unconfirmed
                .get_or_insert_with(|| format!("{}: {}", claim.read_mode, claim.reason));
            (claim.verdict, claim.anomaly) = (ClaimVerdict::Unknown, None);
            claim.reason = self.reason(&claim.reason);
        }
    }

    pub(crate) fn reason(&self, finding: &str) -> String {
        format!(
            "this happened at speed {}, and counts only at speed 1: {finding}",
            self.speed
        )
    }
}

/// The verdict and its reason, given that a program may have `bypassed` its clock, or that the run was accelerated.
pub(crate) fn under_virtual_clocks(
    (verdict, reason): (RunVerdict, String),
    acceleration: Option<&mut Acceleration>,
    bypassed: Option<String>,
    claims: &mut [Claim],
) -> (RunVerdict, String) {
    if let Some(problem) = bypassed {
        let reason = format!("{problem}; use --speed 1 without clock faults");
        decision::excuse(claims, &reason);
        if let Some(acceleration) = acceleration {
            (acceleration.suggested_speed, acceleration.unconfirmed) = (Some(1), None);
            acceleration.problem = Some(problem.clone());
        }
        return (RunVerdict::HarnessError, reason);
    }
    let Some(acceleration) = acceleration else {
        return (verdict, reason);
    };
    acceleration.unconfirmed = match verdict {
        RunVerdict::Violation => None,
        RunVerdict::HarnessError => Some(reason.clone()),
        _ => acceleration.unconfirmed.take(),
    };
    let unconfirmed = acceleration.unconfirmed.as_ref();
    unconfirmed.map_or((verdict, reason), |finding| {
        (RunVerdict::Unknown, acceleration.reason(finding))
    })
}

/// Whether a slow machine may make a correct system violate this claim.
#[must_use]
pub fn depends_on_time(test: &Test, claim: &Claim) -> bool {
    let mut modes = test.system().into_iter().flat_map(|system| system.read_modes());
    [RECOVERY.of, AVAILABILITY.of].contains(&claim.read_mode.as_str())
        || claim.claim == SATISFIED
        || test.ops().is_some_and(|ops| ops.model.depends_on_time())
        // Modes that must agree are also checked together, under a name that lists them.
        || modes.any(|mode| mode.trusts_clocks && claim.read_mode.contains(mode.name))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::check::invariants::REPLICATION;
    use crate::config::configure;
    use crate::config::options::TestOptions;

    fn measured(speed: u32, cpus: f64, delay_ms: u64) -> Acceleration {
        Acceleration::new(
            speed,
            Demand {
                cpus,
                delay: Duration::from_millis(delay_ms),
            },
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
    fn only_findings_that_depend_on_timing_are_withheld() {
        let withheld = |options: &str, read_mode: &str| {
            let test =
                configure(TestOptions::from_command(&format!("splitbrain run {options}")).unwrap()).unwrap();
            let mut claims = [REPLICATION.broken("raft", "a reason".to_owned(), Vec::new())];
            claims[0].read_mode = read_mode.to_owned();
            let mut acceleration = measured(10, 1.0, 2);
            acceleration.withhold(&test, &mut claims);
            assert_eq!(
                acceleration.unconfirmed.is_some(),
                claims[0].verdict == ClaimVerdict::Unknown
            );
            acceleration.unconfirmed.is_some()
        };
        assert!(
            !withheld("", "read-index") && !withheld("", "replication") && !withheld("--workload set", "log")
        );
        assert!(withheld("", "lease") && withheld("", "recovery") && withheld("", "availability"));
        assert!(withheld("--workload lock", "log"));
    }
}
