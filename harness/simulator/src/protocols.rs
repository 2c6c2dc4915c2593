//! The systems that can be simulated: the node's protocols, and the services built on them.

use std::marker::PhantomData;

use splitbrain_consensus::sim::{Clients, Outcome, Script, SimConfig, Simulated, replay, simulate};
use splitbrain_kv::Kv;
use splitbrain_node::{ForProtocol, Hosted, with_protocol};
use splitbrain_raft::Raft;
use splitbrain_service::Registers;
use splitbrain_systems::{Service, System, systems};
use splitbrain_zab::Zab;
use splitbrain_znodes::Znodes;

use super::client_config::ClientConfig;
use super::clients::SimClients;
use super::recording::{GeneratedOps, Recording, Times};
use super::scenario::Scenario;
use super::services::{RegistersIn, Replicated};
use crate::failure::Result;
use crate::names;
use crate::workload::Random;
use splitbrain_systems::TestedSystem;

/// The maximum clock drift in a simulated cluster, in parts per million. It far exceeds real drift, to test the
/// mechanisms that depend on the bound. The protocols are configured with the same bound.
pub(super) const CLOCK_DRIFT_PPM: u64 = 300_000;

/// A system with the functions that simulate it.
#[derive(Clone)]
pub struct SimulatedSystem {
    /// The system as the harness knows it.
    pub system: TestedSystem,
    /// Whether workloads other than registers are simulated.
    pub has_objects: bool,
    pub(super) run: RunSeed,
    pub(super) replay: ReplayScenario,
    /// Generates system settings for a given rate, with which a run of a few seconds reaches the states that a real run
    /// reaches in minutes.
    pub(super) generate_options: GenerateOptions,
}

type GenerateOptions = fn(&mut Random, u32) -> Vec<(String, String)>;

/// Runs one seed with the named mutant and the configured clients.
type RunSeed = fn(u64, &SimConfig, Option<&str>, &ClientConfig) -> (Outcome, Recording);

/// Replays a scenario from its script, with the named mutant and the configured clients.
type ReplayScenario =
    fn(&Script, (&Scenario, &GeneratedOps), &SimConfig, Option<&str>, &ClientConfig) -> (Outcome, Recording);

/// Simulates a system whose nodes replicate `S`.
struct Simulate<S>(&'static dyn System, PhantomData<S>);

impl<S: Replicated> ForProtocol for Simulate<S> {
    type Output = SimulatedSystem;

    fn with<P: Hosted + Simulated + 'static>(self) -> SimulatedSystem {
        SimulatedSystem {
            system: TestedSystem::of(self.0),
            has_objects: S::HAS_OBJECTS,
            run: run_seed::<P, S>,
            replay: replay_scenario::<P, S>,
            generate_options: generate_options::<P>,
        }
    }
}

/// The systems that can be simulated.
fn simulated() -> impl Iterator<Item = SimulatedSystem> {
    systems()
        .iter()
        .filter_map(|system| match system.properties().bundled? {
            Service::Kv => Some(Simulate::<RegistersIn<Kv>>(*system, PhantomData).with::<Raft>()),
            Service::Znodes => Some(Simulate::<RegistersIn<Znodes>>(*system, PhantomData).with::<Zab>()),
            Service::Objects => with_protocol(system.name(), Simulate::<Registers>(*system, PhantomData)),
        })
}

fn generate_options<P: Hosted>(random: &mut Random, rate: u32) -> Vec<(String, String)> {
    let mut pick = |choices: &[u64]| choices[random.below(choices.len() as u64) as usize];
    let options = P::simulated_options(&mut pick, rate, CLOCK_DRIFT_PPM);
    let options = options.into_iter();
    options
        .map(|(name, value)| (name.to_owned(), value.to_string()))
        .collect()
}

/// The names of the systems that can be simulated.
pub fn simulated_systems() -> impl Iterator<Item = String> {
    simulated().map(|simulated| simulated.system.name().to_owned())
}

/// The system of this name.
///
/// # Errors
/// If there is none, or it cannot be simulated; the error lists those that can.
pub fn named(name: &str) -> Result<SimulatedSystem> {
    let known: Vec<_> = simulated().collect();
    names::find("simulated system", name, &known, |known| known.system.name()).cloned()
}

fn run_seed<P: Simulated + Hosted, S: Replicated>(
    seed: u64,
    config: &SimConfig,
    mutant: Option<&str>,
    client_config: &ClientConfig,
) -> (Outcome, Recording) {
    let (options, modes, initial_state) = settings::<P, S>(mutant, client_config);
    let mut clients = SimClients::new(client_config, modes, seed, Times::of(config.safety_us, config));
    #[cfg(test)]
    if config.audit {
        clients = clients.with_run_load(client_config, seed);
    }
    let outcome = simulate::<P, _, _>(
        seed,
        config,
        options,
        &initial_state,
        &mut clients as &mut dyn Clients<_>,
    );
    (outcome, clients.into_recording())
}

fn replay_scenario<P: Simulated + Hosted, S: Replicated>(
    script: &Script,
    (scenario, generated): (&Scenario, &GeneratedOps),
    config: &SimConfig,
    mutant: Option<&str>,
    client_config: &ClientConfig,
) -> (Outcome, Recording) {
    let (options, modes, initial_state) = settings::<P, S>(mutant, client_config);
    let mut clients = SimClients::of(
        (scenario, generated),
        client_config,
        modes,
        Times::of(scenario.heal_us, config),
    );
    let outcome = replay::<P, _, _>(
        script,
        config,
        options,
        &initial_state,
        &mut clients as &mut dyn Clients<_>,
    );
    (outcome, clients.into_recording())
}

/// The protocol's settings and read modes, and the initial state of a node's state machine. A mutant belongs either to
/// the protocol or to the replicated objects.
fn settings<P: Simulated + Hosted, S: Replicated>(
    mutant: Option<&str>,
    client_config: &ClientConfig,
) -> (P::Options, Vec<P::ReadMode>, S) {
    let (initial_state, of_protocol) = S::initial_state(mutant, P::APPLIES_IN_ORDER);
    let options = P::options(of_protocol, &client_config.options)
        .expect("the options are known, and the mutant was looked up");
    let modes = client_config.read_modes.iter();
    let mode = |name| P::read_mode(S::read_mode(name)).expect("a mode that the system lists");
    let modes = modes.map(|mode_info| mode(&mode_info.name)).collect();
    (options, modes, initial_state)
}
