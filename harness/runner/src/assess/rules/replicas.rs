//! Replicas that have applied the same version must hold the same data.

use splitbrain_checker::history::{Key, Value};
use splitbrain_checker::versions::Writes;
use splitbrain_reports::assessment::Limit;

use super::completeness;
use crate::assess::Recording;
use crate::assess::outcome::{Outcome, violation};
use crate::check::invariants::REPLICATION;
use crate::recording::Mismatch;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let (facts, plan) = (&run.facts, &run.plan);
    if let Some(mismatch) = first_violation(run) {
        return violation(&REPLICATION, &plan.system, &mismatch.sentence, |_| {});
    }
    let is_unchecked =
        facts.final_reads.is_some() && plan.cluster.nodes.len() > 1 && facts.replicas.compared == 0;
    let detail = "the data of the nodes was not compared, because they report no digests";
    Vec::from_iter(is_unchecked.then(|| Outcome::Limit(Limit::of_run("replicas-compared", detail, None))))
}

/// A system without exact versions may give one to concurrent writes, which only its whole history can rule out.
fn first_violation(run: &Recording) -> Option<&Mismatch> {
    let mismatches = Some(&run.facts.replicas.mismatches).filter(|it| !it.is_empty())?;
    let is_complete = completeness::is_history_intact(run)
        && !run.operations().ops.is_empty()
        && run.examined.shortage.is_none();
    let writes = run.registers().filter(|_| is_complete).map(Writes::of);
    let may_share = |(key, values): (u64, [Option<i64>; 2])| {
        !run.plan.has_exact_versions()
            && (writes.as_ref()).is_none_or(|it| it.are_concurrent(Key(key), values.map(|it| it.map(Value))))
    };
    mismatches.iter().find(|it| !it.writes.is_some_and(may_share))
}
