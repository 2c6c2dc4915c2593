//! Formats a counterexample as text.

use splitbrain_checker::around_difference;
use splitbrain_reports::results::{Counterexample, CounterexampleOp};

use super::Table;
use super::wrap::{paragraph, wrap};
use crate::workload::ops::{EVENTUAL, OWN_RULE};

const NS_PER_MS: f64 = 1e6;
const NS_PER_US: u64 = 1_000;

/// Why an operation can be shown in a weaker form than was recorded, by the word that marks that form.
const WEAKENED: [(&str, &str); 2] = [
    (
        "pending",
        "pending: it had not returned when the op marked ✗ did, and may have taken effect later",
    ),
    (
        "write of",
        "write of a cas: only what it wrote matters here, not what it expected",
    ),
];

/// The weakest model. Its name says nothing to a reader, so violations of it are described instead.
const LEGAL: &str = "legal";

/// A short label for the violation of a claim.
#[must_use]
pub fn broken(claim: &str) -> String {
    match claim {
        OWN_RULE => "workload invariant violated".to_owned(),
        EVENTUAL => "wrong final state".to_owned(),
        LEGAL => "impossible results".to_owned(),
        model => format!("not {model}"),
    }
}

/// The claims whose names are nouns, and so do not fit "is not ...".
const NOUNS: [&str; 7] = [
    "prefix",
    "session",
    "session-per-key",
    "read-your-writes",
    "writes-follow-reads",
    "monotonic-reads",
    "monotonic-writes",
];

/// The phrase that says that its subject violates a claim.
fn is_not(claim: &str) -> String {
    match NOUNS.contains(&claim) {
        true => format!("violates its claim ({claim})"),
        false => format!("is not {claim}"),
    }
}

/// Whether this is the name that the only read mode of a system gets if its file names none.
fn is_unnamed(read_mode: &str) -> bool {
    matches!(read_mode, "read" | "default")
}

/// A read mode as the subject of a sentence.
#[must_use]
pub fn subject_of(read_mode: &str) -> &str {
    if is_unnamed(read_mode) {
        "the history"
    } else {
        read_mode
    }
}

/// Its reads as the subject.
#[must_use]
pub fn reads_of(read_mode: &str) -> String {
    match is_unnamed(read_mode) {
        true => "reads".to_owned(),
        false => format!("{read_mode} reads"),
    }
}

/// The subject of the claim that no acknowledged write is lost.
pub const DURABILITY_SUBJECT: &str = "durability";

/// Says that the reads of a mode violate a claim.
#[must_use]
pub fn breaks(read_mode: &str, claim: &str) -> String {
    let subject = subject_of(read_mode);
    match claim {
        OWN_RULE => format!("{subject} violates the workload's invariant"),
        splitbrain_reports::assertions::SATISFIED => format!("{read_mode} failed"),
        EVENTUAL => format!("{subject} is not eventually consistent"),
        LEGAL => format!("{subject} has results that no order of the writes can produce"),
        "complete" if read_mode == DURABILITY_SUBJECT => "the system is not durable".to_owned(),
        // Some read modes are named after their claim.
        model if model == read_mode => format!("read mode {model} violates its claim"),
        model => format!("{subject} {}", is_not(model)),
    }
}

/// The same with the name of the anomaly, unless that says no more.
#[must_use]
pub fn headline(read_mode: &str, claim: &str, anomaly: Option<&str>) -> String {
    match anomaly.filter(|name| !name.starts_with("violation")) {
        Some(name) => format!(
            "{} ({})",
            breaks(read_mode, claim),
            name.replace("wrong-", "wrong result: ")
        ),
        None => breaks(read_mode, claim),
    }
}

/// How many operations of a long counterexample are shown, counted from its end.
const OPS_SHOWN: usize = 24;
/// The approximate width of the table's other columns.
const OTHER_COLUMNS: usize = 36;
/// The approximate limit on the lines of one operation.
const LINES_OF_OP: usize = 4;

