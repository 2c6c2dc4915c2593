//! Checks a long history of calls without loading it. The algorithms are in [`splitbrain_checker::model::stream`].

mod transactions;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::Path;

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::{Call, Calls};
use splitbrain_checker::codec::Content;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::evidence::Missing;
use splitbrain_checker::history::Outcome as OpOutcome;
use splitbrain_checker::model::BuiltIn;
use splitbrain_checker::model::stream::{Excerpt, Selection, StreamReport, Window};

use crate::{
    CheckOptions, Claim, EVENTUAL, Error, OWN_RULE, Outcome, Result, Selected, Workload, evidence, plural,
    rules,
};

/// All updates of a long run, and the reads of some read modes.
#[derive(Clone, Copy)]
pub struct Streamed<'a> {
    /// Reads the calls, once for each pass.
    pub selection: &'a Selection<'a>,
    /// The name of the history in error messages.
    pub file: &'a Path,
    /// Their workload. Only a built-in model can be checked in a stream.
    pub workload: Workload<'a>,
    /// For transactions, the positions at which the independent parts begin.
    pub cuts: &'a [u32],
    /// The minimum number of operations in a window of a set, a counter or a queue.
    pub window_ops: usize,
    /// Whether loading the history costs so much that its prefix up to an undecided window is checked first.
    pub is_large: bool,
}

impl Streamed<'_> {
    pub(crate) fn check(&self, claim: &Claim, options: &CheckOptions) -> Result<Outcome> {
        let model = self.workload.model.built_in().ok_or(Error::NeedsCalls)?;
        let outcome = match claim.guarantee {
            _ if self.workload.model.has_transactions() => Some(self.check_transactions(claim, options)?),
            _ if claim.consistency() == Consistency::Eventual => {
                self.by_rule(self.selection.check_eventual(model)?, EVENTUAL)?
            }
            None if model.has_rule() => self.by_rule(self.selection.check_rule(model)?, OWN_RULE)?,
            None => self.by_windows(model, claim, options)?,
            Some(_) => None,
        };
        let mut outcome = outcome.ok_or(Error::NeedsCalls)?;
        if outcome.verdict == ClaimVerdict::Valid {
            let missing = self.missing(model, options)?;
            outcome.require(|| missing);
        }
        Ok(outcome.with_inline_warnings())
    }

    /// The evidence that a valid history lacks. The first few calls usually have all of it.
    fn missing(&self, model: BuiltIn, options: &CheckOptions) -> Result<Vec<Missing>> {
        let mut unseen = BTreeSet::from_iter(self.selection.names());
        let (mut examples, mut has_dependent_result) = (Vec::<Call>::new(), false);
        self.selection.scan(|entry| {
            let call = entry.outline();
            if !examples
                .iter()
                .any(|it| (&it.f, it.outcome) == (&call.f, call.outcome))
            {
                examples.push(call.clone());
                unseen.retain(|name| **name != call.f || call.outcome != OpOutcome::Ok);
            }
            has_dependent_result = has_dependent_result
                || evidence::any_dependent([entry.into_call()], model, self.selection.initial(), options);
            match has_dependent_result && unseen.is_empty() {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        })?;
        // Only the whole history shows whether an indeterminate call took effect.
        let needs_calls = Cell::new(false);
        let missing = evidence::of_kinds(
            &examples,
            model.into(),
            |_| needs_calls.replace(true),
            || has_dependent_result,
        );
        (!needs_calls.get()).then_some(missing).ok_or(Error::NeedsCalls)
    }

    fn by_rule(&self, report: Option<StreamReport>, rule: &str) -> Result<Option<Outcome>> {
        let Some(found) = report else { return Ok(None) };
        let (shown, model) = (calls(&found.excerpt), self.workload.model);
        let outcome = rules::of_excerpt(shown, found.calls, found.report, rule, model, true);
        Ok(Some(self.workload.locate(
            outcome,
            &shown.calls,
            &found.excerpt.positions,
        )))
    }

    /// Checks linearizability. `None` if only the whole history can decide it.
    fn by_windows(&self, model: BuiltIn, claim: &Claim, options: &CheckOptions) -> Result<Option<Outcome>> {
        let limits = options.renewed().for_part(4).limits();
        let window = match self.selection.linearize(model, self.window_ops, &limits)? {
            None => return Ok(None),
            Some(Err(window)) => window,
            Some(Ok(ops)) => {
                let held = format!("held over {}", plural(ops as u64, "op"));
                return Ok(Some(Outcome::new(ops, ClaimVerdict::Valid, held)));
            }
        };
        // A check of the whole history prefers a permanent loss, and the name of an anomaly must not depend on the size
        // of the file.
        let lost = self.by_rule(self.selection.check_eventual(model)?, EVENTUAL)?;
        if let Some(lost) = lost.filter(is_violation) {
            return Ok(Some(lost));
        }
        let found = self.check_window(&window, claim, &options.renewed())?;
        if is_violation(&found) || !self.is_large {
            return Ok(Some(found).filter(is_violation));
        }
        let prefix = self.selection.prefix(&window)?;
        let found = self
            .selected(&prefix)
            .check(claim, &options.renewed().for_part(4))?;
        Ok(Some(found).filter(is_violation))
    }

    /// Checks the operations that concern a window. Only a violation applies to the whole history.
    fn check_window(&self, window: &Window, claim: &Claim, options: &CheckOptions) -> Result<Outcome> {
        let excerpt = self.selection.excerpt(window)?;
        let mut outcome = self
            .selected(&excerpt)
            .decide(claim, options)?
            .with_inline_warnings();
        let Some(found) = &mut outcome.counterexample else {
            return Ok(outcome);
        };
        if let Some(initial) = &calls(&excerpt).initial {
            outcome.reason += &format!("; earlier increments that sum to {initial} are not shown");
            found.reason.clone_from(&outcome.reason);
        }
        // The excerpt may have only part of a result, so the counterexample shows the recorded operations.
        let shown = found.ops.iter().map(|op| excerpt.positions[op.index as usize]);
        let positions: Vec<u32> = shown.collect::<BTreeSet<_>>().into_iter().collect();
        let recorded = self.selection.calls_at(&positions)?;
        for op in &mut found.ops {
            let at = positions.partition_point(|at| *at < excerpt.positions[op.index as usize]);
            (op.index, op.text) = (at as u64, recorded[at].to_string());
        }
        Ok(self.workload.locate(outcome, &recorded, &positions))
    }

    fn selected<'e>(&'e self, excerpt: &'e Excerpt) -> Selected<'e> {
        Selected {
            source: &excerpt.history,
            calls: calls(excerpt),
            positions: &excerpt.positions,
            file: self.file,
            workload: self.workload,
            is_complete: false,
        }
    }
}

fn calls(excerpt: &Excerpt) -> &Calls {
    match &excerpt.history.content {
        Content::Calls(calls) => calls,
        Content::Native(_) => unreachable!("a stream is not a native history"),
    }
}

fn is_violation(found: &Outcome) -> bool {
    found.verdict == ClaimVerdict::Invalid
}
