//! A fault as plain data: what it does, to which targets, and in which part of the cluster.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::corruption::Corruption;
use super::{
    ClockVariant, DelayVariant, FaultKind, HoldVariant, Name, Scope, Target, TraitorVariant, UpgradeVariant,
};
use crate::faults::Disruption;
use crate::grudge::{CutShape, PartitionShape};
use crate::host_feature::HostFeature;
use crate::node::NodeSet;

/// A fault type with its target, such as `kill:minority@db`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(into = "FaultName")]
pub struct FaultSpec {
    pub(super) kind: FaultKind,
    pub(super) target: Target,
    pub(super) scope: Option<Scope>,
}

/// The stored form of a [`FaultSpec`]. Only a program that knows its type can [resolve](Self::resolve) it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FaultName {
    kind: String,
    variant: String,
}

impl From<FaultSpec> for FaultName {
    fn from(fault: FaultSpec) -> Self {
        Self {
            kind: fault.kind.name().to_owned(),
            variant: fault.name(),
        }
    }
}

impl FaultName {
    /// The fault of this name, among the `known` types.
    ///
    /// # Errors
    /// A message, if its type or its variant is unknown.
    pub fn resolve(&self, known: &[FaultKind]) -> Result<FaultSpec, String> {
        let (kind, variant) = (FaultKind::find(&self.kind, known)?, &self.variant);
        FaultSpec::named(kind, variant)
            .ok_or_else(|| format!("unknown variant `{variant}` of {kind}; see `splitbrain list faults`"))
    }
}

/// Whether a scheduled fault names its targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Naming {
    /// It must name them.
    Must,
    /// It may name them. Otherwise its variant chooses them.
    May,
    /// It must not name them, because its variant determines them.
    MustNot,
}

impl FaultKind {
    /// The fault of this type at a set of nodes.
    #[must_use]
    pub const fn at(self, nodes: NodeSet) -> FaultSpec {
        FaultSpec::new(self, Target::Nodes(nodes))
    }
}

impl FaultSpec {
    /// The variants of `kill` after which a node restarts without its data.
    pub const WIPES: [Self; 2] = [
        Self::new(FaultKind::Kill, Target::Wipe(NodeSet::One)),
        Self::new(FaultKind::Kill, Target::Wipe(NodeSet::Primaries)),
    ];

    /// `clock:leader-stalls`.
    pub const LEADER_STALLS: Self = Self::new(FaultKind::Clock, Target::Clock(ClockVariant::LeaderStalls));

    /// A fault in the whole cluster. The target must be one that the type [lists](Self::all).
    #[must_use]
    pub const fn new(kind: FaultKind, target: Target) -> Self {
        Self {
            kind,
            target,
            scope: None,
        }
    }

    /// A partition.
    #[must_use]
    pub const fn partition(variant: PartitionShape) -> Self {
        Self::new(FaultKind::Partition, Target::Partition(variant))
    }

    /// A cut.
    #[must_use]
    pub const fn cut(variant: CutShape) -> Self {
        Self::new(FaultKind::Cut, Target::Cut(variant))
    }

    /// A delay.
    #[must_use]
    pub const fn delay(variant: DelayVariant) -> Self {
        Self::new(FaultKind::Delay, Target::Delay(variant))
    }

    /// Held messages.
    #[must_use]
    pub const fn hold(variant: HoldVariant) -> Self {
        Self::new(FaultKind::Hold, Target::Hold(variant))
    }

    /// An upgrade.
    #[must_use]
    pub const fn upgrade(variant: UpgradeVariant) -> Self {
        Self::new(FaultKind::Upgrade, Target::Upgrade(variant))
    }

    /// The action of a system that has this name.
    #[must_use]
    pub fn action(name: &str) -> Self {
        Self::new(FaultKind::Action, Target::Action(Name::checked(name)))
    }

