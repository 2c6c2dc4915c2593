//! The stored form of a simulated run. It lists each fault and each client request, so that any of them can be removed.
//! Everything else is generated from the seed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use splitbrain_check::{Operation, Operations};
use splitbrain_checker::history::{Action, Key, Value};
use splitbrain_consensus::NodeId;
use splitbrain_consensus::sim::{Failure, RandomSource, Script, ScriptedFault, SimConfig, TimedFault};

use super::client_config::ClientConfig;
use super::recording::{GeneratedOps, Invocation};
use super::seeds::{Campaign, RunResult, SeedFailure};
use crate::workload::{Placement, Request};

/// The latest time at which faults may heal: one hour of virtual time.
const HEAL_US_MAX: u64 = 3_600_000_000;

/// One request of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ScriptedRequest {
    /// When it is sent, in virtual microseconds. It is delayed until the client's previous request has completed.
    pub(super) at_us: u64,
    pub(super) client: usize,
    /// The node that receives it.
    pub(super) node: NodeId,
    /// The index of the client's read mode among those of the seed.
    pub(super) read_mode: usize,
    /// The register.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) key: Option<u64>,
    /// The value to write. A request without one is a read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) write: Option<i64>,
    /// The expected value, for a compare-and-set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) in_place_of: Option<i64>,
    /// For workloads other than registers, the zero-based index of the operation among those that the seed generated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) drawn: Option<usize>,
    /// Whether it stands for all of the client's final operations, which run after all faults have healed and the other
    /// requests have completed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) ends: bool,
}

impl ScriptedRequest {
    pub(super) fn place(&self) -> Placement {
        Placement {
            node: usize::from(self.node.0) - 1,
            read_mode: self.read_mode,
            reader: false,
        }
    }

    pub(super) fn request(&self) -> Request {
        let action = match (self.write.map(Value), self.in_place_of.map(Value)) {
            (None, _) => Action::Read,
            (Some(value), None) => Action::Write { value },
            (Some(to), Some(from)) => Action::Cas { from, to },
        };
        Request {
            key: Key(self.key.unwrap_or_default()),
            action,
        }
    }
}

/// The generated conditions that are replaced by ideal ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Simplifications {
    /// Messages are neither lost nor late.
    pub(super) network: bool,
    /// Disks are fast.
    pub(super) disks: bool,
    /// Clocks run at the same rate.
    pub(super) clocks: bool,
}

/// A recorded run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Scenario {
    /// The command that runs the original seed.
    pub(super) seed_of: String,
    pub(super) nodes: u16,
    pub(super) observers: u16,
    /// When all faults heal, in virtual microseconds.
    pub(super) heal_us: u64,
    /// Whether clients repeat their last request until they are served. It is set if the failure is a lack of progress.
    pub(super) persists: bool,
    /// The seed for random choices, such as delays and elections. Without it, they are those of the original run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) chance: Option<u64>,
    pub(super) calm: Simplifications,
    #[serde(default, rename = "fault")]
    pub(super) faults: Vec<TimedFault>,
    #[serde(default, rename = "op")]
    pub(super) requests: Vec<ScriptedRequest>,
}

impl Scenario {
    /// The requests of each client that has any.
    pub(super) fn requests_by_client(&self) -> Vec<Vec<ScriptedRequest>> {
        let mut clients: BTreeMap<usize, Vec<ScriptedRequest>> = BTreeMap::new();
        for request in &self.requests {
            clients.entry(request.client).or_default().push(request.clone());
        }
        clients.into_values().collect()
    }

    /// The clients that have requests.
    pub(super) fn clients(&self) -> BTreeSet<usize> {
        self.requests.iter().map(|request| request.client).collect()
    }

    /// Without the events after `at_us`.
    pub(super) fn until(&self, at_us: u64) -> Self {
        let mut scenario = self.clone();
        scenario.faults.retain(|fault| fault.at_us <= at_us);
        scenario.requests.retain(|request| request.at_us <= at_us);
        scenario
    }

    /// Without the events before `at_us`.
    pub(super) fn since(&self, at_us: u64) -> Self {
        let mut scenario = self.clone();
        scenario.faults.retain(|fault| fault.at_us >= at_us);
        scenario.requests.retain(|request| request.at_us >= at_us);
        scenario
    }

    /// The times of all faults and requests, and of healing, in ascending order.
    pub(super) fn event_times(&self) -> Vec<u64> {
        let faults = self.faults.iter().map(|fault| fault.at_us);
        let requests = self.requests.iter().map(|request| request.at_us);
        let all: BTreeSet<u64> = faults.chain(requests).chain([self.heal_us]).collect();
        all.into_iter().collect()
    }