/// The operations of a counterexample, with times in milliseconds since the first of them, or with event
/// numbers.
#[must_use]
pub fn counterexample(example: &Counterexample, width: usize) -> String {
    let zero = example.ops.iter().map(|op| op.start_ns).min().unwrap_or(0);
    let mut table = Table::new()
        .text("")
        .text("process")
        .text("op")
        .number(if example.untimed { "from event" } else { "from ms" })
        .number(if example.untimed { "to event" } else { "to ms" });
    let times = example.ops.iter().flat_map(|op| [Some(op.start_ns), op.end_ns]);
    let mut offsets = times.flatten().map(|at| at.saturating_sub(zero));
    // A time below a microsecond must not be shown as zero.
    let digits = match offsets.any(|offset| (1..NS_PER_US).contains(&offset)) {
        true => 6,
        false => 3,
    };
    let earlier = match example.ops.len() {
        0..=OPS_SHOWN => 0,
        ops => ops - OPS_SHOWN,
    };
    let room = width.saturating_sub(OTHER_COLUMNS).max(OTHER_COLUMNS);
    for (at, op) in example.ops.iter().enumerate() {
        if at >= earlier || op.culprit {
            rows(
                op,
                with_difference(op, &example.ops[earlier..]),
                zero,
                example.untimed,
                digits,
                room,
            )
            .into_iter()
            .for_each(|row| table.row(row));
        }
    }
    let what = match example.read_mode.as_str() {
        mode if mode.is_empty() || is_unnamed(mode) => "The history".to_owned(),
        mode => format!("Read mode {mode}"),
    };
    let key = (example.shown_key()).map_or_else(String::new, |key| format!(": key {key}"));
    let heading = match example.model.as_str() {
        OWN_RULE => format!("{what} violates the workload's invariant{key}"),
        "complete" if example.read_mode == DURABILITY_SUBJECT => format!("The system is not durable{key}"),
        model if example.read_mode.is_empty() => format!("{what} {}{key}", is_not(model)),
        "linearizable" => format!("{what} violates its claim (linearizability){key}"),
        model => format!("{what} violates its claim ({model}){key}"),
    };
    let mut text = format!("{}\n{}\n", wrap(&heading, width), wrap(&example.reason, width));
    if !example.answered.is_empty() {
        text.push_str(&format!("\n{}\n", wrap(&example.who_answered(), width)));
    }
    text.push_str(&format!("\n{}", table.render(width)));
    if earlier > 0 {
        let earlier = format!(
            "These are the last ops of {}; --json lists all of them.",
            example.ops.len()
        );
        text.push_str(&(wrap(&earlier, width) + "\n"));
    }
    let counts_as = |word: &str| {
        let mut all = example.ops.iter().filter_map(|op| op.counts_as.as_deref());
        all.any(|counts_as| counts_as.contains(word))
    };
    for (_, meaning) in WEAKENED.iter().filter(|(word, _)| counts_as(word)) {
        text.push_str(&(wrap(meaning, width) + "\n"));
    }
    text
}

/// Shortens a text to at most `room` characters by removing its middle.
fn without_middle(text: &str, room: usize) -> String {
    let count = text.chars().count();
    if count <= room {
        return text.to_owned();
    }
    let half = (room - 1) / 2;
    let (first, last): (String, String) = (
        text.chars().take(half).collect(),
        text.chars().skip(count - half).collect(),
    );
    format!("{first}…{last}")
}

/// Wraps a text to `room` columns. Its middle is removed if it needs too many lines, or has a word that is
/// wider than a line.
fn in_lines(text: &str, room: usize) -> Vec<String> {
    let text = without_middle(text, room * LINES_OF_OP);
    let chars = Vec::from_iter(text.chars());
    match text
        .split_whitespace()
        .any(|word| word.chars().count() + 2 > room)
    {
        _ if chars.len() <= room => vec![text],
        true => chars.chunks(room).map(String::from_iter).collect(),
        false => paragraph(&text, 0, room).lines().map(str::to_owned).collect(),
    }
}

/// The description of an operation. A long string in it is shortened around its difference from those of the `others`.
fn with_difference(op: &CounterexampleOp, others: &[CounterexampleOp]) -> String {
    let split = |op| {
        let text = CounterexampleOp::shown(op);
        text.split_at(text.find('"').unwrap_or(text.len()))
    };
    let (start, strings) = split(op);
    start.to_owned() + &around_difference(strings, others.iter().map(|it| split(it).1))
}

