//! The formats of the isolation checkers Plume, dbcop and Cobra: transactions on registers in sessions, without times.
//!
//! All transactions count as concurrent, so only the order within each session constrains them.

use std::io::Read;

use rustc_hash::FxHashSet;

use super::{Content, Format, Imported, MAX_BYTES, json, read_plume};
use crate::call::{Call, Calls, Datum, Marks, short};
use crate::history::{Outcome, Problem, ReadError};

/// An error, with its line.
type Failed = (u64, Problem);

/// The transaction IDs with which Cobra marks a read of the initial value, and of a key that does not exist.
const COBRA_INITIAL: [i64; 2] = [0xbebe_ebee, 0xdead_beef];

/// A binary dbcop history begins with its ID, four counts, and the length of a string.
pub(super) const DBCOP_HEADER_BYTES: usize = 48;

/// A read or write, with its key and value.
type Step = (&'static str, Datum, Datum);

struct Txn {
    session: usize,
    steps: Vec<Step>,
    outcome: Outcome,
}

/// Reads all of `input` in one of these formats.
pub(super) fn read(input: &mut dyn Read, format: Format) -> Result<Imported, Failed> {
    let mut bytes = Vec::new();
    input
        .take(MAX_BYTES)
        .read_to_end(&mut bytes)
        .map_err(|error| (0, error.into()))?;
    if bytes.len() as u64 == MAX_BYTES {
        return Err((0, Problem::FileTooLong));
    }
    if format == Format::Cobra {
        return imported(
            format,
            calls(cobra(&bytes, 0).map_err(|why| (0, Problem::Shape(why)))?),
        );
    }
    if format == Format::Dbcop && is_binary_dbcop(&bytes) {
        let why = "the binary dbcop history is truncated or damaged; copy or generate it again";
        let txns = dbcop_binary(&bytes).ok_or_else(|| (0, Problem::Shape(why.to_owned())))?;
        return imported(format, calls(from_initial(txns)));
    }
    let text = std::str::from_utf8(&bytes).map_err(|_| (0, Problem::NotText))?;
    let calls = match format {
        Format::Plume => plume(text)?,
        _ if is_json(text) => calls(from_initial(dbcop_json(text)?)),
        _ => calls(from_initial(dbcop_text(text)?)),
    };
    imported(format, calls)
}

/// Reads Cobra's binary logs, one for each client, each with the name that errors use for it.
///
/// # Errors
/// If a log is not one of Cobra's, or there is no transaction.
pub fn read_cobra(logs: &[(String, Vec<u8>)]) -> Result<Imported, ReadError> {
    let failed = |name: &str, problem| ReadError {
        file: name.to_owned(),
        line: 0,
        problem,
    };
    let mut txns = Vec::new();
    for (session, (name, log)) in logs.iter().enumerate() {
        txns.extend(cobra(log, session).map_err(|why| failed(name, Problem::Shape(why)))?);
    }
    imported(Format::Cobra, calls(txns))
        .map_err(|(_, problem)| failed(logs.first().map_or("", |log| &log.0), problem))
}

fn imported(format: Format, calls: Calls) -> Result<Imported, Failed> {
    if calls.calls.is_empty() {
        return Err((1, Problem::Empty));
    }
    Ok(Imported {
        format,
        content: Content::Calls(calls),
        warnings: Vec::new(),
        versions: None,
        notes: Vec::new(),
        lines: Vec::new(),
        versions_of_calls: Vec::new(),
        recorded_ns: Vec::new(),
        marks: Marks::default(),
    })
}

fn calls(txns: Vec<Txn>) -> Calls {
    let call = |(at, txn): (u64, Txn)| {
        let step = |(f, key, value): Step| Datum::Vector(vec![Datum::Keyword(f.into()), key, value]);
        let value = Datum::Vector(txn.steps.into_iter().map(step).collect());
        Call {
            process: Datum::Int(txn.session as i64),
            f: "txn".into(),
            key: None,
            answer: (txn.outcome == Outcome::Ok).then(|| value.clone()),
            argument: value,
            outcome: txn.outcome,
            invoked_ns: 0,
            completed_ns: Some(at + 1),
            error: None,
            events: (at, None),
        }
    };
    Calls {
        calls: (0..).zip(txns).map(call).collect(),
        ..Calls::default()
    }
}

fn plume(text: &str) -> Result<Calls, Failed> {
    let plain = |line: &str| line.replace(char::is_whitespace, "").to_ascii_lowercase();
    let lines: Vec<(u64, String)> = (1..)
        .zip(text.lines().map(plain))
        .filter(|(_, line)| !line.is_empty())
        .collect();
    let first = |count: usize| {
        let lines: Vec<&str> = lines[..count].iter().map(|(_, line)| &**line).collect();
        read_plume(lines.join("\n").as_bytes())
    };
    if let Some(txns) = first(lines.len()) {
        let calls = (0..txns.len() as u32).map(|at| txns.call(at)).collect();
        return Ok(Calls {
            calls,
            initial: txns.initial().map(Datum::Int),
            ..Calls::default()
        });
    }
    let counts: Vec<usize> = (1..=lines.len()).collect();
    let (number, line) = lines
        .get(counts.partition_point(|count| first(*count).is_some()))
        .ok_or((1, Problem::Empty))?;
    let why = match read_plume(line.as_bytes()) {
        Some(_) => {
            "its transaction has already ended; keep the lines of each transaction together, and make its ID unique across sessions"
        }
        None => {
            "expected r(key,value,session,transaction) or w(key,value,session,transaction), with integers"
        }
    };
    Err((*number, Problem::Shape(format!("`{}`: {why}", short(line)))))
}

/// In dbcop, version 0 of a variable is its initial state, unless a transaction writes that.
fn from_initial(mut txns: Vec<Txn>) -> Vec<Txn> {
    let zeros = txns
        .iter()
        .flat_map(|txn| &txn.steps)
        .filter(|(f, _, value)| *f == "w" && *value == Datum::Int(0));
    let written: FxHashSet<Datum> = zeros.map(|(_, key, _)| key.clone()).collect();
    for (_, key, value) in txns.iter_mut().flat_map(|txn| &mut txn.steps) {
        if *value == Datum::Int(0) && !written.contains(key) {
            *value = Datum::Nil;
        }
    }
    txns
}

fn field<'a>(map: &'a Datum, name: &str) -> Option<&'a Datum> {
    let Datum::Map(entries) = map else { return None };
    entries
        .iter()
        .find(|(key, _)| key.as_name() == Some(name))
        .map(|(_, value)| value)
}

