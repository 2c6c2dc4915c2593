//! The entry points for a history of calls, which choose between the graph algorithms and those for counters.

use splitbrain_checker::call::Calls;
use splitbrain_checker::model::BadCall;

use crate::counters;
use crate::level::Level;
use crate::limits::{Limits, Options};
use crate::report::{Report, check_rows, check_traceable};
use crate::rows::{self, Rows};

/// Checks a history against every isolation level.
///
/// # Errors
/// If a call is not a valid transaction.
pub fn check_levels(calls: &Calls, options: &Options) -> Result<Report, BadCall> {
    check(calls, &Level::all().collect::<Vec<_>>(), options)
}

/// Checks a history against one isolation level.
///
/// # Errors
/// If a call is not a valid transaction.
pub fn check_level(calls: &Calls, level: Level, options: &Options) -> Result<Report, BadCall> {
    check(calls, &[level], options)
}

fn check(calls: &Calls, requested: &[Level], options: &Options) -> Result<Report, BadCall> {
    let limits = Limits::new(options);
    // Look for rows and counters only if the history is rejected, so that all other histories are read once.
    check_traceable(calls, requested, &limits).or_else(|bad| match () {
        () if rows::are_in(calls) => check_rows(&Rows::of(calls)?, requested, &limits),
        () if counters::are_in(calls) => counters::check(calls, requested, &limits),
        () => Err(bad),
    })
}
