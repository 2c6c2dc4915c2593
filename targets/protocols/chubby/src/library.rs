//! The library of this node's clients (§2.7 to §2.9): one session with the master, and one cache for all of them.
//!
//! When the session's lease runs out before the master has extended it, the session is in *jeopardy*: the cache is emptied and not used, and
//! calls wait. If a master answers within the *grace period* they go on as if nothing had happened.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Effect, NodeId, Protocol, Refusal, RequestId, Time};

use crate::cache::Cache;
use crate::message::{Call, Epoch, Event, EventNumber, Grant, Message, SessionId};
use crate::{Chubby, Mutant, file};

/// How many calls may wait for the master; further ones are refused.
const WAITING_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub(crate) struct Library {
    session: Option<Session>,
    cache: Cache,
    /// How many KeepAlives this life has sent, and the last one while it is not answered.
    keep_alives: u64,
    asked: Option<Asked>,
    /// Calls that wait until there is a master who knows the session, with the moment of their arrival.
    waiting: VecDeque<(Time, RequestId, Wish)>,
    /// Reads that a master was asked for. The next one is asked again; a write may have been carried out.
    reads: BTreeMap<RequestId, (Time, Epoch, Wish)>,
}

/// The session as the library knows it.
#[derive(Clone, Copy, Debug)]
struct Session {
    id: SessionId,
    /// The epoch of the master that extended it last.
    epoch: Epoch,
    heard: EventNumber,
    /// Until then the library relies on the lease.
    relied_on_until: Time,
}

/// A KeepAlive on its way.
#[derive(Clone, Copy, Debug)]
struct Asked {
    epoch: Epoch,
    number: u64,
    at: Time,
}

/// What a client asks for.
#[derive(Clone, Debug)]
pub(crate) enum Wish {
    Write(Vec<u8>),
    Read { query: Vec<u8>, is_kept: bool },
}

impl Library {
    /// There is no session any more, and nothing of the cache can be relied on.
    pub(crate) fn end_session(&mut self) {
        self.session = None;
        self.asked = None;
        self.cache.clear();
    }

    /// The session, if a master of this epoch has extended it and the lease lasts.
    fn safe_session(&self, epoch: Epoch, now: Time) -> Option<SessionId> {
        let session = self.session.as_ref()?;
        (session.epoch == epoch && now < session.relied_on_until).then_some(session.id)
    }

    /// Takes out the calls that have waited for too long.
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

    /// Reads that were asked of an earlier master wait again.
    fn recall_reads(&mut self, epoch: Option<Epoch>) {
        let lost = self
            .reads
            .extract_if(.., |_, (_, asked, _)| Some(*asked) != epoch);
        let lost = lost.map(|(id, (since, _, wish))| (since, id, wish));
        self.waiting.extend(lost);
    }
}

impl Chubby {
    /// A client of this node asks for something that only the master can do.
    pub(crate) fn wish(&mut self, id: RequestId, wish: Wish) {
        if self.library.waiting.len() < WAITING_MAX {
            self.library.waiting.push_back((self.now, id, wish));
        } else {
            self.refuse(id, Refusal::Unavailable);
        }
    }

    /// A client of this node reads what may be in the cache.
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

    /// What the library has to do: it sees to its session, and passes calls on.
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

    /// Empties the cache when the lease is over, and ends the session when the grace period is.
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

    /// Always has a KeepAlive with the master, which holds it for a while.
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
        // Events are counted anew in each epoch.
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

    /// The master has extended the session. The lease began when it answered: that was not before this node had asked, and the master
    /// had held the question.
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

    /// The session is over. The next KeepAlive asks for another.
    pub(crate) fn on_ended(&mut self, epoch: Epoch, number: u64) {
        let asked = self.library.asked.as_ref();
        if asked.is_some_and(|asked| (asked.epoch, asked.number) == (epoch, number)) {
            self.library.end_session();
        }
    }

    /// The master has answered a read.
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

    /// When the library has something to do, if nothing else happens.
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
    /// As it is told to the master, in this session.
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
