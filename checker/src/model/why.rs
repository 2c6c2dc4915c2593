//! Explains in one sentence, supported by a few ops, why a history has no linearization.
//!
//! Most violations reduce to one question about the object for which the culprit observed the wrong answer: is 2 in the
//! set, or does the register hold 5? The effect of an op on the answer depends on the model ([`Change`]), but the
//! argument that no order explains the observation does not ([`Case::explain_question`]). If no such question is found,
//! a generic reason is reported.

use super::TimedOp;
use crate::around_difference;
use crate::call::{Call, Calls, Datum, short};
use crate::counterexample::gap;
use crate::history::Outcome;

/// The maximum number of questions about one response, for example about the elements missing from a set. Each question
/// scans all ops.
pub(super) const QUESTIONS_MAX: usize = 16;

/// The maximum length of a call's description in a sentence, in characters.
const CALL_CHARS: usize = 60;

/// A non-linearizable object and its counterexample.
pub(super) struct Case<'a, O> {
    pub(super) calls: &'a Calls,
    /// All ops of the object.
    pub(super) ops: &'a [TimedOp<O>],
    /// The position of each op among the calls.
    pub(super) positions: &'a [u32],
    /// The op that cannot be explained.
    pub(super) culprit: u32,
    /// The ops of the counterexample in ascending order. They are most of the history if shrinking ran out of time.
    pub(super) shown: &'a [u32],
}

/// The effect of an op on the condition that the culprit observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Nothing,
    /// Establishes the condition, or may establish it.
    So,
    /// Ends the condition.
    Not,
    /// Requires the condition and ends it, as the culprit does. Two such ops cannot rely on the same occurrence.
    Takes,
}

/// A condition that the culprit observed.
pub(super) struct Question<'a, O> {
    /// The observation, as the start of a sentence: "process 1's read lacks 2".
    pub(super) saw: String,
    /// The action that establishes the condition, to follow "nobody": "removed it". Empty if no op can establish it.
    pub(super) made: String,
    /// Whether the condition holds initially.
    pub(super) at_first: bool,
    pub(super) change: &'a dyn Fn(&O) -> Change,
    /// Whether an op that does not affect the condition observed it to be false.
    pub(super) shows_not: &'a dyn Fn(&O) -> bool,
    /// What such an op did, to follow "had" if its response may be long: "found it".
    pub(super) showed: &'static str,
    /// What an op did to end the condition, if its text may be too long to print: "appended it".
    pub(super) ended: &'static str,
    /// Whether a failed call would have established the condition.
    pub(super) failed: &'a dyn Fn(&Call) -> bool,
}

