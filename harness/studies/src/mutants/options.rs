//! The options of `splitbrain mutants`.

use std::path::PathBuf;

use clap::Args;
use splitbrain_systems::{MutantInfo, Venue};

use crate::failure::{Failure, Result};
use crate::names;
use crate::simulate::{self, simulated_systems};
use crate::units::{Span, Timing};
use splitbrain_runner::config::registry::Registry;
use splitbrain_systems::TestedSystem;

/// The faults that the clean system is run under.
const CLEAN_NEMESIS: &str = "partition,kill,pause";

/// Attempts draw their seeds far enough apart that none repeats another's.
pub(super) const SEEDS_APART: u64 = 1_000_000;

/// How a recipe says what clients ask for.
const WORKLOAD: &str = "--workload=";

/// What to run.
#[derive(Args, Clone, Debug)]
pub struct MutantsOptions {
    /// Bundled system whose mutants to test
    #[arg(long, value_name = "SYSTEM", default_value = "raft")]
    pub system: String,
    /// Test only these mutants; `clean` is the unmodified system
    #[arg(long = "mutant", value_name = "NAME,…", value_delimiter = ',')]
    pub only: Vec<String>,
    /// Number of independent attempts to detect each mutant
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub(crate) attempts: u32,
    /// Duration of the load in each run of real processes
    #[arg(long, value_name = "TIME", default_value = "20s")]
    pub time_limit: Span,
    /// When to inject faults into real processes: scheduled or targeted
    #[arg(long, value_name = "MODE", default_value_t)]
    pub(crate) timing: Timing,
    /// Maximum number of runs per attempt; an attempt stops at the first detection
    #[arg(long, value_name = "N", default_value_t = 3)]
    pub runs: u32,
    /// Maximum number of simulator seeds per attempt
    #[arg(long, value_name = "N", default_value_t = 1000)]
    pub seeds: u64,
    /// Seed of the first attempt; later attempts increment it
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    pub seed: u64,
    /// Directory in which runs are stored
    #[arg(long, value_name = "DIR", default_value = "store")]
    pub store: PathBuf,
    /// Test every mutant in the simulator, including those that normally use real processes
    #[arg(long)]
    pub simulator_only: bool,
    /// Print the results as JSON
    #[arg(long)]
    pub json: bool,
}

/// One row of the table to be.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) system: String,
    /// None is the clean system.
    pub(super) mutant: Option<MutantInfo>,
    /// The mutant whose recipe the clean system is run by, where that judges it by a stricter claim than its own: what
    /// would then be caught in both would be no bug's doing.
    pub(super) control_of: Option<MutantInfo>,
    pub(super) venue: Venue,
    /// The faults; None are all that there are.
    pub(super) nemesis: Option<&'static str>,
    pub(super) attempts: u32,
}

/// What the options ask for, checked.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) targets: Vec<Target>,
    pub(super) time_limit: Span,
    pub(super) timing: Timing,
    pub(super) runs: u32,
    pub(super) seeds: u64,
    pub(super) seed: u64,
    pub(super) store: PathBuf,
}

impl Target {
    /// The name of its row.
    pub(super) fn name(&self) -> String {
        match (self.mutant, self.control_of) {
            (Some(mutant), _) => mutant.name.to_owned(),
            (None, Some(mutant)) => format!("clean, as {}", mutant.name),
            (None, None) => "clean".to_owned(),
        }
    }

    /// Whether it is meant where one of `names` is asked for.
    fn is_one_of(&self, names: &[&str]) -> bool {
        let name = self.mutant.map_or("clean", |mutant| mutant.name);
        names.contains(&name) || self.control_of.is_some_and(|mutant| names.contains(&mutant.name))
    }

    /// The recipe's options of `run`.
    pub(super) fn args(&self) -> &'static [&'static str] {
        self.mutant.or(self.control_of).map_or(&[], |mutant| mutant.args)
    }

    /// The options of `simulate`. Of a recipe for real processes only the workload counts there.
    pub(super) fn simulator_args(&self) -> Vec<String> {
        let recipe = self.mutant.or(self.control_of);
        let is_of_simulator = recipe.is_some_and(|mutant| mutant.venue == Venue::Simulator);
        let args = self.args().iter();
        let args = args.filter(|arg| is_of_simulator || arg.starts_with(WORKLOAD));
        let mutant = self.full_name().map(|name| format!("--mutant={name}"));
        let nemesis = self.nemesis.map(|nemesis| format!("--nemesis={nemesis}"));
        [format!("--system={}", self.system)]
            .into_iter()
            .chain(mutant)
            .chain(nemesis)
            .chain(args.map(|arg| (*arg).to_owned()))
            .collect()
    }

    /// The bug as `--mutant` takes it.
    pub(super) fn full_name(&self) -> Option<String> {
        self.mutant
            .map(|mutant| format!("{}/{}", self.system, mutant.name))
    }
}

