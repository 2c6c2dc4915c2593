//! Scopes, which restrict a fault to a part of the cluster.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use super::{FaultKind, FaultSpec, Name, Target};
use crate::groups::{self, NodeGroup};
use crate::grudge::{CutShape, PartitionShape};
use crate::node::NodeSet;

/// The end of a link at which the clients are.
const CLIENTS: &str = "clients";

/// The part of a cluster that a fault can affect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scope {
    /// The nodes of a group, or the links between them: `db`.
    Group(Name),
    /// One process on the nodes of a group: `db.sentinel`.
    Process(Name, Name),
    /// The links between two groups: `app/db`.
    Links(Name, Name),
    /// The links between the clients and a group, by default the first: `clients/app`, `clients`.
    Clients(Option<Name>),
}

impl Scope {
    /// The scope of the group with this name.
    #[must_use]
    pub fn group(name: &str) -> Self {
        Self::Group(Name::checked(name))
    }

    /// The scope of the links between the groups with these names.
    #[must_use]
    pub fn links(first: &str, second: &str) -> Self {
        Self::Links(Name::checked(first), Name::checked(second))
    }

    /// The group among whose nodes `variant` selects its targets, and the group at the other end of their links.
    pub(crate) fn resolve(
        self,
        variant: FaultSpec,
        groups: &[NodeGroup],
    ) -> Result<(&NodeGroup, Option<&NodeGroup>), String> {
        let find = |name: Name| groups::find(groups, &name);
        match self {
            Self::Group(name) | Self::Process(name, _) | Self::Clients(Some(name)) => Ok((find(name)?, None)),
            Self::Clients(None) => Ok((groups.first().ok_or("the cluster has no groups")?, None)),
            Self::Links(first, second) => {
                let (first, second) = (find(first)?, find(second)?);
                Ok(
                    match variant.aims_at_leader() && !first.has_leader && second.has_leader {
                        true => (second, Some(first)),
                        false => (first, Some(second)),
                    },
                )
            }
        }
    }

    /// Checks that a variant without a scope can have this one in some cluster.
    fn admits(self, variant: FaultSpec) -> Result<(), &'static str> {
        use FaultKind::{Action, Membership, Partition, Traitor, Upgrade};
        let kind = variant.kind();
        let needs_three_sides = matches!(variant.target, Target::Partition(shape) if !shape.takes_names());
        Err(match self {
            _ if matches!(kind, Action | Membership | Traitor | Upgrade)
                || variant.corrupts_minority()
                || variant == FaultSpec::LEADER_STALLS =>
            {
                "it selects its own nodes; omit the scope"
            }
            Self::Process(..)
                if !matches!(kind, FaultKind::Kill | FaultKind::Pause) || variant.erases_data() =>
            {
                "only kill and pause can affect a single process; name only the group"
            }
            Self::Clients(_) if kind != Partition => {
                "only partition can affect the links of clients; use that"
            }
            Self::Links(..)
                if !kind.strikes_the_network() || variant.target == Target::Cut(CutShape::Clients) =>
            {
                "it does not affect the links between nodes; name one group"
            }
            Self::Links(..) | Self::Clients(_) if needs_three_sides => {
                "it needs a single group; use one, halves, isolated-leader or one-way"
            }
            _ => return Ok(()),
        })
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Group(group) => f.write_str(group),
            Self::Process(group, process) => write!(f, "{group}.{process}"),
            Self::Links(first, second) => write!(f, "{first}/{second}"),
            Self::Clients(Some(group)) => write!(f, "{CLIENTS}/{group}"),
            Self::Clients(None) => f.write_str(CLIENTS),
        }
    }
}

impl FromStr for Scope {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_name = |name: &str| !name.is_empty() && !name.contains(['/', '.', '@']);
        Ok(match (text.split_once('/'), text.split_once('.')) {
            (Some((CLIENTS, group) | (group, CLIENTS)), _) if is_name(group) => {
                Self::Clients(Some(group.parse()?))
            }
            (Some((first, second)), _) if is_name(first) && first == second => Self::Group(first.parse()?),
            (Some((first, second)), _) if is_name(first) && is_name(second) => {
                Self::Links(first.parse()?, second.parse()?)
            }
            (None, Some((group, process))) if is_name(group) && !process.is_empty() => {
                Self::Process(group.parse()?, process.parse()?)
            }
            _ if text == CLIENTS => Self::Clients(None),
            _ if is_name(text) => Self::Group(text.parse()?),
            _ => {
                return Err(format!(
                    "`{text}` is not a scope; write GROUP, GROUP.PROCESS, GROUP/GROUP or {CLIENTS}/GROUP"
                ));
            }
        })
    }
}

impl FaultSpec {
    /// The same variant in this scope.
    #[must_use]
    pub fn within(self, scope: Scope) -> Self {
        Self {
            scope: Some(scope),
            ..self
        }
    }

    /// Its scope, if it has one.
    #[must_use]
    pub fn scope(self) -> Option<Scope> {
        self.scope
    }

