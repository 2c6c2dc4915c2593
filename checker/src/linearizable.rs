//! Checks a register history for linearizability, choosing the algorithm for each key.

use std::time::{Duration, Instant};

pub use crate::budget::{Budget, LimitExceeded, Reached, Undecided};
pub use crate::verdict::Verdict;
use rayon::prelude::*;

use crate::counterexample::{Counterexample, explain, refuted_by};
use crate::frontier::{self, Register, register_ops};
use crate::history::{History, Key, OpIndex};
use crate::lower::{KeyOps, split};
use crate::necessary::{self, Access};
use crate::recent;
use crate::restored;
use crate::sort::SortByInts;
use crate::zones::{self, Witness};

/// The maximum number of keys that are explained, of those whose violations are equally early.
const MAX_EXPLAINED_KEYS: usize = 8;

/// The time limit for finding a short violating window in a long history.
const RECENT_TIME: Duration = Duration::from_secs(5);

/// How long a check with a time limit searches other keys, once one is known to be invalid.
const REFUTED_SEARCH_TIME: Duration = Duration::from_secs(1);

pub use splitbrain_search::Options;

/// Why there is no verdict.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UnknownReason {
    /// A limit was reached.
    #[error("{0}")]
    LimitExceeded(Undecided),
    /// The history lacks information that the model needs.
    #[error("{ops} ops do not report {what}, which is required to check this model; the first is op {first}")]
    NotReported {
        /// What is missing.
        what: &'static str,
        /// The number of operations that lack it.
        ops: usize,
        /// The first of them.
        first: OpIndex,
    },
    /// The history does not show that the replicas of a register converge.
    #[error("{0}, so the final state is unknown; repeat the final reads until they agree")]
    NotConverged(String),
    /// Two algorithms disagree on a counterexample, which is a bug in this crate.
    #[error(
        "two algorithms disagree on {object}: this is a bug in the checker; please report it with this \
         history"
    )]
    Disagreement {
        /// The key or object.
        object: String,
    },
}

impl UnknownReason {
    pub(crate) fn disagreement(object: Option<String>) -> Self {
        let object = object.unwrap_or_else(|| "the object".to_owned());
        Self::Disagreement { object }
    }
}

/// An algorithm that decides linearizability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Algorithm {
    /// Gibbons and Korach's zones, for unique values.
    Zones,
    /// Lowe's just-in-time linearization with dominance.
    Frontier,
    /// Wing and Gong's depth-first search.
    WingGong,
}

impl Algorithm {
    /// Its name, as in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// The result for one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyReport {
    /// The key.
    pub key: Key,
    /// The number of its relevant operations.
    pub ops: usize,
    /// The algorithm that decided.
    pub algorithm: Algorithm,
    /// Whether the key is linearizable, or the limit that was reached.
    pub linearizable: Result<bool, LimitExceeded>,
    /// The search's progress, if it reached a limit.
    pub reached: Option<Reached>,
}

/// The result for a history.
#[derive(Clone, Debug)]
pub struct Report {
    /// The verdict: invalid if any key is, else unknown if any key is.
    pub verdict: Verdict,
    /// Every key, in ascending order.
    pub keys: Vec<KeyReport>,
}

/// Checks that every key of `history` is a linearizable register with read, write and compare-and-set.
#[must_use]
pub fn check_linearizable(history: &History, options: &Options) -> Report {
    in_pool(options, || {
        let deadline = options.time_limit.map(|limit| Instant::now() + limit);
        let decided = decide_all(history, options, deadline);
        Report {
            keys: reports(&decided),
            verdict: verdict(history, &decided, options, deadline),
        }
    })
}

/// Like [`check_linearizable`], without a counterexample. Returns the result for each key, in ascending order.
#[must_use]
pub fn decide_linearizable(history: &History, options: &Options) -> Vec<KeyReport> {
    in_pool(options, || {
        let deadline = options.time_limit.map(|limit| Instant::now() + limit);
        reports(&decide_all(history, options, deadline))
    })
}

