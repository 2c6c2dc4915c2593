//! The outcome of a check, whatever the kind of history.

use serde::Serialize;
use splitbrain_checker::certificate::{Certificate, NoCertificate};
use splitbrain_checker::linearizable::UnknownReason;
use splitbrain_isolation::{Level, Proof};
use splitbrain_reports::results::{ClaimVerdict, Counterexample};

use super::explanation::Explanation;

/// What was judged of a file, and how it came out.
#[derive(Debug)]
pub struct Judged {
    /// How many ops.
    pub ops: usize,
    /// The mode that was asked for, or the one that decides the verdict on several.
    pub read_mode: Option<String>,
    /// The verdict.
    pub verdict: ClaimVerdict,
    /// Why, in a sentence.
    pub reason: String,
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
}

/// What shows a verdict, or why nothing does.
#[derive(Debug)]
pub enum Certified {
    /// Of linearizability.
    Linearizability(Result<Certificate, NoCertificate>),
    /// Of an isolation level.
    Isolation(Level, Result<Proof, String>),
}

impl Judged {
    /// The verdict `unknown` on so many ops.
    pub(super) fn unknown(ops: usize, reason: &str) -> Self {
        Self {
            reason: reason.to_owned(),
            ..Self::empty(ops, ClaimVerdict::Unknown)
        }
    }

    /// A verdict on so many ops, with nothing to say of it yet.
    #[must_use]
    pub fn empty(ops: usize, verdict: ClaimVerdict) -> Self {
        Self {
            ops,
            read_mode: None,
            verdict,
            reason: String::new(),
            undecided: None,
            counterexample: None,
            explanation: None,
            certificate: None,
            warnings: Vec::new(),
            allowed: Vec::new(),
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
    pub(super) fn of(reason: &UnknownReason) -> Option<Self> {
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

/// What was found of calls that a run claims something of.
#[derive(Clone, Debug)]
pub struct JudgedCalls {
    /// The verdict.
    pub verdict: ClaimVerdict,
    /// Why, in a sentence.
    pub reason: String,
    /// The anomalies that occurred although the isolation level held.
    pub allowed: Vec<String>,
    /// What kind of violation it is, where that has a name.
    pub kind: Option<&'static str>,
    /// The calls that show it, by their places in those that were judged.
    pub counterexample: Option<Counterexample>,
}

impl From<Judged> for JudgedCalls {
    fn from(result: Judged) -> Self {
        Self {
            verdict: result.verdict,
            reason: [vec![result.reason], result.warnings].concat().join("; "),
            allowed: result.allowed,
            kind: result.explanation.as_ref().and_then(Explanation::class),
            counterexample: result.counterexample,
        }
    }
}
