//! A system promises nothing if more nodes were Byzantine than it tolerates, or if a Maelstrom program misnames its nodes.

use std::collections::BTreeSet;

use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::assessment::{Assessment, Gap, Limit};
use splitbrain_reports::results::FaultRecord;

use crate::assess::Recording;
use crate::config::unpromised;

const NAME: &str = "no-guarantee";

pub(super) fn apply(run: &Recording, assessment: &mut Assessment) {
    let byzantine = unpromised(
        &run.system,
        byzantine_nodes(&run.faults),
        run.plan.layout().voters,
    );
    let Some(why) = byzantine.or_else(|| run.messages.as_ref()?.misnamed()) else {
        return;
    };
    let why = format!("no guarantee applies: {why}");
    assessment
        .findings
        .iter_mut()
        .for_each(|it| it.mark_unconfirmed(&why));
    // A crash can make the nemesis fail too.
    if !run.facts.crashes.is_empty() {
        assessment.gaps.extend(
            assessment
                .errors
                .drain(..)
                .map(|error| Gap::new(NAME, error, None)),
        );
    }
    assessment.limits.push(Limit::of_run(NAME, why, None));
}

/// How many nodes were Byzantine in a run.
fn byzantine_nodes(faults: &[FaultRecord]) -> usize {
    let is_byzantine = |fault: &&FaultRecord| fault.kind == FaultKind::Traitor.name();
    let nodes = faults.iter().filter(is_byzantine).flat_map(|fault| &fault.nodes);
    nodes.collect::<BTreeSet<_>>().len()
}
