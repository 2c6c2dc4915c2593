//! Writes histories in the formats of other tools. An export reads back unchanged, except for what the format
//! cannot represent, which is reported.

mod each_key;
mod event;
mod json;
mod loss;
mod native;
mod to_calls;

use std::io::{self, Write};

pub use each_key::{KeyPart, each_key};
pub use loss::Loss;
pub use to_calls::to_calls;

use super::{Content, Format, Imported};
use crate::call::{Calls, Datum, Marks, short};
use crate::history::{DataModel, Header};
use event::{AnyEvent, all_events, events, fields, writes_pairs};

/// Why a history cannot be written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ExportError {
    /// The sink failed.
    #[error("cannot be written: {0}")]
    Io(#[from] io::Error),
    /// The format can only be read.
    #[error("histories cannot be written as {0}, only as native, jepsen-edn and elle-json")]
    ReadOnly(Format),
    /// The native format holds only integer registers.
    #[error(
        "op {call}, `{what}`, is not a register op with integer keys and values, which the native format \
         requires; write it as jepsen-edn"
    )]
    NotRegisters {
        /// The call's position.
        call: usize,
        /// The call.
        what: String,
    },
    /// A transaction can span keys, so it belongs to no single part.
    #[error("op {call} is a transaction, which has no single key; write the history as a whole")]
    Transactions {
        /// The call's position.
        call: usize,
    },
    /// A value has a type that JSON lacks.
    #[error("op {call} has {kind}, which JSON cannot represent; write it as jepsen-edn")]
    NotJson {
        /// The call's position.
        call: usize,
        /// The type.
        kind: &'static str,
    },
}

impl Imported {
    /// Writes the history to `sink` with its [marks](Self::marks), and returns what `format` cannot represent.
    ///
    /// # Errors
    /// As [`export`].
    pub fn export(&self, format: Format, sink: impl Write) -> Result<Vec<Loss>, ExportError> {
        let mut losses = match &self.content {
            Content::Native(_) => export(&self.content, format, sink)?,
            Content::Calls(calls) if self.format.has_only_sessions() => {
                export_calls(&without_invocations(calls), format, sink)?
            }
            Content::Calls(calls) => write_calls(calls, &self.marks, format, sink)?,
        };
        losses.extend(loss::of_file(self, format != Format::Native));
        Ok(losses)
    }

    /// Splits the history as [`each_key()`] does, and also reports the loss of marks and versions.
    ///
    /// # Errors
    /// As [`each_key()`].
    pub fn each_key(&self) -> Result<(Vec<KeyPart>, Vec<Loss>), ExportError> {
        let (parts, mut losses) = each_key(&self.content)?;
        losses.extend(loss::of_file(self, false));
        Ok((parts, losses))
    }
}

/// The transactions of sessions as completions only. Their invocations would overlap within a process.
fn without_invocations(calls: &Calls) -> Calls {
    let mut calls = calls.clone();
    for (at, call) in (0_u64..).zip(&mut calls.calls) {
        (call.events, call.completed_ns) = ((at, Some(at)), Some(at + 1));
        call.answer = call.answer.take().or_else(|| Some(call.argument.clone()));
    }
    calls
}

/// Writes a history to `sink`, and returns what `format` cannot represent.
///
/// # Errors
/// If the sink fails, the format can only be read, or it cannot represent an operation at all.
pub fn export(content: &Content, format: Format, sink: impl Write) -> Result<Vec<Loss>, ExportError> {
    match (content, format) {
        (Content::Native(parsed), Format::Native) => {
            let header = Header {
                nodes: parsed.history.nodes.clone(),
                read_modes: parsed.history.read_modes.clone(),
                ..parsed.header.clone()
            };
            native::write(&parsed.history.ops, &header, sink)?;
            Ok(Vec::new())
        }
        (Content::Native(parsed), _) => {
            let mut losses = loss::of_history(&parsed.history);
            losses.extend(export_calls(&to_calls(&parsed.history), format, sink)?);
            Ok(losses)
        }
        (Content::Calls(calls), _) => export_calls(calls, format, sink),
    }
}

/// Writes calls to `sink`, and returns what `format` cannot represent.
///
/// # Errors
/// As [`export`].
pub fn export_calls(calls: &Calls, format: Format, sink: impl Write) -> Result<Vec<Loss>, ExportError> {
    write_calls(calls, &Marks::default(), format, sink)
}

fn write_calls(
    calls: &Calls,
    marks: &Marks,
    format: Format,
    mut sink: impl Write,
) -> Result<Vec<Loss>, ExportError> {
    let pairs = writes_pairs(calls);
    match format {
        Format::Native => return to_native(calls, sink),
        Format::JepsenEdn => {
            for (number, event) in (0_u64..).zip(all_events(calls)) {
                writeln!(sink, "{}", edn(calls, marks, &event, number, pairs))?;
            }
        }
        Format::ElleJson => {
            json::one_name_each(calls)?;
            json::no_contradiction(calls)?;
            sink.write_all(b"[")?;
            for (number, event) in (0_u64..).zip(all_events(calls)) {
                sink.write_all(if number == 0 { b"\n" } else { b",\n" })?;
                sink.write_all(json::event(calls, marks, &event, number, pairs)?.as_bytes())?;
            }
            sink.write_all(b"\n]\n")?;
        }
        _ => return Err(ExportError::ReadOnly(format)),
    }
    sink.flush()?;
    Ok(loss::of_calls(calls, format))
}

fn to_native(calls: &Calls, sink: impl Write) -> Result<Vec<Loss>, ExportError> {
    let Some(history) = super::to_registers(calls) else {
        let is_none =
            |call: &&crate::call::Call| super::registers::op(call, false, &mut Datum::as_int).is_none();
        let at = calls.calls.iter().position(|call| is_none(&call)).unwrap_or(0);
        return Err(ExportError::NotRegisters {
            call: at,
            what: short(&calls.calls[at].to_string()).into_owned(),
        });
    };
    let has_cas = calls.calls.iter().any(|call| &*call.f == "cas");
    let header = Header {
        model: match has_cas {
            true => DataModel::CasRegister,
            false => DataModel::Register,
        },
        ..Header::default()
    };
    native::write(&history.ops, &header, sink)?;
    Ok(loss::to_native(calls, &history.ops))
}

fn edn(calls: &Calls, marks: &Marks, event: &AnyEvent, number: u64, pairs: bool) -> Datum {
    let key = |name: &str| Datum::Keyword(name.into());
    let fields = fields(calls, marks, event, number, pairs).into_iter();
    // Use the conventional field order. This map is only written, never compared.
    Datum::Map(fields.map(|(name, value)| (key(name), value)).collect())
}
