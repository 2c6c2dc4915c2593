//! The description of a finding, and its time in a schedule.

use serde::{Deserialize, Serialize};
use splitbrain_nemesis::schedule::Schedule;
use splitbrain_reports::assessment::Finding;
use splitbrain_reports::results::{Claim, ClaimVerdict, RunResults, RunVerdict};
use splitbrain_runner::report::scenario::preceding_fault;

const NS_PER_MS: u64 = 1_000_000;

/// A finding as `shrunk.json` names it. It only describes a bug, which its `Symptom` identifies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Target {
    /// The read mode, or several judged together.
    pub read_mode: String,
    /// The model that it breaks.
    pub model: String,
    /// The kind of violation, `stale-read`; none where any is meant, or a run did not tell it.
    pub anomaly: Option<String>,
}

impl Target {
    pub(super) fn of(claim: &Claim) -> Self {
        Self {
            read_mode: claim.read_mode.clone(),
            model: claim.claim.clone(),
            anomaly: claim.anomaly.clone(),
        }
    }

    pub(super) fn of_finding(finding: &Finding) -> Self {
        Self {
            read_mode: finding.subject.clone(),
            model: finding.rule.clone(),
            anomaly: finding.anomaly.clone(),
        }
    }

    /// The confirmed failures of a run: its violated claims, that of its counterexample first, and then the others.
    pub(crate) fn all(results: &RunResults) -> Vec<Self> {
        let claims = broken(results).into_iter().map(Self::of);
        claims.chain(Self::errors(results)).collect()
    }

    /// The crashes and corrupt responses of a run, which have no claim.
    pub(super) fn errors(results: &RunResults) -> impl Iterator<Item = Self> {
        let findings = results.assessment.confirmed();
        findings
            .filter(|it| it.verdict() == RunVerdict::HarnessError)
            .map(Self::of_finding)
    }

    /// The same for any kind of violation.
    pub(super) fn of_any_kind(&self) -> Self {
        Self {
            anomaly: None,
            ..self.clone()
        }
    }

    /// When it was seen in a run of this schedule: the end of the last op of its counterexample, in milliseconds from the
    /// start of the load. None if another counterexample was drawn.
    pub(super) fn seen_ms(&self, results: &RunResults, schedule: &Schedule) -> Option<u64> {
        let drawn = results
            .counterexample
            .as_ref()
            .filter(|drawn| (&drawn.read_mode, &drawn.model) == (&self.read_mode, &self.model))?;
        let ends = drawn.ops.iter().map(|op| op.end_ns.unwrap_or(op.start_ns));
        let end_ns = ends.max()?;
        // A schedule is paused while it waits for triggers, so only the last fault relates its time to the clock.
        let last = preceding_fault(results).filter(|_| schedule.triggers().next().is_some());
        if let Some(last) = last {
            let scheduled = schedule.events.iter().find(|scheduled| scheduled.id == last.id)?;
            return Some(scheduled.start_ms + end_ns.saturating_sub(last.start_ns).div_ceil(NS_PER_MS));
        }
        let seen_ns = end_ns.saturating_sub(load_start_ns(results, schedule));
        Some(seen_ns.div_ceil(NS_PER_MS))
    }
}

/// The claims that a run broke, that of its counterexample first.
pub(super) fn broken(results: &RunResults) -> Vec<&Claim> {
    let broken = results.claims.iter();
    let mut broken: Vec<&Claim> = broken
        .filter(|claim| claim.verdict == ClaimVerdict::Invalid)
        .collect();
    let is_drawn = |claim: &Claim| {
        let drawn = results.counterexample.as_ref();
        drawn.is_some_and(|drawn| (&drawn.read_mode, &drawn.model) == (&claim.read_mode, &claim.claim))
    };
    broken.sort_by_key(|claim| !is_drawn(claim));
    broken
}

/// When load began, at the latest: so long before the first fault was asked for as the schedule says. Where that is not
/// known the clock's zero, which is earlier: what is counted from it is too long, never too short.
fn load_start_ns(results: &RunResults, schedule: &Schedule) -> u64 {
    let starts = results.faults.iter().filter_map(|fault| {
        let scheduled = schedule
            .events
            .iter()
            .find(|scheduled| scheduled.id == fault.id)?;
        fault.start_asked_ns?.checked_sub(scheduled.start_ms * NS_PER_MS)
    });
    starts.min().unwrap_or(0)
}

