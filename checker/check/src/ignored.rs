//! Evidence that a model ignores, because its meaning differs between systems: the results of updates, and the process that
//! releases a lock. If it contradicts the usual meaning, a pass becomes `unknown`. It becomes a violation if the
//! history itself shows that meaning.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::{BuiltIn, CallsCounterexample, Model, ModelVerdict, TimedOp, check_model};

/// Why `calls`, which are linearizable under `model`, do not pass.
pub(crate) fn contradiction(calls: &Calls, model: BuiltIn, limits: &Options) -> Option<String> {
    const FIX: &str = "if they are only acknowledgements, complete each update with its argument";
    match model {
        BuiltIn::Counter if !counts_are_possible(calls, limits) => Some(format!(
            "the reads are valid, but no order was found in which each update returns the count before or after it; {FIX}"
        )),
        BuiltIn::Set if has_flags(calls) && linearize(calls, set_access, limits).is_err() => Some(format!(
            "the reads are valid, but no order was found in which each update returns whether it changed the set; {FIX}"
        )),
        BuiltIn::Lock | BuiltIn::FencedLock => foreign_release(calls, model).map(|call| {
            format!(
                "process {} released a lock that it did not hold, so two processes may have held it at once; record a \
                 release that had no effect as `:fail`, and any other under the process that acquired the lock",
                call.process
            )
        }),
        _ => None,
    }
}

/// A violation by the results of the updates of a set. A result of false shows that they are not acknowledgements, so they
/// say whether the set changed, or else whether the element was in it.
pub(crate) fn violation(calls: &Calls, model: BuiltIn, limits: &Options) -> Option<CallsCounterexample> {
    let is_refusal = |call: &&Call| is_update(call) && flag(call) == Some(false);
    let refusal = (0..)
        .zip(&calls.calls)
        .find(|(_, call)| model == BuiltIn::Set && is_refusal(call))?
        .0;
    let (culprit, mut shown) = linearize(calls, set_access, limits).err()??;
    let by_presence = |call| {
        let (element, mut access) = set_access(call)?;
        access.finds = flag(call).map(i64::from);
        Some((element, access))
    };
    let (_, other) = linearize(calls, by_presence, limits).err()??;
    // Each meaning needs its counterexample, and the result of false the updates that explain it.
    let call = |at: u32| &calls.calls[at as usize];
    shown.extend(other);
    if !shown.iter().any(|at| is_refusal(&call(*at))) {
        let (cell, end_ns) = (
            (&call(refusal).key, &call(refusal).argument),
            call(refusal).end_ns(),
        );
        let is_related =
            |it: &Call| is_update(it) && (&it.key, &it.argument) == cell && Some(it.invoked_ns) <= end_ns;
        shown.extend((0..calls.calls.len() as u32).filter(|at| is_related(call(*at))));
    }
    shown.sort_unstable();
    shown.dedup();
    Some(CallsCounterexample {
        object: None,
        culprit,
        reason: format!(
            "no order explains process {}'s {}; some updates return false, so each must return whether it changed the set",
            call(culprit).process,
            call(culprit)
        ),
        calls: shown,
        minimal: true,
        verified: false,
        dead: Vec::new(),
    })
}

/// An integer with an initial value: a count, or 1 for an element that is in its set.
struct Cell(i64);

/// An operation that may require a value, may store one, and then adds to it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Access {
    finds: Option<i64>,
    stores: Option<i64>,
    adds: i64,
}

impl Model for Cell {
    type State = i64;
    type Op = Access;

    fn initial(&self) -> i64 {
        self.0
    }

    fn step(&self, held: &i64, op: &Access) -> Vec<i64> {
        let after = op.stores.unwrap_or(*held).wrapping_add(op.adds);
        Vec::from_iter(op.finds.is_none_or(|value| value == *held).then_some(after))
    }

    fn is_pure(&self, op: &Access) -> bool {
        op.adds == 0 && op.stores.is_none()
    }
}

fn result(call: &Call) -> Option<&Datum> {
    call.answer.as_ref().filter(|_| call.outcome == Outcome::Ok)
}

