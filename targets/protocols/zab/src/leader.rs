//! The leader's side of discovery, synchronization and broadcast (DSN paper, §IV; Medeiros 2012, §3.1 and
//! §3.3).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use splitbrain_consensus::{NodeId, Refusal, RequestId, Time, branches};

use crate::Zab;
use crate::benchmark::BenchmarkMutant;
use crate::channel::{Channel, Connection};
use crate::message::{Epoch, Packet, Payload, Request, Txn, Zxid};
use crate::mutants::Mutant;
use crate::state::State;

/// The leader's protocol phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Getting a quorum to accept a new epoch.
    Discovery,
    /// Replicating the leader's history to a quorum.
    Synchronization,
    /// Established, and proposing transactions.
    Broadcast,
}

/// Volatile state on the leader.
#[derive(Debug)]
pub(crate) struct Leading {
    pub(crate) phase: Phase,
    since: Time,
    next_ping: Time,
    /// The new epoch, chosen once a quorum has reported its accepted epochs.
    epoch: Option<Epoch>,
    /// The accepted epoch that each server reported.
    accepted: BTreeMap<NodeId, Epoch>,
    /// The servers that have acknowledged `epoch`.
    epoch_acked: BTreeSet<NodeId>,
    /// The servers that have acknowledged `NewLeader`.
    new_leader_acked: BTreeSet<NodeId>,
    pub(crate) learners: BTreeMap<NodeId, LearnerHandler>,
    /// The counter of the last transaction of this epoch.
    counter: u32,
    /// Pending `sync` requests in arrival order, each with the proposal that must commit first.
    pub(crate) pending_syncs: VecDeque<(Zxid, RequestId)>,
    /// The proposed observers, until the change is committed.
    pub(crate) observers_proposed: Option<Vec<NodeId>>,
}

/// The leader's state for one learner connection.
#[derive(Debug)]
pub(crate) struct LearnerHandler {
    pub(crate) channel: Channel,
    pub(crate) last_contact: Time,
    pub(crate) stage: HandlerStage,
    /// Whether the learner receives proposals, rather than only committed transactions.
    pub(crate) gets_proposals: bool,
    /// The position of the last transaction sent.
    pub(crate) sent: u64,
    /// The learner's log is durable and matches the leader's up to this zxid.
    acked: Zxid,
    /// Only with a mutant: the first proposal of its `Diff` that was not committed when it was sent.
    pub(crate) outstanding: Option<Zxid>,
    sent_commit: Zxid,
}

/// A learner's progress through the phases, as seen by the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HandlerStage {
    /// The connection is open.
    Connected,
    /// `LeaderInfo` was sent.
    EpochSent,
    /// `AckEpoch` was received, with the learner's last zxid.
    EpochAcked { last_zxid: Zxid },
    /// The history up to `last` was sent, followed by `NewLeader`.
    HistorySent { last: Zxid },
    /// `NewLeader` was acknowledged.
    HistoryAcked,
    /// `UpToDate` was sent.
    UpToDate,
}

impl Leading {
    pub(crate) fn new(zab: &Zab) -> Self {
        Self {
            phase: Phase::Discovery,
            since: zab.now,
            next_ping: zab.now.plus_micros(zab.options.tick_us / 2),
            epoch: None,
            accepted: BTreeMap::from([(zab.id, zab.accepted_epoch)]),
            epoch_acked: BTreeSet::new(),
            new_leader_acked: BTreeSet::new(),
            learners: BTreeMap::new(),
            counter: 0,
            pending_syncs: VecDeque::new(),
            observers_proposed: None,
        }
    }

    pub(crate) fn deadline(&self) -> Time {
        let channels = self
            .learners
            .values()
            .filter_map(|learner| learner.channel.deadline());
        channels.fold(self.next_ping, Time::min)
    }
}

impl Zab {
    pub(crate) fn leading(&mut self) -> Option<&mut Leading> {
        match &mut self.state {
            State::Leading(leading) => Some(leading),
            _ => None,
        }
    }

