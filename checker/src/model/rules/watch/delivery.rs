//! Checks that watchers received enough for a pass. A change may still arrive, so a missing one is not a violation.

use std::collections::BTreeMap;

use super::events::Received;
use super::timeline::Timeline;
use crate::call::{Call, Process};
use crate::model::rules::Findings;

const NOT_DELIVERED: &str = "no watch returned the last acknowledged change; mark the last watches with `:final? true` to require that";

#[derive(Default)]
pub(super) struct Delivery {
    /// The greatest acknowledged revision, and the greatest that a final watch returned.
    pub(super) acknowledged: Option<i64>,
    finally_received: Option<i64>,
    /// The revision at which each process would resume after its final watches. A process whose last one did not
    /// succeed is absent, because another process may continue for it.
    resumes_at: BTreeMap<Process, i64>,
    /// By the revision at which it would resume, each process whose last final watch advanced. A client that moves to
    /// another server continues there as a new process.
    advanced: BTreeMap<i64, Vec<Process>>,
    /// The greatest revision of a compaction that may have taken effect.
    pub(super) compacted: Option<i64>,
    /// The first and the last revision that each watch returned, and that each cancellation skipped.
    received: Vec<(i64, i64)>,
    skipped: Vec<(i64, i64)>,
}

impl Delivery {
    pub(super) fn note_watch(&mut self, call: &Call, is_final: bool, received: Option<&Received>) {
        let Some(received) = received else {
            self.resumes_at.remove(&call.process);
            return;
        };
        let last = received.last_revision();
        let next = last.map_or(received.from, |last| last.saturating_add(1));
        self.received.extend(last.map(|last| (received.from, last)));
        (self.skipped).extend(received.compacted.map(|oldest| (next, oldest.saturating_sub(1))));
        if is_final {
            let changes = received.changes.iter().map(|change| change.revision);
            self.finally_received = self.finally_received.max(changes.max());
            for earlier in self.advanced.remove(&received.from).unwrap_or_default() {
                self.resumes_at.remove(&earlier);
            }
            let resumed = next.max(received.compacted.unwrap_or(next));
            if resumed > received.from {
                self.advanced
                    .entry(resumed)
                    .or_default()
                    .push(call.process.clone());
            }
            let resumes_at = self.resumes_at.entry(call.process.clone()).or_insert(next);
            *resumes_at = next.max(*resumes_at);
        }
    }

    pub(super) fn check(mut self, timeline: &Timeline, has_finals: bool, findings: &mut Findings) {
        if let Some(revision) = self.acknowledged.filter(|_| has_finals) {
            if self.finally_received < Some(revision) {
                findings.doubt(|| {
                    format!("no final watch returned the acknowledged revision {revision}, so the last changes may be lost")
                });
            }
            if let Some((process, _)) = self.resumes_at.iter().find(|(_, next)| **next <= revision) {
                findings.doubt(|| {
                    format!(
                        "the final watches of process {process} did not return the acknowledged revision \
                         {revision}, so its server may have stopped delivering changes; watch until it arrives"
                    )
                });
            }
        }
        if !has_finals && self.received.iter().map(|(_, last)| *last).max() < self.acknowledged {
            findings.warn(NOT_DELIVERED);
        }
        self.received.sort_unstable();
        self.skipped.sort_unstable();
        let (mut is_received, mut is_skipped) = (membership(self.received), membership(self.skipped));
        let mut revisions = timeline.entries.iter().map(|entry| entry.change.revision);
        let is_unchecked = |it: &i64| Some(*it) >= self.compacted && is_skipped(*it) && !is_received(*it);
        if let Some(revision) = revisions.find(is_unchecked) {
            findings.doubt(|| {
                format!(
                    "no watcher received revision {revision}, because watches were cancelled for a compaction \
                     that no client requested; turn off automatic compaction"
                )
            });
        }
    }
}

/// Whether a revision is in one of the sorted `ranges`. The revisions must be passed in ascending order.
fn membership(ranges: Vec<(i64, i64)>) -> impl FnMut(i64) -> bool {
    let mut ranges = ranges.into_iter().peekable();
    move |revision| {
        while ranges.next_if(|range| range.1 < revision).is_some() {}
        ranges.peek().is_some_and(|range| range.0 <= revision)
    }
}
