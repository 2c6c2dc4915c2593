//! The trace of a run, with one line per event, for debugging and for comparing runs.

use std::fmt;

#[derive(Debug, Default)]
pub(super) struct Trace {
    lines: Option<String>,
}

impl Trace {
    pub(super) fn new(enabled: bool) -> Self {
        Self {
            lines: enabled.then(String::new),
        }
    }

    pub(super) fn line(&mut self, now_us: u64, text: fmt::Arguments<'_>) {
        if let Some(lines) = &mut self.lines {
            use fmt::Write;
            writeln!(
                lines,
                "{:>4}.{:06} {}",
                now_us / 1_000_000,
                now_us % 1_000_000,
                without_long_lists(&text.to_string())
            )
            .expect("writing to a string does not fail");
        }
    }

    pub(super) fn into_lines(self) -> Option<String> {
        self.lines
    }
}

/// The maximum number of list elements to print.
const LIST_ELEMENTS_MAX: usize = 12;

/// Truncates long lists of numbers. Commands and snapshots are byte arrays, and a snapshot has thousands of
/// bytes.
fn without_long_lists(text: &str) -> String {
    let is_numbers = |list: &str| {
        list.bytes()
            .all(|byte| byte.is_ascii_digit() || matches!(byte, b',' | b' '))
    };
    let mut output = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('[') {
        output += before;
        output.push('[');
        rest = after;
        let Some((list, after)) = after.split_once(']').filter(|(list, _)| is_numbers(list)) else {
            continue;
        };
        let count = list.split(',').count();
        match list.match_indices(',').nth(LIST_ELEMENTS_MAX - 1) {
            Some((end, _)) => output += &format!("{}, and {} more]", &list[..end], count - LIST_ELEMENTS_MAX),
            None => output += &format!("{list}]"),
        }
        rest = after;
    }
    output + rest
}

#[cfg(test)]
mod tests {
    use super::without_long_lists;

    #[test]
    fn long_lists_are_truncated() {
        let snapshot = format!(
            "n1 -> n2 Install {{ to: [NodeId(1), NodeId(2)], data: {:?} }}",
            [7; 5000]
        );
        assert_eq!(
            without_long_lists(&snapshot),
            "n1 -> n2 Install { to: [NodeId(1), NodeId(2)], data: [7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, and 4988 more] }"
        );
        for short in ["Write([1, 2, 3])", "[[], [[1, 2], x]]", "[1, 2", "no list"] {
            assert_eq!(without_long_lists(short), short);
        }
        let twelve = format!("{:?}", [255; 12]);
        assert_eq!(without_long_lists(&twelve), twelve);
    }
}
