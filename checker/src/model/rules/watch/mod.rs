//! Watches on changes. `put [nil key value]` and `delete [nil key nil]` complete with the revision of the change in
//! place of the first nil, unless there was no key to delete. `watch from` completes with the events that the watcher
//! received, starting at that revision: changes `[revision key value]`, progress notifications `[:progress revision]`,
//! and a cancellation `[:compacted revision]`.
//!
//! The rule checks etcd's watch guarantees: ordered, unique, atomic, reliable, resumable and bookmarkable. Timely
//! delivery is not guaranteed and is not checked. A cancellation is never a violation, because a server may compact its
//! history without a `compact` operation.

mod delivery;
mod events;
mod revisions;
mod timeline;

use std::mem::discriminant;

use rustc_hash::FxHashSet;

use super::table::{OptionalCall, Table};
use super::{Example, Findings, RuleInput, RuleReport, Source, Stop};
use crate::Verdict;
use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::lower::{BadCall, no_such};
use delivery::Delivery;
use events::{Change, Key, Keys, Received};
use timeline::{Entry, Timeline};

pub(in crate::model) fn check(input: &RuleInput<'_, impl Source>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(
        &[
            "changes",
            "watches",
            "deletes",
            "progress-notifications",
            "cancellations",
        ],
        &[
            "missed-change",
            "unexpected-change",
            "contradicting-changes",
            "repeated-change",
            "premature-progress",
            "disordered-changes",
            "shared-revision",
            "revision-went-back",
            "missing-key",
            "absent-key-deleted",
            "progress-went-back",
        ],
    );
    let (calls, mut watched) = (input.calls, Watched::default());
    let mut scopes = Scopes::default();
    calls.each(|at, call| {
        scopes.note(at, call);
        let recorded = watched.record(input, at, call, &mut findings);
        recorded.map_err(|why| BadCall::of(at, call, why))?;
        Ok(input.budget.spend(watched.bytes())?)
    })?;
    watched.order_changes(calls, &mut findings);
    findings.count("changes", watched.timeline.entries.len() as u64);
    calls.each(|at, call| {
        let steps = watched.check_call(calls, at, call, &mut findings);
        let steps = steps.map_err(|why| BadCall::of(at, call, why))?;
        Ok(input.budget.spend_steps(steps, watched.bytes())?)
    })?;
    (watched.delivery).check(&watched.timeline, input.marks.has_finals(), &mut findings);
    watched.timeline.check(calls, &watched.keys, &mut findings);
    let report = findings.report(1);
    if let Verdict::Invalid(violation) = &report.verdict
        && NEED_COMPLETE_WATCHES.contains(&violation.kind)
        && let Some(partial) = scopes.into_partial()
    {
        return Err(partial.into());
    }
    Ok(report)
}

/// The violations that a watch of only some keys can explain.
const NEED_COMPLETE_WATCHES: [&str; 4] = [
    "missed-change",
    "premature-progress",
    "missing-key",
    "absent-key-deleted",
];

/// The values of the field `:key`. The rule ignores it, and assumes that every watch covers all changes.
#[derive(Default)]
struct Scopes {
    /// The key of the first watch, and the error to report if that watch is partial.
    first: Option<(Datum, BadCall)>,
    watches_differ: bool,
    updated: FxHashSet<Datum>,
}

impl Scopes {
    fn note(&mut self, at: u32, call: &Call) {
        let Some(key) = &call.key else { return };
        match &*call.f {
            "watch" => {
                let (first, _) = self.first.get_or_insert_with(|| {
                    let why = "a watch must cover all keys, but the ops differ in `:key`; check each key in its own file";
                    (key.clone(), BadCall::of(at, call, why.to_owned()))
                });
                self.watches_differ |= *first != *key;
            }
            "put" | "delete" => _ = self.updated.insert(key.clone()),
            _ => {}
        }
    }

    /// The error for the first watch, if it may cover only some keys.
    fn into_partial(self) -> Option<BadCall> {
        let (key, error) = self.first?;
        let is_updated = self.updated.contains(&key);
        let is_excluded =
            |other: &Datum| *other != key && (is_updated || discriminant(other) == discriminant(&key));
        (self.watches_differ || self.updated.iter().any(is_excluded)).then_some(error)
    }
}

/// The puts of one value under one key, or the deletes of one key.
#[derive(Clone, Copy, Default, PartialEq)]
struct Updates {
    /// How many may have taken effect, and when the first was invoked.
    requested: u32,
    first_ns: u64,
    /// The number of changes that did this, and the revision of the last.
    changes: u32,
    revision: i64,
}

/// A reported change. An `Option` for the value would make it larger by half.
#[derive(Clone, Copy, Default, PartialEq)]
struct Reported {
    value: i64,
    is_delete: bool,
    /// The first call that reported it.
    by: OptionalCall,
}