/// Whether all keys of `history` are linearizable, or what was not decided when a limit was reached.
pub(crate) fn is_linearizable(history: &History, options: &Options) -> Result<bool, Undecided> {
    let keys = decide_linearizable(history, options);
    if keys.iter().any(|key| key.linearizable == Ok(false)) {
        return Ok(false);
    }
    undecided(&keys).map_or(Ok(true), Err)
}

/// What was not decided, if anything.
fn undecided(keys: &[KeyReport]) -> Option<Undecided> {
    let undecided_keys = keys.iter().filter_map(|key| {
        let exceeded = key.linearizable.err()?;
        Some((exceeded, Some(format!("key {}", key.key)), key.reached))
    });
    Undecided::new(undecided_keys.collect(), keys.len())
}

/// Runs `check` with the number of threads in `options`.
pub(crate) fn in_pool<T: Send>(options: &Options, check: impl FnOnce() -> T + Send) -> T {
    let pool = options
        .threads
        .map(|n| rayon::ThreadPoolBuilder::new().num_threads(n).build());
    match pool {
        Some(Ok(pool)) => pool.install(check),
        // If the pool cannot be built, use the global one.
        None | Some(Err(_)) => check(),
    }
}

fn decide_all(history: &History, options: &Options, deadline: Option<Instant>) -> Vec<Decided> {
    let mut keys = split(history);
    let threads = match should_parallelize(keys.len(), history.ops.len()) {
        true => rayon::current_num_threads().max(1),
        // Asking for their number would start them.
        false => 1,
    };
    let memory_bytes = options.memory_limit_bytes / threads;
    // Longest first, so that no long key starts when all others are done.
    keys.sort_by_ints(|key| std::cmp::Reverse(key.ops.len()));
    let each = |decided: Vec<Decided>, act: &(dyn Fn(Decided) -> Decided + Sync)| match threads {
        1 => decided.into_iter().map(act).collect::<Vec<_>>(),
        _ => decided.into_par_iter().map(act).collect(),
    };
    let open = |key| Decided {
        key,
        algorithm: Algorithm::Frontier,
        decision: Decision::Unknown(LimitExceeded::Inconclusive),
        reached: None,
    };
    // No search begins until every key had the checks that need none.
    let decided = each(keys.into_iter().map(open).collect(), &|mut found| {
        if let Some(decided) = without_search(&found.key, &Budget::new(deadline, memory_bytes)) {
            (found.algorithm, found.decision) = decided;
        }
        found
    });
    let mut deadline = deadline;
    if decided
        .iter()
        .any(|found| found.decision.linearizable() == Ok(false))
    {
        deadline = deadline.map(|deadline| deadline.min(Instant::now() + REFUTED_SEARCH_TIME));
    }
    let mut decided = each(decided, &|mut found| {
        if found.decision.linearizable() == Err(LimitExceeded::Inconclusive) {
            let budget = Budget::new(deadline, memory_bytes);
            found.decision = by_search(&found.key, &budget);
            found.reached = budget.reached();
        }
        found
    });
    decided.sort_by_ints(|decided| decided.key.key.0);
    decided
}

/// A key with its result.
struct Decided {
    key: KeyOps,
    algorithm: Algorithm,
    decision: Decision,
    /// The search's progress, if it reached a limit.
    reached: Option<Reached>,
}

fn reports(decided: &[Decided]) -> Vec<KeyReport> {
    let report = |decided: &Decided| KeyReport {
        key: decided.key.key,
        ops: decided.key.ops.len(),
        algorithm: decided.algorithm,
        linearizable: decided.decision.linearizable(),
        reached: decided.reached,
    };
    decided.iter().map(report).collect()
}

/// With fewer operations, waking a thread takes longer than the check.
const THREADED_OPS_MIN: usize = 4096;

/// Whether there are enough objects and operations to check in parallel.
pub(crate) fn should_parallelize(objects: usize, ops: usize) -> bool {
    objects > 1 && ops >= THREADED_OPS_MIN
}

