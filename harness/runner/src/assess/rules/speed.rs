//! An accelerated run must not be starved of CPU time.

use crate::assess::Recording;
use crate::assess::outcome::{Outcome, conditions};

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let measured = run.acceleration().filter(|_| run.facts.load.demand.is_some());
    conditions(measured.map(|it| it.condition()))
}
