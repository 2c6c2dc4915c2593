//! Finds a client that never completed a final read, so that the final state of its replica is unknown.

use rustc_hash::{FxHashMap, FxHashSet};

use super::interval;
use crate::call::{Call, Datum, Marks, Process};
use crate::history::Outcome;
use crate::model::rules::Findings;

const EARLY_READ: &str = "a process's last final read began before the last update was acknowledged, so the final state of \
    its replica was not checked";
const NO_READ: &str =
    "a process that had read made no final read, so the final state of its replica may be unchecked";

/// The final reads of one process on one object.
struct Reader {
    /// The starts of the first and of the last one.
    start_ns: u64,
    last_start_ns: u64,
    /// Whether the process made no other calls before, so that it may be the retry of a client with a new number.
    is_new: bool,
    has_succeeded: bool,
    /// The end of the last one, if that did not succeed.
    failed_ns: Option<u64>,
}

#[derive(Default)]
struct Object {
    readers: FxHashMap<Process, Reader>,
    /// The processes with any successful read, except those that a new process replaces after an indeterminate call.
    all_readers: FxHashSet<Process>,
    /// The latest end of an acknowledged update, and the latest start of any update.
    acknowledged_ns: Option<u64>,
    begun_ns: Option<u64>,
}

#[derive(Default)]
pub(super) struct Readers {
    /// The start of each process's first call, if that may be a final read.
    first_read_ns: FxHashMap<Process, Option<u64>>,
    objects: FxHashMap<Option<Datum>, Object>,
}

impl Readers {
    /// Takes the calls in invocation order. If no read is marked, those after the last update count as final.
    pub(super) fn note(&mut self, marks: &Marks, call: &Call, is_read: bool) {
        let (start_ns, end_ns) = interval(call);
        let may_be_final = is_read && (!marks.has_finals() || marks.is_final(call));
        let first_read_ns = self.first_read_ns.entry(call.process.clone());
        let first_read_ns = *first_read_ns.or_insert(may_be_final.then_some(start_ns));
        let object = self.objects.entry(call.key.clone()).or_default();
        if call.outcome == Outcome::Info {
            object.all_readers.remove(&call.process);
        } else if is_read && call.outcome == Outcome::Ok {
            object.all_readers.insert(call.process.clone());
        }
        if !is_read && call.outcome != Outcome::Fail {
            object.acknowledged_ns = object.acknowledged_ns.max(end_ns);
            object.begun_ns = Some(start_ns);
            if !marks.has_finals() {
                object.readers.clear();
            }
        }
        let last_update_ns = object.acknowledged_ns.max(object.begun_ns);
        let is_final = |start_ns: u64| marks.has_finals() || last_update_ns < Some(start_ns);
        if may_be_final && is_final(start_ns) {
            let reader = object.readers.entry(call.process.clone()).or_insert(Reader {
                start_ns,
                last_start_ns: start_ns,
                is_new: first_read_ns.is_some_and(is_final),
                has_succeeded: false,
                failed_ns: None,
            });
            let is_ok = call.outcome == Outcome::Ok;
            reader.last_start_ns = start_ns;
            reader.has_succeeded |= is_ok;
            reader.failed_ns = (!is_ok).then(|| call.completed_ns.unwrap_or(u64::MAX));
        }
    }

    /// Makes the verdict unknown unless every client may have completed a final read. Returns whether they may.
    pub(super) fn check(&self, findings: &mut Findings) -> bool {
        // Only a warning, because the client may have read again as another process.
        if self.objects.values().any(Object::has_early_reader) {
            findings.warn(EARLY_READ);
        } else if self.objects.values().any(Object::has_missing_reader) {
            findings.warn(NO_READ);
        }
        let abandoned = self.objects.values().filter_map(Object::abandoned).min();
        if let Some(process) = abandoned {
            findings.inconclusive(|| {
                format!(
                    "process {process}'s final read did not succeed, so the final state of its replica is unknown; \
                     the history needs a successful final read of each process"
                )
            });
        }
        abandoned.is_none()
    }
}

impl Object {
    fn has_early_reader(&self) -> bool {
        (self.readers.values())
            .any(|reader| reader.failed_ns.is_none() && Some(reader.last_start_ns) <= self.acknowledged_ns)
    }

    /// Whether a process read only before the final reads, and no new process can have read in its place.
    fn has_missing_reader(&self) -> bool {
        !self.readers.values().any(|reader| reader.is_new)
            && (self.all_readers.iter()).any(|process| !self.readers.contains_key(process))
    }

    /// A process whose final read failed, and that no new process can have retried.
    fn abandoned(&self) -> Option<&Process> {
        let (mut failures, mut retries, mut excused) = (Vec::new(), Vec::new(), 0);
        for (process, reader) in &self.readers {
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
        never_read
            .or(failures.get(excused))
            .map(|(_, process, _)| *process)
    }
}