    /// The group among whose nodes it selects its targets, if it has a valid scope.
    #[must_use]
    pub fn target_group(self, groups: &[NodeGroup]) -> Option<&NodeGroup> {
        Some(self.scope()?.resolve(self, groups).ok()?.0)
    }

    /// The same variant for the whole cluster.
    #[must_use]
    pub fn unscoped(self) -> Self {
        Self { scope: None, ..self }
    }

    /// Checks that it is possible in a cluster of these groups.
    ///
    /// # Errors
    /// A message with the problem and the valid choices.
    pub fn check_scope(self, groups: &[NodeGroup]) -> Result<(), String> {
        let (Some(scope), variant) = (self.scope(), self.unscoped()) else {
            return Ok(());
        };
        let (group, peers) = scope.resolve(variant, groups)?;
        scope.admits(variant)?;
        let name = &group.name;
        if let Scope::Process(_, process) = scope {
            // The fault of a process needs no failover, so it must not stand for that of a whole node.
            if group.processes.len() < 2 {
                return Err(format!("{name} has only one process; name only the group"));
            }
            if !group.processes.iter().any(|it| *it == *process) {
                let known = group.processes.join(", ");
                return Err(format!("{name} runs no process `{process}`; use one of {known}"));
            }
        }
        if variant.aims_at_leader() && !group.has_leader {
            let leading = groups.iter().filter(|it| it.has_leader);
            let others = Vec::from_iter(leading.map(|it| format!(", or the group {}", it.name)));
            let leaderless = variant
                .kind()
                .default_variants()
                .into_iter()
                .map(|it| it.within(scope));
            let possible = leaderless.filter(|it| !it.aims_at_leader() && it.check_scope(groups).is_ok());
            return Err(format!(
                "{name} reports no leader; use one of the variants {}{}",
                Vec::from_iter(possible.map(|it| it.unscoped().name())).join(", "),
                others.concat()
            ));
        }
        let count = group.nodes.len();
        let other_ends = peers.map_or(usize::from(matches!(scope, Scope::Clients(_))), |it| {
            it.nodes.len()
        });
        if variant.takes_names() == super::Naming::Must || variant.exists(count + other_ends) {
            return Ok(());
        }
        Err(match variant.kind().strikes_the_network() && count == 1 {
            true => {
                let others = groups.iter().filter(|it| it.name != *name);
                let scopes = others.map(|it| it.name.as_str()).chain([CLIENTS]);
                let scopes = Vec::from_iter(scopes.map(|other| format!("{other}/{name}")));
                format!("{name} has no links of its own; use one of {}", scopes.join(", "))
            }
            false => format!("{name} has too few nodes for it; raise its count, or use another variant"),
        })
    }
}

impl FaultKind {
    /// The variants that its name alone requests, in a large cluster.
    #[must_use]
    pub fn default_variants(self) -> Vec<FaultSpec> {
        let mut variants = self.variants(usize::MAX);
        variants.retain(|variant| !variant.must_be_asked_for());
        variants
    }

    /// The variant that `leader` is short for.
    pub(super) fn of_leader(self) -> Option<FaultSpec> {
        let is_of_leader = |variant: &FaultSpec| {
            variant.name() == NodeSet::Primaries.name()
                || *variant == FaultSpec::partition(PartitionShape::IsolatedLeader)
        };
        self.default_variants().into_iter().find(is_of_leader)
    }
}

/// Requested faults that share a scope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The scope.
    pub scope: Option<Scope>,
    /// The fault types.
    pub kinds: Vec<FaultKind>,
    /// The variants, without the scope. A type with none in this set uses all of its default variants.
    pub variants: BTreeSet<FaultSpec>,
}

impl Request {
    /// Splits requested faults by scope. A type is requested whole if `variants` has none of it, or all of its default ones.
    #[must_use]
    pub fn split(kinds: &[FaultKind], variants: &BTreeSet<FaultSpec>) -> Vec<Self> {
        let scopes = BTreeSet::from_iter(variants.iter().map(|it| it.scope()).chain([None]));
        let mut requests = Vec::new();
        for scope in scopes {
            let empty = Self {
                scope,
                kinds: Vec::new(),
                variants: BTreeSet::new(),
            };
            // The second has the further variants of types that the first requests whole.
            let mut pair = [empty.clone(), empty];
            for kind in kinds {
                let of_kind = || variants.iter().filter(|it| it.kind() == *kind);
                let named = of_kind().filter(|it| it.scope() == scope);
                let mut named = BTreeSet::from_iter(named.map(|it| it.unscoped()));
                let defaults = BTreeSet::from_iter(kind.default_variants());
                let is_whole = named.is_superset(&defaults) || scope.is_none() && of_kind().next().is_none();
                if is_whole {
                    pair[0].kinds.push(*kind);
                    named.retain(|it| !defaults.contains(it));
                }
                let request = &mut pair[usize::from(is_whole)];
                request.kinds.extend((!named.is_empty()).then_some(kind));
                request.variants.append(&mut named);
            }
            requests.extend(pair.into_iter().filter(|it| !it.kinds.is_empty()));
        }
        requests
    }

