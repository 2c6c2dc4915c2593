//! The sample of a long history that its report shows.

use std::ops::ControlFlow;

use splitbrain_check::Operation;
use splitbrain_check::abbreviate::shortened;
use splitbrain_checker::call::Call;
use splitbrain_checker::codec::Entry;
use splitbrain_checker::history::OpIndex;
use splitbrain_reports::results::CounterexampleOp;

use super::Streamed;
use crate::check::sample::Sample;
use crate::check::{RunHistory, run_history};
use crate::failure::{Failure, Result};

/// Callers see the ops in batches of this size.
const BATCH_OPS: usize = 4096;
/// The report shows this many ops before and after each op of a counterexample.
const NEAR_OPS: u64 = 200;
/// The report shows this many characters of an op.
const TEXT_CHARS_MAX: usize = 200;

impl Streamed<'_> {
    fn visit(&self, mut each: impl FnMut(Operation, Entry)) -> Result<()> {
        let scanned = self.stream.scan(&mut |entry| {
            let call = entry.outline();
            let place = run_history::place(call, self.plan);
            each(run_history::operation(call, place, self.ops), entry);
            ControlFlow::Continue(())
        });
        scanned.map_err(|error| Failure::Input(error.to_string()))
    }

    /// Lets `add` extend a batch for each operation, and passes the batches to `each`.
    fn in_batches(
        &self,
        each: &mut dyn FnMut(&RunHistory<'_>),
        mut add: impl FnMut(&mut Vec<Operation>, Operation, &Entry),
    ) -> Result<()> {
        let mut batch = RunHistory::without_values(run_history::empty(self.plan.header()), Vec::new());
        self.visit(|op, entry| {
            add(&mut batch.operations.ops, op, &entry);
            if batch.operations.ops.len() >= BATCH_OPS {
                each(&batch);
                batch.operations.ops.clear();
            }
        })?;
        each(&batch);
        Ok(())
    }

    /// Passes all [requests](RunHistory::into_requests) to `each`, in batches.
    pub(in crate::check) fn requests(&self, each: &mut dyn FnMut(&RunHistory<'_>)) -> Result<()> {
        self.in_batches(each, |batch, op, entry| {
            batch.extend(run_history::requests(op, entry.outline(), self.ops));
        })
    }

    /// A sample of a history of so many `ops`, without their descriptions. `each` sees all ops, in batches.
    pub(in crate::check) fn sample(
        &self,
        ops: u64,
        each: &mut dyn FnMut(&RunHistory<'_>),
    ) -> Result<RunHistory<'static>> {
        let mut sample = Sample::new(ops);
        self.in_batches(each, |batch, op, entry| {
            sample.push(OpIndex(entry.position()), op);
            batch.push(op);
        })?;
        let (operations, _) = sample.finish(run_history::empty(self.plan.header()));
        let mut run = RunHistory::without_values(operations, Vec::new());
        if self.stream.is_truncated() {
            run.warnings
                .push("the last line is truncated and was not checked".to_owned());
        }
        Ok(run)
    }

    /// Adds the ops around those that a counterexample shows to a sample, and describes all of its ops.
    pub(in crate::check) fn describe(
        &self,
        run: &mut RunHistory<'_>,
        shown: &[CounterexampleOp],
    ) -> Result<()> {
        let (mut operations, mut texts) = (run_history::empty(self.plan.header()), Vec::new());
        let mut total = 0;
        self.visit(|op, entry| {
            let index = OpIndex(entry.position());
            let is_near = |op: &CounterexampleOp| op.index.abs_diff(index.0.into()) <= NEAR_OPS;
            total += 1;
            if run.operations.origin.binary_search(&index).is_ok() || shown.iter().any(is_near) {
                operations.origin.push(index);
                operations.ops.push(op);
                texts.push(text(&entry.into_call()));
            }
        })?;
        if operations.ops.len() == total {
            operations.origin.clear();
        }
        run.replace_sample(operations, texts);
        Ok(())
    }
}

/// An op as the timeline shows it.
fn text(call: &Call) -> String {
    let text = shortened(call, &[]).unwrap_or_else(|| call.to_string());
    match text.char_indices().nth(TEXT_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}
