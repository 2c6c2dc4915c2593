//! Executing what is committed, in its order, and telling the nodes of the clients what came of it.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Effect, NodeId, RequestId, Time, Version};

use crate::message::{Message, Op, Request, Seq, Value};
use crate::requests::Executed;
use crate::{Mutant, Pbft};

/// How many replies are kept, for nodes that did not get them.
const REPLIES_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub(crate) struct Execution {
    /// Everything up to here is executed.
    pub(crate) executed: Seq,
    /// When something last was.
    pub(crate) at: Time,
    /// The requests that were executed.
    pub(crate) done: Executed,
    /// Nobody reads here until this number is executed: the node may have been as far in an earlier life, and must not be seen
    /// to go back.
    pub(crate) floor: Seq,
    /// The position of the records that hold the state which this life began with, or was brought.
    pub(crate) restored_position: u64,
    /// What the state machine is asked for, in order, until its answers come.
    pub(crate) pending: VecDeque<Purpose>,
    /// The latest replies.
    replies: BTreeMap<RequestId, Vec<u8>>,
    /// Their requests, the oldest first.
    replied: VecDeque<RequestId>,
}

/// What an answer of the state machine is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A request was executed at its number.
    Ordered,
    /// A node asks for a read that takes no number.
    Asked,
    /// A client of this node reads its state.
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
    /// Executes what is committed and on this node's disk, up to the first gap.
    pub(crate) fn advance(&mut self) {
        while let Some(value) = self.next_to_execute() {
            self.execution.executed = self.execution.executed.next();
            self.execution.at = self.now;
            self.changing.failed = 0;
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
        // The primary may have given it two numbers.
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

    /// The state machine has answered a request, whoever's it is: that is told to the node of its client.
    pub(crate) fn on_result(&mut self, id: RequestId, result: Vec<u8>) {
        let Some(purpose) = self.execution.pending.pop_front() else {
            return;
        };
        self.lies.note_result(id, &result);
        match purpose {
            Purpose::Local => self.answer(id, result),
            Purpose::Asked => self.reply(id, false, result),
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
        } else if self.is_mine(id) {
            self.on_reply(self.id, id, ordered, result);
        }
    }

    /// The node of a client asks again for something that was executed.
    pub(crate) fn repeat_reply(&mut self, id: RequestId) {
        if let Some(result) = self.execution.replies.get(&id).cloned() {
            self.reply(id, true, result);
        }
    }

    /// Another node asks for a read that takes no number.
    pub(crate) fn on_ask(&mut self, from: NodeId, id: RequestId, query: Vec<u8>) {
        if id.node == from && self.may_show_state() && !self.execution.done.contains(id) {
            self.lies.note_query(id, &query);
            self.look_up(id, query, Purpose::Asked);
        }
    }

    /// Reads the state as it is.
    pub(crate) fn look_up(&mut self, id: RequestId, query: Vec<u8>, purpose: Purpose) {
        self.execution.pending.push_back(purpose);
        self.out.effect(Effect::Read { id, query });
    }

    /// Whether whoever reads here has never seen, and will never see, this node go back: all that it had executed before its last
    /// start is executed again, and a crash now would lose nothing of what it shows.
    pub(crate) fn may_show_state(&self) -> bool {
        let caught_up =
            self.execution.executed >= self.execution.floor || self.is(Mutant::LocalReadAfterRestart);
        caught_up && self.out.is_persisted(self.execution.restored_position)
    }
}
