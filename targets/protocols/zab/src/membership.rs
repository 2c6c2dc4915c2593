//! Who belongs to the ensemble. The voters are fixed; observers are added and removed by a transaction, as by ZooKeeper's
//! `reconfig` of servers without a vote, which changes no quorum.
//!
//! Such a membership is in force at a server when it is applied there. A leader then ends the connections of those that
//! left, and is silent to them: they ask again and again, and serve nobody meanwhile.

use splitbrain_consensus::{Members, NodeId, RequestId, Version};

use crate::Zab;
use crate::message::{Message, Observers, Payload, Zxid};

impl Zab {
    /// Whether the server belongs to the ensemble, as far as this one knows.
    pub(crate) fn is_member(&self, id: NodeId) -> bool {
        self.members.contains(&id) || self.observers.ids.contains(&id)
    }

    /// Broadcasts that the observers are those of `members` that have no vote, if this server leads, all voters stay, and
    /// no other such change is under way.
    pub(crate) fn change_observers(&mut self, members: Vec<NodeId>) -> bool {
        let (voters, observers): (Vec<_>, Vec<_>) =
            members.into_iter().partition(|id| self.members.contains(id));
        let all_stay = self.members.iter().all(|id| voters.contains(id));
        let observers = sorted(observers);
        let is_so = self.observers.ids == observers;
        let id = RequestId {
            node: self.id,
            incarnation: self.incarnation,
            // No client's request has this number.
            seq: 0,
        };
        let serves = self.serves();
        let Some(leading) = self.leading().filter(|_| serves && all_stay) else {
            return false;
        };
        match &leading.observers_proposed {
            Some(proposed) => *proposed == observers,
            None if is_so => true,
            None => {
                leading.observers_proposed = Some(observers.clone());
                self.broadcast(Payload::Observers { id, observers });
                true
            }
        }
    }

    /// From the transaction at `zxid` on these are the observers.
    pub(crate) fn take_observers(&mut self, zxid: Zxid, ids: Vec<NodeId>) {
        self.observers = Observers { ids, since: zxid };
        let (members, observers) = (&self.members, &self.observers.ids);
        let crate::state::State::Leading(leading) = &mut self.state else {
            return;
        };
        leading.observers_proposed = None;
        let strangers = leading
            .learners
            .extract_if(.., |id, _| !members.contains(id) && !observers.contains(id));
        let left: Vec<_> = strangers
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

    /// The members as this server has applied them.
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