    /// With all events from `from_us` on moved earlier by `by_us`.
    pub(super) fn shifted_earlier(&self, from_us: u64, by_us: u64) -> Self {
        let mut scenario = self.clone();
        let faults = scenario.faults.iter_mut().map(|fault| &mut fault.at_us);
        let requests = scenario.requests.iter_mut().map(|request| &mut request.at_us);
        for at_us in faults.chain(requests).chain([&mut scenario.heal_us]) {
            if *at_us >= from_us {
                *at_us -= by_us;
            }
        }
        scenario
    }

    /// Without one node, its faults and its requests. The higher nodes are renumbered.
    pub(super) fn without_node(&self, removed: NodeId) -> Self {
        let mut scenario = self.clone();
        match removed.0 <= self.nodes {
            true => scenario.nodes -= 1,
            false => scenario.observers -= 1,
        }
        let number = |node: NodeId| (node != removed).then(|| NodeId(node.0 - u16::from(node > removed)));
        let renumbered = |fault: &TimedFault| {
            let scripted = match &fault.fault {
                ScriptedFault::Cut(pairs) => {
                    let pairs = pairs
                        .iter()
                        .filter_map(|(from, to)| Some((number(*from)?, number(*to)?)));
                    ScriptedFault::Cut(pairs.collect())
                }
                ScriptedFault::Crash(node) => ScriptedFault::Crash(number(*node)?),
                ScriptedFault::Pause(node) => ScriptedFault::Pause(number(*node)?),
                ScriptedFault::Hold(node) => ScriptedFault::Hold(number(*node)?),
                ScriptedFault::Lie(node) => ScriptedFault::Lie(number(*node)?),
                ScriptedFault::Transfer(node) => ScriptedFault::Transfer(number(*node)?),
                ScriptedFault::Members(nodes) => {
                    ScriptedFault::Members(nodes.iter().copied().filter_map(number).collect())
                }
            };
            Some(TimedFault {
                fault: scripted,
                ..fault.clone()
            })
        };
        scenario.faults = self.faults.iter().filter_map(renumbered).collect();
        scenario.requests.retain(|request| request.node != removed);
        for request in &mut scenario.requests {
            request.node = number(request.node).expect("the requests to the removed node were dropped");
        }
        scenario
    }
}

/// Records the run of a seed, and replays subsets of it.
pub(super) struct Replayer<'a> {
    pub(super) campaign: &'a Campaign,
    pub(super) client_config: ClientConfig,
    config: SimConfig,
    /// The script that the seed generated, without the faults.
    script: Script,
    /// The operations that it generated, for workloads other than registers.
    generated: GeneratedOps,
}

impl<'a> Replayer<'a> {
    /// Runs a seed, and records it.
    pub(super) fn of(campaign: &'a Campaign, seed: u64) -> (Self, Scenario, RunResult) {
        let (client_config, mut config) = campaign.generate(seed);
        config.record = true;
        let mut run_result = campaign.run_and_check(&client_config, || {
            (campaign.system.run)(seed, &config, campaign.mutant, &client_config)
        });
        let mut script = run_result.outcome.script.take().expect("recording was enabled");
        let scenario = Scenario {
            seed_of: campaign.replay_command(seed),
            nodes: config.nodes,
            observers: config.observers,
            heal_us: script.heal_us,
            persists: matches!(
                &run_result.failure,
                Ok(Some(SeedFailure::Protocol(Failure::Stuck(_))))
            ),
            chance: None,
            calm: Simplifications::default(),
            faults: std::mem::take(&mut script.faults),
            requests: match client_config.workload.ops {
                None => register_requests(&run_result.history, client_config.threads),
                Some(_) => requests_of_invocations(&run_result.invocations),
            },
        };
        config.record = false;
        let invocations = std::mem::take(&mut run_result.invocations).into();
        let replayer = Self {
            campaign,
            client_config,
            config,
            script,
            generated: GeneratedOps { seed, invocations },
        };
        (replayer, scenario, run_result)
    }

