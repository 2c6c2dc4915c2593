//! Scenarios that execute complete schedules.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use splitbrain_nemesis::conductor::{
    ConductError, Conducted, Event, Hold, Step, StopRequest, conduct as carry_out,
};
use splitbrain_nemesis::grudge::PartitionShape;
use splitbrain_nemesis::node::{Node, NodeSet};
use splitbrain_nemesis::process::{NodeState, Nodes};
use splitbrain_nemesis::schedule::{
    FaultKind, FaultSpec, Intervals, LossVariant, Schedule, ScheduledFault, Target, Wait,
};

use crate::cluster::Cluster;
use crate::node::send_request;
use crate::{Outcome, ensure};
use std::collections::BTreeSet;

const QUICK: Intervals = Intervals {
    head_ms: 50,
    tail_ms: 200,
    fault_ms: (400, 700),
    gap_ms: (200, 400),
};

fn leader() -> Vec<Node> {
    vec![Node(1)]
}

fn fault(id: u32, variant: FaultSpec, start_ms: u64, stop_ms: u64) -> ScheduledFault {
    ScheduledFault {
        id,
        variant,
        start_ms,
        stop_ms,
        when: None,
        at: None,
        until: None,
        alone: false,
        nodes: Vec::new(),
        seed: 1,
        stalls: Default::default(),
        inject_after: BTreeSet::new(),
        heal_after: BTreeSet::new(),
        is_optional: false,
    }
}

/// Executes a schedule, starting now. Passes each event to `sink`, and also returns all events.
pub(crate) fn run(
    cluster: &Cluster,
    schedule: &Schedule,
    stop: &StopRequest,
    sink: &mut dyn FnMut(&Event),
) -> (Result<Conducted, ConductError>, Vec<Event>) {
    run_held(cluster, schedule, stop, sink, &mut |_| Hold::Release)
}

