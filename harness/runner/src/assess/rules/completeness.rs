//! A run must finish, and its whole history must be stored and checked.

use splitbrain_reports::assessment::Gap;

use crate::assess::Recording;
use crate::assess::names::{
    HISTORY_CHECKED, HISTORY_COMPLETE, INTERRUPTED, INTERRUPTION, LOAD_COMPLETED, RUN_FINISHED,
};
use crate::assess::outcome::{Outcome, condition};

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let mut outcomes = Vec::from_iter(gap(run).map(Outcome::Gap));
    if run.facts.is_shortened {
        let problem = "the budget of its hunt ended the load early".to_owned();
        outcomes.push(Outcome::Condition(condition(
            LOAD_COMPLETED,
            "",
            &[problem],
            || "raise --budget".to_owned(),
        )));
    }
    outcomes
}

/// The gap that explains all others, if the run has one.
pub(in crate::assess) fn gap(run: &Recording) -> Option<Gap> {
    let (facts, examined) = (&run.facts, &run.examined);
    if !facts.is_finished {
        let advice = "repeat it with `splitbrain repro`".to_owned();
        Some(Gap::new(
            RUN_FINISHED,
            "the run was killed, or is still in progress",
            Some(advice),
        ))
    } else if let Some(shortage) = &examined.shortage {
        Some(Gap::new(HISTORY_CHECKED, shortage, None))
    } else {
        let interruption = facts
            .is_interrupted
            .then(|| Gap::new(INTERRUPTION, INTERRUPTED, None));
        truncation(examined.events, recorded_events(run)).or(interruption)
    }
}

/// The gap of a history that has fewer `events` than its run `recorded`.
pub(in crate::assess) fn truncation(events: u64, recorded: u64) -> Option<Gap> {
    let detail =
        format!("the history is truncated: it has {events} events, but the run recorded at least {recorded}");
    let advice = "restore history.jsonl, or repeat the run with `splitbrain repro`".to_owned();
    (events < recorded).then(|| Gap::new(HISTORY_COMPLETE, detail, Some(advice)))
}

/// Whether the history has every event that the run recorded.
pub(super) fn is_history_intact(run: &Recording) -> bool {
    run.facts.tally.is_some() && run.examined.events >= recorded_events(run)
}

fn recorded_events(run: &Recording) -> u64 {
    run.facts.tally.map_or(0, |it| it.events())
}
