//! The product of states, faults, participants and timings, and how much of it has been tested.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{FaultKind, FaultSpec, Naming};

use super::field::Field;
use crate::workload::Random;

/// A probe needs a minority that it can remove.
pub(super) const NODES_MIN: u16 = 3;

/// It keeps the weights integers.
const SCALE: u64 = 1 << 20;

/// A step of a protocol that a hunt can provoke without knowing that protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "states are few, and are copied")]
pub(super) enum State {
    /// A follower receives writes.
    Replication,
    /// The other nodes replace a leader.
    Election,
    /// A node restarts at once.
    Recovery,
    /// A node receives the writes that it has missed.
    CatchUp,
    /// It has missed so many that they take several messages.
    Backlog,
    /// It has missed so many that it probably needs a snapshot.
    Snapshot,
    /// A follower replaces its files under heavy writes.
    Compaction,
    /// A former leader returns with writes that no other node has.
    Rollback,
    /// All nodes restart.
    ColdStart,
    /// A leader regains the quorum that it has lost, with writes that no other node has.
    QuorumLoss,
    /// A membership change, an administrative action or an upgrade.
    Change(FaultSpec),
}

impl State {
    pub(super) fn all(field: &Field) -> Vec<Self> {
        use FaultKind::{Hold, Kill, Membership, Partition, Pause, Power, Upgrade};
        let has_any = |kinds: &[FaultKind]| kinds.iter().any(|kind| field.has_kind(*kind));
        let (can_crash, can_remove) = (
            has_any(&[Kill, Power]),
            has_any(&[Hold, Partition, Kill, Pause, Power]),
        );
        let properties = field.system.properties();
        let outages = [Partition, Kill, Pause, Power]
            .iter()
            .filter(|it| field.has_kind(**it))
            .count();
        let states = [
            (Self::Replication, true),
            (Self::Election, properties.has_leader),
            (Self::Recovery, can_crash),
            (Self::CatchUp, true),
            (Self::Backlog, !field.is_driverless()),
            (Self::Snapshot, !field.is_driverless()),
            (Self::Compaction, !field.is_driverless() && field.has_kind(Power)),
            (
                Self::Rollback,
                properties.has_leader && has_any(&[Partition, Hold]),
            ),
            (Self::ColdStart, can_crash),
            // Only holds can overlap with a fault of their own type.
            (
                Self::QuorumLoss,
                properties.has_leader
                    && (field.has_kind(Hold) || outages > usize::from(field.sizes[0] - 1) / 2),
            ),
        ];
        let changes = [Membership, Upgrade]
            .into_iter()
            .flat_map(|kind| kind.variants(field.sizes[0].into()));
        let actions = properties
            .actions
            .iter()
            .map(|action| FaultSpec::action(&action.name));
        let changes = changes.chain(actions).map(|it| {
            (
                Self::Change(it),
                field.has_kind(it.kind()) && field.has_variant(it),
            )
        });
        let possible = states
            .into_iter()
            .chain(changes)
            .filter(|(_, is_possible)| *is_possible && can_remove);
        possible.map(|(state, _)| state).collect()
    }

    pub(super) fn needs_flood(self) -> bool {
        matches!(self, Self::Backlog | Self::Snapshot | Self::Compaction)
    }

    pub(super) fn changes_members(self) -> bool {
        matches!(self, Self::Change(change) if change.kind() == FaultKind::Membership)
    }

    /// How many states share its weight. All actions together count as one state, and so do all membership changes.
    fn siblings(self, field: &Field) -> u64 {
        let count = match self {
            Self::Change(fault) if fault.kind() == FaultKind::Action => {
                field.system.properties().actions.len()
            }
            Self::Change(change) => change.kind().variants(field.sizes[0].into()).len(),
            _ => 1,
        };
        count.max(1) as u64
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Replication => "replication",
            Self::Election => "election",
            Self::Recovery => "recovery",
            Self::CatchUp => "catch-up",
            Self::Backlog => "backlog",
            Self::Snapshot => "snapshot",
            Self::Compaction => "compaction",
            Self::Rollback => "rollback",
            Self::ColdStart => "cold-start",
            Self::QuorumLoss => "quorum-loss",
            Self::Change(variant) => return write!(f, "{}:{}", variant.kind(), variant.name()),
        })
    }
}

/// The target of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Participant {
    /// The node that performs the step.
    Node,
    /// The node with which it does so, usually the leader.
    Peer,
    /// All nodes, or the network.
    Cluster,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Combination {
    pub(super) state: State,
    pub(super) fault: FaultKind,
    pub(super) participant: Participant,
    /// Whether the fault interrupts the step, or follows it.
    pub(super) is_during: bool,
}

impl Combination {
    /// All that the hunt can inject.
    pub(super) fn all(field: &Field) -> Vec<Self> {
        let mut all = Vec::new();
        for state in State::all(field) {
            for &(fault, _) in &field.kinds {
                for participant in [Participant::Node, Participant::Peer, Participant::Cluster] {
                    all.extend([true, false].map(|is_during| Self {
                        state,
                        fault,
                        participant,
                        is_during,
                    }));
                }
            }
        }
        // These are states, and one cannot begin before another has ended.
        all.retain(|it| ![FaultKind::Membership, FaultKind::Upgrade].contains(&it.fault));
        all.retain(|it| !matches!(it.state, State::Change(change) if change.kind() == it.fault));
        // Nothing shows that a compaction has ended.
        all.retain(|it| it.is_during || it.state != State::Compaction);
        all.retain(|it| !it.variants(field, field.sizes[0]).is_empty());
        all
    }

