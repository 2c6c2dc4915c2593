//! Checks a history that is too long to load, with the algorithms that check a loaded one.
//!
//! - Rules make their passes over the file: [`Selection::check_rule`] and [`Selection::check_eventual`].
//! - Sets, counters and queues are linearized a window at a time: [`Selection::linearize`].
//! - Transactions are divided into parts that share no key: [`Selection::cuts`] and [`Selection::parts`].

mod cuts;
mod settled;
mod windows;

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

pub use windows::Window;

use super::rules::{self, RuleInput, Source, Stop};
use super::{BuiltIn, RuleReport};
use crate::Verdict;
use crate::budget::Budget;
use crate::call::{Call, Calls, Datum};
use crate::codec::{Entry, Imported, Stream};
use crate::history::{Problem, ReadError};

/// Checking loaded calls takes about this many times their memory.
const CHECK_MEMORY_FACTOR: usize = 3;

/// The calls of a [`Stream`] that are checked together. Calls are identified by their positions in the whole stream.
pub struct Selection<'a> {
    stream: &'a Stream,
    select: Box<dyn Fn(&mut Call) -> bool + 'a>,
    initial: Option<Datum>,
    memory_limit_bytes: usize,
}

/// Some calls of a stream, in memory.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Excerpt {
    /// The calls.
    pub history: Imported,
    /// The position of each in the stream.
    pub positions: Vec<u32>,
}

/// The result of checking a stream against a rule.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct StreamReport {
    /// The report. Its counterexample refers to the calls of `excerpt`.
    pub report: RuleReport,
    /// The calls of the counterexample, if there is one.
    pub excerpt: Excerpt,
    /// The number of calls that were checked.
    pub calls: usize,
}

impl<'a> Selection<'a> {
    /// Selects the calls whose [outline](Entry::outline) `select` accepts. It may also change them. For `initial`, see
    /// `Calls::initial`. The memory limit applies to the state of a rule, and to each excerpt.
    pub fn new(
        stream: &'a Stream,
        select: impl Fn(&mut Call) -> bool + 'a,
        initial: Option<Datum>,
        memory_limit_bytes: usize,
    ) -> Self {
        Self {
            stream,
            select: Box::new(select),
            initial,
            memory_limit_bytes,
        }
    }

    /// Like [`check_rule`](super::check_rule), without a time limit. `None` if the rule needs the history in memory.
    ///
    /// # Errors
    /// If the history cannot be read, or a call is not an operation of the model.
    pub fn check_rule(&self, model: BuiltIn) -> Result<Option<StreamReport>, ReadError> {
        let rule = rules::in_passes(model);
        rule.map(|rule| self.check(rule)).transpose()
    }

    /// Like [`check_eventual`](super::check_eventual), without a time limit. `None` if the model has no such rule.
    ///
    /// # Errors
    /// If the history cannot be read, or a call is not an operation of the model.
    pub fn check_eventual(&self, model: BuiltIn) -> Result<Option<StreamReport>, ReadError> {
        let rule = rules::eventual(model);
        rule.map(|rule| self.check(rule)).transpose()
    }

