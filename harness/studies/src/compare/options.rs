//! The options of `splitbrain compare`.

use std::path::PathBuf;

use clap::{Args, FromArgMatches as _};
use serde::{Deserialize, Serialize};

use super::scenarios::Scenario;
use crate::catalog;
use crate::config::defaults::STORE_DEFAULT;
use crate::failure::Failure;
use crate::rerun;
use crate::time_scale::stretch_for;
use crate::units::{Concurrency, Span};
use crate::workload::{KeyDistribution, Weights};

/// The systems that are compared where nobody names any.
const SYSTEMS_DEFAULT: [&str; 2] = ["raft", "zab"];
/// How long the load of each run lasts if all systems fail over quickly.
const TIME_LIMIT_DEFAULT: Span = Span::seconds(20);

/// What to compare.
#[derive(Args, Clone, Debug, Serialize, Deserialize)]
pub struct ComparisonOptions {
    /// Systems to compare: names, system files or SYSTEM/MUTANT. Name a system twice to compare it with itself
    /// [default: raft zab]
    #[arg(value_name = "SYSTEM")]
    pub named: Vec<String>,
    /// The systems as a comma-separated list
    #[arg(
        long = "system",
        visible_alias = "systems",
        value_name = "SYSTEM,…",
        value_delimiter = ',',
        help_heading = "Systems"
    )]
    pub systems: Vec<String>,
    /// Read modes to test; SYSTEM/MODE applies to one system [default: all]
    #[arg(
        long = "read-mode",
        visible_alias = "read-modes",
        value_name = "MODE,…",
        value_delimiter = ',',
        help_heading = "Systems"
    )]
    pub read_modes: Vec<String>,
    /// Cluster sizes [default: 3,5, or the size of a compose file, or the one that the systems need]
    #[arg(
        long,
        value_name = "N,…",
        value_delimiter = ',',
        value_parser = count_of_nodes,
        allow_negative_numbers = true,
        help_heading = "Systems"
    )]
    pub nodes: Vec<u16>,
    /// Numbers of non-voting nodes to add. Systems without observers run only with 0 [default: 0,1 if any system
    /// supports them, else 0]
    #[arg(
        long,
        value_name = "N,…",
        value_delimiter = ',',
        value_parser = count_of_nodes,
        allow_negative_numbers = true,
        help_heading = "Systems"
    )]
    pub observers: Vec<u16>,

    /// Workload (see `list workloads`)
    #[arg(
        long,
        value_name = "WORKLOAD",
        default_value = catalog::WORKLOAD_DEFAULT,
        help_heading = "Load"
    )]
    pub workload: String,
    /// Number of clients, equal for all systems; 2n means two per node [default: at least two per node and read
    /// mode]
    #[arg(
        long,
        value_name = "N|Nn",
        allow_negative_numbers = true,
        help_heading = "Load"
    )]
    pub concurrency: Option<Concurrency>,
    /// Requests per second, regardless of response times (open loop) [default: closed loop]
    #[arg(
        long,
        value_name = "OPS/S",
        allow_negative_numbers = true,
        help_heading = "Load"
    )]
    pub rate: Option<f64>,
    /// Relative weights of read, write and compare-and-set [default: read=50,write=35,cas=15]
    #[arg(long, value_name = "MIX", help_heading = "Load")]
    pub mix: Option<Weights>,
    /// Percentage of clients that only read [default: 50]
    #[arg(
        long,
        value_name = "PERCENT",
        allow_negative_numbers = true,
        help_heading = "Load"
    )]
    pub readers: Option<u8>,
    /// Number of clients that write; the others only read. Overrides --readers
    #[arg(long, value_name = "N", allow_negative_numbers = true, help_heading = "Load")]
    pub writers: Option<usize>,
    /// Number of keys in use at a time [default: 1000]
    #[arg(long, value_name = "N", allow_negative_numbers = true, help_heading = "Load")]
    pub keys: Option<usize>,
    /// Key distribution: hot-and-cold (10% of the keys get 90% of the requests), uniform or zipf [default:
    /// hot-and-cold if the keys are specified, or else a few contended keys and many that are written once]
    #[arg(long, value_name = "NAME", help_heading = "Load")]
    pub key_distribution: Option<KeyDistribution>,
    /// Request timeout; an operation that times out has an unknown outcome. Reads of a large set get a multiple of it
    /// [default: 500ms]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, help_heading = "Load")]
    pub op_timeout: Option<Span>,

    /// Faults to inject, as a type (kill) or a variant (kill:minority), or none; see `list faults`
    #[arg(
        long,
        value_name = "FAULT,…",
        value_delimiter = ',',
        default_value = "partition",
        help_heading = "Faults"
    )]
    pub nemesis: Vec<String>,
    /// Replay the fault schedule in this file
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with = "nemesis",
        help_heading = "Faults"
    )]
    pub schedule: Option<PathBuf>,
    /// How long the slowest system takes to fail over; faults scale with it [default: from the system files, or measured]
    #[arg(long, value_name = "TIME", help_heading = "Faults")]
    pub failover_time: Option<Span>,

    /// Delay every packet between two nodes by this time; a plain number is in milliseconds [default: 0]
    #[arg(
        long,
        value_name = "TIME",
        allow_hyphen_values = true,
        help_heading = "Faults"
    )]
    pub latency: Option<crate::config::Latency>,

    /// Duration of the load in each run [default: 20s, or longer if a system fails over slowly]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, help_heading = "Run")]
    pub time_limit: Option<Span>,
    /// Number of runs per system and cluster size, each with a different seed
    #[arg(
        long = "runs",
        value_name = "N",
        default_value_t = 1,
        allow_negative_numbers = true,
        help_heading = "Run"
    )]
    pub repeat: u32,
    /// Seed of the first run; later runs increment it [default: random, and printed]
    #[arg(long, value_name = "N", allow_negative_numbers = true, help_heading = "Run")]
    pub seed: Option<u64>,
    /// Name of the comparison in the store [default: from the systems, such as raft-vs-zab]
    #[arg(long, value_name = "NAME", help_heading = "Run")]
    pub name: Option<String>,
    /// Directory in which runs are stored
    #[arg(
        long,
        value_name = "DIR",
        env = "SPLITBRAIN_STORE",
        hide_env = true,
        default_value = STORE_DEFAULT,
        help_heading = "Run"
    )]
    pub store: PathBuf,
    /// Print the results as one line of JSON
    #[arg(long, help_heading = "Run")]
    pub json: bool,
    /// Scenarios that try to refute stronger models or measure reads, in runs of their own [default: all, unless there is a
    /// --schedule or no fault]
    #[arg(
        long = "scenario",
        visible_alias = "scenarios",
        value_name = "SCENARIO,…",
        value_delimiter = ',',
        help_heading = "Faults"
    )]
    pub scenarios: Vec<Scenario>,
    /// Run no scenarios
    #[arg(long, conflicts_with = "scenarios", help_heading = "Faults")]
    pub no_scenarios: bool,
    /// Run all clocks N times as fast (see `run --speed`). With auto, latencies of different runs are not comparable
    /// [default: 1]
    #[arg(
        long,
        value_name = "N|auto",
        allow_negative_numbers = true,
        help_heading = "Run"
    )]
    pub speed: Option<crate::config::Speed>,
    /// The label of the build that a campaign tests.
    #[arg(skip)]
    pub build: Option<String>,
}

