//! The rule that clients are served again whenever no fault is active, wherever they were before.

use std::collections::BTreeMap;
use std::path::PathBuf;

use splitbrain_reports::assessment::{Finding, Gap, Limit, RuleOutcome};

use crate::assess::names::SERVICE_RESUMED;
use crate::assess::outcome::Outcome;
use crate::assess::{Recording, findings};
use crate::check::invariants::SERVICE;
use crate::config::plan::Plan;
use crate::output;
use crate::recording::{Cause, Pending, Unserved};

/// How many nodes a sentence lists.
const LISTED_MAX: usize = 2;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    // If the statuses never converged, the lost service is evidence of that finding.
    let has_converged = run.facts.recovery.as_ref().is_none_or(|it| it.failure.is_none());
    let Some(unserved) = run.facts.unserved.as_ref().filter(|_| has_converged) else {
        return Vec::new();
    };
    let mut outcomes = Vec::from_iter(unserved.limits(&run.plan).into_iter().map(Outcome::Limit));
    let directories = run.directories(&run.facts.setting.store);
    let outcome = unserved.outcome(&run.plan, &directories, |reason| {
        let claim = SERVICE.broken(&run.plan.system, reason.to_owned(), Vec::new());
        let finding = findings::of_claim(&claim);
        outcomes.push(Outcome::Claim(claim));
        finding
    });
    outcomes.extend(match outcome {
        RuleOutcome::Held => None,
        RuleOutcome::Violated(mut finding) => {
            if run.facts.load_end_ns.is_none() {
                finding.mark_unconfirmed("the run ended before its final recovery time was known");
            }
            Some(Outcome::Finding(finding))
        }
        RuleOutcome::NotChecked(gap) => Some(Outcome::Gap(gap)),
        RuleOutcome::OutOfScope(limit) => Some(Outcome::Limit(limit)),
    });
    outcomes
}

/// The node that failed to serve, as far as that is known.
fn responsible(pending: &Pending) -> usize {
    pending.last_failure.receiver.unwrap_or(pending.node)
}

impl Unserved {
    /// A sentence for each node that refuses something.
    pub(super) fn sentences(&self, plan: &Plan) -> Vec<String> {
        let (nodes, mut groups) = (plan.all_nodes(), group_by(self.refused(), responsible));
        groups.sort_by_key(|pending| {
            !pending
                .iter()
                .any(|it| it.is_lost(self.now_ns, self.recovery_time))
        });
        let sentence = |pending: &Vec<&Pending>| {
            let lost = pending
                .iter()
                .copied()
                .filter(|it| it.is_lost(self.now_ns, self.recovery_time));
            let lost = Vec::from_iter(lost);
            // Other keys may have begun to fail only recently.
            let pending = if lost.iter().any(|it| it.key.is_some()) {
                &lost
            } else {
                pending
            };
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
            let late = commonest.late_response.as_ref();
            let late = late.or_else(|| pending.iter().find_map(|it| it.late_response.as_ref()));
            format!(
                "{subject} served no {} for {} s without faults: the last {} requests failed, most recently with `{}`{}",
                operations(plan, pending),
                self.now_ns.saturating_sub(since_ns) / 1_000_000_000,
                pending.iter().map(|it| it.failures).sum::<u64>(),
                commonest.last_failure.error,
                late.map_or_else(String::new, |it| format!(", and the last late response was {it}"))
            )
        };
        groups.iter().map(sentence).collect()
    }

