//! Regularity, for any number of writers: no read is behind a write that had returned before it began. Which of two
//! writes is the newer one is told by their versions, and by time, where one had returned before the other was invoked.

use super::finding::Known;
use crate::counterexample::{AnomalyClass, Counterexample};
use crate::history::{Key, Outcome};
use crate::ledger::{observed, written};

/// The writes of one key that had returned by some moment, as far as they matter.
#[derive(Default)]
struct Returned {
    /// The greatest version, and the write that has it.
    newest: Option<(u64, u32)>,
    /// When the last of them was invoked, and which that is.
    latest: Option<(u64, u32)>,
}

/// The first read that returned less than had been written before it began.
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

impl Returned {
    fn note(&mut self, known: &Known<'_>, write: u32) {
        let op = known.ledger.op(write);
        self.latest = self.latest.max(Some((op.invoked_ns, write)));
        let version = known.ledger.version(op);
        self.newest = self.newest.max(version.map(|version| (version, write)));
    }

    /// The violation, if `read` is behind one of them.
    fn missed_by(&self, known: &Known<'_>, read: u32) -> Option<Counterexample> {
        let (op, teller) = (known.ledger.op(read), known.teller());
        let sentence = teller.sentence(read);
        let tell = |write: u32, why: String| {
            let reason = format!(
                "{sentence}{why} had returned {} before {} began",
                teller.gap(write, read),
                teller.short(read)
            );
            Some(known.violation(AnomalyClass::StaleRead, read, &[write], reason))
        };
        if let (Some(version), Some((newest, write))) = (known.ledger.version(op), self.newest)
            && version < newest
        {
            let write_told = teller.noun(write);
            return tell(
                write,
                format!(" with version {version}, but {write_told} with version {newest}"),
            );
        }
        let (invoked_ns, write) = self.latest?;
        let is_older = match observed(op)? {
            None => true,
            // Only a value that was written once tells by which write it came.
            Some(value) => {
                let writers = known.ledger.writers(op.key, value)?;
                writers.count == 1 && known.ledger.op(writers.first).end_ns() < invoked_ns
            }
        };
        match is_older {
            true => tell(write, format!(", but the newer {}", teller.noun(write))),
            false => None,
        }
    }
}