impl ComparisonOptions {
    /// The selected scenarios, in their usual order.
    ///
    /// # Errors
    /// [`Failure::Usage`] if some are named for a workload other than registers.
    pub(super) fn selected_scenarios(
        &self,
        has_registers: bool,
        has_faults: bool,
    ) -> Result<Vec<Scenario>, Failure> {
        if !has_registers && !self.scenarios.is_empty() {
            return Err(Failure::Usage(format!(
                "scenarios need the workload register, not {}; omit --scenario or --workload",
                self.workload
            )));
        }
        let selects_all = self.scenarios.is_empty()
            && !self.no_scenarios
            && has_registers
            && has_faults
            && self.schedule.is_none();
        let all = Scenario::ALL.into_iter();
        Ok(all
            .filter(|it| selects_all || self.scenarios.contains(it))
            .collect())
    }
}

/// The defaults of the command line, regardless of the environment.
impl Default for ComparisonOptions {
    fn default() -> Self {
        let command = Self::augment_args(clap::Command::new("compare"));
        let matches = command.get_matches_from(["compare", "--store", STORE_DEFAULT]);
        Self::from_arg_matches(&matches).expect("no argument is required")
    }
}

fn count_of_nodes(text: &str) -> Result<u16, String> {
    text.trim()
        .parse()
        .map_err(|_| "expected a number of nodes, or a comma-separated list such as 3,5".to_owned())
}

