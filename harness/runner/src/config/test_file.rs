//! `test.json`: the whole configuration of a run, as it is used and as it is kept.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::{fmt, fs};

use serde::{Deserialize, Serialize};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{DataModel, Header, VersionScope};
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::{FaultKind, FaultSpec, Schedule};
use splitbrain_reports::migrate;
use splitbrain_systems::{Maelstrom, PROGRAM, System, SystemSpec, catalog_spec};

use super::availability::Availability;
use super::catalog;
use super::claims::PER_CONNECTION;
use super::control::Control;
use super::defaults::OK_OPS_MIN;
use super::fault_weights::FaultWeights;
use super::registry::registry;
use super::secrets::Secrets;
use super::sequence::Omission;
use super::speed::Speed;
use crate::failure::{Failure, Result};
use crate::host::HostFacts;
use crate::units::{Span, SpanRange, Timing};
use crate::user_workload::{self, Program};
use crate::workload::{
    Mix, OPT_IN_WORKLOADS, OpGenerator, Ops, Spacing, WORKLOADS, Weights, Workload, default_load, ops,
};

/// The configuration of one run, everything looked up and nothing left to default.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Test {
    /// The version of the harness.
    pub splitbrain: String,
    /// The run's name in the store.
    pub name: String,
    /// When it began, for people.
    pub started: String,
    /// The command that runs it again.
    pub command: String,
    /// The seed of everything random.
    pub seed: u64,
    /// The system.
    pub system: String,
    /// The file that describes the system, as it was when the run was configured.
    #[serde(rename = "own_system", default, skip_serializing_if = "Option::is_none")]
    pub spec: Option<Box<SystemSpec>>,
    /// Its planted bug, without the system's name.
    pub mutant: Option<String>,
    /// The system's settings that differ from its own defaults.
    #[serde(default)]
    pub options: BTreeMap<String, String>,
    /// The nodes' names: the voters', then the observers'.
    pub nodes: Vec<String>,
    /// How many of the nodes, the last ones, are observers.
    #[serde(default)]
    pub observers: usize,
    /// The read modes in use.
    pub read_modes: Vec<JudgedMode>,
    /// Whether those are all that the cluster has, so that `command` names none.
    #[serde(default)]
    pub has_all_read_modes: bool,
    /// The fraction of requests that must succeed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub availability: Option<Availability>,
    /// The workload's name.
    pub workload: String,
    /// The read-only operations of a workload that the system file defines.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) workload_reads: BTreeSet<String>,
    /// On an existing cluster, what the names of the run's keys and tables begin with.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) key_prefix: String,
    /// Whether the command line has confirmed such a cluster. A stored run cannot.
    #[serde(skip)]
    pub(crate) allows_external: bool,
    /// Its mix.
    pub mix: Mix,
    /// Whether no option specified its keys. See [`Self::has_default_load`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_default_keys: bool,
    /// How many client threads there are. A retired process `p` goes on as `p + concurrency`.
    pub concurrency: usize,
    /// Requests per second of the open loop; none for a closed loop.
    pub rate: Option<f64>,
    /// How arrivals of the open loop are spaced.
    pub arrivals: Spacing,
    /// The node and read mode of each thread.
    pub threads: Vec<ThreadPlace>,
    /// After how long clients move on to another node, whenever they do; none if they stay with theirs.
    #[serde(default)]
    pub move_every: Option<Span>,
    /// The rate of the open loop while a trigger needs many writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) flood_rate: Option<u32>,
    /// Whether the nodes that a fault targets receive only reads.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub writes_avoid_faults: bool,
    /// The delay of every packet between two nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency: Option<super::Latency>,
    /// Set if the cost of its reads is measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_cost: Option<super::CostScope>,
    /// How fast its clocks run. Its durations are in the system's time. A stored test has the speed that was used.
    #[serde(default, skip_serializing_if = "Speed::is_real")]
    pub speed: Speed,
    /// When clients give up.
    pub op_timeout: Span,
    /// How long load runs.
    pub time_limit: Span,
    /// Whether `time_limit` is a default that follows the failover time. It is then no part of `command`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_derived_time_limit: bool,
    /// The value of `--failover-time`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover_time: Option<Span>,
    /// The value of `--recovery-time`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) recovery_time: Option<Span>,
    /// The failover time that the run measured, if it was too long for the schedule with which the run began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measured_failover_time: Option<Span>,
    /// Whether the run ends once a claim is seen broken.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stop_on_violation: bool,
    /// Whether it stops at a violation without that option. A crash then does not stop it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stops_when_decided: bool,
    /// How long each read mode may be checked.
    pub check_time_limit: Span,
    /// The kinds of fault.
    pub nemesis: Vec<FaultKind>,
    /// The variants that are drawn, of those kinds that not all were asked for of.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub fault_variants: BTreeSet<FaultSpec>,
    /// How long each fault lasts, where it was said.
    #[serde(default)]
    pub fault_time: Option<SpanRange>,
    /// How long it is quiet between two faults of a kind, where it was said.
    #[serde(default)]
    pub fault_gap: Option<SpanRange>,
    /// How often kinds of fault are drawn, where it was said.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault_weights: Option<FaultWeights>,
    /// How many faults may be in force at once, where it was said.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault_overlap: Option<u16>,
    /// When the faults strike.
    #[serde(default)]
    pub timing: Timing,
    /// Whether it has the default schedule, whose faults wait for the cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_paced: bool,
    /// What that schedule was adapted to, in a cluster of several groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) traffic: Option<super::groups::Traffic>,
    /// Why the rest of that schedule was omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) omission: Option<Omission>,
    /// The faults that `--nemesis all` omitted on this host, in sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unavailable_faults: Vec<String>,
    /// The value of `--upgrade-to`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade_to: Option<String>,
    /// The file that the faults came from, where they were not drawn.
    #[serde(default)]
    pub schedule_file: Option<PathBuf>,
    /// How the run breaks its own cluster. This determines its faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control: Option<Control>,
    /// The faults.
    pub schedule: Schedule,
    /// Whether it is written down what the nodes said to each other. That changes nothing for them, and so is no part of
    /// `command`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sights: bool,
    /// Whether the summary of a pass has all statistics.
    #[serde(skip)]
    pub(crate) is_verbose: bool,
    /// The run that this is a smaller one of, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shrunk_from: Option<PathBuf>,
    /// The value of `--build`. It is not part of `command`, which may later test another build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) build_label: Option<String>,
    /// The store.
    pub store: PathBuf,
    /// The host.
    pub host: HostFacts,
    /// What is copied to the terminal while a Maelstrom program runs.
    #[serde(skip)]
    pub shown_logs: ShownLogs,
    /// The system and the workload themselves.
    #[serde(skip)]
    pub(super) resolved: Resolved,
}

