//! The micro-ops of a call.
//!
//! A transaction is recognized by its value, which is a list of micro-ops. The function name is ignored.

use splitbrain_checker::call::{Call, Datum};
use splitbrain_checker::history::Outcome;

use crate::messages::shown;

/// What a micro-op does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum MicroOpKind {
    Read,
    /// Writes a register.
    Write,
    /// Appends to a list.
    Append,
    /// Adds to a set.
    Add,
    /// Adds an amount to a counter.
    Increment,
}

impl MicroOpKind {
    fn named(name: &str) -> Option<Self> {
        match name {
            "r" | "read" => Some(Self::Read),
            "w" | "write" => Some(Self::Write),
            "append" => Some(Self::Append),
            "add" => Some(Self::Add),
            "inc" | "increment" => Some(Self::Increment),
            _ => None,
        }
    }
}

/// `[:w key value]`, or `[:w key value version]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MicroOp<'a> {
    pub(crate) kind: MicroOpKind,
    pub(crate) key: &'a Datum,
    pub(crate) value: &'a Datum,
    /// The system's version of the write, such as a revision. For a read, the version of the write that it saw.
    pub(crate) version: Option<i64>,
}

/// Calls `each` for every micro-op of a transaction, in order. It uses the completion if the call succeeded, and
/// otherwise the invocation.
pub(crate) fn micro_ops<'a>(
    call: &'a Call,
    mut each: impl FnMut(MicroOp<'a>) -> Result<(), String>,
) -> Result<(), String> {
    const KNOWN: &str = "[:r key value], [:w key value], [:append key element], [:add key element], [:inc key amount], \
         [:insert key value], [:update key value], [:delete key] and [:rp predicate rows]";
    let result = match call.outcome {
        Outcome::Ok => call.answer.as_ref(),
        Outcome::Fail | Outcome::Info => None,
    };
    if let Some(key) = &call.key {
        let kind = MicroOpKind::named(&call.f).ok_or_else(|| {
            format!(
                "`{}` is not a transaction: expected a list of {KNOWN}",
                shown(&call.f)
            )
        })?;
        let value = match kind {
            MicroOpKind::Read => result.unwrap_or(&Datum::Nil),
            _ => &call.argument,
        };
        return each(MicroOp::new(kind, key, value));
    }
    let reported = result.filter(|result| !matches!(result, Datum::Nil));
    let recorded = reported.unwrap_or(&call.argument);
    let no_txn = || {
        format!(
            "the value of a transaction must be a list of {KNOWN}, but is {}",
            shown(recorded)
        )
    };
    for part in sequence(recorded).ok_or_else(no_txn)? {
        let (name, key, value, version) = match sequence(part) {
            Some([name, key, value] | [name, key, value, Datum::Nil]) => (name, key, value, None),
            Some([name, key, value, Datum::Int(version)]) => (name, key, value, Some(*version)),
            Some([_, _, _, other]) => {
                return Err(format!(
                    "the fourth element of a micro-op is its version and must be a 64-bit integer, but is {}",
                    shown(other)
                ));
            }
            // Elle's reads may be invoked without a value.
            Some([name, key]) => (name, key, &Datum::Nil, None),
            _ => return Err(no_txn()),
        };
        let kind = name.as_name().and_then(MicroOpKind::named);
        let kind =
            kind.ok_or_else(|| format!("a transaction cannot contain {}, only {KNOWN}", shown(name)))?;
        // Without a completion, the result of a read is unknown.
        if reported.is_some() || kind != MicroOpKind::Read || !matches!(value, Datum::Nil) {
            each(MicroOp {
                kind,
                key,
                value,
                version,
            })?;
        }
    }
    Ok(())
}

/// Whether a read returned a list. An empty set counts as an empty list.
pub(crate) fn may_be_list(value: &Datum) -> bool {
    sequence(value).is_some() || matches!(value, Datum::Set(elements) if elements.is_empty())
}

/// The elements of a vector or list.
pub(crate) fn sequence(value: &Datum) -> Option<&[Datum]> {
    match value {
        Datum::Vector(items) | Datum::List(items) => Some(items),
        _ => None,
    }
}

impl<'a> MicroOp<'a> {
    /// A micro-op without a version.
    pub(crate) fn new(kind: MicroOpKind, key: &'a Datum, value: &'a Datum) -> Self {
        Self {
            kind,
            key,
            value,
            version: None,
        }
    }

    /// Its representation in a history.
    pub(crate) fn datum(&self) -> Datum {
        let name = match self.kind {
            MicroOpKind::Read => "r",
            MicroOpKind::Write => "w",
            MicroOpKind::Append => "append",
            MicroOpKind::Add => "add",
            MicroOpKind::Increment => "inc",
        };
        let parts = [Datum::Keyword(name.into()), self.key.clone(), self.value.clone()];
        Datum::Vector(parts.into_iter().chain(self.version.map(Datum::Int)).collect())
    }
}
