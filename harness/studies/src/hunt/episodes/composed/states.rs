//! Provoking the state of a combination, and the events during and after its step.

use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::MembershipVariant::{LeaderLeaves, Leave, Replace};
use splitbrain_nemesis::schedule::{EventKind, FaultSpec, FileOp, Trigger};

use crate::hunt::combinations::{Combination, Participant, State};
use crate::hunt::episodes::{
    AFTER_SYNC, BEFORE_SYNC, Episodes, ISOLATE, KILL, OUTAGES, PARTITION, PAUSE, POWER, RESPONSE_MS,
    SETTLE_MS, aimed, now, nth,
};
use crate::hunt::loads::{MISSED_WRITES, until_writes};
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_nemesis::schedule::Target;

/// The acknowledgements that a node misses before it catches up.
const MISSED_ACKS: u64 = 20;
/// These fill many packets, and still fit into most logs.
const BACKLOG_WRITES: u64 = 1_000;
const FULL_PACKET_BYTES: u64 = 1_200;

/// A state that is about to begin.
#[derive(Default)]
pub(super) struct Provoked {
    /// The fault whose target performs the step, unless any node may.
    pub(super) performer: Option<usize>,
    /// The faults that keep other nodes out.
    pub(super) out: Vec<usize>,
    /// Whether the membership has changed.
    pub(super) has_other_members: bool,
}

impl Episodes<'_> {
    pub(super) fn provoke(
        &mut self,
        Combination { state, fault, .. }: Combination,
        removes_uninvolved: bool,
    ) -> Option<Provoked> {
        let (mut provoked, served) = (Provoked::default(), self.served());
        provoked.has_other_members = state.changes_members();
        self.leaving = u16::from(matches!(
            state,
            State::Change(fault) if matches!(fault.target(), Target::Membership(Leave | LeaderLeaves))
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
                    State::Snapshot => self.until_compacted()?,
                    _ => nth(MISSED_ACKS, served.event, "healthy"),
                };
                self.script
                    .wait(if state == State::Recovery { 0 } else { SETTLE_MS });
                // The node learns of this change only from the log or the snapshot that it receives.
                if self.may_change_members && state != State::Recovery && !self.one_in(3) {
                    let at = self.served();
                    provoked.has_other_members = self
                        .inject(
                            &[FaultSpec::new(FaultKind::Membership, Target::Membership(Replace))],
                            at,
                        )
                        .is_some();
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
                if !provoked.out.is_empty() && state != State::Recovery && self.one_in(2) {
                    // The node then also stores a term that the uninvolved nodes do not have.
                    self.restart(NodeSet::One, now(self.leader()));
                }
                match provoked.out.is_empty() && state != State::Recovery {
                    true => self.script.heal_at_next(performer, missed),
                    false => self.script.heal(Some(performer)),
                }
                provoked.performer = Some(performer);
            }
        }
        Some(provoked)
    }

    /// Fires when the leader has probably discarded the log that an absent node needs, usually as soon as it compacts.
    fn until_compacted(&mut self) -> Option<Trigger> {
        let writes = until_writes(self.field, MISSED_WRITES, self.script.times)?;
        // Some systems keep thousands of entries behind their snapshot.
        let Some(step) = self.field.compaction_steps.first().filter(|_| !self.one_in(3)) else {
            return Some(writes);
        };
        Some(Trigger {
            on: Some(self.leader().to_owned()),
            count: Some(1 + self.random.below(2)),
            within_ms: writes.within_ms,
            ..step.clone()
        })
    }

    /// One of the file operations that the survey of crash points has observed.
    fn observed_step(&mut self, steps: &[Trigger], on: &str) -> Trigger {
        Trigger {
            on: Some(on.to_owned()),
            count: Some(self.random.choose(&[1, 1, 1, 2])),
            ..steps[self.random.below(steps.len() as u64) as usize].clone()
        }
    }

    /// An event of the step.
    pub(super) fn during(&mut self, combination: Combination, performer: Option<usize>) -> Trigger {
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
        let observed = match combination.state {
            State::Snapshot => &self.field.compaction_steps[..],
            State::CatchUp | State::Rollback => &self.field.election_steps,
            _ => &[],
        };
        let mut at = match combination.state {
            _ if combination.is_crash() && !observed.is_empty() && !self.one_in(4) => {
                self.observed_step(observed, &on)
            }
            State::Election | State::ColdStart | State::QuorumLoss => {
                // The first is the only one whose effect no other node has seen.
                let count = self.random.choose(&[1, 1, 2, 3, 4]);
                self.mostly_nth_sync(count, event, &on)
            }
            State::Compaction => Trigger {
                within_ms: until_writes(self.field, MISSED_WRITES, self.script.times)
                    .and_then(|it| it.within_ms),
                ..self.observed_step(&self.field.compaction_steps, &on)
            },
            // These replace a snapshot or a log.
            State::Snapshot if event.is_file() && !self.one_in(3) => {
                let rename = EventKind::After(FileOp::Rename);
                nth(
                    1 + self.random.below(2),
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
    pub(super) fn after(&mut self, combination: Combination, performer: Option<usize>) -> Trigger {
        self.script.wait(match combination.state {
            // A change is only requested, and clients are served meanwhile.
            State::Change(_) => self.script.times.start_ms + self.script.times.failover_ms,
            _ => SETTLE_MS,
        });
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
}
