//! A counterexample as `results.json` and `check --json` store it.

use serde::{Deserialize, Serialize};

/// One op of a counterexample, ready to be shown.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CounterexampleOp {
    /// The op's index in the history.
    pub index: u64,
    /// The process, or 0 if its name is not a number.
    pub process: u64,
    /// The name of the process, if it is not a number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process_name: Option<String>,
    /// The op in prose: `write 7`, `read -> 4`, `cas 4 -> 9`; or as it was recorded.
    pub text: String,
    /// An abbreviation of `text`, if that is long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_short: Option<String>,
    /// `ok`, `fail` or `info`.
    pub outcome: String,
    /// Invocation, nanoseconds on the history's clock.
    pub start_ns: u64,
    /// Completion; none for an op that never ended.
    pub end_ns: Option<u64>,
    /// Whether this is the op that cannot be explained.
    pub culprit: bool,
    /// How the recorded op was weakened, if it was. A violation under weaker constraints is also one of the
    /// original history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counts_as: Option<String>,
}

/// The smallest sub-history found that violates the claim.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Counterexample {
    /// The read mode whose claim is violated.
    pub read_mode: String,
    /// The violated model.
    pub model: String,
    /// The key, or 0 if it is not a number.
    pub key: u64,
    /// The key as recorded in the history, if it is not a number. Empty if the ops have no key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_name: Option<String>,
    /// Whether the history has no times, so that `start_ns` and `end_ns` of the ops are the numbers of events.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub untimed: bool,
    /// The reason in prose.
    pub reason: String,
    /// The ops, by invocation.
    pub ops: Vec<CounterexampleOp>,
    /// The nodes that served the anomalous op and the op that it contradicts, if they are known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub answered: Vec<Answered>,
    /// The transactions of the dependency cycle, in order. Empty if the violation is not a cycle.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cycle: Vec<CycleStep>,
}

/// A transaction of a cycle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CycleStep {
    /// Its name in the reason and among the ops: `T1`.
    pub txn: String,
    /// Why it comes before the next one: `ww`, `wr`, `rw`, `process` or `realtime`.
    pub dependency: String,
}

/// The node that served an op, and its state at that time. Uncertain details are omitted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Answered {
    /// The op, by its index in the history.
    pub op: u64,
    /// The node.
    pub node: String,
    /// `leader`, `follower`, `candidate` or `observer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Its term or epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// The faults that were active at this node.
    #[serde(default)]
    pub faults: Vec<FaultInForce>,
    /// A summary without a final period: `n2, cut off and still leading term 1, answered 7336`.
    pub text: String,
}

/// A fault that is active at a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultInForce {
    /// Its ID in the run.
    pub id: u32,
    /// Its kind.
    pub kind: String,
    /// Its variant.
    pub variant: String,
}

impl Counterexample {
    /// Sentences that describe the responding nodes. Empty if they are unknown.
    #[must_use]
    pub fn who_answered(&self) -> String {
        // Node names keep their case.
        let sentences = self
            .answered
            .iter()
            .map(|answered| match answered.text.strip_prefix("the ") {
                Some(rest) => format!("The {rest}."),
                None => format!("{}.", answered.text),
            });
        sentences.collect::<Vec<_>>().join(" ")
    }

    /// The key as recorded in the history, or `None` if the ops have no key.
    #[must_use]
    pub fn shown_key(&self) -> Option<String> {
        match self.key_name.as_deref() {
            None => Some(self.key.to_string()),
            Some("") => None,
            Some(name) => Some(name.to_owned()),
        }
    }
}

impl CounterexampleOp {
    /// The completion time, or `None` if it is unknown. An op that was only weakened to `info` still has one.
    #[must_use]
    pub fn returned_ns(&self) -> Option<u64> {
        self.end_ns
            .filter(|_| self.outcome != "info" || self.counts_as.is_some())
    }

    /// The text to display for the op.
    #[must_use]
    pub fn shown(&self) -> &str {
        self.in_short.as_deref().unwrap_or(&self.text)
    }

    /// The display name of the process.
    #[must_use]
    pub fn shown_process(&self) -> String {
        (self.process_name.clone()).unwrap_or_else(|| self.process.to_string())
    }
}

/// The first violation of one of a workload's rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViolatedRule {
    /// The name of the rule, which is the same in every run.
    pub name: String,
    /// What is wrong, in a sentence.
    pub reason: String,
    /// When the operations that show it had ended, on the history's clock.
    pub time_ns: u64,
    /// The last operations that show it, in words.
    pub operations: Vec<String>,
    /// Whether the checker went on to its other rules.
    pub hides_no_rule: bool,
}
