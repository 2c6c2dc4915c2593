//! Node state and the write path. An update is persisted before it is applied, acknowledged or gossiped.

use std::collections::{BTreeMap, VecDeque};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use splitbrain_consensus::{Effect, Incarnation, NodeId, Ready, RequestId, Setup, Time};
use splitbrain_service::Response;

use crate::known::Known;
use crate::message::{Change, Dot, Message, Record, Stamp, Update};
use crate::mutants::Mutant;
use crate::options::Options;
use crate::replica::Replica;

/// A gossip node, as a state machine without I/O.
#[derive(Debug)]
pub struct Gossip {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) members: Vec<NodeId>,
    pub(crate) options: Options,
    rng: ChaCha8Rng,
    pub(crate) now: Time,
    /// When the next digest is due.
    pub(crate) digest_due: Time,

    /// The merged state of the durable updates.
    pub(crate) replica: Replica,
    /// The updates that are durable, or superseded by durable ones.
    pub(crate) known: Known,
    /// `known`, plus the updates that are not yet durable.
    pub(crate) accepted: Known,
    /// The Lamport clock: the latest time that this node has issued or received.
    pub(crate) clock: u64,
    /// This node's contribution to each counter, including updates that are not yet durable.
    pub(crate) own_totals: BTreeMap<String, i64>,
    /// The number of IDs that this incarnation has generated.
    pub(crate) ids: u64,

    /// The records accepted since the host last collected output.
    batch: Batch,
    /// Batches that are being persisted, with their log positions.
    pending: VecDeque<(u64, Batch)>,
    /// The number of records in the log.
    logged: usize,
    out: Ready<Message, Record>,
}

/// Records that are persisted together, and the actions that wait for them.
#[derive(Debug, Default)]
struct Batch {
    records: Vec<Record>,
    /// The updates to spread as rumors, each with its sender, which is this node for local writes.
    rumours: Vec<(NodeId, Update)>,
    /// The responses to the clients whose writes these are.
    responses: Vec<(RequestId, Response)>,
    /// A peer that has more updates to send.
    request_more_from: Option<NodeId>,
}

impl Gossip {
    pub(crate) fn restore(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        let mutant = setup.options.mutant;
        let mut node = Self {
            id: setup.id,
            incarnation: setup.incarnation,
            members: setup.members,
            rng: ChaCha8Rng::seed_from_u64(setup.seed),
            now,
            // Start anti-entropy at once, since the node may have missed many updates.
            digest_due: now,
            replica: Replica::new(mutant),
            known: Known::default(),
            accepted: Known::default(),
            clock: 0,
            own_totals: BTreeMap::new(),
            ids: 0,
            batch: Batch::default(),
            pending: VecDeque::new(),
            logged: records.len(),
            out: Ready::empty(0),
            options: setup.options,
        };
        for record in records {
            node.advance_clock(&record);
            node.apply(record);
        }
        node.accepted = node.known.clone();
        node.own_totals = node.replica.totals_of(node.id);
        if node.is(Mutant::ClockNotRestored) {
            node.clock = 0;
        }
        node
    }

    /// This node's data.
    #[must_use]
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// The updates that this node's digest lists.
    #[must_use]
    pub fn known(&self) -> &Known {
        &self.known
    }

    pub(crate) fn is(&self, mutant: Mutant) -> bool {
        self.options.mutant == Some(mutant)
    }

    /// All other nodes.
    pub(crate) fn others(&self) -> Vec<NodeId> {
        self.members
            .iter()
            .copied()
            .filter(|node| *node != self.id)
            .collect()
    }

