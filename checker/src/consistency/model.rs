//! The consistency models, their names, and the implications between them.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A consistency model for registers. The models form a lattice; see [`Consistency::implies`].
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    strum::Display,
    strum::IntoStaticStr,
)]
#[strum(serialize_all = "kebab-case")]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Consistency {
    /// Every operation takes effect at one point of its interval, and each key is a register with read, write and cas
    /// (Herlihy and Wing 1990). It is checked by values and times, without versions.
    Linearizable,
    /// Regularity (Lamport, "On interprocess communication", Distributed Computing 1986), for any number of writers:
    /// [`Consistency::Legal`], and a read sees the newest write that completed before it began, or a concurrent one.
    /// Two reads during a slow write may therefore see the new value and then the old one. Each key is checked
    /// separately.
    Regular,
    /// Ordered sequential consistency, ZooKeeper's guarantee (Lev-Ari, Bortnikov, Keidar and Shraer, "Modular
    /// composition of coordination services", USENIX ATC 2016): [`Consistency::Sequential`], and a write that completed
    /// before another was invoked has the smaller version. Reads may be stale.
    OrderedSequential,
    /// Sequential consistency (Lamport 1979) under the system's own order of writes: [`Consistency::Legal`], and each
    /// session only moves forward. Its operations see prefixes of one order of the writes of all keys. Each prefix
    /// includes the previous one and the session's last write. A session is a process, regardless of the nodes that it
    /// uses.
    Sequential,
    /// Consistent prefix with monotonic reads (Terry, "Replicated data consistency explained through baseball", 2013):
    /// [`Consistency::Legal`], and the reads of each session see growing prefixes of one order of the writes of all
    /// keys. They need not include its own writes.
    Prefix,
    /// The four session guarantees below (Terry et al., "Session guarantees for weakly consistent replicated data",
    /// PDIS 1994), across keys: a read sees every write that its session depends on, even through other sessions.
    Session,
    /// [`Consistency::Legal`], and each node only moves forward: if one operation completed before another was invoked,
    /// and the same node served both (`served_by`), the later one sees at least the prefix that the earlier one showed.
    /// Other nodes and the times of writes do not matter.
    MonotonicPerNode,
    /// The same within each term (epoch) of a node. It may go backward when the term changes.
    MonotonicPerLeader,
    /// [`Consistency::Legal`], and within a session, a read never sees an older version than an earlier read of the
    /// same key. A failed cas that reports the value it found counts as a read.
    MonotonicReads,
    /// [`Consistency::Legal`], and within a session, a read never sees an older version than the session's earlier
    /// writes of that key.
    ReadYourWrites,
    /// [`Consistency::Legal`], and in each session a write has a greater version than the session's earlier writes,
    /// of any key.
    MonotonicWrites,
    /// [`Consistency::Legal`], and in each session a write has a greater version than the session's earlier reads
    /// saw, of any key.
    WritesFollowReads,
    /// Every observed value was written by an operation that had been invoked by then and did not definitely fail. Each
    /// value is consistent with its version, and a successful cas expected the value of the previous version. Without
    /// versions, only the first condition is checked.
    Legal,
    /// The four session guarantees, each by itself. Unlike under [`Consistency::Session`], a read depends only on its
    /// session's operations on the same key.
    SessionPerKey,
    /// [`Consistency::Legal`], and the last reads of each key agree and lack no acknowledged write; see
    /// [`FinalState`](super::FinalState). A history cannot show that the replicas will never converge, so the verdict is
    /// otherwise unknown.
    Eventual,
}

impl Consistency {
    /// The models among which the strongest that holds is chosen. Each comes before those that it implies.
    pub const ALL: [Self; 13] = [
        Self::Linearizable,
        Self::Regular,
        Self::OrderedSequential,
        Self::Sequential,
        Self::Prefix,
        Self::Session,
        Self::MonotonicPerNode,
        Self::MonotonicPerLeader,
        Self::MonotonicReads,
        Self::ReadYourWrites,
        Self::MonotonicWrites,
        Self::WritesFollowReads,
        Self::Legal,
    ];

    /// Every model that has a name: [`Self::ALL`], [`Self::SessionPerKey`] and [`Self::Eventual`].
    pub fn all() -> impl Iterator<Item = Self> + Clone {
        let with_variant = |model| {
            [
                (model == Self::Legal).then_some(Self::Eventual),
                Some(model),
                (model == Self::Session).then_some(Self::SessionPerKey),
            ]
        };
        Self::ALL.into_iter().flat_map(with_variant).flatten()
    }

