//! The sum of a run's events.

use std::collections::BTreeMap;
use std::time::Duration;

use splitbrain_nemesis::faults::Effects;
use splitbrain_nemesis::node::{Node, names};
use splitbrain_nemesis::process::UnexpectedExit;
use splitbrain_reports::assessment::Finding;
use splitbrain_reports::build::Build;
use splitbrain_reports::migrate;
use splitbrain_reports::read_cost::ReadCost;
use splitbrain_reports::results::{FaultRecord, SystemError};

use super::{
    Change, ClientErrors, Comparison, EarlyStop, Event, FinalReads, LoadFigures, ModelCheck, Reach, Recovery,
    Setting, SuiteOutcome, Symptoms, Teardown, Unserved,
};
use crate::config::derived::Adaptation;
use crate::config::plan::Plan;
use crate::config::registry::Registry;
use crate::failure::Result;
use crate::history::{Tally, read_json_lines, read_nemesis};
use crate::store::RunDirectory;
use splitbrain_nemesis::schedule::FaultKind;

/// What a run has observed so far. Most fields hold the last [`Event`] of their name, and are empty if there was none.
#[derive(Clone, Debug, Default)]
pub(crate) struct Facts {
    pub(crate) setting: Setting,
    pub(crate) build: Option<Build>,
    pub(crate) version: Option<String>,
    pub(crate) cluster_start_ns: u64,
    pub(crate) adaptations: Vec<Adaptation>,
    pub(crate) start_failure: Option<SystemError>,
    pub(crate) programs: Option<super::Programs>,
    pub(crate) load_start_ns: Option<u64>,
    pub(crate) unwatched: Vec<Node>,
    pub(crate) postponed: Duration,
    pub(crate) faults: BTreeMap<u32, FaultRecord>,
    /// Those of each healed fault.
    pub(crate) effects: Vec<Effects>,
    /// The faults whose triggers did not fire, each with the reason.
    pub(crate) missed: Vec<(u32, String)>,
    pub(crate) control: Option<std::result::Result<String, String>>,
    pub(crate) failovers: Vec<Change>,
    pub(crate) crashes: Vec<UnexpectedExit>,
    pub(crate) corrupt_response: Option<Finding>,
    pub(crate) replicas: Comparison,
    pub(crate) suite: SuiteOutcome,
    pub(crate) unserved: Option<Unserved>,
    pub(crate) is_interrupted: bool,
    pub(crate) is_shortened: bool,
    pub(crate) early_stop: Option<EarlyStop>,
    pub(crate) host_too_slow: Option<Duration>,
    pub(crate) kept_down: Vec<Node>,
    pub(crate) recovery: Option<Recovery>,
    pub(crate) reach: Option<Reach>,
    pub(crate) has_standbys: bool,
    pub(crate) load_end_ns: Option<u64>,
    pub(crate) load: LoadFigures,
    pub(crate) read_costs: Vec<ReadCost>,
    pub(crate) final_reads: Option<FinalReads>,
    pub(crate) reading_again_ns: Option<u64>,
    pub(crate) client_errors: ClientErrors,
    pub(crate) symptoms: Vec<Symptoms>,
    pub(crate) tally: Option<Tally>,
    pub(crate) teardown: Teardown,
    pub(crate) unhealed: Option<String>,
    pub(crate) model_check: Option<ModelCheck>,
    pub(crate) errors: Vec<String>,
    pub(crate) notes: Vec<String>,
    pub(crate) is_finished: bool,
}

/// The plan that a stored run executed.
///
/// # Errors
/// [`Failure::Input`](crate::failure::Failure::Input) if its plan or its record cannot be read.
pub fn read_plan(run: &RunDirectory, registry: &Registry) -> Result<Plan> {
    let plan = Plan::read(&run.test_json(), registry)?;
    match run.record().exists() {
        true => plan.adapted(&Facts::read(run)?.adaptations),
        false => Ok(plan),
    }
}

impl Facts {
    /// The facts of a stored run.
    pub(crate) fn read(run: &RunDirectory) -> Result<Self> {
        let mut facts = Self::default();
        let events = match run.record().exists() {
            true => read_json_lines(&run.record())?,
            false => {
                let nemesis = run.nemesis().exists().then(|| read_nemesis(&run.nemesis()));
                let faults = migrate::faults(&nemesis.transpose()?.unwrap_or_default());
                let start = Event::LoadStarted { time_ns: 0 };
                faults.into_iter().map(Event::Injected).chain([start]).collect()
            }
        };
        events.into_iter().for_each(|event| facts.apply(event));
        Ok(facts)
    }

