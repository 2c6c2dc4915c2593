//! Leadership transfer (thesis §3.10). The leader stops accepting requests, brings the target's log up to
//! date, and sends it `TimeoutNow`.

use splitbrain_consensus::{NodeId, Time};

use crate::Raft;
use crate::benchmark::BenchmarkMutant;
use crate::message::Message;
use crate::role::RoleState;

/// A transfer in progress.
#[derive(Debug)]
pub(crate) struct Transfer {
    to: NodeId,
    /// When the leader aborts the transfer and accepts requests again.
    pub(crate) deadline: Time,
    pub(crate) timeout_now_sent: bool,
}

impl Transfer {
    /// For a mutant: a transfer that never completes, because a leader has no progress of its own.
    pub(crate) fn stuck(raft: &Raft) -> Self {
        Self {
            to: raft.id,
            deadline: raft.now,
            timeout_now_sent: false,
        }
    }
}

impl Raft {
    /// Starts a transfer, if this node is the leader and `to` is another voter.
    pub(crate) fn start_transfer(&mut self, to: NodeId) -> bool {
        let eligible = to != self.id && self.memberships.current().is_voter(to);
        let deadline = self.now.plus_micros(self.options.election_timeout_us);
        let Some(leader) = self.role.leader_state_mut() else {
            return false;
        };
        if !eligible || leader.transfer.is_some() {
            return false;
        }
        leader.transfer = Some(Transfer {
            to,
            deadline,
            timeout_now_sent: false,
        });
        self.advance_transfer();
        true
    }

    /// Sends `TimeoutNow` once the target's log is up to date.
    pub(crate) fn advance_transfer(&mut self) {
        let (term, last) = (self.term, self.log.last_index());
        let keeps_lease = self.has(BenchmarkMutant::LeaseSurvivesTransfer);
        let Some(leader) = self.role.leader_state_mut() else {
            return;
        };
        let Some(transfer) = &mut leader.transfer else {
            return;
        };
        let complete = leader
            .progress
            .get(&transfer.to)
            .is_some_and(|progress| progress.match_index >= last);
        if complete && !transfer.timeout_now_sent {
            transfer.timeout_now_sent = true;
            // `TimeoutNow` can be delayed indefinitely, and the election that it triggers ignores the lease.
            leader.lease_revoked = !keeps_lease;
            let to = transfer.to;
            self.send(to, Message::TimeoutNow { term });
        }
    }

    /// Starts an election at the current leader's request.
    pub(crate) fn on_timeout_now(&mut self) {
        let follows = matches!(self.role, RoleState::Follower { .. });
        if follows && self.memberships.current().is_voter(self.id) {
            self.campaign(true);
        }
    }
}
