//! `kv`: etcd's data model on the bundled Raft, for the clients of the real etcd.

use std::process::Command;

use splitbrain_drivers::{Driver, etcd};
use splitbrain_kv::Mutant;

use crate::etcd::Etcd;
use crate::system::{ComingAndGoing, MutantInfo, NodeSpec, ReadModeInfo, System, bundled_command};

/// The service of etcd, as a part of this program.
#[derive(Clone, Copy, Debug, Default)]
pub struct Kv;

const MUTANTS: &[MutantInfo] = &[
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

    fn mutants(&self) -> &'static [MutantInfo] {
        MUTANTS
    }

    fn era(&self) -> &'static str {
        "term"
    }

    fn has_observers(&self) -> bool {
        false
    }

    fn has_sessions(&self) -> bool {
        false
    }

    /// That of etcd, so that both are asked for the same.
    fn rate_max(&self) -> f64 {
        Etcd.rate_max()
    }

    fn workloads(&self) -> Option<Vec<&str>> {
        Etcd.workloads()
    }

    fn driver(&self) -> &'static dyn Driver {
        &etcd::Etcd
    }

    fn coming_and_going(&self) -> ComingAndGoing {
        ComingAndGoing::Nobody("it does not implement etcd's membership API")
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_planted_bug_has_a_way_to_be_caught() {
        let here: Vec<_> = MUTANTS.iter().map(|mutant| mutant.name).collect();
        let planted: Vec<_> = splitbrain_kv::MUTANTS.iter().map(|info| info.name).collect();
        assert_eq!(here, planted);
    }
}