/// The same with steps that `hold` may postpone.
fn run_held(
    cluster: &Cluster,
    schedule: &Schedule,
    stop: &StopRequest,
    sink: &mut dyn FnMut(&Event),
    hold: &mut dyn FnMut(Step<'_>) -> Hold,
) -> (Result<Conducted, ConductError>, Vec<Event>) {
    let origin = Instant::now();
    let clock = || u64::try_from(origin.elapsed().as_nanos()).unwrap_or(u64::MAX);
    let mut events = Vec::new();
    let mut record = |event: Event| {
        sink(&event);
        events.push(event);
    };
    let result = carry_out(
        schedule,
        cluster.arena(&leader),
        &clock,
        0,
        stop,
        &mut record,
        hold,
    );
    (result, events)
}

/// The confirmed faults, in the order in which they ended.
pub(crate) fn proven(events: &[Event]) -> Vec<u32> {
    let proven = events.iter().filter_map(|event| match event {
        Event::Stopped { id, proven: true, .. } => Some(*id),
        _ => None,
    });
    proven.collect()
}

/// The faults that took effect, but too briefly to be confirmed, in the order in which they ended.
fn cut_short(events: &[Event]) -> Vec<u32> {
    let short = events.iter().filter_map(|event| match event {
        Event::Stopped {
            id,
            proven: false,
            evidence,
            ..
        } => {
            let objections = evidence
                .iter()
                .filter(|sentence| sentence.contains("it was active for only "));
            (objections.count() == 1 && evidence.len() > 1).then_some(*id)
        }
        _ => None,
    });
    short.collect()
}

/// The fault types that share a schedule. The groups are small, because collecting the evidence of one fault
/// delays the others. Clock faults are kept apart from throttling and crash loops, under which these short
/// faults could rarely be confirmed.
const KIND_GROUPS: [&[FaultKind]; 4] = [
    &[
        FaultKind::Partition,
        FaultKind::Kill,
        FaultKind::Pause,
        FaultKind::Loss,
        FaultKind::Drift,
        FaultKind::Clock,
    ],
    &[
        FaultKind::Cut,
        FaultKind::Delay,
        FaultKind::Reorder,
        FaultKind::Duplicate,
        FaultKind::Corrupt,
        FaultKind::Slow,
    ],
    &[
        FaultKind::Kill,
        FaultKind::Pause,
        FaultKind::Terminate,
        FaultKind::CrashLoop,
        FaultKind::SlowCpu,
        FaultKind::Memory,
    ],
    &[
        FaultKind::Kill,
        FaultKind::Power,
        FaultKind::TornWrite,
        FaultKind::DiskFull,
        FaultKind::DiskError,
        FaultKind::SlowDisk,
        FaultKind::CorruptFile,
    ],
];

/// Every fault starts and stops once, not before its scheduled time, and is confirmed. The cluster is healthy
/// afterwards.
pub(crate) fn conduct(group: usize, seed: u64) -> Outcome {
    let kinds = KIND_GROUPS.get(group).ok_or("there is no such group")?;
    let on_disks = kinds.contains(&FaultKind::Power);
    let cluster = if on_disks {
        Cluster::start_on_disks(5)?
    } else {
        Cluster::start(5)?
    };
    let schedule = Schedule::generate(seed, kinds, 6_000, &QUICK, 5)?;
    let (conducted, events) = run(&cluster, &schedule, &StopRequest::new(), &mut |_| {});
    let conducted = conducted?;
    let count = schedule.events.len();
    let unproven = events
        .iter()
        .filter(|event| matches!(event, Event::Stopped { proven: false, .. }));
    let unproven: Vec<&Event> = unproven.collect();
    ensure!(
        conducted == Conducted::default() && proven(&events).len() == count,
        "{unproven:#?}"
    );

    let mut starts = BTreeMap::new();
    for event in &events {
        match event {
            Event::Started {
                id, start_ns, nodes, ..
            } => {
                let scheduled = schedule.events[*id as usize].start_ms * 1_000_000;
                ensure!(*start_ns > scheduled && !nodes.is_empty(), "{event:?}");
                ensure!(
                    starts.insert(*id, *start_ns).is_none(),
                    "fault {id} started twice"
                );
            }
            Event::Stopped { id, stop_ns, .. } => {
                let start_ns = starts.get(id).ok_or("a fault stopped before its start")?;
                let half_ns = schedule.events[*id as usize].duration().as_nanos() / 2;
                ensure!(
                    u128::from(stop_ns - start_ns) >= half_ns,
                    "fault {id} was cut short"
                );
            }
            Event::Died { death, .. } => return Err(death.to_string().into()),
            Event::Missed { reason, .. } => return Err(reason.clone().into()),
        }
    }
    ensure!(
        events.len() == 2 * count,
        "{} events of {count} faults",
        events.len()
    );
    cluster.wait_until_all_respond()?;
    ensure!(cluster.reachable().len() == 20, "not healed");
    println!("{count} faults of {seed}, all proven");
    Ok(())
}

/// A stop request heals all three active faults early, so none of them is confirmed.
pub(crate) fn interrupt() -> Outcome {
    let cluster = Cluster::start(5)?;
    let minute = 60_000;
    let schedule = Schedule {
        events: vec![
            fault(0, FaultSpec::partition(PartitionShape::Halves), 0, minute),
            fault(1, FaultKind::Kill.at(NodeSet::Minority), 1, minute),
            fault(2, FaultKind::Pause.at(NodeSet::One), 2, minute),
            fault(3, FaultKind::Pause.at(NodeSet::One), minute, 2 * minute),
        ],
        ..Schedule::default()
    };
    schedule.validate(5)?;
    let stop = StopRequest::new();
    let (conducted, events) = run(&cluster, &schedule, &stop, &mut |event| {
        if matches!(event, Event::Started { id: 2, .. }) {
            stop.request();
        }
    });
    ensure!(conducted?.interrupted, "{events:#?}");
    ensure!(cut_short(&events) == [2, 1, 0], "{events:#?}");
    cluster.wait_until_all_respond()?;
    ensure!(cluster.reachable().len() == 20, "not healed");
    Ok(())
}

/// Delayed faults keep their order: a pause waits until an earlier kill has restarted its nodes.
pub(crate) fn in_order() -> Outcome {
    let cluster = Cluster::start(3)?;
    let schedule = Schedule {
        events: vec![
            fault(0, FaultSpec::partition(PartitionShape::Halves), 0, 100),
            fault(1, FaultKind::Kill.at(NodeSet::All), 100, 500),
            fault(2, FaultKind::Pause.at(NodeSet::One), 800, 1_200),
        ],
        ..Schedule::default()
    };
    let (conducted, events) = run(&cluster, &schedule, &StopRequest::new(), &mut |event| {
        if matches!(event, Event::Started { id: 0, .. }) {
            thread::sleep(Duration::from_secs(1));
        }
    });
    conducted?;
    ensure!(proven(&events) == [0, 1, 2], "{events:#?}");
    Ok(())
}

/// While the end of a fault is postponed, another one ends on schedule, unless it awaits its first packet.
pub(crate) fn postponed() -> Outcome {
    let cluster = Cluster::start(3)?;
    let loss = FaultSpec::new(FaultKind::Loss, Target::Loss(LossVariant::All10Percent));
    for (waits, order) in [
        (BTreeSet::new(), [1, 0]),
        (BTreeSet::from([Wait::Packet]), [0, 1]),
    ] {
        let schedule = Schedule {
            events: vec![
                fault(0, FaultKind::Pause.at(NodeSet::One), 0, 200),
                ScheduledFault {
                    heal_after: waits,
                    ..fault(1, loss, 100, 300)
                },
            ],
            ..Schedule::default()
        };
        let mut polls = 0..50;
        let mut hold = |step: Step<'_>| match !step.is_start && step.fault.id == 0 && polls.next().is_some() {
            true => Hold::Keep,
            false => Hold::Release,
        };
        let (conducted, events) = run_held(&cluster, &schedule, &StopRequest::new(), &mut |_| {}, &mut hold);
        conducted?;
        let stopped = events.iter().filter_map(|event| match event {
            Event::Stopped { id, .. } => Some(*id),
            _ => None,
        });
        ensure!(stopped.eq(order), "{events:#?}");
    }
    Ok(())
}

