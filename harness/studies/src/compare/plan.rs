//! The plan of a comparison: every run, resolved before the first begins.

use std::collections::BTreeSet;
use std::path::PathBuf;

use splitbrain_nemesis::schedule::{FaultKind, Intervals};
use splitbrain_reports::assessment::Limit;
use splitbrain_runner::config::registry::Registry;
use splitbrain_systems::OfferedMode;
use splitbrain_systems::TestedSystem;

use super::child_run::Assessments;
use super::contestants::{Entrant, contestants};
use super::options::ComparisonOptions;
use super::scenarios::Scenario;
use crate::catalog;
use crate::claims;
use crate::config;
use crate::config::plan::Plan as RunPlan;
use crate::failure::{Failure, Result};
use crate::names;
use crate::options::Options;
use crate::output;
use crate::units::{Concurrency, Span, SpanRange, Timing};
use crate::workload::{Weights, Workload};

const NODES_DEFAULT: [u16; 2] = [3, 5];

/// Threads per node and read mode, as in a single run.
const THREADS_PER_MODE: usize = 2;
/// Beyond so many groups of threads, systems with unlike numbers of read modes get no number that divides evenly
/// among the modes of each.
const EVEN_GROUPS_MAX: usize = 12;
/// So many repeats are a slip.
const REPEAT_MAX: u32 = 1_000;
/// A comparison, everything looked up.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) name: String,
    pub(super) seed: u64,
    pub(super) command: String,
    pub(super) store: PathBuf,
    pub(super) workload: &'static Workload,
    pub(super) entrants: Vec<Entrant>,
    pub(super) shapes: Vec<Shape>,
    /// In the order in which they are run: the runs of a pair, which share a shape and a seed, follow each other.
    pub(super) runs: Vec<PlannedRun>,
    /// Their runs are planned later, because they depend on the measured failover times.
    pub(super) scenarios: Vec<Scenario>,
    /// By system, the limits that the plan causes.
    pub(super) assessments: Assessments,
}

/// A shape of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shape {
    pub(super) voters: u16,
    pub(super) observers: u16,
}

impl Shape {
    /// `3 nodes`, `3 nodes and 1 observer`.
    pub(super) fn describe(self) -> String {
        let nodes = output::plural(u64::from(self.voters), "node");
        match self.observers {
            0 => nodes,
            n => format!("{nodes} and {}", output::plural(u64::from(n), "observer")),
        }
    }

    /// The same, fit for a folder: `3n`, `3n-1o`.
    fn file_name(self) -> String {
        match self.observers {
            0 => format!("{}n", self.voters),
            n => format!("{}n-{n}o", self.voters),
        }
    }
}

/// One run.
#[derive(Clone, Debug)]
pub(super) struct PlannedRun {
    /// Which of the plan's entrants.
    pub(super) entrant: usize,
    /// Which of its shapes.
    pub(super) shape: usize,
    /// The run itself; its store is set when the comparison's folder is there.
    pub(super) test: RunPlan,
}

