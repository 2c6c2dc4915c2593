//! The default schedule of a run.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::{Intervals, Schedule, Sequence};

use super::actions::name_actions;
use super::defaults::TIME_LIMIT_DEFAULT;
use super::faults::{Generated, LONG_FAULT_MAX_MS, TAIL_MS, targets};
use super::groups::Traffic;
use super::plan::Plan;
use super::time_scale::{Failover, LONG_FAULT, TimeScale};
use crate::failure::{Result, contradiction};
use crate::units::{Span, Timing};
use crate::workload::mix_seed;

/// The long partition and the long pause of a bundled system, whose timeouts are below a second.
const BASE_LONG_FAULTS: [Duration; 2] = [Duration::from_secs(3), Duration::ZERO];
/// The same for a system that fails over. These faults also last until it has.
const FAILOVER_LONG_FAULTS: [Duration; 2] = [Duration::from_secs(8), Duration::from_secs(4)];

/// What a run awaited in vain after a fault, so that it omitted the later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Omission {
    /// The replicas did not converge.
    Diverged,
    /// A node did not serve its clients again.
    Unserved,
}

impl Plan {
    /// Whether a schedule file or an option says when the faults occur.
    pub(crate) fn has_own_timing(&self) -> bool {
        self.options.schedule.is_some()
            || self.options.control.is_some()
            || self.options.timing.unwrap_or_default() != Timing::default()
            || self.options.fault_time.or(self.options.fault_gap).is_some()
            || self.options.fault_weights.is_some()
            || self.options.fault_overlap.is_some()
    }
}

/// The default schedule. Without a `time_limit`, the load lasts until every type has occurred.
pub(super) fn generate(plan: &Plan, scale: &TimeScale, traffic: Option<&Traffic>) -> Result<Generated> {
    let time_limit = plan.options.time_limit;
    let limit_ms = time_limit.unwrap_or(TIME_LIMIT_DEFAULT).as_millis();
    let end_ms = limit_ms.saturating_sub(Intervals::for_time_limit(limit_ms).tail_ms);
    let schedule = schedule(plan, scale, (time_limit, end_ms), traffic)?;
    let needed = Span::seconds((schedule.end_ms() + TAIL_MS / 2).div_ceil(1_000));
    Ok(Generated {
        schedule,
        time_limit: time_limit.unwrap_or(needed.max(TIME_LIMIT_DEFAULT)),
    })
}

/// Its first pass, and the further episodes that end by `end_ms`.
pub(super) fn schedule(
    plan: &Plan,
    scale: &TimeScale,
    (time_limit, end_ms): (Option<Span>, u64),
    traffic: Option<&Traffic>,
) -> Result<Schedule> {
    let system = plan.system()?;
    let [partition_ms, pause_ms] = long_faults(scale, time_limit).map(|time| Span(time).as_millis());
    let count = targets(system, plan);
    let (groups, links) = plan.covered_groups(traffic)?;
    let sequence = Sequence {
        groups,
        links,
        kinds: plan.faults.kinds.clone(),
        variants: plan.faults.variants.clone(),
        count,
        nodes: lasting_nodes(plan, count),
        has_leader: system.properties().has_leader,
        actions: system.properties().actions.len(),
        partition_ms,
        pause_ms,
        limit_ms: time_limit.map(Span::as_millis),
    };
    let mut schedule: Schedule =
        (sequence.generate(mix_seed(plan.seed, "nemesis"), end_ms)).map_err(contradiction)?;
    name_actions(&mut schedule, system)?;
    // A replay of the stored schedule must see a failover too.
    if scale.awaits_failover(&schedule) {
        schedule.failover_wait_ms = Some(scale.failover_wait_ms(time_limit));
    }
    Ok(schedule)
}

/// The durations of the first partition and the first pause. A `time_limit` bounds their shares of the load.
fn long_faults(scale: &TimeScale, time_limit: Option<Span>) -> [Duration; 2] {
    let share = |tenths: u32| time_limit.map(|limit| limit.0 / 10 * tenths);
    let at_most = |time: Duration, tenths| share(tenths).map_or(time, |share| share.min(time));
    let [partition, pause] = match scale.failover {
        _ if scale.is_base => BASE_LONG_FAULTS,
        Failover::Never => {
            let partition = share(4).map_or(LONG_FAULT, |share| {
                share.min(Duration::from_millis(LONG_FAULT_MAX_MS))
            });
            return [partition, at_most(LONG_FAULT, 2)];
        }
        Failover::Unstated | Failover::Expected => FAILOVER_LONG_FAULTS,
    };
    [at_most(partition, 2), at_most(pause, 1)]
}

/// The nodes among the first `count` that cannot complete, and so can be named in advance.
fn lasting_nodes(plan: &Plan, count: usize) -> Vec<Node> {
    let mut processes = plan.spec().processes.iter();
    let lasting = match processes.any(|process| process.may_exit || process.oneshot) {
        true if plan.is_driverless() => 0,
        true => plan.layout().voters,
        // Observers are numbered before the groups.
        false if plan.requested_observers() > 0 => plan.layout().voters,
        false => count,
    };
    Node::range(u16::try_from(lasting).unwrap_or(u16::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::options::Options;
    use crate::config::registry::Registry;
    use crate::config::{configure, drawn};

    fn plan(options: &str) -> Plan {
        configure(
            Options::from_command(&format!("splitbrain run {options}")).unwrap(),
            &Registry::default(),
        )
        .unwrap()
    }

    #[test]
    fn the_default_time_limit_grows_until_every_type_occurs() {
        for options in [
            "--nodes 1 --nemesis kill,pause,power",
            "--system postgresql --nemesis kill,pause,power,terminate,crash-loop,torn-write,slow-disk",
            "--nemesis kill,pause,power,partition,terminate,loss,delay --fault-overlap 1",
        ] {
            for seed in 0..20 {
                let plan = plan(&format!("{options} --seed {seed}"));
                assert_eq!(
                    plan.faults.schedule.kinds(),
                    plan.faults.kinds,
                    "{options} --seed {seed}"
                );
                assert!(plan.faults.schedule.end_ms() < plan.load.time_limit.as_millis());
                assert_eq!(drawn(&plan).unwrap(), plan.faults.schedule);
            }
        }
    }

    #[test]
    fn options_that_set_times_keep_their_meaning() {
        for (options, is_paced) in [
            ("", true),
            ("--time-limit 5m", true),
            ("--time-limit 5s", true),
            ("--timing scheduled", false),
            ("--fault-time 1s", false),
            ("--fault-gap 1s", false),
        ] {
            assert_eq!(
                plan(&format!("--nemesis kill {options}")).faults.is_paced,
                is_paced,
                "{options}"
            );
        }
    }

    #[test]
    fn a_long_run_without_failovers_outlasts_a_replication_timeout() {
        let plan = plan("--system postgresql --observers 2 --nemesis partition,pause --time-limit 3m");
        assert_eq!(plan.faults.schedule.events[0].duration(), Duration::from_secs(65));
        assert!(plan.faults.is_paced && plan.faults.schedule.end_ms() < 180_000);
    }
}
