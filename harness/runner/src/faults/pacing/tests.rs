//! The executor and its waits, on a simulated clock and a simulated cluster.

mod simulation;

use splitbrain_nemesis::schedule::{FaultKind, ScheduledFault};

use self::simulation::{Executed, execute};
use super::observer::serving;
use super::*;
use crate::config::sequence::Omission;
use crate::faults::failovers::Succession;

const MS: u64 = 1_000_000;

/// The plan of etcd with these faults, the plan as it was executed, and the notes.
fn conduct(faults: &str, failover_ms: Option<u64>, recovery_ms: Option<u64>) -> (Plan, Plan, Vec<String>) {
    let Executed {
        planned,
        adapted,
        notes,
        ..
    } = execute(&format!("--nemesis {faults}"), failover_ms, recovery_ms);
    (planned, adapted, notes)
}

fn awaits_takeover(fault: &ScheduledFault) -> bool {
    fault.heal_after.contains(&Wait::Takeover)
}

fn is_one_way_leader(fault: &ScheduledFault) -> bool {
    fault.heal_after.contains(&Wait::PromisedFailover)
}

/// The fault-free intervals between the faults, in milliseconds.
fn gaps_ms(plan: &Plan) -> Vec<u64> {
    let (mut healed_ms, mut gaps) = (plan.faults.schedule.events[0].stop_ms, Vec::new());
    for fault in &plan.faults.schedule.events {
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
    let pairs = planned
        .faults
        .schedule
        .events
        .iter()
        .zip(&adapted.faults.schedule.events);
    for (planned, adapted) in pairs {
        match awaits_takeover(planned) {
            true => assert!(adapted.duration() >= Duration::from_secs(16), "{adapted:?}"),
            false if is_one_way_leader(planned) => assert_eq!(adapted.duration().as_secs(), 15),
            false => assert_eq!(adapted.duration(), planned.duration()),
        }
    }
    assert!(planned.faults.schedule.events.iter().any(is_one_way_leader));
    let at_follower = |fault: &ScheduledFault| awaits_takeover(fault) && !fault.removes_leader();
    assert!(planned.faults.schedule.events.iter().any(at_follower));
    assert_eq!(adapted.faults.measured_failover_time, Some(Span::seconds(15)));
}

#[test]
fn the_cluster_serves_between_episodes() {
    let (_, adapted, _) = conduct("partition,kill,pause", Some(300), Some(4_000));
    let gaps = gaps_ms(&adapted);
    assert!(
        gaps.len() > 5 && gaps.iter().all(|gap| (4_500..4_600).contains(gap)),
        "{gaps:?}"
    );
}

#[test]
fn no_fault_restarts_a_cluster_that_has_not_recovered() {
    let (planned, slow, _) = conduct("partition,kill,pause", Some(300), Some(100_000));
    assert_eq!(
        slow.faults.schedule.events.len(),
        planned.faults.schedule.events.len()
    );
    let (_, adapted, _) = conduct("partition,kill,pause", Some(300), None);
    assert!(gaps_ms(&adapted).is_empty());
    assert_eq!(adapted.faults.omission, Some(Omission::Unserved));
}

#[test]
fn a_run_gives_up_on_failovers_after_two_attempts() {
    let (_, adapted, notes) = conduct("partition,kill,pause", None, Some(100));
    let seconds = adapted
        .faults
        .schedule
        .events
        .iter()
        .map(|fault| fault.duration().as_secs());
    assert_eq!(Vec::from_iter(seconds.filter(|seconds| *seconds > 8)), [25, 60]);
    assert_eq!(notes.len(), 2);
}

#[test]
fn the_only_wait_for_a_failover_is_not_cut_short() {
    let (planned, adapted, notes) = conduct("partition", Some(30_000), Some(100));
    let faults = planned.faults.schedule.events.iter();
    assert_eq!(
        faults
            .filter(|it| awaits_takeover(it) && it.removes_leader())
            .count(),
        1
    );
    assert_eq!(adapted.faults.measured_failover_time, Some(Span::seconds(30)));
    assert_eq!(notes, [""; 0]);
}

#[test]
fn no_fault_follows_one_after_which_the_replicas_diverged() {
    let (_, adapted, _) = conduct("partition:bridge,kill:all", None, Some(0));
    assert_eq!(adapted.faults.schedule.events.len(), 1);
    assert_eq!(adapted.faults.omission, Some(Omission::Diverged));
}

#[test]
fn waits_replace_later_faults_under_a_time_limit() {
    let (planned, adapted, _) = conduct("partition,kill --time-limit 2m", Some(10_000), Some(3_000));
    assert_eq!(adapted.load.time_limit, Span::seconds(120));
    assert!(2 * adapted.faults.schedule.events.len() < planned.faults.schedule.events.len());
    assert_eq!(adapted.faults.schedule.kinds(), planned.faults.kinds);
    let omitted = |plan: &Plan| plan.faults.schedule.fit.as_ref().unwrap().omitted;
    assert_eq!(omitted(&adapted), 0, "only random episodes are replaced");
    let (planned, adapted, _) = conduct("partition,kill --time-limit 1m", Some(10_000), Some(3_000));
    assert!(omitted(&planned) == 0 && omitted(&adapted) > 0);
}

#[test]
fn an_outdated_read_that_does_not_recur_postpones_a_fault_only_briefly() {
    let run = simulation::execute_with_one_lagging_read("--nemesis partition,kill");
    let gaps = gaps_ms(&run.adapted);
    assert!(gaps.iter().all(|gap| (5_500..6_600).contains(gap)), "{gaps:?}");
    assert_eq!(run.adapted.faults.omission, None);
}

#[test]
fn the_adapted_plan_has_the_times_at_which_the_faults_were_active() {
    let run = execute("--nemesis partition,kill,pause", Some(3_000), Some(2_000));
    let events = run.adapted.faults.schedule.events.iter();
    assert_eq!(
        Vec::from_iter(events.map(|it| (it.start_ms, it.stop_ms))),
        run.active_ms
    );
}

#[test]
fn a_short_time_limit_keeps_every_type_and_its_failover() {
    let run = execute(
        "--nemesis partition,kill,pause --time-limit 10s",
        Some(4_000),
        Some(1_000),
    );
    let schedule = &run.adapted.faults.schedule;
    assert_eq!(
        schedule.kinds(),
        [FaultKind::Partition, FaultKind::Kill, FaultKind::Pause]
    );
    assert!(schedule.events.iter().all(|it| !it.is_optional));
    assert!(schedule.events[0].duration() > Duration::from_secs(4) && run.notes.is_empty());
}

#[test]
fn fixed_times_are_kept_if_the_failover_is_as_fast_as_planned() {
    let run = execute(
        "--nemesis partition,kill,pause --timing scheduled",
        Some(200),
        Some(0),
    );
    assert_eq!(run.adapted, run.planned);
    assert_eq!(run.active_ms.len(), run.planned.faults.schedule.events.len());
}

#[test]
fn fixed_times_are_stretched_after_a_slow_failover() {
    let run = execute("--nemesis partition --timing scheduled", Some(4_000), Some(0));
    let (planned, adapted) = (
        &run.planned.faults.schedule.events,
        &run.adapted.faults.schedule.events,
    );
    let held = planned.iter().position(ScheduledFault::removes_leader).unwrap();
    assert!(adapted.len() > held + 2 && run.adapted.load.time_limit < Span::seconds(80));
    for (planned, adapted) in planned.iter().zip(adapted).skip(held + 1) {
        assert_eq!(
            adapted.duration().div_duration_f64(planned.duration()).round() as u32,
            5
        );
    }
}

#[test]
fn overlapping_faults_are_stretched_together() {
    let run = execute(
        "--nemesis partition,kill,pause --timing scheduled",
        Some(4_000),
        Some(0),
    );
    let events = &run.adapted.faults.schedule.events;
    assert!(events.windows(2).any(|pair| pair[1].start_ms < pair[0].stop_ms));
    // One ends while another awaits the failover, which the next poll notices. The end of the load heals the last.
    for (fault, (_, stop_ms)) in events[..events.len() - 1].iter().zip(run.active_ms) {
        assert!(
            (stop_ms..=stop_ms + 20).contains(&fault.stop_ms),
            "{fault:?} ended at {stop_ms}"
        );
    }
}

#[test]
fn given_fault_times_wait_for_nothing() {
    let run = execute("--nemesis kill:primaries --fault-time 1s", None, None);
    let events = run.planned.faults.schedule.events.iter();
    assert_eq!(
        Vec::from_iter(events.map(|it| (it.start_ms, it.stop_ms))),
        run.active_ms
    );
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
