//! The small runs that the diagnosis of a failure suggests, for a schedule without triggers.

use std::num::NonZeroU32;

use splitbrain_nemesis::schedule::FaultKind;

use super::bug::is_lost_service;
use super::setup::Setup;
use super::sites;
use super::stored::Stored;
use super::target::Target;
use super::timeline::{Quiet, Timeline};
use crate::report::cause;
use crate::store::RunDirectory;
use crate::units::Span;

/// How often the named faults are repeated in one run, if one injection does not fail reliably.
const REPETITIONS: NonZeroU32 = NonZeroU32::new(4).unwrap();
/// The time in which a fast system serves its first clients, recovers, or shows the effect of a fault.
const REST_MS: u64 = 1_000;

/// A fault of this duration causes a failover in a fast system.
const FAULT_MS: u64 = 3_000;

/// In this time, even a periodic task reaches its site a few times.
const STALL_MS: u64 = 10_000;

/// The runs to try before the original, each with a description: each fault that the summary names, all of those, the same
/// repeated, and everything up to the first anomaly.
pub(super) fn candidates(stored: &Stored) -> Vec<(String, Setup)> {
    let schedule = &stored.test.faults.schedule;
    let has_triggers = schedule.triggers().next().is_some();
    let Some(run) = RunDirectory::open(&stored.path)
        .ok()
        .filter(|_| !has_triggers && schedule.repeat.is_none())
    else {
        return Vec::new();
    };
    let explanation = cause::stored(&run);
    let named = cause::named_faults(&explanation, &stored.results);
    let is_named = |place: &usize| named.iter().any(|fault| fault.id == schedule.events[*place].id);
    let places = Vec::from_iter((0..schedule.events.len()).filter(is_named));
    let has_lost_service = stored.results.assessment.confirmed().any(is_lost_service);
    let seen_ms = Target::all(&stored.results)
        .first()
        .and_then(|it| it.seen_ms(&stored.results, schedule));
    // The data may have been wrong long before the read of the counterexample.
    let times_ns = cause::first_anomaly_ns(&stored.results, &[]).zip(explanation.anomaly_ns);
    let earlier_ms = times_ns.map_or(0, |(read_ns, onset_ns)| {
        read_ns.saturating_sub(onset_ns) / 1_000_000
    });
    let seen_ms = seen_ms.map(|ms| ms.saturating_sub(earlier_ms));
    let whole = Setup::new(&stored.test, schedule.clone());
    let sites = sites::suspects(&stored.results, explanation.anomaly_ns);
    [
        at_sites(&whole, &places, &sites),
        of(&whole, &places, seen_ms, has_lost_service),
    ]
    .concat()
}

/// The run with its stalls at each set of sites. If the summary names only stalls, it has no other faults.
fn at_sites(whole: &Setup, named: &[usize], sets: &[Vec<String>]) -> Vec<(String, Setup)> {
    let timeline = whole.timeline();
    let is_stall = |place: &usize| timeline.schedule.events[*place].variant.kind() == FaultKind::Stall;
    let base = match named.last().filter(|_| named.iter().all(is_stall)) {
        Some(place) => {
            let mut alone = timeline.only(&[*place]);
            let stall = &mut alone.schedule.events[0];
            (stall.start_ms, stall.stop_ms) = (REST_MS, REST_MS + STALL_MS);
            alone.time_limit = Span::millis(stall.stop_ms + REST_MS);
            alone.schedule.waits_for_load = true;
            whole.with_timeline(alone)
        }
        None => whole.clone(),
    };
    sets.iter()
        .map(|sites| (sites::describe(sites), base.with_sites(sites)))
        .collect()
}

fn of(whole: &Setup, named: &[usize], seen_ms: Option<u64>, has_lost_service: bool) -> Vec<(String, Setup)> {
    let (timeline, rest_ms) = (whole.timeline(), whole.stretched_ms(REST_MS));
    let is_shorter =
        |less: &Timeline| 10 * less.time_limit.as_millis() <= 9 * timeline.time_limit.as_millis();
    let mut candidates = Vec::new();
    let quiet = Quiet {
        head_ms: rest_ms,
        gap_ms: rest_ms,
        tail_ms: rest_ms,
    };
    // The summary of a loss of service begins at its likely cause, and that of any other anomaly ends there.
    let mut likely = named.to_vec();
    if !has_lost_service {
        likely.reverse();
    }
    for place in likely.iter().filter(|_| named.len() > 1) {
        let alone = timeline
            .only(&[*place])
            .closed_up(quiet)
            .with_duration(0, whole.stretched_ms(FAULT_MS));
        candidates.push((
            format!("only fault {place}, which the summary names"),
            whole.with_timeline(alone),
        ));
    }
    if !named.is_empty() {
        let alone = timeline.only(named).closed_up(quiet);
        let numbers = Vec::from_iter(named.iter().map(usize::to_string)).join(", ");
        let what = format!("the faults that the summary names (number {numbers})");
        let setup = whole.with_timeline(alone.clone());
        candidates.extend(is_shorter(&alone).then(|| (what.clone(), setup.clone())));
        if named.len() < timeline.schedule.events.len() {
            candidates.push((
                format!("{what}, repeated {REPETITIONS} times"),
                setup.repeated(REPETITIONS),
            ));
        }
    }
    let prefix = seen_ms.map(|ms| timeline.cut_off((ms + rest_ms).next_multiple_of(100)));
    if let Some(prefix) = prefix.filter(is_shorter) {
        let what = format!("the first {}, up to the anomaly", prefix.time_limit);
        candidates.push((what, whole.with_timeline(prefix)));
    }
    candidates
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::options::Options;
    use splitbrain_runner::config::registry::Registry;

    #[test]
    fn the_named_fault_is_tried_alone_and_repeated_before_the_start_of_the_run() {
        let command = "splitbrain run --nemesis partition,kill --time-limit 60s --seed 9";
        let test = configure(Options::from_command(command).unwrap(), &Registry::default()).unwrap();
        let (whole, fault) = (
            Setup::new(&test, test.faults.schedule.clone()),
            &test.faults.schedule.events[2],
        );
        let candidates = of(&whole, &[2], Some(fault.stop_ms), false);
        let [once, repeated, prefix] = [0, 1, 2].map(|at| &candidates[at].1);
        assert_eq!([once, repeated].map(|it| it.schedule().events.len()), [1, 4]);
        assert_eq!(
            (
                once.schedule().events[0].variant,
                once.schedule().events[0].duration()
            ),
            (fault.variant, fault.duration())
        );
        assert!(prefix.time_limit().as_millis() <= fault.stop_ms + 1_100);
        assert!(of(&whole, &[], None, false).is_empty());
        let several = of(&whole, &[1, 2], None, false);
        let variants =
            |at: usize| Vec::from_iter(several[at].1.schedule().events.iter().map(|it| it.variant));
        assert_eq!(
            [variants(0), variants(1)],
            [[fault.variant], [test.faults.schedule.events[1].variant]]
        );
    }
}
