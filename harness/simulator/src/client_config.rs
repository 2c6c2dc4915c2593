//! The client configuration of one simulated run. It is generated from the seed, so that over many seeds every read
//! mode is tested both alone and with others, on one hot key and on several ("swarm testing", Groce et al., ISSTA
//! 2012).

use splitbrain_checker::history::VersionScope;
use splitbrain_systems::{Asked, OfferedMode};

use super::options::NODES_MAX;
use super::protocols::SimulatedSystem;
use crate::catalog;
use crate::plan::JudgedMode;
use crate::workload::{Mix, Random, WORKLOADS, Weights, Workload};
use splitbrain_systems::TestedSystem;

/// Client threads for each node: a reader and another for each read mode of the largest system.
const THREADS_PER_NODE: usize = 12;
/// The choices for a client's timeout.
const OP_TIMEOUTS_US: [u64; 3] = [100_000, 300_000, 1_000_000];
/// A key is retired after this many operations.
const OPS_PER_KEY: u64 = 200;
/// The choices for the number of live keys.
const KEYS: [usize; 4] = [1, 2, 5, 5];
/// The choices for the weights, in addition to the default.
const WEIGHTS: [Weights; 3] = [
    Weights {
        read: 75,
        write: 20,
        cas: 5,
    },
    Weights {
        read: 25,
        write: 70,
        cas: 5,
    },
    Weights {
        read: 40,
        write: 20,
        cas: 40,
    },
];

/// The default number of operations per second of virtual time.
pub const RATE_DEFAULT: u32 = 300;

/// The choices for the number of observers, if the system supports them.
const OBSERVERS: [u16; 3] = [0, 1, 2];
/// One run in this many has clients that move between nodes, if the system has sessions.
const MOVES_ONE_IN: usize = 4;

/// How long a write may take to reach every node under eventual consistency.
const CONVERGENCE_US: u64 = 10_000_000;

/// The settings that the user has fixed, and that are therefore not generated from the seed.
#[derive(Clone, Debug, Default)]
pub(super) struct FixedSettings {
    /// The workload, unless it is registers.
    pub(super) workload: Option<&'static Workload>,
    /// The claims that its read modes are checked against. It is empty for registers.
    pub(super) claims: Vec<JudgedMode>,
    /// The number of voters.
    pub(super) nodes: Option<u16>,
    /// The number of observers.
    pub(super) observers: Option<u16>,
    /// The read modes. They are generated if this is empty.
    pub(super) read_modes: Vec<OfferedMode>,
    /// The number of Byzantine nodes, if that fault is enabled. The default is as many as the system tolerates, and at
    /// least one.
    pub(super) traitors: Option<u16>,
    /// Whether read modes that trust all nodes are omitted, because some nodes are Byzantine.
    pub(super) has_traitors: bool,
    /// The model to check the read modes against, instead of their claims.
    pub(super) claim: Option<&'static str>,
}

impl FixedSettings {
    /// The default choices for the number of voters, which are equally likely. They tolerate the requested number of
    /// Byzantine nodes, if the system can.
    pub(super) fn sizes(&self, system: &TestedSystem) -> Vec<u16> {
        let usual = system.properties().simulated_voters;
        let traitors = usize::from(self.traitors.unwrap_or(0));
        let tolerates =
            |nodes: &u16| (system.properties().byzantine_nodes_max)(usize::from(*nodes)) >= traitors;
        let large: Vec<u16> = usual.iter().copied().filter(tolerates).collect();
        if !large.is_empty() {
            return large;
        }
        let least = (1..=NODES_MAX).find(tolerates);
        least.map_or_else(|| usual.to_vec(), |least| vec![least])
    }
}