    /// The variants of a type that it requests, with their scope. The result is empty for a whole type without a scope.
    ///
    /// # Errors
    /// If a named variant is impossible in the scope, or every variant is.
    pub fn scoped(&self, kind: FaultKind, groups: &[NodeGroup]) -> Result<Vec<FaultSpec>, String> {
        let variants = self.possible(kind, groups)?.into_iter();
        Ok(variants
            .map(|it| self.scope.map_or(it, |scope| it.within(scope)))
            .collect())
    }

    /// The variants of a type that it names. If it names none, those that are possible in its scope.
    pub(super) fn possible(&self, kind: FaultKind, groups: &[NodeGroup]) -> Result<Vec<FaultSpec>, String> {
        let named = Vec::from_iter(self.variants.iter().copied().filter(|it| it.kind() == kind));
        let Some(scope) = self.scope else {
            return Ok(named);
        };
        let check = |variant: &FaultSpec| variant.within(scope).check_scope(groups);
        for variant in &named {
            check(variant)
                .map_err(|error| format!("{kind}:{}@{scope} is impossible: {error}", variant.name()))?;
        }
        if !named.is_empty() {
            return Ok(named);
        }
        let mut variants = kind.default_variants();
        let error = variants.iter().find_map(|it| check(it).err());
        variants.retain(|it| check(it).is_ok());
        match error.filter(|_| variants.is_empty()) {
            Some(error) => Err(format!("{kind}@{scope} is impossible: {error}")),
            None => Ok(variants),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::schedule::FaultName;
    use serde_json::{from_value, json, to_value};

    use super::*;
    use crate::node::Node;

    fn groups() -> Vec<NodeGroup> {
        let mut db = NodeGroup::new("db", vec![Node(3), Node(4), Node(5)]);
        (db.has_leader, db.processes) = (true, vec!["server".to_owned(), "sentinel".to_owned()]);
        let (app, cache) = (Node::range(2), vec![Node(6)]);
        vec![NodeGroup::new("app", app), db, NodeGroup::new("cache", cache)]
    }

    fn variant(text: &str) -> FaultSpec {
        let (kind, name) = text.split_once(':').unwrap();
        FaultSpec::named(kind.parse().unwrap(), name).unwrap()
    }

    #[test]
    fn a_scoped_variant_is_stored_by_name_and_keeps_its_properties() {
        let stored = json!({"kind": "power", "variant": "primaries@db"});
        let power = from_value::<FaultName>(stored.clone())
            .unwrap()
            .resolve(&FaultKind::ALL)
            .unwrap();
        assert_eq!(
            (to_value(power).unwrap(), power),
            (stored, variant("power:leader@db"))
        );
        assert!(power.aims_at_leader() && power.stops_all_the_while());
        assert_eq!(power.needs(), FaultKind::Power.needs());
        assert!(!variant("kill:one@db.sentinel").stops_all_the_while());
        assert!(variant("kill:wipe@db").must_be_asked_for());
        assert_eq!(variant("partition:one@db/clients").name(), "one@clients/db");
        assert_eq!(variant("corrupt-file:minority-bit-flip:a@b").scope(), None);
    }

    #[test]
    fn an_impossible_scope_is_rejected_with_the_choices() {
        for (text, expected) in [
            ("kill:one@bd", "use one of app, db, cache"),
            ("kill:leader@app", "variants one, majority, all, or the group db"),
            ("kill:one@db.proxy", "use one of server, sentinel"),
            ("power:one@db.server", "only kill and pause"),
            ("kill:wipe@db.server", "only kill and pause"),
            ("kill:one@app/db", "name one group"),
            ("partition:one@cache", "app/cache, db/cache, clients/cache"),
            ("partition:bridge@app/db", "it needs a single group"),
            ("pause:minority@app", "too few nodes"),
            ("loss:10-percent@clients", "only partition"),
            ("upgrade:forward@db", "omit the scope"),
        ] {
            let error = variant(text).check_scope(&groups()).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
        for text in [
            "partition:leader@app/db",
            "partition:one-way@clients/cache",
            "kill:named@db",
        ] {
            assert_eq!(variant(text).check_scope(&groups()), Ok(()), "{text}");
        }
    }

    #[test]
    fn requests_are_split_by_scope() {
        let (kill, pause, db) = (FaultKind::Kill, FaultKind::Pause, Scope::group("db"));
        let whole = kill.default_variants().into_iter().map(|it| it.within(db));
        let variants = whole
            .chain([variant("kill:wipe@db"), variant("kill:all")])
            .collect();
        let requests = Request::split(&[kill, pause], &variants);
        let parts = requests
            .iter()
            .map(|it| (it.scope, it.kinds.clone(), Vec::from_iter(it.variants.clone())));
        assert_eq!(
            Vec::from_iter(parts),
            [
                (None, vec![kill, pause], vec![variant("kill:all")]),
                (Some(db), vec![kill], Vec::new()),
                (Some(db), vec![kill], vec![variant("kill:wipe")]),
            ]
        );
    }
}
