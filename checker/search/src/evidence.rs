//! The rule that says whether a history without a violation could have had one. Runs, `check` and the libraries share it.
//!
//! Every kind of operation in the history must have taken effect at least once, and some result must depend on an update.
//! Otherwise a system that fails those requests, or ignores every update, would pass.

use std::fmt;
use std::hash::Hash;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::model::{Model, TimedOp};

/// Why a history could not have failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Missing {
    /// No operation succeeded.
    Success,
    /// No operation of this kind succeeded. The text follows "no", as in "no `read` operation".
    Kind(String),
    /// No result depends on an update.
    DependentResult,
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const FIX: &str = "fix the cause of the errors or timeouts";
        match self {
            Self::Success => write!(f, "no operation succeeded, so nothing was read or written; {FIX}"),
            Self::Kind(kind) => write!(f, "no {kind} succeeded, so none was checked; {FIX}"),
            Self::DependentResult => f.write_str(
                "no result depends on an update, so a system that ignores updates would pass too; read back what was written",
            ),
        }
    }
}

/// Applies the rule. The result is empty if the history could have failed.
///
/// `ops` has the kind of each operation, and whether it succeeded. `name` gets a kind that never did, with the position of its
/// first operation. Such a kind has still taken effect if it `is_needed`: the history is invalid without its operations.
pub fn missing<K: Eq + Hash>(
    ops: impl IntoIterator<Item = (K, bool)>,
    name: impl Fn(&K, usize) -> String,
    is_needed: impl Fn(&K) -> bool,
    has_dependent_result: impl FnOnce() -> bool,
) -> Vec<Missing> {
    let mut kinds = FxHashMap::<K, (usize, bool)>::default();
    for (position, (kind, has_succeeded)) in ops.into_iter().enumerate() {
        kinds.entry(kind).or_insert((position, false)).1 |= has_succeeded;
    }
    if kinds.values().all(|(_, has_succeeded)| !has_succeeded) {
        return vec![Missing::Success];
    }
    let mut kinds = Vec::from_iter(kinds);
    kinds.sort_by_key(|(_, (first, _))| *first);
    let unseen = kinds
        .iter()
        .find(|(kind, (_, has_succeeded))| !has_succeeded && !is_needed(kind));
    let kind = unseen.map(|(kind, (first, _))| Missing::Kind(name(kind, *first)));
    let result = (!has_dependent_result()).then_some(Missing::DependentResult);
    kind.into_iter().chain(result).collect()
}

/// Whether a result of a linearizable history depends on an update: `model` rejects it in its initial state. If the model allows
/// any new result, as for unique IDs, it suffices that the history repeats a `request` whose result the model allows only once.
///
/// A history without updates has nothing to depend on, so it counts too, unless it `has_failures`, which may have been updates.
pub fn has_dependent_result<M: Model, R: Eq + Hash>(
    model: &M,
    ops: &[TimedOp<M::Op>],
    request: impl Fn(usize) -> R,
    has_failures: bool,
) -> bool {
    let (initial, mut requests, mut has_updates) = (model.initial(), FxHashSet::default(), has_failures);
    for (position, TimedOp { op, end_ns, .. }) in ops.iter().enumerate() {
        let after = model.step(&initial, op);
        has_updates |= after.iter().any(|state| *state != initial);
        let is_allowed_once = || after.iter().all(|state| model.step(state, op).is_empty());
        if end_ns.is_some() && (after.is_empty() || !requests.insert(request(position)) && is_allowed_once())
        {
            return true;
        }
    }
    !has_updates
}
