//! Checks that watchers received enough for a pass. A change may still arrive, so a missing one is not a violation.

use std::collections::{BTreeMap, BTreeSet};

use super::events::Received;
use super::timeline::Timeline;
use crate::call::{Call, Process};
use crate::history::Outcome;
use crate::model::rules::Findings;

const NOT_DELIVERED: &str = "no watch returned the last acknowledged change; mark the last watches with `:final? true` to require that";

#[derive(Default)]
pub(super) struct Delivery {
    /// The greatest acknowledged revision, and the greatest of a change that any watch and a final watch returned.
    pub(super) acknowledged: Option<i64>,
    delivered: Option<i64>,
    finally_received: Option<i64>,
    /// The least revision from which a watch began that was not cancelled.
    earliest: Option<i64>,
    /// The revision at which each process would resume after its final watches.
    resumes_at: BTreeMap<Process, i64>,
    /// The processes that have watched.
    watchers: BTreeSet<Process>,
    /// The processes whose last final watch did not succeed, each with the end of that watch. A process that begins
    /// to watch later continues for one of these.
    interrupted: Vec<(Process, u64)>,
    /// By the revision at which it would resume, each process whose last final watch advanced. A client that moves to
    /// another server continues there as a new process.
    advanced: BTreeMap<i64, Vec<Process>>,
    /// The greatest revision of a compaction that may have taken effect.
    pub(super) compacted: Option<i64>,
    /// The first and the last revision that each watch returned, and that each cancellation skipped.
    received: Vec<(i64, i64)>,
    skipped: Vec<(i64, i64)>,
    /// The greatest revision at which a cancellation said that the store's history begins.
    oldest: Option<i64>,
    /// The number of updates that may have taken effect at an unknown revision.
    pub(super) indeterminate: i64,
}

impl Delivery {
    pub(super) fn note_watch(&mut self, call: &Call, is_final: bool, received: Option<&Received>) {
        let is_new = self.watchers.insert(call.process.clone());
        if is_final {
            self.note_retry(call, is_new);
        }
        if received.is_none_or(|it| it.compacted.is_none()) {
            self.earliest = self.earliest.into_iter().chain(call.argument.as_int()).min();
        }
        let Some(received) = received else { return };
        let changes = received.changes.iter().map(|change| change.revision).max();
        self.delivered = self.delivered.max(changes);
        self.oldest = self
            .oldest
            .max(received.compacted.filter(|oldest| *oldest < i64::MAX));
        let last = received.last_revision();
        let next = last.map_or(received.from, |last| last.saturating_add(1));
        self.received.extend(last.map(|last| (received.from, last)));
        (self.skipped).extend(received.compacted.map(|oldest| (next, oldest.saturating_sub(1))));
        if is_final {
            self.finally_received = self.finally_received.max(changes);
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

    /// A final watch that did not succeed leaves its process behind, until it or a new process watches again.
    fn note_retry(&mut self, call: &Call, is_new: bool) {
        let from = call.argument.as_int();
        let continued = (self.interrupted.iter().enumerate())
            .filter(|(_, (_, end_ns))| is_new && *end_ns <= call.invoked_ns)
            .min_by_key(|(_, (earlier, _))| self.resumes_at.get(earlier).copied() != from);
        if let Some((at, _)) = continued {
            self.resumes_at.remove(&self.interrupted.remove(at).0);
        }
        self.interrupted.retain(|(process, _)| *process != call.process);
        if let Some(from) = from.filter(|_| call.outcome != Outcome::Ok) {
            self.resumes_at.entry(call.process.clone()).or_insert(from);
            let end_ns = call.completed_ns.unwrap_or(u64::MAX);
            self.interrupted.push((call.process.clone(), end_ns));
        }
    }

    pub(super) fn check(mut self, timeline: &Timeline, has_finals: bool, findings: &mut Findings) {
        if let Some(revision) = self.acknowledged.filter(|_| has_finals) {
            if self.finally_received < Some(revision) {
                findings.inconclusive(|| {
                    format!("no final watch returned the acknowledged revision {revision}, so the last changes may be lost")
                });
            }
            if let Some((process, _)) = self.resumes_at.iter().find(|(_, next)| **next <= revision) {
                findings.inconclusive(|| {
                    format!(
                        "the final watches of process {process} did not return the acknowledged revision \
                         {revision}, so its server may have stopped delivering changes; watch until it arrives"
                    )
                });
            }
        }
        let reached = self.received.iter().map(|(_, last)| *last).max();
        if !has_finals && reached < self.acknowledged {
            findings.warn(NOT_DELIVERED);
        }
        let known = reached.max(self.acknowledged).max(self.compacted).unwrap_or(0);
        let next = known.saturating_add(self.indeterminate + 1);
        self.received.sort_unstable();
        self.skipped.sort_unstable();
        let (mut is_received, mut is_skipped) = (membership(self.received), membership(self.skipped));
        let mut revisions = timeline.entries.iter().map(|entry| entry.change.revision);
        let is_unchecked = |it: &i64| Some(*it) >= self.compacted && is_skipped(*it) && !is_received(*it);
        if let Some(revision) = revisions.find(is_unchecked) {
            findings.inconclusive(|| {
                format!(
                    "no watcher received revision {revision}, because watches were cancelled for a compaction \
                     that no client requested; turn off automatic compaction"
                )
            });
        }
        if let Some(oldest) = self.oldest.filter(|oldest| *oldest > next) {
            findings.inconclusive(|| {
                format!(
                    "a watch was cancelled for a compaction at revision {oldest}, but no op shows a revision after \
                     {known}; if other clients write to the store, record their updates"
                )
            });
        }
        if self.delivered.is_none() && self.earliest.is_some_and(|from| Some(from) <= self.acknowledged) {
            findings
                .inconclusive(|| "no watch returned any change; watch until the changes arrive".to_owned());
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