/// Linearizes each cell. `access` returns the cell of a call within its key, and its effect. The error has the culprit and the
/// other calls of a counterexample, unless a limit was reached.
fn linearize<'a>(
    calls: &'a Calls,
    access: impl Fn(&'a Call) -> Option<(&'a Datum, Access)>,
    limits: &Options,
) -> Result<(), Option<(u32, Vec<u32>)>> {
    let mut cells = BTreeMap::<_, (Vec<u32>, Vec<_>)>::new();
    for (at, call) in (0..)
        .zip(&calls.calls)
        .filter(|(_, call)| call.outcome != Outcome::Fail)
    {
        if let Some((cell, op)) = access(call) {
            let (start_ns, end_ns) = (call.invoked_ns, call.end_ns());
            let (positions, ops) = cells.entry((&call.key, cell)).or_default();
            positions.push(at);
            ops.push(TimedOp { op, start_ns, end_ns });
        }
    }
    let (cell, started) = (
        Cell(calls.initial.as_ref().and_then(Datum::as_int).unwrap_or(0)),
        Instant::now(),
    );
    cells.values().try_for_each(|(positions, ops)| {
        let limits = Options {
            time_limit: limits
                .time_limit
                .map(|limit| limit.saturating_sub(started.elapsed())),
            ..limits.clone()
        };
        let call = |op: &u32| positions[*op as usize];
        match check_model(&cell, ops, &limits) {
            ModelVerdict::Linearizable(_) => Ok(()),
            other => Err(other
                .stuck()
                .map(|it| (call(&it.culprit), it.ops.iter().map(call).collect()))),
        }
    })
}

/// Whether the updates of counters return no counts, or all return the new count, or all the old one.
fn counts_are_possible(calls: &Calls, limits: &Options) -> bool {
    let count = |call: &Call| result(call)?.as_int();
    let has_count =
        |call: &Call| &*call.f != "read" && count(call).is_some_and(|it| Some(it) != call.argument.as_int());
    let fits = |is_new: bool| {
        let access = |call: &Call| {
            let adds = match (&*call.f, call.argument.as_int().unwrap_or(1)) {
                ("read", _) => 0,
                ("dec" | "decrement", amount) => amount.wrapping_neg(),
                (_, amount) => amount,
            };
            let finds = count(call).map(|count| count.wrapping_sub(if is_new { adds } else { 0 }));
            Some((
                &Datum::Nil,
                Access {
                    finds,
                    stores: None,
                    adds,
                },
            ))
        };
        let limits = Options {
            shrink_time_limit: Duration::ZERO,
            ..limits.clone()
        };
        linearize(calls, access, &limits).is_ok()
    };
    !calls.calls.iter().any(has_count) || fits(true) || fits(false)
}

/// The boolean result of an operation on a set.
fn flag(call: &Call) -> Option<bool> {
    match result(call) {
        Some(Datum::Bool(flag)) if call.answer.as_ref() != Some(&call.argument) => Some(*flag),
        _ => None,
    }
}

fn is_update(call: &Call) -> bool {
    matches!(&*call.f, "add" | "remove")
}

fn has_flags(calls: &Calls) -> bool {
    calls
        .calls
        .iter()
        .any(|call| is_update(call) && flag(call).is_some())
}

/// An operation on an element, if an update returns whether it changed its set.
fn set_access(call: &Call) -> Option<(&Datum, Access)> {
    let (finds, stores) = match &*call.f {
        "add" => (flag(call).map(|is_changed| i64::from(!is_changed)), Some(1)),
        "remove" => (flag(call).map(i64::from), Some(0)),
        "contains" => (flag(call).map(i64::from), None),
        _ => return None,
    };
    Some((
        &call.argument,
        Access {
            finds,
            stores,
            adds: 0,
        },
    ))
}

/// The first successful release by a process that did not hold the lock, if other processes release their own. After an
/// indeterminate operation, a client may continue as a new process. A fencing token identifies the holder by itself.
fn foreign_release(calls: &Calls, model: BuiltIn) -> Option<&Call> {
    let (mut holders, mut seen) = (BTreeSet::new(), BTreeSet::new());
    let (mut retired, mut has_owners, mut foreign) = (0_u64, false, None);
    let mut successors = BTreeSet::new();
    for call in &calls.calls {
        if seen.insert(&call.process) && retired > 0 {
            retired -= 1;
            successors.insert(&call.process);
        }
        retired += u64::from(call.outcome == Outcome::Info);
        let holder = (&call.key, &call.process);
        match (&*call.f, call.outcome) {
            ("acquire" | "lock", Outcome::Ok | Outcome::Info) => _ = holders.insert(holder),
            ("release" | "unlock", Outcome::Ok) => {
                let is_holder = holders.remove(&holder);
                has_owners |= is_holder;
                let has_token = model == BuiltIn::FencedLock && call.argument != Datum::Nil;
                if !is_holder && !has_token && !successors.remove(&call.process) {
                    foreign.get_or_insert(call);
                }
            }
            _ => {}
        }
    }
    foreign.filter(|_| has_owners)
}
