//! The systems that are bundled with Splitbrain.

mod chubby;
mod chubby_mutants;
mod command;
mod commit;
mod commit_mutants;
mod gossip;
mod gossip_mutants;
mod kv;
mod object_mutants;
mod parallel_raft;
mod parallel_raft_mutants;
mod paxos;
mod paxos_mutants;
mod pbft;
mod pbft_mutants;
mod quorum;
mod quorum_mutants;
mod raft;
mod raft_mutants;
mod zab;
mod zab_mutants;
mod znodes;

pub use chubby::Chubby;
pub use commit::{AtomicCommit, THREE_PHASE, TWO_PHASE};
pub use gossip::Gossip;
pub use kv::Kv;
pub use parallel_raft::ParallelRaft;
pub use paxos::Paxos;
pub use pbft::Pbft;
pub use quorum::{Leaderless, QUORUM, WARO};
pub use raft::Raft;
pub use zab::Zab;
pub use znodes::Znodes;

#[test]
fn every_mutant_has_a_recipe() {
    fn check<M>(
        recipes: &[crate::system::MutantInfo],
        mutants: &[splitbrain_consensus::MutantDescription<M>],
    ) {
        let names = Vec::from_iter(mutants.iter().map(|it| it.name));
        assert_eq!(Vec::from_iter(recipes.iter().map(|it| it.name)), names);
    }
    check(chubby_mutants::MUTANTS, splitbrain_chubby::MUTANTS);
    check(gossip_mutants::MUTANTS, splitbrain_gossip::MUTANTS);
    check(kv::MUTANTS, splitbrain_kv::MUTANTS);
    check(parallel_raft_mutants::MUTANTS, splitbrain_parallel_raft::MUTANTS);
    check(paxos_mutants::MUTANTS, splitbrain_paxos::MUTANTS);
    check(pbft_mutants::MUTANTS, splitbrain_pbft::MUTANTS);
    check(quorum_mutants::MUTANTS, splitbrain_quorum::MUTANTS);
    check(raft_mutants::MUTANTS, splitbrain_raft::MUTANTS);
    check(zab_mutants::MUTANTS, splitbrain_zab::MUTANTS);
    check(znodes::MUTANTS, splitbrain_znodes::MUTANTS);
}
