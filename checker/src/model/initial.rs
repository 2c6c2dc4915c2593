//! Detects a history that is invalid only because its registers or counters had another initial value. Those of other
//! tools often start at 0 instead of nil.

use std::collections::BTreeSet;
use std::time::Duration;

use rustc_hash::FxHashMap;

use super::TimedOp;
use super::any_part::Lower;
use super::lower::{BadCall, Names};
use super::parts::decide_parts;
use crate::call::{Call, Calls, Datum};
use crate::history::Outcome;
use crate::linearizable::Options;

/// The time limit of this detection. The verdict does not depend on it.
const TIME_MAX: Duration = Duration::from_secs(5);

/// The initial value that makes all objects of `calls` linearizable, if the operations suggest exactly one.
pub(super) fn find(lower: Lower, calls: &Calls, options: &Options) -> Result<Option<Datum>, BadCall> {
    let parts = lower(calls)?;
    let suggested = parts.iter().flat_map(|part| part.beginnings());
    let suggested: BTreeSet<Datum> = suggested.collect();
    let (Some(initial), 1) = (suggested.first(), suggested.len()) else {
        return Ok(None);
    };
    // If a failed write has that value, it more likely took effect.
    let failed =
        |call: &Call| call.outcome == Outcome::Fail && call.f.starts_with('w') && call.argument == *initial;
    if calls.calls.iter().any(failed) {
        return Ok(None);
    }
    let calls = Calls {
        initial: Some(initial.clone()),
        ..calls.clone()
    };
    let options = Options {
        time_limit: Some(options.time_limit.map_or(TIME_MAX, |limit| limit.min(TIME_MAX))),
        ..options.clone()
    };
    let holds = decide_parts(lower, &calls, &options)? == Ok(true);
    Ok(holds.then(|| initial.clone()))
}

/// What an op does to a register: the register, and the value that it sees or writes.
pub(super) enum Touch {
    Sees(u32, u32),
    Writes(u32, u32),
}

/// The values that were observed before any write of them began.
pub(super) fn unwritten<O>(
    ops: &[TimedOp<O>],
    names: &Names,
    touches: impl Fn(&O) -> Vec<Touch>,
) -> Vec<Datum> {
    // Per register and value when the first op was invoked that may have written it.
    let mut written: FxHashMap<(u32, u32), u64> = FxHashMap::default();
    for op in ops {
        for touch in touches(&op.op) {
            if let Touch::Writes(key, value) = touch {
                let first = written.entry((key, value)).or_insert(op.start_ns);
                *first = op.start_ns.min(*first);
            }
        }
    }
    let mut values = BTreeSet::new();
    for op in ops {
        let Some(end) = op.end_ns else { continue };
        for touch in touches(&op.op) {
            if let Touch::Sees(key, value) = touch
                && value != 0
                && written.get(&(key, value)).is_none_or(|first| end < *first)
            {
                values.insert(value);
            }
        }
    }
    values.into_iter().map(|value| names.of(value).clone()).collect()
}
