//! Whoever waits for an answer of the core or its host.

use splitbrain_consensus::NodeId;
use splitbrain_service::wire::{ReplyBody, Served};
use tokio::sync::oneshot;

use crate::clients::{Outbox, ReplyTo};

/// What is told to a task that asked.
#[derive(Debug)]
pub(crate) struct CoreReply {
    /// Who served it, and where that node stood.
    pub(crate) served: Served,
    /// The answer.
    pub(crate) payload: Payload,
}

/// An answer.
#[derive(Debug)]
pub(crate) enum Payload {
    /// Of the state machine, in its own encoding.
    Result(Vec<u8>),
    /// Of the host, or why there is no result.
    Host(ReplyBody),
}

/// Whoever waits for the answer to a request.
#[derive(Debug)]
pub(crate) enum Requester {
    /// A client that speaks lines.
    Line(ReplyTo),
    /// A task that speaks with a client in another way. Where it has gone, so has the client.
    Task(oneshot::Sender<CoreReply>),
    /// Nobody: the node itself wants it done.
    Internal,
}

impl Requester {
    /// Tells what the state machine answered.
    pub(crate) fn result(self, me: NodeId, served: Served, result: &[u8]) {
        match self {
            Self::Line(reply_to) => reply_to.reply(me, served, reply_to.body(result)),
            Self::Task(task) => send_reply(task, served, Payload::Result(result.to_owned())),
            Self::Internal => {}
        }
    }

    /// Tells what the host answers, or that there will be no result.
    pub(crate) fn reply(self, me: NodeId, served: Served, body: ReplyBody) {
        match self {
            Self::Line(reply_to) => reply_to.reply(me, served, body),
            Self::Task(task) => send_reply(task, served, Payload::Host(body)),
            Self::Internal => {}
        }
    }

    /// Whether the answer goes to this connection.
    pub(crate) fn is_at(&self, outbox: &Outbox) -> bool {
        matches!(self, Self::Line(reply_to) if reply_to.outbox.is(outbox))
    }
}

fn send_reply(task: oneshot::Sender<CoreReply>, served: Served, payload: Payload) {
    // A task that waits no more has lost its client.
    let _ = task.send(CoreReply { served, payload });
}