/// The step limit of the depth-first search, per operation. Without backtracking, each operation takes one step.
const DIVE_STEPS_PER_OP: usize = 3;
/// A bad choice that takes longer to undo is usually far in the past, and the frontier search is faster then.
const DIVE_STALLED_STEPS: usize = 20_000;

/// An algorithm's result for a key.
#[derive(Clone, Debug)]
pub(crate) enum Decision {
    Linearizable,
    /// Not linearizable, as each of these witnesses shows.
    Witnesses(Vec<Witness>),
    /// Not linearizable: no configuration survives the return of this op.
    Culprit(u32),
    Unknown(LimitExceeded),
}

impl Decision {
    fn linearizable(&self) -> Result<bool, LimitExceeded> {
        match self {
            Self::Linearizable => Ok(true),
            Self::Witnesses(_) | Self::Culprit(_) => Ok(false),
            Self::Unknown(exceeded) => Err(*exceeded),
        }
    }
}

/// Decides a key by zones if they apply. Otherwise it tries the depth-first search, which succeeds for most valid
/// histories, and then the frontier search.
pub(crate) fn decide(key: &KeyOps, budget: &Budget) -> (Algorithm, Decision) {
    without_search(key, budget).unwrap_or_else(|| (Algorithm::Frontier, by_search(key, budget)))
}

/// Decides a key by zones, or refutes it by a necessary condition.
fn without_search(key: &KeyOps, budget: &Budget) -> Option<(Algorithm, Decision)> {
    if let Err(exceeded) = budget.check_deadline() {
        return Some((Algorithm::Zones, Decision::Unknown(exceeded)));
    }
    match zones::check(key) {
        zones::ZoneResult::Linearizable => Some((Algorithm::Zones, Decision::Linearizable)),
        zones::ZoneResult::Violations(witnesses) => Some((Algorithm::Zones, Decision::Witnesses(witnesses))),
        zones::ZoneResult::NotApplicable => {
            let witness = restored::witness(key, &restored::suspects(key)?).or_else(|| impossible(key))?;
            Some((Algorithm::Frontier, Decision::Witnesses(vec![witness])))
        }
    }
}

/// An op that saw a value which had not been written, or had been overwritten, with the writes that show it.
fn impossible(key: &KeyOps) -> Option<Witness> {
    let intervals: Vec<(u64, u64)> = key.ops.iter().map(|op| (op.start, op.end)).collect();
    let found = necessary::check(&intervals, &|op, each| {
        let effect = key.ops[op as usize].effect;
        effect
            .observes()
            .into_iter()
            .for_each(|value| each(Access::Sees(0, value)));
        effect
            .writes()
            .into_iter()
            .for_each(|value| each(Access::Writes(0, value)));
    })?;
    let mut ops = found.because;
    ops.sort_unstable();
    let as_writes = ops.clone();
    ops.insert(ops.partition_point(|op| *op < found.culprit), found.culprit);
    Some(Witness { ops, as_writes })
}

fn by_search(key: &KeyOps, budget: &Budget) -> Decision {
    let ops = register_ops(key);
    match frontier::dive(
        &Register,
        &ops,
        DIVE_STEPS_PER_OP * ops.len(),
        DIVE_STALLED_STEPS.min(ops.len()),
        budget,
    ) {
        Ok(Some(_)) => Decision::Linearizable,
        // If a limit was reached, the frontier search reaches it too, and reports its progress.
        Ok(None) | Err(_) => by_frontier(key, budget),
    }
}

/// Decides a key by the frontier search.
pub(crate) fn by_frontier(key: &KeyOps, budget: &Budget) -> Decision {
    match frontier::search(&Register, &register_ops(key), budget, false) {
        Ok(frontier::SearchResult::Linearizable(_)) => Decision::Linearizable,
        Ok(frontier::SearchResult::Stuck(stuck)) => Decision::Culprit(stuck.culprit),
        Err(exceeded) => Decision::Unknown(exceeded),
    }
}

