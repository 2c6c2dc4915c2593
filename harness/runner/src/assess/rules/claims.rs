//! The history must satisfy the claim of each read mode, and the checker must decide each.

use splitbrain_check::OpKind;
use splitbrain_checker::consistency::Consistency;
use splitbrain_reports::assessment::{Finding, Gap, Limit, MissedWrites};
use splitbrain_reports::results::{Claim, ClaimVerdict, CounterexampleOp, JOINT};

use crate::assess::names::UNDECIDED;
use crate::assess::outcome::Outcome;
use crate::assess::{Recording, findings};

/// How many errors of updates a finding quotes.
const QUOTED_MAX: usize = 4;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let claims = &run.examined.checked.claims;
    let violated = claims.iter().filter(|it| it.verdict == ClaimVerdict::Invalid);
    let findings = violated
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

/// The read modes whose reads were never stale, so that they show whether a write that another mode missed still exists.
pub(in crate::assess) fn linearizable_modes(run: &Recording) -> Vec<&str> {
    let holds =
        |it: &&Claim| it.verdict == ClaimVerdict::Valid && it.claim == Consistency::Linearizable.name();
    run.examined
        .checked
        .claims
        .iter()
        .filter(holds)
        .map(|it| it.read_mode.as_str())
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
    finding.node = node.and_then(|node| history.nodes.get(usize::from(node.0)).cloned());
    let Some(history) = run.registers() else {
        return finding;
    };
    finding
        .evidence
        .extend(op.and_then(|read| findings::possible_repetition(history, &read.to_register()?)));
    finding.operation = op.map(|op| register_operation(op.kind).to_owned());
    let linearizable = linearizable_modes(run);
    let modes = [&linearizable[..], &[claim.read_mode.as_str()]]
        .concat()
        .join(JOINT);
    finding.missed_writes = findings::missed_writes(history, &modes);
    if finding.missed_writes == Some(MissedWrites::Survived)
        && !linearizable.is_empty()
        && claim.anomaly.as_deref() == Some("lost-write")
    {
        finding.summary += "; later reads returned missed writes, so they are not lost from every read mode";
    }
    finding
}

fn register_operation(kind: OpKind) -> &'static str {
    match kind {
        OpKind::Read => "read",
        OpKind::Write => "write",
        OpKind::Cas => "cas",
    }
}
