//! The result of a check, with and without its evidence.

use serde::{Deserialize, Serialize};

use crate::counterexample::Counterexample;
use crate::linearizable::UnknownReason;

/// The result of checking a history against a model or a rule, with a counterexample `C` or a reason `U`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict<C = Counterexample, U = UnknownReason> {
    /// The model holds.
    Valid,
    /// The model is violated, as this counterexample shows.
    Invalid(Box<C>),
    /// The check was inconclusive.
    Unknown(U),
}

impl<C, U> Verdict<C, U> {
    /// Whether the model holds.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        matches!(self, Self::Valid)
    }

    /// Whether the model is violated.
    #[must_use]
    pub fn is_invalid(&self) -> bool {
        matches!(self, Self::Invalid(_))
    }

    /// The counterexample of an invalid history.
    #[must_use]
    pub fn counterexample(&self) -> Option<&C> {
        match self {
            Self::Invalid(counterexample) => Some(counterexample),
            Self::Valid | Self::Unknown(_) => None,
        }
    }
}

/// The verdict of a checker on one claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClaimVerdict {
    /// The claim held.
    Valid,
    /// The claim was violated.
    Invalid,
    /// The check was inconclusive.
    Unknown,
}
