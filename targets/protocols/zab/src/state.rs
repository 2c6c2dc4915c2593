//! Server states and the transitions between them.

use splitbrain_consensus::{CatchUp, NodeId, Role, branches};

use crate::Zab;
use crate::benchmark::BenchmarkMutant;
use crate::channel::{Connection, Frame};
use crate::election::Looking;
use crate::leader::{Leading, Phase};
use crate::learner::Learner;
use crate::message::{Message, ServerState};

/// A server's state, with the data that is specific to it.
#[derive(Debug)]
pub(crate) enum State {
    /// In leader election.
    Looking(Looking),
    /// A follower or an observer.
    Learning(Box<Learner>),
    /// A prospective or established leader.
    Leading(Box<Leading>),
}

impl Zab {
    /// The state in ZooKeeper's terms.
    pub(crate) fn server_state(&self) -> ServerState {
        match &self.state {
            State::Looking(_) => ServerState::Looking,
            State::Learning(_) if self.is_observer() => ServerState::Observing,
            State::Learning(_) => ServerState::Following,
            State::Leading(_) => ServerState::Leading,
        }
    }

    /// The protocol-independent role. A prospective leader counts as a candidate, because it commits nothing
    /// until it is established.
    pub(crate) fn shared_role(&self) -> Role {
        match &self.state {
            _ if self.is_observer() => Role::Observer,
            State::Leading(leading) if leading.phase == Phase::Broadcast => Role::Leader,
            State::Learning(learner) if learner.serves() => Role::Follower,
            _ => Role::Candidate,
        }
    }

    /// The established leader, if known.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        match &self.state {
            State::Leading(_) if self.serves() => Some(self.id),
            State::Learning(learner) if learner.serves() => Some(learner.leader),
            _ => None,
        }
    }

    /// Whether the server serves clients, which requires that it is synchronized and in the broadcast phase.
    /// In other states, ZooKeeper closes its client connections.
    pub(crate) fn serves(&self) -> bool {
        match &self.state {
            State::Looking(_) => false,
            State::Learning(learner) => learner.serves(),
            State::Leading(leading) => leading.phase == Phase::Broadcast,
        }
    }

    /// Leaves the current state and starts a new election round.
    pub(crate) fn look_for_leader(&mut self) {
        if self.has(BenchmarkMutant::InterruptedSnapKept) {
            self.load_incoming_snapshot();
        }
        match &self.state {
            State::Learning(it) => {
                branches::report("zab/catch-up-interrupted", it.catch_up() != CatchUp::None);
            }
            State::Leading(it) => {
                branches::report("zab/leader-not-established", it.phase == Phase::Synchronization);
            }
            State::Looking(_) => {}
        }
        self.close_connections();
        self.fail_pending_requests();
        self.election_epoch += 1;
        self.vote = self.own_vote();
        self.state = State::Looking(Looking::new(self.now));
        self.begin_election();
    }

    /// Starts to follow the elected leader.
    pub(crate) fn follow(&mut self, leader: NodeId) {
        assert_ne!(leader, self.id, "a server cannot follow itself");
        assert!(
            matches!(self.state, State::Looking(_)),
            "only a looking server can finish an election"
        );
        let connection = Connection {
            learner: self.next_endpoint_id(),
            leader: None,
        };
        self.state = State::Learning(Box::new(Learner::new(self, leader, connection)));
    }

    /// Becomes the prospective leader after winning an election.
    pub(crate) fn lead(&mut self) {
        assert!(!self.is_observer(), "an observer is never elected");
        assert!(
            matches!(self.state, State::Looking(_)),
            "only a looking server can finish an election"
        );
        self.state = State::Leading(Box::new(Leading::new(self)));
        self.advance_leading();
    }

    /// Sends `Reset` on every connection, as closing a TCP socket would.
    fn close_connections(&mut self) {
        let (peers, by_leader): (Vec<_>, _) = match &self.state {
            State::Looking(_) => return,
            State::Learning(learner) => (vec![(learner.leader, learner.channel.connection())], false),
            State::Leading(leading) => {
                let learners = leading.learners.iter();
                let peers = learners.map(|(id, learner)| (*id, learner.channel.connection()));
                (peers.collect(), true)
            }
        };
        for (peer, connection) in peers {
            self.send(
                peer,
                Message::Reset {
                    connection,
                    by_leader,
                },
            );
        }
    }

    pub(crate) fn on_frame(&mut self, from: NodeId, frame: Frame) {
        if frame.by_leader {
            self.on_frame_from_leader(from, frame);
        } else {
            self.on_frame_from_learner(from, frame);
        }
    }

    fn on_frame_from_leader(&mut self, from: NodeId, frame: Frame) {
        let now = self.now;
        let packets = match &mut self.state {
            State::Learning(learner) if learner.leader == from && learner.channel.is(frame.connection) => {
                learner.last_contact = now;
                learner.channel.receive(frame, now)
            }
            _ => return self.reset(from, frame.connection, false),
        };
        for packet in packets {
            // An earlier packet may have closed the connection.
            if matches!(&self.state, State::Learning(learner) if learner.leader == from) {
                self.on_packet_from_leader(packet);
            }
        }
    }

    fn on_frame_from_learner(&mut self, from: NodeId, frame: Frame) {
        let opens = frame.connection.leader.is_none();
        let State::Leading(leading) = &self.state else {
            // A looking server may be about to win the election, so let the learner retransmit its opening
            // frame.
            if !(opens && matches!(self.state, State::Looking(_))) {
                self.reset(from, frame.connection, true);
            }
            return;
        };
        let known = leading.learners.get(&from).map(|learner| &learner.channel);
        match known {
            Some(channel) if channel.is(frame.connection) => {}
            // A delayed opening frame of an earlier connection.
            Some(channel) if opens && channel.connection().learner > frame.connection.learner => return,
            _ if opens => self.accept_connection(from, frame.connection),
            _ => return self.reset(from, frame.connection, true),
        }
        let now = self.now;
        let State::Leading(leading) = &mut self.state else {
            return;
        };
        let Some(learner) = leading.learners.get_mut(&from) else {
            return;
        };
        learner.last_contact = now;
        let connection = learner.channel.connection();
        for packet in learner.channel.receive(frame, now) {
            // An earlier packet may have made the leader step down.
            if self.has_connection(from, connection) {
                self.on_packet_from_learner(from, packet);
            }
        }
    }

    fn has_connection(&self, learner: NodeId, connection: Connection) -> bool {
        let State::Leading(leading) = &self.state else {
            return false;
        };
        let learner = leading.learners.get(&learner);
        learner.is_some_and(|learner| learner.channel.connection() == connection)
    }

    fn reset(&mut self, to: NodeId, connection: Connection, by_leader: bool) {
        self.send(
            to,
            Message::Reset {
                connection,
                by_leader,
            },
        );
    }

    /// Handles a connection reset by the peer. A delayed reset of an earlier connection is ignored.
    pub(crate) fn on_reset(&mut self, from: NodeId, connection: Connection, by_leader: bool) {
        match &mut self.state {
            State::Learning(learner)
                if by_leader && learner.leader == from && learner.channel.connection() == connection =>
            {
                self.look_for_leader();
            }
            State::Leading(leading) if !by_leader => {
                let learner = leading.learners.get(&from);
                if learner.is_some_and(|learner| learner.channel.connection() == connection) {
                    leading.learners.remove(&from);
                }
            }
            _ => {}
        }
    }
}
