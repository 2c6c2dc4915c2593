//! Checks the parts of a history in parallel.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{panic, thread};

use splitbrain_search::budget::{Budget, LimitExceeded};
use splitbrain_search::model::TimedOp;
use splitbrain_search::model::check::{Decided, Refuted, decide};
use splitbrain_search::time::sane_interval;

use crate::counterexample::Counterexample;
use crate::model::{Adapter, Call};
use crate::{Model, Operation, Report, Verdict, evidence};

/// Each round gives the undecided parts this many times more memory, so that a hard part does not delay the violation of an easy
/// one. Unlike a time slice, this finds the same violation on every machine.
const FIRST_ROUND_BYTES: usize = 1 << 20;
const ROUND_FACTOR: usize = 16;

/// The resources of a check. If they do not suffice, the verdict is unknown.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The time for the search; one minute by default.
    pub time: Duration,
    /// Its memory, as estimated from the hashed content of the states; 2 GiB by default.
    pub memory_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            time: Duration::from_mins(1),
            memory_bytes: 2 << 30,
        }
    }
}

pub(crate) type Part<'a, M> = Vec<TimedOp<Call<'a, M>>>;

/// Checks that a history, in any order, is linearizable under a model in its initial state.
///
/// # Panics
/// If the model does, or an operation ends before it starts.
#[allow(
    clippy::needless_pass_by_value,
    reason = "callers construct the initial state for this call"
)]
pub fn check<M: Model>(initial: M, history: &[Operation<M::Op, M::Output>], limits: Limits) -> Report {
    check_with(&initial, history, &[], limits)
}

/// The same for a history beside which these requests `failed`.
pub(crate) fn check_with<M: Model>(
    initial: &M,
    history: &[Operation<M::Op, M::Output>],
    failed: &[M::Op],
    limits: Limits,
) -> Report {
    let report = search(initial, &partition::<M>(history), limits);
    if report.verdict() != Verdict::Valid {
        return report;
    }
    let missing = evidence::missing(initial, history, failed, |part| {
        search(initial, &partition::<M>(part), limits).verdict() == Verdict::Invalid
    });
    missing.map_or(report, |missing| Report::unknown(missing.to_string()))
}

fn search<'a, M: Model>(initial: &'a M, parts: &[Part<'a, M>], limits: Limits) -> Report {
    let model = Adapter(initial);
    let deadline = Instant::now().checked_add(limits.time);
    let (mut open, mut round_bytes) = (Vec::from_iter(parts), FIRST_ROUND_BYTES);
    while !open.is_empty() {
        let bytes = match open.len() {
            1 => limits.memory_bytes,
            _ => round_bytes.min(limits.memory_bytes),
        };
        let threads = match open.len().min(limits.memory_bytes / bytes.max(1)) {
            0 | 1 => 1,
            useful => thread::available_parallelism().map_or(1, usize::from).min(useful),
        };
        let results = decide_all(&model, &open, threads, &|| Budget::new(deadline, bytes));
        let (mut undecided, mut limit) = (Vec::new(), None);
        for (part, decided) in results {
            match decided {
                Decided::Linearizable(_) => {}
                Decided::Refuted(Refuted::BySearch { culprit, dead }) => {
                    return Report::invalid(Counterexample::new(initial, part, culprit, dead.first()));
                }
                Decided::Unknown(LimitExceeded::Memory, _) if bytes < limits.memory_bytes => {
                    undecided.push(part);
                }
                Decided::Unknown(exceeded, _) => limit = Some(exceeded),
                Decided::Refuted(Refuted::ByShortcut(_)) | Decided::Disagreement => {
                    panic!(
                        "the model is not deterministic; make `apply` depend only on the state and the request"
                    )
                }
            }
        }
        if let Some(limit) = limit {
            return Report::unknown(format!(
                "{limit} before there was a verdict; use fewer threads or shorter histories, define `partition` and `is_read`, \
                 or raise the `Limits`"
            ));
        }
        (open, round_bytes) = (undecided, round_bytes.saturating_mul(ROUND_FACTOR));
    }
    Report::valid(parts.iter().map(Vec::len).sum(), parts.len())
}

/// The operations of each independent object, in the order of their first occurrence.
fn partition<'a, M: Model + 'a>(
    history: impl IntoIterator<Item = &'a Operation<M::Op, M::Output>>,
) -> Vec<Part<'a, M>> {
    let (mut numbers, mut parts) = (HashMap::new(), Vec::new());
    for operation in history {
        let number = *numbers.entry(M::partition(&operation.op)).or_insert(parts.len());
        parts.resize_with(numbers.len(), Vec::new);
        parts[number].push(timed::<M>(operation));
    }
    parts
}

/// An operation as the search takes it.
pub(crate) fn timed<M: Model>(
    Operation { op, start_ns, end }: &Operation<M::Op, M::Output>,
) -> TimedOp<Call<'_, M>> {
    let (end_ns, output) = end.as_ref().map(|(end_ns, output)| (*end_ns, output)).unzip();
    assert!(
        end_ns.is_none_or(|end_ns| end_ns >= *start_ns),
        "{op:?} ends before it starts; record both times on one clock"
    );
    let (start_ns, end_ns) = sane_interval(*start_ns, end_ns);
    TimedOp {
        op: (op, output),
        start_ns,
        end_ns,
    }
}

/// The results of the parts in their order, at least up to the first that is refuted.
fn decide_all<'p, 'a, M: Model>(
    model: &Adapter<'a, M>,
    parts: &[&'p Part<'a, M>],
    threads: usize,
    budget: &(dyn Fn() -> Budget + Sync),
) -> Vec<(&'p Part<'a, M>, Decided<M>)> {
    let next = AtomicUsize::new(0);
    let work = || {
        let mut results = Vec::new();
        while let at = next.fetch_add(1, Ordering::Relaxed)
            && let Some(part) = parts.get(at)
        {
            let decided = decide(model, part, &budget());
            if matches!(decided, Decided::Refuted(_)) {
                next.store(parts.len(), Ordering::Relaxed);
            }
            results.push((at, decided));
        }
        results
    };
    let mut results = thread::scope(|scope| {
        let others = Vec::from_iter((1..threads).map(|_| scope.spawn(work)));
        let mut results = work();
        for other in others {
            results.extend(other.join().unwrap_or_else(|cause| panic::resume_unwind(cause)));
        }
        results
    });
    results.sort_by_key(|(at, _)| *at);
    results
        .into_iter()
        .map(|(at, decided)| (parts[at], decided))
        .collect()
}
