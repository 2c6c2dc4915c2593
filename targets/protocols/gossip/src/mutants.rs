//! Mutants: deliberate bugs that each break one rule needed for convergence or for the guarantees to clients.

use splitbrain_consensus::{MutantDescription, describe_mutants};

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// An update is acknowledged and gossiped before it is durable.
    AckBeforeDisk,
    /// A node's counter total is added to its previous total instead of replacing it.
    CountsAdded,
    /// A digest that lists an update also lists all earlier ones from its origin.
    DigestClaimsGaps,
    /// A restart resets the Lamport clock.
    ClockNotRestored,
    /// Received timestamps do not advance the Lamport clock.
    ClockNotAdvanced,
    /// A register keeps the write that arrived last instead of the one with the latest timestamp.
    LastArrivalWins,
    /// Log compaction drops the last set element.
    RewriteLosesElement,
    /// Generated IDs omit the node's incarnation.
    IdsRestart,
}

/// All mutants.
pub const MUTANTS: &[MutantDescription<Mutant>] = &[
    MutantDescription {
        mutant: Mutant::AckBeforeDisk,
        name: "ack-before-disk",
        breaks: "an update is on the disk of the node that accepted it before it is exposed",
        anomaly: "lost element after power failure",
    },
    MutantDescription {
        mutant: Mutant::CountsAdded,
        name: "counts-added",
        breaks: "counters are merged per node, and the later total replaces the earlier one (Shapiro et al. \
             2011)",
        anomaly: "counter value too high",
    },
    MutantDescription {
        mutant: Mutant::DigestClaimsGaps,
        name: "digest-claims-gaps",
        breaks: "a digest lists only updates that the node has, since a rumor may die out before it reaches \
             every node (Demers et al. 1987; van Renesse et al. 2008)",
        anomaly: "an element that never reaches some nodes",
    },
    MutantDescription {
        mutant: Mutant::ClockNotRestored,
        name: "clock-not-restored",
        breaks: "a restarted node never reuses a timestamp",
        anomaly: "a write that loses to an older one, non-monotonic reads at a node",
    },
    MutantDescription {
        mutant: Mutant::ClockNotAdvanced,
        name: "clock-not-advanced",
        breaks: "a node that receives a timestamp issues only later ones afterwards (Lamport 1978)",
        anomaly: "a write that loses to an older one, non-monotonic reads at a node",
    },
    MutantDescription {
        mutant: Mutant::LastArrivalWins,
        name: "last-arrival-wins",
        breaks: "the write with the later timestamp wins, not the one that arrives later (Shapiro et al. 2011)",
        anomaly: "non-monotonic reads at a node",
    },
    MutantDescription {
        mutant: Mutant::RewriteLosesElement,
        name: "rewrite-loses-element",
        breaks: "a compacted log keeps every update that was not superseded",
        anomaly: "element lost by a restarted node",
    },
    MutantDescription {
        mutant: Mutant::IdsRestart,
        name: "ids-begin-anew",
        breaks: "an id includes the incarnation of the node that issued it",
        anomaly: "duplicate id",
    },
];

describe_mutants!(Mutant, MUTANTS);

/// Protocol and service mutants are selected by name alone, so their names must differ.
#[test]
fn no_mutant_shares_its_name_with_one_of_the_service() {
    let mut names = splitbrain_service::MUTANTS.iter().map(|info| info.name);
    assert!(names.all(|name| name.parse::<Mutant>().is_err()));
}
