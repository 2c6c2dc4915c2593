//! Whether the condition of a scenario really arose for a read mode. Otherwise the absence of an anomaly proves nothing.

use std::collections::BTreeSet;
use std::ops::Range;

use splitbrain_checker::history::{Action, History, Op, Outcome, ReadModeId};
use splitbrain_reports::comparison;
use splitbrain_reports::results::FaultRecord;
use splitbrain_reports::results::NemesisEvent;

use super::definition::Scenario;

/// The faults of a scenario at one node, and what the clients did meanwhile.
pub(super) struct Episode<'a> {
    pub(super) history: &'a History,
    /// Whether the driver sends requests to other nodes than the client's own.
    pub(super) is_routed: bool,
    pub(super) events: &'a [NemesisEvent],
    /// In the order of [`Scenario::faults`]. There is at least one.
    pub(super) faults: &'a [FaultRecord],
}

impl<'a> Episode<'a> {
    /// The time in which the last of its faults cuts the target off.
    pub(super) fn partition_ns(&self) -> Range<u64> {
        self.faults[self.faults.len() - 1].in_force_ns()
    }

    fn is_target(&self, node: &String) -> bool {
        self.faults.iter().all(|fault| fault.nodes.contains(node))
    }

    pub(super) fn is_at_target(&self, op: &Op) -> bool {
        let node = op.served_by.filter(|_| self.is_routed).or(op.node);
        let node = node.and_then(|node| self.history.nodes.get(usize::from(node.0)));
        node.is_some_and(|node| self.is_target(node))
    }

    /// The reads of a mode at the target.
    pub(super) fn reads(&self, mode: ReadModeId) -> impl Iterator<Item = &'a Op> {
        let ops = self.history.ops.iter();
        ops.filter(move |op| op.action == Action::Read && op.read_mode == Some(mode) && self.is_at_target(op))
    }

    /// Whether the driver sent no read of a mode to the target during the partition, and other nodes served its clients.
    pub(super) fn is_bypassed(&self, mode: ReadModeId) -> bool {
        let partition = self.partition_ns();
        let is_served_elsewhere = |op: &Op| {
            let own = op
                .node
                .and_then(|node| self.history.nodes.get(usize::from(node.0)));
            op.action == Action::Read
                && op.read_mode == Some(mode)
                && op.outcome == Outcome::Ok
                && partition.contains(&op.invoked_ns)
                && own.is_some_and(|node| self.is_target(node))
        };
        !self.reads(mode).any(|op| partition.contains(&op.invoked_ns))
            && self.history.ops.iter().any(is_served_elsewhere)
    }

    /// When another node first acknowledged a write that began at or after `start_ns`, if that was during the partition.
    pub(super) fn written_ns(&self, start_ns: u64) -> Option<u64> {
        let is_unseen = |op: &&Op| {
            op.action != Action::Read
                && op.outcome == Outcome::Ok
                && !self.is_at_target(op)
                && op.invoked_ns >= start_ns
        };
        let first = self.history.ops.iter().filter(is_unseen).map(Op::end_ns).min();
        first.filter(|ns| *ns < self.partition_ns().end)
    }

    /// If the target led at `start_ns`, the last time at which it was seen to still lead.
    pub(super) fn led_until(&self, start_ns: u64) -> Option<u64> {
        let (mut until, mut leads) = (None, false);
        for event in self.events {
            match event {
                NemesisEvent::Node { time, node, role, .. } if self.is_target(node) => match role.as_str() {
                    "leader" if *time <= start_ns || until.is_some() => (until, leads) = (Some(*time), true),
                    // A poll can time out, or find the node paused.
                    "unknown" | "paused" => leads = false,
                    _ if *time <= start_ns => (until, leads) = (None, false),
                    _ => break,
                },
                NemesisEvent::Seen { time, node } if leads && self.is_target(node) => until = Some(*time),
                _ => {}
            }
        }
        until
    }

    /// The time in which the target may serve reads as a deposed leader: until it reports another role after its isolation.
    pub(super) fn deposed_ns(&self) -> Range<u64> {
        let end_ns = self.events.iter().find_map(|event| match event {
            NemesisEvent::Node { time, node, role, .. }
                if *time >= self.partition_ns().start && self.is_target(node) =>
            {
                (!matches!(role.as_str(), "leader" | "unknown" | "paused")).then_some(*time)
            }
            _ => None,
        });
        self.faults[0].start_ns..end_ns.unwrap_or(u64::MAX).max(self.partition_ns().end)
    }

    /// When the target first reported a role after `start_ns`.
    fn first_role_ns(&self, start_ns: u64) -> Option<u64> {
        self.events.iter().find_map(|event| match event {
            NemesisEvent::Node { time, node, role, .. } if *time >= start_ns && self.is_target(node) => {
                (!matches!(role.as_str(), "down" | "unknown" | "paused")).then_some(*time)
            }
            _ => None,
        })
    }

    /// The reads of this mode that could have shown the weakness that the scenario targets.
    pub(super) fn testing_reads(
        &self,
        scenario: Scenario,
        mode: ReadModeId,
        trusts_clocks: bool,
    ) -> Vec<&'a Op> {
        let (first, end_ns) = (self.faults[0].in_force_ns(), self.partition_ns().end);
        // A stalled clock alone hides no write.
        let start_ns = if scenario == Scenario::StalledClock {
            self.partition_ns().start
        } else {
            first.start
        };
        let Some(written_ns) = self.written_ns(start_ns) else {
            return Vec::new();
        };
        let reads = self
            .reads(mode)
            .filter(|op| (written_ns + 1..end_ns).contains(&op.invoked_ns));
        match scenario {
            Scenario::LaggingNode => {
                let is_ahead = |op: &&Op| {
                    op.outcome == Outcome::Ok && op.invoked_ns >= written_ns && !self.is_at_target(op)
                };
                let ahead = self
                    .history
                    .ops
                    .iter()
                    .filter(is_ahead)
                    .filter(|op| op.invoked_ns < end_ns);
                let ahead = BTreeSet::from_iter(ahead.map(|op| (op.process, op.invoked_ns)));
                reads
                    .filter(|op| {
                        ahead
                            .range((op.process, 0)..(op.process, op.invoked_ns))
                            .next()
                            .is_some()
                    })
                    .collect()
            }
            // Only a lease that still looks valid lets such a read succeed.
            Scenario::StalledClock if trusts_clocks => reads
                .filter(|op| op.outcome == Outcome::Ok && op.end_ns() < end_ns)
                .collect(),
            Scenario::IdleLeader | Scenario::StalledClock => {
                let until = self.led_until(first.start);
                reads.filter(|op| Some(op.invoked_ns) < until).collect()
            }
            Scenario::PausedLeader => reads
                .filter(|op| (op.invoked_ns..op.end_ns()).contains(&first.end))
                .collect(),
            Scenario::Restart => {
                let running_ns = self.first_role_ns(first.end).unwrap_or(u64::MAX);
                reads
                    .filter(|op| {
                        op.invoked_ns >= running_ns
                            || op.invoked_ns >= first.end && op.outcome == Outcome::Ok && op.end_ns() < end_ns
                    })
                    .collect()
            }
            Scenario::LongPartition | Scenario::ReadCost => reads.collect(),
        }
    }
}