    /// A random number below `bound`, which must not be 0.
    pub(crate) fn random_below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }

    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        self.out.messages.push((to, message));
    }

    /// Responds to a local client.
    pub(crate) fn answer(&mut self, id: RequestId, answer: &Response) {
        self.out.effects.push(Effect::Respond {
            id,
            result: answer.encode(),
            served_by: self.id,
            term: 0,
        });
    }

    pub(crate) fn effect(&mut self, effect: Effect) {
        self.out.effects.push(effect);
    }

    /// A unique timestamp, later than all that this node has seen.
    pub(crate) fn next_stamp(&mut self) -> Stamp {
        self.clock += 1;
        Stamp::new(self.clock, self.id)
    }

    /// Creates an update for a client's write, and responds once it is durable.
    pub(crate) fn change(&mut self, id: RequestId, change: Change, answer: Response) {
        let dot = Dot {
            origin: self.id,
            number: self.accepted.last(self.id) + 1,
        };
        self.accept(self.id, Update { dot, change }, true);
        self.batch.responses.push((id, answer));
    }

    /// Adds an update to the current batch, unless it is already known.
    pub(crate) fn accept(&mut self, from: NodeId, update: Update, is_rumour: bool) {
        if self.accepted.has(update.dot) {
            return;
        }
        match self.is(Mutant::DigestClaimsGaps) {
            true => self.accepted.add_all_up_to(update.dot),
            false => self.accepted.add(update.dot),
        }
        if is_rumour {
            self.batch.rumours.push((from, update.clone()));
        }
        let record = Record::Update(update);
        self.advance_clock(&record);
        self.batch.records.push(record);
    }

    /// Records that all updates in `known` are covered, once the missing ones have been accepted.
    pub(crate) fn accept_known(&mut self, known: Known) {
        if !known.difference(&self.accepted).is_empty() {
            self.accepted.join(&known);
            self.batch.records.push(Record::Known(known));
        }
    }

    /// Sends `peer` another digest once the current batch is durable, to fetch its remaining updates.
    pub(crate) fn request_more(&mut self, peer: NodeId) {
        self.batch.request_more_from = Some(peer);
    }

    /// Advances the Lamport clock to the record's timestamp.
    fn advance_clock(&mut self, record: &Record) {
        if let Record::Update(Update { dot, change }) = record
            && let Change::Write { stamp, .. } = change
            && (dot.origin == self.id || !self.is(Mutant::ClockNotAdvanced))
        {
            self.clock = self.clock.max(stamp.time());
        }
    }

    /// Applies a durable record.
    fn apply(&mut self, record: Record) {
        match record {
            Record::Known(known) => self.known.join(&known),
            Record::Update(update) => {
                match self.is(Mutant::DigestClaimsGaps) {
                    true => self.known.add_all_up_to(update.dot),
                    false => self.known.add(update.dot),
                }
                self.replica.merge(update);
            }
        }
    }

    /// Applies, acknowledges and gossips the batches that are durable up to `position`.
    pub(crate) fn apply_persisted(&mut self, position: u64) {
        while let Some((_, batch)) = self.pending.pop_front_if(|(at, _)| *at <= position) {
            batch.records.into_iter().for_each(|record| self.apply(record));
            for (id, answer) in batch.responses {
                self.answer(id, &answer);
            }
            self.spread_rumours(&batch.rumours);
            if let Some(peer) = batch.request_more_from {
                self.send_digest(peer);
            }
        }
    }

    /// Takes the buffered output, including the current batch.
    pub(crate) fn take_ready(&mut self) -> Ready<Message, Record> {
        if !self.batch.records.is_empty() {
            self.write_batch();
        }
        let next = Ready::empty(self.out.position);
        std::mem::replace(&mut self.out, next)
    }

    fn write_batch(&mut self) {
        let batch = std::mem::take(&mut self.batch);
        self.out.position += 1;
        self.out.sync = true;
        self.logged += batch.records.len();
        self.out.records.clone_from(&batch.records);
        self.pending.push_back((self.out.position, batch));
        // Compact when most records are superseded, so that the cost is amortized over the writes since the last
        // compaction.
        if self.logged > self.options.rewrite_after_records + 2 * self.replica.len() {
            self.rewrite_log();
        }
        if self.is(Mutant::AckBeforeDisk) {
            self.apply_persisted(self.out.position);
        }
    }

    /// Compacts the log by dropping superseded updates.
    fn rewrite_log(&mut self) {
        let mut current: Vec<Update> = self.replica.all_current().collect();
        if self.is(Mutant::RewriteLosesElement) {
            let is_element = |update: &Update| matches!(update.change, Change::Element { .. });
            if let Some(last) = current.iter().rposition(is_element) {
                current.remove(last);
            }
        }
        let mut records: Vec<Record> = current.into_iter().map(Record::Update).collect();
        records.push(Record::Known(self.known.clone()));
        // Keep the records that are not yet durable, which replacing the log would otherwise lose.
        let unapplied = self.pending.iter().flat_map(|(_, batch)| &batch.records);
        records.extend(unapplied.cloned());
        self.logged = records.len();
        self.out.records = records;
        self.out.replace_log = true;
    }
}
