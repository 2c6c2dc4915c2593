//! A run that is meant to break its own cluster must do so.

use crate::assess::Recording;
use crate::assess::names::CONTROL_APPLIED;
use crate::assess::outcome::{Outcome, condition, conditions};

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let Some(result @ (Ok(done) | Err(done))) = &run.facts.control else {
        return Vec::new();
    };
    let advice = || "run `splitbrain doctor` on the system, and correct what it reports".to_owned();
    conditions([condition(
        CONTROL_APPLIED,
        done,
        result.clone().err().as_slice(),
        advice,
    )])
}
