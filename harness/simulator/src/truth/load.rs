//! The default load of a real run and its final reads, for simulated clients.

use std::collections::BTreeMap;

use serde_json::{Map, Value as Json};
use splitbrain_checker::history::{Action, Key, Value};

use crate::client_config::ClientConfig;
use crate::history::Event;
use crate::workload::ops::{Op, OpGenerator};
use crate::workload::{Completion, Doubts, Placement, Request, Thread, default_load};

/// No load reaches this key or this value.
const UNUSED: u64 = 1_000_000;

/// After the load, each client writes a new key and reads it back. Every key is then read at every node, and once more in a
/// linearizable read mode.
pub(crate) struct RunLoad {
    load: Box<dyn OpGenerator>,
    places: Vec<Placement>,
    is_linearizable: Vec<bool>,
    /// The remaining final operations of each thread, the last first.
    finals: BTreeMap<usize, Vec<Request>>,
}

impl RunLoad {
    pub(crate) fn new(config: &ClientConfig, places: Vec<Placement>, seed: u64) -> Self {
        Self {
            load: default_load(config.mix.weights, seed),
            is_linearizable: places
                .iter()
                .map(|it| config.read_modes[it.read_mode].claim == "linearizable")
                .collect(),
            places,
            finals: BTreeMap::new(),
        }
    }

    /// Whether only the final operations use this key.
    pub(super) fn is_own(key: Key) -> bool {
        key.0 >= UNUSED
    }

    fn finals_of(&self, thread: usize) -> Vec<Request> {
        let share = |is_peer: &dyn Fn(&usize) -> bool| {
            let peers = Vec::from_iter((0..self.places.len()).filter(is_peer));
            let keys = self.load.final_keys().into_iter().zip(peers.into_iter().cycle());
            keys.filter(|(_, peer)| *peer == thread)
                .map(|(key, _)| key)
                .collect::<Vec<_>>()
        };
        let (own, value) = (
            Key(UNUSED + thread as u64),
            Value((UNUSED + thread as u64).cast_signed()),
        );
        let keys = [
            share(&|it| self.is_linearizable[*it]),
            share(&|it| self.places[*it].node == self.places[thread].node),
            vec![own],
        ];
        let reads = keys.concat().into_iter().map(|key| Request {
            key,
            action: Action::Read,
        });
        reads
            .chain([Request {
                key: own,
                action: Action::Write { value },
            }])
            .collect()
    }
}

impl OpGenerator for RunLoad {
    fn next(&mut self, thread: Thread, reader: bool) -> Op {
        self.load.next(thread, reader)
    }

    fn complete(&mut self, thread: Thread, op: &Op, response: &Map<String, Json>) -> Result<Json, String> {
        self.load.complete(thread, op, response)
    }

    fn observe(&mut self, completion: &Completion) {
        self.load.observe(completion);
    }

    fn preserve(&mut self, key: Key) {
        self.load.preserve(key);
    }

    fn last(&mut self, thread: Thread, _before: Option<&Json>) -> Option<Op> {
        if !self.finals.contains_key(&thread.0) {
            self.finals.insert(thread.0, self.finals_of(thread.0));
        }
        self.finals.get_mut(&thread.0)?.pop().map(Op::register)
    }
}

/// Finds the keys to preserve, as the clients of a real run do.
pub(crate) struct MissWatch {
    is_linearizable: Vec<bool>,
    doubts: Doubts,
    /// When each process invoked its operation.
    invoked_ns: BTreeMap<u64, u64>,
}

impl MissWatch {
    pub(crate) fn new(config: &ClientConfig) -> Self {
        let is_linearizable = config
            .read_modes
            .iter()
            .map(|it| it.claim == "linearizable")
            .collect();
        let (doubts, invoked_ns) = Default::default();
        Self {
            is_linearizable,
            doubts,
            invoked_ns,
        }
    }

    pub(crate) fn record(&mut self, time_ns: u64, event: &Event<'_>) -> Option<Key> {
        let request = event.op.as_register()?;
        let Some(response) = event.response else {
            self.invoked_ns.insert(event.process.0, time_ns);
            self.doubts.invoked(request, time_ns);
            return None;
        };
        let (outcome, observed) = (response.outcome, response.answer.observed);
        let has_missed = self.doubts.completed(
            &Completion {
                request,
                outcome,
                observed,
            },
            self.invoked_ns[&event.process.0],
            time_ns,
        );
        (has_missed && self.is_linearizable[event.read_mode]).then_some(request.key)
    }
}