/// The logs that a run of a Maelstrom program can show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShownLogs {
    /// The standard error of the nodes.
    pub stderr: bool,
    /// Each message when it is sent.
    pub sent: bool,
    /// Each message when it is received.
    pub received: bool,
}

/// What the names of a test refer to. A new test has both from the start. A stored one resolves them on first use, because its results
/// must stay readable by a program that does not know them.
#[derive(Clone, Default)]
pub(super) struct Resolved {
    pub(super) system: OnceLock<&'static dyn System>,
    pub(super) workload: OnceLock<&'static Workload>,
    /// The program of that workload, if it has one and may start it.
    pub(super) program: Option<&'static Program>,
    pub(super) secrets: Secrets,
}

impl fmt::Debug for Resolved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

/// Tests are compared by their names.
impl PartialEq for Resolved {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// A read mode and what it is judged against.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JudgedMode {
    /// The mode.
    pub name: String,
    /// The consistency model.
    pub claim: String,
    /// Whether the user set another model than the mode's own.
    pub claim_overridden: bool,
    /// The mode's own promise, in prose.
    pub promise: String,
    /// Whether its clients ask observers.
    #[serde(default)]
    pub on_observers: bool,
    /// Whether the claim holds only within a connection, so that a client is a new process after each reconnect or move.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub per_connection: bool,
}