/// The table rows of an operation: one for each line of its description.
fn rows(
    op: &CounterexampleOp,
    text: String,
    zero: u64,
    untimed: bool,
    digits: usize,
    room: usize,
) -> Vec<Vec<String>> {
    let ms = |at: u64| match untimed {
        true => at.to_string(),
        false => format!("{:.digits$}", at.saturating_sub(zero) as f64 / NS_PER_MS),
    };
    let end = op.returned_ns().map_or_else(|| "never".to_owned(), ms);
    let note = match (&op.counts_as, op.outcome.as_str()) {
        (Some(counts_as), _) => format!(" ({counts_as})"),
        (None, "ok") => String::new(),
        (None, outcome) => format!(" ({outcome})"),
    };
    let mark = if op.culprit { "✗" } else { "" };
    let mut rows: Vec<Vec<String>> = in_lines(&(text + &note), room)
        .into_iter()
        .map(|line| vec![String::new(), String::new(), line, String::new(), String::new()])
        .collect();
    if let [first, ..] = &mut rows[..] {
        (first[0], first[1]) = (mark.to_owned(), op.shown_process());
        (first[3], first[4]) = (ms(op.start_ns), end);
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    fn op(text: &str, outcome: &str, start_ns: u64, end_ns: Option<u64>, culprit: bool) -> CounterexampleOp {
        CounterexampleOp {
            index: 0,
            process: 3,
            process_name: None,
            text: text.into(),
            outcome: outcome.into(),
            start_ns,
            end_ns,
            culprit,
            in_short: None,
            counts_as: None,
        }
    }

    #[test]
    fn a_counterexample_is_formatted_as_text() {
        let example = Counterexample {
            read_mode: "leader-local".into(),
            model: "linearizable".into(),
            key: 4,
            key_name: None,
            untimed: false,
            reason: "process 3 read 4, but 4 was overwritten by write 5 before the read began".into(),
            ops: vec![
                op("write 5", "ok", 1_000_000, Some(2_500_000), false),
                op("write 6", "info", 1_500_000, Some(9_000_000), false),
                op("read -> 4", "ok", 3_000_000, Some(4_000_000), true),
            ],
            answered: Vec::new(),
            cycle: Vec::new(),
        };
        let expected = "\
Read mode leader-local violates its claim (linearizability):
key 4
process 3 read 4, but 4 was overwritten by write 5 before
the read began

   process  op              from ms  to ms
─  ───────  ──────────────  ───────  ─────
   3        write 5           0.000  1.500
   3        write 6 (info)    0.500  never
✗  3        read -> 4         2.000  3.000
";
        assert_eq!(counterexample(&example, 60), expected);
    }

    #[test]
    fn a_long_operation_is_wrapped() {
        let text = "T1: read 5 -> [… 2 … 8], append 9 to 5, read 17 -> [1 2 3]";
        let lines = in_lines(text, 44);
        assert_eq!(
            lines,
            ["T1: read 5 -> [… 2 … 8], append 9 to 5,", "  read 17 -> [1 2 3]"]
        );
        assert_eq!(in_lines(text, 80), [text]);
        // Text that cannot be wrapped is still truncated.
        assert_eq!(in_lines(&"x".repeat(50), 4), ["xxxx", "xxx…", "xxxx", "xxx"]);
        assert!(in_lines(&"word ".repeat(500), 44).len() <= LINES_OF_OP + 1);
    }

    #[test]
    fn times_below_a_microsecond_are_not_shown_as_zero() {
        let example = Counterexample {
            read_mode: String::new(),
            model: "linearizable".into(),
            key: 0,
            key_name: None,
            untimed: false,
            reason: "why".into(),
            ops: vec![
                op("write 5", "ok", 100, Some(200), false),
                op("read -> 4", "ok", 1_400, Some(2_000_100), true),
            ],
            answered: Vec::new(),
            cycle: Vec::new(),
        };
        let text = counterexample(&example, 80);
        for line in ["write 5    0.000000  0.000100", "read -> 4  0.001300  2.000000"] {
            assert!(text.contains(line), "{text}");
        }
    }

    #[test]
    fn a_paragraph_has_a_hanging_indent() {
        assert_eq!(paragraph("a bc def", 2, 9), "  a bc\n    def\n");
    }

    #[test]
    fn a_headline_has_no_internal_name() {
        assert_eq!(
            headline("read", OWN_RULE, Some("violation-orders")),
            "the history violates the workload's invariant"
        );
        assert_eq!(
            headline("lease", "linearizable", Some("stale-read")),
            "lease is not linearizable (stale-read)"
        );
        assert_eq!([reads_of("read"), reads_of("lease")], ["reads", "lease reads"]);
    }
}
