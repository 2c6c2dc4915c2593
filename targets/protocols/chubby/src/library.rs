//! The client library (§2.7 to §2.9). All clients of a node share one session and one cache.
//!
//! If the session lease expires before the master extends it, the session is in *jeopardy*: the cache is flushed and
//! disabled, and calls block. They resume if a master responds within the *grace period*.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Effect, NodeId, Protocol, Refusal, RequestId, Time};

use crate::cache::Cache;
use crate::message::{Call, Epoch, Event, EventNumber, Grant, Message, SessionId};
use crate::{Chubby, Mutant, file};

/// The maximum number of calls waiting for the master. Further ones are refused.
const WAITING_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub(crate) struct Library {
    session: Option<Session>,
    cache: Cache,
    /// The number of KeepAlives sent by this incarnation.
    keep_alives: u64,
    pending: Option<PendingKeepAlive>,
    /// Calls waiting for a master that knows the session, with their arrival times.
    waiting: VecDeque<(Time, RequestId, ClientCall)>,
    /// Reads sent to a master. They are retried after a failover, unlike writes, which may have taken effect.
    reads: BTreeMap<RequestId, (Time, Epoch, ClientCall)>,
}

/// The library's view of its session.
#[derive(Clone, Copy, Debug)]
struct Session {
    id: SessionId,
    /// The epoch of the master that extended it last.
    epoch: Epoch,
    heard: EventNumber,
    /// The local lease timeout, a conservative estimate of the master's.
    lease_expiry: Time,
}

/// An outstanding KeepAlive.
#[derive(Clone, Copy, Debug)]
struct PendingKeepAlive {
    epoch: Epoch,
    number: u64,
    at: Time,
}

/// A client's call, before it is sent to the master.
#[derive(Clone, Debug)]
pub(crate) enum ClientCall {
    Write(Vec<u8>),
    Read { query: Vec<u8>, is_cacheable: bool },
}

impl Library {
    /// Ends the session and flushes the cache.
    pub(crate) fn end_session(&mut self) {
        self.session = None;
        self.pending = None;
        self.cache.clear();
    }

    /// The session, if the master of `epoch` has extended it and its lease has not expired.
    fn safe_session(&self, epoch: Epoch, now: Time) -> Option<SessionId> {
        let session = self.session.as_ref()?;
        (session.epoch == epoch && now < session.lease_expiry).then_some(session.id)
    }

    /// Removes and returns the calls that have timed out.
    fn overdue(&mut self, now: Time, timeout_us: u64) -> Vec<RequestId> {
        let is_late = |since: Time| now.micros_since(since) >= timeout_us;
        let reads = self.reads.extract_if(.., |_, (since, ..)| is_late(*since));
        let mut late: Vec<_> = reads.map(|(id, _)| id).collect();
        self.waiting.retain(|(since, id, _)| {
            if is_late(*since) {
                late.push(*id);
            }
            !is_late(*since)
        });
        late
    }

    /// Requeues the reads that were sent to an earlier master.
    fn requeue_reads(&mut self, epoch: Option<Epoch>) {
        let lost = self
            .reads
            .extract_if(.., |_, (_, sent_in, _)| Some(*sent_in) != epoch);
        let lost = lost.map(|(id, (since, _, client_call))| (since, id, client_call));
        self.waiting.extend(lost);
    }
}

impl Chubby {
    /// Queues a local client's call for the master.
    pub(crate) fn queue_call(&mut self, id: RequestId, client_call: ClientCall) {
        if self.library.waiting.len() < WAITING_MAX {
            self.library.waiting.push_back((self.now, id, client_call));
        } else {
            self.refuse(id, Refusal::Unavailable);
        }
    }

    /// Serves a local client's read from the cache, or queues it on a miss.
    pub(crate) fn read_cached(&mut self, id: RequestId, query: Vec<u8>) {
        let (library, now) = (&self.library, self.now);
        let lasts = |session: &Session| now < session.lease_expiry;
        let may_use_cache =
            library.session.as_ref().is_some_and(lasts) || self.is(Mutant::CacheOutlivesSession);
        if let Some(answer) = library.cache.get(&query).filter(|_| may_use_cache) {
            let answer = Effect::Respond {
                id,
                result: answer.clone(),
                served_by: self.id,
                term: self.cell.status().term,
            };
            self.out.effects.push(answer);
        } else {
            self.queue_call(
                id,
                ClientCall::Read {
                    query,
                    is_cacheable: true,
                },
            );
        }
    }

    /// Runs the library's pending work: maintains the session and forwards calls.
    pub(crate) fn serve_clients(&mut self) {
        let (now, grace_us) = (self.now, self.options.grace_period_us);
        for id in self.library.overdue(now, grace_us) {
            self.refuse(id, Refusal::Unavailable);
        }
        self.check_jeopardy();
        let master = self.master();
        self.library.requeue_reads(master.map(|(_, epoch)| epoch));
        if let Some(master_state) = &mut self.master_state {
            for (_, id, client_call) in self.library.waiting.drain(..) {
                master_state.enqueue(id, client_call.call(None));
            }
        } else if let Some((master, epoch)) = master {
            self.keep_session_alive(master, epoch);
            self.forward_calls(master, epoch);
        }
    }

