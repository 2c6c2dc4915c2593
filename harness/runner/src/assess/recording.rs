//! The directory of a run, as its rules see it.

use std::path::PathBuf;

use splitbrain_check::Operations;
use splitbrain_checker::history::History;
use splitbrain_nemesis::node::Node;
use splitbrain_reports::results::{FaultRecord, NemesisEvent};
use splitbrain_systems::TestedSystem;

use super::acceleration::Acceleration;
use super::history::{Examined, examine};
use super::rules::reach;
use crate::check::leases::Tolerance;
use crate::config::plan::Plan;
use crate::config::registry::Registry;
use crate::config::time_scale::TimeScale;
use crate::failure::Result;
use crate::history::read_nemesis;
use crate::recording::Facts;
use crate::report::messages::{Journals, Summary};
use crate::store::RunDirectory;

/// All that was recorded of a run, with its history checked.
pub(crate) struct Recording {
    pub(super) plan: Plan,
    pub(super) system: TestedSystem,
    pub(super) scale: TimeScale,
    pub(crate) facts: Facts,
    /// The faults in order, each with the reason if it had no effect.
    pub(super) faults: Vec<FaultRecord>,
    pub(crate) nemesis: Vec<NemesisEvent>,
    pub(super) examined: Examined,
    /// The messages of a Maelstrom program.
    pub(super) messages: Option<Summary>,
    pub(super) leases: Option<Tolerance>,
    /// Why files could not be read or checked.
    pub(super) errors: Vec<String>,
}

impl Recording {
    pub(super) fn open(directory: &RunDirectory, facts: Facts, registry: &Registry) -> Result<Self> {
        let plan = Plan::read(&directory.test_json(), registry)?.adapted(&facts.adaptations)?;
        plan.workload()?;
        Node::display_from(plan.first_node());
        let mut errors = Vec::new();
        let examined = examine(&plan, directory, &facts, &mut errors)?;
        let mut run = Self::new(plan, facts, examined)?;
        match read_nemesis(&directory.nemesis()) {
            Ok(nemesis) => run.nemesis = nemesis,
            // The run may have been killed before it created the file.
            Err(_) if !run.facts.is_finished && !directory.nemesis().exists() => {}
            Err(failure) => errors.push(failure.to_string()),
        }
        if run.plan.maelstrom().is_some() {
            let (ops, counterexample) = (
                run.examined.counts.total,
                run.examined.checked.counterexample.as_ref(),
            );
            match Journals::of(&run.plan, directory).summarize(ops, counterexample) {
                Ok(messages) => run.messages = Some(messages),
                Err(error) => {
                    errors.push(crate::failure::host("reading the message journals", &error).to_string());
                }
            }
        }
        (run.leases, run.errors) = (Tolerance::of_run(&run.plan, directory.path()), errors);
        Ok(run)
    }

    pub(super) fn new(plan: Plan, facts: Facts, examined: Examined) -> Result<Self> {
        let mut run = Self {
            system: plan.system()?.clone(),
            scale: TimeScale::of(&plan)?,
            faults: facts.faults.values().cloned().collect(),
            nemesis: Vec::new(),
            messages: None,
            leases: None,
            errors: Vec::new(),
            plan,
            facts,
            examined,
        };
        run.faults = reach::with_effects(&run);
        Ok(run)
    }

    /// Its operations, or a sample of those of a long run.
    pub(crate) fn operations(&self) -> &Operations {
        &self.examined.run.operations
    }

    /// The same for the checkers of registers, if that is its workload.
    pub(super) fn registers(&self) -> Option<&History> {
        self.examined.run.registers()
    }

    /// Whether a signal, a violation or a slow host ended it before its schedule did.
    pub(super) fn has_ended_early(&self) -> bool {
        self.is_interrupted() || self.facts.early_stop.is_some() || self.facts.host_too_slow.is_some()
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.facts.is_interrupted || !self.facts.is_finished
    }

    pub(super) fn acceleration(&self) -> Option<Acceleration> {
        let (speed, demand) = (
            self.plan.speed.factor(),
            self.facts.load.demand.unwrap_or_default(),
        );
        // The speed cannot have caused an error in building the cluster.
        let has_cluster = !self.facts.is_finished || self.facts.teardown.duration.is_some();
        (speed > 1 && has_cluster).then(|| Acceleration::new(speed, demand, self.facts.setting.cpus))
    }

    /// The directories that messages may name, and that differ between the runs of one bug. `recorded` is the run's or its store.
    pub(super) fn directories(&self, recorded: &str) -> Vec<PathBuf> {
        let recorded = (!recorded.is_empty()).then(|| recorded.into());
        let system = self
            .plan
            .spec()
            .has_file()
            .then(|| self.plan.spec().folder.clone());
        recorded.into_iter().chain(system).collect()
    }

    /// Where to look for the cause of failed operations.
    pub(super) fn see_logs(&self) -> &'static str {
        match self.plan.is_external() {
            true => "see the client errors in splitbrain.log and the servers' own logs",
            false => "see the client errors in splitbrain.log and the logs in the run's nodes/ directory",
        }
    }
}
