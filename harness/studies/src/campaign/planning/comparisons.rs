//! Plans the comparisons. Each compared system is a unit with its own result and its own bugs, but one trial executes them all.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use splitbrain_runner::config::registry::Registry;

use super::file::CampaignFile;
use super::planned_file::PlannedFile;
use super::unit::{Unit, product_of};
use crate::compare::NightlyOptions;
use crate::failure::{Failure, Result};
use crate::trials::status::roughly;
use crate::units::{Span, Timing};

/// The comparison of a unit. Its units are consecutive in the plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compared {
    /// Identifies the comparisons of all nightly runs whose figures are comparable, whatever their builds.
    pub series: String,
    /// The position of the unit's system among those of the options.
    pub position: usize,
    /// The options, with their defaults.
    pub options: NightlyOptions,
}

/// The units of all comparisons of a campaign.
pub(super) fn units(file: &CampaignFile, seed: u64, registry: &Registry) -> Result<Vec<Unit>> {
    let mut units: Vec<Unit> = Vec::new();
    for (number, table) in (1..).zip(&file.compare) {
        let of_table = of_comparison(table, seed, registry).map_err(|failure| match failure {
            Failure::Usage(text) if file.compare.len() > 1 => {
                Failure::Usage(format!("in comparison {number}: {text}"))
            }
            Failure::Usage(text) => Failure::Usage(format!("cannot plan the comparison: {text}")),
            other => other,
        })?;
        let series = |unit: &Unit| unit.compared.as_ref().map(|it| it.series.clone());
        if units.iter().any(|it| series(it) == series(&of_table[0])) {
            return Err(Failure::Usage(format!(
                "comparison {number} has the systems and options of an earlier one; list all releases in one [[compare]]"
            )));
        }
        units.extend(of_table);
    }
    file.budget
        .map_or(Ok(()), |budget| check_budget(&units, budget.0))?;
    Ok(units)
}

fn of_comparison(table: &NightlyOptions, seed: u64, registry: &Registry) -> Result<Vec<Unit>> {
    let (options, duration) = table.resolve(registry)?;
    let subjects = options.systems.iter().map(|it| registry.subject(it.trim()));
    let subjects: Vec<_> = subjects.collect::<Result<_>>()?;
    let settings = NightlyOptions {
        systems: subjects
            .iter()
            .map(|(it, _)| product_of(it.name()).to_owned())
            .collect(),
        ..options.clone()
    };
    // An option that a later release adds must not begin a new series.
    let (settings, unset) = (json!(settings), json!(NightlyOptions::default()));
    let given = settings
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(key, value)| unset[key] != **value);
    let series = Unit::id_of(BTreeSet::from_iter(
        given.map(|(key, value)| format!("{key}={value}")),
    ));
    let mut units = Vec::new();
    for (position, (system, mutant)) in subjects.iter().enumerate() {
        let described_by = system.spec().path().map(PlannedFile::read).transpose()?;
        let named = described_by.as_ref().map_or_else(
            || system.name().to_owned(),
            |file| file.path.display().to_string(),
        );
        let mut arguments = vec![format!("--system={named}")];
        arguments.extend(mutant.map(|it| format!("--mutant={}/{}", system.name(), it.name)));
        arguments.extend([format!("--comparison={series}"), format!("--seed={seed}")]);
        let id = Unit::id_of([series.clone(), position.to_string()]);
        units.push(Unit {
            cell: id.clone(),
            id,
            system: system.name().to_owned(),
            mutant: None,
            read_modes: Vec::new(),
            workload: options.workload.clone().unwrap_or_default(),
            nemesis: options
                .nemesis
                .iter()
                .filter(|it| *it != "none")
                .cloned()
                .collect(),
            nodes: options.nodes.unwrap_or_default(),
            observers: options.observers,
            timing: Timing::Scheduled,
            time_limit: Span::seconds(duration.as_secs().div_ceil(subjects.len() as u64)),
            seed,
            arguments,
            described_by,
            is_search: false,
            is_optional: false,
            compared: Some(Compared {
                series: series.clone(),
                position,
                options: options.clone(),
            }),
        });
    }
    Ok(units)
}

/// About how long the comparisons among these units take.
pub(crate) fn duration<'a>(units: impl IntoIterator<Item = &'a Unit>) -> Duration {
    let compared = units.into_iter().filter(|it| it.compared.is_some());
    compared.map(|it| it.time_limit.0).sum()
}

/// Rejects a budget that is too short for the comparisons among these units.
pub(crate) fn check_budget<'a>(units: impl IntoIterator<Item = &'a Unit>, budget: Duration) -> Result<()> {
    let needed = duration(units);
    if needed <= budget {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "a budget of {} is too short for the comparison, which takes about {}; give at least {}m, or select fewer `scenarios` or \
         `read-modes` in a campaign file",
        Span(budget),
        roughly(needed),
        needed.as_secs().div_ceil(60)
    )))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::campaign::partition::Partition;
    use crate::campaign::plan::Plan;

    fn plan(systems: &[&str], budget: &str) -> Result<Plan> {
        let (systems, registry) = (
            Vec::from_iter(systems.iter().map(PathBuf::from)),
            Registry::default(),
        );
        let file = CampaignFile::open_all(&systems, budget.parse().ok(), &registry)?;
        Plan::make(&file, "2026-01-01", None, &registry)
    }

    #[test]
    fn two_systems_are_compared_on_one_shard_and_then_hunted() {
        let plan = plan(&["raft", "zab"], "3m").unwrap();
        let kinds = plan
            .units
            .iter()
            .map(|it| (it.system.as_str(), it.compared.is_some(), it.is_optional));
        assert_eq!(
            Vec::from_iter(kinds),
            [
                ("raft", true, false),
                ("zab", true, false),
                ("raft", false, true),
                ("zab", false, true)
            ]
        );
        let first: Partition = "slice:1/2".parse().unwrap();
        assert_eq!(
            [0, 1, 2, 3].map(|at| plan.is_in_shard(at, first)),
            [true, true, true, false]
        );
        assert_eq!(Plan::parse(&plan.text()).unwrap(), plan);
    }

    #[test]
    fn a_compared_mutant_is_another_build_in_the_same_series() {
        let [clean, mutant] =
            ["raft", "raft/answer-before-commit"].map(|it| plan(&[it, "zab"], "3m").unwrap());
        assert_eq!(mutant.header.campaign, "raft-vs-zab");
        assert_eq!(clean.units[0].id, mutant.units[0].id);
        assert!(mutant.units.iter().all(|it| it.mutant.is_none()));
    }

    #[test]
    fn a_budget_that_is_too_short_is_rejected_with_one_that_suffices() {
        let error = plan(&["raft", "zab"], "1m").unwrap_err().to_string();
        let advice = error
            .split("give at least ")
            .nth(1)
            .unwrap()
            .split(',')
            .next()
            .unwrap();
        plan(&["raft", "zab"], advice).unwrap();
    }
}