impl JudgedMode {
    /// Whether it claims a session guarantee that a client keeps when it changes servers.
    pub(crate) fn claims_sessions(&self) -> bool {
        !self.per_connection && self.claim.parse().is_ok_and(Consistency::is_session_model)
    }

    /// Its claim as `--consistency` takes it.
    pub(crate) fn full_claim(&self) -> String {
        let suffix = if self.per_connection { PER_CONNECTION } else { "" };
        format!("{}{suffix}", self.claim)
    }
}

/// Where one thread is, by names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadPlace {
    /// The thread, which is also its first process.
    pub thread: usize,
    /// Its node.
    pub node: String,
    /// Its read mode.
    pub read_mode: String,
}

impl Test {
    /// Reads the file of a run.
    ///
    /// # Errors
    /// [`Failure::Input`], with line and column, if it is cut off or no test; or if a newer version has kept it.
    pub fn read(path: &Path) -> Result<Self> {
        let fail = |place: String, error: &dyn fmt::Display| {
            Failure::Input(format!("{}{place}: {error}", path.display()))
        };
        let fail_at =
            |error: &serde_json::Error| fail(format!(":{}:{}", error.line(), error.column()), error);
        let text = fs::read_to_string(path).map_err(|error| fail(String::new(), &error))?;
        not_newer(path, &text)?;
        let mut stored: serde_json::Value = serde_json::from_str(&text).map_err(|error| fail_at(&error))?;
        migrate::test(&mut stored, |system| {
            let spec = catalog_spec(system)?.ok().filter(SystemSpec::has_server)?;
            serde_json::to_value(spec).ok()
        });
        Self::deserialize(&stored).map_err(|error| {
            let command = stored["command"].as_str().unwrap_or_default();
            // Only an error in the text has a position. The text may also have errors that the migration repaired.
            let in_text = serde_json::from_str::<Self>(&text).err();
            let is_same = |it: &serde_json::Error| it.to_string().starts_with(&error.to_string());
            let failure = match in_text.filter(is_same) {
                Some(error) => fail_at(&error),
                None => fail(String::new(), &error),
            };
            with_program_hint(failure, command)
        })
    }

    /// The file that describes its system, if there is one.
    #[must_use]
    pub fn spec(&self) -> Option<&SystemSpec> {
        self.spec.as_deref()
    }

