//! The options of `splitbrain simulate`.

use std::fmt;
use std::ops::Range;
use std::path::PathBuf;
use std::str::FromStr;

use clap::{Args, Parser};
use splitbrain_consensus::sim::{Nemesis, SimConfig};
use splitbrain_systems::{Asked, OfferedMode, REGISTER};

use super::client_config::{FixedSettings, RATE_DEFAULT};
use super::protocols::{self, SimulatedSystem};
use super::seeds::Campaign;
use crate::catalog;
use crate::claims;
use crate::config::defaults::STORE_DEFAULT;
use crate::config::{hidden, without_trust_in_nodes};
use crate::failure::{Failure, Result};
use crate::names;
use crate::output;
use crate::units::Span;
use splitbrain_runner::config::registry::Registry;

/// The most nodes of a simulated cluster.
pub(super) const NODES_MAX: u16 = 31;
/// The greatest rate of a simulated cluster's clients.
const RATE_MAX: u32 = 100_000;

/// What the file of a kept run says.
const WITHOUT_REPLAY: [&str; 16] = [
    "system",
    "workload",
    "mutant",
    "nemesis",
    "seeds",
    "nodes",
    "traitors",
    "observers",
    "read_mode",
    "claim",
    "rate",
    "safety_time",
    "keep_going",
    "guided",
    "shrink",
    "store",
];

/// What to simulate.
#[derive(Args, Clone, Debug)]
pub struct SimulateOptions {
    /// Bundled system to simulate [default: the system of --mutant, else raft]
    #[arg(long, value_name = "SYSTEM")]
    pub system: Option<String>,
    /// Workload (see `list workloads`) [default: register]
    #[arg(long, value_name = "WORKLOAD")]
    pub workload: Option<String>,
    /// Enable this deliberate bug in a bundled system (see `list mutants`)
    #[arg(long, value_name = "SYSTEM/NAME")]
    pub mutant: Option<String>,
    /// Fault families to inject: partition, kill, pause, clock, reconfigure, traitor [default: all except traitor]
    #[arg(long, value_name = "FAMILY,…", value_delimiter = ',')]
    pub nemesis: Vec<String>,
    /// Seeds to run: a half-open range such as 0..100, or a single seed
    #[arg(long, visible_alias = "seed", value_name = "A..B", default_value = "0..1000")]
    pub seeds: Seeds,
    /// Number of Byzantine nodes with --nemesis traitor [default: as many as the system tolerates, at least 1]
    #[arg(long, value_name = "N")]
    pub traitors: Option<u16>,
    /// Number of voting nodes [default: generated from the seed, usually 3 or 5]
    #[arg(long, value_name = "N")]
    pub nodes: Option<u16>,
    /// Number of additional non-voting nodes, if the system supports them [default: 0 to 2, generated from the
    /// seed]
    #[arg(long, value_name = "N")]
    pub observers: Option<u16>,
    /// Read modes to test [default: generated from the seed]
    #[arg(long, value_name = "MODE,…", value_delimiter = ',')]
    pub read_mode: Vec<String>,
    /// Check all reads against this consistency model or isolation level (see `list models`) [default: the claim of
    /// each read mode]
    #[arg(long = "consistency", value_name = "MODEL")]
    pub claim: Option<String>,
    /// Approximate number of requests per second of virtual time [default: 300]
    #[arg(long, value_name = "N")]
    pub rate: Option<u32>,
    /// Virtual time during which faults are injected, before the cluster is healed
    #[arg(long, value_name = "TIME", default_value = "10s")]
    pub safety_time: Span,
    /// Prefer seeds whose features led to rare coverage. --seeds then sets the number of runs rather than the exact
    /// seeds
    #[arg(long, conflicts_with = "trace")]
    pub guided: bool,
    /// Number of seeds to run in parallel [default: one per core]
    #[arg(long = "jobs", value_name = "N")]
    pub threads: Option<usize>,
    /// Continue after the first failing seed and count all failures
    #[arg(long)]
    pub keep_going: bool,
    /// Print every event (requires a single seed)
    #[arg(long)]
    pub trace: bool,
    /// Minimize the first failing seed, print the remaining faults and operations, and store them
    #[arg(long, conflicts_with = "trace")]
    pub shrink: bool,
    /// Replay a run that --shrink stored; combine with --trace to print its events
    #[arg(long, value_name = "FILE", conflicts_with_all = WITHOUT_REPLAY)]
    pub replay: Option<PathBuf>,
    /// Directory in which --shrink stores runs
    #[arg(long, value_name = "DIR", default_value = STORE_DEFAULT)]
    pub store: PathBuf,
    /// Print the results as JSON
    #[arg(long)]
    pub json: bool,
}

/// A range of seeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seeds(pub Range<u64>);