/// The configuration of one run's clients.
#[derive(Clone, Debug)]
pub(super) struct ClientConfig {
    pub(super) nodes: u16,
    pub(super) observers: u16,
    /// Whether clients move from node to node.
    pub(super) moves: bool,
    /// Whether clients have sessions, which continue when they reconnect.
    pub(super) has_sessions: bool,
    /// The scope of the versions in responses.
    pub(super) versions: VersionScope,
    pub(super) read_modes: Vec<OfferedMode>,
    /// The claim that each is checked against, for workloads other than registers.
    pub(super) claims: Vec<String>,
    pub(super) workload: &'static Workload,
    pub(super) mix: Mix,
    pub(super) threads: usize,
    /// How long a client waits for a response. With a short timeout, it soon observes a new leader.
    pub(super) op_timeout_us: u64,
    /// Settings of the system.
    pub(super) options: Vec<(String, String)>,
}

impl ClientConfig {
    /// Generates the configuration of a run with `rate` operations per second of virtual time.
    pub(super) fn generate(simulated: &SimulatedSystem, fixed: &FixedSettings, rate: u32, seed: u64) -> Self {
        let mut random = Random::new(seed, "workbench");
        let options = (simulated.generate_options)(&mut random, rate);
        let mut pick = |count: usize| random.below(count as u64) as usize;
        let system = &simulated.system;
        let sizes = fixed.sizes(system);
        let nodes = fixed.nodes.unwrap_or(sizes[pick(sizes.len())]);
        let mut observers = 0;
        if system.properties().has_observers {
            observers = fixed.observers.unwrap_or(OBSERVERS[pick(OBSERVERS.len())]);
        }
        let moves = system.has_sessions() && pick(MOVES_ONE_IN) == 0;
        let claim = |mode: &OfferedMode| fixed.claims.iter().find(|held| held.name == mode.name);
        let exists = |mode: &&OfferedMode| {
            (observers > 0 || mode.asked == Asked::Voters)
                && (fixed.workload.is_none() || claim(mode).is_some())
                && !(fixed.has_traitors
                    && system
                        .properties()
                        .modes_that_trust_nodes
                        .contains(&mode.name.as_str()))
        };
        let all: Vec<_> = system.read_modes().iter().filter(exists).cloned().collect();
        // Half of the runs have all modes, the others some.
        let read_modes = match pick(2) {
            _ if !fixed.read_modes.is_empty() => fixed.read_modes.clone(),
            0 => all,
            _ => {
                let certain = pick(all.len());
                let chosen = |at: usize, pick: &mut dyn FnMut(usize) -> usize| at == certain || pick(4) == 0;
                let modes = all.iter().enumerate().filter(|(at, _)| chosen(*at, &mut pick));
                modes.map(|(_, mode)| mode.clone()).collect()
            }
        };
        let claims = read_modes.iter().filter_map(claim);
        let claims = claims.map(|held| held.claim.clone()).collect();
        let workload = fixed.workload.unwrap_or(&WORKLOADS[0]);
        let default = (workload.mix)();
        let mix = Mix {
            keys: KEYS[pick(KEYS.len())],
            ops_per_key: match workload.ops {
                None => OPS_PER_KEY,
                Some(_) => default.ops_per_key,
            },
            weights: WEIGHTS
                .get(pick(WEIGHTS.len() + 1))
                .copied()
                .unwrap_or(default.weights),
            ..default
        };
        let mut mix = mix;
        if !system.properties().has_cas {
            mix.weights.cas = 0;
        }
        Self {
            nodes,
            observers,
            moves,
            has_sessions: system.has_sessions(),
            versions: catalog::versions(system).unwrap_or_default(),
            read_modes,
            claims,
            workload,
            mix,
            threads: THREADS_PER_NODE * usize::from(nodes + observers),
            op_timeout_us: OP_TIMEOUTS_US[pick(OP_TIMEOUTS_US.len())],
            options,
        }
    }

    /// The names of its read modes.
    pub(super) fn read_mode_names(&self) -> Vec<String> {
        self.read_modes.iter().map(|mode| mode.name.to_owned()).collect()
    }

    /// How long the final operations wait for earlier writes to propagate.
    pub(super) fn convergence_us(&self) -> u64 {
        match self
            .claims
            .iter()
            .any(|claim| claim == crate::workload::ops::EVENTUAL)
        {
            true => CONVERGENCE_US,
            false => 0,
        }
    }
}
