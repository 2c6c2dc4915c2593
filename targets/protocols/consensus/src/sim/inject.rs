//! Injects and heals faults.

use crate::sim::clients::Clients;
use crate::sim::faults::{FaultKind, FaultRecord, PlannedFault, cut_pairs};
use crate::sim::initial::HEALTHY_SYNC_US;
use crate::sim::invariants::Violation;
use crate::sim::network::NetworkConditions;
use crate::sim::random::StreamId;
use crate::sim::script::{ScriptedFault, TimedFault};
use crate::sim::world::{AdminRequest, Event, Input, Simulated, World};
use crate::{NodeId, StateMachine};

impl<P, S, C> World<'_, P, S, C>
where
    P: Simulated,
    S: StateMachine + Clone,
    C: Clients<P::ReadMode> + ?Sized,
{
    pub(super) fn inject(&mut self, fault: PlannedFault) -> Result<(), Violation> {
        let nodes = match fault.kind {
            FaultKind::IsolateOne
            | FaultKind::IsolateLeader
            | FaultKind::Halves
            | FaultKind::MajoritiesRing
            | FaultKind::Bridge
            | FaultKind::MuteOne
            | FaultKind::DeafLeader
            | FaultKind::OneWay
            | FaultKind::Rivals => self.cut(fault),
            FaultKind::HoldOne | FaultKind::HoldLeader => self.hold_back(fault),
            FaultKind::CrashLeader | FaultKind::CrashOne | FaultKind::CrashMinority | FaultKind::CrashAll => {
                self.crash_some(fault)
            }
            FaultKind::PauseOne | FaultKind::PauseLeader => self.pause(fault),
            FaultKind::IsolateNewLeader
            | FaultKind::CrashNewLeader
            | FaultKind::IsolateChanger
            | FaultKind::BlinkVoter => {
                unreachable!("triggered faults are never in the plan")
            }
            FaultKind::TransferLeadership | FaultKind::ChangeMembers => self.reconfigure(fault)?,
            FaultKind::Betray => self.inject_byzantine(fault),
        };
        self.record_fault(fault, nodes);
        Ok(())
    }

    fn record_fault(&mut self, fault: PlannedFault, nodes: Vec<NodeId>) {
        let planned = PlannedFault {
            at_us: self.now_us,
            ..fault
        };
        self.trace.line(
            self.now_us,
            format_args!("fault {:?} strikes {nodes:?}", fault.kind),
        );
        self.faults.push(FaultRecord { planned, nodes });
    }

    /// Called when `node` was elected or may be about to vote. Schedules the run's triggered fault if it
    /// matches.
    pub(super) fn trigger(&mut self, is_triggered: impl Fn(FaultKind) -> bool, node: NodeId) {
        if let Some(kind) = self.triggers.ambush.filter(|kind| is_triggered(*kind)) {
            self.schedule_triggered(kind, node);
        }
    }

    /// Schedules a fault on `node` after a short random delay, or randomly skips it.
    fn schedule_triggered(&mut self, kind: FaultKind, node: NodeId) {
        const DELAYS_US: [u64; 3] = [500, 5_000, 50_000];
        const LENGTHS_US: [u64; 3] = [20_000, 300_000, 1_000_000];
        let mut random = self.random.of(StreamId::Faults);
        let mut below = |bounds: &[u64]| {
            let bound = bounds[random.next_u32() as usize % bounds.len()];
            random.next_u64() % bound
        };
        let (delay_us, lasts_us) = (below(&DELAYS_US), 1_000 + below(&LENGTHS_US));
        // A cluster would make no progress if every leader were hit. Faults on voters are never skipped.
        let skipped = kind != FaultKind::BlinkVoter && random.next_u32().is_multiple_of(2);
        if !self.healed && !skipped {
            let fault = PlannedFault {
                at_us: self.now_us + delay_us,
                lasts_us,
                kind,
            };
            self.queue
                .put(fault.at_us, Event::InjectTriggered { fault, node });
        }
    }

    /// Injects a fault that `node` triggered.
    pub(super) fn inject_triggered(&mut self, fault: PlannedFault, node: NodeId) {
        if self.healed {
            return;
        }
        let nodes = match fault.kind {
            FaultKind::IsolateNewLeader | FaultKind::IsolateChanger => self.cut(fault),
            FaultKind::CrashNewLeader => self.crash_some(fault),
            _ => self.blink(node),
        };
        self.record_fault(fault, nodes);
    }

    /// Crashes a node and restarts it almost immediately.
    fn blink(&mut self, node: NodeId) -> Vec<NodeId> {
        const BACK_WITHIN_US: u64 = 1_000;
        self.crash(node);
        let lasts_us = 1 + self.random.of(StreamId::Faults).next_u64() % BACK_WITHIN_US;
        self.restart_after(node, lasts_us);
        vec![node]
    }

    /// Schedules the restart of a crashed node.
    fn restart_after(&mut self, node: NodeId, lasts_us: u64) {
        self.record_scripted(lasts_us, ScriptedFault::Crash(node));
        self.queue.put(self.now_us + lasts_us, Event::Restart { node });
    }

    /// Records a fault that is injected now.
    fn record_scripted(&mut self, lasts_us: u64, fault: ScriptedFault) {
        self.scripted.push(TimedFault {
            at_us: self.now_us,
            lasts_us,
            fault,
        });
    }

    /// Injects a fault from a script.
    pub(super) fn inject_scripted(&mut self, scripted: &TimedFault) -> Result<(), Violation> {
        let lasts_us = scripted.lasts_us;
        self.trace
            .line(self.now_us, format_args!("fault {:?}", scripted.fault));
        match &scripted.fault {
            ScriptedFault::Cut(pairs) => self.cut_pairs(pairs.clone(), lasts_us),
            ScriptedFault::Crash(node) => {
                self.crash(*node);
                self.restart_after(*node, lasts_us);
            }
            ScriptedFault::Pause(node) => self.pause_node(*node, lasts_us),
            ScriptedFault::Hold(node) => self.hold(*node, lasts_us),
            ScriptedFault::Lie(node) => self.lie(*node, lasts_us),
            ScriptedFault::Transfer(to) => self.administer(AdminRequest::Transfer(*to))?,
            ScriptedFault::Members(members) => {
                self.administer(AdminRequest::ChangeMembers(members.clone()))?;
            }
        }
        Ok(())
    }

    fn shuffled(&mut self, stream_id: StreamId) -> Vec<NodeId> {
        let mut ids: Vec<_> = self.nodes.iter().map(|node| node.id).collect();
        let mut random = self.random.of(stream_id);
        for place in (1..ids.len()).rev() {
            ids.swap(place, random.next_u32() as usize % (place + 1));
        }
        ids
    }

    fn leader_or_random(&mut self) -> NodeId {
        let random = self.shuffled(StreamId::Faults)[0];
        self.current_leader().unwrap_or(random)
    }

    /// Partitions the network, replacing any earlier partition.
    fn cut(&mut self, fault: PlannedFault) -> Vec<NodeId> {
        let (shuffled, leader) = (self.shuffled(StreamId::Faults), self.current_leader());
        let (targets, pairs) = cut_pairs(fault.kind, &shuffled, leader);
        self.cut_pairs(pairs, fault.lasts_us);
        targets
    }

    fn cut_pairs(&mut self, pairs: Vec<(NodeId, NodeId)>, lasts_us: u64) {
        self.network.heal();
        for (from, to) in &pairs {
            self.network.cut(*from, *to);
        }
        self.partition += 1;
        self.queue.put(
            self.now_us + lasts_us,
            Event::HealPartition {
                partition: self.partition,
            },
        );
        self.record_scripted(lasts_us, ScriptedFault::Cut(pairs));
    }

    fn crash_some(&mut self, fault: PlannedFault) -> Vec<NodeId> {
        let shuffled = self.shuffled(StreamId::Faults);
        let nodes = match fault.kind {
            FaultKind::CrashLeader | FaultKind::CrashNewLeader => vec![self.leader_or_random()],
            FaultKind::CrashOne => shuffled[..1].to_vec(),
            FaultKind::CrashMinority => shuffled[..(shuffled.len() - 1) / 2].to_vec(),
            _ => shuffled,
        };
        for node in &nodes {
            self.crash(*node);
            // Stagger the restarts.
            let apart_us = self.random.of(StreamId::Faults).next_u64() % 200_000;
            self.restart_after(*node, fault.lasts_us + apart_us);
        }
        nodes
    }

    fn pause(&mut self, fault: PlannedFault) -> Vec<NodeId> {
        let id = match fault.kind {
            FaultKind::PauseLeader => self.leader_or_random(),
            _ => self.shuffled(StreamId::Faults)[0],
        };
        self.pause_node(id, fault.lasts_us);
        vec![id]
    }

    fn pause_node(&mut self, id: NodeId, lasts_us: u64) {
        self.node(id).paused_until_us = self.now_us + lasts_us;
        self.record_scripted(lasts_us, ScriptedFault::Pause(id));
    }

    /// Delays a node's outgoing messages.
    fn hold_back(&mut self, fault: PlannedFault) -> Vec<NodeId> {
        let id = match fault.kind {
            FaultKind::HoldLeader => self.leader_or_random(),
            _ => self.shuffled(StreamId::Faults)[0],
        };
        self.hold(id, fault.lasts_us);
        vec![id]
    }

    fn hold(&mut self, id: NodeId, lasts_us: u64) {
        self.network.hold(id, self.now_us + lasts_us);
        self.record_scripted(lasts_us, ScriptedFault::Hold(id));
    }

    /// Starts a Byzantine fault. The same nodes are Byzantine throughout a run.
    fn inject_byzantine(&mut self, fault: PlannedFault) -> Vec<NodeId> {
        if self.traitors.is_empty() {
            let mut voters = self.shuffled(StreamId::Faults);
            voters.retain(|id| id.0 <= self.config.nodes);
            voters.truncate(self.config.traitors.into());
            self.traitors = voters;
        }
        let traitors = self.traitors.clone();
        for id in &traitors {
            self.lie(*id, fault.lasts_us);
        }
        traitors
    }

    fn lie(&mut self, id: NodeId, lasts_us: u64) {
        self.node(id).byzantine_until_us = self.now_us + lasts_us;
        self.record_scripted(lasts_us, ScriptedFault::Lie(id));
    }

    /// Slows one clock and speeds up the others, within the bound.
    pub(super) fn slow_down(&mut self, slow: NodeId) -> Result<(), Violation> {
        let (now_us, drift_ppm) = (self.now_us, self.config.clock_drift_ppm);
        for id in self.nodes.iter().map(|node| node.id).collect::<Vec<_>>() {
            let rate_ppm = if id == slow {
                1_000_000 - drift_ppm
            } else {
                1_000_000 + drift_ppm
            };
            self.node(id).clock.set_rate(now_us, rate_ppm);
            // A wake-up that was scheduled for a slower clock is too late for a faster one.
            if let Some(process) = &mut self.node(id).process {
                process.wake_at_us = u64::MAX;
            }
            self.after_step(id)?;
        }
        Ok(())
    }

    fn reconfigure(&mut self, fault: PlannedFault) -> Result<Vec<NodeId>, Violation> {
        if self.current_leader().is_none() {
            return Ok(Vec::new());
        }
        let mut nodes = self.shuffled(StreamId::Faults);
        let admin_request = match fault.kind {
            FaultKind::TransferLeadership => {
                nodes.truncate(1);
                AdminRequest::Transfer(nodes[0])
            }
            _ => {
                // At least three stay, so that a crash is survivable.
                let min_members = nodes.len().min(3);
                let random = self.random.of(StreamId::Faults).next_u32();
                let stay = min_members + random as usize % (nodes.len() - min_members + 1);
                nodes.truncate(stay);
                AdminRequest::ChangeMembers(nodes.clone())
            }
        };
        let leader = self.current_leader();
        self.administer(admin_request)?;
        let is_awaited = self.triggers.isolates_changers && fault.kind == FaultKind::ChangeMembers;
        if let Some(leader) = leader.filter(|_| is_awaited) {
            self.schedule_triggered(FaultKind::IsolateChanger, leader);
        }
        Ok(nodes)
    }

    /// Sends an administrative request to the leader, if there is one and it is not paused.
    fn administer(&mut self, admin_request: AdminRequest) -> Result<(), Violation> {
        self.record_scripted(
            0,
            match &admin_request {
                AdminRequest::Transfer(to) => ScriptedFault::Transfer(*to),
                AdminRequest::ChangeMembers(members) => ScriptedFault::Members(members.clone()),
            },
        );
        match self.current_leader() {
            Some(leader) if self.paused(leader).is_none() => self.step(leader, Input::Admin(admin_request)),
            _ => Ok(()),
        }
    }

    /// Ends all faults: the liveness phase begins.
    pub(super) fn heal(&mut self) -> Result<(), Violation> {
        self.trace.line(self.now_us, format_args!("everything heals"));
        self.network.heal();
        self.network.conditions = NetworkConditions::HEALTHY;
        self.sync_us_max = HEALTHY_SYNC_US;
        self.healed = true;
        for id in self.shuffled(StreamId::Healing) {
            self.node(id).paused_until_us = 0;
            self.node(id).byzantine_until_us = 0;
            self.network.hold(id, self.now_us);
            self.queue.put(self.now_us, Event::Restart { node: id });
        }
        self.queue.put(self.now_us, Event::Administer);
        Ok(())
    }
}
