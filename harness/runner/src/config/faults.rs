//! The faults of a run: read from a schedule file, or generated from the seed for the system's time scale.

use std::collections::BTreeMap;

use splitbrain_nemesis::host_feature::HostFeature;
use splitbrain_nemesis::schedule::{FaultKind, FaultSpec, Intervals, Mixture, Schedule, UpgradeVariant};
use splitbrain_systems::TestedSystem;

use super::actions::name_actions;
use super::defaults::TIME_LIMIT_DEFAULT;
use super::fault_names::ChosenFaults;
use super::groups::{Traffic, assign_variants, is_assigned};
use super::node_names::NodeNames;
use super::options::Options;
use super::plan::Plan;
use super::schedule_file;
use super::time_scale::{self, Failover, TimeScale, stretched_ms};
use crate::failure::Result;
use crate::failure::contradiction;
use crate::units::{Span, Timing};
use crate::workload::mix_seed;

/// The shortest run, before stretching, in which partitions, kills and pauses each get their turn.
pub(crate) const UNSTRETCHED_MIN_MS: u64 = 10_000;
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

/// The fault types, and the schedule if it comes from a file. A generated one is added by [`complete`].
pub(super) fn faults(
    options: &Options,
    system: &TestedSystem,
    plan: &Plan,
) -> Result<(ChosenFaults, Schedule)> {
    let (control, time_limit) = (plan.options.control, plan.load.time_limit);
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
        let nodes = (plan.cluster.nodes.len(), plan.first_node());
        let schedule = schedule_file::read_with_names(
            path,
            &NodeNames::of(plan)?,
            nodes,
            time_limit,
            plan.seed,
            &plan.registry().fault_kinds(),
        )?;
        let chosen = ChosenFaults {
            kinds: schedule.kinds(),
            ..ChosenFaults::default()
        };
        return Ok((chosen, schedule));
    }
    super::actions::reject_bare_actions(&options.nemesis, system, plan.registry())?;
    let chosen = plan.registry().faults(&options.nemesis)?;
    if chosen.kinds.is_empty() && says_how {
        return Err(contradiction(
            "--timing and the --fault-* options require faults; add --nemesis",
        ));
    }
    Ok((chosen, Schedule::default()))
}

/// Generates the schedule, unless a file or a control has given it, and adds its waits.
pub(super) fn complete(plan: &mut Plan) -> Result<()> {
    let scale = TimeScale::of(plan)?;
    if plan.options.schedule.is_some() || plan.options.control.is_some() {
        let (system, mut schedule) = (plan.system()?, plan.faults.schedule.clone());
        check_triggers(plan, system)?;
        name_actions(&mut schedule, system)?;
        plan.draft().faults.schedule = super::waits::added(schedule, plan, &scale);
        return Ok(());
    }
    let generated = generate(plan, &scale, None)?;
    let may_adapt = scale.adapts() && generated.schedule.failover_wait_ms.is_some();
    let is_derived = plan.options.time_limit.is_none()
        && (plan.faults.is_paced || may_adapt || generated.time_limit != TIME_LIMIT_DEFAULT);
    let parts = plan.draft();
    (parts.faults.schedule, parts.load.time_limit) = (generated.schedule, generated.time_limit);
    parts.load.has_derived_time_limit = is_derived;
    Ok(())
}

