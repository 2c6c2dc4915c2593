//! The time limit of a node's status requests.
//!
//! Each opens a connection, which takes up to eight round trips with TLS and a login. A limit that suits a distant node
//! would delay noticing that a near one is paused or partitioned, so it follows from the node's own responses.

use std::time::Duration;

/// What a node may take beyond its usual time, as under load.
const ALLOWANCE: Duration = Duration::from_millis(500);
/// The longest limit for a node that has never responded.
const FIRST_MAX: Duration = Duration::from_secs(4);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StatusTimeout {
    /// The node has never responded. The limit doubles whenever a request reaches it.
    Unmeasured { limit: Duration },
    /// Faults only add to the duration of the fastest request, so they never raise the limit.
    Measured { fastest: Duration },
}

impl StatusTimeout {
    pub(super) const INITIAL: Self = Self::Unmeasured { limit: ALLOWANCE };

    pub(super) fn limit(self) -> Duration {
        match self {
            Self::Unmeasured { limit } => limit,
            Self::Measured { fastest } => ALLOWANCE + 2 * fastest,
        }
    }

    /// Records the duration of a request, and whether it returned a status.
    pub(super) fn record(&mut self, took: Duration, has_status: bool) {
        *self = match (*self, has_status) {
            (Self::Measured { fastest }, true) => Self::Measured {
                fastest: fastest.min(took),
            },
            (Self::Unmeasured { .. }, true) => Self::Measured { fastest: took },
            (Self::Unmeasured { limit }, false) if took >= limit => Self::Unmeasured {
                limit: FIRST_MAX.min(2 * limit),
            },
            (unchanged, false) => unchanged,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_grows_only_until_the_first_response() {
        let mut timeout = StatusTimeout::INITIAL;
        for (took_ms, has_status, limit_ms) in [
            (1, false, 500),
            (500, false, 1_000),
            (1_000, false, 2_000),
            (2_000, false, 4_000),
            (4_000, false, 4_000),
            (700, true, 1_900),
            (1_900, false, 1_900),
            (1_500, true, 1_900),
            (2, true, 504),
        ] {
            timeout.record(Duration::from_millis(took_ms), has_status);
            assert_eq!(timeout.limit(), Duration::from_millis(limit_ms), "{took_ms}");
        }
    }
}
