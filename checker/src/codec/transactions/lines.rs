//! Parsing lines in parallel and consuming them in order. At most a few megabytes of text are in memory.

use std::io::Read;

use rayon::prelude::*;

/// The size of each read, which makes the cost of distributing its parts negligible.
const WINDOW_BYTES: u64 = 4 << 20;
/// The size of a thread's part. Shorter input is parsed on one thread.
const PART_BYTES: usize = 256 << 10;
/// The maximum length of a line.
const LINE_BYTES_MAX: usize = 16 << 20;

/// Splits `input` into parts of whole lines, and passes each through `parse` to `take`. Returns `None` if either does,
/// or if the input cannot be read.
pub(in crate::codec) fn for_each_part<T: Send>(
    input: &mut dyn Read,
    parse: impl Fn(&[u8]) -> Option<T> + Sync,
    mut take: impl FnMut(T) -> Option<()> + Send,
) -> Option<()> {
    let (mut text, mut parsed): (Vec<u8>, Vec<Option<T>>) = (Vec::new(), Vec::new());
    loop {
        let complete_bytes = fill(input, &mut text)?;
        let parts = split(&text[..complete_bytes]);
        let take_parsed = || parsed.into_iter().try_for_each(|part| take(part?));
        let (taken, next) = match parts[..] {
            [] | [_] => (take_parsed(), parts.into_iter().map(&parse).collect()),
            // Consume the previous results meanwhile.
            _ => rayon::join(take_parsed, || parts.into_par_iter().map(&parse).collect()),
        };
        taken?;
        parsed = next;
        if complete_bytes == 0 {
            return Some(());
        }
        text.drain(..complete_bytes);
    }
}

/// Reads more, and returns the length of the complete lines, which is 0 at the end.
fn fill(input: &mut dyn Read, text: &mut Vec<u8>) -> Option<usize> {
    loop {
        let read = (&mut *input).take(WINDOW_BYTES).read_to_end(text).ok()?;
        let complete_bytes = match read {
            0 => text.len(),
            _ => text
                .iter()
                .rposition(|byte| *byte == b'\n')
                .map_or(0, |end| end + 1),
        };
        if complete_bytes > 0 || read == 0 {
            return Some(complete_bytes);
        }
        if text.len() > LINE_BYTES_MAX {
            return None;
        }
    }
}

/// Splits a text into parts at line breaks.
fn split(mut text: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    while let Some(tail) = text.get(PART_BYTES..)
        && let Some(end) = tail.iter().position(|byte| *byte == b'\n')
    {
        let (part, rest) = text.split_at(PART_BYTES + end + 1);
        parts.push(part);
        text = rest;
    }
    if !text.is_empty() {
        parts.push(text);
    }
    parts
}

#[cfg(test)]
mod tests {
    use std::io::{Cursor, Read};

    use super::for_each_part;

    /// Sums the input, which has one number per line.
    fn sum(mut input: impl Read) -> Option<(u64, u64)> {
        let parse = |text: &[u8]| {
            let lines = std::str::from_utf8(text).ok()?.lines();
            lines.map(|line| line.parse().ok()).collect::<Option<Vec<u64>>>()
        };
        let (mut last, mut sum) = (0, 0);
        for_each_part(&mut input, parse, |numbers| {
            for number in numbers {
                (last, sum) = ((number > last).then_some(number)?, sum + number);
            }
            Some(())
        })?;
        Some((last, sum))
    }

    #[test]
    fn every_line_is_taken_in_its_order() {
        for count in [1, 10, 1_500_000_u64] {
            let text: String = (1..=count).map(|number| format!("{number}\n")).collect();
            let expected = Some((count, count * (count + 1) / 2));
            assert_eq!(sum(text.as_bytes()), expected);
            assert_eq!(sum(text.trim_end().as_bytes()), expected);
            assert_eq!(sum(Cursor::new(&text).chain(&b"x"[..])), None);
        }
        assert_eq!(sum(&b""[..]), Some((0, 0)));
    }

    #[test]
    fn a_line_has_an_end() {
        assert_eq!(sum(std::io::repeat(b'0')), None);
    }
}
