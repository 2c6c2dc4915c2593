//! Mutants of the tree, each with a bug that is specific to this kind of service.

use splitbrain_consensus::{MutantDescription, describe_mutants};

/// A mutant: a deliberately injected bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A sequential node is numbered by the current number of children, instead of the number ever created.
    SequenceNumberTwice,
    /// If a step of a multi fails, the earlier steps are not rolled back.
    MultiInParts,
    /// A set also succeeds if it expects the previous version.
    SetTakesOlderVersion,
    /// Ending a session also deletes the ephemeral nodes of the newest session.
    SessionEndTakesNewest,
    /// The last child of a node is not listed.
    ChildrenMissLast,
    /// A set of unchanged data keeps the node's zxid.
    EqualSetKeepsZxid,
}

/// All mutants.
pub const MUTANTS: &[MutantDescription<Mutant>] = &[
    MutantDescription {
        mutant: Mutant::SequenceNumberTwice,
        name: "sequence-number-twice",
        breaks: "no two sequential children of a znode get the same number",
        anomaly: "lost element",
    },
    MutantDescription {
        mutant: Mutant::MultiInParts,
        name: "multi-in-parts",
        breaks: "a multi-operation request applies all of its steps or none",
        anomaly: "wrong total",
    },
    MutantDescription {
        mutant: Mutant::SetTakesOlderVersion,
        name: "set-takes-older-version",
        breaks: "data is replaced only if its version matches the expected version",
        anomaly: "lost increment",
    },
    MutantDescription {
        mutant: Mutant::SessionEndTakesNewest,
        name: "session-end-takes-newest",
        breaks: "a session that ends deletes only its own ephemeral nodes",
        anomaly: "two holders at once",
    },
    MutantDescription {
        mutant: Mutant::ChildrenMissLast,
        name: "children-miss-last",
        breaks: "listing a znode returns all of its children",
        anomaly: "lost element",
    },
    MutantDescription {
        mutant: Mutant::EqualSetKeepsZxid,
        name: "equal-set-keeps-zxid",
        breaks: "every write has its own zxid",
        anomaly: "duplicate id",
    },
];

describe_mutants!(Mutant, MUTANTS);
