//! The clients of a simulated cluster, which the caller supplies.

use crate::{NodeId, Refusal, Version};

/// A client request.
#[derive(Clone, Debug)]
pub enum ClientRequest<M> {
    /// A command for the state machine.
    Write(Vec<u8>),
    /// A query for the state machine.
    Read {
        /// The read mode.
        mode: M,
        /// The query, as encoded by the state machine.
        query: Vec<u8>,
    },
}

/// The outcome of a request, as seen by its client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientOutcome {
    /// The state machine's result.
    Result {
        /// The encoded result.
        result: Vec<u8>,
        /// The node that served it.
        served_by: NodeId,
        /// The term or epoch that node was in.
        term: u64,
    },
    /// No result: the node rejected the request, crashed, or did not respond in time.
    Refused(Refusal),
}

/// When a thread sends its next request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// After a random think time.
    AfterThinkTime,
    /// At this time in virtual microseconds, or immediately if it has passed.
    At(u64),
    /// Never.
    Never,
}

/// The number of responses that every client must receive after all faults have healed.
pub const RESPONSES_AFTER_HEALING: u32 = 3;

/// Closed-loop clients.
pub trait Clients<M> {
    /// The number of client threads.
    fn threads(&self) -> usize;
    /// The zero-based index of the node for a thread's next request. By default, thread `i` always uses node
    /// `i mod n`.
    fn node(&self, thread: usize, nodes: usize) -> usize {
        thread % nodes
    }
    /// The latest version that the thread's session has seen, if nodes that are behind it must reject the
    /// request.
    fn last_seen(&self, thread: usize) -> Option<Version> {
        let _ = thread;
        None
    }
    /// When a thread sends its next request.
    fn next(&self, thread: usize) -> Next {
        let _ = thread;
        Next::AfterThinkTime
    }
    /// Whether a thread meets the liveness condition, given its number of responses since healing.
    fn is_served(&self, thread: usize, responses_after_healing: u32) -> bool {
        let _ = thread;
        responses_after_healing >= RESPONSES_AFTER_HEALING
    }
    /// Describes the liveness condition, for error messages.
    fn needs(&self) -> String {
        format!("{RESPONSES_AFTER_HEALING} responses")
    }
    /// The next request of an idle thread. `now_us` is virtual time. After `None`, this is called again at
    /// the time that [`next`](Self::next) gives, with a short delay in place of the think time.
    fn invoke(&mut self, thread: usize, now_us: u64) -> Option<ClientRequest<M>>;
    /// Reports the outcome of the thread's request.
    fn complete(&mut self, thread: usize, now_us: u64, outcome: ClientOutcome);
}
