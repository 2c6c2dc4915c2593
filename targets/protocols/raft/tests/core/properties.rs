//! Property tests under random faults. Messages are dropped, duplicated, reordered and replayed much later.
//! Clocks advance arbitrarily, and power can fail between any two steps, keeping any prefix of the unsynced
//! records. The checks of [`crate::cluster`] must hold after every step, local reads must be monotonic, and
//! the cluster must serve clients once the faults end.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::sample::Index;
use splitbrain_consensus::{Incarnation, NodeId, Protocol, Setup, Time, Version};
use splitbrain_raft::message::{self, LogPosition, Message, Record, Term};
use splitbrain_raft::{Options, Raft, ReadMode};
use splitbrain_stage::{Envelope, Response};

use crate::cluster::{Cluster, RaftCluster, Replayed, n};

const VOTERS: u16 = 3;
const NODES: u16 = 4;
/// How long the healed cluster may take to serve a client, in heartbeat intervals.
const RECOVERY_INTERVALS_MAX: u32 = 200;

/// A randomly generated step.
#[derive(Clone, Debug)]
enum Action {
    /// A message arrives, not necessarily the oldest.
    Deliver(Index),
    /// A message arrives, and may arrive again.
    DeliverCopy(Index),
    Lose(Index),
    /// Redelivers earlier messages.
    Echo(Vec<Index>),
    Time(NodeId, u64),
    Sync(NodeId),
    Crash(NodeId, usize),
    Start(NodeId),
    Write(NodeId),
    Read(NodeId, ReadMode),
    Members(NodeId, Vec<NodeId>),
    Transfer(NodeId, NodeId),
}

fn node() -> impl Strategy<Value = NodeId> {
    (1..=NODES).prop_map(NodeId)
}

fn action() -> impl Strategy<Value = Action> {
    let index = any::<Index>;
    let mode = prop::sample::select(ReadMode::ALL.map(|(mode, _)| mode).to_vec());
    let members = prop::sample::subsequence((1..=NODES).map(NodeId).collect::<Vec<_>>(), 2..=4);
    prop_oneof![
        100 => index().prop_map(Action::Deliver),
        10 => index().prop_map(Action::DeliverCopy),
        3 => index().prop_map(Action::Lose),
        3 => prop::collection::vec(index(), 1..6).prop_map(Action::Echo),
        14 => (node(), 1_u64..250).prop_map(|(id, ms)| Action::Time(id, ms)),
        40 => node().prop_map(Action::Sync),
        1 => (node(), 0_usize..8).prop_map(|(id, torn)| Action::Crash(id, torn)),
        6 => node().prop_map(Action::Start),
        14 => node().prop_map(Action::Write),
        10 => (node(), mode).prop_map(|(id, mode)| Action::Read(id, mode)),
        1 => (node(), members).prop_map(|(id, members)| Action::Members(id, members)),
        1 => (node(), node()).prop_map(|(from, to)| Action::Transfer(from, to)),
    ]
}

/// The cluster and the test's own state.
struct FaultTest {
    cluster: Cluster,
    delivered: Vec<Envelope<Message>>,
    /// The version that each node last exposed to a local read.
    shown: BTreeMap<NodeId, Version>,
    writes: u64,
}

impl FaultTest {
    fn new() -> Self {
        let mut options = Options::default();
        for (name, value) in [
            ("snapshot-threshold-entries", "6"),
            ("snapshot-trailing-entries", "2"),
            ("snapshot-piece-bytes", "16"),
            ("append-entries-max", "2"),
            ("append-window", "3"),
        ] {
            options.set(name, value).expect("a known option");
        }
        let mut cluster = Cluster::new(VOTERS, 0, options);
        for joiner in VOTERS + 1..=NODES {
            cluster.add(n(joiner));
        }
        cluster.elect(n(1));
        cluster.manual_sync = true;
        Self {
            cluster,
            delivered: Vec::new(),
            shown: BTreeMap::new(),
            writes: 0,
        }
    }

