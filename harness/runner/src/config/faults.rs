//! The faults of a run: read from a schedule file, or generated from the seed for the system's time scale.

use std::collections::BTreeMap;
use std::time::Duration;

use splitbrain_nemesis::host_feature::HostFeature;
use splitbrain_nemesis::schedule::{FaultKind, FaultSpec, Intervals, Mixture, Schedule, UpgradeVariant};
use splitbrain_systems::System;

use super::actions::name_actions;
use super::catalog::{self, ChosenFaults};
use super::defaults::TIME_LIMIT_DEFAULT;
use super::groups::{assign_variants, is_assigned};
use super::node_names::NodeNames;
use super::options::TestOptions;
use super::schedule_file;
use super::test_file::Test;
use super::time_scale::{self, Failover, TimeScale, stretched_ms};
use crate::failure::Result;
use crate::failure::contradiction;
use crate::units::{Span, Timing};
use crate::workload::mix_seed;

/// The shortest run, before stretching, in which partitions, kills and pauses each get their turn.
const UNSTRETCHED_MIN_MS: u64 = 10_000;
/// How long a stretched run goes on after its last fault. The wait for recovery comes on top.
pub(super) const TAIL_MS: u64 = 4_000;
/// Without failovers, a run of at least this duration has one long fault, which takes two fifths of it.
const LONG_FAULT_RUN_MIN_MS: u64 = 20_000;
/// The most that this adds to the fault: more than the replication timeouts of PostgreSQL, MySQL and Valkey, which are 60 s.
pub(super) const LONG_FAULT_MAX_MS: u64 = 65_000;
/// The types of fault that may be the long one, by preference. A silent peer is what a timeout detects.
const LONG_FAULT_KINDS: [FaultKind; 4] = [
    FaultKind::Partition,
    FaultKind::Pause,
    FaultKind::Cut,
    FaultKind::Kill,
];
/// The least time for which a fault is held for a failover, however short the run.
const FAILOVER_WAIT_MIN: Duration = Duration::from_secs(3);

/// The fault types, and the schedule if it comes from a file. A generated one is added by [`complete`].
pub(super) fn faults(
    options: &TestOptions,
    system: &dyn System,
    test: &Test,
) -> Result<(ChosenFaults, Schedule)> {
    let (control, time_limit) = (test.control, test.time_limit);
    let says_how = options.fault_time.is_some()
        || options.fault_gap.is_some()
        || options.timing.is_some()
        || options.fault_overlap.is_some()
        || options.fault_weights.is_some();
    if let Some(control) = control {
        let schedule = control.schedule();
        if !options.nemesis.is_empty()
            || options.schedule.is_some()
            || says_how
            || time_limit.as_millis() < schedule.end_ms()
        {
            return Err(contradiction(
                "--control defines the faults and their times; omit --nemesis, --schedule, --time-limit and all --fault-* options",
            ));
        }
        let chosen = ChosenFaults {
            kinds: schedule.kinds(),
            ..ChosenFaults::default()
        };
        return Ok((chosen, schedule));
    }
    if let Some(path) = &options.schedule {
        if !options.nemesis.is_empty() || says_how {
            return Err(contradiction(
                "--schedule already defines the faults and their times; omit --nemesis, --timing and all \
                 --fault-* options",
            ));
        }
        let nodes = (test.nodes.len(), test.first_node());
        let schedule =
            schedule_file::read_with_names(path, &NodeNames::of(test)?, nodes, time_limit, test.seed)?;
        let chosen = ChosenFaults {
            kinds: schedule.kinds(),
            ..ChosenFaults::default()
        };
        return Ok((chosen, schedule));
    }
    super::actions::reject_bare_actions(&options.nemesis, system)?;
    let chosen = catalog::faults(&options.nemesis)?;
    if chosen.kinds.is_empty() && says_how {
        return Err(contradiction(
            "--timing and the --fault-* options require faults; add --nemesis",
        ));
    }
    Ok((chosen, Schedule::default()))
}

