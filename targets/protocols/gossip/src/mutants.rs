//! The planted bugs. Each breaks one rule that makes replicas agree in the end, or keeps what a client was told.

use std::fmt;
use std::str::FromStr;

use splitbrain_consensus::{Planted, UnknownMutant};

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

impl Mutant {
    /// What it breaks and how it shows.
    #[must_use]
    pub const fn info(self) -> &'static Planted<Mutant> {
        // The table is in the order of the variants, which a test sees to.
        &MUTANTS[self as usize]
    }
}

impl fmt::Display for Mutant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.info().name)
    }
}

impl FromStr for Mutant {
    type Err = UnknownMutant;

    fn from_str(name: &str) -> Result<Self, UnknownMutant> {
        Planted::named(MUTANTS, name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mutant_is_listed_in_its_place_and_found_by_its_name() {
        for (place, info) in MUTANTS.iter().enumerate() {
            assert_eq!(info.mutant as usize, place);
            assert_eq!(info.name.parse(), Ok(info.mutant));
        }
        assert!("no-such-bug".parse::<Mutant>().is_err());
        // A node is given either kind by its name alone.
        let of_objects = splitbrain_service::MUTANTS.iter().map(|info| info.name);
        assert!(of_objects.into_iter().all(|name| name.parse::<Mutant>().is_err()));
    }
}
