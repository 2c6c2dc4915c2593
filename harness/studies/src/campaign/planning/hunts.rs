//! Plans the units that are hunts. A hunt without a budget of its own takes the time that the campaign has left.

use std::fmt::Display;
use std::time::Duration;

use serde::Deserialize;
use splitbrain_runner::config::registry::Registry;

use super::file::CampaignFile;
use super::plan::{Plan, Unit};
use super::planned_file::PlannedFile;
use crate::failure::{Failure, Result};
use crate::hunt;
use crate::units::{Span, Timing};

/// The budget of a hunt for a mutant, or in a campaign without a budget.
const BUDGET: Span = Span::seconds(10 * 60);
/// A shorter hunt has no time for a run with a failover.
pub(crate) const HUNT_MIN: Duration = Duration::from_secs(20);
/// The least budget of a campaign with an open-ended hunt, whose replays may take half of it.
const BUDGET_MIN: Span = Span::seconds(60);
/// The most shards of a plan.
const SHARDS_MAX: usize = 1_000;
/// The workload of a hunt that may use any.
const ANY: &str = "any workload";

/// A table `[[hunt]]`, which plans one hunt for each system.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
pub struct Searches {
    /// Systems or mutants: `raft`, `raft/commit-older-term`.
    pub systems: Vec<String>,
    /// How long each hunt takes [default: the rest of the campaign's budget, or else 10 minutes].
    pub budget: Option<Span>,
    /// Only these types of fault.
    pub nemesis: Vec<String>,
    /// Only these workloads.
    pub workloads: Vec<String>,
    /// The number of voters.
    pub nodes: Option<u16>,
}

impl Unit {
    /// Whether it is a hunt that takes the rest of the budget.
    pub(crate) fn is_open_ended(&self) -> bool {
        self.is_search && self.argument("budget").is_none()
    }
}

impl Plan {
    /// The same plan with each open-ended hunt once for each of these shards, with another seed.
    ///
    /// # Errors
    /// [`Failure::Usage`] if there are too many.
    pub fn for_shards(mut self, shards: usize) -> Result<Self> {
        if shards > SHARDS_MAX {
            return Err(Failure::Usage(format!(
                "--shards is {shards}, but the limit is {SHARDS_MAX}; use fewer"
            )));
        }
        let hunts = Vec::from_iter(self.units.extract_if(.., |it| it.is_open_ended()));
        // Consecutive units belong to different shards.
        for hunt in hunts {
            self.units.push(hunt.clone());
            for shard in 1..shards {
                let mut copy = hunt.clone();
                (copy.id, copy.seed) = (
                    Unit::id_of([hunt.id.clone(), shard.to_string()]),
                    hunt.seed.wrapping_add(shard as u64),
                );
                copy.arguments.retain(|it| !it.starts_with("--seed="));
                copy.arguments.push(format!("--seed={}", copy.seed));
                self.units.push(copy);
            }
        }
        self.header.units = self.units.len();
        self.header.hash = self.content_hash();
        Ok(self)
    }
}

/// Rejects the budget of a campaign with an open-ended hunt if that could test nothing.
pub(crate) fn check_budget(budget: Duration) -> Result<()> {
    if budget >= BUDGET_MIN.0 {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "a budget of {} is too short for a run with faults and for the replays of its bugs; give at least {BUDGET_MIN}",
        Span(budget)
    )))
}

/// Whether a unit is a hunt with all faults and workloads.
pub(crate) fn is_of_all(unit: &Unit) -> bool {
    unit.is_search && unit.nemesis.is_empty() && unit.workload == ANY
}

/// The hunts of a campaign, the open-ended ones last.
pub(super) fn units(file: &CampaignFile, seed: u64, registry: &Registry) -> Result<Vec<Unit>> {
    let mut units = Vec::new();
    for (number, searches) in (1..).zip(&file.hunt) {
        let rejected = |problem: &dyn Display| Failure::Usage(format!("in hunt {number}: {problem}"));
        if searches.systems.is_empty() {
            return Err(rejected(&"it names no `systems`"));
        }
        for subject in &searches.systems {
            let unit = unit(searches, subject, seed, file, registry).map_err(|failure| rejected(&failure))?;
            match file.budget {
                Some(budget) if unit.is_open_ended() => check_budget(budget.0)?,
                Some(budget) if unit.time_limit > budget => {
                    return Err(rejected(&format!(
                        "the hunt of {subject} has a budget of {}, but the whole campaign has {budget}; change either `budget`",
                        unit.time_limit
                    )));
                }
                _ => {}
            }
            units.push(unit);
        }
    }
    units.sort_by_key(Unit::is_open_ended);
    Ok(units)
}

