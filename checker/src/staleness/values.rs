//! Staleness by real time, for unique values without versions.

use rustc_hash::FxHashMap;

use super::{KeyReads, Staleness};
use crate::history::{Action, Outcome, Value};
use crate::sort::SortByInts;
use crate::write_index::{observed, written};

/// The earliest time at which a value can have existed, and the time by which it certainly existed.
#[derive(Clone, Copy)]
struct Span {
    /// The invocation of its write.
    start: u64,
    /// The earliest end among its write and the ops that observed it, or `u64::MAX` if there is none.
    first_end: u64,
}

/// Measures the reads of a key whose values are unique.
pub(super) fn measure(key: &KeyReads<'_>, found: &mut Staleness) {
    let spans = spans(key);
    let mut by_start: Vec<Span> = spans
        .values()
        .copied()
        .filter(|s| s.first_end != u64::MAX)
        .collect();
    by_start.sort_by_ints(|s| (s.start, s.first_end));
    let mut first_ends: Vec<u64> = by_start.iter().map(|s| s.first_end).collect();
    for at in (1..first_ends.len()).rev() {
        first_ends[at - 1] = first_ends[at - 1].min(first_ends[at]);
    }
    let mut questions = Vec::new();
    for position in key.reads() {
        let read = key.write_index.op(position);
        if key.anomaly(position).is_some() {
            found.reads.push(key.finding(position, 0, 0));
            continue;
        }
        let seen = observed(read).flatten().and_then(|value| spans.get(&value));
        // Every value is newer than nil. Otherwise, a value is newer if its write began after this one was
        // exhibited.
        let older = seen.map_or(0, |span| by_start.partition_point(|s| s.start <= span.first_end));
        let behind_ns = first_ends
            .get(older)
            .map_or(0, |end| read.invoked_ns.saturating_sub(*end));
        questions.push(Question {
            position,
            older,
            before: read.invoked_ns,
            behind_ns,
        });
    }
    for (question, behind) in count(&by_start, questions) {
        found
            .reads
            .push(key.finding(question.position, behind, question.behind_ns));
    }
}

fn spans(key: &KeyReads<'_>) -> FxHashMap<Value, Span> {
    let mut spans: FxHashMap<Value, Span> = FxHashMap::default();
    for op in key.positions.iter().map(|p| key.write_index.op(*p)) {
        if let Some(value) = written(op) {
            spans.insert(
                value,
                Span {
                    start: op.invoked_ns,
                    first_end: op.end_ns(),
                },
            );
        }
    }
    for (position, op) in key.positions.iter().map(|p| (*p, key.write_index.op(*p))) {
        let seen = match (op.action, op.outcome) {
            (Action::Cas { from, .. }, Outcome::Ok) => Some(from),
            _ if key.anomaly(position).is_some() => None,
            _ => observed(op).flatten(),
        };
        if let Some(span) = seen.and_then(|value| spans.get_mut(&value))
            && op.end_ns() >= span.start
        {
            span.first_end = span.first_end.min(op.end_ns());
        }
    }
    spans
}

/// A query for the number of spans, starting at index `older`, that ended before `before`.
struct Question {
    position: u32,
    older: usize,
    before: u64,
    behind_ns: u64,
}

/// Answers all queries in O(n log n). Spans are inserted in order of `first_end` into a Fenwick tree that is
/// indexed by start order.
fn count(by_start: &[Span], mut questions: Vec<Question>) -> Vec<(Question, u64)> {
    let mut by_end: Vec<usize> = (0..by_start.len()).collect();
    by_end.sort_by_ints(|i| by_start[*i].first_end);
    questions.sort_by_ints(|q| (q.before, q.position));
    let mut tree = vec![0_u64; by_start.len() + 1];
    let mut entered = 0;
    let mut results = Vec::with_capacity(questions.len());
    for question in questions {
        while entered < by_end.len() && by_start[by_end[entered]].first_end < question.before {
            let mut at = by_end[entered] + 1;
            while at < tree.len() {
                tree[at] += 1;
                at += at.isolate_lowest_one();
            }
            entered += 1;
        }
        let mut older = 0;
        let mut at = question.older;
        while at > 0 {
            older += tree[at];
            at &= at - 1;
        }
        results.push((question, entered as u64 - older));
    }
    results
}
