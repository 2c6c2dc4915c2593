//! Choosing the test from which the reductions start.

use std::collections::VecDeque;

use splitbrain_nemesis::schedule::Schedule;

use super::bug::Bug;
use super::measure::{Goal, Measured};
use super::player::Stop;
use super::setup::Setup;
use super::stored::Stored;
use super::trial::Bench;
use super::{diagnosis, episodes};
use crate::failure::Failure;
use crate::trials::retention::remove;

/// A schedule with at most this many faults is tried as it is before its episodes are repeated.
const FEW_FAULTS: usize = 6;

/// The chosen test, and how often it failed.
pub(super) struct Whole {
    pub(super) measured: Measured,
    pub(super) origin: Origin,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Original,
    /// The original, with faults at the nodes that it targeted.
    SameNodes,
    /// A part of the original.
    Diagnosis,
    /// Some or all of its triggered faults, repeated.
    Episode,
}

/// A test with its description.
type Candidate = (Origin, String, Setup);

/// The tests to measure, in order.
pub(super) fn candidates(stored: &Stored, same_nodes: bool) -> Vec<Candidate> {
    let whole = |origin, what: &str, schedule: &Schedule| {
        (
            origin,
            what.to_owned(),
            Setup::new(&stored.test, schedule.clone()),
        )
    };
    let named = whole(
        Origin::SameNodes,
        "the original run, targeting the same nodes",
        &stored.as_played,
    );
    if same_nodes {
        let first = without_faults(stored).map(|(what, setup)| (Origin::Diagnosis, what, setup));
        return first.into_iter().chain([named]).collect();
    }
    let mut all = vec![whole(
        Origin::Original,
        "the original run",
        &stored.test.faults.schedule,
    )];
    all.extend(stored.names_nodes().then_some(named));
    let parts = |origin, parts: Vec<_>| parts.into_iter().map(move |(what, setup)| (origin, what, setup));
    let place = if stored.test.faults.schedule.events.len() > FEW_FAULTS {
        0
    } else {
        all.len()
    };
    all.splice(place..place, parts(Origin::Episode, episodes::candidates(stored)));
    let smaller = Vec::from_iter(
        without_faults(stored)
            .into_iter()
            .chain(diagnosis::candidates(stored)),
    );
    parts(Origin::Diagnosis, smaller).chain(all).collect()
}

/// The original run without its faults, if it has any.
fn without_faults(stored: &Stored) -> Option<(String, Setup)> {
    let setup = Setup::new(&stored.test, stored.test.faults.schedule.clone()).without_faults()?;
    Some(("the run without faults".to_owned(), setup))
}

