//! The outcome of a check, whatever the kind of history.

use serde::Serialize;
use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::certificate::{Certificate, NoCertificate};
use splitbrain_checker::linearizable::UnknownReason;
use splitbrain_isolation::{Level, Proof};

use crate::ViolatedRule;
use crate::explanation::Explanation;
use crate::{Counterexample, Model};

/// The outcome of a check.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The number of operations that were checked.
    pub ops: usize,
    /// The model that was named or inferred. It is `None` for [`Input::Registers`](crate::Input::Registers).
    pub model: Option<Model>,
    /// The name of the anomaly, if it has one.
    pub anomaly: Option<String>,
    /// The shape of a counterexample of compact registers, for failure signatures.
    pub shape: Option<String>,
    /// The mode that was asked for, or the one that decides the verdict on several.
    pub read_mode: Option<String>,
    /// The verdict.
    pub verdict: ClaimVerdict,
    /// Why, in a sentence.
    pub reason: String,
    /// Whether the verdict is unknown only because the history could not have failed.
    pub lacks_evidence: bool,
    /// What was not decided when a limit was reached.
    pub undecided: Option<Left>,
    /// The ops that show a violation.
    pub counterexample: Option<Counterexample>,
    /// What is known of it besides.
    pub explanation: Option<Explanation>,
    /// What shows the verdict, where a witness is wanted.
    pub certificate: Option<Certified>,
    /// Why the verdict says less than it seems to, a sentence each.
    pub warnings: Vec<String>,
    /// The anomalies that occurred although the isolation level held.
    pub allowed: Vec<String>,
    /// The violated rules of a custom checker that names them.
    pub rules: Vec<ViolatedRule>,
}

/// What shows a verdict, or why nothing does.
#[derive(Clone, Debug)]
pub enum Certified {
    /// Of linearizability.
    Linearizability(Result<Certificate, NoCertificate>),
    /// Of an isolation level.
    Isolation(Level, Result<Proof, String>),
}

impl Outcome {
    /// The class of the anomaly that its explanation shows.
    pub(crate) fn class(&self) -> Option<&'static str> {
        self.explanation.as_ref()?.class
    }

    /// A verdict on so many ops, with its reason.
    #[must_use]
    pub fn new(ops: usize, verdict: ClaimVerdict, reason: String) -> Self {
        Self {
            reason,
            ..Self::empty(ops, verdict)
        }
    }

    /// The same with its warnings appended to its reason, because the claim of a run has no other place for them.
    #[must_use]
    pub fn with_inline_warnings(mut self) -> Self {
        for warning in self.warnings.drain(..) {
            self.reason += &format!("; {warning}");
        }
        self
    }

    /// The verdict `unknown` on so many ops.
    pub(crate) fn unknown(ops: usize, reason: &str) -> Self {
        Self::new(ops, ClaimVerdict::Unknown, reason.to_owned())
    }

    /// A verdict on so many ops, with nothing to say of it yet.
    #[must_use]
    pub fn empty(ops: usize, verdict: ClaimVerdict) -> Self {
        Self {
            ops,
            model: None,
            anomaly: None,
            shape: None,
            read_mode: None,
            verdict,
            reason: String::new(),
            lacks_evidence: false,
            undecided: None,
            counterexample: None,
            explanation: None,
            certificate: None,
            warnings: Vec::new(),
            allowed: Vec::new(),
            rules: Vec::new(),
        }
    }
}

/// What was not decided when a limit was reached, as `--json` says it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Left {
    /// Objects without a verdict,
    objects: usize,
    /// of so many.
    of_objects: usize,
    /// That of which most was left, where there are several.
    object: Option<String>,
    /// So many of its ops that returned were explained, in the order of their returns,
    ops: Option<usize>,
    /// of so many.
    of_ops: Option<usize>,
}

impl Left {
    pub(crate) fn of(reason: &UnknownReason) -> Option<Self> {
        let UnknownReason::LimitExceeded(undecided) = reason else {
            return None;
        };
        let furthest = undecided.furthest.as_ref();
        Some(Self {
            objects: undecided.objects,
            of_objects: undecided.of,
            object: furthest.and_then(|(name, _)| name.clone()),
            ops: furthest.map(|(_, reached)| reached.ops),
            of_ops: furthest.map(|(_, reached)| reached.of),
        })
    }
}
