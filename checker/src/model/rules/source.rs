//! The input of the rules that also check [streams](crate::model::stream).
//!
//! Such a rule makes a few passes over the calls and keeps compact state of its own. It identifies a call by its
//! position, and retrieves the call only to describe a violation.

use std::borrow::Cow;
use std::ops::ControlFlow;

use super::Stop;
use crate::call::{Call, Calls, Datum};

/// A history that can be read repeatedly.
pub(in crate::model) trait Source {
    /// Visits the calls in invocation order, until `visit` breaks. Their positions increase, but may have gaps.
    fn scan(&self, visit: impl FnMut(u32, &Call) -> ControlFlow<()>) -> Result<(), Stop>;

    /// The call at a position. This may take a pass over the history.
    fn call(&self, at: u32) -> Cow<'_, Call>;

    /// See [`Calls::has_times`].
    fn has_times(&self) -> bool;

    /// See [`Calls::initial`].
    fn initial(&self) -> Option<&Datum>;

    /// Visits the calls until `visit` fails.
    fn each(&self, mut visit: impl FnMut(u32, &Call) -> Result<(), Stop>) -> Result<(), Stop> {
        let mut result = Ok(());
        self.scan(|at, call| {
            visit(at, call).map_or_else(
                |stop| {
                    result = Err(stop);
                    ControlFlow::Break(())
                },
                ControlFlow::Continue,
            )
        })?;
        result
    }

    /// Whether any call satisfies `predicate`.
    fn any(&self, predicate: impl Fn(&Call) -> bool) -> Result<bool, Stop> {
        let mut is_found = false;
        self.scan(|_, call| {
            is_found = predicate(call);
            match is_found {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        })?;
        Ok(is_found)
    }

    /// The client of a call, as in "process 3".
    fn who(&self, at: u32) -> String {
        format!("process {}", self.call(at).process)
    }
}

impl Source for Calls {
    fn scan(&self, mut visit: impl FnMut(u32, &Call) -> ControlFlow<()>) -> Result<(), Stop> {
        let _ = (0..).zip(&self.calls).try_for_each(|(at, call)| visit(at, call));
        Ok(())
    }

    fn call(&self, at: u32) -> Cow<'_, Call> {
        Cow::Borrowed(&self.calls[at as usize])
    }

    fn has_times(&self) -> bool {
        self.has_times
    }

    fn initial(&self) -> Option<&Datum> {
        self.initial.as_ref()
    }
}
