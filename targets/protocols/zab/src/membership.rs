//! Ensemble membership. The voters are fixed. A transaction adds and removes observers, like a ZooKeeper
//! `reconfig` that affects only non-voting servers and so changes no quorum.
//!
//! A change takes effect on a server when it is applied. The leader then closes its connections to the
//! removed observers and ignores them. They keep trying to reconnect, and serve no clients.

use splitbrain_consensus::{Members, NodeId, RequestId, Version};

use crate::Zab;
use crate::message::{Message, Observers, Payload, Zxid};

impl Zab {
    /// Whether `id` belongs to the ensemble in this server's configuration.
    pub(crate) fn is_member(&self, id: NodeId) -> bool {
        self.members.contains(&id) || self.observers.ids.contains(&id)
    }

    /// Proposes the non-voters in `members` as the new observers. Requires that this server is the leader,
    /// that `members` contains every voter, and that no other change is in progress.
    pub(crate) fn change_observers(&mut self, members: Vec<NodeId>) -> bool {
        let (voters, observers): (Vec<_>, Vec<_>) =
            members.into_iter().partition(|id| self.members.contains(id));
        let all_stay = self.members.iter().all(|id| voters.contains(id));
        let observers = sorted(observers);
        let is_current = self.observers.ids == observers;
        let id = RequestId {
            node: self.id,
            incarnation: self.incarnation,
            // No client request has this sequence number.
            seq: 0,
        };
        let serves = self.serves();
        let Some(leading) = self.leading().filter(|_| serves && all_stay) else {
            return false;
        };
        match &leading.observers_proposed {
            Some(proposed) => *proposed == observers,
            None if is_current => true,
            None => {
                leading.observers_proposed = Some(observers.clone());
                self.broadcast(Payload::Observers { id, observers });
                true
            }
        }
    }

    /// Applies the transaction at `zxid`, which replaces the observers.
    pub(crate) fn apply_observers(&mut self, zxid: Zxid, ids: Vec<NodeId>) {
        self.observers = Observers { ids, since: zxid };
        let (members, observers) = (&self.members, &self.observers.ids);
        let crate::state::State::Leading(leading) = &mut self.state else {
            return;
        };
        leading.observers_proposed = None;
        let removed = leading
            .learners
            .extract_if(.., |id, _| !members.contains(id) && !observers.contains(id));
        let left: Vec<_> = removed
            .map(|(id, learner)| (id, learner.channel.connection()))
            .collect();
        for (id, connection) in left {
            self.send(
                id,
                Message::Reset {
                    connection,
                    by_leader: true,
                },
            );
        }
    }

    /// The membership as of the last applied transaction.
    pub(crate) fn applied_members(&self) -> Members {
        Members {
            voters: sorted(self.members.clone()),
            outgoing: Vec::new(),
            observers: self.observers.ids.clone(),
            since: Version(self.observers.since.0),
            committed: true,
        }
    }
}

pub(crate) fn sorted(mut ids: Vec<NodeId>) -> Vec<NodeId> {
    ids.sort_unstable();
    ids.dedup();
    ids
}
