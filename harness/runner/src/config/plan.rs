//! The plan of a run: its options, with every name resolved and every default applied.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{DataModel, Header, VersionScope};
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::{FaultKind, FaultSpec, Schedule};
use splitbrain_systems::TestedSystem;
use splitbrain_systems::{Maelstrom, PROGRAM, SystemSpec};

use super::catalog;
use super::claims::PER_CONNECTION;
use super::defaults::OK_OPS_MIN;
use super::options::Options;
use super::registry::Registry;
use super::rerun;
use super::secrets::Secrets;
use super::sequence::Omission;
use super::speed::Speed;
use crate::failure::{Failure, Result};
use crate::host::HostFacts;
use crate::units::Span;
use crate::user_workload::{self, Program};
use crate::workload::{
    Mix, OPT_IN_WORKLOADS, OpGenerator, Ops, Spacing, WORKLOADS, Weights, Workload, default_load, ops,
};

/// The plan of one run. It is cheap to clone, and only this module's parent can change one.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan(Arc<Parts>);

impl Deref for Plan {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.0
    }
}

/// The content of a [`Plan`], and of `test.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Parts {
    /// The version of the harness.
    pub splitbrain: String,
    /// The run's name in the store.
    pub name: String,
    /// When it began, for people.
    pub started: String,
    /// The command that runs it again.
    pub command: String,
    /// The options of that command. They have references in the place of secrets.
    #[serde(rename = "arguments", with = "super::stored_plan::arguments")]
    pub options: Options,
    /// The seed of everything random.
    pub seed: u64,
    /// The name of the system.
    pub system: String,
    /// Its description, as it was when the run was planned.
    #[serde(
        rename = "own_system",
        default = "unnamed",
        skip_serializing_if = "is_of_code"
    )]
    pub(super) spec: SystemSpec,
    /// Its planted bug, without the system's name.
    pub mutant: Option<String>,
    /// Its settings that differ from its own defaults.
    #[serde(rename = "options", default)]
    pub settings: BTreeMap<String, String>,
    /// The value of `--upgrade-to`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade_to: Option<String>,
    /// The nodes.
    #[serde(flatten)]
    pub cluster: Topology,
    /// The read modes in use, with their claims.
    pub read_modes: Vec<JudgedMode>,
    /// Whether those are all that the cluster has.
    #[serde(default)]
    pub has_all_read_modes: bool,
    /// What the clients do.
    #[serde(flatten)]
    pub load: LoadPlan,
    /// The faults. They are read separately, because only the registry knows their types.
    #[serde(flatten, skip_deserializing)]
    pub faults: FaultPlan,
    /// How fast its clocks run. Its durations are in the system's time. A stored plan has the speed that was used.
    #[serde(default, skip_serializing_if = "Speed::is_real")]
    pub speed: Speed,
    /// Whether it stops at a violation without `--stop-on-violation`. A crash then does not stop it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stops_when_decided: bool,
    /// How long each read mode may be checked.
    pub check_time_limit: Span,
    /// The value of `--coverage`, which is not part of `command`.
    #[serde(default, rename = "sights", skip_serializing_if = "std::ops::Not::not")]
    pub coverage: bool,
    /// The value of `--build`. It is not part of `command`, which may later test another build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) build_label: Option<String>,
    /// The run that this is a smaller one of, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shrunk_from: Option<PathBuf>,
    /// The store.
    pub store: PathBuf,
    /// The host.
    pub host: HostFacts,
    #[serde(skip)]
    pub(super) resolved: Resolved,
}

fn unnamed() -> SystemSpec {
    SystemSpec::of_code("")
}

fn is_of_code(spec: &SystemSpec) -> bool {
    !spec.has_file()
}

/// The nodes of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topology {
    /// Their names: those of the voters, and then those of the observers.
    pub nodes: Vec<String>,
    /// How many of them, the last ones, are observers.
    #[serde(default)]
    pub observers: usize,
}

