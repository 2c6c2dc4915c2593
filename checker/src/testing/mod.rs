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

/// The number of cases of a randomized test: `full` times `SPLITBRAIN_TEST_FACTOR`, which `make test-exhaustive` sets in
/// an optimized build. Without the variable it is a tenth, because the quick build does not optimize the checker.
pub(crate) fn cases(full: u64) -> u64 {
    match std::env::var("SPLITBRAIN_TEST_FACTOR") {
        Ok(factor) => {
            full * factor
                .parse::<u64>()
                .expect("SPLITBRAIN_TEST_FACTOR must be an integer")
        }
        Err(_) => full.div_ceil(10),
    }
}

/// How often a situation must occur in the [`cases`], given the minimum for their `full` number. A sample varies more, so it
/// needs half of its share.
pub(crate) fn coverage<T: From<u8> + std::ops::Div<Output = T>>(full: T) -> T {
    match std::env::var("SPLITBRAIN_TEST_FACTOR") {
        Ok(_) => full,
        Err(_) => full / T::from(20),
    }
}

/// The prefix of `calls` up to this time. Calls that are still open may have taken effect.
pub(crate) fn beginning(calls: &crate::call::Calls, time_ns: u64) -> crate::call::Calls {
    let mut beginning = calls.clone();
    beginning.calls.retain(|call| call.invoked_ns <= time_ns);
    for call in &mut beginning.calls {
        if call.completed_ns.is_some_and(|end| end > time_ns) {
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