impl Reported {
    fn value(self) -> Option<i64> {
        (!self.is_delete).then_some(self.value)
    }
}

fn datum(value: Option<i64>) -> Datum {
    value.map_or(Datum::Nil, Datum::Int)
}

/// The information about changes in the history.
#[derive(Default)]
struct Watched {
    keys: Keys,
    /// By key and value.
    updates: Table<Key, Updates>,
    /// By key and revision, until the changes are moved to the timeline.
    known: Table<Key, Reported>,
    timeline: Timeline,
    delivery: Delivery,
}

impl Watched {
    fn bytes(&self) -> usize {
        self.keys.bytes() + self.updates.bytes() + 2 * self.known.bytes() + self.timeline.bytes()
    }

    fn record(
        &mut self,
        input: &RuleInput<'_, impl Source>,
        at: u32,
        call: &Call,
        findings: &mut Findings,
    ) -> Result<(), String> {
        match &*call.f {
            "put" | "delete" => {
                let (key, value) = self.keys.requested(call)?;
                match (call.outcome, self.keys.acknowledged(call)?) {
                    (Outcome::Fail, _) | (Outcome::Ok, None) => return Ok(()),
                    (Outcome::Info, _) => self.delivery.indeterminate += 1,
                    (Outcome::Ok, Some(change)) => {
                        self.delivery.acknowledged = self.delivery.acknowledged.max(Some(change.revision));
                        self.note(input.calls, change, at, findings);
                    }
                }
                let updates = self.updates.entry(key, &datum(value));
                if updates.requested == 0 {
                    updates.first_ns = call.invoked_ns;
                }
                updates.requested += 1;
            }
            "watch" => {
                let received = self.keys.received(call)?;
                (self.delivery).note_watch(call, input.marks.is_final(call), received.as_ref());
                let Some(received) = received else {
                    return Ok(());
                };
                findings.count("watches", 1);
                findings.count("progress-notifications", received.progress.len() as u64);
                findings.count("cancellations", received.compacted.is_some().into());
                for change in received.changes {
                    self.note(input.calls, change, at, findings);
                }
            }
            "compact" if call.outcome == Outcome::Fail => {}
            "compact" => {
                let revision = call.argument.as_int().unwrap_or(i64::MAX);
                self.delivery.compacted = self.delivery.compacted.max(Some(revision));
            }
            _ => return Err(no_such("watch", call, "put, delete, compact and watch")),
        }
        Ok(())
    }

    /// Records a change, and checks that all reports of it agree.
    fn note(&mut self, calls: &impl Source, change: Change, at: u32, findings: &mut Findings) {
        let Change { revision, key, value } = change;
        let known = self.known.entry(key, &revision.into());
        match known.by.get() {
            None => {
                findings.count("deletes", value.is_none().into());
                *known = Reported {
                    value: value.unwrap_or_default(),
                    is_delete: value.is_none(),
                    by: OptionalCall::some(at),
                };
            }
            Some(first) if known.value() != value => findings.found("contradicting-changes", || {
                let reason = format!(
                    "{} was notified that revision {revision} {}, but {} that it {}",
                    calls.who(at),
                    self.keys.describe(key, value),
                    calls.who(first),
                    self.keys.describe(key, known.value())
                );
                Example::new([first, at], reason)
            }),
            Some(_) => {}
        }
    }

    /// Sorts the changes, and checks that no update took effect more often than it was requested.
    fn order_changes(&mut self, calls: &impl Source, findings: &mut Findings) {
        let known = std::mem::take(&mut self.known);
        let entries = known.iter().filter_map(|(key, revision, reported)| {
            let (revision, value) = (revision.as_int()?, reported.value());
            Some(Entry::new(Change { revision, key, value }, reported.by.get()?))
        });
        self.timeline = Timeline::new(entries.collect());
        for entry in &self.timeline.entries {
            let Change { revision, key, value } = entry.change;
            let updates = self.updates.entry(key, &datum(value));
            let before = *updates;
            (updates.changes, updates.revision) = (before.changes + 1, revision);
            // A change that was never requested is detected when its watch is checked.
            if before.changes >= before.requested.max(1) {
                findings.found("repeated-change", || {
                    let (who, last) = (calls.who(entry.reporter), before.revision);
                    let reason = format!(
                        "{who} was notified that revision {revision} {}, as revision {last} had done, but that \
                         was not requested so many times",
                        self.keys.describe(key, value)
                    );
                    let first = known.get(key, &last.into()).by.get();
                    Example::new(Vec::from_iter(first.into_iter().chain([entry.reporter])), reason)
                });
            }
        }
    }

