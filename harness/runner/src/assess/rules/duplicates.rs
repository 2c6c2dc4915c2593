//! The final total of an eventually consistent counter must be able to expose a duplicated increment.

use crate::assess::Recording;
use crate::assess::outcome::{Outcome, condition, conditions};

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let reads = run
        .facts
        .final_reads
        .as_ref()
        .filter(|_| run.plan.has_eventual_counter());
    let advice = || {
        "raise --op-timeout, run fewer faults at a time as `splitbrain hunt` does, or use --workload set"
            .to_owned()
    };
    let met = "the total would have exposed a duplicated increment";
    conditions(reads.map(|it| condition("duplicates-detectable", met, it.blind_spot.as_slice(), advice)))
}
