//! Translates transactions on the rows of a table into transactions on registers.
//!
//! An insert or an update is a write. A predicate read is a read of each row that it returned, and a [`Selection`], from which
//! [`crate::absent`] derives what it shows about the other rows.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::model::BadCall;

use crate::messages::shown;
use crate::micro_ops::{MicroOp, MicroOpKind, sequence};
use crate::predicate::Predicate;
use crate::txns::bad_call;

/// A predicate read of a successful transaction.
#[derive(Debug)]
pub(crate) struct Selection {
    pub(crate) txn: u32,
    pub(crate) predicate: Predicate,
    /// The predicate as it was recorded.
    pub(crate) text: Datum,
    pub(crate) rows: BTreeMap<Datum, Datum>,
    /// A key that its result has more than once.
    pub(crate) repeated: Option<Datum>,
    /// The number of its transaction's writes before it.
    pub(crate) writes_before: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Rows {
    pub(crate) calls: Calls,
    /// The index of each call in the original history.
    pub(crate) origins: Vec<u32>,
    pub(crate) selections: Vec<Selection>,
    /// The rows of Elle's `:init` operation, which every transaction sees.
    pub(crate) initial: BTreeMap<Datum, Datum>,
}

fn has_result(call: &Call) -> bool {
    call.outcome == Outcome::Ok && call.answer.as_ref().is_some_and(|it| *it != Datum::Nil)
}

/// The recorded steps of a transaction: those of its result if it has one.
fn steps(call: &Call) -> Option<&[Datum]> {
    let result = call.answer.as_ref().filter(|_| has_result(call));
    sequence(result.unwrap_or(&call.argument)).filter(|_| call.key.is_none())
}

/// The name of a step, and its other elements.
fn named(step: &Datum) -> Option<(&str, &[Datum])> {
    let (name, rest) = sequence(step)?.split_first()?;
    Some((name.as_name()?, rest))
}

fn all_steps(calls: &Calls) -> impl Iterator<Item = (&str, &[Datum])> {
    calls.calls.iter().filter_map(steps).flatten().filter_map(named)
}

fn omits_steps(call: &Call) -> bool {
    steps(call).map(<[Datum]>::len) < sequence(&call.argument).map(<[Datum]>::len) && call.key.is_none()
}

fn is_init(call: &Call) -> bool {
    &*call.f == "init" && matches!(call.argument, Datum::Map(_))
}

/// Whether a history needs this translation.
pub(crate) fn are_in(calls: &Calls) -> bool {
    calls.calls.iter().any(is_init)
        || all_steps(calls).any(|(name, _)| matches!(name, "insert" | "update" | "rp"))
}

/// The integer that a string spells.
fn spelled_integer(key: &Datum) -> Option<Datum> {
    let Datum::Str(text) = key else { return None };
    text.parse().ok().map(Datum::Int)
}

struct Translator {
    rows: Rows,
    /// Whether steps have keys such as "7". Otherwise, such a key of a map is an integer, which JSON has to quote.
    has_quoted_keys: bool,
    /// Whether a write can match no row, and is then omitted from the result, as in Jepsen's SQL library.
    has_updates: bool,
    /// The keys and values whose only write must have had an effect, because a read returned them.
    effective: BTreeSet<(Datum, Datum)>,
}

impl Rows {
    /// Translates a history.
    ///
    /// # Errors
    /// If a predicate or its result is malformed, or does not apply to a written value.
    pub(crate) fn of(calls: &Calls) -> Result<Self, BadCall> {
        let mut translator = Translator {
            rows: Self::default(),
            has_quoted_keys: all_steps(calls)
                .any(|(_, rest)| rest.first().and_then(spelled_integer).is_some()),
            has_updates: all_steps(calls).any(|(name, _)| name == "update")
                || calls.calls.iter().any(omits_steps),
            effective: BTreeSet::new(),
        };
        if translator.has_updates {
            translator.effective = translator.effective_writes(calls);
        }
        translator.rows.calls.initial.clone_from(&calls.initial);
        for (at, call) in (0..).zip(&calls.calls) {
            translator
                .take(at, call)
                .map_err(|why| bad_call(calls, at, why))?;
        }
        let rows = translator.rows;
        if let Some(numeric) = rows.selections.iter().find(|it| it.predicate.is_numeric()) {
            let written = all_steps(&rows.calls).filter(|(name, _)| matches!(*name, "w" | "write"));
            let mut values = written
                .filter_map(|(_, rest)| rest.get(1))
                .chain(rows.initial.values());
            if let Some(value) = values.find(|value| !matches!(value, Datum::Int(_) | Datum::Nil)) {
                let why = format!(
                    "the predicate {} compares integers, but a row has the value {}; record integers, or use [:= value]",
                    shown(&numeric.text),
                    shown(value)
                );
                return Err(bad_call(calls, rows.origins[numeric.txn as usize], why));
            }
        }
        Ok(rows)
    }
}

impl Translator {
    /// Computes [`Self::effective`]. Malformed rows are reported when their call is translated.
    fn effective_writes(&self, calls: &Calls) -> BTreeSet<(Datum, Datum)> {
        let (mut read, mut writes) = (BTreeSet::new(), BTreeMap::<_, u32>::new());
        for call in calls.calls.iter().filter(|call| call.outcome != Outcome::Fail) {
            let initial = is_init(call).then(|| self.table(&call.argument).unwrap_or_default());
            let mut written = initial.unwrap_or_default();
            for (name, rest) in steps(call).into_iter().flatten().filter_map(named) {
                match (name, rest, has_result(call)) {
                    ("insert" | "update" | "w" | "write", [key, value, ..], _) => {
                        written.push((key.clone(), value.clone()));
                    }
                    ("r" | "read", [key, value, ..], true) => _ = read.insert((key.clone(), value.clone())),
                    ("rp", [_, rows, ..], true) => read.extend(self.table(rows).unwrap_or_default()),
                    _ => {}
                }
            }
            written
                .into_iter()
                .for_each(|row| *writes.entry(row).or_default() += 1);
        }
        let initial = calls.initial.as_ref().unwrap_or(&Datum::Nil);
        read.retain(|row| writes.get(row) == Some(&1) && row.1 != *initial && row.1 != Datum::Nil);
        read
    }