    /// Adds a call to the timeline, and checks it if it is a watch. Returns the number of its events.
    fn check_call(
        &mut self,
        calls: &impl Source,
        at: u32,
        call: &Call,
        findings: &mut Findings,
    ) -> Result<usize, String> {
        if matches!(&*call.f, "put" | "delete") {
            let update = (self.keys.requested(call)?, self.keys.acknowledged(call)?);
            self.timeline.note_update(calls, (at, call), update, findings);
        } else if &*call.f == "watch"
            && let Some(received) = self.keys.received(call)?
        {
            self.check_watch(at, call, &received, findings);
            self.check_progress(at, call, &received, findings);
            (self.timeline).note_watch((call.end_ns().unwrap_or(u64::MAX), at), &received);
            return Ok(1 + received.changes.len() + received.progress.len());
        }
        Ok(1)
    }

    /// Checks that a watcher received all changes in order, from its start revision to the last revision that it
    /// received.
    fn check_watch(&self, at: u32, call: &Call, received: &Received, findings: &mut Findings) {
        let (from, changes) = (received.from, &received.changes[..]);
        let who = || watcher(call, from);
        let end = call.end_ns().unwrap_or(u64::MAX);
        let is_requested = |change: &Change| {
            let updates = self.updates.get(change.key, &datum(change.value));
            updates.requested > 0 && updates.first_ns <= end
        };
        if let Some(change) = changes.iter().find(|change| !is_requested(change)) {
            findings.found("unexpected-change", || {
                let reason = format!(
                    "{} was notified that revision {} {}, which no op could have done by then",
                    who(),
                    change.revision,
                    self.keys.describe(change.key, change.value)
                );
                Example::new([at], reason)
            });
        }
        let is_ordered = changes.is_sorted_by_key(|change| change.revision);
        if !is_ordered || changes.iter().any(|change| change.revision < from) {
            findings.found("disordered-changes", || {
                let reason = format!(
                    "{} received changes from an earlier revision after later ones",
                    who()
                );
                Example::new([at], reason)
            });
        }
        let sorted = sorted(changes);
        if let Some([twice, _]) = sorted.array_windows().find(|[a, b]| a == b) {
            findings.found("repeated-change", || {
                let reason = format!("{} received the change at revision {} twice", who(), twice.0);
                Example::new([at], reason)
            });
        }
        let mut due = self.timeline.entries[self.timeline.position(from)..].iter();
        if let Some(&(last, _)) = sorted.last()
            && let Some(missed) = due.find(|entry| sorted.binary_search(&entry.id()).is_err())
            && missed.change.revision <= last
        {
            findings.found("missed-change", || {
                let Change { revision, key, value } = missed.change;
                let (who, change) = (who(), self.keys.describe(key, value));
                let reason = match sorted.iter().any(|(received, _)| *received == revision) {
                    true => format!("{who} received revision {revision} without its change that {change}"),
                    false => format!(
                        "{who} received revision {last} but never revision {revision}, which {change}"
                    ),
                };
                Example::new([missed.reporter, at], reason)
            });
        }
    }

    /// Checks that each progress notification follows the changes that it covers, and no later revision.
    fn check_progress(&self, at: u32, call: &Call, received: &Received, findings: &mut Findings) {
        let mut due = self.timeline.entries[self.timeline.position(received.from)..]
            .iter()
            .peekable();
        let (mut arrived, mut greatest, mut count) = (FxHashSet::default(), i64::MIN, 0);
        for &(progress, before) in &received.progress {
            for change in &received.changes[std::mem::replace(&mut count, before)..before] {
                arrived.insert((change.revision, change.key));
                greatest = greatest.max(change.revision);
            }
            while due.next_if(|entry| arrived.remove(&entry.id())).is_some() {}
            let fact = || {
                let who = watcher(call, received.from);
                format!("{who} received a progress notification for revision {progress}")
            };
            if let Some(missed) = due.peek().filter(|entry| entry.change.revision <= progress) {
                findings.found("premature-progress", || {
                    let Change { revision, key, value } = missed.change;
                    let change = self.keys.describe(key, value);
                    let reason = format!(
                        "{} without having received revision {revision}, which {change}",
                        fact()
                    );
                    Example::new([missed.reporter, at], reason)
                });
            }
            if progress < greatest {
                findings.found("progress-went-back", || {
                    Example::new([at], format!("{} after revision {greatest}", fact()))
                });
            }
            greatest = greatest.max(progress);
        }
    }
}

fn watcher(call: &Call, from: i64) -> String {
    format!("process {}, which watched from revision {from},", call.process)
}

fn sorted(changes: &[Change]) -> Vec<(i64, Key)> {
    let mut sorted: Vec<_> = changes
        .iter()
        .map(|change| (change.revision, change.key))
        .collect();
    sorted.sort_unstable();
    sorted
}
