//! Node state and shared helpers.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Effect, Incarnation, NodeId, Ready, Refusal, RequestId, Setup, Time};

use crate::coordinator::Request;
use crate::message::{Message, Record};
use crate::options::Options;
use crate::replica::Storage;
use crate::ring::{Quorums, Ring};
use crate::{Mutant, Stamp};

/// A node of the leaderless store, as a state machine without I/O.
#[derive(Debug)]
pub struct Quorum {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) options: Options,
    pub(crate) quorums: Quorums,
    pub(crate) ring: Ring,
    pub(crate) now: Time,
    /// When to next check pending requests for retransmission and timeout.
    pub(crate) next_sweep: Time,

    /// The replica's storage.
    pub(crate) storage: Storage,
    /// The pending requests of local clients, by request number.
    pub(crate) requests: BTreeMap<u64, Request>,
    /// The last counter that this incarnation issued for each key. The next query phase may miss that write, and must
    /// not reuse its counter.
    pub(crate) last_counter: BTreeMap<u64, u64>,

    /// Messages to this node itself, which is also a replica.
    loopback: VecDeque<Message>,
    pub(crate) out: Ready<Message, Record>,
}

impl Quorum {
    pub(crate) fn restore(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        assert!(
            Stamp::fits_in_version(setup.id, setup.incarnation),
            "versions have no room for this node, or for so many starts of it"
        );
        let nodes = setup.members.len();
        let mut options = setup.options;
        // Randomly generated options may exceed the size of a simulated cluster. Real runs validate them beforehand.
        for number in [&mut options.n, &mut options.r, &mut options.w] {
            *number = number.map(|number| number.min(nodes));
        }
        let quorums = options
            .quorums(nodes)
            .unwrap_or_else(|error| panic!("quorums are checked before a node starts: {error}"));
        let mut store = Self {
            id: setup.id,
            incarnation: setup.incarnation,
            ring: Ring::new(setup.members, quorums.n),
            next_sweep: now.plus_micros(options.retransmit_timeout_us),
            options,
            quorums,
            now,
            storage: Storage::default(),
            requests: BTreeMap::new(),
            last_counter: BTreeMap::new(),
            loopback: VecDeque::new(),
            out: Ready::empty(0),
        };
        store.replay(records);
        store
    }

    pub(crate) fn is(&self, mutant: Mutant) -> bool {
        self.options.mutant == Some(mutant)
    }

    /// Sends a message. Messages to this node are handled when output is next collected.
    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        match to == self.id {
            true => self.loopback.push_back(message),
            false => self.out.messages.push((to, message)),
        }
    }

    pub(crate) fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        self.out.effects.push(Effect::Refuse { id, refusal });
    }

    pub(crate) fn dispatch(&mut self, from: NodeId, message: Message) {
        match message {
            Message::Ask { id, key, home } => {
                let cell = self.held(home, key);
                self.send(from, Message::Held { id, home, cell });
            }
            Message::Held { id, home, cell } => self.on_query_response(from, home, id, cell),
            Message::Store { id, key, cell, home } => {
                let stored = Message::Stored { id, home };
                self.persist(Record { home, key, cell }, from, stored);
            }
            Message::Stored { id, home } => self.on_stored(home, id),
            Message::HandOff { key, cell } => {
                let (home, stamp) = (self.id, cell.stamp);
                let handed_off = Message::HandedOff { key, stamp };
                self.persist(Record { home, key, cell }, from, handed_off);
            }
            Message::HandedOff { key, stamp } => self.storage.remove_hint(from, key, stamp),
        }
    }

    /// Takes the buffered output.
    pub(crate) fn take_ready(&mut self) -> Ready<Message, Record> {
        while let Some(message) = self.loopback.pop_front() {
            self.dispatch(self.id, message);
        }
        self.compact_if_due();
        if !self.out.records.is_empty() {
            self.out.position += 1;
            self.storage.submit_batch(self.out.position);
        }
        let position = self.out.position;
        std::mem::replace(&mut self.out, Ready::empty(position))
    }
}
