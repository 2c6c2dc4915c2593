//! Watches on changes. `put [nil key value]` and `delete [nil key nil]` complete with the revision of the change in
//! place of the first nil, unless there was no key to delete. `watch from` completes with the events that the watcher
//! received, starting at that revision: changes `[revision key value]`, progress notifications `[:progress revision]`,
//! and a cancellation `[:compacted revision]`.
//!
//! The rule checks etcd's watch guarantees: ordered, unique, atomic, reliable, resumable and bookmarkable. Timely
//! delivery is not guaranteed and is not checked. A cancellation is always allowed, because a server may compact its
//! history without a `compact` operation.

mod deletes;
mod events;

use super::growing::{Given, Growing};
use super::table::{OptionalCall, Table};
use super::{Example, Findings, RuleReport, Source, Stop, Whole};
use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::lower::{BadCall, no_such};
use events::{Change, Key, Keys, Received};

pub(in crate::model) fn check(whole: &Whole<'_, impl Source>) -> Result<RuleReport, Stop> {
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
        ],
    );
    let (calls, mut watched) = (whole.calls, Watched::default());
    calls.each(|at, call| {
        let recorded = watched.record(whole, at, call, &mut findings);
        recorded.map_err(|why| BadCall::of(at, call, why))?;
        Ok(whole.budget.spend(watched.bytes())?)
    })?;
    watched.order_changes(calls, &mut findings);
    findings.count("changes", watched.order.len() as u64);
    calls.each(|at, call| {
        if &*call.f == "watch"
            && let Ok(Some(received)) = watched.keys.received(call)
        {
            let steps = (1 + received.changes.len()) * (1 + received.progress.len());
            whole.budget.spend_steps(steps, 0)?;
            watched.check_watch(at, call, &received, &mut findings);
        }
        Ok(())
    })?;
    if watched.has_missed_delete {
        deletes::check(whole, &mut watched.keys, &mut findings)?;
    }
    if let Some(revision) = watched.undelivered().filter(|_| whole.marks.has_finals()) {
        findings.doubt(|| {
            format!("no final watch returned the acknowledged revision {revision}, so the last changes may be lost")
        });
    }
    check_revisions(calls, watched.into_revisions(), &mut findings);
    Ok(findings.report(1))
}

