//! The workloads that detect the planted bugs of the replicated objects. No fault is needed.

use splitbrain_service::Mutant;

use crate::system::MutantInfo;

const MUTANTS: &[MutantInfo] = &[
    MutantInfo::seen_by(Mutant::SetByHash.info(), &["--workload=set"]),
    MutantInfo::seen_by(Mutant::CounterDropsEqual.info(), &["--workload=counter"]),
    MutantInfo::seen_by(Mutant::OffsetAfterMessage.info(), &["--workload=log"]),
    MutantInfo::seen_by(Mutant::DequeueRemovesAnother.info(), &["--workload=queue"]),
    MutantInfo::seen_by(Mutant::TxnMissesLast.info(), &["--workload=list-append"]),
    // Isolation levels are checked without a search, which would be slow on a history that has no valid order.
    MutantInfo::seen_by(
        Mutant::GreatestWriteWins.info(),
        &["--workload=rw-register", "--consistency=strict-serializable"],
    ),
    MutantInfo::seen_by(Mutant::TransferInHalves.info(), &["--workload=bank"]),
    MutantInfo::seen_by(Mutant::TokensRestart.info(), &["--workload=lock"]),
    MutantInfo::seen_by(Mutant::LockForAll.info(), &["--workload=lock"]),
    MutantInfo::seen_by(Mutant::WatchBeginsLate.info(), &["--workload=watch"]),
    MutantInfo::seen_by(Mutant::IdsInTenBits.info(), &["--workload=unique-ids"]),
];

/// The planted bugs of a bundled system: those of its protocol and those of the objects.
pub(crate) fn and_of_objects(of_protocol: &[MutantInfo]) -> Vec<MutantInfo> {
    [of_protocol, MUTANTS].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_planted_bug_has_a_way_to_be_caught() {
        let here: Vec<_> = MUTANTS.iter().map(|mutant| mutant.name).collect();
        let planted: Vec<_> = splitbrain_service::MUTANTS.iter().map(|info| info.name).collect();
        assert_eq!(here, planted);
    }
}