/// The load of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LoadPlan {
    /// The workload's name.
    pub workload: String,
    /// The read-only operations of a workload that the system file defines.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) workload_reads: BTreeSet<String>,
    /// On an existing cluster, what the names of the run's keys and tables begin with.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) key_prefix: String,
    /// Its mix.
    pub mix: Mix,
    /// Whether no option specified its keys. See [`Plan::has_default_load`].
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
    /// When clients give up.
    pub op_timeout: Span,
    /// How long the load lasts.
    pub time_limit: Span,
    /// Whether `time_limit` follows from the schedule, so that waits for the cluster extend it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_derived_time_limit: bool,
}

/// The faults of a run. A stored plan has their names instead of `K` and `F`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultPlan<K = FaultKind, F: Ord = FaultSpec> {
    /// The requested types.
    #[serde(rename = "nemesis")]
    pub kinds: Vec<K>,
    /// The requested variants, of the types that were not requested whole.
    #[serde(
        rename = "fault_variants",
        default = "BTreeSet::new",
        skip_serializing_if = "BTreeSet::is_empty"
    )]
    pub variants: BTreeSet<F>,
    /// The steps.
    pub schedule: Schedule<F>,
    /// Whether they are the episodes of the default schedule.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_paced: bool,
    /// The faults that `--nemesis all` omitted on this host, in sentences.
    #[serde(rename = "unavailable_faults", default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unavailable: Vec<String>,
    /// The failover time that the run measured, if it was longer than the plan assumed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measured_failover_time: Option<Span>,
    /// Why the run omitted the rest of its schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) omission: Option<Omission>,
}

impl Default for FaultPlan {
    fn default() -> Self {
        Self {
            kinds: Vec::new(),
            variants: BTreeSet::new(),
            schedule: Schedule::default(),
            is_paced: false,
            unavailable: Vec::new(),
            measured_failover_time: None,
            omission: None,
        }
    }
}

/// What the names of a plan refer to. A stored plan resolves them on first use, because its results must stay readable by a program
/// that does not know them.
#[derive(Clone, Default)]
pub(super) struct Resolved {
    pub(super) registry: Registry,
    pub(super) system: OnceLock<TestedSystem>,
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

/// Plans are compared by their names.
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
    /// Whether it claims linearizability.
    pub(crate) fn is_linearizable(&self) -> bool {
        self.claim == Consistency::Linearizable.name()
    }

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

impl Plan {
    pub(super) fn of(parts: Parts) -> Self {
        Self(Arc::new(parts))
    }

    /// Its parts, while it is being planned or derived from another.
    pub(super) fn draft(&mut self) -> &mut Parts {
        Arc::make_mut(&mut self.0)
    }

    #[cfg(test)]
    pub(crate) fn edit(&mut self) -> &mut Parts {
        self.draft()
    }

    /// The registry that resolves its names.
    #[must_use]
    pub fn registry(&self) -> &Registry {
        &self.resolved.registry
    }

    /// Whether the run ends at the first violation or crash.
    #[must_use]
    pub fn stops_on_violation(&self) -> bool {
        self.options.stop_on_violation == Some(true)
    }

    /// The description of its system.
    #[must_use]
    pub fn spec(&self) -> &SystemSpec {
        &self.spec
    }

    /// The system under test. A system file counts as it was when the run was configured.
    ///
    /// # Errors
    /// [`Failure::Usage`] if this program does not know the system.
    pub fn system(&self) -> Result<&TestedSystem> {
        if let Some(system) = self.resolved.system.get() {
            return Ok(system);
        }
        let system = match self.spec.has_file() {
            true => self.registry().of_spec(&self.spec),
            false => self.registry().system(&self.system),
        };
        let system = system.map_err(|failure| with_program_hint(failure, &self.command))?;
        Ok(self.resolved.system.get_or_init(|| system))
    }

    /// Whether every write has its own version, on which all nodes agree. A system file must declare that.
    #[must_use]
    pub fn has_exact_versions(&self) -> bool {
        self.spec().exact_versions
    }