    /// The result of the rule, apart from its [`limits`](Self::limits). `violate` turns a reason into the finding.
    fn outcome(
        &self,
        plan: &Plan,
        directories: &[PathBuf],
        violate: impl FnOnce(&str) -> Finding,
    ) -> RuleOutcome {
        let mut sentences = self.sentences(plan);
        let others = sentences.split_off(sentences.len().min(LISTED_MAX));
        let reason = sentences.join("; ");
        let gap = |why: &str, advice: &str| {
            RuleOutcome::NotChecked(Gap::new(
                SERVICE_RESUMED,
                format!("{reason}; {why}"),
                Some(advice.to_owned()),
            ))
        };
        let mut lost = self
            .refused()
            .filter(|it| it.is_lost(self.now_ns, self.recovery_time) && !it.is_slow);
        match (lost.clone().min_by_key(|it| it.node), &self.exemption) {
            _ if sentences.is_empty() => RuleOutcome::Held,
            (_, Some(exemption)) => gap(exemption, see_node_logs(plan)),
            (None, _) if self.refused().any(|it| it.is_slow) => gap(
                "the system may only be slower than the timeout",
                &format!("raise --op-timeout (now {})", plan.load.op_timeout),
            ),
            (None, _) => gap("too few requests failed to report a finding", "raise --rate"),
            _ if self.is_host_busy() => gap("the host may be overloaded", "stop other programs"),
            (Some(first), None) => {
                let mut finding = violate(&reason);
                (finding.node, finding.time_ns) = (
                    Some(plan.all_nodes()[responsible(first)].clone()),
                    Some(first.since_ns),
                );
                (finding.operation, finding.evidence) = (Some(first.operation.clone()), others);
                finding.evidence.extend(never_served(plan, first));
                finding
                    .evidence
                    .extend((first.last_failure.cause == Cause::Timeout).then(|| {
                        format!(
                            "if the system is only slow, raise --op-timeout (now {})",
                            plan.load.op_timeout
                        )
                    }));
                (finding.key, finding.last_served_ns) = (first.key, first.last_served_ns);
                let error = output::without_path_delimiters(&first.last_failure.error, directories);
                finding.message = Some(output::normalized(&error));
                if let Some(caveat) = self.overload.as_ref().err().or(self.caveat.as_ref()) {
                    finding.mark_unconfirmed(caveat);
                }
                if lost.clone().all(|it| it.last_failure.cause == Cause::Conflict) {
                    finding
                        .mark_unconfirmed("conflicts may be contention; lower --concurrency or raise --keys");
                }
                if lost.clone().all(Pending::may_be_standby) {
                    finding.mark_unconfirmed("the node may be a standby, because no roles are known");
                }
                // The program may report a result, such as a lack of stock, as a rejection.
                if plan.has_own_workload() && lost.all(|it| it.may_be_result) {
                    finding.mark_unconfirmed(
                        "if this error is a result of the operation, return it instead of raising it",
                    );
                }
                RuleOutcome::Violated(finding)
            }
        }
    }

    /// A limit for each reason why a pending operation was not checked. It names all nodes to which the reason applies.
    fn limits(&self, plan: &Plan) -> Vec<Limit> {
        let nodes = plan.all_nodes();
        let limit = |pending: Vec<&Pending>, verb: &str, reason: &str, advice: Option<&str>| {
            let clause = |of_node: &Vec<&Pending>| {
                format!("{} {verb} {}", nodes[of_node[0].node], operations(plan, of_node))
            };
            let clauses = Vec::from_iter(group_by(pending, |it| it.node).iter().map(clause));
            let detail = format!("{}{reason}", clauses.join(", and "));
            (!clauses.is_empty()).then(|| Limit::of_run(SERVICE_RESUMED, detail, advice.map(str::to_owned)))
        };
        let (moved, mut unrequested): (Vec<_>, Vec<_>) = self.pending.iter().partition(|it| it.has_moved);
        unrequested.retain(|it| it.failures == 0);
        let limits = [
            limit(
                moved,
                "no longer serves",
                ", which other nodes now serve",
                Some("report the roles of the nodes in their status"),
            ),
            limit(
                unrequested,
                "was sent no",
                " at the end of the load",
                Some("use `run` with a higher --rate"),
            ),
            limit(
                self.corrupted.iter().collect(),
                "served no",
                " after the faults, which is not required of a node with corrupted files",
                None,
            ),
        ];
        limits.into_iter().flatten().collect()
    }
}

