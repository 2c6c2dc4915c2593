//! The workload interface, and the workloads other than registers. Each workload has a file in this module and an entry
//! in [`WORKLOADS`](super::WORKLOADS).
//!
//! An operation has a name and a value, as in Jepsen's histories, and a request in Maelstrom's format. The generator
//! creates both, and parses the response. The workload names the model that checks the history.

mod amounts;
mod bank;
mod consumer_log;
mod counter;
mod duplicates;
mod ids;
mod lag;
mod lease_expiry;
mod lock;
mod log;
pub mod maelstrom;
mod mvcc_watch;
mod predicate;
mod queue;
mod register_delete;
mod set;
mod txn;
mod watch;

use std::time::Duration;

use serde_json::{Map, Value};
pub use splitbrain_check::{EVENTUAL, Effect, OWN_RULE, OpKind};
use splitbrain_checker::call::Call;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{Action, Key};
use splitbrain_checker::model::BuiltIn;
use splitbrain_isolation::Level;

use super::{Completion, KeyDistribution, Mix, Model, Request, Thread, Weights};

pub use bank::BANK;
pub use counter::{COUNTER, PN_COUNTER};
pub use ids::{ECHO, UNIQUE_IDS};
pub use lease_expiry::LEASE_EXPIRY;
pub use lock::{LOCK, UNFENCED_LOCK};
pub use log::LOG;
pub use mvcc_watch::MVCC_WATCH;
pub use predicate::PREDICATE;
pub use queue::{FIFO_QUEUE, QUEUE};
pub use register_delete::REGISTER_DELETE;
pub use set::{BROADCAST, SET};
pub use txn::{LIST_APPEND, RW_REGISTER};
pub use watch::WATCH;

/// The operations of a workload, and the model that checks them.
#[derive(Debug)]
pub struct Ops {
    /// Creates the generator of one run from its mix and seed.
    pub generator: fn(&Mix, u64) -> Box<dyn OpGenerator>,
    /// The model that checks the history.
    pub model: Model,
    /// The default claim, for a system that states none. It is [`OWN_RULE`] for a custom checker.
    pub claim: &'static str,
    /// Whether a recorded call reads, writes or does both.
    pub effect: fn(&Call) -> Effect,
    /// Whether it has separate read and write operations, whose proportions `--mix` sets.
    pub has_mix: bool,
    /// The default rate, in operations per second.
    pub rate: f64,
    /// The initial value for a built-in model of counters or accounts.
    pub initial: Option<i64>,
    /// A request to send first on each connection, given the names of all nodes.
    pub greeting: fn(&[String]) -> Option<Map<String, Value>>,
}

/// An operation that a generator has produced.
#[derive(Clone, Debug, PartialEq)]
pub struct Op {
    /// Its function name in the history.
    pub f: &'static str,
    /// The value of its invocation in the history.
    pub value: Value,
    /// The fields of the request. Without them, the client performs the operation locally, unless it is a register
    /// operation.
    pub request: Option<Map<String, Value>>,
    /// Whether the operation reads, writes or does both.
    pub effect: Effect,
    /// An annotation for the history.
    pub mark: Option<Mark>,
}

/// An annotation of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// A final read. It runs after recovery, so it must return every element.
    Final,
    /// The client reads logs from their first message.
    FromBeginning,
    /// The operation applies to the object with this key.
    Of(u64),
    /// A register operation. A run performs hundreds of thousands of these, so they have this compact form instead of a
    /// JSON value and request.
    Register(Request),
}

impl Op {
    /// The same operation without its mark.
    #[must_use]
    pub fn unmarked(self) -> Self {
        Self { mark: None, ..self }
    }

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

    /// Its class in statistics and evidence.
    #[must_use]
    pub fn kind(&self) -> OpKind {
        self.as_register()
            .map_or(self.effect.into(), |request| request.action.into())
    }
}

/// What a fault does to a request that an application is executing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Interruption {
    /// The request stops between two steps, and may continue after its lock has expired.
    Stall,
    /// One of its steps takes effect without a response, and may be retried.
    LostResponse,
}

/// A source of operations. It depends only on its seed and on the responses.
pub trait OpGenerator: Send {
    /// The next operation of `thread`. A `reader` only reads, if the workload has read-only operations.
    fn next(&mut self, thread: Thread, reader: bool) -> Op;

