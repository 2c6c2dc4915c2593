//! The master. The cell's leader begins an epoch, and serves clients once every inherited session has acknowledged the
//! failover or expired (§2.9).

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::RequestDeduplicator;
use splitbrain_consensus::{Incarnation, NodeId, Protocol, Refusal, RequestId, Role, Time};

use crate::entry::Entry;
use crate::lease::MasterLease;
use crate::locks::FailedHolders;
use crate::message::{Call, Epoch, EventNumber, Grant, Message, SessionId};
use crate::reads::PendingRead;
use crate::session::MasterSession;
use crate::writes::Writes;
use crate::{Chubby, Mutant};

/// The maximum number of calls queued until the master is ready. Further ones are dropped.
const INBOX_MAX: usize = 4_096;

/// The master's volatile state, which lasts for one epoch.
#[derive(Debug)]
pub(crate) struct Master {
    pub(crate) epoch: Epoch,
    /// Whether the epoch's `Begin` entry, and so every earlier entry, has been applied here.
    has_begun: bool,
    begin_proposed: Time,
    pub(crate) lease: MasterLease,
    pub(crate) sessions: BTreeMap<NodeId, MasterSession>,
    /// The nodes that requested a session, with the number and arrival time of their last KeepAlive. `opening` has the
    /// sessions proposed for them, with the times of the proposals.
    session_requests: BTreeMap<NodeId, (u64, Time)>,
    opening: BTreeMap<NodeId, (SessionId, Time)>,
    sessions_opened: u64,
    /// The latest KeepAlive from each node. Older ones are ignored, since they describe an outdated cache.
    last_keep_alive: BTreeMap<NodeId, (Incarnation, u64)>,
    /// KeepAlives that arrived before the epoch began.
    early: BTreeMap<NodeId, KeepAlive>,
    /// Calls queued until every session has acknowledged the failover.
    inbox: VecDeque<(RequestId, Call)>,
    taken: RequestDeduplicator,
    pub(crate) pending_reads: Vec<PendingRead>,
    /// Other nodes' reads that the state machine is executing, with their permission to cache.
    pub(crate) executing_reads: BTreeMap<RequestId, Option<Grant>>,
    pub(crate) writes: Writes,
    pub(crate) failed_holders: FailedHolders,
}

/// A received KeepAlive.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeepAlive {
    pub(crate) number: u64,
    pub(crate) since: Time,
    pub(crate) session: Option<SessionId>,
    pub(crate) heard: EventNumber,
}

impl Master {
    fn new(epoch: Epoch, now: Time) -> Self {
        Self {
            epoch,
            has_begun: false,
            begin_proposed: now,
            lease: MasterLease::new(now),
            sessions: BTreeMap::new(),
            session_requests: BTreeMap::new(),
            opening: BTreeMap::new(),
            sessions_opened: 0,
            last_keep_alive: BTreeMap::new(),
            early: BTreeMap::new(),
            inbox: VecDeque::new(),
            taken: RequestDeduplicator::default(),
            pending_reads: Vec::new(),
            executing_reads: BTreeMap::new(),
            writes: Writes::default(),
            failed_holders: FailedHolders::default(),
        }
    }

    /// Whether the master is ready to serve clients.
    pub(crate) fn is_serving(&self) -> bool {
        self.has_begun && !self.sessions.values().any(MasterSession::has_pending_fail_over)
    }

    /// Queues a call until the master is ready.
    pub(crate) fn enqueue(&mut self, id: RequestId, call: Call) {
        if self.inbox.len() < INBOX_MAX {
            self.inbox.push_back((id, call));
        }
    }

