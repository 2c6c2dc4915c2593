//! Ops as data: what clients ask for where that is more than registers. A workload is one file here and one line in
//! [`WORKLOADS`](super::WORKLOADS).
//!
//! An op has a name and a value, as in histories of Jepsen, and a request, in the words that Maelstrom has for it. The
//! generator makes both, and reads what came back. What must hold is the checker's matter: a workload names the model.

mod bank;
mod consumer_log;
mod counter;
mod ids;
mod lock;
mod log;
pub mod maelstrom;
mod queue;
mod set;
mod txn;
mod watch;

use std::time::Duration;

use serde_json::{Map, Value};
use splitbrain_checker::call::Call;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{Action, Key, Value as RegisterValue};
use splitbrain_checker::model::BuiltIn;
use splitbrain_isolation::Level;

use super::{Completion, KeyDistribution, Mix, Model, Request, Thread, Weights};

pub use bank::BANK;
pub use counter::{COUNTER, PN_COUNTER};
pub use ids::{ECHO, UNIQUE_IDS};
pub use lock::{LOCK, UNFENCED_LOCK};
pub use log::LOG;
pub use queue::{FIFO_QUEUE, QUEUE};
pub use set::{BROADCAST, SET};
pub use txn::{LIST_APPEND, RW_REGISTER};
pub use watch::WATCH;

/// The claim to keep the rule that a workload has of its own.
pub const OWN_RULE: &str = "own-rule";
/// The claim that what was acknowledged is there in the end.
pub const EVENTUAL: &str = "eventual";

/// The operations of a workload, and the model that checks them.
#[derive(Debug)]
pub struct Ops<M = BuiltIn> {
    /// Creates the generator of one run from its mix and seed.
    pub generator: fn(&Mix, u64) -> Box<dyn OpGenerator>,
    /// The model that checks the history.
    pub model: M,
    /// The claim of a system that states none. It is [`OWN_RULE`] for a custom checker.
    pub claim: &'static str,
    /// Whether a recorded call reads, writes or does both.
    pub effect: fn(&Call) -> Effect,
    /// Whether it has both operations that only read and others that only write, whose shares `--mix` sets.
    pub has_mix: bool,
    /// The default rate, in operations per second.
    pub rate: f64,
    /// The initial value for a built-in model of counters or accounts.
    pub initial: Option<i64>,
    /// A request to send first on each connection, given the names of all nodes.
    pub greeting: fn(&[String]) -> Option<Map<String, Value>>,
}

/// The operations of a workload with any model. Plain [`Ops`] name a built-in one.
pub type Operations = Ops<Model>;

impl Ops {
    /// The same in the form that a [`Workload`](super::Workload) takes.
    #[must_use]
    pub const fn into_operations(self) -> Operations {
        Ops {
            generator: self.generator,
            model: Model::BuiltIn(self.model),
            claim: self.claim,
            effect: self.effect,
            has_mix: self.has_mix,
            rate: self.rate,
            initial: self.initial,
            greeting: self.greeting,
        }
    }
}

/// What an op does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It only tells what is there. Others can be judged without it.
    Reads,
    /// It changes something.
    Writes,
    /// It does both.
    Both,
}

impl Effect {
    /// As what it counts among the ops of registers: whatever tells something is a read.
    #[must_use]
    pub fn as_action(self) -> Action {
        match self {
            Self::Reads | Self::Both => Action::Read,
            Self::Writes => Action::Write {
                value: RegisterValue(0),
            },
        }
    }
}

/// An op.
#[derive(Clone, Debug, PartialEq)]
pub struct Op {
    /// Its name.
    pub f: &'static str,
    /// What it is invoked with, as the history tells it.
    pub value: Value,
    /// The fields of the request. Without any there is nobody to ask: the op is of the client alone.
    pub request: Option<Map<String, Value>>,
    /// What it does.
    pub effect: Effect,
    /// What the history says of it besides.
    pub mark: Option<Mark>,
}

/// What a history says of an op beside its fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// It was asked for when all had come to rest, and so must tell everything.
    Final,
    /// The client reads logs from their first message on.
    FromBeginning,
    /// It is about this one of several objects.
    Of(u64),
    /// It is this register operation. A run performs hundreds of thousands of these, so they have this compact form instead of a
    /// JSON value and request.
    Register(Request),
}

