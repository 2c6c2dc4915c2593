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
    asked: Option<Asked>,
    /// Calls waiting for a master that knows the session, with their arrival times.
    waiting: VecDeque<(Time, RequestId, Wish)>,
    /// Reads sent to a master. They are retried after a failover, unlike writes, which may have taken effect.
    reads: BTreeMap<RequestId, (Time, Epoch, Wish)>,
}

/// The library's view of its session.
#[derive(Clone, Copy, Debug)]
struct Session {
    id: SessionId,
    /// The epoch of the master that extended it last.
    epoch: Epoch,
    heard: EventNumber,
    /// The local lease timeout, a conservative estimate of the master's.
    relied_on_until: Time,
}

/// An outstanding KeepAlive.
#[derive(Clone, Copy, Debug)]
struct Asked {
    epoch: Epoch,
    number: u64,
    at: Time,
}

/// A client's call, before it is sent to the master.
#[derive(Clone, Debug)]
pub(crate) enum Wish {
    Write(Vec<u8>),
    Read { query: Vec<u8>, is_kept: bool },
}

impl Library {
    /// Ends the session and flushes the cache.
    pub(crate) fn end_session(&mut self) {
        self.session = None;
        self.asked = None;
        self.cache.clear();
    }

    /// The session, if the master of `epoch` has extended it and its lease has not expired.
    fn safe_session(&self, epoch: Epoch, now: Time) -> Option<SessionId> {
        let session = self.session.as_ref()?;
        (session.epoch == epoch && now < session.relied_on_until).then_some(session.id)
    }

    /// Removes and returns the calls that have timed out.
    fn overdue(&mut self, now: Time, patience_us: u64) -> Vec<RequestId> {
        let is_late = |since: Time| now.micros_since(since) >= patience_us;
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
    fn recall_reads(&mut self, epoch: Option<Epoch>) {
        let lost = self
            .reads
            .extract_if(.., |_, (_, asked, _)| Some(*asked) != epoch);
        let lost = lost.map(|(id, (since, _, wish))| (since, id, wish));
        self.waiting.extend(lost);
    }
}

impl Chubby {
    /// Queues a local client's call for the master.
    pub(crate) fn wish(&mut self, id: RequestId, wish: Wish) {
        if self.library.waiting.len() < WAITING_MAX {
            self.library.waiting.push_back((self.now, id, wish));
        } else {
            self.refuse(id, Refusal::Unavailable);
        }
    }

    /// Serves a local client's read from the cache, or queues it on a miss.
    pub(crate) fn read_cached(&mut self, id: RequestId, query: Vec<u8>) {
        let (library, now) = (&self.library, self.now);
        let lasts = |session: &Session| now < session.relied_on_until;
        let may_use_cache =
            library.session.as_ref().is_some_and(lasts) || self.is(Mutant::CacheOutlivesSession);
        if let Some(answer) = library.cache.get(&query).filter(|_| may_use_cache) {
            let answer = Effect::Answer {
                id,
                result: answer.clone(),
                served_by: self.id,
                term: self.cell.status().term,
            };
            self.out.effects.push(answer);
        } else {
            self.wish(id, Wish::Read { query, is_kept: true });
        }
    }

    /// Runs the library's pending work: maintains the session and forwards calls.
    pub(crate) fn serve_clients(&mut self) {
        let (now, grace_us) = (self.now, self.options.grace_period_us);
        for id in self.library.overdue(now, grace_us) {
            self.refuse(id, Refusal::Unavailable);
        }
        self.notice_jeopardy();
        let master = self.master();
        self.library.recall_reads(master.map(|(_, epoch)| epoch));
        if let Some(office) = &mut self.office {
            for (_, id, wish) in self.library.waiting.drain(..) {
                office.take_in(id, wish.call(None));
            }
        } else if let Some((master, epoch)) = master {
            self.keep_session_alive(master, epoch);
            self.pass_calls_on(master, epoch);
        }
    }