impl<O> Case<'_, O> {
    /// The op that cannot be explained.
    pub(super) fn culprit(&self) -> &O {
        &self.ops[self.culprit as usize].op
    }

    /// The call of an op.
    pub(super) fn call(&self, op: u32) -> &Call {
        &self.calls.calls[self.positions[op as usize] as usize]
    }

    /// The process of an op, such as "process 1".
    pub(super) fn who(&self, op: u32) -> String {
        format!("process {}", self.call(op).process)
    }

    /// A value as part of a sentence, with what distinguishes it from the others in the counterexample.
    pub(super) fn value(&self, datum: &Datum) -> String {
        let calls = self
            .shown
            .iter()
            .rev()
            .take(QUESTIONS_MAX)
            .map(|op| self.call(*op));
        let values = calls.flat_map(|call| call.answer.iter().chain([&call.argument]));
        around_difference(&datum.to_string(), values.map(Datum::to_string))
    }

    /// When the culprit returned. Ops that began later cannot explain it.
    pub(super) fn end_ns(&self) -> u64 {
        self.ops[self.culprit as usize].end_ns.unwrap_or(u64::MAX)
    }

    /// The other ops that had begun when the culprit returned.
    pub(super) fn others(&self) -> impl Iterator<Item = (u32, &TimedOp<O>)> {
        let by_then = |(at, op): &(u32, &TimedOp<O>)| *at != self.culprit && op.start_ns <= self.end_ns();
        (0..).zip(self.ops).filter(by_then)
    }

    /// The other ops that are in the counterexample.
    pub(super) fn shown(&self) -> impl Iterator<Item = (u32, &TimedOp<O>)> {
        self.others().filter(|(at, _)| self.is_shown(*at))
    }

    pub(super) fn is_shown(&self, at: u32) -> bool {
        self.shown.binary_search(&at).is_ok()
    }

    /// The other ops in the counterexample that returned before the culprit began.
    pub(super) fn before(&self) -> impl Iterator<Item = (u32, &TimedOp<O>)> {
        let start_ns = self.ops[self.culprit as usize].start_ns;
        self.shown()
            .filter(move |(_, op)| op.end_ns.is_some_and(|end| end < start_ns))
    }

    /// Describes an op that preceded the culprit: "process 0's add 2 had returned 1.0 ms before the read began".
    pub(super) fn returned(&self, op: u32) -> String {
        format!(
            "{} had returned {}",
            describe_call(self.call(op)),
            self.before_culprit(op)
        )
    }

    /// Describes the gap between such an op and the culprit: "1.0 ms before the read began".
    fn before_culprit(&self, op: u32) -> String {
        let culprit = self.call(self.culprit);
        let gap = self.gap(self.ops[op as usize].end_ns.unwrap_or(0), culprit.invoked_ns);
        format!("{gap} before the {} began", noun(culprit))
    }

    fn gap(&self, from_ns: u64, to_ns: u64) -> String {
        gap(to_ns.saturating_sub(from_ns), self.calls.has_times)
    }

    /// Explains why the culprit's observation is impossible. Returns `None` if this question does not explain it.
    pub(super) fn explain_question(&self, question: &Question<'_, O>) -> Option<String> {
        let change = |op: &TimedOp<O>| (question.change)(&op.op);
        let Question { saw, made, .. } = question;
        // The latest end of the ops that may have established the condition.
        let so = self.others().filter(|(_, op)| change(op) == Change::So);
        let last_so = so.map(|(_, op)| op.end_ns.unwrap_or(u64::MAX)).max();
        if last_so.is_none() && !question.at_first {
            return Some(format!("{saw}, but {}", self.never(question)));
        }
        let is_after = |time: u64| last_so.is_none_or(|last| last < time);
        let again = match made.is_empty() {
            true => String::new(),
            false => format!(", and no op {made} since"),
        };
        let contradicts = |op: &TimedOp<O>| match change(op) {
            Change::Not | Change::Takes => true,
            Change::Nothing => (question.shows_not)(&op.op),
            Change::So => false,
        };
        let before = self
            .before()
            .filter(|(_, op)| contradicts(op) && is_after(op.start_ns));
        if let Some((op, _)) = before.max_by_key(|(_, op)| op.end_ns) {
            let showed = match (change(&self.ops[op as usize]), question.showed) {
                (Change::Not, _) if !question.ended.is_empty() && is_long(self.call(op)) => format!(
                    "{}, which {}, had returned {}",
                    describe_call(self.call(op)),
                    question.ended,
                    self.before_culprit(op)
                ),
                (_, "") | (Change::Not | Change::Takes, _) => self.returned(op),
                (_, showed) => format!("{} had {showed} {}", self.who(op), self.before_culprit(op)),
            };
            return Some(format!("{saw}, but {showed}{again}"));
        }
        let start_ns = self.ops[self.culprit as usize].start_ns;
        let end = (self.end_ns(), self.culprit);
        let mut competitors = self.shown().filter(|(at, op)| {
            let has_returned = op.end_ns.is_some_and(|end_ns| (end_ns, *at) < end);
            change(op) == Change::Takes && has_returned && is_after(op.start_ns.min(start_ns))
        });
        let (competitor, _) = competitors.next()?;
        let competitor = describe_call(self.call(competitor));
        Some(format!(
            "{saw}, and {competitor} succeeded at the same time, though no op {made} in between"
        ))
    }

    /// Explains that nothing established the condition, if no op that may have taken effect did so in time.
    fn never(&self, question: &Question<'_, O>) -> String {
        let culprit = self.call(self.culprit);
        let is_of_object = |call: &&Call| call.key == culprit.key && call.invoked_ns <= self.end_ns();
        let mut failed = self
            .calls
            .calls
            .iter()
            .filter(|call| call.outcome == Outcome::Fail);
        if let Some(call) = failed.find(|call| is_of_object(call) && (question.failed)(call)) {
            return format!("{} failed", describe_call(call).trim_end_matches(" failed"));
        }
        let later = (0..).zip(self.ops).filter(|(_, op)| op.start_ns > self.end_ns());
        let later = later.filter(|(_, op)| (question.change)(&op.op) == Change::So);
        match later.min_by_key(|(_, op)| op.start_ns) {
            Some((op, later)) => format!(
                "{} began only {} after the {} had returned",
                describe_call(self.call(op)),
                self.gap(self.end_ns(), later.start_ns),
                noun(culprit)
            ),
            None => format!("no op ever {}", question.made),
        }
    }
}

/// Describes a call: "process 0's add 2", or "process 0's transaction" if the text is long.
pub(super) fn describe_call(call: &Call) -> String {
    let text = call.to_string();
    let what = if is_long(call) { noun(call) } else { &text };
    format!("process {}'s {what}", call.process)
}

/// Whether the text of a call is too long for a sentence.
fn is_long(call: &Call) -> bool {
    call.to_string().chars().count() > CALL_CHARS
}

/// The noun for a call, to follow "the".
fn noun(call: &Call) -> &str {
    match &*call.f {
        "txn" => "transaction",
        f => f,
    }
}

/// A value as part of a sentence.
pub(super) fn value(datum: &Datum) -> String {
    short(&datum.to_string()).into_owned()
}
