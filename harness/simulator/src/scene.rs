//! A simulated run as it is written down: its faults and the requests of its clients one by one, so that any of them can be left
//! out. All else is as its seed draws it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use splitbrain_checker::history::{Action, History, Key, Op, Value};
use splitbrain_consensus::NodeId;
use splitbrain_consensus::sim::{Blow, Chance, Failure, Script, SimConfig, Struck};

use super::recording::{Drawn, Turn};
use super::seeds::{Campaign, Played, SeedFailure};
use super::workbench::Workbench;
use crate::workload::{Placement, Request};

/// Nothing heals later than after an hour of virtual time.
const HEAL_US_MAX: u64 = 3_600_000_000;

/// One request of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Ask {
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

impl Ask {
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
pub(super) struct Calm {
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
pub(super) struct Scene {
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
    pub(super) calm: Calm,
    #[serde(default, rename = "fault")]
    pub(super) faults: Vec<Struck>,
    #[serde(default, rename = "op")]
    pub(super) asks: Vec<Ask>,
}

impl Scene {
    /// The requests of each client that has any.
    pub(super) fn asks_by_client(&self) -> Vec<Vec<Ask>> {
        let mut clients: BTreeMap<usize, Vec<Ask>> = BTreeMap::new();
        for ask in &self.asks {
            clients.entry(ask.client).or_default().push(ask.clone());
        }
        clients.into_values().collect()
    }

    /// The clients that ask anything.
    pub(super) fn clients(&self) -> BTreeSet<usize> {
        self.asks.iter().map(|ask| ask.client).collect()
    }

    /// Without what comes after a moment.
    pub(super) fn until(&self, at_us: u64) -> Self {
        let mut scene = self.clone();
        scene.faults.retain(|fault| fault.at_us <= at_us);
        scene.asks.retain(|ask| ask.at_us <= at_us);
        scene
    }

    /// Without what comes before a moment.
    pub(super) fn since(&self, at_us: u64) -> Self {
        let mut scene = self.clone();
        scene.faults.retain(|fault| fault.at_us >= at_us);
        scene.asks.retain(|ask| ask.at_us >= at_us);
        scene
    }

    /// When something befalls somebody, or is asked, or everything heals, in order.
    pub(super) fn moments(&self) -> Vec<u64> {
        let faults = self.faults.iter().map(|fault| fault.at_us);
        let asks = self.asks.iter().map(|ask| ask.at_us);
        let all: BTreeSet<u64> = faults.chain(asks).chain([self.heal_us]).collect();
        all.into_iter().collect()
    }

    /// With everything from a moment on so much earlier.
    pub(super) fn sooner(&self, from_us: u64, by_us: u64) -> Self {
        let mut scene = self.clone();
        let faults = scene.faults.iter_mut().map(|fault| &mut fault.at_us);
        let asks = scene.asks.iter_mut().map(|ask| &mut ask.at_us);
        for at_us in faults.chain(asks).chain([&mut scene.heal_us]) {
            if *at_us >= from_us {
                *at_us -= by_us;
            }
        }
        scene
    }

    /// Without one node and what befell it. Those after it have other numbers then.
    pub(super) fn without_node(&self, gone: NodeId) -> Self {
        let mut scene = self.clone();
        match gone.0 <= self.nodes {
            true => scene.nodes -= 1,
            false => scene.observers -= 1,
        }
        let number = |node: NodeId| (node != gone).then(|| NodeId(node.0 - u16::from(node > gone)));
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
        scene.faults = self.faults.iter().filter_map(renumbered).collect();
        scene.asks.retain(|ask| ask.node != gone);
        for ask in &mut scene.asks {
            ask.node = number(ask.node).expect("what it was asked is gone");
        }
        scene
    }
}

/// A seed whose run can be written down and played with less in it.
pub(super) struct Stage<'a> {
    pub(super) campaign: &'a Campaign,
    pub(super) workbench: Workbench,
    config: SimConfig,
    /// What the seed drew, without the faults.
    script: Script,
    /// The same of the ops, where they are none of registers.
    drawn: Drawn,
}

impl<'a> Stage<'a> {
    /// Runs a seed, and writes it down.
    pub(super) fn of(campaign: &'a Campaign, seed: u64) -> (Self, Scene, Played) {
        let (workbench, mut config) = campaign.drawn(seed);
        config.record = true;
        let mut played = campaign.judged(&workbench, || {
            (campaign.system.run)(seed, &config, campaign.mutant, &workbench)
        });
        let mut script = played.outcome.script.take().expect("it was to be recorded");
        let scene = Scene {
            seed_of: campaign.replay_command(seed),
            nodes: config.nodes,
            observers: config.observers,
            heal_us: script.heal_us,
            persists: matches!(
                &played.failure,
                Ok(Some(SeedFailure::Protocol(Failure::Stuck(_))))
            ),
            chance: None,
            calm: Calm::default(),
            faults: std::mem::take(&mut script.faults),
            asks: match workbench.workload.ops {
                None => asks(&played.history, workbench.threads),
                Some(_) => asks_of_turns(&played.turns),
            },
        };
        config.record = false;
        let turns = std::mem::take(&mut played.turns).into();
        let stage = Self {
            campaign,
            workbench,
            config,
            script,
            drawn: Drawn { seed, turns },
        };
        (stage, scene, played)
    }