fn unit(
    searches: &Searches,
    subject: &str,
    seed: u64,
    file: &CampaignFile,
    registry: &Registry,
) -> Result<Unit> {
    let (system, mutant) = registry.subject(subject)?;
    // A compared mutant is a build of its system, whose violations are not expected.
    let is_compared = file
        .compare
        .iter()
        .any(|it| it.systems.iter().any(|it| it == subject));
    let expected = mutant.filter(|_| !is_compared);
    let shared = file
        .budget
        .filter(|_| searches.budget.is_none() && expected.is_none());
    let budget = searches.budget.or(shared).unwrap_or(BUDGET);
    hunt::check(&system, &searches.nemesis, budget, registry)?;
    let faults = registry.faults(hunt::named_faults(&searches.nemesis)?)?;
    for workload in &searches.workloads {
        registry.workload_of(&system, Some(workload))?;
    }
    let described_by = system.spec().path().map(PlannedFile::read).transpose()?;
    let named = described_by.as_ref().map_or_else(
        || system.name().to_owned(),
        |file| file.path.display().to_string(),
    );
    let mut rest = Vec::from_iter(shared.is_none().then(|| format!("--budget={budget}")));
    rest.extend(mutant.map(|_| format!("--mutant={subject}")));
    let lists = [("nemesis", &searches.nemesis), ("workload", &searches.workloads)];
    let given = lists.iter().filter(|(_, list)| !list.is_empty());
    rest.extend(given.map(|(flag, list)| format!("--{flag}={}", list.join(","))));
    rest.extend(searches.nodes.map(|nodes| format!("--nodes={nodes}")));
    // The ID depends neither on the seed nor on the path of the system file.
    let known_by = described_by
        .as_ref()
        .map_or(named.clone(), |file| file.sha256.clone());
    let id = Unit::id_of([vec!["hunt".to_owned(), known_by], rest.clone()].concat());
    let arguments = [
        vec![format!("--system={named}")],
        rest,
        vec![format!("--seed={seed}")],
    ]
    .concat();
    Ok(Unit {
        cell: id.clone(),
        id,
        system: system.name().to_owned(),
        mutant: expected.map(|mutant| mutant.name.to_owned()),
        read_modes: Vec::new(),
        workload: match searches.workloads.is_empty() {
            true => ANY.to_owned(),
            false => searches.workloads.join("+"),
        },
        nemesis: match faults.variants.iter().any(|it| it.scope().is_some()) {
            true => searches.nemesis.clone(),
            false => faults.kinds.iter().map(|kind| kind.name().to_owned()).collect(),
        },
        nodes: searches.nodes.unwrap_or_default(),
        observers: 0,
        timing: Timing::Scheduled,
        time_limit: budget,
        seed,
        arguments,
        described_by,
        is_search: true,
        is_optional: is_compared && shared.is_some(),
        compared: None,
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn plan(hunt: &str, night: &str) -> Result<Plan> {
        let text = format!("name = \"x\"\n[[matrix]]\nsystems = [\"zab\"]\nrepeats = 2\n[[hunt]]\n{hunt}");
        Plan::make(&CampaignFile::parse(&text)?, night, None, &Registry::default())
    }

    #[test]
    fn a_hunt_is_the_same_every_night_except_for_its_seed_and_comes_last() {
        let text =
            "systems = [\"raft\", \"raft/answer-before-commit\"]\nbudget = \"1m\"\nnemesis = [\"kill\"]";
        let [one, next] = ["2026-01-31", "2026-02-01"].map(|night| plan(text, night).unwrap());
        let kinds: Vec<bool> = one.units.iter().map(|unit| unit.is_search).collect();
        assert_eq!(kinds, [false, false, true, true]);
        assert_eq!(one.units[3].id, next.units[3].id);
        assert_ne!(one.units[2].id, one.units[3].id);
        assert_eq!((one.units[3].seed, next.units[3].seed), (20_260_131, 20_260_201));
        assert_eq!(
            one.units[3].command(),
            "splitbrain hunt --system=raft --budget=1m --mutant=raft/answer-before-commit --nemesis=kill --seed=20260131"
        );
        assert_eq!(Plan::parse(&one.text()).unwrap(), one);
    }

    #[test]
    fn an_impossible_hunt_is_rejected_during_planning() {
        for (text, expected) in [
            (
                "systems = [\"raft\"]\nnemesis = [\"kill:one\"]",
                "write kill, not kill:one",
            ),
            ("systems = [\"quorum\"]\nnemesis = [\"membership\"]", "membership"),
            ("systems = [\"raft\"]\nbudget = \"0s\"", "must be more than 0"),
            ("systems = []", "in hunt 1: it names no `systems`"),
            ("systems = [\"roft\"]", "did you mean `raft`"),
            ("systems = [\"raft\"]\nnemesis = [\"kil\"]", "did you mean `kill`"),
            ("systems = [\"quorum\"]\nworkloads = [\"lock\"]", "lock"),
            ("systms = [\"raft\"]", "unknown field `systms`, expected"),
        ] {
            let message = plan(text, "2026-01-31").unwrap_err().to_string();
            assert!(message.contains(expected), "{text}: {message}");
        }
    }

    fn with_budget(budget: &str, hunts: &str) -> Result<Plan> {
        let text = format!("name = 'x'\nbudget = '{budget}'\n[[hunt]]\nsystems = ['raft']\n{hunts}");
        Plan::make(
            &CampaignFile::parse(&text)?,
            "2026-01-31",
            None,
            &Registry::default(),
        )
    }

    #[test]
    fn a_budget_that_is_too_short_is_rejected() {
        let message = |budget, keys| with_budget(budget, keys).unwrap_err().to_string();
        assert!(message("5m", "budget = '10m'").contains("the hunt of raft has a budget of 10m"));
        assert!(message("59s", "").contains("give at least 1m"));
    }

    #[test]
    fn an_open_ended_hunt_comes_last_and_runs_on_every_shard() {
        let plan = with_budget("5m", "[[hunt]]\nsystems = ['zab']\nbudget = '1m'").unwrap();
        assert_eq!(plan.clone().for_shards(1).unwrap(), plan);
        let plan = plan.for_shards(3).unwrap();
        let units = Vec::from_iter(plan.units.iter().map(|it| (it.is_open_ended(), it.seed % 10)));
        assert_eq!(units, [(false, 1), (true, 1), (true, 2), (true, 3)]);
        assert_ne!(plan.units[2].id, plan.units[3].id);
        assert_eq!(Plan::parse(&plan.text()).unwrap(), plan);
    }
}
