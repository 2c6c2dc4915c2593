//! The FIFO channel between a learner and its leader. ZAB assumes the guarantees that ZooKeeper gets from
//! TCP: packets arrive in order and without gaps until the connection closes (DSN paper, §II). The host's
//! network drops, duplicates and reorders messages, so the channel adds sequence numbers, acknowledgments and
//! retransmission.
//!
//! Both ends contribute to a connection's ID. Otherwise, a connection that a duplicate opening frame reopens
//! at the leader would be indistinguishable from the original. Frames of other connections are not processed.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Incarnation, Time};

use crate::message::{Packet, Txn};

/// The maximum number of unacknowledged packets in flight.
const WINDOW_PACKETS: usize = 512;
/// The maximum length of the send queue. A peer that falls further behind is disconnected.
const QUEUE_PACKETS_MAX: usize = 1 << 17;
/// The limits of a frame, in packets and in approximate bytes.
const FRAME_PACKETS_MAX: usize = 128;
const FRAME_BYTES_MAX: usize = 128 * 1024;
/// After this many packets, an acknowledgment is sent without waiting to piggyback on data.
const UNACKNOWLEDGED_MAX: u64 = 64;
/// The maximum number of times that the retransmission timeout doubles.
const BACKOFF_MAX: u32 = 2;

/// One end's part of a connection ID. A server never reuses one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct EndpointId {
    /// The server's incarnation.
    pub incarnation: Incarnation,
    /// A counter within that incarnation.
    pub count: u64,
}

/// A connection ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Connection {
    /// Chosen by the learner, which opens the connection.
    pub learner: EndpointId,
    /// Chosen by the leader. `None` until the learner has received a frame from it.
    pub leader: Option<EndpointId>,
}

/// A batch of packets on a connection, with a cumulative acknowledgment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frame {
    /// The connection.
    pub connection: Connection,
    /// Whether the sender is the leader.
    pub by_leader: bool,
    /// The sequence number of the first packet. Numbering starts at 1.
    pub first: u64,
    /// Packets with consecutive sequence numbers.
    pub packets: Vec<Packet>,
    /// The sender has received all packets up to this sequence number.
    pub received: u64,
}

/// One end of a connection.
#[derive(Debug)]
pub(crate) struct Channel {
    connection: Connection,
    by_leader: bool,
    retransmit_timeout_us: u64,
    /// Unacknowledged packets. The first has sequence number `acked + 1`.
    outgoing: VecDeque<Packet>,
    acked: u64,
    /// The number of packets in `outgoing` that have been sent at least once.
    in_flight: usize,
    retransmit_at: Time,
    backoff: u32,
    /// All packets up to this sequence number have been received.
    received: u64,
    /// Packets that arrived out of order, by sequence number.
    out_of_order: BTreeMap<u64, Packet>,
    /// The number of packets received since the last acknowledgment, and the deadline for the next one.
    unacknowledged: u64,
    acknowledge_at: Time,
}

impl Channel {
    pub(crate) fn new(connection: Connection, by_leader: bool, retransmit_timeout_us: u64) -> Self {
        Self {
            connection,
            by_leader,
            retransmit_timeout_us,
            outgoing: VecDeque::new(),
            acked: 0,
            in_flight: 0,
            retransmit_at: Time(0),
            backoff: 0,
            received: 0,
            out_of_order: BTreeMap::new(),
            unacknowledged: 0,
            acknowledge_at: Time(0),
        }
    }

    pub(crate) fn connection(&self) -> Connection {
        self.connection
    }

    /// Whether the ID identifies this connection. The learner does not know the leader's part at first.
    pub(crate) fn is(&self, id: Connection) -> bool {
        let opening = self.by_leader && id.leader.is_none();
        let opened = !self.by_leader && self.connection.leader.is_none();
        self.connection.learner == id.learner && (opening || opened || self.connection.leader == id.leader)
    }

    /// Whether any packet has been received.
    pub(crate) fn has_received(&self) -> bool {
        self.received > 0
    }

    /// Whether the send queue has exceeded its limit.
    pub(crate) fn is_queue_full(&self) -> bool {
        self.outgoing.len() > QUEUE_PACKETS_MAX
    }

    pub(crate) fn send(&mut self, packet: Packet) {
        self.outgoing.push_back(packet);
    }

