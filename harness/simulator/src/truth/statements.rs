//! What the results of a run say, and which of it is false.

use splitbrain_checker::counterexample::AnomalyClass;
use splitbrain_checker::history::{Action, History, Op, Outcome};
use splitbrain_reports::assessment::{Finding, FindingKind, MissedWrites};
use splitbrain_reports::results::{Claim, ClaimVerdict, RunResults};

use super::RunLoad;
use super::states::{States, acknowledged};
use super::violation::Violation;

/// The types of statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Statement {
    Lost,
    Survived,
    Count,
    NamedWrite,
    Operation,
    Node,
    Staleness,
    Repetition,
}

/// What became of the writes that operations missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Truth {
    Lost,
    NotLost,
    /// The nodes end with different values, so there is no single final log.
    Diverged,
}

/// What the results say of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Answer {
    Lost,
    Survived,
    Undecided,
    /// No finding is about a missed write that was acknowledged or may still exist.
    OtherAnomaly,
}

/// The results of one run beside its truth.
pub(super) struct Comparison<'a> {
    results: &'a RunResults,
    history: &'a History,
    states: &'a States,
    /// Whether every node stores every key.
    has_full_replicas: bool,
    /// Whether a node responds from its own state, and not from a cache or a quorum.
    serves_own_state: bool,
}

/// The number that directly precedes `words`.
fn number_before(text: &str, words: &str) -> Option<i64> {
    text.split_once(words)?.0.rsplit(' ').next()?.parse().ok()
}

fn misses_writes(anomaly: Option<&str>) -> bool {
    anomaly
        .and_then(|it| it.parse().ok())
        .is_some_and(AnomalyClass::may_miss_writes)
}

impl<'a> Comparison<'a> {
    pub(super) fn new(violation: &'a Violation, results: &'a RunResults) -> Self {
        let system = violation.system.as_str();
        Self {
            results,
            history: &violation.history,
            states: &violation.states,
            has_full_replicas: !["quorum", "2pc", "3pc"].contains(&system),
            serves_own_state: !["chubby", "pbft", "quorum"].contains(&system),
        }
    }

    fn findings(&self) -> impl Iterator<Item = &Finding> {
        let findings = self.results.assessment.findings.iter();
        findings.filter(|it| it.kind == FindingKind::Violation)
    }

    /// For each acknowledged write of the load, whether it is in the final log.
    fn fates(&self) -> impl Iterator<Item = Option<bool>> {
        let values = self
            .history
            .ops
            .iter()
            .filter(|op| !RunLoad::is_own(op.key))
            .filter_map(acknowledged);
        values.map(|value| self.states.is_in_final_log(value))
    }

    /// Whether an operation missed an acknowledged write that is not in the final log.
    fn misses_lost_write(&self) -> bool {
        let mut ops = self.history.ops.iter().filter(|op| !RunLoad::is_own(op.key));
        self.fates().any(|it| it == Some(false)) && ops.any(|op| self.states.misses_lost_write(op))
    }

    pub(super) fn truth(&self) -> Truth {
        match (
            self.states.have_diverged(self.has_full_replicas),
            self.misses_lost_write(),
        ) {
            (true, _) => Truth::Diverged,
            (false, true) => Truth::Lost,
            (false, false) => Truth::NotLost,
        }
    }

    pub(super) fn answer(&self) -> Answer {
        let says = |answer| self.findings().any(|it| it.missed_writes == Some(answer));
        let is_open =
            |it: &Finding| misses_writes(it.anomaly.as_deref()) && !it.summary.contains("then vanished");
        if says(MissedWrites::Lost)
            || self
                .findings()
                .any(|it| it.anomaly.as_deref() == Some("lost-write"))
        {
            Answer::Lost
        } else if says(MissedWrites::Survived) {
            Answer::Survived
        } else if self.findings().any(is_open) {
            Answer::Undecided
        } else {
            Answer::OtherAnomaly
        }
    }