/// Generates the schedule of a test that has no schedule file. `time_limit` is the one that the user gave.
pub(super) fn complete(test: &mut Test, time_limit: Option<Span>) -> Result<()> {
    let scale = TimeScale::of(test)?;
    if test.schedule_file.is_some() || test.control.is_some() {
        let system = test.system()?;
        check_triggers(test, system)?;
        return name_actions(&mut test.schedule, system);
    }
    let generated = generate(test, &scale, time_limit)?;
    let may_adapt = scale.adapts() && generated.schedule.failover_wait_ms.is_some();
    test.has_derived_time_limit =
        time_limit.is_none() && (test.is_paced || may_adapt || generated.time_limit != TIME_LIMIT_DEFAULT);
    (test.schedule, test.time_limit) = (generated.schedule, generated.time_limit);
    Ok(())
}

/// Rejects triggers that can never fire in this system.
fn check_triggers(test: &Test, system: &dyn System) -> Result<()> {
    let (name, properties, schedule, groups) = (
        system.name(),
        system.properties(),
        &test.schedule,
        test.fault_groups()?,
    );
    for fault in &schedule.events {
        for trigger in fault.triggers() {
            let group = fault.variant.target_group(&groups);
            trigger.check_leaders(&groups, group).map_err(|leaderless| {
                let leading = groups.iter().filter(|it| it.has_leader);
                let others = String::from_iter(leading.map(|it| format!(", or in the group {}", it.name)));
                let owner = if groups.len() > 1 { &leaderless.name } else { name };
                contradiction(format!(
                    "the trigger ({trigger}) needs a leader, and {owner} reports none; select nodes by name{others}, or wait for another event"
                ))
            })?;
        }
    }
    match properties
        .needs_real_disks
        .filter(|_| schedule.needs(HostFeature::Disks))
    {
        Some(reason) => Err(contradiction(format!(
            "file triggers are impossible with {name}: {reason}; wait for another event"
        ))),
        None => Ok(()),
    }
}

/// The schedule that the seed of a stored test generates now. An earlier version may have generated another.
///
/// # Errors
/// As [`generate`].
pub fn drawn(test: &Test) -> Result<Schedule> {
    let time_limit = (!test.has_derived_time_limit).then_some(test.time_limit);
    Ok(generate(test, &TimeScale::of(test)?, time_limit)?.schedule)
}

/// How far the default time limit grows so that every requested fault occurs.
const DERIVED_MAX_MS: u64 = 600_000;

/// A generated schedule.
#[derive(Clone, Debug)]
pub struct Generated {
    /// The faults.
    pub schedule: Schedule,
    /// How long the load lasts.
    pub time_limit: Span,
}