impl std::fmt::Display for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (
            self.read_mode.as_str(),
            self.model.as_str(),
            self.anomaly.as_deref(),
        ) {
            ("node", "running", None) => f.write_str("node crashed"),
            ("node", "running", Some(how)) => write!(f, "node crashed ({how})"),
            (subject, rule, anomaly) => f.write_str(&crate::output::headline(subject, rule, anomaly)),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use splitbrain_nemesis::schedule::{FaultKind, Intervals};
    use splitbrain_reports::results::{
        Counterexample, CounterexampleOp, FaultRecord, LatencyMs, StalenessFigures,
    };

    use super::*;

    pub(crate) fn target(read_mode: &str, anomaly: &str) -> Target {
        Target {
            read_mode: read_mode.to_owned(),
            model: "linearizable".to_owned(),
            anomaly: Some(anomaly.to_owned()),
        }
    }

    /// What a run found that broke all these.
    pub(crate) fn breaking(targets: &[Target]) -> RunResults {
        let claim = |target: &Target| Claim {
            system: "raft".to_owned(),
            read_mode: target.read_mode.clone(),
            claim: target.model.clone(),
            claim_overridden: false,
            lacks_operations: false,
            has_undecided_models: false,
            rules: Vec::new(),
            promise: String::new(),
            verdict: ClaimVerdict::Invalid,
            reason: String::new(),
            anomaly: target.anomaly.clone(),
            shape: None,
            shown_by: Vec::new(),
            strongest_model: None,
            staleness: StalenessFigures::default(),
            read_latency_ms: LatencyMs::default(),
        };
        let claims: Vec<Claim> = targets.iter().map(claim).collect();
        let findings: Vec<Finding> = claims.iter().map(|claim| Finding::of_claim(claim, "")).collect();
        RunResults {
            claims,
            ..crate::samples::run(&findings)
        }
    }

    pub(crate) fn drawn(read_mode: &str, ends_ns: &[Option<u64>]) -> Counterexample {
        let op = |end_ns: &Option<u64>| CounterexampleOp {
            index: 0,
            process: 0,
            process_name: None,
            text: "write 1".to_owned(),
            outcome: "ok".to_owned(),
            start_ns: 2_000_000_001,
            end_ns: *end_ns,
            culprit: false,
            in_short: None,
            counts_as: None,
        };
        Counterexample {
            read_mode: read_mode.to_owned(),
            model: "linearizable".to_owned(),
            key: 0,
            key_name: None,
            untimed: false,
            reason: String::new(),
            ops: ends_ns.iter().map(op).collect(),
            answered: Vec::new(),
            cycle: Vec::new(),
        }
    }

    #[test]
    fn what_the_counterexample_shows_comes_first() {
        let (lost, stale) = (target("log", "lost-write"), target("lease", "stale-read"));
        let mut results = breaking(&[stale.clone(), lost.clone()]);
        assert_eq!(Target::all(&results), [stale.clone(), lost.clone()]);
        results.counterexample = Some(drawn("log", &[]));
        assert_eq!(Target::all(&results), [lost, stale]);
    }

    #[test]
    fn the_moment_counts_from_the_start_of_the_load() {
        let kinds = [FaultKind::Partition];
        let schedule = Schedule::generate(1, &kinds, 10_000, &Intervals::for_time_limit(10_000), 5).unwrap();
        let first_ms = schedule.events[0].start_ms;
        let lost = target("log", "lost-write");
        let mut results = breaking(std::slice::from_ref(&lost));
        results.counterexample = Some(drawn("log", &[Some(4_000_000_001), None]));
        assert_eq!(lost.seen_ms(&results, &schedule), Some(4_001));
        // Load began half a second after the clock.
        results.faults.push(FaultRecord {
            id: 0,
            start_asked_ns: Some(first_ms * NS_PER_MS + 500_000_000),
            start_ns: 0,
            proven: true,
            ..FaultRecord::default()
        });
        assert_eq!(lost.seen_ms(&results, &schedule), Some(3_501));
        assert_eq!(target("lease", "lost-write").seen_ms(&results, &schedule), None);
    }
}
