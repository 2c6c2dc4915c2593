//! The state of a node, and the way of an update: to the disk first, and only then into the data, to the client and to other nodes.

use std::collections::{BTreeMap, VecDeque};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use splitbrain_consensus::{Effect, Incarnation, NodeId, Ready, RequestId, Setup, Time};
use splitbrain_service::Answer;

use crate::known::Known;
use crate::message::{Change, Dot, Message, Record, Stamp, Update};
use crate::mutants::Mutant;
use crate::options::Options;
use crate::replica::Replica;

/// A node without its input and output.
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

    /// What is on disk, merged.
    pub(crate) replica: Replica,
    /// The updates that are on disk, or were overtaken by such.
    pub(crate) known: Known,
    /// The same with those on their way to the disk.
    pub(crate) taken: Known,
    /// The latest logical time that this node has given or heard of.
    pub(crate) clock: u64,
    /// What this node has added to each counter, with what is on its way to the disk.
    pub(crate) counted: BTreeMap<String, i64>,
    /// How many ids this life has given out.
    pub(crate) ids: u64,

    /// What was taken since the host last asked what to do.
    batch: Batch,
    /// Batches on their way to the disk, by position.
    on_their_way: VecDeque<(u64, Batch)>,
    /// How many records the log holds.
    logged: usize,
    out: Ready<Message, Record>,
}

/// Records that go to the disk together, and what waits for them.
#[derive(Debug, Default)]
struct Batch {
    records: Vec<Record>,
    /// The updates among them that are told on, each with who told it; this node for those of its clients.
    rumours: Vec<(NodeId, Update)>,
    /// The answers to the clients whose writes they are.
    answers: Vec<(RequestId, Answer)>,
    /// Who has more to tell.
    ask: Option<NodeId>,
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
            // It may have missed much.
            digest_due: now,
            replica: Replica::new(mutant),
            known: Known::default(),
            taken: Known::default(),
            clock: 0,
            counted: BTreeMap::new(),
            ids: 0,
            batch: Batch::default(),
            on_their_way: VecDeque::new(),
            logged: records.len(),
            out: Ready::empty(0),
            options: setup.options,
        };
        for record in records {
            node.hear_of(&record);
            node.apply(record);
        }
        node.taken = node.known.clone();
        node.counted = node.replica.counted_by(node.id);
        if node.is(Mutant::ClockNotRestored) {
            node.clock = 0;
        }
        node
    }

    /// What this node holds, and shows.
    #[must_use]
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// The updates that this node claims to know.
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

    /// A number below `bound`, which is not 0.
    pub(crate) fn draw(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }

    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        self.out.messages.push((to, message));
    }

    /// Answers a client of this node.
    pub(crate) fn answer(&mut self, id: RequestId, answer: &Answer) {
        self.out.effects.push(Effect::Answer {
            id,
            result: answer.encode(),
            served_by: self.id,
            term: 0,
        });
    }

    pub(crate) fn effect(&mut self, effect: Effect) {
        self.out.effects.push(effect);
    }

    /// A moment of logical time that no write has, and that is later than all that this node knows of.
    pub(crate) fn next_stamp(&mut self) -> Stamp {
        self.clock += 1;
        Stamp::new(self.clock, self.id)
    }

    /// Makes an update out of what a client asks for, and answers when it is on disk.
    pub(crate) fn change(&mut self, id: RequestId, change: Change, answer: Answer) {
        let dot = Dot {
            origin: self.id,
            number: self.taken.last(self.id) + 1,
        };
        self.take(self.id, Update { dot, change }, true);
        self.batch.answers.push((id, answer));
    }

    /// Takes an update that is new here, from whoever tells it.
    pub(crate) fn take(&mut self, from: NodeId, update: Update, is_rumour: bool) {
        if self.taken.has(update.dot) {
            return;
        }
        match self.is(Mutant::DigestClaimsGaps) {
            true => self.taken.add_all_up_to(update.dot),
            false => self.taken.add(update.dot),
        }
        if is_rumour {
            self.batch.rumours.push((from, update.clone()));
        }
        let record = Record::Update(update);
        self.hear_of(&record);
        self.batch.records.push(record);
    }

    /// Takes note that all of this is known, now that what was missing is taken.
    pub(crate) fn take_known(&mut self, known: Known) {
        if !known.beyond(&self.taken).is_empty() {
            self.taken.join(&known);
            self.batch.records.push(Record::Known(known));
        }
    }

    /// Tells `peer` a digest when what it has just told is on disk: it has more.
    pub(crate) fn ask_again(&mut self, peer: NodeId) {
        self.batch.ask = Some(peer);
    }

    /// The logical clock goes on from the latest time that it hears of.
    fn hear_of(&mut self, record: &Record) {
        if let Record::Update(Update { dot, change }) = record
            && let Change::Write { stamp, .. } = change
            && (dot.origin == self.id || !self.is(Mutant::ClockNotAdvanced))
        {
            self.clock = self.clock.max(stamp.time());
        }
    }

    /// A record is on disk.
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

    /// Everything up to `position` is on disk.
    pub(crate) fn apply_persisted(&mut self, position: u64) {
        while let Some((_, batch)) = self.on_their_way.pop_front_if(|(at, _)| *at <= position) {
            batch.records.into_iter().for_each(|record| self.apply(record));
            for (id, answer) in batch.answers {
                self.answer(id, &answer);
            }
            self.tell_on(&batch.rumours);
            if let Some(peer) = batch.ask {
                self.send_digest(peer);
            }
        }
    }

    /// What the host is to do, with all that was taken since.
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
        self.on_their_way.push_back((self.out.position, batch));
        // Most of it was overtaken: rewriting then costs no more than was written since the last time.
        if self.logged > self.options.rewrite_after_records + 2 * self.replica.len() {
            self.rewrite_log();
        }
        if self.is(Mutant::AckBeforeDisk) {
            self.apply_persisted(self.out.position);
        }
    }

    /// Leaves out of the log what was overtaken.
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
        // What is on its way would be gone with the old log.
        let unapplied = self.on_their_way.iter().flat_map(|(_, batch)| &batch.records);
        records.extend(unapplied.cloned());
        self.logged = records.len();
        self.out.records = records;
        self.out.replace_log = true;
    }
}
