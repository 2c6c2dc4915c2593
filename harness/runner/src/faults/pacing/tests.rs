use std::cell::Cell;

use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::ScheduledFault;

use super::*;
use crate::config::configure;
use crate::config::options::TestOptions;

const MS: u64 = 1_000_000;

/// A cluster of three nodes that needs fixed times to fail over, and to serve again after healing.
struct Mock {
    now_ms: Cell<u64>,
    healed_ms: Cell<u64>,
    failover_ms: Option<u64>,
    recovery_ms: Option<u64>,
}

impl Observer for Mock {
    fn now_ns(&self) -> u64 {
        self.now_ms.get() * MS
    }

    fn succession(&self, held: Held<'_>) -> Succession {
        match self.failover_ms.map(|ms| held.start_ns + ms * MS) {
            _ if !held.event.removes_leader() && !is_one_way_leader(held.event) => Succession::Missed,
            Some(at_ns) if at_ns <= self.now_ns() => Succession::Complete(at_ns),
            _ => Succession::Pending,
        }
    }

    fn is_doubtful(&self) -> bool {
        false
    }

    /// Its replicas diverge for good if it never fails over, but serves at once.
    fn lagging_reads(&self) -> u64 {
        let has_diverged =
            (self.failover_ms, self.recovery_ms) == (None, Some(0)) && self.now_ms.get() > 2_000;
        if has_diverged { self.now_ms.get() } else { 0 }
    }

    fn serving(&self, _cutoff_ns: u64) -> Serving {
        let has_recovered = |ms| self.healed_ms.get() + ms <= self.now_ms.get();
        match self.healed_ms.get() == 0 || self.recovery_ms.is_some_and(has_recovered) {
            true => Serving::All,
            false => Serving::Refused,
        }
    }
}

fn is_one_way_leader(fault: &ScheduledFault) -> bool {
    fault.variant == FaultSpec::partition(PartitionShape::OneWayLeader)
}

