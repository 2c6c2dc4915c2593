//! `znodes`: ZooKeeper's data model on the bundled ZAB, tested with the ZooKeeper driver.

use std::process::Command;
use std::sync::LazyLock;

use splitbrain_drivers::zookeeper;
use splitbrain_znodes::Mutant;

use super::command::bundled_command;
use crate::catalog::catalog_system;
use crate::system::{MembershipChanges, MutantInfo, NodeSpec, Properties, ReadModeInfo, Service, System};
use crate::{OfferedMode, TestedSystem};

/// A bundled implementation of ZooKeeper's service.
#[derive(Clone, Copy, Debug, Default)]
pub struct Znodes;

/// The system that it imitates.
static MODEL: LazyLock<TestedSystem> = LazyLock::new(|| catalog_system("zookeeper", &zookeeper::ZooKeeper));
static READ_MODES: LazyLock<Vec<ReadModeInfo>> =
    LazyLock::new(|| MODEL.read_modes().iter().map(OfferedMode::info).collect());
static WORKLOADS: LazyLock<Option<Vec<&str>>> = LazyLock::new(|| MODEL.workloads());

pub(super) const MUTANTS: &[MutantInfo] = &[
    MutantInfo::seen_by(Mutant::SequenceNumberTwice.info(), &["--workload=queue"]),
    MutantInfo::seen_by(Mutant::MultiInParts.info(), &["--workload=bank"]),
    MutantInfo::seen_by(Mutant::SetTakesOlderVersion.info(), &["--workload=counter"]),
    MutantInfo::seen_by(Mutant::SessionEndTakesNewest.info(), &["--workload=lock"]),
    MutantInfo::seen_by(Mutant::ChildrenMissLast.info(), &["--workload=set"]),
    MutantInfo::seen_by(Mutant::EqualSetKeepsZxid.info(), &["--workload=unique-ids"]),
];

impl System for Znodes {
    fn name(&self) -> &'static str {
        "znodes"
    }

    fn summary(&self) -> &'static str {
        "ZooKeeper's tree, sessions and watches on the bundled ZAB, over its binary protocol"
    }

    /// The read modes of ZooKeeper, each of which the bundled ZAB serves in the same way.
    fn read_modes(&self) -> &'static [ReadModeInfo] {
        &READ_MODES
    }

    fn properties(&self) -> Properties<'_> {
        Properties {
            driver: &zookeeper::ZooKeeper,
            workloads: WORKLOADS.as_deref(),
            era: "epoch",
            has_sessions: true,
            has_observers: true,
            // Use ZooKeeper's rate, so that both systems get the same load.
            rate_max: MODEL.properties().rate_max,
            membership: MembershipChanges::Nobody("it does not implement ZooKeeper's reconfig command"),
            mutants: MUTANTS,
            bundled: Some(Service::Znodes),
            ..Properties::BUNDLED
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        splitbrain_zab::Options::default()
            .set(name, value)
            .map_err(|error| error.to_string())
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        bundled_command(self.name(), spec)
    }
}
