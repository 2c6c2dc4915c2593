//! The fault plan, generated from the seed. A fault's targets can depend on the current leader, so the faults
//! that were actually injected are recorded during the run.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use crate::NodeId;

/// A fault type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// One random node can neither send nor receive.
    IsolateOne,
    /// The leader can neither send nor receive.
    IsolateLeader,
    /// Partitions the cluster into two halves.
    Halves,
    /// Every node can reach a majority, but no two nodes reach the same one.
    MajoritiesRing,
    /// Two halves are connected only through one bridge node.
    Bridge,
    /// One node can receive but not send.
    MuteOne,
    /// The leader can send but not receive.
    DeafLeader,
    /// Messages from one half to the other are dropped, in one direction only.
    OneWay,
    /// Isolates the leader and cuts the link between two other nodes. Both may become candidates, and the
    /// rest can reach both.
    Rivals,
    /// Delays all of one node's outgoing messages until the fault ends, which for a long fault is after an
    /// election.
    HoldOne,
    /// Delays the leader's outgoing messages in the same way.
    HoldLeader,
    /// The leader loses power.
    CrashLeader,
    /// A random node loses power.
    CrashOne,
    /// A random minority loses power.
    CrashMinority,
    /// All nodes lose power.
    CrashAll,
    /// Pauses a random node.
    PauseOne,
    /// Pauses the leader.
    PauseLeader,
    /// Isolates a newly elected leader, alone or with one follower, so that its entries reach no quorum.
    IsolateNewLeader,
    /// A newly elected leader loses power almost immediately.
    CrashNewLeader,
    /// Isolates the leader, alone or with one follower, just after it receives a membership change.
    IsolateChanger,
    /// A node briefly loses power just after it adopts a candidate's term, around the time that it votes.
    BlinkVoter,
    /// Asks the leader to transfer leadership to a random node.
    TransferLeadership,
    /// The voting members become a random set.
    ChangeMembers,
    /// Byzantine nodes send conflicting messages. They are the same nodes each time.
    Betray,
}

/// A planned fault. Times are virtual microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedFault {
    /// The injection time.
    pub at_us: u64,
    /// The duration.
    pub lasts_us: u64,
    /// The fault type.
    pub kind: FaultKind,
}

/// A fault that was injected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultRecord {
    /// The planned fault.
    pub planned: PlannedFault,
    /// The targeted nodes.
    pub nodes: Vec<NodeId>,
}

/// A family of faults, which a simulation may be restricted to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nemesis {
    /// The network is partitioned, and messages are dropped, duplicated and reordered.
    Partition,
    /// Nodes lose power.
    Kill,
    /// Nodes are paused.
    Pause,
    /// Clocks run fast and slow.
    Clock,
    /// Leadership is transferred, and members change.
    Reconfigure,
    /// Nodes are Byzantine.
    Traitor,
}

impl Nemesis {
    /// All families with their names.
    pub const ALL: [(Self, &'static str); 6] = [
        (Self::Partition, "partition"),
        (Self::Kill, "kill"),
        (Self::Pause, "pause"),
        (Self::Clock, "clock"),
        (Self::Reconfigure, "reconfigure"),
        (Self::Traitor, "traitor"),
    ];

    /// The default families. Few protocols tolerate Byzantine faults.
    pub const DEFAULT: [Self; 5] = [
        Self::Partition,
        Self::Kill,
        Self::Pause,
        Self::Clock,
        Self::Reconfigure,
    ];

    /// The faults that are scheduled by time.
    fn faults(self) -> &'static [FaultKind] {
        match self {
            Self::Partition => &[
                FaultKind::IsolateOne,
                FaultKind::IsolateLeader,
                FaultKind::Halves,
                FaultKind::MajoritiesRing,
                FaultKind::Bridge,
                FaultKind::MuteOne,
                FaultKind::DeafLeader,
                FaultKind::OneWay,
                FaultKind::Rivals,
                FaultKind::HoldOne,
                FaultKind::HoldLeader,
            ],
            Self::Kill => &[
                FaultKind::CrashLeader,
                FaultKind::CrashOne,
                FaultKind::CrashMinority,
                FaultKind::CrashAll,
            ],
            Self::Pause => &[FaultKind::PauseOne, FaultKind::PauseLeader],
            Self::Clock => &[],
            Self::Reconfigure => &[FaultKind::TransferLeadership, FaultKind::ChangeMembers],
            Self::Traitor => &[FaultKind::Betray],
        }
    }

    /// The faults that elections trigger.
    fn ambushes(self) -> &'static [FaultKind] {
        match self {
            Self::Partition => &[FaultKind::IsolateNewLeader],
            Self::Kill => &[FaultKind::CrashNewLeader, FaultKind::BlinkVoter],
            Self::Pause | Self::Clock | Self::Reconfigure | Self::Traitor => &[],
        }
    }
}