    /// Flushes the cache when the lease expires, and ends the session when the grace period does.
    fn check_jeopardy(&mut self) {
        let Some(session) = self.library.session else {
            return;
        };
        if self.now >= session.lease_expiry && !self.is(Mutant::CacheOutlivesSession) {
            self.library.cache.clear();
        }
        if self.now >= session.lease_expiry.plus_micros(self.options.grace_period_us) {
            self.library.session = None;
        }
    }

    /// Keeps one KeepAlive outstanding at the master, which delays its response.
    fn keep_session_alive(&mut self, master: NodeId, epoch: Epoch) {
        let (now, timeout_us) = (self.now, self.options.keep_alive_timeout_us());
        let library = &mut self.library;
        let is_waiting =
            |pending: PendingKeepAlive| pending.epoch == epoch && now.micros_since(pending.at) < timeout_us;
        if library.pending.is_some_and(is_waiting) {
            return;
        }
        library.keep_alives += 1;
        let number = library.keep_alives;
        library.pending = Some(PendingKeepAlive {
            epoch,
            number,
            at: now,
        });
        // Event numbers restart in each epoch.
        let heard = library.session.filter(|session| session.epoch == epoch);
        let keep_alive = Message::KeepAlive {
            epoch,
            incarnation: self.incarnation,
            number,
            session: library.session.map(|session| session.id),
            heard: heard.map_or(EventNumber(0), |session| session.heard),
        };
        self.send(master, keep_alive);
    }

    fn forward_calls(&mut self, master: NodeId, epoch: Epoch) {
        let Some(session) = self.library.safe_session(epoch, self.now) else {
            return;
        };
        for (since, id, client_call) in std::mem::take(&mut self.library.waiting) {
            let call = client_call.clone().call(Some(session));
            if let ClientCall::Read { .. } = client_call {
                self.library.reads.insert(id, (since, epoch, client_call));
            }
            self.send(master, Message::Call { epoch, id, call });
        }
    }

    /// Handles a KeepAlive response. The new lease began when the master responded, which was no earlier than the time
    /// of the request plus `held_us`.
    pub(crate) fn on_kept(
        &mut self,
        epoch: Epoch,
        number: u64,
        id: SessionId,
        held_us: u64,
        (heard, events): (EventNumber, Vec<Event>),
    ) {
        let lease_us = self
            .options
            .local_lease_us(self.options.session_lease_us.saturating_add(held_us));
        let flushes_on_fail_over = !self.is(Mutant::FailOverIgnored);
        let library = &mut self.library;
        let is_pending = |pending: &mut PendingKeepAlive| (pending.epoch, pending.number) == (epoch, number);
        let Some(pending) = library.pending.take_if(is_pending) else {
            return;
        };
        if library.session.is_some_and(|session| session.id != id) {
            library.cache.clear();
        }
        for event in events {
            match event {
                Event::FailOver if flushes_on_fail_over => library.cache.clear(),
                Event::FailOver => {}
                Event::Invalid(file) => library.cache.invalidate(&file),
            }
        }
        library.session = Some(Session {
            id,
            epoch,
            heard,
            lease_expiry: pending.at.plus_micros(lease_us),
        });
    }

    /// Handles session expiry. The next KeepAlive requests a new session.
    pub(crate) fn on_ended(&mut self, epoch: Epoch, number: u64) {
        let pending = self.library.pending.as_ref();
        if pending.is_some_and(|pending| (pending.epoch, pending.number) == (epoch, number)) {
            self.library.end_session();
        }
    }

    /// Handles the master's response to a read, and caches it if permitted.
    pub(crate) fn on_answer(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        id: RequestId,
        result: Vec<u8>,
        grant: Option<Grant>,
    ) {
        let Some((_, _, ClientCall::Read { query, .. })) = self.library.reads.remove(&id) else {
            return;
        };
        if let (Some(grant), Some(session)) = (grant, self.library.session)
            && (grant.session, epoch) == (session.id, session.epoch)
            && (session.heard <= grant.after || self.is(Mutant::OvertakenAnswerCached))
            && let Some(files) = file::read(&query)
        {
            self.library.cache.keep(files, query, result.clone());
        }
        self.out.effects.push(Effect::Respond {
            id,
            result,
            served_by: from,
            term: epoch.0,
        });
    }

    /// The library's next timer deadline.
    pub(crate) fn library_deadline(&self) -> Option<Time> {
        let library = &self.library;
        let grace_us = self.options.grace_period_us;
        let session = library.session.map(|session| {
            let is_safe = self.now < session.lease_expiry;
            let grace_us = if is_safe { 0 } else { grace_us };
            session.lease_expiry.plus_micros(grace_us)
        });
        let is_client = self.master_state.is_none() && self.master().is_some();
        let timeout_us = self.options.keep_alive_timeout_us();
        let pending = library.pending.filter(|_| is_client);
        let retries_at = pending.map(|pending| pending.at.plus_micros(timeout_us));
        let waiting = library.waiting.iter().map(|(since, ..)| *since);
        let calls = waiting.chain(library.reads.values().map(|(since, ..)| *since));
        let times_out_at = calls.min().map(|since| since.plus_micros(grace_us));
        session.into_iter().chain(retries_at).chain(times_out_at).min()
    }
}

impl ClientCall {
    /// Converts this to a call in `session`.
    fn call(self, session: Option<SessionId>) -> Call {
        match self {
            Self::Write(command) => Call::Write(command),
            Self::Read { query, is_cacheable } => Call::Read {
                query,
                keeps: session.filter(|_| is_cacheable),
            },
        }
    }
}