/// Why a read mode was not tested, if no episode has tested it.
pub(super) fn unmet(scenario: Scenario, trusts_clocks: bool) -> &'static str {
    match scenario {
        Scenario::LaggingNode => "no client moved to the lagging node after a new write",
        Scenario::StalledClock if trusts_clocks => {
            "no read followed a new write while the lease looked valid"
        }
        Scenario::IdleLeader | Scenario::StalledClock => {
            "no read followed a new write while the old leader still led"
        }
        Scenario::PausedLeader => "no read that followed a new write was waiting when the leader resumed",
        Scenario::Restart => "no read reached the restarted node while it was behind",
        Scenario::LongPartition => comparison::Scenario::NO_ISOLATIONS,
        Scenario::ReadCost => comparison::Scenario::NO_ROUND_TRIPS,
    }
}

#[cfg(test)]
pub(super) mod tests {
    use splitbrain_checker::history::{Key, NodeName, ProcessId, Value};

    use super::*;

    /// An operation of a process at a node. The target is node 0.
    fn op(action: Action, (process, node): (u64, u16), time: Range<u64>) -> Op {
        Op {
            process: ProcessId(process),
            key: Key(0),
            action,
            outcome: Outcome::Ok,
            invoked_ns: time.start,
            completed_ns: Some(time.end),
            observed: None,
            version: None,
            read_mode: Some(ReadModeId(0)),
            node: Some(NodeName(node)),
            served_by: None,
            term: None,
            error: None,
        }
    }