/// Generates the faults of `test` for a system of this time scale. Fixed times are stretched only as far as `time_limit` allows;
/// without one the load lasts as long as they need.
///
/// # Errors
/// [`Failure::Usage`](crate::failure::Failure::Usage) if the options allow no schedule.
pub fn generate(test: &Test, scale: &TimeScale, time_limit: Option<Span>) -> Result<Generated> {
    if test.is_paced {
        return super::sequence::generate(test, scale, time_limit);
    }
    let factor = match (test.fault_time, time_limit) {
        (Some(_), _) => 1.0,
        (None, Some(limit)) => {
            (limit.as_millis() as f64 / UNSTRETCHED_MIN_MS as f64).clamp(1.0, scale.stretch())
        }
        (None, None) => scale.stretch(),
    };
    let unstretched = |ms: u64| (ms as f64 / factor) as u64;
    let mut limit_ms = match time_limit {
        Some(limit) => unstretched(limit.as_millis()),
        None => unstretched(TIME_LIMIT_DEFAULT.as_millis()).max(UNSTRETCHED_MIN_MS),
    };
    let added_ms = long_fault_ms(test, scale, limit_ms)?;
    let mut intervals = Intervals::for_time_limit(limit_ms);
    if let Some(range) = test.fault_time {
        intervals.fault_ms = range.millis();
    }
    if let Some((low_ms, high_ms)) = test.fault_gap.map(|range| range.millis()) {
        intervals.gap_ms = (unstretched(low_ms), unstretched(high_ms));
    }
    let mixture = Mixture {
        overlap: test.fault_overlap.map(usize::from),
        weights: (test.fault_weights.as_ref()).map_or_else(BTreeMap::new, |weights| weights.0.clone()),
        variants: (test.fault_variants.iter().copied())
            .filter(|it| !is_assigned(test, it.kind()))
            .collect(),
    };
    // A sole node has links to its clients.
    let has_links = |it: &FaultSpec| it.scope().is_some() && it.kind().strikes_the_network();
    let nodes = targets(test.system()?, test).max(1 + usize::from(test.fault_variants.iter().any(has_links)));
    let seed = mix_seed(test.seed, "nemesis");
    let within = |limit_ms: u64| {
        Schedule::generate_mixed(
            seed,
            &test.nemesis,
            limit_ms - added_ms,
            &intervals,
            nodes,
            &mixture,
        )
        .map_err(contradiction)
    };
    let mut schedule = within(limit_ms)?;
    // A round trip upgrades and downgrades each node.
    let round_trip = FaultSpec::upgrade(UpgradeVariant::RoundTrip);
    let upgrades = if test.fault_variants.contains(&round_trip) {
        2 * nodes
    } else {
        0
    };
    let is_complete = |schedule: &Schedule| {
        let round_trips = schedule.events.iter().filter(|it| it.variant == round_trip);
        schedule.kinds() == test.nemesis && round_trips.count() >= upgrades
    };
    while time_limit.is_none() && limit_ms < DERIVED_MAX_MS && !is_complete(&schedule) {
        limit_ms += limit_ms / 4;
        schedule = within(limit_ms)?;
    }
    name_actions(&mut schedule, test.system()?)?;
    if test.timing == Timing::Targeted {
        schedule.target(seed, nodes);
    }
    assign_variants(test, &mut schedule)?;
    lengthen_one(&mut schedule, added_ms);
    time_scale::stretch(&mut schedule, factor);
    if test.fault_time.is_none() && scale.awaits_failover(&schedule) {
        // Half of a limited run is left to the other faults.
        let limit = time_limit.filter(|_| scale.adapts());
        let most = limit.map_or(Duration::MAX, |limit| FAILOVER_WAIT_MIN.max(limit.0 / 2));
        schedule.failover_wait_ms = Some(Span(scale.failover_wait().min(most)).as_millis());
    }
    let end_ms = schedule.events.iter().map(|fault| fault.stop_ms + TAIL_MS).max();
    let needed_ms = stretched_ms(limit_ms, factor).min(end_ms.unwrap_or(0));
    let derived = Span::seconds(needed_ms.div_ceil(1_000)).max(TIME_LIMIT_DEFAULT);
    Ok(Generated {
        schedule,
        time_limit: time_limit.unwrap_or(derived),
    })
}

/// How much longer one fault lasts in a load of `limit_ms`. Without a failover, nothing shows the time scale of an external system,
/// and the default faults end before most of its timeouts.
fn long_fault_ms(test: &Test, scale: &TimeScale, limit_ms: u64) -> Result<u64> {
    let is_unknown =
        scale.failover == Failover::Never && scale.failover_time.is_none() && test.fault_time.is_none();
    let is_server = !test.system()?.is_bundled() && test.maelstrom().is_none();
    let has_kind = LONG_FAULT_KINDS.iter().any(|kind| test.nemesis.contains(kind));
    Ok(
        match is_unknown && is_server && has_kind && limit_ms >= LONG_FAULT_RUN_MIN_MS {
            true => LONG_FAULT_MAX_MS.min(limit_ms / 5 * 2),
            false => 0,
        },
    )
}

/// Whether the schedule that is generated for `test` has a long fault, and so differs from that of other systems.
///
/// # Errors
/// As [`TimeScale::of`].
pub fn has_long_fault(test: &Test) -> Result<bool> {
    Ok(test.schedule_file.is_none()
        && long_fault_ms(test, &TimeScale::of(test)?, test.time_limit.as_millis())? > 0)
}

/// Lengthens the first fault of the preferred type, with those that are active at its start, and postpones the later ones.
fn lengthen_one(schedule: &mut Schedule, added_ms: u64) {
    let first = |kind: &FaultKind| schedule.events.iter().find(|fault| fault.variant.kind() == *kind);
    let Some(at_ms) = LONG_FAULT_KINDS
        .iter()
        .find_map(first)
        .map(|fault| fault.start_ms)
    else {
        return;
    };
    let times = schedule
        .events
        .iter_mut()
        .flat_map(|fault| [&mut fault.start_ms, &mut fault.stop_ms]);
    times.filter(|ms| **ms > at_ms).for_each(|ms| *ms += added_ms);
}

