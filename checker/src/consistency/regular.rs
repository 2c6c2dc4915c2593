//! Regularity for any number of writers: no read is older than a write that completed before it began. Writes are
//! ordered by their versions, and by real time if they are not concurrent.

use super::finding::Known;
use crate::counterexample::{AnomalyClass, Counterexample};
use crate::history::{Action, History, Key, Outcome};
use crate::write_index::{observed, written};

/// A summary of the writes of one key that had completed by some time.
#[derive(Default)]
struct Returned {
    /// The greatest version, and the write that has it.
    newest: Option<(u64, u32)>,
    /// The latest invocation time among them, and that write.
    latest: Option<(u64, u32)>,
}

/// The first read that missed a write which completed before it began.
pub(super) fn reads(known: &Known<'_>) -> Option<Counterexample> {
    // (key, time, op): writes by their return, reads by their invocation. A write of unknown outcome has no return.
    let (mut writes, mut reads) = (Vec::new(), Vec::new());
    for (position, op) in known.ops() {
        if written(op).is_some() {
            if op.outcome == Outcome::Ok {
                writes.push((op.key, op.end_ns(), position));
            }
        } else if observed(op).is_some() {
            reads.push((op.key, op.invoked_ns, position));
        }
    }
    writes.sort();
    reads.sort();
    let mut next = 0;
    let (mut of, mut returned): (Option<Key>, Returned) = (None, Returned::default());
    for (key, start, read) in reads {
        while let Some((written, _, write)) =
            writes.get(next).filter(|write| (write.0, write.1) < (key, start))
        {
            if of.replace(*written) != Some(*written) {
                returned = Returned::default();
            }
            returned.note(known, *write);
            next += 1;
        }
        if of == Some(key)
            && let Some(found) = returned.missed_by(known, read)
        {
            return Some(found);
        }
    }
    None
}

/// A history that is linearizable only if some order of the writes makes this one regular, provided that it is legal.
///
/// Regularity differs from linearizability in that a read does not constrain the operations after it, so the reads here
/// return last. A read of a repeated value keeps its time, or else it could be explained by a later write.
pub(super) fn with_late_reads(known: &Known<'_>) -> History {
    let mut history = known.history().clone();
    let end_ns = history
        .ops
        .iter()
        .map(|op| op.completed_ns.unwrap_or(op.invoked_ns))
        .max();
    for op in history.ops.iter_mut().filter(|op| op.action == Action::Read) {
        let is_unique = |value| {
            known
                .write_index
                .writers(op.key, value)
                .is_some_and(|it| it.count == 1)
        };
        if observed(op).is_some_and(|seen| seen.is_none_or(is_unique)) {
            op.completed_ns = end_ns;
        }
    }
    history
}

impl Returned {
    fn note(&mut self, known: &Known<'_>, write: u32) {
        let op = known.write_index.op(write);
        self.latest = self.latest.max(Some((op.invoked_ns, write)));
        let version = known.write_index.version(op);
        self.newest = self.newest.max(version.map(|version| (version, write)));
    }

    /// The violation, if `read` is older than one of these writes.
    fn missed_by(&self, known: &Known<'_>, read: u32) -> Option<Counterexample> {
        let (op, explainer) = (known.write_index.op(read), known.explainer());
        let sentence = explainer.sentence(read);
        let explain = |write: u32, why: String| {
            let reason = format!(
                "{sentence}{why} had returned {} before {} began",
                explainer.gap(write, read),
                explainer.short(read)
            );
            Some(known.violation(AnomalyClass::StaleRead, read, &[write], reason))
        };
        if let (Some(version), Some((newest, write))) = (known.write_index.version(op), self.newest)
            && version < newest
        {
            let write_name = explainer.noun(write);
            return explain(
                write,
                format!(" with version {version}, but {write_name} with version {newest}"),
            );
        }
        let (invoked_ns, write) = self.latest?;
        let is_older = match observed(op)? {
            None => true,
            // Only a value that was written once identifies its write.
            Some(value) => {
                let writers = known.write_index.writers(op.key, value)?;
                writers.count == 1 && known.write_index.op(writers.first).end_ns() < invoked_ns
            }
        };
        match is_older {
            true => explain(write, format!(", but the newer {}", explainer.noun(write))),
            false => None,
        }
    }
}
