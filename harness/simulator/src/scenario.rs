//! A simulated run as it is written down: its faults and the requests of its clients one by one, so that any of them can be left
//! out. All else is as its seed draws it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use splitbrain_checker::history::{Action, History, Key, Op, Value};
use splitbrain_consensus::NodeId;
use splitbrain_consensus::sim::{Blow, Chance, Failure, Script, SimConfig, Struck};

use super::recording::{GeneratedOps, Invocation};
use super::seeds::{Campaign, RunResult, SeedFailure};
use super::workbench::ClientConfig;
use crate::workload::{Placement, Request};

/// Nothing heals later than after an hour of virtual time.
const HEAL_US_MAX: u64 = 3_600_000_000;

/// One request of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ScriptedRequest {
    /// When it is asked, virtual microseconds, or as soon as the client's last one has ended.
    pub(super) at_us: u64,
    pub(super) client: usize,
    /// The node that is asked.
    pub(super) node: NodeId,
    /// The place of the client's read mode among those of the seed.
    pub(super) read_mode: usize,
    /// The register.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) key: Option<u64>,
    /// The value that is written; without it, it is a read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) write: Option<i64>,
    /// The value that must be there for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) in_place_of: Option<i64>,
    /// Of another workload than registers, the op that the seed has drawn at this place, from 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) drawn: Option<usize>,
    /// Or all that the workload ends with, once everything has healed and the other requests have ended.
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

/// What the seed has drawn, and is left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Simplifications {
    /// Messages are neither lost nor late.
    pub(super) network: bool,
    /// Disks are fast.
    pub(super) disks: bool,
    /// Clocks run alike.
    pub(super) clocks: bool,
}

/// A run, written down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Scenario {
    /// The command that runs the seed that this was made from.
    pub(super) seed_of: String,
    pub(super) nodes: u16,
    pub(super) observers: u16,
    /// When everything heals, virtual microseconds.
    pub(super) heal_us: u64,
    /// Whether clients repeat their last request until they are served for good: where that they are not is the failure.
    pub(super) persists: bool,
    /// The seed of what is left to chance: delays, elections. Without it that is as it was in the run of the seed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) chance: Option<u64>,
    pub(super) calm: Simplifications,
    #[serde(default, rename = "fault")]
    pub(super) faults: Vec<Struck>,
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

    /// The clients that ask anything.
    pub(super) fn clients(&self) -> BTreeSet<usize> {
        self.requests.iter().map(|request| request.client).collect()
    }

    /// Without what comes after a moment.
    pub(super) fn until(&self, at_us: u64) -> Self {
        let mut scenario = self.clone();
        scenario.faults.retain(|fault| fault.at_us <= at_us);
        scenario.requests.retain(|request| request.at_us <= at_us);
        scenario
    }

    /// Without what comes before a moment.
    pub(super) fn since(&self, at_us: u64) -> Self {
        let mut scenario = self.clone();
        scenario.faults.retain(|fault| fault.at_us >= at_us);
        scenario.requests.retain(|request| request.at_us >= at_us);
        scenario
    }

    /// When something befalls somebody, or is asked, or everything heals, in order.
    pub(super) fn event_times(&self) -> Vec<u64> {
        let faults = self.faults.iter().map(|fault| fault.at_us);
        let requests = self.requests.iter().map(|request| request.at_us);
        let all: BTreeSet<u64> = faults.chain(requests).chain([self.heal_us]).collect();
        all.into_iter().collect()
    }

    /// With everything from a moment on so much earlier.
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

    /// Without one node and what befell it. Those after it have other numbers then.
    pub(super) fn without_node(&self, removed: NodeId) -> Self {
        let mut scenario = self.clone();
        match removed.0 <= self.nodes {
            true => scenario.nodes -= 1,
            false => scenario.observers -= 1,
        }
        let number = |node: NodeId| (node != removed).then(|| NodeId(node.0 - u16::from(node > removed)));
        let renumbered = |fault: &Struck| {
            let blow = match &fault.blow {
                Blow::Cut(pairs) => {
                    let pairs = pairs
                        .iter()
                        .filter_map(|(from, to)| Some((number(*from)?, number(*to)?)));
                    Blow::Cut(pairs.collect())
                }
                Blow::Crash(node) => Blow::Crash(number(*node)?),
                Blow::Pause(node) => Blow::Pause(number(*node)?),
                Blow::Hold(node) => Blow::Hold(number(*node)?),
                Blow::Lie(node) => Blow::Lie(number(*node)?),
                Blow::Transfer(node) => Blow::Transfer(number(*node)?),
                Blow::Members(nodes) => Blow::Members(nodes.iter().copied().filter_map(number).collect()),
            };
            Some(Struck {
                blow,
                ..fault.clone()
            })
        };
        scenario.faults = self.faults.iter().filter_map(renumbered).collect();
        scenario.requests.retain(|request| request.node != removed);
        for request in &mut scenario.requests {
            request.node = number(request.node).expect("what it was asked is gone");
        }
        scenario
    }
}

/// A seed whose run can be written down and played with less in it.
pub(super) struct Replayer<'a> {
    pub(super) campaign: &'a Campaign,
    pub(super) client_config: ClientConfig,
    config: SimConfig,
    /// What the seed drew, without the faults.
    script: Script,
    /// The same of the ops, where they are none of registers.
    generated: GeneratedOps,
}

impl<'a> Replayer<'a> {
    /// Runs a seed, and writes it down.
    pub(super) fn of(campaign: &'a Campaign, seed: u64) -> (Self, Scenario, RunResult) {
        let (client_config, mut config) = campaign.generate(seed);
        config.record = true;
        let mut run_result = campaign.run_and_check(&client_config, || {
            (campaign.system.run)(seed, &config, campaign.mutant, &client_config)
        });
        let mut script = run_result.outcome.script.take().expect("it was to be recorded");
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

    /// Whether a scene is one of this seed; somebody may have changed its file.
    ///
    /// # Errors
    /// What is wrong with it.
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
        let targets = scenario.faults.iter().flat_map(|fault| fault.blow.nodes());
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

    /// Plays a scene, with the planted bug of the campaign.
    pub(super) fn replay(&self, scenario: &Scenario) -> RunResult {
        self.replay_with(scenario, self.campaign.mutant)
    }

    /// Plays a scene with a planted bug, or without any.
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
            script.chance = Chance { tape: None, seed };
        }
        if scenario.calm.network {
            script.calm_network();
        }
        if scenario.calm.disks {
            script.calm_disks();
        }
        if scenario.calm.clocks {
            script.calm_clocks();
        }
        script
    }
}

/// What the clients of a run asked, each of so many threads as one client.
fn register_requests(history: &History, threads: usize) -> Vec<ScriptedRequest> {
    let request = |op: &Op| {
        let (write, in_place_of) = match op.action {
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

/// The same of ops that are none of registers. What a client asks for in the end follows from what it is told, and is one request here.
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
