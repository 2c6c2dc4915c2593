//! What a history is checked against.

use splitbrain_checker::call::Datum;
use splitbrain_checker::consistency::Consistency;
use splitbrain_isolation::Level;

use crate::Model;

/// The claim that the workload's own invariant holds.
pub const OWN_RULE: &str = "own-rule";
/// The claim that acknowledged writes are eventually visible.
pub const EVENTUAL: &str = "eventual";

/// A consistency model or an isolation level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    /// A consistency model.
    Consistency(Consistency),
    /// An isolation level.
    Level(Level),
}

/// What a history is checked against.
#[derive(Clone, Debug, Default)]
pub struct Claim {
    /// The data model. By default, it is inferred from the operations.
    pub model: Option<Model>,
    /// By default, the rule of the model if it has one, and otherwise linearizability.
    pub guarantee: Option<Guarantee>,
    /// The initial value that the user specified. [`prepare`](crate::prepare()) applies it to the history.
    pub initial: Option<Datum>,
}

impl From<Consistency> for Claim {
    fn from(model: Consistency) -> Self {
        Self {
            guarantee: Some(Guarantee::Consistency(model)),
            ..Self::default()
        }
    }
}

impl Claim {
    /// The claim of this name that a read mode makes for a workload of `model`.
    #[must_use]
    pub fn named(model: Model, name: &str) -> Self {
        let weaker = name.parse().ok().filter(|it| *it != Consistency::Linearizable);
        let level = name.parse().ok().map(Guarantee::Level);
        Self {
            model: Some(model),
            guarantee: level.or(weaker.map(Guarantee::Consistency)),
            initial: None,
        }
    }

    /// Its consistency model. That of an isolation level is linearizability, which implies every level.
    #[must_use]
    pub fn consistency(&self) -> Consistency {
        match self.guarantee {
            Some(Guarantee::Consistency(model)) => model,
            Some(Guarantee::Level(_)) | None => Consistency::Linearizable,
        }
    }

    /// Its isolation level, if it has one.
    #[must_use]
    pub fn level(&self) -> Option<Level> {
        match self.guarantee? {
            Guarantee::Level(level) => Some(level),
            Guarantee::Consistency(_) => None,
        }
    }

    /// The name of what a history of `model` is checked for.
    #[must_use]
    pub fn name(&self, model: Model) -> &'static str {
        match (self.level(), self.consistency()) {
            (Some(level), _) => level.name(),
            (None, Consistency::Eventual) => EVENTUAL,
            _ if model.has_rule() => OWN_RULE,
            (None, consistency) => consistency.name(),
        }
    }
}