    /// Accepts a learner's connection, replacing any earlier one. A server outside the ensemble is ignored,
    /// because it would reconnect immediately after a reset.
    pub(crate) fn accept_connection(&mut self, from: NodeId, opening: Connection) {
        if !self.is_member(from) {
            return;
        }
        let connection = Connection {
            leader: Some(self.next_endpoint_id()),
            ..opening
        };
        let (now, retransmit_timeout_us) = (self.now, self.options.retransmit_timeout_us);
        let gets_proposals = self.members.contains(&from) || self.is(Mutant::ObserversCounted);
        let Some(leading) = self.leading() else { return };
        leading.learners.insert(
            from,
            LearnerHandler {
                channel: Channel::new(connection, true, retransmit_timeout_us),
                last_contact: now,
                stage: HandlerStage::Connected,
                gets_proposals,
                sent: 0,
                acked: Zxid(0),
                outstanding: None,
                sent_commit: Zxid(0),
            },
        );
    }

    pub(crate) fn on_packet_from_learner(&mut self, from: NodeId, packet: Packet) {
        match packet {
            Packet::FollowerInfo { accepted_epoch } | Packet::ObserverInfo { accepted_epoch } => {
                self.on_info(from, accepted_epoch);
            }
            Packet::AckEpoch {
                current_epoch,
                last_zxid,
            } => self.on_ack_epoch(from, current_epoch, last_zxid),
            Packet::Ack { zxid } => self.on_ack(from, zxid),
            Packet::Request(Request::Broadcast(payload)) => self.broadcast(payload),
            Packet::Request(Request::Sync { id }) => self.on_sync(id),
            _ => {}
        }
        self.advance_leading();
    }

    /// Handles `FollowerInfo` or `ObserverInfo`. A learner that has accepted a later epoch than this leader's
    /// can join only in a new epoch, so the leader steps down. The papers do not cover this case.
    fn on_info(&mut self, from: NodeId, accepted_epoch: Epoch) {
        self.highest_seen_epoch = self.highest_seen_epoch.max(accepted_epoch);
        let keeps_epoch = self.has(BenchmarkMutant::LaterEpochLockedOut);
        let Some(leading) = self.leading() else { return };
        leading.accepted.insert(from, accepted_epoch);
        let is_later = leading.epoch.is_some_and(|epoch| accepted_epoch > epoch);
        branches::report("zab/learner-has-later-epoch", is_later);
        if is_later && !keeps_epoch {
            self.look_for_leader();
        }
    }

    /// Handles `AckEpoch`. The leader's history becomes the epoch's initial history, so no follower in the
    /// quorum may have a more recent one (Medeiros 2012, algorithm 1, line 7; ZooKeeper's "follower is ahead
    /// of the leader").
    fn on_ack_epoch(&mut self, from: NodeId, current_epoch: Option<Epoch>, last_zxid: Zxid) {
        let own = (self.current_epoch, self.log.last());
        let (voter, skips_check) = (self.members.contains(&from), self.is(Mutant::VotesByMyid));
        let Some(leading) = self.leading() else { return };
        if let Some(current_epoch) = current_epoch
            && voter
            && leading.phase == Phase::Discovery
        {
            branches::report("zab/follower-ahead-of-leader", (current_epoch, last_zxid) > own);
            if (current_epoch, last_zxid) > own && !skips_check {
                self.look_for_leader();
                return;
            }
            leading.epoch_acked.insert(from);
        }
        if let Some(learner) = leading.learners.get_mut(&from) {
            learner.stage = HandlerStage::EpochAcked { last_zxid };
        }
    }

    fn on_ack(&mut self, from: NodeId, zxid: Zxid) {
        let Some(leading) = self.leading() else { return };
        let Some(learner) = leading.learners.get_mut(&from) else {
            return;
        };
        match learner.stage {
            HandlerStage::HistorySent { last } => {
                learner.stage = HandlerStage::HistoryAcked;
                learner.acked = last;
                leading.new_leader_acked.insert(from);
            }
            _ => learner.acked = learner.acked.max(zxid),
        }
    }

    /// Takes every step that is now enabled. Called after each packet from a learner and each disk sync.
    pub(crate) fn advance_leading(&mut self) {
        self.choose_epoch();
        self.send_leader_info();
        self.begin_synchronization();
        self.synchronize_learners();
        self.establish();
        self.send_up_to_date();
        self.advance_commit();
    }

