//! Events and values as JSON.

use rustc_hash::FxHashMap;

use super::ExportError;
use super::event::{AnyEvent, fields};
use super::loss::has_other_kind;
use crate::call::{Call, Calls, Datum, Marks, Process};
use crate::codec::complete::settle;
use crate::codec::json::json_value;

/// An event as an object.
pub(super) fn event(
    calls: &Calls,
    marks: &Marks,
    event: &AnyEvent,
    number: u64,
    pairs: bool,
) -> Result<String, ExportError> {
    let call = match event {
        AnyEvent::Call(event) => event.at,
        AnyEvent::Nemesis(at) => *at,
    };
    let fields = fields(calls, marks, event, number, pairs).into_iter();
    let entries = fields.map(|(name, value)| (Datum::string(name), value)).collect();
    let mut text = String::new();
    write(&Datum::Map(entries), &mut text).map_err(|kind| ExportError::NotJson { call, kind })?;
    Ok(text)
}

/// Checks that no two processes have the same name in JSON, which would merge them.
///
/// # Errors
/// [`ExportError::NotJson`] for the first collision.
pub(super) fn one_name_each(calls: &Calls) -> Result<(), ExportError> {
    let mut by_name: FxHashMap<&str, &Process> = FxHashMap::default();
    let clients = calls.calls.iter().map(|call| &call.process).enumerate();
    let injectors = calls.nemesis.iter().map(|event| &event.process).enumerate();
    for (call, process) in clients.chain(injectors) {
        let Some(name) = process.as_name() else { continue };
        if *by_name.entry(name).or_insert(process) != process {
            let kind = "a process whose name differs from another only in its type";
            return Err(ExportError::NotJson { call, kind });
        }
    }
    Ok(())
}

/// Checks that no completion contradicts its invocation in JSON. `put "a"` may complete with `:done`, but not with
/// `"done"`.
///
/// # Errors
/// [`ExportError::NotJson`] for the first contradiction.
pub(super) fn no_contradiction(calls: &Calls) -> Result<(), ExportError> {
    let read_back = |value: &Datum| {
        let mut text = String::new();
        write(value, &mut text).ok().and_then(|()| json_value(&text))
    };
    for (at, call) in calls.calls.iter().enumerate() {
        let Some(answer) = &call.answer else { continue };
        if (has_other_kind(&call.argument) || has_other_kind(answer))
            && let Some(argument) = read_back(&call.argument)
            && settle(&mut Call {
                argument,
                answer: read_back(answer),
                ..call.clone()
            })
            .is_err()
        {
            let kind =
                "a completion that differs from another value only in its type, such as :done after \"a\"";
            return Err(ExportError::NotJson { call: at, kind });
        }
    }
    Ok(())
}

/// Writes a value. Keywords and symbols become strings, which readers also accept.
///
/// # Errors
/// The type of a value that JSON cannot represent.
fn write(value: &Datum, out: &mut String) -> Result<(), &'static str> {
    match value {
        Datum::Nil => out.push_str("null"),
        Datum::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
        Datum::Int(value) => out.push_str(&value.to_string()),
        Datum::Number(text) => out.push_str(number(text, value).ok_or(value.kind())?),
        Datum::Str(text) | Datum::Keyword(text) | Datum::Symbol(text) => string(text, out),
        Datum::Vector(items) | Datum::List(items) => array(items, out)?,
        Datum::Set(items) => array(items, out)?,
        Datum::Map(entries) => object(entries, out)?,
        Datum::Char(_) | Datum::Tagged(..) => return Err(value.kind()),
    }
    Ok(())
}

/// A number in JSON, if it would be read back unchanged. EDN marks big integers with an `N`.
fn number<'a>(text: &'a str, value: &Datum) -> Option<&'a str> {
    let text = text.strip_suffix('N').unwrap_or(text).trim_start_matches('+');
    (json_value(text).as_ref() == Some(value)).then_some(text)
}

fn string(text: &str, out: &mut String) {
    out.push_str(&serde_json::Value::from(text).to_string());
}

fn array<'a>(items: impl IntoIterator<Item = &'a Datum>, out: &mut String) -> Result<(), &'static str> {
    out.push('[');
    for (at, item) in items.into_iter().enumerate() {
        out.push_str(if at > 0 { "," } else { "" });
        write(item, out)?;
    }
    out.push(']');
    Ok(())
}

fn object(entries: &[(Datum, Datum)], out: &mut String) -> Result<(), &'static str> {
    let name = |key: &Datum| key.as_name().map_or_else(|| key.to_string(), str::to_owned);
    let mut names: Vec<String> = entries.iter().map(|(key, _)| name(key)).collect();
    out.push('{');
    for (at, (name, (_, value))) in names.iter().zip(entries).enumerate() {
        out.push_str(if at > 0 { "," } else { "" });
        string(name, out);
        out.push(':');
        write(value, out)?;
    }
    out.push('}');
    names.sort();
    match names.array_windows().any(|[a, b]| a == b) {
        true => Err("a map with two keys of the same name"),
        false => Ok(()),
    }
}
