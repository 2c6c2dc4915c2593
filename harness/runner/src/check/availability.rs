//! The fraction of requests that succeeded.

use splitbrain_checker::history::{Action, History, Op, Outcome};
use splitbrain_service::wire::ErrorCode;

use crate::config::availability::Availability;

/// How many requests were invoked during the load, and how many of them succeeded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Served {
    ok: usize,
    all: usize,
}

impl Served {
    /// Counts the requests of a history, or of a part of it. A compare-and-set that finds another value has succeeded as a request.
    pub(crate) fn count(&mut self, history: &History, load_end_ns: u64) {
        let mismatches = [ErrorCode::KEY_DOES_NOT_EXIST.0, ErrorCode::PRECONDITION_FAILED.0].map(Some);
        let is_ok = |op: &&Op| {
            op.outcome == Outcome::Ok
                || (matches!(op.action, Action::Cas { .. }) && mismatches.contains(&op.error))
        };
        let ops = history.ops.iter().filter(|op| op.invoked_ns <= load_end_ns);
        self.ok += ops.clone().filter(is_ok).count();
        self.all += ops.count();
    }

    pub(crate) fn fraction(self) -> Option<f64> {
        (self.all > 0).then(|| self.ok as f64 / self.all as f64)
    }

    /// Why it is less than `required`, if it is.
    pub(crate) fn shortfall(self, required: Availability) -> Option<String> {
        let (failed, all) = (self.all - self.ok, self.all);
        (self.fraction()? < required.0).then(|| {
            format!("{failed} of {all} requests failed or timed out, but --availability is {required}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_required_fraction_itself_is_enough() {
        let shortfall = |ok, all, required: &str| Served { ok, all }.shortfall(required.parse().unwrap());
        assert_eq!(shortfall(99, 100, "0.99"), None);
        assert_eq!(shortfall(0, 0, "total"), None);
        assert_eq!(
            shortfall(999_999, 1_000_000, "total").unwrap(),
            "1 of 1000000 requests failed or timed out, but --availability is total"
        );
    }
}
