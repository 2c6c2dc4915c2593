//! The default schedule of a run, and when it applies. `faults/pacing.rs` adapts it to the cluster.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::{Schedule, Sequence};

use super::actions::name_actions;
use super::defaults::TIME_LIMIT_DEFAULT;
use super::faults::{Generated, LONG_FAULT_MAX_MS, TAIL_MS, targets};
use super::test_file::Test;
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

/// Whether a schedule file or an option says when the faults occur.
pub(crate) fn has_own_timing(test: &Test) -> bool {
    test.schedule_file.is_some()
        || test.control.is_some()
        || test.timing != Timing::default()
        || test.fault_time.or(test.fault_gap).is_some()
        || test.fault_weights.is_some()
        || test.fault_overlap.is_some()
}

/// Whether the options of `test` allow the default schedule. A `time_limit` must leave as much time for waits as for faults.
pub(super) fn applies(test: &Test, time_limit: Option<Span>) -> Result<bool> {
    if has_own_timing(test) || test.nemesis.is_empty() {
        return Ok(false);
    }
    let Some(time_limit) = time_limit else {
        return Ok(true);
    };
    // The answer must not depend on the seed.
    let mut test = test.clone();
    test.seed = 0;
    let test = &test;
    Ok(time_limit.0 >= 2 * generate(test, &TimeScale::of(test)?, None)?.time_limit.0)
}

/// The default schedule. Without a `time_limit`, the load lasts until every type has occurred.
pub(super) fn generate(test: &Test, scale: &TimeScale, time_limit: Option<Span>) -> Result<Generated> {
    let end_ms = time_limit.unwrap_or(TIME_LIMIT_DEFAULT).as_millis() - TAIL_MS;
    let schedule = schedule(test, scale, time_limit, end_ms)?;
    let needed = Span::seconds((schedule.end_ms() + TAIL_MS / 2).div_ceil(1_000));
    Ok(Generated {
        schedule,
        time_limit: time_limit.unwrap_or(needed.max(TIME_LIMIT_DEFAULT)),
    })
}

/// Its first pass, and the further episodes that end by `end_ms`.
pub(super) fn schedule(
    test: &Test,
    scale: &TimeScale,
    time_limit: Option<Span>,
    end_ms: u64,
) -> Result<Schedule> {
    let system = test.system()?;
    let [partition_ms, pause_ms] = long_faults(scale, time_limit).map(|time| Span(time).as_millis());
    let count = targets(system, test);
    let (groups, links) = test.covered_groups()?;
    let sequence = Sequence {
        groups,
        links,
        kinds: test.nemesis.clone(),
        variants: test.fault_variants.clone(),
        count,
        nodes: lasting_nodes(test, count),
        has_leader: system.properties().has_leader,
        actions: system.properties().actions.len(),
        partition_ms,
        pause_ms,
    };
    let mut schedule: Schedule =
        (sequence.generate(mix_seed(test.seed, "nemesis"), end_ms)).map_err(contradiction)?;
    name_actions(&mut schedule, system)?;
    // A replay of the stored schedule must see a failover too.
    if scale.awaits_failover(&schedule) {
        schedule.failover_wait_ms = Some(Span(scale.failover_wait()).as_millis());
    }
    Ok(schedule)
}

/// The durations of the first partition and the first pause.
fn long_faults(scale: &TimeScale, time_limit: Option<Span>) -> [Duration; 2] {
    match scale.failover {
        _ if scale.is_base => BASE_LONG_FAULTS,
        Failover::Never => {
            let share_ms = time_limit.map_or(0, |limit| LONG_FAULT_MAX_MS.min(limit.as_millis() / 5 * 2));
            [LONG_FAULT.max(Duration::from_millis(share_ms)), LONG_FAULT]
        }
        Failover::Unstated | Failover::Expected => FAILOVER_LONG_FAULTS,
    }
}

/// The nodes among the first `count` that cannot complete, and so can be named in advance.
fn lasting_nodes(test: &Test, count: usize) -> Vec<Node> {
    let mut processes = test.spec().into_iter().flat_map(|file| &file.processes);
    let lasting = match processes.any(|process| process.may_exit || process.oneshot) {
        true if test.is_driverless() => 0,
        true => test.layout().voters,
        // Observers are numbered before the groups.
        false if test.requested_observers() > 0 => test.layout().voters,
        false => count,
    };
    Node::range(u16::try_from(lasting).unwrap_or(u16::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::options::TestOptions;
    use crate::config::{configure, drawn};

    fn test(options: &str) -> Test {
        configure(TestOptions::from_command(&format!("splitbrain run {options}")).unwrap()).unwrap()
    }

    #[test]
    fn the_default_time_limit_grows_until_every_type_occurs() {
        for options in [
            "--nodes 1 --nemesis kill,pause,power",
            "--system postgresql --nemesis kill,pause,power,terminate,crash-loop,torn-write,slow-disk",
            "--nemesis kill,pause,power,partition,terminate,loss,delay --fault-overlap 1",
        ] {
            for seed in 0..20 {
                let test = test(&format!("{options} --seed {seed}"));
                assert_eq!(test.schedule.kinds(), test.nemesis, "{options} --seed {seed}");
                assert!(test.schedule.end_ms() < test.time_limit.as_millis());
                assert_eq!(drawn(&test).unwrap(), test.schedule);
            }
        }
    }

    #[test]
    fn options_that_set_times_keep_their_meaning() {
        for (options, is_paced) in [
            ("", true),
            ("--time-limit 5m", true),
            ("--time-limit 30s", false),
            ("--timing scheduled", false),
            ("--fault-time 1s", false),
            ("--fault-gap 1s", false),
        ] {
            assert_eq!(
                test(&format!("--nemesis kill {options}")).is_paced,
                is_paced,
                "{options}"
            );
        }
    }

    #[test]
    fn a_long_run_without_failovers_outlasts_a_replication_timeout() {
        let test = test("--system postgresql --observers 2 --nemesis partition,pause --time-limit 3m");
        assert_eq!(test.schedule.events[0].duration(), Duration::from_secs(65));
        assert!(test.is_paced && test.schedule.end_ms() < 180_000);
    }
}