/// The faults of one run that elections and membership changes trigger. They cannot be scheduled by time,
/// because those events are unpredictable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Triggers {
    /// The fault that follows about half of the elections.
    pub(super) ambush: Option<FaultKind>,
    /// Whether about half of the leaders that start a membership change are isolated.
    pub(super) isolates_changers: bool,
    /// Whether each new leader gets the slowest clock, and the other nodes the fastest.
    pub(super) slow_leaders: bool,
}

impl Triggers {
    pub(super) fn generate(rng: &mut ChaCha8Rng, nemesis: &[Nemesis]) -> Self {
        let ambushes: Vec<_> = nemesis
            .iter()
            .flat_map(|family| family.ambushes())
            .copied()
            .collect();
        let slow_leaders = nemesis.contains(&Nemesis::Clock) && rng.next_u32().is_multiple_of(2);
        // The extra index selects no triggered fault.
        let ambush = ambushes
            .get(rng.next_u32() as usize % (ambushes.len() + 1))
            .copied();
        let can_isolate = [Nemesis::Partition, Nemesis::Reconfigure]
            .iter()
            .all(|family| nemesis.contains(family));
        Self {
            ambush,
            isolates_changers: can_isolate && rng.next_u32().is_multiple_of(2),
            slow_leaders,
        }
    }
}

/// Generates a run's faults in time order. Each run uses a few kinds and one rate. Across seeds, each kind
/// then occurs alone and in quick succession with itself and every other ("swarm testing", Groce et al.,
/// ISSTA 2012).
pub(super) fn plan_faults(rng: &mut ChaCha8Rng, safety_us: u64, nemesis: &[Nemesis]) -> Vec<PlannedFault> {
    const KINDS_MAX: usize = 5;
    const GAPS_US: [u64; 4] = [100_000, 400_000, 1_000_000, 2_500_000];
    const LENGTHS_US: [u64; 4] = [20_000, 200_000, 600_000, 2_000_000];
    let mut pick = |count: usize| rng.next_u32() as usize % count;
    let mut kinds: Vec<FaultKind> = nemesis
        .iter()
        .flat_map(|family| family.faults())
        .copied()
        .collect();
    if kinds.is_empty() {
        return Vec::new();
    }
    let kind_count = 1 + pick(KINDS_MAX.min(kinds.len()));
    for place in 0..kind_count {
        let other = place + pick(kinds.len() - place);
        kinds.swap(place, other);
    }
    let gap_us = GAPS_US[pick(GAPS_US.len())];
    let mut faults = Vec::new();
    let mut at_us = 500_000;
    while at_us < safety_us {
        let kind = kinds[pick(kind_count)];
        let length_us = LENGTHS_US[pick(LENGTHS_US.len())];
        let lasts_us = 1_000 + pick(length_us as usize) as u64;
        faults.push(PlannedFault {
            at_us,
            lasts_us,
            kind,
        });
        at_us += 1_000 + pick(2 * gap_us as usize) as u64;
    }
    faults
}

