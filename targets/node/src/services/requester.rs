//! The recipient of a reply from the core or its host.

use splitbrain_consensus::NodeId;
use splitbrain_service::wire::{ReplyBody, Served};
use tokio::sync::oneshot;

use crate::clients::{Outbox, ReplyTo};

/// The reply to a task's request.
#[derive(Debug)]
pub(crate) struct CoreReply {
    /// The node that served it, and that node's status.
    pub(crate) served: Served,
    /// The content of the reply.
    pub(crate) payload: Payload,
}

/// The content of a reply.
#[derive(Debug)]
pub(crate) enum Payload {
    /// The state machine's result, in its own encoding.
    Result(Vec<u8>),
    /// The host's reply, or the reason why there is no result.
    Host(ReplyBody),
}

/// The party that waits for the reply to a request.
#[derive(Debug)]
pub(crate) enum Requester {
    /// A client of the JSON lines protocol.
    Line(ReplyTo),
    /// A task that serves a client over another protocol. If the task has ended, the client has disconnected.
    Task(oneshot::Sender<CoreReply>),
    /// The node itself, which needs no reply.
    Internal,
}

impl Requester {
    /// Sends the state machine's result.
    pub(crate) fn result(self, me: NodeId, served: Served, result: &[u8]) {
        match self {
            Self::Line(reply_to) => reply_to.reply(me, served, reply_to.body(result)),
            Self::Task(task) => send_reply(task, served, Payload::Result(result.to_owned())),
            Self::Internal => {}
        }
    }

    /// Sends the host's reply, or an error if there will be no result.
    pub(crate) fn reply(self, me: NodeId, served: Served, body: ReplyBody) {
        match self {
            Self::Line(reply_to) => reply_to.reply(me, served, body),
            Self::Task(task) => send_reply(task, served, Payload::Host(body)),
            Self::Internal => {}
        }
    }

    /// Whether the reply goes to this connection.
    pub(crate) fn is_at(&self, outbox: &Outbox) -> bool {
        matches!(self, Self::Line(reply_to) if reply_to.outbox.is(outbox))
    }
}

fn send_reply(task: oneshot::Sender<CoreReply>, served: Served, payload: Payload) {
    // The task stops waiting if its client disconnects.
    let _ = task.send(CoreReply { served, payload });
}
