//! The episode of a combination: it provokes a state, injects a fault, and then makes the cluster depend on the target.

use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::MembershipVariant::{LeaderLeaves, Leave, Replace};
use splitbrain_nemesis::schedule::{EventKind, FaultKind, FaultVariant, FileOp, Schedule, Trigger};

use super::{
    AFTER_SYNC, BEFORE_SYNC, Episodes, ISOLATE, KILL, OUTAGES, PARTITION, PAUSE, POWER, RESPONSE_MS,
    SETTLE_MS, aimed, now, nth,
};
use crate::hunt::combinations::{Combination, Participant, State};
use crate::hunt::loads::{MISSED_WRITES, until_writes};
use crate::workload::Random;

/// The acknowledgements that a node misses before it catches up, and those that a probe waits for.
const MISSED_ACKS: u64 = 20;
const PROBE_ACKS: u64 = 12;
/// These fill many packets, and still fit into most logs.
const BACKLOG_WRITES: u64 = 1_000;
const FULL_PACKET_BYTES: u64 = 1_200;
/// How many combinations in a row may need faults that cannot overlap.
const IMPOSSIBLE_MAX: u32 = 12;

/// The place of an episode in its schedule.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::hunt) struct Planned {
    pub(in crate::hunt) combination: Combination,
    /// The id of its first fault.
    pub(in crate::hunt) first: usize,
    /// The id of the combination's fault. The probe begins with the next.
    pub(in crate::hunt) disturbance: usize,
}

/// A state that is about to begin.
#[derive(Default)]
struct Provoked {
    /// The fault whose target performs the step, unless any node may.
    performer: Option<usize>,
    /// The faults that keep other nodes out.
    out: Vec<usize>,
    /// Whether the membership has changed.
    has_other_members: bool,
}