/// Checks that the revisions of the updates are unique, and increase in real time.
fn check_revisions(calls: &impl Source, mut given: Vec<Given>, findings: &mut Findings) {
    given.sort_unstable_by_key(|update| update.at);
    let mut revisions = Growing::default();
    for (before, at) in given
        .iter()
        .filter_map(|update| Some((revisions.note(update)?.0, update.at)))
    {
        findings.found("revision-went-back", || {
            let [earlier, later] = [before, at].map(|at| calls.call(at));
            let reason =
                format!("`{later}` got no greater revision than `{earlier}`, which had returned before");
            Example::new([before, at], reason)
        });
    }
    given.sort_unstable_by_key(|update| (update.number, update.at));
    for pair in given.windows(2).filter(|pair| pair[0].number == pair[1].number) {
        findings.found("shared-revision", || {
            let both = [pair[0].at, pair[1].at];
            let [one, other] = both.map(|at| calls.call(at));
            Example::new(both, format!("`{one}` and `{other}` got the same revision"))
        });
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
    /// The keys and values of the indeterminate updates.
    indeterminate: Vec<(Key, Option<i64>, Given)>,
    /// By key and revision.
    known: Table<Key, Reported>,
    /// Their revisions and keys, in order.
    order: Vec<(i64, Key)>,
    /// The revisions that updates returned.
    given: Vec<Given>,
    /// The greatest revision that a final watch returned.
    delivered: Option<i64>,
    /// Whether a delete found no key.
    has_missed_delete: bool,
}

impl Watched {
    fn bytes(&self) -> usize {
        self.keys.bytes() + self.updates.bytes() + 2 * self.known.bytes() + size_of_val(&self.given[..])
    }

    fn record(
        &mut self,
        whole: &Whole<'_, impl Source>,
        at: u32,
        call: &Call,
        findings: &mut Findings,
    ) -> Result<(), String> {
        match &*call.f {
            "put" | "delete" => {
                let (key, value) = self.keys.requested(call)?;
                match (call.outcome, self.keys.acknowledged(call)?) {
                    (Outcome::Fail, _) => return Ok(()),
                    (Outcome::Info, _) => self.indeterminate.push((key, value, Given::to(at, call, 0))),
                    (Outcome::Ok, Some(change)) => {
                        self.given.push(Given::to(at, call, change.revision));
                        self.note(whole.calls, change, at, findings);
                    }
                    (Outcome::Ok, None) => {
                        self.has_missed_delete = true;
                        return Ok(());
                    }
                }
                let updates = self.updates.entry(key, &datum(value));
                if updates.requested == 0 {
                    updates.first_ns = call.invoked_ns;
                }
                updates.requested += 1;
            }
            "watch" => {
                let Some(received) = self.keys.received(call)? else {
                    return Ok(());
                };
                findings.count("watches", 1);
                findings.count("progress-notifications", received.progress.len() as u64);
                findings.count("cancellations", received.is_cancelled.into());
                if whole.marks.is_final(call) {
                    let last = received.changes.iter().map(|change| change.revision).max();
                    self.delivered = self.delivered.max(last);
                }
                for change in received.changes {
                    self.note(whole.calls, change, at, findings);
                }
            }
            "compact" => {}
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

    /// The value of a known change, and the first call that reported it.
    fn change_at(&self, (revision, key): (i64, Key)) -> (Option<i64>, u32) {
        let known = self.known.get(key, &revision.into());
        (known.value(), known.by.get().expect("the change is known"))
    }

    /// Sorts the changes, and checks that no update took effect more often than it was requested.
    fn order_changes(&mut self, calls: &impl Source, findings: &mut Findings) {
        let changes = self.known.iter();
        self.order = changes
            .filter_map(|(key, revision, _)| Some((revision.as_int()?, key)))
            .collect();
        self.order.sort_unstable();
        for &(revision, key) in &self.order {
            let (value, at) = self.change_at((revision, key));
            let updates = self.updates.entry(key, &datum(value));
            let before = *updates;
            (updates.changes, updates.revision) = (before.changes + 1, revision);
            // A change that was never requested is detected when its watch is checked.
            if before.changes >= before.requested.max(1) {
                findings.found("repeated-change", || {
                    let (who, last) = (calls.who(at), before.revision);
                    let reason = format!(
                        "{who} was notified that revision {revision} {}, as revision {last} had done, but that \
                         was not requested so many times",
                        self.keys.describe(key, value)
                    );
                    Example::new([self.change_at((last, key)).1, at], reason)
                });
            }
        }
    }

    /// The greatest acknowledged revision, if no final watch reached it.
    fn undelivered(&self) -> Option<i64> {
        let greatest = self.given.iter().map(|update| update.number).max();
        greatest.filter(|_| self.delivered < greatest)
    }

    /// The revisions of the updates. Those of indeterminate ones are inferred from the changes that watchers received.
    fn into_revisions(mut self) -> Vec<Given> {
        for (key, value, mut update) in self.indeterminate {
            let updates = self.updates.get(key, &datum(value));
            update.number = updates.revision;
            self.given
                .extend((updates.requested == 1 && updates.changes > 0).then_some(update));
        }
        self.given
    }

    /// Checks that a watcher received all changes in order, from its start revision to the last revision that it
    /// received, and each before the progress notifications that cover it.
    fn check_watch(&self, at: u32, call: &Call, received: &Received, findings: &mut Findings) {
        let (from, changes) = (received.from, &received.changes[..]);
        let who = || format!("process {}, which watched from revision {from},", call.process);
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
        for &(progress, before) in &received.progress {
            if let Some(missed) = self.first_missing(from, progress, &sorted(&changes[..before])) {
                findings.found("premature-progress", || {
                    let (value, first) = self.change_at(missed);
                    let reason = format!(
                        "{} received a progress notification for revision {progress} without having received \
                         revision {}, which {}",
                        who(),
                        missed.0,
                        self.keys.describe(missed.1, value)
                    );
                    Example::new([first, at], reason)
                });
            }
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
        if let Some(twice) = sorted.windows(2).find(|two| two[0] == two[1]) {
            findings.found("repeated-change", || {
                let reason = format!("{} received the change at revision {} twice", who(), twice[0].0);
                Example::new([at], reason)
            });
        }
        if let Some(&(last, _)) = sorted.last()
            && let Some(missed @ (revision, key)) = self.first_missing(from, last, &sorted)
        {
            findings.found("missed-change", || {
                let (value, first) = self.change_at(missed);
                let (who, change) = (who(), self.keys.describe(key, value));
                let reason = match sorted.iter().any(|(received, _)| *received == revision) {
                    true => format!("{who} received revision {revision} without its change that {change}"),
                    false => format!(
                        "{who} received revision {last} but never revision {revision}, which {change}"
                    ),
                };
                Example::new([first, at], reason)
            });
        }
    }

    /// The first known change from revision `from` through `last` that is not among the `sorted` ones.
    fn first_missing(&self, from: i64, last: i64, sorted: &[(i64, Key)]) -> Option<(i64, Key)> {
        let start = self.order.partition_point(|(revision, _)| *revision < from);
        let mut due = self.order[start..]
            .iter()
            .take_while(|(revision, _)| *revision <= last);
        due.find(|change| sorted.binary_search(change).is_err()).copied()
    }
}

fn sorted(changes: &[Change]) -> Vec<(i64, Key)> {
    let mut sorted: Vec<_> = changes
        .iter()
        .map(|change| (change.revision, change.key))
        .collect();
    sorted.sort_unstable();
    sorted
}