impl ComparisonOptions {
    /// Looks everything up, and refuses what cannot be before anything is run.
    ///
    /// # Errors
    /// [`Failure::Usage`], which names what is unknown or contradictory.
    pub(super) fn plan(&self, registry: &Registry) -> Result<Plan> {
        if !(1..=REPEAT_MAX).contains(&self.repeat) {
            return Err(Failure::Usage(format!(
                "--runs {}: give a number from 1 to {REPEAT_MAX}",
                self.repeat
            )));
        }
        let seed = self.seed.unwrap_or_else(config::draw_seed);
        if seed.checked_add(u64::from(self.repeat)).is_none() {
            return Err(Failure::Usage(format!(
                "--seed {seed} is too large for the seeds of {} runs; choose a smaller one",
                self.repeat
            )));
        }
        let mut entrants = contestants(&self.system_names(), registry)?;
        let mut files = entrants.iter().map(|entrant| entrant.system.spec());
        if let Some(file) = files.clone().find(|file| file.is_driverless()) {
            return Err(Failure::Usage(format!(
                "{} has no driver, so there are no histories to compare; name one in `client`, or use a campaign",
                file.name
            )));
        }
        if self.nodes.is_empty() {
            let sizes = files.clone().filter_map(|file| file.nodes);
            let needed = sizes.max().filter(|nodes| *nodes > NODES_DEFAULT[0]);
            let fixed = files
                .find(|file| file.fixed_size)
                .map(|file| file.default_nodes());
            let fixed = fixed.or(needed).map(|nodes| vec![nodes]);
            let sized = Self {
                nodes: fixed.unwrap_or(NODES_DEFAULT.to_vec()),
                ..self.clone()
            };
            return sized
                .plan(registry)
                .or_else(|failure| self.plan_single_servers(&entrants, registry).ok_or(failure)?);
        }
        let workload = registry.workload(&self.workload)?;
        assign_modes(&mut entrants, &self.read_modes, workload)?;
        for entrant in &mut entrants {
            let are_named = !wanted_of(&entrant.system, &self.read_modes).is_empty();
            keep_shown(entrant, workload, are_named, registry)?;
        }
        let shapes = self.shapes(&entrants)?;
        let name = match &self.name {
            Some(name) => config::plain_name("comparison", name.clone())?,
            None => default_name(&entrants),
        };
        // All are asked for as much: for what the slowest of them can be.
        let rates = entrants
            .iter()
            .filter_map(|entrant| config::usual_rate(&entrant.system, workload, self.time_limit));
        // Only registers have any, and other workloads may take no mix at all.
        let asks_for_cas =
            workload.ops.is_some() || entrants.iter().all(|entrant| entrant.system.properties().has_cas);
        let without_cas = || Weights {
            cas: 0,
            ..(workload.mix)().weights
        };
        let mut longest_timeout = None;
        for entrant in &entrants {
            longest_timeout = longest_timeout.max(Some(config::usual_op_timeout(&entrant.system)?));
        }
        let paced = Self {
            op_timeout: self.op_timeout.or(longest_timeout),
            rate: self.rate.or(rates.reduce(f64::min)),
            mix: self.mix.or_else(|| (!asks_for_cas).then(without_cas)),
            ..self.clone()
        };

        let mut assessments = Assessments::new();
        for entrant in &mut entrants {
            if let Some(limit) = paced.skip_inapplicable_modes(entrant, seed, registry) {
                assessments
                    .entry(entrant.label())
                    .or_default()
                    .lasting
                    .limits
                    .push(limit);
            }
        }
        let mut runs = Vec::new();
        for seed in seed..seed + u64::from(self.repeat) {
            for (shape, of_shape) in shapes.iter().enumerate() {
                runs.extend(paced.runs_of(&entrants, (shape, *of_shape), seed, registry)?);
            }
        }
        let has_faults = runs.iter().any(|run| !run.test.faults.schedule.events.is_empty());
        Ok(Plan {
            scenarios: self.selected_scenarios(workload.ops.is_none(), has_faults)?,
            name,
            seed,
            command: self.command(seed),
            store: self.store.clone(),
            workload,
            entrants,
            shapes,
            runs,
            assessments,
        })
    }

    /// The plan with one node, if that is the default size of every system.
    fn plan_single_servers(&self, entrants: &[Entrant], registry: &Registry) -> Option<Result<Plan>> {
        let is_single = |it: &Entrant| it.system.spec().nodes == Some(1);
        if !entrants.iter().all(is_single) {
            return None;
        }
        let mut options = Self {
            nodes: vec![1],
            ..self.clone()
        };
        let has_one_node = self.observers.is_empty() || self.observers.contains(&0);
        if has_one_node && self.schedule.is_none() && self.nemesis == ["partition"] {
            output::note_once(
                "note: a single node cannot be partitioned, so the comparison uses --nemesis kill",
            );
            options.nemesis = vec!["kill".to_owned()];
        }
        Some(options.plan(registry))
    }