    /// Whether these operations test n1, which has one fault from 100 to 200 and another until 300, and leads until 150.
    fn is_tested(scenario: Scenario, trusts_clocks: bool, ops: &[Op]) -> bool {
        let history = History {
            ops: ops.to_vec(),
            nodes: vec!["n1".into(), "n2".into()],
            ..History::default()
        };
        let fault = |stop_ns| FaultRecord {
            nodes: vec!["n1".into()],
            start_ns: 100,
            stop_ns: Some(stop_ns),
            ..FaultRecord::default()
        };
        let role = |time, role: &str| NemesisEvent::Node {
            time,
            node: "n1".into(),
            role: role.into(),
            term: 1,
        };
        let seen = |time| NemesisEvent::Seen {
            time,
            node: "n1".into(),
        };
        let episode = Episode {
            history: &history,
            is_routed: true,
            events: &[
                role(10, "leader"),
                seen(150),
                role(155, "unknown"),
                seen(175),
                role(250, "follower"),
                role(400, "leader"),
            ],
            faults: &[fault(200), fault(300)],
        };
        !episode
            .testing_reads(scenario, ReadModeId(0), trusts_clocks)
            .is_empty()
    }

    pub(in crate::compare) fn write(time: Range<u64>) -> Op {
        op(Action::Write { value: Value(1) }, (0, 1), time)
    }

    pub(in crate::compare) fn read(time: Range<u64>) -> Op {
        op(Action::Read, (1, 0), time)
    }

    #[test]
    fn a_node_is_bypassed_if_other_nodes_serve_all_reads_of_its_clients() {
        let is_bypassed = |servers: &[u16]| {
            let served = |node: &u16| Op {
                served_by: Some(NodeName(*node)),
                ..read(110..120)
            };
            let history = History {
                ops: servers.iter().map(served).collect(),
                nodes: vec!["n1".into(), "n2".into()],
                ..History::default()
            };
            let faults = [FaultRecord {
                nodes: vec!["n1".into()],
                start_ns: 100,
                stop_ns: Some(200),
                ..FaultRecord::default()
            }];
            let episode = Episode {
                history: &history,
                is_routed: true,
                events: &[],
                faults: &faults,
            };
            episode.is_bypassed(ReadModeId(0))
        };
        assert!(is_bypassed(&[1, 1]));
        assert!(!is_bypassed(&[1, 0]) && !is_bypassed(&[]));
    }

    #[test]
    fn a_deposed_leader_is_tested_after_a_new_write_and_while_it_still_leads() {
        let is_tested = |ops: [Op; 2]| is_tested(Scenario::IdleLeader, false, &ops);
        assert!(is_tested([write(110..120), read(130..140)]));
        assert!(
            !is_tested([write(90..120), read(130..140)]),
            "the node may have the write"
        );
        assert!(
            !is_tested([write(110..135), read(130..140)]),
            "the read is concurrent"
        );
        assert!(
            !is_tested([write(110..120), read(160..170)]),
            "it may have stepped down"
        );
        assert!(
            !is_tested([write(110..120), op(Action::Read, (1, 1), 130..140)]),
            "another node"
        );
        let routed = Op {
            served_by: Some(NodeName(0)),
            ..write(110..120)
        };
        assert!(!is_tested([routed, read(130..140)]), "the target took the write");
    }

    #[test]
    fn a_lease_is_tested_only_by_a_read_that_it_allowed() {
        let failed = [
            write(110..120),
            Op {
                outcome: Outcome::Fail,
                ..read(130..140)
            },
        ];
        assert!(
            is_tested(Scenario::StalledClock, false, &failed)
                && !is_tested(Scenario::StalledClock, true, &failed)
        );
        assert!(is_tested(
            Scenario::StalledClock,
            true,
            &[write(110..120), read(160..170)]
        ));
        assert!(
            !is_tested(Scenario::StalledClock, true, &[write(110..120), read(160..310)]),
            "it waited for the heal"
        );
    }

    #[test]
    fn a_stopped_node_is_tested_when_it_runs_again() {
        let reads = [130..190, 130..205, 260..270, 310..320];
        let tested = |scenario| {
            reads
                .clone()
                .map(|time| is_tested(scenario, false, &[write(110..120), read(time)]))
        };
        assert_eq!(tested(Scenario::PausedLeader), [false, true, false, false]);
        assert_eq!(tested(Scenario::Restart), [false, false, true, false]);
    }

    #[test]
    fn a_lagging_node_is_tested_by_a_client_that_has_seen_more() {
        let is_tested = |process| {
            let elsewhere = op(Action::Read, (process, 1), 121..125);
            is_tested(
                Scenario::LaggingNode,
                false,
                &[write(110..120), elsewhere, read(130..140)],
            )
        };
        assert!(is_tested(1) && !is_tested(2));
    }
}