    /// The variants of its fault that can affect its participant.
    pub(super) fn variants(self, field: &Field, nodes: u16) -> Vec<FaultSpec> {
        let fits = |it: &FaultSpec| match self.participant {
            Participant::Node | Participant::Peer => it.targets_one(),
            Participant::Cluster => {
                !it.targets_one()
                    && !it.aims_at_leader()
                    && it.takes_names() != Naming::Must
                    && it.stops().is_none_or(|nodes| nodes == NodeSet::All)
            }
        };
        let mut variants = self.fault.variants(nodes.into());
        variants.retain(|it| fits(it) && field.has_variant(*it));
        variants
    }

    pub(super) fn is_crash(self) -> bool {
        [FaultKind::Kill, FaultKind::Power, FaultKind::TornWrite].contains(&self.fault)
    }

    /// Whether a node crashes while it stores the few writes that it has missed.
    pub(super) fn is_crash_in_catch_up(self) -> bool {
        let is_catching_up = [State::CatchUp, State::Rollback].contains(&self.state);
        is_catching_up && self.is_crash() && self.participant == Participant::Node && self.is_during
    }

    /// How likely it is to show a bug, beside the weight of its fault. Most published bugs need a fault that interrupts a step,
    /// most often a crash, and most often at the node that performs it.
    fn likelihood(self) -> u64 {
        use FaultKind::{Action, Hold, Partition, Pause};
        let of_fault = match self.fault {
            _ if self.is_crash() => 6,
            Action | Hold | Partition | Pause => 3,
            _ => 1,
        };
        let of_participant = match self.participant {
            Participant::Node => 4,
            Participant::Peer => 2,
            Participant::Cluster => 1,
        };
        let likelihood: u64 = of_fault * of_participant * if self.is_during { 2 } else { 1 };
        // A hunt can afford few floods, so these concentrate on the likeliest faults.
        likelihood.pow(if self.state.needs_flood() { 2 } else { 1 })
    }

    /// Its name in a corpus.
    fn key(self) -> String {
        let participant = ["node", "peer", "cluster"][self.participant as usize];
        let timing = if self.is_during { "during" } else { "after" };
        format!("{} {} {participant} {timing}", self.state, self.fault)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Count {
    /// How often it was scheduled.
    pub(super) attempts: u32,
    /// How often its fault took effect and was followed by its probe, in a run that was checked.
    pub(super) tests: u32,
}

/// The count of each combination.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Counts(BTreeMap<String, Count>);

impl Counts {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn get(&self, combination: Combination) -> Count {
        self.0.get(&combination.key()).copied().unwrap_or_default()
    }

    pub(super) fn add_attempt(&mut self, combination: Combination) {
        let count = self.0.entry(combination.key()).or_default();
        count.attempts = count.attempts.saturating_add(1);
    }

    pub(super) fn add_test(&mut self, combination: Combination) {
        let count = self.0.entry(combination.key()).or_default();
        count.tests = count.tests.saturating_add(1);
    }

    /// Draws a combination by the weight of its fault, and prefers those that were tested or attempted less. Those that
    /// were already `drawn` may not have run yet.
    pub(super) fn draw(
        &self,
        drawn: &Self,
        field: &Field,
        among: &[Combination],
        random: &mut Random,
    ) -> Option<Combination> {
        let weight = |it: &Combination| {
            let Count { attempts, tests } = self.get(*it);
            let of_fault = field
                .kinds
                .iter()
                .find(|(kind, _)| *kind == it.fault)
                .map_or(0, |it| it.1);
            // One test covers only one of its events and probes, so the weight falls slowly.
            let uses = 1 + u64::from(attempts.max(drawn.get(*it).attempts)) + u64::from(tests);
            (SCALE * u64::from(of_fault) * it.likelihood() / it.state.siblings(field) / uses).max(1)
        };
        let weights = Vec::from_iter(among.iter().map(weight));
        let mut left = random.below(Some(weights.iter().sum()).filter(|sum| *sum > 0)?);
        let is_drawn = |weight: &u64| left.checked_sub(*weight).map(|rest| left = rest).is_none();
        weights.iter().position(is_drawn).map(|index| among[index])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_untested_combination_is_preferred_to_a_missed_one_and_that_to_a_tested_one() {
        let (field, mut random) = (Field::unrestricted("raft"), Random::new(1, "combinations"));
        let first = Combination::all(&field)[0];
        let among = &[State::Replication, State::Election, State::Recovery]
            .map(|state| Combination { state, ..first });
        let mut counts = Counts::default();
        counts.add_attempt(among[1]);
        counts.add_attempt(among[2]);
        counts.add_test(among[2]);
        let drawn = Vec::from_iter(
            (0..500).filter_map(|_| counts.draw(&Counts::default(), &field, among, &mut random)),
        );
        let times = |at: usize| drawn.iter().filter(|it| **it == among[at]).count();
        assert!(times(0) > times(1) && times(1) > times(2) && times(2) > 0);
    }

    #[test]
    fn the_actions_of_a_system_are_states() {
        let field = Field::unrestricted("etcd");
        let states = Vec::from_iter(State::all(&field).iter().map(State::to_string));
        for action in field.system.properties().actions {
            assert!(states.contains(&format!("action:{}", action.name)), "{states:?}");
        }
    }
}
