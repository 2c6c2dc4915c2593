//! Which requests there are, and which were executed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Incarnation, NodeId, RequestId, Time};

use crate::digest::Digest;
use crate::message::{Request, Value};

/// How many requests of one node are remembered that wait for their turn; further ones are dropped, and come again.
const WAITING_MAX: usize = 1_024;
/// How many executed requests of one node are told apart.
const REMEMBERED_MAX: usize = 2_048;

/// The requests that were executed: a part of the state, and so the same at every node that has come as far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Executed(BTreeMap<NodeId, Latest>);

/// Those of one node's latest life.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Latest {
    incarnation: Incarnation,
    /// Up to this number nothing is executed any more: who knows whether it was.
    forgotten: u64,
    seqs: BTreeSet<u64>,
}

impl Executed {
    /// Whether the request was executed, or comes too late to be.
    pub(crate) fn contains(&self, id: RequestId) -> bool {
        let Some(latest) = self.0.get(&id.node) else {
            return false;
        };
        latest.incarnation > id.incarnation
            || latest.incarnation == id.incarnation
                && (id.seq <= latest.forgotten || latest.seqs.contains(&id.seq))
    }

    /// Takes the request, unless it was taken before or comes too late.
    pub(crate) fn take(&mut self, id: RequestId) -> bool {
        if self.contains(id) {
            return false;
        }
        let fresh = || Latest {
            incarnation: id.incarnation,
            forgotten: 0,
            seqs: BTreeSet::new(),
        };
        let latest = self.0.entry(id.node).or_insert_with(fresh);
        if latest.incarnation < id.incarnation {
            *latest = fresh();
        }
        latest.seqs.insert(id.seq);
        if latest.seqs.len() > REMEMBERED_MAX {
            latest.forgotten = latest.seqs.pop_first().unwrap_or_default();
        }
        true
    }
}

/// A request that its client's node has sent to this one, and that was not executed yet.
#[derive(Clone, Debug)]
pub(crate) struct Known {
    pub(crate) request: Request,
    digest: Digest,
    /// Since when it waits.
    pub(crate) since: Time,
    /// When it was last sent.
    heard_at: Time,
}

/// The requests that wait to be executed.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    known: BTreeMap<RequestId, Known>,
    by_node: BTreeMap<NodeId, usize>,
    /// Those that this node has yet to give a number to, as the primary.
    pub(crate) unnumbered: VecDeque<RequestId>,
}

impl Waiting {
    /// Takes note of a request that came from its own node. Returns whether it is a new one.
    pub(crate) fn note(&mut self, request: Request, now: Time) -> bool {
        let id = request.id;
        if let Some(known) = self.known.get_mut(&id) {
            known.heard_at = now;
            return false;
        }
        let count = self.by_node.entry(id.node).or_default();
        if *count >= WAITING_MAX {
            return false;
        }
        *count += 1;
        let digest = Digest::of(&Value::Request(request.clone()));
        let known = Known {
            request,
            digest,
            since: now,
            heard_at: now,
        };
        self.known.insert(id, known);
        true
    }

    /// Whether the client's node has itself said that this is asked for.
    pub(crate) fn is_asked_for(&self, id: RequestId, digest: Digest) -> bool {
        self.known.get(&id).is_some_and(|known| known.digest == digest)
    }

    pub(crate) fn get(&self, id: RequestId) -> Option<&Request> {
        self.known.get(&id).map(|known| &known.request)
    }

    /// The request was executed, or nobody asks for it any more.
    pub(crate) fn remove(&mut self, id: RequestId) {
        if self.known.remove(&id).is_some()
            && let Some(count) = self.by_node.get_mut(&id.node)
        {
            *count -= 1;
        }
    }

    /// Drops what its node has not repeated for so long: its client is gone.
    pub(crate) fn drop_unheard(&mut self, now: Time, after_us: u64) {
        let known = self.known.iter();
        let gone = known.filter(|(_, known)| now.micros_since(known.heard_at) > after_us);
        for id in gone.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.remove(id);
        }
    }

    /// Since when the oldest request waits.
    pub(crate) fn oldest(&self) -> Option<Time> {
        self.known.values().map(|known| known.since).min()
    }

    /// All that wait.
    pub(crate) fn ids(&self) -> impl Iterator<Item = RequestId> + '_ {
        self.known.keys().copied()
    }

    /// Drops what was executed by the time that a state was taken.
    pub(crate) fn drop_executed(&mut self, executed: &Executed) {
        let done: Vec<_> = self.ids().filter(|id| executed.contains(*id)).collect();
        done.into_iter().for_each(|id| self.remove(id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::Op;

    fn id(incarnation: u64, seq: u64) -> RequestId {
        RequestId {
            node: NodeId(2),
            incarnation: Incarnation(incarnation),
            seq,
        }
    }

    #[test]
    fn a_request_is_executed_once_and_never_after_its_life() {
        let mut executed = Executed::default();
        assert!(executed.take(id(1, 7)) && executed.take(id(1, 5)));
        assert!(!executed.take(id(1, 7)) && !executed.take(id(1, 5)));
        assert!(executed.take(id(2, 5)), "of another life");
        assert!(!executed.take(id(1, 9)), "its client is gone");
    }

    #[test]
    fn what_is_too_old_to_be_remembered_is_not_executed() {
        let mut executed = Executed::default();
        let many = 2 + REMEMBERED_MAX as u64;
        assert!((2..=many).all(|seq| executed.take(id(1, seq))));
        assert!(!executed.take(id(1, 1)) && executed.take(id(1, many + 1)));
    }

    #[test]
    fn a_request_waits_as_long_as_somebody_asks_for_it() {
        let mut waiting = Waiting::default();
        let request = |seq| Request {
            id: id(1, seq),
            op: Op::Write(vec![1]),
        };
        assert!(waiting.note(request(1), Time(0)) && waiting.note(request(2), Time(10)));
        assert!(!waiting.note(request(1), Time(100)), "a repetition");
        waiting.drop_unheard(Time(110), 50);
        assert!(waiting.get(id(1, 1)).is_some() && waiting.get(id(1, 2)).is_none());
        assert_eq!(waiting.oldest(), Some(Time(0)));
    }
}