    /// Flushes the cache when the lease expires, and ends the session when the grace period does.
    fn notice_jeopardy(&mut self) {
        let Some(session) = self.library.session else {
            return;
        };
        if self.now >= session.relied_on_until && !self.is(Mutant::CacheOutlivesSession) {
            self.library.cache.clear();
        }
        if self.now >= session.relied_on_until.plus_micros(self.options.grace_period_us) {
            self.library.session = None;
        }
    }

    /// Keeps one KeepAlive outstanding at the master, which delays its response.
    fn keep_session_alive(&mut self, master: NodeId, epoch: Epoch) {
        let (now, patience_us) = (self.now, self.options.keep_alive_patience_us());
        let library = &mut self.library;
        let is_waiting = |asked: Asked| asked.epoch == epoch && now.micros_since(asked.at) < patience_us;
        if library.asked.is_some_and(is_waiting) {
            return;
        }
        library.keep_alives += 1;
        let number = library.keep_alives;
        library.asked = Some(Asked {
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
        self.tell(master, keep_alive);
    }

    fn pass_calls_on(&mut self, master: NodeId, epoch: Epoch) {
        let Some(session) = self.library.safe_session(epoch, self.now) else {
            return;
        };
        for (since, id, wish) in std::mem::take(&mut self.library.waiting) {
            let call = wish.clone().call(Some(session));
            if let Wish::Read { .. } = wish {
                self.library.reads.insert(id, (since, epoch, wish));
            }
            self.tell(master, Message::Call { epoch, id, call });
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
            .relied_on(self.options.session_lease_us.saturating_add(held_us));
        let heeds_fail_over = !self.is(Mutant::FailOverIgnored);
        let library = &mut self.library;
        let is_asked = |asked: &mut Asked| (asked.epoch, asked.number) == (epoch, number);
        let Some(asked) = library.asked.take_if(is_asked) else {
            return;
        };
        if library.session.is_some_and(|session| session.id != id) {
            library.cache.clear();
        }
        for event in events {
            match event {
                Event::FailOver if heeds_fail_over => library.cache.clear(),
                Event::FailOver => {}
                Event::Invalid(file) => library.cache.drop_file(&file),
            }
        }
        library.session = Some(Session {
            id,
            epoch,
            heard,
            relied_on_until: asked.at.plus_micros(lease_us),
        });
    }

    /// Handles session expiry. The next KeepAlive requests a new session.
    pub(crate) fn on_ended(&mut self, epoch: Epoch, number: u64) {
        let asked = self.library.asked.as_ref();
        if asked.is_some_and(|asked| (asked.epoch, asked.number) == (epoch, number)) {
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
        let Some((_, _, Wish::Read { query, .. })) = self.library.reads.remove(&id) else {
            return;
        };
        if let (Some(grant), Some(session)) = (grant, self.library.session)
            && (grant.session, epoch) == (session.id, session.epoch)
            && (session.heard <= grant.after || self.is(Mutant::OvertakenAnswerCached))
            && let Some(files) = file::read(&query)
        {
            self.library.cache.keep(files, query, result.clone());
        }
        self.out.effects.push(Effect::Answer {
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
            let is_safe = self.now < session.relied_on_until;
            let grace_us = if is_safe { 0 } else { grace_us };
            session.relied_on_until.plus_micros(grace_us)
        });
        let is_client = self.office.is_none() && self.master().is_some();
        let patience_us = self.options.keep_alive_patience_us();
        let asked = library.asked.filter(|_| is_client);
        let asks_again = asked.map(|asked| asked.at.plus_micros(patience_us));
        let waiting = library.waiting.iter().map(|(since, ..)| *since);
        let calls = waiting.chain(library.reads.values().map(|(since, ..)| *since));
        let gives_up = calls.min().map(|since| since.plus_micros(grace_us));
        session.into_iter().chain(asks_again).chain(gives_up).min()
    }
}

impl Wish {
    /// Converts this to a call in `session`.
    fn call(self, session: Option<SessionId>) -> Call {
        match self {
            Self::Write(command) => Call::Write(command),
            Self::Read { query, is_kept } => Call::Read {
                query,
                keeps: session.filter(|_| is_kept),
            },
        }
    }
}