    /// The error that prevents the generator from producing more operations, if any. Its last operation is then
    /// discarded, and the run ends with this error.
    fn error(&self) -> Option<String> {
        None
    }

    /// Converts the response to a request into the value of the operation's completion.
    ///
    /// # Errors
    /// If the response is malformed. The message describes the expected one.
    fn complete(&mut self, thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String>;

    /// Records that an operation may or may not have taken effect.
    fn note_indeterminate(&mut self, _op: &Op) {}

    /// Records the result of a [register operation](Op::register). It is called instead of
    /// [`complete`](Self::complete).
    fn observe(&mut self, _completion: &Completion) {}

    /// Asks for no further updates of a register, because an operation has [missed](crate::Doubts) one of its writes.
    fn preserve(&mut self, _key: Key) {}

    /// The registers that are known to hold a value, including retired ones. A run passes only if it reads them all at its end.
    fn written_keys(&self) -> Vec<Key> {
        Vec::new()
    }

    /// The registers to read at every node at the end of a run, the least used first.
    fn final_keys(&self) -> Vec<Key> {
        Vec::new()
    }

    /// Performs a local operation, and returns the value of its completion.
    ///
    /// # Errors
    /// If the operation fails without effect. The message gives the reason.
    fn act(&mut self, thread: Thread, op: &Op) -> Result<Value, String> {
        let _ = thread;
        Ok(op.value.clone())
    }

    /// How long the client waits before it performs a local operation.
    fn takes(&mut self, op: &Op) -> Duration {
        let _ = op;
        Duration::ZERO
    }

    /// Whether `thread` issues its next operation immediately, regardless of the rate.
    fn goes_on(&self, thread: Thread) -> bool {
        let _ = thread;
        false
    }

    /// The next final operation of `thread`, after all faults are healed and writes have stopped. It is called until it
    /// returns `None`. `before` is the result of the previous final operation.
    fn last(&mut self, thread: Thread, before: Option<&Value>) -> Option<Op>;

    /// Records that the final operations have been completed at every node.
    fn finish(&mut self) {}

    /// The number of elements that a read now returns, if there are so many that reads have become rare. The workload's
    /// [`last`](Self::last) operation must then be one such read.
    fn large_read(&self) -> Option<u64> {
        None
    }

    /// Makes the generator periodically replace all of its keys at once, so that a long history consists of independent
    /// parts. A run of real processes calls it first. Replacements may then depend on responses.
    fn divide_history(&mut self) {}

    /// Announces how the next fault will interrupt the requests in progress. Until the announcement is withdrawn, a
    /// generator may prefer the operations that are sensitive to it.
    fn expect_interruption(&mut self, _interruption: Option<Interruption>) {}

    /// Describes the acknowledged writes that no response has returned by the end of a run. A workload needs this if
    /// its checker would accept a store that discards every write.
    fn unread(&self) -> Option<String> {
        None
    }

    /// Starts to compare reads with the updates that have been acknowledged so far, if its reads return all data.
    fn await_convergence(&mut self) {}

    /// How many reads since [`await_convergence`](Self::await_convergence) lacked one of those updates, or 0 if no
    /// thread's latest read did. For a queue, they are the final dequeues that found it empty too early. It only decides
    /// how long a run waits.
    fn lagging_reads(&self) -> u64 {
        0
    }

    /// Tells the generator, before its first operation, that only eventual consistency will be checked.
    fn expect_eventual(&mut self) {}

    /// After the final reads: why they could not have shown a defect that the workload is meant to find.
    fn blind_spot(&self) -> Option<String> {
        None
    }

    /// Adapts a recorded operation for a minimized replay. Parts that depend on earlier responses are derived from the
    /// responses in the replay.
    fn again(&mut self, _thread: Thread, op: &Op) -> Op {
        op.clone()
    }
}

/// The default mix of these workloads: a few keys, each replaced after a few dozen writes. That creates contention, and
/// keeps the history of each key small.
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

impl Ops {
    /// Whether a recorded call reads, writes or does both.
    #[must_use]
    pub fn effect_of(&self, call: &Call) -> Effect {
        let of_checker = match self.model {
            Model::Custom(checker) => checker.effect(call),
            Model::BuiltIn(_) => None,
        };
        of_checker.unwrap_or_else(|| (self.effect)(call))
    }