impl FromStr for Seeds {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        let number = |part: &str| {
            part.trim()
                .parse::<u64>()
                .map_err(|_| format!("`{text}` is not a seed range; use a value such as 0..1000 or 7"))
        };
        let range = match text.split_once("..") {
            Some((from, to)) => number(from)?..number(to)?,
            None => {
                let seed = number(text)?;
                let next = seed
                    .checked_add(1)
                    .ok_or_else(|| format!("the seed {seed} is too large"))?;
                seed..next
            }
        };
        if range.is_empty() {
            return Err(format!("the range `{text}` contains no seed"));
        }
        Ok(Self(range))
    }
}

impl Seeds {
    /// How to ask for as many seeds as the number that was given, where that was taken for the one seed that it is.
    pub(super) fn hint(&self) -> Option<String> {
        let Range { start, end } = self.0;
        // A larger number is a seed that a search has named: nobody runs that many.
        ((2..=1_000_000).contains(&start) && end - start == 1).then(|| {
            format!("note: this runs the single seed {start}; for {start} seeds use --seeds 0..{start}")
        })
    }
}

impl fmt::Display for Seeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{}", self.0.start, self.0.end)
    }
}

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    options: SimulateOptions,
}

impl SimulateOptions {
    /// Those of a command line, `--system raft --seeds 7`.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse<'a>(words: impl IntoIterator<Item = &'a str>) -> std::result::Result<Self, clap::Error> {
        let words = ["simulate"].into_iter().chain(words);
        Line::try_parse_from(words).map(|line| line.options)
    }

    /// What the options ask for.
    ///
    /// # Errors
    /// [`Failure::Usage`] if they name something unknown, or contradict each other.
    pub fn campaign(&self, registry: &Registry) -> Result<Campaign> {
        let system = protocols::named(catalog::asked_for(self.system.as_deref(), self.mutant.as_deref()))?;
        if let Some(nodes) = self.nodes.filter(|nodes| *nodes == 0 || *nodes > NODES_MAX) {
            return Err(Failure::Usage(format!(
                "the number of nodes must be between 1 and {NODES_MAX}, not {nodes}"
            )));
        }
        if let Some(rate) = self.rate.filter(|rate| *rate == 0 || *rate > RATE_MAX) {
            return Err(Failure::Usage(format!(
                "the rate must be between 1 and {RATE_MAX} ops/s, not {rate}"
            )));
        }
        if self.trace && self.seeds.0.end - self.seeds.0.start != 1 {
            return Err(Failure::Usage(
                "contradiction: --trace takes a single seed, such as --seeds 7".into(),
            ));
        }
        if self.threads == Some(0) {
            return Err(Failure::Usage("the number of threads must be at least 1".into()));
        }
        if self.safety_time.0.is_zero() {
            return Err(Failure::Usage(
                "the duration of the fault phase must be greater than 0".into(),
            ));
        }
        let mutant = match &self.mutant {
            Some(name) => Some(registry.mutant(&system.system, name)?),
            None => None,
        };
        let mut campaign = Campaign::new(system.clone(), mutant.map(|mutant| mutant.name));
        campaign.fixed = self.fixed(&system, registry)?;
        let workload = campaign.fixed.workload.map_or(REGISTER, |workload| workload.name);
        if let Some(note) = mutant.and_then(|mutant| hidden(mutant, workload)) {
            output::note_once(&format!("note: {note}"));
        }
        campaign.config = SimConfig {
            safety_us: u64::try_from(self.safety_time.0.as_micros()).unwrap_or(u64::MAX),
            trace: self.trace,
            observe: self.guided,
            ..campaign.config
        };
        if !self.nemesis.is_empty() {
            campaign.config.nemesis = families(&self.nemesis)?;
        }
        let lies = campaign.config.nemesis.contains(&Nemesis::Traitor);
        if self.traitors.is_some() && !lies {
            return Err(Failure::Usage(
                "contradiction: --traitors sets the number of Byzantine nodes, but that fault is not \
                 enabled; add --nemesis traitor"
                    .into(),
            ));
        }
        campaign.fixed.traitors = self.traitors;
        if lies && self.claim.is_none() {
            let asked_for = &campaign.fixed.read_modes;
            without_trust_in_nodes(&system.system, asked_for.clone(), true)?;
            campaign.fixed.has_traitors = true;
        }
        campaign.rate = self.rate.unwrap_or(RATE_DEFAULT);
        campaign.keep_going = self.keep_going;
        campaign.workers = self.threads;
        Ok(campaign)
    }
}

