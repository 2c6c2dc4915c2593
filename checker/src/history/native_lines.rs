//! Reading the lines after a native header. Each window of the file is parsed in parallel chunks, and its lines are
//! delivered in order. Only one window is in memory at a time.

use std::io::{BufRead, ErrorKind};

use rayon::prelude::*;

use super::native::{Line, MAX_LINE_BYTES, parse_line};
use super::native_line::parse_written;
use super::{Problem, Warning};

/// The size of a window, which makes the cost of distributing its chunks negligible.
const WINDOW_BYTES: usize = 2 << 20;
/// The size of a thread's chunk. A shorter file is parsed on one thread.
const CHUNK_BYTES: usize = 128 << 10;

/// The window and chunk sizes, which do not affect the result.
#[derive(Clone, Copy)]
pub(super) struct Sizes {
    pub(super) window: usize,
    pub(super) chunk: usize,
}

impl Default for Sizes {
    fn default() -> Self {
        Self {
            window: WINDOW_BYTES,
            chunk: CHUNK_BYTES,
        }
    }
}

/// Passes each line of `input` to `take_line`, until the end or the first problem. `number` is advanced to the last
/// line read, which is the one with the problem, if any.
pub(super) fn for_each_line(
    input: &mut impl BufRead,
    sizes: Sizes,
    number: &mut u64,
    mut take_line: impl FnMut(Line<'_>) -> Result<(), Problem>,
) -> Result<Option<Warning>, Problem> {
    let (mut window, mut blank) = (Vec::new(), 0);
    loop {
        // Lines before a read error still count, as if they had been read one at a time.
        let more = fill(input, sizes.window, &mut window);
        let complete_len = match (&more, after_last_newline(&window)) {
            (Ok(true) | Err(_), Some(end)) => end,
            (Err(_), None) => 0,
            // The last line, or one that is too long.
            (Ok(false), _) | (Ok(true), None) => window.len(),
        };
        let warning = take_lines(
            &window[..complete_len],
            sizes.chunk,
            number,
            &mut blank,
            &mut take_line,
        )?;
        window.drain(..complete_len);
        match more {
            Ok(true) => {}
            Ok(false) => return Ok(warning),
            Err(problem) => {
                *number += 1;
                let is_too_long = window.len() > MAX_LINE_BYTES;
                return Err(if is_too_long {
                    Problem::LineTooLong
                } else {
                    problem
                });
            }
        }
    }
}

/// Reads into `window` until it has at least `size` bytes and a newline, or an overlong line. Returns whether more
/// may follow.
fn fill(input: &mut impl BufRead, size: usize, window: &mut Vec<u8>) -> Result<bool, Problem> {
    // The remainder of the previous window has no newline.
    let mut has_newline = false;
    loop {
        let enough = if has_newline { size } else { MAX_LINE_BYTES + 1 };
        if window.len() >= enough {
            return Ok(true);
        }
        let read = match input.fill_buf() {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            read => read?,
        };
        if read.is_empty() {
            return Ok(false);
        }
        let read = &read[..read.len().min(size)];
        has_newline = has_newline || read.contains(&b'\n');
        window.extend_from_slice(read);
        let length = read.len();
        input.consume(length);
    }
}

fn after_last_newline(text: &[u8]) -> Option<usize> {
    text.iter().rposition(|b| *b == b'\n').map(|at| at + 1)
}

/// The parsed lines of a chunk, and what ended it early, if anything.
struct Chunk<'a> {
    lines: Vec<Line<'a>>,
    /// For each blank line, how many of `lines` come before it, and its length.
    blanks: Vec<(u32, u32)>,
    end: Option<End>,
}

/// What ends the reading.
enum End {
    Problem(Problem),
    CutOff { bytes: usize },
}

/// `blank_bytes` counts the blank lines since the last event, so that endless input is rejected.
fn take_lines(
    text: &[u8],
    chunk_bytes: usize,
    number: &mut u64,
    blank_bytes: &mut usize,
    take_line: &mut impl FnMut(Line<'_>) -> Result<(), Problem>,
) -> Result<Option<Warning>, Problem> {
    let chunks = split(text, chunk_bytes);
    let parsed: Vec<Chunk<'_>> = match chunks[..] {
        [] => Vec::new(),
        [chunk] => vec![parse_chunk(chunk)],
        _ => chunks.into_par_iter().map(parse_chunk).collect(),
    };
    for chunk in parsed {
        let mut blanks = chunk.blanks.into_iter().peekable();
        for (at, line) in (0..).zip(chunk.lines.into_iter().map(Some).chain([None])) {
            while let Some((_, bytes)) = blanks.next_if(|(before, _)| *before == at) {
                *number += 1;
                *blank_bytes += bytes as usize;
                if *blank_bytes > MAX_LINE_BYTES {
                    return Err(Problem::LineTooLong);
                }
            }
            if let Some(line) = line {
                (*number, *blank_bytes) = (*number + 1, 0);
                take_line(line)?;
            }
        }
        if let Some(end) = chunk.end {
            *number += 1;
            match end {
                End::Problem(problem) => return Err(problem),
                End::CutOff { bytes } => return Ok(Some(Warning::CutOff { line: *number, bytes })),
            }
        }
    }
    Ok(None)
}

/// Splits `text` after newlines, into chunks of at least `size` bytes.
fn split(mut text: &[u8], size: usize) -> Vec<&[u8]> {
    let mut chunks = Vec::new();
    while let Some(tail) = text.get(size..)
        && let Some(newline) = tail.iter().position(|b| *b == b'\n')
    {
        let (chunk, rest) = text.split_at(size + newline + 1);
        chunks.push(chunk);
        text = rest;
    }
    if !text.is_empty() {
        chunks.push(text);
    }
    chunks
}

/// Parses up to the first invalid line, so that an invalid file uses little memory.
fn parse_chunk(mut text: &[u8]) -> Chunk<'_> {
    let mut chunk = Chunk {
        lines: Vec::new(),
        blanks: Vec::new(),
        end: None,
    };
    while !text.is_empty() && chunk.end.is_none() {
        let written = parse_written(text).filter(|(_, length)| *length <= MAX_LINE_BYTES);
        let length = match written {
            Some((line, length)) => {
                chunk.lines.push(line);
                length
            }
            None => {
                let line = first_line(text);
                match parse_any(line) {
                    Ok(line) => chunk.lines.push(line),
                    Err(_) if line.trim_ascii().is_empty() => {
                        chunk.blanks.push((chunk.lines.len() as u32, line.len() as u32));
                    }
                    Err(end) => chunk.end = Some(end),
                }
                line.len()
            }
        };
        text = &text[length..];
    }
    chunk
}

fn first_line(text: &[u8]) -> &[u8] {
    let newline = text.iter().position(|b| *b == b'\n');
    newline.map_or(text, |at| &text[..=at])
}

/// Parses a line of any form, with its newline unless the input ends with it.
fn parse_any(line: &[u8]) -> Result<Line<'_>, End> {
    let is_ended = line.last() == Some(&b'\n');
    if line.len() - usize::from(is_ended) > MAX_LINE_BYTES {
        return Err(End::Problem(Problem::LineTooLong));
    }
    parse_line(line).map_err(|problem| match is_ended {
        true => End::Problem(problem),
        false => End::CutOff { bytes: line.len() },
    })
}
