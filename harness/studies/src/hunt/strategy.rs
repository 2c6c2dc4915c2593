//! The strategies of a hunt, and the order in which they take turns.

use super::episodes::Shape;
use crate::failure::{Failure, Result};
use crate::names;

/// A way to generate a run.
#[derive(Clone, Copy)]
pub(super) enum Strategy {
    Episodes(Shape),
    /// Timed faults. Each workload gets one such run first.
    Bursts,
    /// A variation of a run that reached new coverage.
    Mutation,
    Crashes,
    /// Many clients on few keys, without faults.
    Contention,
    /// Faults at the messages that earlier runs have logged.
    Pairs,
}

/// The order in which strategies take turns. A slow system completes few runs, so every prefix is diverse.
pub(super) const TURNS: [Strategy; 40] = {
    use Shape::*;
    use Strategy::{Bursts, Contention, Crashes, Episodes, Mutation, Pairs};
    [
        Bursts,
        Episodes(Rotation),
        Episodes(DeposedLeader),
        Episodes(ShortTerms),
        Episodes(LaggingNode),
        Episodes(Rotation),
        Episodes(ContestedElection),
        Episodes(InterruptedChange),
        Episodes(LeaseRace),
        Bursts,
        Pairs,
        Episodes(ShortTerms),
        Crashes,
        Episodes(LateMessage),
        Episodes(ReelectedLeader),
        Episodes(DeposedLeader),
        Episodes(RelayedCatchUp),
        Pairs,
        Bursts,
        Contention,
        Episodes(Chain),
        Episodes(InterruptedChange),
        Episodes(LeaseRace),
        Episodes(ShortTerms),
        Episodes(LaggingNode),
        Episodes(ContestedElection),
        Bursts,
        Episodes(Rotation),
        Episodes(RelayedCatchUp),
        Episodes(LateMessage),
        Episodes(InterruptedChange),
        Episodes(ForgottenLease),
        Episodes(RelayedCatchUp),
        Episodes(ContestedElection),
        Episodes(LeaseRace),
        Episodes(ReelectedLeader),
        Crashes,
        Episodes(LateMessage),
        Mutation,
        Pairs,
    ]
};

impl Strategy {
    pub(super) fn needs_leases(self) -> bool {
        matches!(self, Self::Episodes(Shape::LeaseRace | Shape::ForgottenLease))
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Episodes(Shape::Rotation) => "rotation",
            Self::Episodes(Shape::ShortTerms) => "short-terms",
            Self::Episodes(Shape::ContestedElection) => "contested-election",
            Self::Episodes(Shape::DeposedLeader) => "deposed-leader",
            Self::Episodes(Shape::LeaseRace) => "lease-race",
            Self::Episodes(Shape::ForgottenLease) => "forgotten-lease",
            Self::Episodes(Shape::ReelectedLeader) => "reelected-leader",
            Self::Episodes(Shape::LateMessage) => "late-message",
            Self::Episodes(Shape::LaggingNode) => "lagging-node",
            Self::Episodes(Shape::RelayedCatchUp) => "relayed-catch-up",
            Self::Episodes(Shape::InterruptedChange) => "interrupted-change",
            Self::Episodes(Shape::Chain) => "chain",
            Self::Bursts => "bursts",
            Self::Mutation => "mutation",
            Self::Crashes => "crashes",
            Self::Contention => "contention",
            Self::Pairs => "pairs",
        }
    }
}

/// The turns of the strategies with these names, or of all if there are none.
///
/// # Errors
/// [`Failure::Usage`] if a name is unknown.
pub(super) fn turns(wanted: &[String]) -> Result<Vec<Strategy>> {
    if wanted.iter().any(|name| name == super::crash_points::STRATEGY) {
        let message = "--strategy cannot select crash-points; use --crash-points instead";
        return Err(Failure::Usage(message.to_owned()));
    }
    let mut all = TURNS.to_vec();
    all.sort_by_key(|it| it.name());
    all.dedup_by_key(|it| it.name());
    let find = |name: &String| names::find("strategy", name, &all, |it| it.name()).copied();
    match wanted.is_empty() {
        true => Ok(TURNS.to_vec()),
        false => wanted.iter().map(find).collect(),
    }
}
