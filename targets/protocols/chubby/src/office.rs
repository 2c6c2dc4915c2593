//! The master at work. Who leads the cell begins an epoch, and serves clients once all sessions of the earlier master have heard of it or
//! have run out of time (§2.9).

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::TakenRequests;
use splitbrain_consensus::{Incarnation, NodeId, Protocol, Refusal, RequestId, Role, Time};

use crate::entry::Entry;
use crate::lease::MasterLease;
use crate::locks::FailedHolders;
use crate::message::{Call, Epoch, EventNumber, Grant, Message, SessionId};
use crate::reads::Question;
use crate::tenant::Tenant;
use crate::writes::Writes;
use crate::{Chubby, Mutant};

/// How many calls may wait for the master to be ready; further ones are lost.
const INBOX_MAX: usize = 4_096;

/// What a master knows. It is gone with its epoch.
#[derive(Debug)]
pub(crate) struct Office {
    pub(crate) epoch: Epoch,
    /// Whether its epoch has begun: all that was chosen before is applied here. Until then, when that was proposed last.
    has_begun: bool,
    begin_proposed: Time,
    pub(crate) lease: MasterLease,
    pub(crate) tenants: BTreeMap<NodeId, Tenant>,
    /// The nodes that want a session, with their last KeepAlive and its arrival; and the sessions that are proposed for them, since when.
    asking: BTreeMap<NodeId, (u64, Time)>,
    opening: BTreeMap<NodeId, (SessionId, Time)>,
    sessions_opened: u64,
    /// The last KeepAlive of each node. One that is overtaken would speak of a cache that has changed since.
    last_keep_alive: BTreeMap<NodeId, (Incarnation, u64)>,
    /// Those that came before the epoch had begun.
    early: BTreeMap<NodeId, KeepAlive>,
    /// Calls that wait until all sessions know this master.
    inbox: VecDeque<(RequestId, Call)>,
    taken: TakenRequests,
    pub(crate) questions: Vec<Question>,
    /// Reads for other nodes that the state machine is answering, and whether the answer may be kept.
    pub(crate) answering: BTreeMap<RequestId, Option<Grant>>,
    pub(crate) writes: Writes,
    pub(crate) failed_holders: FailedHolders,
}

/// A KeepAlive that has come.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeepAlive {
    pub(crate) number: u64,
    pub(crate) since: Time,
    pub(crate) session: Option<SessionId>,
    pub(crate) heard: EventNumber,
}

impl Office {
    fn new(epoch: Epoch, now: Time) -> Self {
        Self {
            epoch,
            has_begun: false,
            begin_proposed: now,
            lease: MasterLease::new(now),
            tenants: BTreeMap::new(),
            asking: BTreeMap::new(),
            opening: BTreeMap::new(),
            sessions_opened: 0,
            last_keep_alive: BTreeMap::new(),
            early: BTreeMap::new(),
            inbox: VecDeque::new(),
            taken: TakenRequests::default(),
            questions: Vec::new(),
            answering: BTreeMap::new(),
            writes: Writes::default(),
            failed_holders: FailedHolders::default(),
        }
    }

    /// Whether clients are served.
    pub(crate) fn is_open(&self) -> bool {
        self.has_begun && !self.tenants.values().any(Tenant::is_unaware)
    }

    /// Takes a call in, to be dealt with when the master is ready.
    pub(crate) fn take_in(&mut self, id: RequestId, call: Call) {
        if self.inbox.len() < INBOX_MAX {
            self.inbox.push_back((id, call));
        }
    }

    /// The entries that give sessions to those who ask. The replica may drop a proposal without an answer, so each is repeated after
    /// a while; a second copy changes nothing.
    fn openings(&mut self, now: Time, repeat_after_us: u64) -> Vec<Entry> {
        let epoch = self.epoch;
        let mut entries = Vec::new();
        for node in self.asking.keys() {
            let proposed = self.opening.get(node).copied();
            if proposed.is_some_and(|(_, at)| now.micros_since(at) < repeat_after_us) {
                continue;
            }
            let session = proposed.map(|(session, _)| session).unwrap_or_else(|| {
                self.sessions_opened += 1;
                let number = self.sessions_opened;
                SessionId { epoch, number }
            });
            self.opening.insert(*node, (session, now));
            let node = *node;
            entries.push(Entry::Open { epoch, node, session });
        }
        entries
    }