    /// Handles a frame of this connection, and returns the packets that can now be delivered in order.
    pub(crate) fn receive(&mut self, frame: Frame, now: Time) -> Vec<Packet> {
        debug_assert!(
            self.is(frame.connection),
            "the caller checks the connection ID first"
        );
        if !self.by_leader {
            self.connection.leader = frame.connection.leader;
        }
        self.acknowledged(frame.received, now);
        let mut ready = Vec::new();
        for (packet, number) in frame.packets.into_iter().zip(frame.first..) {
            if number <= self.received {
                // A duplicate. The acknowledgment may have been lost, so resend it immediately.
                self.unacknowledged = UNACKNOWLEDGED_MAX;
            } else if number == self.received + 1 && self.out_of_order.is_empty() {
                self.received = number;
                ready.push(packet);
            } else if number - self.received <= WINDOW_PACKETS as u64 {
                self.out_of_order.insert(number, packet);
            }
        }
        while let Some(packet) = self.out_of_order.remove(&(self.received + 1)) {
            self.received += 1;
            ready.push(packet);
        }
        if !ready.is_empty() {
            if self.unacknowledged == 0 {
                self.acknowledge_at = now.plus_micros(self.retransmit_timeout_us / 4);
            }
            self.unacknowledged += ready.len() as u64;
        }
        ready
    }

    fn acknowledged(&mut self, up_to: u64, now: Time) {
        let newly_acked = up_to.saturating_sub(self.acked);
        let newly_acked = usize::try_from(newly_acked)
            .unwrap_or(usize::MAX)
            .min(self.in_flight);
        if newly_acked == 0 {
            return;
        }
        self.outgoing.drain(..newly_acked);
        self.acked += newly_acked as u64;
        self.in_flight -= newly_acked;
        self.backoff = 0;
        self.retransmit_at = now.plus_micros(self.retransmit_timeout_us);
    }

    /// The frames to send now.
    pub(crate) fn frames(&mut self, now: Time) -> Vec<Frame> {
        let mut frames = Vec::new();
        let window = self.outgoing.len().min(WINDOW_PACKETS);
        let retransmit = self.in_flight > 0 && now >= self.retransmit_at;
        let from = if retransmit { 0 } else { self.in_flight };
        if retransmit || (self.in_flight == 0 && window > 0) {
            self.backoff = if retransmit {
                (self.backoff + 1).min(BACKOFF_MAX)
            } else {
                0
            };
            self.retransmit_at = now.plus_micros(self.retransmit_timeout_us << self.backoff);
        }
        let mut next = from;
        while next < window {
            let packets = self.next_frame_packets(next, window);
            let first = self.acked + 1 + next as u64;
            next += packets.len();
            frames.push(self.frame(first, packets));
        }
        self.in_flight = self.in_flight.max(window);
        let acknowledge = self.unacknowledged >= UNACKNOWLEDGED_MAX
            || self.unacknowledged > 0 && now >= self.acknowledge_at;
        if frames.is_empty() && acknowledge {
            frames.push(self.frame(self.acked + 1, Vec::new()));
        }
        if !frames.is_empty() {
            self.unacknowledged = 0;
        }
        frames
    }

    fn next_frame_packets(&self, from: usize, to: usize) -> Vec<Packet> {
        let mut bytes = 0;
        let waiting = self.outgoing.range(from..to).take(FRAME_PACKETS_MAX);
        let fits = |packet: &&Packet| {
            let room = bytes < FRAME_BYTES_MAX;
            bytes += approximate_bytes(packet);
            room
        };
        waiting.take_while(fits).cloned().collect()
    }

    fn frame(&self, first: u64, packets: Vec<Packet>) -> Frame {
        Frame {
            connection: self.connection,
            by_leader: self.by_leader,
            first,
            packets,
            received: self.received,
        }
    }

    /// The time of the next retransmission or delayed acknowledgment.
    pub(crate) fn deadline(&self) -> Option<Time> {
        let retransmit = (self.in_flight > 0).then_some(self.retransmit_at);
        let acknowledge = (self.unacknowledged > 0).then_some(self.acknowledge_at);
        [retransmit, acknowledge].into_iter().flatten().min()
    }
}

