//! The rule that clients are served again after the faults, wherever they were before.

use std::collections::BTreeMap;
use std::time::Duration;

use splitbrain_reports::assessment::{Gap, Limit, RuleOutcome};

use super::findings;
use crate::check::invariants::SERVICE;
use crate::config::test_file::Test;
use crate::load::service::{Cause, Pending};

/// The name of its gaps and limits.
pub(super) const NAME: &str = "service-resumed";
/// Fewer consecutive failures may be chance.
const FAILURES_MIN: u64 = 5;
/// The host must have been overloaded for less than this share of the wait.
const OVERLOAD_MAX: f64 = 0.5;
/// How many nodes a sentence lists.
const LISTED_MAX: usize = 2;

/// What was still pending when a run stopped waiting.
#[derive(Clone, Debug)]
pub(crate) struct Unserved {
    pub(crate) pending: Vec<Pending>,
    pub(crate) now_ns: u64,
    pub(crate) recovery_time: Duration,
    /// The share of the wait for which the host was overloaded, or why that is unknown.
    pub(crate) overload: Result<f64, String>,
    /// Why the system may refuse its clients permanently.
    pub(crate) exemption: Option<String>,
}

/// Whether an operation has been refused for the whole recovery time.
pub(crate) fn is_lost(pending: &Pending, now_ns: u64, recovery_time: Duration) -> bool {
    let age = |ns: u64| Duration::from_nanos(ns.saturating_sub(pending.since_ns));
    // Clients may have left the node after its first failures.
    let is_recent = age(pending.last_failure.invoked_ns) >= recovery_time / 2;
    pending.failures >= FAILURES_MIN && is_recent && age(now_ns) >= recovery_time
}

/// The node that failed to serve, as far as that is known.
fn responsible(pending: &Pending) -> usize {
    pending.last_failure.receiver.unwrap_or(pending.node)
}

impl Unserved {
    /// Whether only the load of the host prevents a finding.
    pub(crate) fn is_host_busy(&self) -> bool {
        self.has_refusals() && self.overload.as_ref().is_ok_and(|share| *share >= OVERLOAD_MAX)
    }

    pub(crate) fn has_refusals(&self) -> bool {
        self.refused().next().is_some()
    }

    fn refused(&self) -> impl Iterator<Item = &Pending> + Clone {
        self.pending.iter().filter(|it| it.failures > 0 && !it.has_moved)
    }

    /// A sentence for each node that refuses something.
    pub(crate) fn sentences(&self, test: &Test) -> Vec<String> {
        let (nodes, mut by_node) = (test.all_nodes(), BTreeMap::<usize, Vec<&Pending>>::new());

        self.refused()
            .for_each(|it| by_node.entry(responsible(it)).or_default().push(it));
        let mut groups: Vec<Vec<&Pending>> = by_node.into_values().collect();
        groups.sort_by_key(|pending| {
            !pending
                .iter()
                .any(|it| is_lost(it, self.now_ns, self.recovery_time))
        });
        let sentence = |pending: &Vec<&Pending>| {
            let since_ns = pending.iter().map(|it| it.since_ns).max().unwrap_or(0);
            let commonest = pending
                .iter()
                .max_by_key(|it| it.failures)
                .expect("no group is empty");
            let node = &nodes[responsible(commonest)];
            let subject = match commonest.last_failure.receiver {
                Some(_) => node.clone(),
                None => format!("the clients of {node} were"),
            };
            format!(
                "{subject} served no {} for {} s without faults: the last {} requests failed, most recently with `{}`",
                operations(test, pending),
                self.now_ns.saturating_sub(since_ns) / 1_000_000_000,
                pending.iter().map(|it| it.failures).sum::<u64>(),
                commonest.last_failure.error
            )
        };
        groups.iter().map(sentence).collect()
    }

    /// The result of the rule. A violation comes with the reason of its claim.
    pub(crate) fn outcome(&self, test: &Test) -> (RuleOutcome, String) {
        let mut sentences = self.sentences(test);
        let others = sentences.split_off(sentences.len().min(LISTED_MAX));
        let reason = sentences.join("; ");
        let gap = |why: &str, advice: &str| {
            RuleOutcome::NotChecked(Gap::new(
                NAME,
                format!("{reason}; {why}"),
                Some(advice.to_owned()),
            ))
        };
        let mut lost = self
            .refused()
            .filter(|it| is_lost(it, self.now_ns, self.recovery_time));
        let outcome = match (lost.clone().min_by_key(|it| it.node), &self.exemption) {
            _ if sentences.is_empty() => self.untested(test),
            (_, Some(exemption)) => gap(exemption, "see the logs in the run's nodes/ directory"),
            (None, _) => gap("too few requests failed to report a finding", "raise --rate"),
            _ if self.is_host_busy() => gap("the host may be overloaded", "stop other programs"),
            (Some(first), None) => {
                let mut finding =
                    findings::of_claim(&SERVICE.broken(&test.system, reason.clone(), Vec::new()));
                (finding.node, finding.time_ns) = (
                    Some(test.all_nodes()[responsible(first)].clone()),
                    Some(first.since_ns),
                );
                (finding.operation, finding.evidence) = (Some(first.operation.name.to_owned()), others);
                if let Err(unknown) = &self.overload {
                    finding.mark_unconfirmed(unknown);
                }
                if lost.clone().all(|it| it.last_failure.cause == Cause::Conflict) {
                    finding
                        .mark_unconfirmed("conflicts may be contention; lower --concurrency or raise --keys");
                }
                // The program may report a result, such as a lack of stock, as a rejection.
                if test.has_own_workload() && lost.all(|it| it.may_be_result) {
                    finding.mark_unconfirmed(
                        "if this error is a result of the operation, return it instead of raising it",
                    );
                }
                RuleOutcome::Violated(finding)
            }
        };
        (outcome, reason)
    }