    /// Gives up the sessions whose time is over, and returns the entries that say so.
    fn endings(&mut self, now: Time) -> Vec<Entry> {
        let epoch = self.epoch;
        let over = self.tenants.extract_if(.., |_, tenant| tenant.lease_ends <= now);
        let end = |(node, Tenant { session, .. })| Entry::End { epoch, node, session };
        over.map(end).collect()
    }

    /// The requests of which the cell knows nothing yet.
    fn untouched(&self) -> impl Iterator<Item = RequestId> {
        let waiting = self.inbox.iter().map(|(id, _)| *id);
        let reads = self.questions.iter().map(|question| question.id);
        let writes = self.writes.waiting.values().map(|write| write.id);
        waiting.chain(reads).chain(writes)
    }
}

impl Chubby {
    /// Takes office when this node leads the cell, and leaves it when it does not any more.
    pub(crate) fn see_to_office(&mut self) {
        let status = self.cell.status();
        let leads = (status.role == Role::Leader).then_some(Epoch(status.term));
        if self.office.as_ref().map(|office| office.epoch) == leads {
            return;
        }
        for id in self.office.take().iter().flat_map(Office::untouched) {
            if self.is_mine(id) {
                self.refuse(id, Refusal::Unavailable);
            }
        }
        if let Some(epoch) = leads {
            // A master needs no session with itself.
            self.library.end_session();
            self.office = Some(Office::new(epoch, self.now));
            self.propose_epoch(epoch);
        }
    }

    fn propose_epoch(&mut self, epoch: Epoch) {
        let master = self.id;
        self.enter(&Entry::Begin { epoch, master });
    }

    /// Proposes an entry of the master's own.
    fn enter(&mut self, entry: &Entry) {
        // No life has this number, so that no client is told of it.
        let id = RequestId {
            node: self.id,
            incarnation: Incarnation(0),
            seq: 0,
        };
        self.cell.propose(id, entry.encode());
    }

    /// This master's epoch has begun: from the ledger it learns who may have something in a cache.
    pub(crate) fn begin_epoch(&mut self, epoch: Epoch) {
        let lease_ends = self.now.plus_micros(self.options.session_lease_us);
        let is_forgetful = self.is(Mutant::SessionsForgotten);
        let Some(office) = self.office.as_mut().filter(|office| office.epoch == epoch) else {
            return;
        };
        office.has_begun = true;
        let sessions = self.ledger.sessions.iter().filter(|_| !is_forgetful);
        office.tenants = sessions
            .map(|(node, session)| (*node, Tenant::inherited(*session, lease_ends)))
            .collect();
        for (node, keep_alive) in std::mem::take(&mut office.early) {
            self.hear_keep_alive(node, keep_alive);
        }
    }

    /// A session that this master has proposed is entered.
    pub(crate) fn open_session(&mut self, epoch: Epoch, node: NodeId, session: SessionId) {
        let lease_ends = self.now.plus_micros(self.options.session_lease_us);
        if let Some(office) = self.office.as_mut().filter(|office| office.epoch == epoch)
            && office.opening.remove(&node).is_some()
        {
            let asked = office.asking.remove(&node);
            let tenant = Tenant::new(session, lease_ends, asked);
            office.tenants.insert(node, tenant);
        }
    }

