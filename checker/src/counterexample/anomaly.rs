//! The classes of violation. Their names are stable, because automation relies on them.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

macro_rules! anomalies {
    ($($(#[doc = $doc:literal])+ $variant:ident = $name:literal,)+) => {
        /// The class of a violation.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        #[non_exhaustive]
        pub enum AnomalyClass {
            $($(#[doc = $doc])+ $variant,)+
        }

        impl AnomalyClass {
            /// All classes.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// Its name, as in `results.json`.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }
        }
    };
}

anomalies! {
    /// An operation found a value that had been overwritten before it began. The write that it missed may have been lost.
    StaleRead = "stale-read",
    /// The rest of the run proves that a missed write was [lost](crate::lost_writes).
    LostWrite = "lost-write",
    /// One process read a newer value, and then an older one.
    NonMonotonicReads = "non-monotonic-reads",
    /// An operation observed a value that was never written.
    PhantomValue = "phantom-value",
    /// An operation observed a value whose only write definitely failed.
    AbortedRead = "aborted-read",
    /// An operation observed a value whose write was invoked only after it had completed.
    FutureRead = "future-read",
    /// Two cas operations succeeded on a value that was written only once.
    DoubleCas = "double-cas",
    /// A cas failed although the register held the expected value.
    ImpossibleCasFailure = "impossible-cas-failure",
    /// Each of two values must precede the other.
    ConflictingOrder = "conflicting-order",
    /// No order explains the operations, and no more specific class applies.
    NoLinearization = "no-linearization",
    /// A value was reported with a different version than its write, or one version with two values.
    VersionMismatch = "version-mismatch",
    /// A cas succeeded although the previous version had another value.
    IllegalCas = "illegal-cas",
    /// A write got a smaller version than one that completed before it was invoked.
    WriteOrderInversion = "write-order-inversion",
    /// A session read an older version than that of its own earlier write.
    OwnWriteUnseen = "own-write-unseen",
    /// A write of a session is ordered before an earlier write of that session.
    NonMonotonicWrites = "non-monotonic-writes",
    /// A write of a session is ordered before a write that the session had read.
    WriteBeforeOwnRead = "write-before-own-read",
    /// A session saw an older state than it had seen or written before.
    SessionOrderViolation = "session-order-violation",
    /// A node served an older state than it had served before.
    NodeWentBackward = "node-went-backward",
    /// A node served an older state than it had served before in the same term.
    LeaderWentBackward = "leader-went-backward",
    /// The final reads of a register lack an acknowledged write at some node, or disagree.
    NotConverged = "not-converged",
}

impl AnomalyClass {
    /// Whether a stale replica and a lost write can both appear as this anomaly.
    #[must_use]
    pub fn may_miss_writes(self) -> bool {
        matches!(
            self,
            Self::StaleRead
                | Self::LostWrite
                | Self::NonMonotonicReads
                | Self::ConflictingOrder
                | Self::NoLinearization
        )
    }
}

impl fmt::Display for AnomalyClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The error for a name that is not an [`AnomalyClass`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown anomaly class `{0}`")]
pub struct UnknownAnomaly(String);

impl FromStr for AnomalyClass {
    type Err = UnknownAnomaly;

    fn from_str(name: &str) -> Result<Self, UnknownAnomaly> {
        Self::ALL
            .iter()
            .copied()
            .find(|c| c.name() == name)
            .ok_or_else(|| UnknownAnomaly(name.to_owned()))
    }
}