    /// The value of `--observers`. [`Topology::observers`] also counts the nodes of a file's groups.
    #[must_use]
    pub fn requested_observers(&self) -> usize {
        let in_groups = self.spec().group_nodes(true);
        self.cluster.observers.saturating_sub(in_groups.into())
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
            true => user_workload::declared(&self.load.workload, &self.load.workload_reads),
            false => self
                .registry()
                .workload(&self.load.workload)
                .map_err(|failure| with_program_hint(failure, &self.command))?,
        };
        Ok(self.resolved.workload.get_or_init(|| workload))
    }

    /// The system's program, where it is not the installed one.
    #[must_use]
    pub fn program(&self) -> Option<&Path> {
        self.settings.get(PROGRAM).map(Path::new)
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
        let weights = self.ops().map_or(self.load.mix.weights, Ops::weights);
        Weights {
            write: weights.write.max((!self.load.workload_reads.is_empty()).into()),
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
        node_names(
            self.cluster.nodes.len() + self.faults.schedule.spares(),
            self.first_node(),
        )
    }

    /// The number in the name of the first node.
    #[must_use]
    pub fn first_node(&self) -> u16 {
        self.spec().first_node()
    }

    /// How its system is run, if that is a Maelstrom program.
    #[must_use]
    pub fn maelstrom(&self) -> Option<Maelstrom> {
        self.spec().as_maelstrom()
    }

    /// The least ok operations of each kind in each phase. Maelstrom requires one, and its runs may have only a few dozen in all.
    #[must_use]
    pub fn ok_ops_min(&self) -> u64 {
        if self.is_driverless() {
            return 0;
        }
        let rate = self.load.rate.filter(|_| self.maelstrom().is_some());
        let hundreds = rate.map(|rate| (rate * self.load.time_limit.0.as_secs_f64() / 100.0) as u64);
        hundreds.map_or(OK_OPS_MIN, |hundreds| hundreds.clamp(1, OK_OPS_MIN))
    }

    /// Whether its registers get the [default load](default_load()), instead of the keys of its mix.
    #[must_use]
    pub fn has_default_load(&self) -> bool {
        self.load.has_default_keys && self.has_unchanged_keys()
    }

    /// Whether it uses registers, and its mix has their default number, lifetime and distribution of keys.
    pub(super) fn has_unchanged_keys(&self) -> bool {
        let keys = |mix: &Mix| (mix.keys, mix.ops_per_key, mix.key_distribution);
        self.workload().is_ok_and(|it| it.ops.is_none()) && keys(&self.load.mix) == keys(&Mix::default())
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
            return Ok(default_load(self.load.mix.weights, self.seed));
        }
        let workload = self.workload()?;
        Ok(match self.maelstrom() {
            Some(table) => {
                ops::maelstrom::generator(workload, &self.load.mix, self.seed, table.max_txn_length)
            }
            None => {
                let mut generator = workload.generator(&self.load.mix, self.seed);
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
        self.resolved.program.is_none() && built_in.any(|workload| workload.is_named(&self.load.workload))
    }

    /// The request that each connection begins with. The host of a Maelstrom program sends it instead, once.
    #[must_use]
    pub fn greeting(&self) -> Option<serde_json::Map<String, serde_json::Value>> {
        (self.ops().filter(|_| self.maelstrom().is_none())?.greeting)(&self.cluster.nodes)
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
}

/// The names of so many nodes, if they begin at `first`.
#[must_use]
pub fn node_names(count: usize, first: u16) -> Vec<String> {
    let nodes = Node::range(u16::try_from(count).unwrap_or(u16::MAX));
    nodes.iter().map(|node| node.name(first)).collect()
}

/// Names the program that recorded a run with this `command`, if it is another one. That program may know more names.
pub(super) fn with_program_hint(failure: Failure, command: &str) -> Failure {
    match command.split_once(" run ") {
        Some((program, _)) if program != rerun::program_name() => Failure::Input(format!(
            "{failure}\n  this run was recorded by `{program}`; open it with that program"
        )),
        _ => failure,
    }
}
