//! What is there in the end: sets and counters that need not show an update at once, but must when all has come to rest. It is what
//! Maelstrom's `g-set`, `broadcast`, `g-counter` and `pn-counter` promise.
//!
//! That something comes in the end no finite history can refute, but for the reads of which its file says that they are final
//! (`:final? true`, as Maelstrom writes them): all must show what had been acknowledged before they began. Where none is
//! marked, the last read of each process counts that began after the last update had returned. If these have all, it has
//! come; if one lacks something, that may yet come, and the verdict is unknown. What nobody may have put in by then is wrong in
//! whatever read.

mod counter;
mod queue;
mod set;
mod totals;

use rustc_hash::FxHashMap;

pub(in crate::model) use counter::check as counter;
pub(in crate::model) use queue::check as queue;
pub(in crate::model) use set::check as set;

use super::{Findings, Whole};
use crate::call::Datum;
use crate::model::TimedOp;

/// The reads of an object that show what it came to, by their positions in it, and whether their file says so.
struct Finals {
    reads: Vec<usize>,
    are_marked: bool,
    /// Of those that began after the last update, the last of each process. Replicas that have converged return the same in all.
    settled: Vec<usize>,
}

impl Finals {
    fn of<O>(whole: &Whole<'_>, ops: &[TimedOp<O>], calls: &[u32], is_read: impl Fn(&O) -> bool) -> Self {
        let call = |at: usize| &whole.calls.calls[calls[at] as usize];
        let returned = (0..ops.len()).filter(|at| is_read(&ops[*at].op) && ops[*at].end_ns.is_some());
        let are_marked = whole.marks.has_finals();
        let marked: Vec<usize> = returned
            .filter(|at| !are_marked || whole.marks.is_final(call(*at)))
            .collect();
        let updates = ops.iter().filter(|op| !is_read(&op.op));
        let rest_ns = updates.map(|op| op.end_ns.unwrap_or(op.start_ns)).max();
        let mut last: FxHashMap<&Datum, usize> = FxHashMap::default();
        for at in marked
            .iter()
            .filter(|at| rest_ns.is_none_or(|rest| rest < ops[**at].start_ns))
        {
            last.insert(&call(*at).process, *at);
        }
        let mut settled: Vec<usize> = last.into_values().collect();
        settled.sort_unstable();
        let reads = if are_marked { marked } else { settled.clone() };
        Self {
            reads,
            are_marked,
            settled,
        }
    }

    /// Notes where there is none.
    fn doubt(&self, findings: &mut Findings) {
        if self.reads.is_empty() {
            doubt_end(self.are_marked, findings);
        }
    }
}

/// Notes that no read counts.
fn doubt_end(are_marked: bool, findings: &mut Findings) {
    let which = match are_marked {
        true => "no read marked as final completed",
        false => "no read began after the last update had returned",
    };
    findings.doubt(|| format!("{which}, so the final state is unknown"));
}

/// An indeterminate update may take effect at any time, even during the final reads, so a disagreement about it is no violation.
const NOT_CONVERGED: &str =
    "the replicas have not been shown to converge; repeat the final reads until they agree";

/// Why what a last read lacks is no violation where nothing says that it is final.
const NOT_FINAL: &str = "no read is marked as final with `:final? true`, so it may have arrived later";
