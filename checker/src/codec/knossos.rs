//! Jepsen's logs and its `history.txt`. Each event is a line with the process, type, function, value and error,
//! separated by tabs. In a log, it has a prefix that depends on the version:
//!
//! ```text
//! INFO  jepsen.util - 0                                                       (2014, as in Porcupine's suite)
//! INFO [2021-04-13 23:32:29,761] jepsen worker 0 - jepsen.util 0              (0.2)
//! 2024-08-10 07:24:27,635{GMT}  INFO  [jepsen worker 0] jepsen.util: 0        (0.3, from 2025 on `jepsen.print`)
//! 0                                                                           (history.txt)
//! ```
//!
//! Text copied from a terminal has spaces instead of tabs, and old versions of Knossos enclose each line in brackets.
//!
//! Other lines are skipped, because logs have many.

use std::io::Read;

use super::Collector;
use super::edn::Reader;
use super::fields::Fields;
use super::plain::{Notation, Plain};
use super::source::Source;
use crate::call::{Call, CallEvent, Datum, short};
use crate::history::{Outcome, Problem};

/// The prefix of events in the oldest logs. In these, a cas that fails without an error is a failed comparison.
pub(super) const OLD_MARK: &str = "jepsen.util - ";
/// The prefixes in newer logs.
const MARKS: [&str; 4] = ["jepsen.util: ", "jepsen.util ", "jepsen.print: ", "jepsen.print "];
/// The event types.
const KINDS: [&str; 4] = [":invoke", ":ok", ":fail", ":info"];
/// The log levels, which begin a line or follow its time.
const LEVELS: [&str; 4] = ["INFO", "WARN", "ERROR", "DEBUG"];

pub(super) fn read(source: &mut Source<impl Read>, collector: &mut Collector) -> Result<(), (u64, Problem)> {
    loop {
        let (rest, number) = (source.rest(), source.line());
        // A line may end with a carriage return alone.
        let Some(end) = rest.bytes().position(|byte| matches!(byte, b'\n' | b'\r')) else {
            if source.is_ended() {
                break;
            }
            source.fill()?;
            continue;
        };
        if let Some((text, mark)) = event_text(&rest[..end])
            && let Some(event) = parse(text, collector).map_err(|why| (number, Problem::Shape(why)))?
        {
            collector.failed_cas_observes |= mark == OLD_MARK;
            collector.push(event, number)?;
        }
        source.consume(end + 1);
    }
    last_line(source, collector)?;
    match collector.lines.is_empty() {
        true if source.line() > 1 => Err((1, Problem::NoOp)),
        true => Err((1, Problem::Empty)),
        false => Ok(()),
    }
}

/// Handles a last line without a line break, unless it may be truncated: `read 4` is a prefix of `read 42`. It is
/// complete if no value in the history has it as a proper prefix, or if it is no event of a client.
fn last_line(source: &Source<impl Read>, collector: &mut Collector) -> Result<(), (u64, Problem)> {
    let line = source.rest();
    if line.trim().is_empty() {
        return Ok(());
    }
    let event = match event_text(line).map(|(text, _)| parse(text, collector)) {
        Some(Ok(None)) => return Ok(()),
        None if line
            .split_once(" - ")
            .is_some_and(|(_, text)| text.starts_with(char::is_alphabetic)) =>
        {
            return Ok(());
        }
        parsed => parsed.and_then(|it| it.ok()?),
    };
    let is_complete = event.as_ref().is_some_and(|event| {
        let word = line.trim_end().rsplit(['\t', ' ']).next().unwrap_or_default();
        event.value.is_some() && (word.ends_with([']', ')', '}', '"']) || !collector.has_longer(word))
    });
    // An error may have followed the value, so a failure proves no comparison.
    let event = event.map(|mut event| {
        event.error = event
            .error
            .or((event.outcome == Some(Outcome::Fail)).then_some(Datum::Nil));
        event
    });
    if let Some(event) = event.filter(|_| is_complete)
        && collector.push(event, source.line()).is_ok()
    {
        return Ok(());
    }
    collector.cut_off(source.line(), line.len())
}

impl Collector {
    /// Whether `word` is a proper prefix of a token in any value so far.
    fn has_longer(&self, word: &str) -> bool {
        let is_longer = |text: &str| text.len() > word.len() && text.starts_with(word);
        let of_call = |call: &Call| {
            let values = [Some(&call.argument), call.answer.as_ref()];
            values.into_iter().flatten().any(|value| {
                let text = value.to_string();
                text.split([' ', ',', '[', ']', '(', ')', '{', '}'])
                    .any(is_longer)
            })
        };
        ["nil", "true", "false"].into_iter().any(is_longer) || self.builder.calls().iter().any(of_call)
    }
}

/// Whether a line is from a Jepsen log or `history.txt`.
pub(super) fn is_of_log(line: &str) -> bool {
    let has_level = || line.split_ascii_whitespace().any(|word| LEVELS.contains(&word));
    event_text(line).is_some() || (line.contains("jepsen") && has_level())
}