impl ComparisonOptions {
    /// The time limit of each run; none if it follows from the failover time.
    pub(super) fn load_time(&self) -> Option<Span> {
        let is_fast = stretch_for(self.failover_time.map(|time| time.0)) == 1.0;
        self.time_limit.or(is_fast.then_some(TIME_LIMIT_DEFAULT))
    }

    /// The systems that are meant.
    pub(super) fn system_names(&self) -> Vec<String> {
        let named = [self.named.as_slice(), &self.systems].concat();
        match named.is_empty() {
            true => SYSTEMS_DEFAULT.map(str::to_owned).to_vec(),
            false => named,
        }
    }

    /// The command that makes the comparison again.
    pub(super) fn command(&self, seed: u64) -> String {
        let mut arguments = Vec::new();
        let mut add = |flag: &'static str, value: Option<String>| {
            arguments.extend(value.map(|value| (flag, value)));
        };
        let list = |items: &[String]| (!items.is_empty()).then(|| items.join(","));
        let numbers = |numbers: &[u16]| list(&numbers.iter().map(u16::to_string).collect::<Vec<_>>());
        add("system", list(&self.system_names()));
        add("read-mode", list(&self.read_modes));
        add("nodes", numbers(&self.nodes));
        add("observers", numbers(&self.observers));
        add(
            "workload",
            (self.workload != catalog::WORKLOAD_DEFAULT).then(|| self.workload.clone()),
        );
        add("concurrency", self.concurrency.map(|threads| threads.to_string()));
        add("rate", self.rate.map(|rate| rate.to_string()));
        add("mix", self.mix.map(|mix| mix.to_string()));
        add("readers", self.readers.map(|percent| percent.to_string()));
        add("writers", self.writers.map(|threads| threads.to_string()));
        add("keys", self.keys.map(|keys| keys.to_string()));
        add(
            "key-distribution",
            self.key_distribution.map(|how| how.to_string()),
        );
        add("op-timeout", self.op_timeout.map(|time| time.to_string()));
        match &self.schedule {
            Some(path) => add("schedule", Some(path.display().to_string())),
            None => add("nemesis", list(&self.nemesis)),
        }
        let scenarios: Vec<String> = self.scenarios.iter().map(|it| it.name().to_owned()).collect();
        add("scenario", list(&scenarios));
        add("failover-time", self.failover_time.map(|time| time.to_string()));
        add("latency", self.latency.map(|time| time.to_string()));
        add("time-limit", self.load_time().map(|time| time.to_string()));
        add("speed", self.speed.map(|speed| speed.to_string()));
        add("runs", Some(self.repeat.to_string()));
        add("name", self.name.clone());
        let store = self.store.display().to_string();
        add("store", (store != STORE_DEFAULT).then_some(store));
        add("seed", Some(seed.to_string()));
        rerun::line("compare", &arguments) + if self.no_scenarios { " --no-scenarios" } else { "" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use splitbrain_runner::config::registry::Registry;

    #[test]
    fn the_default_options_plan_the_default_comparison() {
        let plan = ComparisonOptions::default().plan(&Registry::default()).unwrap();
        assert_eq!(
            (plan.name.as_str(), plan.workload.name),
            ("raft-vs-zab", "register")
        );
        assert!(!plan.runs.is_empty() && plan.store.as_os_str() == STORE_DEFAULT);
    }
}
