//! The sample of a long history that its report shows.

use std::ops::ControlFlow;

use splitbrain_check::abbreviate::shortened;
use splitbrain_checker::call::Call;
use splitbrain_checker::codec::Entry;
use splitbrain_checker::history::{History, Op, OpIndex};
use splitbrain_reports::results::CounterexampleOp;

use super::Streamed;
use crate::check::partition::{empty, sample::Sample};
use crate::check::{RunHistory, run_history};
use crate::failure::{Failure, Result};

/// Callers see the ops in batches of this size.
const BATCH_OPS: usize = 4096;
/// The report shows this many ops before and after each op of a counterexample.
const NEAR_OPS: u64 = 200;
/// The report shows this many characters of an op.
const TEXT_CHARS_MAX: usize = 200;

impl Streamed<'_> {
    fn visit(&self, mut each: impl FnMut(Op, Entry)) -> Result<()> {
        let scanned = self.stream.scan(&mut |entry| {
            let call = entry.outline();
            each(
                run_history::as_op(call, run_history::place(call, self.plan), self.ops),
                entry,
            );
            ControlFlow::Continue(())
        });
        scanned.map_err(|error| Failure::Input(error.to_string()))
    }

    /// Passes all [requests](RunHistory::into_requests) to `each`, in batches.
    pub(in crate::check) fn requests(&self, each: &mut dyn FnMut(&History)) -> Result<()> {
        let mut batch = empty(self.plan);
        self.visit(|op, entry| {
            batch
                .ops
                .extend(run_history::requests(op, entry.outline(), self.ops));
            if batch.ops.len() >= BATCH_OPS {
                each(&batch);
                batch.ops.clear();
            }
        })?;
        each(&batch);
        Ok(())
    }

    /// A sample of a history of so many `ops`, without their descriptions. `each` sees all ops, in batches.
    pub(in crate::check) fn sample(
        &self,
        ops: u64,
        each: &mut dyn FnMut(&History),
    ) -> Result<RunHistory<'static>> {
        let (mut sample, mut batch) = (Sample::new(ops), empty(self.plan));
        self.visit(|op, entry| {
            sample.push(OpIndex(entry.position()), &op);
            batch.ops.push(op);
            if batch.ops.len() == BATCH_OPS {
                each(&batch);
                batch.ops.clear();
            }
        })?;
        each(&batch);
        let mut run = RunHistory::of_registers(sample.finish(empty(self.plan)).0);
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
        let sampled = std::mem::take(&mut run.history.origin);
        run.history.ops = Vec::new();
        let (history, texts, mut total) = (&mut run.history, &mut run.sample_texts, 0);
        self.visit(|op, entry| {
            let index = OpIndex(entry.position());
            total += 1;
            if sampled.binary_search(&index).is_ok()
                || shown
                    .iter()
                    .any(|op| op.index.abs_diff(index.0.into()) <= NEAR_OPS)
            {
                history.origin.push(index);
                history.ops.push(op);
                texts.push(text(&entry.into_call()));
            }
        })?;
        if history.ops.len() == total {
            history.origin.clear();
        }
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
