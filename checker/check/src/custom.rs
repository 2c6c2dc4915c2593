//! Checkers that other crates define for their own workloads.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::time::Instant;

use splitbrain_checker::call::{Call, Datum};
use splitbrain_checker::evidence::{Missing, has_dependent_result};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::{self, BadCall, ModelVerdict, TimedOp, check_model};

use crate::ViolatedRule;
use crate::{Effect, abbreviate};

/// Decides whether the history of a workload is correct.
pub trait Checker: Sync {
    /// Its name, for `check --model` and in the names of anomalies.
    fn name(&self) -> &'static str;

    /// What it requires, as a clause for reports: "no id is issued twice".
    fn rule(&self) -> &'static str;

    /// Checks the calls, which are in order of invocation. Only those with the outcome `Ok` have a result. One whose
    /// outcome is `Info` may take effect at any time after its invocation, or never.
    ///
    /// If a run has several read modes, the calls may lack the reads of some. Omitting reads must not turn a valid history into an
    /// invalid one: return [`Verdict::Unknown`] if a read that the rule needs is missing.
    ///
    /// # Errors
    /// If a call does not belong to the workload.
    fn check(&self, calls: &[Call], limits: &Options) -> Result<Verdict, BadCall>;

    /// Like [`check`](Self::check), with the details of a violation.
    ///
    /// # Errors
    /// As [`check`](Self::check).
    fn check_in_detail(&self, calls: &[Call], limits: &Options) -> Result<(Verdict, Details), BadCall> {
        Ok((self.check(calls, limits)?, Details::default()))
    }

    /// Whether a result of the calls, which are valid, depends on an update. Otherwise they do not pass. A checker without states
    /// should instead return [`Verdict::Unknown`] if it finds nothing to check.
    fn has_dependent_result(&self, _calls: &[Call], _limits: &Options) -> bool {
        true
    }

    /// Whether a violation in a prefix of a history is one of the whole history, so that `--stop-on-violation` may end the run.
    fn is_prefix_closed(&self) -> bool {
        false
    }

    /// Whether it receives an all-uppercase operation name as recorded, instead of in lowercase.
    fn keeps_case(&self) -> bool {
        false
    }

    /// Whether a call reads or writes, if that is known only at run time. It overrides the effect that its workload declares.
    fn effect(&self, _call: &Call) -> Option<Effect> {
        None
    }
}

/// The result of a [`Checker`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The rule holds.
    Valid,
    /// The rule is violated.
    Invalid(Violation),
    /// The checker cannot decide, for this reason.
    Unknown(String),
}

/// What else a [`Checker`] knows about a violation.
#[derive(Clone, Debug, Default)]
pub struct Details {
    /// Each violated rule of a checker that has several. The verdict has the first.
    pub rules: Vec<ViolatedRule>,
    /// The results that the culprit could have had, as text. A long result is shortened around its difference from these.
    pub expected: Vec<String>,
}

/// A counterexample. Calls are given by their indices.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The kind of anomaly, such as `duplicate`. `shrink` and campaigns treat violations of one kind as the same failure.
    pub kind: &'static str,
    /// What is wrong, in a sentence.
    pub reason: String,
    /// The call that cannot be explained.
    pub culprit: u32,
    /// The calls that show the violation.
    pub calls: Vec<u32>,
}

/// A call of a custom workload in words, with its key, argument and result.
#[must_use]
pub fn describe(call: &Call) -> String {
    describe_with(call, &Datum::to_string)
}

/// The same with long values shortened around their difference from the `others`.
#[must_use]
pub fn describe_briefly(call: &Call, others: &[String]) -> String {
    describe_with(call, &|value| abbreviate::value(value, others))
}

fn describe_with(call: &Call, text: &dyn Fn(&Datum) -> String) -> String {
    let argument = (call.argument != Datum::Nil).then(|| format!(" {}", text(&call.argument)));
    let key = call.key.as_ref().map(|key| format!(" on key {}", text(key)));
    let result = match call.outcome {
        Outcome::Fail => Some(" failed".to_owned()),
        Outcome::Ok | Outcome::Info => call.answer.as_ref().map(|answer| format!(" -> {}", text(answer))),
    };
    [Some(call.f.to_string()), argument, key, result]
        .into_iter()
        .flatten()
        .collect()
}

/// Checks that the calls of each key are linearizable with respect to a sequential `model`. `to_op` translates each call that did
/// not fail, or says why the model does not have it. A counterexample is minimized only as far as the model's
/// [`group`](model::Model::group) and [`is_pure`](model::Model::is_pure) allow.
///
/// # Errors
/// The first call that `to_op` rejects.
pub fn linearizable<M: model::Model<State: Debug>>(
    model: &M,
    calls: &[Call],
    limits: &Options,
    to_op: impl Fn(&Call) -> Result<M::Op, String>,
) -> Result<Verdict, BadCall> {
    let mut by_key: BTreeMap<_, (Vec<u32>, Vec<_>)> = BTreeMap::new();
    for (index, call) in (0..).zip(calls).filter(|(_, call)| call.outcome != Outcome::Fail) {
        let event = call.events.1.unwrap_or(call.events.0);
        let op = to_op(call).map_err(|why| BadCall {
            call: index,
            event,
            why,
        })?;
        let (indices, ops) = by_key.entry(&call.key).or_default();
        indices.push(index);
        ops.push(TimedOp {
            op,
            start_ns: call.invoked_ns,
            end_ns: call.end_ns(),
        });
    }
    let (started, mut verdict) = (Instant::now(), Verdict::Valid);
    for (indices, ops) in by_key.values() {
        let limits = Options {
            time_limit: limits
                .time_limit
                .map(|limit| limit.saturating_sub(started.elapsed())),
            ..limits.clone()
        };
        match check_model(model, ops, &limits) {
            ModelVerdict::Linearizable(_) => {}
            ModelVerdict::NotLinearizable(stuck) => {
                let culprit = indices[stuck.culprit as usize];
                let call = &calls[culprit as usize];
                let mut reason = format!(
                    "no linearization explains process {}'s {}",
                    call.process,
                    describe(call)
                );
                let states: BTreeSet<String> =
                    stuck.dead.iter().map(|(state, _)| format!("{state:?}")).collect();
                if !states.is_empty() {
                    reason += &format!(
                        "; the model had reached states such as {}",
                        Vec::from_iter(states).join(", ")
                    );
                }
                return Ok(Verdict::Invalid(Violation {
                    kind: "nonlinearizable",
                    reason,
                    culprit,
                    calls: stuck.ops.iter().map(|op| indices[*op as usize]).collect(),
                }));
            }
            ModelVerdict::Unknown(_) => {
                verdict = Verdict::Unknown("the search reached its time or memory limit".to_owned());
            }
            ModelVerdict::Disagreement => {
                verdict = Verdict::Unknown(
                    "two algorithms disagree; check the model's `is_pure` and `group`".to_owned(),
                );
            }
        }
    }
    let has_failures = calls.iter().any(|call| call.outcome == Outcome::Fail);
    let (indices, ops): (Vec<_>, Vec<_>) = by_key.into_values().unzip();
    let (indices, ops) = (indices.concat(), ops.concat());
    let request = |at: usize| {
        let call = &calls[indices[at] as usize];
        (&call.f, &call.key, &call.argument)
    };
    if verdict == Verdict::Valid && !has_dependent_result(model, &ops, request, has_failures) {
        verdict = Verdict::Unknown(Missing::DependentResult.to_string());
    }
    Ok(verdict)
}