impl Op {
    /// A register operation.
    #[must_use]
    pub fn register(request: Request) -> Self {
        let (f, effect) = match request.action {
            Action::Read => ("read", Effect::Reads),
            Action::Write { .. } => ("write", Effect::Writes),
            Action::Cas { .. } => ("cas", Effect::Both),
        };
        Self {
            f,
            value: Value::Null,
            request: None,
            effect,
            mark: Some(Mark::Register(request)),
        }
    }

    /// Its compact form, if it is a register operation.
    #[must_use]
    pub fn as_register(&self) -> Option<Request> {
        match self.mark {
            Some(Mark::Register(request)) => Some(request),
            _ => None,
        }
    }

    /// Whether the client performs it without a request.
    #[must_use]
    pub fn is_local(&self) -> bool {
        self.request.is_none() && self.as_register().is_none()
    }

    /// What it counts as in statistics and evidence.
    #[must_use]
    pub fn action(&self) -> Action {
        self.as_register()
            .map_or(self.effect.as_action(), |request| request.action)
    }
}

/// A source of ops. It depends only on its seed and on the responses.
pub trait OpGenerator: Send {
    /// The next op of `thread`. A reader only reads, where the workload has ops that do.
    fn next(&mut self, thread: Thread, reader: bool) -> Op;

    /// What the op completes with, by the answer to its request.
    ///
    /// # Errors
    /// What kind of answer is expected instead.
    fn complete(&mut self, thread: Thread, op: &Op, answer: &Map<String, Value>) -> Result<Value, String>;

    /// Learns how a [register operation](Op::register) ended. It is called instead of [`complete`](Self::complete).
    fn observe(&mut self, _completion: &Completion) {}

    /// The registers that are known to hold a value, including retired ones. A run passes only if it reads them all at its end.
    fn written_keys(&self) -> Vec<Key> {
        Vec::new()
    }

    /// The registers to read at every node at the end of a run, the least used first.
    fn final_keys(&self) -> Vec<Key> {
        Vec::new()
    }

    /// What an op of the client alone completes with, or why it fails.
    ///
    /// # Errors
    /// Why it has no effect.
    fn act(&mut self, thread: Thread, op: &Op) -> Result<Value, String> {
        let _ = thread;
        Ok(op.value.clone())
    }

    /// How long an op of the client alone takes before it acts.
    fn takes(&mut self, op: &Op) -> Duration {
        let _ = op;
        Duration::ZERO
    }

    /// Whether `thread` asks for its next op at once, without waiting for its turn.
    fn goes_on(&self, thread: Thread) -> bool {
        let _ = thread;
        false
    }

    /// What `thread` asks for when everything is healed and nobody writes any more: one op after the other, until there is none.
    /// `before` is what the last one completed with.
    fn last(&mut self, thread: Thread, before: Option<&Value>) -> Option<Op>;

    /// The number of elements that a read returns by now, if there are so many that reads have become rare. The workload's
    /// [`last`](Self::last) operation must then be one such read.
    fn large_read(&self) -> Option<u64> {
        None
    }

    /// Asks it to replace all of its keys at once from time to time, so that a long history consists of independent parts.
    fn divide_history(&mut self) {}

    /// Describes acknowledged writes that no response has shown, at the end of a run. A workload needs this if its checker accepts a
    /// store that keeps nothing.
    fn unread(&self) -> Option<String> {
        None
    }

    /// The same op for a run that repeats another with less in it: what depends on earlier answers follows those of this run.
    fn again(&mut self, _thread: Thread, op: &Op) -> Op {
        op.clone()
    }
}

/// A few keys at a time, each for so many writes: what is checked together stays small, and clients meet.
#[must_use]
pub fn mix() -> Mix {
    Mix {
        weights: Weights {
            read: 1,
            write: 1,
            cas: 0,
        },
        keys: 8,
        ops_per_key: 64,
        key_distribution: KeyDistribution::Uniform,
        ..Mix::default()
    }
}

