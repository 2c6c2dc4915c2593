//! Checks the claims of a run's read modes, for every workload.

use std::collections::BTreeMap;

use splitbrain_check::{CheckOptions, Operation, Operations, Outcome};
use splitbrain_checker::history::{History, Outcome as OpOutcome};
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::{Claim, ClaimVerdict, Counterexample, JOINT, LatencyMs, StalenessFigures};

use super::RunHistory;
use super::claim_checker::{ClaimChecker, Context};
use super::invariants::DURABILITY;
use super::register_claims::RegisterClaims;
use crate::config::plan::{JudgedMode, Plan};
use crate::failure::Result;

/// The claims of a run and their verdicts.
#[derive(Clone, Debug, Default)]
pub struct Checked {
    /// One for each read mode. Then one for each claim that modes violate only together, and for each violated invariant.
    pub claims: Vec<Claim>,
    /// The counterexample of a lost write, or else of the first violated claim.
    pub counterexample: Option<Counterexample>,
    /// The outcome of each claim, with its explanation. Claims that were merged from parts, or recorded, have none.
    pub outcomes: Vec<Outcome>,
}

impl Checked {
    /// The result for a run without operations that could be checked.
    #[must_use]
    pub fn empty(plan: &Plan) -> Self {
        let outcome = Outcome::new(0, ClaimVerdict::Unknown, "there are no ops to check".to_owned());
        let claim = |mode| unknown_claim(plan, mode, outcome.reason.clone());
        Self {
            claims: plan.read_modes.iter().map(claim).collect(),
            counterexample: None,
            outcomes: vec![outcome; plan.read_modes.len()],
        }
    }
}

/// What is known about a run of `plan` that has ended.
///
/// # Errors
/// If its system is unknown.
pub fn context(plan: &Plan) -> Result<Context<'_>> {
    Ok(Context {
        modes: &plan.read_modes,
        versions: plan.versions()?,
        is_user_system: !plan.has_exact_versions(),
        has_clock_faults: plan
            .faults
            .schedule
            .kinds()
            .into_iter()
            .any(FaultKind::strikes_clocks),
        is_complete: true,
    })
}

/// The read modes that are checked together, given the claim of each: first the joint claims, then each other mode alone.
pub fn groups<'a>(
    checker: &dyn ClaimChecker,
    claims: impl Iterator<Item = &'a str>,
) -> Vec<(&'a str, Vec<usize>)> {
    let (mut joint, mut single) = (BTreeMap::<&str, Vec<usize>>::new(), Vec::new());
    for (mode, claim) in claims.enumerate() {
        match checker.is_joint(claim) {
            true => joint.entry(claim).or_default().push(mode),
            false => single.push((claim, vec![mode])),
        }
    }
    joint.into_iter().chain(single).collect()
}

/// Checks every read mode of `plan` against its claim. A group of modes is checked together first, because what holds for all reads
/// holds for those of each mode. Only if that fails is each checked alone.
///
/// # Errors
/// If a claim is unknown, or an operation is not one of the workload.
pub fn check_claims(plan: &Plan, run: &RunHistory<'_>, limits: &CheckOptions) -> Result<Checked> {
    check_claims_with(
        plan,
        &run.operations,
        &*run.checker(context(plan)?),
        plan.ok_ops_min(),
        limits,
    )
}

/// The same for registers, without the staleness and the strongest model of each claim, on which no verdict depends.
///
/// # Errors
/// If a claim is unknown.
pub fn check_registers(plan: &Plan, history: &History, limits: &CheckOptions) -> Result<Checked> {
    if history.ops.is_empty() {
        return Ok(Checked::empty(plan));
    }
    let operations = Operations::from(history);
    let checker = RegisterClaims::new(history, &operations, context(plan)?).without_measurements();
    check_claims_with(plan, &operations, &checker, plan.ok_ops_min(), limits)
}

