//! Selects, in one pass over the event log, its unusual lines and the rows that fit into a report.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs;
use std::ops::RangeInclusive;

use splitbrain_reports::event_log::{Entry, Excerpt, Row};

use super::{pattern, source, timeline};
use crate::store::{RunDirectory, compaction};

const SECOND_NS: u64 = 1_000_000_000;
/// How many unusual lines are listed.
const UNUSUAL_MAX: usize = 20;
/// The limit on the patterns that are remembered, for logs of random text.
const PATTERNS_MAX: usize = 50_000;
/// How many passing runs are compared.
const PASSING_RUNS_MAX: usize = 3;
/// A report shows this much of a line.
const ROW_CHARS_MAX: usize = 600;
/// A node's lines of one pattern are folded after this many, until they pause for `FOLD_NS`, or the harness has an event.
const SHOWN_REPETITIONS: u32 = 3;
const FOLD_NS: u64 = 2 * SECOND_NS;
/// Faults, roles and new patterns stay in a report if they are this many times further from the anomaly than other lines.
const PREFERENCE: u64 = 64;
/// A server may log the cause only when it recovers, this long after the anomaly.
const AFTERMATH_NS: u64 = 30 * SECOND_NS;

/// What to look for.
pub(crate) struct Focus {
    /// Patterns before this time are usual.
    pub(crate) usual_until_ns: u64,
    /// Later lines may be reactions to the teardown of the cluster.
    pub(crate) teardown_ns: u64,
    /// From the first event that can have caused the anomaly, to the anomaly.
    pub(crate) suspect_ns: RangeInclusive<u64>,
    /// The nodes of the anomaly.
    pub(crate) nodes: Vec<String>,
    /// The size limit of the rows, as JSON.
    pub(crate) bytes_max: usize,
}

/// The patterns that nodes logged in the latest passing runs of the same test.
pub(crate) fn passing_patterns(run: &RunDirectory) -> HashSet<u64> {
    let path = run.path().canonicalize().unwrap_or_default();
    let siblings = path
        .parent()
        .and_then(|dir| fs::read_dir(dir).ok())
        .into_iter()
        .flatten()
        .flatten();
    let mut siblings: Vec<_> = siblings
        .map(|entry| entry.path())
        .filter(|other| *other != path)
        .collect();
    siblings.sort();
    let runs = siblings
        .iter()
        .rev()
        .filter_map(|path| RunDirectory::open(path).ok());
    let passing = runs.filter(|run| run.event_logs().is_dir() && compaction::passed_at(run).is_some());
    let mut patterns = HashSet::new();
    for entry in passing
        .take(PASSING_RUNS_MAX)
        .flat_map(|run| timeline(&run, None, &[], std::iter::empty()))
    {
        if patterns.len() < PATTERNS_MAX {
            patterns.insert(pattern::of(&entry.text));
        }
    }
    patterns
}

/// The rows of a report, and the unusual lines with the most relevant first. The patterns in `usual` are known to be harmless.
pub(crate) fn select(
    log: impl Iterator<Item = Entry>,
    focus: &Focus,
    mut usual: HashSet<u64>,
) -> (Excerpt, Vec<Entry>) {
    let mut rows = Rows::default();
    // For each unusual pattern, its count and its most relevant line.
    let mut unusual = HashMap::<u64, (u64, Entry)>::new();
    for mut entry in log {
        if let Some((end, _)) = entry.text.char_indices().nth(ROW_CHARS_MAX) {
            entry.text.replace_range(end.., "…");
        }
        if source::is_harness(&entry.source) {
            rows.repetitions.clear();
            rows.add(Row::new(entry, false), None, true, focus);
            continue;
        }
        let pattern = pattern::of(&entry.text);
        if entry.time < focus.usual_until_ns && usual.len() < 2 * PATTERNS_MAX {
            usual.insert(pattern);
        }
        let is_unusual = (focus.usual_until_ns..=focus.teardown_ns).contains(&entry.time)
            && !usual.contains(&pattern)
            && entry.source != source::CLIENT
            && !pattern::is_stack_frame(&entry.text);
        let is_new = is_unusual && unusual.len() < PATTERNS_MAX && !unusual.contains_key(&pattern);
        if is_new {
            unusual.insert(pattern, (1, entry.clone()));
        } else if let Some((count, best)) = unusual.get_mut(&pattern).filter(|_| is_unusual) {
            *count += 1;
            if focus.closeness(&entry) > focus.closeness(best) {
                best.clone_from(&entry);
            }
        }
        rows.add(Row::new(entry, is_unusual), Some(pattern), is_new, focus);
    }
    let mut unusual: Vec<_> = unusual.into_values().collect();
    unusual.sort_by_cached_key(|(count, entry)| {
        let rarity = u8::from(*count <= 5) + u8::from(*count <= 30);
        let relevance = pattern::severity(&entry.text) + rarity + focus.closeness(entry);
        (Reverse(relevance), focus.distance_ns(entry), entry.text.clone())
    });
    (
        rows.finish(),
        unusual
            .into_iter()
            .take(UNUSUAL_MAX)
            .map(|(_, entry)| entry)
            .collect(),
    )
}

impl Focus {
    fn distance_ns(&self, entry: &Entry) -> u64 {
        entry.time.abs_diff(*self.suspect_ns.end())
    }