    /// Chooses an epoch higher than any that a quorum has accepted (Medeiros 2012, algorithm 1, line 3).
    fn choose_epoch(&mut self) {
        let State::Leading(leading) = &self.state else {
            return;
        };
        if leading.epoch.is_some() || !self.is_quorum(|id| leading.accepted.contains_key(&id)) {
            return;
        }
        let highest = leading.accepted.values().copied().max().unwrap_or_default();
        let epoch = highest.max(self.highest_seen_epoch).next();
        self.accept_epoch(epoch);
        if let Some(leading) = self.leading() {
            leading.epoch = Some(epoch);
        }
    }

    /// Once the leader's own accepted epoch is durable, counts it toward the quorum and sends `LeaderInfo`.
    fn send_leader_info(&mut self) {
        let (id, accepted) = (self.id, self.durable.watermarks().accepted_epoch);
        let Some(leading) = self.leading() else { return };
        let Some(epoch) = leading.epoch.filter(|epoch| accepted >= *epoch) else {
            return;
        };
        leading.epoch_acked.insert(id);
        for learner in leading.learners.values_mut() {
            if learner.stage == HandlerStage::Connected && learner.channel.has_received() {
                learner.stage = HandlerStage::EpochSent;
                learner.channel.send(Packet::LeaderInfo { epoch });
            }
        }
    }

    /// Ends discovery once a quorum has acknowledged the epoch. The leader's log becomes the epoch's initial
    /// history.
    fn begin_synchronization(&mut self) {
        let State::Leading(leading) = &self.state else {
            return;
        };
        let Some(epoch) = leading.epoch else { return };
        if leading.phase != Phase::Discovery || !self.is_quorum(|id| leading.epoch_acked.contains(&id)) {
            return;
        }
        self.set_current_epoch(epoch);
        self.update_vote(epoch);
        if let Some(leading) = self.leading() {
            leading.phase = Phase::Synchronization;
        }
    }

    /// Establishes the leader and commits its history once a quorum has acknowledged `NewLeader` (DSN paper,
    /// phase 2, step l.2.2).
    fn establish(&mut self) {
        let (id, durable, last) = (self.id, self.durable.watermarks(), self.log.last());
        let alone = self.is(Mutant::ServesBeforeSynchronized);
        let Some(leading) = self.leading() else { return };
        if leading.phase != Phase::Synchronization {
            return;
        }
        if Some(durable.current_epoch) == leading.epoch && durable.last == last {
            leading.new_leader_acked.insert(id);
        }
        let State::Leading(leading) = &self.state else {
            return;
        };
        let synchronized = self.is_quorum(|id| leading.new_leader_acked.contains(&id)) || alone;
        if !leading.new_leader_acked.contains(&id) || !synchronized {
            return;
        }
        if let Some(leading) = self.leading() {
            leading.phase = Phase::Broadcast;
        }
        self.commit(last);
    }

    /// Sends `UpToDate` to synchronized learners once the leader is established. Committed transactions are
    /// sent first, so that an observer never learns of a commit before it has the transaction.
    fn send_up_to_date(&mut self) {
        let committed = self.committed;
        let Some(leading) = self.leading() else { return };
        let waiting = |learner: &LearnerHandler| learner.stage == HandlerStage::HistoryAcked;
        if leading.phase != Phase::Broadcast || !leading.learners.values().any(waiting) {
            return;
        }
        self.replicate_to_learners();
        let Some(leading) = self.leading() else { return };
        for learner in leading.learners.values_mut() {
            if learner.stage == HandlerStage::HistoryAcked {
                learner.stage = HandlerStage::UpToDate;
                learner.sent_commit = committed;
                learner.channel.send(Packet::UpToDate { zxid: committed });
            }
        }
    }

    /// Assigns the next zxid to a transaction and logs it (DSN paper, phase 3, step l.3.1). The next `ready`
    /// sends the proposal.
    pub(crate) fn broadcast(&mut self, payload: Payload) {
        let counter_max = self.options.counter_max;
        let (id, epoch) = (payload.id(), self.current_epoch);
        let Some(leading) = self.leading() else { return };
        if leading.phase != Phase::Broadcast {
            return;
        }
        if leading.counter >= counter_max {
            // As with ZooKeeper's `XidRolloverException`, an exhausted counter forces a new epoch.
            if self.is_local_request(id) {
                self.requests.close(id);
                self.refuse(id, Refusal::Unavailable);
            }
            self.look_for_leader();
            return;
        }
        leading.counter += 1;
        let zxid = Zxid::new(epoch, leading.counter);
        self.append(Txn { zxid, payload });
    }