/// The number of nodes that faults are generated for: only the voters, so that systems with and without observers get the same
/// faults. The standbys of a database count too, because its primary can be partitioned only from them. So do the groups of a system file.
pub(super) fn targets(system: &dyn System, test: &Test) -> usize {
    match system.properties().driver.has_isolation_levels() {
        true => test.nodes.len(),
        false => test.nodes.len() - test.requested_observers(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;

    fn test(options: &str) -> Test {
        let line = format!("splitbrain run --nemesis partition,kill,pause --timing scheduled {options}");
        configure(TestOptions::from_command(&line).unwrap()).unwrap()
    }

    #[test]
    fn a_slow_system_gets_faults_that_outlast_its_failover() {
        for seed in 0..50 {
            let test = test(&format!("--failover-time 10s --seed {seed}"));
            let faults = &test.schedule.events;
            assert!(faults[0].removes_leader() && faults[0].duration() > Duration::from_secs(20));
            assert_eq!(
                test.schedule.kinds(),
                [FaultKind::Partition, FaultKind::Kill, FaultKind::Pause]
            );
            assert!(
                faults
                    .iter()
                    .all(|fault| fault.stop_ms < test.time_limit.as_millis())
            );
            assert!(test.time_limit <= Span::seconds(125) && !test.command.contains("--time-limit"));
            assert_eq!(drawn(&test).unwrap(), test.schedule);
        }
    }

    #[test]
    fn an_external_system_without_failovers_gets_one_long_fault() {
        for (options, seconds) in [
            ("--system postgresql --observers 2", 12..16),
            ("--system postgresql --observers 2 --time-limit 5m", 65..69),
            ("--system postgresql --observers 2 --time-limit 15s", 0..4),
            ("--system postgresql --observers 2 --fault-time 1s-3s", 0..4),
            ("--system etcd", 0..4),
            ("--system gossip", 0..4),
        ] {
            for seed in 0..10 {
                let test = test(&format!("{options} --seed {seed}"));
                let longest = test
                    .schedule
                    .events
                    .iter()
                    .map(splitbrain_nemesis::schedule::ScheduledFault::duration)
                    .max()
                    .unwrap();
                assert!(seconds.contains(&longest.as_secs()), "{options}: {longest:?}");
                assert!(test.schedule.end_ms() < test.time_limit.as_millis());
                assert_eq!(test.schedule.validate(test.nodes.len()), Ok(()));
                assert_eq!(drawn(&test).unwrap(), test.schedule);
            }
        }
    }

    #[test]
    fn the_default_time_limit_allows_a_round_trip() {
        let test = test(
            "--system etcd --nodes 5 --nemesis upgrade:round-trip --upgrade-to binary=/bin/sh --failover-time 3s",
        );
        let last = test.schedule.events.last().unwrap();
        let upgrades = test
            .schedule
            .events
            .iter()
            .filter(|it| it.variant.kind() == FaultKind::Upgrade);
        assert!(upgrades.count() >= 10 && last.stop_ms < test.time_limit.as_millis());
    }

    #[test]
    fn explicit_options_keep_their_meaning() {
        let limited = test("--failover-time 10s --time-limit 40s --seed 1");
        assert_eq!(limited.time_limit, Span::seconds(40));
        assert!(limited.schedule.events.iter().all(|fault| fault.stop_ms < 40_000));
        assert_eq!(limited.schedule.failover_wait_ms, Some(20_000));
        let timed = test("--failover-time 10s --fault-time 1s --seed 1");
        assert_eq!(timed.schedule, test("--fault-time 1s --seed 1").schedule);
        assert_eq!(timed.schedule.failover_wait_ms, None);
    }

    #[test]
    fn a_two_day_schedule_is_valid() {
        let line =
            "splitbrain run --nemesis partition,kill,pause --time-limit 48h --timing targeted --seed 1";
        let test = configure(TestOptions::from_command(line).unwrap()).unwrap();
        assert!(test.schedule.events.len() > 50_000);
        assert_eq!(test.schedule.validate(5), Ok(()));
    }
}