/// Whether a dbcop history is JSON. The text format begins with a bracket too, and may have a brace in a comment.
fn is_json(text: &str) -> bool {
    text.trim_start_matches(|c: char| c.is_whitespace() || "[],".contains(c))
        .starts_with('{')
}

fn dbcop_json(text: &str) -> Result<Vec<Txn>, Failed> {
    let shape = |what: &str| (0, Problem::Shape(format!("in a dbcop history, {what}")));
    let document = match json::value(text) {
        (Some(Ok(document)), end) if text[end..].trim().is_empty() => document,
        (Some(Err(error)), _) => {
            let message = error.to_string().split(" at line ").take(1).collect();
            return Err((
                error.line() as u64,
                Problem::Syntax {
                    column: error.column(),
                    message,
                },
            ));
        }
        _ => return Err(shape("the file must be one JSON value")),
    };
    let step = |event: &Datum| {
        let (f, of) =
            (field(event, "Read").map(|of| ("r", of))).or(field(event, "Write").map(|of| ("w", of)))?;
        Some((f, field(of, "variable")?.clone(), field(of, "version")?.clone()))
    };
    let txn = |session: usize, txn: &Datum| {
        let Datum::Bool(is_committed) = field(txn, "committed")? else {
            return None;
        };
        let steps = field(txn, "events")?
            .elements()?
            .into_iter()
            .map(step)
            .collect::<Option<_>>()?;
        Some(Txn {
            session,
            steps,
            outcome: if *is_committed { Outcome::Ok } else { Outcome::Fail },
        })
    };
    let no_sessions = || shape("`data` must be an array of sessions, each an array of transactions");
    let mut txns = Vec::new();
    for (session, all) in field(&document, "data")
        .unwrap_or(&document)
        .elements()
        .ok_or_else(no_sessions)?
        .into_iter()
        .enumerate()
    {
        for (at, one) in all.elements().ok_or_else(no_sessions)?.into_iter().enumerate() {
            txns.push(txn(session, one).ok_or_else(|| {
                shape(&format!("transaction {at} of session {session} must have `committed`, and `events` that are each a `Read` or `Write` with `variable` and `version`"))
            })?);
        }
    }
    Ok(txns)
}

