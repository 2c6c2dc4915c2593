//! Histories of objects of any kind: calls of named functions with values of any shape. Registers have a type of
//! their own, [`crate::history::History`], which holds more (versions, nodes, read modes) in less.

mod datum;
mod equal;
mod error;
mod excerpt;
mod instant;
mod marks;
mod number;
mod pair;
mod steps;

pub use datum::Datum;
pub use error::CallError;
pub use excerpt::excerpt;
pub use marks::Marks;
pub(crate) use number::number;
pub(crate) use pair::{CallEvent, CallsBuilder};
pub(crate) use steps::{name_transactions, spell_deletes};

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use crate::history::Outcome;

/// Who calls. A number, mostly, or a name.
pub type Process = Datum;

/// One call with its interval.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// Who called.
    pub process: Process,
    /// The function.
    pub f: Arc<str>,
    /// Which object, where there are several.
    pub key: Option<Datum>,
    /// What was called for: the value of the invocation.
    pub argument: Datum,
    /// What came of it: the value of the completion, if that had any.
    pub answer: Option<Datum>,
    /// How it ended.
    pub outcome: Outcome,
    /// When it was invoked, nanoseconds on the history's clock; of a history without times, the number of the event.
    pub invoked_ns: u64,
    /// When it completed. For `Info` the moment the client gave up; `None` where no completion was recorded.
    pub completed_ns: Option<u64>,
    /// What the completion gave as the cause of a failure.
    pub error: Option<Datum>,
    /// The places of its events in the file: the invocation, and the completion.
    pub events: (u64, Option<u64>),
}

/// Calls in the order of their invocation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Calls {
    /// The calls.
    pub calls: Vec<Call>,
    /// Whether a cas that failed without another error is an answer: the compare failed, so at some moment of the call the
    /// register did not hold the value expected. Else it says only that it had no effect.
    pub failed_cas_answers: bool,
    /// Whether the events had times. Else they have numbers, which order them but measure nothing.
    pub has_times: bool,
    /// Events of the fault injector, which are no calls of a client, as they were.
    pub nemesis: Vec<NemesisEvent>,
    /// What every register held, or counter counted, before all calls; `None` where that is nil, or 0. No format tells it:
    /// whoever knows sets it, to what [`BuiltIn::admits_initial`](crate::model::BuiltIn::admits_initial) admits.
    pub initial: Option<Datum>,
}

/// An event of whoever injected faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NemesisEvent {
    /// Its place in the file.
    pub event: u64,
    /// When it was recorded.
    pub time_ns: u64,
    /// Who.
    pub process: Process,
    /// What it did.
    pub f: Arc<str>,
    /// With which value.
    pub value: Datum,
}

impl Calls {
    /// Whether `call` is a cas that found that the register held another value than expected.
    pub(crate) fn is_failed_compare(&self, call: &Call) -> bool {
        self.failed_cas_answers
            && &*call.f == "cas"
            && call.outcome == Outcome::Fail
            // Such as a connection that was refused: nothing was compared.
            && call.error.is_none()
    }
}

impl Call {
    /// When its interval ends: its completion, or `None` for a call of unknown outcome.
    #[must_use]
    pub fn end_ns(&self) -> Option<u64> {
        match self.outcome {
            Outcome::Info => None,
            Outcome::Ok | Outcome::Fail => self.completed_ns,
        }
    }
}

/// `enqueue 4`, `dequeue -> 4`, `get "x" -> "ab"`, `cas [1 2] failed`. The answer of a transaction repeats what was called for.
impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.f)?;
        if let ("txn", Outcome::Ok, Some(whole)) = (&*self.f, self.outcome, &self.answer)
            && *whole != Datum::Nil
        {
            return write!(f, " {whole}");
        }
        if let Some(key) = &self.key {
            write!(f, " {key}")?;
        }
        if self.argument != Datum::Nil {
            write!(f, " {}", self.argument)?;
        }
        match (self.outcome, &self.answer) {
            (Outcome::Fail, _) => f.write_str(" failed"),
            (Outcome::Ok, Some(answer)) if *answer != self.argument => write!(f, " -> {answer}"),
            (Outcome::Ok, Some(Datum::Nil)) if !is_told_nothing(&self.f) => f.write_str(" -> nil"),
            _ => Ok(()),
        }
    }
}

/// Whether nil is no answer of this function, but the lack of one.
fn is_told_nothing(f: &str) -> bool {
    let functions = [
        "acquire",
        "lock",
        "release",
        "unlock",
        "increment",
        "inc",
        "decrement",
        "dec",
    ];
    functions.contains(&f)
}

/// The beginning of a text, for messages: what a file holds may be of any length.
pub(crate) fn short(text: &str) -> Cow<'_, str> {
    const MAX: usize = 60;
    match text.char_indices().nth(MAX) {
        Some((end, _)) => format!("{}...", &text[..end]).into(),
        None => text.into(),
    }
}