    /// Whether it is unknown if a write of an indeterminate transaction had an effect, even if its other steps did.
    fn may_be_omitted(&self, name: &str, rest: &[Datum]) -> bool {
        let is_conditional = matches!(name, "insert" | "update") || rest.get(1) == Some(&Datum::Nil);
        let was_read =
            || matches!(rest, [key, value, ..] if self.effective.contains(&(key.clone(), value.clone())));
        self.has_updates && is_conditional && !was_read()
    }

    fn take(&mut self, at: u32, call: &Call) -> Result<(), String> {
        let write = |(key, value): (&Datum, &Datum)| MicroOp::new(MicroOpKind::Write, key, value).datum();
        if is_init(call) {
            let rows = BTreeMap::from_iter(self.table(&call.argument)?);
            let is_initial = at == 0 && call.outcome == Outcome::Ok;
            self.push(
                at,
                call,
                Some(rows.iter().filter(|_| !is_initial).map(write).collect()),
            );
            self.rows.initial.extend(rows.into_iter().filter(|_| is_initial));
            return Ok(());
        }
        let Some(steps) = steps(call) else {
            self.push(at, call, None);
            return Ok(());
        };
        let (mut translated, mut writes_before) = (Vec::new(), 0);
        for step in steps {
            match named(step) {
                Some(("rp", [text, result @ ..])) => {
                    let predicate = Predicate::parse(text)?;
                    if !has_result(call) {
                        continue;
                    }
                    let mut rows = self.table(result.first().unwrap_or(&Datum::Nil))?;
                    rows.sort();
                    let repeated = rows
                        .array_windows()
                        .find(|[one, next]| one.0 == next.0)
                        .map(|[one, _]| one.0.clone());
                    translated.extend(
                        rows.iter()
                            .map(|(key, value)| MicroOp::new(MicroOpKind::Read, key, value).datum()),
                    );
                    let (txn, text) = (self.rows.origins.len() as u32, text.clone());
                    self.rows.selections.push(Selection {
                        txn,
                        predicate,
                        text,
                        rows: BTreeMap::from_iter(rows),
                        repeated,
                        writes_before,
                    });
                }
                Some((name @ ("insert" | "update" | "w" | "write"), rest)) => {
                    let step = Datum::Vector([&[Datum::Keyword("w".into())], rest].concat());
                    if call.outcome == Outcome::Info && self.may_be_omitted(name, rest) {
                        self.push(at, call, Some(vec![step]));
                    } else {
                        translated.push(step);
                        writes_before += 1;
                    }
                }
                other => {
                    writes_before +=
                        usize::from(other.is_some_and(|(name, _)| matches!(name, "append" | "add")));
                    translated.push(step.clone());
                }
            }
        }
        self.push(at, call, Some(translated));
        Ok(())
    }

    /// Adds a call, with other steps if they are given.
    fn push(&mut self, origin: u32, call: &Call, steps: Option<Vec<Datum>>) {
        let mut call = call.clone();
        if let Some(steps) = steps {
            call.argument = Datum::Vector(steps);
            call.answer = call
                .answer
                .filter(|it| *it != Datum::Nil)
                .map(|_| call.argument.clone());
        }
        self.rows.calls.calls.push(call);
        self.rows.origins.push(origin);
    }

    /// Parses the rows of a map, or of a list of pairs.
    fn table(&self, rows: &Datum) -> Result<Vec<(Datum, Datum)>, String> {
        let key = |key: &Datum| {
            spelled_integer(key)
                .filter(|_| !self.has_quoted_keys)
                .unwrap_or_else(|| key.clone())
        };
        let pair = |row: &Datum| match sequence(row) {
            Some([key, value]) => Some((key.clone(), value.clone())),
            _ => None,
        };
        let parsed: Option<Vec<_>> = match rows {
            Datum::Nil => Some(Vec::new()),
            Datum::Map(rows) => Some(
                rows.iter()
                    .map(|(name, value)| (key(name), value.clone()))
                    .collect(),
            ),
            _ => rows
                .elements()
                .and_then(|rows| rows.into_iter().map(pair).collect()),
        };
        parsed.ok_or_else(|| {
            format!(
                "{} is not a set of rows; record a map from keys to values, or a list of such pairs",
                shown(rows)
            )
        })
    }
}
