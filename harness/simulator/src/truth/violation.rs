//! A simulated violation, stored as the recording of a run.

use std::fs::{self, File};

use serde_json::json;
use splitbrain_checker::history::{History, HistoryBuilder, NativeWriter};
use splitbrain_consensus::sim::{MachineStep, Outcome};
use splitbrain_reports::results::{FaultRecord, RunResults};
use splitbrain_runner::assess::stored;
use tempfile::TempDir;

use super::RunLoad;
use super::states::States;
use crate::client_config::ClientConfig;
use crate::config::options::Options;
use crate::recording::Recording;
use crate::store::RunDirectory;
use crate::{Campaign, Registry, config, named, verdict};

/// The duration of the faults. A shorter run than the default has more violations per second of testing.
const SAFETY_US: u64 = 4_000_000;

pub(super) struct Violation {
    /// The mutant and the seed.
    pub(super) name: String,
    pub(super) system: String,
    pub(super) history: History,
    pub(super) states: States,
    pub(super) directory: TempDir,
}

impl Violation {
    /// Simulates a seed of a mutant. It is `None` if its clients saw no violation.
    pub(super) fn simulate(system: &str, mutant: &'static str, seed: u64) -> Option<Self> {
        let mut campaign = Campaign::new(named(system).unwrap(), Some(mutant));
        (campaign.config.audit, campaign.config.safety_us) = (true, SAFETY_US);
        let (clients, config) = campaign.generate(seed);
        let (outcome, recording) = (campaign.system.run)(seed, &config, Some(mutant), &clients);
        // A cluster that has crashed or is stuck has no final log.
        outcome.failure.is_none().then_some(())?;
        verdict::check(recording.clone(), &clients, None, true)
            .verdict
            .counterexample()?;
        let mut history = HistoryBuilder::new(&recording.header);
        recording
            .events
            .0
            .iter()
            .for_each(|event| history.push(event).unwrap());
        let history = history.finish();
        Some(Self {
            name: format!("{system}/{mutant} {seed}"),
            system: system.to_owned(),
            states: States::of(&outcome, &history),
            directory: store(system, &clients, &outcome, &recording),
            history,
        })
    }

    /// The results that a real run would have.
    pub(super) fn results(&self) -> RunResults {
        stored::results(
            &RunDirectory::open(self.directory.path()).unwrap(),
            &Registry::default(),
        )
        .unwrap()
    }
}

fn store(system: &str, clients: &ClientConfig, outcome: &Outcome, recording: &Recording) -> TempDir {
    let (nodes, observers, modes) = (
        clients.nodes,
        clients.observers,
        clients.read_mode_names().join(","),
    );
    let options = format!("--nodes {nodes} --observers {observers} --read-mode {modes} --nemesis none");
    let options = Options::from_command(&format!("splitbrain run --system {system} {options}")).unwrap();
    let (plan, directory) = (
        config::configure(options, &Registry::default()).unwrap(),
        tempfile::tempdir().unwrap(),
    );
    fs::write(directory.path().join("test.json"), plan.to_json()).unwrap();

    let (file, events) = (
        File::create(directory.path().join("history.jsonl")).unwrap(),
        &recording.events.0,
    );
    let mut history = NativeWriter::new(file, &recording.header).unwrap();
    events.iter().for_each(|event| history.write(event).unwrap());
    history.finish().unwrap();

    let load_end_ns = events
        .iter()
        .find(|it| RunLoad::is_own(it.key))
        .map(|it| it.time_ns - 1);
    let mut record = vec![json!({"load-started": {"time_ns": 0}})];
    record.extend(
        faults(outcome)
            .into_iter()
            .map(|fault| json!({"injected": fault})),
    );
    record.extend([json!({"load-ended": {"time_ns": load_end_ns}}), json!("finished")]);
    // A run without terms waits before it reads again. A simulated node loads its data at once, so that would change nothing.
    let has_terms = !outcome.elections.is_empty();
    record.extend((!has_terms).then(|| json!({"reading-again": {"time_ns": load_end_ns}})));
    let run = RunDirectory::open(directory.path()).unwrap();
    fs::write(
        run.record(),
        String::from_iter(record.iter().map(|it| format!("{it}\n"))),
    )
    .unwrap();
    fs::write(run.nemesis(), "").unwrap();
    directory
}

/// The faults as a run records them: one for the network, and one for each crash.
fn faults(outcome: &Outcome) -> Vec<FaultRecord> {
    let fault = |kind: &str, nodes, start_us: u64| FaultRecord {
        kind: kind.to_owned(),
        nodes,
        start_ns: start_us * 1000,
        stop_ns: Some(SAFETY_US * 1000),
        ..FaultRecord::default()
    };
    let mut faults = vec![fault("partition", Vec::new(), 0)];
    for (at_us, node, step) in &outcome.audit.steps {
        let nodes = || vec![node.to_string()];
        match step {
            MachineStep::Stopped => faults.push(fault("power", nodes(), *at_us)),
            MachineStep::Started if let Some(crash) = faults.iter_mut().rfind(|it| it.nodes == nodes()) => {
                crash.stop_ns = Some(at_us * 1000);
            }
            _ => {}
        }
    }
    (0..)
        .zip(faults)
        .map(|(id, fault)| FaultRecord { id, ..fault })
        .collect()
}