    /// The system under test. A system file counts as it was when the run was configured.
    ///
    /// # Errors
    /// [`Failure::Usage`] if this program does not know the system.
    pub fn system(&self) -> Result<&'static dyn System> {
        if let Some(system) = self.resolved.system.get() {
            return Ok(*system);
        }
        let system = match self.spec() {
            Some(spec) => catalog::of_spec(spec),
            None => catalog::system(&self.system),
        };
        let system = system.map_err(|failure| with_program_hint(failure, &self.command))?;
        Ok(*self.resolved.system.get_or_init(|| system))
    }

    /// Whether every write has its own version, on which all nodes agree. A system file must declare that.
    #[must_use]
    pub fn has_exact_versions(&self) -> bool {
        self.spec().is_none_or(|spec| spec.exact_versions)
    }

    /// The value of `--observers`. [`observers`](Self::observers) also counts the nodes of a file's groups.
    #[must_use]
    pub fn requested_observers(&self) -> usize {
        let in_groups = self.spec().map_or(0, |file| file.group_nodes(true));
        self.observers.saturating_sub(in_groups.into())
    }

    /// The workload.
    ///
    /// # Errors
    /// [`Failure::Usage`] if this program does not know the workload.
    pub fn workload(&self) -> Result<&'static Workload> {
        if let Some(workload) = self.resolved.workload.get() {
            return Ok(workload);
        }
        let workload = match self.has_own_workload() {
            true => user_workload::declared(&self.workload, &self.workload_reads),
            false => catalog::workload(&self.workload)
                .map_err(|failure| with_program_hint(failure, &self.command))?,
        };
        Ok(self.resolved.workload.get_or_init(|| workload))
    }

    /// The file's text, which has references in the place of secrets.
    ///
    /// # Panics
    /// Never: all fields can be written as JSON.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(&self.masked()).expect("a test is plain data") + "\n"
    }

    /// The system's program, where it is not the installed one.
    #[must_use]
    pub fn program(&self) -> Option<&Path> {
        self.options.get(PROGRAM).map(Path::new)
    }

    /// How the system counts the versions that it reports, where that is said.
    ///
    /// # Errors
    /// [`Failure::Usage`] if this program does not know the system.
    pub fn versions(&self) -> Result<Option<VersionScope>> {
        self.system().map(catalog::versions)
    }

    /// The workload's ops, where these are none of registers.
    pub fn ops(&self) -> Option<&'static Ops> {
        self.workload().ok()?.ops
    }

    /// How many ops there are of each kind: those without any are not missed.
    pub fn weights(&self) -> Weights {
        let weights = self.ops().map_or(self.mix.weights, Ops::weights);
        Weights {
            write: weights.write.max((!self.workload_reads.is_empty()).into()),
            ..weights
        }
    }

    /// The names of its read modes. A history gives them by their places.
    #[must_use]
    pub fn read_mode_names(&self) -> Vec<String> {
        self.read_modes.iter().map(|mode| mode.name.clone()).collect()
    }

    /// The names of all nodes: those of the cluster, and those that faults let join it.
    #[must_use]
    pub fn all_nodes(&self) -> Vec<String> {
        node_names(self.nodes.len() + self.schedule.spares(), self.first_node())
    }

    /// The number in the name of the first node.
    #[must_use]
    pub fn first_node(&self) -> u16 {
        self.spec().map_or(1, SystemSpec::first_node)
    }

    /// How its system is run, if that is a Maelstrom program.
    #[must_use]
    pub fn maelstrom(&self) -> Option<Maelstrom> {
        self.spec()?.as_maelstrom()
    }

    /// The least ok operations of each kind in each phase. Maelstrom requires one, and its runs may have only a few dozen in all.
    #[must_use]
    pub fn ok_ops_min(&self) -> u64 {
        if self.is_driverless() {
            return 0;
        }
        let rate = self.rate.filter(|_| self.maelstrom().is_some());
        let hundreds = rate.map(|rate| (rate * self.time_limit.0.as_secs_f64() / 100.0) as u64);
        hundreds.map_or(OK_OPS_MIN, |hundreds| hundreds.clamp(1, OK_OPS_MIN))
    }

    /// Whether it has the default schedule, whose faults wait for the cluster.
    #[must_use]
    pub fn is_paced(&self) -> bool {
        self.is_paced
    }

    /// Removes the faults after this one, and the load that would follow them by more than `tail`.
    pub(crate) fn end_after_fault(&mut self, id: u32, tail: std::time::Duration) {
        self.schedule.events.retain(|fault| fault.id <= id);
        let end = Span::millis(self.schedule.end_ms() + Span(tail).as_millis());
        self.time_limit = self.time_limit.min(end);
    }

    /// Whether its registers get the [default load](default_load()), instead of the keys of its mix.
    #[must_use]
    pub fn has_default_load(&self) -> bool {
        self.has_default_keys && self.has_unchanged_keys()
    }

    /// Whether it uses registers, and its mix has their default number, lifetime and distribution of keys.
    pub(super) fn has_unchanged_keys(&self) -> bool {
        let keys = |mix: &Mix| (mix.keys, mix.ops_per_key, mix.key_distribution);
        self.workload().is_ok_and(|it| it.ops.is_none()) && keys(&self.mix) == keys(&Mix::default())
    }

    /// The generator of its operations.
    ///
    /// # Errors
    /// [`Failure::Usage`] if this program does not know the workload.
    pub fn generator(&self) -> Result<Box<dyn OpGenerator>> {
        if let Some(program) = self.resolved.program {
            return Ok(program.generator(self.seed));
        }
        if self.has_default_load() {
            return Ok(default_load(self.mix.weights, self.seed));
        }
        let workload = self.workload()?;
        Ok(match self.maelstrom() {
            Some(table) => ops::maelstrom::generator(workload, &self.mix, self.seed, table.max_txn_length),
            None => {
                let mut generator = workload.generator(&self.mix, self.seed);
                if self.read_modes.iter().all(|mode| mode.claim == ops::EVENTUAL) {
                    generator.expect_eventual();
                }
                generator
            }
        })
    }

    /// Whether its only evidence is the final total of the workload `counter`.
    pub(crate) fn has_eventual_counter(&self) -> bool {
        self.workload().is_ok_and(|it| it.is_named("counter"))
            && self.maelstrom().is_none()
            && self.read_modes.iter().all(|mode| mode.claim == ops::EVENTUAL)
    }

    /// Whether its workload is a built-in one.
    pub(crate) fn has_built_in_workload(&self) -> bool {
        let mut built_in = WORKLOADS.iter().chain(OPT_IN_WORKLOADS);
        self.resolved.program.is_none() && built_in.any(|workload| workload.is_named(&self.workload))
    }

    /// The request that each connection begins with. The host of a Maelstrom program sends it instead, once.
    #[must_use]
    pub fn greeting(&self) -> Option<serde_json::Map<String, serde_json::Value>> {
        (self.ops().filter(|_| self.maelstrom().is_none())?.greeting)(&self.nodes)
    }

    /// The header of its history.
    #[must_use]
    pub fn header(&self) -> Header {
        Header {
            model: DataModel::CasRegister,
            nodes: self.all_nodes(),
            read_modes: self.read_mode_names(),
        }
    }

    /// Leaves its faults to their schedule alone, which comes from a file: nothing is drawn by what else was said.
    pub fn forget_how_faults_were_drawn(&mut self) {
        (self.fault_time, self.fault_gap, self.timing) = (None, None, Timing::default());
        (self.fault_weights, self.fault_overlap) = (None, None);
        self.fault_variants.clear();
        self.failover_time = self.measured_failover_time.take().or(self.failover_time);
        (self.has_derived_time_limit, self.is_paced) = (false, false);
        self.stops_when_decided = false;
    }
}

