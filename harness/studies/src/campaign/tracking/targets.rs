//! Follows the targets of each system across nightly runs, although their paths and releases change.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use splitbrain_reports::build::Build;

use crate::campaign::execution::builds::{Builds, Target};
use crate::campaign::planning::plan::{Plan, Unit};

/// Identifies a target, and those that replace it in later plans.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct TargetId(usize);

/// All targets that a campaign has planned.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Targets {
    /// Indexed by ID.
    known: Vec<Known>,
    /// Those of the latest plan, in its order.
    planned: Vec<TargetId>,
    /// For each system that the latest plan lacks, those of the last plan that had it.
    paused: Vec<TargetId>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Known {
    system: String,
    target: Target,
    /// The builds of the two latest nightly runs in which they differed, the older one first.
    builds: Vec<Build>,
    /// The hash of its system file in the latest plan.
    #[serde(default)]
    file: Option<String>,
}

impl Known {
    /// Whether one may have the code of the other.
    fn is_like(&self, other: &Self) -> bool {
        self.system == other.system && self.target.is_upgrade() == other.target.is_upgrade()
    }

    /// Whether one can replace the other. Another setting may have removed a known bug, and exposed a new one.
    fn has_settings_of(&self, other: &Self) -> bool {
        self.is_like(other) && self.target.settings().eq(other.target.settings())
    }
}

impl Targets {
    /// Adds the next plan. If it adds as many targets with some settings as it removes, they replace those in plan order.
    /// Returns the targets whose system file has changed.
    pub(super) fn add(&mut self, plan: &Plan, builds: &Builds) -> Vec<TargetId> {
        let file_of = |system: &str| {
            let unit = plan.units.iter().find(|it| it.product() == system)?;
            Some(unit.described_by.as_ref()?.sha256.clone())
        };
        let mut reconfigured = Vec::new();
        let all = Vec::from_iter(Target::all(plan).into_iter().map(|(system, target)| Known {
            system: system.to_owned(),
            target,
            builds: Vec::new(),
            file: file_of(system),
        }));
        let unchanged = Vec::from_iter(all.iter().map(|new| {
            let is_same = |old: &Known| old.system == new.system && old.target == new.target;
            self.known.iter().position(is_same).map(TargetId)
        }));
        let mut removed = std::mem::take(&mut self.planned);
        removed.append(&mut self.paused);
        removed.retain(|id| !unchanged.contains(&Some(*id)));
        for (at, new) in all.iter().enumerate() {
            let added = (0..all.len()).filter(|it| unchanged[*it].is_none() && all[*it].has_settings_of(new));
            let added = Vec::from_iter(added);
            let replaced = Vec::from_iter(removed.iter().filter(|id| self.known[id.0].has_settings_of(new)));
            let rank = added.iter().position(|it| *it == at);
            let predecessor = rank
                .filter(|_| added.len() == replaced.len())
                .map(|it| *replaced[it]);
            let id = unchanged[at].or(predecessor).unwrap_or_else(|| {
                self.known.push(new.clone());
                TargetId(self.known.len() - 1)
            });
            let (known, build) = (&mut self.known[id.0], builds.of(&new.target));
            reconfigured.extend((known.file.is_some() && known.file != new.file).then_some(id));
            known.file.clone_from(&new.file);
            known.target.clone_from(&new.target);
            // A nightly run in which no shard started has no builds, and must not displace the previous one.
            if build != Build::default() && known.builds.last() != Some(&build) {
                known.builds = known.builds.pop().into_iter().chain([build]).collect();
            }
            self.planned.push(id);
        }
        removed.retain(|id| all.iter().all(|it| it.system != self.known[id.0].system));
        self.paused = removed;
        reconfigured
    }

    /// The targets of a system in the latest plan, each with its build.
    pub(super) fn of_system(&self, system: &str, builds: &Builds) -> Vec<(TargetId, Build)> {
        let planned = self.planned.iter().filter(|id| self.known[id.0].system == system);
        planned.map(|id| (*id, builds.of(self.target(*id)))).collect()
    }

    /// The ID of a target of the latest plan. Other keys get an ID that is never planned.
    pub(super) fn id(&self, key: &str) -> TargetId {
        let mut planned = self.planned.iter().copied();
        let id = planned.find(|id| self.target(*id).key() == key);
        id.unwrap_or(TargetId(usize::MAX))
    }

    /// The arguments of a planned target.
    pub(super) fn target(&self, id: TargetId) -> &Target {
        &self.known[id.0].target
    }