/// Returns the nodes that a partition targets, and the links `(from, to)` that it cuts.
pub(super) fn cut_pairs(
    kind: FaultKind,
    shuffled: &[NodeId],
    leader: Option<NodeId>,
) -> (Vec<NodeId>, Vec<(NodeId, NodeId)>) {
    let n = shuffled.len();
    let place = |id: NodeId| shuffled.iter().position(|other| *other == id).unwrap_or(0);
    let one = match kind {
        FaultKind::IsolateLeader
        | FaultKind::IsolateNewLeader
        | FaultKind::IsolateChanger
        | FaultKind::DeafLeader
        | FaultKind::Rivals => leader.unwrap_or(shuffled[0]),
        _ => shuffled[0],
    };
    let half = n / 2;
    // The shuffle also determines whether the new leader keeps one follower.
    let companion = (place(one) % 2 == 0).then(|| shuffled[n - 1]);
    let with_leader = |id: NodeId| id == one || Some(id) == companion;
    // The first two remaining nodes.
    let mut others = shuffled.iter().copied().filter(|id| *id != one);
    let rivals = [others.next(), others.next()];
    let drops = |from: NodeId, to: NodeId| match kind {
        FaultKind::IsolateOne | FaultKind::IsolateLeader => from == one || to == one,
        FaultKind::IsolateNewLeader | FaultKind::IsolateChanger => with_leader(from) != with_leader(to),
        FaultKind::Rivals => {
            from == one || to == one || rivals.contains(&Some(from)) && rivals.contains(&Some(to))
        }
        FaultKind::MuteOne => from == one,
        FaultKind::DeafLeader => to == one,
        FaultKind::OneWay => place(from) < half && place(to) >= half,
        FaultKind::Halves => (place(from) < half) != (place(to) < half),
        FaultKind::Bridge => {
            // The middle node is connected to both sides.
            let (from, to) = (place(from), place(to));
            from != half && to != half && (from < half) != (to < half)
        }
        FaultKind::MajoritiesRing => {
            // Each node receives from itself and its nearest neighbors on a ring, which is a bare majority.
            // If the majority is even, the window is asymmetric and a link may work in only one direction.
            let others = crate::quorum::majority(n) - 1;
            let offset = (place(from) + n - place(to) + others / 2) % n;
            offset > others
        }
        _ => false,
    };
    let pairs = shuffled
        .iter()
        .flat_map(|from| shuffled.iter().map(move |to| (*from, *to)));
    let pairs = pairs
        .filter(|(from, to)| from != to && drops(*from, *to))
        .collect();
    let targets = match kind {
        FaultKind::IsolateOne | FaultKind::IsolateLeader | FaultKind::MuteOne | FaultKind::DeafLeader => {
            vec![one]
        }
        FaultKind::Rivals => [Some(one)].into_iter().chain(rivals).flatten().collect(),
        FaultKind::IsolateNewLeader | FaultKind::IsolateChanger => {
            shuffled.iter().copied().filter(|id| with_leader(*id)).collect()
        }
        FaultKind::Halves | FaultKind::Bridge | FaultKind::OneWay => shuffled[..half].to_vec(),
        _ => shuffled.to_vec(),
    };
    (targets, pairs)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand_chacha::rand_core::SeedableRng;

    fn ids(n: u16) -> Vec<NodeId> {
        (1..=n).map(NodeId).collect()
    }

    #[test]
    fn in_a_ring_every_node_receives_from_a_majority() {
        for n in 3..=9 {
            let mut seen = std::collections::BTreeSet::new();
            let (_, pairs) = cut_pairs(FaultKind::MajoritiesRing, &ids(n), None);
            for to in ids(n) {
                let is_reachable = |from: &NodeId| !pairs.contains(&(*from, to));
                let senders: Vec<_> = ids(n).into_iter().filter(is_reachable).collect();
                assert!(senders.contains(&to));
                assert_eq!(senders.len(), crate::quorum::majority(n.into()), "{to} of {n}");
                assert!(
                    seen.insert(senders),
                    "no two nodes receive from the same majority"
                );
            }
        }
    }

    #[test]
    fn a_bridge_joins_two_partitioned_halves() {
        let (_, pairs) = cut_pairs(FaultKind::Bridge, &ids(5), None);
        assert!(
            pairs
                .iter()
                .all(|(from, to)| *from != NodeId(3) && *to != NodeId(3))
        );
        assert!(pairs.contains(&(NodeId(1), NodeId(4))) && pairs.contains(&(NodeId(5), NodeId(2))));
        assert!(!pairs.contains(&(NodeId(1), NodeId(2))));
    }

    #[test]
    fn rivals_are_partitioned_only_from_each_other_and_the_leader() {
        let (targets, pairs) = cut_pairs(FaultKind::Rivals, &ids(5), Some(NodeId(2)));
        assert_eq!(targets, [NodeId(2), NodeId(1), NodeId(3)]);
        let cut = |from, to| pairs.contains(&(NodeId(from), NodeId(to)));
        assert!(cut(2, 4) && cut(4, 2) && cut(1, 3) && cut(3, 1));
        assert!(!cut(4, 1) && !cut(3, 4) && !cut(4, 5));
    }

    #[test]
    fn one_way_is_one_way() {
        let (targets, pairs) = cut_pairs(FaultKind::MuteOne, &ids(3), None);
        assert_eq!(targets, [NodeId(1)]);
        assert_eq!(pairs, [(NodeId(1), NodeId(2)), (NodeId(1), NodeId(3))]);
        let (targets, pairs) = cut_pairs(FaultKind::DeafLeader, &ids(3), Some(NodeId(2)));
        assert_eq!(targets, [NodeId(2)]);
        assert_eq!(pairs, [(NodeId(1), NodeId(2)), (NodeId(3), NodeId(2))]);
        let (targets, pairs) = cut_pairs(FaultKind::OneWay, &ids(3), None);
        assert_eq!(targets, [NodeId(1)]);
        assert_eq!(pairs, [(NodeId(1), NodeId(2)), (NodeId(1), NodeId(3))]);
    }

    #[test]
    fn the_plan_is_a_function_of_the_seed() {
        let plan = |seed| {
            plan_faults(
                &mut ChaCha8Rng::seed_from_u64(seed),
                10_000_000,
                &[Nemesis::Kill, Nemesis::Pause],
            )
        };
        assert_eq!(plan(7), plan(7));
        assert_ne!(plan(7), plan(8));
        assert!(!plan(7).is_empty());
    }
}
