//! The fraction of requests that succeeded.

use std::collections::BTreeMap;

use splitbrain_check::{OpKind, Operation, Operations};
use splitbrain_checker::history::Outcome;
use splitbrain_reports::results::FaultRecord;
use splitbrain_service::wire::ErrorCode;

use crate::config::availability::Availability;

/// A request that has waited this long when a fault is healed was blocked by it, and was not merely slow.
const BLOCKED_NS: u64 = 500_000_000;

/// How many requests were invoked during the load, and how many of them succeeded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Served {
    ok: usize,
    all: usize,
    /// The same two for the clients of each node.
    by_node: BTreeMap<Option<u16>, (usize, usize)>,
    /// The successful requests that waited for a fault to end. A longer fault would have made them time out.
    blocked: usize,
    /// The requests of an open loop that had waited longer than their timeout for a free client when the load ended.
    pub(crate) unsent: usize,
    /// Whether only some nodes are meant to serve, so that an average over the nodes means nothing.
    pub(crate) has_standbys: bool,
}

impl Served {
    /// Counts the requests of a history, or of a part of it. A compare-and-set that finds another value has succeeded as a request.
    pub(crate) fn count(&mut self, history: &Operations, load_end_ns: u64, faults: &[FaultRecord]) {
        let mismatches = [ErrorCode::KEY_DOES_NOT_EXIST.0, ErrorCode::PRECONDITION_FAILED.0].map(Some);
        let is_ok = |op: &&Operation| {
            op.outcome == Outcome::Ok || (op.kind == OpKind::Cas && mismatches.contains(&op.error))
        };
        let ops = history
            .ops
            .iter()
            .filter(|op| !op.is_local && op.invoked_ns <= load_end_ns);
        self.ok += ops.clone().filter(is_ok).count();
        let is_blocked = |op: &&Operation| {
            let waited = op.invoked_ns + BLOCKED_NS..=op.end_ns();
            let spans = |fault: &FaultRecord| {
                let end_ns = fault.in_force_ns().end;
                waited.contains(&end_ns) && fault.start_ns + BLOCKED_NS <= end_ns
            };
            !waited.is_empty() && faults.iter().any(spans)
        };
        self.blocked += ops.clone().filter(is_ok).filter(is_blocked).count();
        for op in ops {
            let (ok, all) = self.by_node.entry(op.node.map(|node| node.0)).or_default();
            (*ok, *all, self.all) = (*ok + usize::from(is_ok(&op)), *all + 1, self.all + 1);
        }
    }

    /// The share of the sent requests that succeeded, averaged over the nodes. Clients send fewer to a node that fails them,
    /// which must not raise the result.
    fn share(&self) -> f64 {
        let overall = self.ok as f64 / self.all as f64;
        if self.has_standbys || self.by_node.is_empty() {
            return overall;
        }
        let shares = self.by_node.values().map(|(ok, all)| *ok as f64 / *all as f64);
        overall.min(shares.sum::<f64>() / self.by_node.len() as f64)
    }

    /// The share of all requests that succeeded, including those that were never sent.
    pub(crate) fn fraction(&self) -> Option<f64> {
        (self.all > 0).then(|| self.share() * (self.all as f64 / self.due() as f64))
    }

    pub(crate) fn due(&self) -> usize {
        self.all + self.unsent
    }

    /// Why the run does not show that the system is as available as `required`, although too few requests failed to refute that.
    /// These causes may lie with the test: too few clients, or faults that are shorter than the timeout.
    pub(crate) fn doubt(&self, required: Availability) -> Option<String> {
        let certain = (self.ok - self.blocked) as f64 / self.due() as f64;
        let causes = [
            (self.blocked, "succeeded only when a fault ended"),
            (self.unsent, "were never sent"),
        ];
        let causes = causes.iter().filter(|(count, _)| *count > 0);
        let causes: Vec<String> = causes.map(|(count, cause)| format!("{count} {cause}")).collect();
        (certain < required.0 && self.shortfall(required).is_none()).then(|| {
            format!(
                "--availability is {required}, but of {} requests, {}",
                self.due(),
                causes.join(" and ")
            )
        })
    }

    /// Why the share of the sent requests that succeeded is less than `required`, if it is.
    pub(crate) fn shortfall(&self, required: Availability) -> Option<String> {
        let (failed, all) = (self.all - self.ok, self.all);
        (self.share() < required.0).then(|| {
            let average = match self.ok as f64 / (all as f64) < required.0 {
                true => String::new(),
                false => format!(
                    ", and the average node served {:.1} % of its requests",
                    100.0 * self.share()
                ),
            };
            format!(
                "{failed} of {all} requests failed or timed out{average}, but --availability is {required}"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_gets_few_requests_counts_as_much_as_the_others() {
        let served = Served {
            ok: 98,
            all: 100,
            by_node: [(Some(0), (98, 98)), (Some(1), (0, 2))].into(),
            ..Served::default()
        };
        assert_eq!(served.fraction(), Some(0.5));
        assert!(served.shortfall("0.8".parse().unwrap()).is_some());
    }

    #[test]
    fn the_required_fraction_itself_is_enough() {
        let shortfall = |ok, all, required: &str| {
            let served = Served {
                ok,
                all,
                ..Served::default()
            };
            served.shortfall(required.parse().unwrap())
        };
        assert_eq!(shortfall(99, 100, "0.99"), None);
        assert_eq!(shortfall(0, 0, "total"), None);
        assert_eq!(
            shortfall(999_999, 1_000_000, "total").unwrap(),
            "1 of 1000000 requests failed or timed out, but --availability is total"
        );
    }

    #[test]
    fn unsent_and_blocked_requests_cast_doubt_but_violate_nothing() {
        let served = Served {
            ok: 80,
            all: 80,
            blocked: 5,
            unsent: 20,
            ..Served::default()
        };
        assert_eq!(
            (served.fraction(), served.shortfall(Availability(1.0))),
            (Some(0.8), None)
        );
        assert_eq!(served.doubt(Availability(0.75)), None);
        assert_eq!(
            served.doubt(Availability(0.76)).unwrap(),
            "--availability is 0.76, but of 100 requests, 5 succeeded only when a fault ended and 20 were never sent"
        );
    }
}
