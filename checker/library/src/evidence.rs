//! Applies the rule of [`evidence`] to a user's types. The kind of an operation is its enum variant.

use std::mem::{Discriminant, discriminant};

use splitbrain_search::evidence::{self, Missing};

use crate::check::{Part, timed};
use crate::counterexample::shown;
use crate::model::{Adapter, Lenient};
use crate::{Model, Operation};

type Recorded<M> = Operation<<M as Model>::Op, <M as Model>::Output>;

/// Why a linearizable history, beside which these requests `failed`, could not have failed.
pub(crate) fn missing<'a, M: Model + 'a>(
    initial: &M,
    history: &'a [Recorded<M>],
    failed: &[M::Op],
    is_invalid: impl Fn(Vec<&'a Recorded<M>>) -> bool,
) -> Option<Missing> {
    let requests = || {
        let recorded = history.iter().map(|it| (&it.op, it.end.is_some()));
        recorded.chain(failed.iter().map(|op| (op, false)))
    };
    let name = |_: &_, first| {
        let example = requests().nth(first).map(|(op, _)| shown(op));
        format!("operation such as {}", example.unwrap_or_default())
    };
    let is_needed = |kind: &Discriminant<M::Op>| {
        let is_of_kind = |it: &&Recorded<M>| discriminant(&it.op) == *kind;
        history.iter().filter(is_of_kind).any(|it| !M::is_read(&it.op))
            && is_invalid(history.iter().filter(|it| !is_of_kind(it)).collect())
    };
    let has_dependent_result = || {
        let ops: Part<'_, M> = history.iter().map(timed::<M>).collect();
        let model = Lenient(Adapter(initial));
        evidence::has_dependent_result(&model, &ops, |at| &history[at].op, !failed.is_empty())
    };
    let kinds = requests().map(|(op, has_succeeded)| (discriminant(op), has_succeeded));
    evidence::missing(kinds, name, is_needed, has_dependent_result)
        .into_iter()
        .next()
}
