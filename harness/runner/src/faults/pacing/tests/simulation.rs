//! Executes a plan against a cluster of three nodes that needs fixed times to fail over, and to serve again after healing.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use splitbrain_nemesis::actions::{Actions, Response};
use splitbrain_nemesis::commands::{FaultCommands, Target};
use splitbrain_nemesis::conductor::{self, Clock, Held, StopRequest, conduct};
use splitbrain_nemesis::faults::Arena;
use splitbrain_nemesis::membership::FixedMembers;
use splitbrain_nemesis::network::Network;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::NodeProcesses;
use splitbrain_nemesis::schedule::{NoMoments, Selector};

use super::{MS, is_one_way_leader};
use crate::config::configure;
use crate::config::options::Options;
use crate::config::plan::Plan;
use crate::config::registry::Registry;
use crate::config::time_scale::TimeScale;
use crate::faults::failovers::Succession;
use crate::faults::pacing::{Observer, Pacer, Serving};
use crate::recording::Facts;

#[derive(Default)]
struct Cluster {
    now_ns: Cell<u64>,
    healed_ns: Cell<Option<u64>>,
    failover_ms: Option<u64>,
    recovery_ms: Option<u64>,
    has_lagging_read: bool,
}

impl Clock for Cluster {
    fn now_ns(&self) -> u64 {
        self.now_ns.get()
    }

    fn wait(&self, time: Duration, _: &StopRequest) -> bool {
        self.now_ns.update(|now_ns| now_ns + time.as_nanos() as u64);
        false
    }
}

impl Observer for Cluster {
    fn now_ns(&self) -> u64 {
        self.now_ns.get()
    }

    fn succession(&self, held: Held<'_>) -> Succession {
        match self.failover_ms.map(|ms| held.start_ns + ms * MS) {
            _ if !held.event.removes_leader() && !is_one_way_leader(held.event) => Succession::Missed,
            Some(at_ns) if at_ns <= self.now_ns.get() => Succession::Complete(at_ns),
            _ => Succession::Pending,
        }
    }

    fn is_doubtful(&self) -> bool {
        false
    }

    /// Its replicas diverge for good if it never fails over, but serves at once.
    fn lagging_reads(&self) -> u64 {
        match (self.healed_ns.get(), self.failover_ms, self.recovery_ms) {
            (None, ..) => 0,
            (_, None, Some(0)) => self.now_ns.get(),
            _ => self.has_lagging_read.into(),
        }
    }

    fn serving(&self, _cutoff_ns: u64) -> Serving {
        let has_recovered = |healed_ns| {
            self.recovery_ms
                .is_some_and(|ms| healed_ns + ms * MS <= self.now_ns.get())
        };
        match self.healed_ns.get().is_none_or(has_recovered) {
            true => Serving::All,
            false => Serving::Refused,
        }
    }
}

/// Faults that take effect and heal at once.
#[derive(Default)]
struct Faults(Mutex<BTreeSet<(u32, Node)>>);

impl FaultCommands for Faults {
    fn inject(&self, target: &Target) -> Result<(), String> {
        self.0.lock().unwrap().insert((target.fault, target.node));
        Ok(())
    }

    fn is_in_effect(&self, target: &Target) -> Result<bool, String> {
        Ok(self.0.lock().unwrap().contains(&(target.fault, target.node)))
    }

    fn heal(&self, target: &Target) -> Result<(), String> {
        self.0.lock().unwrap().remove(&(target.fault, target.node));
        Ok(())
    }

    fn is_stopped(&self, _: Node) -> bool {
        false
    }
}

impl Actions for Faults {
    fn targets(&self, name: &str) -> (Selector, Vec<Node>) {
        unreachable!("no plan has the action {name}")
    }

    fn start(&self, name: &str, _: Node) -> Receiver<Response> {
        unreachable!("no plan has the action {name}")
    }

    fn revert(&self, _: &str, _: Node) -> Option<Receiver<Response>> {
        None
    }

    fn commands(&self) -> Option<&dyn FaultCommands> {
        Some(self)
    }
}

pub(super) struct Executed {
    pub(super) planned: Plan,
    pub(super) adapted: Plan,
    pub(super) notes: Vec<String>,
    /// When each fault was injected and healed.
    pub(super) active_ms: Vec<(u64, u64)>,
}

pub(super) fn execute(options: &str, failover_ms: Option<u64>, recovery_ms: Option<u64>) -> Executed {
    Cluster {
        failover_ms,
        recovery_ms,
        ..Cluster::default()
    }
    .execute(options)
}

pub(super) fn execute_with_one_lagging_read(options: &str) -> Executed {
    Cluster {
        failover_ms: Some(300),
        recovery_ms: Some(100),
        has_lagging_read: true,
        ..Cluster::default()
    }
    .execute(options)
}

impl Cluster {
    fn execute(&self, options: &str) -> Executed {
        let line = format!("splitbrain run --system etcd --nodes 3 --seed 1 {options}");
        let planned = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
        let faults = Faults::default();
        let arena = Arena {
            network: &Network::external(3),
            nodes: &NodeProcesses::external(3),
            primaries: &|| vec![Node(1)],
            has_leader: true,
            moments: &NoMoments,
            membership: &FixedMembers,
            actions: Some(&faults),
            cut_off: &[],
        };
        let mut pacer = Pacer::new(
            planned.clone(),
            TimeScale::of(&planned).unwrap(),
            0,
            Duration::ZERO,
        );
        let mut active_ms = BTreeMap::new();
        let mut sink = |event| match event {
            conductor::Event::Started { id, start_ns, .. } => _ = active_ms.insert(id, (start_ns / MS, 0)),
            conductor::Event::Stopped { id, stop_ns, .. } => {
                active_ms.entry(id).and_modify(|times| times.1 = stop_ns / MS);
                self.healed_ns.set(Some(stop_ns));
            }
            other => panic!("{other:?}"),
        };
        let (schedule, stop) = (&planned.faults.schedule, StopRequest::new());
        conduct(schedule, arena, self, 0, &stop, &mut sink, &mut |step| {
            pacer.decide(step, self).0
        })
        .unwrap();
        assert!(faults.0.lock().unwrap().is_empty());

        let mut facts = Facts::default();
        pacer.finish().into_iter().for_each(|event| facts.apply(event));
        let adapted = planned.adapted(&facts.adaptations).unwrap();
        assert_eq!(adapted.faults.schedule.validate(3), Ok(()));
        assert!(adapted.faults.schedule.end_ms() <= adapted.load.time_limit.as_millis());
        Executed {
            planned,
            adapted,
            notes: facts.notes,
            active_ms: active_ms.into_values().collect(),
        }
    }
}
