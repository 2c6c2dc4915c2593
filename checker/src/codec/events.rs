//! Jepsen's EDN: ops as maps.

use std::io::Read;

use super::Collector;
use super::edn::{Reader, SyntaxError};
use super::fields::Fields;
use super::plain::{Notation, Plain};
use super::source::Source;
use crate::call::Datum;
use crate::history::Problem;

/// An error within this distance of the window's end may disappear with more input. It is the length of an escape,
/// `\\ud83d`.
const ESCAPE_BYTES: usize = 8;

/// Reads a sequence of maps, optionally enclosed in one vector or list.
pub(super) fn read_edn(
    source: &mut Source<impl Read>,
    collector: &mut Collector,
) -> Result<(), (u64, Problem)> {
    let close = enter(source)?;
    loop {
        source.skip(|c| c.is_whitespace() || c == ',')?;
        if let Some((fields, end)) = Plain::new(source.rest(), Notation::Edn, &mut collector.names).op() {
            source.consume(end);
            collector.take(fields, source.line())?;
            continue;
        }
        match next(source, close) {
            Next::Op(value, end) => {
                // The value began after blanks, and ends on the line that matters.
                source.consume(end);
                let line = source.line();
                collector.take(
                    Fields::of(value).map_err(|why| (line, Problem::Shape(why)))?,
                    line,
                )?;
            }
            Next::End(end) => {
                source.consume(end);
                break;
            }
            Next::Unfinished if !source.is_ended() => source.fill()?,
            Next::Unfinished => return collector.unfinished(source.line(), source.rest()),
            Next::Broken(error) => return Err(source.syntax(error.at, &error.message)),
        }
    }
    if close.is_some() {
        nothing_more(source)?;
    }
    match collector.lines.is_empty() {
        true => Err((1, Problem::Empty)),
        false => Ok(()),
    }
}

/// Enters the enclosing vector or list, if there is one, and returns its closing bracket.
fn enter(source: &mut Source<impl Read>) -> Result<Option<char>, (u64, Problem)> {
    loop {
        source.skip(|c| c.is_whitespace() || c == ',')?;
        let mut reader = Reader::new(source.rest());
        match reader.enter() {
            // A comment that reaches the end of the window may continue.
            Ok(_) if reader.position() == source.rest().len() && !source.is_ended() => {}
            Ok(close) => {
                let end = reader.position();
                source.consume(end);
                return Ok(close);
            }
            Err(error) if error.is_unfinished && !source.is_ended() => {}
            Err(error) if error.at + ESCAPE_BYTES > source.rest().len() && !source.is_ended() => {}
            Err(error) => return Err(source.syntax(error.at, &error.message)),
        }
        source.fill()?;
    }
}

/// The next item in the window, with its end offset.
enum Next {
    Op(Datum, usize),
    End(usize),
    Unfinished,
    Broken(SyntaxError),
}

fn next(source: &Source<impl Read>, close: Option<char>) -> Next {
    let mut reader = Reader::new(source.rest());
    let found = match close {
        Some(close) => reader.next_in(close),
        None => reader.next(),
    };
    let end = reader.position();
    let is_closed = close.is_some() && matches!(found, Ok(None));
    // A token that reaches the end of the window may continue.
    if end == source.rest().len() && !source.is_ended() && !is_closed {
        return Next::Unfinished;
    }
    match found {
        Ok(Some(value)) => Next::Op(value, end),
        Ok(None) => Next::End(end),
        Err(error) if error.is_unfinished => Next::Unfinished,
        // So may a colon or an escape.
        Err(error) if error.at + ESCAPE_BYTES > source.rest().len() && !source.is_ended() => Next::Unfinished,
        Err(error) => Next::Broken(error),
    }
}

/// Checks that only white space and comments remain.
fn nothing_more(source: &mut Source<impl Read>) -> Result<(), (u64, Problem)> {
    loop {
        source.skip(|c| c.is_whitespace() || c == ',')?;
        match next(source, None) {
            Next::End(_) => return Ok(()),
            Next::Unfinished if !source.is_ended() => source.fill()?,
            _ => return Err(source.syntax(0, "unexpected data after the end of the list of ops")),
        }
    }
}