    /// Checks that a scenario fits this seed, because its file may have been edited.
    ///
    /// # Errors
    /// A description of the mismatch.
    pub(super) fn check(&self, scenario: &Scenario) -> Result<(), String> {
        let nodes = scenario.nodes.saturating_add(scenario.observers);
        let seed_nodes = self.script.clocks.len();
        if scenario.nodes == 0 || usize::from(nodes) > seed_nodes {
            return Err(format!(
                "{nodes} nodes; the seed has {seed_nodes}, and at least one must be a voter"
            ));
        }
        if scenario.heal_us > HEAL_US_MAX {
            return Err(format!("heal_us exceeds {HEAL_US_MAX}"));
        }
        let targets = scenario.faults.iter().flat_map(|fault| fault.fault.nodes());
        let destinations = scenario.requests.iter().map(|request| request.node);
        if let Some(node) = targets
            .chain(destinations)
            .find(|node| node.0 == 0 || node.0 > nodes)
        {
            return Err(format!("there is no node {}", node.0));
        }
        let invocations = &self.generated.invocations;
        let is_valid = |request: &&ScriptedRequest| match (self.client_config.workload.ops, request.drawn) {
            (None, drawn) => request.key.is_some() && drawn.is_none() && !request.ends,
            (Some(_), None) => request.ends,
            (Some(_), Some(drawn)) => !request.ends && drawn < invocations.len(),
        };
        if let Some(request) = scenario.requests.iter().find(|request| !is_valid(request)) {
            return Err(format!(
                "the op at {} us does not belong to the workload {}",
                request.at_us, self.client_config.workload.name
            ));
        }
        let modes = self.client_config.read_modes.len();
        if let Some(request) = scenario
            .requests
            .iter()
            .find(|request| request.read_mode >= modes)
        {
            return Err(format!(
                "there is no read mode {}; the seed has {modes}, numbered from 0",
                request.read_mode
            ));
        }
        Ok(())
    }

    /// Replays a scenario with the campaign's mutant.
    pub(super) fn replay(&self, scenario: &Scenario) -> RunResult {
        self.replay_with(scenario, self.campaign.mutant)
    }

    /// Replays a scenario with this mutant, or without one.
    pub(super) fn replay_with(&self, scenario: &Scenario, mutant: Option<&str>) -> RunResult {
        let script = self.script(scenario);
        let config = SimConfig {
            nodes: scenario.nodes,
            observers: scenario.observers,
            ..self.config.clone()
        };
        let replay = self.campaign.system.replay;
        self.campaign.run_and_check(&self.client_config, || {
            replay(
                &script,
                (scenario, &self.generated),
                &config,
                mutant,
                &self.client_config,
            )
        })
    }

    fn script(&self, scenario: &Scenario) -> Script {
        let mut script = self.script.clone();
        script.heal_us = scenario.heal_us;
        script.faults.clone_from(&scenario.faults);
        if let Some(seed) = scenario.chance {
            script.random_source = RandomSource { tape: None, seed };
        }
        if scenario.calm.network {
            script.heal_network();
        }
        if scenario.calm.disks {
            script.heal_disks();
        }
        if scenario.calm.clocks {
            script.heal_clocks();
        }
        script
    }
}

/// The requests of a register history. Each of the `threads` threads is one client.
fn register_requests(history: &Operations, threads: usize) -> Vec<ScriptedRequest> {
    let request = |op: &Operation| {
        let (write, in_place_of) = match op.register?.action {
            Action::Read => (None, None),
            Action::Write { value } => (Some(value.0), None),
            Action::Cas { from, to } => (Some(to.0), Some(from.0)),
        };
        Some(ScriptedRequest {
            at_us: op.invoked_ns / 1_000,
            client: usize::try_from(op.process.0).ok()? % threads,
            node: NodeId(op.node?.0 + 1),
            read_mode: usize::from(op.read_mode?.0),
            key: Some(op.key.0),
            write,
            in_place_of,
            drawn: None,
            ends: false,
        })
    };
    history.ops.iter().filter_map(request).collect()
}

/// The requests of a workload other than registers. A client's final operations depend on its responses, so they count
/// as one request.
fn requests_of_invocations(invocations: &[Invocation]) -> Vec<ScriptedRequest> {
    let mut have_ended = BTreeSet::new();
    let request = |(number, invocation): (usize, &Invocation)| {
        let is_repeated = invocation.is_last && !have_ended.insert(invocation.thread);
        (!is_repeated).then(|| ScriptedRequest {
            at_us: invocation.at_us,
            client: invocation.thread,
            node: NodeId(invocation.place.node as u16 + 1),
            read_mode: invocation.place.read_mode,
            key: None,
            write: None,
            in_place_of: None,
            drawn: (!invocation.is_last).then_some(number),
            ends: invocation.is_last,
        })
    };
    invocations.iter().enumerate().filter_map(request).collect()
}