impl Episodes<'_> {
    /// As [`generate`](Self::generate), with an episode for each combination.
    pub(in crate::hunt) fn compose(
        mut self,
        mut next: impl FnMut(&mut Random) -> Option<Combination>,
        load_ms: u64,
        may_change_members: bool,
    ) -> Option<(Schedule, u64, Vec<Planned>)> {
        self.may_change_members = may_change_members;
        let (mut planned, mut impossible) = (Vec::new(), 0);
        while planned.is_empty() || self.script.expected_ms() < load_ms {
            let (combination, before) = (next(self.random)?, self.script.clone());
            if let Some(disturbance) = self.combination(combination) {
                planned.push(Planned {
                    combination,
                    first: before.next_id(),
                    disturbance,
                });
                self.script.end_episode();
                impossible = 0;
            } else {
                (self.script, impossible) = (before, impossible + 1);
                (impossible < IMPOSSIBLE_MAX).then_some(())?;
            }
        }
        let (schedule, load_ms) = self.script.finish();
        Some((schedule, load_ms, planned))
    }

    /// Returns the fault of the combination.
    fn combination(&mut self, combination: Combination) -> Option<usize> {
        let variants = combination.variants(self.field, self.nodes);
        let variant = (!variants.is_empty()).then(|| self.random.choose(&variants))?;
        // If the uninvolved nodes are out, the target is the only node that the quorums before and after the probe share.
        let removes_uninvolved = self.one_in(2);
        let Provoked {
            performer,
            mut out,
            has_other_members,
        } = self.provoke(combination, removes_uninvolved)?;
        let at = match combination.is_during {
            true => self.during(combination, performer),
            false => self.after(combination, performer),
        };
        let mut fault = self.inject(&[variant], at)?;
        let is_crash = combination.is_crash();
        if is_crash
            && combination.is_during
            && combination.participant == Participant::Node
            && self.one_in(3)
            && combination.state != State::Compaction
        {
            // The node resumes the step from what it has recovered, and crashes in it again.
            self.script.heal(Some(fault));
            let at = self.during(combination, Some(fault));
            fault = self.inject(&[variant], at)?;
        }
        let (target, at) = if combination.participant == Participant::Cluster {
            self.script.wait(if is_crash {
                0
            } else {
                self.script.times.failover_ms
            });
            self.script.heal(Some(fault));
            (
                performer,
                if self.one_in(2) {
                    now("any")
                } else {
                    self.recovered(has_other_members)
                },
            )
        } else if is_crash && self.one_in(2) {
            out.push(fault);
            (Some(fault), now("any"))
        } else {
            // The others continue without the target, which then returns with an outdated state and late messages.
            self.heal_all(&std::mem::replace(&mut out, vec![fault]));
            self.script.wait(SETTLE_MS);
            let mut at = self.served();
            if !self.one_in(3) {
                // The election in a probe could rescue a target that is unable to rejoin.
                self.script.heal_at(out.pop(), at);
                at = self.recovered(has_other_members);
            }
            (Some(fault), at)
        };
        match target.filter(|_| has_other_members && !self.one_in(3)) {
            Some(target) if self.kinds.contains(&FaultKind::Hold) => {
                self.probe_without_quorum(target, at, &out)
            }
            _ => self.probe(target, at, &out),
        }?;
        Some(fault)
    }

    fn provoke(
        &mut self,
        Combination { state, fault, .. }: Combination,
        removes_uninvolved: bool,
    ) -> Option<Provoked> {
        let (mut provoked, served) = (Provoked::default(), self.served());
        provoked.has_other_members = state.changes_members();
        self.leaving = u16::from(matches!(
            state,
            State::Change(FaultVariant::Membership(Leave | LeaderLeaves))
        ));
        let uninvolved = if removes_uninvolved { self.minority() } else { 0 };
        // Only holds can overlap with a fault of their own type.
        let mut outages = OUTAGES.to_vec();
        outages.retain(|it| *it == ISOLATE || it.kind() != fault);
        match state {
            State::Replication | State::Compaction | State::Change(_) => {
                provoked.out =
                    self.remove_several(uninvolved, &outages, served, |_| "healthy follower".to_owned());
                if let State::Change(change) = state {
                    let at = self.served();
                    self.inject(&[change], at)?;
                }
            }
            State::Election => {
                // A paused leader has not stepped down when it returns.
                let first = self.random.choose(&[ISOLATE, PAUSE]);
                outages.sort_by_key(|it| *it != first);
                provoked
                    .out
                    .push(self.inject(&outages, aimed(served, self.leader()))?);
                let others = self.remove_several(uninvolved.saturating_sub(1), &outages, now("any"), |_| {
                    "others healthy".to_owned()
                });
                provoked.out.extend(others);
                self.script.wait(SETTLE_MS);
            }
            State::ColdStart => _ = self.restart(NodeSet::All, served)?,
            State::QuorumLoss => {
                // A hold would deliver the leader's writes as late messages.
                let mut outages = [KILL, PARTITION, POWER, ISOLATE, PAUSE];
                outages[..3].rotate_left(self.random.below(3) as usize);
                let count = self.minority() + 1;
                provoked.out =
                    self.remove_several(count, &outages, served, |_| "healthy follower".to_owned());
                (provoked.out.len() == usize::from(count)).then_some(())?;
                self.script.wait(3 * self.script.times.failover_ms);
                let returning = provoked.out.split_off(uninvolved.into());
                self.heal_all(&returning);
            }
            State::Recovery | State::CatchUp | State::Backlog | State::Snapshot | State::Rollback => {
                // A hold would deliver the missed writes as late messages.
                let (variants, at_leader) = match state {
                    State::Recovery => (
                        self.random.choose(&[[KILL, POWER], [POWER, KILL]]),
                        self.one_in(2),
                    ),
                    State::Rollback => ([PARTITION, ISOLATE], true),
                    // A former leader also misses an election, and has writes that no other node has.
                    _ => (
                        self.random.choose(&[[KILL, PARTITION], [PARTITION, KILL]]),
                        state.needs_flood() && self.one_in(2),
                    ),
                };
                let at = self.served_by(at_leader);
                let performer = self.inject(&[&variants[..], &OUTAGES].concat(), at)?;
                let missed = match state {
                    State::Recovery => now("any"),
                    State::Backlog => until_writes(self.field, BACKLOG_WRITES, self.script.times)?,
                    State::Snapshot => until_writes(self.field, MISSED_WRITES, self.script.times)?,
                    _ => nth(MISSED_ACKS, served.event, "healthy"),
                };
                self.script
                    .wait(if state == State::Recovery { 0 } else { SETTLE_MS });
                // The node learns of this change only from the log or the snapshot that it receives.
                if self.may_change_members && state != State::Recovery && !self.one_in(3) {
                    let at = self.served();
                    provoked.has_other_members =
                        self.inject(&[FaultVariant::Membership(Replace)], at).is_some();
                    self.script.wait(self.script.times.failover_ms);
                }
                let uninvolved = if provoked.has_other_members { 0 } else { uninvolved };
                // After the crash of a leader, no node is known to be a follower.
                let target = if state == State::Recovery {
                    "healthy"
                } else {
                    "healthy follower"
                };
                provoked.out =
                    self.remove_several(uninvolved, &outages, missed.clone(), |_| target.to_owned());
                match provoked.out.is_empty() && state != State::Recovery {
                    true => self.script.heal_at_next(performer, missed),
                    false => self.script.heal(Some(performer)),
                }
                provoked.performer = Some(performer);
            }
        }
        Some(provoked)
    }

    /// An event of the step.
    fn during(&mut self, combination: Combination, performer: Option<usize>) -> Trigger {
        let on = match (performer, combination.state) {
            (Some(fault), _) => self.script.selector("previous", fault),
            (None, State::Replication | State::Compaction) => "healthy follower".to_owned(),
            (None, _) => "healthy".to_owned(),
        };
        // What matters is the state of the disk for a crash, and the messages in flight for any other fault.
        let event = match (self.one_in(2), combination.is_crash()) {
            (true, _) => self.protocol_event(),
            (false, true) => {
                let sync = self.random.choose(&[BEFORE_SYNC, AFTER_SYNC]);
                self.event_or_message(sync)
            }
            (false, false) => self.event_or_message(EventKind::Receive),
        };
        let mut at = match combination.state {
            State::Election | State::ColdStart | State::QuorumLoss => {
                // The first is the only one whose effect no other node has seen.
                let count = self.random.choose(&[1, 1, 2, 3, 4]);
                self.mostly_nth_sync(count, event, &on)
            }
            State::Compaction => {
                let steps = &self.field.compaction_steps;
                Trigger {
                    on: Some(on.clone()),
                    within_ms: until_writes(self.field, MISSED_WRITES, self.script.times)
                        .and_then(|it| it.within_ms),
                    ..steps[self.random.below(steps.len() as u64) as usize].clone()
                }
            }
            // These replace a snapshot or a log.
            State::Snapshot if event.is_file() && !self.one_in(3) => {
                let rename = EventKind::After(FileOp::Rename);
                nth(
                    1,
                    self.random
                        .choose(&[rename, rename, EventKind::Before(FileOp::Unlink)]),
                    &on,
                )
            }
            // Unlike the negotiation before it, the transfer fills its packets.
            State::Backlog | State::Snapshot if event.is_message() && !self.one_in(4) => Trigger {
                min_bytes: Some(FULL_PACKET_BYTES),
                ..nth(1 + self.random.below(3), EventKind::Receive, &on)
            },
            _ => self.any(event, &on),
        };
        // What a node sends before its data is durable then arrives.
        at.hold_ms = (at.event == BEFORE_SYNC && self.one_in(2)).then_some(2 * RESPONSE_MS);
        match combination.participant {
            Participant::Peer if at.event.is_message() || on == "healthy" => aimed(at, "peer"),
            Participant::Peer => aimed(at, &self.source(performer)),
            Participant::Node | Participant::Cluster => at,
        }
    }

    /// The first sign that the step has ended.
    fn after(&mut self, combination: Combination, performer: Option<usize>) -> Trigger {
        self.script.wait(SETTLE_MS);
        let mut at = self.served();
        let (node, peer) = match (performer, combination.state) {
            (Some(fault), _) => (self.script.selector("previous", fault), self.source(performer)),
            (None, State::Replication) => ("healthy follower".to_owned(), self.leader().to_owned()),
            (None, _) => (self.leader().to_owned(), "healthy follower".to_owned()),
        };
        match performer {
            Some(_) if self.field.system.properties().driver.routes_requests() => {
                self.script.wait(self.script.times.start_ms);
            }
            Some(_) => at.on = Some(node.clone()),
            None => {}
        }
        aimed(
            at,
            if combination.participant == Participant::Peer {
                &peer
            } else {
                &node
            },
        )
    }

    /// The node from which the performer of a step receives its data.
    fn source(&self, performer: Option<usize>) -> String {
        let others = performer.map_or("any".to_owned(), |fault| self.script.selector("others", fault));
        format!("{others} {}", self.leader())
    }

    /// Replaces the nodes that are `out` by others, so that the target of a fault completes the only quorum. If the
    /// remaining nodes are then replaced too, only the target has the latest writes, and must lead.
    fn probe(&mut self, target: Option<usize>, mut at: Trigger, out: &[usize]) -> Option<()> {
        let mut out = out.to_vec();
        for _ in 0..=self.random.below(2) {
            let others = |this: &Self| match target {
                Some(fault) => this.script.selector("others", fault) + " healthy",
                None => "healthy".to_owned(),
            };
            // Of two members, one must then stop serving, although the node that has left is still running.
            let removed = self.remove_several(self.minority().max(1), &OUTAGES, at, others);
            (!removed.is_empty()).then_some(())?;
            self.heal_all(&std::mem::replace(&mut out, removed));
            self.script.wait(SETTLE_MS);
            at = nth(PROBE_ACKS, self.served().event, "healthy");
        }
        self.script.heal_at(out.first().copied(), at);
        Some(())
    }

    /// Leaves the target of a fault alone with the nodes that are not members. Only an outdated membership makes them a quorum.
    fn probe_without_quorum(&mut self, target: usize, mut at: Trigger, out: &[usize]) -> Option<()> {
        if let Some(&first) = out.first() {
            if at.event != EventKind::Now {
                self.script.heal_at(Some(first), at);
            }
            self.heal_all(out);
            at = self.served();
        }
        // The target must first receive what it has missed.
        self.script.wait(self.script.times.start_ms);
        let others = self.script.selector("others", target);
        let members = self.inject(&[ISOLATE], aimed(at, &others))?;
        self.script.wait(3 * self.script.times.failover_ms);
        self.script.heal(Some(members));
        Some(())
    }

    /// Removes one node at this event, and the others at once.
    fn remove_several(
        &mut self,
        count: u16,
        outages: &[FaultVariant],
        at: Trigger,
        target: impl Fn(&Self) -> String,
    ) -> Vec<usize> {
        let triggers = std::iter::once(at)
            .chain(std::iter::repeat(now("any")))
            .take(count.into());
        triggers
            .map_while(|at| self.inject(outages, aimed(at, &target(self))))
            .collect()
    }

    fn heal_all(&mut self, faults: &[usize]) {
        for fault in faults {
            self.script.heal(Some(*fault));
        }
    }

    /// A node that is a member when `each` is armed may have left before it can serve.
    fn recovered(&mut self, has_other_members: bool) -> Trigger {
        match has_other_members || self.field.is_driverless() {
            true => self.served(),
            false => Trigger::ack_of_each("healthy"),
        }
    }

    fn minority(&self) -> u16 {
        (self.nodes - self.leaving - 1) / 2
    }
}