/// The names of so many nodes, if they begin at `first`.
#[must_use]
pub fn node_names(count: usize, first: u16) -> Vec<String> {
    let nodes = Node::range(u16::try_from(count).unwrap_or(u16::MAX));
    nodes.iter().map(|node| node.name(first)).collect()
}

/// Names the program that recorded a run with this `command`, if it is another one. That program may know more names.
fn with_program_hint(failure: Failure, command: &str) -> Failure {
    match command.split_once(" run ") {
        Some((program, _)) if program != registry().program() => Failure::Input(format!(
            "{failure}\n  this run was recorded by `{program}`; open it with that program"
        )),
        _ => failure,
    }
}

/// Refuses what a newer version has kept: its fields may mean something else.
fn not_newer(path: &Path, text: &str) -> Result<()> {
    #[derive(Deserialize)]
    struct Version {
        splitbrain: String,
    }
    let Ok(Version { splitbrain: theirs }) = serde_json::from_str(text) else {
        // What is wrong with it is told by who reads the whole of it.
        return Ok(());
    };
    let ours = env!("CARGO_PKG_VERSION");
    if numbers(&theirs) <= numbers(ours) {
        return Ok(());
    }
    Err(Failure::Input(format!(
        "{} was written by Splitbrain {theirs}, but this is {ours}; use that version or a newer one",
        path.parent().unwrap_or(path).display()
    )))
}

/// The numbers of a version, `1.20.3`, to be compared.
fn numbers(version: &str) -> Vec<u64> {
    let numbers = version.split(|c: char| !c.is_ascii_digit());
    numbers.filter_map(|number| number.parse().ok()).take(3).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        assert!(numbers("0.10.0") > numbers("0.9.9"));
        assert!(numbers("0.1.0") == numbers("0.1.0-rc") && numbers("1.0.0") > numbers("0.99.0"));
    }

    /// By whatever command it is read: what is kept of a newer version may mean something else.
    #[test]
    fn what_a_newer_version_has_kept_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("test.json");
        let refused = |text: &str| {
            fs::write(&path, text).unwrap();
            Test::read(&path).unwrap_err().to_string()
        };
        assert!(refused("{\"splitbrain\": \"9.0.0\"}").contains("was written by Splitbrain 9.0.0"));
        assert!(refused("{\"splitbrain\": \"0.0.1\"}").contains("missing field"));
    }
}
