//! Eventual consistency: sets, counters and queues that need not show an update immediately, but must show it after
//! recovery. Maelstrom's `g-set`, `broadcast`, `g-counter` and `pn-counter` promise this.
//!
//! A finite history can refute that only with reads that are marked as final (`:final? true`, as Maelstrom writes
//! them). These must show every update that was acknowledged before they began. If no read is marked, the last read of
//! each process is used, provided that it began after the last update. An update that such a read lacks may still
//! arrive, so the verdict is unknown. A value that no update can have produced is a violation in any read. An
//! indeterminate broadcast must remain once it was read, and every client must complete a final read.

mod counter;
mod queue;
mod readers;
mod set;
mod totals;

use rustc_hash::FxHashMap;

pub(in crate::model) use counter::check as counter;
pub(in crate::model) use queue::check as queue;
pub(in crate::model) use set::check as set;

use super::Findings;
use crate::call::{Call, Marks, Process};
use crate::history::sane_interval;

fn interval(call: &Call) -> (u64, Option<u64>) {
    sane_interval(call.invoked_ns, call.end_ns())
}

/// A read that completed.
struct Read<T> {
    at: u32,
    process: Process,
    start_ns: u64,
    end_ns: u64,
    value: T,
}

/// The reads that show the final state of an object. They are known after [`Self::finish`].
#[derive(Default)]
struct Finals<T> {
    /// In invocation order.
    reads: Vec<Read<T>>,
    /// The indices in `reads` of the last read of each process, if it began after the last update. These agree if the
    /// replicas have converged.
    settled: Vec<usize>,
    last_update_ns: Option<u64>,
}

impl<T> Finals<T> {
    fn note_update(&mut self, marks: &Marks, call: &Call) {
        let (start_ns, end_ns) = interval(call);
        self.last_update_ns = self.last_update_ns.max(end_ns.or(Some(start_ns)));
        if !marks.has_finals() {
            self.reads.clear();
        }
    }

    fn note_read(&mut self, marks: &Marks, at: u32, call: &Call, value: T) {
        if let (start_ns, Some(end_ns)) = interval(call)
            && (!marks.has_finals() || marks.is_final(call))
        {
            self.reads.push(Read {
                at,
                process: call.process.clone(),
                start_ns,
                end_ns,
                value,
            });
        }
    }

    fn finish(&mut self, marks: &Marks) {
        let late = (0..).zip(&self.reads);
        let late = late.filter(|(_, read)| self.last_update_ns < Some(read.start_ns));
        let last: FxHashMap<&Process, usize> = late.map(|(index, read)| (&read.process, index)).collect();
        self.settled = last.into_values().collect();
        self.settled.sort_unstable();
        if !marks.has_finals() {
            let all = (0..).zip(std::mem::take(&mut self.reads));
            let settled = all.filter(|(index, _)| self.settled.binary_search(index).is_ok());
            self.reads = settled.map(|(_, read)| read).collect();
            self.settled = (0..self.reads.len()).collect();
        }
    }
}

const ROLLED_BACK: &str = "an update that was never acknowledged was read, but the last reads lack it; eventual consistency allows such a rollback";

/// Makes the verdict unknown, because no read shows the final state.
fn no_final_read(marks: &Marks, findings: &mut Findings) {
    let which = match marks.has_finals() {
        true => "no final read that began after the last update completed",
        false => "no read began after the last update had returned",
    };
    findings.inconclusive(|| format!("{which}, so the final state is unknown"));
}

/// An indeterminate update may take effect at any time, even during the final reads, so a disagreement about it is not
/// a violation.
const NOT_CONVERGED: &str =
    "the replicas have not been shown to converge; repeat the final reads until they agree";

/// Why an update that is missing from an unmarked read is not a violation.
const NOT_FINAL: &str = "no read is marked as final with `:final? true`, so it may have arrived later";
