//! `check` of histories of other tools: which model they are of, the verdict, and the counterexample in the words of
//! the results.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use splitbrain_checker::Verdict;
use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::codec::{Content, Imported};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{Action, DataModel, History, Op, Parsed, VersionScope};
use splitbrain_checker::linearizable::UnknownReason;
use splitbrain_checker::model::{
    BuiltIn, CallsCounterexample, check_calls, check_eventual, check_registers, expand_drains,
};
use splitbrain_isolation::{Isolation, Level, Order};
use splitbrain_reports::results::ClaimVerdict;

use super::counterexample::{bad_call, counterexample};
use super::explanation::Explanation;
use super::registers::{check_named, judge_registers};
use super::{
    Certified, JudgeOptions, Judged, JudgedCalls, Left, flat, ignored, isolation, observations, rules,
    weak_models,
};
use crate::config::rerun::quoted;
use crate::failure::{Failure, Result};
use crate::output;
use crate::workload::Model;

/// Makes of a history what is judged: without drains of queues, and with registers or counters that begin with `initial`, if
/// that is given.
pub fn begin(read: &mut Imported, initial: Option<&Datum>, file: &Path) -> Result<()> {
    if let Content::Calls(calls) = &mut read.content {
        expand_drains(calls).map_err(|bad| bad_call(read, file, &bad))?;
    }
    match (&mut read.content, initial) {
        (_, None | Some(Datum::Nil)) => Ok(()),
        (Content::Calls(calls), Some(initial)) => {
            calls.initial = Some(initial.clone());
            Ok(())
        }
        (Content::Native(_), Some(initial)) => Err(Failure::Usage(format!(
            "registers in a native history start as nil, so those in {} cannot start as {initial}; omit \
             --initial",
            file.display()
        ))),
    }
}

/// The model of a native history: that of its header, or the other kind of register if it suits.
pub fn native_model(parsed: &Parsed, asked: Option<Model>, file: &Path) -> Result<BuiltIn> {
    let is_cas = |op: &Op| matches!(op.action, Action::Cas { .. });
    let has_cas = parsed.history.ops.iter().any(is_cas);
    let of_header = match parsed.header.model {
        DataModel::Register => BuiltIn::Register,
        DataModel::CasRegister => BuiltIn::CasRegister,
    };
    match asked {
        None => Ok(of_header),
        Some(Model::BuiltIn(BuiltIn::CasRegister)) => Ok(BuiltIn::CasRegister),
        Some(Model::BuiltIn(BuiltIn::Register)) if !has_cas => Ok(BuiltIn::Register),
        Some(model) => Err(Failure::Usage(format!(
            "contradiction: {} contains registers{} and cannot be checked as `{model}`; omit --model, or first convert it \
             with `splitbrain export --to jepsen-edn`",
            file.display(),
            if has_cas { " with cas" } else { "" }
        ))),
    }
}

/// Judges calls by the model asked for, or the one that they suggest.
pub fn judge(
    read: &Imported,
    calls: &Calls,
    file: &Path,
    consistency: Consistency,
    options: &JudgeOptions,
) -> Result<(Model, Judged)> {
    if let Some(mode) = options.read_mode() {
        let message = format!(
            "{} has no read modes, so `{mode}` does not exist; omit --read-mode",
            file.display()
        );
        return Err(Failure::Usage(message));
    }
    // Of no ops at all none tells, nor does it matter.
    let of_nothing = calls.calls.is_empty().then_some(BuiltIn::Register.into());
    let named = options.model().or(of_nothing);
    let model = named.map_or_else(|| BuiltIn::suggested(calls).map(Model::from), Ok);
    let model = model.map_err(|what_to_do| {
        Failure::Usage(format!(
            "cannot infer the model from the ops in {}; {what_to_do}",
            file.display()
        ))
    })?;
    if let Some(initial) = options.initial() {
        let custom = || Err(format!("the model `{model}` has no configurable initial value"));
        (model
            .built_in()
            .map_or_else(custom, |model| model.admits_initial(initial)))
        .map_err(|why| Failure::Usage(format!("--initial {initial}: {why}")))?;
    }
    if !calls.has_times && !read.format.has_only_sessions() {
        note_no_times(file);
    }
    note_injectors(calls, file);
    if calls.calls.is_empty() && !options.certifies() {
        return Ok((model, Judged::unknown(0, "there are no ops to check")));
    }
    let mut judged = match model {
        Model::BuiltIn(model) => by_built_in(read, calls, file, model, consistency, options)?,
        Model::Custom(checker) => rules::by_custom(read, calls, file, checker, options)?,
    };
    judged.weaken(observations::of_calls(calls, model));
    Ok((model, judged))
}