/// The same with this `checker`. A claim holds only if `history`, which may be a sample, has `reads_min` reads of its
/// mode.
pub(super) fn check_claims_with(
    plan: &Plan,
    history: &Operations,
    checker: &dyn ClaimChecker,
    reads_min: u64,
    limits: &CheckOptions,
) -> Result<Checked> {
    let report = |modes: &[usize], finding, limits: &CheckOptions| {
        let is_read = |op: &&Operation| {
            op.outcome == OpOutcome::Ok && op.is_read() && !op.is_local && op.has_read_mode(modes)
        };
        let reads = history.ops.iter().filter(is_read).count() as u64;
        report(
            plan,
            checker,
            modes,
            finding,
            (reads < reads_min).then_some(reads),
            limits,
        )
    };
    let groups = groups(checker, plan.read_modes.iter().map(|mode| mode.claim.as_str()));
    let (mut by_mode, mut joint) = (BTreeMap::new(), Vec::new());
    for (groups_left, (claim, modes)) in (1..=groups.len() as u32).rev().zip(&groups) {
        let limits = limits.for_part(groups_left);
        let together = checker.check(claim, modes, &limits.for_part(2))?;
        let is_settled = together.verdict == ClaimVerdict::Valid || modes.len() == 1;
        for (modes_left, mode) in (1..=modes.len() as u32).rev().zip(modes) {
            let limits = limits.for_part(if is_settled { 1 } else { modes_left });
            let alone = match is_settled {
                true => together.clone(),
                false => checker.check(claim, &[*mode], &limits)?,
            };
            by_mode.insert(*mode, report(&[*mode], alone, &limits));
        }
        if is_settled {
            continue;
        }
        let with = |verdict| -> Vec<usize> {
            let modes = modes.iter().copied();
            modes.filter(|mode| by_mode[mode].0.verdict == verdict).collect()
        };
        let held = with(ClaimVerdict::Valid);
        let is_unexplained =
            together.verdict == ClaimVerdict::Invalid && with(ClaimVerdict::Invalid).is_empty();
        // No single mode is at fault, so this is a claim of its own.
        if held == *modes || is_unexplained {
            joint.push(report(modes, together, &limits));
        } else if held.len() > 1 {
            let others = checker.check(claim, &held, &limits)?;
            if others.verdict != ClaimVerdict::Valid {
                joint.push(report(&held, others, &limits));
            }
        }
    }
    let has_violation = by_mode
        .values()
        .chain(&joint)
        .any(|(claim, _)| claim.verdict == ClaimVerdict::Invalid);
    let invariant = checker.invariant_violations(&plan.system, has_violation, limits);
    // A lost write explains the other violations.
    let loss = invariant
        .iter()
        .find(|(claim, _)| DURABILITY.is_subject_of(claim));
    let mut checked = Checked {
        counterexample: loss.map(|(_, found)| found.clone()),
        ..Checked::default()
    };
    let invariant = invariant.into_iter().map(|(claim, found)| {
        let outcome = Outcome {
            counterexample: Some(found),
            anomaly: claim.anomaly.clone(),
            ..Outcome::new(history.ops.len(), claim.verdict, claim.reason.clone())
        };
        (claim, outcome)
    });
    for (claim, outcome) in by_mode.into_values().chain(joint).chain(invariant) {
        checked.claims.push(claim);
        checked.counterexample = checked.counterexample.or_else(|| outcome.counterexample.clone());
        checked.outcomes.push(outcome);
    }
    Ok(checked)
}

/// The claim of these read modes as the results show it. With `too_few_reads`, it had no chance to be violated and does
/// not hold.
fn report(
    plan: &Plan,
    checker: &dyn ClaimChecker,
    modes: &[usize],
    mut finding: Outcome,
    too_few_reads: Option<u64>,
    limits: &CheckOptions,
) -> (Claim, Outcome) {
    let selected = || modes.iter().map(|mode| &plan.read_modes[*mode]);
    let mut claim = Claim {
        read_mode: selected()
            .map(|mode| mode.name.as_str())
            .collect::<Vec<_>>()
            .join(JOINT),
        claim_overridden: selected().any(|mode| mode.claim_overridden),
        verdict: finding.verdict,
        anomaly: finding.anomaly.clone(),
        shape: finding.shape.clone(),
        rules: finding.rules.clone(),
        lacks_operations: finding.lacks_evidence,
        shown_by: finding
            .counterexample
            .iter()
            .flat_map(|found| found.ops.clone())
            .collect(),
        ..unknown_claim(plan, &plan.read_modes[modes[0]], finding.reason.clone())
    };
    if modes.len() > 1 {
        claim.promise =
            "these read modes expose the same objects, so one order must explain all their reads".to_owned();
        claim.reason.insert_str(0, "together: ");
    }
    if claim.verdict == ClaimVerdict::Valid
        && let Some(reads) = too_few_reads
    {
        (claim.verdict, claim.reason) = (ClaimVerdict::Unknown, checker.too_few_reads(reads));
        claim.lacks_operations = true;
    }
    checker.describe(&mut claim, modes, too_few_reads.is_none(), limits);
    finding.counterexample = finding.counterexample.map(|found| Counterexample {
        read_mode: claim.read_mode.clone(),
        model: claim.claim.clone(),
        ..found
    });
    (claim, finding)
}