    /// Whether a scene is one of this seed; somebody may have changed its file.
    ///
    /// # Errors
    /// What is wrong with it.
    pub(super) fn check(&self, scene: &Scene) -> Result<(), String> {
        let nodes = scene.nodes.saturating_add(scene.observers);
        let drawn = self.script.clocks.len();
        if scene.nodes == 0 || usize::from(nodes) > drawn {
            return Err(format!(
                "{nodes} nodes; the seed has {drawn}, and at least one must be a voter"
            ));
        }
        if scene.heal_us > HEAL_US_MAX {
            return Err(format!("heal_us exceeds {HEAL_US_MAX}"));
        }
        let struck = scene.faults.iter().flat_map(|fault| fault.blow.nodes());
        let asked = scene.asks.iter().map(|ask| ask.node);
        if let Some(node) = struck.chain(asked).find(|node| node.0 == 0 || node.0 > nodes) {
            return Err(format!("there is no node {}", node.0));
        }
        let turns = &self.drawn.turns;
        let is_there = |ask: &&Ask| match (self.workbench.workload.ops, ask.drawn) {
            (None, drawn) => ask.key.is_some() && drawn.is_none() && !ask.ends,
            (Some(_), None) => ask.ends,
            (Some(_), Some(drawn)) => !ask.ends && drawn < turns.len(),
        };
        if let Some(ask) = scene.asks.iter().find(|ask| !is_there(ask)) {
            return Err(format!(
                "the op at {} us does not belong to the workload {}",
                ask.at_us, self.workbench.workload.name
            ));
        }
        let modes = self.workbench.read_modes.len();
        if let Some(ask) = scene.asks.iter().find(|ask| ask.read_mode >= modes) {
            return Err(format!(
                "there is no read mode {}; the seed has {modes}, numbered from 0",
                ask.read_mode
            ));
        }
        Ok(())
    }

    /// Plays a scene, with the planted bug of the campaign.
    pub(super) fn play(&self, scene: &Scene) -> Played {
        self.play_with(scene, self.campaign.mutant)
    }

    /// Plays a scene with a planted bug, or without any.
    pub(super) fn play_with(&self, scene: &Scene, mutant: Option<&str>) -> Played {
        let script = self.script(scene);
        let config = SimConfig {
            nodes: scene.nodes,
            observers: scene.observers,
            ..self.config.clone()
        };
        let play = self.campaign.system.play;
        self.campaign.judged(&self.workbench, || {
            play(&script, (scene, &self.drawn), &config, mutant, &self.workbench)
        })
    }

    fn script(&self, scene: &Scene) -> Script {
        let mut script = self.script.clone();
        script.heal_us = scene.heal_us;
        script.faults.clone_from(&scene.faults);
        if let Some(seed) = scene.chance {
            script.chance = Chance { tape: None, seed };
        }
        if scene.calm.network {
            script.calm_network();
        }
        if scene.calm.disks {
            script.calm_disks();
        }
        if scene.calm.clocks {
            script.calm_clocks();
        }
        script
    }
}

/// What the clients of a run asked, each of so many threads as one client.
fn asks(history: &History, threads: usize) -> Vec<Ask> {
    let ask = |op: &Op| {
        let (write, in_place_of) = match op.action {
            Action::Read => (None, None),
            Action::Write { value } => (Some(value.0), None),
            Action::Cas { from, to } => (Some(to.0), Some(from.0)),
        };
        Some(Ask {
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
    history.ops.iter().filter_map(ask).collect()
}

/// The same of ops that are none of registers. What a client asks for in the end follows from what it is told, and is one request here.
fn asks_of_turns(turns: &[Turn]) -> Vec<Ask> {
    let mut have_ended = BTreeSet::new();
    let ask = |(number, turn): (usize, &Turn)| {
        let is_known = turn.is_last && !have_ended.insert(turn.thread);
        (!is_known).then(|| Ask {
            at_us: turn.at_us,
            client: turn.thread,
            node: NodeId(turn.place.node as u16 + 1),
            read_mode: turn.place.read_mode,
            key: None,
            write: None,
            in_place_of: None,
            drawn: (!turn.is_last).then_some(number),
            ends: turn.is_last,
        })
    };
    turns.iter().enumerate().filter_map(ask).collect()
}