/// The verdict on a history whose timestamps contradict the order of its file. `by_file` stands only if the history
/// `by_time` has the same verdict.
pub fn in_both_orders(
    by_file: Judged,
    by_time: &Imported,
    file: &Path,
    consistency: Consistency,
    options: &JudgeOptions,
) -> Result<Judged> {
    let Content::Calls(calls) = &by_time.content else {
        return Ok(by_file);
    };
    if by_file.verdict == ClaimVerdict::Unknown {
        return Ok(by_file);
    }
    let (_, by_time) = judge(
        by_time,
        calls,
        file,
        consistency,
        &options.with_certificate(false).renewed(),
    )?;
    let (order, other) = match (by_file.verdict, by_time.verdict) {
        (one, other) if one == other => return Ok(by_file),
        (ClaimVerdict::Invalid, _) => ("the file", &by_file),
        _ => ("the timestamps", &by_time),
    };
    let why = format!(
        "the verdict depends on whether the file or its timestamps order the events; sort them by `:time`, or remove \
         `:time` if the file has the true order. In the order of {order}: {}",
        other.reason
    );
    Ok(Judged::unknown(by_file.ops, &why))
}

fn by_built_in(
    read: &Imported,
    calls: &Calls,
    file: &Path,
    model: BuiltIn,
    consistency: Consistency,
    options: &JudgeOptions,
) -> Result<Judged> {
    let is_register = matches!(model, BuiltIn::Register | BuiltIn::CasRegister);
    let bad = |bad| bad_call(read, file, &bad);
    if let Some(level) = options.level() {
        if is_register && level.isolation == Isolation::Causal && level.order == Order::Session {
            return weak_models::by_level(calls, level, options).map_err(bad);
        }
        return isolation::judge(read, calls, file, model, level, options);
    }
    if let Some(judged) = rules::judge(read, calls, model, file, consistency, options)? {
        return Ok(judged);
    }
    if is_register && consistency != Consistency::Linearizable {
        return check_named(read, calls, consistency, options).map_err(bad);
    }
    if let Some(history) = registers(read, model) {
        let versions = read.versions.unwrap_or(VersionScope::None);
        let mut judged = judge_registers(&history, versions, None, None, consistency, options);
        if let Some(found) = &mut judged.counterexample {
            found.untimed = !calls.has_times;
            if calls.calls.iter().all(|call| call.key.is_none()) {
                found.key_name = Some(String::new());
            }
        }
        let suggests_initial = || judged.verdict == ClaimVerdict::Invalid && flat::sees_unwritten(&history);
        if suggests_initial() {
            tell_beginning(&mut judged, calls, model, options);
        }
        return Ok(judged);
    }
    if consistency != Consistency::Linearizable {
        return Err(Failure::Usage(format!(
            "{} can only be checked for `linearizable`{}: `{consistency}` applies only to registers",
            file.display(),
            if isolation::has_transactions(model) {
                " or an isolation level"
            } else {
                ""
            }
        )));
    }
    let strict = isolation::Strict::of(calls, model, options);
    if let Some(mut judged) = strict.as_ref().and_then(|strict| strict.held(calls)) {
        tell_beginning(&mut judged, calls, model, options);
        return Ok(judged);
    }
    // Of transactions the levels that they kept are looked for as well.
    let searching = match strict {
        Some(_) => &options.but_for_part(4),
        None => options,
    };
    let check = if is_register && !options.certifies() {
        check_registers
    } else {
        check_calls
    };
    let report = match check(calls, model, &searching.limits()) {
        Ok(report) => report,
        // The search takes no sets, counters or versions, and no registers beside lists.
        Err(_) if isolation::has_transactions(model) => {
            return isolation::judge(read, calls, file, model, Level::STRICT, options);
        }
        Err(bad) => return Err(bad_call(read, file, &bad)),
    };
    if matches!(report.verdict, Verdict::Valid) && needs_session_order(read, model) {
        return isolation::judge(read, calls, file, model, Level::STRICT, options);
    }
    let mut judged = of_calls(calls, &report.verdict, report.objects);
    if let (Verdict::Unknown(UnknownReason::LimitExceeded(_)), Some(strict)) = (&report.verdict, &strict) {
        judged = strict.broken(calls).unwrap_or(judged);
    }
    if let (Verdict::Invalid(found), Some(strict)) = (&report.verdict, &strict)
        && model.names_cause(calls, found) == Ok(false)
        && let Some(mut specific) = strict.broken(calls)
    {
        specific
            .counterexample
            .iter_mut()
            .for_each(|found| consistency.name().clone_into(&mut found.model));
        judged = Judged {
            explanation: judged.explanation,
            ..specific
        };
    }
    if judged.verdict == ClaimVerdict::Valid {
        // A linearization says nothing about what its model ignores.
        if is_register && read.versions.is_some() {
            let by_versions = check_named(read, calls, consistency, options).map_err(bad)?;
            if by_versions.verdict != ClaimVerdict::Valid {
                return Ok(by_versions);
            }
        } else if let Some(why) = ignored::contradiction(calls, model, &options.limits()) {
            return Ok(Judged::unknown(judged.ops, &why));
        }
    }
    if judged.verdict == ClaimVerdict::Invalid
        && !options.is_of_run()
        && converges(read, calls, model, options)
    {
        let advice = "; however, the updates do converge: if that is all the system promises, pass --consistency eventual";
        judged.reason.push_str(advice);
        judged
            .counterexample
            .iter_mut()
            .for_each(|found| found.reason.push_str(advice));
    }
    if options.certifies() {
        let certificate = model.certificate(calls, &report);
        judged.certificate = certificate
            .map_err(|bad| bad_call(read, file, &bad))?
            .map(|certificate| Certified::Linearizability(Ok(certificate)));
    }
    tell_beginning(&mut judged, calls, model, options);
    Ok(judged)
}