    fn check<'s>(&'s self, rule: rules::Rule<Passes<'s>>) -> Result<StreamReport, ReadError> {
        let passes = Passes {
            selection: self,
            state: RefCell::default(),
        };
        let result = rule(&RuleInput {
            calls: &passes,
            marks: self.stream.marks(),
            budget: Budget::new(None, self.memory_limit_bytes),
        });
        let PassState { error, calls, .. } = passes.state.take();
        error.map_or(Ok(()), Err)?;
        let mut report = rules::conclude(result, calls == 0).map_err(|bad| {
            self.stream
                .error((bad.event + 1, Problem::Shape(bad.to_string())))
        })?;
        let mut shown = Loaded::default();
        if let Verdict::Invalid(violation) = &mut report.verdict {
            let found = &mut violation.counterexample;
            shown.positions.clone_from(&found.calls);
            shown.calls = self.calls_at(&found.calls)?;
            found.culprit = found.calls.partition_point(|at| *at < found.culprit) as u32;
            found.calls = (0..found.calls.len() as u32).collect();
        }
        Ok(StreamReport {
            report,
            excerpt: self.finish(shown, self.initial.clone()),
            calls,
        })
    }

    /// The names of the operations in the whole stream.
    pub fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.stream.names.iter()
    }

    /// The initial value of its counters or accounts.
    #[must_use]
    pub fn initial(&self) -> Option<&Datum> {
        self.initial.as_ref()
    }

    /// The calls at these positions, which must be increasing.
    ///
    /// # Errors
    /// If the history cannot be read, or a position is not that of a selected call.
    pub fn calls_at(&self, positions: &[u32]) -> Result<Vec<Call>, ReadError> {
        let mut calls = Vec::new();
        self.scan(|entry| {
            if positions.get(calls.len()) == Some(&entry.position()) {
                calls.push(entry.into_call());
            }
            proceed_if(calls.len() < positions.len())
        })?;
        let Some(position) = positions.get(calls.len()) else {
            return Ok(calls);
        };
        let why = format!("op {position} is missing, so the file has changed; check it again");
        Err(self.stream.error((0, Problem::Shape(why))))
    }

    /// Visits the selected calls in invocation order, until `visit` breaks.
    ///
    /// # Errors
    /// If the history cannot be read.
    pub fn scan(&self, mut visit: impl FnMut(Entry) -> ControlFlow<()>) -> Result<(), ReadError> {
        self.stream
            .scan(&mut |mut entry| match (self.select)(entry.outline_mut()) {
                true => visit(entry),
                false => ControlFlow::Continue(()),
            })
    }

    /// Loads the calls that `keep` returns.
    fn load(&self, mut keep: impl FnMut(Entry) -> Option<Call>) -> Result<Loaded, ReadError> {
        let mut loaded = Loaded::default();
        self.scan(|entry| {
            let at = entry.position();
            keep(entry).into_iter().for_each(|call| loaded.push(at, call));
            proceed_if(self.fits(&loaded).is_ok())
        })?;
        self.fits(&loaded).map(|()| loaded)
    }

    fn fits(&self, loaded: &Loaded) -> Result<(), ReadError> {
        match loaded.bytes * CHECK_MEMORY_FACTOR <= self.memory_limit_bytes {
            true => Ok(()),
            false => Err(self.stream.error((0, Problem::OutOfMemory))),
        }
    }

    fn finish(&self, loaded: Loaded, initial: Option<Datum>) -> Excerpt {
        Excerpt {
            history: self.stream.import(Calls {
                calls: loaded.calls,
                has_times: true,
                initial,
                ..Calls::default()
            }),
            positions: loaded.positions,
        }
    }
}

fn proceed_if(condition: bool) -> ControlFlow<()> {
    match condition {
        true => ControlFlow::Continue(()),
        false => ControlFlow::Break(()),
    }
}

/// An excerpt under construction.
#[derive(Default)]
struct Loaded {
    calls: Vec<Call>,
    positions: Vec<u32>,
    bytes: usize,
}

impl Loaded {
    fn push(&mut self, at: u32, call: Call) {
        self.bytes += bytes(&call);
        self.calls.push(call);
        self.positions.push(at);
    }
}

/// An estimate of the memory of a call.
fn bytes(call: &Call) -> usize {
    fn nested(value: &Datum) -> usize {
        let items = value.as_sequence().unwrap_or_default();
        size_of_val(items) + items.iter().map(nested).sum::<usize>()
    }
    size_of::<Call>() + nested(&call.argument) + call.answer.as_ref().map_or(0, nested)
}

/// A selection as the input of one rule.
struct Passes<'a> {
    selection: &'a Selection<'a>,
    state: RefCell<PassState>,
}

#[derive(Default)]
struct PassState {
    /// The first read error. It overrides the result of the rule.
    error: Option<ReadError>,
    /// The greatest number of calls in a pass.
    calls: usize,
    /// The calls that were retrieved for messages, which took a pass each.
    retrieved: BTreeMap<u32, Call>,
}

impl Source for Passes<'_> {
    fn scan(&self, mut visit: impl FnMut(u32, &Call) -> ControlFlow<()>) -> Result<(), Stop> {
        let mut calls = 0;
        let result = self.selection.scan(|entry| {
            calls += 1;
            visit(entry.position(), &entry.into_call())
        });
        let mut state = self.state.borrow_mut();
        state.calls = state.calls.max(calls);
        result.map_err(|error| {
            state.error.get_or_insert(error);
            Stop::Unreadable
        })
    }

    fn call(&self, at: u32) -> Cow<'_, Call> {
        let PassState { error, retrieved, .. } = &mut *self.state.borrow_mut();
        let call = retrieved.entry(at).or_insert_with(|| {
            let calls = self
                .selection
                .calls_at(&[at])
                .map_err(|new| error.get_or_insert(new));
            let call = calls.ok().and_then(|mut calls| calls.pop());
            call.unwrap_or_else(|| Call::sequential(0, "", Datum::Nil))
        });
        Cow::Owned(call.clone())
    }

    fn has_times(&self) -> bool {
        true
    }

    fn initial(&self) -> Option<&Datum> {
        self.selection.initial.as_ref()
    }
}
