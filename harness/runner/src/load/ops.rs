//! Clients of workloads whose ops are data.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde_json::Value;
use splitbrain_checker::history::Outcome;
use splitbrain_service::wire::ReplyBody;
use tokio::time::{self, Instant};

use super::client::REST_MAX;
use super::session::{NodeSession, outcome};
use super::{Client, Exchanged, Load, Turn, Worked, Worker};
use crate::history::{Moment, OpEvent};
use crate::workload::Thread;
use crate::workload::ops::{Effect, Op, OpGenerator};

/// What the clients of such a workload share.
pub struct Script {
    generator: Mutex<Box<dyn OpGenerator>>,
    nodes: Vec<String>,
    read_modes: Vec<String>,
}

impl Script {
    /// What `generator` says, for clients of these nodes and read modes.
    #[must_use]
    pub fn new(generator: Box<dyn OpGenerator>, nodes: Vec<String>, read_modes: Vec<String>) -> Self {
        Self {
            generator: Mutex::new(generator),
            nodes,
            read_modes,
        }
    }

    fn generator(&self) -> MutexGuard<'_, Box<dyn OpGenerator>> {
        self.generator.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Describes acknowledged writes that were never read back, if there are any.
    #[must_use]
    pub fn unread(&self) -> Option<String> {
        self.generator().unread()
    }
}

/// Asks for what the script says.
pub struct ScriptWorker {
    session: NodeSession,
    script: Arc<Script>,
}

/// How an op ended: with what, or why not.
type Ended = (Outcome, Result<Value, String>);

impl ScriptWorker {
    /// A worker that has asked nothing yet.
    #[must_use]
    pub fn new(session: NodeSession, script: Arc<Script>) -> Self {
        Self { session, script }
    }

    /// One op, with what it completed with where it was ok.
    async fn ask(&mut self, load: &Load, turn: Turn, op: &Op) -> io::Result<(Worked, Option<Value>)> {
        let (script, at) = (Arc::clone(&self.script), self.node());
        let event = |moment, value, error| OpEvent {
            process: turn.process.0,
            moment,
            op,
            value,
            error,
            node: &script.nodes[at],
            read_mode: &script.read_modes[turn.placement.read_mode],
        };
        let invoked_ns = load.pen.note(&event(Moment::Invoke, &op.value, None))?;
        let mut worked = Worked {
            outcome: Outcome::Ok,
            refused: false,
            session_over: false,
        };
        let ended = match &op.request {
            None => {
                let takes = script.generator().takes(op);
                time::sleep(takes).await;
                let acted = script.generator().act(turn.thread, op);
                let outcome = if acted.is_ok() { Outcome::Ok } else { Outcome::Fail };
                (outcome, acted)
            }
            Some(request) => {
                let exchanged = self.session.ask(request, op.effect == Effect::Reads).await;
                (worked.refused, worked.session_over) = (exchanged.refused, exchanged.session_over);
                self.ended(load, turn.thread, op, exchanged, at)
            }
        };
        worked.outcome = ended.0;
        match ended {
            (Outcome::Ok, Ok(value)) => {
                let completed_ns = load.pen.note(&event(Moment::Ok, &value, None))?;
                if op.request.is_some() {
                    load.took(op.effect.as_action(), turn, at, invoked_ns, completed_ns);
                }
                Ok((worked, Some(value)))
            }
            (outcome, told) => {
                let moment = match outcome {
                    Outcome::Fail => Moment::Fail,
                    _ => Moment::Info,
                };
                load.pen.note(&event(moment, &op.value, told.err().as_deref()))?;
                Ok((worked, None))
            }
        }
    }

    fn ended(&self, load: &Load, thread: Thread, op: &Op, exchanged: Exchanged, at: usize) -> Ended {
        let completion = exchanged.completion;
        let is_read = op.effect == Effect::Reads;
        let misfit = |answer: &str| {
            let sentence = format!("{}'s response to `{}` {answer}", self.script.nodes[at], op.f);
            load.malformed.get_or_init(|| sentence.clone());
            let outcome = if is_read { Outcome::Fail } else { Outcome::Info };
            (outcome, Err(sentence))
        };
        match completion.reply.map(|reply| reply.body) {
            Some(ReplyBody::Other(answer)) => {
                let completed = self.script.generator().complete(thread, op, &answer);
                match completed {
                    Ok(value) => (Outcome::Ok, Ok(value)),
                    Err(expected) => {
                        let answer = Value::Object(answer);
                        misfit(&format!("is {answer}, where {expected} is expected"))
                    }
                }
            }
            _ if completion.is_unreadable => misfit(&format!("cannot be parsed: {}", completion.text)),
            _ => {
                let code = completion
                    .error
                    .map_or_else(String::new, |code| format!("{}: ", code.0));
                (outcome(completion.outcome), Err(code + &completion.text))
            }
        }
    }
}

impl Worker for ScriptWorker {
    fn node(&self) -> usize {
        super::Caller::node(&self.session)
    }

    async fn work(&mut self, load: &Load, mut turn: Turn) -> io::Result<Worked> {
        loop {
            let op = self.script.generator().next(turn.thread, turn.placement.reader);
            let (worked, _) = self.ask(load, turn, &op).await?;
            // What comes after an op of unknown outcome is another process's.
            let is_same = worked.outcome != Outcome::Info && !worked.session_over;
            if !is_same || !self.script.generator().goes_on(turn.thread) {
                return Ok(worked);
            }
            // Only the first op of a turn had arrived and waited.
            turn.due_ns = None;
        }
    }
}

impl Client<ScriptWorker> {
    /// Asks for what the workload ends with, until then at most. What is refused is asked for again. Returns the node, and whether it
    /// answered all; `None` where the workload ends with nothing.
    ///
    /// # Errors
    /// If the history can no longer be written.
    pub async fn end(mut self, deadline: Instant) -> io::Result<Option<(usize, bool)>> {
        let load = Arc::clone(&self.load);
        let (mut before, mut has_asked) = (None, false);
        while Instant::now() < deadline {
            let op = self.worker.script.generator().last(self.thread, before.as_ref());
            let Some(op) = op else {
                return Ok(has_asked.then(|| (self.worker.node(), true)));
            };
            has_asked = true;
            let turn = self.turn(None);
            let (worked, value) = self.worker.ask(&load, turn, &op).await?;
            self.retire(worked);
            match value {
                Some(value) => before = Some(value),
                None => time::sleep(REST_MAX).await,
            }
        }
        Ok(Some((self.worker.node(), false)))
    }
}