impl MutantsOptions {
    pub(super) fn plan(&self, registry: &Registry) -> Result<Plan> {
        let system = registry.system(&self.system)?;
        if system.spec().has_file() {
            let text = format!(
                "a system file has no mutants; test it with `splitbrain hunt {}`",
                self.system
            );
            return Err(Failure::Usage(text));
        }
        for (name, zero) in [
            ("attempts", self.attempts == 0),
            ("runs", self.runs == 0),
            ("seeds", self.seeds == 0),
            ("time-limit", self.time_limit.0.is_zero()),
        ] {
            if zero {
                return Err(Failure::Usage(format!("--{name} must be greater than 0")));
            }
        }
        self.seeds_fit()?;
        if self.simulator_only && !simulate::named(system.name())?.has_objects {
            return Err(Failure::Usage(format!(
                "the simulator supports only registers for {}, and its mutants need other workloads; omit \
                 --simulator-only",
                system.name()
            )));
        }
        let mut targets = self.all_targets(&system);
        if !self.only.is_empty() {
            let known = system.properties().mutants.iter().map(|mutant| mutant.name);
            let known: Vec<&str> = ["clean"].into_iter().chain(known).collect();
            // Elsewhere a bug is named with its system.
            let prefix = format!("{}/", self.system);
            let only = self
                .only
                .iter()
                .map(|name| name.strip_prefix(&prefix).unwrap_or(name));
            let only: Vec<&str> = only.collect();
            for name in &only {
                names::find("mutant", name, &known, |known| known)?;
            }
            targets.retain(|target| target.is_one_of(&only));
        }
        Ok(Plan {
            targets,
            time_limit: self.time_limit,
            timing: self.timing,
            runs: self.runs,
            seeds: self.seeds,
            seed: self.seed,
            store: self.store.clone(),
        })
    }

    /// Whether the last seed of the last attempt is a number still.
    fn seeds_fit(&self) -> Result<()> {
        let of_one = self.seeds.max(u64::from(self.runs));
        u64::from(self.attempts)
            .checked_mul(SEEDS_APART)
            .and_then(|attempts| attempts.checked_add(of_one))
            .and_then(|all| self.seed.checked_add(all))
            .map(drop)
            .ok_or_else(|| {
                Failure::Usage(format!(
                    "--seed {} is too large for the number of seeds needed; use a smaller one",
                    self.seed
                ))
            })
    }

    /// The clean system, in each venue, and every mutant.
    fn all_targets(&self, system: &TestedSystem) -> Vec<Target> {
        let target = |mutant: Option<MutantInfo>, venue, nemesis| Target {
            system: system.name().to_owned(),
            mutant,
            control_of: None,
            venue,
            nemesis,
            attempts: self.attempts,
        };
        let mut targets = Vec::new();
        if !self.simulator_only {
            targets.push(target(None, Venue::Processes, Some(CLEAN_NEMESIS)));
        }
        if simulated_systems().any(|name| name == system.name()) {
            targets.push(target(None, Venue::Simulator, None));
        }
        for mutant in system.properties().mutants {
            // Elsewhere than in its own venue, nobody knows what serves best.
            if self.simulator_only && mutant.venue != Venue::Simulator {
                targets.push(target(Some(*mutant), Venue::Simulator, None));
                continue;
            }
            if mutant.args.iter().any(|arg| arg.starts_with("--consistency")) {
                targets.push(Target {
                    control_of: Some(*mutant),
                    ..target(None, mutant.venue, Some(mutant.nemesis))
                });
            }
            targets.push(target(Some(*mutant), mutant.venue, Some(mutant.nemesis)));
        }
        targets
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Also where a bug is looked for elsewhere than its recipe says, clients ask for what shows it.
    #[test]
    fn a_recipe_says_what_clients_ask_for_in_the_simulator() {
        let raft = Registry::default().system("raft").unwrap();
        let words = |venue| {
            let mutant = MutantInfo {
                venue,
                args: &["--workload=log", "--nodes=3"],
                ..raft.properties().mutants[0]
            };
            let target = Target {
                system: "raft".to_string(),
                mutant: Some(mutant),
                control_of: None,
                venue: Venue::Simulator,
                nemesis: Some("kill"),
                attempts: 1,
            };
            target.simulator_args()
        };
        let name = format!("--mutant=raft/{}", raft.properties().mutants[0].name);
        let all = [
            "--system=raft",
            &name,
            "--nemesis=kill",
            "--workload=log",
            "--nodes=3",
        ];
        assert_eq!(words(Venue::Simulator), all);
        assert_eq!(words(Venue::Processes), all[..4]);
    }
}
