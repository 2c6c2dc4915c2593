//! The operations of a counterexample with their nodes, and for a register the history of the write that was missed.

use splitbrain_checker::history::{Action, Op, Outcome, Value, stream_native};
use splitbrain_reports::event_log::Entry;
use splitbrain_reports::results::Counterexample;

use super::onset::{self, Observation, Onset, Transitions};
use crate::config::plan::Plan;
use crate::logs::merge::of_op;
use crate::logs::{operations, source};
use crate::store::RunDirectory;

/// The events in time order, and where their data went wrong if the history shows that.
pub(super) fn operations(
    run: &RunDirectory,
    plan: &Plan,
    found: &Counterexample,
) -> (Vec<Entry>, Option<Onset>) {
    let (mut entries, onset) = match plan.ops() {
        Some(ops) => (
            with_nodes(run, found),
            ops.model.built_in().and_then(|it| onset::find(run, it, found)),
        ),
        None => missed_write(run, &plan.all_nodes(), found).unwrap_or_else(|| (with_nodes(run, found), None)),
    };
    let (onset, of_onset) = onset.unzip();
    entries.extend(of_onset.into_iter().flatten());
    entries.sort_by_key(|entry| entry.time);
    entries.dedup_by_key(|entry| entry.time);
    (entries, onset)
}

fn with_nodes(run: &RunDirectory, found: &Counterexample) -> Vec<Entry> {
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

fn each_op(run: &RunDirectory, each: &mut dyn FnMut(u64, &Op)) -> Option<()> {
    let mut pass = |streamed: splitbrain_checker::history::Streamed<'_>| {
        each(streamed.index.0.into(), streamed.op);
        Ok(())
    };
    stream_native(&mut operations::open(run)?, "the history", &mut pass)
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

/// The events of a counterexample, and its onset with the events of that.
type Explained = (Vec<Entry>, Option<(Onset, [Entry; 2])>);

/// `None` unless the counterexample is a write that was acknowledged before an operation that found an older value.
fn missed_write(run: &RunDirectory, nodes: &[String], found: &Counterexample) -> Option<Explained> {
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
    let node = |op: &Op| Some(nodes.get(usize::from(op.served_by.or(op.node)?.0))?.as_str());
    let mut transitions = Transitions::default();
    each_op(run, &mut |_, op| {
        if op.key != write.key {
            return;
        }
        if acknowledged(op).is_some() && latest.end_ns() < op.invoked_ns && op.end_ns() < culprit.invoked_ns {
            (latest, last, transitions) = (op.clone(), None, Transitions::default());
        } else if seen(op) == Some(acknowledged(&latest)) {
            if op.end_ns() <= culprit.end_ns() {
                last = Some(op.clone());
            } else if op.invoked_ns > culprit.end_ns() && again.is_none() {
                again = Some(op.clone());
            }
        }
        let is_right = seen(op) == Some(acknowledged(&latest));
        let is_wrong = seen(op) == Some(old) && op.read_mode == culprit.read_mode;
        if (is_right || is_wrong) && op.end_ns() <= culprit.end_ns() {
            let (start_ns, end_ns, process) = (op.invoked_ns, op.end_ns(), op.process.0);
            transitions.add(
                node(op),
                Observation {
                    start_ns,
                    end_ns,
                    process,
                },
                is_right,
            );
        }
    })?;
    let (first, write) = (Some(write).filter(|first| **first != latest), &latest);
    let value = acknowledged(write)?;
    let entry = |op: &Op, source, what: String| {
        Entry::new(
            op.end_ns(),
            node(op),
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
            format!("the first missed write to key {} was acknowledged", op.key),
        )
    }));
    entries.extend(last.map(|op| entry(&op, source::OPERATION, format!("{value} was last seen"))));
    entries.extend(again.map(|op| entry(&op, source::OPERATION, format!("{value} was returned"))));
    let onset = transitions.first().map(|onset| {
        let events = onset.entries(
            &format!("{value} was last seen at this node"),
            &format!("{value} was first missing"),
        );
        (onset, events)
    });
    Some((entries, onset))
}