/// For an operation that a node has never served: which nodes do, and how to declare that.
fn never_served(plan: &Plan, pending: &Pending) -> Option<String> {
    let nodes = plan.all_nodes();
    let declaration = match Some(plan.spec()).filter(|it| it.has_file() && plan.maelstrom().is_none()) {
        None => "",
        Some(_) if pending.has_role => "; if that is intended, set `standbys = true` in the system file",
        Some(_) => {
            "; if that is intended, add a `status` with `leader` to [client], or set `standbys = true` in the system file"
        }
    };
    Some(format!(
        "{} has never served {}, although {} does{declaration}",
        nodes[pending.node],
        name(plan, pending),
        nodes[*pending.serving_peers.first()?]
    ))
}

/// Where to find the logs of the nodes. A run does not store those of an existing cluster.
pub(super) fn see_node_logs(plan: &Plan) -> &'static str {
    match plan.is_external() {
        true => "see the servers' own logs",
        false => "see the logs in the run's nodes/ directory",
    }
}

/// The operations of each node, in the order of the nodes.
fn group_by<'a>(
    pending: impl IntoIterator<Item = &'a Pending>,
    node: fn(&Pending) -> usize,
) -> Vec<Vec<&'a Pending>> {
    let mut groups = BTreeMap::<usize, Vec<&Pending>>::new();
    for it in pending {
        groups.entry(node(it)).or_default().push(it);
    }
    groups.into_values().collect()
}

/// The operations as a list with `or`.
fn operations(plan: &Plan, pending: &[&Pending]) -> String {
    list(pending.iter().map(|it| match it.key {
        Some(key) => format!("{} of key {key}", name(plan, it)),
        None => name(plan, it),
    }))
}

fn name(plan: &Plan, pending: &Pending) -> String {
    match pending.read_mode.filter(|_| plan.read_modes.len() > 1) {
        Some(mode) => format!("{} ({})", pending.operation, plan.read_modes[mode].name),
        None => pending.operation.clone(),
    }
}

