//! Describes a history that a program's sequential model does not explain.

use serde_json::Value;
use splitbrain_check::custom::describe_briefly;
use splitbrain_checker::around_difference;
use splitbrain_checker::codec::json_value;
use splitbrain_checker::model::Stuck;
use splitbrain_checker::model::window::{self, Requests};
use splitbrain_drivers::secrets::redact;

use super::search::Search;
use crate::workload::checker::Violation;

impl Requests for Search<'_> {
    type Output = Value;

    fn expected(&self, state: &u32, op: &u32) -> Vec<Value> {
        let mut results = Vec::new();
        for (_, result, _) in self.outcomes(*state, *op).unwrap_or_default() {
            if !results.contains(&result) {
                results.push(result);
            }
        }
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
        let window =
            (stuck.dead.first()).and_then(|dead| window::find(self, &self.ops, dead, stuck.culprit, &[]));
        let results = window
            .iter()
            .flat_map(|it| self.expected(&it.last, &self.ops[stuck.culprit as usize].op));
        let results = Vec::from_iter(results.map(|result| masked(&in_history_notation(&result))));
        let mut reason = format!(
            "no linearization explains process {}'s {}",
            call.process,
            describe_briefly(call, &results)
        );
        if let Some(window) = &window {
            let states = [window.first, window.last].map(|state| masked(&self.display(state)));
            let [first, last] = states.each_ref().map(|state| around_difference(state, &states));
            let observed = call.answer.as_ref().map(ToString::to_string);
            let short = Vec::from_iter(results.iter().map(|it| around_difference(it, &observed)));
            let expected = match short.is_empty() {
                true => format!("`{}` is impossible", call.f),
                false => format!("the result is {}", window::alternatives(&short)),
            };
            reason = format!("{reason}. {}", window.describe([&first, &last], &expected));
        }
        self.expected.replace(results);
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

/// A secret cannot be recognized once it is shortened.
fn masked(text: &str) -> String {
    redact(text).to_string()
}

/// A result as the operations of a counterexample show theirs.
fn in_history_notation(result: &Value) -> String {
    let text = result.to_string();
    json_value(&text).map_or(text, |datum| datum.to_string())
}
