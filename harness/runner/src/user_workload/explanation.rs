//! Describes a history that a program's sequential model does not explain.

use serde_json::Value;
use splitbrain_check::custom::describe_briefly;
use splitbrain_checker::codec::json_value;
use splitbrain_checker::model::Stuck;
use splitbrain_checker::model::window::{self, Requests};

use super::search::Search;
use crate::output::shortened;
use crate::workload::checker::Violation;

impl Requests for Search<'_> {
    type Output = Value;

    fn expected(&self, state: &u32, op: &u32) -> Vec<Value> {
        let mut results = Vec::from_iter(
            self.outcomes(*state, *op)
                .into_iter()
                .map(|(_, result, _)| result),
        );
        results.dedup();
        results
    }

    fn is_same_request(&self, one: &u32, other: &u32) -> bool {
        let [one, other] = [one, other].map(|op| self.first_call(*op));
        (&one.f, &one.argument) == (&other.f, &other.argument)
    }
}

impl Search<'_> {
    pub(super) fn explain(&self, stuck: &Stuck<u32>) -> Violation {
        let (culprit, call) = self.calls[stuck.culprit as usize];
        let mut reason = format!(
            "no linearization explains process {}'s {}",
            call.process,
            describe_briefly(call)
        );
        let window = stuck
            .dead
            .first()
            .and_then(|dead| window::find(self, &self.ops, dead, stuck.culprit));
        if let Some(window) = &window {
            let [first, last] = [window.first, window.last].map(|state| shortened(&self.display(state)));
            let results = self.expected(&window.last, &self.ops[stuck.culprit as usize].op);
            let results = shortened(&Vec::from_iter(results.iter().map(in_history_notation)).join(" or "));
            reason += ". ";
            reason += &window.describe(
                [&first, &last],
                Some(&*results).filter(|it| !it.is_empty()),
                &call.f,
            );
        }
        let shown = window.as_ref().map_or(&stuck.ops, |window| &window.ops);
        Violation {
            kind: "nonlinearizable",
            reason,
            culprit,
            calls: shown
                .iter()
                .map(|position| self.calls[*position as usize].0)
                .collect(),
        }
    }
}

/// A result as the operations of a counterexample show theirs.
fn in_history_notation(result: &Value) -> String {
    let text = result.to_string();
    json_value(&text).map_or(text, |datum| datum.to_string())
}
