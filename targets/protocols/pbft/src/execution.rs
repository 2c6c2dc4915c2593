//! Executes committed requests in order, and sends the replies to the clients' nodes.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Effect, NodeId, RequestId, Time, Version};

use crate::message::{Message, Op, Request, Seq, Value};
use crate::requests::Executed;
use crate::{Mutant, Pbft};

/// The number of replies cached for retransmission.
const REPLIES_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub(crate) struct Execution {
    /// The last executed sequence number.
    pub(crate) executed: Seq,
    /// The time of the last execution.
    pub(crate) at: Time,
    /// The requests that were executed.
    pub(crate) done: Executed,
    /// Unordered reads are refused until this sequence number is executed. An earlier incarnation may have executed
    /// this far, and reads must not go back in time.
    pub(crate) floor: Seq,
    /// The log position that makes the restored or transferred checkpoint durable.
    pub(crate) restored_position: u64,
    /// The purposes of the outstanding state machine calls, in order.
    pub(crate) pending: VecDeque<Purpose>,
    /// The reply cache.
    replies: BTreeMap<RequestId, Vec<u8>>,
    /// The keys of the reply cache, oldest first.
    replied: VecDeque<RequestId>,
}

/// The purpose of a state machine call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// An ordered request.
    Ordered,
    /// A read-only request.
    ReadOnly,
    /// A local read.
    Local,
}

impl Execution {
    fn keep_reply(&mut self, id: RequestId, result: Vec<u8>) {
        if self.replies.insert(id, result).is_none() {
            self.replied.push_back(id);
        }
        if self.replied.len() > REPLIES_MAX
            && let Some(oldest) = self.replied.pop_front()
        {
            self.replies.remove(&oldest);
        }
    }
}

impl Pbft {
    /// Executes requests that are committed and locally durable, up to the first gap.
    pub(crate) fn advance(&mut self) {
        while let Some(value) = self.next_to_execute() {
            self.execution.executed = self.execution.executed.next();
            self.execution.at = self.now;
            self.view_change.failed = 0;
            if let Value::Request(request) = value {
                self.execute(request);
            }
            self.take_checkpoint_if_due();
        }
    }

    fn next_to_execute(&self) -> Option<Value> {
        let slot = self.log.get(self.execution.executed.next())?;
        let value = slot.value(slot.committed?)?;
        let is_on_disk = |position| self.out.is_persisted(position);
        let on_disk = is_on_disk(slot.position) && is_on_disk(self.execution.restored_position);
        on_disk.then(|| value.clone())
    }

    fn execute(&mut self, request: Request) {
        let Request { id, op } = request;
        self.waiting.remove(id);
        // The primary may have assigned it two sequence numbers.
        if !self.execution.done.take(id) {
            return;
        }
        let version = Version(self.execution.executed.0);
        self.execution.pending.push_back(Purpose::Ordered);
        self.out.effect(match op {
            Op::Write(command) => Effect::Apply {
                version,
                origin: Some(id),
                command,
            },
            Op::Read(query) => Effect::Read { id, query },
        });
    }

    /// Routes a result of the state machine to the client's node.
    pub(crate) fn on_result(&mut self, id: RequestId, result: Vec<u8>) {
        let Some(purpose) = self.execution.pending.pop_front() else {
            return;
        };
        self.byzantine.note_result(id, &result);
        match purpose {
            Purpose::Local => self.respond(id, result),
            Purpose::ReadOnly => self.reply(id, false, result),
            Purpose::Ordered => {
                self.execution.keep_reply(id, result.clone());
                self.reply(id, true, result);
            }
        }
    }

    fn reply(&mut self, id: RequestId, ordered: bool, result: Vec<u8>) {
        if id.node != self.id {
            let reply = Message::Reply { id, ordered, result };
            self.out.send(id.node, reply);
        } else if self.is_local_request(id) {
            self.on_reply(self.id, id, ordered, result);
        }
    }

    /// Resends the cached reply to a retransmitted request.
    pub(crate) fn resend_reply(&mut self, id: RequestId) {
        if let Some(result) = self.execution.replies.get(&id).cloned() {
            self.reply(id, true, result);
        }
    }

    /// Handles a read-only request.
    pub(crate) fn on_read_only_request(&mut self, from: NodeId, id: RequestId, query: Vec<u8>) {
        if id.node == from && self.may_serve_reads() && !self.execution.done.contains(id) {
            self.byzantine.note_query(id, &query);
            self.query_state(id, query, Purpose::ReadOnly);
        }
    }

    /// Queries the current state.
    pub(crate) fn query_state(&mut self, id: RequestId, query: Vec<u8>, purpose: Purpose) {
        self.execution.pending.push_back(purpose);
        self.out.effect(Effect::Read { id, query });
    }

    /// Whether reads of the current state are monotonic: everything executed before the last restart has been executed
    /// again, and a crash would not lose the state.
    pub(crate) fn may_serve_reads(&self) -> bool {
        let caught_up =
            self.execution.executed >= self.execution.floor || self.is(Mutant::LocalReadAfterRestart);
        caught_up && self.out.is_persisted(self.execution.restored_position)
    }
}
