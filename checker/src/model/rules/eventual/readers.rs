//! Finds a client that never completed a final read, so that the final state of its replica is unknown.

use rustc_hash::FxHashMap;

use crate::call::{Call, Datum, Marks, Process};
use crate::history::Outcome;
use crate::model::rules::Findings;

/// The final reads of one process on one object.
struct Reader {
    start_ns: u64,
    /// Whether the process made no other calls before, so that it may be the retry of a client with a new number.
    is_new: bool,
    has_succeeded: bool,
    /// The end of the last one, if that did not succeed.
    failed_ns: Option<u64>,
}

#[derive(Default)]
pub(super) struct Readers {
    /// Whether the first call of each process was a final read.
    is_new: FxHashMap<Process, bool>,
    readers: FxHashMap<(Process, Option<Datum>), Reader>,
}

impl Readers {
    /// Takes the calls in invocation order.
    pub(super) fn note(&mut self, marks: &Marks, call: &Call, is_read: bool) {
        if !marks.has_finals() {
            return;
        }
        let is_final = is_read && marks.is_final(call);
        let is_new = *self.is_new.entry(call.process.clone()).or_insert(is_final);
        if is_final {
            let reader = self.readers.entry((call.process.clone(), call.key.clone()));
            let reader = reader.or_insert(Reader {
                start_ns: call.invoked_ns,
                is_new,
                has_succeeded: false,
                failed_ns: None,
            });
            let is_ok = call.outcome == Outcome::Ok;
            reader.has_succeeded |= is_ok;
            reader.failed_ns = (!is_ok).then(|| call.completed_ns.unwrap_or(u64::MAX));
        }
    }

    /// Makes the verdict unknown unless every client may have completed a final read. Returns whether they may.
    pub(super) fn check(&self, findings: &mut Findings) -> bool {
        let (mut failures, mut retries, mut excused) = (Vec::new(), Vec::new(), 0);
        for ((process, _), reader) in &self.readers {
            failures.extend(
                reader
                    .failed_ns
                    .map(|end_ns| (end_ns, process, reader.has_succeeded || reader.is_new)),
            );
            retries.extend(reader.is_new.then_some(reader.start_ns));
            // A client that has succeeded may read again, and give up.
            excused += usize::from(reader.has_succeeded && reader.failed_ns.is_some());
        }
        failures.sort_unstable();
        retries.sort_unstable();
        let mut retries = retries.into_iter();
        failures.retain(|(end_ns, ..)| !retries.any(|start_ns| *end_ns < start_ns));
        let never_read = failures.iter().find(|(.., may_have_read)| !may_have_read);
        let abandoned = never_read.or(failures.get(excused));
        if let Some((_, process, _)) = abandoned {
            findings.doubt(|| {
                format!(
                    "process {process}'s final read did not succeed, so the final state of its replica is unknown; \
                     repeat each final read until it succeeds"
                )
            });
        }
        abandoned.is_none()
    }
}