    /// The result if nothing was refused without an explanation.
    fn untested(&self, test: &Test) -> RuleOutcome {
        let Some(first) = self.pending.first() else {
            return RuleOutcome::Held;
        };
        let is_alike = |it: &&Pending| (it.node, it.has_moved) == (first.node, first.has_moved);
        let what = operations(test, &Vec::from_iter(self.pending.iter().filter(is_alike)));
        let node = &test.all_nodes()[first.node];
        let (detail, advice) = match first.has_moved {
            true => (
                format!("{node} no longer serves {what}, which another node took over"),
                "report the roles of the nodes in their status",
            ),
            false => (
                format!("{node} was sent no {what} after the cluster recovered"),
                "raise --rate",
            ),
        };
        RuleOutcome::OutOfScope(Limit::of_run(NAME, detail, Some(advice.to_owned())))
    }
}

/// The operations as a list with `or`.
fn operations(test: &Test, pending: &[&Pending]) -> String {
    let name = |it: &&Pending| match it.operation.read_mode.filter(|_| test.read_modes.len() > 1) {
        Some(mode) => format!("{} ({})", it.operation.name, test.read_modes[mode].name),
        None => it.operation.name.to_owned(),
    };
    let mut names: Vec<String> = pending.iter().map(name).collect();
    names.sort();
    names.dedup();
    let last = names.pop().unwrap_or_default();
    match names.is_empty() {
        true => last,
        false => format!("{} or {last}", names.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::config::options::TestOptions;
    use crate::load::service::{Failure, Operation};

    fn outcome(change: impl FnOnce(&mut Unserved)) -> RuleOutcome {
        let pending = Pending {
            node: 1,
            operation: Operation {
                name: "write",
                read_mode: None,
            },
            since_ns: 2_000_000_000,
            failures: 40,
            interval_ns: 0,
            last_failure: Failure {
                invoked_ns: 31_000_000_000,
                receiver: Some(1),
                error: "frozen".to_owned(),
                cause: Cause::Rejection,
            },
            may_be_result: false,
            has_moved: false,
        };
        let mut unserved = Unserved {
            pending: vec![pending],
            now_ns: 32_000_000_000,
            recovery_time: Duration::from_secs(30),
            overload: Ok(0.1),
            exemption: None,
        };
        change(&mut unserved);
        let test = configure(TestOptions::from_command("splitbrain run").unwrap()).unwrap();
        unserved.outcome(&test).0
    }

    #[test]
    fn a_finding_names_the_node_the_operation_and_the_error() {
        let RuleOutcome::Violated(finding) = outcome(|_| {}) else {
            panic!()
        };
        assert!(finding.confirmed && finding.node.as_deref() == Some("n2"));
        assert_eq!(
            finding.summary,
            "the cluster did not recover: n2 served no write for 30 s without faults: the last 40 requests failed, most recently with `frozen`"
        );
        let RuleOutcome::Violated(routed) = outcome(|it| it.pending[0].last_failure.receiver = Some(2))
        else {
            panic!()
        };
        assert!(routed.node.as_deref() == Some("n3") && routed.summary.contains("n3 served no"));
    }

    #[test]
    fn refusals_never_count_as_service() {
        let is_gap = |outcome| matches!(outcome, RuleOutcome::NotChecked(_));
        assert!(is_gap(outcome(|it| it.overload = Ok(0.9))));
        assert!(is_gap(outcome(|it| it.pending[0].failures = 2)));
        assert!(is_gap(outcome(|it| it.now_ns -= 1)));
        assert!(is_gap(outcome(
            |it| it.pending[0].last_failure.invoked_ns = 3_000_000_000
        )));
        let conflicts = outcome(|it| it.pending[0].last_failure.cause = Cause::Conflict);
        assert!(matches!(conflicts, RuleOutcome::Violated(finding) if !finding.confirmed));
        assert!(is_gap(outcome(
            |it| it.exemption = Some("n1 is corrupted".to_owned())
        )));
        let unmeasured = outcome(|it| it.overload = Err("unknown".to_owned()));
        assert!(matches!(unmeasured, RuleOutcome::Violated(finding) if !finding.confirmed));
    }

    #[test]
    fn what_was_not_requested_again_is_a_limit() {
        assert!(matches!(
            outcome(|it| it.pending[0].failures = 0),
            RuleOutcome::OutOfScope(_)
        ));
        assert_eq!(outcome(|it| it.pending.clear()), RuleOutcome::Held);
    }
}