    fn apply(&mut self, action: Action) {
        let cluster = &mut self.cluster;
        match action {
            Action::Deliver(place) => {
                if let Some(envelope) = cluster.take(place) {
                    self.delivered.push(envelope.clone());
                    cluster.deliver_envelope(envelope);
                }
            }
            Action::DeliverCopy(place) => {
                if let Some(envelope) = cluster.take(place) {
                    cluster.in_flight().push_back(envelope.clone());
                    cluster.deliver_envelope(envelope);
                }
            }
            Action::Lose(place) => drop(cluster.take(place)),
            Action::Echo(places) => {
                for place in places.iter().filter(|_| !self.delivered.is_empty()) {
                    cluster.deliver_envelope(place.get(&self.delivered).clone());
                }
            }
            Action::Time(id, ms) => cluster.advance_ms(ms, &[id]),
            Action::Sync(id) => cluster.sync(id),
            Action::Crash(id, torn) => {
                cluster.crash(id, torn);
                assert_vote_is_remembered(id, cluster.synced(id));
            }
            Action::Start(id) if cluster.core(id).is_none() => cluster.start(id),
            Action::Start(_) => {}
            Action::Write(id) => {
                self.writes += 1;
                cluster.write(id, &format!("k{}={}", self.writes % 3, self.writes));
            }
            Action::Read(id, mode) => self.read(id, mode),
            Action::Members(id, members) => {
                cluster.change_members(id, &members);
            }
            Action::Transfer(from, to) => {
                cluster.transfer(from, to);
            }
        }
        self.cluster.take_trace();
    }

    fn read(&mut self, id: NodeId, mode: ReadMode) {
        let request = self.cluster.read(id, mode, "k1");
        let answered = matches!(self.cluster.answer(request), Some(Response::Result(_)));
        // Only a leader serves a `LeaderLocal` read immediately.
        if matches!(mode, ReadMode::FollowerLocal | ReadMode::LeaderLocal) && answered {
            let applied = self.cluster.status(id).applied;
            let before = self.shown.insert(id, applied).unwrap_or_default();
            assert!(applied >= before, "{id} showed {before:?}, and now {applied:?}");
        }
    }

    /// Heals all faults. Returns whether a write then succeeds in time.
    fn recovers(&mut self) -> bool {
        for id in self.cluster.ids() {
            if self.cluster.core(id).is_none() {
                self.cluster.start(id);
            }
            self.cluster.sync(id);
        }
        self.cluster.manual_sync = false;
        for _ in 0..RECOVERY_INTERVALS_MAX {
            self.cluster.deliver_all();
            let leader = self.cluster.ids().into_iter().find(|id| self.cluster.leads(*id));
            if let Some(leader) = leader {
                let write = self.cluster.write(leader, "calm=1");
                self.cluster.deliver_all();
                if self.cluster.answer(write) == Some(&Response::Result("ok".into())) {
                    return true;
                }
            }
            self.cluster.advance_ms(40, &self.cluster.ids());
            self.cluster.take_trace();
        }
        false
    }
}

/// Checks that a node that starts from these records ignores vote requests for an election timeout, and then
/// grants its vote only to the candidate that it already voted for, if any. (Recovery of the term and log is
/// checked at every start.)
fn assert_vote_is_remembered(id: NodeId, records: &[Record]) {
    let replayed = Replayed::of(records);
    let term = Term(replayed.term);
    for candidate in (1..=NODES).map(NodeId).filter(|candidate| *candidate != id) {
        let setup = Setup {
            id,
            members: (1..=VOTERS).map(NodeId).collect(),
            observers: Vec::new(),
            incarnation: Incarnation(u64::MAX),
            seed: 0,
            options: Options::default(),
        };
        let mut core = Raft::start(setup, records.to_vec(), Time(0));
        let last = LogPosition {
            term,
            index: message::Index(u64::MAX),
        };
        let request_vote = Message::RequestVote {
            term,
            last,
            transfer: false,
        };
        core.receive(candidate, request_vote.clone());
        assert_eq!(core.ready().messages_after, []);
        core.tick(Time(Options::default().election_timeout_us));
        core.receive(candidate, request_vote);
        let responses = core.ready().messages_after;
        let granted = replayed.voted_for.is_none_or(|voted_for| voted_for == candidate);
        let expected = Message::RequestVoteReply { term, granted };
        assert_eq!(responses, [(candidate, expected)]);
    }
}

proptest! {
    #![proptest_config(splitbrain_stage::simulation::seeded(12))]

    #[test]
    fn invariants_hold_under_random_faults_and_the_cluster_recovers(
        actions in prop::collection::vec(action(), 0..2_500),
    ) {
        let mut test = FaultTest::new();
        for action in actions {
            test.apply(action);
        }
        prop_assert!(test.recovers(), "no write succeeded after the faults ended");
    }
}
