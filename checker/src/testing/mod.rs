//! For tests: random small histories, and oracles that are too simple to be wrong.

pub(crate) mod brute_force;
pub(crate) mod generate;

pub(crate) mod replicated;

mod agreement;
mod atomicity;
mod certificates;
mod interleavings;
mod models;
mod objects;
mod ongoing;
mod regular;
mod rules;
mod scopes;
mod sessions;
mod times;
mod weak_models;

/// How many cases a test of random cases looks at: `usual`, or that times `SPLITBRAIN_TEST_FACTOR`.
pub(crate) fn cases(usual: u64) -> u64 {
    let factor = std::env::var("SPLITBRAIN_TEST_FACTOR")
        .ok()
        .and_then(|f| f.parse().ok())
        .unwrap_or(1);
    usual * factor
}

/// What was known of `calls` at this moment: those without an answer may have taken effect.
pub(crate) fn beginning(calls: &crate::call::Calls, moment_ns: u64) -> crate::call::Calls {
    let mut beginning = calls.clone();
    beginning.calls.retain(|call| call.invoked_ns <= moment_ns);
    for call in &mut beginning.calls {
        if call.completed_ns.is_some_and(|end| end > moment_ns) {
            (call.outcome, call.answer) = (crate::history::Outcome::Info, None);
            (call.completed_ns, call.events.1, call.error) = (None, None, None);
        }
    }
    beginning
}

/// The ops of a history, one a line.
pub(crate) fn show(history: &crate::history::History) -> String {
    let line = |op: &crate::history::Op| {
        let end = op.completed_ns.map_or("...".to_owned(), |t| t.to_string());
        format!(
            "\n{:>4}-{end:<4} p{} k{} {} {:?}",
            op.invoked_ns,
            op.process,
            op.key,
            op.describe(),
            op.outcome
        )
    };
    history.ops.iter().map(line).collect()
}
