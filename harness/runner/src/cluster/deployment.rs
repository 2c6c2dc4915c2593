//! The interface between a run and a kind of cluster. A new kind is one module, and one arm in [`Kind::of`].

use std::fmt::Debug;
use std::time::Duration;

use splitbrain_nemesis::commands::FaultCommands;
use splitbrain_nemesis::process::UnexpectedExit;

use super::nodes::Cluster;
use super::{external, nodes};
use crate::config::plan::Plan;
use crate::failure::Result;
use crate::store::RunDirectory;
use splitbrain_systems::TestedSystem;

/// What a run must know before its cluster exists.
#[derive(Debug)]
pub(crate) struct Kind {
    /// Creates the cluster, without starting it.
    pub(crate) build: fn(&Plan, &TestedSystem, &RunDirectory) -> Result<Cluster>,
    /// Whether the nodes run in the sandbox, which shows their processes and removes every fault when it ends.
    pub(crate) is_sandboxed: bool,
    /// How long a fault may take beyond its schedule, unless only its triggers and actions delay it.
    pub(crate) fault_timeout: Option<Duration>,
    /// The verb for its start in the progress line.
    pub(crate) starting: &'static str,
    /// The advice for nodes that the driver of this name cannot use.
    pub(crate) driver_advice: fn(&str) -> String,
    /// The advice for a fault that was injected but not confirmed.
    pub(crate) fault_advice: Option<&'static str>,
}

impl Kind {
    pub(crate) fn of(plan: &Plan) -> &'static Self {
        if plan.is_external() {
            &external::EXISTING
        } else {
            &nodes::MANAGED
        }
    }
}

/// Controls the nodes of one cluster.
pub(crate) trait Deployment: Debug + Send + Sync {
    /// Starts the nodes, or checks that they can be tested.
    fn start(&self, cluster: &Cluster) -> Result<()>;

    /// Ends every effect of the run on the nodes. Returns those that had crashed, also after an error.
    fn stop(&self, cluster: &Cluster) -> (Vec<UnexpectedExit>, Result<()>);

    /// The commands that inject its faults, unless the nemesis does that itself.
    fn fault_commands(&self) -> Option<&dyn FaultCommands> {
        None
    }

    /// A note for the results.
    fn note(&self) -> Option<String> {
        None
    }

    /// Its own checks for `doctor`, each with a name.
    fn diagnose(&self) -> Vec<(String, std::result::Result<String, String>)> {
        Vec::new()
    }
}