    /// What the master has to do before the cell is asked for its outputs.
    pub(crate) fn govern(&mut self) {
        self.renew_master_lease();
        let (now, repeat_after_us) = (self.now, self.options.session_lease_us);
        let Some(office) = &mut self.office else { return };
        if !office.has_begun {
            if now.micros_since(office.begin_proposed) >= repeat_after_us {
                office.begin_proposed = now;
                let epoch = office.epoch;
                self.propose_epoch(epoch);
            }
            return;
        }
        let mut entries = office.openings(now, repeat_after_us);
        entries.extend(office.endings(now));
        let calls = match office.is_open() {
            true => std::mem::take(&mut office.inbox),
            false => VecDeque::new(),
        };
        for entry in entries {
            self.enter(&entry);
        }
        for (id, call) in calls {
            self.start_call(id, call);
        }
        self.propose_settled();
    }

    fn start_call(&mut self, id: RequestId, call: Call) {
        match call {
            Call::Write(command) => self.start_write(id, command),
            Call::Read { query, keeps } => {
                let question = Question {
                    id,
                    query,
                    keeps,
                    needs: None,
                };
                if let Some(office) = &mut self.office {
                    office.questions.push(question);
                }
            }
        }
    }

    /// A library passes on a call of its client. A copy that the network has made of a write changes nothing.
    pub(crate) fn on_call(&mut self, epoch: Epoch, id: RequestId, call: Call) {
        if let Some(office) = self.office.as_mut().filter(|office| office.epoch == epoch)
            && (matches!(call, Call::Read { .. }) || office.taken.take(id))
        {
            office.take_in(id, call);
        }
    }

    /// A library wants its session to live on, or to begin.
    pub(crate) fn on_keep_alive(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        incarnation: Incarnation,
        keep_alive: KeepAlive,
    ) {
        let Some(office) = self.office.as_mut().filter(|office| office.epoch == epoch) else {
            return;
        };
        let this = (incarnation, keep_alive.number);
        if office.last_keep_alive.get(&from) >= Some(&this) {
            return;
        }
        office.last_keep_alive.insert(from, this);
        if office.has_begun {
            self.hear_keep_alive(from, keep_alive);
        } else {
            office.early.insert(from, keep_alive);
        }
    }

    fn hear_keep_alive(&mut self, from: NodeId, keep_alive: KeepAlive) {
        let Some(office) = &mut self.office else { return };
        let KeepAlive {
            number,
            since,
            session,
            heard,
        } = keep_alive;
        let Some(session) = session else {
            office.asking.insert(from, (number, since));
            return;
        };
        match office.tenants.get_mut(&from) {
            Some(tenant) if tenant.session == session => tenant.keep_alive(number, heard, since),
            _ => {
                let epoch = office.epoch;
                self.tell(from, Message::Ended { epoch, number });
            }
        }
    }

    /// Answers the KeepAlives that have waited long enough. Only a master that is sure to be the only one may extend a lease.
    pub(crate) fn answer_keep_alives(&mut self) {
        if !self.holds_master_lease() {
            return;
        }
        let (now, lease_us) = (self.now, self.options.session_lease_us);
        let hold_us = self.options.keep_alive_us();
        let Some(office) = &mut self.office else { return };
        let epoch = office.epoch;
        let mut answers = Vec::new();
        for (node, tenant) in &mut office.tenants {
            if tenant.answers_at(hold_us).is_some_and(|at| at <= now)
                && let Some((number, since, up_to, events)) = tenant.extend(now, lease_us)
            {
                let kept = Message::Kept {
                    epoch,
                    number,
                    session: tenant.session,
                    held_us: now.micros_since(since),
                    up_to,
                    events,
                };
                answers.push((*node, kept));
            }
        }
        for (node, kept) in answers {
            self.tell(node, kept);
        }
    }

    /// When the master has something to do, if nothing else happens.
    pub(crate) fn office_deadline(&self) -> Option<Time> {
        let office = self.office.as_ref()?;
        let hold_us = self.options.keep_alive_us();
        let may_answer = self.holds_master_lease();
        let answers = office.tenants.values().filter(|_| may_answer);
        let answers = answers.filter_map(|tenant| tenant.answers_at(hold_us));
        let ends = office.tenants.values().map(|tenant| tenant.lease_ends);
        answers.chain(ends).chain([office.lease.renews_at()]).min()
    }
}