    /// The current names of these targets.
    pub(super) fn names(&self, ids: &BTreeSet<TargetId>) -> Vec<String> {
        let known = ids.iter().filter_map(|id| self.known.get(id.0));
        known.map(|it| it.target.name(&it.system)).collect()
    }

    /// The build of a target before its current one.
    pub(super) fn previous_build(&self, id: TargetId) -> Option<&Build> {
        self.known.get(id.0)?.builds.iter().rev().nth(1)
    }

    /// Whether a planned target has the settings of one of the `others`.
    pub(super) fn has_settings_of(&self, id: TargetId, others: &BTreeSet<TargetId>) -> bool {
        let mut others = others.iter().filter_map(|it| self.known.get(it.0));
        others.any(|it| it.has_settings_of(&self.known[id.0]))
    }

    /// The planned targets that may have a bug. If one that has `shown` it was removed without a replacement, any other
    /// may have inherited its code.
    pub(super) fn affected(&self, shown: &BTreeSet<TargetId>) -> Vec<TargetId> {
        let removed = shown.iter().filter(|id| !self.planned.contains(id));
        let removed = Vec::from_iter(removed.filter_map(|id| self.known.get(id.0)));
        let is_affected =
            |id: &TargetId| shown.contains(id) || removed.iter().any(|it| it.is_like(&self.known[id.0]));
        self.planned.iter().copied().filter(is_affected).collect()
    }
}

/// The names under which reports group the units of one plan.
#[derive(Debug)]
pub(crate) struct TargetNames {
    /// By the key of a target.
    suffixes: BTreeMap<String, String>,
}

impl TargetNames {
    /// The names for each of these plans, oldest first. Options are named only if a system has had several targets at once,
    /// and are those of the latest replacement, so that a changed path does not begin another row.
    pub(crate) fn of_plans(plans: &[&Plan]) -> Vec<Self> {
        let (mut targets, mut ambiguous) = (Targets::default(), BTreeSet::new());
        let mut planned: Vec<Vec<(String, TargetId)>> = Vec::new();
        for plan in plans {
            targets.add(plan, &Builds::default());
            let ids = targets.planned.iter();
            planned.push(ids.map(|id| (targets.target(*id).key(), *id)).collect());
            let mut first: BTreeMap<&str, Target> = BTreeMap::new();
            // Hunts have no options, and their conditions distinguish them.
            for unit in plan
                .units
                .iter()
                .filter(|it| it.mutant.is_none() && !it.is_search)
            {
                let target = Target::of(unit);
                if *first
                    .entry(unit.system.as_str())
                    .or_insert_with(|| target.clone())
                    != target
                {
                    ambiguous.insert(unit.product().to_owned());
                }
            }
        }
        let suffix = |(key, id): (String, TargetId)| {
            let known = &targets.known[id.0];
            ambiguous
                .contains(&known.system)
                .then(|| (key, known.target.suffix()))
        };
        let names = planned.into_iter().map(|ids| Self {
            suffixes: ids.into_iter().filter_map(suffix).collect(),
        });
        names.collect()
    }

    /// The system or mutant of a unit, with the options of its target if they are needed.
    pub(crate) fn of(&self, unit: &Unit) -> String {
        let suffix = self.suffixes.get(&Target::of(unit).key());
        let suffix = suffix.filter(|_| unit.mutant.is_none());
        format!("{}{}", unit.subject(), suffix.map_or("", String::as_str))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::planning::file::CampaignFile;
    use splitbrain_runner::config::registry::Registry;

    #[test]
    fn a_release_replaces_another_only_if_that_is_unambiguous() {
        let mut targets = Targets::default();
        let mut ids = |systems: &str| {
            let text = format!("name = 'a'\n[[matrix]]\nsystems = [{systems}]\ntime-limit = '9s'");
            let plan = Plan::make(
                &CampaignFile::parse(&text).unwrap(),
                "2026-01-01",
                None,
                &Registry::default(),
            )
            .unwrap();
            targets.add(&plan, &Builds::default());
            Vec::from_iter(targets.planned.iter().map(|id| id.0))
        };
        assert_eq!(ids("'etcd@3.5.1'"), [0]);
        assert_eq!(ids("'raft'"), [1]);
        assert_eq!(ids("'raft', 'etcd@3.5.16'"), [1, 0]);
        assert_eq!(ids("'etcd@3.5.1', 'etcd@3.5.16'"), [2, 0]);
        assert_eq!(ids("'etcd@3.4.23', 'etcd@3.5.0'"), [2, 0]);
        assert_eq!(ids("'etcd@3.4.30'"), [3]);
        assert_eq!(targets.affected(&BTreeSet::from([TargetId(0)])), [TargetId(3)]);
    }
}
