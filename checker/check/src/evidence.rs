//! Applies the rule of [`splitbrain_checker::evidence`], whether a history could have failed, to each form of a history.

use std::borrow::Borrow;

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::codec::Transactions;
use splitbrain_checker::consistency::{Consistency, Models};
use splitbrain_checker::evidence::{Missing, missing};
use splitbrain_checker::history::{Action, History, Op, Outcome as OpOutcome, VersionScope};
use splitbrain_checker::model::{BuiltIn, decide_calls};
use splitbrain_isolation::{Level, check_level};

use crate::custom::Verdict;
use crate::{CheckOptions, Model, OpKind, Outcome, ignored, isolation};

impl Outcome {
    /// Makes a valid verdict unknown if evidence is `missing`.
    pub(crate) fn require(&mut self, missing: impl FnOnce() -> Vec<Missing>) {
        if self.verdict == ClaimVerdict::Valid
            && let [first, others @ ..] = &missing()[..]
        {
            (self.verdict, self.reason) = (ClaimVerdict::Unknown, first.to_string());
            (self.lacks_evidence, self.certificate) = (true, None);
            self.warnings = others.iter().map(Missing::to_string).collect();
        }
    }
}

/// The error code of a cas that found another value.
const PRECONDITION_FAILED: u16 = 22;

fn named(kind: &str) -> String {
    format!("`{kind}` operation")
}

/// Whether the result of an operation depends on an update, because registers start as nil.
#[must_use]
pub fn is_dependent(op: &Op) -> bool {
    op.outcome == OpOutcome::Ok && matches!(op.action, Action::Cas { .. })
        || op.outcome != OpOutcome::Info && op.observed.flatten().is_some()
}

/// What a valid history of registers lacks.
#[must_use]
pub fn of_registers(history: &History, options: &CheckOptions) -> Vec<Missing> {
    let kinds = history.ops.iter().map(|op| {
        let kind = OpKind::from(op.action);
        let has_compared = op.outcome == OpOutcome::Fail
            && (op.observed.is_some() || op.error.is_none_or(|it| it == PRECONDITION_FAILED));
        (
            kind,
            op.outcome == OpOutcome::Ok || kind == OpKind::Cas && has_compared,
        )
    });
    let holds = |history: &History| {
        Models::new(history, VersionScope::None, &options.renewed().limits()).holds(Consistency::Linearizable)
    };
    let is_needed = |kind: &OpKind| {
        holds(&history.filter(|op| OpKind::from(op.action) != *kind)) == Some(false)
            && holds(history) == Some(true)
    };
    let name = |kind: &OpKind, _| {
        named(match kind {
            OpKind::Read => "read",
            OpKind::Write => "write",
            OpKind::Cas => "cas",
        })
    };
    match history.ops.iter().any(|op| op.outcome == OpOutcome::Ok) {
        true => missing(kinds, name, is_needed, || history.ops.iter().any(is_dependent)),
        false => vec![Missing::Success],
    }
}

/// What a valid history of calls lacks.
#[must_use]
pub fn of_calls(calls: &Calls, model: Model, options: &CheckOptions) -> Vec<Missing> {
    let limits = || options.renewed().limits();
    let is_needed = |kind: &str| {
        let others = Calls {
            calls: calls
                .calls
                .iter()
                .filter(|call| &*call.f != kind)
                .cloned()
                .collect(),
            initial: calls.initial.clone(),
            nemesis: Vec::new(),
            ..*calls
        };
        match model {
            Model::Custom(checker) => {
                matches!(checker.check(&others.calls, &limits()), Ok(Verdict::Invalid(_)))
            }
            Model::BuiltIn(model) => {
                let holds = |calls| decide_calls(calls, model, &limits());
                holds(&others) == Ok(Ok(false)) && holds(calls) == Ok(Ok(true))
            }
        }
    };
    let has_dependent_result = || match model {
        Model::Custom(checker) => checker.has_dependent_result(&calls.calls, &limits()),
        Model::BuiltIn(model) => any_dependent(&calls.calls, model, calls.initial.as_ref(), options),
    };
    of_kinds(&calls.calls, model, is_needed, has_dependent_result)
}

/// What a valid history of flat transactions lacks. They are all of one kind.
pub(crate) fn of_transactions(txns: &Transactions, model: BuiltIn, options: &CheckOptions) -> Vec<Missing> {
    let calls = (0..txns.len() as u32).map(|at| txns.call(at));
    missing(
        [((), txns.intervals().any(|txn| txn.outcome == OpOutcome::Ok))],
        |(), _| String::new(),
        |()| false,
        || any_dependent(calls, model, txns.initial().map(Datum::Int).as_ref(), options),
    )
}

/// Applies the rule to `calls`, which need only include each combination of a name and an outcome in their history.
pub(crate) fn of_kinds(
    calls: &[Call],
    model: Model,
    is_needed: impl Fn(&str) -> bool,
    has_dependent_result: impl FnOnce() -> bool,
) -> Vec<Missing> {
    if calls.iter().all(|call| call.outcome != OpOutcome::Ok) {
        return vec![Missing::Success];
    }
    let has_succeeded = |call: &Call| match model {
        _ if call.outcome == OpOutcome::Ok => true,
        Model::BuiltIn(model) => model.expects_outcome(call),
        // This is how Jepsen records a comparison that found another value.
        Model::Custom(_) => BuiltIn::CasRegister.expects_outcome(call),
    };
    let kinds = calls.iter().map(|call| (&*call.f, has_succeeded(call)));
    let is_indeterminate = |kind: &str| {
        calls
            .iter()
            .any(|it| &*it.f == kind && it.outcome == OpOutcome::Info)
    };
    missing(
        kinds,
        |kind, _| named(kind),
        |kind| is_indeterminate(kind) && is_needed(kind),
        has_dependent_result,
    )
}

/// Whether the model rejects one of the calls by itself, which is to say in its initial state.
pub(crate) fn any_dependent(
    calls: impl IntoIterator<Item = impl Borrow<Call>>,
    model: BuiltIn,
    initial: Option<&Datum>,
    options: &CheckOptions,
) -> bool {
    let model = match model {
        BuiltIn::Broadcast => BuiltIn::Set,
        // An invariant has no states. It is inconclusive if it finds nothing to check.
        model if model.has_rule() => return true,
        model => model,
    };
    let mut options = options.renewed();
    options.threads = None;
    let is_rejected = |call: &Call| {
        let alone = Calls {
            calls: vec![call.clone()],
            initial: initial.cloned(),
            ..Calls::default()
        };
        let limits = options.renewed().limits();
        match decide_calls(&alone, model, &limits) {
            Ok(holds) => holds == Ok(false) || ignored::contradiction(&alone, model, &limits).is_some(),
            // The search takes no transactions on sets, counters or rows.
            Err(_) => check_level(&alone, Level::STRICT, &isolation::limits(&options.renewed()))
                .is_ok_and(|report| report.verdict(Level::STRICT) != Some(ClaimVerdict::Valid)),
        }
    };
    calls
        .into_iter()
        .any(|call| call.borrow().outcome == OpOutcome::Ok && is_rejected(call.borrow()))
}