/// The event in a line, starting at its process, and the prefix before it.
fn event_text(line: &str) -> Option<(&str, &'static str)> {
    // A search for the mark takes longer than parsing the event.
    if let Some(event) = line
        .strip_prefix("INFO  ")
        .and_then(|rest| rest.strip_prefix(OLD_MARK))
    {
        return Some((event, OLD_MARK));
    }
    let bare = in_brackets(line).unwrap_or(line);
    if is_event(bare) {
        return Some((bare, ""));
    }
    if let Some((_, event)) = line.split_once(OLD_MARK) {
        return Some((event, OLD_MARK));
    }
    let marked = |mark: &&'static str| line.split_once(*mark).map(|(_, event)| (event, *mark));
    MARKS.iter().find_map(marked).filter(|(event, _)| is_event(event))
}

/// The content of a line that is one vector.
fn in_brackets(line: &str) -> Option<&str> {
    line.trim().strip_prefix('[')?.strip_suffix(']')
}

/// Whether a line is an event in brackets.
pub(super) fn is_vector(line: &str) -> bool {
    in_brackets(line).is_some_and(is_event)
}

/// Whether a text begins with a process and a type. After spaces instead of a tab, the type must be a known one.
fn is_event(text: &str) -> bool {
    let name = text.starts_with(':');
    let is_process = |byte: &u8| byte.is_ascii_digit() || name && *byte > b' ';
    let length = text.bytes().take_while(is_process).count();
    let rest = &text[length..];
    let is_kind = || {
        rest.split_ascii_whitespace()
            .next()
            .is_some_and(|word| KINDS.contains(&word))
    };
    length > 0 && (rest.starts_with("\t:") || rest.starts_with([' ', '\t']) && is_kind())
        || is_loose_event(text)
}

/// Whether a text is an event that is indented, or whose process is a bare name. It must also have a function, and
/// differ from a line of an EDN map.
fn is_loose_event(text: &str) -> bool {
    let mut words = text.split_ascii_whitespace();
    let is_process = |word: &str| {
        word != ":type"
            && word
                .chars()
                .all(|c| c.is_alphanumeric() || matches!(c, ':' | '-' | '_' | '.'))
    };
    words.next().is_some_and(is_process)
        && words.next().is_some_and(|kind| KINDS.contains(&kind))
        && words.next().is_some_and(|f| f.starts_with(':'))
}

/// The process, type, function, value and error of an event. The last two are optional.
fn split(text: &str) -> Vec<&str> {
    let text = text.trim();
    let process = text.find(char::is_whitespace).unwrap_or(text.len());
    if text[process..].starts_with("\t:") {
        return text.split('\t').map(str::trim).collect();
    }
    let mut fields = Vec::new();
    let mut rest = text;
    while !rest.is_empty() && fields.len() < 3 {
        let (word, after) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
        fields.push(word);
        rest = after.trim_start();
    }
    // A value can contain spaces. An invalid one is kept whole for the error message.
    let mut value = Reader::new(rest);
    let end = match value.next() {
        Ok(_) => value.position(),
        Err(_) => rest.len(),
    };
    let (value, error) = rest.split_at(end);
    fields.extend(
        [value, error.trim()]
            .into_iter()
            .filter(|field| !field.is_empty()),
    );
    fields
}

/// Returns `None` if the line is not an event.
fn parse(text: &str, collector: &mut Collector) -> Result<Option<CallEvent>, String> {
    let fields = split(text);
    let [process, kind, ref rest @ ..] = fields[..] else {
        return Ok(None);
    };
    let kind = match kind {
        known if KINDS.contains(&known) => &known[1..],
        other if other.starts_with(':') => {
            return Err(format!("`{}` is not :invoke, :ok, :fail or :info", short(other)));
        }
        _ => return Ok(None),
    };
    let mut datum = |text: &str| datum(text, collector);
    let process = datum(process)?.filter(|process| process.as_int().is_some() || process.as_name().is_some());
    let process = process.ok_or("the event has no process")?;
    let f = rest.first().ok_or("the event has no function")?;
    let f = datum(f)?.filter(|f| matches!(f, Datum::Keyword(_) | Datum::Nil));
    let f = f.ok_or("the event has no function")?;
    let value = match rest.get(1) {
        Some(value) => datum(value)?,
        None => None,
    };
    // An error follows the value or replaces it.
    let is_error = matches!(kind, "fail" | "info") && matches!(value, Some(Datum::Keyword(_)));
    let (value, error) = match rest.get(2) {
        _ if is_error => (None, value),
        Some(error) => (value, Some(Datum::string(error))),
        None => (value, None),
    };
    let mut fields = Fields::default();
    fields.set("type", Datum::Keyword(collector.names.of(kind)));
    fields.set("process", process);
    fields.set("f", f);
    let optional = [("value", value), ("error", error)];
    for (name, value) in optional {
        if let Some(value) = value {
            fields.set(name, value);
        }
    }
    fields.event_for(collector.keeps_case).map(Some)
}

fn datum(text: &str, collector: &mut Collector) -> Result<Option<Datum>, String> {
    if let Some(value) = Plain::new(text, Notation::Edn, &mut collector.names).complete_value() {
        return Ok(Some(value));
    }
    Reader::new(text)
        .next()
        .map_err(|error| format!("`{}` is not a value: {}", short(text), error.message))
}
