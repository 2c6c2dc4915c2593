//! The messages of a Maelstrom program: their counts in `results.json`, and the diagram in the report.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::page::json_for_script;
use crate::report::{RunData, TimeRange};

/// The numbers of messages of one class.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MessageCounts {
    /// How many were sent.
    pub sent: u64,
    /// How many were delivered.
    pub received: u64,
    /// How many were sent for each operation.
    pub per_op: f64,
}

/// The numbers of messages in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MessageStats {
    /// All messages.
    pub all: MessageCounts,
    /// Those from or to a client.
    pub clients: MessageCounts,
    /// Those among nodes and services.
    pub servers: MessageCounts,
    /// How many were dropped by a partition, or had no receiver.
    pub dropped: u64,
    /// The mean time from sending to delivery among nodes and services, in milliseconds.
    pub latency_ms_mean: Option<f64>,
}

impl fmt::Display for MessageStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            all,
            clients,
            servers,
            dropped,
            ..
        } = self;
        write!(
            f,
            "messages per op: {:.2} (clients {:.2}, servers {:.2}); {} sent, {dropped} dropped",
            all.per_op, clients.per_op, servers.per_op, all.sent
        )?;
        self.latency_ms_mean.map_or(Ok(()), |ms| {
            write!(f, "; mean latency between servers {ms:.1} ms")
        })
    }
}

/// The content of `messages.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Diagram {
    /// The messages nearest to the counterexample, or else the first ones, in the order in which they were sent.
    pub messages: Vec<Message>,
}

/// One message. If it was neither received nor dropped, it was lost in a crash or on its way at the end of the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// The `type` of its body.
    pub kind: String,
    /// Its body, which may be cut short.
    pub body: String,
    /// When it was sent, on the history's clock.
    pub sent_ns: u64,
    /// When it was delivered.
    pub received_ns: Option<u64>,
    /// Why it was dropped.
    pub dropped: Option<String>,
}

/// What the script of the diagram reads.
#[derive(Serialize)]
struct Data<'a> {
    origin_ns: u64,
    nodes: &'a [String],
    messages: &'a [Message],
    /// The operations of the counterexample: when each began, and its text.
    marks: Vec<(u64, String)>,
}

/// The data of the diagram as JSON, if the run has any messages.
pub(crate) fn json(report: &RunData<'_>, span: TimeRange) -> Option<String> {
    let messages = &report
        .diagram
        .filter(|diagram| !diagram.messages.is_empty())?
        .messages;
    let ops = report.results.counterexample.iter().flat_map(|found| &found.ops);
    let mark = |op: &crate::results::CounterexampleOp| {
        (
            op.start_ns,
            format!("process {}: {}", op.shown_process(), op.shown()),
        )
    };
    Some(json_for_script(&Data {
        origin_ns: span.start_ns,
        nodes: &report.results.nodes,
        messages,
        marks: ops.map(mark).collect(),
    }))
}