    /// Commits the proposals that a quorum has logged, in zxid order (DSN paper, phase 3, step l.3.2).
    pub(crate) fn advance_commit(&mut self) {
        let State::Leading(leading) = &self.state else {
            return;
        };
        if leading.phase != Phase::Broadcast {
            return;
        }
        // A quorum of followers could commit a proposal that the leader has not yet persisted. Here the
        // leader must have persisted it, so that it applies the transaction before any other server can
        // expose it.
        let own = self.durable.watermarks().last;
        let acked = |id| match leading.learners.get(&id) {
            _ if id == self.id => own,
            Some(learner) => learner.acked,
            None => Zxid(0),
        };
        let zxid = match self.options.mutant {
            Some(Mutant::CommitWithoutQuorum) => own,
            Some(Mutant::ObserversCounted) => {
                let learners = leading.learners.keys().copied();
                let all_servers: Vec<_> = learners.chain([self.id]).collect();
                let enough = self.majority();
                self.quorum(&all_servers).highest_reached_by(|_| enough, acked)
            }
            _ => self.quorum(&self.members).highest_reached(acked),
        };
        self.commit(zxid.min(own));
        self.respond_to_syncs();
    }

    /// Pings learners, drops unresponsive ones, and steps down if there is no quorum.
    pub(crate) fn leader_tick(&mut self) {
        let (now, half_tick_us) = (self.now, self.options.tick_us / 2);
        let limit_us = self.options.sync_limit_us();
        let Some(leading) = self.leading() else { return };
        if now < leading.next_ping {
            return;
        }
        leading.next_ping = now.plus_micros(half_tick_us);
        leading.learners.retain(|_, learner| {
            now.micros_since(learner.last_contact) < limit_us && !learner.channel.is_queue_full()
        });
        for learner in leading.learners.values_mut() {
            learner.channel.send(Packet::Ping);
        }
        let State::Leading(leading) = &self.state else {
            return;
        };
        let overdue = match leading.phase {
            Phase::Broadcast => {
                let has_history = |id| {
                    leading
                        .learners
                        .get(&id)
                        .is_some_and(|learner| learner.stage.has_history())
                };
                !self.is_quorum(|id| id == self.id || has_history(id))
            }
            _ => now.micros_since(leading.since) >= self.options.init_limit_us(),
        };
        if overdue {
            self.look_for_leader();
        }
    }

    /// Queues for each learner the transactions that it lacks, followed by the latest commit.
    pub(crate) fn replicate_to_learners(&mut self) {
        let (last, committed) = (self.log.last_position(), self.log.position_of(self.committed));
        let State::Leading(leading) = &mut self.state else {
            return;
        };
        for learner in leading.learners.values_mut() {
            if !learner.stage.has_history() {
                continue;
            }
            let until = if learner.gets_proposals { last } else { committed };
            while learner.sent < until {
                learner.sent += 1;
                let Some(txn) = self.log.get(learner.sent).cloned() else {
                    continue;
                };
                learner.channel.send(match learner.gets_proposals {
                    true => Packet::Proposal(txn),
                    false => Packet::Inform(txn),
                });
            }
            learner.send_commit(self.committed);
        }
    }
}

impl HandlerStage {
    fn has_history(self) -> bool {
        matches!(
            self,
            Self::HistorySent { .. } | Self::HistoryAcked | Self::UpToDate
        )
    }
}

impl LearnerHandler {
    fn send_commit(&mut self, zxid: Zxid) {
        if self.stage != HandlerStage::UpToDate
            && let Some(zxid) = self.outstanding.take_if(|first| *first <= zxid)
        {
            self.channel.send(Packet::Commit { zxid });
        }
        if self.stage == HandlerStage::UpToDate && self.gets_proposals && self.sent_commit < zxid {
            self.sent_commit = zxid;
            self.channel.send(Packet::Commit { zxid });
        }
    }
}
