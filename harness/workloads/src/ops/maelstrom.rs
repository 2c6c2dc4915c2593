//! The workloads as Maelstrom generates them, for the programs that were written for it.

use serde_json::{Map, Value};
use splitbrain_checker::history::{self, Action, Key};

use super::consumer_log::ConsumerLogs;
use super::counter::Counter;
use super::set::{BROADCAST_NAMES, SET_NAMES, Set};
use super::txn::Transactions;
use super::{Op, OpGenerator};
use crate::{Completion, Mix, Random, Register, Request, Thread, Workload};

const DELTAS: [i64; 10] = [-5, -4, -3, -2, -1, 0, 1, 2, 3, 4];

/// The generator of `workload` for a Maelstrom program.
#[must_use]
pub fn generator(workload: &Workload, mix: &Mix, seed: u64, max_txn_length: u16) -> Box<dyn OpGenerator> {
    let transactions = |write| {
        Box::new(Transactions::for_maelstrom(
            mix,
            seed,
            write,
            max_txn_length.into(),
        ))
    };
    match workload.maelstrom {
        Some("lin-kv") => Box::new(MismatchedCas {
            registers: Register::new(mix.clone(), seed),
            random: Random::new(seed, "cas"),
            has_cas: mix.weights.cas > 0,
        }),
        Some("txn-list-append") => transactions("append"),
        Some("txn-rw-register") => transactions("w"),
        Some("g-set") => Box::new(Set::for_maelstrom(mix, seed, &SET_NAMES)),
        Some("broadcast") => Box::new(Set::for_maelstrom(mix, seed, &BROADCAST_NAMES)),
        Some("g-counter") => Box::new(Counter::new(mix, seed, &DELTAS[5..])),
        Some("pn-counter") => Box::new(Counter::new(mix, seed, &DELTAS)),
        Some("kafka") => Box::new(ConsumerLogs::new(mix, seed)),
        _ => workload.generator(mix, seed),
    }
}

/// Registers on which some compare-and-set operations must fail. At Maelstrom's low rates, few would fail through contention alone.
struct MismatchedCas {
    registers: Register,
    random: Random,
    has_cas: bool,
}

impl OpGenerator for MismatchedCas {
    fn next(&mut self, thread: Thread, reader: bool) -> Op {
        let op = self.registers.next(thread, reader);
        match op.as_register() {
            Some(Request {
                key,
                action: Action::Write { value: to } | Action::Cas { to, .. },
            }) if self.has_cas && self.random.below(5) == 0 => Op::register(Request {
                key,
                // Written values begin at 1.
                action: Action::Cas {
                    from: history::Value(0),
                    to,
                },
            }),
            _ => op,
        }
    }

    fn complete(&mut self, thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        self.registers.complete(thread, op, response)
    }

    fn last(&mut self, thread: Thread, before: Option<&Value>) -> Option<Op> {
        self.registers.last(thread, before)
    }

    fn observe(&mut self, completion: &Completion) {
        self.registers.observe(completion);
    }

    fn written_keys(&self) -> Vec<Key> {
        self.registers.written_keys()
    }

    fn final_keys(&self) -> Vec<Key> {
        self.registers.final_keys()
    }
}
