//! The planted bugs. Each breaks one rule that makes replicas agree in the end, or keeps what a client was told.

use splitbrain_consensus::{Planted, describe_mutants};

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// An update is acknowledged and told on while it is on its way to the disk.
    AckBeforeDisk,
    /// A node's total is added to its earlier one.
    CountsAdded,
    /// Who has heard of an update claims to know all before it.
    DigestClaimsGaps,
    /// A restarted node begins its logical clock anew.
    ClockNotRestored,
    /// A node that hears of a later time does not go on from there.
    ClockNotAdvanced,
    /// A register holds what came last, not what was written last.
    LastArrivalWins,
    /// The last element is left out when the log is rewritten.
    RewriteLosesElement,
    /// Each life of a node gives out the same ids.
    IdsBeginAnew,
}

/// All planted bugs.
pub const MUTANTS: &[Planted<Mutant>] = &[
    Planted {
        mutant: Mutant::AckBeforeDisk,
        name: "ack-before-disk",
        breaks: "an update is on the disk of the node that accepted it before it is exposed",
        anomaly: "lost element after power failure",
    },
    Planted {
        mutant: Mutant::CountsAdded,
        name: "counts-added",
        breaks: "counters are merged per node, and the later total replaces the earlier one (Shapiro et al. \
             2011)",
        anomaly: "counter value too high",
    },
    Planted {
        mutant: Mutant::DigestClaimsGaps,
        name: "digest-claims-gaps",
        breaks: "a digest lists only updates that the node has, since a rumor may die out before it reaches \
             every node (Demers et al. 1987; van Renesse et al. 2008)",
        anomaly: "an element that never reaches some nodes",
    },
    Planted {
        mutant: Mutant::ClockNotRestored,
        name: "clock-not-restored",
        breaks: "a restarted node never reuses a timestamp",
        anomaly: "a write that loses to an older one, non-monotonic reads at a node",
    },
    Planted {
        mutant: Mutant::ClockNotAdvanced,
        name: "clock-not-advanced",
        breaks: "a node that receives a timestamp issues only later ones afterwards (Lamport 1978)",
        anomaly: "a write that loses to an older one, non-monotonic reads at a node",
    },
    Planted {
        mutant: Mutant::LastArrivalWins,
        name: "last-arrival-wins",
        breaks: "the write with the later timestamp wins, not the one that arrives later (Shapiro et al. 2011)",
        anomaly: "non-monotonic reads at a node",
    },
    Planted {
        mutant: Mutant::RewriteLosesElement,
        name: "rewrite-loses-element",
        breaks: "a compacted log keeps every update that was not superseded",
        anomaly: "element lost by a restarted node",
    },
    Planted {
        mutant: Mutant::IdsBeginAnew,
        name: "ids-begin-anew",
        breaks: "an id includes the incarnation of the node that issued it",
        anomaly: "duplicate id",
    },
];

describe_mutants!(Mutant, MUTANTS);

/// A node is given a mutant of either kind by its name alone.
#[test]
fn no_mutant_shares_its_name_with_one_of_the_service() {
    let mut names = splitbrain_service::MUTANTS.iter().map(|info| info.name);
    assert!(names.all(|name| name.parse::<Mutant>().is_err()));
}