    pub(crate) fn apply(&mut self, event: Event) {
        match event {
            Event::Began(setting) => self.setting = setting,
            Event::Build(build) => self.build = Some(build),
            Event::Version(version) => self.version = Some(version),
            Event::ClusterStarting { time_ns } => self.cluster_start_ns = time_ns,
            Event::Adapted(adaptation) => self.adaptations.push(adaptation),
            Event::StartFailed(error) => self.start_failure = Some(error),
            Event::Programs(programs) => self.programs = Some(programs),
            Event::LoadStarted { time_ns } => self.load_start_ns = Some(time_ns),
            Event::Unwatched(nodes) => self.unwatched = nodes,
            Event::Postponed(time) => self.postponed = time,
            Event::Injected(fault) => _ = self.faults.insert(fault.id, fault),
            Event::Healed { fault, effects } => self.heal(fault, effects),
            Event::MissedTrigger { fault, reason } => {
                self.faults.entry(fault).and_modify(|it| it.missed_trigger = true);
                self.missed.push((fault, reason));
            }
            Event::Control(result) => self.control = Some(result),
            Event::Failover(change) => self.failovers.push(change),
            Event::Crash(crash) => self.crashes.push(crash),
            Event::CorruptResponse(finding) => self.corrupt_response = Some(finding),
            Event::Replicas(comparison) => self.replicas = comparison,
            Event::Suite(outcome) => self.suite = outcome,
            Event::Service(unserved) => self.unserved = unserved,
            Event::Interrupted => self.is_interrupted = true,
            Event::Shortened => self.is_shortened = true,
            Event::StoppedEarly(stop) => self.early_stop = Some(stop),
            Event::HostTooSlow(time) => self.host_too_slow = Some(time),
            Event::KeptDown(nodes) => self.kept_down = nodes,
            Event::Recovery(recovery) => self.recovery = Some(recovery),
            Event::Reach(reach) => self.reach = Some(reach),
            Event::HasStandbys => self.has_standbys = true,
            Event::LoadEnded { time_ns } => self.load_end_ns = Some(time_ns),
            Event::LoadFigures(figures) => self.load = figures,
            Event::ReadCosts(costs) => self.read_costs = costs,
            Event::FinalReads(reads) => self.final_reads = Some(reads),
            Event::ReadingAgain { time_ns } => self.reading_again_ns = Some(time_ns),
            Event::ClientErrors(errors) => self.client_errors = errors,
            Event::Symptoms(symptoms) => self.symptoms = symptoms,
            Event::HistoryClosed(tally) => self.tally = Some(tally),
            Event::Teardown(mut teardown) => {
                self.crashes = std::mem::take(&mut teardown.crashes);
                self.teardown = teardown;
            }
            Event::Unhealed(error) => {
                // The other errors usually repeat this one, and would bury its command.
                self.notes.append(&mut self.errors);
                self.errors.push(error.clone());
                self.unhealed = Some(error);
            }
            Event::ModelCheck(check) => self.model_check = Some(check),
            Event::Error(error) => self.errors.push(error),
            Event::Note(note) => self.notes.push(note),
            Event::Finished => self.is_finished = true,
        }
    }

    fn heal(&mut self, fault: FaultRecord, effects: Effects) {
        // A node that this fault has restarted no longer needs a restart after an earlier disk error.
        if fault.kind.parse().is_ok_and(FaultKind::restarts) {
            for earlier in &mut self.effects {
                earlier
                    .surviving_nodes
                    .retain(|node| !fault.nodes.contains(&node.to_string()));
            }
        }
        self.effects.push(effects);
        self.faults.insert(fault.id, fault);
    }

    /// A server may need a restart after a disk error, although it still acknowledges updates, for example by forwarding them.
    pub(crate) fn restart_caveat(&self) -> Option<String> {
        let nodes = self.affected(|it| &it.surviving_nodes)?;
        Some(format!(
            "a server may need a restart after a disk error, and {nodes} kept running"
        ))
    }

    /// The names of the nodes that the effects of any fault list in this field.
    pub(crate) fn affected(&self, field: fn(&Effects) -> &Vec<Node>) -> Option<String> {
        let mut nodes = Vec::from_iter(self.effects.iter().flat_map(field).copied());
        nodes.sort_unstable();
        nodes.dedup();
        (!nodes.is_empty()).then(|| names(&nodes))
    }
}