fn unknown_claim(plan: &Plan, mode: &JudgedMode, reason: String) -> Claim {
    Claim {
        system: plan.system.clone(),
        read_mode: mode.name.clone(),
        claim: mode.claim.clone(),
        claim_overridden: mode.claim_overridden,
        lacks_operations: false,
        has_undecided_models: false,
        rules: Vec::new(),
        promise: mode.promise.clone(),
        verdict: ClaimVerdict::Unknown,
        reason,
        anomaly: None,
        shape: None,
        shown_by: Vec::new(),
        strongest_model: None,
        staleness: StalenessFigures::default(),
        read_latency_ms: LatencyMs::default(),
    }
}

#[cfg(test)]
mod tests {
    use crate::config::registry::Registry;
    use splitbrain_checker::history::{Action, Op};
    use splitbrain_checker::history::{Key, NodeName, ProcessId, ReadModeId, Value, Version};

    use super::*;
    use crate::check::{results, run_options};
    use crate::config::defaults::OK_OPS_MIN;
    use crate::config::options::Options;

    use ClaimVerdict::{Invalid, Unknown, Valid};

    /// A write of 1, then by each of two modes some reads: `log` sees the 1, `leader-local` still nil.
    fn history_with_stale_reads(reads: u64) -> History {
        let op = |process, action, mode, invoked_ns, observed| Op {
            process: ProcessId(process),
            key: Key(0),
            action,
            outcome: OpOutcome::Ok,
            invoked_ns,
            completed_ns: Some(invoked_ns + 5),
            observed,
            version: Some(Version(u64::from(observed != Some(None)))),
            read_mode: Some(ReadModeId(mode)),
            node: Some(NodeName(0)),
            // The stale read is answered by another node, which led in an earlier term.
            served_by: Some(NodeName(u16::from(mode))),
            term: Some(2 - u64::from(mode)),
            error: None,
        };
        let value = Value(1);
        let mut ops = vec![op(0, Action::Write { value }, 0, 10, None)];
        for at in (1..=reads).map(|read| read * 20) {
            ops.push(op(1, Action::Read, 0, at, Some(Some(value))));
            ops.push(op(2, Action::Read, 1, at + 10, Some(None)));
        }
        History {
            ops,
            read_modes: vec!["log".into(), "leader-local".into()],
            nodes: vec!["n1".into(), "n2".into()],
            ..History::default()
        }
    }

    fn judged(history: &History, options: &str) -> Checked {
        let line = format!(
            "splitbrain run --read-mode {} {options}",
            history.read_modes.join(",")
        );
        let plan =
            crate::config::configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
        let limits = run_options(plan.check_time_limit);
        check_claims(&plan, &RunHistory::of_registers(history.clone()), &limits).unwrap()
    }

    fn verdicts(judgement: &Checked) -> Vec<ClaimVerdict> {
        judgement.claims.iter().map(|claim| claim.verdict).collect()
    }

    #[test]
    fn each_read_mode_is_judged_on_its_own_reads_against_its_own_claim() {
        let history = history_with_stale_reads(OK_OPS_MIN);
        let own = judged(&history, "");
        assert_eq!(verdicts(&own), [Valid, Valid]);
        assert_eq!(own.claims[0].staleness.stale_reads, 0);
        assert_eq!(own.claims[1].staleness.stale_reads, OK_OPS_MIN);
        // One write was overlooked; by the other mode, none.
        let k = |claim: &Claim| (claim.staleness.k_at_least, claim.staleness.k_at_most);
        assert_eq!(k(&own.claims[0]), (Some(1), Some(1)));
        assert_eq!(k(&own.claims[1]), (Some(2), Some(2)));
        assert_eq!(own.claims[0].staleness.delta_ms, Some(0.0));
        assert!(own.claims[1].staleness.delta_ms > Some(0.0));
        // The positions in the whole history, every other of them in its part.
        let expected: Vec<u32> = (1..=OK_OPS_MIN as u32).map(|read| 2 * read).collect();
        let stale: Vec<u32> = results::stale_reads(&history)
            .iter()
            .map(|read| read.op_index.0)
            .collect();
        assert_eq!(stale, expected);

        let overridden = judged(&history, "--consistency linearizable");
        assert_eq!(verdicts(&overridden), [Valid, Invalid]);
        let counterexample = overridden.counterexample.unwrap();
        assert_eq!(
            (counterexample.read_mode.as_str(), counterexample.key),
            ("leader-local", 0)
        );
        let indices: Vec<u64> = counterexample.ops.iter().map(|op| op.index).collect();
        // The write, and one of the stale reads, which have the even places.
        assert!(
            matches!(indices[..], [0, read] if read > 0 && read % 2 == 0),
            "{indices:?}"
        );
    }

