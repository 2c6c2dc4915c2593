//! Counterexamples: the few operations that show a violation, with an explanation.

mod anomaly;
mod blame;
pub(crate) mod candidate;
mod classify;
mod explain;
mod prose;
mod prune;
mod repeated;
mod shape;
mod shrink;
mod steps;

pub use anomaly::{AnomalyClass, UnknownAnomaly};
pub(crate) use explain::{explain, refuted_by};
pub use prose::duration;
pub(crate) use prose::{Explainer, gap};
pub use steps::ExplainedStep;

use serde::{Deserialize, Serialize};

use crate::certificate::Proof;
use crate::history::{Action, History, Key, Op, OpIndex, Outcome, Value};
use crate::linearizable::Algorithm;

/// The evidence of a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counterexample {
    /// The class of the violation.
    pub class: AnomalyClass,
    /// The key of the culprit.
    pub key: Key,
    /// The operation that cannot be explained.
    pub culprit: OpIndex,
    /// The explanation, in a sentence or two.
    pub reason: String,
    /// The operations involved, including the culprit, in order of invocation. They are inconsistent regardless of the
    /// rest of the history.
    pub ops: Vec<EvidenceOp>,
    /// Whether no rule of [`crate::certificate`] allows omitting another operation. The only write of an observed value
    /// is always kept, so that the value does not appear unwritten.
    pub minimal: bool,
    /// The algorithms that confirmed that these operations alone are not linearizable. It is empty for weaker models,
    /// whose violations are pairs of operations that the reason names. It is also empty if every algorithm reached its
    /// time or memory limit, which the reason then states.
    pub verified_by: Vec<Algorithm>,
    /// A proof that needs no search, if the model is linearizability and one exists among these operations. It applies
    /// to the whole history, with the operations as recorded.
    pub proof: Option<Proof>,
    /// A few orders of these operations that explain everything that completed before the culprit.
    pub dead: Vec<DeadOrder>,
}

/// A partial linearization that could not be extended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadOrder {
    /// The register's value at its end.
    pub held: Option<Value>,
    /// The operations, in order.
    pub order: Vec<OpIndex>,
}

/// An operation of a counterexample.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EvidenceOp {
    /// Its index in the recorded history.
    pub index: OpIndex,
    /// The operation, after any weakening.
    pub op: Op,
    /// How it was weakened, if it was.
    pub weakened: Option<Weakening>,
}

/// A relaxation of an operation, which lets a counterexample omit others. A valid history remains valid when its
/// operations are weakened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Weakening {
    /// A successful cas is treated as a plain write, ignoring its expected value.
    AsWrite,
    /// An operation that had not completed when the culprit did is treated as indeterminate.
    Pending,
    /// Both.
    AsPendingWrite,
}

impl Counterexample {
    /// The operations as a history that can be checked again. `of` is the original history.
    #[must_use]
    pub fn history(&self, of: &History) -> History {
        History {
            ops: self.ops.iter().map(|e| e.op.clone()).collect(),
            origin: self.ops.iter().map(|e| e.index).collect(),
            read_modes: of.read_modes.clone(),
            nodes: of.nodes.clone(),
            is_untimed: of.is_untimed,
        }
    }

    /// Smaller is better: earlier, because later anomalies may only be consequences, and then fewer ops.
    pub(crate) fn rank(&self) -> (u64, usize, OpIndex) {
        let culprit = self.ops.iter().find(|evidence| evidence.index == self.culprit);
        (
            culprit.map_or(u64::MAX, |evidence| evidence.op.end_ns()),
            self.ops.len(),
            self.culprit,
        )
    }
}

impl Op {
    /// A short description with the result: `write 7`, `read -> 4`, `cas 4 -> 9`, `cas 4 -> 9 (found 5)`.
    #[must_use]
    pub fn describe(&self) -> String {
        match (self.action, self.outcome, self.observed) {
            (Action::Read, Outcome::Ok, Some(observed)) => format!("read -> {}", Shown(observed)),
            (Action::Cas { from, to }, Outcome::Fail, Some(found)) => {
                format!("cas {from} -> {to} (found {})", Shown(found))
            }
            (action, ..) => action.to_string(),
        }
    }
}

/// Displays a value or nil.
pub(crate) struct Shown(pub(crate) Option<Value>);

impl std::fmt::Display for Shown {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            Some(value) => write!(f, "{value}"),
            None => f.write_str("nil"),
        }
    }
}
