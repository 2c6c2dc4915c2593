//! Histories of any data type, as calls of named functions with arbitrary values. Registers also have a more compact
//! type, [`crate::history::History`], which records versions, nodes and read modes too.

mod datum;
mod drains;
mod equal;
mod error;
mod excerpt;
mod instant;
mod marks;
mod number;
mod pair;
mod steps;
mod transactions;

pub use datum::Datum;
pub(crate) use drains::ordered_drains;
pub use error::CallError;
pub use excerpt::excerpt;
pub use marks::Marks;
pub(crate) use number::number;
pub(crate) use pair::{CallEvent, CallsBuilder};
pub(crate) use steps::{name_transactions, spell_deletes};
pub use transactions::registers_as_transactions;

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use crate::history::Outcome;

/// The identifier of a client, usually a number but possibly a name.
pub type Process = Datum;

/// One operation: an invocation together with its completion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The client.
    pub process: Process,
    /// The function name.
    pub f: Arc<str>,
    /// The object, if there are several.
    pub key: Option<Datum>,
    /// The value of the invocation.
    pub argument: Datum,
    /// The value of the completion, if it had one.
    pub answer: Option<Datum>,
    /// The outcome.
    pub outcome: Outcome,
    /// The invocation time, in nanoseconds on the history's clock. In a history without times, the event number.
    pub invoked_ns: u64,
    /// The completion time. For `Info`, this is when the client gave up. `None` if no completion was recorded.
    pub completed_ns: Option<u64>,
    /// The error that the completion reported.
    pub error: Option<Datum>,
    /// The indices of its invocation and completion among the file's events.
    pub events: (u64, Option<u64>),
}

/// A history of calls, in order of invocation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Calls {
    /// The calls.
    pub calls: Vec<Call>,
    /// Whether a cas that failed without another error shows that the register did not hold the expected value at some
    /// point during the call. Otherwise it shows only that the cas had no effect.
    pub failed_cas_observes: bool,
    /// Whether the events had times. Otherwise their numbers order them, but measure no duration.
    pub has_times: bool,
    /// The events of the nemesis, which are not client calls.
    pub nemesis: Vec<NemesisEvent>,
    /// The initial value of every register or counter, or `None` for nil or 0. Readers leave it unset, unless the
    /// format defines it. It must be a value that [`BuiltIn::admits_initial`](crate::model::BuiltIn::admits_initial)
    /// accepts.
    pub initial: Option<Datum>,
}

/// An event of the fault injector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NemesisEvent {
    /// Its index among the file's events.
    pub event: u64,
    /// When it was recorded.
    pub time_ns: u64,
    /// The name of the injector.
    pub process: Process,
    /// The function name.
    pub f: Arc<str>,
    /// The value.
    pub value: Datum,
}

impl Calls {
    /// Whether `call` is a cas that found that the register held another value than expected.
    pub(crate) fn is_failed_compare(&self, call: &Call) -> bool {
        self.failed_cas_observes
            && &*call.f == "cas"
            && call.outcome == Outcome::Fail
            // After an error such as a refused connection, nothing was compared.
            && call.error.is_none()
    }
}

impl Call {
    /// The call at this position of a sequential history, which takes two nanoseconds and two events for each. It
    /// succeeds and returns its argument.
    pub(crate) fn sequential(at: u64, f: &str, value: Datum) -> Self {
        Self {
            process: Datum::Int(-1),
            f: f.into(),
            key: None,
            argument: value.clone(),
            answer: Some(value),
            outcome: Outcome::Ok,
            invoked_ns: 2 * at,
            completed_ns: Some(2 * at + 1),
            error: None,
            events: (2 * at, Some(2 * at + 1)),
        }
    }

    /// The end of its interval: the completion time, or `None` if its outcome is unknown.
    #[must_use]
    pub fn end_ns(&self) -> Option<u64> {
        match self.outcome {
            Outcome::Info => None,
            Outcome::Ok | Outcome::Fail => self.completed_ns,
        }
    }
}

/// Formats it as `enqueue 4`, `dequeue -> 4`, `get "x" -> "ab"` or `cas [1 2] failed`. A successful transaction shows
/// only its result, which includes its arguments.
impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.f)?;
        if let ("txn", Outcome::Ok, Some(result)) = (&*self.f, self.outcome, &self.answer)
            && *result != Datum::Nil
        {
            return write!(f, " {result}");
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
            (Outcome::Ok, Some(Datum::Nil)) if !has_no_result(&self.f) => f.write_str(" -> nil"),
            _ => Ok(()),
        }
    }
}

/// Whether nil means that this function returned no result, rather than a result of nil.
fn has_no_result(f: &str) -> bool {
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

/// Two values for a message, each shortened around their difference.
pub(crate) fn contrasted(values: [&Datum; 2]) -> [String; 2] {
    let texts = values.map(Datum::to_string);
    texts
        .each_ref()
        .map(|text| crate::around_difference(text, &texts))
}

/// Truncates text for a message, because input values can have any length.
pub(crate) fn short(text: &str) -> Cow<'_, str> {
    const MAX: usize = 60;
    match text.char_indices().nth(MAX) {
        Some((end, _)) => format!("{}...", &text[..end]).into(),
        None => text.into(),
    }
}