fn list(names: impl Iterator<Item = String>) -> String {
    let mut names = Vec::from_iter(names);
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
    use crate::config::options::Options;
    use crate::config::registry::Registry;
    use crate::recording::Failure;
    use std::time::Duration;

    fn plan() -> Plan {
        configure(
            Options::from_command("splitbrain run").unwrap(),
            &Registry::default(),
        )
        .unwrap()
    }

    fn outcome(change: impl FnOnce(&mut Unserved)) -> RuleOutcome {
        outcome_of(&plan(), change)
    }

    fn outcome_of(plan: &Plan, change: impl FnOnce(&mut Unserved)) -> RuleOutcome {
        let violate =
            |reason: &str| findings::of_claim(&SERVICE.broken("raft", reason.to_owned(), Vec::new()));
        unserved(change).outcome(plan, std::slice::from_ref(&plan.store), violate)
    }

    fn unserved(change: impl FnOnce(&mut Unserved)) -> Unserved {
        let pending = Pending {
            node: 1,
            operation: "write".to_owned(),
            read_mode: None,
            key: None,
            since_ns: 2_000_000_000,
            failures: 40,
            last_served_ns: Some(1_000_000_000),
            interval_ns: 0,
            last_failure: Failure {
                invoked_ns: 31_000_000_000,
                duration: Duration::ZERO,
                receiver: Some(1),
                error: "frozen".to_owned(),
                cause: Cause::Rejection,
            },
            late_response: None,
            is_slow: false,
            serving_peers: Vec::new(),
            has_role: true,
            may_be_result: false,
            has_moved: false,
        };
        let mut unserved = Unserved {
            pending: vec![pending],
            corrupted: Vec::new(),
            now_ns: 32_000_000_000,
            recovery_time: Duration::from_secs(30),
            overload: Ok(0.1),
            exemption: None,
            caveat: None,
        };
        change(&mut unserved);
        unserved
    }

    #[test]
    fn a_finding_names_the_node_the_operation_and_the_error() {
        let RuleOutcome::Violated(finding) = outcome(|_| {}) else {
            panic!()
        };
        assert!(finding.confirmed && finding.node.as_deref() == Some("n2"));
        assert_eq!(finding.message.as_deref(), Some("frozen"));
        assert_eq!(finding.last_served_ns, Some(1_000_000_000));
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
    fn the_first_certain_outage_is_reported_with_its_whole_duration() {
        let ascending = [
            unserved(|it| (it.now_ns, it.pending[0].failures) = (4 * it.now_ns, 2)),
            unserved(|it| (it.now_ns, it.overload) = (3 * it.now_ns, Ok(0.9))),
            unserved(|it| (it.now_ns, it.pending[0].since_ns) = (3 * it.now_ns, 9_000_000_000)),
            unserved(|_| {}),
            unserved(|it| it.now_ns *= 2),
        ];
        assert!(ascending.is_sorted_by(|a, b| a.severity() < b.severity()));
    }

    #[test]
    fn a_finding_quotes_the_late_response() {
        let outcome = outcome(|it| it.pending[0].late_response = Some("`the disk is full`".to_owned()));
        assert!(matches!(outcome, RuleOutcome::Violated(finding)
            if finding.summary.ends_with("the last late response was `the disk is full`")));
    }

    #[test]
    fn a_success_after_the_timeout_is_no_loss_of_service() {
        let RuleOutcome::NotChecked(gap) = outcome(|it| it.pending[0].is_slow = true) else {
            panic!()
        };
        assert!(gap.advice.unwrap().contains("--op-timeout"));
    }

    #[test]
    fn a_node_that_never_serves_may_be_a_standby_only_without_roles_and_beside_one_server() {
        for (has_role, peers, is_confirmed) in [
            (true, vec![0], true),
            (false, vec![0, 2], true),
            (false, vec![0], false),
        ] {
            let outcome =
                outcome(|it| (it.pending[0].has_role, it.pending[0].serving_peers) = (has_role, peers));
            assert!(matches!(outcome, RuleOutcome::Violated(finding)
                if finding.confirmed == is_confirmed && finding.evidence == ["n2 has never served write, although n1 does"]));
        }
    }

    #[test]
    fn every_node_that_was_not_checked_is_in_a_limit() {
        let unchecked = |it: &mut Unserved| {
            let refused = it.pending[0].clone();
            let at = |node, failures, has_moved| Pending {
                node,
                failures,
                has_moved,
                ..refused.clone()
            };
            it.pending = vec![at(0, 0, false), at(1, 9, true), at(2, 0, false)];
            it.corrupted = vec![at(3, 9, false)];
        };
        assert_eq!(outcome(unchecked), RuleOutcome::Held);
        assert_eq!(
            Vec::from_iter(
                unserved(unchecked)
                    .limits(&plan())
                    .into_iter()
                    .map(|it| it.detail)
            ),
            [
                "n2 no longer serves write, which other nodes now serve",
                "n1 was sent no write, and n3 was sent no write at the end of the load",
                "n4 served no write after the faults, which is not required of a node with corrupted files"
            ]
        );
        assert_eq!(unserved(|_| {}).limits(&plan()), []);
    }

    #[test]
    fn a_space_in_the_directory_of_a_run_does_not_change_the_message() {
        let (store, mut plan) = (
            tempfile::Builder::new().prefix("a job").tempdir().unwrap(),
            plan(),
        );
        plan.edit().store = store.path().canonicalize().unwrap();
        let error = format!("cannot open {}/a/nodes/n2/data/wal", plan.store.display());
        let RuleOutcome::Violated(finding) = outcome_of(&plan, |it| it.pending[0].last_failure.error = error)
        else {
            panic!()
        };
        assert_eq!(finding.message.as_deref(), Some("cannot open .../wal"));
    }

    #[test]
    fn an_existing_cluster_has_no_logs_in_the_run_directory() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("existing.toml");
        let text = "name = 'existing'\naddresses = ['127.0.0.1:7000']\nleader = false\nversions = 'none'\n\
                    client.driver = 'json-lines'";
        std::fs::write(&file, text).unwrap();
        let line = format!(
            "splitbrain run --system {} --nemesis none --allow-external",
            file.display()
        );
        let existing = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
        assert_eq!(see_node_logs(&existing), "see the servers' own logs");
        assert!(see_node_logs(&plan()).contains("nodes/"));
    }
}