    /// Each statement, with whether it is true and its text.
    pub(super) fn statements(&self) -> Vec<(Statement, bool, String)> {
        let (mut all, lost) = (Vec::new(), self.fates().filter(|it| *it != Some(true)).count());
        let reason = || self.results.reason.clone();
        match self.answer() {
            Answer::Lost => all.push((Statement::Lost, lost > 0, reason())),
            Answer::Survived => all.push((Statement::Survived, !self.misses_lost_write(), reason())),
            Answer::Undecided | Answer::OtherAnomaly => {}
        }
        for text in self
            .findings()
            .flat_map(|it| it.evidence.iter().chain([&it.summary]))
        {
            let mut add = |statement, is_true: Option<bool>| {
                all.extend(is_true.map(|it| (statement, it, text.clone())));
            };
            let is_gone = |words| {
                number_before(text, words).map(|value| self.states.is_in_final_log(value) != Some(true))
            };
            add(
                Statement::Count,
                number_before(text, " acknowledged write").map(|count| count as usize <= lost),
            );
            add(
                Statement::NamedWrite,
                is_gone(" on key").filter(|_| text.contains(" acknowledged write")),
            );
            add(Statement::NamedWrite, is_gone(" was lost"));
            add(Statement::NamedWrite, is_gone(" was never acknowledged"));
            add(
                Statement::NamedWrite,
                number_before(text, " survived").map(|value| self.states.exists(value)),
            );
            let repeated = number_before(text, " at ").filter(|_| text.contains("applied it twice"));
            add(
                Statement::Repetition,
                repeated.map(|value| self.states.was_applied_twice(value)),
            );
        }
        for claim in &self.results.claims {
            all.extend(self.blame(claim));
            all.extend(self.staleness(claim));
        }
        all
    }

    fn blame(&self, claim: &Claim) -> Vec<(Statement, bool, String)> {
        let culprit = claim.shown_by.iter().find(|op| op.culprit);
        let Some(culprit) = culprit.filter(|_| claim.verdict == ClaimVerdict::Invalid) else {
            return Vec::new();
        };
        let op = &self.history.ops[culprit.index as usize];
        let text = format!(
            "{}, {}: {}",
            claim.read_mode,
            claim.anomaly.as_deref().unwrap_or_default(),
            claim.reason
        );
        // The other anomalies are contradictions whose sentences blame no single operation.
        let anomaly = claim.anomaly.as_deref();
        let blames = misses_writes(anomaly) && anomaly != Some("conflicting-order");
        let mut shown = claim
            .shown_by
            .iter()
            .map(|it| &self.history.ops[it.index as usize]);
        let is_wrong = self.states.is_wrong(op)
            || text.contains("either response may be wrong") && shown.any(|it| self.states.is_wrong(it));
        let mut all = Vec::from_iter(blames.then(|| (Statement::Operation, is_wrong, text.clone())));
        let node = self
            .findings()
            .find(|it| it.is_about(claim))
            .and_then(|it| it.node.as_ref());
        if let Some(node) = node.filter(|_| self.serves_own_state && op.action == Action::Read) {
            let node = self.history.nodes.iter().position(|it| it == node).unwrap();
            all.push((Statement::Node, self.states.served(node, op), text));
        }
        all
    }

    /// The figures of staleness are lower bounds.
    fn staleness(&self, claim: &Claim) -> Option<(Statement, bool, String)> {
        let mode = self
            .history
            .read_modes
            .iter()
            .position(|it| *it == claim.read_mode)?;
        let figures = Some(&claim.staleness).filter(|it| it.stale_reads > 0)?;
        let is_read = |op: &&Op| {
            op.action == Action::Read
                && op.outcome == Outcome::Ok
                && op.read_mode.is_some_and(|it| usize::from(it.0) == mode)
        };
        let (mut reads, mut versions, mut ns) = (0, 0, 0);
        for op in self.history.ops.iter().filter(is_read) {
            if let Some((writes, first_ns)) = self.states.behind(op) {
                (reads, versions, ns) = (reads + 1, versions.max(writes), ns.max(op.invoked_ns - first_ns));
            }
        }
        let (said, ms) = (
            (
                figures.stale_reads,
                figures.versions_behind_max,
                figures.ms_behind_max,
            ),
            ns as f64 / 1e6,
        );
        let text = format!(
            "{}: {said:?} against {:?}",
            claim.read_mode,
            (reads, versions, ms)
        );
        Some((
            Statement::Staleness,
            said.0 <= reads && said.1 <= versions && said.2 <= ms,
            text,
        ))
    }
}