fn dbcop_text(text: &str) -> Result<Vec<Txn>, Failed> {
    let step = |event: &str| {
        let (f, (key, value)) = (event.split_once(":=").map(|parts| ("w", parts)))
            .or(event.split_once("==").map(|parts| ("r", parts)))?;
        let value = if (f, value) == ("r", "?") {
            Datum::Nil
        } else {
            Datum::Int(value.parse().ok()?)
        };
        Some((f, Datum::Symbol(key.into()), value))
    };
    let (mut txns, mut session) = (Vec::new(), 0);
    for (number, line) in (1..).zip(text.lines()) {
        let mut rest = line.split("//").next().unwrap_or(line).trim();
        if !rest.is_empty() && rest.bytes().all(|byte| byte == b'-') {
            session += 1;
            continue;
        }
        while !rest.is_empty() {
            let parsed = rest.strip_prefix('[').and_then(|rest| {
                let (events, after) = rest.split_once(']')?;
                Some((events.split_whitespace().map(step).collect::<Option<_>>()?, after))
            });
            let why = || {
                format!(
                    "expected a transaction such as [x==1 y:=2], but found `{}`",
                    short(rest)
                )
            };
            let (steps, after) = parsed.ok_or_else(|| (number, Problem::Shape(why())))?;
            let outcome = if after.starts_with('!') {
                Outcome::Fail
            } else {
                Outcome::Ok
            };
            txns.push(Txn {
                session,
                steps,
                outcome,
            });
            rest = after.trim_start_matches('!').trim_start();
        }
    }
    Ok(txns)
}

/// Whether a file begins with small little-endian integers, as no text does.
pub(super) fn is_binary_dbcop(start: &[u8]) -> bool {
    start
        .get(..DBCOP_HEADER_BYTES)
        .is_some_and(|header| header[8..16] != [0; 8] && header.chunks(8).all(|number| number[4..] == [0; 4]))
}

/// dbcop's structures in the `bincode` encoding, in which PolySI's histories are published too. Events that did not succeed are skipped.
fn dbcop_binary(bytes: &[u8]) -> Option<Vec<Txn>> {
    fn number(rest: &mut &[u8]) -> Option<i64> {
        Some(i64::from_le_bytes(*rest.split_off(..8)?.first_chunk()?))
    }
    fn flag(rest: &mut &[u8]) -> Option<bool> {
        rest.split_off_first()
            .filter(|flag| **flag <= 1)
            .map(|flag| *flag == 1)
    }
    let (rest, mut txns) = (&mut bytes.get(DBCOP_HEADER_BYTES - 8..)?, Vec::new());
    // A description, and the times of the start and the end.
    for _ in 0..3 {
        let length = usize::try_from(number(rest)?).ok()?;
        rest.split_off(..length)?;
    }
    for session in 0..usize::try_from(number(rest)?).ok()? {
        for _ in 0..number(rest)? as u64 {
            let mut steps = Vec::new();
            for _ in 0..number(rest)? as u64 {
                let f = if flag(rest)? { "w" } else { "r" };
                let step = (f, Datum::Int(number(rest)?), Datum::Int(number(rest)?));
                steps.extend(flag(rest)?.then_some(step));
            }
            let outcome = if flag(rest)? { Outcome::Ok } else { Outcome::Fail };
            txns.push(Txn {
                session,
                steps,
                outcome,
            });
        }
    }
    rest.is_empty().then_some(txns)
}

/// A log is a sequence of records: a letter, and big-endian integers of 64 bits. The ID of a write stands for its value.
fn cobra(log: &[u8], session: usize) -> Result<Vec<Txn>, String> {
    let (mut txns, mut open, mut at) = (Vec::new(), None::<Vec<Step>>, 0);
    while let Some(letter) = log.get(at) {
        let count = match (letter, &open) {
            (b'S', None) | (b'C', Some(_)) => 1,
            (b'W', Some(_)) => 3,
            (b'R', Some(_)) => 4,
            _ => {
                return Err(format!(
                    "byte {at} does not begin a record of a Cobra log; record the log without timestamps"
                ));
            }
        };
        let Some(record) = log.get(at + 1..at + 1 + 8 * count) else {
            break;
        };
        let numbers: Vec<i64> = record
            .as_chunks()
            .0
            .iter()
            .map(|bytes| i64::from_be_bytes(*bytes))
            .collect();
        match (letter, &mut open, &numbers[..]) {
            (b'W', Some(steps), [write, key, _]) => steps.push(("w", Datum::Int(*key), Datum::Int(*write))),
            (b'R', Some(steps), [txn, write, key, _]) => {
                let value = if COBRA_INITIAL.contains(txn) {
                    Datum::Nil
                } else {
                    Datum::Int(*write)
                };
                steps.push(("r", Datum::Int(*key), value));
            }
            (b'S', ..) => open = Some(Vec::new()),
            _ => txns.extend(open.take().map(|steps| Txn {
                session,
                steps,
                outcome: Outcome::Ok,
            })),
        }
        at += 1 + record.len();
    }
    if open.is_some() || at < log.len() {
        return Err(
            "the log ends within a transaction; copy it again after the client has stopped".to_owned(),
        );
    }
    Ok(txns)
}