/// The approximate size of a packet, excluding fixed overhead.
fn approximate_bytes(packet: &Packet) -> usize {
    match packet {
        Packet::Snap { piece, .. } => piece.len(),
        Packet::Proposal(Txn { payload, .. }) | Packet::Inform(Txn { payload, .. }) => payload.bytes(),
        Packet::Request(crate::message::Request::Broadcast(payload)) => payload.bytes(),
        _ => 16,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::message::Zxid;

    const REPEAT_US: u64 = 1_000;

    fn number(count: u64) -> EndpointId {
        EndpointId {
            incarnation: Incarnation(1),
            count,
        }
    }

    fn ends() -> (Channel, Channel) {
        let opening = Connection {
            learner: number(1),
            leader: None,
        };
        let accepted = Connection {
            leader: Some(number(2)),
            ..opening
        };
        (
            Channel::new(opening, false, REPEAT_US),
            Channel::new(accepted, true, REPEAT_US),
        )
    }

    fn packet(value: u64) -> Packet {
        Packet::Ack { zxid: Zxid(value) }
    }

    /// What the network does with a frame.
    #[derive(Clone, Copy, Debug)]
    enum Delivery {
        Lost,
        Twice,
        Late,
        OnTime,
    }

    fn deliveries() -> impl Strategy<Value = Vec<Delivery>> {
        let delivery = prop_oneof![
            Just(Delivery::Lost),
            Just(Delivery::Twice),
            Just(Delivery::Late),
            Just(Delivery::OnTime)
        ];
        prop::collection::vec(delivery, 0..400)
    }

    /// Exchanges frames for `rounds` rounds, and returns the packets delivered to the learner and to the
    /// leader.
    fn exchange(
        learner: &mut Channel,
        leader: &mut Channel,
        deliveries: &[Delivery],
        rounds: u64,
    ) -> [Vec<Packet>; 2] {
        let ends = [learner, leader];
        let mut arrived = [Vec::new(), Vec::new()];
        let mut late: [Vec<Frame>; 2] = [Vec::new(), Vec::new()];
        let mut delivery = deliveries.iter().chain(std::iter::repeat(&Delivery::OnTime));
        for round in 0..rounds {
            let now = Time(round * REPEAT_US / 2);
            for from in [0, 1] {
                let mut frames = std::mem::take(&mut late[from]);
                for frame in ends[from].frames(now) {
                    match delivery.next().expect("an endless supply") {
                        Delivery::Lost => {}
                        Delivery::Twice => frames.extend([frame.clone(), frame]),
                        Delivery::Late => late[from].push(frame),
                        Delivery::OnTime => frames.push(frame),
                    }
                }
                // Deliver in reverse order, to test reordering.
                for frame in frames.into_iter().rev() {
                    if ends[1 - from].is(frame.connection) {
                        arrived[1 - from].extend(ends[1 - from].receive(frame, now));
                    }
                }
            }
        }
        arrived
    }

    proptest! {
        #![proptest_config(splitbrain_stage::simulation::seeded(256))]

        #[test]
        fn packets_arrive_once_and_in_order(deliveries in deliveries(), counts in (1_u64..700, 0_u64..700)) {
            let (mut learner, mut leader) = ends();
            (0..counts.0).for_each(|value| learner.send(packet(value)));
            (0..counts.1).for_each(|value| leader.send(packet(value)));
            let [at_learner, at_leader] = exchange(&mut learner, &mut leader, &deliveries, 3_000);
            prop_assert_eq!(at_leader, (0..counts.0).map(packet).collect::<Vec<_>>());
            prop_assert_eq!(at_learner, (0..counts.1).map(packet).collect::<Vec<_>>());
            prop_assert_eq!(learner.deadline(), None, "nothing is left to send");
            prop_assert_eq!(leader.deadline(), None);
        }
    }

    #[test]
    fn frames_of_another_connection_are_distinguished() {
        let (mut learner, leader) = ends();
        let opening = learner.connection();
        assert!(
            leader.is(opening),
            "the learner does not know the leader's number yet"
        );
        assert!(
            learner.is(leader.connection()),
            "and takes it from the first frame"
        );
        let frame = Frame {
            connection: leader.connection(),
            by_leader: true,
            first: 1,
            packets: vec![Packet::Ping],
            received: 0,
        };
        assert_eq!(learner.receive(frame, Time(0)), [Packet::Ping]);
        let again = Connection {
            leader: Some(number(3)),
            ..opening
        };
        assert!(
            !learner.is(again),
            "opened a second time by a copy of the first frame"
        );
        let later = Connection {
            learner: number(9),
            ..leader.connection()
        };
        assert!(!leader.is(later));
    }

    #[test]
    fn at_most_one_window_is_in_flight() {
        let (mut learner, _) = ends();
        (0..2_000).for_each(|value| learner.send(packet(value)));
        let frames = learner.frames(Time(0));
        let sent: usize = frames.iter().map(|frame| frame.packets.len()).sum();
        assert_eq!(sent, WINDOW_PACKETS);
        assert!(
            frames
                .iter()
                .all(|frame| frame.packets.len() <= FRAME_PACKETS_MAX)
        );
        assert!(learner.frames(Time(1)).is_empty());
    }
}
