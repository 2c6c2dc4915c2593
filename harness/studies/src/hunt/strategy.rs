//! The strategies of a hunt, and their shares of its CPU time.

use super::combinations::Combination;
use super::crash_points;
use super::episodes::Shape;
use super::field::Field;
use super::pacing::Times;
use crate::failure::{Failure, Result};
use crate::names;

/// A way to generate a run.
#[derive(Clone, Copy)]
pub(super) enum Method {
    /// Episodes that are composed of a state, a fault and a probe, among these combinations.
    Steps(fn(Combination) -> bool),
    Episodes(Shape),
    /// Timed faults. Each workload gets one such run first.
    Bursts,
    Crashes,
    /// Many clients on few keys, without faults.
    Contention,
    CrashPoints,
    /// Stalled threads, with crashes or without.
    Stalls {
        has_crashes: bool,
    },
}

#[derive(Clone, Copy)]
pub(super) struct Strategy {
    pub(super) name: &'static str,
    pub(super) method: Method,
    /// Its weight in the division of the CPU time; 0 if it runs only on request.
    share: u32,
    /// The CPU time of its runs as a multiple of that of a light one, until one has finished.
    pub(super) expected_cost: f64,
}

const HEAVY: f64 = 3.0;

const fn strategy(name: &'static str, share: u32, method: Method) -> Strategy {
    let expected_cost = match method {
        Method::Steps(_) | Method::Episodes(_) => 1.0,
        _ => HEAVY,
    };
    Strategy {
        name,
        method,
        share,
        expected_cost,
    }
}

/// It is possible with every system.
pub(super) const BURSTS: Strategy = strategy("bursts", 2, Method::Bursts);
const CRASH_POINTS: Strategy = strategy(crash_points::STRATEGY, 4, Method::CrashPoints);
/// The share of a strategy that the user has selected, or on which the hunt depends.
const LARGE_SHARE: u32 = 8;

/// The share of each strategy with stalls, for a native program.
const RACES_SHARE: u32 = 60;

/// The shares follow the results of `scripts/bench-branches` and `scripts/bench-hunt`.
const ALL: [Strategy; 17] = [
    strategy("steps", 10, Method::Steps(|it| !it.state.needs_flood())),
    // Floods of writes cost more, so they would use up a common share.
    Strategy {
        expected_cost: HEAVY,
        ..strategy("steps", 12, Method::Steps(|it| it.state.needs_flood()))
    },
    strategy(
        "crash-in-catch-up",
        3,
        Method::Steps(Combination::is_crash_in_catch_up),
    ),
    strategy("rotation", 4, Method::Episodes(Shape::Rotation)),
    strategy("short-terms", 4, Method::Episodes(Shape::ShortTerms)),
    strategy("deposed-leader", 4, Method::Episodes(Shape::DeposedLeader)),
    CRASH_POINTS,
    BURSTS,
    strategy(
        "contested-election",
        2,
        Method::Episodes(Shape::ContestedElection),
    ),
    strategy("late-message", 2, Method::Episodes(Shape::LateMessage)),
    strategy(
        "interrupted-change",
        1,
        Method::Episodes(Shape::InterruptedChange),
    ),
    strategy("lease-race", 4, Method::Episodes(Shape::LeaseRace)),
    strategy("forgotten-lease", 1, Method::Episodes(Shape::ForgottenLease)),
    strategy("crashes", 1, Method::Crashes),
    strategy("contention", 1, Method::Contention),
    strategy("stalls", 1, Method::Stalls { has_crashes: false }),
    strategy("stalled-crashes", 1, Method::Stalls { has_crashes: true }),
];

impl Strategy {
    pub(super) fn needs_leases(self) -> bool {
        matches!(
            self.method,
            Method::Episodes(Shape::LeaseRace | Shape::ForgottenLease)
        )
    }

    /// Its share at this point of a hunt.
    pub(super) fn share(self, field: &Field, times: Times) -> u32 {
        match self.method {
            // Only bursts go through the read modes, workloads and faults that a pass requires.
            Method::Bursts if !field.untested.gaps().is_empty() => LARGE_SHARE,
            // Without episodes, only bursts inject most faults, and the other bugs are races between clients.
            Method::Bursts | Method::Contention if !times.has_episodes(field, field.sizes[0]) => LARGE_SHARE,
            // The failovers of a system with a leader are more likely to have bugs.
            Method::Stalls { .. }
                if field.may_have_races
                    && field.system.properties().has_leader
                    && times.has_episodes(field, field.sizes[0]) =>
            {
                RACES_SHARE / 6
            }
            Method::Stalls { .. } if field.may_have_races => RACES_SHARE,
            _ => self.share,
        }
    }
}

/// The strategies with these names, or the default ones if there are none.
///
/// # Errors
/// [`Failure::Usage`] if a name is unknown.
pub(super) fn select(wanted: &[String], only_crash_points: bool) -> Result<Vec<Strategy>> {
    if only_crash_points {
        return Ok(vec![CRASH_POINTS]);
    }
    if wanted.is_empty() {
        return Ok(ALL.into());
    }
    let mut known = Vec::from(ALL.map(|it| it.name));
    known.retain(|name| *name != CRASH_POINTS.name);
    known.sort_unstable();
    known.dedup();
    let mut selected = Vec::new();
    for name in wanted {
        if name == CRASH_POINTS.name {
            let message = "--strategy cannot select crash-points; use --crash-points instead";
            return Err(Failure::Usage(message.to_owned()));
        }
        let name = *names::find("strategy", name, &known, |it| *it)?;
        let named = ALL.into_iter().filter(|it| it.name == name);
        selected.extend(named.map(|it| Strategy {
            share: LARGE_SHARE,
            ..it
        }));
    }
    // Episodes wait for the file operations that its first run records.
    let has_episodes = selected
        .iter()
        .any(|it| matches!(it.method, Method::Steps(_) | Method::Episodes(_)));
    selected.extend(has_episodes.then_some(CRASH_POINTS));
    Ok(selected)
}