impl Operations {
    /// What its ops can be held to; first what is held to who claims linearizability.
    #[must_use]
    pub fn claims(&self) -> Vec<&'static str> {
        let whole = match self.model.has_rule() {
            true => OWN_RULE,
            false => Consistency::Linearizable.name(),
        };
        let levels = Level::all()
            .filter(|_| self.model.has_transactions())
            .map(Level::name);
        let eventual = self.model.is_eventual().then_some(EVENTUAL);
        [whole].into_iter().chain(levels).chain(eventual).collect()
    }

    /// What they are held to where the reads of registers would be to `claim`, if they show anything of it.
    #[must_use]
    pub fn held_to(&self, claim: &str) -> Option<&'static str> {
        let claims = self.claims();
        match claim == Consistency::Linearizable.name() {
            true => claims.first().copied(),
            false => claims.into_iter().find(|known| *known == claim),
        }
    }

    /// The highest rate at which a load of this duration leaves a state that can still be read, if one response must hold all of it.
    #[must_use]
    pub fn rate_max(&self, load: Duration) -> Option<f64> {
        let is_set = matches!(self.model.built_in(), Some(BuiltIn::Set | BuiltIn::Broadcast));
        is_set.then(|| (set::ELEMENTS_MAX / load.as_secs_f64()).floor().max(1.0))
    }

    /// Whether a client can do nothing but read. What it would take out of a queue, it would take away.
    #[must_use]
    pub fn have_readers(&self) -> bool {
        self.has_mix && self.model.has_reads()
    }

    /// The kinds of ops that a run must have seen succeed.
    #[must_use]
    pub fn weights(&self) -> Weights {
        Weights {
            read: 1,
            write: u32::from(self.has_mix),
            cas: 0,
        }
    }
}

/// For workloads whose nodes need not be told anything.
fn no_greeting(_nodes: &[String]) -> Option<Map<String, Value>> {
    None
}

/// A request of this type, and with these fields.
fn request<const N: usize>(kind: &str, fields: [(&str, Value); N]) -> Option<Map<String, Value>> {
    let kind = [("type", Value::from(kind))].into_iter();
    let fields = kind.chain(fields).map(|(name, value)| (name.to_owned(), value));
    Some(fields.collect())
}

/// Which workload a `read` is of: several have one that looks alike.
fn of(workload: &str) -> (&'static str, Value) {
    ("workload", workload.into())
}

/// That the answer is of this type.
fn expect(answer: &Map<String, Value>, kind: &str) -> Result<(), String> {
    match answer.get("type").is_some_and(|found| found == kind) {
        true => Ok(()),
        false => Err(kind.to_owned()),
    }
}

/// A field of an answer of this type, if it fits.
fn field<'a>(
    answer: &'a Map<String, Value>,
    kind: &str,
    name: &str,
    what: &str,
    fits: impl Fn(&Value) -> bool,
) -> Result<&'a Value, String> {
    expect(answer, kind)?;
    let found = answer.get(name).filter(|value| fits(value));
    found.ok_or_else(|| format!("{kind} with {what} as `{name}`"))
}

/// A field that holds a list or a map. `null` stands for the `empty` one, as Go encodes it.
fn collection(
    answer: &Map<String, Value>,
    (kind, name): (&str, &str),
    what: &str,
    empty: Value,
    fits: impl Fn(&Value) -> bool,
) -> Result<Value, String> {
    let found = field(answer, kind, name, what, |value| value.is_null() || fits(value))?;
    Ok(if found.is_null() { empty } else { found.clone() })
}

fn is_list_of_integers(value: &Value) -> bool {
    let items = value.as_array();
    items.is_some_and(|items| items.iter().all(Value::is_i64))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WORKLOADS;

    #[test]
    fn an_answer_that_does_not_fit_is_met_by_what_is_expected() {
        for workload in WORKLOADS {
            let Some(ops) = workload.ops else { continue };
            let mut generator = (ops.generator)(&(workload.mix)(), 1);
            let op = (0..10).map(|_| generator.next(Thread(0), false));
            let op = op.into_iter().find(|op| op.request.is_some()).unwrap();
            let answer = Map::from_iter([("type".to_owned(), "pong".into())]);
            let expected = generator.complete(Thread(0), &op, &answer).unwrap_err();
            assert!(expected.contains("_ok"), "{}: {expected}", workload.name);
        }
    }
}
