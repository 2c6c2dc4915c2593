//! The events of a history, for every workload.

use serde_json::Value;
use splitbrain_checker::history::{
    self, CompletionDetails, EventKind, NodeName, Outcome, ProcessId, ReadModeId,
};

use crate::workload::ops::Op;

/// How an operation ended.
#[derive(Clone, Debug, PartialEq)]
pub struct Response {
    /// Its outcome.
    pub outcome: Outcome,
    /// The error code, and for a register operation what the node reported.
    pub answer: CompletionDetails,
    /// For other operations, the value that it completes with, or the error message.
    pub value: Result<Value, String>,
}

/// The invocation or the completion of an operation.
#[derive(Clone, Copy, Debug)]
pub struct Event<'a> {
    /// The process that invoked it.
    pub process: ProcessId,
    /// The operation.
    pub op: &'a Op,
    /// The node that the client uses, as an index into the header's nodes.
    pub node: usize,
    /// The client's read mode, as an index into the header's read modes.
    pub read_mode: usize,
    /// `None` for the invocation.
    pub response: Option<&'a Response>,
}

impl<'a> Event<'a> {
    /// The completion that belongs to this invocation.
    #[must_use]
    pub fn completed(self, response: &'a Response) -> Self {
        Self {
            response: Some(response),
            ..self
        }
    }

    /// Its compact form, if the operation is on a register.
    pub(super) fn compact(&self, time_ns: u64) -> Option<history::Event> {
        let request = self.op.as_register()?;
        let kind = match self.response.map(|response| (response.outcome, response.answer)) {
            None => EventKind::Invoke {
                read_mode: Some(ReadModeId(self.read_mode as u8)),
                node: Some(NodeName(self.node as u16)),
            },
            Some((Outcome::Ok, answer)) => EventKind::Ok(answer),
            Some((Outcome::Fail, answer)) => EventKind::Fail(answer),
            Some((Outcome::Info, answer)) => EventKind::Info(answer),
        };
        Some(history::Event {
            time_ns,
            process: self.process,
            key: request.key,
            action: request.action,
            kind,
        })
    }
}