/// Rejects triggers that can never fire in this system.
fn check_triggers(plan: &Plan, system: &TestedSystem) -> Result<()> {
    let (name, properties, schedule, groups) = (
        system.name(),
        system.properties(),
        &plan.faults.schedule,
        plan.fault_groups()?,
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

/// The schedule that the seed of a stored plan generates now. An earlier version may have generated another.
///
/// # Errors
/// [`Failure::Usage`](crate::failure::Failure::Usage) if the options allow no schedule.
pub fn drawn(plan: &Plan) -> Result<Schedule> {
    Ok(generate(plan, &TimeScale::of(plan)?, None)?.schedule)
}

/// How far the default time limit grows so that every requested fault occurs.
const DERIVED_MAX_MS: u64 = 600_000;

/// A generated schedule.
#[derive(Clone, Debug)]
pub(crate) struct Generated {
    /// The faults.
    pub schedule: Schedule,
    /// How long the load lasts.
    pub time_limit: Span,
}

/// Generates the faults of `plan` for a system of this time scale, and for the `traffic` between its groups if that is known.
pub(crate) fn generate(plan: &Plan, scale: &TimeScale, traffic: Option<&Traffic>) -> Result<Generated> {
    let Generated { schedule, time_limit } = match plan.faults.is_paced {
        true => super::sequence::generate(plan, scale, traffic)?,
        false => with_fixed_times(plan, scale)?,
    };
    Ok(Generated {
        schedule: super::waits::added(schedule, plan, scale),
        time_limit,
    })
}

/// Fixed times are stretched only as far as a time limit allows. Without one, the load lasts as long as they need.
fn with_fixed_times(plan: &Plan, scale: &TimeScale) -> Result<Generated> {
    let time_limit = plan.options.time_limit;
    let factor = match (plan.options.fault_time, time_limit) {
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
    let added_ms = long_fault_ms(plan, scale, limit_ms)?;
    let mut intervals = Intervals::for_time_limit(limit_ms);
    if let Some(range) = plan.options.fault_time {
        intervals.fault_ms = range.millis();
    }
    if let Some((low_ms, high_ms)) = plan.options.fault_gap.map(|range| range.millis()) {
        intervals.gap_ms = (unstretched(low_ms), unstretched(high_ms));
    }
    let mixture = Mixture {
        overlap: plan.options.fault_overlap.map(usize::from),
        weights: (plan.options.fault_weights.as_ref()).map_or_else(
            || Ok(BTreeMap::new()),
            |it| it.resolve(&plan.registry().fault_kinds()),
        )?,
        variants: (plan.faults.variants.iter().copied())
            .filter(|it| !is_assigned(plan, it.kind()))
            .collect(),
    };
    // A sole node has links to its clients.
    let has_links = |it: &FaultSpec| it.scope().is_some() && it.kind().strikes_the_network();
    let nodes =
        targets(plan.system()?, plan).max(1 + usize::from(plan.faults.variants.iter().any(has_links)));
    let seed = mix_seed(plan.seed, "nemesis");
    let within = |limit_ms: u64| {
        Schedule::generate_mixed(
            seed,
            &plan.faults.kinds,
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
    let upgrades = if plan.faults.variants.contains(&round_trip) {
        2 * nodes
    } else {
        0
    };
    let is_complete = |schedule: &Schedule| {
        let round_trips = schedule.events.iter().filter(|it| it.variant == round_trip);
        schedule.kinds() == plan.faults.kinds && round_trips.count() >= upgrades
    };
    while time_limit.is_none() && limit_ms < DERIVED_MAX_MS && !is_complete(&schedule) {
        limit_ms += limit_ms / 4;
        schedule = within(limit_ms)?;
    }
    name_actions(&mut schedule, plan.system()?)?;
    if plan.options.timing.unwrap_or_default() == Timing::Targeted {
        schedule.target(seed, nodes);
    }
    assign_variants(plan, &mut schedule)?;
    lengthen_one(&mut schedule, added_ms);
    time_scale::stretch(&mut schedule, factor);
    if plan.options.fault_time.is_none() && scale.awaits_failover(&schedule) {
        schedule.failover_wait_ms = Some(scale.failover_wait_ms(time_limit));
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
fn long_fault_ms(plan: &Plan, scale: &TimeScale, limit_ms: u64) -> Result<u64> {
    let is_unknown = scale.failover == Failover::Never
        && scale.failover_time.is_none()
        && plan.options.fault_time.is_none();
    let is_server = !plan.system()?.is_bundled() && plan.maelstrom().is_none();
    let has_kind = LONG_FAULT_KINDS
        .iter()
        .any(|kind| plan.faults.kinds.contains(kind));
    Ok(
        match is_unknown && is_server && has_kind && limit_ms >= LONG_FAULT_RUN_MIN_MS {
            true => LONG_FAULT_MAX_MS.min(limit_ms / 5 * 2),
            false => 0,
        },
    )
}

/// Whether the schedule that is generated for `plan` has a long fault, and so differs from that of other systems.
///
/// # Errors
/// As [`TimeScale::of`].
pub fn has_long_fault(plan: &Plan) -> Result<bool> {
    Ok(plan.options.schedule.is_none()
        && long_fault_ms(plan, &TimeScale::of(plan)?, plan.load.time_limit.as_millis())? > 0)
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
pub(super) fn targets(system: &TestedSystem, plan: &Plan) -> usize {
    match system.properties().driver.has_isolation_levels() {
        true => plan.cluster.nodes.len(),
        false => plan.cluster.nodes.len() - plan.requested_observers(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::config::registry::Registry;
    use std::time::Duration;

    fn plan(options: &str) -> Plan {
        let line = format!("splitbrain run --nemesis partition,kill,pause --timing scheduled {options}");
        configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap()
    }

    #[test]
    fn a_slow_system_gets_faults_that_outlast_its_failover() {
        for seed in 0..50 {
            let plan = plan(&format!("--failover-time 10s --seed {seed}"));
            let faults = &plan.faults.schedule.events;
            assert!(faults[0].removes_leader() && faults[0].duration() > Duration::from_secs(20));
            assert_eq!(
                plan.faults.schedule.kinds(),
                [FaultKind::Partition, FaultKind::Kill, FaultKind::Pause]
            );
            assert!(
                faults
                    .iter()
                    .all(|fault| fault.stop_ms < plan.load.time_limit.as_millis())
            );
            assert!(plan.load.time_limit <= Span::seconds(125) && !plan.command.contains("--time-limit"));
            assert_eq!(drawn(&plan).unwrap(), plan.faults.schedule);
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
                let plan = plan(&format!("{options} --seed {seed}"));
                let longest = plan
                    .faults
                    .schedule
                    .events
                    .iter()
                    .map(splitbrain_nemesis::schedule::ScheduledFault::duration)
                    .max()
                    .unwrap();
                assert!(seconds.contains(&longest.as_secs()), "{options}: {longest:?}");
                assert!(plan.faults.schedule.end_ms() < plan.load.time_limit.as_millis());
                assert_eq!(plan.faults.schedule.validate(plan.cluster.nodes.len()), Ok(()));
                assert_eq!(drawn(&plan).unwrap(), plan.faults.schedule);
            }
        }
    }

    #[test]
    fn the_default_time_limit_allows_a_round_trip() {
        let plan = plan(
            "--system etcd --nodes 5 --nemesis upgrade:round-trip --upgrade-to binary=/bin/sh --failover-time 3s",
        );
        let last = plan.faults.schedule.events.last().unwrap();
        let upgrades = plan
            .faults
            .schedule
            .events
            .iter()
            .filter(|it| it.variant.kind() == FaultKind::Upgrade);
        assert!(upgrades.count() >= 10 && last.stop_ms < plan.load.time_limit.as_millis());
    }

    #[test]
    fn explicit_options_keep_their_meaning() {
        let limited = plan("--failover-time 10s --time-limit 40s --seed 1");
        assert_eq!(limited.load.time_limit, Span::seconds(40));
        assert!(
            limited
                .faults
                .schedule
                .events
                .iter()
                .all(|fault| fault.stop_ms < 40_000)
        );
        assert_eq!(limited.faults.schedule.failover_wait_ms, Some(20_000));
        let timed = plan("--failover-time 10s --fault-time 1s --seed 1");
        assert_eq!(
            timed.faults.schedule,
            plan("--fault-time 1s --seed 1").faults.schedule
        );
        assert_eq!(timed.faults.schedule.failover_wait_ms, None);
    }

    #[test]
    fn a_two_day_schedule_is_valid() {
        let line =
            "splitbrain run --nemesis partition,kill,pause --time-limit 48h --timing targeted --seed 1";
        let plan = configure(Options::from_command(line).unwrap(), &Registry::default()).unwrap();
        assert!(plan.faults.schedule.events.len() > 50_000);
        assert_eq!(plan.faults.schedule.validate(5), Ok(()));
    }
}