/// Measures the candidates until one fails often enough, and otherwise returns the best. `None` if none shows one of the bugs.
pub(super) fn choose(
    candidates: &[Candidate],
    bugs: &[Bug],
    bench: &mut Bench,
) -> Result<Option<Whole>, Stop> {
    let has_episodes = candidates.iter().any(|it| it.0 == Origin::Episode);
    let (mut best, mut rejected): (Option<Whole>, _) = (None, None);
    let mut has_measured_whole = false;
    let longest = candidates
        .iter()
        .map(|it| it.2.time_limit().0)
        .max()
        .unwrap_or_default();
    let mut waiting = VecDeque::from_iter(candidates.iter().cloned());
    while let Some((origin, what, setup)) = waiting.pop_front() {
        let was_narrowed = origin == Origin::Diagnosis && !setup.is_repeated() && setup.has_several_sites();
        let candidate = match was_narrowed {
            true => bench.narrow(&setup, bugs)?,
            false => Some((what, setup)),
        };
        let Some((what, setup)) = candidate else { continue };
        let player = &bench.player;
        let is_part = [Origin::Diagnosis, Origin::Episode].contains(&origin);
        let failing = player.estimate(&setup);
        let passing = failing.saturating_sub(player.recovery_wait());
        // Until a part has failed, half of the budget must remain for the original run, and for shrinking.
        let has_failed = best.is_some() || rejected.is_some() || was_narrowed;
        let reserved = if has_failed {
            failing
        } else {
            player.elapsed() + 2 * passing
        };
        if is_part && failing.max(reserved) > player.left() {
            continue;
        }
        let goal = if origin == Origin::Diagnosis && !was_narrowed {
            Goal::Reliable
        } else {
            Goal::Rate
        };
        let measured = bench.measure(&what, &setup, bugs, (goal, is_part));
        has_measured_whole |= !is_part && measured.is_ok();
        let measured = match measured {
            Ok(Some(measured)) => measured,
            Ok(None) => {
                if bench.steps.last().is_some_and(|it| it.tally.failed > 0) {
                    // A repeated run ends at its violation, so this is usually cheaper than a longer candidate.
                    let more = setup
                        .more_repeated()
                        .filter(|it| it.time_limit().0 <= 2 * longest);
                    if let Some(more) = more.filter(|_| origin == Origin::Diagnosis) {
                        waiting.retain(|it| it.2 != more);
                        waiting.push_front((origin, "the same with more repetitions".to_owned(), more));
                    }
                    rejected.get_or_insert((origin, what, setup));
                }
                continue;
            }
            // A fault may name a node that only an earlier one adds.
            Err(Stop::Failed(Failure::Input(_))) if is_part => continue,
            Err(Stop::Budget) if origin == Origin::Diagnosis => continue,
            // A part that seldom fails may be worse than an original that was not measured.
            Err(Stop::Budget)
                if has_measured_whole || best.as_ref().is_some_and(|it| it.measured.is_reliable()) =>
            {
                return Ok(best);
            }
            Err(stop) => {
                best.inspect(|it| remove(&it.measured.best.folder));
                return Err(stop);
            }
        };
        // The original may fail more often than a part that has passed once.
        let is_enough = match is_part {
            true if was_narrowed => measured.is_reliable(),
            true => measured.tally.failed == measured.tally.of,
            false => !has_episodes || measured.is_reliable(),
        };
        let is_better = best
            .as_ref()
            .is_none_or(|it| it.measured.tally.rate() < measured.tally.rate());
        let whole = Whole { measured, origin };
        let unused = if is_better {
            best.replace(whole)
        } else {
            Some(whole)
        };
        unused.inspect(|it| remove(&it.measured.best.folder));
        if is_enough {
            break;
        }
    }
    // A part that fails sometimes is better than an original that does not.
    let Some((origin, what, setup)) = rejected.filter(|_| best.is_none()) else {
        return Ok(best);
    };
    match bench.measure(&what, &setup, bugs, (Goal::Rate, true)) {
        Err(Stop::Budget) => Ok(None),
        measured => Ok(measured?.map(|measured| Whole { measured, origin })),
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_runner::config::registry::Registry;
    use std::num::NonZeroU32;
    use std::time::Duration;

    use super::*;
    use crate::config::configure;
    use crate::options::Options;
    use crate::shrink::bug::tests::bug;
    use crate::shrink::confirm::tests::{HOURS, Rate, WHOLE, bench, bench_within};
    use crate::shrink::target::tests::target;

    /// The choices for 20 seeds between a repeated part and the original.
    fn choices(part: Origin, rate: Rate) -> Vec<Whole> {
        choices_within(part, rate, HOURS)
    }

    fn choices_within(part: Origin, rate: Rate, budget: Duration) -> Vec<Whole> {
        let test = configure(Options::from_command(WHOLE).unwrap(), &Registry::default()).unwrap();
        let whole = Setup::new(&test, test.faults.schedule.clone());
        let candidates = [
            (part, String::new(), whole.repeated(NonZeroU32::new(2).unwrap())),
            (Origin::Original, String::new(), whole),
        ];
        let bugs = [bug(&target("log", "lost-write"))];
        (0..20)
            .filter_map(|seed| {
                choose(&candidates, &bugs, &mut bench_within(rate, seed, budget))
                    .ok()
                    .flatten()
            })
            .collect()
    }

    #[test]
    fn an_episode_that_has_passed_does_not_replace_an_original_that_always_fails() {
        let chosen = choices(
            Origin::Episode,
            |setup| if setup.is_repeated() { 0.6 } else { 1.0 },
        );
        assert_eq!(chosen.len(), 20);
        assert!(
            chosen
                .iter()
                .all(|it| it.measured.tally.failed == it.measured.tally.of)
        );
    }

    #[test]
    fn a_part_that_has_failed_is_repeated_even_if_the_original_then_has_no_time() {
        let test = configure(Options::from_command(WHOLE).unwrap(), &Registry::default()).unwrap();
        let whole = Setup::new(&test, test.faults.schedule.clone());
        let part = |times| {
            (
                Origin::Episode,
                String::new(),
                whole.repeated(NonZeroU32::new(times).unwrap()),
            )
        };
        let candidates = [part(2), part(3), (Origin::Original, String::new(), whole.clone())];
        let rate: Rate = |setup| {
            if setup.schedule().repeat == NonZeroU32::new(2) {
                0.5
            } else {
                1.0
            }
        };
        let budget = 4 * bench(rate, 0).player.estimate(&candidates[1].2);
        let repetitions = |seed| {
            let bugs = [bug(&target("log", "lost-write"))];
            let chosen = choose(&candidates, &bugs, &mut bench_within(rate, seed, budget));
            chosen.ok()??.measured.best.setup.schedule().repeat
        };
        assert!((0..20).any(|seed| repetitions(seed) == NonZeroU32::new(3)));
    }

    #[test]
    fn the_run_without_faults_is_tried_first() {
        let test = configure(Options::from_command(WHOLE).unwrap(), &Registry::default()).unwrap();
        let stored = Stored {
            path: "absent".into(),
            as_played: test.faults.schedule.clone(),
            results: crate::samples::run(&[]),
            test,
        };
        for same_nodes in [false, true] {
            let (bugs, mut bench) = ([bug(&target("log", "lost-write"))], bench(|_| 1.0, 1));
            let chosen = choose(&candidates(&stored, same_nodes), &bugs, &mut bench);
            assert!(
                chosen
                    .ok()
                    .flatten()
                    .unwrap()
                    .measured
                    .best
                    .setup
                    .schedule()
                    .events
                    .is_empty()
            );
            assert_eq!(bench.steps.len(), 1);
        }
    }

    #[test]
    fn a_part_that_sometimes_fails_gets_more_repetitions() {
        let test = configure(Options::from_command(WHOLE).unwrap(), &Registry::default()).unwrap();
        let whole = Setup::new(&test, test.faults.schedule.clone());
        let part = whole.with_timeline(whole.timeline().only(&[0]).cut_off(4_000));
        let candidates = [
            (Origin::Diagnosis, String::new(), part),
            (Origin::Original, String::new(), whole),
        ];
        let rate: Rate = |setup| if setup.is_repeated() { 1.0 } else { 0.6 };
        let is_repeated = |seed: &u64| {
            let chosen = choose(
                &candidates,
                &[bug(&target("log", "lost-write"))],
                &mut bench(rate, *seed),
            );
            chosen
                .ok()
                .flatten()
                .is_some_and(|it| it.measured.best.setup.is_repeated())
        };
        assert!((0..20).filter(is_repeated).count() >= 5);
    }

    #[test]
    fn a_part_must_show_the_anomaly_of_the_original() {
        let test = configure(Options::from_command(WHOLE).unwrap(), &Registry::default()).unwrap();
        let candidates = [(
            Origin::Diagnosis,
            String::new(),
            Setup::new(&test, test.faults.schedule.clone()),
        )];
        // Each run shows a lost write.
        let is_accepted = |anomaly| {
            let bugs = [bug(&target("log", anomaly))];
            choose(&candidates, &bugs, &mut bench(|_| 1.0, 1)).is_ok_and(|it| it.is_some())
        };
        assert_eq!(
            ["lost-write", "stale-read", "phantom-value"].map(is_accepted),
            [true, true, false]
        );
    }

    #[test]
    fn a_diagnosis_that_has_passed_is_used_if_the_original_does_not_fail() {
        let chosen = choices(
            Origin::Diagnosis,
            |setup| if setup.is_repeated() { 0.7 } else { 0.0 },
        );
        assert!(
            chosen
                .iter()
                .any(|it| it.measured.tally.failed < it.measured.tally.of)
        );
    }

    #[test]
    fn the_end_of_the_budget_does_not_select_an_episode_that_seldom_fails() {
        let rate: Rate = |setup| if setup.is_repeated() { 0.5 } else { 1.0 };
        for seconds in (20..200).step_by(5) {
            for it in choices_within(Origin::Episode, rate, Duration::from_secs(seconds)) {
                assert!(it.measured.is_reliable(), "{seconds} s");
            }
        }
    }
}