/// Whether the history has final reads, and is eventually consistent.
fn converges(read: &Imported, calls: &Calls, model: BuiltIn, options: &JudgeOptions) -> bool {
    let check = || check_eventual(calls, read.marks(), model, &options.limits());
    read.marks().has_finals() && check().is_ok_and(|report| report.verdict == Verdict::Valid)
}

/// Whether a linearization may reorder the transactions of a process, because the history has no invocations. It then
/// does not prove strict serializability.
#[must_use]
pub fn needs_session_order(read: &Imported, model: BuiltIn) -> bool {
    let Content::Calls(calls) = &read.content else {
        return false;
    };
    isolation::has_transactions(model) && has_unordered_sessions(read, calls)
}

/// Whether the calls of a process overlap because the history has no invocations.
pub(super) fn has_unordered_sessions(read: &Imported, calls: &Calls) -> bool {
    let lacks_invocation = |call: &Call| call.events.1 == Some(call.events.0);
    (read.format.has_only_sessions() || calls.calls.iter().any(lacks_invocation))
        && !isolation::has_serial_sessions(calls)
}

/// Reports that a history has no times. Of many files, only the first few are named.
pub(super) fn note_no_times(file: &Path) {
    const NAMED_MAX: usize = 3;
    static COUNT: AtomicUsize = AtomicUsize::new(0);
    match COUNT.fetch_add(1, Ordering::Relaxed) {
        ..NAMED_MAX => output::note_once(&format!(
            "note: {} has no timestamps; only the order of its events is used",
            file.display()
        )),
        NAMED_MAX => output::note("note: further histories without timestamps are not listed"),
        _ => {}
    }
}

