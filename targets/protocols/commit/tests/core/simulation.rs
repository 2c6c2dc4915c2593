//! Atomic commitment in the simulator, with a bank workload.
//!
//! Each client transfers one coin at a time from shared accounts to its own, and occasionally reads all accounts with
//! locks. If transactions are atomic, the balances always sum to zero. A client's balance includes every acknowledged
//! transfer, no refused one, and possibly those with an unknown outcome.

use splitbrain_commit::{AtomicCommit, Mutant, Options, ReadMode};
use splitbrain_consensus::Refusal;
use splitbrain_consensus::sim::{
    ClientOutcome, ClientRequest, Clients, Nemesis, Outcome, SimConfig, simulate,
};
use splitbrain_service::objects::{Content, Kind, Object, Step};
use splitbrain_service::{Command, Query, Registers, Response};
use splitbrain_stage::simulation::{assert_detected, cases};

const CLIENTS: usize = 12;
/// The accounts from which coins are taken.
const SHARED: usize = 4;
/// One in this many operations is a read.
const READS_ONE_IN: u64 = 3;

#[derive(Clone, Copy, Default)]
struct Customer {
    ops: u64,
    acknowledged: i64,
    unknown: i64,
    is_reading: bool,
}

#[derive(Default)]
struct Bank {
    customers: [Customer; CLIENTS],
    reads: u64,
    /// The first violation.
    violation: Option<String>,
}

fn account(number: usize) -> Object {
    Object {
        kind: Kind::Account,
        key: number.to_string(),
    }
}

impl Clients<ReadMode> for Bank {
    fn threads(&self) -> usize {
        CLIENTS
    }

    fn invoke(&mut self, thread: usize, _now_us: u64) -> Option<ClientRequest<ReadMode>> {
        let customer = &mut self.customers[thread];
        customer.ops += 1;
        customer.is_reading = customer.ops.is_multiple_of(READS_ONE_IN);
        Some(match customer.is_reading {
            true => ClientRequest::Read {
                mode: ReadMode::Locked,
                query: Query::Steps((0..CLIENTS + SHARED).map(|at| Step::Read(account(at))).collect())
                    .encode(),
            },
            false => {
                let from = CLIENTS + (customer.ops as usize + thread) % SHARED;
                let steps = vec![Step::Add(account(from), -1), Step::Add(account(thread), 1)];
                ClientRequest::Write(Command::Steps(steps).encode())
            }
        })
    }

    fn complete(&mut self, thread: usize, now_us: u64, outcome: ClientOutcome) {
        let customer = &mut self.customers[thread];
        match (customer.is_reading, outcome) {
            (false, ClientOutcome::Result { .. }) => customer.acknowledged += 1,
            (false, ClientOutcome::Refused(Refusal::Unknown)) => customer.unknown += 1,
            (true, ClientOutcome::Result { result, .. }) => {
                let Ok(Response::Steps(held)) = Response::decode(&result) else {
                    panic!("a read of accounts is answered by what they hold");
                };
                let coins = |content: &Content| match content {
                    Content::Number(coins) => *coins,
                    _ => 0,
                };
                let (total, own) = (held.iter().map(coins).sum::<i64>(), coins(&held[thread]));
                let Customer {
                    acknowledged,
                    unknown,
                    ..
                } = *customer;
                self.reads += 1;
                if total != 0 || own < acknowledged || own > acknowledged + unknown {
                    self.violation.get_or_insert_with(|| {
                        format!(
                            "at {now_us} us client {thread} found {own} coins, where {acknowledged} were acknowledged and {unknown} \
                             are unknown, and {total} in all"
                        )
                    });
                }
            }
            (_, ClientOutcome::Refused(_)) => {}
        }
    }
}

fn run<const PHASES: u8>(seed: u64, nemesis: &[Nemesis], mutant: Option<Mutant>) -> (Outcome, Bank) {
    let config = SimConfig {
        nodes: if seed.is_multiple_of(2) { 3 } else { 5 },
        think_us_max: 120_000,
        nemesis: nemesis.to_vec(),
        ..SimConfig::default()
    };
    let options = Options {
        silence_us: 120_000,
        checkpoint_records: 50 + 100 * (seed % 3),
        mutant,
        ..Options::default()
    };
    let mut bank = Bank::default();
    let outcome =
        simulate::<AtomicCommit<PHASES>, _, _>(seed, &config, options, &Registers::new(), &mut bank);
    (outcome, bank)
}

const ALL: &[Nemesis] = &[Nemesis::Partition, Nemesis::Kill, Nemesis::Pause, Nemesis::Clock];

fn is_clean<const PHASES: u8>(nemesis: &[Nemesis]) {
    let mut reads = 0;
    for seed in 0..cases(8) {
        let (outcome, bank) = run::<PHASES>(seed, nemesis, None);
        assert_eq!(outcome.failure, None, "seed {seed}: {:#?}", outcome.faults);
        assert_eq!(bank.violation, None, "seed {seed}: {:#?}", outcome.faults);
        reads += bank.reads;
    }
    assert!(reads > cases(8) * 50, "only {reads} reads");
}

#[test]
fn two_phases_are_atomic_whatever_fails() {
    is_clean::<2>(ALL);
}

#[test]
fn three_phases_are_atomic_while_only_nodes_fail() {
    is_clean::<3>(&[Nemesis::Kill]);
}

fn fails<const PHASES: u8>((mutant, nemesis): (Option<Mutant>, &[Nemesis]), seed: u64) -> bool {
    let (outcome, bank) = run::<PHASES>(seed, nemesis, mutant);
    bank.violation.is_some() || outcome.failure.is_some()
}

#[test]
fn three_phases_are_not_atomic_under_a_partition() {
    assert_detected(&[((None, &[Nemesis::Partition][..]), 0)], fails::<3>);
}

#[test]
fn every_mutant_of_two_phases_is_detected() {
    use Nemesis::{Kill, Partition};
    let pinned = [
        ((Mutant::VoteBeforeRedo, &[Kill][..]), 7),
        ((Mutant::AbortInDoubt, &[Partition]), 0),
        ((Mutant::DecisionForgotten, &[Partition, Kill]), 6),
        ((Mutant::EarlyRelease, &[]), 0),
        ((Mutant::CommitDespiteNo, &[]), 0),
        ((Mutant::AnswerBeforeDecision, &[Kill]), 13),
        ((Mutant::LocksForgotten, &[Kill]), 5),
    ];
    assert_detected(&pinned, |(mutant, nemesis), seed| {
        fails::<2>((Some(mutant), nemesis), seed)
    });
}

#[test]
fn every_mutant_of_three_phases_is_detected() {
    let pinned = [
        (Mutant::VoteBeforeRedo, 14),
        (Mutant::EarlyRelease, 0),
        (Mutant::RejoinsTooSoon, 21),
    ];
    assert_detected(&pinned, |mutant, seed| {
        fails::<3>((Some(mutant), &[Nemesis::Kill]), seed)
    });
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..2 {
        let [first, second] = [(); 2].map(|()| run::<2>(seed, ALL, None));
        assert_eq!((first.0.stats, first.0.faults), (second.0.stats, second.0.faults));
    }
}
