//! Clients of registers.

use std::future::Future;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use splitbrain_checker::history::{Action, Answer, Key, NodeName, Outcome, ReadModeId};

use super::{Client, Load, Turn, Worked, Worker};
use crate::history::OpStart;
use crate::workload::{Completion, Generator, Request};

/// What to ask, for all clients of a run.
pub type SharedGenerator = Arc<Mutex<Box<dyn Generator>>>;

/// What became of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Called {
    /// How it ended, by the table of error codes.
    pub outcome: Outcome,
    /// What the answer said.
    pub answer: Answer,
    /// What is wrong with the response, if it is malformed.
    pub malformed: Option<String>,
    /// As in [`Worked`].
    pub refused: bool,
    /// As in [`Worked`].
    pub session_over: bool,
}

impl From<&Called> for Worked {
    fn from(called: &Called) -> Self {
        Self {
            outcome: called.outcome,
            refused: called.refused,
            session_over: called.session_over,
        }
    }
}

/// Asks one node at a time. A call never fails: an error is an outcome.
pub trait Caller: Send {
    /// The node that the next call asks, as an index into the run's nodes.
    fn node(&self) -> usize;

    /// Asks, and waits for the answer within the caller's own time limit.
    fn call(&mut self, request: &Request) -> impl Future<Output = Called> + Send;
}

/// Reads, writes and compares registers.
pub struct RegisterWorker<C> {
    caller: C,
    generator: SharedGenerator,
}

impl<C: Caller> RegisterWorker<C> {
    /// A worker that asks by `caller` for what `generator` says.
    pub fn new(caller: C, generator: SharedGenerator) -> Self {
        Self { caller, generator }
    }

    async fn ask(&mut self, load: &Load, turn: Turn, request: Request) -> io::Result<Called> {
        let op = OpStart {
            process: turn.process,
            key: request.key,
            action: request.action,
            read_mode: ReadModeId(turn.placement.read_mode as u8),
            node: NodeName(self.caller.node() as u16),
        };
        let invoked_ns = load.pen.invoke(&op)?;
        let called = self.caller.call(&request).await;
        let completed_ns = match called.outcome {
            Outcome::Ok => load.pen.ok(&op, called.answer)?,
            Outcome::Fail => load.pen.fail(&op, called.answer)?,
            Outcome::Info => load.pen.info(&op, called.answer)?,
        };
        let completion = Completion {
            request,
            outcome: called.outcome,
            observed: called.answer.observed,
        };
        let mut generator = self.generator.lock().unwrap_or_else(PoisonError::into_inner);
        generator.observe(turn.thread, &completion);
        drop(generator);
        if called.outcome == Outcome::Ok {
            load.took(request.action, turn, op.node.0.into(), invoked_ns, completed_ns);
        }
        if let Some(problem) = &called.malformed {
            load.malformed.get_or_init(|| problem.clone());
        }
        Ok(called)
    }
}

impl<C: Caller> Worker for RegisterWorker<C> {
    fn node(&self) -> usize {
        self.caller.node()
    }

    async fn work(&mut self, load: &Load, turn: Turn) -> io::Result<Worked> {
        let now_ns = load.pen.clock().now_ns();
        let request = {
            let mut generator = self.generator.lock().unwrap_or_else(PoisonError::into_inner);
            generator.next(turn.thread, turn.placement.reader, now_ns)
        };
        self.ask(load, turn, request)
            .await
            .map(|called| Worked::from(&called))
    }
}

impl<C: Caller> Client<RegisterWorker<C>> {
    /// Reads a register.
    ///
    /// # Errors
    /// If the history can no longer be written.
    pub async fn read(&mut self, key: Key) -> io::Result<Called> {
        let action = Action::Read;
        let (load, turn) = (Arc::clone(&self.load), self.turn(None));
        let called = self.worker.ask(&load, turn, Request { key, action }).await?;
        self.retire(Worked::from(&called));
        Ok(called)
    }
}