/// Says what the objects are taken to have been at first, where somebody said so; or that they must have been something else,
/// where the history is only not linearizable for that.
fn tell_beginning(judged: &mut Judged, calls: &Calls, model: BuiltIn, options: &JudgeOptions) {
    let objects = match model {
        BuiltIn::Counter => "counters",
        _ => "registers",
    };
    let told = match &calls.initial {
        _ if options.is_of_run() => return,
        Some(initial) => format!("; the {objects} started as {initial} (--initial)"),
        None if judged.verdict != ClaimVerdict::Invalid => return,
        None => match model.missing_initial(calls, &options.limits()) {
            Ok(Some(initial)) => format!(
                "; however, all ops can be explained if the {objects} started as {initial}: in that case \
                 pass --initial {}",
                quoted(&initial.to_string())
            ),
            _ => return,
        },
    };
    judged.reason.push_str(&told);
    if let Some(found) = &mut judged.counterexample {
        found.reason.push_str(&told);
    }
}

/// Says which events are taken for those of a fault injector, but for Jepsen's, of which everybody knows.
fn note_injectors(calls: &Calls, file: &Path) {
    let names = calls.nemesis.iter().map(|event| &event.process);
    let names: BTreeSet<&Datum> = names.filter(|name| name.as_name() != Some("nemesis")).collect();
    for name in names {
        let count = calls
            .nemesis
            .iter()
            .filter(|event| event.process == *name)
            .count();
        output::note(&format!(
            "note: {} of {name} in {} ignored: {name} looks like a nemesis, not a client",
            output::plural(count as u64, "event"),
            file.display()
        ));
    }
}

/// The calls as registers of integers, where `model` is one of registers and they are such: then they are checked, and
/// certificates are verified, as those.
pub fn registers(read: &Imported, model: BuiltIn) -> Option<History> {
    let is_register = matches!(model, BuiltIn::Register | BuiltIn::CasRegister);
    let has_cas = |history: &History| (history.ops.iter()).any(|op| matches!(op.action, Action::Cas { .. }));
    read.registers()
        .filter(|history| is_register && !(model == BuiltIn::Register && has_cas(history)))
}

fn of_calls(calls: &Calls, verdict: &Verdict<CallsCounterexample>, objects: usize) -> Judged {
    let ops = calls.calls.len();
    let judged = Judged::empty(ops, ClaimVerdict::Unknown);
    match verdict {
        Verdict::Valid => Judged {
            verdict: ClaimVerdict::Valid,
            reason: format!(
                "held over {} on {}",
                output::plural(ops as u64, "op"),
                output::plural(objects as u64, "object")
            ),
            ..judged
        },
        Verdict::Invalid(found) => Judged {
            verdict: ClaimVerdict::Invalid,
            reason: found.reason.clone(),
            counterexample: Some(counterexample(calls, found)),
            explanation: Some(Explanation::of_calls(calls, found)),
            ..judged
        },
        Verdict::Unknown(reason) => Judged {
            reason: reason.to_string(),
            undecided: Left::of(reason),
            ..judged
        },
    }
}

/// Judges `calls` of the history `read` from `file`, by a claim that the workload's model knows, within the limits of `options`.
///
/// # Errors
/// If a call is none of the model's.
pub fn judge_calls(
    read: &Imported,
    calls: &Calls,
    file: &Path,
    model: Model,
    claim: &str,
    options: &JudgeOptions,
) -> Result<JudgedCalls> {
    let options = options.by_claim(model, claim);
    let (_, judged) = judge(read, calls, file, Consistency::Linearizable, &options)?;
    Ok(judged.into())
}
