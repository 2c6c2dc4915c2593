//! `kv`: etcd's data model on the bundled Raft, for the clients of the real etcd.

use std::process::Command;

use splitbrain_drivers::etcd;
use splitbrain_kv::Mutant;

use super::command::bundled_command;
use crate::external::Etcd;
use crate::system::{MembershipChanges, MutantInfo, NodeSpec, Properties, ReadModeInfo, Service, System};

/// The service of etcd, as a part of this program.
#[derive(Clone, Copy, Debug, Default)]
pub struct Kv;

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

    /// Those of the real one: the bundled Raft serves each in the same way.
    fn read_modes(&self) -> &'static [ReadModeInfo] {
        Etcd.read_modes()
    }

    fn properties(&self) -> Properties<'_> {
        Properties {
            driver: &etcd::Etcd,
            workloads: Etcd.properties().workloads,
            // That of etcd, so that both are asked for the same.
            rate_max: Etcd.properties().rate_max,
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