    /// Returns the entries that open the requested sessions. Paxos may drop a proposal silently, so each is retried
    /// after `retransmit_timeout_us`. Duplicates have no effect.
    fn openings(&mut self, now: Time, retransmit_timeout_us: u64) -> Vec<Entry> {
        let epoch = self.epoch;
        let mut entries = Vec::new();
        for node in self.session_requests.keys() {
            let proposed = self.opening.get(node).copied();
            if proposed.is_some_and(|(_, at)| now.micros_since(at) < retransmit_timeout_us) {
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

    /// Removes the expired sessions and returns the entries that end them.
    fn endings(&mut self, now: Time) -> Vec<Entry> {
        let epoch = self.epoch;
        let over = self.sessions.extract_if(.., |_, state| state.lease_ends <= now);
        let end = |(node, MasterSession { session, .. })| Entry::End { epoch, node, session };
        over.map(end).collect()
    }

    /// The requests that have not been proposed to the cell.
    fn unproposed(&self) -> impl Iterator<Item = RequestId> {
        let waiting = self.inbox.iter().map(|(id, _)| *id);
        let reads = self.pending_reads.iter().map(|pending_read| pending_read.id);
        let writes = self.writes.waiting.values().map(|write| write.id);
        waiting.chain(reads).chain(writes)
    }
}

impl Chubby {
    /// Becomes master when this node leads the cell, and steps down when it no longer does.
    pub(crate) fn update_master_role(&mut self) {
        let status = self.cell.status();
        let leads = (status.role == Role::Leader).then_some(Epoch(status.term));
        if self.master_state.as_ref().map(|master| master.epoch) == leads {
            return;
        }
        for id in self.master_state.take().iter().flat_map(Master::unproposed) {
            if self.is_local_request(id) {
                self.refuse(id, Refusal::Unavailable);
            }
        }
        if let Some(epoch) = leads {
            // A master needs no session with itself.
            self.library.end_session();
            self.master_state = Some(Master::new(epoch, self.now));
            self.propose_epoch(epoch);
        }
    }

    fn propose_epoch(&mut self, epoch: Epoch) {
        let master = self.id;
        self.propose_internal(&Entry::Begin { epoch, master });
    }

    /// Proposes an entry that has no client.
    fn propose_internal(&mut self, entry: &Entry) {
        // Incarnation 0 never exists, so no client receives a response.
        let id = RequestId {
            node: self.id,
            incarnation: Incarnation(0),
            seq: 0,
        };
        self.cell.propose(id, entry.encode());
    }

    /// Begins this master's epoch, inheriting the sessions that may have cached data from the session table.
    pub(crate) fn begin_epoch(&mut self, epoch: Epoch) {
        let lease_ends = self.now.plus_micros(self.options.session_lease_us);
        let ignores_sessions = self.is(Mutant::SessionsForgotten);
        let Some(master) = self.master_state.as_mut().filter(|master| master.epoch == epoch) else {
            return;
        };
        master.has_begun = true;
        let sessions = self.session_table.sessions.iter().filter(|_| !ignores_sessions);
        master.sessions = sessions
            .map(|(node, session)| (*node, MasterSession::inherited(*session, lease_ends)))
            .collect();
        for (node, keep_alive) in std::mem::take(&mut master.early) {
            self.process_keep_alive(node, keep_alive);
        }
    }

    /// Activates a session once the entry that opens it is applied.
    pub(crate) fn open_session(&mut self, epoch: Epoch, node: NodeId, session: SessionId) {
        let lease_ends = self.now.plus_micros(self.options.session_lease_us);
        if let Some(master) = self.master_state.as_mut().filter(|master| master.epoch == epoch)
            && master.opening.remove(&node).is_some()
        {
            let keep_alive = master.session_requests.remove(&node);
            let state = MasterSession::new(session, lease_ends, keep_alive);
            master.sessions.insert(node, state);
        }
    }

    /// Runs the master's pending work, before the replica's output is collected.
    pub(crate) fn run_master(&mut self) {
        self.renew_master_lease();
        let (now, retransmit_timeout_us) = (self.now, self.options.session_lease_us);
        let Some(master) = &mut self.master_state else {
            return;
        };
        if !master.has_begun {
            if now.micros_since(master.begin_proposed) >= retransmit_timeout_us {
                master.begin_proposed = now;
                let epoch = master.epoch;
                self.propose_epoch(epoch);
            }
            return;
        }
        let mut entries = master.openings(now, retransmit_timeout_us);
        entries.extend(master.endings(now));
        let calls = match master.is_serving() {
            true => std::mem::take(&mut master.inbox),
            false => VecDeque::new(),
        };
        for entry in entries {
            self.propose_internal(&entry);
        }
        for (id, call) in calls {
            self.start_call(id, call);
        }
        self.propose_ready_writes();
    }

    fn start_call(&mut self, id: RequestId, call: Call) {
        match call {
            Call::Write(command) => self.start_write(id, command),
            Call::Read { query, keeps } => {
                let pending_read = PendingRead {
                    id,
                    query,
                    keeps,
                    read_index: None,
                };
                if let Some(master) = &mut self.master_state {
                    master.pending_reads.push(pending_read);
                }
            }
        }
    }

    /// Handles a forwarded call. Duplicate writes are ignored.
    pub(crate) fn on_call(&mut self, epoch: Epoch, id: RequestId, call: Call) {
        if let Some(master) = self.master_state.as_mut().filter(|master| master.epoch == epoch)
            && (matches!(call, Call::Read { .. }) || master.taken.accept(id))
        {
            master.enqueue(id, call);
        }
    }

    /// Handles a KeepAlive, which opens or extends a session.
    pub(crate) fn on_keep_alive(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        incarnation: Incarnation,
        keep_alive: KeepAlive,
    ) {
        let Some(master) = self.master_state.as_mut().filter(|master| master.epoch == epoch) else {
            return;
        };
        let this = (incarnation, keep_alive.number);
        if master.last_keep_alive.get(&from) >= Some(&this) {
            return;
        }
        master.last_keep_alive.insert(from, this);
        if master.has_begun {
            self.process_keep_alive(from, keep_alive);
        } else {
            master.early.insert(from, keep_alive);
        }
    }

    fn process_keep_alive(&mut self, from: NodeId, keep_alive: KeepAlive) {
        let Some(master) = &mut self.master_state else {
            return;
        };
        let KeepAlive {
            number,
            since,
            session,
            heard,
        } = keep_alive;
        let Some(session) = session else {
            master.session_requests.insert(from, (number, since));
            return;
        };
        match master.sessions.get_mut(&from) {
            Some(state) if state.session == session => state.keep_alive(number, heard, since),
            _ => {
                let epoch = master.epoch;
                self.send(from, Message::Ended { epoch, number });
            }
        }
    }

    /// Responds to the KeepAlives that are due. Only a master that holds the master lease may extend a session lease.
    pub(crate) fn answer_keep_alives(&mut self) {
        if !self.holds_master_lease() {
            return;
        }
        let (now, lease_us) = (self.now, self.options.session_lease_us);
        let hold_us = self.options.keep_alive_us();
        let Some(master) = &mut self.master_state else {
            return;
        };
        let epoch = master.epoch;
        let mut answers = Vec::new();
        for (node, state) in &mut master.sessions {
            if state.responds_at(hold_us).is_some_and(|at| at <= now)
                && let Some((number, since, up_to, events)) = state.extend(now, lease_us)
            {
                let kept = Message::Kept {
                    epoch,
                    number,
                    session: state.session,
                    held_us: now.micros_since(since),
                    up_to,
                    events,
                };
                answers.push((*node, kept));
            }
        }
        for (node, kept) in answers {
            self.send(node, kept);
        }
    }

    /// The master's next timer deadline.
    pub(crate) fn master_deadline(&self) -> Option<Time> {
        let master = self.master_state.as_ref()?;
        let hold_us = self.options.keep_alive_us();
        let may_answer = self.holds_master_lease();
        let answers = master.sessions.values().filter(|_| may_answer);
        let answers = answers.filter_map(|state| state.responds_at(hold_us));
        let ends = master.sessions.values().map(|state| state.lease_ends);
        answers.chain(ends).chain([master.lease.renews_at()]).min()
    }
}
