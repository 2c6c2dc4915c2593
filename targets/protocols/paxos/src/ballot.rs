//! Ballot numbers.

use serde::{Deserialize, Serialize};

/// A ballot number, starting at 1. Proposers use disjoint sets of ballots (§2.2), assigned round-robin: the
/// first of three members has 1, 4, 7 and so on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot(pub u64);

impl Ballot {
    /// Higher than every real ballot. A node stores a value that it knows is chosen under this ballot, so
    /// that proposers prefer it to any other.
    pub const CHOSEN: Self = Self(u64::MAX);

    /// The next ballot that belongs to the member with zero-based index `member_index`, out of `members`.
    pub(crate) fn next_for(self, member_index: u64, members: u64) -> Self {
        let turn = self.0 / members * members + member_index + 1;
        Self(if turn > self.0 { turn } else { turn + members })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_members_share_a_ballot() {
        for members in 1..=5 {
            let ballots =
                |member_index| (0..20).map(move |after| Ballot(after).next_for(member_index, members));
            for member_index in 0..members {
                assert!(
                    ballots(member_index)
                        .zip(0..)
                        .all(|(ballot, after)| ballot.0 > after)
                );
                assert!(
                    ballots(member_index)
                        .zip(0..)
                        .all(|(ballot, after)| ballot.0 <= after + members)
                );
                assert!(ballots(member_index).all(|ballot| (ballot.0 - 1) % members == member_index));
            }
        }
    }
}