    /// The variant of this name. Only the system knows its actions, so any name is accepted for one. A variant that
    /// [corrupts a minority](Self::corrupts_minority) can be followed by `:` and a file pattern, and others by `@` and a
    /// [scope](Self::scope). `leader` is short for `primaries` and `isolated-leader`.
    #[must_use]
    pub fn named(kind: FaultKind, name: &str) -> Option<Self> {
        if let Some((name, scope)) = name.split_once('@').filter(|(name, _)| !name.contains(':')) {
            return Some(Self::named(kind, name)?.within(scope.parse().ok()?));
        }
        let listed = || Self::all(kind).into_iter().find(|known| known.name() == name);
        match kind {
            FaultKind::Action => Some(Self::new(kind, Target::Action(name.parse().ok()?))),
            FaultKind::CorruptFile if let Some(corruption) = Corruption::named(name) => {
                Some(Self::new(kind, Target::MinorityFiles(corruption)))
            }
            FaultKind::Clock if name == Self::LEADER_STALLS.name() => Some(Self::LEADER_STALLS),
            _ => listed().or_else(|| kind.of_leader().filter(|_| name == "leader")),
        }
    }

    /// Every variant of a type, for any cluster size, including those that only a schedule file can request.
    #[must_use]
    pub fn all(kind: FaultKind) -> Vec<Self> {
        // A large cluster has every variant.
        let mut variants = kind.variants(usize::MAX);
        let of_one = variants
            .iter()
            .filter(|it| it.target.node_set() == Some(NodeSet::One));
        let named = Vec::from_iter(of_one.map(|it| it.with_set(NodeSet::Named)));
        variants.extend(named);
        let others = Self::WIPES
            .into_iter()
            .chain([Self::partition(PartitionShape::OneWayLeader)]);
        variants.extend(others.filter(|it| it.kind == kind));
        variants
    }

    /// Its fault type.
    #[must_use]
    pub fn kind(self) -> FaultKind {
        self.kind
    }

    /// What it acts on, within its [scope](Self::scope).
    #[must_use]
    pub fn target(self) -> Target {
        self.target
    }

    /// The name of its target and its scope, such as `minority@db`.
    #[must_use]
    pub fn name(self) -> String {
        let name = self.target.name();
        self.scope
            .map_or_else(|| name.clone(), |scope| format!("{name}@{scope}"))
    }

    /// The name of the [commands](crate::commands) that inject it into an existing cluster.
    #[must_use]
    pub fn command_name(&self) -> &str {
        match &self.target {
            Target::Action(name) => name,
            _ => self.kind.name(),
        }
    }