/// Conducts the default schedule of etcd with these options. Returns the test before and after, and the notes.
fn conduct(options: &str, failover_ms: Option<u64>, recovery_ms: Option<u64>) -> (Test, Test, Vec<String>) {
    let line = format!("splitbrain run --system etcd --nodes 3 --seed 1 --nemesis {options}");
    let test = configure(TestOptions::from_command(&line).unwrap()).unwrap();
    assert!(test.is_paced);
    let mut pacer = Pacer::new(
        test.clone(),
        test.system().unwrap(),
        TimeScale::of(&test).unwrap(),
        0,
        Duration::ZERO,
    );
    let cluster = Mock {
        now_ms: Cell::new(0),
        healed_ms: Cell::new(0),
        failover_ms,
        recovery_ms,
    };
    let faults = test.schedule.events.iter();
    let mut agenda = Vec::from_iter(faults.flat_map(|it| [(it.start_ms, true, it), (it.stop_ms, false, it)]));
    agenda.sort_by_key(|(time_ms, is_start, _)| (*time_ms, *is_start));
    let (mut active, mut delay_ms) = (Vec::<Held<'_>>::new(), 0);
    for (time_ms, is_start, fault) in agenda {
        let decide = |waited_ms| {
            cluster.now_ms.set(time_ms + delay_ms + waited_ms);
            let step = Step {
                fault,
                is_start,
                active: &active,
                is_healed: active.is_empty(),
                waited: Duration::from_millis(waited_ms),
                is_idle: &|_| false,
            };
            (pacer.decide(step, false, &cluster), waited_ms)
        };
        let mut decisions = (0..1_000_000).step_by(20).map(decide);
        match decisions.find(|(hold, _)| *hold != Hold::Keep).unwrap() {
            (Hold::Abandon, _) => break,
            (_, waited_ms) => delay_ms += waited_ms,
        }
        if is_start {
            active.push(Held {
                event: fault,
                nodes: &[Node(1)],
                start_ns: cluster.now_ns(),
                overtime: Duration::ZERO,
            });
        } else {
            active.retain(|held| held.event.id != fault.id);
            cluster.healed_ms.set(cluster.now_ms.get());
        }
    }
    let (adapted, notes) = pacer.finish();
    assert_eq!(adapted.schedule.validate(3), Ok(()));
    assert!(adapted.schedule.end_ms() < adapted.time_limit.as_millis());
    (test, adapted, notes)
}

/// The fault-free intervals between the faults, in milliseconds.
fn gaps_ms(test: &Test) -> Vec<u64> {
    let (mut healed_ms, mut gaps) = (test.schedule.events[0].stop_ms, Vec::new());
    for fault in &test.schedule.events {
        gaps.extend(fault.start_ms.checked_sub(healed_ms).filter(|gap| *gap > 0));
        healed_ms = healed_ms.max(fault.stop_ms);
    }
    gaps
}

#[test]
fn a_fast_cluster_delays_nothing() {
    let (planned, adapted, notes) = conduct("partition,kill,pause", Some(300), Some(100));
    assert_eq!((adapted, notes), (planned, Vec::new()));
}

#[test]
fn faults_outlast_a_slow_failover_also_at_a_follower() {
    let (planned, adapted, _) = conduct("partition,kill,pause", Some(15_000), Some(100));
    let pairs = planned.schedule.events.iter().zip(&adapted.schedule.events);
    for (planned, adapted) in pairs {
        match planned.awaits_takeover() {
            true => assert!(adapted.duration() >= Duration::from_secs(16), "{adapted:?}"),
            false if is_one_way_leader(planned) => assert_eq!(adapted.duration().as_secs(), 15),
            false => assert_eq!(adapted.duration(), planned.duration()),
        }
    }
    assert!(planned.schedule.events.iter().any(is_one_way_leader));
    let at_follower = |fault: &ScheduledFault| fault.awaits_takeover() && !fault.removes_leader();
    assert!(planned.schedule.events.iter().any(at_follower));
    assert_eq!(adapted.measured_failover_time, Some(Span::seconds(15)));
}

#[test]
fn the_cluster_serves_between_episodes() {
    let (_, adapted, _) = conduct("partition,kill,pause,delay", Some(300), Some(4_000));
    let gaps = gaps_ms(&adapted);
    assert!(
        gaps.len() > 5 && gaps.iter().all(|gap| (4_500..4_600).contains(gap)),
        "{gaps:?}"
    );
}

#[test]
fn no_fault_restarts_a_cluster_that_has_not_recovered() {
    let (planned, slow, _) = conduct("partition,kill,pause", Some(300), Some(100_000));
    assert_eq!(slow.schedule.events.len(), planned.schedule.events.len());
    let (_, adapted, _) = conduct("partition,kill,pause", Some(300), None);
    assert!(gaps_ms(&adapted).is_empty());
    assert_eq!(adapted.omission, Some(Omission::Unserved));
}

#[test]
fn a_run_gives_up_on_failovers_after_two_attempts() {
    let (_, adapted, notes) = conduct("partition,kill,pause", None, Some(100));
    let seconds = adapted
        .schedule
        .events
        .iter()
        .map(|fault| fault.duration().as_secs());
    assert_eq!(Vec::from_iter(seconds.filter(|seconds| *seconds > 8)), [25, 60]);
    assert_eq!(notes.len(), 2);
}

#[test]
fn no_fault_follows_one_after_which_the_replicas_diverged() {
    let (_, adapted, _) = conduct("partition:bridge,kill:all", None, Some(0));
    assert_eq!(adapted.schedule.events.len(), 1);
    assert_eq!(adapted.omission, Some(Omission::Diverged));
}

#[test]
fn an_outdated_read_that_does_not_recur_postpones_a_fault_only_briefly() {
    let test = configure(TestOptions::from_command("splitbrain run --system etcd").unwrap()).unwrap();
    let (system, scale) = (test.system().unwrap(), TimeScale::of(&test).unwrap());
    let mut pacer = Pacer::new(test, system, scale, 0, Duration::ZERO);
    // Its clock is frozen, so its number of lagging reads is constant.
    let cluster = Mock {
        now_ms: Cell::new(3_000),
        healed_ms: Cell::new(0),
        failover_ms: None,
        recovery_ms: Some(0),
    };
    assert!(!pacer.has_not_recovered(Duration::ZERO, &cluster));
    let waits =
        [0, 4, 5, 6].map(|seconds| pacer.awaits_service(true, Duration::from_secs(seconds), &cluster));
    assert_eq!(waits, [true, true, true, false]);
}

#[test]
fn waits_replace_later_faults_under_a_time_limit() {
    let (planned, adapted, _) = conduct("partition,kill --time-limit 2m", Some(10_000), Some(3_000));
    assert_eq!(adapted.time_limit, Span::seconds(120));
    assert!(2 * adapted.schedule.events.len() < planned.schedule.events.len());
    assert_eq!(adapted.schedule.kinds(), planned.nemesis);
}

/// A node that alternates between serving and refusing. The clients find a key that it has lost at this time, if ever.
struct Intermittent {
    now_ms: u64,
    found_ms: Option<u64>,
}

impl Observer for Intermittent {
    fn now_ns(&self) -> u64 {
        self.now_ms * MS
    }

    fn succession(&self, _: Held<'_>) -> Succession {
        Succession::Missed
    }

    fn serving(&self, cutoff_ns: u64) -> Serving {
        match self.found_ms.is_some_and(|ms| ms * MS <= cutoff_ns) {
            true => Serving::Refused,
            false => Serving::All,
        }
    }

    fn is_doubtful(&self) -> bool {
        true
    }

    fn lagging_reads(&self) -> u64 {
        0
    }
}

#[test]
fn intermittent_refusals_postpone_a_step_until_a_lost_key_can_be_found() {
    let state = |now_ms, found_ms| serving(Duration::from_millis(now_ms), &Intermittent { now_ms, found_ms });
    assert_eq!(state(1_000, None), Serving::Refused);
    assert_eq!(state(4_000, None), Serving::All);
    assert_eq!(state(60_000, Some(3_000)), Serving::Refused);
}