    #[test]
    fn a_mode_with_too_few_reads_has_not_held_but_may_be_broken() {
        let history = history_with_stale_reads(OK_OPS_MIN - 1);
        let own = judged(&history, "");
        assert_eq!(verdicts(&own), [Unknown, Unknown]);
        assert_eq!(own.claims[0].reason, "too few reads to check: 9");
        assert!(own.claims[0].lacks_operations);
        assert_eq!(own.claims[0].strongest_model, None);
        assert_eq!(
            verdicts(&judged(&history, "--consistency linearizable")),
            [Unknown, Invalid]
        );
    }

    #[test]
    fn a_session_claim_is_decided_without_versions() {
        let mut history = history_with_stale_reads(OK_OPS_MIN);
        history.ops.iter_mut().for_each(|op| op.version = None);
        assert_eq!(
            verdicts(&judged(&history, "--consistency session")),
            [Valid, Valid]
        );
        // The writer misses its own write.
        let last = history.ops.len() - 1;
        history.ops[last].process = ProcessId(0);
        let checked = judged(&history, "--consistency session");
        assert_eq!(verdicts(&checked), [Valid, Invalid]);
        let shown = checked.counterexample.unwrap().ops;
        assert_eq!(Vec::from_iter(shown.iter().map(|op| op.index)), [0, last as u64]);
    }

    /// A write of 1 that takes long: `log` reads the 1 already, `lease` later still nil.
    fn history_with_a_long_write(reads: u64) -> History {
        let op = |process, action, mode, interval: (u64, u64), observed| Op {
            process: ProcessId(process),
            key: Key(0),
            action,
            outcome: OpOutcome::Ok,
            invoked_ns: interval.0,
            completed_ns: Some(interval.1),
            observed,
            version: None,
            read_mode: Some(ReadModeId(mode)),
            node: None,
            served_by: None,
            term: None,
            error: None,
        };
        let value = Value(1);
        let old_reads = (0..2 * reads).map(|n| op(3 + n, Action::Read, n as u8 % 2, (0, 5), Some(None)));
        History {
            ops: old_reads
                .chain([
                    op(0, Action::Write { value }, 0, (0, 100), None),
                    op(1, Action::Read, 0, (10, 20), Some(Some(value))),
                    op(2, Action::Read, 1, (30, 40), Some(None)),
                ])
                .collect(),
            read_modes: vec!["log".into(), "lease".into()],
            nodes: Vec::new(),
            ..History::default()
        }
    }

    #[test]
    fn modes_that_hold_separately_can_violate_the_claim_together() {
        let checked = judged(&history_with_a_long_write(OK_OPS_MIN), "");
        assert_eq!(verdicts(&checked), [Valid, Valid, Invalid]);
        let (joint, found) = (&checked.claims[2], checked.counterexample.unwrap());
        assert_eq!((found.read_mode.as_str(), found.ops.len()), ("log + lease", 3));
        assert_eq!(joint.read_mode, "log + lease");
        assert!(joint.reason.starts_with("together: "));
        assert_ne!(joint.strongest_model.as_deref(), Some("linearizable"));
        // Too few reads keep a claim from holding, but not from being violated.
        assert_eq!(
            verdicts(&judged(&history_with_a_long_write(0), "")),
            [Unknown, Unknown, Invalid]
        );
    }

    #[test]
    fn a_mode_that_claims_less_is_not_checked_with_the_others() {
        let mut history = history_with_a_long_write(OK_OPS_MIN);
        history.read_modes[1] = "leader-local".to_owned();
        let checked = judged(&history, "");
        assert_eq!((checked.claims.len(), checked.claims[0].verdict), (2, Valid));
    }

    #[test]
    fn the_final_reads_do_not_dilute_the_rate_of_stale_reads() {
        let mut history = history_with_stale_reads(2 * OK_OPS_MIN);
        let load_end_ns = 20 * OK_OPS_MIN + 15;
        for op in history.ops.iter_mut().filter(|op| op.invoked_ns > load_end_ns) {
            (op.observed, op.version) = (Some(Some(Value(1))), Some(Version(1)));
        }
        let options = Options::from_command("splitbrain run --read-mode log,leader-local").unwrap();
        let plan = crate::config::configure(options, &Registry::default()).unwrap();
        let limits = run_options(plan.check_time_limit).for_run(splitbrain_check::RunTimes {
            load_end_ns: Some(load_end_ns),
            final_state_ns: None,
            ..Default::default()
        });
        let checked = check_claims(&plan, &RunHistory::of_registers(history), &limits).unwrap();
        let figures = &checked.claims[1].staleness;
        assert_eq!((figures.reads, figures.stale_per_million), (2 * OK_OPS_MIN, 1e6));
    }
}