fn verdict(history: &History, decided: &[Decided], options: &Options, deadline: Option<Instant>) -> Verdict {
    let mut invalid: Vec<(&KeyOps, &Decision)> = decided
        .iter()
        .filter(|found| found.decision.linearizable() == Ok(false))
        .map(|found| (&found.key, &found.decision))
        .collect();
    if !invalid.is_empty() {
        let budget = Budget::new(deadline, options.memory_limit_bytes)
            .share(1, 4)
            .within(options.shrink_time_limit);
        let mut first = u64::MAX;
        let mut timed: Vec<_> = (invalid.iter())
            .map(|(key, decision)| {
                let time = refuted_by(key, decision, first, &budget);
                first = first.min(time);
                (time, (*key, *decision))
            })
            .collect();
        timed.retain(|(time, _)| *time == first);
        invalid = timed.into_iter().map(|(_, key)| key).collect();
        // Small evidence gives a small counterexample.
        invalid.sort_by_ints(|(key, decision)| (evidence_len(key, decision), key.key.0));
        invalid.truncate(MAX_EXPLAINED_KEYS);
        return explained(history, &invalid, options, deadline);
    }
    match undecided(&reports(decided)) {
        None => Verdict::Valid,
        Some(undecided) => Verdict::Unknown(UnknownReason::LimitExceeded(undecided)),
    }
}

fn evidence_len(key: &KeyOps, decision: &Decision) -> usize {
    match decision {
        Decision::Witnesses(witnesses) => witnesses.iter().map(|w| w.ops.len()).min().unwrap_or(usize::MAX),
        Decision::Culprit(_) | Decision::Linearizable | Decision::Unknown(_) => key.ops.len(),
    }
}

fn explained(
    history: &History,
    invalid: &[(&KeyOps, &Decision)],
    options: &Options,
    deadline: Option<Instant>,
) -> Verdict {
    let count = u32::try_from(invalid.len()).unwrap_or(u32::MAX);
    let limit = options.shrink_time_limit / count;
    let in_parallel = should_parallelize(invalid.len(), history.ops.len());
    let threads = match in_parallel {
        true => rayon::current_num_threads().max(1),
        false => 1,
    };
    let memory_bytes = options.memory_limit_bytes / threads;
    let explain_key = |(turn, (key, decision)): (usize, &(&KeyOps, &Decision))| {
        let budget = Budget::new(deadline, memory_bytes).share(1, count - turn as u32);
        // What is left of the time is for the other algorithms.
        let shrinking = budget.share(3, 4).within(limit);
        let recent = match decision {
            Decision::Culprit(culprit) if key.ops.len() >= recent::OPS_MIN => {
                recent::witness(key, *culprit, &shrinking.within(RECENT_TIME))
            }
            _ => None,
        };
        match recent {
            Some(witness) => {
                let decision = Decision::Witnesses(vec![witness]);
                explain(history, key, &decision, &shrinking, &budget)
            }
            None => explain(history, key, decision, &shrinking, &budget),
        }
    };
    let counterexamples: Vec<Result<Counterexample, UnknownReason>> = match in_parallel {
        true => invalid.par_iter().enumerate().map(explain_key).collect(),
        false => invalid.iter().enumerate().map(explain_key).collect(),
    };
    let mut best: Option<Counterexample> = None;
    let mut inconclusive = None;
    for counterexample in counterexamples {
        match counterexample {
            Ok(c) if best.as_ref().is_none_or(|b| c.rank() < b.rank()) => best = Some(c),
            Ok(_) => {}
            Err(reason) => inconclusive = Some(reason),
        }
    }
    match (best, inconclusive) {
        (Some(best), _) => Verdict::Invalid(Box::new(best)),
        (None, Some(reason)) => Verdict::Unknown(reason),
        (None, None) => unreachable!("there is at least one invalid key, and each gives one or the other"),
    }
}