    /// Removes the default read modes whose assumptions the faults break, as `run` does.
    fn skip_inapplicable_modes(
        &self,
        entrant: &mut Entrant,
        seed: u64,
        registry: &Registry,
    ) -> Option<Limit> {
        let system = &entrant.system;
        let trusts_nodes = |mode: &OfferedMode| {
            system
                .properties()
                .modes_that_trust_nodes
                .contains(&mode.name.as_str())
        };
        let has_assumptions = entrant
            .modes
            .iter()
            .any(|mode| mode.trusts_clocks || trusts_nodes(mode));
        if !has_assumptions || !wanted_of(system, &self.read_modes).is_empty() {
            return None;
        }
        let shape = Shape {
            voters: self.nodes[0],
            observers: 0,
        };
        // This resolves the faults, and prints what is skipped. The planned runs report any error.
        let faults = &config::configure(self.run_options(entrant, &[], shape, seed), registry)
            .ok()?
            .faults
            .kinds;
        let skews_clocks = config::voids_trust_in_clocks(system, faults, &[]);
        let has_traitors = faults.contains(&FaultKind::Traitor);
        let mut skipped = Vec::new();
        entrant.modes.retain(|mode| {
            let is_skipped = skews_clocks && mode.trusts_clocks || has_traitors && trusts_nodes(mode);
            skipped.extend(is_skipped.then_some(mode.name.clone()));
            !is_skipped
        });
        let detail = format!(
            "reads by {} are untested, because the faults break their assumptions",
            skipped.join(", ")
        );
        let advice = "to test them, select other faults".to_owned();
        (!skipped.is_empty()).then(|| Limit::of_configuration("read-modes", detail, Some(advice)))
    }

    /// Every size with every number of observers.
    fn shapes(&self, entrants: &[Entrant]) -> Result<Vec<Shape>> {
        let can_observe = entrants
            .iter()
            .any(|entrant| entrant.system.properties().has_observers);
        let observers = match (self.observers.as_slice(), can_observe) {
            ([], true) => &[0, 1],
            ([], false) => &[0][..],
            (wanted, _) => wanted,
        };
        for (flag, numbers) in [("nodes", self.nodes.as_slice()), ("observers", observers)] {
            let repeated = (1..numbers.len()).find(|at| numbers[..*at].contains(&numbers[*at]));
            if let Some(at) = repeated {
                return Err(Failure::Usage(format!(
                    "--{flag} names {} twice; name each number once",
                    numbers[at]
                )));
            }
        }
        let with = |observers: &u16| {
            let observers = *observers;
            self.nodes.iter().map(move |voters| Shape {
                voters: *voters,
                observers,
            })
        };
        Ok(observers.iter().flat_map(with).collect())
    }

