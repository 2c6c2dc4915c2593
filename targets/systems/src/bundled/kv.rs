//! `kv`: etcd's data model on the bundled Raft, tested with the etcd driver.

use std::process::Command;
use std::sync::LazyLock;

use splitbrain_drivers::etcd;
use splitbrain_kv::Mutant;

use super::command::bundled_command;
use crate::catalog::catalog_system;
use crate::system::{MembershipChanges, MutantInfo, NodeSpec, Properties, ReadModeInfo, Service, System};
use crate::{OfferedMode, TestedSystem};

/// A bundled implementation of etcd's service.
#[derive(Clone, Copy, Debug, Default)]
pub struct Kv;

/// The system that it imitates.
static MODEL: LazyLock<TestedSystem> = LazyLock::new(|| catalog_system("etcd", &etcd::Etcd));
static READ_MODES: LazyLock<Vec<ReadModeInfo>> =
    LazyLock::new(|| MODEL.read_modes().iter().map(OfferedMode::info).collect());
static WORKLOADS: LazyLock<Option<Vec<&str>>> = LazyLock::new(|| MODEL.workloads());

pub(super) const MUTANTS: &[MutantInfo] = &[
    MutantInfo::seen_by(Mutant::WatchSkipsRevision.info(), &["--workload=watch"]),
    MutantInfo::seen_by(Mutant::LeaseKeepsKey.info(), &["--workload=lock"]),
    MutantInfo::seen_by(Mutant::CompareOlder.info(), &["--workload=bank"]),
    MutantInfo::seen_by(Mutant::EqualPutWithoutRevision.info(), &["--workload=unique-ids"]),
    MutantInfo::seen_by(Mutant::RangeMissesLast.info(), &["--workload=set"]),
];

impl System for Kv {
    fn name(&self) -> &'static str {
        "kv"
    }

    fn summary(&self) -> &'static str {
        "etcd's keys, transactions, leases and watches on the bundled Raft, over its JSON gateway"
    }

    /// The read modes of etcd, each of which the bundled Raft serves in the same way.
    fn read_modes(&self) -> &'static [ReadModeInfo] {
        &READ_MODES
    }

    fn properties(&self) -> Properties<'_> {
        Properties {
            driver: &etcd::Etcd,
            workloads: WORKLOADS.as_deref(),
            // Use etcd's rate, so that both systems get the same load.
            rate_max: MODEL.properties().rate_max,
            membership: MembershipChanges::Nobody("it does not implement etcd's membership API"),
            mutants: MUTANTS,
            bundled: Some(Service::Kv),
            ..Properties::BUNDLED
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        splitbrain_raft::Options::default()
            .set(name, value)
            .map_err(|error| error.to_string())
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        bundled_command(self.name(), spec)
    }
}