impl SimulateOptions {
    /// What is not to be drawn from the seeds.
    fn fixed(&self, simulated: &SimulatedSystem, registry: &Registry) -> Result<FixedSettings> {
        let system = &simulated.system;
        if let Some(observers) = self.observers.filter(|observers| *observers > 0) {
            if !system.properties().has_observers {
                return Err(Failure::Usage(format!(
                    "contradiction: {} does not support observers; omit --observers",
                    system.name()
                )));
            }
            if observers > NODES_MAX {
                return Err(Failure::Usage(format!(
                    "the number of observers must be between 0 and {NODES_MAX}, not {observers}"
                )));
            }
        }
        let read_modes = match self.read_mode.is_empty() {
            true => Vec::new(),
            false => registry.read_modes(system, &self.read_mode)?,
        };
        let asks_observers = |mode: &&OfferedMode| mode.asked == Asked::Observers;
        if let Some(mode) = read_modes.iter().find(asks_observers)
            && self.observers.is_none_or(|observers| observers == 0)
        {
            return Err(Failure::Usage(format!(
                "contradiction: the read mode {} reads from observers; add --observers",
                mode.name
            )));
        }
        let workload = registry.workload_of(system, self.workload.as_deref())?;
        let claim = self.claim.as_deref();
        let claim = claim.map(|claim| claims::named(workload, claim)).transpose()?;
        let is_of_registers = workload.ops.is_none();
        if !is_of_registers && !simulated.has_objects {
            let (system, workload) = (system.name(), workload.name);
            return Err(Failure::Usage(format!(
                "the simulator supports only registers for {system}, because its other clients need \
                 sockets\n  to test this workload: splitbrain run {system} --workload {workload}"
            )));
        }
        let claims = match is_of_registers {
            true => Vec::new(),
            false => {
                let modes = registry.read_modes(system, &self.read_mode)?;
                claims::judged(system, workload, &modes, !read_modes.is_empty(), claim)?
            }
        };
        Ok(FixedSettings {
            workload: (!is_of_registers).then_some(workload),
            claims,
            nodes: self.nodes,
            observers: self.observers,
            read_modes,
            claim,
            ..FixedSettings::default()
        })
    }
}

/// The families of faults of these names.
///
/// # Errors
/// [`Failure::Usage`] if there is no such family, with the known ones.
pub fn families(requested: &[String]) -> Result<Vec<Nemesis>> {
    let find = |name: &String| {
        let found = names::find("simulated fault", name.trim(), &Nemesis::ALL, |(_, name)| name);
        found.map(|(family, _)| *family)
    };
    let requested: Vec<Nemesis> = requested.iter().map(find).collect::<Result<_>>()?;
    // What a seed draws depends on their order, which must not be the user's: a run is to be repeated.
    let all = Nemesis::ALL.into_iter().map(|(family, _)| family);
    Ok(all.filter(|family| requested.contains(family)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_a_range_or_one() {
        assert_eq!("0..1000".parse(), Ok(Seeds(0..1000)));
        assert_eq!("7".parse(), Ok(Seeds(7..8)));
        for wrong in ["", "a", "3..1", "3..3", "1..x", "-1..3"] {
            assert!(wrong.parse::<Seeds>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_planted_bug_names_its_system() {
        let subject = |line: &str| {
            let options = SimulateOptions::parse(line.split_whitespace()).unwrap();
            options
                .campaign(&Registry::default())
                .map(|campaign| campaign.subject())
        };
        assert_eq!(
            subject("--mutant zab/commit-without-quorum").unwrap(),
            "zab/commit-without-quorum"
        );
        assert_eq!(subject("").unwrap(), "raft");
        assert!(subject("--system raft --mutant zab/commit-without-quorum").is_err());
    }

    #[test]
    fn clusters_are_large_enough_for_the_liars_that_were_asked_for() {
        let unpromised = |line: &str| {
            let options = SimulateOptions::parse(line.split_whitespace()).unwrap();
            let campaign = options.campaign(&Registry::default()).unwrap();
            (0..20).any(|seed| campaign.why_no_guarantee(seed).is_some())
        };
        for liars in 1..=3 {
            let line = format!("--system pbft --nemesis traitor --traitors {liars}");
            assert!(!unpromised(&line), "{line}");
        }
        assert!(unpromised(
            "--system pbft --nemesis traitor --traitors 2 --nodes 4"
        ));
        assert!(unpromised("--system raft --nemesis traitor --traitors 1"));
    }

    #[test]
    fn who_gives_a_number_learns_how_to_run_so_many_seeds() {
        let hint = |text: &str| text.parse::<Seeds>().unwrap().hint();
        assert!(hint("100").unwrap().ends_with("for 100 seeds use --seeds 0..100"));
        assert!(hint("1000000").is_some());
        for no_count in ["0..100", "0", "1", "1454551275"] {
            assert_eq!(hint(no_count), None, "{no_count}");
        }
    }
}
