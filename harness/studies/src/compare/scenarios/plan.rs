//! The runs of a scenario for one system, or the reasons why it cannot have them.

use std::path::Path;
use std::time::Duration;

use splitbrain_checker::consistency::Consistency;
use splitbrain_nemesis::node::Node;
use splitbrain_runner::config::registry::Registry;
use splitbrain_systems::{Asked, Clocks, OfferedMode};

use super::definition::{Scenario, Script};
use crate::catalog;
use crate::compare::contestants::Entrant;
use crate::compare::plan::PlannedRun;
use crate::config::{self, CostScope};
use crate::failure::Result;
use crate::options::Options;
use crate::schedule_file;
use crate::store::RunDirectory;
use crate::time_scale::{Failover, TimeScale};
use crate::units::{Concurrency, Span};
use crate::workload::Weights;

/// Requests per second for each read mode, and their bounds in total. A system's own limit applies too.
const RATE_PER_MODE: f64 = 100.0;
const RATE_MIN: f64 = 200.0;
const RATE_MAX: f64 = 400.0;
const MIX: Weights = Weights {
    read: 4,
    write: 1,
    cas: 0,
};
/// A request to a faulty node blocks its client. With so many, some are still free when a new leader takes over.
const CLIENTS_MIN: usize = 48;
/// Fewer clients send more requests each, so that one of them visits several nodes during a fault.
const MOVING_CLIENTS_PER_NODE: usize = 2;
const MOVE_EVERY: Span = Span::millis(50);
/// Clients can move only if there are two nodes of their kind.
const OBSERVERS: u16 = 2;
/// The bounds of the number of writes that end a fault.
const ACKS_MIN: f64 = 5.0;
const ACKS_MAX: f64 = 50.0;
/// How often a scenario deposes the leader, unless each failover is slow. A slow one leaves more time for a stale read anyway.
const FAILOVERS: usize = 3;
const SLOW_FAILOVER: Duration = Duration::from_secs(5);
const WITHIN_MIN: Duration = Duration::from_secs(10);
const GAP_MIN: Duration = Duration::from_millis(500);
/// The long partition lasts this many failover times, so that its last third is a steady state.
const PARTITION_FAILOVERS: u32 = 3;
const PARTITION_MIN: Duration = Duration::from_secs(6);
/// One run measures its read modes in turn, so several runs finish sooner.
const COST_MODES_MAX: usize = 3;
/// About how long the cost of one read mode is measured.
const COST_TIME: Duration = Duration::from_secs(2);
/// The load before the cost of reads is measured.
const WARM_UP: Span = Span::seconds(1);

/// A system, with what its runs under random faults have shown.
pub(in crate::compare) struct Subject<'a> {
    pub(in crate::compare) entrant: &'a Entrant,
    /// The read modes that those runs compared.
    pub(in crate::compare) modes: Vec<OfferedMode>,
    /// The one with the smallest cluster, whose size, options and seed the scenarios use.
    pub(in crate::compare) base: &'a PlannedRun,
    /// Its longest measured failover time.
    pub(in crate::compare) failover: Option<Duration>,
    /// How long its cluster took from the start to the first response.
    pub(in crate::compare) start_up: Duration,
}

/// Read modes that are tested in one run.
pub(super) type Group = Vec<OfferedMode>;