    /// The runs of one seed in one shape of the cluster: of those entrants that have a read mode there.
    fn runs_of(
        &self,
        entrants: &[Entrant],
        shape: (usize, Shape),
        seed: u64,
        registry: &Registry,
    ) -> Result<Vec<PlannedRun>> {
        let (index, shape) = shape;
        let field: Vec<(usize, &Entrant, Vec<OfferedMode>)> = entrants
            .iter()
            .enumerate()
            .filter(|(_, entrant)| shape.observers == 0 || entrant.system.properties().has_observers)
            .map(|(at, entrant)| (at, entrant, entrant.modes_in(shape.observers)))
            .filter(|(.., modes)| !modes.is_empty())
            .collect();
        if field.is_empty() {
            return Err(Failure::Usage(format!(
                "contradiction: none of the systems has a read mode to compare with {}; change --system, --read-mode or \
                 --observers",
                shape.describe()
            )));
        }
        let counts: Vec<usize> = field.iter().map(|(.., modes)| modes.len()).collect();
        let concurrency = match shape.observers {
            0 => Some(self.concurrency.unwrap_or_else(|| fair_concurrency(&counts))),
            // Observers and voters have unlike read modes: as many as their pairs need.
            _ => self.concurrency,
        };
        let run = |(entrant, of_entrant, modes): &(usize, &Entrant, Vec<OfferedMode>)| {
            let options = Options {
                concurrency,
                option: equalizing(of_entrant, entrants),
                speed: self.speed,
                ..self.run_options(of_entrant, modes, shape, seed)
            };
            let mut test = config::configure(options.clone(), registry)?;
            // Stating the default durations gives it the same faults as the other systems.
            if config::has_long_fault(&test)? {
                let (low_ms, high_ms) = Intervals::for_time_limit(test.load.time_limit.as_millis()).fault_ms;
                let fault_time = Some(SpanRange {
                    low: Span::millis(low_ms),
                    high: Span::millis(high_ms),
                });
                test = config::configure(
                    Options {
                        fault_time,
                        ..options
                    },
                    registry,
                )?;
            }
            Ok(PlannedRun {
                entrant: *entrant,
                shape: index,
                test,
            })
        };
        field.iter().map(run).collect()
    }

    /// One run. Everything that decides load and faults is the same for all entrants.
    fn run_options(&self, entrant: &Entrant, modes: &[OfferedMode], shape: Shape, seed: u64) -> Options {
        Options {
            system: Some(catalog::reference(&entrant.system)),
            mutant: entrant
                .mutant
                .map(|mutant| format!("{}/{}", entrant.system.name(), mutant.name)),
            nodes: Some(shape.voters),
            observers: (shape.observers > 0).then_some(shape.observers),
            read_mode: modes.iter().map(|mode| mode.name.to_owned()).collect(),
            workload: Some(self.workload.clone()),
            rate: self.rate,
            mix: self.mix,
            readers: self.readers,
            writers: self.writers,
            keys: self.keys,
            key_distribution: self.key_distribution,
            op_timeout: self.op_timeout,
            latency: self.latency,
            nemesis: match self.schedule {
                Some(_) => Vec::new(),
                None => self.nemesis.clone(),
            },
            // Faults that wait for the cluster would differ between the systems.
            timing: (self.schedule.is_none() && self.nemesis.iter().any(|name| name.trim() != "none"))
                .then_some(Timing::Scheduled),
            schedule: self.schedule.clone(),
            time_limit: self.load_time(),
            failover_time: self.failover_time,
            build: self.build.clone(),
            seed: Some(seed),
            name: Some(format!("{}-{}", entrant.file_name(), shape.file_name())),
            store: Some(self.store.clone()),
            ..Options::default()
        }
    }
}

/// The settings that give a bundled system the same failure detection time as the others, unless it is compared only with itself.
fn equalizing(entrant: &Entrant, entrants: &[Entrant]) -> Vec<String> {
    let is_alone = entrants
        .iter()
        .all(|other| other.system.name() == entrant.system.name());
    let options = entrant
        .system
        .properties()
        .comparison_options
        .iter()
        .filter(|_| !is_alone);
    options.map(|option| (*option).to_owned()).collect()
}

/// The entries of `--read-mode` that apply to a system: those that name no other.
fn wanted_of<'a>(system: &TestedSystem, wanted: &'a [String]) -> Vec<&'a str> {
    let name = |text: &'a String| match text.trim().split_once('/') {
        Some((owner, name)) => (owner == system.name()).then_some(name),
        None => Some(text.trim()),
    };
    wanted.iter().filter_map(name).collect()
}