/// With `alone`, an isolated leader keeps running while all other nodes are killed.
pub(crate) fn alone() -> Outcome {
    let cluster = Cluster::start(5)?;
    let isolated = FaultSpec::partition(PartitionShape::IsolatedLeader);
    let schedule = Schedule {
        events: vec![
            ScheduledFault {
                alone: true,
                ..fault(0, isolated, 0, 1_500)
            },
            fault(1, FaultKind::Kill.at(NodeSet::All), 300, 900),
            fault(2, FaultKind::Kill.at(NodeSet::All), 1_800, 2_200),
        ],
        ..Schedule::default()
    };
    schedule.validate(5)?;
    let address = cluster.network.address(Node(1));
    let before = send_request(address, "ping");
    let mut targets = BTreeMap::new();
    let mut meanwhile = None;
    let (conducted, events) = run(&cluster, &schedule, &StopRequest::new(), &mut |event| {
        if let Event::Started { id, nodes, .. } = event {
            targets.insert(*id, nodes.clone());
            if *id == 1 {
                meanwhile = send_request(address, "ping");
            }
        }
    });
    conducted?;
    ensure!(proven(&events) == [1, 0, 2], "{events:#?}");
    ensure!(
        before.is_some() && meanwhile == before,
        "the isolated leader did not go on: {before:?}, {meanwhile:?}"
    );
    ensure!(
        targets[&0] == [Node(1)] && targets[&1] == Node::range(5)[1..],
        "{targets:?}"
    );
    ensure!(
        targets[&2] == Node::range(5),
        "a node that is no longer isolated was targeted: {targets:?}"
    );
    Ok(())
}

/// A node that crashes is reported with its last log lines, and is not restarted.
pub(crate) fn unexpected_exit() -> Outcome {
    let cluster = Cluster::start(3)?;
    let schedule = Schedule {
        events: vec![
            fault(0, FaultSpec::partition(PartitionShape::Halves), 0, 400),
            fault(1, FaultKind::Kill.at(NodeSet::All), 600, 700),
        ],
        ..Schedule::default()
    };
    let address = cluster.network.address(Node(3));
    let (conducted, events) = run(&cluster, &schedule, &StopRequest::new(), &mut |event| {
        if matches!(event, Event::Started { id: 0, .. }) {
            send_request(address, "die 7");
        }
    });
    let conducted = conducted?;
    let exits = events.iter().filter_map(|event| match event {
        Event::Died { death, .. } => Some(death.to_string()),
        _ => None,
    });
    let exits: Vec<String> = exits.collect();
    ensure!(
        exits == ["n3 exited with status 7; its last log lines: listening | told to die with 7"],
        "{exits:?}"
    );
    ensure!(!conducted.interrupted && proven(&events) == [0, 1], "{events:#?}");
    ensure!(
        matches!(cluster.processes.state(Node(3))?, NodeState::Died(_)),
        "it was started again"
    );
    Ok(())
}

/// A failure to heal a fault is a harness error. The other faults are still healed.
pub(crate) fn broken() -> Outcome {
    let cluster = Cluster::start(3)?;
    let schedule = Schedule {
        events: vec![
            fault(0, FaultKind::Pause.at(NodeSet::One), 0, 60_000),
            fault(1, FaultSpec::partition(PartitionShape::Halves), 50, 60_000),
            fault(2, FaultKind::Kill.at(NodeSet::One), 100, 200),
        ],
        ..Schedule::default()
    };
    // Hide the executable, so that the node cannot be restarted.
    let (conducted, events) = run(&cluster, &schedule, &StopRequest::new(), &mut |event| {
        if matches!(event, Event::Started { id: 2, .. }) {
            let hidden = nix::mount::mount(
                Some("/dev/null"),
                &std::env::current_exe().unwrap_or_default(),
                None::<&str>,
                nix::mount::MsFlags::MS_BIND,
                None::<&str>,
            );
            assert_eq!(hidden, Ok(()), "hiding the program in the sandbox's own mounts");
        }
    });
    let Err(ConductError::Fault {
        step: "stopping",
        id: 2,
        source,
        ..
    }) = conducted
    else {
        return Err(format!("expected a failure, but got {conducted:?}, {events:#?}").into());
    };
    let source = source.to_string();
    ensure!(source.starts_with("starting of n"), "{source}");
    ensure!(cut_short(&events) == [1, 0], "{events:#?}");
    Ok(())
}

/// Keeps a cluster under overlapping faults until it is killed from outside.
pub(crate) fn busy() -> Outcome {
    println!("entered");
    let cluster = Cluster::start(3)?;
    // A process in its own session must not outlive the sandbox either.
    std::process::Command::new("setsid")
        .args(["sleep", "1000"])
        .spawn()?;
    println!("ready");
    for seed in 0.. {
        let schedule = Schedule::generate(seed, KIND_GROUPS[0], 2_000, &QUICK, 3)?;
        run(&cluster, &schedule, &StopRequest::new(), &mut |_| {}).0?;
        thread::yield_now();
    }
    Ok(())
}