    /// Its name, as on the command line and in `results.json`.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// A one-line description of its requirements.
    #[must_use]
    pub fn summary(self) -> &'static str {
        match self {
            Self::Linearizable => "one total order of all ops explains every response and respects real time",
            Self::Regular => "every read sees the latest completed write or a concurrent one",
            Self::OrderedSequential => "sequential, and writes respect real time: ZooKeeper's guarantee",
            Self::Sequential => {
                "each process sees growing prefixes of one order of writes, including its own"
            }
            Self::Prefix => "each process sees growing prefixes of one order of writes",
            Self::Session => "the four session guarantees together, across keys",
            Self::SessionPerKey => "the four session guarantees, with reads compared only within each key",
            Self::MonotonicPerNode => "reads at each node are monotonic, even across restarts",
            Self::MonotonicPerLeader => "reads at each node are monotonic within one term or epoch",
            Self::MonotonicReads => "no process reads an older value of a key than it has read before",
            Self::ReadYourWrites => "no process reads an older value of a key than it has written",
            Self::MonotonicWrites => "the writes of a process are applied in the order issued",
            Self::WritesFollowReads => {
                "the writes of a process are ordered after the writes that it has read"
            }
            Self::Eventual => {
                "every acknowledged update appears in the final reads, also of sets, counters and queues"
            }
            Self::Legal => "every value read was written, and versions and cas results are consistent",
        }
    }

    /// Whether it constrains only what each client sees over time. A client that stays on one node tests such a model only per
    /// connection.
    #[must_use]
    pub fn is_session_model(self) -> bool {
        self != Self::Legal && Self::OrderedSequential.implies(self)
    }

    /// The models that it implies directly.
    fn next_weaker(self) -> &'static [Self] {
        match self {
            Self::Linearizable => &[Self::Regular, Self::OrderedSequential, Self::MonotonicPerNode],
            Self::Regular => &[Self::ReadYourWrites, Self::Eventual],
            Self::OrderedSequential => &[Self::Sequential],
            Self::Sequential => &[Self::Prefix, Self::Session],
            Self::Prefix => &[Self::MonotonicReads],
            Self::Session => &[Self::SessionPerKey],
            Self::SessionPerKey => &[
                Self::MonotonicReads,
                Self::ReadYourWrites,
                Self::MonotonicWrites,
                Self::WritesFollowReads,
            ],
            Self::MonotonicPerNode => &[Self::MonotonicPerLeader],
            Self::MonotonicPerLeader
            | Self::MonotonicReads
            | Self::ReadYourWrites
            | Self::MonotonicWrites
            | Self::WritesFollowReads
            | Self::Eventual => &[Self::Legal],
            Self::Legal => &[],
        }
    }

    /// Whether every history that satisfies this model also satisfies `weaker`. Each model implies itself. Models of
    /// clients and models of nodes are incomparable.
    #[must_use]
    pub fn implies(self, weaker: Self) -> bool {
        self == weaker || self.next_weaker().iter().any(|next| next.implies(weaker))
    }
}

/// The error for a name that is not a [`Consistency`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown consistency model `{0}`; known: {known}", known = Vec::from_iter(Consistency::all().map(Consistency::name)).join(", "))]
pub struct UnknownConsistency(String);

impl FromStr for Consistency {
    type Err = UnknownConsistency;

    fn from_str(name: &str) -> Result<Self, UnknownConsistency> {
        Self::all()
            .find(|c| c.name() == name)
            .ok_or_else(|| UnknownConsistency(name.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::Consistency;

    #[test]
    fn models_are_listed_before_those_they_imply_and_imply_legality() {
        for (at, model) in Consistency::ALL.into_iter().enumerate() {
            assert!(Consistency::Linearizable.implies(model) && model.implies(Consistency::Legal));
            for before in &Consistency::ALL[..at] {
                assert!(!model.implies(*before), "{model} is listed after {before}");
            }
        }
        let apart = [Consistency::Sequential, Consistency::MonotonicPerNode];
        assert!(!apart[0].implies(apart[1]) && !apart[1].implies(apart[0]));
        assert!(Consistency::OrderedSequential.implies(Consistency::WritesFollowReads));
        assert!(!Consistency::Regular.implies(Consistency::MonotonicReads));
    }
}