    /// From 0 to 5: how close a line is to the anomaly, in time and place.
    fn closeness(&self, entry: &Entry) -> u8 {
        let in_time = match entry.time.saturating_sub(*self.suspect_ns.end()) {
            _ if entry.time < *self.suspect_ns.start() => 0,
            // A line gets its time when it is read.
            late_ns if late_ns < SECOND_NS / 5 => 4,
            late_ns if late_ns < AFTERMATH_NS => 2,
            _ => 0,
        };
        in_time + u8::from(self.nodes.iter().any(|node| node == entry.place()))
    }
}

/// The weighted distance of a row from the anomaly, and its position in the log.
type Rank = (u64, u64);

#[derive(Default)]
struct Rows {
    kept: BTreeMap<Rank, Row>,
    bytes: usize,
    events: u64,
    /// For each node and pattern: when it last occurred, the number of its repetitions, and the last that has a row.
    repetitions: HashMap<(Option<String>, u64), (u64, u32, Rank)>,
}

impl Rows {
    fn add(&mut self, row: Row, pattern: Option<u64>, is_preferred: bool, focus: &Focus) {
        self.events += 1;
        let (time, distance) = (row.entry.time, focus.distance_ns(&row.entry));
        let rank = (
            if is_preferred {
                distance / PREFERENCE
            } else {
                distance
            },
            self.events,
        );
        if let Some(pattern) = pattern {
            if self.repetitions.len() >= PATTERNS_MAX {
                self.repetitions.clear();
            }
            let (last_ns, count, last) = self
                .repetitions
                .entry((row.entry.node.clone(), pattern))
                .or_insert((time, 0, rank));
            if time.saturating_sub(std::mem::replace(last_ns, time)) > FOLD_NS {
                *count = 0;
            }
            if *count == SHOWN_REPETITIONS {
                self.kept.entry(*last).and_modify(|row| row.folded += 1);
                return;
            }
            (*count, *last) = (*count + 1, rank);
        }
        self.bytes += size(&row);
        self.kept.insert(rank, row);
        while self.bytes > focus.bytes_max
            && let Some((_, furthest)) = self.kept.pop_last()
        {
            self.bytes -= size(&furthest);
        }
    }

    fn finish(self) -> Excerpt {
        let mut rows: Vec<_> = self.kept.into_iter().collect();
        rows.sort_unstable_by_key(|((_, position), _)| *position);
        Excerpt {
            omitted: self.events - rows.iter().map(|(_, row)| 1 + row.folded).sum::<u64>(),
            rows: rows.into_iter().map(|(_, row)| row).collect(),
        }
    }
}

/// An upper bound on the size of a row in a page, where markup takes six bytes for each character.
fn size(row: &Row) -> usize {
    let escaped = row
        .entry
        .text
        .bytes()
        .filter(|byte| b"<>&\"\\\t".contains(byte))
        .count();
    48 + row.entry.source.len() + row.entry.text.len() + 5 * escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    fn focus(bytes_max: usize) -> Focus {
        Focus {
            usual_until_ns: SECOND_NS,
            teardown_ns: 30 * SECOND_NS,
            suspect_ns: 8 * SECOND_NS..=10 * SECOND_NS,
            nodes: vec!["n1".to_owned()],
            bytes_max,
        }
    }

    fn line(ms: u64, text: &str) -> Entry {
        Entry::new(ms * 1_000_000, Some("n1"), "stderr", text.to_owned())
    }

    #[test]
    fn new_patterns_are_ranked_and_repetitions_are_folded() {
        let mut log = vec![
            line(0, "elected in term 1"),
            line(2000, "warn: slow disk"),
            line(8500, "elected in term 2"),
        ];
        log.extend(
            (0..100).map(|attempt| line(8600 + attempt, &format!("error: attempt {attempt} to connect"))),
        );
        log.extend([
            line(9000, "truncating the log to 17"),
            line(9001, "\tat a frame"),
            line(9500, "also in passing runs"),
            line(31_000, "error: the peer has gone"),
        ]);
        let passing = HashSet::from([pattern::of("also in passing runs")]);
        let (excerpt, unusual) = select(log.into_iter(), &focus(1 << 20), passing);
        let texts: Vec<&str> = unusual.iter().map(|entry| entry.text.as_str()).collect();
        assert_eq!(
            texts,
            [
                "truncating the log to 17",
                "error: attempt 0 to connect",
                "warn: slow disk"
            ]
        );
        assert_eq!(
            (excerpt.rows.len(), excerpt.rows[5].folded, excerpt.omitted),
            (10, 97, 0)
        );
    }

    #[test]
    fn a_long_log_keeps_the_rows_near_the_anomaly() {
        let word = |number: u64| {
            number
                .to_string()
                .bytes()
                .map(|digit| char::from(digit + 55))
                .collect::<String>()
        };
        let (excerpt, _) = select(
            (0..20_000).map(|ms| line(ms, &word(ms))),
            &focus(10_000),
            HashSet::new(),
        );
        assert!(excerpt.rows.iter().map(size).sum::<usize>() <= 10_000);
        assert!(
            excerpt
                .rows
                .iter()
                .all(|row| row.entry.time.abs_diff(10 * SECOND_NS) < SECOND_NS)
        );
        assert_eq!(excerpt.omitted + excerpt.rows.len() as u64, 20_000);
    }
}
