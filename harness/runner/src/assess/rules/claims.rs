//! The history must satisfy the claim of each read mode, and the checker must decide each.

use splitbrain_check::OpKind;
use splitbrain_checker::counterexample::AnomalyClass;
use splitbrain_reports::assessment::{Finding, Gap, Limit, MissedWrites};
use splitbrain_reports::results::{Claim, ClaimVerdict, CounterexampleOp};

use crate::assess::names::UNDECIDED;
use crate::assess::outcome::Outcome;
use crate::assess::{Recording, findings};
use crate::check::invariants::DURABILITY;

/// How many errors of updates a finding quotes.
const QUOTED_MAX: usize = 4;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let claims = &run.examined.checked.claims;
    let mut violated = Vec::from_iter(claims.iter().filter(|it| it.verdict == ClaimVerdict::Invalid));
    // A lost write explains the other violations.
    violated.sort_by_key(|it| !DURABILITY.is_subject_of(it));
    let findings = violated
        .into_iter()
        .flat_map(|claim| findings::by_rule(claim, finding(run, claim)))
        .map(Outcome::Finding);
    claims
        .iter()
        .cloned()
        .map(Outcome::Claim)
        .chain(findings)
        .chain(hidden_rules(claims))
        .collect()
}

/// A workload's check that ends at its first violation says nothing about its other rules.
fn hidden_rules(claims: &[Claim]) -> Option<Outcome> {
    claims
        .iter()
        .flat_map(|it| &it.rules)
        .find(|it| !it.hides_no_rule)?;
    let detail = "the workload's `check` returned one violation, which hides those of any later rules";
    let advice = "use `yield` instead of `return`".to_owned();
    Some(Outcome::Limit(Limit::of_run(
        "hidden-rules",
        detail,
        Some(advice),
    )))
}

pub(super) fn check_decided(run: &Recording) -> Vec<Outcome> {
    let claims = run.examined.checked.claims.iter();
    let gap = |claim: &Claim| {
        Gap::new(
            UNDECIDED,
            format!("{} could not be checked: {}", claim.read_mode, claim.reason),
            None,
        )
    };
    claims
        .filter(|it| it.verdict == ClaimVerdict::Unknown)
        .map(gap)
        .map(Outcome::Gap)
        .collect()
}

/// The finding for a violated claim, with its node and the server's errors.
fn finding(run: &Recording, claim: &Claim) -> Finding {
    let (mut finding, history) = (findings::of_claim(claim), run.operations());
    let errors = run.facts.client_errors.of_updates.by_update();
    let quote = |op: &CounterexampleOp| {
        Some(format!(
            "{} by process {} {}",
            op.shown(),
            op.process,
            errors.get(&(op.process, op.start_ns))?
        ))
    };
    finding
        .evidence
        .extend(claim.shown_by.iter().filter_map(quote).take(QUOTED_MAX));
    if run.leases.is_some() && !claim.shown_by.is_empty() {
        finding
            .evidence
            .push("the durations shown are reduced by the tolerance for clock skew".to_owned());
    }
    let Some(culprit) = claim.shown_by.iter().find(|op| op.culprit) else {
        return finding;
    };
    let op = history.position(culprit.index).and_then(|at| history.ops.get(at));
    let is_routed = run.system.properties().driver.routes_requests();
    let node = op.and_then(|op| op.served_by.or(op.node.filter(|_| !is_routed)));
    // The last operation of a cycle need not be the wrong one, and no single node has lost a write.
    let class = claim.anomaly.as_ref().and_then(|it| it.parse().ok());
    let is_cycle = class == Some(AnomalyClass::ConflictingOrder);
    finding.node = node
        .filter(|_| !is_cycle && !DURABILITY.is_subject_of(claim))
        .and_then(|node| history.nodes.get(usize::from(node.0)).cloned());
    let Some(history) = run.registers() else {
        return finding;
    };
    finding
        .evidence
        .extend(op.and_then(|read| findings::possible_repetition(history, &read.to_register()?)));
    finding.operation = op.map(|op| register_operation(op.kind).to_owned());
    let misses_writes = class.is_some_and(AnomalyClass::may_miss_writes);
    if let Some(witness) = run
        .examined
        .survivors
        .witness(claim)
        .filter(|_| misses_writes && !has_wrong_updates(run))
    {
        finding.missed_writes = Some(MissedWrites::Survived);
        finding.evidence.push(witness);
    } else if misses_writes && !has_wrong_updates(run) {
        finding
            .evidence
            .push("the run does not show whether the missed write was lost or survived".to_owned());
    }
    finding
}

/// Whether a write was lost or an update got a wrong response. Stale reads then explain no violation by themselves.
fn has_wrong_updates(run: &Recording) -> bool {
    let history = run.operations();
    let is_update = |op: &CounterexampleOp| {
        history
            .position(op.index)
            .is_some_and(|at| !history.ops[at].is_read())
    };
    let mut claims = run.examined.checked.claims.iter();
    claims.any(|it| {
        it.anomaly.as_deref() == Some(AnomalyClass::LostWrite.name())
            || it.shown_by.iter().any(|op| op.culprit && is_update(op))
    })
}

fn register_operation(kind: OpKind) -> &'static str {
    match kind {
        OpKind::Read => "read",
        OpKind::Write => "write",
        OpKind::Cas => "cas",
    }
}