impl Subject<'_> {
    /// Divides the read modes into the runs of a scenario.
    pub(super) fn groups(&self, scenario: Scenario) -> Vec<Group> {
        let mut groups: Vec<Group> = Vec::new();
        for mode in &self.modes {
            let fits = |group: &&mut Group| match scenario {
                // The reads of another mode may go through the log, and the leader would not be idle.
                Scenario::IdleLeader => false,
                Scenario::ReadCost if group.len() == COST_MODES_MAX => false,
                Scenario::StalledClock
                    if self.breaks_assumption(scenario, &group[0])
                        != self.breaks_assumption(scenario, mode) =>
                {
                    false
                }
                Scenario::PausedLeader if is_linearizable(&group[0]) != is_linearizable(mode) => false,
                _ => group[0].asked == mode.asked,
            };
            match groups.iter_mut().find(fits) {
                Some(group) => group.push(mode.clone()),
                None => groups.push(vec![mode.clone()]),
            }
        }
        groups
    }

    /// Why a failover cannot be required of the system, if that is so.
    fn without_failover(&self, scale: &TimeScale) -> Option<&'static str> {
        match scale.failover {
            Failover::Never if !self.entrant.system.properties().has_leader => Some("it reports no leader"),
            Failover::Never => Some("no other node can take over from its leader"),
            Failover::Unstated if self.failover.is_none() => Some(
                "no failover happened outside the scenarios; if it has one, set `failover = true` in its file",
            ),
            Failover::Unstated | Failover::Expected => None,
        }
    }

    /// Why the system cannot run the scenario with these read modes, if that is so.
    ///
    /// # Errors
    /// If its file states an invalid time.
    pub(super) fn unsupported_reason(
        &self,
        scenario: Scenario,
        group: &Group,
    ) -> Result<Option<&'static str>> {
        let (test, properties) = (&self.base.test, self.entrant.system.properties());
        let on_observers = group[0].asked == Asked::Observers;
        Ok(
            if scenario == Scenario::ReadCost && !(on_observers && properties.driver.has_isolation_levels()) {
                None
            } else if test.load.mix.writers.is_some() {
                Some("it needs writers at every node; omit --writers if the system allows that")
            } else if test.layout().voters < 2 && !on_observers {
                Some("it has a single node")
            } else if on_observers && properties.driver.has_isolation_levels() {
                Some("its standbys accept no writes")
            } else if !scenario.needs_failover() {
                None
            } else if on_observers {
                Some("these clients do not use the leader")
            } else if scenario == Scenario::StalledClock
                && properties.clocks != Clocks::Orders
                && !config::uses_virtual_clocks(&self.entrant.system)
            {
                Some("Splitbrain cannot stall its monotonic clock")
            } else {
                self.without_failover(&TimeScale::of(test)?)
            },
        )
    }

    /// Writes the schedule of a scenario into `directory`, and returns the run of these read modes.
    ///
    /// # Errors
    /// If the schedule cannot be written, or the run is invalid.
    pub(super) fn run(
        &self,
        scenario: Scenario,
        group: &Group,
        directory: &Path,
        has_fuse: bool,
        registry: &Registry,
    ) -> Result<PlannedRun> {
        let (system, test) = (self.entrant.system.clone(), &self.base.test);
        let (voters, on_observers) = (test.layout().voters, group[0].asked == Asked::Observers);
        let properties = system.properties();
        let rate_max = if scenario.is_measurement() {
            RATE_MIN
        } else {
            RATE_MAX
        };
        let rate = (RATE_PER_MODE * group.len() as f64).clamp(RATE_MIN, rate_max);
        let rate = rate
            .min(properties.rate_max)
            .min(test.load.rate.unwrap_or(f64::MAX));
        let schedule = scenario.schedule(&self.script(on_observers, rate)?);
        let name = format!(
            "{}-{}-{}",
            self.entrant.file_name(),
            scenario.name(),
            plain(&group[0].name)
        );
        let file = directory.join(format!("{name}.toml"));
        if !schedule.events.is_empty() {
            RunDirectory::write(
                &file,
                schedule_file::to_toml(&schedule, &[], test.first_node()).as_bytes(),
            )?;
        }

        let moves = scenario == Scenario::LaggingNode;
        let is_cost = scenario == Scenario::ReadCost;
        let pairs = group.len() * if on_observers { OBSERVERS.into() } else { voters };
        let clients = match scenario {
            Scenario::LaggingNode => MOVING_CLIENTS_PER_NODE * pairs,
            Scenario::ReadCost => pairs,
            _ => CLIENTS_MIN.next_multiple_of(pairs),
        };
        let scope = match has_fuse && properties.needs_real_disks.is_none() {
            true => CostScope::All,
            false => CostScope::Network,
        };
        let options = Options {
            system: Some(catalog::reference(&system)),
            mutant: (self.entrant.mutant).map(|mutant| format!("{}/{}", system.name(), mutant.name)),
            option: test
                .settings
                .iter()
                .map(|(name, value)| format!("{name}={value}"))
                .collect(),
            nodes: Some(voters as u16),
            observers: on_observers.then_some(OBSERVERS),
            read_mode: group.iter().map(|mode| mode.name.to_owned()).collect(),
            // The claim does not apply, but the history still shows what these reads return.
            consistency: self
                .breaks_assumption(scenario, &group[0])
                .then(|| "legal".to_owned()),
            workload: Some(test.load.workload.clone()),
            concurrency: Some(Concurrency::Threads(clients)),
            rate: Some(rate),
            mix: Some(MIX),
            readers: test.load.mix.writers.is_none().then_some(0),
            writers: test.load.mix.writers,
            keys: Some(1),
            move_every: moves.then_some(MOVE_EVERY),
            op_timeout: Some(test.load.op_timeout),
            failover_time: test.options.failover_time,
            latency: test.options.latency,
            read_cost: is_cost.then_some(scope),
            // A new key would reset the staleness.
            ops_per_key: (scenario == Scenario::LongPartition).then_some(u32::MAX.into()),
            schedule: (!is_cost).then_some(file),
            time_limit: Some(if is_cost {
                WARM_UP
            } else {
                Span::millis(schedule.end_ms())
            }),
            seed: Some(test.seed),
            build: test.options.build.clone(),
            name: Some(name),
            store: Some(test.store.clone()),
            writes_avoid_faults: Some(true),
            // Acceleration would shrink the delay to the noise of the host.
            speed: (!is_cost).then_some(test.speed),
            ..Options::default()
        };

        Ok(PlannedRun {
            test: config::configure(options, registry)?,
            ..self.base.clone()
        })
    }

    /// About how long the load of a run lasts.
    pub(super) fn load_time(&self, scenario: Scenario, group: &Group) -> Result<Duration> {
        if scenario == Scenario::ReadCost {
            return Ok(WARM_UP.0 + COST_TIME * group.len() as u32);
        }
        let script = self.script(group[0].asked == Asked::Observers, RATE_MIN)?;
        let schedule = scenario.schedule(&script);
        let waits = schedule.events.iter().filter(|it| it.until.is_some()).count() as u64;
        Ok(Duration::from_millis(schedule.end_ms() + waits * script.gap_ms))
    }

    fn script(&self, on_observers: bool, rate: f64) -> Result<Script> {
        let (test, scale) = (&self.base.test, TimeScale::of(&self.base.test)?);
        let (voters, properties) = (test.layout().voters, self.entrant.system.properties());
        let named = |number: usize| Node(number as u16).name(test.first_node());
        let has_failover = !on_observers && self.without_failover(&scale).is_none();
        let failover = self.failover.max(scale.failover_time);
        let within = match failover {
            Some(time) => WITHIN_MIN.max(3 * time),
            None if has_failover => scale.failover_wait(),
            None => WITHIN_MIN,
        };
        // A client that is blocked at a paused node must time out, and send a read that follows the new writes.
        let writes = rate * f64::from(MIX.write) / f64::from(MIX.read + MIX.write);
        Ok(Script {
            replica: if on_observers {
                named(voters + 1)
            } else if properties.has_leader && test.cluster.nodes.len() == voters {
                "follower".to_owned()
            } else {
                // A follower could be a node without clients, such as a sentinel.
                named(voters)
            },
            has_failover,
            has_leader: properties.has_leader && !on_observers,
            connects_to_leader: properties.driver.connects_to_leader()
                && properties.has_leader
                && !on_observers,
            failovers: if failover > Some(SLOW_FAILOVER) {
                1
            } else {
                FAILOVERS
            },
            acks: (writes * test.load.op_timeout.0.as_secs_f64()).clamp(ACKS_MIN, ACKS_MAX) as u64,
            within_ms: Span(within).as_millis(),
            gap_ms: Span(GAP_MIN.max(failover.unwrap_or_default())).as_millis(),
            restart_ms: Span(GAP_MIN.max(2 * self.start_up)).as_millis(),
            partition_ms: Span(PARTITION_MIN.max(PARTITION_FAILOVERS * failover.unwrap_or_default()))
                .as_millis(),
        })
    }

    /// Whether the scenario breaks an assumption of the read mode. A system file rarely states whether its system relies on
    /// clocks, so a stalled one excuses the stale reads of its linearizable modes.
    pub(super) fn breaks_assumption(&self, scenario: Scenario, mode: &OfferedMode) -> bool {
        scenario == Scenario::StalledClock
            && (mode.trusts_clocks || is_linearizable(mode) && !self.entrant.system.is_bundled())
    }
}

