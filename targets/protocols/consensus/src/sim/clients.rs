//! The clients of a simulated cluster, which the caller brings.

use crate::{NodeId, Refusal, Version};

/// What a client asks for.
#[derive(Clone, Debug)]
pub enum ClientRequest<M> {
    /// A command for the state machine.
    Write(Vec<u8>),
    /// A query for the state machine.
    Read {
        /// How it is to be served.
        mode: M,
        /// The state machine's own encoding.
        query: Vec<u8>,
    },
}

/// How a request ended for its client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientOutcome {
    /// The state machine's answer.
    Result {
        /// The answer, in its own encoding.
        result: Vec<u8>,
        /// The node that served it.
        served_by: NodeId,
        /// The term or epoch that node was in.
        term: u64,
    },
    /// No result: the node refused, crashed, or did not answer in time.
    Refused(Refusal),
}

/// When a thread whose request has ended asks again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// After a pause that is left to chance.
    AfterAPause,
    /// At this moment, virtual microseconds, or at once where it has passed.
    At(u64),
    /// Never.
    Never,
}

/// How many answers every client must get after everything has healed.
pub const ANSWERS_AFTER_HEALING: u32 = 3;

/// Closed-loop clients.
pub trait Clients<M> {
    /// How many there are.
    fn threads(&self) -> usize;
    /// Which of so many nodes a thread asks next, from 0. Unless it is said, thread `i` stays with node `i mod n`.
    fn node(&self, thread: usize, nodes: usize) -> usize {
        thread % nodes
    }
    /// What the thread's session has seen, if a node that is behind shall refuse it.
    fn last_seen(&self, thread: usize) -> Option<Version> {
        let _ = thread;
        None
    }
    /// When a thread asks next.
    fn next(&self, thread: usize) -> Next {
        let _ = thread;
        Next::AfterAPause
    }
    /// Whether a thread has all that it needs, with so many answers since everything healed.
    fn is_served(&self, thread: usize, answers_after_healing: u32) -> bool {
        let _ = thread;
        answers_after_healing >= ANSWERS_AFTER_HEALING
    }
    /// What every thread must get of the healed cluster, in words.
    fn needs(&self) -> String {
        format!("{ANSWERS_AFTER_HEALING} responses")
    }
    /// The next request of a thread whose last one has ended. `now_us` is virtual time. Without any it asks nobody now, and is asked
    /// again when [`next`](Self::next) says, a pause being a short one.
    fn invoke(&mut self, thread: usize, now_us: u64) -> Option<ClientRequest<M>>;
    /// The thread's request ended.
    fn complete(&mut self, thread: usize, now_us: u64, outcome: ClientOutcome);
}