/// Gives each entrant those read modes that are wanted and that it has; all if none is named for it.
fn assign_modes(entrants: &mut [Entrant], wanted: &[String], workload: &Workload) -> Result<()> {
    for text in wanted {
        every_mode_is_known(entrants, text.trim())?;
    }
    for entrant in entrants {
        let (system, wanted) = (entrant.system.name(), wanted_of(&entrant.system, wanted));
        let is_wanted = |mode: &&OfferedMode| wanted.is_empty() || wanted.contains(&mode.name.as_str());
        let mut modes: Vec<_> = entrant
            .system
            .read_modes()
            .iter()
            .filter(is_wanted)
            .cloned()
            .collect();
        if wanted.is_empty() {
            claims::keep_usable(&entrant.system, &mut modes, workload);
        }
        if modes.is_empty() {
            return Err(Failure::Usage(format!(
                "{system} has none of the read modes {}; it has {}",
                wanted.join(", "),
                mode_names(&entrant.system).join(", ")
            )));
        }
        entrant.modes = config::one_level(&entrant.system, modes, !wanted.is_empty())?;
    }
    Ok(())
}

/// Leaves an entrant those of its read modes of whose claims the workload shows anything.
fn keep_shown(
    entrant: &mut Entrant,
    workload: &Workload,
    were_asked_for: bool,
    registry: &Registry,
) -> Result<()> {
    let system = &entrant.system;
    if system.spec().own_workload().is_some() {
        return Err(Failure::Usage(format!(
            "{} has its own workload, and `compare` supports only the built-in ones; use `run` or a campaign",
            system.name()
        )));
    }
    registry
        .workload_of(system, Some(workload.name))
        .map_err(|failure| match failure {
            Failure::Usage(text) => Failure::Usage(format!("{text}; select another with --workload")),
            other => other,
        })?;
    let judged = claims::judged(system, workload, &entrant.modes, were_asked_for, None)?;
    entrant
        .modes
        .retain(|mode| judged.iter().any(|judged| judged.name == mode.name));
    Ok(())
}

/// Whether a read mode is one of the systems that take part, or of the one that it names.
fn every_mode_is_known(entrants: &[Entrant], text: &str) -> Result<()> {
    let (owner, name) = text
        .split_once('/')
        .map_or((None, text), |(owner, name)| (Some(owner), name));
    let mut taking_part: Vec<&TestedSystem> = Vec::new();
    for entrant in entrants {
        if !taking_part
            .iter()
            .any(|system| catalog::reference(system) == catalog::reference(&entrant.system))
        {
            taking_part.push(&entrant.system);
        }
    }
    if let Some(owner) = owner {
        names::find("system of this comparison", owner, &taking_part, |system| {
            system.name()
        })?;
        taking_part.retain(|system| system.name() == owner);
    }
    let known = taking_part.iter().flat_map(|system| mode_names(system));
    let known = Vec::from_iter(BTreeSet::from_iter(known));
    let list: Vec<&str> = taking_part.iter().map(|system| system.name()).collect();
    let what = format!("read mode of {}", list.join(" and "));
    names::find(&what, name, &known, |known| known).map(drop)
}

fn mode_names(system: &TestedSystem) -> Vec<&str> {
    system
        .read_modes()
        .iter()
        .map(|mode| mode.name.as_str())
        .collect()
}

/// As many threads for each node that all systems have equally many, and that these, and those of them that only
/// read, divide evenly among the read modes of each. More threads are more load, which costs latency; and fewer
/// for some mode would meet fewer stale reads.
fn fair_concurrency(modes: &[usize]) -> Concurrency {
    let most = modes.iter().copied().max().unwrap_or(1);
    let even = (most..=EVEN_GROUPS_MAX).find(|groups| modes.iter().all(|count| groups % count == 0));
    Concurrency::PerNode(THREADS_PER_MODE * even.unwrap_or(most))
}

/// `raft-vs-zab`; `raft-modes` where there is one system only.
fn default_name(entrants: &[Entrant]) -> String {
    let name = match entrants {
        [one] => format!("{}-modes", one.system.name()),
        several => {
            let names: Vec<&str> = several.iter().map(|entrant| entrant.system.name()).collect();
            names.join("-vs-")
        }
    };
    name.replace('@', "-")
}

#[cfg(test)]
mod tests;