/// Such a read waits for other nodes, and may delay the weaker ones behind it until the leader has stepped down.
fn is_linearizable(mode: &OfferedMode) -> bool {
    mode.claim == Consistency::Linearizable.name()
}

/// A read mode's name as a part of a file name.
fn plain(name: &str) -> String {
    name.replace(|c: char| !c.is_ascii_alphanumeric(), "-")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::ComparisonOptions;

    #[test]
    fn no_scenario_has_more_writers_than_were_requested() {
        let options = ComparisonOptions {
            named: vec!["raft".to_owned()],
            writers: Some(1),
            ..ComparisonOptions::default()
        };
        let plan = options.plan(&Registry::default()).unwrap();
        let subject = Subject {
            entrant: &plan.entrants[0],
            modes: plan.entrants[0].modes_in(0),
            base: &plan.runs[0],
            failover: None,
            start_up: Duration::ZERO,
        };
        let group = vec![<OfferedMode as Clone>::clone(&subject.modes[0])];
        for scenario in Scenario::ALL {
            let reason = subject.unsupported_reason(scenario, &group).unwrap();
            assert_eq!(reason.is_none(), scenario == Scenario::ReadCost);
        }
        let run = subject.run(
            Scenario::ReadCost,
            &group,
            Path::new("unused"),
            false,
            &Registry::default(),
        );
        assert_eq!(run.unwrap().test.load.mix.writers, Some(1));
    }
}