    /// The host features that it needs in addition to a sandbox.
    #[must_use]
    pub fn needs(self) -> &'static [HostFeature] {
        if self.corrupts_minority() {
            &[]
        } else {
            self.kind.needs()
        }
    }

    /// Whether it chooses one node at random. After a trigger, that is the node of the event.
    #[must_use]
    pub fn targets_one(self) -> bool {
        match self.target {
            Target::Partition(shape) => shape == PartitionShape::One,
            Target::Hold(_) | Target::Drift(_) | Target::Clock(_) | Target::Log(_) => !self.aims_at_leader(),
            target => target.node_set() == Some(NodeSet::One),
        }
    }

    /// Whether it targets the leader. Such variants are scheduled early, because most bugs need them.
    #[must_use]
    pub fn aims_at_leader(self) -> bool {
        self.target.is_leader()
    }

    /// Whether it is a power failure that uses the [strict disk model](crate::disk::Model::Strict) for every system.
    #[must_use]
    pub fn is_strict(self) -> bool {
        matches!(self.target, Target::Strict(_))
    }

    /// Whether a node restarts without its data after it.
    #[must_use]
    pub fn erases_data(self) -> bool {
        matches!(self.target, Target::Wipe(_))
    }

    /// Whether it corrupts files on a fixed minority of the nodes, which may keep running with them.
    #[must_use]
    pub fn corrupts_minority(self) -> bool {
        matches!(self.target, Target::MinorityFiles(_))
    }

    /// The pattern of the files that it [corrupts](Self::corrupts_minority).
    #[must_use]
    pub fn file_pattern(&self) -> Option<&str> {
        match &self.target {
            Target::MinorityFiles(corruption) => Some(corruption.pattern()),
            _ => None,
        }
    }

    /// Whether a schedule can name its targets.
    #[must_use]
    pub fn takes_names(self) -> Naming {
        match self.target {
            target if target.node_set() == Some(NodeSet::Named) => Naming::Must,
            Target::Partition(shape) if !shape.takes_names() => Naming::MustNot,
            Target::Cut(shape) if !shape.takes_names() => Naming::MustNot,
            Target::Loss(_) | Target::Delay(_) | Target::Links(_) if !self.aims_at_leader() => {
                Naming::MustNot
            }
            _ => Naming::May,
        }
    }

    /// Whether its targets depend on the state of the cluster at injection, and not only on the schedule.
    #[must_use]
    pub fn chooses_when_it_strikes(self) -> bool {
        match self.target {
            Target::Partition(shape) => shape.seeks_leader() || matches!(self.scope, Some(Scope::Clients(_))),
            Target::Cut(_) | Target::Loss(_) | Target::Delay(_) | Target::Links(_) => self.aims_at_leader(),
            _ => true,
        }
    }

    /// The same fault at other nodes, if it has a set of them.
    pub(super) fn with_set(self, set: NodeSet) -> Self {
        let target = match self.target {
            Target::Nodes(_) => Target::Nodes(set),
            Target::Strict(_) => Target::Strict(set),
            other => other,
        };
        Self { target, ..self }
    }

    /// The nodes whose processes it pauses or terminates, for all or part of its duration.
    #[must_use]
    pub fn stops(self) -> Option<NodeSet> {
        matches!(self.kind.disruption(), Disruption::Interrupts | Disruption::Stops)
            .then(|| self.target.node_set().unwrap_or(NodeSet::One))
    }

    /// Whether those processes are paused or down for its whole duration.
    #[must_use]
    pub fn stops_all_the_while(self) -> bool {
        self.kind.disruption() == Disruption::Stops && !matches!(self.scope, Some(Scope::Process(..)))
    }

    /// Whether, in a generated schedule, other faults avoid the nodes that it isolates. This applies to shapes that
    /// leave the other nodes connected.
    pub(super) fn leaves_alone(self) -> bool {
        matches!(self.target, Target::Partition(shape) if shape.takes_names() && !shape.is_one_way())
    }

    /// Whether it is injected only on explicit request, because a correct system need not tolerate it.
    #[must_use]
    pub fn must_be_asked_for(self) -> bool {
        matches!(
            self.target,
            Target::Traitor(TraitorVariant::Third)
                | Target::Upgrade(UpgradeVariant::RoundTrip)
                | Target::Strict(_)
                | Target::Wipe(_)
                | Target::MinorityFiles(_)
        )
    }

    /// Whether it exists in a cluster of `count` nodes. [`check_scope`](Self::check_scope) knows the size of a scope.
    pub(super) fn exists(self, count: usize) -> bool {
        self.scope.is_some() || self.target.exists(count)
    }
}

impl fmt::Display for FaultSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{json, to_value};

    use super::*;

    #[test]
    fn every_fault_is_stored_by_its_type_and_name() {
        for fault in FaultKind::ALL.into_iter().flat_map(FaultSpec::all) {
            let stored = json!({"kind": fault.kind().name(), "variant": fault.name()});
            assert_eq!(to_value(fault).unwrap(), stored);
            assert_eq!(FaultSpec::named(fault.kind(), &fault.name()), Some(fault));
        }
    }

    #[test]
    fn strict_variants_are_drawn_only_by_name() {
        for kind in [FaultKind::Power, FaultKind::TornWrite] {
            let names = Vec::from_iter(kind.default_variants().iter().map(|it| it.name()));
            assert_eq!(names, NodeSet::ALL.map(NodeSet::name));
            assert_eq!(FaultSpec::all(kind).last().unwrap().name(), "strict-named");
        }
    }

    #[test]
    fn a_name_that_is_too_long_is_rejected() {
        let long = "a".repeat(64);
        assert_eq!(FaultSpec::named(FaultKind::Action, &long), None);
        assert!(long.parse::<Scope>().unwrap_err().contains("more than 63 bytes"));
    }
}
