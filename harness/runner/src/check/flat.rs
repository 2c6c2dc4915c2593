//! `check` of transactions and registers that were read into flat arrays, which takes a fraction of the time and memory that calls do.
//! The results equal those of [`super::calls`] and [`super::isolation`], which handle all other cases.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::{BufRead as _, BufReader, Read};
use std::path::Path;

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::Calls;
use splitbrain_checker::codec::{MicroOpKind, Transactions, read_plume, read_registers, read_transactions};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{Action, History, Outcome, VersionScope};
use splitbrain_checker::model::BuiltIn;
use splitbrain_isolation::{Anomaly, Level, Report, check_transactions};
use splitbrain_reports::results::Counterexample;

use super::isolation::{judged_by, limits, shown};
use super::memory::WithinRoom;
use super::registers::judge_registers;
use super::{JudgeOptions, Judged, isolation, observations};
use crate::workload::Model;

/// The first character of a file is looked for in this many bytes.
const PEEK_BYTES: usize = 256;

/// Opens a file whose first character is one of these. A pipe is left alone, since nobody else could read it then.
fn open(file: &Path, first: &[u8]) -> Option<impl Read> {
    file.metadata().ok().filter(Metadata::is_file)?;
    let mut input = BufReader::with_capacity(PEEK_BYTES, File::open(file).ok()?);
    let begins = first.contains(input.fill_buf().ok()?.trim_ascii_start().first()?);
    begins.then(|| WithinRoom::new(input))
}

/// Reads the transactions of a file, if it is of the plain form.
#[must_use]
pub fn read(file: &Path) -> Option<Transactions> {
    open(file, b"{")
        .and_then(read_transactions)
        .or_else(|| read_plume(open(file, b"rw")?))
}

/// Reads the registers of an EDN file, if it is of the plain form, and whether they have keys.
#[must_use]
pub fn registers(file: &Path) -> Option<(History, bool)> {
    read_registers(open(file, b"{")?)
}

/// Checks that registers are linearizable. `None` if the options name another model, or the result needs the calls.
#[must_use]
pub fn check_registers(
    (history, has_keys): &(History, bool),
    file: &Path,
    options: &JudgeOptions,
) -> Option<(BuiltIn, Judged)> {
    let has_cas = history
        .ops
        .iter()
        .any(|op| matches!(op.action, Action::Cas { .. }));
    let model = match options.model().map(Model::built_in) {
        None | Some(Some(BuiltIn::Register)) if !has_cas => BuiltIn::Register,
        None | Some(Some(BuiltIn::CasRegister)) => BuiltIn::CasRegister,
        Some(_) => return None,
    };
    let mut judged = judge_registers(
        history,
        VersionScope::None,
        None,
        None,
        Consistency::Linearizable,
        options,
    );
    if let Some(found) = &mut judged.counterexample {
        // The calls show whether another initial value would explain the history.
        if sees_unwritten(history) {
            return None;
        }
        found.untimed = history.is_untimed;
        found.key_name = (!has_keys).then(String::new);
    }
    if history.is_untimed {
        super::calls::note_no_times(file);
    }
    Some((model, judged))
}

/// Whether the registers may have had an initial value: an op saw a value before any op could have written it. With an initial value,
/// no op sees nil.
pub(super) fn sees_unwritten(history: &History) -> bool {
    let mut written = BTreeMap::new();
    for op in history.ops.iter().filter(|op| op.outcome != Outcome::Fail) {
        if let Action::Write { value } | Action::Cas { to: value, .. } = op.action {
            written.entry((op.key, value)).or_insert(op.invoked_ns);
        } else if op.observed == Some(None) {
            return false;
        }
    }
    history
        .ops
        .iter()
        .filter(|op| op.outcome == Outcome::Ok)
        .any(|op| {
            let seen = match op.action {
                Action::Cas { from, .. } => Some(from),
                _ => op.observed.flatten(),
            };
            seen.is_some_and(|value| {
                written
                    .get(&(op.key, value))
                    .is_none_or(|first| op.end_ns() < *first)
            })
        })
}

/// Judges them by the level asked for, or tells that they are strictly serializable, if they are.
#[must_use]
pub fn judge(txns: &Transactions, file: &Path, options: &JudgeOptions) -> Option<(BuiltIn, Judged)> {
    let asked = options.level();
    let level = asked.unwrap_or(Level::STRICT);
    let is_last = asked.is_some() || is_too_long(file);
    // Whoever looks at the calls next has a time limit of their own, so this may not take long.
    let limits = limits(&options.for_part(if is_last { 1 } else { 4 }));
    let report = check_transactions(txns, level, &limits)?;
    let has_time = !options.limits().time_limit.is_some_and(|left| left.is_zero());
    if has_time && report.verdict(level) == Some(ClaimVerdict::Unknown) && !is_too_long(file) {
        return None;
    }
    let mut judged = match held(txns, &report).filter(|_| asked.is_none()) {
        Some(held) => held,
        None if is_last => judged_by(txns.len(), &report, level, |anomaly, reason| {
            counterexample(txns, anomaly, level, reason)
        }),
        None => return None,
    };
    judged.weaken(observations::unless(has_reads(txns)));
    if !txns.has_times() && txns.initial().is_none() {
        super::calls::note_no_times(file);
    }
    Some((model(txns), judged))
}

/// Whether a file cannot be read as calls, among which a small counterexample is looked for.
fn is_too_long(file: &Path) -> bool {
    const CALLS_BYTES_MAX: u64 = 2 << 30;
    file.metadata()
        .is_ok_and(|metadata| metadata.len() >= CALLS_BYTES_MAX)
}

fn held(txns: &Transactions, report: &Report) -> Option<Judged> {
    let is_held = report.verdict(Level::STRICT) == Some(ClaimVerdict::Valid);
    is_held.then(|| isolation::held(txns.len(), report.groups, None))
}

fn has_reads(txns: &Transactions) -> bool {
    let reads = |at: u32| {
        let mut ops = txns.micro_ops(at).iter();
        ops.any(|op| !matches!(op.kind, MicroOpKind::Write | MicroOpKind::Append))
    };
    let mut returned = (0..)
        .zip(txns.intervals())
        .filter(|(_, txn)| txn.outcome == Outcome::Ok);
    returned.any(|(at, _)| reads(at))
}

/// What [`BuiltIn::suggested`] says of the same calls.
fn model(txns: &Transactions) -> BuiltIn {
    let has = |kind: MicroOpKind| {
        (0..txns.len() as u32).any(|at| txns.micro_ops(at).iter().any(|op| op.kind == kind))
    };
    match has(MicroOpKind::Append) || (has(MicroOpKind::ReadList) && !has(MicroOpKind::Write)) {
        true => BuiltIn::ListAppend,
        false => BuiltIn::MultiRegister,
    }
}

/// An anomaly with its transactions alone, by their places among all.
fn counterexample(txns: &Transactions, anomaly: &Anomaly, level: Level, reason: &str) -> Counterexample {
    let calls = Calls {
        calls: anomaly.calls.iter().map(|at| txns.call(*at)).collect(),
        has_times: txns.has_times(),
        ..Calls::default()
    };
    let places: Vec<u32> = (0..calls.calls.len() as u32).collect();
    let mut shown = shown(&calls, &places, level, reason);
    for (op, at) in shown.ops.iter_mut().zip(&anomaly.calls) {
        op.index = u64::from(*at);
    }
    shown
}
