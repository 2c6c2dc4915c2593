//! The operations of a counterexample with their nodes, and for a register the history of the write that was missed.

use splitbrain_checker::history::{Action, Op, Outcome, Value, stream_native};
use splitbrain_reports::event_log::Entry;
use splitbrain_reports::results::Counterexample;

use crate::config::test_file::Test;
use crate::logs::merge::of_op;
use crate::logs::{operations, source};
use crate::store::RunFolder;

/// The events in time order.
pub(super) fn operations(run: &RunFolder, test: &Test, found: &Counterexample) -> Vec<Entry> {
    let of_write = test
        .ops()
        .is_none()
        .then(|| missed_write(run, &test.all_nodes(), found))
        .flatten();
    let mut entries = of_write.unwrap_or_else(|| with_nodes(run, found));
    entries.sort_by_key(|entry| entry.time);
    entries
}

fn with_nodes(run: &RunFolder, found: &Counterexample) -> Vec<Entry> {
    let (culprit, others): (Vec<_>, Vec<_>) = found.ops.iter().partition(|op| op.culprit);
    let ops = [super::ends(others), culprit].concat();
    let mut entries: Vec<Entry> = ops.iter().map(|op| of_op(op, None)).collect();
    let last_ns = ops.iter().filter_map(|op| op.end_ns).max().unwrap_or(0);
    for completed in operations::completed(run).take_while(|it| it.time <= last_ns) {
        if let Some(at) = ops
            .iter()
            .position(|op| (op.process, op.end_ns) == (completed.process, Some(completed.time)))
        {
            entries[at].node = completed.receiver().map(str::to_owned);
        }
    }
    entries
}

fn each_op(run: &RunFolder, each: &mut dyn FnMut(u64, &Op)) -> Option<()> {
    let mut pass = |streamed: splitbrain_checker::history::Streamed<'_>| {
        each(streamed.index.0.into(), streamed.op);
        Ok(())
    };
    stream_native(&mut *operations::open(run)?, "the history", &mut pass)
        .ok()
        .map(drop)
}

/// The value that an operation found in its register. The inner `None` is nil.
fn seen(op: &Op) -> Option<Option<Value>> {
    match (op.action, op.outcome) {
        (Action::Cas { from, .. }, Outcome::Ok) => Some(Some(from)),
        _ => op.observed,
    }
}

fn acknowledged(op: &Op) -> Option<Value> {
    match op.action {
        Action::Write { value } | Action::Cas { to: value, .. } if op.outcome == Outcome::Ok => Some(value),
        _ => None,
    }
}

/// `None` unless the counterexample is a write that was acknowledged before an operation that found an older value.
fn missed_write(run: &RunFolder, nodes: &[String], found: &Counterexample) -> Option<Vec<Entry>> {
    let culprit_index = found.ops.iter().find(|op| op.culprit)?.index;
    let mut ops = Vec::new();
    each_op(run, &mut |index, op| {
        ops.extend(
            found
                .ops
                .iter()
                .any(|it| it.index == index)
                .then(|| (index, op.clone())),
        );
    })?;
    let (_, culprit) = ops.iter().find(|(index, _)| *index == culprit_index)?;
    let old = seen(culprit)?;
    let writes = || {
        ops.iter()
            .map(|(_, op)| op)
            .filter(|op| op.key == culprit.key && acknowledged(op).is_some())
    };
    let is_newer = |write: &&Op| {
        old.is_none() || writes().any(|it| acknowledged(it) == old && it.end_ns() < write.invoked_ns)
    };
    let write = writes()
        .filter(|op| op.end_ns() < culprit.invoked_ns)
        .filter(is_newer)
        .max_by_key(|op| op.end_ns())?;

    // Operations arrive in the order of their completion. Later writes are missed too, and the latest is the one that was expected.
    let (mut latest, mut last, mut again) = (write.clone(), None, None);
    each_op(run, &mut |_, op| {
        if op.key != write.key {
            return;
        }
        if acknowledged(op).is_some() && latest.end_ns() < op.invoked_ns && op.end_ns() < culprit.invoked_ns {
            (latest, last) = (op.clone(), None);
        } else if seen(op) == Some(acknowledged(&latest)) {
            if op.end_ns() <= culprit.end_ns() {
                last = Some(op.clone());
            } else if op.invoked_ns > culprit.end_ns() && again.is_none() {
                again = Some(op.clone());
            }
        }
    })?;
    let (first, write) = (Some(write).filter(|first| **first != latest), &latest);
    let value = acknowledged(write)?;
    let entry = |op: &Op, source, what: String| {
        let node = op
            .served_by
            .or(op.node)
            .and_then(|node| nodes.get(usize::from(node.0)));
        Entry::new(
            op.end_ns(),
            node.map(String::as_str),
            source,
            format!("{what} (process {}: {})", op.process, op.describe()),
        )
    };
    let mut entries = vec![
        entry(
            write,
            source::OPERATION,
            format!("the write of {value} to key {} was acknowledged", write.key),
        ),
        entry(culprit, source::VIOLATION, format!("✗ {value} was missing")),
    ];
    entries.extend(first.map(|op| {
        entry(
            op,
            source::OPERATION,
            "the first of the missed writes was acknowledged".to_owned(),
        )
    }));
    entries.extend(last.map(|op| entry(&op, source::OPERATION, format!("{value} was last seen"))));
    entries.extend(again.map(|op| entry(&op, source::OPERATION, format!("{value} was seen again"))));
    Some(entries)
}
