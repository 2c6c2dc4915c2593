//! Ballot numbers.

use serde::{Deserialize, Serialize};

/// The number of a ballot, from 1. Proposers take theirs from sets that have nothing in common (§2.2): the members take
/// turns, so that of three the first has the ballots 1, 4, 7 and so on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot(pub u64);

impl Ballot {
    /// Later than every ballot. What a node knows to be chosen it holds by this one, so that whoever asks takes it before
    /// anything else.
    pub const CHOSEN: Self = Self(u64::MAX);

    /// The first ballot after this one that belongs to the member at `place`, from 0, among so many.
    pub(crate) fn next_of(self, place: u64, members: u64) -> Self {
        let turn = self.0 / members * members + place + 1;
        Self(if turn > self.0 { turn } else { turn + members })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_members_share_a_ballot() {
        for members in 1..=5 {
            let ballots = |place| (0..20).map(move |after| Ballot(after).next_of(place, members));
            for place in 0..members {
                assert!(ballots(place).zip(0..).all(|(ballot, after)| ballot.0 > after));
                assert!(
                    ballots(place)
                        .zip(0..)
                        .all(|(ballot, after)| ballot.0 <= after + members)
                );
                assert!(ballots(place).all(|ballot| (ballot.0 - 1) % members == place));
            }
        }
    }
}
