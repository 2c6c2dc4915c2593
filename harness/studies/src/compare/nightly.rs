//! The comparison of a campaign. Its defaults are smaller than those of `compare`, because evidence accumulates over the nights.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splitbrain_runner::config::registry::Registry;
use splitbrain_systems::TestedSystem;

use super::plan::Plan;
use super::scenarios::{self, Subject};
use super::{ComparisonOptions, Scenario};
use crate::catalog;
use crate::failure::{Failure, Result};
use crate::trials::{Kind, Trial};
use crate::units::Span;

/// The load of bundled systems. They fail over at once, and without a rate they would saturate the host.
const BUNDLED_TIME_LIMIT: Span = Span::seconds(8);
const BUNDLED_RATE: u32 = 400;
/// The rate of servers that have none of their own. A saturated host gives no latencies or failover times to plot.
const SERVER_RATE: u32 = 100;
/// The smallest cluster that survives a fault.
const NODES: u16 = 3;
/// About what a run takes beyond its load: for a bundled system, and for a server.
const OVERHEADS: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(11)];

/// A table `[[compare]]` of a campaign file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
pub struct NightlyOptions {
    /// Systems, system files or mutants. A mutant stands for a build of its system.
    pub systems: Vec<String>,
    /// Only these read modes.
    pub read_modes: Vec<String>,
    /// The workload [default: `register`, or else the first that all systems have].
    pub workload: Option<String>,
    /// The number of voters [default: 3, or what the systems need].
    pub nodes: Option<u16>,
    /// The number of observers.
    pub observers: u16,
    /// The random faults [default: partition and kill].
    pub nemesis: Vec<String>,
    /// Only these scenarios.
    pub scenarios: Option<Vec<Scenario>>,
    /// Requests per second under the random faults.
    pub rate: Option<u32>,
    /// The duration of the load under the random faults.
    pub time_limit: Option<Span>,
    /// How long the slowest system takes to fail over.
    pub failover_time: Option<Span>,
}

impl NightlyOptions {
    /// The same with all defaults, and about how long that comparison takes.
    pub(crate) fn resolve(&self, registry: &Registry) -> Result<(Self, Duration)> {
        if self.systems.is_empty() {
            return Err(Failure::Usage("it names no `systems`".to_owned()));
        }
        let systems = self.systems.iter().map(|it| Ok(registry.subject(it.trim())?.0));
        let systems: Vec<TestedSystem> = systems.collect::<Result<_>>()?;
        let mut resolved = self.clone();
        if resolved.workload.is_none() {
            resolved.workload = Some(common_workload(&systems, registry)?);
        }
        if systems.iter().all(TestedSystem::is_bundled) {
            resolved.rate.get_or_insert(BUNDLED_RATE);
            resolved.time_limit.get_or_insert(BUNDLED_TIME_LIMIT);
        }
        if resolved.nodes.is_none() {
            let usual = resolved.options(1).plan(registry)?.shapes[0].voters;
            resolved.nodes = Some(usual.min(NODES));
            if resolved.options(1).plan(registry).is_err() {
                resolved.nodes = Some(usual);
            }
        }
        if resolved.nemesis.is_empty() {
            let is_single = resolved.nodes == Some(1) && resolved.observers == 0;
            let kinds = &["partition", "kill"][usize::from(is_single)..];
            resolved.nemesis = kinds.iter().map(|it| (*it).to_owned()).collect();
        }
        if resolved
            .options(1)
            .plan(registry)?
            .runs
            .iter()
            .all(|it| it.test.load.rate.is_none())
        {
            resolved.rate = Some(SERVER_RATE);
        }
        let duration = duration(&resolved.options(1).plan(registry)?)?;
        Ok((resolved, duration))
    }

    fn options(&self, seed: u64) -> ComparisonOptions {
        let defaults = ComparisonOptions::default();
        ComparisonOptions {
            systems: self.systems.clone(),
            read_modes: self.read_modes.clone(),
            workload: self.workload.clone().unwrap_or(defaults.workload.clone()),
            nodes: Vec::from_iter(self.nodes),
            observers: [0]
                .into_iter()
                .chain(Some(self.observers).filter(|it| *it > 0))
                .collect(),
            nemesis: Some(self.nemesis.clone())
                .filter(|it| !it.is_empty())
                .unwrap_or(defaults.nemesis.clone()),
            scenarios: self.scenarios.clone().unwrap_or_default(),
            no_scenarios: self.scenarios.as_ref().is_some_and(Vec::is_empty),
            rate: self.rate.map(f64::from),
            time_limit: self.time_limit,
            failover_time: self.failover_time,
            seed: Some(seed),
            ..defaults
        }
    }

    /// The command line of this comparison.
    pub(crate) fn command(&self, seed: u64) -> String {
        self.options(seed).command(seed)
    }

    /// The trial that executes it in `store`.
    pub(crate) fn trial(&self, seed: u64, build: Option<String>, store: PathBuf) -> Result<Trial> {
        let options = ComparisonOptions {
            build,
            store,
            json: true,
            ..self.options(seed)
        };
        Trial::of(Kind::Compare, &options)
    }
}

fn common_workload(systems: &[TestedSystem], registry: &Registry) -> Result<String> {
    let served = |system: &TestedSystem| {
        let is_own = system.spec().own_workload().is_some() || system.spec().is_driverless();
        let names = registry.served(system).into_iter().map(|it| it.name);
        Vec::from_iter(names.filter(|_| !is_own))
    };
    let served = Vec::from_iter(systems.iter().map(served));
    let mut candidates = [catalog::WORKLOAD_DEFAULT].into_iter().chain(served[0].clone());
    if let Some(name) = candidates.find(|name| served.iter().all(|it| it.contains(name))) {
        return Ok(name.to_owned());
    }
    let describe = |(system, names): (&TestedSystem, &Vec<&str>)| match names.is_empty() {
        true => format!("{} has no built-in workload", system.name()),
        false => format!("{} has {}", system.name(), names.join(", ")),
    };
    Err(Failure::Usage(format!(
        "the systems have no workload in common ({}); add one to `workloads` in a system file, or give each system a campaign of its own",
        Vec::from_iter(systems.iter().zip(&served).map(describe)).join("; ")
    )))
}

/// About how long a comparison takes, if no system fails over more slowly than its file states.
fn duration(plan: &Plan) -> Result<Duration> {
    let overhead = |entrant: usize| OVERHEADS[usize::from(!plan.entrants[entrant].system.is_bundled())];
    let subjects = plan.entrants.iter().enumerate().filter_map(|(at, entrant)| {
        Some(Subject {
            entrant,
            modes: entrant.modes_in(plan.shapes.last()?.observers),
            base: plan.runs.iter().find(|run| run.entrant == at)?,
            failover: None,
            start_up: overhead(at),
        })
    });
    let shared = plan
        .runs
        .iter()
        .map(|run| run.test.load.time_limit.0 + overhead(run.entrant));
    Ok(shared.sum::<Duration>() + scenarios::duration(&plan.scenarios, &Vec::from_iter(subjects))?)
}