    /// The claims that its history can be checked against. The first applies to a system that claims linearizability.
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

    /// The claim to check for a read mode that claims `claim`, or `None` if this workload cannot test it.
    #[must_use]
    pub fn held_to(&self, claim: &str) -> Option<&'static str> {
        let claims = self.claims();
        match claim == Consistency::Linearizable.name() {
            true => claims.first().copied(),
            false => claims.into_iter().find(|known| *known == claim),
        }
    }

    /// The highest rate, in operations per second, at which the state after a load of this duration still fits in one
    /// response. Returns `None` unless one response must contain the whole state, as for a set.
    #[must_use]
    pub fn rate_max(&self, load: Duration) -> Option<f64> {
        let is_set = matches!(self.model.built_in(), Some(BuiltIn::Set | BuiltIn::Broadcast));
        is_set.then(|| (set::ELEMENTS_MAX / load.as_secs_f64()).floor().max(1.0))
    }

    /// Whether it supports read-only clients. A queue does not, because a dequeue removes its element.
    #[must_use]
    pub fn have_readers(&self) -> bool {
        self.has_mix && self.model.has_reads()
    }

    /// The operation types that must have succeeded in a run, as nonzero weights.
    #[must_use]
    pub fn weights(&self) -> Weights {
        Weights {
            read: 1,
            write: u32::from(self.has_mix),
            cas: 0,
        }
    }
}

/// The greeting of workloads that need none.
fn no_greeting(_nodes: &[String]) -> Option<Map<String, Value>> {
    None
}

/// A request of this type, and with these fields.
fn request<const N: usize>(kind: &str, fields: [(&str, Value); N]) -> Option<Map<String, Value>> {
    let kind = [("type", Value::from(kind))].into_iter();
    let fields = kind.chain(fields).map(|(name, value)| (name.to_owned(), value));
    Some(fields.collect())
}

/// The field that names the workload of a `read`, because several have identical requests.
fn of(workload: &str) -> (&'static str, Value) {
    ("workload", workload.into())
}

/// Checks the type of a response.
fn expect(response: &Map<String, Value>, kind: &str) -> Result<(), String> {
    match response.get("type").is_some_and(|found| found == kind) {
        true => Ok(()),
        false => Err(kind.to_owned()),
    }
}

/// A field of a response of this type, if `fits` accepts it.
fn field<'a>(
    response: &'a Map<String, Value>,
    kind: &str,
    name: &str,
    what: &str,
    fits: impl Fn(&Value) -> bool,
) -> Result<&'a Value, String> {
    expect(response, kind)?;
    let found = response.get(name).filter(|value| fits(value));
    found.ok_or_else(|| format!("{kind} with {what} as `{name}`"))
}

/// A field that holds a list or a map. `null` stands for the `empty` one, as Go encodes it.
fn collection(
    response: &Map<String, Value>,
    (kind, name): (&str, &str),
    what: &str,
    empty: Value,
    fits: impl Fn(&Value) -> bool,
) -> Result<Value, String> {
    let found = field(response, kind, name, what, |value| value.is_null() || fits(value))?;
    Ok(if found.is_null() { empty } else { found.clone() })
}

fn is_list_of_integers(value: &Value) -> bool {
    let items = value.as_array();
    items.is_some_and(|items| items.iter().all(Value::is_i64))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{OPT_IN_WORKLOADS, WORKLOADS};

    #[test]
    fn an_answer_that_does_not_fit_is_met_by_what_is_expected() {
        for workload in WORKLOADS.iter().chain(OPT_IN_WORKLOADS) {
            let Some(ops) = workload.ops else { continue };
            let mut generator = (ops.generator)(&(workload.mix)(), 1);
            let op = (0..10).map(|_| generator.next(Thread(0), false));
            let op = op.into_iter().find(|op| op.request.is_some()).unwrap();
            let response = Map::from_iter([("type".to_owned(), "pong".into())]);
            let expected = generator.complete(Thread(0), &op, &response).unwrap_err();
            assert!(expected.contains("_ok"), "{}: {expected}", workload.name);
        }
    }
}
