//! The input data of the page of a checked history.

use crate::results::{ClaimVerdict, Counterexample};
use splitbrain_checker::history::Outcome;

/// A history and the result of checking it. All strings are escaped when they are rendered.
#[derive(Clone, Debug)]
pub struct CheckReport<'a> {
    /// The file, as the user named it.
    pub file: &'a str,
    /// The version of Splitbrain that checked it.
    pub version: &'a str,
    /// The format of the file.
    pub format: &'a str,
    /// The data model.
    pub model: &'a str,
    /// What it was checked against, in words.
    pub consistency: &'a str,
    /// The read mode that the verdict is about, where there are several.
    pub read_mode: Option<&'a str>,
    /// The verdict.
    pub verdict: ClaimVerdict,
    /// Why, in a sentence or two.
    pub reason: &'a str,
    /// Warnings from parsing the file, one sentence each.
    pub warnings: &'a [String],
    /// How long reading took, milliseconds.
    pub parse_ms: f64,
    /// How long checking took, milliseconds.
    pub check_ms: f64,
    /// The counterexample, if the model is violated.
    pub counterexample: Option<&'a Counterexample>,
    /// Sentences on whether the counterexample is certain and minimal. Empty if there is none.
    pub certainty: &'a str,
    /// The shortest cycle of ordering constraints. Each step is a sentence, followed by its justifications.
    /// Empty if no cycle is known.
    pub cycle: &'a [CheckedStep<'a>],
    /// Every op, in the order of the invocations.
    pub ops: &'a [CheckedOp],
    /// Whether times are nanoseconds; else they are the numbers of events.
    pub is_timed: bool,
    /// The linearizations found, and the longest partial ones.
    pub orders: &'a [CheckedOrders],
    /// A note on the linearizations, such as why there are none. May be empty.
    pub orders_note: &'a str,
}

/// A step of a cycle, or a justification of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckedStep<'a> {
    /// 0 for a step. Otherwise the sentence justifies the closest preceding one with a depth of one less.
    pub depth: usize,
    /// The sentence, without its full stop.
    pub text: &'a str,
}

/// One op, ready to be shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedOp {
    /// Its index in the history.
    pub index: u64,
    /// The invoking process.
    pub process: String,
    /// The object. Empty if the history has a single unnamed object.
    pub object: String,
    /// The op and its result.
    pub text: String,
    /// How it ended.
    pub outcome: Outcome,
    /// Whether its name indicates a read. Reads are drawn in a lighter color.
    pub is_read: bool,
    /// When it was invoked, nanoseconds or the number of the event.
    pub start: u64,
    /// When it completed or timed out, or `None` if no completion was recorded.
    pub end: Option<u64>,
    /// The error in the completion. Empty if there is none.
    pub error: String,
}

/// The orders found of the ops on one object. Ops are given by their positions in [`CheckReport::ops`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedOrders {
    /// The object, by the name that its ops have.
    pub object: String,
    /// How the search for them ended.
    pub end: CheckedEnd,
    /// The linearizations, longest first, each with the object's final state, or an empty string if that is
    /// unavailable.
    pub orders: Vec<(Vec<u32>, String)>,
}

/// How the search for the orders of an object ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckedEnd {
    /// The first order is a linearization of all ops.
    Linearizable,
    /// No linearization extends past the completion of this op.
    Stuck(u32),
    /// No linearization is available, for this brief reason.
    Unknown(String),
}
